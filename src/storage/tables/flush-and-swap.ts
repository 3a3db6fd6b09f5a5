// Implements the changes of whole databases: FLUSHDB and SWAPDB.
import { Wakeup } from "../../base/wakeups.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import type { KeyspaceStore } from "../store.ts";
import { UndoKind } from "../tentative-writes.ts";
import { invariant } from "../../base/invariant.ts";

/** Empties a database. This takes constant time, unless no internal database ID is free. */
export function flushDatabase(store: KeyspaceStore, database: number): void {
  const old = store.databases[database]!;
  if (old.keys === 0) return;
  checkNoLocks(store);
  store.freePending();
  if (!store.byId.includes(undefined)) {
    // No internal ID is free, so remove the keys one by one. Replicas can differ in whether they
    // take this path, so the listener must not see the removals.
    const { listener } = store;
    store.listener = null;
    removeAll(store, database);
    store.listener = listener;
    // `lastFlushIndex` must be the same on both paths. A swap sets it, and can be rolled back.
    swapDatabases(store, database, database);
    return;
  }
  store.databases[database] = store.newDatabase();
  store.table.changes++;
  if (store.signals.watchCount > 0) store.signals.signalAll();
  old.dropped = true;
  if (store.isTentative) {
    store.undo.push(UndoKind.flush, old, 0, database, store.lastFlushIndex);
  } else {
    store.dropped.push(old);
    store.wakeups.raise(Wakeup.garbage);
  }
  store.lastFlushIndex = store.writeIndex;
}

/** Swaps two databases. */
export function swapDatabases(store: KeyspaceStore, first: number, second: number): void {
  checkNoLocks(store);
  store.exchange(first, second);
  if (store.isTentative) {
    store.undo.push(UndoKind.swap, undefined, first, second, store.lastFlushIndex);
  }
  store.lastFlushIndex = store.writeIndex;
}

/** Empties a database key by key. This is needed if flushed databases still occupy all free IDs. */
function removeAll(store: KeyspaceStore, database: number): void {
  const db = store.databases[database]!;
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    while (store.rootOf(db, slot) !== 0) {
      const ref = store.cursor.seek(db.roots[slot]!, 0);
      store.locateKeyOf(db, ref);
      store.removeRecord(db, ref);
    }
  }
}

/** Asserts that no slot is locked for a migration or a cross-shard transaction. */
function checkNoLocks({ ownership, ignoresLocks }: KeyspaceStore): void {
  invariant(
    !ownership.hasLocks || ignoresLocks,
    "no database is flushed or swapped while slots are locked",
  );
}
