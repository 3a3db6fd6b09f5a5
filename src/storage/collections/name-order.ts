// Sorts the names of a new collection by a word of each, in linear time unless words are equal.
import { compareBytes } from "../../base/bytes.ts";
import type { EntryCursor } from "./entry-cursor.ts";
import type { SearchKey } from "./search-key.ts";
import type { NewEntries } from "./tree-editor.ts";
import type { NameList } from "./tree-nodes.ts";

/** Buffers for more names than this are not kept for the next use. */
const KEPT_COUNT_MAX = 65536;
/** Up to this many names are sorted faster by insertion than by their bytes. */
const INSERTED_COUNT_MAX = 48;
const starts = new Uint32Array(257);

/** The order of every `step`-th name from `from` on. A name's *place* is its number among them. */
export class NameOrder {
  names!: NameList;
  from = 0;
  step = 1;
  count = 0;
  /** Whether `entriesOf` keeps the names in their given order. */
  isIgnored = false;
  #words = new Uint32Array(0);
  #order = this.#words;
  #spare = this.#words;

  /** Sorts by word, then by any score, and then by bytes. Returns false if two names are equal. */
  sort(wordOf: (place: number) => number, scores?: Float64Array): boolean {
    const { names, from, step } = this;
    const count = (this.count = Math.ceil((names.count - from) / step));
    this.isIgnored = false;
    if (count > this.#words.length) {
      this.#words = new Uint32Array(count);
      [this.#order, this.#spare] = [this.#words.slice(), this.#words.slice()];
    }
    const words = this.#words;
    let [isAscending, varying] = [true, 0];
    for (let place = 0; place < count; place++) {
      words[(this.#order[place] = place)] = wordOf(place);
      isAscending &&= place === 0 || words[place - 1]! <= words[place]!;
      varying |= words[place]! ^ words[0]!;
    }
    if (isAscending || count <= INSERTED_COUNT_MAX) this.#sortByInsertion();
    else
      for (let at = 0; at < 32; at += 8) if ((varying & (0xff << at)) !== 0) this.#sortByByte(at);
    const [order, { bytes }] = [this.#order, names];
    const compare = (left: number, right: number): number => {
      if (scores && scores[left] !== scores[right]) return scores[left]! - scores[right]!;
      const [one, other] = [from + left * step, from + right * step];
      const [at, otherAt] = [names.offset(one), names.offset(other)];
      return compareBytes(bytes, at, names.length(one), bytes, otherAt, names.length(other));
    };
    for (let start = 0, end = 1; end < count; start = end++) {
      while (end < count && words[order[end]!] === words[order[start]!]) end++;
      // Equal words are often in order already, for example those of members with equal scores.
      let sorted = start + 1;
      while (sorted < end && compare(order[sorted - 1]!, order[sorted]!) < 0) sorted++;
      if (sorted === end) continue;
      order.subarray(start, end).sort(compare);
      while (++start < end) {
        if (compare(order[start - 1]!, order[start]!) !== 0) continue;
        this.release();
        return false;
      }
    }
    return true;
  }

  #placeOf(rank: number): number {
    return this.isIgnored ? rank : this.#order[rank]!;
  }

  /** Ends the use of the order. `maxmemory` does not count its buffers, so large ones must go. */
  release(): void {
    if (this.#words.length > KEPT_COUNT_MAX)
      this.#words = this.#order = this.#spare = new Uint32Array(0);
  }

  #sortByInsertion(): void {
    const [words, order] = [this.#words, this.#order];
    for (let place = 1, at = 1; place < this.count; at = ++place) {
      for (; at > 0 && words[order[at - 1]!]! > words[place]!; at--) order[at] = order[at - 1]!;
      order[at] = place;
    }
  }

  /** One stable pass of a radix sort. */
  #sortByByte(shift: number): void {
    const [words, order, sorted, count] = [this.#words, this.#order, this.#spare, this.count];
    starts.fill(0);
    for (let at = 0; at < count; at++) starts[((words[at]! >>> shift) & 0xff) + 1]!++;
    for (let byte = 1; byte < starts.length; byte++) starts[byte]! += starts[byte - 1]!;
    for (let at = 0; at < count; at++)
      sorted[starts[(words[order[at]!]! >>> shift) & 0xff]!++] = order[at]!;
    [this.#order, this.#spare] = [sorted, order];
  }

  /**
   * Returns a function that gives the place of the current entry's name, or -1. It must see the
   * entries in ascending order. `lowWordOf` gives the second word of a key that has two.
   */
  finderOf(
    entries: EntryCursor,
    key: SearchKey,
    lowWordOf?: (place: number) => number,
  ): () => number {
    const [{ names, from, step, count }, order, words] = [this, this.#order, this.#words];
    let rank = 0;
    return () => {
      const word = entries.view.getUint32(entries.keyAt);
      for (; rank < count && words[order[rank]!]! <= word; rank++) {
        const place = order[rank]!;
        if (words[place]! < word) continue;
        const [index, low] = [from + place * step, lowWordOf?.(place) ?? 0];
        key.set(word, low, names.bytes, names.view, names.offset(index), names.length(index));
        const difference = entries.compare(key);
        if (difference <= 0) return difference === 0 ? place : -1;
      }
      return -1;
    };
  }

  /** Returns entries whose keys start with the words. `finish` completes the current entry. */
  entriesOf(
    entries: EntryCursor,
    key: SearchKey,
    valueBytesOf: (index: number) => number = () => 0,
    finish?: (place: number, index: number) => void,
  ): NewEntries {
    const { names, from, step, count } = this;
    const sizeOf = (rank: number): number => {
      const index = from + this.#placeOf(rank) * step;
      return entries.entryBytes(key.prefixBytes + names.length(index), valueBytesOf(index));
    };
    const write = (rank: number, at: number): void => {
      const place = this.#placeOf(rank);
      const [index, word] = [from + place * step, this.#words[place]!];
      key.set(word, 0, names.bytes, names.view, names.offset(index), names.length(index));
      entries.write(at, key, 0, valueBytesOf(index));
      finish?.(place, index);
    };
    return { count, sizeOf, write };
  }
}

/** The names that were last passed to `ExpiringCollection.sortNames`. */
export const byHash: NameOrder = new NameOrder();
