// The key for which a collection is searched, kept in parts so that callers need not assemble it.
import { viewOf } from "../../base/bytes.ts";

/** XOR with this bit maps unsigned 32-bit numbers to signed numbers in the same order, and back. */
export const ORDER_BIT: number = 0x8000_0000 | 0;

const NOTHING: Uint8Array = new Uint8Array(0);
const EMPTY_VIEW: DataView = viewOf(NOTHING);

/**
 * A key that consists of up to two big-endian prefix words, such as a field's hash or a score,
 * followed by bytes. Entries are ordered as `memcmp` orders their whole keys.
 */
export class SearchKey {
  /** The size of the prefix: 0, 4 or 8. */
  readonly prefixBytes: number;
  /**
   * The prefix words with `ORDER_BIT` flipped, so that signed comparison gives unsigned order.
   * Without a prefix, they are the first bytes.
   */
  word0: number = ORDER_BIT;
  word1: number = ORDER_BIT;
  bytes: Uint8Array = NOTHING;
  view: DataView = EMPTY_VIEW;
  offset = 0;
  length = 0;

  constructor(prefixBytes: number) {
    this.prefixBytes = prefixBytes;
  }

  /** The length of the whole key, including the prefix. */
  get keyLength(): number {
    return this.prefixBytes + this.length;
  }

  /**
   * Sets the key. The words are signed or unsigned 32-bit numbers. Words beyond `prefixBytes` are
   * ignored.
   */
  set(
    word0: number,
    word1: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
  ): void {
    if (this.prefixBytes > 0) this.setPrefix(word0, word1);
    else {
      this.word0 = leadingWord(view, offset, length, 0);
      this.word1 = leadingWord(view, offset, length, 4);
    }
    this.bytes = bytes;
    this.view = view;
    this.offset = offset;
    this.length = length;
  }

  /** Changes the prefix and keeps the bytes. */
  setPrefix(word0: number, word1: number): void {
    this.word0 = (word0 | 0) ^ ORDER_BIT;
    this.word1 = (word1 | 0) ^ ORDER_BIT;
  }

  /** Sets the smallest key that has this prefix. */
  setPrefixOnly(word0: number, word1: number): void {
    this.set(word0, word1, NOTHING, EMPTY_VIEW, 0, 0);
  }

  /** Returns the first or second four bytes of the key, zero-padded, with `ORDER_BIT` flipped. */
  leading(index: 0 | 1): number {
    if (index === 0) return this.word0;
    return this.prefixBytes === 4
      ? leadingWord(this.view, this.offset, this.length, 0)
      : this.word1;
  }
}

/**
 * Returns the four bytes at `from`, zero-padded, as a signed number that sorts in unsigned order.
 */
export function leadingWord(view: DataView, offset: number, length: number, from: number): number {
  const rest = length - from;
  if (rest >= 4) return view.getInt32(offset + from) ^ ORDER_BIT;
  let word = 0;
  for (let at = 0; at < rest; at++) word |= view.getUint8(offset + from + at) << (24 - at * 8);
  return word ^ ORDER_BIT;
}
