// Repairs a corrupt value log entry from another replica: builds the request, builds the response,
// and installs the returned records. The correctness argument is in
// docs/internals/value-log.md#repairing-corruption.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { type Ref } from "../keyspace.ts";
import { CHUNK_HEADER_BYTES, CHUNK_VERSION, writeChunkHeader } from "../snapshots/format.ts";
import { RecordLoader } from "../snapshots/record-loader.ts";
import { RecordWriter, STARTED } from "../snapshots/record-writer.ts";
import type { KeyspaceStore } from "../store.ts";
import { imageIndexOf, imageOf, absentOf } from "../tables/cold-page.ts";
import type { StoredDatabase } from "../tables/database.ts";
import { hashEndOf, isWholeLeaf, leafOf, WORD_COUNT, WORD_PREFIX } from "../tables/table-page.ts";
import type { CorruptEntry } from "./entry-reader.ts";
import type { ReplacedRecords } from "./replaced-records.ts";
import { eachEntry, hasLocation, cachedOf } from "./leaf-image.ts";
import { leafAt } from "./leaf-walk.ts";
import {
  findContents,
  findPage,
  installPage,
  type PageRequest,
  pageRequestFor,
} from "./page-repair.ts";
import { locationOf } from "./value-log-usage.ts";
import { byLocation, isValueCorruption, keyOf } from "./value-log.ts";
import { isCachedIn, replaceAbsent } from "./partial-leaf.ts";
import { linkExpiry, unlinkExpiry, unlinkIfMigrating } from "../expiry/expiry-links.ts";

/**
 * A repair request for the records in a hash range that are unchanged since a version. It does not
 * depend on the leaves or files of either replica.
 */
export interface RepairRequest {
  /** The database number that `SELECT` uses. */
  readonly database: number;
  readonly slot: number;
  /** The range of unsigned hashes. `hashFrom` is inclusive and `hashEnd` is exclusive. */
  readonly hashFrom: number;
  readonly hashEnd: number;
  /** No requested record has a later version. */
  readonly version: number;
  /** The number of records that must match. */
  readonly count: number;
  /** The requester's applied version, and the version of its last flush or swap of a database. */
  readonly requesterVersion: number;
  readonly flushVersion: number;
  /** If set, only this page of the collection in the hash range is requested, at any version. */
  readonly page: PageRequest | undefined;
}

/**
 * Why a replica cannot return the records: it is lagging, they have changed, or they are too large.
 */
export type RepairRejection = "behind" | "changed" | "tooLong";

/**
 * The holder of the reference to a corrupt entry: a leaf (`ref` is 0), or a record in that leaf.
 */
export interface Referrer {
  readonly leaf: number;
  readonly ref: Ref;
}

/**
 * Returns whether an entry's slot has been split off. The shard that owns it now repairs its own
 * reference, and the source's is about to be freed.
 */
export function isDetached({ detached }: KeyspaceStore, { db, slot }: CorruptEntry): boolean {
  return detached?.hides(db, slot) === true;
}

/** Finds the leaf or record that refers to a corrupt entry. Returns null if none in memory does. */
export function referrerOf(store: KeyspaceStore, corruption: CorruptEntry): Referrer | null {
  const { arena } = store;
  const leaf = leafAt(store, corruption);
  if (leaf === 0 || isDetached(store, corruption)) return null;
  const image = imageOf(arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2);
  if (byLocation(image, corruption.location) === 0) return { leaf, ref: 0 };
  let found = 0;
  eachEntry(arena, leaf, (ref) => {
    if (hasLocation(arena, ref) && byLocation(locationOf(arena, ref), corruption.location) === 0)
      found = ref;
  });
  return found === 0 ? null : { leaf, ref: found };
}

function isInMemory({ arena }: KeyspaceStore, { leaf, ref }: Referrer): boolean {
  return ref === 0 ? isWholeLeaf(arena.words, leaf) : !arena.isCold(ref);
}

/**
 * Tries to repair an entry without another replica. It must be called between commands.
 *
 * @returns "repaired" if the data is in memory and will be rewritten, "unused" if nothing refers
 *   to the entry, or "needed" if the data must come from another replica.
 * @throws DbError `VALUE_CORRUPT` if the leaf of a corrupt value is also corrupt.
 */
export function repairLocally(
  store: KeyspaceStore,
  corruption: CorruptEntry,
): "repaired" | "unused" | "needed" {
  const { arena, table, tableGrowth } = store;
  if (isDetached(store, corruption)) return "unused";
  store.freePending();
  if (corruption.page !== undefined) {
    if (findPage(store, corruption) === null) return "unused";
    if (store.nodes.handles.leafOf(corruption.page) === 0) return "needed";
    store.nodes.handles.clearStored(corruption.page);
    return "repaired";
  }
  const leaf = leafAt(store, corruption);
  const isOffloaded =
    leaf !== 0 && !isWholeLeaf(arena.words, leaf) && referrerOf(store, corruption)?.ref !== 0;
  if (isOffloaded) table.loadLeaf(leaf);
  const referrer = referrerOf(store, corruption);
  if (referrer === null) return "unused";
  if (!isInMemory(store, referrer)) return "needed";
  if (referrer.ref !== 0) arena.logUsage.clearLocation(arena, referrer.ref);
  tableGrowth.dropImage(referrer.leaf);
  return "repaired";
}

