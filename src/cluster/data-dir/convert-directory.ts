// Implements `kvorum convert`, which converts the data directory of a stopped node to the other
// storage engine. Until the last step, the node can still start with its old engine. An interrupted
// conversion can be run again.
import { Buffer } from "node:buffer";
import { DbError } from "../../base/errors.ts";
import { invariant } from "../../base/invariant.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { unlessCorrupt } from "../../storage/disk/value-log.ts";
import { ValueFiles } from "../../storage/disk/value-files.ts";
import type { Clock, Scheduler } from "../../platform/clock.ts";
import type { Disk } from "../../platform/disk.ts";
import { Applier } from "../../replica/apply/applier.ts";
import { SnapshotStore, type SnapshotWriter } from "../../replica/snapshots/snapshot-store.ts";
import { newChunkBuffer, ReplicaSnapshotStream } from "../../replica/snapshots/snapshot-stream.ts";
import { SnapshotInstaller } from "../../replica/snapshots/snapshot-manager.ts";
import { findLog, requireFrame } from "../../wal/recovery.ts";
import { replay } from "../../wal/replay.ts";
import {
  CONVERTED_FILE,
  type Identity,
  IDENTITY_FILE,
  loadStoredIdentity,
  saveIdentity,
} from "./identity.ts";
import { defaultNodeOptions, type Engine } from "../node-environment.ts";
import { type RecoveredShard, WalRecovery } from "./wal-recovery.ts";
import { RESERVE_FILE } from "../resources/reserve-file.ts";
import { lockDirectory } from "./lock-directory.ts";
import { replaceFile } from "./small-file.ts";
import { unsavedTargetsOf } from "./unsaved-targets.ts";

/** The platform services and options of a conversion. */
export interface ConversionHost {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The memory that values may use while they are copied. */
  readonly cacheBytes: number;
  /** Called with the completed fraction, from 0 to 1. */
  readonly onProgress: (done: number) => void;
}

/** The result of a conversion. */
export interface Conversion {
  readonly directory: string;
  /** The engine before the conversion. */
  readonly from: Engine;
  readonly to: Engine;
  /** The total size of the rewritten snapshots. */
  readonly writtenBytes: number;
}

/**
 * Converts a data directory to the engine `to`. If it throws one of the following errors, nothing
 * has changed.
 *
 * @throws DbError for corruption, with the file and offset; `NOT_A_DATA_DIRECTORY`, `NOT_WRITABLE`
 *   or `NO_ROOM`; `EBUSY` if a server is using the directory.
 */
export async function convertDirectory(
  host: ConversionHost,
  directory: string,
  to: Engine,
): Promise<Conversion> {
  const { disk } = host;
  await requireDataDirectory(disk, directory);
  const lock = await lockDirectory(disk, directory);
  try {
    const { identity, engine: from } = (await loadStoredIdentity(disk, directory))!;
    const valueFiles = to === "disk" ? [] : await listValues(disk, directory);
    // A directory for the memory engine has value log files only if a conversion was killed in its
    // last step, or an older kvorum.json was restored. Its snapshots may then still refer to those
    // files, so it is converted again.
    if (from === to && valueFiles.length === 0) return { directory, from, to, writtenBytes: 0 };
    // The disk engine can read snapshots that contain all values, and the memory engine reads only
    // those. So only a conversion to the memory engine rewrites them.
    const writtenBytes =
      to === "disk" ? 0 : await new SnapshotConversion(host, directory, identity).run();
    if (to === "memory") await replaceFile(disk, directory, CONVERTED_FILE, Buffer.alloc(0));
    await saveIdentity(disk, directory, identity, to);
    if (to === "memory") {
      for (const path of await listValues(disk, directory)) await disk.remove(path);
      const names = await disk.list(directory);
      if (names.includes(RESERVE_FILE)) await disk.remove(`${directory}/${RESERVE_FILE}`);
    }
    return { directory, from, to, writtenBytes };
  } finally {
    await lock.release();
  }
}

/** @throws DbError `NOT_A_DATA_DIRECTORY` if the directory has none of the files in `anyOf`. */
export async function requireDataDirectory(
  disk: Disk,
  directory: string,
  anyOf: readonly string[] = [IDENTITY_FILE],
): Promise<void> {
  const names = await disk.list(directory);
  // Do not write anything, not even a lock file, into a directory that is not Kvorum's.
  if (!anyOf.some((name) => names.includes(name))) {
    const what =
      names.length === 0 ? "is empty or does not exist" : "is not a Kvorum data directory";
    throw new DbError("NOT_A_DATA_DIRECTORY", `${directory} ${what}`);
  }
}

/**
 * Reads the WAL, and returns the shards whose Raft log starts after a snapshot. That excludes the
 * targets of a split that the next start replays from the source's data.
 */
export async function recoverShards(
  host: Pick<ConversionHost, "disk" | "scheduler">,
  data: string,
): Promise<Map<number, RecoveredShard>> {
  const { disk } = host;
  const directory = `${data}/log`;
  const log = await findLog(disk, directory);
  const snapshots = await disk.list(`${data}/snapshots`);
  if (log.segments.length === 0 && snapshots.length > 0) {
    throw new DbError("LOG_LOST", `the write-ahead log is missing from ${directory}`, {
      directory,
    });
  }
  requireFrame(log);
  const recovery = new WalRecovery();
  await replay(log, recovery, () => null);
  const unsaved = await unsavedTargetsOf(host, data, recovery);
  return new Map(
    [...recovery.shards].filter(([id, { snapshotIndex }]) => snapshotIndex > 0 && !unsaved.has(id)),
  );
}

