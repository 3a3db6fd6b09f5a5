// Changes a collection's B+ tree at its cursor: inserts, resizes and removes entries, and splits
// and merges nodes.
import { CHILD_BYTES, CHILD_COUNT, CHILD_REF, CHILD_WORD1, CHILD_WORDS } from "./tree-nodes.ts";
import { Tree } from "./tree.ts";
import { EntryRun } from "./entry-run.ts";
import { leadingWord, ORDER_BIT, type SearchKey } from "./search-key.ts";

/** A node that is filled to less than this fraction is merged with a neighbor. */
const MERGE_FRACTION = 0.25;
/** Two nodes are merged only if they fill at most this fraction of the maximum size. */
const MERGED_FRACTION_MAX = 0.75;
/** A leaf moves to a smaller page when it uses less than this fraction of its page. */
const SHRINK_FRACTION = 0.5;

/**
 * A leaf whose entries exceed this size is split, unless it has only one entry. With the header,
 * this size fills a page exactly.
 */
export const LEAF_BYTES_MAX = 1072;
/** A leaf with more entries is split, because a leaf is searched linearly. */
const LEAF_ENTRIES_MAX = 128;
/** The corresponding limit in a tree whose leaves are large enough to be pages. */
const PAGE_ENTRIES_MAX = 512;
export const CHILDREN_MAX = 128;
export const INNER_BYTES_MAX: number = CHILDREN_MAX * CHILD_BYTES;
/** `build` fills this fraction of a leaf with keys, because full ones are slower to search. */
const BUILT_FRACTION = 0.7;

/** The entries of a new collection, which are identified by their ranks. */
export interface NewEntries {
  readonly count: number;
  sizeOf(rank: number): number;
  /** Writes an entry at an offset of the current run, and makes it the current entry. */
  write(rank: number, at: number): void;
}

/** A tree cursor that can also change the tree. */
export class TreeEditor extends Tree {
  /** The size of this tree's pages, as a multiple of `TreeNodes.largeLeafBytes`. */
  pageScale = 1;
  #run: EntryRun | null = null;

