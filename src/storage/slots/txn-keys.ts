// A shard's side of a cross-shard transaction: locks slots, reads the records of keys for the
// coordinator shard, and applies the resulting changes.
import { setUint53, viewOf } from "../../base/bytes.ts";
import { keysChangedBy } from "../disk/changed-keys.ts";
import { invariant } from "../../base/invariant.ts";
import {
  DATABASE_COUNT,
  NO_EXPIRY,
  type Ref,
  STORED_DATABASES,
  SYSTEM_DATABASE,
} from "../keyspace.ts";
import { slotOf } from "../../base/slot.ts";
import type { TxnKeyNames } from "../txn-key-names.ts";
import type { SlotLock } from "../ownership.ts";
import type { AccessClocks } from "../records/access-clocks.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { markLeafOutdated, markValueLost } from "../disk/lost-values.ts";
import { isChecksumMismatch, isValueCorruption } from "../disk/value-log.ts";
import { dueAt, relinkFields } from "../expiry/expiry-links.ts";
import { readChanges, type RemovedKey } from "./txn-changes.ts";
import { RecordLoader } from "../snapshots/record-loader.ts";
import { RecordWriter, STARTED, WROTE } from "../snapshots/record-writer.ts";
import {
  CHUNK_HEADER_BYTES,
  CHUNK_VERSION,
  CHUNK_VERSION_BY_HASH,
  ChunkItem,
  REMOVAL_BYTES,
  REMOVALS_HEADER_BYTES,
  writeChunkHeader,
} from "../snapshots/format.ts";
import { withReservedVersion } from "../reserved-versions.ts";
import type { KeyspaceStore } from "../store.ts";
import { flushDatabase, swapDatabases } from "../tables/flush-and-swap.ts";

/** The maximum number of removals in one chunk item. */
const REMOVALS_MAX = 0xffff;

/**
 * Exports keys for a transaction and applies its changes. Only a `ScratchKeyspace` interprets the
 * exported bytes.
 */
export class TxnKeys {
  readonly #store: KeyspaceStore;
  readonly #access: () => AccessClocks | null;
  #writer: RecordWriter | null = null;
  #loader: TxnResultLoader | null = null;

  /** @param access Returns the current access clocks, or null if accesses are not tracked. */
  constructor(store: KeyspaceStore, access: () => AccessClocks | null) {
    this.#store = store;
    this.#access = access;
  }

