// Sets in memory: members are the entries' keys.
import { RecordType } from "../../keyspace.ts";
import type { Store } from "../store.ts";
import type { CollectionKind } from "./collection.ts";
import { HashedCollection, NAME_HASH_BYTES } from "./hashed-collection.ts";

/** Sets. */
export const SET_KIND: CollectionKind = {
  type: RecordType.set,
  format: { hasKeys: true, hasValues: false },
  isAsPut: false,
  staysEmpty: false,
};

/** Members. */
export class SetCollection extends HashedCollection {
  constructor(store: Store) {
    super(store, SET_KIND);
  }

  get memberOffset(): number {
    return this.entries.keyAt + NAME_HASH_BYTES;
  }

  get memberLength(): number {
    return this.entries.keyLength - NAME_HASH_BYTES;
  }

  /** Adds a member and goes to it; false when it is there already. */
  add(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    if (this.findPlace(bytes, view, offset, length)) return false;
    this.collection.insertEntry(this.target, 0, 0);
    return true;
  }
}
