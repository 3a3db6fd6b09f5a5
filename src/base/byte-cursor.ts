// Writes and reads the fields of a binary format in order. All numbers are little-endian. The paths
// of ordinary commands use fixed offsets instead, which need no allocation.
import { bufferOf, getUint53, viewOf } from "./bytes.ts";

/**
 * Returns the fields that `write` writes, in a buffer that may come from Node's pool.
 *
 * @param write It is called twice, first to measure the size, and must write the same both times.
 */
export function pack(write: (out: ByteWriter) => unknown): Buffer {
  const measured = new ByteWriter(null);
  write(measured);
  const bytes = Buffer.allocUnsafe(measured.at);
  write(new ByteWriter(bytes));
  return bytes;
}

/** Writes fields from offset `at` on. A number that does not fit its field is a `RangeError`. */
export class ByteWriter {
  at: number;
  readonly #bytes: Buffer | null;

  /** @param bytes If it is null, the writer only adds up the sizes of the fields. */
  constructor(bytes: Uint8Array | null, at = 0) {
    this.#bytes = bytes && bufferOf(bytes);
    this.at = at;
  }

  u8(value: number): this {
    this.at = this.#bytes?.writeUInt8(value, this.at) ?? this.at + 1;
    return this;
  }

  u16(value: number): this {
    this.at = this.#bytes?.writeUInt16LE(value, this.at) ?? this.at + 2;
    return this;
  }

  u32(value: number): this {
    this.at = this.#bytes?.writeUInt32LE(value, this.at) ?? this.at + 4;
    return this;
  }

  /** Writes an integer from 0 to 2^53 - 1 as 64 bits. */
  u53(value: number): this {
    return this.u32(value >>> 0).u32(Math.floor(value / 2 ** 32));
  }

  f64(value: number): this {
    this.at = this.#bytes?.writeDoubleLE(value, this.at) ?? this.at + 8;
    return this;
  }

  /** Writes bytes without their length. A string has one byte for each character. */
  bytes(value: Uint8Array | string): this {
    if (typeof value === "string") this.#bytes?.write(value, this.at, "latin1");
    else this.#bytes?.set(value, this.at);
    this.at += value.length;
    return this;
  }

  /** Writes a length (u32), and then the bytes. */
  sized(value: Uint8Array | string): this {
    return this.u32(value.length).bytes(value);
  }

  /** Writes each item, without a count. */
  each<Item>(items: Iterable<Item>, write: (item: Item) => unknown): this {
    for (const item of items) write(item);
    return this;
  }
}

/** Reads fields from offset `at` on. The bytes that it returns share the memory of the input. */
export class ByteReader {
  at: number;
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #shortError: ((at: number) => Error) | undefined;

  /**
   * @param shortError Creates the error for a field that extends past the end. Without it, such a
   *   number is a `RangeError`, and such bytes are cut short.
   */
  constructor(bytes: Uint8Array, at = 0, shortError?: (at: number) => Error) {
    this.#bytes = bytes;
    this.#view = viewOf(bytes);
    this.#shortError = shortError;
    this.at = at;
  }

  /** The number of unread bytes. It is negative after bytes were cut short. */
  get left(): number {
    return this.#bytes.length - this.at;
  }

  u8(): number {
    return this.#view.getUint8(this.#advance(1));
  }

  u16(): number {
    return this.#view.getUint16(this.#advance(2), true);
  }

  u32(): number {
    return this.#view.getUint32(this.#advance(4), true);
  }

  /** Arbitrary bytes can give a result above 2^53 - 1. */
  u53(): number {
    return getUint53(this.#view, this.#advance(8));
  }

  f64(): number {
    return this.#view.getFloat64(this.#advance(8), true);
  }

  bytes(length: number): Uint8Array {
    return this.#bytes.subarray(this.#advance(length), this.at);
  }

  /** Reads a length (u32), and that many bytes. */
  sized(): Uint8Array {
    return this.bytes(this.u32());
  }

  /** Like {@link sized}, but returns a string with one character for each byte. */
  text(): string {
    return bufferOf(this.#bytes).toString("latin1", this.#advance(this.u32()), this.at);
  }

  rest(): Uint8Array {
    return this.bytes(Math.max(0, this.left));
  }

  list<Item>(count: number, read: (input: this) => Item): Item[] {
    const items: Item[] = [];
    while (items.length < count) items.push(read(this));
    return items;
  }

  /** Reads items as long as at least `bytesMin` bytes are left. */
  toEnd<Item>(read: (input: this) => Item, bytesMin = 1): Item[] {
    const items: Item[] = [];
    while (this.left >= bytesMin) items.push(read(this));
    return items;
  }

  #advance(length: number): number {
    if (this.#shortError !== undefined && length > this.left) throw this.#shortError(this.at);
    return (this.at += length) - length;
  }
}
