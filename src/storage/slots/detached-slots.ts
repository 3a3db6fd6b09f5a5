// The source's side of a shard split. The tables of the slots that have left stay in the source's
// memory, hidden from its commands, until their new shards have copied them and no earlier pin
// needs them. See docs/internals/shard-splits.md.
import { invariant } from "../../base/invariant.ts";
import { SLOT_COUNT, slotOf } from "../../base/slot.ts";
import { viewOf } from "../../base/bytes.ts";
import { DATABASE_COUNT, type Ref } from "../keyspace.ts";
import { unlinkExpiry } from "../expiry/expiry-links.ts";
import type { Pin } from "../snapshots/pins.ts";
import type { KeyspaceStore } from "../store.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { TableCursor } from "../tables/table-cursor.ts";
import {
  countEntries,
  hashEndOf,
  isWholeLeaf,
  leafOf,
  WORD_EXPIRING,
} from "../tables/table-page.ts";

/** The states of a slot: not detached, still to be copied, or ready to be freed. */
const ATTACHED = 0;
const NEEDED = 1;
const RELEASED = 2;

/** The detached slots of one keyspace. It is `store.detached` until all of them are freed. */
export class DetachedSlots {
  /** Makes the targets copy all slots that they still need. */
  finishAdoption: () => void = () => {};
  readonly #store: KeyspaceStore;
  readonly #states = new Uint8Array(SLOT_COUNT);
  /** The databases that have detached tables. They are held, so that a flush does not free them. */
  readonly #databases = new Set<StoredDatabase>();
  /** The pins from before the split, whose states include the detached slots. */
  #olderPins: readonly Pin[] = [];
  /** The slots that are ready to be freed. */
  #released: number[] = [];
  #count = 0;

  constructor(store: KeyspaceStore) {
    this.#store = store;
  }

  /** Hides slots from commands and from later pins. Their keys no longer count in this keyspace. */
  detach(slots: readonly number[]): void {
    const { arena, databases, pins, table } = this.#store;
    for (const slot of slots) this.#states[slot] = NEEDED;
    this.#count += slots.length;
    this.#olderPins = pins.all();
    for (const db of databases.slice(0, DATABASE_COUNT)) {
      if (db.keys === 0) continue;
      if (!this.#databases.has(db)) db.holders++;
      this.#databases.add(db);
      for (const slot of slots) db.keys -= countEntries(arena.words, db.roots[slot]!);
      for (const key of db.timetable.keys()) {
        const bytes = Buffer.from(key, "latin1");
        if (this.has(slotOf(viewOf(bytes), 0, bytes.length))) db.timetable.delete(key);
      }
    }
    table.changes++;
  }

  /** The number of slots whose tables are in the keyspace, whether they are detached or not. */
  get storedSlotCount(): number {
    return this.#count + this.#store.ownership.count;
  }

  has(slot: number): boolean {
    return this.#states[slot] !== ATTACHED;
  }

  /** Returns whether a database's table of a slot is detached. The system database's never is. */
  hides(db: StoredDatabase, slot: number): boolean {
    return this.has(slot) && this.#databases.has(db);
  }

  /** Like {@link hides}, for a record that is in a table. */
  hidesRecord(db: StoredDatabase, ref: Ref): boolean {
    const { arena } = this.#store;
    const view = arena.views[ref >>> 16]!;
    return this.hides(db, slotOf(view, arena.keyOffset(ref), arena.keyLength(ref)));
  }

  /** Reports that no target needs a slot anymore. */
  release(slot: number): void {
    invariant(this.#states[slot] === NEEDED, "a detached slot is released once");
    this.#states[slot] = RELEASED;
    this.#released.push(slot);
  }

  /** Whether {@link freeNext} would free a slot. */
  get canFree(): boolean {
    return this.#released.length > 0 && this.#olderPins.every(({ isReleased }) => isReleased);
  }

  /** Frees the tables of one slot, and returns the number of its records and leaves. */
  freeNext(): number {
    return this.#free(this.#released.pop()!, false);
  }

  /**
   * Frees a slot immediately, because it is migrating back. If an earlier pin still exists, this
   * reads the slot's cold leaves, so that the pin can retain their records.
   */
  freeNow(slot: number): void {
    if (!this.has(slot)) return;
    if (this.#states[slot] === NEEDED) this.finishAdoption();
    const isPinned = !this.canFree;
    this.#released = this.#released.filter((other) => other !== slot);
    this.#free(slot, isPinned);
  }

  #free(slot: number, loadsLeaves: boolean): number {
    const store = this.#store;
    let count = 0;
    for (const db of this.#databases) {
      if (db.roots[slot] !== 0) count += this.#freeTable(db, slot, loadsLeaves);
    }
    this.#states[slot] = ATTACHED;
    if (--this.#count > 0) return count;
    for (const db of this.#databases) db.holders--;
    store.detached = null;
    return count;
  }

  #freeTable(db: StoredDatabase, slot: number, loadsLeaves: boolean): number {
    const store = this.#store;
    const { arena, pins } = store;
    const cursor = new TableCursor(arena, loadsLeaves ? store.table : null);
    let count = 0;
    for (let ref = cursor.seek(db.roots[slot]!, 0); ref !== 0; ref = cursor.next()) {
      count++;
      unlinkExpiry(store, db, ref);
      if (arena.isTree(ref)) store.freeTreesLater(ref);
      if (pins.count === 0 || !pins.retain(db, slot, cursor.hash, ref)) arena.retire(ref);
    }
    for (let hash = 0; hash < 2 ** 32; count++) {
      const leaf = leafOf(arena.words, db.roots[slot]!, hash | 0);
      const [words, base] = [arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2];
      if (!isWholeLeaf(arena.words, leaf)) db.keysWithExpiry -= words[base + WORD_EXPIRING]!;
      hash = hashEndOf(words, base);
    }
    store.tableGrowth.free(db.roots[slot]!);
    db.roots[slot] = 0;
    store.table.changes++;
    return count;
  }
}
