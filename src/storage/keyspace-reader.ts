// The half of `Keyspace` that finds, reads, counts and scans the records of a shard. A record
// stores one key and its value. See docs/internals/keyspace.md.
import { slotOf } from "../base/slot.ts";
import type { Wakeups } from "../base/wakeups.ts";
import type { TreeNodes } from "./collections/tree-nodes.ts";
import type { Residency } from "./disk/residency.ts";
import { keyOf } from "./disk/value-log.ts";
import { visitExpired, visitSoonest } from "./expiry/due-keys.ts";
import type { KeyPrefetch } from "./key-prefetch.ts";
import type { KeySignals } from "./key-signals.ts";
import type { KeyspaceStats, KeySpan, KeyVisitor, Ref, ScanPosition } from "./keyspace.ts";
import { bytesOfKey, footprintOf, statsOf } from "./memory-usage.ts";
import type { SlotOwnership } from "./ownership.ts";
import type { PageAccess } from "./page-access.ts";
import type { AccessClocks } from "./records/access-clocks.ts";
import { digestOf } from "./snapshots/digest.ts";
import { KeyspaceSnapshot } from "./snapshots/keyspace-snapshot.ts";
import { PinnedDatabase } from "./snapshots/pinned-database.ts";
import type { KeyspaceStore } from "./store.ts";
import { randomKey, sampleKeys } from "./tables/sampling.ts";
import { countEntries } from "./tables/table-page.ts";
import { walkKeys } from "./tables/walk-keys.ts";

/** The part of a reply writer that takes a string value. It must copy what it keeps. */
interface ValueReceiver {
  bulk(bytes: Uint8Array, view: DataView, offset: number, length: number): void;
}

export abstract class KeyspaceReader {
  readonly prefetch: KeyPrefetch;
  /** The slots that blocked clients watch on this node. */
  readonly signals: KeySignals;
  readonly wakeups: Wakeups;
  /** Records key accesses for eviction, or is null to avoid that cost. It is not replicated. */
  access: AccessClocks | null = null;
  /** Loads cold data. Null with the memory engine. */
  readonly disk: Pick<Residency, "reader" | "leaves" | "pager" | "stats" | "entryOf"> | null;
  /** Null with the memory engine. */
  readonly pages: PageAccess | null;
  /** For measuring the memory that a command needs for large collections. */
  readonly trees: Pick<TreeNodes, "observer" | "layoutChanges">;
  protected readonly store: KeyspaceStore;

  constructor(store: KeyspaceStore) {
    this.store = store;
    this.prefetch = store.prefetcher;
    this.signals = store.signals;
    this.wakeups = store.wakeups;
    this.disk = store.residency;
    this.pages = store.residency?.pager ?? null;
    this.trees = store.nodes;
  }

  get ownership(): SlotOwnership {
    return this.store.ownership;
  }

  /**
   * The shard clock in Unix ms, which decides expiration. The caller sets it before each command.
   */
  get nowMs(): number {
    return this.store.nowMs;
  }

  set nowMs(value: number) {
    this.store.nowMs = value;
  }

  // ---- finding keys

  /** Returns the record of a key, or 0. This counts as an access to the key. */
  find(database: number, view: DataView, offset: number, length: number): Ref {
    const ref = this.peek(database, view, offset, length);
    if (this.access !== null && ref !== 0) this.access.recordAccess(this.store.keyHash, true);
    return ref;
  }

  /** Like `find`, but does not count as an access for eviction. */
  peek(database: number, view: DataView, offset: number, length: number): Ref {
    const store = this.store;
    const ref = store.prefetcher.search(database, view, offset, length);
    if (ref === 0 || store.isExpired(ref)) return 0;
    const { residency } = store;
    return residency === null ? ref : residency.use(store.databases[database]!, ref);
  }

