// Loads the cold leaves and values of slots in large asynchronous reads, so that measuring and
// exporting the slots does not read the disk on the event loop.
import { isPaged } from "../collections/tree-roots.ts";
import { PageWalk } from "../disk/page-walk.ts";
import type { OwnedEntry } from "../disk/entry-reader.ts";
import { eachEntry } from "../disk/leaf-image.ts";
import { eachLeafOfSlot, leafAt } from "../disk/leaf-walk.ts";
import { byLocation } from "../disk/value-log.ts";
import { locationOf } from "../disk/value-log-usage.ts";
import { DATABASE_COUNT } from "../keyspace.ts";
import type { KeyspaceStore } from "../store.ts";
import { isWholeLeaf } from "../tables/table-page.ts";

/** The bytes that are read together, and then installed without yielding. */
const BATCH_BYTES = 256 * 1024;

/**
 * Loads the leaves of `slots[from]`, and those of the following slots that fit in the same batch.
 * Returns null if that slot has no cold leaf.
 */
export function readLeavesAhead(
  store: KeyspaceStore,
  slots: readonly number[],
  from: number,
): Promise<void> | null {
  if (!mayHaveColdData(store)) return null;
  const cold: OwnedEntry[] = [];
  let bytes = 0;
  for (let at = from; at < slots.length && bytes < BATCH_BYTES; at++) {
    const found = coldEntriesOf(store, slots[at]!, false);
    if (at === from && found.length === 0) return null;
    for (const entry of found) {
      cold.push(entry);
      bytes += entry.location.length;
    }
  }
  return loadLeaves(store, cold);
}

/**
 * Loads all leaves and values of the slots. Returns null if they are in memory. Unless the slots
 * are locked, their data can be offloaded again at any time.
 */
export function readSlotsAhead(
  store: KeyspaceStore,
  slots: readonly number[],
): Promise<void> | null {
  if (!mayHaveColdData(store)) return null;
  const loadValues = (): Promise<void> | null => {
    const values = slots.flatMap((slot) => coldEntriesOf(store, slot, true));
    const pages = loadPages(store, slots);
    if (values.length === 0) return pages;
    const loaded = load(store, values, ({ db, slot, hash, location }, entry) =>
      store.residency!.onValueRead(db, slot, hash | 0, location, entry),
    );
    return pages === null ? loaded : Promise.all([pages, loaded]).then(() => undefined);
  };
  const leaves = slots.flatMap((slot) => coldEntriesOf(store, slot, false));
  if (leaves.length === 0) return loadValues();
  return loadLeaves(store, leaves).then(() => loadValues() ?? undefined);
}

/** Returns the cold leaves of a slot or, with `isValues`, the cold values in its other leaves. */
function coldEntriesOf(store: KeyspaceStore, slot: number, isValues: boolean): OwnedEntry[] {
  const { arena, databases, residency } = store;
  const found: OwnedEntry[] = [];
  for (let number = 0; number < DATABASE_COUNT; number++) {
    const db = databases[number]!;
    eachLeafOfSlot(store, db, slot, (leaf, hash) => {
      if (!isWholeLeaf(arena.words, leaf)) {
        if (!isValues) found.push({ db, slot, hash, location: residency!.leaves.locationOf(leaf) });
      } else if (isValues) {
        eachEntry(arena, leaf, (ref, own) => {
          if (arena.isCold(ref))
            found.push({ db, slot, hash: own, location: locationOf(arena, ref) });
        });
      }
    });
  }
  return found;
}

/** Loads the pages of the large collections in some slots. Returns null if there are none. */
function loadPages(store: KeyspaceStore, slots: readonly number[]): Promise<void> | null {
  const { arena, databases, nodes, residency } = store;
  if (nodes.handles.count === 0) return null;
  const walk = new PageWalk(store, (ref) => isPaged(arena, ref));
  for (const db of databases.slice(0, DATABASE_COUNT)) {
    for (const slot of slots) {
      eachLeafOfSlot(store, db, slot, (leaf) =>
        eachEntry(arena, leaf, (ref) => void walk.add(ref)),
      );
    }
  }
  const loadBatches = (): Promise<void> | null => {
    const arrivals: Promise<void>[] = [];
    let bytes = 0;
    walk.run(Infinity, (leaf, position) => {
      const arrival = nodes.isHandle(leaf) ? residency!.pager.fetch(leaf, position) : null;
      if (arrival === null) return true;
      arrivals.push(arrival);
      return (bytes += nodes.usedBytes(leaf)) < BATCH_BYTES;
    });
    return bytes === 0 ? null : Promise.all(arrivals).then(() => loadBatches() ?? undefined);
  };
  return loadBatches();
}

function loadLeaves(store: KeyspaceStore, leaves: OwnedEntry[]): Promise<void> {
  return load(store, leaves, (owned, entry) => store.residency!.leaves.onBatchRead(owned, entry));
}

/** A corrupt entry stays cold, and causes an error when it is needed. */
async function load(
  store: KeyspaceStore,
  entries: OwnedEntry[],
  install: (owned: OwnedEntry, entry: Uint8Array) => void,
): Promise<void> {
  entries.sort((left, right) => byLocation(left.location, right.location));
  const { reader } = store.residency!;
  for (let from = 0, to = 0; from < entries.length; from = to) {
    for (let bytes = 0; to < entries.length && bytes < BATCH_BYTES; to++)
      bytes += entries[to]!.location.length;
    // Garbage collection may have deleted the file of an entry that has moved in the meantime.
    const batch = entries.slice(from, to).filter((owned) => isStillCold(store, owned));
    for (const [at, entry] of (await reader.readAll(batch)).entries()) {
      if (entry !== null) install(batch[at]!, entry);
    }
  }
}

/** Returns whether a cold leaf or a cold record still refers to an entry. */
function isStillCold(store: KeyspaceStore, owned: OwnedEntry): boolean {
  const { arena, residency } = store;
  const leaf = leafAt(store, owned);
  if (leaf === 0) return false;
  if (!isWholeLeaf(arena.words, leaf))
    return byLocation(residency!.leaves.locationOf(leaf), owned.location) === 0;
  let isFound = false;
  eachEntry(arena, leaf, (ref, hash) => {
    if (hash !== owned.hash || !arena.isCold(ref)) return;
    isFound ||= byLocation(locationOf(arena, ref), owned.location) === 0;
  });
  return isFound;
}

/** Slots that the target of a split has yet to adopt may be cold too. */
function mayHaveColdData(store: KeyspaceStore): boolean {
  const { adoption, arena, nodes, residency, tableGrowth } = store;
  if (adoption !== null) return residency !== null;
  return tableGrowth.coldLeaves > 0 || arena.logUsage.coldRecords > 0 || nodes.handles.count > 0;
}
