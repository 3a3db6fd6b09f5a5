// Reads, searches and writes a run of packed entries. An entry encodes one element of a collection,
// and a run is the content of a small collection or of one tree leaf.
import { compareBytes, copyBytes, equalBytes } from "../../base/bytes.ts";
import { ORDER_BIT, type SearchKey } from "./search-key.ts";

/** The parts that the entries of a collection have. See docs/internals/collections.md. */
export interface EntryFormat {
  /**
   * Whether entries have keys, by which they are ordered. Without keys, they stay where inserted.
   */
  readonly hasKeys: boolean;
  readonly hasValues: boolean;
}

/**
 * The size of an expiration time, which is Unix ms as a big-endian double. If an entry's flag is
 * set, its value starts with this time. In a format without values, the time is the whole value.
 */
export const EXPIRY_BYTES = 8;

const CONTINUES = 0x80;
const CONTINUES_OR_FLAG = 0x81;
const CACHE_LINE_BYTES = 64;
const PREFETCH_BYTES_MAX = 1024;
/** The weight of the fifth and last byte of a varint. */
const SCALE_MAX = 0x1000_0000;

/** Returns the size of a length as a varint, which has seven bits per byte, lowest bits first. */
export function varintBytes(length: number): number {
  if (length < 0x80) return 1;
  if (length < 0x4000) return 2;
  if (length < 0x20_0000) return 3;
  return length < 0x1000_0000 ? 4 : 5;
}

const NO_BYTES = new Uint8Array(0);
const NO_VIEW = new DataView(NO_BYTES.buffer);

/**
 * A cursor over the entries between two offsets of a buffer. An entry has this layout:
 *
 *     key length x 2 + flag | value length | key | value
 *
 * The lengths are varints. Formats without keys or without values omit those parts.
 */
export class EntryCursor {
  readonly format: EntryFormat;
  bytes: Uint8Array = NO_BYTES;
  view: DataView = NO_VIEW;
  /** The start and the end of the run. */
  from = 0;
  to = 0;
  /** The current entry: its start, its parts, and the start of the next entry. */
  at = 0;
  keyAt = 0;
  keyLength = 0;
  /**
   * A type-specific flag, 0 or 1. For most types, it means that the entry has an expiration time.
   */
  flag = 0;
  valueAt = 0;
  valueLength = 0;
  next = 0;
  /** The result of `prefetch`, which is stored only so that V8 does not remove the loads. */
  prefetched = 0;
  /** The starts of the entries up to the one to which `retreat` moved, and its index. */
  readonly #starts: number[] = [];
  #startIndex = 0;
  /** The end of the run when `#starts` was filled, or -1 if the run has been changed since. */
  #startsTo = -1;
  /** The entries that the last search skipped: their count, their end, and the run's end or -1. */
  #skippedCount = 0;
  #skippedEnd = 0;
  #skippedTo = -1;
  readonly #hasKeys: boolean;
  readonly #hasValues: boolean;

  constructor(format: EntryFormat) {
    this.format = format;
    this.#hasKeys = format.hasKeys;
    this.#hasValues = format.hasValues;
  }

  /** Selects a run, without reading an entry. */
  setRun(bytes: Uint8Array, view: DataView, from: number, to: number): void {
    this.bytes = bytes;
    this.view = view;
    this.from = from;
    this.to = to;
    this.at = from;
    this.#startsTo = this.#skippedTo = -1;
  }

  get isAtEnd(): boolean {
    return this.at >= this.to;
  }

  /**
   * Loads the run into the CPU's caches. These loads overlap, whereas a search would wait for one
   * cache miss after another, because each entry's position depends on the previous entry.
   */
  prefetch(): void {
    const { bytes } = this;
    const to = Math.min(this.to, this.from + PREFETCH_BYTES_MAX);
    let sum = 0;
    for (let at = this.from; at < to; at += CACHE_LINE_BYTES) sum |= bytes[at]!;
    this.prefetched = sum;
  }

