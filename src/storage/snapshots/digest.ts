// Computes a fingerprint of all keys and values that does not depend on their layout or history.
import type { Ref } from "../keyspace.ts";
import { pack } from "../../base/byte-cursor.ts";
import { viewOf } from "../../base/bytes.ts";
import { PlainReader } from "../collections/plain-reader.ts";
import { halfSipHash13 } from "../tables/half-sip-hash.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { shardItemOf, putShard, putSlotRuns } from "./format.ts";
import type { KeyspaceStore } from "../store.ts";

const LANES = 4;
const METADATA_BYTES = 32;

/**
 * Returns a digest of the database, key, type, expiration time and value of every record, including
 * expired records that have not been removed. With `versions`, it also covers record versions, the
 * last removal of each slot, and slot ownership.
 *
 * @returns 32 hexadecimal digits. The digest is not resistant to deliberate collisions.
 */
export function digestOf(store: KeyspaceStore, versions: boolean): string {
  const sums = new Uint32Array(LANES);
  const metadata = new DataView(new ArrayBuffer(METADATA_BYTES));
  for (const [number, database] of store.databases.entries()) {
    // During a split, `rootOf` adopts slots, which the count of keys may not include yet.
    if (database.keys === 0 && store.adoption === null) continue;
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (database.roots[slot] === 0 && store.adoption === null) continue;
      let ref = store.cursor.seek(store.rootOf(database, slot), 0);
      for (; ref !== 0; ref = store.cursor.next()) {
        writeMetadata(store, metadata, number, ref, versions);
        addRecord(store, metadata, ref, sums);
      }
    }
  }
  if (versions) {
    addRemovals(store, metadata, sums);
    addSlots(store, sums);
  }
  return Array.from(sums, (sum) => sum.toString(16).padStart(8, "0")).join("");
}

function writeMetadata(
  store: KeyspaceStore,
  metadata: DataView,
  number: number,
  ref: Ref,
  versions: boolean,
): void {
  const { arena } = store;
  metadata.setUint8(0, number);
  metadata.setUint8(1, arena.typeOf(ref));
  metadata.setUint16(2, versions ? arena.versionPosition(ref) : 0);
  metadata.setUint32(4, arena.keyLength(ref));
  metadata.setFloat64(8, arena.expireAt(ref));
  metadata.setFloat64(16, versions ? arena.versionIndex(ref) : 0);
}

/**
 * Adds hashes of a record's metadata, key and value to the sums, with a different seed per lane.
 */
function addRecord(store: KeyspaceStore, metadata: DataView, ref: Ref, sums: Uint32Array): void {
  const { arena } = store;
  const isExternal = arena.isTree(ref) || arena.isCold(ref);
  const view = isExternal ? plainView(store, ref) : arena.views[ref >>> 16]!;
  const at = isExternal ? 0 : arena.keyOffset(ref);
  const bodyBytes = isExternal ? view.byteLength : arena.keyLength(ref) + arena.valueLength(ref);
  for (let lane = 0; lane < LANES; lane += 2) {
    const first = halfSipHash13(metadata, 0, METADATA_BYTES, lane, 0x6b76);
    const second = halfSipHash13(metadata, 0, METADATA_BYTES, lane + 1, 0x6b76);
    const body = halfSipHash13(view, at, bodyBytes, first, second);
    metadata.setInt32(24, body);
    sums[lane]! += halfSipHash13(metadata, 0, METADATA_BYTES, first, second);
    sums[lane + 1]! += halfSipHash13(metadata, 0, METADATA_BYTES, second, first);
    metadata.setInt32(24, 0);
  }
}

/** Returns the key and the plain value of a tree or a cold record in one buffer. */
function plainView(store: KeyspaceStore, ref: Ref): DataView {
  const reader = new PlainReader(store);
  reader.open(ref);
  const bytes = new Uint8Array(reader.rest);
  reader.read(bytes, 0, bytes.length);
  return viewOf(bytes);
}

/** Adds the slot ownership, unless it is still in its initial state. */
function addSlots({ ownership }: KeyspaceStore, sums: Uint32Array): void {
  if (ownership.isInitial) return;
  const runs = ownership.runs();
  const view = viewOf(pack((out) => putSlotRuns(putShard(out, shardItemOf(ownership)), runs)));
  for (let lane = 0; lane < LANES; lane++) {
    sums[lane]! += halfSipHash13(view, 0, view.byteLength, lane, 0x736c);
  }
}

/** Hashes only the first of each run of equal indexes, because a flush sets those of all slots. */
function addRemovals(store: KeyspaceStore, metadata: DataView, sums: Uint32Array): void {
  let previous = 0;
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const index = Math.max(store.removals[slot]!, store.lastFlushIndex);
    if (index === previous) continue;
    previous = index;
    metadata.setUint32(0, slot);
    metadata.setFloat64(8, index);
    for (let lane = 0; lane < LANES; lane++) {
      sums[lane]! += halfSipHash13(metadata, 0, 16, lane, 0x7265);
    }
  }
}
