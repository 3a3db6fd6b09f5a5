// The encoding of snapshot chunks. The format is in docs/internals/snapshot-format.md.
import { SYSTEM_SHARD, isTxnLock, type Ownership, type SlotRun } from "../ownership.ts";
import type { ByteWriter } from "../../base/byte-cursor.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import type { ColdLeafInfo } from "../tables/cold-page.ts";

/** "KVCH" in little-endian order. */
export const CHUNK_MAGIC = 0x4843564b;
/**
 * The version in which small hashes are in insertion order. Releases without that feature reject
 * it. No single bit flip turns one of the two versions into the other.
 */
export const CHUNK_VERSION = 4;
/**
 * The version in which the fields of all hashes are in hash order. It is written below feature
 * level 4 (see docs/internals/feature-levels.md). COMPAT(data 0.1.0)
 */
export const CHUNK_VERSION_BY_HASH = 2;
/** The size of the header that precedes a chunk's items. */
export const CHUNK_HEADER_BYTES = 16;
/** The offsets of the header's fields. */
export const CHUNK_VERSION_AT = 4;
export const CHUNK_NUMBER_AT = 8;
export const CHUNK_LENGTH_AT = 12;
/** The minimum size of a buffer into which a snapshot stream writes a chunk. */
export const CHUNK_BYTES_MIN = 1024;

/**
 * The first byte of an item. `start` and `tree` begin a record that is written in pieces, and
 * `tree` is for a large collection. `shard` and `slots` occur unless the system shard is in its
 * initial state. `logged` is a record whose value is in this node's value log, and `leaf` refers to
 * the records of a leaf in that log. `paged` begins a collection that is written page by page.
 */
export const ChunkItem = {
  head: 1,
  removals: 2,
  record: 3,
  start: 4,
  part: 5,
  end: 6,
  tree: 7,
  shard: 8,
  slots: 9,
  logged: 10,
  leaf: 11,
  paged: 12,
} as const;

/**
 * The size of the `head` item. It has a flag for whether the system database has keys, the index of
 * the state, the index of the last flush, and the key count of each database.
 */
export const HEAD_ITEM_BYTES: number = 2 + 8 + 8 + 16 * 8;
/** The additional size of the `head` item if the system database has keys. */
export const HEAD_SYSTEM_BYTES = 8;
/** A `removals` item has a count, followed by a slot and a version for each removal. */
export const REMOVALS_HEADER_BYTES = 4;
export const REMOVAL_BYTES = 10;
/**
 * The size of the fixed part of a record item, which precedes the expiration time, key and value.
 */
export const RECORD_HEADER_BYTES = 20;
export const EXPIRY_BYTES = 8;
/** The size of the length that precedes each piece of a key and value. */
export const PIECE_LENGTH_BYTES = 4;
export const PART_HEADER_BYTES: number = 4 + PIECE_LENGTH_BYTES;
export const END_ITEM_BYTES: number = 2 + 8;

/** A flag of a record item: an expiration time follows the header. */
export const ITEM_HAS_EXPIRY = 1;

/** A flag of a record item: the hash is a tree whose fields are in insertion order. */
export const ITEM_INSERTION_ORDERED = 2;

/** The flag bits from this one on contain the bits of a tree's value length above 32. */
export const ITEM_LENGTH_SHIFT = 2;

/** Fills in the header of a chunk. `length` is the size of the whole chunk. */
export function writeChunkHeader(
  view: DataView,
  number: number,
  length: number,
  version: number,
): void {
  view.setUint32(0, CHUNK_MAGIC, true);
  view.setUint32(CHUNK_VERSION_AT, version, true);
  view.setUint32(CHUNK_NUMBER_AT, number, true);
  view.setUint32(CHUNK_LENGTH_AT, length, true);
}

/** A shard's ID and migration counters, as stored in the `shard` item. See `Ownership`. */
export interface ShardItem {
  readonly shard: number;
  readonly epoch: number;
  readonly versionBase: number;
  readonly lastMigration: number;
}

export const SHARD_ITEM_BYTES: number = 2 + 4 + 3 * 8;
export const SLOTS_HEADER_BYTES = 4;
export const SLOT_RUN_BYTES = 24;

/** Returns the contents of the `shard` item for the current ownership. */
export function shardItemOf({ shard, epoch, versionBase, lastMigration }: Ownership): ShardItem {
  return { shard, epoch, versionBase, lastMigration };
}

/** Writes a `shard` item. */
export function putShard(out: ByteWriter, info: ShardItem): ByteWriter {
  out.u16(ChunkItem.shard).u32(info.shard);
  return out.u53(info.epoch).u53(info.versionBase).u53(info.lastMigration);
}

