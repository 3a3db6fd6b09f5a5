// A list of byte ranges in the keyspace or in arguments, so that SORT does not have to copy values.
import { viewOf } from "../../base/bytes.ts";

const INITIAL_COUNT = 64;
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
  #bufferNumbers = new Uint32Array(INITIAL_COUNT);
  #offsets = new Uint32Array(INITIAL_COUNT);
  #lengths = new Int32Array(INITIAL_COUNT);

  /**
   * Up to release 0.3.0, a missing value at index 64, 128, 256 and so on counted as an empty
   * string. Log entries of those releases must still give the same result. COMPAT(data 0.3.0)
   */
  readonly losesMissingValues: boolean;

  constructor(losesMissingValues: boolean) {
    this.losesMissingValues = losesMissingValues;
  }

  add(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    const index = this.#next();
    this.#bufferNumbers[index] = this.#numberOf(bytes, view);
    this.#offsets[index] = offset;
    this.#lengths[index] = length;
    this.byteCount += length;
  }

  /** Appends a marker for a missing value. */
  addMissing(): void {
    if (this.losesMissingValues && this.count === this.#lengths.length) {
      this.add(NO_BYTES, viewOf(NO_BYTES), 0, 0);
      return;
    }
    const index = this.#next();
    this.#lengths[index] = MISSING;
  }

  isMissing(index: number): boolean {
    return this.#lengths[index] === MISSING;
  }

  bytesAt(index: number): Uint8Array {
    return this.#bytes[this.#bufferNumbers[index]!]!;
  }

  viewAt(index: number): DataView {
    return this.#views[this.#bufferNumbers[index]!]!;
  }

  offsetAt(index: number): number {
    return this.#offsets[index]!;
  }

  lengthAt(index: number): number {
    return this.#lengths[index]!;
  }

  /** Returns a text that is the same for two ranges only if they are the same bytes in memory. */
  placeAt(index: number): string {
    return `${this.#bufferNumbers[index]} ${this.#offsets[index]} ${this.#lengths[index]}`;
  }

  #next(): number {
    if (this.count === this.#lengths.length) this.#grow();
    return this.count++;
  }

  #grow(): void {
    const bufferNumbers = new Uint32Array(this.count * 2);
    const offsets = new Uint32Array(this.count * 2);
    const lengths = new Int32Array(this.count * 2);
    bufferNumbers.set(this.#bufferNumbers);
    offsets.set(this.#offsets);
    lengths.set(this.#lengths);
    this.#bufferNumbers = bufferNumbers;
    this.#offsets = offsets;
    this.#lengths = lengths;
  }

  #numberOf(bytes: Uint8Array, view: DataView): number {
    const known = this.#numbers.get(bytes);
    if (known !== undefined) return known;
    this.#numbers.set(bytes, this.#bytes.length);
    this.#views.push(view);
    return this.#bytes.push(bytes) - 1;
  }
}
