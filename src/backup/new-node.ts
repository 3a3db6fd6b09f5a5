// Creates the data directory of a node of a new cluster, around restored snapshots. A marker file
// prevents a server from starting on the directory until it is complete.
import { codeOf, DbError } from "../base/errors.ts";
import { type Identity, saveIdentity } from "../cluster/data-dir/identity.ts";
import { WalRecovery } from "../cluster/data-dir/wal-recovery.ts";
import { UNFINISHED_FILE } from "../cluster/data-dir/lock-directory.ts";
import { RESTORED_TOKEN, encodeMemberList } from "../cluster/membership/member-list.ts";
import type { Engine } from "../cluster/node-environment.ts";
import { saveShards } from "../cluster/data-dir/shard-list.ts";
import { SYSTEM_SHARD } from "../storage/ownership.ts";
import type { Disk } from "../platform/disk.ts";
import { makeDirectories, syncFile, writeAll } from "../platform/disk-file.ts";
import { isLockFile } from "../platform/lock-files.ts";
import { readAhead } from "../platform/read-ahead.ts";
import { EMPTY_CONF } from "../raft/conf-change.ts";
import type { SnapshotMeta } from "../replica/snapshots/snapshot-file.ts";
import { isNoSpace } from "../wal/segment-pool.ts";
import type { WalEnvironment } from "../wal/wal-types.ts";
import { Wal } from "../wal/wal.ts";
import { diskFullError } from "./fetch-base.ts";
import type { SharedCopies } from "./shared-copies.ts";

const COPY_BYTES = 1024 * 1024;
/** Small, because this WAL has only a few records. A server creates segments of its own size. */
const SEGMENT_BYTES = 1024 * 1024;
/** The name that file systems create in a directory that otherwise counts as empty. */
const IGNORED_NAME = "lost+found";

/**
 * Adapts snapshot metadata to the new cluster: `voters` are its members, with unknown addresses.
 */
export function metaWithVoters(meta: SnapshotMeta, voters: readonly number[]): SnapshotMeta {
  const { orderMs: _orderMs, ...rest } = meta;
  const unknownAddress = { peerPort: 0, clientPort: 0, clusterPort: 0, httpPort: 0 };
  const members = voters.map((id) => ({
    id,
    host: `restored-${id}`,
    ...unknownAddress,
    token: RESTORED_TOKEN,
  }));
  const memberList = encodeMemberList({ version: 1, lastId: Math.max(...voters), members });
  return {
    ...rest,
    conf: { ...EMPTY_CONF, voters },
    members: meta.shard === SYSTEM_SHARD ? memberList : "",
  };
}

/**
 * Runs `fill` for a directory that must be empty or missing, and empties it again on failure.
 *
 * @param subdirectories The data directories to create inside it, if it is not one itself.
 * @throws DbError `NOT_EMPTY`, `NO_ROOM`, and whatever `fill` throws.
 */
export async function fillDirectory<T>(
  disk: Disk,
  directory: string,
  fill: () => Promise<T>,
  subdirectories: readonly string[] = [],
): Promise<T> {
  await claimDirectory(disk, directory);
  const claimed = [directory];
  try {
    for (const each of subdirectories) {
      await claimDirectory(disk, each);
      claimed.unshift(each);
    }
    const result = await fill();
    for (const each of claimed) await markFinished(disk, each);
    return result;
  } catch (error) {
    if (codeOf(error) === "NOT_EMPTY" && claimed.length <= subdirectories.length) {
      // A server has started on a subdirectory. Its files must stay, and only markers were written.
      for (const each of claimed) await markFinished(disk, each);
    } else await emptyDirectory(disk, directory);
    throw isNoSpace(error) ? diskFullError(directory) : error;
  }
}

/** Creates an empty directory with the marker that keeps servers and other restores out of it. */
async function claimDirectory(disk: Disk, directory: string): Promise<void> {
  const text = `${directory} is not empty: use a new or empty directory`;
  const notEmpty = new DbError("NOT_EMPTY", text);
  // Check before locking, so that not even a lock is written to an unrelated directory.
  if ((await contentsOf(disk, directory)).length > 0) throw notEmpty;
  await makeDirectories(disk, directory);
  const lock = await disk.lock(directory).catch((error: unknown) => {
    // No server can start on such a file system, and only one restore can create the marker.
    if (codeOf(error) === "NO_LOCKS") return null;
    throw codeOf(error) === "EBUSY" ? notEmpty : error;
  });
  try {
    if ((await contentsOf(disk, directory)).length > 0) throw notEmpty;
    await writeFile(disk, `${directory}/${UNFINISHED_FILE}`, []);
    await disk.syncDirectory(directory);
  } catch (error) {
    throw codeOf(error) === "EEXIST" ? notEmpty : error;
  } finally {
    await lock?.release();
  }
}

