// An append-only hash table of byte strings, each with a list of its occurrences. Readers may pause
// while it grows, because a term's number and the bytes that were written never change.
import { Buffer } from "node:buffer";
import { compareBytes, equalBytes } from "../../base/bytes.ts";
import type { Steps } from "../documents.ts";
import { copyRange, textOfRange } from "../text-bytes.ts";
import { frequentRowsMin } from "./occurrences.ts";
import { copyInto } from "./stepwise.ts";

// A term is the offset of these numbers in `#terms`. Its first occurrences follow its text.
const TEXT_AT = 0;
const LENGTH = 1;
const HASH = 2;
const KIND = 3;
const LINK = 4;
const TAIL = 5;
const SLICE_END = 6;
const LAST_ROW = 7;
const ROWS = 8;
const REPEATS = 9;

/** An occurrence is two varints: 1 more than the distance from the previous row, and a place. */
const OCCURRENCE_BYTES_MAX = 8;
/** A full slice of occurrences ends with a zero and the offset of the next one. */
const JUMP_BYTES = 5;
const FIRST_SLICE_BYTES = OCCURRENCE_BYTES_MAX + JUMP_BYTES;
const SLICE_BYTES_MAX = 512;
const REHASHED_PER_STEP = 16_384;

export const NO_TERM = -1;

