// Reads the length and string encodings of the RDB format from a buffered input. Strings can be
// skipped without being decompressed.
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { ByteRange } from "../../commands/rdb/byte-range.ts";
import {
  ENCODED,
  ENCODED_INT32,
  ENCODED_LZF,
  LENGTH_14,
  LENGTH_32,
  LENGTH_64,
} from "../../commands/rdb/rdb-format.ts";
import { RdbReader } from "../../commands/rdb/rdb-reader.ts";
import type { BufferedInput } from "./buffered-input.ts";

/** The header of an encoded string. */
export interface StringHeader {
  /** The number of bytes that follow the header. */
  readonly size: number;
  /** The decompressed length, or null if the string is not compressed. */
  readonly decompressedSize: number | null;
}

/** Reads RDB primitives. Its methods may only be called within a step of {@link input}. */
export class RdbInput {
  readonly input: BufferedInput;
  /** The decompressed length of all compressed strings so far. A retried step may count twice. */
  #decompressedBytes = 0;
  readonly #reader = new RdbReader();
  readonly #range = new ByteRange();

  constructor(input: BufferedInput) {
    this.input = input;
  }

  /** A counter that grows by roughly the memory that the data read would take. */
  get weight(): number {
    return this.input.offset + this.#decompressedBytes;
  }

  /** Reads a length. Values above 2^53 are rounded. */
  length(): number {
    return this.#length(this.input.byte());
  }

  /** Reads a length of up to 64 bits exactly. */
  integer(): bigint {
    const { input } = this;
    const first = input.byte();
    if (first === LENGTH_64) return input.view.getBigUint64(input.consume(8));
    return BigInt(this.#length(first));
  }

  skipLengths(count: number): void {
    for (let left = count; left > 0; left--) this.length();
  }

  stringHeader(): StringHeader {
    const first = this.input.byte();
    if (first < ENCODED) return { size: this.#length(first), decompressedSize: null };
    const form = first - ENCODED;
    if (form === ENCODED_LZF) return { size: this.length(), decompressedSize: this.length() };
    if (form > ENCODED_INT32) throw this.input.corruptError("unknown string encoding");
    return { size: 1 << form, decompressedSize: null };
  }

  skipString(): void {
    const { size, decompressedSize } = this.stringHeader();
    const length = Math.max(size, decompressedSize ?? 0);
    if (length > limits.stringBytesMax)
      throw this.input.corruptError(`an element of ${length} bytes exceeds the size limit`);
    this.input.consume(size);
    this.#decompressedBytes += decompressedSize ?? 0;
  }

  /** Reads and decodes a string. The result is valid until the next string or step. */
  range(): ByteRange {
    const { input } = this;
    const from = input.at;
    this.skipString();
    const range = this.#range;
    this.#reader.open(input.bytes, input.view, from, input.at);
    if (!this.#reader.string(range)) throw input.corruptError("a string cannot be decoded");
    return range;
  }

  /** Reads and decodes a string into a new buffer. */
  string(): Buffer {
    return Buffer.from(bytesIn(this.range()));
  }

  #length(first: number): number {
    const { input } = this;
    if (first < LENGTH_14) return first;
    if (first < LENGTH_32) return ((first & 0x3f) << 8) | input.byte();
    if (first === LENGTH_32) return input.view.getUint32(input.consume(4));
    if (first === LENGTH_64) return Number(input.view.getBigUint64(input.consume(8)));
    throw input.corruptError("unknown length encoding");
  }
}

/** Returns a view of the bytes in a range. */
export function bytesIn({ bytes, offset, length }: ByteRange): Uint8Array {
  return bytes.subarray(offset, offset + length);
}

/** Returns a range that covers all of `bytes`. */
export function rangeOf(bytes: Uint8Array): ByteRange {
  const range = new ByteRange();
  range.set(bytes, viewOf(bytes), 0, bytes.length);
  return range;
}

/** Encodes a length in the 32-bit RDB form. */
export function lengthBytes(length: number): Buffer {
  const bytes = Buffer.of(LENGTH_32, 0, 0, 0, 0);
  bytes.writeUint32BE(length, 1);
  return bytes;
}
