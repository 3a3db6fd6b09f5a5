// Compacts the memory of a keyspace incrementally. It frees flushed databases and detached trees,
// evacuates sparse segments and page chunks, and returns spare memory to the operating system.
import { invariant } from "../../base/invariant.ts";
import { SLOT_COUNT, slotOf } from "../../base/slot.ts";
import { Wakeup } from "../../base/wakeups.ts";
import type { StoredDatabase } from "../tables/database.ts";
import {
  FLAG_BEFORE_IMAGE,
  FLAG_LISTED,
  FLAG_LOCATION,
  FLAG_TIME,
  TYPE_MASK,
  WORD_DEAD_UNITS,
} from "./record.ts";
import { SegmentKind, STRIPE_UNITS, UNIT_BYTES } from "./segments.ts";
import type { KeyspaceStore } from "../store.ts";
import { TableCursor } from "../tables/table-cursor.ts";

/** The budget for one millisecond. The costs below are rough estimates in nanoseconds. */
const COST_PER_MS = 1_000_000;
const COST_SCAN = 15;
const COST_FREE = 120;
const COST_MOVE = 600;
const COST_MOVE_UNIT = 4;
const COST_EMPTY_SLOT = 2;
const COST_CHUNK = 50_000;

/** The number of tree nodes freed between two checks of the budget. */
const NODES_PER_CHECK = 64;

/** Compaction starts when this fraction of the record memory is dead, and stops at the second. */
const DEAD_FRACTION_START = 0.08;
const DEAD_FRACTION_STOP = 0.06;
/** The threshold while a split empties the keyspace, because moved records are soon freed too. */
const SPLIT_FRACTION = 0.3;
/** Less dead space than this (2 MiB) is not worth compacting. */
const DEAD_UNITS_MIN = 131_072;
/** The corresponding thresholds for an idle node. */
const IDLE_FRACTION_START = 0.03;
const IDLE_FRACTION_STOP = 0.02;
const IDLE_UNITS_MIN = 32_768;
/**
 * When the keyspace is running out of addresses (`Segments.filledFraction` is above 1), only
 * segments with more than this dead fraction are evacuated.
 */
const CROWDED_FRACTION = 1 / 2;

/** The memory compactor of one keyspace. The segment being evacuated is called the victim. */
export class Cleaner {
  readonly #store: KeyspaceStore;
  /** The budget left in the current step. */
  #budget = 0;
  /** Whether compaction has started and has not yet reached its lower threshold. */
  #isBusy = false;
  /** The next record of the victim, and whether its dead records are still in free lists. */
  #at = 0;
  #isListed = false;
  #isIdle = false;
  /** The dead units in total and in the victim, at the time when the victim was chosen. */
  #deadBefore = 0;
  #deadInVictim = 0;
  /**
   * The dead units that could not be reclaimed, because large records leave gaps at segment ends.
   */
  #stuckUnits = 0;
  /** The flushed database that is being freed, and the next slot and hash in it. */
  #beingFreed: StoredDatabase | undefined;
  #slot = 0;
  #hash = 0;

  /**
   * Skips leaves that are only on disk. Their value log references are released with their pages.
   */
  readonly #cursor: TableCursor;

  constructor(store: KeyspaceStore) {
    this.#store = store;
    this.#cursor = new TableCursor(store.arena, null);
  }

  /** Sets whether the node is idle. If so, smaller amounts of memory are reclaimed too. */
  set isIdle(value: boolean) {
    this.#isIdle = value;
    this.#store.arena.segments.isIdle = value;
    this.#store.wakeups.raise(Wakeup.garbage);
  }

  /** Whether `step` would find work. */
  get isNeeded(): boolean {
    const { arena, detached, dropped, nodes, pages } = this.#store;
    return (
      arena.victim !== -1 ||
      detached?.canFree === true ||
      this.#isDirty ||
      nodes.hasTreesToFree ||
      dropped.some((database) => database.holders === 0) ||
      pages.isFragmented ||
      arena.segments.hasExcess
    );
  }

  /** Whether there is no work, and none can arise without a raised `Wakeup.garbage`. */
  get isFinished(): boolean {
    const { detached, dropped } = this.#store;
    return detached === null && dropped.length === 0 && !this.isNeeded;
  }

