// Hashes in memory: fields are the entries' keys. The value of a field that expires begins with its
// expiry, and its entry has the flag.
import { copyBytes } from "../../../base/bytes.ts";
import { KEEP_EXPIRY, NO_EXPIRY, RecordType } from "../../keyspace.ts";
import { LISTED_BYTES_MAX, LISTED_FIELDS_MAX } from "../../values.ts";
import { relinkFields } from "../expiry/expiry-links.ts";
import { FLAG_TIMED_FIELDS } from "../records/record.ts";
import type { Store } from "../store.ts";
import { HashedCollection, NAME_HASH_BYTES } from "./hashed-collection.ts";
import type { CollectionKind, SecondTree } from "./collection.ts";
import { FIELD_EXPIRY_BYTES, HASH_FORMAT, isSoundField, type TimedFields } from "./timed-fields.ts";

/** Hashes. */
export const HASH_KIND: CollectionKind = {
  type: RecordType.hash,
  format: HASH_FORMAT,
  isAsPut: true,
  staysEmpty: false,
};

/**
 * Fields with values, and perhaps expiries of their own. A field that is expired is not found, and
 * a hash without others does not exist. Until it is removed, an expired field counts and is met on
 * the way, unless {@link HashCollection.hideExpired} was called.
 */
export class HashCollection extends HashedCollection implements SecondTree {
  /** Those of a hash in a tree: opened before each use, since all hashes share it. */
  readonly #timed: TimedFields;
  /** The record does not know yet where their tree is. */
  #isTimedChanged = false;
  /** Expired fields that are not to be seen, and where the others are, once somebody asks. */
  #hidden = 0;
  /** When they were hidden, or 0: what expires while the value is being read stays. */
  #hiddenMs = 0;
  #places: Uint32Array | null = null;

  constructor(store: Store) {
    super(store, HASH_KIND);
    this.#timed = store.timedFields;
    this.collection.second = this;
  }

  override get count(): number {
    return this.collection.count - this.#hidden;
  }

  get fieldOffset(): number {
    return this.entries.keyAt + NAME_HASH_BYTES;
  }

  get fieldLength(): number {
    return this.entries.keyLength - NAME_HASH_BYTES;
  }

  get valueOffset(): number {
    return this.entries.valueAt + this.entries.flag * FIELD_EXPIRY_BYTES;
  }

  get valueLength(): number {
    return this.entries.valueLength - this.entries.flag * FIELD_EXPIRY_BYTES;
  }

  /** Expiry of the current field, Unix ms or `NO_EXPIRY`. */
  get expireAt(): number {
    const { entries } = this;
    return entries.flag === 0 ? NO_EXPIRY : entries.view.getFloat64(entries.valueAt);
  }

  /** Whether the current field is expired: to be passed over. */
  get isExpired(): boolean {
    return this.entries.flag === 1 && this.expireAt <= this.store.nowMs;
  }

  protected override forget(): void {
    this.#hidden = 0;
    this.#hiddenMs = 0;
  }

  override find(bytes: Uint8Array, view: DataView, offset: number, length: number): boolean {
    if (!this.findPlace(bytes, view, offset, length)) return false;
    return !(this.#hiddenMs === 0 ? this.isExpired : this.#isHidden);
  }

  /** The place of a field that is not there is the end, but where fields are in order. */
  protected override findPlace(
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
  ): boolean {
    const { collection, store, target } = this;
    target.set(store.hashOf(view, offset, length), 0, bytes, view, offset, length);
    return collection.count > 0 && this.#seekTarget();
  }

  #seekTarget(): boolean {
    const { collection, entries, store, target } = this;
    const { isTree, tree } = collection;
    if (isTree) return tree.isAsPut ? tree.find(target) : tree.seek(target);
    return entries.find(target) || (!store.fieldsAsPut && entries.search(target));
  }

  override scan(from: number, visit: () => boolean): number {
    const { isTree, tree } = this.collection;
    return isTree && !tree.isAsPut ? super.scan(from, visit) : this.#scanAsPut(from, visit);
  }