  /**
   * Like {@link peek}, but the record's value may be only on disk.
   *
   * @param expired Whether to also return a record that has expired and is not yet removed.
   */
  peekKey(database: number, view: DataView, offset: number, length: number, expired = false): Ref {
    const ref = this.store.prefetcher.search(database, view, offset, length);
    return ref === 0 || (!expired && this.store.isExpired(ref)) ? 0 : ref;
  }

  /**
   * Whether any keys or values are cold, which means that they are only in the value log on disk.
   */
  get hasColdValues(): boolean {
    const { adoption, arena, nodes, residency, tableGrowth } = this.store;
    if (adoption !== null) return residency !== null;
    return arena.logUsage.coldRecords > 0 || tableGrowth.coldLeaves > 0 || nodes.handles.count > 0;
  }

  /**
   * Loads a key into memory, and its value if `withValue` is set. Returns null if there is nothing
   * to wait for.
   *
   * @throws DbError `VALUE_CORRUPT` if the data is known to be corrupt.
   */
  fetch(
    database: number,
    view: DataView,
    offset: number,
    length: number,
    withValue = true,
    mayRemove = false,
    mayChange = false,
  ): Promise<void> | null {
    const { store } = this;
    if (store.residency === null) return null;
    store.hashKey(view, offset, length);
    const db = store.databases[database]!;
    const { residency } = store;
    if (store.rootOf(db, store.slot) === 0) return null;
    // A change to a cached record cannot be saved if the rest of its leaf is corrupt.
    const needsLeaf = mayRemove || (mayChange && residency.reader.hasCorruption);
    if (!withValue) return residency.fetchKey(db, view, offset, length, needsLeaf);
    const pending = residency.fetch(db, view, offset, length, true, needsLeaf);
    if (pending !== null || !residency.reader.hasCorruption) return pending;
    // `residency.fetch` may have just found corruption, and may have hashed other keys.
    store.hashKey(view, offset, length);
    const corruption = residency.corruptionOf(db, view, offset, length, needsLeaf);
    if (corruption !== undefined) throw corruption;
    return null;
  }

  /** Like {@link fetch}, for the keys that a scan will visit, without their values. */
  fetchSpan(database: number, span: KeySpan): Promise<unknown> | null {
    return this.store.residency?.leaves.fetchSpan(this.store.databases[database]!, span) ?? null;
  }

  /** Estimates the bytes to read from disk for a key. Returns 0 if it is in memory or missing. */
  coldBytesOf(
    database: number,
    view: DataView,
    offset: number,
    length: number,
    withValue: boolean,
  ): number {
    const { store } = this;
    store.hashKey(view, offset, length);
    const db = store.databases[database]!;
    if (store.rootOf(db, store.slot) === 0) return 0;
    return store.residency?.coldBytesOf(db, view, offset, length, withValue) ?? 0;
  }

  /**
   * Reports an element or value that the command keeps in memory until it ends. This interrupts a
   * dry run that has exceeded its memory budget.
   *
   * @param isReference It is used in place, so only the disk engine needs more memory for it.
   */
  reportCopy(bytes: number, isReference = false): void {
    this.store.nodes.observer?.onCopy(bytes, isReference);
  }

  // ---- reading a record

  typeOf(ref: Ref): number {
    return this.store.arena.typeOf(ref);
  }

  /** Returns the expiration time in Unix ms, or `NO_EXPIRY`. */
  expireAtOf(ref: Ref): number {
    return this.store.arena.expireAt(ref);
  }

  versionIndexOf(ref: Ref): number {
    return this.store.arena.versionIndex(ref);
  }

  versionPositionOf(ref: Ref): number {
    return this.store.arena.versionPosition(ref);
  }

  keyLengthOf(ref: Ref): number {
    return this.store.arena.keyLength(ref);
  }

  keyOffsetOf(ref: Ref): number {
    return this.store.arena.keyOffset(ref);
  }

  valueLengthOf(ref: Ref): number {
    return this.store.arena.valueLength(ref);
  }

  valueOffsetOf(ref: Ref): number {
    return this.store.arena.valueOffset(ref);
  }

