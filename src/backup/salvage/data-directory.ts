// Reads the replicas in the data directory of a stopped node, without writing anything there.
import { codeOf, DbError } from "../../base/errors.ts";
import { requireDataDirectory } from "../../cluster/data-dir/convert-directory.ts";
import { type StoredIdentity, loadStoredIdentity } from "../../cluster/data-dir/identity.ts";
import { RecoveredShard, WalRecovery } from "../../cluster/data-dir/wal-recovery.ts";
import { unsavedTargetsOf } from "../../cluster/data-dir/unsaved-targets.ts";
import { UNFINISHED_FILE } from "../../cluster/data-dir/lock-directory.ts";
import { readLastRun } from "../../cluster/data-dir/log-trust.ts";
import type { Disk } from "../../platform/disk.ts";
import { type Entry, EntryType } from "../../raft/types.ts";
import { SPLIT_TERM, splitIn } from "../../replica/apply/split-state.ts";
import { SnapshotStore } from "../../replica/snapshots/snapshot-store.ts";
import { findLog } from "../../wal/recovery.ts";
import { replay } from "../../wal/replay.ts";
import type { ReplayFiles } from "../first-states.ts";
import { copyFiles } from "../new-node.ts";
import { OfflineShard, type StateHost } from "../offline-shard.ts";
import type { OpenShard, RestorableShard } from "./shard-survey.ts";

/** The memory usage is checked after this many bytes of the log. */
const STEP_BYTES = 1024 * 1024;

/** The data directory of one node. */
export interface DataDirectory {
  readonly disk: Disk;
  readonly path: string;
}

/** A node, with the replicas that have at least one entry. */
export interface StoppedNode extends StoredIdentity {
  readonly directory: DataDirectory;
  readonly replicas: readonly StoredReplica[];
  /** Whether the write-ahead log ends before a frame that is known to have been durable. */
  readonly isTruncated: boolean;
}

/**
 * Reads the identity and the write-ahead log, which stays in memory. A torn end is ignored.
 *
 * @throws DbError `NOT_A_DATA_DIRECTORY`, `RESTORE_UNFINISHED`, `IDENTITY_CORRUPT`, `WAL_CORRUPT`,
 *   `WAL_VERSION`, `LOG_LOST`.
 */
export async function readNode(host: StateHost, directory: DataDirectory): Promise<StoppedNode> {
  const { disk, path } = directory;
  await requireDataDirectory(disk, path);
  if ((await disk.list(path)).includes(UNFINISHED_FILE)) {
    const text = `${path} is the target of a restore that has not finished`;
    throw new DbError("RESTORE_UNFINISHED", text, { directory: path });
  }
  const node = (await loadStoredIdentity(disk, path))!;
  const log = await findLog(disk, `${path}/log`).catch((error: unknown) => {
    if (codeOf(error) !== "WAL_CORRUPT") throw error;
    // Replace the server's message, which advises removing the directory. Here it may be the last
    // copy of the data.
    const { facts } = error as DbError;
    const text =
      `the write-ahead log of ${path} is corrupt (${facts.file}, offset ${facts.offset}): keep ` +
      "this directory, and restore from the directories of other nodes or from a backup";
    throw new DbError("WAL_CORRUPT", text, facts);
  });
  if (log.segments.length === 0) {
    throw new DbError("LOG_LOST", `${path} has no write-ahead log`, { directory: path });
  }
  const recovery = new WalRecovery();
  await replay(log, recovery, () => null);
  const unsaved = await unsavedTargetsOf({ disk, scheduler: host.scheduler }, path, recovery);
  const replicas = new Map<number, StoredReplica>();
  // The source of a split has a lower number than its targets.
  for (const [shard, recovered] of [...recovery.shards].toSorted(([a], [b]) => a - b)) {
    const source = replicas.get(unsaved.get(shard) ?? 0) ?? null;
    replicas.set(shard, new StoredReplica(host, directory, node, shard, recovered, source));
  }
  const used = [...replicas.values()].filter(({ lastIndex }) => lastIndex > 0);
  const lastRun = await readLastRun(disk, path);
  const lastFrame = lastRun === "damaged" ? 0 : (lastRun?.lastFrame ?? 0);
  const isTruncated = log.lastSequence < Math.max(log.markedFrame, lastFrame);
  return { ...node, directory, replicas: used, isTruncated };
}

/** One replica: its snapshot and all entries after it, whether they are committed or not. */
export class StoredReplica implements RestorableShard {
  readonly shard: number;
  readonly directory: DataDirectory;
  readonly node: StoredIdentity;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly #host: StateHost;
  readonly #snapshotIndex: number;
  readonly #commitIndex: number;
  readonly #entries: readonly Entry[];
  /** The replica whose split gives this one its first state, if no snapshot has that state. */
  readonly #source: StoredReplica | null;

