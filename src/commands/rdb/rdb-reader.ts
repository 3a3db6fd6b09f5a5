// Reads the primitives of the RDB format: bytes, lengths, numbers and strings, including compressed
// strings.
import { limits } from "../../base/limits/limits.ts";
import { viewOf } from "../../base/bytes.ts";
import type { Int64 } from "../streams/int64.ts";
import { type ByteRange, NO_BYTES, NO_VIEW } from "./byte-range.ts";
import { decompressLzf } from "./lzf.ts";
import {
  ENCODED,
  ENCODED_INT16,
  ENCODED_INT32,
  ENCODED_INT8,
  ENCODED_LZF,
  LENGTH_14,
  LENGTH_32,
  LENGTH_64,
} from "./rdb-format.ts";

/** A cursor in a payload. Errors do not throw but set `isCorrupt`, which stays set. */
export class RdbReader {
  isCorrupt = false;
  #bytes: Uint8Array = NO_BYTES;
  #view: DataView = NO_VIEW;
  #at = 0;
  #end = 0;
  /** The total size of the strings that have been decompressed. */
  #decompressedBytes = 0;
  #decompressedMax = 0;

  /** @param decompressedMax The limit on the total size of all decompressed strings. */
  open(
    bytes: Uint8Array,
    view: DataView,
    from: number,
    end: number,
    decompressedMax: number = limits.stringBytesMax,
  ): void {
    this.#decompressedMax = decompressedMax;
    this.isCorrupt = false;
    this.#bytes = bytes;
    this.#view = view;
    this.#at = from;
    this.#end = end;
    this.#decompressedBytes = 0;
  }

  /** Starts at the current position of another reader, and moves independently of it. */
  openAt(other: RdbReader): void {
    this.open(other.#bytes, other.#view, other.#at, other.#end, other.#decompressedMax);
  }

  /** Whether `isCorrupt` is set because the decompressed strings exceed their limit. */
  get exceedsDecompressedMax(): boolean {
    return this.#decompressedBytes > this.#decompressedMax;
  }

  /** The number of unread bytes. */
  get remaining(): number {
    return this.#end - this.#at;
  }

  byte(): number {
    return this.#has(1) ? this.#bytes[this.#at++]! : 0;
  }

  /** Reads a count of items that take at least one byte each, and checks that they can fit. */
  count(): number {
    const value = this.#length(this.byte());
    if (value > this.remaining) this.isCorrupt = true;
    return this.isCorrupt ? 0 : value;
  }

  /** Reads a length-encoded integer of up to 64 bits into `value`. */
  integer(value: Int64): void {
    const first = this.byte();
    if (first !== LENGTH_64) value.setNumber(this.#length(first));
    else if (this.#has(8)) {
      value.read(this.#view, this.#at);
      this.#at += 8;
    }
  }

  double(): number {
    if (!this.#has(8)) return NaN;
    this.#at += 8;
    return this.#view.getFloat64(this.#at - 8, true);
  }

  /** Like `count`, but the value may exceed the remaining bytes. Values beyond 2^53 are rounded. */
  number(): number {
    return this.#length(this.byte());
  }

  /** Reads an 8-byte time in Unix ms. Values beyond 2^53 are rounded. */
  milliseconds(): number {
    if (!this.#has(8)) return 0;
    this.#at += 8;
    const high = this.#view.getInt32(this.#at - 4, true);
    return high * 2 ** 32 + this.#view.getUint32(this.#at - 8, true);
  }

  /** Points `string` at the next `length` bytes. Returns false if fewer remain. */
  raw(length: number, string: ByteRange): boolean {
    if (!this.#has(length)) return false;
    string.set(this.#bytes, this.#view, this.#at, length);
    this.#at += length;
    return true;
  }

  /** Reads a string in any encoding. Returns false if it is corrupt. */
  string(string: ByteRange): boolean {
    const first = this.byte();
    if (this.isCorrupt) return false;
    if (first < ENCODED) return this.raw(this.#length(first), string) && !this.isCorrupt;
    const form = first - ENCODED;
    const view = this.#view;
    if (form === ENCODED_LZF) return this.#compressed(string);
    if (form > ENCODED_INT32 || !this.#has(1 << form)) {
      this.isCorrupt = true;
      return false;
    }
    const at = this.#at;
    this.#at += 1 << form;
    if (form === ENCODED_INT8) string.setInteger(view.getInt8(at));
    else if (form === ENCODED_INT16) string.setInteger(view.getInt16(at, true));
    else string.setInteger(view.getInt32(at, true));
    return true;
  }

  #compressed(string: ByteRange): boolean {
    const size = this.#length(this.byte());
    const length = this.#length(this.byte());
    this.#decompressedBytes += length;
    if (this.exceedsDecompressedMax) this.isCorrupt = true;
    if (this.isCorrupt || !this.#has(size)) return false;
    const bytes = decompressLzf(this.#bytes, this.#at, size, length);
    this.#at += size;
    if (bytes === null) this.isCorrupt = true;
    else string.set(bytes, viewOf(bytes), 0, length);
    return bytes !== null;
  }

  /** Reads the rest of the length whose first byte is `first`. */
  #length(first: number): number {
    if (first < LENGTH_14) return first;
    if (first < LENGTH_32) return ((first & 0x3f) << 8) | this.byte();
    const size = first === LENGTH_32 ? 4 : 8;
    if ((first !== LENGTH_32 && first !== LENGTH_64) || !this.#has(size)) {
      this.isCorrupt = true;
      return 0;
    }
    const at = this.#at;
    this.#at += size;
    const view = this.#view;
    return size === 4 ? view.getUint32(at) : view.getUint32(at) * 2 ** 32 + view.getUint32(at + 4);
  }

  #has(length: number): boolean {
    this.isCorrupt ||= length > this.remaining;
    return !this.isCorrupt;
  }
}
