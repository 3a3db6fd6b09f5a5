// What commands may do with the records of a shard. It adds the changes to the reads of
// `KeyspaceReader`, and does not depend on commands, the Raft log or clocks.
import { copyBytes } from "../base/bytes.ts";
import { spliceValue } from "./collections/splice.ts";
import { transferValue } from "./collections/transfer-value.ts";
import { HashCollection } from "./collections/hash-collection.ts";
import { JsonCollection } from "./collections/json-collection.ts";
import { ListCollection } from "./collections/list-collection.ts";
import { SetCollection } from "./collections/set-collection.ts";
import { SortedSetCollection } from "./collections/sorted-set-collection.ts";
import { StreamCollection } from "./collections/stream-collection.ts";
import { ValuePool } from "./collections/value-pool.ts";
import { relinkFields } from "./expiry/expiry-links.ts";
import { DATABASE_COUNT, KEEP_EXPIRY, NO_EXPIRY, RecordType, type Ref } from "./keyspace.ts";
import { KeyspaceReader } from "./keyspace-reader.ts";
import { SlotMigrator } from "./slots/slot-migrator.ts";
import { TxnKeys } from "./slots/txn-keys.ts";
import type { KeyspaceStore } from "./store.ts";
import { flushDatabase, swapDatabases } from "./tables/flush-and-swap.ts";
import { beginTentative, commitTentative, rollbackTentative } from "./tentative-writes.ts";
import type * as values from "./values.ts";

type WriteSettings = "nowMs" | "writePosition" | "keepsFieldOrder" | "ignoresLocks";
type WriteFacts = "writeCount" | "isTentative" | "hasReservedWrites";

/**
 * The data of one shard, in 16 databases.
 *
 * Keys and values are passed as byte ranges: `bytes`, a `view` of the same memory with the same
 * start, an offset and a length. The keyspace copies what it stores. A value argument must not
 * point into the keyspace's own memory, but a key argument may. Changes never wait or fail partway,
 * because limits are checked before a command is proposed.
 *
 * If a key, or all of its fields, expired at or before `nowMs`, all methods except
 * {@link Keyspace.expired} treat it as missing, unless their description says otherwise.
 */
export abstract class Keyspace extends KeyspaceReader {
  /** The circumstances of the running write, and those who are told of its effects. */
  readonly writing: Pick<KeyspaceStore, WriteSettings | "listener" | "observer" | "freePending"> &
    Readonly<Pick<KeyspaceStore, WriteFacts>>;
  readonly slotMigrator: SlotMigrator;
  readonly txnKeys: TxnKeys;
  /** Only a test server has this, because it sets its clock back while clients keep reading. */
  streamPositions?: {
    onGenerated(id: string): void;
    /** Whether an ID is from a time that was taken back, and so precedes all present entries. */
    isWithdrawn(id: string): boolean;
  };
  /** The pools of objects with which collections are opened. */
  readonly hashes: ValuePool<values.HashValue>;
  readonly lists: ValuePool<values.ListValue>;
  readonly sets: ValuePool<values.SetValue>;
  readonly sortedSets: ValuePool<values.SortedSetValue>;
  readonly streams: ValuePool<values.StreamValue>;
  readonly documents: ValuePool<values.JsonValue>;

  constructor(store: KeyspaceStore) {
    super(store);
    this.writing = store;
    this.hashes = new ValuePool(store.nodes, () => new HashCollection(store));
    this.lists = new ValuePool(store.nodes, () => new ListCollection(store));
    this.sets = new ValuePool(store.nodes, () => new SetCollection(store));
    this.sortedSets = new ValuePool(store.nodes, () => new SortedSetCollection(store));
    this.streams = new ValuePool(store.nodes, () => new StreamCollection(store));
    this.documents = new ValuePool(store.nodes, () => new JsonCollection(store));
    this.slotMigrator = new SlotMigrator(store);
    this.txnKeys = new TxnKeys(store, () => this.access);
  }

  /** The log index of the running command's entry. */
  get writeIndex(): number {
    return this.store.writeIndex - this.store.ownership.versionBase;
  }

  set writeIndex(value: number) {
    this.store.writeIndex = value + this.store.ownership.versionBase;
  }