/** Hashes the kind and text of a term with FNV-1a, and mixes the high bits into the low ones. */
export function hashOf(kind: number, text: Uint8Array, length: number): number {
  let hash = Math.imul(0x811c_9dc5 ^ kind, 0x0100_0193);
  for (let at = 0; at < length; at++) hash = Math.imul(hash ^ text[at]!, 0x0100_0193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  return hash ^ (hash >>> 13);
}

export class TermTable {
  /** The texts and occurrences. Growth replaces the buffer. */
  pool: Buffer = Buffer.alloc(0);
  count = 0;
  /** The number of terms that have enough rows for a directory. */
  frequentCount = 0;
  readonly #frequentRowsMin = frequentRowsMin();
  /** The distance between successive terms, of which the first is 0. */
  readonly stride: number;
  readonly #firstSliceBytes: number;
  #poolEnd = 0;
  #terms = new Int32Array(0);
  /** Open addressing. An entry is a term plus 1. */
  #buckets = new Int32Array(8);

  constructor(hasOccurrences: boolean) {
    this.stride = (hasOccurrences ? REPEATS : LINK) + 1;
    this.#firstSliceBytes = hasOccurrences ? FIRST_SLICE_BYTES : 0;
  }

  get bytes(): number {
    return this.pool.length + this.#terms.byteLength + this.#buckets.byteLength;
  }

  find(
    kind: number,
    text: Uint8Array,
    length: number,
    hash: number = hashOf(kind, text, length),
  ): number {
    const buckets = this.#buckets;
    const terms = this.#terms;
    const mask = buckets.length - 1;
    for (let at = hash & mask; buckets[at] !== 0; at = (at + 1) & mask) {
      const term = buckets[at]! - 1;
      if (terms[term + HASH] !== hash || terms[term + LENGTH] !== length) continue;
      if (terms[term + KIND] !== kind) continue;
      if (equalBytes(this.pool, terms[term + TEXT_AT]!, text, 0, length)) return term;
    }
    return NO_TERM;
  }

  /** Whether two terms of this length and one occurrence fit. */
  hasRoom(length: number): boolean {
    return (
      this.#neededBytes(length) <= this.pool.length &&
      (this.count + 2) * this.stride <= this.#terms.length &&
      (this.count + 2) * 2 <= this.#buckets.length
    );
  }

  *makeRoom(length: number): Steps<void> {
    const needed = this.#neededBytes(length);
    if (needed > this.pool.length) yield* this.#resizePool(needed + (needed >> 1));
    if ((this.count + 2) * this.stride > this.#terms.length) {
      yield* this.#resizeTerms(this.count + 8 + (this.count >> 1));
    }
    if ((this.count + 2) * 2 <= this.#buckets.length) return;
    const buckets = new Int32Array(this.#buckets.length * 2);
    for (let done = 0; done < this.count; done += REHASHED_PER_STEP) {
      if (done > 0) yield;
      const end = Math.min(this.count, done + REHASHED_PER_STEP) * this.stride;
      for (let term = done * this.stride; term < end; term += this.stride) {
        this.#enter(buckets, term);
      }
    }
    this.#buckets = buckets;
  }

  /** Frees the room for further terms. */
  *trim(): Steps<void> {
    yield* this.#resizePool(this.#poolEnd);
    yield* this.#resizeTerms(this.count);
  }

  /** Returns a term, and adds it if it is new. There must be room. */
  intern(kind: number, text: Uint8Array, length: number): number {
    const hash = hashOf(kind, text, length);
    const found = this.find(kind, text, length, hash);
    if (found !== NO_TERM) return found;
    const terms = this.#terms;
    const term = this.count++ * this.stride;
    const start = this.#poolEnd;
    copyRange(text, 0, this.pool, start, length);
    this.#poolEnd += length + this.#firstSliceBytes;
    terms[term + TEXT_AT] = start;
    terms[term + LENGTH] = length;
    terms[term + HASH] = hash;
    terms[term + KIND] = kind;
    terms[term + LINK] = NO_TERM;
    if (this.#firstSliceBytes > 0) {
      terms[term + TAIL] = start + length;
      terms[term + SLICE_END] = this.#poolEnd;
    }
    this.#enter(this.#buckets, term);
    return term;
  }

  /** Appends an occurrence, and returns how many the row has. Rows must not decrease. */
  addOccurrence(term: number, row: number, place: number): number {
    const { pool } = this;
    const terms = this.#terms;
    const distance = row - terms[term + LAST_ROW]!;
    if (distance > 0 || terms[term + ROWS] === 0) {
      terms[term + LAST_ROW] = row;
      if (++terms[term + ROWS]! === this.#frequentRowsMin) this.frequentCount++;
      terms[term + REPEATS] = 0;
    }
    const repeats = ++terms[term + REPEATS]!;
    let at = terms[term + TAIL]!;
    if (
      at + varintBytes(distance + 1) + varintBytes(place) + JUMP_BYTES >
      terms[term + SLICE_END]!
    ) {
      pool.writeInt32LE(this.#poolEnd, at + 1);
      at = this.#poolEnd;
      this.#poolEnd += Math.min(SLICE_BYTES_MAX, 20 + 2 * (terms[term + ROWS]! + repeats));
      terms[term + SLICE_END] = this.#poolEnd;
    }
    terms[term + TAIL] = putVarint(pool, putVarint(pool, at, distance + 1), place);
    return repeats;
  }

  kindOf(term: number): number {
    return this.#terms[term + KIND]!;
  }

  startOf(term: number): number {
    return this.#terms[term + TEXT_AT]!;
  }

  endOf(term: number): number {
    return this.#terms[term + TEXT_AT]! + this.#terms[term + LENGTH]!;
  }

  /** Returns the offset after the last occurrence. */
  tailOf(term: number): number {
    return this.#terms[term + TAIL]!;
  }

  /** Returns the number of rows with the term, including dead ones. */
  rowsOf(term: number): number {
    return this.#terms[term + ROWS]!;
  }

  textOf(term: number): string {
    return textOfRange(this.pool, this.startOf(term), this.endOf(term));
  }

  /** Returns a number that the table's owner stores with a term. It starts as `NO_TERM`. */
  linkOf(term: number): number {
    return this.#terms[term + LINK]!;
  }

  setLink(term: number, link: number): void {
    this.#terms[term + LINK] = link;
  }

  compare(left: number, right: number): number {
    const { pool } = this;
    const terms = this.#terms;
    const leftLength = terms[left + LENGTH]!;
    const rightLength = terms[right + LENGTH]!;
    return compareBytes(
      pool,
      this.startOf(left),
      leftLength,
      pool,
      this.startOf(right),
      rightLength,
    );
  }

  /** Whether a term sorts after a text. It creates no string. */
  isAfter(term: number, text: string): boolean {
    const start = this.startOf(term);
    const length = this.#terms[term + LENGTH]!;
    for (let at = 0; at < length && at < text.length; at++) {
      const difference = this.pool[start + at]! - text.charCodeAt(at);
      if (difference !== 0) return difference > 0;
    }
    return length > text.length;
  }

  #neededBytes(length: number): number {
    const slices = this.#firstSliceBytes > 0 ? 2 * FIRST_SLICE_BYTES + SLICE_BYTES_MAX : 0;
    return this.#poolEnd + 2 * length + slices;
  }

  *#resizePool(bytes: number): Steps<void> {
    this.pool = yield* copyInto(Buffer.alloc(bytes), this.pool, this.#poolEnd);
  }

  *#resizeTerms(count: number): Steps<void> {
    const terms = new Int32Array(count * this.stride);
    this.#terms = yield* copyInto(terms, this.#terms, this.count * this.stride);
  }

  #enter(buckets: Int32Array, term: number): void {
    const mask = buckets.length - 1;
    let at = this.#terms[term + HASH]! & mask;
    while (buckets[at] !== 0) at = (at + 1) & mask;
    buckets[at] = term + 1;
  }
}

function varintBytes(value: number): number {
  return value < 0x80 ? 1 : value < 0x4000 ? 2 : value < 0x20_0000 ? 3 : 5;
}

function putVarint(pool: Uint8Array, start: number, value: number): number {
  let at = start;
  let rest = value;
  for (; rest >= 0x80; rest >>>= 7) pool[at++] = rest | 0x80;
  pool[at] = rest;
  return at + 1;
}
