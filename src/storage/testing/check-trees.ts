// Verifies the internal invariants of the B+ trees of large collections. For tests.
import { compareBytes, viewOf } from "../../base/bytes.ts";
import { invariant } from "../../base/invariant.ts";
import type { Ref } from "../keyspace.ts";
import { EntryCursor, type EntryFormat } from "../collections/entry-cursor.ts";
import { CHILD_WORDS } from "../collections/tree-nodes.ts";
import {
  eachRoot,
  entriesBytes,
  isPaged,
  isTreeInsertionOrdered,
} from "../collections/tree-roots.ts";
import { leadingWord } from "../collections/search-key.ts";
import { EXPIRY_TREE_FORMAT } from "../collections/element-expiries.ts";
import { treeFormatOf } from "../collections/tree-formats.ts";
import { pageIn } from "../disk/page-entry.ts";
import { unlessCorrupt } from "../disk/value-log.ts";
import type { KeyspaceStore } from "../store.ts";

/** The state and the totals of a traversal of one tree. */
interface TreeCheck {
  readonly store: KeyspaceStore;
  readonly mayHavePages: boolean;
  /** False if a page is corrupt, so that `flagged` may be too low. */
  isReadable: boolean;
  readonly format: EntryFormat;
  /** Whether the entries must be in ascending key order. */
  readonly isSorted: boolean;
  previous: Uint8Array | null;
  count: number;
  flagged: number;
  bytes: number;
  pageBytes: number;
}

/** Throws `InvariantError` if a collection is inconsistent. Returns the size of its pages. */
export function checkCollection(store: KeyspaceStore, ref: Ref): number {
  const { arena } = store;
  const type = arena.typeOf(ref);
  if (!arena.isTree(ref)) return 0;
  const count = arena.views[ref >>> 16]!.getUint32(arena.valueOffset(ref), true);
  let pageBytes = 0;
  /** The number of expiring entries in the primary tree, which the expiration tree must contain. */
  let timed = 0;
  eachRoot(arena, ref, (root, height, rootIndex) => {
    const own = treeFormatOf(type, rootIndex);
    const walk: TreeCheck = {
      store,
      mayHavePages: isPaged(arena, ref),
      isReadable: true,
      format: own,
      isSorted: own.hasKeys && !(rootIndex === 0 && isTreeInsertionOrdered(arena, ref)),
      previous: null,
      count: 0,
      flagged: 0,
      bytes: 0,
      pageBytes: 0,
    };
    checkNode(walk, root, height);
    const expected = own === EXPIRY_TREE_FORMAT ? timed : count;
    if (rootIndex === 0) timed = walk.isReadable ? walk.flagged : -1;
    invariant(
      expected === -1 || walk.count === expected,
      `a tree has the expected number of entries: ${walk.count}, ${expected}`,
    );
    if (rootIndex === 0) {
      invariant(
        walk.bytes === entriesBytes(arena, ref),
        "the size of a tree's entries matches its record",
      );
    }
    pageBytes += walk.pageBytes;
  });
  return pageBytes;
}

function checkNode(walk: TreeCheck, node: number, height: number): number {
  const { arena, nodes } = walk.store;
  walk.pageBytes += nodes.pageBytes(node);
  if (nodes.isHandle(node)) return checkPage(walk, node);
  invariant(nodes.usedBytes(node) <= nodes.capacityBytes(node), "a node fits into its page");
  if (height === 0) return checkLeaf(walk, node, nodes.bodyOf(node));
  const words = arena.words[node >>> 16]!;
  const from = nodes.bodyAt(node) >>> 2;
  const end = from + (nodes.usedBytes(node) >>> 2);
  invariant(end > from, "an inner node has children");
  let sum = 0;
  for (let at = from; at < end; at += CHILD_WORDS) {
    const before = walk.previous;
    const child = words[at + 2]! >>> 0;
    if (walk.isSorted) checkSeparator(walk, words, at, firstKey(walk, child, height - 1), before);
    const count = checkNode(walk, child, height - 1);
    invariant(count === words[at + 3]!, "a child's entry count matches the count in its parent");
    sum += count;
  }
  return sum;
}

