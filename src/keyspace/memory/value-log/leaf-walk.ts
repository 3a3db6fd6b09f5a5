// Goes over the leaves of all tables in turn, a little at a time, while they change.
import { SLOT_COUNT, slotOf } from "../../../base/slot.ts";
import { DATABASE_COUNT, type Ref } from "../../keyspace.ts";
import type { Database } from "../tables/database.ts";
import type { Store } from "../store.ts";
import {
  hashEndOf,
  leafOf,
  PAGE_DATABASE_SHIFT,
  WORD_PREFIX,
  WORD_SLOT,
} from "../tables/table-page.ts";

/**
 * Called for a leaf, cold or not, with its place in the table; may change its page, but no other.
 *
 * @returns How much of the budget it has taken; `Infinity` to stop behind this one.
 */
export type LeafVisitor = (db: Database, leaf: number, slot: number, hash: number) => number;

/** Where a leaf stands, while its page may change. */
export interface LeafPlace {
  readonly db: Database;
  readonly slot: number;
  readonly hash: number;
}

/** The leaf that is at a place now; 0: none. */
export function leafAt(store: Store, { db, slot, hash }: LeafPlace): number {
  const root = db.roots[slot]!;
  if (!store.holds(db) || root === 0) return 0;
  return leafOf(store.arena.words, root, hash | 0);
}

/** Where a leaf stands, cold or not. */
export function placeOfLeaf({ arena, byId }: Store, leaf: number): LeafPlace {
  const [words, base] = [arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2];
  const db = byId[words[base]! >>> PAGE_DATABASE_SHIFT]!;
  return { db, slot: words[base + WORD_SLOT]! & 0xffff, hash: words[base + WORD_PREFIX]! };
}

/** Where a record stands, or stood. */
export function placeOfRecord(store: Store, ref: Ref): LeafPlace {
  const { arena, byId } = store;
  const [view, at, length] = [arena.views[ref >>> 16]!, arena.keyOffset(ref), arena.keyLength(ref)];
  const db = byId[arena.databaseOf(ref)]!;
  return { db, slot: slotOf(view, at, length), hash: store.hashOf(view, at, length) };
}

/** Leaves out the system's own database, which stays in memory. */
export class LeafWalk {
  /** Times that it came to the end, and began anew. */
  turns = 0;
  readonly #store: Store;
  /** Where it goes on: number of a database, slot, hash. */
  #database = 0;
  #slot = 0;
  #hash = 0;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Goes on until the budget is used up, or all leaves had their turn. */
  run(budget: number, visit: LeafVisitor): void {
    const { databases } = this.#store;
    const { words } = this.#store.arena;
    let left = budget;
    for (; this.#database < DATABASE_COUNT; this.#database++, this.#slot = 0) {
      const db = databases[this.#database]!;
      if (db.keys === 0) continue;
      for (; this.#slot < SLOT_COUNT; this.#slot++, this.#hash = 0) {
        while (this.#hash < 2 ** 32) {
          const root = db.roots[this.#slot]!;
          if (root === 0) break;
          if (left <= 0) return;
          const hash = this.#hash;
          const leaf = leafOf(words, root, hash | 0);
          this.#hash = hashEndOf(words[leaf >>> 16]!, (leaf & 0xffff) << 2);
          left -= visit(db, leaf, this.#slot, hash);
        }
      }
    }
    this.#database = 0;
    this.turns++;
  }
}
