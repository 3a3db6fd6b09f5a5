// Moves what was not used since the last pass from memory to the value log: many values at a time,
// and whole leaves of the tables, while the keyspace goes on changing.
import { limits } from "../../../base/limits/limits.ts";
import type { Ref } from "../../keyspace.ts";
import { entriesBytes } from "../collections/root.ts";
import type { Database } from "../tables/database.ts";
import { FLAG_TIMED_FIELDS, FLAG_USED } from "../records/record.ts";
import { UNIT_BYTES } from "../records/segments.ts";
import type { Store } from "../store.ts";
import { isColdLeaf } from "../tables/table-page.ts";
import { LeafBatch, hasImage } from "./leaf-batch.ts";
import { eachEntry, hasPlace, isSettled } from "./leaf-image.ts";
import { LeafWalk } from "./leaf-walk.ts";
import { coolLong } from "./long-entry.ts";
import type { Residency } from "./residency.ts";
import {
  BATCH_BYTES,
  BATCH_RECORDS,
  type LogBatch,
  LOOKS_MAX,
  ValueBatch,
  writeBatches,
} from "./value-batch.ts";

/** Looking at a leaf that is not in memory takes as long as at so many records. */
const COLD_LOOKS = 2;
/** What a record takes whose value is elsewhere, with its part of a table. */
const COLD_RECORD_BYTES = 72;

/** What leaves memory together. */
export interface Leaving {
  /** What the log has to take first. */
  readonly batches: readonly LogBatch[];
  /** The same, in pieces; 0: none. */
  readonly long: Ref;
  /** Bytes in memory that are free when all has left. */
  readonly freedBytes: number;
}

export class Cooler {
  /** Values alone may leave. */
  keepsKeys = false;
  readonly #store: Store;
  readonly #residency: Residency;
  readonly #walk: LeafWalk;
  /** Bytes of values that left in this turn; whether any did in the last one. */
  #freedInTurn = 0;
  #turn = 0;
  #valuesLeft = false;

  constructor(store: Store, residency: Residency) {
    this.#store = store;
    this.#residency = residency;
    this.#walk = new LeafWalk(store);
  }

  /** Times that all records were looked at. */
  get turns(): number {
    return this.#walk.turns;
  }

  /**
   * Lets about so many bytes leave memory, between commands. Resolves when a batch is through;
   * rejects with the disk's error: then all stays as it is.
   *
   * @returns Bytes that have left, or would have if nobody had changed them meanwhile.
   */
  async cool(bytes: number): Promise<number> {
    const { batches, freedBytes, long } = this.take(bytes);
    // At once: another command could move it.
    const left = long === 0 ? null : coolLong(this.#store, long);
    await writeBatches(this.#residency.reader.log, batches);
    await left;
    return freedBytes;
  }

  /** Chooses what is to leave. What the log has already leaves at once. */
  take(bytes: number): Leaving {
    const store = this.#store;
    // A record that has just left its table looks like any other.
    store.settle();
    const leaving = new Choice(store, this.#residency, this.#keysMayLeave);
    this.#walk.run(LOOKS_MAX, (db, leaf, slot) => {
      if (store.ownership.isLocked(slot)) return 1;
      const looked = leaving.add(db, leaf);
      return leaving.isFull || leaving.freedBytes >= bytes ? Infinity : looked;
    });
    this.#freedInTurn += leaving.valueBytes;
    if (this.#walk.turns !== this.#turn) {
      this.#turn = this.#walk.turns;
      this.#valuesLeft = this.#freedInTurn > 0;
      this.#freedInTurn = 0;
    }
    const { batches, freedBytes, long } = leaving;
    return { batches, freedBytes, long };
  }

  /**
   * A key that is not in memory costs a read of its own, before that of its value: they stay while
   * there are values to leave, and until they take half of the memory.
   */
  get #keysMayLeave(): boolean {
    if (this.keepsKeys) return false;
    if (!this.#valuesLeft) return true;
    const { arena, pages } = this.#store;
    const keyBytes = arena.logged.coldRecords * COLD_RECORD_BYTES;
    return keyBytes * 2 > arena.liveUnits * UNIT_BYTES + arena.largeBytes + pages.liveBytes;
  }
}

/** What a walk over leaves finds to leave memory. */
class Choice {
  freedBytes = 0;
  /** The part of values whose keys stay. */
  valueBytes = 0;
  long: Ref = 0;
  readonly #store: Store;
  readonly #residency: Residency;
  readonly #keysMayLeave: boolean;
  readonly #values: Ref[] = [];
  readonly #leaves: number[] = [];
  #entryBytes = 0;
  /** Of the leaf that is looked at: values that may leave, and its bytes. */
  #unused: Ref[] = [];
  #leafBytes = 0;
  #isWhole = true;

