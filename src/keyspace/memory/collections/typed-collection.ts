// What the values of all types have in common: each hands its calls on to a Collection. They do not
// inherit from it, since V8 compiles code well for one class of objects, not for five.
import type { Ref } from "../../keyspace.ts";
import type { CollectionValue } from "../../values.ts";
import type { Store } from "../store.ts";
import { Collection, type CollectionKind } from "./collection.ts";
import type { Entries } from "./entries.ts";

/** A {@link CollectionValue} in memory. */
export class TypedCollection implements CollectionValue {
  readonly kind: CollectionKind;
  protected readonly collection: Collection;
  /** The collection's: the current entry. */
  protected readonly entries: Entries;
  protected readonly store: Store;

  constructor(store: Store, kind: CollectionKind) {
    this.kind = kind;
    this.store = store;
    this.collection = new Collection(store, kind);
    this.entries = this.collection.entries;
  }

  get count(): number {
    return this.collection.count;
  }

  get bytes(): Uint8Array {
    return this.entries.bytes;
  }

  get view(): DataView {
    return this.entries.view;
  }

  get isAtEnd(): boolean {
    return this.collection.isAtEnd;
  }

  get index(): number {
    return this.collection.index;
  }

  open(
    database: number,
    keyBytes: Uint8Array,
    keyView: DataView,
    keyOffset: number,
    keyLength: number,
    ref: Ref,
  ): void {
    this.forget();
    this.collection.open(database, keyBytes, keyView, keyOffset, keyLength, ref);
  }

  /** Another value is about to be open: nothing that is known of this one holds any more. */
  protected forget(): void {}

  first(): boolean {
    return this.collection.first();
  }

  last(): boolean {
    return this.collection.last();
  }

  next(): boolean {
    return this.collection.next();
  }

  previous(): boolean {
    return this.collection.previous();
  }

  seekIndex(index: number): boolean {
    return this.collection.seekIndex(index);
  }

  remove(): void {
    this.collection.remove();
  }

  removeKey(): void {
    this.forget();
    this.collection.removeKey();
  }

  /**
   * Begins a tree that is filled entry by entry, for a record that comes with a snapshot.
   *
   * @param isAsPut Whether they stand as they were put, though they have keys.
   */
  beginLoad(isAsPut: boolean): void {
    this.collection.tree.begin();
    this.collection.tree.isAsPut = isAsPut;
  }

  /** Adds entries as long as they are short and have no flag; returns where it stopped. */
  loadMany(bytes: Uint8Array, from: number): number {
    return this.collection.tree.appendMany(bytes, from);
  }

  /** Adds the next entry, encoded, whose bytes are not the keyspace's. */
  loadEntry(bytes: Uint8Array, from: number, size: number): void {
    this.collection.tree.append(bytes, from, size);
  }

  /** Ends it: see `Collection.endLoad`. */
  endLoad(ref: Ref): number {
    return this.collection.endLoad(ref);
  }

  /** Whether the tree that was loaded has its entries where a search looks for them. */
  isInOrder(): boolean {
    const { tree } = this.collection;
    if (tree.isAsPut) return this.kind.isAsPut;
    return !this.kind.format.hasKeys || tree.ascends();
  }
}
