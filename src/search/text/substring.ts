// Finds a text within another in linear time, with the algorithm of Knuth, Morris and Pratt.
// `indexOf` and `includes` can take quadratic time.

export class Substring {
  readonly #part: Uint8Array;
  readonly #borders: Int32Array;

  constructor(part: Uint8Array) {
    this.#part = part;
    this.#borders = new Int32Array(part.length + 1);
    for (let at = 1; at < part.length; at++)
      this.#borders[at + 1] = this.#extend(this.#borders[at]!, part[at]!);
  }

  /** Counts the occurrences from `start` to `end`, including overlapping ones. */
  countIn(bytes: Uint8Array, start: number, end: number): number {
    const { length } = this.#part;
    if (length === 0) return end - start + 1;
    let count = 0;
    for (let at = start, matched = 0; at < end; at++) {
      matched = this.#extend(matched, bytes[at]!);
      if (matched < length) continue;
      count++;
      matched = this.#borders[matched]!;
    }
    return count;
  }

  #extend(matched: number, byte: number): number {
    while (matched > 0 && this.#part[matched] !== byte) matched = this.#borders[matched]!;
    return this.#part[matched] === byte ? matched + 1 : 0;
  }
}
