// The storage of a collection, with one interface for two layouts: entries packed into the key's
// record while they are small, and a B+ tree beyond that. An entry (entry-cursor.ts) encodes one
// element. The data types wrap this class (typed-collection.ts).
import { invariant } from "../../base/invariant.ts";
import { NO_EXPIRY, type Ref } from "../keyspace.ts";
import { positionOfKey } from "../disk/leaf-walk.ts";
import { FLAG_EXPIRING_ELEMENTS, FLAG_TREE } from "../records/record.ts";
import { EntryCursor, type EntryFormat } from "./entry-cursor.ts";
import {
  clearOtherRoots,
  COUNT_BYTES,
  extraBytesOf,
  lastRootOf,
  readRoot,
  rootBytesOf,
  setRoot,
  writeRoot,
  writeRootAt,
} from "./tree-roots.ts";
import { removeRange, removeWhere } from "./remove-range.ts";
import { spliceValue } from "./splice.ts";
import type { SearchKey } from "./search-key.ts";
import type { StoredDatabase } from "../tables/database.ts";
import type { RecordStore } from "../record-store.ts";
import { type NewEntries, TreeEditor } from "./tree-editor.ts";

/** A collection whose entries exceed this size is converted to a tree. */
export const PACKED_BYTES_MAX = 1024;

/** The properties that differ between the collection types. */
export interface CollectionKind {
  /** The `RecordType`. */
  readonly type: number;
  readonly format: EntryFormat;
  /** Whether entries with keys stay in insertion order until `CollectionCursor.sort` is called. */
  readonly isInsertionOrdered: boolean;
  /** Whether the key still exists after its last entry is removed. */
  readonly allowsEmpty: boolean;
  /** Whether entries are mostly added and read in order, so that larger pages cost nothing. */
  readonly isSequential?: boolean;
}

/** The hooks of a type that maintains further trees with the same entries in a different order. */
export interface SecondaryTrees {
  /** Called after a record with a tree has been opened. */
  openSecondary(): void;
  /** Called after the packed entries have been moved into the primary tree. */
  buildSecondary(): void;
  /** Called to write the roots of the secondary trees into the record. */
  storeSecondary(): void;
}

/** The pages of a type with `isSequential` are this many times larger than those of others. */
const SEQUENTIAL_PAGE_SCALE = 2;

const NO_BYTES: Uint8Array = new Uint8Array(0);
const NO_VIEW: DataView = new DataView(NO_BYTES.buffer);

/**
 * An open collection with a cursor, which is at an entry or at the end. One instance is reused for
 * one value after another.
 *
 * A missing key opens as an empty collection. Adding the first entry creates the record, and
 * removing the last one deletes it unless the type has `allowsEmpty`. Any other change of the
 * keyspace, including one through another open collection, invalidates `bytes`, offsets and the
 * cursor, so the value must be opened again.
 */
export class CollectionCursor {
  readonly kind: CollectionKind;
  /** The current entry, which is in `bytes` at `keyAt` and `valueAt`. */
  readonly entries: EntryCursor;
  readonly tree: TreeEditor;
  secondary: SecondaryTrees | null = null;
  ref: Ref = 0;
  count = 0;
  isTree = false;
  /** The value of `RecordStore.changeCount` when this object last matched the record. */
  private changeCount = -1;
  private readonly store: RecordStore;
  private readonly extraBytes: number;
  private db: StoredDatabase;
  private keyBytes: Uint8Array = NO_BYTES;
  private keyView: DataView = NO_VIEW;
  private keyOffset = 0;
  private keyLength = 0;

  constructor(store: RecordStore, kind: CollectionKind) {
    this.store = store;
    this.kind = kind;
    this.extraBytes = extraBytesOf(kind.type);
    this.entries = new EntryCursor(kind.format);
    this.tree = new TreeEditor(store.arena, store.nodes, this.entries);
    if (kind.isSequential === true) this.tree.pageScale = SEQUENTIAL_PAGE_SCALE;
    this.tree.positionOf = () =>
      positionOfKey(store, this.db, this.keyView, this.keyOffset, this.keyLength);
    this.db = store.databases[0]!;
  }

