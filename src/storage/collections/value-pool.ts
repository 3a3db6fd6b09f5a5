// A pool of the reusable objects with which commands open collections of one type.
import { HeldNodes, type NodeHolder, type TreeNodes } from "./tree-nodes.ts";

/**
 * An object for reading a value as it was at the call of {@link ValuePool.pin}. The value must be
 * opened immediately, and must not be changed through this object. Only a tree is isolated from
 * later writes. A value with more than 1024 elements is always a tree.
 */
export interface PinnedValue<Value> {
  readonly value: Value;
  /** Releases the pinned state. This must be the last call. */
  release(): void;
}

interface Detachable {
  detach(): void;
}

/** Numbered objects for open collections, so that a command can have several open at once. */
export class ValuePool<Value> {
  readonly #values: Value[] = [];
  readonly #nodes: TreeNodes;
  readonly #make: () => Value & Detachable;

  constructor(nodes: TreeNodes, make: () => Value & Detachable) {
    this.#nodes = nodes;
    this.#make = make;
  }

  /**
   * Returns the object with an index, starting at 0. It is created on first use and then reused.
   */
  get(index: number): Value {
    while (this.#values.length <= index) this.#values.push(this.#make());
    return this.#values[index]!;
  }

  /**
   * Pins the current state, between log entries, to read one value over several event loop
   * iterations. Only tree nodes are pinned, because an open tree does not need its record.
   */
  pin(): PinnedValue<Value> {
    const nodes = this.#nodes;
    const holder: NodeHolder = { generation: nodes.generation, nodes: new HeldNodes() };
    nodes.hold(holder);
    const value = this.#make();
    value.detach();
    return { value, release: () => nodes.drop(holder) };
  }
}
