// Reads and writes shards.json, which lists the node's shards other than the system shard, with
// their initial voters. A shard's Raft log cannot be interpreted without its initial configuration.
import { crc32OfText } from "../../base/checksum.ts";
import { DbError } from "../../base/errors.ts";
import type { Disk } from "../../platform/disk.ts";
import { readWholeFile, replaceFile } from "./small-file.ts";

/**
 * The name of the file in the data directory. It does not exist while the cluster has one shard.
 */
export const SHARDS_FILE = "shards.json";
const FORMAT = 1;

/** The record of one shard: its ID, and the voters of its configuration before the first entry. */
export interface ShardOrigin {
  readonly id: number;
  readonly voters: readonly number[];
  /** The shard from which this one is split off. It then has no initial voters. */
  readonly splitFrom?: number | undefined;
  /**
   * Whether this node has removed an earlier replica of the shard, and with it entries that it had
   * acknowledged. The flag stays set until a new replica, if there is one, has caught up.
   */
  readonly wasDropped?: boolean;
  /** The last index in the log of the removed replica. Absent if it is unknown. */
  readonly droppedIndex?: number | undefined;
}

/** Returns a shard's record without the fields about a removed replica. */
export function withoutDrop({ id, voters, splitFrom }: ShardOrigin): ShardOrigin {
  return { id, voters, splitFrom };
}

/**
 * Returns the record for a replica that is about to be removed, and whose log ends at `lastIndex`.
 */
export function markDropped(record: ShardOrigin, lastIndex: number): ShardOrigin {
  if (record.wasDropped === true && record.droppedIndex === undefined) return record;
  return {
    ...record,
    wasDropped: true,
    droppedIndex: Math.max(record.droppedIndex ?? 0, lastIndex),
  };
}

/**
 * The dropped indexes have a separate checksum, because the main checksum of stored files does
 * not cover them. COMPAT(data 0.6.0)
 */
function indexChecksumOf(shards: readonly ShardOrigin[]): number | undefined {
  const indexes = shards.map(({ droppedIndex }) => droppedIndex);
  return indexes.some((index) => index !== undefined) ? crc32OfText(indexes.join()) : undefined;
}

/** Returns the canonical text from which the main checksum is computed. */
function encodeShards(shards: readonly ShardOrigin[]): string {
  return JSON.stringify(
    shards.map(({ id, voters, splitFrom, wasDropped }) =>
      wasDropped === true ? { id, voters, splitFrom, wasDropped } : { id, voters, splitFrom },
    ),
  );
}

/**
 * Reads the shard list, which is empty if the file does not exist.
 *
 * @throws DbError `SHARDS_CORRUPT` if the file is corrupt or has a later format.
 */
export async function loadShards(disk: Disk, directory: string): Promise<readonly ShardOrigin[]> {
  const bytes = await readWholeFile(disk, directory, SHARDS_FILE);
  if (bytes === null) return [];
  const path = `${directory}/${SHARDS_FILE}`;
  try {
    const file = JSON.parse(Buffer.from(bytes).toString("utf8")) as {
      format: number;
      checksum: number;
      indexChecksum?: number;
      shards: readonly ShardOrigin[];
    };
    const isValid =
      file.checksum === crc32OfText(encodeShards(file.shards)) &&
      file.indexChecksum === indexChecksumOf(file.shards);
    if (file.format === FORMAT && isValid) return file.shards;
  } catch (error) {
    throw corrupt(path, error);
  }
  throw corrupt(path, undefined);
}

/**
 * Returns the record of a shard that was found in the WAL.
 *
 * @throws DbError `SHARDS_CORRUPT` if the shard is not in the list.
 */
export function originOf(
  id: number,
  shards: readonly ShardOrigin[],
  directory: string,
): ShardOrigin {
  const origin = shards.find((shard) => shard.id === id);
  if (origin === undefined) throw corrupt(`${directory}/${SHARDS_FILE}`, undefined);
  return origin;
}

/**
 * Writes the shard list durably. A shard must be listed before its first entry is written to the
 * WAL.
 */
export async function saveShards(
  disk: Disk,
  directory: string,
  shards: readonly ShardOrigin[],
): Promise<void> {
  const checksum = crc32OfText(encodeShards(shards));
  const records = shards.map(({ id, voters, splitFrom, wasDropped, droppedIndex }) => {
    const origin = { id, voters, splitFrom };
    return wasDropped === true ? { ...origin, wasDropped, droppedIndex } : origin;
  });
  const file = {
    format: FORMAT,
    checksum,
    indexChecksum: indexChecksumOf(records),
    shards: records,
  };
  const bytes = Buffer.from(`${JSON.stringify(file, null, 2)}\n`);
  await replaceFile(disk, directory, SHARDS_FILE, bytes);
}

function corrupt(path: string, cause: unknown): DbError {
  const advice =
    "Restore it from a copy of the data directory, or start this node with an empty --data " +
    "directory to resync it from the other nodes";
  const text = `${path} is corrupt or was written by a newer release. ${advice}`;
  return new DbError("SHARDS_CORRUPT", text, { file: path }, cause);
}
