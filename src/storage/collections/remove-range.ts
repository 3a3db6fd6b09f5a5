// Removes a range of entries from a tree. Whole leaves and subtrees are detached without being
// read, so that only the leaves at the two ends of the range have to be in memory.
import type { RecordStore } from "../record-store.ts";
import type { TreeEditor } from "./tree-editor.ts";
import { CHILD_COUNT } from "./tree-nodes.ts";

/** `removeWhere` is faster than searches if at least this fraction of the entries is removed. */
export const SWEPT_FRACTION_MIN = 0.125;

/**
 * Removes `count` entries from `index` on. At least one must remain. This invalidates the cursor.
 */
export function removeRange(
  store: RecordStore,
  tree: TreeEditor,
  index: number,
  count: number,
): void {
  const end = tree.count - count;
  while (tree.count > end) {
    if (detachSubtree(store, tree, index, tree.count - end)) continue;
    tree.seekIndex(index);
    const inLeaf = tree.leafIndex + tree.nodes.count(tree.leaf) - index;
    const removed = Math.min(inLeaf, tree.count - end);
    // The memory that the disk engine charges depends on the moments at which leaves are merged.
    const step = store.residency === null ? removed : 1;
    for (let left = removed; left > 0; left -= step) {
      tree.skipLeafEnd();
      if (step === inLeaf) tree.entries.next = tree.entries.to;
      else tree.entries.span(step);
      tree.remove(step);
    }
  }
}

/** Removes the entries that pass a test, which sees each as the current entry, in order. */
export function removeWhere(tree: TreeEditor, test: () => boolean): void {
  const { entries } = tree;
  for (tree.first(); tree.skipLeafEnd();) {
    while (!test()) if (!tree.next()) return;
    tree.makePathWritable();
    let [end, count] = [entries.at, 1];
    while (entries.advance()) {
      if (test()) count++;
      else {
        entries.bytes.copyWithin(end, entries.at, entries.next);
        end += entries.next - entries.at;
      }
    }
    entries.at = end;
    tree.remove(count);
  }
}

/**
 * Detaches the largest subtree that starts at `index` and has at most `countMax` entries, if any.
 */
function detachSubtree(
  store: RecordStore,
  tree: TreeEditor,
  index: number,
  countMax: number,
): boolean {
  let [node, rest] = [tree.root, index];
  for (let depth = 0; depth < tree.height; depth++) {
    const words = tree.arena.words[node >>> 16]!;
    const countOf = (branch: number): number => words[tree.childAt(node, branch) + CHILD_COUNT]!;
    let branch = 0;
    for (; rest >= countOf(branch); branch++) rest -= countOf(branch);
    const count = countOf(branch);
    tree.path[depth] = node;
    tree.branches[depth] = branch;
    node = tree.childRef(node, branch);
    if (rest > 0 || count > countMax) continue;
    const height = tree.height - depth - 1;
    tree.detachChild(depth, count, bytesBelow(tree, node, height));
    store.freeRootLater(node, height);
    return true;
  }
  return false;
}

function bytesBelow(tree: TreeEditor, node: number, height: number): number {
  if (height === 0) return tree.nodes.usedBytes(node);
  let bytes = 0;
  for (let branch = tree.childCount(node) - 1; branch >= 0; branch--) {
    bytes += bytesBelow(tree, tree.childRef(node, branch), height - 1);
  }
  return bytes;
}
