// The base class of hashes and sets, whose elements are found by the hash of their names.
import type { RecordStore } from "../record-store.ts";
import type { CollectionKind } from "./collection.ts";
import { SearchKey } from "./search-key.ts";
import { ExpiringCollection } from "./expiring-collection.ts";

/** The size of the hash that precedes the name in an entry's key. */
export const NAME_HASH_BYTES = 4;

/** A collection ordered by (hash of the name, name). Small hashes keep insertion order instead. */
export class HashedCollection extends ExpiringCollection {
  protected readonly target: SearchKey = new SearchKey(NAME_HASH_BYTES);

  constructor(store: RecordStore, kind: CollectionKind) {
    super(store, kind, NAME_HASH_BYTES);
  }

  override find(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    if (this.collection.count === 0) return false;
    this.target.set(this.store.hashOf(view, offset, length), 0, bytes, view, offset, length);
    return this.collection.seek(this.target) && !this.isExpired;
  }

  /** Like `find`, but also finds expired elements, and always sets `target` for an insertion. */
  protected locate(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    this.target.set(this.store.hashOf(view, offset, length), 0, bytes, view, offset, length);
    return this.collection.count > 0 && this.collection.seek(this.target);
  }

  /** The unsigned hash of the current element's name. */
  get hash(): number {
    return this.entries.view.getUint32(this.entries.keyAt);
  }

  /**
   * Visits elements in hash order until the visitor returns false. Elements with the same hash are
   * always visited together. The visitor may read the current element, but must not change
   * anything.
   *
   * @param from 0 to start a scan, or the result of the previous call.
   * @returns The hash at which to continue, or 0 at the end. An element that exists from the first
   *   call to the last is visited, regardless of other changes.
   */
  scan(from: number, visit: () => boolean): number {
    if (this.count === 0) return 0;
    this.target.setPrefixOnly(from, 0);
    this.collection.seek(this.target);
    let continues = true;
    let last = 0;
    for (let more = !this.isAtEnd && this.skipHidden(); more; more = this.next()) {
      if (!continues && this.hash !== last) return this.hash;
      last = this.hash;
      if (!visit()) continues = false;
    }
    return 0;
  }
}
