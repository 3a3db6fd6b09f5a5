// Renames and copies keys with values of any type.
import { invariant } from "../../base/invariant.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { copyVersion } from "../disk/cold-record.ts";
import { relinkFields } from "../expiry/expiry-links.ts";
import { FLAG_TREE } from "../records/record.ts";
import type { KeyspaceStore } from "../store.ts";
import { copyTree } from "./copy-tree.ts";
import { eachRoot, markPaged, setRoot } from "./tree-roots.ts";

/** A key and its database. */
export interface DatabaseKey {
  readonly db: StoredDatabase;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly offset: number;
  readonly length: number;
}

/** Moves or copies a value to another key. See `Keyspace.transfer`. */
export function transferValue(
  store: KeyspaceStore,
  from: DatabaseKey,
  to: DatabaseKey,
  moves: boolean,
): void {
  const { arena } = store;
  const found = store.locate(from.db, from.bytes, from.view, from.offset, from.length);
  invariant(found !== 0, "the source key of a transfer exists");
  const source = store.withValue(from.db, found);
  // A long string takes the place of an empty one, which has caused the usual notifications.
  const keepsRecord = moves && store.canWriteInPlace && arena.fitsKey(source, to.length);
  const length = keepsRecord ? 0 : arena.valueLength(source);
  const isTree = arena.isTree(source);
  const kind = arena.kindOf(source) | (isTree ? FLAG_TREE : 0);
  const expireAt = arena.expireAt(source);
  const old = store.locate(to.db, to.bytes, to.view, to.offset, to.length);
  const made = store.createRecord(
    to.db,
    old,
    to.bytes,
    to.view,
    to.offset,
    to.length,
    kind,
    length,
    expireAt,
  );
  if (!keepsRecord) arena.copyValue(source, made);
  if (moves) {
    store.locate(from.db, from.bytes, from.view, from.offset, from.length);
    store.detachRecord(from.db, source);
  } else if (isTree) {
    const { handles } = store.nodes;
    const { count } = handles;
    const pager = store.residency?.pager;
    const spill = pager?.usesPages(made) === true ? pager.spill : null;
    eachRoot(arena, source, (root, height, index) => {
      setRoot(arena, made, index, copyTree(store, store, root, height, undefined, spill));
    });
    if (handles.count > count) markPaged(arena, made);
  }
  if (arena.hasExpiringElements(made)) relinkFields(store, made);
  if (!keepsRecord) return;
  store.keepPending();
  arena.copyKey(made, source);
  copyVersion(arena, made, arena, source);
  store.locateKeyOf(to.db, made);
  store.installRecord(to.db, made, source);
}
