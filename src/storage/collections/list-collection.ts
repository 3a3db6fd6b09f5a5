// The list data type. Each element is the value of an entry without a key.
import { copyBytes } from "../../base/bytes.ts";
import { RecordType } from "../keyspace.ts";
import type { RecordStore } from "../record-store.ts";
import type { CollectionKind } from "./collection.ts";
import type { EntryCursor } from "./entry-cursor.ts";
import type { NameList } from "./tree-nodes.ts";
import { TypedCollection } from "./typed-collection.ts";

export const LIST_KIND: CollectionKind = {
  type: RecordType.list,
  format: { hasKeys: false, hasValues: true },
  isInsertionOrdered: false,
  allowsEmpty: false,
  isSequential: true,
};

/** An open list, whose elements are addressed by index. */
export class ListCollection extends TypedCollection {
  constructor(store: RecordStore) {
    super(store, LIST_KIND);
  }

  get elementOffset(): number {
    return this.entries.valueAt;
  }

  get elementLength(): number {
    return this.entries.valueLength;
  }

  /** The cursor within the current leaf or packed value, for loops over many elements. */
  get entryCursor(): EntryCursor {
    return this.entries;
  }

  /** Moves past the last element. */
  seekEnd(): void {
    this.collection.seekEnd();
  }

  /** Inserts an element before the cursor, which may be at the end, and moves to it. */
  insert(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    this.collection.insertEntry(null, 0, length);
    this.#fill(bytes, view, offset, length);
  }

  /** Appends the elements from `from` on. The memory engine writes a new list leaf by leaf. */
  pushAll(elements: NameList, from: number): void {
    const [{ collection, entries }, { bytes, view }] = [this, elements];
    const count = elements.count - from;
    if (count > 0 && collection.ref === 0 && this.store.residency === null) {
      const sizeOf = (rank: number): number => entries.entryBytes(0, elements.length(from + rank));
      const write = (rank: number, at: number): void => {
        entries.write(at, null, 0, elements.length(from + rank));
        this.#fill(bytes, view, elements.offset(from + rank), entries.valueLength);
      };
      return collection.build({ count, sizeOf, write });
    }
    for (let index = from; index < elements.count; index++) {
      collection.seekEnd();
      this.insert(bytes, view, elements.offset(index), elements.length(index));
    }
  }

  /** Removes one or more existing elements from `index` on, without reading all of them. */
  removeRange(index: number, count: number): void {
    this.collection.removeRange(index, count);
  }

  /** Replaces the contents of the current element. */
  replace(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    this.collection.resizeValue(0, length);
    this.#fill(bytes, view, offset, length);
  }

  #fill(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    const { entries } = this;
    copyBytes(bytes, view, offset, entries.bytes, entries.view, entries.valueAt, length);
  }
}