  /** Reads the entry that begins at an offset. */
  read(at: number): void {
    const { bytes } = this;
    let cursor = at;
    let keyLength = 0;
    let valueLength = 0;
    if (this.#hasKeys) {
      keyLength = bytes[cursor++]!;
      if (keyLength >= CONTINUES) {
        keyLength = readLongVarint(bytes, cursor, keyLength);
        cursor += varintBytes(keyLength) - 1;
      }
      this.flag = keyLength & 1;
      keyLength >>>= 1;
    }
    if (this.#hasValues) {
      valueLength = bytes[cursor++]!;
      if (valueLength >= CONTINUES) {
        valueLength = readLongVarint(bytes, cursor, valueLength);
        cursor += varintBytes(valueLength) - 1;
      }
    } else {
      valueLength = this.flag * EXPIRY_BYTES;
    }
    this.at = at;
    this.keyAt = cursor;
    this.keyLength = keyLength;
    this.valueAt = cursor + keyLength;
    this.valueLength = valueLength;
    this.next = this.valueAt + valueLength;
  }

  /** Moves to the next entry. Returns false at the end of the run. */
  advance(): boolean {
    if (this.next >= this.to) {
      this.at = this.to;
      return false;
    }
    this.read(this.next);
    return true;
  }

  /** Moves to the previous entry, which must exist. Consecutive calls read the run only once. */
  retreat(): void {
    const { at: end, to } = this;
    const starts = this.#starts;
    let index = this.#startIndex;
    if (this.#startsTo !== to || starts[index] !== end) {
      index = 0;
      for (let at = this.from; at < end; at = this.#endOfEntry(at)) starts[index++] = at;
      this.#startsTo = to;
    }
    this.#startIndex = index - 1;
    this.read(starts[index - 1]!);
  }

  /** Moves to the entry with an index. If there is none, moves to the end and returns false. */
  readNth(number: number): boolean {
    const { to } = this;
    let at = this.from;
    for (let left = number; left > 0 && at < to; left--) at = this.#endOfEntry(at);
    if (at < to) {
      this.read(at);
      return true;
    }
    this.at = to;
    return false;
  }

  /** Moves `next` to the end of `count` entries, of which the current one is the first. */
  span(count: number): void {
    const { at } = this;
    for (let left = count; left > 1; left--) this.next = this.#endOfEntry(this.next);
    this.at = at;
  }

  /** The number of entries of the run before the cursor. */
  get index(): number {
    const end = this.at;
    const isKnown = this.#skippedTo === this.to && this.#skippedEnd <= end;
    let count = isKnown ? this.#skippedCount : 0;
    for (let at = isKnown ? this.#skippedEnd : this.from; at < end; at = this.#endOfEntry(at))
      count++;
    if (end < this.to) this.read(end);
    else this.at = end;
    return count;
  }

  /** Returns the end of the entry at an offset. Short entries are skipped without being decoded. */
  #endOfEntry(at: number): number {
    const { bytes } = this;
    const first = bytes[at]!;
    if (!this.#hasKeys || !this.#hasValues) {
      if (!this.#hasKeys && first < CONTINUES) return at + 1 + first;
      if (this.#hasKeys && (first & CONTINUES_OR_FLAG) === 0) return at + 1 + (first >>> 1);
    } else {
      const second = bytes[at + 1]!;
      if ((first | second) < CONTINUES) return at + 2 + (first >>> 1) + second;
    }
    this.read(at);
    return this.next;
  }

  /**
   * Moves to the first entry whose key is not less than the target, or to the end if there is none.
   * Returns whether the keys are equal.
   */
  search(target: SearchKey): boolean {
    return target.prefixBytes === 4 ? this.searchFrom(this.from, target) : this.#searchAny(target);
  }

  /**
   * Moves to the entry with the target's key, regardless of the order of the entries. If there is
   * none, moves to the end and returns false. Entries must have values, and a one-word key prefix.
   */
  find(target: SearchKey): boolean {
    const { bytes, view, to } = this;
    const word = target.word0 ^ ORDER_BIT;
    let at = this.from;
    while (at < to) {
      const keyLength = bytes[at]!;
      const valueLength = bytes[at + 1]!;
      const isShort = (keyLength | valueLength) < CONTINUES;
      if (isShort && view.getInt32(at + 2) !== word) {
        at += 2 + (keyLength >>> 1) + valueLength;
        continue;
      }
      this.read(at);
      if (view.getInt32(this.keyAt) === word && this.#compareTail(target) === 0) return true;
      at = this.next;
    }
    this.at = to;
    return false;
  }

  /** Like `search` with a one-word key prefix, but starts at the entry at an offset. */
  searchFrom(from: number, target: SearchKey): boolean {
    const { view, to } = this;
    const word = target.word0;
    for (let at = this.#skipBefore(from, word); at < to; at = this.next) {
      this.read(at);
      const own = view.getInt32(this.keyAt) ^ ORDER_BIT;
      if (own < word) continue;
      if (own > word) return false;
      const order = this.#compareTail(target);
      if (order >= 0) return order === 0;
    }
    this.at = to;
    return false;
  }

  /**
   * Returns the offset at which to start searching for a key that begins with `word`. It skips
   * lesser entries, but stops at the first entry that has a multi-byte length.
   */
  #skipBefore(from: number, word: number): number {
    const { bytes, view, to } = this;
    const lengths = this.#hasValues ? 2 : 1;
    let at = from;
    while (at < to) {
      const keyLength = bytes[at]!;
      const valueLength = lengths === 2 ? bytes[at + 1]! : (keyLength & 1) * EXPIRY_BYTES;
      if ((keyLength | valueLength) >= CONTINUES) break;
      if ((view.getInt32(at + lengths) ^ ORDER_BIT) >= word) break;
      at += lengths + (keyLength >>> 1) + valueLength;
    }
    return at;
  }

  /** Like `#skipBefore`, for the first eight bytes of a key without a prefix. */
  #skipBeforeBytes(target: SearchKey): number {
    const { bytes, view, to } = this;
    const { word0, word1 } = target;
    let [at, count] = [this.from, 0];
    for (const last = this.#hasValues ? to - 10 : -1; at <= last; count++) {
      const [length, valueLength] = [bytes[at]! >>> 1, bytes[at + 1]!];
      if (((length * 2) | valueLength) >= CONTINUES) break;
      const own = paddedWord(view, at + 2, length);
      if (own > word0 || (own === word0 && paddedWord(view, at + 6, length - 4) >= word1)) break;
      at += 2 + length + valueLength;
    }
    this.#skippedCount = count;
    this.#skippedTo = to;
    return (this.#skippedEnd = at);
  }

  #searchAny(target: SearchKey): boolean {
    const from =
      target.prefixBytes > 0
        ? this.#skipBefore(this.from, target.word0)
        : this.#skipBeforeBytes(target);
    for (let at = from; at < this.to; at = this.next) {
      this.read(at);
      const order = this.compare(target);
      if (order >= 0) return order === 0;
    }
    this.at = this.to;
    return false;
  }

  /**
   * Compares the current key with the target. Returns a negative number, 0 or a positive number.
   */
  compare(target: SearchKey): number {
    if (target.prefixBytes > 0) {
      const own0 = this.view.getInt32(this.keyAt) ^ ORDER_BIT;
      if (own0 !== target.word0) return own0 < target.word0 ? -1 : 1;
      if (target.prefixBytes > 4) {
        const own1 = this.view.getInt32(this.keyAt + 4) ^ ORDER_BIT;
        if (own1 !== target.word1) return own1 < target.word1 ? -1 : 1;
      }
    }
    return this.#compareTail(target);
  }

  /** Returns whether the target starts with the current key, which must cover its prefix words. */
  isStartOf(target: SearchKey): boolean {
    const { keyAt, view } = this;
    const { prefixBytes } = target;
    if (prefixBytes > 0 && (view.getInt32(keyAt) ^ ORDER_BIT) !== target.word0) return false;
    if (prefixBytes > 4 && (view.getInt32(keyAt + 4) ^ ORDER_BIT) !== target.word1) return false;
    const length = this.keyLength - prefixBytes;
    return (
      length <= target.length &&
      equalBytes(this.bytes, keyAt + prefixBytes, target.bytes, target.offset, length)
    );
  }

  #compareTail(target: SearchKey): number {
    const { prefixBytes } = target;
    return compareBytes(
      this.bytes,
      this.keyAt + prefixBytes,
      this.keyLength - prefixBytes,
      target.bytes,
      target.offset,
      target.length,
    );
  }

  /** Returns the size of an entry with these lengths. */
  entryBytes(keyLength: number, valueLength: number): number {
    return (
      keyLength +
      valueLength +
      (this.#hasKeys ? varintBytes(keyLength * 2) : 0) +
      (this.#hasValues ? varintBytes(valueLength) : 0)
    );
  }

  /**
   * Writes the lengths and the key of an entry into free space at an offset, and makes it the
   * current entry. The caller must fill in the value.
   */
  write(at: number, target: SearchKey | null, flag: number, valueLength: number): void {
    const { bytes, view } = this;
    this.#startsTo = this.#skippedTo = -1;
    let cursor = at;
    if (target !== null) {
      const { prefixBytes } = target;
      cursor = writeVarint(bytes, cursor, target.keyLength * 2 + flag);
      if (this.#hasValues) cursor = writeVarint(bytes, cursor, valueLength);
      if (prefixBytes > 0) view.setInt32(cursor, target.word0 ^ ORDER_BIT);
      if (prefixBytes > 4) view.setInt32(cursor + 4, target.word1 ^ ORDER_BIT);
      const tailAt = cursor + prefixBytes;
      copyBytes(target.bytes, target.view, target.offset, bytes, view, tailAt, target.length);
    } else {
      writeVarint(bytes, cursor, valueLength);
    }
    this.read(at);
  }

  /** Rewrites the lengths of the entry at `at`. Its key must already be at the matching offset. */
  rewriteLengths(at: number, keyLength: number, flag: number, valueLength: number): void {
    this.#startsTo = this.#skippedTo = -1;
    let cursor = at;
    if (this.#hasKeys) cursor = writeVarint(this.bytes, cursor, keyLength * 2 + flag);
    if (this.#hasValues) cursor = writeVarint(this.bytes, cursor, valueLength);
    this.read(at);
  }
}

/**
 * Returns the size of the entry at `from`, or 0 if its lengths extend beyond `to`. This is for data
 * that arrives in pieces.
 */
export function encodedSize(
  format: EntryFormat,
  bytes: Uint8Array,
  from: number,
  to: number,
): number {
  let at = from;
  let size = 0;
  for (const isKey of [true, false]) {
    if (!(isKey ? format.hasKeys : format.hasValues)) continue;
    let length = 0;
    let scale = 1;
    let byte = CONTINUES;
    while (byte >= CONTINUES && scale <= SCALE_MAX) {
      if (at >= to) return 0;
      byte = bytes[at++]!;
      length += (byte & 0x7f) * scale;
      scale *= 0x80;
    }
    size += isKey ? Math.floor(length / 2) : length;
    if (!format.hasValues) size += (length % 2) * EXPIRY_BYTES;
  }
  return at - from + size;
}

/** Like `leadingWord`, but without a loop, because four bytes may be read. */
function paddedWord(view: DataView, at: number, length: number): number {
  return (view.getInt32(at) & (length >= 4 ? -1 : ~(-1 >>> (Math.max(length, 0) * 8)))) ^ ORDER_BIT;
}

/** Reads a multi-byte varint, given its first byte and the offset of its second byte. */
function readLongVarint(bytes: Uint8Array, from: number, first: number): number {
  let length = first & 0x7f;
  let scale = 0x80;
  let at = from;
  let byte: number;
  do {
    byte = bytes[at++]!;
    length += (byte & 0x7f) * scale;
    scale *= 0x80;
  } while (byte >= CONTINUES);
  return length;
}

/** Writes a varint, and returns the offset after it. */
export function writeVarint(bytes: Uint8Array, at: number, length: number): number {
  let cursor = at;
  let rest = length;
  while (rest >= CONTINUES) {
    bytes[cursor++] = (rest % 0x80) | CONTINUES;
    rest = Math.floor(rest / 0x80);
  }
  bytes[cursor] = rest;
  return cursor + 1;
}
