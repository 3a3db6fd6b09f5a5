// Rebuilds the state of a shard at a given time from a backup. Like a node at startup, it loads a
// snapshot and then applies Raft log entries.
import { DbError } from "../base/errors.ts";
import { type EntryFrame, EntryFrameReader } from "../cluster/backup/entry-frames.ts";
import { valueFileNameOf } from "../storage/disk/value-file.ts";
import { makeDirectories, syncFile, writeAll } from "../platform/disk-file.ts";
import type { SnapshotInstaller } from "../replica/snapshots/snapshot-manager.ts";
import type { BackupDirectory } from "./backup-directory.ts";
import type { ReplayFiles } from "./first-states.ts";
import { piecesOf, type StoredFile, type StoredValues } from "./recovery-point.ts";
import { timestampOf } from "./shard-fetcher.ts";
import { OfflineShard, type StateHost } from "./offline-shard.ts";
import { corruptFileError, readStored } from "./stored-file.ts";
import type { RestoreChain } from "./restore-chain.ts";

/** The platform services and callbacks of a replay. */
export interface ReplayHost extends StateHost {
  /** Receives the number of additional bytes that have been read from the backup. */
  readonly onRead?: (bytes: number) => void;
  /** Receives each entry that is read, with its timestamp, even if it is too late to be applied. */
  readonly onEntry?: (data: Uint8Array, timeMs: number) => void;
}

/** What the replays of one restore share. */
export interface ReplayContext extends ReplayFiles {
  readonly directory: BackupDirectory;
  /** All chains that may be replayed. A split saves the first states that these start from. */
  readonly chains: readonly RestoreChain[];
}

/** The state of one shard, replayed from its base snapshot. */
export class ShardReplay {
  readonly state: OfflineShard;
  readonly #host: ReplayHost;
  readonly #context: ReplayContext;
  readonly #chain: RestoreChain;
  /** The shards whose bases are derived from this one, by the index of their split. */
  readonly #targets = new Map<number, Set<number>>();

  private constructor(
    host: ReplayHost,
    context: ReplayContext,
    chain: RestoreChain,
    state: OfflineShard,
  ) {
    this.state = state;
    this.#host = host;
    this.#context = context;
    this.#chain = chain;
    for (const last of context.chains) {
      for (let each = last; each.source !== null; each = each.source) {
        if (each.source.shard !== chain.shard) continue;
        const { index } = each.base;
        this.#targets.set(index, (this.#targets.get(index) ?? new Set<number>()).add(each.shard));
      }
    }
  }

  /**
   * Loads the base snapshot. The caller must close the result's state.
   *
   * @param valueDirectory The directory for the value log, which receives the base snapshot's value
   *   log files. May be null if it has none. Files from an earlier replay of the same `chain` are
   *   reused.
   * @throws DbError `BACKUP_DAMAGED`.
   */
  static async of(
    host: ReplayHost,
    context: ReplayContext,
    chain: RestoreChain,
    valueDirectory: string | null,
  ): Promise<ShardReplay> {
    const { shard, base, source, recoveryPoint } = chain;
    if (source !== null) {
      const { firstStates } = context;
      if (!firstStates.has(shard, base.index)) {
        const sourceValues = valueDirectory && firstStates.newValueDirectory();
        await using replay = await ShardReplay.of(host, context, source, sourceValues);
        await replay.applyUpTo(base.orderMs);
      }
      const state = await firstStates.load(shard, base.index, valueDirectory);
      return new ShardReplay(host, context, chain, state);
    }
    if (valueDirectory !== null && (await host.disk.list(valueDirectory)).length === 0) {
      await makeDirectories(host.disk, valueDirectory);
      await copyAllValues(host, context, base.values ?? [], valueDirectory);
    }
    const state = await OfflineShard.open(
      host,
      shard,
      recoveryPoint.hashSeed,
      valueDirectory,
      (installer) => loadBase(host, context.directory, base.snapshot, installer),
    );
    return new ShardReplay(host, context, chain, state);
  }

