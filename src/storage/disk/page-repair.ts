// Repairs a corrupt page of a collection from another replica. The checksum identifies the page's
// contents, so the other replica may have any version, layout or storage engine. See
// docs/internals/paged-collections.md.
import { Buffer } from "node:buffer";
import { equalBytes } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { EntryCursor } from "../collections/entry-cursor.ts";
import { treeFormatOf } from "../collections/tree-formats.ts";
import { CHILD_COUNT, CHILD_REF, CHILD_WORDS } from "../collections/tree-nodes.ts";
import { eachRoot, isPaged, readRoot, type RootIndex, rootOf } from "../collections/tree-roots.ts";
import { Tree } from "../collections/tree.ts";
import type { Ref } from "../keyspace.ts";
import type { KeyspaceStore } from "../store.ts";
import type { CorruptEntry } from "./entry-reader.ts";
import { checksumOfPage, pageIn } from "./page-entry.ts";
import { recordsAt } from "./page-walk.ts";
import { byLocation, unlessCorrupt } from "./value-log.ts";

/** How far from the expected index the entries are searched, in a first and a second round. */
const DISTANCES = [64, 4_096];

/** Describes the page that a replica needs. */
export interface PageRequest {
  /** The `RootIndex` of the tree, its entry count, and the index of the page's first entry. */
  readonly tree: number;
  readonly treeCount: number;
  readonly index: number;
  /** The number of entries in the page, and their size. */
  readonly count: number;
  readonly bytes: number;
  readonly checksum: number;
  /** The first bytes of the page. */
  readonly start: Uint8Array | undefined;
}

/** The place of a page in a collection. */
export interface FoundPage {
  readonly handle: number;
  readonly ref: Ref;
  readonly tree: RootIndex;
  readonly index: number;
}

/** Finds a corrupt page in the current value of its key. Returns null if it is not part of it. */
export function findPage(store: KeyspaceStore, corruption: CorruptEntry): FoundPage | null {
  const { arena, nodes } = store;
  const handle = corruption.page!;
  let found: FoundPage | null = null;
  for (const ref of recordsAt(store, corruption).filter((each) => isPaged(arena, each))) {
    eachRoot(arena, ref, (root, height, tree) => {
      const index = indexOfLeaf(store, root, height, handle);
      if (index !== -1) found = { handle, ref, tree, index };
    });
  }
  // The handle may have been freed, and its memory used for another node.
  if (found === null || !nodes.isHandle(handle)) return null;
  return byLocation(nodes.handles.storedOf(handle), corruption.location) === 0 ? found : null;
}

/** Returns the number of entries before a leaf in a subtree, or -1 if it is not in the subtree. */
function indexOfLeaf(store: KeyspaceStore, node: number, height: number, leaf: number): number {
  if (height === 0) return node === leaf ? 0 : -1;
  const words = store.arena.words[node >>> 16]!;
  const from = store.nodes.bodyAt(node) >>> 2;
  const end = from + (store.nodes.usedBytes(node) >>> 2);
  for (let at = from, before = 0; at < end; before += words[at + CHILD_COUNT]!, at += CHILD_WORDS) {
    const child = words[at + CHILD_REF]! >>> 0;
    const index = height > 1 || child === leaf ? indexOfLeaf(store, child, height - 1, leaf) : -1;
    if (index !== -1) return before + index;
  }
  return -1;
}

/** Builds the request for a page. */
export function pageRequestFor(
  store: KeyspaceStore,
  { handle, ref, tree, index }: FoundPage,
): PageRequest {
  const { nodes } = store;
  const bytes = nodes.usedBytes(handle);
  return {
    tree,
    treeCount: openTree(store, ref, tree).count,
    index,
    count: nodes.count(handle),
    bytes,
    checksum: nodes.handles.storedOf(handle).checksum,
    start: Buffer.from(nodes.handles.startOf(handle).subarray(0, bytes)),
  };
}

