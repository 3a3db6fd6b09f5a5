// Implements `--rejoin`. A removed node writes a marker file to its data directory. At its next
// start, it moves its data into a subdirectory and joins as a new node. That data is never read
// again.
import type { Disk } from "../../platform/disk.ts";
import { type Identity, IDENTITY_FILE, loadIdentity } from "../data-dir/identity.ts";
import { readWholeFile, replaceFile } from "../data-dir/small-file.ts";
import { lockDirectory } from "../data-dir/lock-directory.ts";
import { RUN_FILE } from "../data-dir/log-trust.ts";
import { SHARDS_FILE } from "../data-dir/shard-list.ts";
import { MEMBER_CACHE_FILE } from "./member-list-cache.ts";
import { JOIN_STATE_FILE } from "./join-state.ts";

const MARKER_FILE = "removed.txt";
/** Explains why the node has stopped serving for another cluster. See `expected-member.ts`. */
export const OTHER_CLUSTER_FILE = "other-cluster.txt";
/**
 * The subdirectory with the data of the node that was most recently removed from this directory.
 */
export const REMOVED_DIRECTORY = "removed";
/**
 * The files and directories of one node, in the order in which they are moved. Anything else stays,
 * such as certificates or the data of other workers.
 *
 * The identity moves first and the WAL after the other data, because no release starts on a WAL
 * without an identity. The marker moves last, so that a start after a crash resumes the move.
 */
const NODE_FILES = [
  IDENTITY_FILE,
  JOIN_STATE_FILE,
  MEMBER_CACHE_FILE,
  RUN_FILE,
  SHARDS_FILE,
  "snapshots",
  "values",
  "kept",
  "log",
  OTHER_CLUSTER_FILE,
  MARKER_FILE,
];

/**
 * Writes the removal marker. Call it only if the removal is committed. Node IDs are never reused,
 * so the marker stays valid permanently.
 */
export function writeRemovalMarker(
  disk: Disk,
  directory: string,
  identity: Identity,
): Promise<void> {
  return replaceFile(disk, directory, MARKER_FILE, Buffer.from(markerTextOf(identity)));
}

/**
 * Moves the data of a removed node aside, so that a new node can use the directory. It resumes a
 * move that a crash interrupted.
 *
 * @returns False if the directory does not belong to a removed node. Nothing is changed then.
 * @throws DbError as `lockDirectory` and `loadIdentity` do.
 */
export async function moveRemovedDataAside(disk: Disk, directory: string): Promise<boolean> {
  const lock = await lockDirectory(disk, directory);
  try {
    const marker = await readWholeFile(disk, directory, MARKER_FILE);
    if (marker === null) return false;
    const names = await disk.list(directory);
    const aside = `${directory}/${REMOVED_DIRECTORY}`;
    if (names.includes(IDENTITY_FILE)) {
      const identity = await loadIdentity(disk, directory);
      // The marker is for a different node if another node's data has been put here since.
      if (identity === null || Buffer.from(marker).toString() !== markerTextOf(identity))
        return false;
      await clearDirectory(disk, aside);
    }
    await disk.makeDirectory(aside);
    for (const name of NODE_FILES.filter((part) => names.includes(part))) {
      await disk.rename(`${directory}/${name}`, `${aside}/${name}`);
      await disk.syncDirectory(aside);
      await disk.syncDirectory(directory);
    }
    return true;
  } finally {
    await lock.release();
  }
}

function markerTextOf({ clusterId, nodeId }: Identity): string {
  return `node ${nodeId} was removed from cluster ${clusterId}\n`;
}

async function clearDirectory(disk: Disk, directory: string): Promise<void> {
  for (const name of await disk.list(directory)) {
    const path = `${directory}/${name}`;
    // All of a node's files have an extension, and none of its directories does.
    if (name.includes(".")) await disk.remove(path);
    else {
      await clearDirectory(disk, path);
      await disk.removeDirectory(path);
    }
  }
}
