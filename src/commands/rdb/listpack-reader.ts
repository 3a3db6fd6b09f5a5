// Reads Redis's listpack encoding: the total size, the element count, the elements, and an end tag.
// Each element is followed by its own size (the back length).
import { entrySupports, LATEST_SEMANTICS } from "../../base/features.ts";
import type { ByteRange } from "./byte-range.ts";
import {
  backLengthBytes,
  isAmbiguousEntry,
  LISTPACK_COUNT_UNKNOWN,
  LISTPACK_END,
  LISTPACK_END_BYTES,
  LISTPACK_HEADER_BYTES,
} from "./listpack-writer.ts";
import { PackedStringReader } from "./packed-reader.ts";

/** The sizes of the integers that follow the tags 0xf1 to 0xf4. */
const INTEGER_BYTES = [2, 3, 4, 8];
const STRING_32 = 0xf0;

/** Iterates over the elements of a listpack and validates its structure. */
export class ListpackReader extends PackedStringReader {
  #count = 0;
  #readCount = 0;
  readonly #acceptsPadding: boolean;

  constructor(semantics: number = LATEST_SEMANTICS) {
    super();
    this.#acceptsPadding = entrySupports(semantics, "redis8");
  }

  protected begin(size: number): boolean {
    if (size < LISTPACK_HEADER_BYTES + LISTPACK_END_BYTES) return false;
    if (this.view.getUint32(this.start, true) !== size) return false;
    this.#count = this.view.getUint16(this.start + 4, true);
    this.#readCount = 0;
    this.at += LISTPACK_HEADER_BYTES;
    this.end -= LISTPACK_END_BYTES;
    return this.bytes[this.end] === LISTPACK_END;
  }

  protected isAtEnd(): boolean {
    if (this.at < this.end) return false;
    const isCounted = this.#count === LISTPACK_COUNT_UNKNOWN || this.#count === this.#readCount;
    this.isCorrupt ||= !isCounted;
    return true;
  }

  /** Reads the next element if it is a well-formed integer from 0 to 4095. Otherwise returns -1. */
  nextSmallInteger(): number {
    const { at, bytes } = this;
    const first = bytes[at]!;
    const size = first < 0x80 ? 1 : 2;
    if (this.isCorrupt || at + size >= this.end || bytes[at + size] !== size) return -1;
    if (size === 2 && first >>> 4 !== 0xc) return -1;
    this.at = at + size + 1;
    this.#readCount++;
    return size === 1 ? first : ((first & 0xf) << 8) | bytes[at + 1]!;
  }

  protected read(element: ByteRange): boolean {
    const size = this.#entryBytes(element);
    if (size === 0) return false;
    const from = this.at + size;
    this.#readCount++;
    this.at = from + 1;
    if (size < 0x80) return from < this.end && this.bytes[from] === size;
    const isPadded = this.#acceptsPadding && isAmbiguousEntry(size) && this.bytes[from] === 0;
    const back = backLengthBytes(size) + (isPadded ? 1 : 0);
    if (back > this.end - from) return false;
    let storedSize = 0;
    for (let at = from; at < from + back; at++) {
      const byte = this.bytes[at]!;
      if (byte >>> 7 === (at === from ? 1 : 0)) return false;
      storedSize = storedSize * 0x80 + (byte & 0x7f);
    }
    if (storedSize !== size) return false;
    this.at = from + back;
    return true;
  }

  /** Reads the current element. Returns its size without the back length, or 0 if corrupt. */
  #entryBytes(element: ByteRange): number {
    const { at, view } = this;
    const left = this.end - at;
    const first = this.bytes[at]!;
    if (first < 0x80) {
      element.setInteger(first);
      return 1;
    }
    if (first < 0xc0) return this.#string(element, 1, first & 0x3f);
    if (first < 0xe0) {
      if (left < 2) return 0;
      // A signed 13-bit integer.
      element.setInteger((view.getUint16(at) << 19) >> 19);
      return 2;
    }
    if (first < STRING_32)
      return left < 2 ? 0 : this.#string(element, 2, view.getUint16(at) & 0xfff);
    if (first === STRING_32) {
      return left < 5 ? 0 : this.#string(element, 5, view.getUint32(at + 1, true));
    }
    const bytes = INTEGER_BYTES[first - STRING_32 - 1];
    if (bytes === undefined || left < 1 + bytes) return 0;
    element.setInteger(this.integerAt(at + 1, bytes));
    return 1 + bytes;
  }

  #string(element: ByteRange, headBytes: number, length: number): number {
    return this.setElement(element, this.at + headBytes, length) ? headBytes + length : 0;
  }
}
