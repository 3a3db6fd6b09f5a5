// Queries the expiration times of hash fields and members. A packed value is scanned. A large value
// has an additional expiration tree, which orders its expiring elements by time.
import { RecordType, type Ref } from "../keyspace.ts";
import type { Arena } from "../records/arena.ts";
import { encodedSize, EntryCursor, type EntryFormat, EXPIRY_BYTES } from "./entry-cursor.ts";
import type { TreeNodes } from "./tree-nodes.ts";
import { COUNT_BYTES, lastRootOf, readRoot, writeRoot } from "./tree-roots.ts";
import { SearchKey } from "./search-key.ts";
import { TreeEditor } from "./tree-editor.ts";

/** The time of a value that has no expiring elements left. It stays in the expiration index. */
export const NEVER: number = Number.MAX_SAFE_INTEGER;

/** The entry format of hash fields, both packed and in the primary tree. */
export const HASH_FORMAT: EntryFormat = { hasKeys: true, hasValues: true };
/**
 * The entry format of members and of the expiration tree. A key in that tree is the expiration time
 * followed by the key in the primary tree.
 */
export const EXPIRY_TREE_FORMAT: EntryFormat = { hasKeys: true, hasValues: false };

/** Returns whether an entry from untrusted bytes has a valid expiration time, or has none. */
export function hasValidExpiry({ flag, valueAt, valueLength, view }: EntryCursor): boolean {
  if (flag === 0) return true;
  if (valueLength < EXPIRY_BYTES) return false;
  const expireAt = view.getFloat64(valueAt);
  return Number.isSafeInteger(expireAt) && expireAt > 0;
}

/** Scratch memory for converting an expiration time to the prefix words of a key. */
const expiryView = new DataView(new ArrayBuffer(EXPIRY_BYTES));

/** A reusable cursor for the expiration trees of large values. It also reads packed values. */
export class ElementExpiries extends TreeEditor {
  readonly #target = new SearchKey(EXPIRY_BYTES);
  readonly #fields = new EntryCursor(HASH_FORMAT);
  readonly #members = new EntryCursor(EXPIRY_TREE_FORMAT);

  constructor(arena: Arena, nodes: TreeNodes) {
    super(arena, nodes, new EntryCursor(EXPIRY_TREE_FORMAT));
  }

  /** Returns the earliest expiration time of any element of a value, or `NEVER`. */
  earliest(ref: Ref): number {
    if (!this.arena.isTree(ref)) return this.earliestAfter(ref, -Infinity);
    this.openOf(ref);
    return this.count === 0 ? NEVER : this.#firstTimeOfLeaf(false);
  }

  /** Like {@link earliest}, for the elements that have not expired at `nowMs`. */
  earliestAfter(ref: Ref, nowMs: number): number {
    if (this.arena.isTree(ref)) {
      const expired = this.countExpired(ref, nowMs);
      if (expired === 0) return this.earliest(ref);
      if (expired === this.count) return NEVER;
      this.seekIndex(expired);
      return this.expireAt;
    }
    let earliest = NEVER;
    const packed = this.#openPacked(ref);
    for (let at = packed.from; at < packed.to; at = packed.next) {
      packed.read(at);
      const atMs = packed.flag === 1 ? packed.view.getFloat64(packed.valueAt) : NEVER;
      if (atMs > nowMs && atMs < earliest) earliest = atMs;
    }
    return earliest;
  }

  /** Returns whether the packed entries of a value from untrusted bytes are well-formed. */
  isValid(ref: Ref): boolean {
    const packed = this.#openPacked(ref);
    const { bytes, from, to } = packed;
    for (let at = from; at < to; at = packed.next) {
      const size = encodedSize(packed.format, bytes, at, to);
      if (size === 0 || at + size > to) return false;
      packed.read(at);
      if (!hasValidExpiry(packed)) return false;
    }
    return true;
  }

