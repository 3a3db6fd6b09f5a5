// Searches, iterates and copies on write the B+ tree of a large collection. Leaves contain packed
// entries. For each child, an inner node stores a separator (the first 8 key bytes) and an entry
// count, so ranks take O(log n).
import { compareBytes } from "../../base/bytes.ts";
import type { TablePosition } from "../tables/database.ts";
import type { Arena } from "../records/arena.ts";
import { EntryCursor } from "./entry-cursor.ts";
import {
  CHILD_COUNT,
  CHILD_REF,
  CHILD_SHIFT,
  CHILD_WORD1,
  CHILD_WORDS,
  TreeNodes,
} from "./tree-nodes.ts";
import type { SearchKey } from "./search-key.ts";

/** This many children on each side of the interpolated position are searched first. */
const NEAR_CHILDREN = 4;
/** The leaves of a tree of this size are unlikely to be in the CPU's caches. */
const PREFETCH_TREE_BYTES_MIN = 256 * 1024;
/** The free space in the copy of a page, so that a short insertion needs no second copy. */
const SPARE_BYTES = 256;

/**
 * A tree with a cursor. The cursor is a path from the root to a leaf, and an entry in that leaf or
 * its end. One instance is reused for any number of trees.
 */
export class Tree {
  readonly arena: Arena;
  readonly nodes: TreeNodes;
  /** The cursor within the current leaf. */
  readonly entries: EntryCursor;
  root = 0;
  /** The number of inner nodes above each leaf. */
  height = 0;
  /** The total number of entries, and their size. */
  count = 0;
  bytes = 0;
  /** Whether the entries are in insertion order although they have keys. See `find`. */
  isInsertionOrdered = false;
  /** Whether the collection has or had pages. It is recorded with the root of the primary tree. */
  isPaged = false;
  /** Whether the cursor is used across commands, so that it needs its own copy of a page. */
  isDetached = false;
  /** The record that the root was read from. `positionOf` overrides it if it can become stale. */
  record = 0;
  positionOf: (() => TablePosition) | null = null;
  /** For each depth from the root, the node on the path and the index of the child that follows. */
  readonly path: Uint32Array = new Uint32Array(TreeNodes.heightMax);
  readonly branches: Int32Array = new Int32Array(TreeNodes.heightMax);
  /** A second cursor, for looking at a leaf that is not on the path. */
  protected readonly probe: EntryCursor;

  constructor(arena: Arena, nodes: TreeNodes, entries: EntryCursor) {
    this.arena = arena;
    this.nodes = nodes;
    this.entries = entries;
    this.probe = new EntryCursor(entries.format);
  }

  /** Selects a tree, without positioning the cursor. */
  open(root: number, height: number, count: number, bytes: number): void {
    this.root = root;
    this.height = height;
    this.count = count;
    this.bytes = bytes;
  }

  get leaf(): number {
    return this.path[this.height]!;
  }

  /** Returns the number of children of an inner node. */
  childCount(node: number): number {
    return this.nodes.usedBytes(node) >>> CHILD_SHIFT;
  }

  /** Returns the word offset of a child's slot in the memory that contains its parent. */
  childAt(node: number, position: number): number {
    return (this.nodes.bodyAt(node) >>> 2) + position * CHILD_WORDS;
  }

  childRef(node: number, position: number): number {
    return this.arena.words[node >>> 16]![this.childAt(node, position) + CHILD_REF]! >>> 0;
  }

  /** Counts the entries below an inner node. */
  entriesBelow(node: number): number {
    const words = this.arena.words[node >>> 16]!;
    const end = this.childAt(node, this.childCount(node));
    let sum = 0;
    for (let at = this.childAt(node, 0); at < end; at += CHILD_WORDS)
      sum += words[at + CHILD_COUNT]!;
    return sum;
  }

  /**
   * Moves to the position at which the target is or would be inserted, which may be the end of a
   * leaf. Returns whether the target exists.
   */
  seek(target: SearchKey): boolean {
    const word0 = target.leading(0);
    const word1 = target.leading(1);
    let node = this.root;
    for (let depth = 0; depth < this.height; depth++) {
      const branch = this.#branchFor(node, this.height - depth - 1, target, word0, word1);
      this.path[depth] = node;
      this.branches[depth] = branch;
      node = this.childRef(node, branch);
    }
    this.enterLeaf(node);
    if (this.bytes >= PREFETCH_TREE_BYTES_MIN) this.entries.prefetch();
    return this.entries.search(target);
  }