  /** Records an access to these keys, for eviction. */
  recordAccess(names: TxnKeyNames): void {
    const access = this.#access();
    if (access === null) return;
    this.#eachRecord(names, () => {
      access.recordAccess(this.#store.keyHash, true);
      return true;
    });
  }

  /** Locks slots, so that their keys are not written, removed on expiration or evicted. */
  lock(lock: SlotLock): void {
    invariant(!this.#store.isTentative, "no slots are locked during tentative writes");
    this.#store.ownership.lock(lock);
  }

  unlock(lock: SlotLock): void {
    invariant(!this.#store.isTentative, "no slots are unlocked during tentative writes");
    this.#store.ownership.unlock(lock);
  }

  /**
   * Returns a snapshot chunk with the current records of the keys, and the version of the last
   * removal in each of their slots.
   *
   * @param keysOnly Whether the values are not needed. Most are then replaced with empty strings.
   * @param acceptedMs The latest time that the coordinator accepts. Keys that have expired here at
   *   or after it are omitted, because the coordinator might consider them live.
   * @returns Null if the chunk would exceed `limitBytes`.
   */
  read(
    names: TxnKeyNames,
    limitBytes: number,
    keysOnly = false,
    acceptedMs: number = Infinity,
  ): Uint8Array | null {
    const store = this.#store;
    const writer = (this.#writer ??= new RecordWriter(store));
    const records = new RecordChunkBuilder(store, writer, keysOnly, acceptedMs);
    const removals: number[] = [];
    for (let nameIndex = 0; nameIndex < names.offsets.length; nameIndex++) {
      const isSystem = nameIndex >= names.keys;
      records.selectName(names, nameIndex);
      for (let number = isSystem ? SYSTEM_DATABASE : 0; number < STORED_DATABASES; number++) {
        if (number === SYSTEM_DATABASE && !isSystem) break;
        if (store.databases[number]!.keys > 0) records.add(names, nameIndex, number);
      }
      const index = Math.max(store.removals[store.slot]!, store.lastFlushIndex);
      if (index > 0 && !isSystem) removals.push(store.slot, index);
    }
    const items = Math.ceil(removals.length / 2 / REMOVALS_MAX);
    const bytes =
      records.bytes + items * REMOVALS_HEADER_BYTES + (removals.length / 2) * REMOVAL_BYTES;
    return bytes > limitBytes ? null : records.write(bytes, removals);
  }

  /** Measures the record of one key in one database. The result can write it as a chunk. */
  recordOf(database: number, key: Uint8Array): Pick<RecordChunkBuilder, "bytes" | "write"> {
    const store = this.#store;
    const records = new RecordChunkBuilder(store, (this.#writer ??= new RecordWriter(store)));
    const names = { bytes: key, view: viewOf(key), offsets: [0], lengths: [key.length], keys: 1 };
    records.selectName(names, 0);
    records.add(names, 0, database);
    return records;
  }

  /** Stores the records of a chunk as part of the current write. */
  load(chunk: Uint8Array): void {
    (this.#loader ??= new TxnResultLoader(this.#store, this.#access)).loadWhole(chunk);
  }

  /**
   * Returns the first expiration of any of the keys or their elements in Unix ms, or `Infinity`.
   */
  dueAt(names: TxnKeyNames): number {
    let first = Infinity;
    this.#eachRecord(names, (ref) => {
      const due = this.#store.arena.hasTimeField(ref) ? dueAt(this.#store, ref) : NO_EXPIRY;
      if (due !== NO_EXPIRY) first = Math.min(first, due);
      return true;
    });
    return first;
  }

  /** Calls `run`, whose writes get the version that is reserved at `index`, unless that is 0. */
  withVersion<Result>(index: number, run: () => Result): Result {
    return index === 0 ? run() : withReservedVersion(this.#store, index, run);
  }

  /** Returns true only if the keys are certainly unchanged since a version and position. */
  areUnchanged(names: TxnKeyNames, version: number, position: number): boolean {
    const { arena, removals, lastFlushIndex, writeIndex, writePosition } = this.#store;
    // There has been no write at all since then.
    if (writeIndex === version && writePosition === position) return true;
    if (lastFlushIndex >= version) return false;
    const { view, offsets, lengths } = names;
    for (let nameIndex = 0; nameIndex < names.keys; nameIndex++) {
      if (removals[slotOf(view, offsets[nameIndex]!, lengths[nameIndex]!)]! >= version)
        return false;
    }
    return this.#eachRecord(names, (ref) => {
      const index = arena.versionIndex(ref);
      return index < version || (index === version && arena.versionPosition(ref) <= position);
    });
  }

  /** Visits the records of the keys in all databases, until the visitor returns false. */
  #eachRecord(
    { view, offsets, lengths, keys }: TxnKeyNames,
    visit: (ref: Ref) => boolean,
  ): boolean {
    const store = this.#store;
    for (let nameIndex = 0; nameIndex < keys; nameIndex++) {
      store.hashKey(view, offsets[nameIndex]!, lengths[nameIndex]!);
      for (let number = 0; number < DATABASE_COUNT; number++) {
        const root = store.rootOf(store.databases[number]!, store.slot);
        if (root === 0) continue;
        const ref = store.table.find(
          root,
          store.keyHash,
          view,
          offsets[nameIndex]!,
          lengths[nameIndex]!,
        );
        if (ref !== 0 && !visit(ref)) return false;
      }
    }
    return true;
  }

  /** Applies the result of {@link ScratchKeyspace.changesOf} as part of the current write. */
  applyChanges(changes: Uint8Array): void {
    const store = this.#store;
    const { databaseChanges, removed, content, lost } = readChanges(changes);
    for (const { first, second } of databaseChanges) {
      if (second === null) flushDatabase(store, first);
      else swapDatabases(store, first, second);
    }
    for (const key of removed) this.#remove(key);
    if (content.length > 0) this.load(content);
    // The memory engine cannot represent a corrupt key, and all replicas must have the same keys.
    const policy = lost.length === 0 ? null : store.residency?.reader.onlyReplica;
    if (policy?.isOnlyReplica() !== true) return;
    for (const { database, key } of lost) markValueLost(store, database, key);
    if (!store.isTentative) policy.onValueLost();
  }

  /** Returns the keys that {@link applyChanges} changes, or null if it changes whole databases. */
  keysIn(changes: Uint8Array): RemovedKey[] | null {
    const decoded = readChanges(changes);
    return decoded.databaseChanges.length > 0 ? null : keysChangedBy(this.#store, decoded);
  }

  #remove({ database, key }: RemovedKey): void {
    const store = this.#store;
    const db = store.databases[database]!;
    const ref = unlessLeafIsLost(store, db, () =>
      store.locate(db, key, viewOf(key), 0, key.length),
    );
    // The key was created and removed again. A WATCH on the missing key must detect that.
    if (ref === 0) store.noteRemoval();
    if (ref === 0 || ref === null) return;
    const loadLeaf = (): Ref => {
      store.residency?.leaves.loadForRemoval(db);
      return ref;
    };
    if (unlessLeafIsLost(store, db, loadLeaf) === null) markValueLost(store, database, key);
    else store.removeRecord(db, ref);
  }
}

/** Collects records and writes them as one snapshot chunk. */
export class RecordChunkBuilder {
  /** The size of the chunk. */
  bytes: number = CHUNK_HEADER_BYTES;
  readonly #store: KeyspaceStore;
  readonly #writer: RecordWriter;
  readonly #refs: Ref[] = [];
  readonly #numbers: number[] = [];
  readonly #keysOnly: boolean;
  readonly #acceptedMs: number;

  /** See `TxnKeys.read` for `keysOnly` and `acceptedMs`. */
  constructor(
    store: KeyspaceStore,
    writer: RecordWriter,
    keysOnly = false,
    acceptedMs: number = Infinity,
  ) {
    this.#acceptedMs = acceptedMs;
    this.#store = store;
    this.#writer = writer;
    this.#keysOnly = keysOnly;
  }

  /** Hashes the name at an index, for the following calls of `add`. */
  selectName({ view, offsets, lengths }: TxnKeyNames, nameIndex: number): void {
    this.#store.hashKey(view, offsets[nameIndex]!, lengths[nameIndex]!);
  }

  /**
   * Adds the record that the selected name has in database `number`. An expired record is added
   * too, except as described for `acceptedMs`. Returns whether the record exists, added or not.
   *
   * @param version The version that the record must have to be added, or -1 for any version.
   */
  add(
    { view, offsets, lengths }: TxnKeyNames,
    nameIndex: number,
    number: number,
    version = -1,
  ): boolean {
    const { arena, databases, keyHash, slot, table } = this.#store;
    const root = this.#store.rootOf(databases[number]!, slot);
    if (root === 0) return false;
    const ref = table.find(root, keyHash, view, offsets[nameIndex]!, lengths[nameIndex]!);
    if (ref === 0) return false;
    if (version !== -1 && arena.versionIndex(ref) !== version) return true;
    const isAhead = this.#store.nowMs > this.#acceptedMs;
    if (isAhead && this.#store.isExpired(ref) && arena.expireAt(ref) >= this.#acceptedMs)
      return true;
    this.#refs.push(ref);
    this.#numbers.push(number);
    const omitsValue = this.#omitsValue(ref);
    this.bytes += omitsValue ? this.#writer.keyOnlyBytesOf(ref) : this.#writer.bytesOf(ref);
    return true;
  }

  /**
   * A value with expiring elements is always sent, because they determine whether the key exists.
   */
  #omitsValue(ref: Ref): boolean {
    return this.#keysOnly && !this.#store.arena.hasExpiringElements(ref);
  }

  get isEmpty(): boolean {
    return this.#refs.length === 0;
  }

  /** @param removals Pairs of a slot and its last removal, which are written before the records. */
  write(bytes: number = this.bytes, removals: readonly number[] = []): Uint8Array {
    const { keepsFieldOrder } = this.#store;
    const writer = this.#writer;
    const content = Buffer.allocUnsafe(bytes);
    writer.begin(content);
    const { view } = writer;
    writer.at = putRemovals(view, writer.at, removals);
    for (let index = 0; index < this.#refs.length; index++) {
      const ref = this.#refs[index]!;
      if (this.#omitsValue(ref)) {
        writer.writeKeyOnly(ref, this.#numbers[index]!);
        continue;
      }
      const outcome = writer.write(ref, this.#numbers[index]!);
      const isDone = outcome === WROTE || (outcome === STARTED && writer.writePiece(ref));
      invariant(isDone, "the chunk has space for all records that were measured");
    }
    invariant(writer.freeBytes === 0, "the records have the size that was measured");
    writeChunkHeader(view, 0, bytes, keepsFieldOrder ? CHUNK_VERSION : CHUNK_VERSION_BY_HASH);
    return content;
  }
}

/** Writes pairs of a slot and its last removal as chunk items, and returns the end offset. */
function putRemovals(view: DataView, from: number, removals: readonly number[]): number {
  let at = from;
  for (let index = 0; index < removals.length;) {
    const count = Math.min(REMOVALS_MAX, (removals.length - index) / 2);
    view.setUint16(at, ChunkItem.removals, true);
    view.setUint16(at + 2, count, true);
    at += REMOVALS_HEADER_BYTES;
    for (const end = index + count * 2; index < end; index += 2, at += REMOVAL_BYTES) {
      view.setUint16(at, removals[index]!, true);
      setUint53(view, at + 2, removals[index + 1]!);
    }
  }
  return at;
}

/**
 * Returns null if a key's leaf is corrupt on the only voter. That key stays unreadable, but a
 * committed transaction must still change its other keys.
 */
function unlessLeafIsLost(store: KeyspaceStore, db: StoredDatabase, locate: () => Ref): Ref | null {
  try {
    return locate();
  } catch (error) {
    const isPermanent = isValueCorruption(error) && isChecksumMismatch(error);
    if (!isPermanent || store.isTentative || !store.residency!.reader.mustPassOver(error))
      throw error;
    markLeafOutdated(store, db);
    return null;
  }
}

/** Loads records into a live keyspace, each as a write of its key. */
class TxnResultLoader extends RecordLoader {
  readonly #access: () => AccessClocks | null;

  constructor(store: KeyspaceStore, access: () => AccessClocks | null) {
    super(store);
    this.#access = access;
  }

  protected override adopt(db: StoredDatabase, ref: Ref): void {
    const { store } = this;
    const { arena } = store;
    const old = unlessLeafIsLost(store, db, () => store.locateKeyOf(db, ref));
    if (old === null) {
      if (arena.isTree(ref)) store.freeTreesLater(ref);
      arena.retire(ref);
      return;
    }
    this.#access()?.recordAccess(store.keyHash, old !== 0);
    store.notifyPut(db, old, ref);
    if (old !== 0 && arena.isTree(old)) store.freeTreesLater(old);
    store.updateVersion(ref);
    store.installRecord(db, old, ref);
    if (arena.hasExpiringElements(ref)) relinkFields(store, ref);
  }
}
