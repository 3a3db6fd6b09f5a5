// Streams in memory: the ordered map itself, with the facts in the key's record.
import { RecordType } from "../../keyspace.ts";
import type { StreamValue } from "../../stream-value.ts";
import type { Store } from "../store.ts";
import type { CollectionKind } from "./collection.ts";
import { Target } from "./target.ts";
import { TypedCollection } from "./typed-collection.ts";

/** Streams. */
export const STREAM_KIND: CollectionKind = {
  type: RecordType.stream,
  format: { hasKeys: true, hasValues: true },
  isAsPut: false,
  staysEmpty: true,
};

/** A {@link StreamValue} in memory. */
export class StreamCollection extends TypedCollection implements StreamValue {
  readonly #target = new Target(0);
  /** The place is one of this value's. */
  #isPlaced = false;

  constructor(store: Store) {
    super(store, STREAM_KIND);
  }

  get entryKeyOffset(): number {
    return this.entries.keyAt;
  }

  get entryKeyLength(): number {
    return this.entries.keyLength;
  }

  get valueOffset(): number {
    return this.entries.valueAt;
  }

  get valueLength(): number {
    return this.entries.valueLength;
  }

  get exists(): boolean {
    return this.collection.ref !== 0;
  }

  get factView(): DataView {
    return this.collection.recordView;
  }

  get factOffset(): number {
    return this.collection.extraAt(false);
  }

  protected override forget(): void {
    this.#isPlaced = false;
  }

  make(): void {
    this.collection.make();
  }

  seekKey(bytes: Uint8Array, view: DataView, length: number): boolean {
    this.#target.set(0, 0, bytes, view, 0, length);
    const { collection } = this;
    if (collection.count === 0) return false;
    if (this.#seekNear()) return true;
    // A place at the end of a leaf is the first entry of the next.
    if (collection.isTree) collection.tree.settle();
    return false;
  }

  insert(valueLength: number): void {
    this.collection.insertEntry(this.#target, 0, valueLength);
    this.#isPlaced = true;
  }

  put(bytes: Uint8Array, view: DataView, length: number, valueLength: number): boolean {
    const isNew = !this.seekKey(bytes, view, length);
    if (isNew) this.insert(valueLength);
    else this.collection.resizeValue(0, valueLength);
    return isNew;
  }

  append(bytes: Uint8Array, view: DataView, length: number, valueLength: number): void {
    this.#target.set(0, 0, bytes, view, 0, length);
    this.collection.seekEnd();
    this.insert(valueLength);
  }

  touch(): void {
    this.#isPlaced = false;
    this.collection.extraAt(true);
  }

  /** Seeks the target, first at the place and behind it: keys often come in their order. */
  #seekNear(): boolean {
    const { entries } = this;
    if (this.#isPlaced && !entries.isAtEnd) {
      const order = entries.compare(this.#target);
      if (order === 0) return true;
      if (order < 0 && entries.next < entries.to) {
        entries.read(entries.next);
        const nextOrder = entries.compare(this.#target);
        if (nextOrder >= 0) return nextOrder === 0;
      }
    }
    this.#isPlaced = true;
    return this.collection.seek(this.#target);
  }
}
