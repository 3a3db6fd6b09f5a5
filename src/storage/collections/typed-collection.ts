// The base class of all collection types. It delegates to a `CollectionCursor` instead of extending
// it, because V8 optimizes code well for one class of objects, but not for five.
import type { Ref } from "../keyspace.ts";
import type { RecordStore } from "../record-store.ts";
import { CollectionCursor, type CollectionKind } from "./collection.ts";
import type { EntryCursor } from "./entry-cursor.ts";
import type { Tree } from "./tree.ts";

/**
 * The open value of a key, with a cursor that is at an element or at the end.
 *
 * An instance has one value open at a time, and is reused for the next. Elements are read in place:
 * offsets refer to `bytes` and `view`, and are valid until the next change of the keyspace.
 * Arguments must not point into the keyspace's memory.
 *
 * @example
 * const hash = keyspace.hashes.get(0);
 * hash.open(database, args.bytes, args.view, args.offset(1), args.length(1), ref);
 * for (let more = hash.first(); more; more = hash.next()) visit(hash.fieldOffset);
 */
export class TypedCollection {
  readonly kind: CollectionKind;
  protected readonly collection: CollectionCursor;
  /** The current entry of `collection`. */
  protected readonly entries: EntryCursor;
  protected readonly store: RecordStore;

  constructor(store: RecordStore, kind: CollectionKind) {
    this.kind = kind;
    this.store = store;
    this.collection = new CollectionCursor(store, kind);
    this.entries = this.collection.entries;
  }

  /** The number of elements. It is 0 if the key does not exist. */
  get count(): number {
    return this.collection.count;
  }

  /** The memory of the current element. */
  get bytes(): Uint8Array {
    return this.entries.bytes;
  }

  get view(): DataView {
    return this.entries.view;
  }

  get isAtEnd(): boolean {
    return this.collection.isAtEnd;
  }

  /** The number of elements before the cursor. Takes O(log n). */
  get index(): number {
    return this.collection.index;
  }

  /**
   * Opens the value of a key. Adding the first element creates the key, and removing the last
   * element deletes it unless the type has `allowsEmpty`.
   *
   * @param ref The key's live record, whose type the caller has checked, or 0 if there is none.
   */
  open(
    database: number,
    keyBytes: Uint8Array,
    keyView: DataView,
    keyOffset: number,
    keyLength: number,
    ref: Ref,
  ): void {
    this.resetCache();
    this.collection.open(database, keyBytes, keyView, keyOffset, keyLength, ref);
  }

  /** Discards any state that a subclass has cached about the open value. */
  protected resetCache(): void {}

  /** Moves to the first element. Returns false if there is none. */
  first(): boolean {
    return this.collection.first();
  }

  last(): boolean {
    return this.collection.last();
  }

  /** Moves to the next element. Returns false at the end. */
  next(): boolean {
    return this.collection.next();
  }

  previous(): boolean {
    return this.collection.previous();
  }

  /** Moves to the element with an index in O(log n), or to the end and returns false. */
  seekIndex(index: number): boolean {
    return this.collection.seekIndex(index);
  }

  /**
   * Removes the current element. The cursor is then at the next element or at the end, so check
   * `isAtEnd` before reading.
   */
  remove(): void {
    this.collection.remove();
  }

  /** Creates a missing list or stream from encoded entries. See `EntryCursor` for their layout. */
  load(run: Uint8Array, count: number): void {
    this.collection.load(run, count);
  }

  /** Removes the key with all its elements. */
  removeKey(): void {
    this.resetCache();
    this.collection.removeKey();
  }

  /**
   * Starts a tree that is loaded entry by entry, for example from a snapshot.
   *
   * @param isInsertionOrdered Whether the entries are in insertion order although they have keys.
   */
  beginLoad(isInsertionOrdered: boolean): void {
    this.collection.tree.begin();
    this.collection.tree.isInsertionOrdered = isInsertionOrdered;
  }

  /** Appends entries while they are short and have no flag. Returns the offset where it stopped. */
  loadMany(bytes: Uint8Array, from: number): number {
    return this.collection.tree.appendMany(bytes, from);
  }

  /** Appends one encoded entry, which must not be in the keyspace's memory. */
  loadEntry(bytes: Uint8Array, from: number, size: number): void {
    this.collection.tree.append(bytes, from, size);
  }

  /** Ends the load. See `CollectionCursor.endLoad`. */
  endLoad(ref: Ref): number {
    return this.collection.endLoad(ref);
  }

  /** The current element as it is stored in a tree. The object follows the cursor. */
  get storedEntry(): Readonly<Pick<EntryCursor, "flag" | "view" | "valueAt" | "at" | "next">> {
    return this.tree.entries;
  }

  /** The primary tree. */
  get tree(): Tree {
    return this.collection.tree;
  }

  /** Returns whether the loaded entries from an index on are in the order that searches rely on. */
  isInOrder(from: number): boolean {
    const { tree } = this.collection;
    if (tree.isInsertionOrdered) return this.kind.isInsertionOrdered;
    return !this.kind.format.hasKeys || tree.isAscending(from);
  }

  /** Calls `Keyspace.reportCopy` for the current element. */
  reportCopy(): void {
    this.store.nodes.observer?.onCopy(this.entries.next - this.entries.at);
  }

  /** Prepares this object for reading one value across commands. */
  detach(): void {
    this.collection.tree.isDetached = true;
  }

  /**
   * Loads the pages that follow the cursor in a direction, without blocking the event loop. Returns
   * null if they are in memory.
   */
  readAhead(step: 1 | -1): Promise<void> | null {
    const { isTree, tree } = this.collection;
    return isTree ? (this.store.nodes.source?.readAhead(tree, step) ?? null) : null;
  }

  /** Builds the secondary trees of a record that has none, without giving it a new version. */
  rebuildSecondary(ref: Ref): void {
    const { collection } = this;
    collection.openRecord(ref);
    collection.secondary?.buildSecondary();
    collection.storeRoots();
  }
}