async function contentsOf(disk: Disk, directory: string): Promise<string[]> {
  return (await disk.list(directory)).filter((name) => name !== IGNORED_NAME && !isLockFile(name));
}

/** Removes the marker, so that a server can start on the directory. */
async function markFinished(disk: Disk, directory: string): Promise<void> {
  await disk.remove(`${directory}/${UNFINISHED_FILE}`);
  await disk.syncDirectory(directory);
}

/** What the identity file of a new node records. */
interface NewNode {
  readonly identity: Identity;
  readonly engine: Engine;
  /** The value log may contain compressed values. */
  readonly hasCompressed?: boolean;
}

/** Writes a node's identity, shard list and WAL: everything except snapshots and values. */
export async function writeNode(
  environment: WalEnvironment,
  directory: string,
  { identity, engine, hasCompressed }: NewNode,
  snapshots: readonly SnapshotMeta[],
): Promise<void> {
  const { disk } = environment;
  await saveIdentity(disk, directory, identity, engine, hasCompressed);
  const others = snapshots.filter(({ shard }) => shard !== SYSTEM_SHARD);
  const createdShards = others.map(({ shard, conf }) => ({ id: shard, voters: conf.voters }));
  if (createdShards.length > 0) await saveShards(disk, directory, createdShards);
  const options = { sync: "always", segmentBytes: SEGMENT_BYTES } as const;
  const { wal } = await Wal.open(environment, `${directory}/log`, options, new WalRecovery());
  const failures: unknown[] = [];
  wal.start({
    onDurable: () => {},
    onSnapshotWanted: () => {},
    onFull: () => failures.push(diskFullError(directory)),
    onFailed: (error) => failures.push(error),
  });
  for (const { shard, index, term } of snapshots) {
    wal.appendSnapshotMetadata(shard, index, term);
    wal.appendHardState(shard, term, 0, index);
  }
  await wal.close();
  if (failures.length > 0) throw failures[0];
}

/** A directory from which files are copied. */
export interface CopySource {
  readonly disk: Disk;
  readonly path: string;
  /** Names the data directory that contains it. Hard links are recognized only within that. */
  readonly owner: string;
}

/** Creates the directory `to` on `disk`, and copies files into it. Hard links stay hard links. */
export async function copyFiles(
  disk: Disk,
  from: CopySource,
  to: string,
  copies: SharedCopies,
): Promise<void> {
  await makeDirectories(disk, to);
  for (const name of await from.disk.list(from.path)) {
    const source = await from.disk.open(`${from.path}/${name}`, { mode: "read" });
    try {
      const [path, size, identity] = [
        `${to}/${name}`,
        await source.size(),
        await source.identity(),
      ];
      await copies.place(identity && `${from.owner} ${name} ${identity}`, path, () =>
        writeFile(disk, path, readAhead(source, 0, size, COPY_BYTES, true)),
      );
    } finally {
      await source.close();
    }
  }
  await disk.syncDirectory(to);
}

/** Writes a new file and syncs it. */
export async function writeFile(
  disk: Disk,
  path: string,
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<void> {
  const file = await disk.open(path, { mode: "exclusive" });
  try {
    let position = 0;
    for await (const piece of pieces) {
      await writeAll(file, piece, position);
      position += piece.length;
    }
    await syncFile(file);
  } finally {
    await file.close();
  }
}

/** Deletes the marker last, so that no server can start on a partly deleted directory. */
async function emptyDirectory(disk: Disk, directory: string): Promise<void> {
  const names = await contentsOf(disk, directory);
  const isMarker = (name: string): number => Number(name === UNFINISHED_FILE);
  for (const name of names.toSorted((left, right) => isMarker(left) - isMarker(right))) {
    const path = `${directory}/${name}`;
    // In a data directory, files have extensions and subdirectories do not.
    if (name.includes(".")) await disk.remove(path);
    else await removeTree(disk, path);
  }
}

/** Deletes a subdirectory of a data directory, with its contents. */
export async function removeTree(disk: Disk, directory: string): Promise<void> {
  await emptyDirectory(disk, directory);
  for (const name of (await disk.list(directory)).filter(isLockFile)) {
    await disk.remove(`${directory}/${name}`);
  }
  await disk.removeDirectory(directory);
}