/** Installs the contents of a page, to be written again. Returns false if they are not its own. */
export function installPage(store: KeyspaceStore, handle: number, contents: Uint8Array): boolean {
  const { nodes, residency } = store;
  const { checksum } = nodes.handles.storedOf(handle);
  if (contents.length !== nodes.usedBytes(handle) || checksumOfPage(contents) !== checksum) {
    return false;
  }
  if (nodes.handles.leafOf(handle) === 0) nodes.cachePage(handle, contents);
  nodes.handles.clearStored(handle);
  residency!.reader.cache.onLoad(contents.length);
  return true;
}

/**
 * Returns the contents of a requested page, or null if this replica does not find them.
 *
 * @param refs The records whose keys have the hash of the requester's key.
 * @throws DbError `VALUE_CORRUPT` if this replica's own pages are corrupt.
 */
export function findContents(
  store: KeyspaceStore,
  refs: readonly Ref[],
  request: PageRequest,
): Uint8Array | null {
  const removed = findRemoved(store, request);
  if (removed !== null || request.tree > 2) return removed;
  const rootIndex = request.tree as RootIndex;
  for (const ref of refs) {
    if (!store.arena.isTree(ref) || rootOf(store.arena, ref, rootIndex) === 0) continue;
    const tree = openTree(store, ref, rootIndex);
    // Writes have moved the entries away from the start of the tree, from its end, or from both.
    const indexes = new Set([request.index, request.index + tree.count - request.treeCount]);
    for (const distance of [0, ...DISTANCES]) {
      for (const index of indexes) {
        const contents = searchEntries(tree, index - distance, index + distance, request);
        if (contents !== null) return contents;
      }
    }
  }
  return null;
}

function findRemoved({ residency }: KeyspaceStore, request: PageRequest): Uint8Array | null {
  for (const stored of residency?.pager.removed.find(request.checksum) ?? []) {
    const entry = unlessCorrupt(() => residency!.reader.log.readNow(stored));
    const contents = entry === null ? null : pageIn(entry, stored.checksum);
    if (contents !== null && isRequested(contents, request)) return contents;
  }
  return null;
}

/** Searches for a run of entries that equals the page and starts at an index in a closed range. */
function searchEntries(
  tree: Tree,
  first: number,
  last: number,
  request: PageRequest,
): Uint8Array | null {
  const { entries } = tree;
  const [from, to] = [Math.max(0, first), Math.min(tree.count, last + request.count)];
  if (from >= to) return null;
  const parts: Uint8Array[] = [];
  const offsets = [0];
  tree.seekIndex(from);
  do {
    parts.push(entries.bytes.subarray(entries.at, entries.next));
    offsets.push(offsets.at(-1)! + entries.next - entries.at);
  } while (parts.length < to - from && offsets.at(-1)! < limits.repairBytesMax && tree.next());
  const all = Buffer.concat(parts);
  // Elements that all start alike would otherwise cost a checksum at every index.
  let bytesLeft = limits.repairBytesMax;
  for (let at = 0; at + request.count <= parts.length && bytesLeft > 0; at++) {
    const contents = all.subarray(offsets[at], offsets[at + request.count]);
    if (!isRequested(contents, request)) continue;
    if (checksumOfPage(contents) === request.checksum) return contents;
    bytesLeft -= contents.length;
  }
  return null;
}

/** Returns whether contents have the size and the first bytes of the requested page. */
function isRequested(contents: Uint8Array, { bytes, start }: PageRequest): boolean {
  if (contents.length !== bytes || start === undefined || start.length > bytes) return false;
  return equalBytes(contents, 0, start, 0, start.length);
}

function openTree({ arena, nodes }: KeyspaceStore, ref: Ref, rootIndex: RootIndex): Tree {
  const tree = new Tree(arena, nodes, new EntryCursor(treeFormatOf(arena.typeOf(ref), rootIndex)));
  tree.isDetached = true;
  readRoot(arena, ref, rootIndex, tree);
  // The record has the count of the primary tree, which an expiration tree does not share.
  tree.count = tree.height === 0 ? nodes.count(tree.root) : tree.entriesBelow(tree.root);
  return tree;
}
