// Examines and edits a leaf image as bytes, without loading its records into a keyspace. Transfers
// between disk engines use this. The format is in docs/internals/value-log.md.
import { Buffer } from "node:buffer";
import { viewOf } from "../../base/bytes.ts";
import { NO_EXPIRY } from "../keyspace.ts";
import {
  FLAG_TIME,
  HEADER_BYTES,
  TWO_32,
  WORD_EXPIRY_HIGH,
  WORD_EXPIRY_LOW,
  WORD_VERSION_HIGH,
  WORD_VERSION_LOW,
} from "../records/record.ts";
import {
  IMAGE_FORMAT,
  IMAGE_HEAD_BYTES,
  imageIn,
  isColdAt,
  keyOffsetOf,
  ROW_BYTES,
} from "./leaf-image.ts";
import { ENTRY_HEAD_BYTES, finishEntry } from "./value-log.ts";

/** What the rows of an image contain. */
export interface ImageRows {
  readonly slot: number;
  readonly depth: number;
  readonly prefix: number;
  readonly count: number;
  /** The number of keys with an expiration time, and the earliest in Unix seconds. */
  readonly expiring: number;
  readonly dueSeconds: number;
  /** The records whose values are separate entries, as pairs of the hash and the key's offset. */
  readonly separate: readonly number[];
}

/** Examines an uncompressed image without its entry header. Returns null if it is malformed. */
export function rowsOf(view: DataView): ImageRows | null {
  const size = view.byteLength;
  if (size < IMAGE_HEAD_BYTES || view.getUint8(0) !== IMAGE_FORMAT) return null;
  const count = view.getUint32(8, true);
  const rowsEnd = IMAGE_HEAD_BYTES + count * ROW_BYTES;
  const separate: number[] = [];
  let [at, expiring, due] = [rowsEnd, 0, Infinity];
  for (let rowAt = IMAGE_HEAD_BYTES; rowAt < rowsEnd; rowAt += ROW_BYTES) {
    if (at + HEADER_BYTES > size) return null;
    const head = view.getInt32(at, true);
    const keyAt = at + keyOffsetOf(head);
    const end = at + view.getUint32(rowAt + 4, true);
    if (keyAt > end || end > size) return null;
    if (isColdAt(view, at)) separate.push(view.getInt32(rowAt, true), keyAt);
    const expireAt = (head & FLAG_TIME) === 0 ? NO_EXPIRY : expiryAt(view, at);
    if (expireAt !== NO_EXPIRY) {
      expiring++;
      due = Math.min(due, expireAt);
    }
    at = end;
  }
  if (at !== size) return null;
  return {
    slot: view.getUint16(2, true),
    depth: view.getUint8(1),
    prefix: view.getInt32(4, true),
    count,
    expiring,
    dueSeconds: expiring === 0 ? 0 : Math.max(1, Math.floor(due / 1000)),
    separate,
  };
}

function expiryAt(view: DataView, at: number): number {
  const high = view.getInt32(at + WORD_EXPIRY_HIGH * 4, true);
  return high * TWO_32 + view.getUint32(at + WORD_EXPIRY_LOW * 4, true);
}

function versionIndexAt(view: DataView, at: number): number {
  const high = view.getUint16(at + WORD_VERSION_HIGH * 4, true);
  return high * TWO_32 + view.getUint32(at + WORD_VERSION_LOW * 4, true);
}

/**
 * Returns an uncompressed entry with those records of an image's entry whose unsigned hashes are at
 * least `hashMin`, and whose version indexes are at most `indexMax`.
 */
export function filteredImage(entry: Uint8Array, hashMin: number, indexMax: number): Buffer {
  const image = imageIn(entry);
  const view = viewOf(image);
  const rowsEnd = IMAGE_HEAD_BYTES + view.getUint32(8, true) * ROW_BYTES;
  const rows: Uint8Array[] = [];
  const records: Uint8Array[] = [];
  for (let rowAt = IMAGE_HEAD_BYTES, at = rowsEnd; rowAt < rowsEnd; rowAt += ROW_BYTES) {
    const end = at + view.getUint32(rowAt + 4, true);
    if (view.getUint32(rowAt, true) >= hashMin && versionIndexAt(view, at) <= indexMax) {
      rows.push(image.subarray(rowAt, rowAt + ROW_BYTES));
      records.push(image.subarray(at, end));
    }
    at = end;
  }
  const head = entry.subarray(0, ENTRY_HEAD_BYTES + IMAGE_HEAD_BYTES);
  const made = Buffer.concat([head, ...rows, ...records]);
  made.writeUInt32LE(rows.length, ENTRY_HEAD_BYTES + 8);
  finishEntry(made, { at: 0, length: made.length, keyLength: 0, keptBytes: 0 }, "no");
  return made;
}
