// A list of byte ranges in the keyspace or in arguments, so that SORT does not have to copy values.
import { viewOf } from "../../base/bytes.ts";
import { briefWords } from "./merge-sort.ts";

const INITIAL_COUNT = 64;
const RANGE_WORDS = 3;
/** The length that marks a missing value. */
const MISSING = -1;
const NO_BYTES = new Uint8Array(0);

/**
 * A list of byte ranges. Each uses twelve bytes outside the V8 heap, and is valid until the data
 * that it refers to changes.
 */
export class RangeList {
  count = 0;
  /** The total length of all ranges. */
  byteCount = 0;
  /** The distinct buffers that contain the ranges, and a map from each buffer to its number. */
  readonly #bytes: Uint8Array[] = [];
  readonly #views: DataView[] = [];
  readonly #numbers = new Map<Uint8Array, number>();
  /** The buffer number, offset and length of each range. */
  #words: Uint32Array;

  /**
   * Up to release 0.3.0, a missing value at index 64, 128, 256 and so on counted as an empty
   * string. Log entries of those releases must still give the same result. COMPAT(data 0.3.0)
   */
  readonly losesMissingValues: boolean;

  constructor(losesMissingValues: boolean, capacity: number = INITIAL_COUNT) {
    this.losesMissingValues = losesMissingValues;
    this.#words = briefWords(Math.max(capacity, 1) * RANGE_WORDS);
  }

  add(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    const last = this.#bytes.length - 1;
    const isLast = last >= 0 && this.#bytes[last] === bytes;
    this.#push(isLast ? last : this.#numberOf(bytes, view), offset, length);
    this.byteCount += length;
  }

  /** Appends a marker for a missing value. */
  addMissing(): void {
    const { count } = this;
    const isLost = this.losesMissingValues && count >= INITIAL_COUNT && (count & (count - 1)) === 0;
    if (isLost) this.add(NO_BYTES, viewOf(NO_BYTES), 0, 0);
    else this.#push(0, 0, MISSING);
  }

  isMissing(index: number): boolean {
    return this.lengthAt(index) === MISSING;
  }

  bytesAt(index: number): Uint8Array {
    return this.#bytes[this.#words[index * RANGE_WORDS]!]!;
  }

  viewAt(index: number): DataView {
    return this.#views[this.#words[index * RANGE_WORDS]!]!;
  }

  offsetAt(index: number): number {
    return this.#words[index * RANGE_WORDS + 1]!;
  }

  lengthAt(index: number): number {
    return this.#words[index * RANGE_WORDS + 2]! | 0;
  }

  /** Returns a text that is the same for two ranges only if they are the same bytes in memory. */
  placeAt(index: number): string {
    return `${this.#words[index * RANGE_WORDS]} ${this.offsetAt(index)} ${this.lengthAt(index)}`;
  }

  #push(buffer: number, offset: number, length: number): void {
    const at = this.count++ * RANGE_WORDS;
    let words = this.#words;
    if (at === words.length) {
      this.#words = briefWords(at * 2);
      this.#words.set(words);
      words = this.#words;
    }
    words[at] = buffer;
    words[at + 1] = offset;
    words[at + 2] = length;
  }

  #numberOf(bytes: Uint8Array, view: DataView): number {
    const known = this.#numbers.get(bytes);
    if (known !== undefined) return known;
    this.#numbers.set(bytes, this.#bytes.length);
    this.#views.push(view);
    return this.#bytes.push(bytes) - 1;
  }
}
