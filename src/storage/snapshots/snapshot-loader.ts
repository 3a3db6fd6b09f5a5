// Loads the chunks of a snapshot into an empty keyspace, and treats their bytes as untrusted.
import { invariant } from "../../base/invariant.ts";
import { DATABASE_COUNT, STORED_DATABASES } from "../keyspace.ts";
import type { SlotRun } from "../ownership.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import {
  CHUNK_HEADER_BYTES,
  END_ITEM_BYTES,
  HEAD_ITEM_BYTES,
  HEAD_SYSTEM_BYTES,
  isRunValid,
  ChunkItem,
  LEAF_ITEM_BYTES,
  leafItemBytes,
  type LeafRange,
  readLeaf,
  readSlotRun,
  SHARD_ITEM_BYTES,
  type ShardItem,
  SLOT_RUN_BYTES,
  SLOTS_HEADER_BYTES,
  fileCountOfLeaf,
} from "./format.ts";
import type { ShardKeyspace } from "../shard-keyspace.ts";
import { readImage } from "../disk/leaf-image.ts";
import { wordAt } from "../disk/value-log.ts";
import type { ColdLeafInfo } from "../tables/cold-page.ts";
import { RecordLoader } from "./record-loader.ts";
import { restoreOwnership } from "../slots/slot-migrator.ts";

/** A position after all operations of a log entry. */
const POSITION_MAX = 0xffff;

/** Loads one snapshot. After an error, the keyspace is partly loaded and must be discarded. */
export class SnapshotLoader extends RecordLoader {
  #index = 0;
  #lastFlushIndex = 0;
  readonly #keys: number[] = [];
  #shard: ShardItem | null = null;
  readonly #slotRuns: SlotRun[] = [];
  #isEnded = false;

  /** @param keyspace An empty keyspace, which must not otherwise be used until `finish`. */
  constructor(keyspace: ShardKeyspace) {
    super(keyspace.store);
    for (const database of this.store.databases) {
      invariant(database.keys === 0, "a snapshot is loaded into an empty keyspace");
    }
  }

