// Marks the keys whose values a replay cannot compute. Such a key refers to a value log entry with
// a wrong checksum, so commands, snapshots and tools treat it like any other corrupt key. See
// docs/internals/corruption.md.
import { viewOf } from "../../base/bytes.ts";
import { InvariantError } from "../../base/invariant.ts";
import { NO_EXPIRY, RecordType, type Ref } from "../keyspace.ts";
import { allocateRecord } from "../records/arena.ts";
import { TWO_32, TYPE_COLD, WORD_VERSION_HIGH, WORD_VERSION_LOW } from "../records/record.ts";
import type { KeyspaceStore } from "../store.ts";
import { setImageIndex } from "../tables/cold-page.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { locationOf, setLocation } from "./value-log-usage.ts";
import {
  ENTRY_HEAD_BYTES,
  type EntryLocation,
  finishEntry,
  unlessCorrupt,
  type ValueLocation,
  type ValueLog,
  keyOf,
} from "./value-log.ts";
import { PageKind, pageKindOf } from "../tables/table-page.ts";
import { cachedOf } from "./leaf-image.ts";
import { positionOfLeaf } from "./leaf-walk.ts";
import { unlinkExpiry } from "../expiry/expiry-links.ts";

/**
 * Replaces a key with one whose value is corrupt, as part of the current write. Returns false if
 * the shard may not write the key.
 */
export function markValueLost(store: KeyspaceStore, database: number, key: Uint8Array): boolean {
  const { arena, ownership, writeIndex, writePosition } = store;
  const db = store.databases[database]!;
  const old = unlessCorrupt(() => store.locate(db, key, viewOf(key), 0, key.length));
  const isLocked = ownership.isLocked(store.slot) && !store.ignoresLocks;
  if (!ownership.has(store.slot) || isLocked) return false;
  // The skipped command may have removed the key, which a WATCH on a missing key must notice.
  store.noteRemoval();
  if (old === null) {
    markLeafOutdated(store, db);
    return true;
  }
  const location = old !== 0 && isLost(store, old) ? locationOf(arena, old) : appendInvalid(store);
  const ref = allocateRecord(arena, db.id, TYPE_COLD, key.length, 0, NO_EXPIRY, true);
  const [words, base] = [arena.words[ref >>> 16]!, (ref & 0xffff) << 2];
  words[base + WORD_VERSION_LOW] = writeIndex;
  words[base + WORD_VERSION_HIGH] = Math.floor(writeIndex / TWO_32) | (writePosition << 16);
  arena.bytes[ref >>> 16]!.set(key, arena.keyOffset(ref));
  setLocation(arena, ref, location, RecordType.string);
  arena.logUsage.add(arena, ref);
  if (old !== 0 && arena.isTree(old)) store.freeTreesLater(old);
  store.writeCount++;
  store.installRecord(db, old, ref);
  return true;
}

/**
 * Records that the corrupt leaf of the located key misses the current write. It can then be
 * repaired only from a replica that has applied this write.
 */
export function markLeafOutdated(store: KeyspaceStore, db: StoredDatabase): void {
  const leaf = store.residency!.leaves.find(db, store.slot, store.keyHash);
  if (leaf === 0 || store.isTentative) return;
  store.observer?.slotsChanged([store.slot]);
  // The new version would make changes up to the end of this entry seem to be in the image.
  if (pageKindOf(store.arena.words, leaf) === PageKind.partial) store.tableGrowth.dropImage(leaf);
  setImageIndex(store.arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2, store.writeIndex);
}

/**
 * Makes the cached keys of a partial leaf as corrupt as its image, and returns them. The leaf gets
 * an invalid image, because the old one would bring back earlier values if it were restored. There
 * must be no pins.
 */
export function markLeafLost(store: KeyspaceStore, db: StoredDatabase, leaf: number): Buffer[] {
  const { arena, residency, tableGrowth, writeIndex } = store;
  store.observer?.slotsChanged([positionOfLeaf(store, leaf).slot]);
  const refs = cachedOf(arena, leaf);
  const keys = refs.map((ref) => Buffer.from(keyOf(arena, ref)));
  for (const ref of refs) {
    unlinkExpiry(store, db, ref);
    // A cold leaf still counts its expiring keys.
    if (arena.expireAt(ref) !== NO_EXPIRY) db.keysWithExpiry++;
  }
  tableGrowth.moveImage(leaf, appendInvalid(store));
  setImageIndex(arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2, writeIndex);
  residency!.leaves.drop(db, leaf, refs);
  return keys;
}

function isLost({ arena }: KeyspaceStore, ref: Ref): boolean {
  return arena.isCold(ref) && locationOf(arena, ref).length === ENTRY_HEAD_BYTES;
}

function appendInvalid({ residency }: KeyspaceStore): ValueLocation {
  const entry = new Uint8Array(ENTRY_HEAD_BYTES);
  finishEntry(entry, { at: 0, length: entry.length, keyLength: 0, keptBytes: 0 }, "no");
  entry[0]! ^= 0xff;
  const { log } = residency!.reader;
  return { ...(log.appendNow?.(entry) ?? appendLater(log, entry)), plainLength: entry.length };
}

/** Nothing waits for the write, and it may fail, because unwritten space reads as corrupt too. */
function appendLater(log: ValueLog, entry: Uint8Array): EntryLocation {
  const location = log.reserve(entry.length);
  log.write(entry, location).catch((error: unknown) => {
    if (error instanceof InvariantError) throw error;
    log.cancelReservation(location, true);
  });
  return location;
}