  /**
   * Opens the value of a key.
   *
   * @param ref The key's live record, which must have this type, or 0.
   */
  open(
    database: number,
    keyBytes: Uint8Array,
    keyView: DataView,
    keyOffset: number,
    keyLength: number,
    ref: Ref,
  ): void {
    this.db = this.store.databases[database]!;
    this.keyBytes = keyBytes;
    this.keyView = keyView;
    this.keyOffset = keyOffset;
    this.keyLength = keyLength;
    if (!this.#isStillOpen(ref)) this.openRecord(ref);
  }

  /**
   * Returns whether the previous command had this tree open, and all writes since then went through
   * this object. If so, the record need not be read again.
   */
  #isStillOpen(ref: Ref): boolean {
    if (ref === 0 || ref !== this.ref || !this.isTree) return false;
    return ref === this.store.prefetcher.repeated && this.changeCount === this.store.changeCount;
  }

  /** Opens a record for reading only. */
  openRecord(ref: Ref): void {
    this.ref = ref;
    this.changeCount = this.store.changeCount;
    if (ref === 0) {
      this.count = 0;
      this.isTree = false;
      this.entries.setRun(NO_BYTES, NO_VIEW, 0, 0);
      return;
    }
    const { arena } = this.store;
    this.isTree = arena.isTree(ref);
    this.count = arena.views[ref >>> 16]!.getUint32(arena.valueOffset(ref), true);
    if (this.isTree) this.#openTree();
    else this.#openPacked(0);
  }

