// Iterates over the leaves of a tree without reading them, so that it loads no page from disk.
import type { Ref } from "../keyspace.ts";
import type { Arena } from "../records/arena.ts";
import { CHILD_COUNT, CHILD_REF, CHILD_SHIFT, CHILD_WORDS, TreeNodes } from "./tree-nodes.ts";
import { heightOf, type RootIndex, rootOf } from "./tree-roots.ts";

export class LeafCursor {
  /** The current leaf or handle, and the number of entries before it. */
  leaf = 0;
  index = 0;
  root = 0;
  #height = 0;
  readonly #arena: Arena;
  readonly #nodes: TreeNodes;
  readonly #path = new Uint32Array(TreeNodes.heightMax);
  /** For each node of the path, the word offset of the slot of the child that follows. */
  readonly #slots = new Uint32Array(TreeNodes.heightMax);

  constructor({ arena, nodes }: { readonly arena: Arena; readonly nodes: TreeNodes }) {
    this.#arena = arena;
    this.#nodes = nodes;
  }

  /** Moves to the leaf with the entry at an index. Returns false if there is no such entry. */
  open(root: number, height: number, index: number): boolean {
    this.root = root;
    this.#height = height;
    if (root === 0) return false;
    let [node, rest] = [root, index];
    for (let depth = 0; depth < height; depth++) {
      const words = this.#arena.words[node >>> 16]!;
      const last = this.#lastSlotOf(node);
      let at = this.#firstSlotOf(node);
      for (; at < last && rest >= words[at + CHILD_COUNT]!; at += CHILD_WORDS) {
        rest -= words[at + CHILD_COUNT]!;
      }
      node = this.#follow(depth, node, at);
    }
    this.leaf = node;
    this.index = index - rest;
    return rest < this.#nodes.count(node);
  }

  /** Like {@link open}, for a tree of a record. */
  openOf(ref: Ref, tree: RootIndex, index = 0): boolean {
    return this.open(rootOf(this.#arena, ref, tree), heightOf(this.#arena, ref, tree), index);
  }

  /** Moves to the next (1) or previous (-1) leaf. If there is none, returns false and stays. */
  step(step: 1 | -1 = 1): boolean {
    for (let depth = this.#height - 1; depth >= 0; depth--) {
      let node = this.#path[depth]!;
      const at = this.#slots[depth]!;
      if (at === (step === 1 ? this.#lastSlotOf(node) : this.#firstSlotOf(node))) continue;
      if (step === 1) this.index += this.#count;
      node = this.#follow(depth, node, at + step * CHILD_WORDS);
      for (let below = depth + 1; below < this.#height; below++) {
        const slot = step === 1 ? this.#firstSlotOf(node) : this.#lastSlotOf(node);
        node = this.#follow(below, node, slot);
      }
      this.leaf = node;
      if (step === -1) this.index -= this.#count;
      return true;
    }
    return false;
  }

  /**
   * Replaces the current leaf with a handle, and returns the handle. If the leaf is the root, the
   * caller must store the new `root`.
   */
  makePage(): number {
    const depth = this.#height - 1;
    this.leaf = this.#nodes.makePage(this.leaf);
    if (depth < 0) this.root = this.leaf;
    else this.#arena.words[this.#path[depth]! >>> 16]![this.#slots[depth]! + CHILD_REF] = this.leaf;
    return this.leaf;
  }

  /**
   * The entry count of the current leaf. It is taken from the parent, which is in the CPU cache.
   */
  get #count(): number {
    const depth = this.#height - 1;
    return this.#arena.words[this.#path[depth]! >>> 16]![this.#slots[depth]! + CHILD_COUNT]!;
  }

  #follow(depth: number, node: number, at: number): number {
    this.#path[depth] = node;
    this.#slots[depth] = at;
    return this.#arena.words[node >>> 16]![at + CHILD_REF]! >>> 0;
  }

  #firstSlotOf(node: number): number {
    return this.#nodes.bodyAt(node) >>> 2;
  }

  #lastSlotOf(node: number): number {
    const children = this.#nodes.usedBytes(node) >>> CHILD_SHIFT;
    return this.#firstSlotOf(node) + (children - 1) * CHILD_WORDS;
  }
}
