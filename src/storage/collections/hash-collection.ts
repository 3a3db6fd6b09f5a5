// The hash data type. Each field is an entry whose key is the field's name, preceded by the hash of
// that name. If a field has an expiration time, its entry has the flag, and its value starts with
// that time.
import { copyBytes, viewOf } from "../../base/bytes.ts";
import {
  KEEP_EXPIRY,
  NO_EXPIRY,
  RecordType,
  SMALL_HASH_BYTES_MAX,
  SMALL_HASH_FIELDS_MAX,
} from "../keyspace.ts";
import type { RecordStore } from "../record-store.ts";
import type { CollectionKind } from "./collection.ts";
import { EXPIRY_BYTES } from "./entry-cursor.ts";
import { byHash } from "./name-order.ts";
import { HashedCollection, NAME_HASH_BYTES } from "./hashed-collection.ts";
import type { SearchKey } from "./search-key.ts";
import { HASH_FORMAT } from "./element-expiries.ts";

const SCRATCH_BYTES = 1024;
/** Holds a value while its field is rewritten. It is used only within one call. */
const scratch: Uint8Array = new Uint8Array(SCRATCH_BYTES);
const scratchView: DataView = viewOf(scratch);

export const HASH_KIND: CollectionKind = {
  type: RecordType.hash,
  format: HASH_FORMAT,
  isInsertionOrdered: true,
  allowsEmpty: false,
};

/** An open hash. Iteration and counts include expired fields unless `hideExpired` is called. */
export class HashCollection extends HashedCollection {
  constructor(store: RecordStore) {
    super(store, HASH_KIND);
  }

  get fieldOffset(): number {
    return this.entries.keyAt + NAME_HASH_BYTES;
  }

  get fieldLength(): number {
    return this.entries.keyLength - NAME_HASH_BYTES;
  }

  get valueOffset(): number {
    return this.entries.valueAt + this.entries.flag * EXPIRY_BYTES;
  }

  get valueLength(): number {
    return this.entries.valueLength - this.entries.flag * EXPIRY_BYTES;
  }

  override find(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    return this.locate(bytes, view, offset, length) && !this.isExpired;
  }

  /** If the field is missing, the cursor is at the end, or at its position if fields are sorted. */
  protected override locate(
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
  ): boolean {
    const { collection, store, target } = this;
    target.set(store.hashOf(view, offset, length), 0, bytes, view, offset, length);
    return collection.count > 0 && this.seekKey(target);
  }

  protected override seekKey(target: SearchKey): boolean {
    const { collection, entries, store } = this;
    const { isTree, tree } = collection;
    if (isTree) return tree.isInsertionOrdered ? tree.find(target) : tree.seek(target);
    return entries.find(target) || (!store.keepsFieldOrder && entries.search(target));
  }

  override scan(from: number, visit: () => boolean): number {
    const { isTree, tree } = this.collection;
    return isTree && !tree.isInsertionOrdered
      ? super.scan(from, visit)
      : this.#scanUnsorted(from, visit);
  }