  /** Visits fields in the order of their hashes, though they do not stand in it. */
  #scanAsPut(from: number, visit: () => boolean): number {
    const { collection } = this;
    const fields: { readonly hash: number; readonly index: number }[] = [];
    let count = 0;
    for (let more = collection.first(); more; more = collection.next()) {
      fields.push({ hash: this.hash, index: count++ });
    }
    let goesOn = true;
    let last = 0;
    for (const { hash, index } of fields.sort((left, right) => left.hash - right.hash)) {
      if (hash < from) continue;
      if (!goesOn && hash !== last) return hash;
      last = hash;
      collection.seekIndex(index);
      if (!visit()) goesOn = false;
    }
    return 0;
  }

  /**
   * Sets a field and goes to it; true when it is new. `expireAtMs` is Unix ms, `NO_EXPIRY` or
   * `KEEP_EXPIRY`.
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
    let isThere = this.findPlace(bytes, view, offset, length);
    if (isThere && this.isExpired && collection.count > 1) {
      // Fields that are gone come back behind the others, whether or not they were removed yet.
      this.#removeExpiredField();
      isThere = this.findPlace(bytes, view, offset, length);
    }
    const oldExpiry = isThere ? this.expireAt : NO_EXPIRY;
    const isNew = !isThere || this.isExpired;
    const expireAt = expireAtMs !== KEEP_EXPIRY ? expireAtMs : isNew ? NO_EXPIRY : oldExpiry;
    if (expireAt !== NO_EXPIRY && !this.#hasTimedFields()) {
      this.#beginTimes();
      this.findPlace(bytes, view, offset, length);
    }
    const flag = expireAt === NO_EXPIRY ? 0 : 1;
    const expiryBytes = flag * FIELD_EXPIRY_BYTES;
    if (isThere) collection.resizeValue(flag, expiryBytes + valueLength);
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
    if (expireAt !== oldExpiry) this.#changeTime(oldExpiry, expireAt);
    if (collection.isTree && collection.tree.isAsPut && !this.#mayStayAsPut(wasTree)) {
      collection.sort();
      this.#seekTarget();
    }
    return isNew;
  }

  /** Whether the hash is small enough for fields in the order in which they came. */
  #mayStayAsPut(wasTree: boolean): boolean {
    if (!this.store.fieldsAsPut || this.collection.count > LISTED_FIELDS_MAX) return false;
    if (wasTree) return this.#isShort;
    let areShort = true;
    const { collection } = this;
    for (let more = collection.first(); more && areShort; more = collection.next()) {
      areShort = this.#isShort;
    }
    if (areShort) this.#seekTarget();
    return areShort;
  }

  get #isShort(): boolean {
    return Math.max(this.fieldLength, this.valueLength) <= LISTED_BYTES_MAX;
  }

  override remove(): void {
    if (this.entries.flag === 1 && this.collection.isTree) {
      this.#timed.openOf(this.collection.ref);
      this.#timed.take(this.entries, this.expireAt);
      this.#isTimedChanged = true;
    }
    super.remove();
  }

  /** Removes up to `limit` expired fields; returns how many. Some others are left. */
  removeExpired(limit: number): number {
    let removed = 0;
    for (; removed < limit && this.#seekExpired(); removed++) this.#removeExpiredField();
    return removed;
  }

  #removeExpiredField(): void {
    this.store.tellField(this.collection.ref, this.bytes, this.fieldOffset, this.fieldLength);
    this.remove();
  }

  /**
   * For reading all: `count`, `first`, `next` and `seekIndex` know nothing of expired fields from
   * here on, until the value is opened again, and `find` goes by the time of this call. To change
   * it, open it again.
   */
  hideExpired(): void {
    if (!this.#hasTimedFields()) return;
    this.#hiddenMs = this.store.nowMs;
    this.#hidden = this.#timed.countExpired(this.collection.ref, this.#hiddenMs);
    this.#places = null;
  }

  override first(): boolean {
    return this.#hidden === 0 ? super.first() : this.seekIndex(0);
  }

  override last(): boolean {
    return this.#hidden === 0 ? super.last() : this.seekIndex(this.count - 1);
  }

  override seekIndex(index: number): boolean {
    if (this.#hidden === 0) return super.seekIndex(index);
    if (index < 0 || index >= this.count) {
      this.collection.seekEnd();
      return false;
    }
    if (index === 0) {
      this.#seekPlace(0);
      return !this.#isHidden || this.next();
    }
    this.#places ??= this.#findPlaces();
    this.#seekPlace(this.#places[index]!);
    return true;
  }

  override next(): boolean {
    let more = super.next();
    while (more && this.#hidden > 0 && this.#isHidden) more = super.next();
    return more;
  }

  /** The tree of times is opened when it is needed. */
  openSecond(): void {}

  plantSecond(): void {
    if (!this.#hasTimedFields()) return;
    const { ref, tree } = this.collection;
    this.#timed.openOf(ref);
    tree.first();
    do this.#addTimed();
    while (tree.next());
  }

  storeSecond(): void {
    if (!this.#isTimedChanged) return;
    this.#timed.saveIn(this.collection.ref);
    this.#isTimedChanged = false;
  }

  override beginLoad(isAsPut: boolean): void {
    super.beginLoad(isAsPut);
    this.#timed.open(0, 0, 0, 0);
  }

  override loadEntry(bytes: Uint8Array, from: number, size: number): void {
    super.loadEntry(bytes, from, size);
    if (isSoundField(this.entries)) this.#addTimed();
    // Left out, so that there are fewer than the record says.
    else this.collection.tree.remove();
  }

  /** Adds the current entry to the second tree, if it has an expiry. */
  #addTimed(): void {
    if (this.entries.flag === 0) return;
    this.#timed.add(this.entries, this.expireAt);
    this.#isTimedChanged = true;
  }

  get #isHidden(): boolean {
    return this.entries.flag === 1 && this.expireAt <= this.#hiddenMs;
  }

  #hasTimedFields(): boolean {
    const { ref } = this.collection;
    return ref !== 0 && this.store.arena.hasTimedFields(ref);
  }

  /** Gives the key a record that stands in the expiry index for its fields. */
  #beginTimes(): void {
    if (this.collection.ref === 0) this.collection.make();
    this.collection.addFlag(FLAG_TIMED_FIELDS);
  }

  /** The current field, just put, has another expiry than before. */
  #changeTime(from: number, to: number): void {
    const { isTree, ref } = this.collection;
    if (isTree) {
      const timed = this.#timed;
      timed.openOf(ref);
      if (from !== NO_EXPIRY) timed.take(this.entries, from);
      if (to !== NO_EXPIRY) timed.add(this.entries, to);
      timed.saveIn(ref);
    }
    if (to !== NO_EXPIRY) relinkFields(this.store, ref);
  }

  /** Goes to the field that expired first, or in a small hash to any expired one. */
  #seekExpired(): boolean {
    const { collection } = this;
    if (!collection.isTree) {
      for (let more = super.first(); more; more = super.next()) if (this.isExpired) return true;
      return false;
    }
    const timed = this.#timed;
    timed.openOf(collection.ref);
    if (timed.count === 0) return false;
    timed.first();
    if (timed.expireAt > this.store.nowMs) return false;
    timed.aimAtField(this.target);
    return this.#seekTarget();
  }

  /** Numbers of the fields that are to be seen. O(n), and only while others are expired. */
  #findPlaces(): Uint32Array {
    const places = new Uint32Array(this.count);
    let found = 0;
    let place = 0;
    this.#seekPlace(0);
    for (let more = true; more; more = super.next(), place++) {
      if (!this.#isHidden) places[found++] = place;
    }
    return places;
  }

  /** Goes to a field by its number among all, expired ones included. */
  #seekPlace(place: number): void {
    const { isTree, tree } = this.collection;
    if (isTree) tree.seekIndex(place);
    else this.entries.readNth(place);
  }
}