  /** Returns the memory that contains the record. The key and value offsets refer to it. */
  bytesOf(ref: Ref): Uint8Array {
    return this.store.arena.bytes[ref >>> 16]!;
  }

  viewOf(ref: Ref): DataView {
    return this.store.arena.views[ref >>> 16]!;
  }

  /** Returns a record's key without copying it. */
  keyOf(ref: Ref): Buffer {
    return keyOf(this.store.arena, ref);
  }

  /** Returns a value that is in memory without copying it. */
  valueBytesOf(ref: Ref): Uint8Array {
    const at = this.valueOffsetOf(ref);
    return this.bytesOf(ref).subarray(at, at + this.valueLengthOf(ref));
  }

  slotOf(ref: Ref): number {
    return slotOf(this.viewOf(ref), this.keyOffsetOf(ref), this.keyLengthOf(ref));
  }

  /** Passes the bytes of a record's value to `reply`. */
  sendValue(ref: Ref, reply: ValueReceiver): void {
    const { arena } = this.store;
    const at = arena.keyOffset(ref) + arena.keyLength(ref);
    reply.bulk(arena.bytes[ref >>> 16]!, arena.views[ref >>> 16]!, at, arena.valueLength(ref));
  }

  /**
   * Returns the memory size of a key with its elements. It is approximate for a large collection.
   */
  footprintOf(ref: Ref): number {
    return footprintOf(this.store, ref);
  }

  /**
   * Returns the memory size of a key's record and, for a large collection, of its pages. The pages
   * are estimated from `samples` (at least 1) evenly spaced children per node, or counted exactly
   * with `Infinity`. This takes O(samples) for each level of the tree. With `countsCold`, a value
   * on disk counts in its packed form.
   */
  bytesOfKey(ref: Ref, samples: number, countsCold = false): number {
    return bytesOfKey(this.store, ref, samples, countsCold);
  }

  /** Whether a collection is stored as a tree, instead of being packed into its record. */
  isTree(ref: Ref): boolean {
    return this.store.arena.isTree(ref);
  }

  /** Returns the seconds since the last access on this node, or -1 if recency is not tracked. */
  idleSecondsOf(ref: Ref): number {
    const { access } = this;
    if (access?.kind !== "recency") return -1;
    return Math.floor(access.idleMs(this.hashOf(ref)) / 1000);
  }

  /** Returns Redis's logarithmic access counter (0 to 255), or -1 if frequency is not tracked. */
  frequencyOf(ref: Ref): number {
    const { access } = this;
    return access?.kind === "frequency" ? access.frequency(this.hashOf(ref)) : -1;
  }

  /** Returns the keyed hash of a record's key, under which its accesses are recorded. */
  hashOf(ref: Ref): number {
    return this.store.hashOf(this.viewOf(ref), this.keyOffsetOf(ref), this.keyLengthOf(ref));
  }

  // ---- counting and scanning

  /** Returns the version of the last removal in a slot. `WATCH` uses it for missing keys. */
  lastRemovalIndex(slot: number): number {
    return Math.max(this.store.removals[slot]!, this.store.lastFlushIndex);
  }

  /** Counts the keys of a database. As in Redis, expired keys count until they are removed. */
  size(database: number): number {
    return this.store.databases[database]!.keys;
  }

  /** Like `size`, for one slot. */
  sizeOfSlot(database: number, slot: number): number {
    const { store } = this;
    return countEntries(store.arena.words, store.rootOf(store.databases[database]!, slot));
  }

  /** Counts the keys of a database that have an expiration time. */
  sizeWithExpiry(database: number): number {
    // A split counts these keys in the source until it has moved their tables.
    const { keys, keysWithExpiry } = this.store.databases[database]!;
    return Math.min(keys, keysWithExpiry);
  }

  /** Whether any key or field in any database has an expiration time. */
  get hasExpiries(): boolean {
    const { adoption, databases } = this.store;
    for (let number = 0; number < databases.length; number++) {
      const { keysWithExpiry, expiringHashes, expiringSets } = databases[number]!;
      if (keysWithExpiry > 0 || expiringHashes > 0 || expiringSets > 0) return true;
    }
    return adoption?.mayHaveExpiries === true;
  }