  /**
   * The version that writes receive, together with `writing.writePosition`. It is the log index,
   * plus an offset if slots have migrated here from another shard.
   */
  get writeVersion(): number {
    return this.store.writeIndex;
  }

  set writeVersion(value: number) {
    this.store.writeIndex = value;
  }

  /** Sets a key to a string value. `expireAtMs` is Unix ms, `NO_EXPIRY` or `KEEP_EXPIRY`. */
  putString(
    database: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    valueBytes: Uint8Array,
    valueView: DataView,
    valueOffset: number,
    valueLength: number,
    expireAtMs: number,
  ): void {
    const store = this.store;
    const db = store.databases[database]!;
    const old = store.locate(db, bytes, view, offset, length);
    if (this.access !== null) this.access.recordAccess(store.keyHash, old !== 0);
    const expireAt = expireAtMs === KEEP_EXPIRY ? this.#keptExpiry(old) : expireAtMs;
    let ref = old;
    const fits = old !== 0 && store.fitsInPlace(db, old, valueLength, expireAt);
    if (fits && store.arena.isPlain(old)) {
      if (store.listener !== null) store.notifyPut(db, old, old);
      store.overwrite(db, old, RecordType.string, valueLength, expireAt);
    } else {
      const { string } = RecordType;
      ref = store.createRecord(db, old, bytes, view, offset, length, string, valueLength, expireAt);
    }
    const { arena } = store;
    const target = arena.bytes[ref >>> 16]!;
    const targetView = arena.views[ref >>> 16]!;
    const at = arena.keyOffset(ref) + length;
    copyBytes(valueBytes, valueView, valueOffset, target, targetView, at, valueLength);
  }

  /**
   * Overwrites the string of a record that was just found, if the length is unchanged and there are
   * no pins, tentative writes or access tracking for eviction. If this returns false, nothing has
   * changed, and the caller must use `putString`.
   */
  overwriteString(
    ref: Ref,
    valueBytes: Uint8Array,
    valueView: DataView,
    valueOffset: number,
    valueLength: number,
  ): boolean {
    const { store } = this;
    const { arena } = store;
    if (!store.canWriteInPlace || this.access !== null) return false;
    if (arena.valueLength(ref) !== valueLength) return false;
    store.updateVersion(ref);
    const bytes = arena.bytes[ref >>> 16]!;
    const view = arena.views[ref >>> 16]!;
    const at = arena.valueOffset(ref);
    copyBytes(valueBytes, valueView, valueOffset, bytes, view, at, valueLength);
    return true;
  }

  /**
   * Creates the record of a key with an uninitialized value, which the caller must fill immediately
   * through `bytesOf` and `valueOffsetOf`. A replaced record stays readable until the next change.
   */
  create(
    database: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    type: number,
    valueLength: number,
    expireAtMs: number,
  ): Ref {
    const { store } = this;
    const db = store.databases[database]!;
    const old = store.locate(db, bytes, view, offset, length);
    if (this.access !== null && old === 0) this.access.recordAccess(store.keyHash, false);
    const expireAt = expireAtMs === KEEP_EXPIRY ? this.#keptExpiry(old) : expireAtMs;
    return store.createRecord(db, old, bytes, view, offset, length, type, valueLength, expireAt);
  }

  /**
   * Removes a key, and returns whether it existed. An expired record is also removed, but the
   * result is false. The record stays readable until the next change.
   *
   * @param isReplaced Whether this write creates the key again. `lastRemovalIndex` then stays.
   */
  remove(
    database: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    isReplaced = false,
  ): boolean {
    const store = this.store;
    const db = store.databases[database]!;
    const ref = store.locate(db, bytes, view, offset, length);
    if (ref === 0) return false;
    const wasLive = !store.isExpired(ref);
    store.removeRecord(db, ref, isReplaced);
    return wasLive;
  }