  #openTree(): void {
    readRoot(this.store.arena, this.ref, 0, this.tree);
    this.tree.count = this.count;
    this.secondary?.openSecondary();
  }

  /** Points `entries` at the packed entries, with the cursor `distance` bytes after their start. */
  #openPacked(distance: number): void {
    const { arena } = this.store;
    const number = this.ref >>> 16;
    const valueAt = arena.valueOffset(this.ref);
    const from = valueAt + COUNT_BYTES + this.extraBytes;
    const to = valueAt + arena.valueLength(this.ref);
    this.entries.setRun(arena.bytes[number]!, arena.views[number]!, from, to);
    this.entries.at = from + distance;
  }

  get bytes(): Uint8Array {
    return this.entries.bytes;
  }

  get view(): DataView {
    return this.entries.view;
  }

  /** Whether the cursor is after the last entry. */
  get isAtEnd(): boolean {
    return this.entries.isAtEnd && !(this.isTree && this.tree.skipLeafEnd());
  }

  /** Moves to the first entry that is not less than a key. Returns whether it has that key. */
  seek(target: SearchKey): boolean {
    return this.isTree ? this.tree.seek(target) : this.entries.search(target);
  }

  /** Moves to the entry with an index. If there is none, moves to the end and returns false. */
  seekIndex(index: number): boolean {
    if (index < 0 || index >= this.count) {
      this.seekEnd();
      return false;
    }
    if (this.isTree) this.tree.seekIndex(index);
    else this.entries.readNth(index);
    return true;
  }

  first(): boolean {
    if (this.count === 0 || !this.isTree) return this.seekIndex(0);
    this.tree.first();
    return true;
  }

  last(): boolean {
    if (this.count === 0 || !this.isTree) return this.seekIndex(this.count - 1);
    this.tree.last();
    return true;
  }

  /** Moves past the last entry. */
  seekEnd(): void {
    if (this.isTree) this.tree.end();
    else this.entries.at = this.entries.to;
  }

  /** Moves to the next entry. Returns false at the end. */
  next(): boolean {
    return this.isTree ? this.tree.next() : this.entries.advance();
  }

  /** Moves to the previous entry. At the first entry, stays there and returns false. */
  previous(): boolean {
    if (this.isTree) return this.tree.previous();
    if (this.entries.at === this.entries.from) return false;
    this.entries.retreat();
    return true;
  }

  /** The number of entries before the cursor. */
  get index(): number {
    return this.isTree ? this.tree.index : this.entries.index;
  }

  /**
   * Inserts an entry at the cursor and moves to it. The caller must fill in its value, in
   * `entries.bytes` at `entries.valueAt`.
   *
   * @param target The key, or null if the format has none. It must not point into the keyspace.
   */
  insertEntry(target: SearchKey | null, flag: number, valueLength: number): void {
    const size = this.entries.entryBytes(target === null ? 0 : target.keyLength, valueLength);
    if (this.ref === 0) this.createEmpty();
    if (!this.isTree && this.#packedBytes + size > PACKED_BYTES_MAX) this.#convertToTree();
    if (this.isTree) {
      this.tree.insert(target, flag, valueLength);
      this.#storeTree();
      return;
    }
    const distance = this.entries.at - this.entries.from;
    this.#splice(distance, 0, size);
    this.#openPacked(distance);
    this.entries.write(this.entries.at, target, flag, valueLength);
    this.#storeCount(this.count + 1);
  }

  /** Sets the flag and the value length of the current entry. The caller must fill in the value. */
  resizeValue(flag: number, valueLength: number): void {
    const { entries } = this;
    const growth = valueLength - entries.valueLength;
    if (growth === 0 && flag === entries.flag) return this.#makeEntryWritable();
    if (!this.isTree && growth > 0 && this.#packedBytes + growth > PACKED_BYTES_MAX)
      this.#convertToTree();
    if (this.isTree) {
      this.tree.resizeValue(flag, valueLength);
      this.#storeTree();
      return;
    }
    const distance = entries.at - entries.from;
    const { keyLength } = entries;
    const oldSize = entries.next - entries.at;
    const keyFrom = entries.keyAt - entries.at;
    const size = entries.entryBytes(keyLength, valueLength);
    const keyTo = size - valueLength - keyLength;
    // The encoded lengths may change size, in which case the key moves.
    this.#splice(distance + keyFrom + keyLength, oldSize - keyFrom - keyLength, valueLength);
    if (keyTo !== keyFrom) {
      const removed = Math.max(0, keyFrom - keyTo);
      this.#splice(distance, removed, Math.max(0, keyTo - keyFrom));
    }
    this.#openPacked(distance);
    entries.rewriteLengths(entries.at, keyLength, flag, valueLength);
  }

  /** Makes the current entry writable in place. */
  #makeEntryWritable(): void {
    const { tree } = this;
    if (!this.isTree) {
      this.#makePackedWritable();
      this.entries.read(this.entries.at);
      return;
    }
    const { root } = tree;
    tree.makePathWritable();
    // Store the root only if it changed. Rewriting it would take a tenth of the time of an HSET.
    if (tree.root !== root) {
      this.#storeTree();
      return;
    }
    this.#splice(0, 0, 0);
    this.changeCount = this.store.changeCount;
  }

  /** Gives the key a new version and makes its packed entries writable. The cursor is preserved. */
  #makePackedWritable(): void {
    const distance = this.entries.at - this.entries.from;
    this.#splice(0, 0, 0);
    this.#openPacked(distance);
  }

  /**
   * Gives the current entry a different key of the same length, and moves to its new position. The
   * entry must have no value.
   */
  rekey(target: SearchKey): void {
    const { entries, tree } = this;
    invariant(
      target.keyLength === entries.keyLength,
      "the new key has the same length as the old key",
    );
    if (this.isTree) {
      tree.remove();
      tree.seek(target);
      tree.insert(target, 0, 0);
      this.#storeTree();
      return;
    }
    const size = entries.next - entries.at;
    this.#makePackedWritable();
    const { at, bytes, from, to, view } = entries;
    bytes.copyWithin(at, at + size, to);
    entries.setRun(bytes, view, from, to - size);
    entries.search(target);
    const position = entries.at;
    bytes.copyWithin(position + size, position, to - size);
    entries.setRun(bytes, view, from, to);
    entries.write(position, target, 0, 0);
  }

  /** Removes entries like `TreeEditor.remove`, and moves to the next entry or to the end. */
  remove(count = 1): void {
    if (this.isTree) {
      this.tree.remove(count);
      this.#storeTree();
      if (this.count === 0) this.#onTreeEmptied();
      else this.tree.skipLeafEnd();
      return;
    }
    const { entries } = this;
    const distance = entries.at - entries.from;
    if (this.count === count && !this.kind.allowsEmpty) return this.removeKey();
    this.#splice(distance, entries.next - entries.at, 0);
    this.#openPacked(distance);
    this.#storeCount(this.count - count);
    if (!entries.isAtEnd) entries.read(entries.at);
  }

  /** Removes `count` entries from `index` on. It does not change secondary trees. */
  removeRange(index: number, count: number): void {
    // The last entry is removed separately, because the tree may become empty.
    const together = this.isTree ? count - 1 : 0;
    if (together > 0) {
      removeRange(this.store, this.tree, index, together);
      this.#storeTree();
    }
    this.seekIndex(index);
    this.entries.span(count - together);
    this.remove(count - together);
  }

  /** Removes the entries of the primary tree that pass a test. This invalidates the cursor. */
  removeWhere(test: () => boolean): void {
    removeWhere(this.tree, test);
    if (this.tree.count < this.count) this.#storeTree();
    if (this.count === 0) this.#onTreeEmptied();
  }

  /** Creates a record without entries for a missing key. */
  createEmpty(): void {
    const { store } = this;
    this.ref = store.createRecord(
      this.db,
      this.#locate(),
      this.keyBytes,
      this.keyView,
      this.keyOffset,
      this.keyLength,
      this.kind.type,
      COUNT_BYTES + this.extraBytes,
      NO_EXPIRY,
    );
    const { arena } = store;
    const valueAt = arena.valueOffset(this.ref);
    const end = valueAt + COUNT_BYTES + this.extraBytes;
    arena.bytes[this.ref >>> 16]!.fill(0, valueAt, end);
    this.#openPacked(0);
    this.count = 0;
  }

  /** Removes the key with all its entries. */
  removeKey(): void {
    const ref = this.#locate();
    invariant(ref === this.ref, "the open collection is the current value of its key");
    this.store.removeRecord(this.db, ref);
    this.openRecord(0);
  }

  /** Removes all entries. The type must have `allowsEmpty` set and no secondary tree. */
  clear(): void {
    const { store, tree } = this;
    if (this.isTree) store.freeRootLater(tree.root, tree.height);
    this.#splice(0, this.isTree ? rootBytesOf(this.kind.type) : this.#packedBytes, 0);
    store.arena.setTree(this.ref, false);
    this.isTree = false;
    this.#openPacked(0);
    this.#storeCount(0);
  }

  /** Replaces the record with one that has an additional flag, and `growth` bytes for a root. */
  addFlag(flag: number, growth = 0): void {
    const { db, store } = this;
    const [{ arena }, ref] = [store, this.#locate()];
    const length = arena.valueLength(ref);
    const made = store.recreateRecord(db, ref, length + growth, arena.expireAt(ref), flag);
    arena.copyPart(ref, arena.valueOffset(ref), made, arena.valueOffset(made), length);
    if (growth > 0) setRoot(arena, made, lastRootOf(arena.kindOf(made)), 0);
    this.openRecord(made);
  }

  /** Replaces the record with one that supports expiring elements. This invalidates the cursor. */
  enableExpiry(): void {
    if (this.ref === 0) this.createEmpty();
    const { type } = this.kind;
    const timed = type | FLAG_EXPIRING_ELEMENTS;
    this.addFlag(timed, this.isTree ? rootBytesOf(timed) - rootBytesOf(type) : 0);
  }

  /**
   * Returns the offset in `recordView` of the type-specific metadata. If `isChange` is set, the key
   * gets a new version, and the caller may change the metadata immediately.
   */
  extraAt(isChange: boolean): number {
    if (isChange && this.isTree) this.#splice(0, 0, 0);
    else if (isChange) this.#makePackedWritable();
    return this.store.arena.valueOffset(this.ref) + COUNT_BYTES;
  }

  /** The memory of the record, to which the result of `extraAt` refers. */
  get recordView(): DataView {
    return this.store.arena.views[this.ref >>> 16]!;
  }

  get #packedBytes(): number {
    return this.entries.to - this.entries.from;
  }

  #locate(): Ref {
    return this.store.locate(this.db, this.keyBytes, this.keyView, this.keyOffset, this.keyLength);
  }

  /** Replaces bytes after the count and the metadata. `#openPacked` must be called afterward. */
  #splice(distance: number, removed: number, added: number): void {
    this.ref = spliceValue(
      this.store,
      this.db,
      this.keyBytes,
      this.keyView,
      this.keyOffset,
      this.keyLength,
      this.ref,
      COUNT_BYTES + this.extraBytes + distance,
      removed,
      added,
    );
  }

  #storeCount(count: number): void {
    const { arena } = this.store;
    this.count = count;
    arena.views[this.ref >>> 16]!.setUint32(arena.valueOffset(this.ref), count, true);
  }

  /** Gives the key a new version, and writes the current count and roots into its record. */
  #storeTree(): void {
    const { store, tree } = this;
    this.#splice(0, 0, 0);
    const view = store.arena.views[this.ref >>> 16]!;
    const valueAt = store.arena.valueOffset(this.ref);
    this.count = tree.count;
    view.setUint32(valueAt, tree.count, true);
    writeRootAt(view, valueAt + COUNT_BYTES + this.extraBytes, tree);
    this.secondary?.storeSecondary();
    this.changeCount = store.changeCount;
  }

  /** Writes the roots of all trees into the record. */
  storeRoots(): void {
    writeRoot(this.store.arena, this.ref, 0, this.tree);
    this.secondary?.storeSecondary();
  }

  /** Handles the removal of the last entry from a tree. */
  #onTreeEmptied(): void {
    if (!this.kind.allowsEmpty) return this.removeKey();
    // The tree consists of one empty leaf.
    this.store.nodes.release(this.tree.root);
    this.#splice(0, rootBytesOf(this.store.arena.kindOf(this.ref)), 0);
    this.store.arena.setTree(this.ref, false);
    this.isTree = false;
    this.#openPacked(0);
  }

  /** Moves the packed entries into a tree, and preserves the cursor. */
  #convertToTree(): void {
    const { entries, store, tree } = this;
    const { count, index } = this;
    const { bytes, from, to } = entries;
    const [run, packed] = [bytes.subarray(0, to), new EntryCursor(this.kind.format)];
    packed.setRun(bytes, entries.view, from, to);
    tree.begin();
    tree.isPaged = false;
    tree.isInsertionOrdered = this.kind.isInsertionOrdered;
    for (let at = from; (at = tree.appendMany(run, at)) < to; at = packed.next) {
      packed.read(at);
      tree.append(bytes, at, packed.next - at);
    }
    this.#splice(0, to - from, rootBytesOf(store.arena.kindOf(this.ref)));
    store.arena.setTree(this.ref, true);
    clearOtherRoots(store.arena, this.ref);
    this.isTree = true;
    this.count = count;
    this.secondary?.buildSecondary();
    this.#storeCount(count);
    this.storeRoots();
    // With a value log, the record of a tree needs a field for its location in that log.
    if (store.residency !== null && !store.arena.hasLocationField(this.ref))
      this.addFlag(FLAG_TREE);
    if (index < count) tree.seekIndex(index);
    else tree.end();
  }

  /** Creates a missing key with all its entries. If they need a tree, `onTree` is called first. */
  build(source: NewEntries, onTree?: () => void): void {
    invariant(this.ref === 0, "only a missing key is built");
    let size = 0;
    for (let rank = 0; rank < source.count && size <= PACKED_BYTES_MAX; rank++)
      size += source.sizeOf(rank);
    this.createEmpty();
    if (size > PACKED_BYTES_MAX) {
      this.#convertToTree();
      onTree?.();
      this.tree.build(source);
      return this.#storeTree();
    }
    this.#splice(0, 0, size);
    this.#openPacked(0);
    for (let rank = 0, at = this.entries.from; rank < source.count; rank++, at = this.entries.next)
      source.write(rank, at);
    this.#storeCount(source.count);
  }

  /** Like `build`, for encoded entries. */
  load(run: Uint8Array, count: number): void {
    this.createEmpty();
    if (count === 0) return;
    this.#splice(0, 0, run.length);
    this.#openPacked(0);
    this.entries.bytes.set(run, this.entries.from);
    this.#storeCount(count);
    if (run.length > PACKED_BYTES_MAX) this.#convertToTree();
  }

  /** Sorts the entries of a tree by key. This invalidates the cursor. */
  sort(): void {
    const { store, tree } = this;
    const { root, height } = tree;
    const sorted = tree.sortedEntries();
    store.freeRootLater(root, height);
    tree.begin();
    tree.isInsertionOrdered = false;
    for (const entry of sorted) tree.append(entry, 0, entry.length);
    this.#storeTree();
  }

  /** Attaches a loaded tree to a record that has space for its root. Returns the entry count. */
  endLoad(ref: Ref): number {
    this.ref = ref;
    this.isTree = true;
    this.store.arena.setTree(ref, true);
    clearOtherRoots(this.store.arena, ref);
    this.storeRoots();
    return this.tree.count;
  }
}