  /**
   * Loads the next chunk.
   *
   * @throws DbError `SNAPSHOT_CORRUPT` if the chunk is corrupt or out of order.
   */
  add(chunk: Uint8Array): void {
    this.open(chunk);
    this.store.keepsFieldOrder = this.keepsFieldOrder;
    let at = CHUNK_HEADER_BYTES;
    while (at < chunk.length) {
      if (this.#isEnded) this.reject("has items after its end marker", { at });
      const before = at;
      at = this.loadItem(at);
      invariant(at > before, "every item has a nonzero length");
    }
    this.chunks++;
  }

  /** Makes the records loaded so far accessible. Returns false if a tree is only partly loaded. */
  tryMakeReadable(): boolean {
    if (this.isInTree) return false;
    this.filler.finish();
    return true;
  }

  /**
   * Ends the load, and returns the version of the state, which the store's `writeIndex` also has.
   *
   * @throws DbError `SNAPSHOT_CORRUPT` if the snapshot is incomplete.
   */
  finish(): number {
    if (!this.#isEnded) this.reject("is incomplete", {});
    this.filler.finish();
    const store = this.store;
    store.lastFlushIndex = this.#lastFlushIndex;
    if (this.#shard !== null) restoreOwnership(store, this.#shard, this.#slotRuns);
    for (const [number, database] of store.databases.entries()) {
      if (database.keys !== this.#keys[number]) {
        this.reject("is missing keys", { database: number, keys: database.keys });
      }
    }
    return this.#index;
  }

  protected override loadItem(at: number): number {
    const kind = this.bytes[at]!;
    if ((kind === ChunkItem.head) !== (this.#keys.length === 0)) {
      this.reject("does not start with exactly one header", { at });
    }
    if (this.isInRecord) return super.loadItem(at);
    switch (kind) {
      case ChunkItem.head:
        return this.#loadHead(at);
      case ChunkItem.shard:
        return this.#loadShard(at);
      case ChunkItem.slots:
        return this.#loadSlots(at);
      case ChunkItem.leaf:
        return this.#loadLeaf(at);
      case ChunkItem.end:
        return this.#loadEnd(at);
      default:
        return super.loadItem(at);
    }
  }

  #loadHead(at: number): number {
    const hasSystem = this.bytes[at + 1] === 1;
    const end = this.requireBytes(at, HEAD_ITEM_BYTES + (hasSystem ? HEAD_SYSTEM_BYTES : 0));
    this.#index = this.indexAt(at + 2);
    this.#lastFlushIndex = this.indexAt(at + 10);
    // Leaves that are offloaded during the load get this version, which covers the whole last
    // entry.
    this.store.writeIndex = this.#index;
    this.store.writePosition = POSITION_MAX;
    for (let number = 0; number < STORED_DATABASES; number++) {
      const isPresent = number < DATABASE_COUNT || hasSystem;
      this.#keys.push(isPresent ? this.indexAt(at + 18 + number * 8) : 0);
    }
    return end;
  }

  #loadShard(at: number): number {
    const end = this.requireBytes(at, SHARD_ITEM_BYTES);
    if (this.#shard !== null) this.reject("specifies its shard twice", { at });
    const [epoch, versionBase, lastMigration] = [at + 6, at + 14, at + 22].map((offset) =>
      this.indexAt(offset),
    ) as [number, number, number];
    this.#shard = { shard: this.view.getUint32(at + 2, true), epoch, versionBase, lastMigration };
    return end;
  }

  #loadSlots(at: number): number {
    let runAt = this.requireBytes(at, SLOTS_HEADER_BYTES);
    const end = this.requireBytes(runAt, this.view.getUint16(at + 2, true) * SLOT_RUN_BYTES);
    for (; runAt < end; runAt += SLOT_RUN_BYTES) {
      const run = readSlotRun(this.view, runAt, this.indexAt(runAt + 16));
      const last = this.#slotRuns.at(-1);
      const from = last === undefined ? 0 : last.first + last.count;
      if (this.#shard === null || !isRunValid(run, from, this.#shard)) {
        this.reject("has invalid slot ownership data", { ...run });
      }
      this.#slotRuns.push(run);
    }
    return end;
  }

  #loadLeaf(at: number): number {
    const { store } = this;
    this.requireBytes(at, LEAF_ITEM_BYTES);
    const end = this.requireBytes(at, leafItemBytes(fileCountOfLeaf(this.view, at)));
    const [{ database, slot, depth, prefix }, info] = readLeaf(this.view, at);
    const isPresent = database < DATABASE_COUNT && slot < SLOT_COUNT && info.count > 0;
    if (!isPresent || store.residency === null) {
      this.reject("has an invalid reference to keys on disk", {
        database,
        slot,
        keys: info.count,
      });
    }
    if (!this.tryAddLeaf({ database, slot, depth, prefix }, info)) {
      this.reject("has overlapping keys, or does not belong to the node in this kvorum.json", {
        slot,
      });
    }
    return end;
  }

  /** Inserts a cold leaf. Returns false if there are records in its range already. */
  tryAddLeaf({ database, slot, depth, prefix }: LeafRange, info: ColdLeafInfo): boolean {
    const { store } = this;
    this.filler.finish();
    const db = store.databases[database]!;
    // Records that were loaded earlier may have been offloaded in a leaf that covers this range.
    // That leaf must be in memory to be split.
    const cold = store.residency!.leaves.find(db, slot, prefix);
    if (cold !== 0) store.table.loadLeaf(cold);
    if (!store.tableGrowth.insertCold(db, slot, depth, prefix, info)) return false;
    db.keys += info.count;
    db.keysWithExpiry += info.expiring;
    this.records += info.count;
    return true;
  }

  /** Inserts the records of a well-formed leaf image, whose values are in this node's value log. */
  addRecordsOf(database: number, image: Uint8Array): void {
    const db = this.store.databases[database]!;
    const entries = new Int32Array(2 * wordAt(image, 8));
    this.records += readImage(this.store.arena, image, db.id, entries);
    for (let at = 1; at < entries.length; at += 2) this.adopt(db, entries[at]! >>> 0);
  }

  #loadEnd(at: number): number {
    const end = this.requireBytes(at, END_ITEM_BYTES);
    const said = this.indexAt(at + 2);
    if (said !== this.records) this.reject("is missing records", { said, records: this.records });
    this.#isEnded = true;
    return end;
  }
}