/** Writes a `slots` item. */
export function putSlotRuns(out: ByteWriter, runs: readonly SlotRun[]): ByteWriter {
  out.u16(ChunkItem.slots).u16(runs.length);
  for (const { first, count, shard, moves, move, to } of runs)
    out.u16(first).u16(count).u32(shard).u32(moves).u32(to).u53(move);
  return out;
}

/** Reads one run of slots. `move` is the lock ID at its end, which the caller has read. */
export function readSlotRun(view: DataView, at: number, move: number): SlotRun {
  return {
    first: view.getUint16(at, true),
    count: view.getUint16(at + 2, true),
    shard: view.getUint32(at + 4, true),
    moves: view.getUint32(at + 8, true),
    move,
    to: view.getUint32(at + 12, true),
  };
}

/** Returns whether a run is valid for the shard, given that the previous runs end before `from`. */
export function isRunValid(run: SlotRun, from: number, info: ShardItem): boolean {
  const { first, count, shard, moves, move, to } = run;
  const isLocked = move > 0;
  const isKnown = move <= info.lastMigration || isTxnLock(move);
  return (
    first >= from &&
    count > 0 &&
    first + count <= SLOT_COUNT &&
    (moves > 0 ? shard > 0 : shard === SYSTEM_SHARD && isLocked) &&
    (isLocked ? shard === info.shard && isKnown && to > 0 : to === 0)
  );
}

/**
 * The fixed size of a `leaf` item. A file number and a byte count follow for each file with values.
 */
export const LEAF_ITEM_BYTES = 44;
const USE_BYTES = 8;

/** The position of the leaf that a `leaf` item describes. */
export interface LeafRange {
  /** The database number that `SELECT` uses. */
  readonly database: number;
  readonly slot: number;
  readonly depth: number;
  readonly prefix: number;
}

/** Returns the size of the item for a leaf that has values in this many files. */
export function leafItemBytes(files: number): number {
  return LEAF_ITEM_BYTES + files * USE_BYTES;
}

/** Writes a `leaf` item. */
export function putLeaf(view: DataView, at: number, range: LeafRange, info: ColdLeafInfo): void {
  view.setUint8(at, ChunkItem.leaf);
  view.setUint8(at + 1, range.depth);
  view.setUint8(at + 2, range.database);
  view.setUint8(at + 3, 0);
  view.setUint16(at + 4, range.slot, true);
  view.setUint16(at + 6, info.fileUsage.length / 2, true);
  view.setInt32(at + 8, range.prefix, true);
  view.setUint32(at + 12, info.count, true);
  view.setUint32(at + 16, info.expiring, true);
  view.setUint32(at + 20, info.dueSeconds, true);
  view.setUint32(at + 24, info.image.file, true);
  view.setUint32(at + 28, info.image.offset, true);
  view.setUint32(at + 32, info.image.length, true);
  view.setInt32(at + 36, info.versionLow, true);
  view.setInt32(at + 40, info.versionHigh, true);
  const { fileUsage } = info;
  for (let index = 0; index < fileUsage.length; index++) {
    view.setUint32(at + LEAF_ITEM_BYTES + index * 4, fileUsage[index]!, true);
  }
}

/** Returns the number of files listed in a `leaf` item, which determines its length. */
export function fileCountOfLeaf(view: DataView, at: number): number {
  return view.getUint16(at + 6, true);
}

/** Reads a `leaf` item. The caller must have checked that it is complete. */
export function readLeaf(view: DataView, at: number): [LeafRange, ColdLeafInfo] {
  const range = {
    depth: view.getUint8(at + 1),
    database: view.getUint8(at + 2),
    slot: view.getUint16(at + 4, true),
    prefix: view.getInt32(at + 8, true),
  };
  const fileUsage: number[] = [];
  for (let index = 0; index < fileCountOfLeaf(view, at) * 2; index++) {
    fileUsage.push(view.getUint32(at + LEAF_ITEM_BYTES + index * 4, true));
  }
  const info = {
    count: view.getUint32(at + 12, true),
    expiring: view.getUint32(at + 16, true),
    dueSeconds: view.getUint32(at + 20, true),
    image: {
      file: view.getUint32(at + 24, true),
      offset: view.getUint32(at + 28, true),
      length: view.getUint32(at + 32, true),
    },
    versionLow: view.getInt32(at + 36, true),
    versionHigh: view.getInt32(at + 40, true),
    fileUsage,
  };
  return [range, info];
}

/**
 * The first byte of each part of a `paged` item's trees. `stored` occurs only in local snapshots.
 */
export const PagePart = { endOfTree: 0, contents: 1, stored: 2 } as const;
/** The size of the entry count and the size of the entries, which follow that byte. */
export const PAGE_SIZES_BYTES = 8;
/** The size of the file, offset, length and checksum of a stored page. Its first bytes follow. */
export const PAGE_LOCATION_BYTES = 16;