  /** Visits fields in hash order, although they are stored in insertion order. */
  #scanUnsorted(from: number, visit: () => boolean): number {
    const { collection } = this;
    const fields: { readonly hash: number; readonly index: number }[] = [];
    let count = 0;
    for (let more = collection.first(); more; more = collection.next()) {
      fields.push({ hash: this.hash, index: count++ });
    }
    let continues = true;
    let last = 0;
    for (const { hash, index } of fields.sort((left, right) => left.hash - right.hash)) {
      if (hash < from) continue;
      if (!continues && hash !== last) return hash;
      last = hash;
      collection.seekIndex(index);
      if (!visit()) continues = false;
    }
    return 0;
  }

  /**
   * Sets a field and moves to it. Returns true if the field is new. `expireAtMs` is Unix ms,
   * `NO_EXPIRY` or `KEEP_EXPIRY`.
   */
  put(
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
    valueBytes: Uint8Array,
    valueView: DataView,
    valueOffset: number,
    valueLength: number,
    expireAtMs: number,
  ): boolean {
    const { collection, entries } = this;
    const wasTree = collection.isTree;
    let exists = this.locate(bytes, view, offset, length);
    if (exists && this.isExpired && collection.count > 1) {
      // An expired field must be appended again, so that the order is the same as if it had been
      // removed earlier.
      this.removeExpiredEntry();
      exists = this.locate(bytes, view, offset, length);
    }
    const oldExpiry = exists ? this.expireAt : NO_EXPIRY;
    const isNew = !exists || this.isExpired;
    const expireAt = expireAtMs !== KEEP_EXPIRY ? expireAtMs : isNew ? NO_EXPIRY : oldExpiry;
    if (expireAt !== NO_EXPIRY && !this.isExpiryEnabled) {
      collection.enableExpiry();
      this.locate(bytes, view, offset, length);
    }
    const flag = expireAt === NO_EXPIRY ? 0 : 1;
    const expiryBytes = flag * EXPIRY_BYTES;
    if (exists) collection.resizeValue(flag, expiryBytes + valueLength);
    else collection.insertEntry(this.target, flag, expiryBytes + valueLength);
    if (flag === 1) entries.view.setFloat64(entries.valueAt, expireAt);
    copyBytes(
      valueBytes,
      valueView,
      valueOffset,
      entries.bytes,
      entries.view,
      entries.valueAt + expiryBytes,
      valueLength,
    );
    if (expireAt !== oldExpiry) this.reindexExpiry(oldExpiry, expireAt);
    if (
      collection.isTree &&
      collection.tree.isInsertionOrdered &&
      !this.#canKeepInsertionOrder(wasTree)
    ) {
      collection.sort();
      this.seekKey(this.target);
    }
    return isNew;
  }

  /** Creates the missing key with the fields that `sortNames` has sorted. A value follows each. */
  build(): void {
    const [{ collection, entries }, { names, from, count }] = [this, byHash];
    let isSmall = this.store.keepsFieldOrder && count <= SMALL_HASH_FIELDS_MAX;
    for (let index = from; isSmall && index < names.count; index++)
      isSmall = names.length(index) <= SMALL_HASH_BYTES_MAX;
    const copyValue = (_place: number, index: number): void => {
      const { bytes, view, valueAt: at, valueLength } = entries;
      copyBytes(names.bytes, names.view, names.offset(index + 1), bytes, view, at, valueLength);
    };
    // Packed fields keep their order even if they are long.
    byHash.isIgnored = this.store.keepsFieldOrder;
    const source = byHash.entriesOf(entries, this.target, (at) => names.length(at + 1), copyValue);
    collection.build(
      source,
      () => (byHash.isIgnored = collection.tree.isInsertionOrdered = isSmall),
    );
    byHash.release();
  }

  /** Returns whether the hash is still small enough to keep its fields in insertion order. */
  #canKeepInsertionOrder(wasTree: boolean): boolean {
    if (!this.store.keepsFieldOrder || this.collection.count > SMALL_HASH_FIELDS_MAX) return false;
    if (wasTree) return this.#isShort;
    let areShort = true;
    const { collection } = this;
    for (let more = collection.first(); more && areShort; more = collection.next()) {
      areShort = this.#isShort;
    }
    if (areShort) this.seekKey(this.target);
    return areShort;
  }

  get #isShort(): boolean {
    return Math.max(this.fieldLength, this.valueLength) <= SMALL_HASH_BYTES_MAX;
  }

  override setExpiry(expireAtMs: number): void {
    const { valueLength } = this;
    const fits = valueLength <= SCRATCH_BYTES;
    const value = fits ? scratch : new Uint8Array(valueLength);
    const valueView = fits ? scratchView : viewOf(value);
    copyBytes(this.bytes, this.view, this.valueOffset, value, valueView, 0, valueLength);
    const { bytes, view, offset, length } = this.target;
    this.put(bytes, view, offset, length, value, valueView, 0, valueLength, expireAtMs);
  }
}
