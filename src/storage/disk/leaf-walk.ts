// Iterates incrementally over the leaves of all hash tables while they change. A leaf is cold if
// its records are only in the value log.
import { SLOT_COUNT, slotOf } from "../../base/slot.ts";
import { DATABASE_COUNT, type KeySpan, type Ref } from "../keyspace.ts";
import type { StoredDatabase, TablePosition } from "../tables/database.ts";
import type { RecordStore } from "../record-store.ts";
import {
  DEPTH_MASK,
  DEPTH_SHIFT,
  hashEndOf,
  isWholeLeaf,
  leafOf,
  PAGE_DATABASE_SHIFT,
  PAGE_HEADER_WORDS,
  PageKind,
  WORD_COUNT,
  WORD_PREFIX,
  WORD_SLOT,
  pageKindOf,
} from "../tables/table-page.ts";

/**
 * Called with a leaf, cold or not, and its position. It may change that leaf's page, but no other.
 *
 * @returns The amount of the budget that it used, or `Infinity` to stop after this leaf.
 */
export type LeafVisitor = (db: StoredDatabase, leaf: number, slot: number, hash: number) => number;

/** Returns the leaf that is currently at a position, or 0 if there is none. */
export function leafAt(store: RecordStore, { db, slot, hash }: TablePosition): number {
  const root = db.roots[slot]!;
  if (!store.contains(db) || root === 0) return 0;
  return leafOf(store.arena.words, root, hash | 0);
}

/** Returns the position of a leaf, cold or not. */
export function positionOfLeaf({ arena, byId }: RecordStore, leaf: number): TablePosition {
  const [words, base] = [arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2];
  const db = byId[words[base]! >>> PAGE_DATABASE_SHIFT]!;
  return { db, slot: words[base + WORD_SLOT]! & 0xffff, hash: words[base + WORD_PREFIX]! };
}

/** Returns the position of a record's key, even if the record has left its table. */
export function positionOfRecord(store: RecordStore, ref: Ref): TablePosition {
  const { arena, byId } = store;
  const [view, at, length] = [arena.views[ref >>> 16]!, arena.keyOffset(ref), arena.keyLength(ref)];
  return positionOfKey(store, byId[arena.databaseOf(ref)]!, view, at, length);
}

/** Returns the position of a key, whether or not it exists. */
export function positionOfKey(
  store: RecordStore,
  db: StoredDatabase,
  view: DataView,
  at: number,
  length: number,
): TablePosition {
  return { db, slot: slotOf(view, at, length), hash: store.hashOf(view, at, length) };
}

/** Visits the leaves of a slot's table, cold or not. The visitor must not change the table. */
export function eachLeafOfSlot(
  store: RecordStore,
  db: StoredDatabase,
  slot: number,
  visit: (leaf: number, hash: number) => void,
): void {
  const root = store.rootOf(db, slot);
  if (root === 0) return;
  const { words } = store.arena;
  for (let hash = 0; hash < 2 ** 32;) {
    const leaf = leafOf(words, root, hash | 0);
    visit(leaf, hash);
    hash = hashEndOf(words[leaf >>> 16]!, (leaf & 0xffff) << 2);
  }
}

/** Returns the cold leaves that a scan over a span of keys will reach. */
export function coldLeavesIn(
  store: RecordStore,
  db: StoredDatabase,
  span: KeySpan,
): TablePosition[] {
  const { words } = store.arena;
  const cold: TablePosition[] = [];
  let { hash, keys } = span;
  let isFirst = true;
  for (let { slot } = span; slot < SLOT_COUNT && keys > 0; slot++, hash = 0) {
    const root = store.rootOf(db, slot);
    if (root === 0) continue;
    while (hash < 2 ** 32 && keys > 0) {
      const leaf = leafOf(words, root, hash | 0);
      const [page, base] = [words[leaf >>> 16]!, (leaf & 0xffff) << 2];
      if (!isWholeLeaf(words, leaf)) cold.push({ db, slot, hash });
      // The keys of the first leaf do not count, because they may precede the start position.
      if (!isFirst) keys -= page[base + WORD_COUNT]!;
      isFirst = false;
      hash = hashEndOf(page, base);
    }
  }
  return cold;
}

/** This many cold leaves can be skipped in the time that it takes to examine one record. */
const COLD_LEAVES_PER_STEP = 4;

/** A resumable scan over all leaves. It omits the system database, which stays in memory. */
export class LeafWalk {
  /** The number of times that the scan has reached the end and started again. */
  scanCount = 0;
  readonly #store: RecordStore;
  /** The position at which the scan continues. */
  #database = 0;
  #slot = 0;
  #hash = 0;

  constructor(store: RecordStore) {
    this.#store = store;
  }

  /** Continues until the budget is used up, or the scan reaches the end. */
  run(budget: number, visit: LeafVisitor): void {
    this.#run(budget, visit, false);
  }

  /** Like `run`, but visits only whole and partial leaves, which may be one in several hundred. */
  runInMemory(budget: number, visit: LeafVisitor): void {
    this.#run(budget, visit, true);
  }

  #run(budget: number, visit: LeafVisitor, skipsCold: boolean): void {
    const { databases } = this.#store;
    const { words } = this.#store.arena;
    let left = budget;
    for (; this.#database < DATABASE_COUNT; this.#database++, this.#slot = 0) {
      const db = databases[this.#database]!;
      // Detached tables do not count as keys, but they use the cache.
      if (db.keys === 0 && this.#store.detached === null) continue;
      for (; this.#skipEmptySlots(db); this.#slot++, this.#hash = 0) {
        while (this.#hash < 2 ** 32) {
          const root = db.roots[this.#slot]!;
          if (root === 0) break;
          if (left <= 0) return;
          if (skipsCold)
            left -= this.#skipCold(root, left * COLD_LEAVES_PER_STEP) / COLD_LEAVES_PER_STEP;
          const hash = this.#hash;
          if (hash === 2 ** 32) break;
          const leaf = leafOf(words, root, hash | 0);
          this.#hash = hashEndOf(words[leaf >>> 16]!, (leaf & 0xffff) << 2);
          if (skipsCold && pageKindOf(words, leaf) === PageKind.cold)
            left -= 1 / COLD_LEAVES_PER_STEP;
          else left -= visit(db, leaf, this.#slot, hash);
        }
      }
    }
    this.#database = 0;
    this.scanCount++;
  }

  /** Advances to the next slot that has a table. Returns false if the database has no more. */
  #skipEmptySlots(db: StoredDatabase): boolean {
    const slot = db.nextSlot(this.#slot);
    if (slot !== this.#slot) this.#hash = 0;
    this.#slot = slot;
    return slot < SLOT_COUNT;
  }

  /**
   * Advances to the next leaf in memory, and returns the number of directory entries skipped. It
   * follows only the directory, so the loads are independent and the CPU can overlap them.
   */
  #skipCold(root: number, entriesMax: number): number {
    const { words } = this.#store.arena;
    const page = words[root >>> 16]!;
    const base = (root & 0xffff) << 2;
    if ((page[base]! & 0xff) !== PageKind.directory) return 0;
    const depth = (page[base]! >>> DEPTH_SHIFT) & DEPTH_MASK;
    const from = this.#hash >>> (32 - depth);
    const end = Math.min(1 << depth, from + Math.ceil(entriesMax));
    let at = from;
    while (at < end && pageKindOf(words, page[base + PAGE_HEADER_WORDS + at]!) === PageKind.cold)
      at++;
    if (at > from) this.#hash = at * 2 ** (32 - depth);
    return at - from;
  }
}
