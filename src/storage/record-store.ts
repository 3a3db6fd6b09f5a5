// Holds the components of a keyspace, and implements the basic operations on one record: locating,
// creating, overwriting and releasing it.
import type { Wakeups } from "../base/wakeups.ts";
import { copyBytes } from "../base/bytes.ts";
import { invariant, strict } from "../base/invariant.ts";
import { SLOT_COUNT, slotOf } from "../base/slot.ts";
import {
  type ChangeObserver,
  type KeyListener,
  NO_EXPIRY,
  type Ref,
  STORED_DATABASES,
  SYSTEM_DATABASE,
} from "./keyspace.ts";
import { allocateRecord, Arena } from "./records/arena.ts";
import { TreeNodes } from "./collections/tree-nodes.ts";
import { eachRoot } from "./collections/tree-roots.ts";
import { ElementExpiries } from "./collections/element-expiries.ts";
import { KeySignals } from "./key-signals.ts";
import { SYSTEM_SHARD, Ownership } from "./ownership.ts";
import { StoredDatabase } from "./tables/database.ts";
import { ExpiryIndex } from "./expiry/expiry-index.ts";
import {
  changeExpiry,
  dueAt,
  linkExpiry,
  replaceExpiry,
  unlinkExpiry,
} from "./expiry/expiry-links.ts";
import { halfSipHash13, type KeyHash } from "./tables/half-sip-hash.ts";
import { KeyPrefetcher } from "./tables/key-prefetcher.ts";
import { PAGE_BYTES_MAX, Pages } from "./records/pages.ts";
import { Pins } from "./snapshots/pins.ts";
import {
  DATABASE_IDS,
  DATABASE_MASK,
  DATABASE_SHIFT,
  FLAG_LOCATION,
  FLAG_TIME,
  FLAG_TREE,
  FLAG_USED,
  KIND_MASK,
  TWO_32,
  TYPE_MASK,
  WORD_EXPIRY_HIGH,
  WORD_EXPIRY_LOW,
  WORD_VALUE_LENGTH,
  WORD_VERSION_HIGH,
  WORD_VERSION_LOW,
  LOGGED_BYTES_MIN,
} from "./records/record.ts";
import { HashTable } from "./tables/hash-table.ts";
import { TableCursor } from "./tables/table-cursor.ts";
import { TableGrowth } from "./tables/table-growth.ts";
import { isLongString, logEdit, logPut, UndoKind, UndoLog } from "./tentative-writes.ts";
import { keyOf, type ValueLog } from "./disk/value-log.ts";
import type { ColdData } from "./disk/cold-data.ts";

/** The options for creating a `ShardKeyspace`. */
export interface ShardKeyspaceOptions {
  /**
   * The two 32-bit halves of the cluster's secret hash seed, which is the same on every replica.
   */
  readonly seed0: number;
  readonly seed1: number;
  /** Replaces the hash function for keys. Used by tests and by scratch keyspaces. */
  readonly hash?: KeyHash;
  /** The shard that owns the data. Defaults to the system shard, which starts with all slots. */
  readonly shard?: number;
  /** The signals that all shards of a node share. Defaults to a separate instance. */
  readonly signals?: KeySignals;
  /** The log to which data can be offloaded. Without it, all data stays in memory. */
  readonly valueLog?: ValueLog;
}

/** The part of `DetachedSlots` that lookups and pins use. */
interface LeavingSlots {
  has(slot: number): boolean;
  hides(db: StoredDatabase, slot: number): boolean;
}

/** The part of `SlotAdoption` that lookups and pins use. */
interface ArrivingSlots {
  adoptForUse(slot: number): void;
}

/**
 * The maximum size of a hash table leaf that can be offloaded to the value log. It is small,
 * because reading one key from disk loads its whole leaf.
 */
const COLD_LEAF_BYTES_MAX = 256;

/**
 * The state and the basic operations of a keyspace, shared by the modules of the storage engine.
 *
 * Many methods work on the "located" key, which is the key of the last call of `locate`. A pin
 * keeps an earlier state readable for a snapshot or a long read. See docs/internals/keyspace.md.
 */