  /** Works for about `budgetMs` milliseconds, and returns whether work remains. */
  step(budgetMs: number): boolean {
    const store = this.#store;
    invariant(!store.isTentative, "memory is not compacted during tentative writes");
    store.freePending();
    store.wakeups.raise(Wakeup.garbage);
    this.#budget = budgetMs * COST_PER_MS;
    let hasWorked = true;
    while (this.#budget > 0 && hasWorked) {
      hasWorked =
        this.#freeDetached() ||
        this.#freeDatabase() ||
        this.#freeNodes() ||
        this.#evacuateSegment() ||
        this.#compactPages();
    }
    const { segments } = store.arena;
    segments.trim();
    return segments.hasExcess || (hasWorked && this.isNeeded);
  }

  get #isDirty(): boolean {
    const { liveUnits, deadUnits } = this.#store.arena;
    const begin = this.#isIdle ? IDLE_FRACTION_START : DEAD_FRACTION_START;
    const usual = this.#isBusy ? this.#stopFraction : begin;
    const fraction = this.#store.detached === null ? usual : SPLIT_FRACTION;
    const least = this.#isIdle ? IDLE_UNITS_MIN : DEAD_UNITS_MIN;
    return deadUnits > Math.max((liveUnits + deadUnits) * fraction, least, this.#stuckUnits);
  }