  /** Returns the leaf or handle that most likely has the target, without moving or loading. */
  likelyLeafOf(target: SearchKey): number {
    let node = this.root;
    for (let depth = 0; depth < this.height; depth++) {
      const end = this.#childrenBefore(node, target.leading(0), target.leading(1), true);
      node = this.childRef(node, Math.max(0, end - 1));
    }
    return node;
  }

  /**
   * Moves to the entry with the target's key in an unsorted tree. If there is none, moves to the
   * end and returns false. This takes O(n), and is meant for small trees.
   */
  find(target: SearchKey): boolean {
    this.firstLeaf();
    do if (this.entries.find(target)) return true;
    while (this.nextLeaf());
    return false;
  }

  /** Moves to the entry with an index from 0 to `count` - 1. */
  seekIndex(index: number): void {
    let node = this.root;
    let rest = index;
    for (let depth = 0; depth < this.height; depth++) {
      const words = this.arena.words[node >>> 16]!;
      const last = this.childCount(node) - 1;
      let branch = 0;
      for (
        let at = this.childAt(node, 0) + CHILD_COUNT;
        branch < last;
        branch++, at += CHILD_WORDS
      ) {
        const count = words[at]!;
        if (rest < count) break;
        rest -= count;
      }
      this.path[depth] = node;
      this.branches[depth] = branch;
      node = this.childRef(node, branch);
    }
    this.enterLeaf(node);
    this.entries.readNth(rest);
  }

  /** Moves to the first leaf, without reading an entry. */
  firstLeaf(): void {
    this.#descend(0, this.root, false);
  }

  /** Moves to the next leaf. If there is none, returns false and does not move. */
  nextLeaf(): boolean {
    return this.#stepLeaf(1);
  }

  /** Moves to the first entry. The tree must not be empty. */
  first(): void {
    this.firstLeaf();
    this.entries.read(this.entries.from);
  }

  /** Moves to the end of the last leaf, where entries are appended. */
  end(): void {
    this.#descend(0, this.root, true);
    this.entries.at = this.entries.to;
  }

  /** Moves to the last entry. The tree must not be empty. */
  last(): void {
    this.end();
    this.entries.readNth(this.nodes.count(this.leaf) - 1);
  }

  /**
   * If the cursor is at the end of a leaf, moves to the next entry. Returns false if there is none.
   */
  skipLeafEnd(): boolean {
    if (!this.entries.isAtEnd) return true;
    if (!this.nextLeaf()) return false;
    this.entries.read(this.entries.from);
    return true;
  }

  next(): boolean {
    this.entries.advance();
    return this.skipLeafEnd();
  }

