// Reads and writes skip records: the files that list the operations of a Raft log entry that a
// shard's only replica did not apply. See docs/internals/corruption.md.
import { getUint53, setUint53, viewOf } from "../../base/bytes.ts";
import { crc32 } from "../../base/checksum.ts";
import { DbError } from "../../base/errors.ts";
import type { Disk } from "../../platform/disk.ts";
import { readWholeFile, replaceFile } from "./small-file.ts";

const NAME = /^(\d{16})\.skip$/;
const FORMAT = 1;
const FORMAT_AT = 4;
const INDEX_AT = 8;
const ENTRY_CHECKSUM_AT = 16;
const HEADER_BYTES = 20;
const OFFSET_BYTES = 4;

/** The operations of one entry that failed when it was first applied. */
export interface SkipRecord {
  readonly index: number;
  /** Identifies the entry, because relaxed syncing can lose it and let another take its index. */
  readonly entryChecksum: number;
  /** The offsets of the failed operations in the entry's data. */
  readonly offsets: ReadonlySet<number>;
}

/** The skip records in the snapshot directory of a shard. */
export interface StoredSkips {
  /** The indexes of all records, in ascending order. */
  readonly indexes: readonly number[];
  /** The records of the entries that will be replayed. */
  readonly records: readonly SkipRecord[];
}

/** Returns the contents of a record's file. */
export function encodeSkipRecord({ index, entryChecksum, offsets }: SkipRecord): Uint8Array {
  const bytes = new Uint8Array(HEADER_BYTES + offsets.size * OFFSET_BYTES);
  const view = viewOf(bytes);
  view.setUint32(FORMAT_AT, FORMAT, true);
  setUint53(view, INDEX_AT, index);
  view.setUint32(ENTRY_CHECKSUM_AT, entryChecksum, true);
  for (const [place, offset] of [...offsets].entries())
    view.setUint32(HEADER_BYTES + place * OFFSET_BYTES, offset, true);
  view.setUint32(0, checksumOf(bytes), true);
  return bytes;
}

/** Returns null if the bytes are corrupt or have a later format. */
export function decodeSkipRecord(bytes: Uint8Array): SkipRecord | null {
  if (bytes.length < HEADER_BYTES || bytes.length % OFFSET_BYTES !== 0) return null;
  const view = viewOf(bytes);
  if (view.getUint32(0, true) !== checksumOf(bytes)) return null;
  if (view.getUint32(FORMAT_AT, true) !== FORMAT) return null;
  const offsets = new Set<number>();
  for (let at = HEADER_BYTES; at < bytes.length; at += OFFSET_BYTES)
    offsets.add(view.getUint32(at, true));
  const entryChecksum = view.getUint32(ENTRY_CHECKSUM_AT, true);
  return { index: getUint53(view, INDEX_AT), entryChecksum, offsets };
}

/**
 * Reads the records of the entries after a snapshot.
 *
 * @param names The sorted names in the directory.
 * @throws DbError `SKIP_RECORD_CORRUPT`
 */
export async function loadSkipRecords(
  disk: Disk,
  directory: string,
  names: readonly string[],
  snapshotIndex: number,
): Promise<StoredSkips> {
  const indexes = names.filter((name) => NAME.test(name)).map((name) => Number.parseInt(name, 10));
  const records: SkipRecord[] = [];
  for (const index of indexes.filter((each) => each > snapshotIndex)) {
    const bytes = await readWholeFile(disk, directory, nameOf(index));
    const record = bytes === null ? null : decodeSkipRecord(bytes);
    if (record?.index !== index) throw corrupt(`${directory}/${nameOf(index)}`);
    records.push(record);
  }
  return { indexes, records };
}

/** Writes a record durably, and replaces an earlier one with the same index. */
export function saveSkipRecord(disk: Disk, directory: string, record: SkipRecord): Promise<void> {
  return replaceFile(disk, directory, nameOf(record.index), encodeSkipRecord(record));
}

/** Deletes a record. A crash may bring it back, which is harmless. */
export function removeSkipRecord(disk: Disk, directory: string, index: number): Promise<void> {
  return disk.remove(`${directory}/${nameOf(index)}`);
}

function nameOf(index: number): string {
  return `${String(index).padStart(16, "0")}.skip`;
}

function checksumOf(bytes: Uint8Array): number {
  return crc32(bytes, FORMAT_AT, bytes.length - FORMAT_AT);
}

function corrupt(file: string): DbError {
  const text =
    `${file} is corrupt or was written by a newer release. If you delete it, the node starts, ` +
    "and treats the failed writes that it lists as acknowledged";
  return new DbError("SKIP_RECORD_CORRUPT", text, { file });
}