/** Lists the value log files of all shards. */
async function listValues(disk: Disk, directory: string): Promise<string[]> {
  const paths: string[] = [];
  for (const shard of await disk.list(`${directory}/values`)) {
    const valuesDir = `${directory}/values/${shard}`;
    paths.push(...(await disk.list(valuesDir)).map((name) => `${valuesDir}/${name}`));
  }
  return paths;
}

/** Rewrites the snapshots of all shards so that they contain their values instead of references. */
class SnapshotConversion {
  readonly #host: ConversionHost;
  readonly #directory: string;
  readonly #identity: Identity;
  readonly #writers: SnapshotWriter[] = [];

  constructor(host: ConversionHost, directory: string, identity: Identity) {
    this.#host = host;
    this.#directory = directory;
    this.#identity = identity;
  }

  /**
   * Returns the bytes written. The old snapshots are replaced only when all new ones are complete.
   */
  async run(): Promise<number> {
    const writers = this.#writers;
    try {
      const shards = await recoverShards(this.#host, this.#directory);
      for (const [shard, { snapshotIndex: index }] of shards) {
        await this.#write(shard, index, (done) => {
          this.#host.onProgress((writers.length - 1 + done) / shards.size);
        });
      }
      invariant(
        writers.length === shards.size,
        "no snapshot is replaced before all have been written",
      );
      // A crash in this loop is safe, because the disk engine can read the rewritten snapshots too.
      for (const writer of writers) await writer.finish();
    } catch (error) {
      for (const writer of writers) await writer.discard();
      throw error;
    }
    return writers.reduce((sum, { bytesWritten }) => sum + bytesWritten, 0);
  }

  async #write(shard: number, index: number, onProgress: (done: number) => void): Promise<void> {
    const { disk, clock, scheduler, cacheBytes } = this.#host;
    const store = new SnapshotStore(disk, scheduler, `${this.#directory}/snapshots/shard-${shard}`);
    invariant(index > 0, "only a shard that has a snapshot is rewritten");
    const file = await store.find(index);
    const onFatal = (error: Error): void => {
      throw error;
    };
    const values = await ValueFiles.open(
      { disk, clock, onFatal },
      `${this.#directory}/values/shard-${shard}`,
      defaultNodeOptions.segmentBytes,
    );
    try {
      const [seed0, seed1] = this.#identity.hashSeed;
      const keyspace = new ShardKeyspace({ seed0, seed1, shard, valueLog: values });
      const { logUsage } = keyspace;
      values.addUser(logUsage);
      const applier = new Applier(keyspace, appliedCommands);
      const meta = await store.read(file, new SnapshotInstaller(applier, cacheBytes));
      const bytes = keyspace.stats().liveBytes + logUsage.bytes;
      await this.#requireDiskSpace(bytes);
      const writer = await store.createWriter(file.index, file.term);
      this.#writers.push(writer);
      // Writing the snapshot loads values and keys, so the loop offloads them again to limit memory
      // use.
      const stream = new ReplicaSnapshotStream(applier, meta);
      const buffer = newChunkBuffer();
      for (;;) {
        await stream.prepare();
        const piece = withKeyInError(keyspace, () => stream.next(buffer));
        if (piece === null) break;
        await writer.write(piece);
        const excessBytes = keyspace.stats().liveBytes - cacheBytes;
        if (excessBytes > 0) await keyspace.offloader!.offload(excessBytes);
        onProgress(Math.min(1, writer.bytesWritten / bytes));
      }
    } finally {
      await values.close();
    }
  }

  async #requireDiskSpace(bytes: number): Promise<void> {
    const freeBytes = await this.#host.disk.freeBytes(this.#directory);
    if (bytes <= freeBytes) return;
    const mebibytes = [bytes, freeBytes].map((each) => Math.ceil(each / 1024 ** 2));
    const text =
      `the conversion needs ${mebibytes[0]} MiB of free disk space, but only ${mebibytes[1]} ` +
      "MiB is available. Free up disk space and run the command again";
    throw new DbError("NO_ROOM", text, { directory: this.#directory, bytes, freeBytes });
  }
}

/** Calls `read`, and adds the affected key and advice to a `VALUE_CORRUPT` error. */
function withKeyInError<T>(keyspace: ShardKeyspace, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof DbError) || error.code !== "VALUE_CORRUPT") throw error;
    const { file, offset } = error.facts;
    const key = keyAt(keyspace, Number(/(\d+)\.values$/.exec(String(file))?.[1]), Number(offset));
    const keyText = key === null ? "" : ` (key ${key})`;
    const advice =
      "Nothing was changed. If the cluster has other replicas, start the node, and it will " +
      "repair the data from them. Otherwise, add --repair to discard the corrupt data, list " +
      "the affected keys, and continue";
    const text = `${error.message}${keyText}. ${advice}`;
    throw new DbError(error.code, text, error.facts, error.cause);
  }
}

/**
 * Describes the key whose value is at a location in the value log. Returns null if none is found.
 */
function keyAt(keyspace: ShardKeyspace, file: number, offset: number): string | null {
  let found: string | null = null;
  for (let database = 0; database < DATABASE_COUNT; database++) {
    const visit = (ref: number): boolean => {
      if (!keyspace.isCold(ref)) return true;
      const place = keyspace.locationOf(ref);
      if (place.file !== file || place.offset !== offset) return true;
      found = `${JSON.stringify(keyspace.keyOf(ref).toString())} in database ${database}`;
      return false;
    };
    // A corrupt hash table leaf ends the iteration, and has no single key to report.
    unlessCorrupt(() => keyspace.walk(database, { slot: 0, hash: 0 }, visit));
  }
  return found;
}