  /** Moves to the previous entry. Returns false if there is none. */
  previous(): boolean {
    const { entries } = this;
    if (entries.at <= entries.from) {
      if (!this.#stepLeaf(-1)) return false;
      entries.at = entries.to;
    }
    entries.retreat();
    return true;
  }

  /** The number of entries before the cursor. */
  get index(): number {
    return this.entries.index + this.leafIndex;
  }

  /** The number of entries before the current leaf. */
  get leafIndex(): number {
    let index = 0;
    for (let depth = 0; depth < this.height; depth++) {
      const node = this.path[depth]!;
      const words = this.arena.words[node >>> 16]!;
      let position = this.childAt(node, 0) + CHILD_COUNT;
      for (let branch = this.branches[depth]!; branch > 0; branch--, position += CHILD_WORDS) {
        index += words[position]!;
      }
    }
    return index;
  }

  /**
   * Returns all encoded entries, sorted by key. This is for small trees that are being replaced.
   */
  sortedEntries(): Uint8Array[] {
    const { entries } = this;
    const found: { readonly key: Uint8Array; readonly whole: Uint8Array }[] = [];
    this.first();
    do {
      const { at, keyAt, valueAt, next } = entries;
      const whole = entries.bytes.slice(at, next);
      found.push({ key: whole.subarray(keyAt - at, valueAt - at), whole });
    } while (this.next());
    found.sort((left, right) => Buffer.compare(left.key, right.key));
    return found.map(({ whole }) => whole);
  }

  /** Returns whether the keys from an index on are strictly ascending. This moves the cursor. */
  isAscending(from: number): boolean {
    if (this.count - from < 2) return true;
    const { entries } = this;
    this.seekIndex(from);
    for (;;) {
      const { bytes, keyAt, keyLength } = entries;
      if (!this.next()) return true;
      const order = compareBytes(
        bytes,
        keyAt,
        keyLength,
        entries.bytes,
        entries.keyAt,
        entries.keyLength,
      );
      if (order >= 0) return false;
    }
  }

  /** Makes a leaf the end of the path, and points `entries` at it. */
  enterLeaf(leaf: number): void {
    this.path[this.height] = leaf;
    if (this.nodes.source?.enter(leaf, this) === true) return;
    const number = leaf >>> 16;
    const from = this.nodes.bodyAt(leaf);
    this.entries.setRun(
      this.arena.bytes[number]!,
      this.arena.views[number]!,
      from,
      from + this.nodes.usedBytes(leaf),
    );
  }

  /** Whether the path goes through the last child at every depth. */
  get isLastLeaf(): boolean {
    for (let depth = 0; depth < this.height; depth++) {
      if (this.branches[depth] !== this.childCount(this.path[depth]!) - 1) return false;
    }
    return true;
  }

  get isFirstLeaf(): boolean {
    for (let depth = 0; depth < this.height; depth++) {
      if (this.branches[depth] !== 0) return false;
    }
    return true;
  }

  /** Descends from a node at a depth to its first or last leaf. */
  #descend(fromLevel: number, from: number, isLast: boolean): void {
    let node = from;
    for (let depth = fromLevel; depth < this.height; depth++) {
      const branch = isLast ? this.childCount(node) - 1 : 0;
      this.path[depth] = node;
      this.branches[depth] = branch;
      node = this.childRef(node, branch);
    }
    this.enterLeaf(node);
  }

