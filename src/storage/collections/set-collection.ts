// The set data type. Each member is the key of an entry, preceded by the member's hash.
import { RecordType, type Ref } from "../keyspace.ts";
import type { RecordStore } from "../record-store.ts";
import type { CollectionKind } from "./collection.ts";
import { byHash } from "./name-order.ts";
import { HashedCollection, NAME_HASH_BYTES } from "./hashed-collection.ts";

export const SET_KIND: CollectionKind = {
  type: RecordType.set,
  format: { hasKeys: true, hasValues: false },
  isInsertionOrdered: false,
  allowsEmpty: false,
};

/** A set that is this many times larger than another is searched, and not merged with it. */
const MERGED_RATIO_MAX = 32;

type SetCursor = Pick<
  SetCollection,
  "count" | "bytes" | "view" | "hash" | `member${"Offset" | "Length"}`
>;

/** An open set. Expired members are always hidden. */
export class SetCollection extends HashedCollection {
  /** The hash that `hasMemberOf` last searched for since the set was opened, or infinity. */
  #lastHash = Infinity;

  constructor(store: RecordStore) {
    super(store, SET_KIND);
  }

  override open(
    database: number,
    keyBytes: Uint8Array,
    keyView: DataView,
    keyOffset: number,
    keyLength: number,
    ref: Ref,
  ): void {
    this.resetCache();
    this.#lastHash = Infinity;
    this.collection.open(database, keyBytes, keyView, keyOffset, keyLength, ref);
    this.hideExpired();
  }

  get memberOffset(): number {
    return this.entries.keyAt + NAME_HASH_BYTES;
  }

  get memberLength(): number {
    return this.entries.keyLength - NAME_HASH_BYTES;
  }

  /**
   * Like `find`, for the current member of another set. All sets have the same order, so the search
   * continues where the previous call ended. Nothing else may move the cursor between the calls.
   */
  hasMemberOf(other: SetCursor): boolean {
    const { collection, entries, target } = this;
    if (collection.count === 0) return false;
    const { hash } = other;
    target.set(hash, 0, other.bytes, other.view, other.memberOffset, other.memberLength);
    const continues = hash > this.#lastHash && collection.count < other.count * MERGED_RATIO_MAX;
    this.#lastHash = hash;
    // A page can leave the cache, so it is entered again.
    if (continues && !(collection.isTree && collection.tree.isPaged)) {
      if (entries.searchFrom(entries.at, target)) return !this.isExpired;
      if (!entries.isAtEnd) return false;
    }
    return collection.seek(target) && !this.isExpired;
  }

  /** Creates the missing key with the members that `sortNames` has sorted. */
  build(): void {
    this.collection.build(byHash.entriesOf(this.entries, this.target));
    byHash.release();
  }

  /** Adds a member and moves to it. Returns false if it already exists. */
  add(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    if (this.locate(bytes, view, offset, length)) {
      if (!this.isExpired) return false;
      this.removeExpiredEntry();
      this.locate(bytes, view, offset, length);
    }
    this.collection.insertEntry(this.target, 0, 0);
    if (this.hidden > 0) this.invalidateIndexes();
    return true;
  }
}