  stats(): KeyspaceStats {
    return statsOf(this.store);
  }

  /**
   * Visits live keys in (slot, hash, bytes) order, starting at `from`, and updates `from` to the
   * position at which to continue. If the visitor stops the scan, the remaining keys with the same
   * hash are still visited. The visitor must not change the keyspace.
   *
   * @param skipsLost Whether to skip keys that are corrupt on disk and that no other replica has.
   */
  walk(database: number, from: ScanPosition, visit: KeyVisitor, skipsLost = false): void {
    walkKeys(this.store, database, from, visit, skipsLost);
  }

  /** Visits all keys of a slot, even expired ones. The visitor must not change the keyspace. */
  visitSlot(database: number, slot: number, visit: (ref: Ref, isExpired: boolean) => void): void {
    const { store } = this;
    const root = store.rootOf(store.databases[database]!, slot);
    if (root === 0) return;
    for (let ref = store.cursor.seek(root, 0); ref !== 0; ref = store.cursor.next())
      visit(ref, store.isExpired(ref));
  }

  /**
   * Returns a random live key, or 0 if the database has none. The first random 32-bit number
   * selects the slot and the second the position in it, independently of the memory layout. Keys in
   * crowded slots are chosen less often than others.
   *
   * @param isFair Whether to even out the chances of the keys of a small database.
   */
  randomKey(database: number, random1: number, random2: number, isFair = false): Ref {
    return randomKey(this.store, this.store.databases[database]!, random1, random2, isFair);
  }

  /**
   * Visits up to `count` adjacent keys of each database, starting at a position selected by two
   * random 32-bit numbers. With `expiring`, it visits only keys with an expiration time, and may
   * visit a few twice. Expired keys are included, and keys in crowded slots are visited less often
   * than others. The visitor must not change the keyspace. This takes O(count).
   */
  sample(
    random1: number,
    random2: number,
    count: number,
    expiring: boolean,
    visit: (database: number, ref: Ref) => void,
  ): void {
    sampleKeys(this.store, random1, random2, count, expiring, visit);
  }

  /**
   * Visits up to `limit` keys of all databases in approximate order of expiration, starting with
   * those that have expired. Keys of the system database are skipped, but count toward the limit.
   * The visitor must not change the keyspace.
   */
  soonest(limit: number, visit: (database: number, ref: Ref) => void): void {
    visitSoonest(this.store, limit, visit);
  }

  /**
   * Visits up to `limit` keys of any database that have expired at `nowMs` or have expired fields,
   * so that their removal can be proposed. Keys that are not removed are visited again by the next
   * call. The visitor must not change the keyspace. Returns whether another call may find more.
   */
  expired(limit: number, visit: (database: number, ref: Ref) => void): boolean {
    return visitExpired(this.store, limit, visit);
  }

  /**
   * Pins the current state for a snapshot, which keeps that state readable while writes continue.
   * It must be called between log entries, so that later writes have a greater `writeIndex`. At
   * most `snapshotsMax` + 1 snapshots can be pinned at once. See {@link KeyspaceSnapshot} for the
   * flags.
   */
  pin(isLocal = false, writesLeaves = false): KeyspaceSnapshot {
    return new KeyspaceSnapshot(this.store, isLocal, writesLeaves);
  }

  /**
   * Pins the current state of one database, like `pin`. Each open view makes every write slightly
   * more expensive, so the caller must limit their number.
   */
  view(database: number): PinnedDatabase {
    return new PinnedDatabase(this.store, database);
  }

  /**
   * Returns a fingerprint of all databases, keys, types, expiration times and values. Equal states
   * have equal digests. With `versions`, it also covers versions and last removals. It reads all
   * data, and is meant for tests, the simulator and `kvorum check`.
   */
  digest(versions = false): string {
    return digestOf(this.store, versions);
  }
}