  /** Moves to the next (1) or previous (-1) leaf. If there is none, returns false and stays. */
  #stepLeaf(step: 1 | -1): boolean {
    for (let depth = this.height - 1; depth >= 0; depth--) {
      const node = this.path[depth]!;
      const branch = this.branches[depth]! + step;
      if (branch < 0 || branch >= this.childCount(node)) continue;
      this.branches[depth] = branch;
      this.#descend(depth + 1, this.childRef(node, branch), step === -1);
      this.nodes.observer?.onStep(this);
      return true;
    }
    return false;
  }

  /**
   * Returns the index of the last child whose first key is not greater than the target, or 0 if
   * there is none. If separators equal the target's first eight bytes, the children's full first
   * keys decide.
   */
  #branchFor(node: number, below: number, target: SearchKey, word0: number, word1: number): number {
    const words = this.arena.words[node >>> 16]!;
    const end = this.#childrenBefore(node, word0, word1, true);
    const last = this.childAt(node, end - 1);
    const isEqual = end > 0 && words[last] === word0 && words[last + CHILD_WORD1] === word1;
    if (!isEqual) return Math.max(0, end - 1);
    let low = this.#childrenBefore(node, word0, word1, false);
    let high = end;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#beginsAfter(this.childRef(node, middle), below, target)) high = middle;
      else low = middle + 1;
    }
    return Math.max(0, low - 1);
  }

  /**
   * Counts the children whose separators are less than these words, or equal if `orEqual` is set.
   */
  #childrenBefore(node: number, word0: number, word1: number, orEqual: boolean): number {
    const words = this.arena.words[node >>> 16]!;
    const base = this.childAt(node, 0);
    let low = 0;
    let high = this.childCount(node);
    const first = words[base]!;
    const last = words[base + (high - 1) * CHILD_WORDS]!;
    if (first < word0 && word0 < last) {
      // Hashes and most scores are evenly distributed, so interpolate. This needs fewer probes, and
      // they are close together in memory.
      const part = (word0 - first) / (last - first);
      const guess = Math.floor(part * (high - 1));
      const from = Math.max(0, guess - NEAR_CHILDREN);
      const to = Math.min(high, guess + NEAR_CHILDREN);
      if (isChildBefore(words, base + from * CHILD_WORDS, word0, word1, orEqual)) low = from + 1;
      else high = from;
      if (to < high) {
        if (isChildBefore(words, base + to * CHILD_WORDS, word0, word1, orEqual)) low = to + 1;
        else high = to;
      }
    }
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (isChildBefore(words, base + middle * CHILD_WORDS, word0, word1, orEqual))
        low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Returns whether the first key below a node is greater than the target. */
  #beginsAfter(node: number, below: number, target: SearchKey): boolean {
    let leaf = node;
    for (let depth = below; depth > 0; depth--) leaf = this.childRef(leaf, 0);
    const { probe } = this;
    this.probeFirst(leaf);
    if (probe.valueAt <= probe.to) return probe.compare(target) > 0;
    // A handle has only the start of this key, which decides unless the target starts like it.
    probe.keyLength = probe.to - probe.keyAt;
    if (probe.compare(target) >= 0) return true;
    if (!probe.isStartOf(target)) return false;
    this.nodes.source!.open(leaf, probe, this);
    probe.read(probe.from);
    return probe.compare(target) > 0;
  }

  /**
   * Points `probe` at the first entry of a leaf that is not empty. For a page, only the first bytes
   * are available, and nothing is read from disk.
   */
  protected probeFirst(leaf: number): void {
    const { nodes, probe } = this;
    if (nodes.isHandle(leaf)) {
      nodes.handles.readStart(leaf, probe);
      return;
    }
    const [number, at] = [leaf >>> 16, nodes.bodyAt(leaf)];
    const to = at + nodes.usedBytes(leaf);
    probe.setRun(this.arena.bytes[number]!, this.arena.views[number]!, at, to);
    probe.read(at);
  }

  /**
   * Makes the path writable, by copying the nodes that a snapshot, long read or rollback needs. A
   * page is replaced with an ordinary leaf.
   */
  makePathWritable(): void {
    const { entries, height, leaf, nodes } = this;
    const isPage = nodes.source !== null && nodes.isHandle(leaf);
    if (nodes.observer !== null && (isPage || !nodes.isWritable(leaf)))
      nodes.observer.beforeChange(this);
    if (nodes.frozenGeneration !== 0) this.unshare(isPage ? height - 1 : height);
    if (!isPage) return;
    const body = entries.bytes.subarray(entries.from, entries.to);
    this.replace(height, nodes.allocateLeaf(body, nodes.count(leaf), SPARE_BYTES));
    nodes.source!.onChanged(this);
  }

  /** Copies the nodes of the path, down to a depth, that a pin or a rollback needs as they are. */
  protected unshare(lastDepth: number): void {
    const { nodes, path } = this;
    for (let depth = 0; depth <= lastDepth; depth++) {
      const node = path[depth]!;
      if (!nodes.isWritable(node)) this.replace(depth, nodes.copy(node, nodes.capacityBytes(node)));
    }
  }

  /** Replaces the node at a depth, in the path and in its parent, which must be writable. */
  protected replace(depth: number, node: number): void {
    const old = this.path[depth]!;
    this.nodes.release(old);
    this.path[depth] = node;
    if (depth === 0) {
      this.root = node;
    } else {
      const parent = this.path[depth - 1]!;
      const at = this.childAt(parent, this.branches[depth - 1]!) + CHILD_REF;
      this.arena.words[parent >>> 16]![at] = node;
    }
    if (depth === this.height) this.#moveEntries(node);
  }

  /** Moves the cursor to the same offsets in the node that has replaced its leaf. */
  #moveEntries(node: number): void {
    const { entries } = this;
    const { from } = entries;
    const distance = entries.at - from;
    const shift = this.nodes.bodyAt(node) - from;
    const { keyAt, valueAt, next } = entries;
    this.enterLeaf(node);
    entries.at = entries.from + distance;
    entries.keyAt = keyAt + shift;
    entries.valueAt = valueAt + shift;
    entries.next = next + shift;
  }
}

/** Returns whether a child's separator is less than these words, or equal if `orEqual` is set. */
function isChildBefore(
  words: Int32Array,
  at: number,
  word0: number,
  word1: number,
  orEqual: boolean,
): boolean {
  const own0 = words[at]!;
  if (own0 !== word0) return own0 < word0;
  const own1 = words[at + CHILD_WORD1]!;
  return own1 < word1 || (orEqual && own1 === word1);
}
