// Reads and writes skip records: the files that list the operations of a Raft log entry that a
// shard's only replica did not apply. See docs/internals/corruption.md.
import { ByteReader, pack } from "../../base/byte-cursor.ts";
import { crc32 } from "../../base/checksum.ts";
import { DbError } from "../../base/errors.ts";
import type { Disk } from "../../platform/disk.ts";
import { readWholeFile, replaceFile } from "./small-file.ts";

const NAME = /^(\d{16})\.skip$/;
const FORMAT = 1;
const CHECKSUM_BYTES = 4;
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
  const bytes = pack((out) => {
    out.u32(0).u32(FORMAT).u53(index).u32(entryChecksum);
    for (const offset of offsets) out.u32(offset);
  });
  bytes.writeUInt32LE(checksumOf(bytes));
  return bytes;
}

/** Returns null if the bytes are corrupt or have a later format. */
export function decodeSkipRecord(bytes: Uint8Array): SkipRecord | null {
  if (bytes.length < HEADER_BYTES || bytes.length % OFFSET_BYTES !== 0) return null;
  const input = new ByteReader(bytes);
  if (input.u32() !== checksumOf(bytes) || input.u32() !== FORMAT) return null;
  const [index, entryChecksum] = [input.u53(), input.u32()];
  return { index, entryChecksum, offsets: new Set(input.toEnd(() => input.u32())) };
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
  return crc32(bytes, CHECKSUM_BYTES, bytes.length - CHECKSUM_BYTES);
}

function corrupt(file: string): DbError {
  const text =
    `${file} is corrupt or was written by a newer release. If you delete it, the node starts, ` +
    "and treats the failed writes that it lists as acknowledged";
  return new DbError("SKIP_RECORD_CORRUPT", text, { file });
}