  /**
   * Removes an expired key, or up to `limit` of its expired fields. Returns the number of expired
   * fields removed, which can exceed `limit` if the whole key was removed.
   */
  removeExpired(
    database: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    limit: number,
  ): number {
    const { store } = this;
    const db = store.databases[database]!;
    const ref = store.locate(db, bytes, view, offset, length);
    if (ref === 0 || (database < DATABASE_COUNT && store.ownership.isLocked(store.slot))) return 0;
    const hasFields = store.arena.hasExpiringElements(ref);
    if (store.isExpired(ref)) {
      const expired = hasFields ? store.elementExpiries.countExpired(ref, store.nowMs) : 0;
      store.removeRecord(db, ref);
      return expired;
    }
    if (!hasFields) return 0;
    const type = store.arena.typeOf(ref);
    const sets = type === RecordType.set ? this.sets : this.sortedSets;
    const value = (type === RecordType.hash ? this.hashes : sets).get(0);
    value.open(database, bytes, view, offset, length, ref);
    return value.removeExpired(limit);
  }

  /**
   * Sets the expiration time (Unix ms) of an existing key, or removes it with `NO_EXPIRY`. The key
   * gets a new version.
   */
  setExpiry(
    database: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    expireAtMs: number,
  ): boolean {
    const store = this.store;
    const { arena } = store;
    const db = store.databases[database]!;
    const found = store.locate(db, bytes, view, offset, length);
    if (found === 0 || store.isExpired(found)) return false;
    const old = store.withValue(db, found);
    const kind = arena.kindOf(old);
    const valueLength = arena.valueLength(old);
    if (store.fitsInPlace(db, old, valueLength, expireAtMs, true)) {
      store.overwrite(db, old, kind, valueLength, expireAtMs);
      return true;
    }
    const ref = store.recreateRecord(db, old, valueLength, expireAtMs);
    arena.copyValue(old, ref);
    if (arena.hasExpiringElements(ref)) relinkFields(store, ref);
    return true;
  }

  /**
   * Begins an edit of a live string, in place if possible, and appends `added` uninitialized bytes,
   * which the caller must fill immediately. It may change earlier bytes only through
   * {@link bytesToChange}. The key keeps its expiration time, and gets a new version.
   *
   * @param ref The key's record.
   * @returns The key's record after the change. `ref` stays readable until the next change.
   */
  extend(
    database: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    ref: Ref,
    added: number,
  ): Ref {
    const db = this.store.databases[database]!;
    const end = this.store.arena.valueLength(ref);
    return spliceValue(this.store, db, bytes, view, offset, length, ref, end, 0, added);
  }

  /**
   * Like `bytesOf`, for changing `length` bytes at offset `at` of a string that the current command
   * has created or extended. Tentative writes save those bytes for a rollback.
   */
  bytesToChange(ref: Ref, at: number, length: number): Uint8Array {
    if (this.store.isTentative) this.store.undo.edited.get(ref)?.saveRange(at, length);
    return this.store.arena.bytes[ref >>> 16]!;
  }

  /**
   * Replaces the value and expiration time of the target key with those of the source key, which
   * must exist and differ from the target. If `moves` is set, the source is removed, and a large
   * collection takes O(1), as does a long string in most cases. Otherwise, the value is copied.
   */
  transfer(
    database: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    toDatabase: number,
    toBytes: Uint8Array,
    toView: DataView,
    toOffset: number,
    toLength: number,
    moves: boolean,
  ): void {
    const { store } = this;
    const { databases } = store;
    if (this.access !== null) {
      const fromHash = store.hashOf(view, offset, length);
      this.access.copy(fromHash, store.hashOf(toView, toOffset, toLength));
    }
    const from = databases[database]!;
    const to = databases[toDatabase]!;
    const target = { db: to, bytes: toBytes, view: toView, offset: toOffset, length: toLength };
    transferValue(store, { db: from, bytes, view, offset, length }, target, moves);
  }

  /** Empties a database, usually in constant time. Its memory is freed incrementally. */
  flush(database: number): void {
    flushDatabase(this.store, database);
  }

  /** Swaps two databases in constant time. */
  swap(first: number, second: number): void {
    swapDatabases(this.store, first, second);
  }

  /**
   * Starts tentative writes, which `commit` makes final and `rollback` undoes. None may be open.
   */
  begin(): void {
    beginTentative(this.store);
  }

  commit(): void {
    commitTentative(this.store);
  }

  rollback(): void {
    rollbackTentative(this.store);
  }

  #keptExpiry(old: Ref): number {
    return old === 0 || this.store.isExpired(old) ? NO_EXPIRY : this.expireAtOf(old);
  }
}