/**
 * Builds the repair request, or returns null if {@link repairLocally} must run first. It changes
 * nothing, so it may run during a command, except for a page, whose tree may be half changed.
 *
 * @param applied The version of the last fully applied log entry.
 */
export function repairRequestFor(
  store: KeyspaceStore,
  corruption: CorruptEntry,
  applied: number,
): RepairRequest | null {
  const { arena, databases, lastFlushIndex: flushVersion } = store;
  const database = databases.indexOf(corruption.db);
  const { slot } = corruption;
  const shared = { database, slot, requesterVersion: applied, flushVersion, page: undefined };
  const hashFrom = corruption.hash >>> 0;
  if (corruption.page !== undefined) {
    const found = findPage(store, corruption);
    if (found === null) return null;
    const page = pageRequestFor(store, found);
    return { ...shared, hashFrom, hashEnd: hashFrom + 1, version: 0, count: 1, page };
  }
  const referrer = referrerOf(store, corruption);
  if (referrer === null || isInMemory(store, referrer)) return null;
  const { leaf, ref } = referrer;
  if (ref !== 0) {
    // The keys that were salvaged from a leaf share one corrupt entry, but not its hash.
    const hash =
      store.hashOf(arena.views[ref >>> 16]!, arena.keyOffset(ref), arena.keyLength(ref)) >>> 0;
    const version = arena.versionIndex(ref);
    return { ...shared, hashFrom: hash, hashEnd: hash + 1, version, count: 1 };
  }
  const [words, base] = [arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2];
  const version = Math.min(imageIndexOf(words, base), applied);
  const changed = cachedOf(arena, leaf).filter((each) => arena.versionIndex(each) > version);
  return {
    ...shared,
    hashFrom: words[base + WORD_PREFIX]! >>> 0,
    hashEnd: hashEndOf(words, base),
    version,
    count: words[base + WORD_COUNT]! - changed.length,
  };
}

/**
 * Answers a repair request with a snapshot chunk, or with the contents of a page. It works with
 * either storage engine, and must be called between commands.
 *
 * @param applied The version of the last log entry that this replica has applied.
 * @throws DbError `VALUE_CORRUPT` if this replica's own records are corrupt.
 */
export function answerRepairRequest(
  store: KeyspaceStore,
  replaced: ReplacedRecords,
  request: RepairRequest,
  applied: number,
): Uint8Array | RepairRejection {
  if (request.page !== undefined) return answerPageRequest(store, request, request.page, applied);
  const isBehind = applied < request.version && !injectedBugs.repairFromLaggingReplica;
  // After a swap of databases, the same number refers to different keys.
  if (isBehind || applied < request.flushVersion) return "behind";
  if (store.lastFlushIndex > request.requesterVersion) return "changed";
  const refs = unchangedRecords(store, request);
  const isAhead = applied > request.requesterVersion;
  const isShort = refs.length < request.count;
  const detached = isAhead && isShort ? loadItems(store, replaced.itemsOf(store, request)) : [];
  try {
    const { arena } = store;
    for (const ref of detached) {
      const isKnown = refs.some((other) => keyOf(arena, other).equals(keyOf(arena, ref)));
      if (!isKnown && arena.versionIndex(ref) <= request.version) refs.push(ref);
    }
    return refs.length < request.count ? "changed" : chunkOf(store, request, refs);
  } catch (error) {
    // The file that contained a replaced value may have been deleted.
    if (isValueCorruption(error) && detached.length > 0) return "changed";
    throw error;
  } finally {
    discard(store, detached);
  }
}

function answerPageRequest(
  store: KeyspaceStore,
  request: RepairRequest,
  page: PageRequest,
  applied: number,
): Uint8Array | RepairRejection {
  if (page.bytes > limits.repairBytesMax) return "tooLong";
  const db = store.databases[request.database]!;
  const refs = unchangedRecords(store, { ...request, version: Infinity }).map((ref) => {
    if (!store.arena.isCold(ref)) return ref;
    store.locateKeyOf(db, ref);
    return store.withValue(db, ref);
  });
  return (
    findContents(store, refs, page) ?? (applied < request.requesterVersion ? "behind" : "changed")
  );
}

function chunkOf(
  store: KeyspaceStore,
  request: RepairRequest,
  refs: Ref[],
): Uint8Array | "tooLong" {
  const writer = new RecordWriter(store);
  const bytes = refs.reduce((sum, ref) => sum + writer.bytesOf(ref), CHUNK_HEADER_BYTES);
  if (bytes > limits.repairBytesMax) return "tooLong";
  const chunk = Buffer.allocUnsafeSlow(bytes);
  writer.begin(chunk);
  for (const ref of refs) {
    if (writer.write(ref, request.database) === STARTED) writer.writePiece(ref);
  }
  writeChunkHeader(writer.view, 0, bytes, CHUNK_VERSION);
  return chunk;
}