  /** Counts the elements of a value that have expired at `nowMs`. */
  countExpired(ref: Ref, nowMs: number): number {
    if (this.arena.isTree(ref)) {
      this.openOf(ref);
      if (this.count === 0 || this.#firstTimeOfLeaf(false) > nowMs) return 0;
      this.#setSearchKey(nowMs + 1);
      this.seek(this.#target);
      return this.index;
    }
    let count = 0;
    const packed = this.#openPacked(ref);
    for (let at = packed.from; at < packed.to; at = packed.next) {
      packed.read(at);
      if (packed.flag === 1 && packed.view.getFloat64(packed.valueAt) <= nowMs) count++;
    }
    return count;
  }

  /** Returns whether all elements of a value have expired. Takes O(1) unless many have. */
  areAllExpired(ref: Ref, nowMs: number): boolean {
    if (!this.arena.isTree(ref)) return this.#arePackedExpired(ref, nowMs);
    this.#readRoot(ref);
    if (this.root === 0) return false;
    const fields = this.count;
    // Checking the last leaf is usually enough.
    if (this.height === 0 && this.nodes.count(this.root) === 0) return false;
    if (this.#firstTimeOfLeaf(true) > nowMs) return false;
    this.openOf(ref);
    return this.count === fields && this.countExpired(ref, nowMs) === fields;
  }

  /**
   * Returns the earliest time in the first or the last leaf, without loading it if it is a page.
   */
  #firstTimeOfLeaf(isLast: boolean): number {
    let node = this.root;
    for (let depth = 0; depth < this.height; depth++) {
      node = this.childRef(node, isLast ? this.childCount(node) - 1 : 0);
    }
    this.probeFirst(node);
    return this.probe.view.getFloat64(this.probe.keyAt);
  }

  #arePackedExpired(ref: Ref, nowMs: number): boolean {
    const packed = this.#openPacked(ref);
    for (let at = packed.from; at < packed.to; at = packed.next) {
      packed.read(at);
      if (packed.flag === 0 || packed.view.getFloat64(packed.valueAt) > nowMs) return false;
    }
    return true;
  }

  /** Opens the expiration tree of a large value. The tree may not exist yet. */
  openOf(ref: Ref): void {
    this.#readRoot(ref);
    if (this.root === 0) this.count = 0;
    else
      this.count = this.height === 0 ? this.nodes.count(this.root) : this.entriesBelow(this.root);
  }

  /** Writes the root of the tree into a record, which must be writable. */
  saveIn(ref: Ref): void {
    writeRoot(this.arena, ref, lastRootOf(this.arena.kindOf(ref)), this);
  }

  /** The expiration time of the current element. */
  get expireAt(): number {
    return this.entries.view.getFloat64(this.entries.keyAt);
  }

  /** Sets `target` to the key that the current element has in the primary tree. */
  setToPrimaryKey(target: SearchKey): void {
    const { bytes, view, keyAt, keyLength } = this.entries;
    const at = keyAt + EXPIRY_BYTES;
    const length = keyLength - EXPIRY_BYTES - target.prefixBytes;
    const word1 = target.prefixBytes > 4 ? view.getUint32(at + 4) : 0;
    target.set(view.getUint32(at), word1, bytes, view, at + target.prefixBytes, length);
  }

  /** Adds the current entry of the primary tree, with its expiration time. */
  add(field: EntryCursor, expireAtMs: number): void {
    if (this.root === 0) this.begin();
    this.#setSearchKey(expireAtMs, field);
    this.seek(this.#target);
    this.insert(this.#target, 0, 0);
  }

  /** Removes an element that was added with this expiration time. */
  removeElement(field: EntryCursor, expireAtMs: number): void {
    this.#setSearchKey(expireAtMs, field);
    if (this.seek(this.#target)) this.remove();
  }

  #readRoot(ref: Ref): void {
    readRoot(this.arena, ref, lastRootOf(this.arena.kindOf(ref)), this);
  }

  #setSearchKey(expireAtMs: number, field?: EntryCursor): void {
    expiryView.setFloat64(0, expireAtMs);
    const word0 = expiryView.getInt32(0);
    const word1 = expiryView.getInt32(4);
    if (field === undefined) this.#target.setPrefixOnly(word0, word1);
    else {
      const { bytes, view, keyAt, keyLength } = field;
      this.#target.set(word0, word1, bytes, view, keyAt, keyLength);
    }
  }

  /** Returns a cursor over the packed entries of a record. */
  #openPacked(ref: Ref): EntryCursor {
    const { arena } = this;
    const valueAt = arena.valueOffset(ref);
    const to = valueAt + arena.valueLength(ref);
    const number = ref >>> 16;
    const packed = arena.typeOf(ref) === RecordType.hash ? this.#fields : this.#members;
    packed.setRun(arena.bytes[number]!, arena.views[number]!, valueAt + COUNT_BYTES, to);
    return packed;
  }
}