export abstract class RecordStore {
  // Initialized as a double. See `WIDE_ZERO` for the reason.
  nowMs: number = -0;
  writeIndex = 0;
  /** The position of the running command in its entry. */
  writePosition = 0;
  /** Whether the current entry has used a reserved version. See `reserved-versions.ts`. */
  hasReservedWrites = false;
  /** Whether fields are appended to small hashes. False for log entries below feature level 4. */
  keepsFieldOrder = true;

  readonly arena: Arena = new Arena();
  readonly pages: Pages = new Pages(this.arena);
  /** The B+ tree nodes of large collections. */
  readonly nodes: TreeNodes = new TreeNodes(this.arena);
  readonly tableGrowth: TableGrowth;
  readonly table: HashTable;
  readonly cursor: TableCursor;
  /** Like `cursor`, but skips corrupt leaves that no other replica can repair. */
  readonly skippingCursor: TableCursor;
  /** The databases by internal ID. */
  readonly byId: (StoredDatabase | undefined)[] = [];
  /** The databases by the number that `SELECT` uses. */
  readonly databases: StoredDatabase[] = [];
  /** The flushed databases that the cleaner has yet to free. */
  readonly dropped: StoredDatabase[] = [];
  /** Reads and changes the expiration times of hash fields and members. */
  readonly elementExpiries: ElementExpiries = new ElementExpiries(this.arena, this.nodes);
  readonly expiry: ExpiryIndex = new ExpiryIndex(this.arena, this.byId, (ref) => dueAt(this, ref));
  readonly pins: Pins = new Pins(this);
  readonly prefetcher: KeyPrefetcher = new KeyPrefetcher(this);
  /** The version of the last removal in each slot. */
  readonly removals: Float64Array = new Float64Array(SLOT_COUNT);
  /**
   * The version of the last flush or swap of a database, which counts as a removal in every slot.
   */
  lastFlushIndex = 0;
  /** Loads and offloads values. Null if there is no value log. */
  abstract readonly residency: ColdData | null;
  readonly undo: UndoLog = new UndoLog();
  readonly signals: KeySignals;
  readonly wakeups: Wakeups = this.arena.segments.wakeups;
  /** The number of versions assigned since startup. It increases with every write of a key. */
  writeCount = 0;
  /** Receives the effects of the running write. */
  listener: KeyListener | null = null;
  observer: ChangeObserver | null = null;
  /** Whether writes are recorded so that they can be rolled back. */
  isTentative = false;
  /** Whether the open tentative writes may change locked slots. They must then be rolled back. */
  ignoresLocks = false;
  ownership: Ownership;
  /** After a split, the slots that the source has yet to free, and the target to adopt. */
  abstract readonly detached: LeavingSlots | null;
  abstract readonly adoption: ArrivingSlots | null;
  /** The slot and the hash of the located key. */
  slot = 0;
  keyHash = 0;

  readonly #seed0: number;
  readonly #seed1: number;
  readonly #hash: KeyHash;
  /** The flag that each write sets in its record: `FLAG_USED` if there is a value log, else 0. */
  readonly #usedFlag: number;
  /** A record that was removed from its table and stays readable until the next change, or 0. */
  #pendingFree = 0;

  constructor(options: ShardKeyspaceOptions) {
    const { seed0, seed1, hash = halfSipHash13, shard = SYSTEM_SHARD } = options;
    this.signals = options.signals ?? new KeySignals();
    this.ownership = new Ownership(shard, this.wakeups);
    this.#seed0 = seed0 | 0;
    this.#seed1 = seed1 | 0;
    this.#hash = hash;
    const { valueLog } = options;
    const leafBytesMax = valueLog === undefined ? PAGE_BYTES_MAX : COLD_LEAF_BYTES_MAX;
    this.tableGrowth = new TableGrowth(this.arena, this.pages, leafBytesMax);
    this.table = new HashTable(this.arena, this.tableGrowth);
    this.cursor = new TableCursor(this.arena, this.table);
    const loadLeaf = (cold: number): number => this.residency!.leaves.loadUnlessLost(cold);
    this.skippingCursor = new TableCursor(this.arena, { loadLeaf });
    this.#usedFlag = valueLog === undefined ? 0 : FLAG_USED;
    for (let id = 0; id < DATABASE_IDS; id++) this.byId.push(undefined);
    for (let number = 0; number < STORED_DATABASES; number++) {
      this.databases.push(this.newDatabase());
    }
  }