  /**
   * Applies the entries up to a hybrid logical timestamp.
   *
   * @throws DbError `BACKUP_DAMAGED`.
   */
  async applyUpTo(timeMs: number): Promise<void> {
    const { state } = this;
    const { directory, firstStates } = this.#context;
    let hasPassed = false;
    for (const file of this.#chain.entries) {
      const path = this.#pathOf(file);
      const reader = new EntryFrameReader(path);
      // Always read to the end of the file, because only then is its digest verified.
      for await (const piece of readStored(directory.store, file)) {
        for (const frame of reader.add(piece)) {
          this.#host.onEntry?.(frame.data, timestampOf(frame) ?? 0);
          const targets = this.#targets.get(frame.index);
          const isNext = frame.index === state.applier.appliedIndex + 1;
          if (targets !== undefined && isNext && timestampOf(frame)! <= timeMs) {
            await firstStates.split(state, [...targets], () => this.#apply(frame, timeMs, path));
          } else hasPassed ||= !this.#apply(frame, timeMs, path);
          if (state.isCacheFull) await state.freeMemory();
        }
        this.#host.onRead?.(piece.length);
        await state.freeMemory();
      }
      reader.finish();
      if (hasPassed) return;
    }
    throw corruptFileError(
      this.#pathOf(this.#chain.entries.at(-1)!),
      "ends before its recovery point",
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.state.close();
  }

  /** Applies one entry. Returns false if the entry is after `timeMs`. */
  #apply(frame: EntryFrame, timeMs: number, path: string): boolean {
    const { applier } = this.state;
    const { index, term, data } = frame;
    if (index <= applier.appliedIndex) return true;
    if (index !== applier.appliedIndex + 1) {
      throw corruptFileError(
        path,
        `contains log entry ${index} where entry ${applier.appliedIndex + 1} was expected`,
      );
    }
    const hlcMs = timestampOf(frame);
    if (hlcMs === null) applier.skip(index, term);
    else if (hlcMs > timeMs) return false;
    else applier.apply(index, term, data, null);
    return true;
  }

  #pathOf({ name }: StoredFile): string {
    return `${this.#context.directory.directory}/${name}`;
  }
}

async function loadBase(
  host: ReplayHost,
  { store }: BackupDirectory,
  snapshot: StoredFile | null,
  installer: SnapshotInstaller,
): Promise<void> {
  if (snapshot === null) return;
  try {
    for await (const piece of readStored(store, snapshot, true)) {
      installer.add(piece);
      host.onRead?.(piece.length);
      await installer.betweenChunks();
    }
    installer.finish();
  } catch (error) {
    if (!(error instanceof DbError) || error.code !== "SNAPSHOT_CORRUPT") throw error;
    throw corruptFileError(
      `${store.location}/${snapshot.name}`,
      `cannot be loaded: ${error.message}`,
    );
  }
}

/** Copies two files at a time, so that one is read and verified while the other is synced. */
async function copyAllValues(
  host: ReplayHost,
  { directory: backupDir, copies }: ReplayContext,
  files: readonly StoredValues[],
  directory: string,
): Promise<void> {
  const left = files.toReversed();
  const work = async (): Promise<void> => {
    try {
      while (left.length > 0) {
        const file = left.pop()!;
        const path = `${directory}/${valueFileNameOf(file.number)}`;
        const key =
          piecesOf(file)
            .map(({ name }) => name)
            .join() || null;
        await copies.place(key, path, () => copyValues(host, backupDir, file, path));
      }
    } finally {
      left.length = 0;
    }
  };
  const workers = [work(), work()];
  // Wait for both, so that no write is in progress when the directory is cleared after a failure.
  await Promise.allSettled(workers);
  await Promise.all(workers);
}

async function copyValues(
  { disk, onRead }: ReplayHost,
  directory: BackupDirectory,
  values: StoredValues,
  path: string,
): Promise<void> {
  const file = await disk.open(path, { mode: "exclusive" });
  let writing = Promise.resolve();
  try {
    let position = 0;
    for (const part of piecesOf(values)) {
      for await (const piece of readStored(directory.store, part)) {
        await writing;
        writing = writeAll(file, piece, position);
        // Prevents an unhandled rejection if the write fails while the next piece is read.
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