  constructor(store: Store, residency: Residency, keysMayLeave: boolean) {
    this.#store = store;
    this.#residency = residency;
    this.#keysMayLeave = keysMayLeave;
  }

  get isFull(): boolean {
    const isFull = this.#values.length >= BATCH_RECORDS || this.#entryBytes >= BATCH_BYTES;
    return isFull || this.long !== 0;
  }

  /** What the log has to take. */
  get batches(): LogBatch[] {
    const [store, residency] = [this.#store, this.#residency];
    const batches: LogBatch[] = [];
    if (this.#values.length > 0) {
      batches.push(
        new ValueBatch(store, this.#values, (db, ref, place) => {
          // A snapshot may have written it meanwhile, and the leaf's image names that place.
          residency.cool(db, ref, hasPlace(store.arena, ref) ? null : place);
        }),
      );
    }
    if (this.#leaves.length > 0) {
      batches.push(
        new LeafBatch(store, this.#leaves, (db, leaf) => {
          if (!isInUse(store, leaf)) residency.leaves.chill(db, leaf);
        }),
      );
    }
    return batches;
  }

  /** Looks at a leaf; returns how many records were looked at. */
  add(db: Database, leaf: number): number {
    const { arena } = this.#store;
    const isCold = isColdLeaf(arena.words, leaf);
    if (isCold) return COLD_LOOKS;
    this.#unused = [];
    this.#leafBytes = 0;
    this.#isWhole = this.#keysMayLeave;
    let looked = 0;
    eachEntry(arena, leaf, (ref) => {
      looked++;
      this.#look(ref);
    });
    const toLog = this.#unused.filter((ref) => !hasPlace(arena, ref));
    if (looked > 0 && this.#isWhole && toLog.length === 0) {
      this.#takeLeaf(db, leaf);
      return looked;
    }
    for (const ref of this.#unused) {
      const bytes = bytesInMemory(this.#store, ref);
      if (hasPlace(arena, ref)) this.#residency.cool(db, ref, null);
      else if (!this.#takeValue(ref)) continue;
      this.freedBytes += bytes;
      this.valueBytes += bytes;
    }
    return looked;
  }

  /** Chooses a value that the log does not have; false: it stays. */
  #takeValue(ref: Ref): boolean {
    const bytes = this.#residency.entryBytesOf(ref);
    if (bytes < limits.wholeValueEntryBytesMax) {
      this.#values.push(ref);
      this.#entryBytes += bytes;
      return true;
    }
    // One at a time: a second one has its turn when the walk comes by again.
    if (this.long !== 0 || bytes > limits.valueEntryBytesMax) return false;
    this.long = ref;
    return true;
  }

  #takeLeaf(db: Database, leaf: number): void {
    const store = this.#store;
    this.freedBytes += this.#leafBytes;
    if (hasImage(store, leaf)) {
      this.#residency.leaves.chill(db, leaf);
      return;
    }
    this.#leaves.push(leaf);
    // An image has all but values that are elsewhere already.
    this.#entryBytes += this.#leafBytes;
  }

  #look(ref: Ref): void {
    const { arena, pins } = this.#store;
    const words = arena.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const head = words[base]!;
    const isHeld = (head & FLAG_TIMED_FIELDS) !== 0 || pins.isBeingWritten(ref);
    if (isHeld || (head & FLAG_USED) !== 0) {
      words[base] = head & ~FLAG_USED;
      this.#isWhole = false;
      return;
    }
    this.#leafBytes += bytesInMemory(this.#store, ref);
    if (arena.isCold(ref)) return;
    // A short value has no entry of its own: it leaves with all records of the leaf.
    if (hasPlace(arena, ref) || !isSettled(arena, ref)) this.#unused.push(ref);
  }
}

function bytesInMemory({ arena }: Store, ref: Ref): number {
  const bytes = arena.unitsOf(ref) * UNIT_BYTES;
  return arena.isTree(ref) ? bytes + entriesBytes(arena, ref) : bytes;
}

/** Any record was used while the image was written, or a snapshot is in the midst of one. */
function isInUse({ arena, pins }: Store, leaf: number): boolean {
  let isUsed = false;
  eachEntry(arena, leaf, (ref) => {
    const head = arena.words[ref >>> 16]![(ref & 0xffff) << 2]!;
    isUsed ||= (head & FLAG_USED) !== 0 || pins.isBeingWritten(ref);
  });
  return isUsed;
}
