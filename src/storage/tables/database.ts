// The hash tables of one database, with a root per slot, and its counters. SWAPDB and FLUSHDB
// exchange or replace these objects as a whole.
import { SLOT_COUNT } from "../../base/slot.ts";
import { Timetable } from "../expiry/timetable.ts";

/** The roots of a database that has never had a key. They are shared and never written. */
const NO_ROOTS = new Uint32Array(SLOT_COUNT);
const NO_BITS = new Int32Array(0);

/** A database with a fixed internal ID, which its records store. Its `SELECT` number can change. */
export class StoredDatabase {
  /** The internal ID, which is less than `DATABASE_IDS`. */
  readonly id: number;
  /** The leaf or directory at the root of each slot's table, or 0 if the slot has no keys. */
  roots: Uint32Array = NO_ROOTS;
  /** A bit for each slot that may have a table. `nextSlot` clears those of empty slots. */
  #occupied = NO_BITS;
  keys = 0;
  keysWithExpiry = 0;
  /** The number of hashes that have or had expiring fields. */
  expiringHashes = 0;
  /** The number of sets and sorted sets that have or had expiring members. */
  expiringSets = 0;
  /** The streams that have delayed entries. */
  readonly timetable: Timetable = new Timetable();
  /** In the system database, the memory of keys with an expiration time: the idempotency tokens. */
  tokenBytes = 0;
  /** The number of snapshots, long reads and large value writes that keep it from being freed. */
  holders = 0;
  /** Whether the database has been flushed. It is freed once `holders` is 0. */
  dropped = false;

  constructor(id: number) {
    this.id = id;
  }

  /** Whether any key or element has an expiration time. */
  get hasExpiries(): boolean {
    return this.keysWithExpiry > 0 || this.expiringHashes > 0 || this.expiringSets > 0;
  }

  /** Makes `roots` writable. */
  openRoots(): void {
    if (this.roots !== NO_ROOTS) return;
    this.roots = new Uint32Array(SLOT_COUNT);
    this.#occupied = new Int32Array(SLOT_COUNT / 32);
  }

  /** Sets the root of a slot that had no table. */
  addRoot(slot: number, root: number): void {
    this.openRoots();
    this.roots[slot] = root;
    this.#occupied[slot >>> 5]! |= 1 << slot;
  }

  /** Returns the first slot from `from` on that has a table, or `SLOT_COUNT`. */
  nextSlot(from: number): number {
    const occupied = this.#occupied;
    for (let at = from >>> 5, mask = -1 << from; at < occupied.length; at++, mask = -1) {
      for (let bits = occupied[at]! & mask; bits !== 0; bits &= bits - 1) {
        const slot = 32 * at + 31 - Math.clz32(bits & -bits);
        if (this.roots[slot] !== 0) return slot;
        occupied[at]! &= ~(1 << slot);
      }
    }
    return SLOT_COUNT;
  }

  /** The memory size of `roots`. */
  get rootBytes(): number {
    return this.roots === NO_ROOTS ? 0 : this.roots.byteLength;
  }
}

/** The position of a leaf or record in the tables. It stays valid when the page is replaced. */
export interface TablePosition {
  readonly db: StoredDatabase;
  readonly slot: number;
  readonly hash: number;
}