  /** Creates an empty database with an unused internal ID. */
  newDatabase(): StoredDatabase {
    const id = this.byId.indexOf(undefined);
    invariant(id !== -1, "a database ID is available");
    const database = new StoredDatabase(id);
    this.byId[id] = database;
    return database;
  }

  /**
   * Returns whether a database is still part of the keyspace. It may have been flushed while the
   * caller waited for a read.
   */
  contains(db: StoredDatabase): boolean {
    return !db.dropped && this.byId[db.id] === db;
  }

  /** Swaps the databases behind two `SELECT` numbers. */
  exchange(first: number, second: number): void {
    const { databases } = this;
    [databases[first], databases[second]] = [databases[second]!, databases[first]!];
    this.table.changes++;
    if (this.signals.watchCount > 0) this.signals.signalAll();
  }

  /**
   * Increases whenever a record may have changed, so that an open collection must be reopened. Even
   * without a write, a record can be offloaded or moved, and another can get its address.
   */
  get changeCount(): number {
    return this.writeCount + this.nodes.layoutChanges + this.table.changes;
  }

  hashOf(view: DataView, offset: number, length: number): number {
    return this.#hash(view, offset, length, this.#seed0, this.#seed1);
  }

  /**
   * Returns the root of a slot's table for a command, or 0 if the slot has no keys. Only background
   * work may read `db.roots` directly, because it is wrong for slots that a split is moving.
   */
  rootOf(db: StoredDatabase, slot: number): number {
    if (this.adoption !== null) this.adoption.adoptForUse(slot);
    return this.detached !== null && this.detached.hides(db, slot) ? 0 : db.roots[slot]!;
  }

  /** Sets `slot` and `keyHash` for a key. Returns whether the key was announced for prefetching. */
  hashKey(view: DataView, offset: number, length: number): boolean {
    const { prefetcher } = this;
    const isExpected = prefetcher.hasKeys && prefetcher.isAnnounced(view, offset, length);
    if (isExpected) {
      this.slot = prefetcher.slot;
      this.keyHash = prefetcher.hash;
    } else {
      this.slot = slotOf(view, offset, length);
      this.keyHash = this.#hash(view, offset, length, this.#seed0, this.#seed1);
    }
    return isExpected;
  }

  /**
   * Returns the record of the last key looked up, after loading its value if it is only on disk.
   */
  withValue(db: StoredDatabase, ref: Ref): Ref {
    return this.residency === null ? ref : this.residency.use(db, ref);
  }

  /** Returns the record of a key, even if it has expired, or 0. This becomes the located key. */
  locate(
    db: StoredDatabase,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
  ): Ref {
    this.hashKey(view, offset, length);
    const root = this.rootOf(db, this.slot);
    return this.table.locate(root, this.keyHash, bytes, view, offset, length);
  }

  /** Like `locate`, for the key of a record. It also finds keys in detached slots. */
  locateKeyOf(db: StoredDatabase, ref: Ref): Ref {
    const number = ref >>> 16;
    const { bytes, views } = this.arena;
    const offset = this.arena.keyOffset(ref);
    const length = this.arena.keyLength(ref);
    this.hashKey(views[number]!, offset, length);
    this.adoption?.adoptForUse(this.slot);
    const root = db.roots[this.slot]!;
    return this.table.locate(root, this.keyHash, bytes[number]!, views[number]!, offset, length);
  }

  /** Returns whether a record has expired, or all of its fields have. */
  isExpired(ref: Ref, nowMs: number = this.nowMs): boolean {
    const words = this.arena.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const head = words[base]!;
    if ((head & FLAG_TIME) === 0) return false;
    const expireAt =
      words[base + WORD_EXPIRY_HIGH]! * TWO_32 + (words[base + WORD_EXPIRY_LOW]! >>> 0);
    if (expireAt !== NO_EXPIRY && expireAt <= nowMs) return true;
    return this.arena.hasExpiringElements(ref) && this.#areAllExpired(ref, nowMs);
  }