function checkSeparator(
  walk: TreeCheck,
  words: Int32Array,
  at: number,
  first: Uint8Array,
  before: Uint8Array | null,
): void {
  const [word0, word1] = [words[at]!, words[at + 1]!];
  const [own0, own1] = leadingOf(first);
  const isLow = word0 < own0 || (word0 === own0 && word1 <= own1);
  invariant(isLow, "a child's separator is not greater than its first key");
  if (before === null) return;
  const [last0, last1] = leadingOf(before);
  const isAbove = word0 > last0 || (word0 === last0 && word1 >= last1);
  invariant(
    isAbove,
    `a child's separator is not less than the previous key, at entry ${walk.count}`,
  );
}

function leadingOf(key: Uint8Array): [number, number] {
  const view = new DataView(key.buffer, key.byteOffset, key.byteLength);
  return [leadingWord(view, 0, key.length, 0), leadingWord(view, 0, key.length, 4)];
}

function firstKey(walk: TreeCheck, node: number, height: number): Uint8Array {
  const { arena, nodes } = walk.store;
  let leaf = node;
  for (let rest = height; rest > 0; rest--) {
    leaf = arena.words[leaf >>> 16]![(nodes.bodyAt(leaf) >>> 2) + 2]! >>> 0;
  }
  const entries = new EntryCursor(walk.format);
  const at = nodes.bodyAt(leaf);
  entries.setRun(arena.bytes[leaf >>> 16]!, arena.views[leaf >>> 16]!, at, at + 1);
  if (nodes.isHandle(leaf)) nodes.handles.readStart(leaf, entries);
  else entries.read(at);
  return entries.bytes.subarray(entries.keyAt, entries.keyAt + entries.keyLength);
}

/** Checks a page without loading it into the cache. */
function checkPage(walk: TreeCheck, handle: number): number {
  const { nodes, residency } = walk.store;
  const [leaf, stored] = [nodes.handles.leafOf(handle), nodes.handles.storedOf(handle)];
  invariant(walk.mayHavePages, "only a record that is marked as paged has pages");
  invariant(leaf !== 0 || stored.file !== 0, "a page is in memory or on disk");
  if (leaf !== 0) walk.pageBytes += nodes.pageBytes(leaf);
  const entry = leaf === 0 ? unlessCorrupt(() => residency!.reader.log.readNow(stored)) : null;
  const contents = leaf === 0 ? entry && pageIn(entry, stored.checksum) : nodes.bodyOf(leaf);
  if (contents === null) {
    walk.isReadable = false;
    walk.count += nodes.count(handle);
    walk.bytes += nodes.usedBytes(handle);
    return nodes.count(handle);
  }
  const start = nodes.handles.startOf(handle).subarray(0, contents.length);
  invariant(start.equals(contents.subarray(0, start.length)), "a handle has the start of its page");
  return checkLeaf(walk, handle, contents);
}

function checkLeaf(walk: TreeCheck, leaf: number, contents: Uint8Array): number {
  const { nodes } = walk.store;
  const entries = new EntryCursor(walk.format);
  const [from, to] = [0, nodes.usedBytes(leaf)];
  invariant(contents.length === to, "a page has the size that its handle states");
  entries.setRun(contents, viewOf(contents), from, to);
  let count = 0;
  for (let at = from; at < to; at = entries.next) {
    entries.read(at);
    count++;
    walk.flagged += entries.flag;
    if (!walk.isSorted) continue;
    const key = entries.bytes.subarray(entries.keyAt, entries.keyAt + entries.keyLength);
    if (walk.previous !== null) {
      const order = compareBytes(walk.previous, 0, walk.previous.length, key, 0, key.length);
      invariant(order < 0, "the keys of a tree are strictly ascending");
    }
    walk.previous = key;
  }
  invariant(to === from || entries.next === to, "a leaf's last entry ends at its used size");
  invariant(count === nodes.count(leaf), "a leaf's entry count matches its entries");
  invariant(count > 0 || walk.count === 0, "only the first leaf of a tree may be empty");
  walk.count += count;
  walk.bytes += to - from;
  return count;
}
