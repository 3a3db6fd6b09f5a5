// Holds one pool of reusable collection objects for each data type other than strings.
import type { KeyspaceStore } from "../store.ts";
import { HashCollection } from "./hash-collection.ts";
import { JsonCollection } from "./json-collection.ts";
import { ListCollection } from "./list-collection.ts";
import { ValuePool } from "./value-pool.ts";
import { SetCollection } from "./set-collection.ts";
import { SortedSetCollection } from "./sorted-set-collection.ts";
import { StreamCollection } from "./stream-collection.ts";
import type { TreeNodes } from "./tree-nodes.ts";

/** The base class of `ShardKeyspace` that provides its collection pools. */
export class ValuePools {
  readonly hashes: ValuePool<HashCollection>;
  readonly lists: ValuePool<ListCollection>;
  readonly sets: ValuePool<SetCollection>;
  readonly sortedSets: ValuePool<SortedSetCollection>;
  readonly streams: ValuePool<StreamCollection>;
  readonly documents: ValuePool<JsonCollection>;
  readonly #nodes: TreeNodes;

  constructor(store: KeyspaceStore) {
    this.#nodes = store.nodes;
    this.hashes = new ValuePool(store.nodes, () => new HashCollection(store));
    this.lists = new ValuePool(store.nodes, () => new ListCollection(store));
    this.sets = new ValuePool(store.nodes, () => new SetCollection(store));
    this.sortedSets = new ValuePool(store.nodes, () => new SortedSetCollection(store));
    this.streams = new ValuePool(store.nodes, () => new StreamCollection(store));
    this.documents = new ValuePool(store.nodes, () => new JsonCollection(store));
  }

  reportCopy(bytes: number, isReference = false): void {
    this.#nodes.observer?.onCopy(bytes, isReference);
  }
}
