// Removes a corrupt page that no other replica can repair from its collection. This neither goes
// through the Raft log nor assigns a version. See docs/internals/paged-collections.md.
import { Buffer } from "node:buffer";
import { LeafCursor } from "../collections/leaf-cursor.ts";
import { removeRange } from "../collections/remove-range.ts";
import { TreeEditor } from "../collections/tree-editor.ts";
import { EntryCursor } from "../collections/entry-cursor.ts";
import { treeFormatOf } from "../collections/tree-formats.ts";
import { collectionOf } from "../collections/tree-loader.ts";
import {
  clearOtherRoots,
  COUNT_BYTES,
  eachRoot,
  readRoot,
  rootOf,
  writeRoot,
} from "../collections/tree-roots.ts";
import { relinkFields, unlinkExpiry, unlinkIfMigrating } from "../expiry/expiry-links.ts";
import { RecordType, type Ref } from "../keyspace.ts";
import type { KeyspaceStore } from "../store.ts";
import type { DiscardedKeys } from "./discard-corrupt.ts";
import type { CorruptEntry } from "./entry-reader.ts";
import { findPage, type FoundPage } from "./page-repair.ts";
import { keyOf, unlessCorrupt } from "./value-log.ts";

/** The offset of the entry count in a stream's metadata. See docs/internals/stream-format.md. */
const STREAM_LENGTH_AT = 40;

/**
 * Discards the elements of a corrupt page. The whole key is discarded if nothing consistent would
 * be left: a JSON document, the state of a stream's consumer groups, or no elements at all.
 */
export function discardPage(store: KeyspaceStore, corruption: CorruptEntry): DiscardedKeys {
  const { arena, nodes } = store;
  const found = findPage(store, corruption)!;
  const { ref } = found;
  const type = arena.typeOf(ref);
  const keys = [Buffer.from(keyOf(arena, ref))];
  const hasSecondary = rootOf(arena, ref, 1) !== 0;
  // The other trees are rebuilt from the primary one, so all of its pages must be readable.
  const lost = hasSecondary ? unreadablePages(store, ref) : [found];
  const elements = lost.reduce((sum, { handle }) => sum + nodes.count(handle), 0);
  const tree = new TreeEditor(arena, nodes, new EntryCursor(treeFormatOf(type, 0)));
  readRoot(arena, ref, 0, tree);
  const [view, valueAt] = [arena.views[ref >>> 16]!, arena.valueOffset(ref)];
  const lengthAt = valueAt + COUNT_BYTES + STREAM_LENGTH_AT;
  // The entries of a stream come last in its map.
  const isGroupState =
    type === RecordType.stream && found.index < tree.count - Number(view.getBigUint64(lengthAt));
  nodes.layoutChanges++;
  if (elements === tree.count || type === RecordType.json || isGroupState) {
    store.locateKeyOf(corruption.db, ref);
    store.table.remove(corruption.db, corruption.slot);
    corruption.db.keys--;
    unlinkExpiry(store, corruption.db, ref);
    store.freeTreesLater(ref);
    arena.retire(ref);
    return { count: 1, keys, values: [null] };
  }
  for (const { handle, index } of lost.toReversed()) {
    removeRange(store, tree, index, nodes.count(handle));
  }
  view.setUint32(valueAt, tree.count, true);
  writeRoot(arena, ref, 0, tree);
  if (type === RecordType.stream) {
    view.setBigUint64(lengthAt, view.getBigUint64(lengthAt) - BigInt(elements));
  }
  if (hasSecondary) rebuildSecondary(store, ref);
  unlinkIfMigrating(store, corruption.db, corruption.slot, ref);
  return { count: 0, keys, values: [null], elements };
}

/** Returns the pages of a record's primary tree that cannot be read, in order. */
function unreadablePages(store: KeyspaceStore, ref: Ref): FoundPage[] {
  const { nodes, residency } = store;
  const cursor = new LeafCursor(store);
  const found: FoundPage[] = [];
  for (let isAtLeaf = cursor.openOf(ref, 0); isAtLeaf; isAtLeaf = cursor.step()) {
    const { leaf: handle, index } = cursor;
    if (!nodes.isHandle(handle) || nodes.handles.leafOf(handle) !== 0) continue;
    const read = (): Buffer => residency!.reader.log.readNow(nodes.handles.storedOf(handle), true);
    if (unlessCorrupt(read) === null) found.push({ handle, ref, tree: 0, index });
  }
  return found;
}

function rebuildSecondary(store: KeyspaceStore, ref: Ref): void {
  const { arena } = store;
  eachRoot(arena, ref, (root, height, index) => {
    if (index > 0) store.freeRootLater(root, height);
  });
  clearOtherRoots(arena, ref);
  collectionOf(store, arena.typeOf(ref))!.rebuildSecondary(ref);
  if (arena.hasExpiringElements(ref)) relinkFields(store, ref);
}
