// Finds and orders the items of a chunk without loading them, to compare two snapshots.
import { FIELD_BYTES } from "../records/record.ts";
import {
  ChunkItem,
  EXPIRY_BYTES,
  fileCountOfLeaf,
  HEAD_ITEM_BYTES,
  HEAD_SYSTEM_BYTES,
  ITEM_HAS_EXPIRY,
  leafItemBytes,
  PART_HEADER_BYTES,
  PIECE_LENGTH_BYTES,
  RECORD_HEADER_BYTES,
  REMOVAL_BYTES,
  REMOVALS_HEADER_BYTES,
  SHARD_ITEM_BYTES,
  SLOT_RUN_BYTES,
  SLOTS_HEADER_BYTES,
} from "./format.ts";

/** These first bytes of an item determine its size. */
const SIZED_BYTES = RECORD_HEADER_BYTES + EXPIRY_BYTES + PIECE_LENGTH_BYTES;

/** Returns the end of an item. A short or malformed rest of a chunk counts as one item. */
export function itemEnd(view: DataView, at: number, end: number): number {
  if (end - at < SIZED_BYTES) return end;
  const isLeaf = view.getUint8(at) === ChunkItem.leaf;
  const bytes = isLeaf ? leafItemBytes(fileCountOfLeaf(view, at)) : otherItemBytes(view, at);
  return bytes > 0 && bytes < end - at ? at + bytes : end;
}

function otherItemBytes(view: DataView, at: number): number {
  const hasExpiry = (view.getUint8(at + 3) & ITEM_HAS_EXPIRY) !== 0;
  const headerBytes = RECORD_HEADER_BYTES + (hasExpiry ? EXPIRY_BYTES : 0);
  switch (view.getUint8(at)) {
    case ChunkItem.record:
      return headerBytes + view.getUint32(at + 4, true) + view.getUint32(at + 8, true);
    case ChunkItem.logged:
      return headerBytes + view.getUint32(at + 4, true) + FIELD_BYTES;
    case ChunkItem.start:
    case ChunkItem.tree:
    case ChunkItem.paged:
      return headerBytes + PIECE_LENGTH_BYTES + view.getUint32(at + headerBytes, true);
    case ChunkItem.part:
      return PART_HEADER_BYTES + view.getUint32(at + 4, true);
    case ChunkItem.head:
      return HEAD_ITEM_BYTES + view.getUint8(at + 1) * HEAD_SYSTEM_BYTES;
    case ChunkItem.removals:
      return REMOVALS_HEADER_BYTES + view.getUint16(at + 2, true) * REMOVAL_BYTES;
    case ChunkItem.shard:
      return SHARD_ITEM_BYTES;
    case ChunkItem.slots:
      return SLOTS_HEADER_BYTES + view.getUint16(at + 2, true) * SLOT_RUN_BYTES;
    default:
      return 0;
  }
}

/** Returns whether the item from `at` to `end` is the reference to a leaf. */
export function isLeafItem(view: DataView, at: number, end: number): boolean {
  return end - at >= SIZED_BYTES && view.getUint8(at) === ChunkItem.leaf;
}

/** Compares two `leaf` items by database, slot and prefix, which is their order in a snapshot. */
export function compareLeafItems(a: DataView, aAt: number, b: DataView, bAt: number): number {
  return (
    a.getUint8(aAt + 2) - b.getUint8(bAt + 2) ||
    a.getUint16(aAt + 4, true) - b.getUint16(bAt + 4, true) ||
    a.getUint32(aAt + 8, true) - b.getUint32(bAt + 8, true)
  );
}