  get #stopFraction(): number {
    return this.#isIdle ? IDLE_FRACTION_STOP : DEAD_FRACTION_STOP;
  }

  /** Frees a slot that a split has moved to another shard. Returns false if none can be freed. */
  #freeDetached(): boolean {
    const { detached } = this.#store;
    if (detached?.canFree !== true) return false;
    this.#budget -= (1 + detached.freeNext()) * COST_FREE;
    return true;
  }

  /**
   * Frees records and pages of a flushed database. Returns false if no such database can be freed.
   */
  #freeDatabase(): boolean {
    const { dropped, byId } = this.#store;
    this.#beingFreed ??= dropped.find((database) => database.holders === 0);
    const database = this.#beingFreed;
    if (database === undefined) return false;
    for (; this.#slot < SLOT_COUNT; this.#slot++) {
      if (this.#budget <= 0) return true;
      this.#budget -= COST_EMPTY_SLOT;
      const root = database.roots[this.#slot]!;
      if (root === 0) continue;
      if (!this.#freeRecords(root)) return true;
      this.#store.tableGrowth.free(root);
      database.roots[this.#slot] = 0;
    }
    this.#slot = 0;
    this.#beingFreed = undefined;
    dropped.splice(dropped.indexOf(database), 1);
    byId[database.id] = undefined;
    return true;
  }

  /** Frees a slot's records from `#hash` on. Returns false if the budget ran out first. */
  #freeRecords(root: number): boolean {
    const { arena, expiry } = this.#store;
    const cursor = this.#cursor;
    let ref = cursor.seek(root, this.#hash);
    while (ref !== 0) {
      this.#hash = cursor.hash;
      if (this.#budget <= 0) return false;
      // Finish each hash, because the table still refers to freed records and `seek` must skip
      // them.
      for (; ref !== 0 && cursor.hash === this.#hash; ref = cursor.next()) {
        this.#budget -= COST_FREE;
        if (arena.hasTimeField(ref)) expiry.unlink(ref);
        if (arena.isTree(ref)) this.#store.freeTreesLater(ref);
        arena.retire(ref);
      }
    }
    this.#hash = 0;
    return true;
  }

  /** Frees nodes of detached trees. Returns false if there are none. */
  #freeNodes(): boolean {
    const { nodes } = this.#store;
    if (!nodes.hasTreesToFree) return false;
    this.#budget -= nodes.freeSome(NODES_PER_CHECK) * COST_FREE;
    return true;
  }

  /** Continues or starts the evacuation of a segment. Returns false if none is worth it. */
  #evacuateSegment(): boolean {
    const { arena } = this.#store;
    if (arena.victim === -1) {
      this.#isBusy = this.#isDirty;
      if (!this.#isBusy || !this.#chooseVictim()) return false;
    }
    const end = arena.victim * STRIPE_UNITS + arena.segments.units[arena.victim]!;
    while (this.#at < end) {
      if (this.#budget <= 0) return true;
      this.#at += this.#isListed ? this.#unlist(this.#at) : this.#move(this.#at);
    }
    if (this.#isListed) {
      this.#isListed = false;
      this.#at = this.#start(arena.victim);
      return true;
    }
    const { victim } = arena;
    arena.victim = -1;
    // The segment may still contain old records that a snapshot or long read needs. It is then
    // released with the last of them.
    arena.maybeRelease(victim);
    const gained = this.#deadBefore - arena.deadUnits;
    this.#stuckUnits = gained < this.#deadInVictim / 2 ? arena.deadUnits : 0;
    return true;
  }

  /** Chooses the segment with the highest dead fraction. */
  #chooseVictim(): boolean {
    const { arena } = this.#store;
    const { kinds, units } = arena.segments;
    let victim = -1;
    // Large records in shared segments leave gaps at the ends, so moving them gains nothing.
    const least = arena.segments.filledFraction > 1 ? CROWDED_FRACTION : this.#stopFraction;
    let fraction = least;
    for (let first = 0; first < arena.deadUnitsOf.length; first++) {
      if (kinds[first] !== SegmentKind.records) continue;
      if (arena.isCurrent(first) || arena.drains[first] === 1) continue;
      const dead = arena.deadUnitsOf[first]! / units[first]!;
      if (dead <= fraction) continue;
      victim = first;
      fraction = dead;
    }
    if (victim === -1) {
      // The dead space is in the current segment, or in segments that wait for a snapshot.
      // Evacuating a mostly live current segment into the next one would never end.
      if (arena.currentDeadFraction <= least) {
        this.#stuckUnits = arena.deadUnits;
        return false;
      }
      victim = arena.closeCurrent();
    }
    this.#deadBefore = arena.deadUnits;
    this.#deadInVictim = arena.deadUnitsOf[victim]!;
    arena.victim = victim;
    arena.drain(victim);
    this.#isListed = true;
    this.#at = this.#start(victim);
    return true;
  }

  #start(first: number): number {
    return first * STRIPE_UNITS + this.#store.arena.startOf(first);
  }

  /** Removes a record from its free list if it is in one. Returns the units of the record. */
  #unlist(ref: number): number {
    const { arena } = this.#store;
    this.#budget -= COST_SCAN;
    const units = arena.unitsOf(ref);
    const head = arena.words[ref >>> 16]![(ref & 0xffff) << 2]!;
    if ((head & TYPE_MASK) === 0 && (head & FLAG_LISTED) !== 0) {
      this.#budget -= COST_FREE;
      arena.unlist(ref, units);
    }
    return units;
  }

  /** Moves a record to another segment if it is live. Returns the units of the record. */
  #move(ref: number): number {
    const { arena, byId, expiry, pins, table } = this.#store;
    this.#budget -= COST_SCAN;
    const words = arena.words[ref >>> 16]!;
    const head = words[(ref & 0xffff) << 2]!;
    if ((head & TYPE_MASK) === 0) return words[((ref & 0xffff) << 2) + WORD_DEAD_UNITS]!;
    const units = arena.unitsOf(ref);
    if ((head & FLAG_BEFORE_IMAGE) !== 0) return units;
    this.#budget -= COST_MOVE + units * COST_MOVE_UNIT;
    const database = byId[arena.databaseOf(ref)]!;
    const bytes = arena.bytes[ref >>> 16]!;
    const keyAt = arena.keyOffset(ref);
    const keyLength = arena.keyLength(ref);
    const view = arena.views[ref >>> 16]!;
    const root = database.roots[slotOf(view, keyAt, keyLength)]!;
    const hash = this.#store.hashOf(view, keyAt, keyLength);
    invariant(table.locateRef(root, hash, ref), "every live record is in its table");
    const made = arena.allocate(units);
    const from = (ref & 0xffff) << 4;
    const target = arena.bytes[made >>> 16]!;
    target.set(bytes.subarray(from, from + units * UNIT_BYTES), (made & 0xffff) << 4);
    table.replace(made);
    if ((head & FLAG_LOCATION) !== 0) arena.logUsage.add(arena, made);
    if ((head & FLAG_TIME) !== 0) expiry.moved(made);
    pins.moved(ref, made);
    arena.retire(ref);
    return units;
  }

  /** Evacuates one chunk of pages. Returns false if there is little to gain. */
  #compactPages(): boolean {
    const { pages, tableGrowth, byId } = this.#store;
    if (!pages.isFragmented) return false;
    this.#budget -= COST_CHUNK;
    return pages.evacuateOne((page) => tableGrowth.movePage(page, byId));
  }
}
