// Iterates over a slot's hash table in (hash, key bytes) order, regardless of its page layout.
import type { Arena } from "../records/arena.ts";
import {
  bucketWord,
  leafOf,
  hashEndOf,
  PAGE_HEADER_WORDS,
  PageKind,
  WORD_CAPACITY,
} from "./table-page.ts";
import type { HashTable } from "./hash-table.ts";

/** The words in a cache line. The first three lines of each record are prefetched. */
const LINE_WORDS = 16;
/** The number of entries that `prefetch` covers. */
export const PREFETCH_ENTRIES = 32;

/** A position in a slot's table. Any change of the table invalidates it until the next `seek`. */
export class TableCursor {
  /** The current record, or 0 at the end. */
  ref = 0;
  /** The unsigned hash of the current record. */
  hash = 0;
  /** Stores the prefetched words, so that the compiler cannot eliminate the reads. */
  touched = 0;
  readonly #arena: Arena;
  readonly #table: Pick<HashTable, "loadLeaf"> | null;
  #root = 0;
  #leaf = 0;
  #at = 0;
  #end = 0;

  /** @param table Loads each leaf that is not whole. If null, absent records are skipped. */
  constructor(arena: Arena, table: Pick<HashTable, "loadLeaf"> | null) {
    this.#arena = arena;
    this.#table = table;
  }

  /**
   * Moves to the first entry whose hash is at least `hash` (unsigned). Returns its record, or 0.
   */
  seek(root: number, hash: number): number {
    this.#root = root;
    this.ref = 0;
    if (root === 0) return 0;
    this.#enter(root, hash);
    const base = (this.#leaf & 0xffff) << 2;
    if (hash !== 0) this.#at = bucketWord(this.#arena.words[this.#leaf >>> 16]!, base, hash | 0);
    this.#skipGaps();
    while (this.ref !== 0 && this.hash < hash) this.next();
    return this.ref;
  }

  /** Moves to the next entry. Returns its record, or 0. */
  next(): number {
    this.#at += 2;
    this.#skipGaps();
    return this.ref;
  }

  /**
   * Prefetches the next records of this page, so that the CPU overlaps their cache misses. Call it
   * again after `PREFETCH_ENTRIES` calls of `next`.
   */
  prefetch(): void {
    const memories = this.#arena.words;
    const words = memories[this.#leaf >>> 16]!;
    const end = Math.min(this.#end, this.#at + 2 * PREFETCH_ENTRIES);
    let touched = 0;
    for (let at = this.#at; at < end; at += 2) {
      const ref = words[at + 1]!;
      if (ref === 0) continue;
      const memory = memories[ref >>> 16]!;
      const base = (ref & 0xffff) << 2;
      touched ^= memory[base]! ^ memory[base + LINE_WORDS]! ^ memory[base + 2 * LINE_WORDS]!;
    }
    this.touched = touched;
  }

  #enter(root: number, hash: number): void {
    let leaf = leafOf(this.#arena.words, root, hash | 0);
    let words = this.#arena.words[leaf >>> 16]!;
    if (this.#table !== null && (words[(leaf & 0xffff) << 2]! & 0xff) !== PageKind.leaf) {
      leaf = this.#table.loadLeaf(leaf);
      words = this.#arena.words[leaf >>> 16]!;
    }
    const base = (leaf & 0xffff) << 2;
    this.#leaf = leaf;
    this.#at = base + PAGE_HEADER_WORDS;
    this.#end = this.#at + words[base + WORD_CAPACITY]! * 2;
  }

  /** Skips gaps, and continues into the following leaves. */
  #skipGaps(): void {
    for (;;) {
      const words = this.#arena.words[this.#leaf >>> 16]!;
      const end = this.#end;
      let at = this.#at;
      while (at < end && words[at + 1] === 0) at += 2;
      this.#at = at;
      if (at < end) {
        this.ref = words[at + 1]! >>> 0;
        this.hash = words[at]! >>> 0;
        return;
      }
      const isOnly = this.#leaf === this.#root;
      const following = isOnly ? 0 : hashEndOf(words, (this.#leaf & 0xffff) << 2);
      if (isOnly || following >= 2 ** 32) {
        this.ref = 0;
        return;
      }
      this.#enter(this.#root, following);
    }
  }
}