  constructor(
    host: StateHost,
    directory: DataDirectory,
    node: StoredIdentity,
    shard: number,
    recovered: RecoveredShard,
    source: StoredReplica | null = null,
  ) {
    const { snapshotIndex, snapshotTerm, hardState } = recovered;
    this.#host = host;
    this.#source = source;
    this.directory = directory;
    this.node = node;
    this.shard = shard;
    this.#snapshotIndex = snapshotIndex;
    this.#entries = recovered.tailAfter(snapshotIndex);
    this.lastIndex = this.#entries.at(-1)?.index ?? snapshotIndex;
    this.lastTerm = this.#entries.at(-1)?.term ?? snapshotTerm;
    this.#commitIndex = Math.min(Math.max(hardState.commit, snapshotIndex), this.lastIndex);
  }

  /** Returns the replica that the split at `index` creates of one of its targets. */
  targetOf(shard: number, index: number): StoredReplica {
    const recovered = new RecoveredShard();
    [recovered.snapshotIndex, recovered.snapshotTerm] = [index, SPLIT_TERM];
    return new StoredReplica(this.#host, this.directory, this.node, shard, recovered, this);
  }

  /**
   * Approximately the disk space that the restored shard needs.
   *
   * @param counted The files of other replicas, to which this call adds. Hard links count once.
   */
  async bytes(counted: Set<string>): Promise<number> {
    const { disk, path } = this.directory;
    let bytes = 0;
    for (const kind of ["snapshots", "values"]) {
      const subdirectory = `${path}/${kind}/shard-${this.shard}`;
      for (const name of await disk.list(subdirectory)) {
        const file = await disk.open(`${subdirectory}/${name}`, { mode: "read" });
        try {
          const key = `${this.#owner} ${(await file.identity()) ?? file.path}`;
          if (!counted.has(key)) bytes += await file.size();
          counted.add(key);
        } finally {
          await file.close();
        }
      }
    }
    return bytes;
  }

  get #owner(): string {
    return `${this.node.identity.nodeId} ${this.directory.path}`;
  }

  /** @throws DbError `SNAPSHOT_MISSING`, `SNAPSHOT_CORRUPT`; from `applyLog`, `VALUE_CORRUPT`. */
  async open(valueDirectory: string | null, files: ReplayFiles): Promise<OpenShard> {
    const state = await this.#load(valueDirectory, files);
    return { state, applyLog: (onCommitted) => this.#applyLog(state, onCommitted, this.lastIndex) };
  }

  async #load(valueDirectory: string | null, files: ReplayFiles): Promise<OfflineShard> {
    const [host, { shard }, { disk, path }] = [this.#host, this, this.directory];
    const snapshots = `${path}/snapshots/shard-${shard}`;
    const index = this.#snapshotIndex;
    const firstIndex = this.#entries[0]?.index ?? index + 1;
    const missingError = (): DbError => {
      const text = `${snapshots} has no snapshot for the Raft log, which starts at ${firstIndex}`;
      return new DbError("SNAPSHOT_MISSING", text, { directory: snapshots });
    };
    if (firstIndex !== index + 1) throw missingError();
    if (this.#source !== null) {
      const { firstStates } = files;
      if (!firstStates.has(shard, index)) {
        await this.#source.#replaySplit(index, valueDirectory !== null, files);
      }
      if (!firstStates.has(shard, index)) throw missingError();
      return firstStates.load(shard, index, valueDirectory);
    }
    if (valueDirectory !== null && (await host.disk.list(valueDirectory)).length === 0) {
      const from = { disk, path: `${path}/values/shard-${shard}`, owner: this.#owner };
      await copyFiles(host.disk, from, valueDirectory, files.copies);
    }
    const store = new SnapshotStore(disk, host.scheduler, snapshots);
    const { hashSeed } = this.node.identity;
    return OfflineShard.open(host, shard, hashSeed, valueDirectory, async (installer) => {
      if (index > 0) await store.read(await store.find(index), installer);
    });
  }

  /** Saves the first states of all targets of the split at `index`, if the log has that split. */
  async #replaySplit(index: number, hasValues: boolean, files: ReplayFiles): Promise<void> {
    const entry = this.#entries.find((each) => each.index === index);
    const split = entry?.type === EntryType.normal ? splitIn(entry.data) : null;
    if (entry === undefined || split === null) return;
    const { firstStates } = files;
    await using state = await this.#load(hasValues ? firstStates.newValueDirectory() : null, files);
    await this.#applyLog(state, () => {}, index - 1);
    const targets = split.targets.map(({ shard }) => shard);
    await firstStates.split(state, targets, () =>
      state.applier.apply(index, entry.term, entry.data, null),
    );
  }

  async #applyLog(state: OfflineShard, onCommitted: () => void, last: number): Promise<void> {
    const { applier } = state;
    if (this.#commitIndex === this.#snapshotIndex) onCommitted();
    let bytes = 0;
    for (const { index, term, type, data } of this.#entries) {
      if (index > last) return;
      if (type === EntryType.config) applier.applyMembers(data);
      if (type === EntryType.normal) applier.apply(index, term, data, null);
      else applier.skip(index, term);
      if (index === this.#commitIndex) onCommitted();
      if ((bytes += data.length) < STEP_BYTES && !state.isCacheFull) continue;
      bytes = 0;
      await state.freeMemory();
    }
  }
}
