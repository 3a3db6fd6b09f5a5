// The base class of hashes, sets and sorted sets, whose elements can expire individually. The entry
// of such an element has its flag set, and its value starts with the expiration time.
import { NO_EXPIRY, type Ref } from "../keyspace.ts";
import { relinkFields } from "../expiry/expiry-links.ts";
import type { RecordStore } from "../record-store.ts";
import type { CollectionKind, SecondaryTrees } from "./collection.ts";
import { EXPIRY_BYTES } from "./entry-cursor.ts";
import { byHash } from "./name-order.ts";
import { SWEPT_FRACTION_MIN } from "./remove-range.ts";
import { SearchKey } from "./search-key.ts";
import { hasValidExpiry, ElementExpiries } from "./element-expiries.ts";
import { TypedCollection } from "./typed-collection.ts";
import type { NameList } from "./tree-nodes.ts";
import type { Tree } from "./tree.ts";

/** About this many entries can be scanned in the time of one lookup. */
const ENTRIES_PER_SEEK = 32;
/** Fewer names than this are not worth sorting. */
const SWEPT_COUNT_MIN = 64;

/**
 * A collection of named elements that can have expiration times. `find` does not find an expired
 * element, and a key with only expired elements does not exist. Until an expired element is
 * removed, counts and iteration include it, unless it is hidden by
 * {@link ExpiringCollection.hideExpired}.
 */
export abstract class ExpiringCollection extends TypedCollection implements SecondaryTrees {
  /** The number of expired elements that are hidden. */
  protected hidden = 0;
  /** The time of the last `hideExpired` call, or 0. Elements that expire after it stay visible. */
  #hiddenMs = 0;
  /** The indexes of the hidden entries in ascending order. Null until they are needed. */
  #hiddenIndexes: Uint32Array | null = null;
  /** The cursor for the expiration tree. All values share it, so it is opened before each use. */
  #expiryTree: ElementExpiries;
  /** Whether the root of the expiration tree has yet to be written into the record. */
  #isExpiryTreeChanged = false;
  /** The primary tree's key for an element of the expiration tree. */
  readonly #due: SearchKey;

  /** @param prefixBytes The number of bytes before the name in each entry's key. */
  constructor(store: RecordStore, kind: CollectionKind, prefixBytes: number) {
    super(store, kind);
    this.#expiryTree = store.elementExpiries;
    this.#due = new SearchKey(prefixBytes);
    this.collection.secondary = this;
  }

