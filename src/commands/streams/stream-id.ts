// Stream entry IDs. An ID consists of two unsigned 64-bit numbers, milliseconds and a sequence
// number, which are stored as four 32-bit words.
import { briefWords } from "../sorting/merge-sort.ts";

const WORD = 0x1_0000_0000;
const WORD_MAX = 0xffff_ffff;

/** A mutable stream ID. Instances are reused to avoid allocations. */
export class StreamId {
  /** The unsigned upper and lower words of the milliseconds, then of the sequence number. */
  msHigh = 0;
  msLow = 0;
  seqHigh = 0;
  seqLow = 0;

  set(msHigh: number, msLow: number, seqHigh: number, seqLow: number): void {
    this.msHigh = msHigh;
    this.msLow = msLow;
    this.seqHigh = seqHigh;
    this.seqLow = seqLow;
  }

  copy(other: StreamId): void {
    this.set(other.msHigh, other.msLow, other.seqHigh, other.seqLow);
  }

  setMin(): void {
    this.set(0, 0, 0, 0);
  }

  setMax(): void {
    this.set(WORD_MAX, WORD_MAX, WORD_MAX, WORD_MAX);
  }

  /** Sets the milliseconds and the sequence number. Both must be from 0 to 2^53 - 1. */
  setMs(ms: number, sequence = 0): void {
    this.set(Math.floor(ms / WORD), ms >>> 0, Math.floor(sequence / WORD), sequence >>> 0);
  }

  /** `ms` and `sequence` are rounded beyond 2^53. */
  get ms(): number {
    return this.msHigh * WORD + this.msLow;
  }

  get sequence(): number {
    return this.seqHigh * WORD + this.seqLow;
  }

  get isZero(): boolean {
    return this.seqLow === 0 && this.msLow === 0 && this.msHigh === 0 && this.seqHigh === 0;
  }

  get isMax(): boolean {
    return this.isLastOfMs && this.msLow === WORD_MAX && this.msHigh === WORD_MAX;
  }

  /** Whether the sequence number is the maximum, so that no ID follows in this millisecond. */
  get isLastOfMs(): boolean {
    return this.seqLow === WORD_MAX && this.seqHigh === WORD_MAX;
  }

  /** Whether another ID has the same milliseconds. */
  sharesMs(other: StreamId): boolean {
    return this.msLow === other.msLow && this.msHigh === other.msHigh;
  }

  /** Returns a negative number, 0 or a positive number if this ID is less, equal or greater. */
  compare(other: StreamId): number {
    if (this.msHigh !== other.msHigh) return this.msHigh - other.msHigh;
    if (this.msLow !== other.msLow) return this.msLow - other.msLow;
    if (this.seqHigh !== other.seqHigh) return this.seqHigh - other.seqHigh;
    return this.seqLow - other.seqLow;
  }

  /** Advances to the next ID. After the maximum, wraps around to 0-0 and returns false. */
  increment(): boolean {
    this.seqLow = (this.seqLow + 1) >>> 0;
    if (this.seqLow !== 0) return true;
    this.seqHigh = (this.seqHigh + 1) >>> 0;
    if (this.seqHigh !== 0) return true;
    this.msLow = (this.msLow + 1) >>> 0;
    if (this.msLow !== 0) return true;
    this.msHigh = (this.msHigh + 1) >>> 0;
    return this.msHigh !== 0;
  }

  /** Steps back to the previous ID. Before 0-0, wraps around to the maximum and returns false. */
  decrement(): boolean {
    this.seqLow = (this.seqLow - 1) >>> 0;
    if (this.seqLow !== WORD_MAX) return true;
    this.seqHigh = (this.seqHigh - 1) >>> 0;
    if (this.seqHigh !== WORD_MAX) return true;
    this.msLow = (this.msLow - 1) >>> 0;
    if (this.msLow !== WORD_MAX) return true;
    this.msHigh = (this.msHigh - 1) >>> 0;
    return this.msHigh !== WORD_MAX;
  }

  /** Reads 16 big-endian bytes. */
  read(view: DataView, at: number): void {
    this.msHigh = view.getUint32(at);
    this.msLow = view.getUint32(at + 4);
    this.seqHigh = view.getUint32(at + 8);
    this.seqLow = view.getUint32(at + 12);
  }

  write(view: DataView, at: number): void {
    view.setUint32(at, this.msHigh);
    view.setUint32(at + 4, this.msLow);
    view.setUint32(at + 8, this.seqHigh);
    view.setUint32(at + 12, this.seqLow);
  }
}

/** A growable list of IDs in a typed array, which avoids an object per ID. */
export class IdList {
  count = 0;
  #words = briefWords(64);

  clear(): void {
    this.count = 0;
  }

  push(id: StreamId): void {
    const at = this.count * 4;
    if (at === this.#words.length) {
      const words = briefWords(at * 2);
      words.set(this.#words);
      this.#words = words;
    }
    const words = this.#words;
    words[at] = id.msHigh;
    words[at + 1] = id.msLow;
    words[at + 2] = id.seqHigh;
    words[at + 3] = id.seqLow;
    this.count++;
  }

  /** Copies the ID at an index of the list into `id`. */
  get(index: number, id: StreamId): void {
    const words = this.#words;
    const at = index * 4;
    id.set(words[at]!, words[at + 1]!, words[at + 2]!, words[at + 3]!);
  }
}
