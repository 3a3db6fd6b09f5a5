// The base class for readers of packed strings, which are RDB strings that encode several elements
// (listpack, ziplist, zipmap, intset), and the reader for intsets.
import { type ByteRange, NO_BYTES, NO_VIEW } from "./byte-range.ts";

/** A reusable iterator over the elements of a packed string. It never reads out of bounds. */
export abstract class PackedStringReader {
  /** True if the string is malformed. Iteration then stops. */
  isCorrupt = false;
  protected bytes: Uint8Array = NO_BYTES;
  protected view: DataView = NO_VIEW;
  protected start = 0;
  protected at = 0;
  protected end = 0;

  open(bytes: Uint8Array, view: DataView, offset: number, size: number): void {
    this.bytes = bytes;
    this.view = view;
    this.start = offset;
    this.at = offset;
    this.end = offset + size;
    this.isCorrupt = !this.begin(size);
  }

  /** Reads the next element. Returns false at the end, or if the string is corrupt. */
  next(element: ByteRange): boolean {
    if (this.isCorrupt || this.isAtEnd()) return false;
    this.isCorrupt = !this.read(element);
    return !this.isCorrupt;
  }

  /** Reads the header. Returns false if it is invalid. */
  protected abstract begin(size: number): boolean;
  /** Whether all elements have been read. Sets `isCorrupt` if they disagree with the header. */
  protected abstract isAtEnd(): boolean;
  /** Reads one element. Returns false if it is corrupt. */
  protected abstract read(element: ByteRange): boolean;

  /** Reads a little-endian signed integer of 1, 2, 3, 4 or 8 bytes. The caller checks bounds. */
  protected integerAt(at: number, size: number): number | bigint {
    if (size === 1) return this.view.getInt8(at);
    if (size === 2) return this.view.getInt16(at, true);
    if (size === 3) return (this.view.getInt8(at + 2) << 16) | this.view.getUint16(at, true);
    if (size === 4) return this.view.getInt32(at, true);
    return this.view.getBigInt64(at, true);
  }

  /** Points `element` at `length` bytes of the string. Returns false if they exceed its end. */
  protected setElement(element: ByteRange, at: number, length: number): boolean {
    if (length > this.end - at) return false;
    element.set(this.bytes, this.view, at, length);
    return true;
  }
}

/** The header contains the size of one integer and the number of integers. */
const INTSET_HEADER_BYTES = 8;

/** Iterates over an intset: integers of one size in strictly ascending order. */
export class IntsetReader extends PackedStringReader {
  #size = 0;
  #last: number | bigint | null = null;

  protected begin(size: number): boolean {
    if (size < INTSET_HEADER_BYTES) return false;
    this.#size = this.view.getUint32(this.start, true);
    this.#last = null;
    this.at += INTSET_HEADER_BYTES;
    const count = this.view.getUint32(this.start + 4, true);
    const isKnown = this.#size === 2 || this.#size === 4 || this.#size === 8;
    return isKnown && count * this.#size === size - INTSET_HEADER_BYTES;
  }

  protected isAtEnd(): boolean {
    return this.at >= this.end;
  }

  protected read(element: ByteRange): boolean {
    const value = this.integerAt(this.at, this.#size);
    if (this.#last !== null && value <= this.#last) return false;
    this.#last = value;
    element.setInteger(value);
    this.at += this.#size;
    return true;
  }
}
