// Makes the state of a shard at some time out of a backup's files, as a node does at its start.
import { DbError } from "../base/errors.ts";
import { appliedCommands } from "../commands/log/applied-commands.ts";
import { type Frame, FrameReader } from "../cluster/backups/entry-frames.ts";
import { defaultNodeOptions } from "../cluster/node-environment.ts";
import { MemoryKeyspace } from "../keyspace/memory/memory-keyspace.ts";
import { nameOf, ValueFiles } from "../keyspace/memory/value-log/value-files.ts";
import type { Clock, Scheduler } from "../platform/clock.ts";
import type { Disk } from "../platform/disk.ts";
import { makeDirectories, syncFile, writeAll } from "../platform/disk-file.ts";
import { Applier } from "../replica/apply/applier.ts";
import { SnapshotInstaller } from "../replica/snapshots/snapshots.ts";
import type { BackupFolder } from "./folder.ts";
import { piecesOf, type StoredFile, type StoredValues } from "./moment.ts";
import { orderOf } from "./part-draft.ts";
import { damaged, readStored } from "./stored-file.ts";
import type { Recipe } from "./timeline.ts";

/** What states are made with. */
export interface ReplayHost {
  /** Where they go; the backup may be on another one. */
  readonly disk: Disk;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Memory for the values of one shard, where they may leave it. */
  readonly cacheBytes: number;
  /** So many more bytes of the backup have been read. */
  readonly onRead?: (bytes: number) => void;
}

/** One shard, from its base on. */
export class Replay {
  readonly applier: Applier;
  /** Null: all values are in memory. */
  readonly values: ValueFiles | null;
  readonly #host: ReplayHost;
  readonly #folder: BackupFolder;
  readonly #recipe: Recipe;

  private constructor(
    host: ReplayHost,
    folder: BackupFolder,
    recipe: Recipe,
    values: ValueFiles | null,
  ) {
    this.#host = host;
    this.#folder = folder;
    this.#recipe = recipe;
    this.values = values;
    const [seed0, seed1] = recipe.moment.hashSeed;
    const valueLog = values === null ? {} : { valueLog: values };
    const keyspace = new MemoryKeyspace({ seed0, seed1, shard: recipe.shard, ...valueLog });
    values?.join(keyspace.store.arena.logged);
    this.applier = new Applier(keyspace, appliedCommands);
  }

  /**
   * Loads the base. To be closed.
   *
   * @param valueDirectory For values that are not in memory, those of the base among them; null
   *   where the base has none there.
   * @throws DbError `BACKUP_DAMAGED`.
   */
  static async of(
    host: ReplayHost,
    folder: BackupFolder,
    recipe: Recipe,
    valueDirectory: string | null,
  ): Promise<Replay> {
    let values: ValueFiles | null = null;
    if (valueDirectory !== null) {
      await makeDirectories(host.disk, valueDirectory);
      await copyAllValues(host, folder, recipe.base.values ?? [], valueDirectory);
      // What fails is thrown, too.
      const environment = { ...host, onFatal: () => {} };
      values = await ValueFiles.open(environment, valueDirectory, defaultNodeOptions.segmentBytes);
    }
    const replay = new Replay(host, folder, recipe, values);
    try {
      await replay.#load();
    } catch (error) {
      await replay.close();
      throw error;
    }
    return replay;
  }

  /**
   * Applies the entries up to an order time.
   *
   * @param onApplied Told of each entry with operations, behind it.
   * @throws DbError `BACKUP_DAMAGED`.
   */
  async applyUpTo(timeMs: number, onApplied?: (entry: Frame) => void): Promise<void> {
    let hasPassed = false;
    for (const file of this.#recipe.entries) {
      const path = this.#pathOf(file);
      const reader = new FrameReader(path);
      // To its end in any case: only then it is known to be the right file.
      for await (const piece of readStored(this.#folder, file)) {
        for (const frame of reader.add(piece)) {
          hasPassed ||= !this.#apply(frame, timeMs, path, onApplied);
        }
        this.#host.onRead?.(piece.length);
        await this.cool();
      }
      reader.finish();
      if (hasPassed) return;
    }
    throw damaged(this.#pathOf(this.#recipe.entries.at(-1)!), "ends before its moment");
  }

  /** Lets what is too much leave memory, where it may. */
  async cool(): Promise<void> {
    const { keyspace } = this.applier;
    while (keyspace.needsCleaning && keyspace.cleanStep(Infinity));
    const { cooler } = keyspace;
    if (cooler === null) return;
    for (const from = cooler.turns; cooler.turns - from <= 1;) {
      const excessBytes = keyspace.stats().liveBytes - this.#host.cacheBytes;
      if (excessBytes <= 0) return;
      await cooler.cool(excessBytes);
    }
  }

  async close(): Promise<void> {
    await this.values?.close();
  }

  /** False: it lies behind that time. */
  #apply(frame: Frame, timeMs: number, path: string, onApplied?: (entry: Frame) => void): boolean {
    const { applier } = this;
    const { index, term, data } = frame;
    if (index <= applier.appliedIndex) return true;
    if (index !== applier.appliedIndex + 1) {
      throw damaged(path, `has entry ${index} where ${applier.appliedIndex + 1} belongs`);
    }
    const orderMs = orderOf(frame);
    if (orderMs === null) applier.skip(index, term);
    else if (orderMs > timeMs) return false;
    else {
      applier.apply(index, term, data, null);
      onApplied?.(frame);
    }
    return true;
  }

  async #load(): Promise<void> {
    const { snapshot } = this.#recipe.base;
    if (snapshot === null) return;
    const installer = new SnapshotInstaller(this.applier, this.#host.cacheBytes);
    try {
      for await (const piece of readStored(this.#folder, snapshot)) {
        installer.add(piece);
        this.#host.onRead?.(piece.length);
        await installer.rest();
      }
      installer.finish();
    } catch (error) {
      if (!(error instanceof DbError) || error.code !== "SNAPSHOT_CORRUPT") throw error;
      throw damaged(this.#pathOf(snapshot), `is changed: the ${error.message}`);
    }
  }

  #pathOf({ name }: StoredFile): string {
    return `${this.#folder.directory}/${name}`;
  }
}

/** Two at a time: while the disk syncs one, the next is read and checked. */
async function copyAllValues(
  host: ReplayHost,
  folder: BackupFolder,
  files: readonly StoredValues[],
  directory: string,
): Promise<void> {
  const left = files.toReversed();
  const work = async (): Promise<void> => {
    try {
      for (let file = left.pop(); file !== undefined; file = left.pop()) {
        await copyValues(host, folder, file, `${directory}/${nameOf(file.number)}`);
      }
    } finally {
      left.length = 0;
    }
  };
  const works = [work(), work()];
  // Who clears the folder after a failure must find nobody writing there.
  await Promise.allSettled(works);
  await Promise.all(works);
}

async function copyValues(
  { disk, onRead }: ReplayHost,
  folder: BackupFolder,
  values: StoredValues,
  path: string,
): Promise<void> {
  const file = await disk.open(path, { mode: "exclusive" });
  let writing = Promise.resolve();
  try {
    let position = 0;
    for (const part of piecesOf(values)) {
      for await (const piece of readStored(folder, part)) {
        await writing;
        writing = writeAll(file, piece, position);
        // It may fail while the next piece is read.
        void Promise.allSettled([writing]);
        position += piece.length;
        onRead?.(piece.length);
      }
    }
    await writing;
    await syncFile(file);
  } finally {
    await Promise.allSettled([writing]);
    await file.close();
  }
}