  /** A key whose expiration times are unrecoverable stays alive, so that it can be deleted. */
  #areAllExpired(ref: Ref, nowMs: number): boolean {
    try {
      return this.elementExpiries.areAllExpired(ref, nowMs);
    } catch (error) {
      if (this.residency?.reader.isBeyondRepair(error) === true) return false;
      throw error;
    }
  }

  /**
   * Returns whether the located record can be overwritten in place with this length and expiry.
   *
   * @param isEdit Whether the existing bytes of the value stay, except for those that
   *   `Keyspace.bytesToChange` announces.
   */
  fitsInPlace(
    db: StoredDatabase,
    ref: Ref,
    valueLength: number,
    expireAtMs: number,
    isEdit = false,
  ): boolean {
    const { arena } = this;
    if (this.isTentative && !this.undo.created.has(ref) && !(isEdit && isLongString(arena, ref)))
      return false;
    const isTimed = (arena.words[ref >>> 16]![(ref & 0xffff) << 2]! & FLAG_TIME) !== 0;
    if (!isTimed && expireAtMs !== NO_EXPIRY) return false;
    const fits =
      arena.keepsUnits(ref, valueLength) || (isEdit && arena.canGrowInBuffer(ref, valueLength));
    if (!fits) return false;
    return this.pins.count === 0 || !this.pins.isNeeded(db, this.slot, this.keyHash, ref);
  }

  #isPinned(ref: Ref): boolean {
    if (this.pins.count === 0) return false;
    const { arena } = this;
    const key = [arena.views[ref >>> 16]!, arena.keyOffset(ref), arena.keyLength(ref)] as const;
    const db = this.byId[arena.databaseOf(ref)]!;
    return this.pins.isNeeded(db, slotOf(...key), this.hashOf(...key), ref);
  }

  /** Sets the kind, value length, expiration time and version of a record in place. */
  overwrite(
    db: StoredDatabase,
    ref: Ref,
    kind: number,
    valueLength: number,
    expireAtMs: number,
  ): void {
    strict.invariant?.(!this.#isPinned(ref), "no pin needs an overwritten record");
    if (this.isTentative && !this.undo.created.has(ref)) logEdit(this, db, ref);
    const words = this.arena.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    const head = words[base]!;
    if (this.signals.watchCount > 0) {
      // Blocked clients may be waiting for a different type, or for a lock's lease to expire.
      const isOther = ((head ^ kind) & TYPE_MASK) !== 0;
      if (isOther || this.arena.expireAt(ref) !== expireAtMs) this.signals.signal(this.slot);
    }
    if ((head & FLAG_TIME) !== 0) changeExpiry(this, db, ref, expireAtMs);
    if ((head & FLAG_LOCATION) !== 0) this.arena.logUsage.clearLocation(this.arena, ref);
    words[base] = (head & ~KIND_MASK) | kind;
    words[base + WORD_VALUE_LENGTH] = valueLength;
    this.#setVersion(words, base);
    if (this.observer !== null) this.observer.keyChanged(ref);
  }

  /**
   * Whether records can be changed in place, because no pin or rollback needs their old contents.
   */
  get canWriteInPlace(): boolean {
    return !this.isTentative && this.pins.count === 0;
  }

  /**
   * Gives a live record the version of the current write. No pin or rollback may need the record.
   */
  updateVersion(ref: Ref): void {
    const { arena } = this;
    const words = arena.words[ref >>> 16]!;
    const base = (ref & 0xffff) << 2;
    if ((words[base]! & FLAG_LOCATION) !== 0) arena.logUsage.clearLocation(arena, ref);
    this.#setVersion(words, base);
    if (this.observer !== null) this.observer.keyChanged(ref);
  }

  /**
   * Creates a record for the located key, replacing `old` unless it is 0. The caller must fill in
   * the value.
   */
  createRecord(
    db: StoredDatabase,
    old: Ref,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    kind: number,
    valueLength: number,
    expireAtMs: number,
  ): Ref {
    const { arena } = this;
    if (old !== 0 && arena.isTree(old)) this.freeTreesLater(old);
    const ref = this.#allocate(db, kind, length, valueLength, expireAtMs);
    const keyAt = arena.keyOffset(ref);
    copyBytes(
      bytes,
      view,
      offset,
      arena.bytes[ref >>> 16]!,
      arena.views[ref >>> 16]!,
      keyAt,
      length,
    );
    this.notifyPut(db, old, ref);
    this.installRecord(db, old, ref);
    return ref;
  }

  /**
   * Replaces the located record with one that has a different value length, and possibly a
   * different expiration time or more flags. The key and any tree are kept. The caller must fill in
   * the value.
   */
  recreateRecord(
    db: StoredDatabase,
    old: Ref,
    valueLength: number,
    expireAtMs: number,
    flags = 0,
  ): Ref {
    const { arena } = this;
    const kind = arena.kindOf(old) | flags | (arena.isTree(old) ? FLAG_TREE : 0);
    const keyLength = arena.keyLength(old);
    const ref = this.#allocate(db, kind, keyLength, valueLength, expireAtMs);
    arena.copyPart(old, arena.keyOffset(old), ref, arena.keyOffset(ref), keyLength);
    this.installRecord(db, old, ref);
    return ref;
  }

  /**
   * Allocates a record with the current version. It is in no table, and has no key or value yet.
   */
  #allocate(
    db: StoredDatabase,
    kind: number,
    keyLength: number,
    valueLength: number,
    expireAtMs: number,
  ): Ref {
    const { arena } = this;
    const isLong = valueLength >= LOGGED_BYTES_MIN || (kind & FLAG_TREE) !== 0;
    const hasLocation = this.residency !== null && isLong;
    const ref = allocateRecord(arena, db.id, kind, keyLength, valueLength, expireAtMs, hasLocation);
    if (hasLocation) arena.logUsage.initLocation(arena, ref);
    this.#setVersion(arena.words[ref >>> 16]!, (ref & 0xffff) << 2);
    return ref;
  }

  /** Inserts a complete record for the located key, which has none. This is not undo-logged. */
  adopt(db: StoredDatabase, ref: Ref): void {
    this.table.insert(db, this.slot, this.keyHash, ref);
    db.keys++;
    linkExpiry(this, db, ref);
  }

  /** Removes the located record from its table, and frees its trees. */
  removeRecord(db: StoredDatabase, ref: Ref, isReplaced = false): void {
    if (this.arena.isTree(ref)) this.freeTreesLater(ref);
    this.detachRecord(db, ref, isReplaced);
  }

  /** Removes the located record from its table, without freeing its trees. */
  detachRecord(db: StoredDatabase, ref: Ref, isReplaced = false): void {
    const slot = this.slot;
    if (!this.ownership.isAllWritable) this.#checkSlotWritable(db.id);
    if (this.signals.watchCount > 0) this.signals.signal(slot);
    this.#notifyRemoval(db, ref);
    if (this.observer !== null) this.observer.keyChanged(ref, !isReplaced);
    this.table.remove(db, slot);
    db.keys--;
    unlinkExpiry(this, db, ref);
    if (this.isTentative) this.undo.push(UndoKind.remove, db, ref, 0, this.removals[slot]!);
    else this.releaseRecord(db, ref);
    if (!isReplaced) this.removals[slot] = this.writeIndex;
  }

  /** Records that the current write may have removed a key of the located slot, for WATCH. */
  noteRemoval(): void {
    const { removals, slot } = this;
    if (this.isTentative) this.undo.push(UndoKind.slotRemoval, undefined, 0, slot, removals[slot]!);
    removals[slot] = this.writeIndex;
  }

  /** Schedules the trees of a record to be freed incrementally, once the change is final. */
  freeTreesLater(ref: Ref): void {
    eachRoot(this.arena, ref, (root, height) => this.freeRootLater(root, height));
  }

  /** Like `freeTreesLater`, for a record whose value stays on disk. */
  freeOffloadedTrees(ref: Ref): void {
    const version = this.arena.versionIndex(ref);
    eachRoot(this.arena, ref, (root, height) => this.nodes.freeLater(root, height, version));
  }

  /** Like `freeTreesLater`, for a single tree that no record refers to anymore. */
  freeRootLater(root: number, height: number): void {
    if (this.isTentative) this.undo.push(UndoKind.freeTree, undefined, root, height, 0);
    else this.nodes.freeLater(root, height);
  }

  /**
   * Releases the located record after it has left its table. It is retained if a pin needs it, and
   * is otherwise freed at the next change.
   */
  releaseRecord(db: StoredDatabase, ref: Ref): void {
    strict.invariant?.(!this.isTentative, "tentative writes free no earlier record");
    this.freePending();
    if (this.pins.count > 0 && this.pins.retain(db, this.slot, this.keyHash, ref)) return;
    this.#pendingFree = ref;
  }

  /** Frees the record that was released last, if any. */
  freePending(): void {
    if (this.#pendingFree === 0) return;
    this.arena.retire(this.#pendingFree);
    this.#pendingFree = 0;
  }

  /** Cancels the freeing of the record that was released last. */
  keepPending(): void {
    this.#pendingFree = 0;
  }

  /** Makes a complete record that of the located key, replacing `old` unless it is 0. */
  installRecord(db: StoredDatabase, old: Ref, ref: Ref): void {
    if (this.signals.watchCount > 0) this.signals.signal(this.slot);
    if (this.observer !== null) this.observer.keyChanged(ref);
    if (old === 0) {
      this.table.insert(db, this.slot, this.keyHash, ref);
      db.keys++;
    } else {
      this.table.replace(ref);
    }
    replaceExpiry(this, db, old, ref);
    if (this.isTentative) logPut(this, db, old, ref);
    else if (old !== 0) this.releaseRecord(db, old);
  }

  /**
   * Notifies the listener that `ref`, whose key is filled in, replaces `old`. `old` may be 0, or
   * equal to `ref`.
   */
  notifyPut(db: StoredDatabase, old: Ref, ref: Ref): void {
    const { listener } = this;
    if (listener === null) return;
    if (old !== 0 && this.isExpired(old)) this.#notifyRemoval(db, old);
    if (listener.wantsPuts) listener.put(this.databases.indexOf(db), this.#keyOf(ref));
  }

  /** Notifies the listener that an expired field or member is being removed. */
  notifyFieldExpired(ref: Ref, name: Uint8Array): void {
    if (this.listener === null) return;
    const head = this.arena.words[ref >>> 16]![(ref & 0xffff) << 2]!;
    const database = this.databases.indexOf(this.byId[(head >>> DATABASE_SHIFT) & DATABASE_MASK]!);
    const field = Buffer.from(name);
    this.listener.fieldExpired(database, this.#keyOf(ref), field, this.arena.typeOf(ref));
  }

  #notifyRemoval(db: StoredDatabase, ref: Ref): void {
    const { listener } = this;
    if (listener === null) return;
    if (this.isExpired(ref)) listener.expired(this.databases.indexOf(db), this.#keyOf(ref));
    else listener.removed(this.databases.indexOf(db), this.#keyOf(ref));
  }

  #keyOf(ref: Ref): Uint8Array {
    return Buffer.from(keyOf(this.arena, ref));
  }

  /**
   * Asserts that the slot of the located key is owned by this shard and is not locked. The system
   * database is exempt, because it does not migrate with slots.
   */
  #checkSlotWritable(databaseId: number): void {
    const { databases, ownership, slot } = this;
    if (ownership.has(slot) && (!ownership.isLocked(slot) || this.ignoresLocks)) return;
    const isSystem = databases[SYSTEM_DATABASE]!.id === databaseId;
    invariant(isSystem, "writes go only to slots that the shard owns and that are not locked");
  }

  #setVersion(words: Int32Array, base: number): void {
    if (!this.ownership.isAllWritable) {
      this.#checkSlotWritable((words[base]! >>> DATABASE_SHIFT) & DATABASE_MASK);
    }
    this.writeCount++;
    words[base + WORD_VERSION_LOW] = this.writeIndex;
    words[base + WORD_VERSION_HIGH] =
      Math.floor(this.writeIndex / TWO_32) | (this.writePosition << 16);
    words[base]! |= this.#usedFlag;
  }
}