function unchangedRecords(store: KeyspaceStore, request: RepairRequest): Ref[] {
  const { arena, table } = store;
  const { slot, hashFrom, hashEnd, version } = request;
  store.adoption?.adopt(slot);
  const { roots } = store.databases[request.database]!;
  const refs: Ref[] = [];
  for (let from = hashFrom; from < hashEnd && roots[slot] !== 0;) {
    let leaf = leafOf(arena.words, roots[slot]!, from | 0);
    if (!isWholeLeaf(arena.words, leaf)) leaf = table.loadLeaf(leaf);
    from = hashEndOf(arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2);
    eachEntry(arena, leaf, (ref, hash) => {
      if (hash >>> 0 < hashFrom || hash >>> 0 >= hashEnd) return;
      if (arena.versionIndex(ref) <= version || injectedBugs.repairFromNewerData) refs.push(ref);
    });
  }
  return refs;
}

/** Loads the records of a chunk without inserting them into a table. */
class DetachedRecordLoader extends RecordLoader {
  readonly refs: Ref[] = [];

  protected override adopt(_db: StoredDatabase, ref: Ref): void {
    this.refs.push(ref);
  }
}

function load(store: KeyspaceStore, chunk: Uint8Array): Ref[] {
  const loader = new DetachedRecordLoader(store);
  // The records existed before, so snapshots in progress may share their tree nodes.
  store.nodes.createAsShared(() => loader.loadWhole(chunk));
  return loader.refs;
}

function loadItems(store: KeyspaceStore, items: readonly Uint8Array[]): Ref[] {
  const chunk = Buffer.concat([Buffer.alloc(CHUNK_HEADER_BYTES), ...items]);
  writeChunkHeader(viewOf(chunk), 0, chunk.length, CHUNK_VERSION);
  return load(store, chunk);
}

function discard(store: KeyspaceStore, detached: readonly Ref[]): void {
  for (const ref of detached) {
    if (store.arena.isTree(ref)) store.freeTreesLater(ref);
    store.arena.retire(ref);
  }
}

/**
 * Replaces the data of a corrupt entry with the records of a response. They stay in memory until
 * they are offloaded like newly written data. It must be called between commands. Returns false if
 * the response does not match, or no longer applies.
 */
export function applyRepair(
  store: KeyspaceStore,
  corruption: CorruptEntry,
  request: RepairRequest,
  chunk: Uint8Array,
): boolean {
  store.freePending();
  if (corruption.page !== undefined) {
    return findPage(store, corruption) !== null && installPage(store, corruption.page, chunk);
  }
  const referrer = referrerOf(store, corruption);
  if (referrer === null || isInMemory(store, referrer)) return false;
  if (store.databases[request.database] !== corruption.db) return false;
  // A write that was skipped since the request has given the corrupt key or leaf a later version.
  if (versionOf(store, referrer) > request.version) return false;
  const refs = load(store, chunk);
  const installed =
    referrer.ref === 0
      ? installLeaf(store, corruption.db, referrer.leaf, refs)
      : installValue(store, corruption.db, referrer, refs);
  for (const ref of installed) unlinkIfMigrating(store, corruption.db, corruption.slot, ref);
  const others = refs.filter((each) => !installed.includes(each));
  discard(store, others);
  if (installed.length === 0) return false;
  store.residency!.reader.cache.onLoad(corruption.location.length);
  return true;
}

function versionOf({ arena, writeIndex }: KeyspaceStore, { leaf, ref }: Referrer): number {
  if (ref !== 0) return arena.versionIndex(ref);
  return Math.min(imageIndexOf(arena.words[leaf >>> 16]!, (leaf & 0xffff) << 2), writeIndex);
}

function installLeaf(
  store: KeyspaceStore,
  db: StoredDatabase,
  cold: number,
  refs: readonly Ref[],
): readonly Ref[] {
  const { arena } = store;
  const { count, expiring } = absentOf(arena.words, cold);
  const absent = refs.filter((ref) => !isCachedIn(arena, cold, keyOf(arena, ref)));
  if (absent.length !== count) return [];
  db.keysWithExpiry -= expiring;
  for (const ref of absent) linkExpiry(store, db, ref);
  replaceAbsent(store, db, cold, absent);
  return absent;
}

/** Installs the record for a corrupt value. The response may include other keys with its hash. */
function installValue(
  store: KeyspaceStore,
  db: StoredDatabase,
  { leaf, ref: cold }: Referrer,
  refs: readonly Ref[],
): readonly Ref[] {
  const { arena, pins, table, tableGrowth } = store;
  const made = refs.find((ref) => keyOf(arena, ref).equals(keyOf(arena, cold)));
  if (made === undefined) return [];
  store.locateKeyOf(db, cold);
  table.replace(made);
  // A key whose value a replay could not compute has lost its expiration and release times too.
  unlinkExpiry(store, db, cold);
  linkExpiry(store, db, made);
  pins.moved(cold, made);
  arena.retire(cold);
  // The leaf's image, which is its copy in the value log, refers to the corrupt entry.
  tableGrowth.dropImage(leaf);
  return [made];
}