  get #leafBytesMax(): number {
    const { nodes } = this;
    return this.bytes < nodes.largeTreeBytes
      ? LEAF_BYTES_MAX
      : nodes.largeLeafBytes * this.pageScale;
  }

  get #leafEntriesMax(): number {
    return this.bytes < this.nodes.largeTreeBytes ? LEAF_ENTRIES_MAX : PAGE_ENTRIES_MAX;
  }

  /** Returns whether a leaf with this size and entry count must be split. */
  #isTooFull(bytes: number, entries: number): boolean {
    return entries > this.#leafEntriesMax || (bytes > this.#leafBytesMax && entries > 1);
  }

  /** Starts a new tree with one empty leaf. */
  begin(): void {
    this.open(this.nodes.allocate(LEAF_BYTES_MAX / 16), 0, 0, 0);
    this.enterLeaf(this.root);
  }

  /** Inserts an entry before the cursor and moves to it. The caller must fill in the value. */
  insert(target: SearchKey | null, flag: number, valueLength: number): void {
    const { entries, nodes } = this;
    const keyLength = target === null ? 0 : target.keyLength;
    const size = entries.entryBytes(keyLength, valueLength);
    const fitsInLeaf =
      nodes.frozenGeneration === 0 &&
      nodes.addEntry(this.leaf, size, this.#leafBytesMax, this.#leafEntriesMax);
    if (!fitsInLeaf) {
      this.#makeSpace(size);
      entries.write(entries.at, target, flag, valueLength);
      this.#added();
      return;
    }
    // Fast path: the leaf has space and need not be split.
    const { at, to } = entries;
    if (at < to) entries.bytes.copyWithin(at + size, at, to);
    entries.to = to + size;
    this.bytes += size;
    this.count++;
    entries.write(at, target, flag, valueLength);
    this.#countInParents(1);
    if (at === entries.from) this.#updateSeparators();
  }

  /** Appends an encoded entry to the tree. */
  append(bytes: Uint8Array, from: number, size: number): void {
    this.end();
    this.#makeSpace(size);
    const { entries } = this;
    entries.bytes.set(bytes.subarray(from, from + size), entries.at);
    entries.read(entries.at);
    this.#added();
  }

  /**
   * Appends consecutive encoded entries like `append`, but a leaf at a time. Returns the offset at
   * which it stopped, which is at an entry that has a flag, is larger than a leaf or is incomplete.
   */
  appendMany(bytes: Uint8Array, from: number): number {
    const { entries, nodes } = this;
    const run = (this.#run ??= new EntryRun(entries.format));
    let at = from;
    for (;;) {
      this.end();
      const bytesLeft = this.#leafBytesMax - nodes.usedBytes(this.leaf);
      const isFound =
        run.find(bytes, at, bytesLeft, this.#leafEntriesMax - nodes.count(this.leaf)) ||
        run.find(bytes, at, this.#leafBytesMax, this.#leafEntriesMax);
      if (!isFound) return at;
      this.#makeSpace(run.end - at, run.count);
      entries.bytes.set(bytes.subarray(at, run.end), entries.at);
      entries.read(entries.at);
      this.#added(run.count);
      at = run.end;
    }
  }

  /** Writes entries into an empty tree, a leaf at a time. */
  build(source: NewEntries): void {
    const { entries } = this;
    const fraction = entries.format.hasKeys ? BUILT_FRACTION : 1;
    for (let from = 0, to = 0; from < source.count; from = to) {
      const last = Math.min(source.count, from + Math.ceil(this.#leafEntriesMax * fraction));
      const bytesMax = Math.floor(this.#leafBytesMax * fraction);
      let size = source.sizeOf(to++);
      for (let sum = size; to < last && (sum += source.sizeOf(to)) <= bytesMax; to++) size = sum;
      this.end();
      if (from > 0) this.#addLeaf(1, size);
      this.#reserve(size);
      this.#setLeafBytes(size);
      for (let rank = from, at = entries.from; rank < to; rank++, at = entries.next)
        source.write(rank, at);
      entries.read(entries.from);
      this.#added(to - from);
    }
  }

  /** Sets the flag and the value length of the current entry. The caller must fill in the value. */
  resizeValue(flag: number, valueLength: number): void {
    const { entries } = this;
    const { keyLength } = entries;
    const oldSize = entries.next - entries.at;
    const size = entries.entryBytes(keyLength, valueLength);
    const keyFrom = entries.keyAt - entries.at;
    const keyTo = size - valueLength - keyLength;
    this.makePathWritable();
    // Move a key backward first, because the following entries may overwrite its old position.
    if (keyTo < keyFrom) this.#moveKey(keyFrom, keyTo, keyLength);
    if (size !== oldSize) {
      this.#reserve(size - oldSize);
      const start = entries.at;
      entries.bytes.copyWithin(start + size, start + oldSize, entries.to);
      this.#setLeafBytes(size - oldSize);
    }
    if (keyTo > keyFrom) this.#moveKey(keyFrom, keyTo, keyLength);
    entries.rewriteLengths(entries.at, keyLength, flag, valueLength);
    this.#splitIfFull();
  }

  /** Moves the key of the current entry. The offsets are relative to the start of the entry. */
  #moveKey(from: number, to: number, length: number): void {
    const { at, bytes } = this.entries;
    bytes.copyWithin(at + to, at + from, at + from + length);
  }

  /**
   * Makes space for entries at the cursor. If the cursor is at the start or the end of the tree and
   * that leaf is full, the space is in a new leaf.
   */
  #makeSpace(size: number, count = 1): void {
    const { entries, nodes } = this;
    const used = nodes.usedBytes(this.leaf);
    const isFull = used > 0 && this.#isTooFull(used + size, nodes.count(this.leaf) + count);
    // A tree that grows at one end fills its leaves completely, so allocate the full size. A
    // leaf that is full with one entry, such as a vector beside short fields, is no sign of that.
    const capacity =
      isFull && nodes.count(this.leaf) > 1 ? Math.max(size, this.#leafBytesMax) : size;
    if (isFull && entries.isAtEnd && this.isLastLeaf) this.#addLeaf(1, capacity);
    else if (isFull && entries.at === entries.from && this.isFirstLeaf) this.#addLeaf(0, capacity);
    else this.makePathWritable();
    this.#reserve(size);
    entries.bytes.copyWithin(entries.at + size, entries.at, entries.to);
    this.#setLeafBytes(size);
  }

  /** Adds an empty leaf before (side 0) or after (side 1) the current leaf. */
  #addLeaf(side: 0 | 1, capacityBytes: number): void {
    const depth = this.height - 1;
    this.unshare(depth);
    const branch = depth < 0 ? side : this.branches[depth]! + side;
    if (side === 0) {
      // The separator (the key prefix that the parent stores) of the first leaf may be that of a
      // removed key, and so be less than the new keys. Update it first.
      this.entries.read(this.entries.from);
      this.#updateSeparators();
    }
    this.#insertChild(depth, branch, this.nodes.allocate(capacityBytes), 0, 0, 0);
    if (side === 1) this.end();
    else this.first();
    this.entries.at = this.entries.from;
  }

  /** Ensures that the leaf has space for `more` additional bytes. */
  #reserve(more: number): void {
    const { leaf, nodes } = this;
    const needed = nodes.usedBytes(leaf) + more;
    if (needed > nodes.capacityBytes(leaf)) this.replace(this.height, nodes.copy(leaf, needed));
  }

  #setLeafBytes(more: number): void {
    const used = this.nodes.usedBytes(this.leaf) + more;
    this.nodes.setUsedBytes(this.leaf, used);
    this.entries.to = this.entries.from + used;
    this.bytes += more;
    if (this.bytes >= this.nodes.largeTreeBytes) this.nodes.hasLargeTree = true;
  }

  #added(count = 1): void {
    this.#addCount(count);
    this.count += count;
    // A new first entry may be less than the leaf's separator in its parent.
    if (this.entries.at === this.entries.from) this.#updateSeparators();
    this.#splitIfFull();
  }

  /** Adds `more` to the entry counts of all nodes on the path. */
  #addCount(more: number): void {
    const { nodes, leaf } = this;
    nodes.setCount(leaf, nodes.count(leaf) + more);
    this.#countInParents(more);
  }

  /** Adds `more` to the entry counts on the path, in the nodes above a depth. */
  #countInParents(more: number, below: number = this.height): void {
    const { path } = this;
    for (let depth = below - 1; depth >= 0; depth--) {
      const node = path[depth]!;
      const at = this.childAt(node, this.branches[depth]!) + CHILD_COUNT;
      this.arena.words[node >>> 16]![at]! += more;
    }
  }

  /** Updates the separators in the parents to the current entry, which is the first of its leaf. */
  #updateSeparators(): void {
    if (!this.entries.format.hasKeys) return;
    const { keyAt, keyLength, view } = this.entries;
    const word0 = leadingWord(view, keyAt, keyLength, 0);
    const word1 = leadingWord(view, keyAt, keyLength, 4);
    for (let depth = this.height - 1; depth >= 0; depth--) {
      const node = this.path[depth]!;
      const branch = this.branches[depth]!;
      const words = this.arena.words[node >>> 16]!;
      const at = this.childAt(node, branch);
      words[at] = word0;
      words[at + CHILD_WORD1] = word1;
      if (branch > 0) return;
    }
  }

  /** Splits the leaf until it is within its limits. The cursor stays on its entry. */
  #splitIfFull(): void {
    const { nodes } = this;
    if (!this.#isTooFull(nodes.usedBytes(this.leaf), nodes.count(this.leaf))) return;
    const { index } = this;
    while (this.#isTooFull(nodes.usedBytes(this.leaf), nodes.count(this.leaf))) {
      this.#splitLeaf();
      this.seekIndex(index);
    }
  }

  /** Replaces the current leaf with two leaves. */
  #splitLeaf(): void {
    const { entries, nodes, leaf } = this;
    const { from, to } = entries;
    const middle = from + nodes.usedBytes(leaf) / 2;
    const count = nodes.count(leaf);
    let leftCount = 0;
    let splitAt = from;
    do {
      entries.read(splitAt);
      // An entry that spans the middle goes to the side with more of it, unless a side would be
      // empty.
      if (leftCount > 0 && entries.next - middle > middle - splitAt) break;
      splitAt = entries.next;
      leftCount++;
    } while (splitAt < middle && leftCount < count - 1);
    const left = nodes.allocateLeaf(entries.bytes.subarray(from, splitAt), leftCount);
    const right = nodes.allocateLeaf(entries.bytes.subarray(splitAt, to), count - leftCount);
    entries.read(splitAt);
    const word0 = leadingWord(entries.view, entries.keyAt, entries.keyLength, 0);
    const word1 = leadingWord(entries.view, entries.keyAt, entries.keyLength, 4);
    this.replace(this.height, left);
    const depth = this.height - 1;
    const branch = depth < 0 ? 0 : this.branches[depth]!;
    if (depth >= 0) this.#setChildCount(this.path[depth]!, branch, leftCount);
    this.#insertChild(depth, branch + 1, right, count - leftCount, word0, word1);
  }

  /**
   * Inserts a child into the path's node at `depth`, which must be writable. Depth -1 creates a new
   * root. This invalidates the path.
   */
  #insertChild(
    depth: number,
    branch: number,
    child: number,
    count: number,
    word0: number,
    word1: number,
  ): void {
    if (depth < 0) {
      this.#growRoot();
      this.#insertChild(0, branch, child, count, word0, word1);
      return;
    }
    const { nodes } = this;
    let node = this.path[depth]!;
    const used = nodes.usedBytes(node);
    if (used + CHILD_BYTES > nodes.capacityBytes(node)) {
      node = nodes.copy(node, Math.min(used * 2, INNER_BYTES_MAX + CHILD_BYTES));
      this.replace(depth, node);
    }
    const words = this.arena.words[node >>> 16]!;
    const at = this.childAt(node, branch);
    words.copyWithin(at + CHILD_WORDS, at, this.childAt(node, 0) + (used >>> 2));
    words[at] = word0;
    words[at + CHILD_WORD1] = word1;
    words[at + CHILD_REF] = child;
    words[at + CHILD_COUNT] = count;
    nodes.setUsedBytes(node, used + CHILD_BYTES);
    if (used + CHILD_BYTES > INNER_BYTES_MAX) this.#splitInner(depth, branch);
  }

  /**
   * Replaces an inner node with two nodes. `branch` is the index of the child that was added last.
   */
  #splitInner(depth: number, branch: number): void {
    const node = this.path[depth]!;
    const count = this.childCount(node);
    let leftCount = count >>> 1;
    if (branch === count - 1) leftCount = count - 1;
    else if (branch === 0) leftCount = 1;
    const left = this.#innerOf(node, 0, leftCount);
    const right = this.#innerOf(node, leftCount, count);
    const words = this.arena.words[right >>> 16]!;
    const first = this.childAt(right, 0);
    const own = depth === 0 ? 0 : this.branches[depth - 1]!;
    this.replace(depth, left);
    if (depth > 0) this.#setChildCount(this.path[depth - 1]!, own, this.entriesBelow(left));
    const rightEntries = this.entriesBelow(right);
    this.#insertChild(
      depth - 1,
      own + 1,
      right,
      rightEntries,
      words[first]!,
      words[first + CHILD_WORD1]!,
    );
  }

  /** Creates an inner node with a range of another node's children. */
  #innerOf(node: number, from: number, to: number): number {
    const made = this.nodes.allocate((to - from) * CHILD_BYTES);
    const source = this.arena.words[node >>> 16]!;
    const target = this.arena.words[made >>> 16]!;
    const part = source.subarray(this.childAt(node, from), this.childAt(node, to));
    target.set(part, this.childAt(made, 0));
    this.nodes.setUsedBytes(made, (to - from) * CHILD_BYTES);
    return made;
  }

  /** Adds a new root whose only child is the old root. */
  #growRoot(): void {
    const old = this.root;
    const root = this.nodes.allocate(2 * CHILD_BYTES);
    const words = this.arena.words[root >>> 16]!;
    const at = this.childAt(root, 0);
    const [word0, word1] = this.#firstWords(old);
    words[at] = word0;
    words[at + CHILD_WORD1] = word1;
    words[at + CHILD_REF] = old;
    words[at + CHILD_COUNT] = this.height === 0 ? this.nodes.count(old) : this.entriesBelow(old);
    this.nodes.setUsedBytes(root, CHILD_BYTES);
    this.root = root;
    this.height++;
    this.path[0] = root;
    this.branches[0] = 0;
  }

  /** Returns the first two words of the first key under the root. */
  #firstWords(root: number): [number, number] {
    const words = this.arena.words[root >>> 16]!;
    if (this.height > 0) {
      const at = this.childAt(root, 0);
      return [words[at]!, words[at + CHILD_WORD1]!];
    }
    const { entries } = this;
    if (!entries.format.hasKeys || this.nodes.count(root) === 0) return [ORDER_BIT, ORDER_BIT];
    this.enterLeaf(root);
    entries.read(entries.from);
    return [
      leadingWord(entries.view, entries.keyAt, entries.keyLength, 0),
      leadingWord(entries.view, entries.keyAt, entries.keyLength, 4),
    ];
  }

  #setChildCount(node: number, branch: number, count: number): void {
    this.arena.words[node >>> 16]![this.childAt(node, branch) + CHILD_COUNT] = count;
  }

  /**
   * Removes the current entry, or the `count` entries up to `entries.next`. The cursor is then
   * before the next entry, possibly at the end of a leaf. A tree without entries has an empty root.
   */
  remove(count = 1): void {
    this.makePathWritable();
    const { entries, nodes } = this;
    const { at, next } = entries;
    if (next < entries.to) entries.bytes.copyWithin(at, next, entries.to);
    this.#setLeafBytes(at - next);
    this.#addCount(-count);
    this.count -= count;
    const used = nodes.usedBytes(this.leaf);
    if (used === 0) {
      this.#dropLeaf();
    } else if (
      used < nodes.capacityBytes(this.leaf) * SHRINK_FRACTION ||
      used < this.#leafBytesMax * MERGE_FRACTION
    ) {
      this.#shrinkLeaf(used);
    }
    if (!entries.isAtEnd) entries.read(entries.at);
  }

  /**
   * Detaches the child that the path selects in the node at `depth`, with all entries below it. The
   * tree must have other entries. This invalidates the cursor, and the caller must free the child.
   */
  detachChild(depth: number, count: number, bytes: number): void {
    this.unshare(depth);
    this.#countInParents(-count, depth);
    this.count -= count;
    this.bytes -= bytes;
    this.#dropChild(depth);
  }

  /** Removes the current leaf, which is empty, and any ancestors that have no other child. */
  #dropLeaf(): void {
    const { nodes } = this;
    if (this.count === 0) {
      for (let depth = 0; depth < this.height; depth++) nodes.release(this.path[depth]!);
      this.root = this.leaf;
      this.height = 0;
      this.enterLeaf(this.root);
      return;
    }
    const { index } = this;
    nodes.release(this.leaf);
    this.#dropChild(this.height - 1);
    this.#seekIndexOrEnd(index);
  }

  /** Removes the path's child from the inner node at `depth`. */
  #dropChild(depth: number): void {
    const { nodes } = this;
    const node = this.path[depth]!;
    const children = this.childCount(node);
    if (children === 1) {
      nodes.release(node);
      this.#dropChild(depth - 1);
      return;
    }
    this.#removeChildAt(node, this.branches[depth]!);
    if (children - 1 < (INNER_BYTES_MAX / CHILD_BYTES) * MERGE_FRACTION) this.#mergeInner(depth);
    this.#lowerRoot();
  }

  #removeChildAt(node: number, branch: number): void {
    const words = this.arena.words[node >>> 16]!;
    const end = this.childAt(node, this.childCount(node));
    words.copyWithin(this.childAt(node, branch), this.childAt(node, branch + 1), end);
    this.nodes.setUsedBytes(node, this.nodes.usedBytes(node) - CHILD_BYTES);
  }

  /** Replaces the root with its child while it has only one. */
  #lowerRoot(): void {
    while (this.height > 0 && this.childCount(this.root) === 1) {
      const old = this.root;
      this.root = this.childRef(old, 0);
      this.height--;
      this.nodes.release(old);
    }
  }

  /** Merges an underfull leaf with a neighbor, or moves it to a smaller page. */
  #shrinkLeaf(used: number): void {
    const { nodes } = this;
    const depth = this.height - 1;
    const bytesMax = this.#leafBytesMax * MERGED_FRACTION_MAX;
    if (
      depth >= 0 &&
      used < this.#leafBytesMax * MERGE_FRACTION &&
      this.#canMerge(depth, bytesMax)
    ) {
      const { index } = this;
      this.#merge(depth);
      this.#lowerRoot();
      this.#seekIndexOrEnd(index);
      return;
    }
    if (used < nodes.capacityBytes(this.leaf) * SHRINK_FRACTION) {
      this.replace(this.height, nodes.copy(this.leaf, used));
    }
  }

  /** Merges the underfull inner node at `depth` with a neighbor, if they fit into one node. */
  #mergeInner(depth: number): void {
    const bytesMax = INNER_BYTES_MAX * MERGED_FRACTION_MAX;
    if (depth > 0 && this.#canMerge(depth - 1, bytesMax)) this.#merge(depth - 1);
  }

  /**
   * Returns the index of the left of the two children to merge: the path's child and a neighbor.
   */
  #leftChildIndex(depth: number): number {
    return Math.max(0, this.branches[depth]! - 1);
  }

  /** Returns whether the path's child at `depth` and its neighbor fit into `bytesMax`. */
  #canMerge(depth: number, bytesMax: number): boolean {
    const node = this.path[depth]!;
    if (this.childCount(node) < 2) return false;
    const branch = this.#leftChildIndex(depth);
    const { nodes } = this;
    const leftBytes = nodes.usedBytes(this.childRef(node, branch));
    return leftBytes + nodes.usedBytes(this.childRef(node, branch + 1)) <= bytesMax;
  }

  /** Merges the path's child at `depth` with its neighbor. This invalidates the path below. */
  #merge(depth: number): void {
    const { nodes } = this;
    const node = this.path[depth]!;
    const leftIndex = this.#leftChildIndex(depth);
    const left = this.childRef(node, leftIndex);
    const right = this.childRef(node, leftIndex + 1);
    const leftBytes = nodes.usedBytes(left);
    const rightBytes = nodes.usedBytes(right);
    const source = this.#bodyOf(right);
    const merged = nodes.allocateLeaf(this.#bodyOf(left), 0, rightBytes);
    this.arena.bytes[merged >>> 16]!.set(source, nodes.bodyAt(merged) + leftBytes);
    nodes.setUsedBytes(merged, leftBytes + rightBytes);
    nodes.setCount(merged, nodes.count(left) + nodes.count(right));
    nodes.release(left);
    nodes.release(right);
    const words = this.arena.words[node >>> 16]!;
    const leftAt = this.childAt(node, leftIndex);
    words[leftAt + CHILD_REF] = merged;
    words[leftAt + CHILD_COUNT]! += words[this.childAt(node, leftIndex + 1) + CHILD_COUNT]!;
    this.#removeChildAt(node, leftIndex + 1);
  }

  /** Returns the contents of a node, which may be a page that is only on disk. */
  #bodyOf(node: number): Uint8Array {
    const { nodes, probe } = this;
    if (!nodes.isHandle(node)) return nodes.bodyOf(node);
    nodes.source!.open(node, probe, this);
    return probe.bytes.subarray(probe.from, probe.to);
  }

  /** Moves to the entry with an index, or to the end if there is none. */
  #seekIndexOrEnd(index: number): void {
    if (index < this.count) this.seekIndex(index);
    else this.end();
  }
}