  /** Moves to the field or member with a name. Returns false if there is none. */
  abstract find(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean;

  /**
   * Announces that the command will look up every `step`-th name from `from` on. If it has to wait
   * for a slow disk, their pages are then read together, and not one after the other.
   */
  expectNames(names: NameList, from: number, step = 1): void {
    const { isTree, tree } = this.collection;
    if (isTree && tree.isPaged)
      this.store.nodes.source!.expectNames(this.nameTree, names, from, step);
  }

  /**
   * Prepares `build` for every `step`-th name from `from` on. Returns false if a name is repeated,
   * and with the disk engine, whose pages and charged memory depend on how leaves are filled.
   */
  sortNames(names: NameList, from: number, step: number): boolean {
    if (this.store.residency !== null) return false;
    [byHash.names, byHash.from, byHash.step] = [names, from, step];
    return byHash.sort((place) => {
      const index = from + place * step;
      return this.store.hashOf(names.view, names.offset(index), names.length(index));
    });
  }

  /**
   * Removes the elements with the names from `from` on in one pass, and returns their number.
   * Returns -1 without a change if the caller must remove them one by one.
   */
  removeNames(names: NameList, from: number): number {
    const { count, isTree, tree } = this.collection;
    const isMany = names.count - from >= Math.max(SWEPT_COUNT_MIN, count * SWEPT_FRACTION_MIN);
    if (!isMany || !isTree || tree.isInsertionOrdered || this.isExpiryEnabled) return -1;
    if (!this.sortNames(names, from, 1)) return -1;
    this.removeSortedNames();
    byHash.release();
    return count - this.count;
  }

  protected removeSortedNames(): void {
    const find = byHash.finderOf(this.entries, this.#due);
    this.collection.removeWhere(() => find() >= 0);
  }

  /**
   * The tree of names, for merging a set or sorted set with others. Null if there is none, if
   * elements are hidden or may be on disk, and in a dry run, which measures the usual order.
   */
  get treeToMerge(): Tree | null {
    const { nodes, residency } = this.store;
    const isPlain = this.hidden === 0 && residency === null && nodes.observer === null;
    return isPlain && this.collection.isTree ? this.nameTree : null;
  }

  /** The tree that is ordered by the hashes of the names. */
  protected get nameTree(): Tree {
    return this.collection.tree;
  }

  override get count(): number {
    return this.collection.count - this.hidden;
  }

  /** The number of expired elements that are hidden and have yet to be removed. */
  get hiddenCount(): number {
    return this.hidden;
  }

  /** Whether any element of the value has or had an expiration time. */
  get isExpiryEnabled(): boolean {
    const { ref } = this.collection;
    return ref !== 0 && this.store.arena.hasExpiringElements(ref);
  }

  /** Whether any visible element has an expiration time. */
  get hasExpiries(): boolean {
    const { ref } = this.collection;
    return (
      this.isExpiryEnabled &&
      this.#expiryTree.countExpired(ref, Number.MAX_SAFE_INTEGER) > this.hidden
    );
  }

  /** The name of the current field or member, as a view of the keyspace's memory. */
  get name(): Uint8Array {
    const { bytes, keyAt, keyLength } = this.entries;
    return bytes.subarray(keyAt + this.#due.prefixBytes, keyAt + keyLength);
  }

  /** The expiration time of the current element in Unix ms, or `NO_EXPIRY`. */
  get expireAt(): number {
    return this.#entryExpiry;
  }

  /** Whether the current element has expired and must be skipped. */
  get isExpired(): boolean {
    const { entries } = this;
    return entries.flag === 1 && this.#entryExpiry <= (this.#hiddenMs || this.store.nowMs);
  }

  /** Takes O(log n). While k elements are hidden, the first call takes O(k log n) or O(n). */
  override get index(): number {
    const position = this.collection.index;
    if (this.hidden === 0) return position;
    if (this.#hiddenIndexes === null) {
      this.#hiddenIndexes = this.#findHiddenIndexes();
      this.collection.seekIndex(position);
    }
    const indexes = this.#hiddenIndexes;
    return position - countWhile(indexes.length, (at) => indexes[at]! < position);
  }

  protected override resetCache(): void {
    this.hidden = 0;
    this.#hiddenMs = 0;
    // A command that could not read a page may have stopped halfway.
    this.#isExpiryTreeChanged = false;
  }

  /**
   * Excludes the elements that have expired by now from counts, indexes and iteration, until the
   * value is opened again. Sets and sorted sets call this when they are opened. A hash must be
   * opened again before it is changed.
   */
  hideExpired(): void {
    if (!this.isExpiryEnabled) return;
    this.#hiddenMs = this.store.nowMs;
    this.hidden = this.#expiryTree.countExpired(this.collection.ref, this.#hiddenMs);
    this.#hiddenIndexes = null;
  }

  override first(): boolean {
    return this.collection.first() && (this.hidden === 0 || this.skipHidden());
  }

  override last(): boolean {
    return this.collection.last() && (this.hidden === 0 || this.#skipHiddenBack());
  }

  override next(): boolean {
    return this.collection.next() && (this.hidden === 0 || this.skipHidden());
  }

  override previous(): boolean {
    if (!this.collection.previous()) return false;
    if (this.hidden === 0 || this.#skipHiddenBack()) return true;
    this.skipHidden();
    return false;
  }

  override seekIndex(index: number): boolean {
    const { collection } = this;
    if (this.hidden === 0 || index < 0) return collection.seekIndex(index);
    if (index === 0) return collection.first() && this.skipHidden();
    const indexes = (this.#hiddenIndexes ??= this.#findHiddenIndexes());
    return collection.seekIndex(
      index + countWhile(indexes.length, (at) => indexes[at]! - at <= index),
    );
  }

  /** Sets the expiration time of the element just found to a future Unix ms, or to `NO_EXPIRY`. */
  setExpiry(expireAtMs: number): void {
    const { collection, entries } = this;
    const before = this.#entryExpiry;
    if (!this.isExpiryEnabled && expireAtMs !== NO_EXPIRY) {
      const position = collection.index;
      collection.enableExpiry();
      collection.seekIndex(position);
    }
    const flag = expireAtMs === NO_EXPIRY ? 0 : 1;
    collection.resizeValue(flag, flag * EXPIRY_BYTES);
    if (flag === 1) entries.view.setFloat64(entries.valueAt, expireAtMs);
    if (expireAtMs !== before) this.reindexExpiry(before, expireAtMs);
  }

  override remove(): void {
    if (this.hidden === 0) this.removeEntry();
    else if (this.count === 1) this.removeKey();
    else {
      this.removeEntry();
      if (!this.collection.isAtEnd) this.skipHidden();
    }
  }

  /** Removes up to `limit` expired elements and returns their number. A live element must exist. */
  removeExpired(limit: number): number {
    if (!this.isExpiryEnabled) return 0;
    let removed = 0;
    for (; removed < limit && this.#seekExpired(); removed++) this.removeExpiredEntry();
    return removed;
  }

  /** Does nothing, because the expiration tree is opened on demand. */
  openSecondary(): void {}

  buildSecondary(): void {
    if (!this.isExpiryEnabled) return;
    const { ref, tree } = this.collection;
    this.#expiryTree.openOf(ref);
    if (tree.count === 0) return;
    tree.first();
    do this.#addToExpiryTree();
    while (tree.next());
  }

  storeSecondary(): void {
    if (!this.#isExpiryTreeChanged) return;
    this.#expiryTree.saveIn(this.collection.ref);
    this.#isExpiryTreeChanged = false;
  }

  override beginLoad(isAsPut: boolean): void {
    super.beginLoad(isAsPut);
    // Use a separate cursor, because other values are accessed between the pieces of this one.
    this.#expiryTree = new ElementExpiries(this.store.arena, this.store.nodes);
  }

  override loadEntry(bytes: Uint8Array, from: number, size: number): void {
    super.loadEntry(bytes, from, size);
    if (hasValidExpiry(this.entries)) this.#addToExpiryTree();
    // Drop an invalid entry, so that the load fails on the entry count.
    else this.collection.tree.remove();
  }

  override endLoad(ref: Ref): number {
    // A record without the flag for expiring elements has no space for the expiration tree's root.
    const isValid = !this.#isExpiryTreeChanged || this.store.arena.hasExpiringElements(ref);
    const count = super.endLoad(ref);
    return isValid ? count : -1;
  }

  /** Removes the current entry from all trees. */
  protected removeEntry(): void {
    const { collection, entries } = this;
    if (entries.flag === 1 && collection.isTree) {
      this.#expiryTree.openOf(collection.ref);
      this.#expiryTree.removeElement(entries, this.#entryExpiry);
      this.#isExpiryTreeChanged = true;
    }
    collection.remove();
    this.#hiddenIndexes = null;
  }

  /** Removes the current entry, which has expired, and notifies the listener. */
  protected removeExpiredEntry(): void {
    this.store.notifyFieldExpired(this.collection.ref, this.name);
    if (this.hidden > 0) this.hidden--;
    this.removeEntry();
  }

  /** Discards the cached indexes of hidden entries, which an insertion invalidates. */
  protected invalidateIndexes(): void {
    this.#hiddenIndexes = null;
  }

  /** Updates the expiration tree and index after the current entry's time has been changed. */
  protected reindexExpiry(from: number, to: number): void {
    const { isTree, ref } = this.collection;
    if (isTree) {
      const expiryTree = this.#expiryTree;
      expiryTree.openOf(ref);
      if (from !== NO_EXPIRY) expiryTree.removeElement(this.entries, from);
      if (to !== NO_EXPIRY) expiryTree.add(this.entries, to);
      expiryTree.saveIn(ref);
    }
    if (to !== NO_EXPIRY) relinkFields(this.store, ref);
  }

  /** Advances to the first entry that is not hidden, if necessary. Returns false at the end. */
  protected skipHidden(): boolean {
    while (this.#isHidden) if (!this.collection.next()) return false;
    return true;
  }

  /** Moves to the entry with a key. A type whose entries can be unsorted overrides this. */
  protected seekKey(target: SearchKey): boolean {
    return this.collection.seek(target);
  }

  #skipHiddenBack(): boolean {
    while (this.#isHidden) if (!this.collection.previous()) return false;
    return true;
  }

  get #entryExpiry(): number {
    const { entries } = this;
    return entries.flag === 0 ? NO_EXPIRY : entries.view.getFloat64(entries.valueAt);
  }

  get #isHidden(): boolean {
    return this.entries.flag === 1 && this.#entryExpiry <= this.#hiddenMs;
  }

  /** Adds the current entry to the expiration tree, if it has an expiration time. */
  #addToExpiryTree(): void {
    if (this.entries.flag === 0) return;
    this.#expiryTree.add(this.entries, this.#entryExpiry);
    this.#isExpiryTreeChanged = true;
  }

  /** Moves to the entry that expired first, or to any expired entry of a packed value. */
  #seekExpired(): boolean {
    const { collection, entries } = this;
    const { nowMs } = this.store;
    if (!collection.isTree) {
      for (let more = collection.first(); more; more = collection.next()) {
        if (entries.flag === 1 && this.#entryExpiry <= nowMs) return true;
      }
      return false;
    }
    const expiryTree = this.#expiryTree;
    expiryTree.openOf(collection.ref);
    if (expiryTree.count === 0) return false;
    expiryTree.first();
    if (expiryTree.expireAt > nowMs) return false;
    expiryTree.setToPrimaryKey(this.#due);
    return this.seekKey(this.#due);
  }

  /**
   * Finds the indexes of the hidden entries, by lookups if they are few, and otherwise by a scan.
   */
  #findHiddenIndexes(): Uint32Array {
    const { collection, hidden } = this;
    const indexes = new Uint32Array(hidden);
    if (!collection.isTree || hidden * ENTRIES_PER_SEEK > collection.count) {
      collection.first();
      for (let position = 0, found = 0; found < hidden; position++, collection.next()) {
        if (this.#isHidden) indexes[found++] = position;
      }
      return indexes;
    }
    const expiryTree = this.#expiryTree;
    expiryTree.openOf(collection.ref);
    expiryTree.first();
    for (let found = 0; found < hidden; found++, expiryTree.next()) {
      expiryTree.setToPrimaryKey(this.#due);
      this.seekKey(this.#due);
      indexes[found] = collection.index;
    }
    return indexes.sort();
  }
}

/**
 * Counts the numbers below `end` that pass a test, by binary search. The test must pass for all
 * numbers up to some point, and for none after it.
 */
function countWhile(end: number, passes: (at: number) => boolean): number {
  let [low, high] = [0, end];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (passes(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}
