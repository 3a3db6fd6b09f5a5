// Implements `kvorum check`: verifies all checksums in the data directory of a stopped node, and
// that its files are consistent with each other. See docs/internals/corruption.md.
import { viewOf } from "../../base/bytes.ts";
import { codeOf, DbError } from "../../base/errors.ts";
import { limits } from "../../base/limits/limits.ts";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { decodeOperation, operationCommandId } from "../../commands/internal/operation.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import type { Scheduler } from "../../platform/clock.ts";
import type { Disk } from "../../platform/disk.ts";
import { EntryType } from "../../raft/types.ts";
import { Applier } from "../../replica/apply/applier.ts";
import {
  emptyHeader,
  ENTRY_HEADER_BYTES,
  readEntryHeader,
} from "../../replica/apply/entry-header.ts";
import { SnapshotInstaller } from "../../replica/snapshots/snapshot-manager.ts";
import { type SnapshotFile, SnapshotStore } from "../../replica/snapshots/snapshot-store.ts";
import { Args } from "../../resp/args.ts";
import { findLog, readFrames, requireFrame } from "../../wal/recovery.ts";
import { type FrameSource, replay } from "../../wal/replay.ts";
import type { WalTruncation } from "../../wal/wal-types.ts";
import { type ReadOnlyValueLog, ValuesCheck, type ValuesReport } from "./check-values.ts";
import { requireDataDirectory } from "./convert-directory.ts";
import { type Identity, loadIdentity } from "./identity.ts";
import { WalRecovery } from "./wal-recovery.ts";
import { originOf, loadShards } from "./shard-list.ts";
import { readLastRun, RUN_FILE } from "./log-trust.ts";
import { loadSkipRecords } from "./skip-record.ts";
import { unsavedTargetsOf } from "./unsaved-targets.ts";

/** One problem that the check has found. */
export interface CheckFinding {
  /** The error code, as listed in docs/reference/errors.md. */
  readonly code: string;
  /** A description that includes the file and the offset if they are known. */
  readonly message: string;
}

/** The result of checking a data directory. */
export interface CheckReport {
  readonly identity: Identity | null;
  readonly log: {
    readonly segments: number;
    readonly frames: number;
    readonly entries: number;
    readonly operations: number;
    readonly cleanShutdown: boolean;
    /**
     * A torn write at the end of the WAL, or null if there is none. It is not corruption, and the
     * next start truncates it.
     */
    readonly cut: WalTruncation | null;
  };
  readonly snapshots: { readonly file: string; readonly index: number; readonly keys: number }[];
  /** Statistics of the value log. */
  readonly values: ValuesReport;
  readonly findings: readonly CheckFinding[];
}

/**
 * Receives the current activity and the completed fraction from 0 to 1, or null if that is unknown.
 */
export type CheckProgress = (what: string, done: number | null) => void;

/** A directory that has any of these names is considered a data directory. */
const KNOWN_NAMES = ["kvorum.json", "log", "snapshots", RUN_FILE];
/** The name of a shard's directory is this prefix followed by the shard ID. */
const SHARD_PREFIX = "shard-";

/**
 * Reads and verifies everything in a data directory. Corruption is reported in the result.
 *
 * @throws DbError `NOT_A_DATA_DIRECTORY`, `EBUSY` if a server is using the directory, and the
 *   disk's errors.
 */
export async function checkDirectory(
  disk: Disk,
  scheduler: Scheduler,
  directory: string,
  onProgress: CheckProgress = () => {},
): Promise<CheckReport> {
  await requireDataDirectory(disk, directory, KNOWN_NAMES);
  const lock = await disk.lock(directory);
  try {
    return await new DirectoryCheck(disk, scheduler, directory, onProgress).run();
  } finally {
    await lock.release();
  }
}

/**
 * Recovers the shards' metadata from the WAL, but passes each entry to a callback and discards it.
 */
class StreamingRecovery extends WalRecovery {
  readonly #visit: (shard: number, index: number, type: number, bytes: Uint8Array) => void;

  constructor(visit: (shard: number, index: number, type: number, bytes: Uint8Array) => void) {
    super();
    this.#visit = visit;
  }

  override onEntry(
    shard: number,
    term: number,
    index: number,
    type: number,
    bytes: Uint8Array,
  ): void {
    super.onEntry(shard, term, index, type, bytes);
    this.shards.get(shard)!.entries.length = 0;
    this.#visit(shard, index, type, bytes);
  }
}

class DirectoryCheck {
  readonly #disk: Disk;
  readonly #scheduler: Scheduler;
  readonly #directory: string;
  readonly #onProgress: CheckProgress;
  readonly #values: ValuesCheck;
  readonly #findings: CheckFinding[] = [];
  readonly #recovery = new StreamingRecovery((...entry) => this.#checkEntry(...entry));
  readonly #args = new Args();
  #operations = 0;
  #entries = 0;
  #snapshotFiles = 0;

  constructor(disk: Disk, scheduler: Scheduler, directory: string, onProgress: CheckProgress) {
    this.#disk = disk;
    this.#scheduler = scheduler;
    this.#directory = directory;
    this.#onProgress = onProgress;
    this.#values = new ValuesCheck(disk, `${directory}/values`, {
      onCorruption: (message) => this.#add("VALUE_CORRUPT", message),
      onProgress: (part) => onProgress("reading values", part),
    });
  }

  async run(): Promise<CheckReport> {
    const identity = await this.#try(() => loadIdentity(this.#disk, this.#directory), null);
    if (identity === null && this.#findings.length === 0) {
      this.#add(
        "NO_IDENTITY",
        `${this.#directory} has no kvorum.json, so no node has been initialized in it`,
      );
    }
    this.#onProgress("reading the write-ahead log", null);
    const lastFrame = await this.#checkLastRun();
    const log = await this.#checkLog(lastFrame);
    await this.#checkShardList();
    const snapshots = await this.#checkSnapshots(identity);
    await this.#checkSkipRecords();
    await this.#checkLogExists(log.segments);
    const values = await this.#values.report();
    return { identity, log, snapshots, values, findings: this.#findings };
  }

  /** Checks that the shard list has the initial voters of every shard in the WAL. */
  async #checkShardList(): Promise<void> {
    await this.#try(async () => {
      const records = await loadShards(this.#disk, this.#directory);
      for (const id of this.#recovery.shards.keys()) {
        if (id !== SYSTEM_SHARD) originOf(id, records, this.#directory);
      }
    }, undefined);
  }

  async #checkSkipRecords(): Promise<void> {
    for (const [shard, { snapshotIndex }] of this.#recovery.shards) {
      const directory = `${this.#directory}/snapshots/${SHARD_PREFIX}${shard}`;
      const names = await this.#disk.list(directory);
      await this.#try(() => loadSkipRecords(this.#disk, directory, names, snapshotIndex), null);
    }
  }

  /**
   * Checks the run state file. Returns the last frame known to be durable, or 0 if there is none.
   */
  async #checkLastRun(): Promise<number> {
    const last = await readLastRun(this.#disk, this.#directory);
    if (last !== "damaged") return last?.lastFrame ?? 0;
    const effect =
      "the node can still start, but until it has caught up, its vote counts only if all other " +
      "voters also vote";
    this.#add("RUN_CORRUPT", `${this.#directory}/${RUN_FILE} is corrupt: ${effect}`);
    return 0;
  }

  async #checkLog(lastFrame: number): Promise<CheckReport["log"]> {
    const nothing = { segments: 0, frames: 0, cleanShutdown: true, cut: null };
    const found = await this.#try(async () => {
      const log = await findLog(this.#disk, `${this.#directory}/log`, false);
      await this.#try(async () => requireFrame(log, lastFrame), undefined);
      const read: FrameSource = (segment) => readFrames(this.#disk, segment);
      await replay(log, this.#recovery, () => null, read);
      const { segments, frames, cleanShutdown, cut } = log;
      return { segments: segments.length, frames, cleanShutdown, cut };
    }, nothing);
    return { ...found, entries: this.#entries, operations: this.#operations };
  }

  #checkEntry(shard: number, index: number, type: number, data: Uint8Array): void {
    this.#entries++;
    if (type !== EntryType.normal) return;
    const view = viewOf(data);
    const header = emptyHeader();
    try {
      readEntryHeader(view, header);
      let at = ENTRY_HEADER_BYTES;
      for (let i = 0; i < header.operations; i++) {
        const id = operationCommandId(view, at);
        at = decodeOperation(data, view, at, this.#args);
        if (appliedCommands.byId(id) === undefined) {
          throw new DbError("BAD_ENTRY", `command ${id} is not supported by this release`);
        }
        this.#operations++;
      }
    } catch (error) {
      this.#addError(error, `shard ${shard}, entry ${index}: `);
    }
  }

  async #checkSnapshots(identity: Identity | null): Promise<CheckReport["snapshots"]> {
    const checked: CheckReport["snapshots"] = [];
    /** The directory name and index of each intact snapshot. */
    const intact = new Set<string>();
    const root = `${this.#directory}/snapshots`;
    for (const name of await this.#disk.list(root)) {
      const store = new SnapshotStore(this.#disk, this.#scheduler, `${root}/${name}`);
      for (const file of await store.list()) {
        this.#snapshotFiles++;
        this.#onProgress(`reading ${file.path}`, null);
        const log = this.#values.logOf(name);
        const keyspace = await this.#load(store, file, identity, log).catch((error: unknown) => {
          // A delta that a crash has left can outlive its base file.
          const isLeftOver = codeOf(error) === "SNAPSHOT_MISSING" && !this.#isInUse(name, file);
          if (!isLeftOver) this.#addError(error, "");
          return null;
        });
        if (keyspace === null) continue;
        checked.push({ file: file.path, index: file.index, keys: keyspace.stats().keys });
        intact.add(`${name}/${file.index}`);
        if (this.#isInUse(name, file)) await this.#values.read(keyspace, log);
        await log.close();
      }
    }
    // The next start replays the splits that have no snapshot yet.
    const host = { disk: this.#disk, scheduler: this.#scheduler };
    const isListCorrupt = this.#findings.some(({ code }) => code === "SHARDS_CORRUPT");
    const unsaved = isListCorrupt
      ? null
      : await unsavedTargetsOf(host, this.#directory, this.#recovery);
    for (const [shard, { snapshotIndex }] of this.#recovery.shards) {
      if (unsaved?.has(shard) === true) continue;
      if (snapshotIndex === 0 || intact.has(`${SHARD_PREFIX}${shard}/${snapshotIndex}`)) continue;
      const text = `shard ${shard}: the write-ahead log starts after snapshot ${snapshotIndex}`;
      this.#add("SNAPSHOT_MISSING", `${text}, which is missing or corrupt in ${root}`);
    }
    return checked;
  }

  /**
   * Whether the Raft log starts after this snapshot. Any other snapshot was left by a crash, and
   * its values need not exist. If the WAL has no information, every snapshot counts as in use.
   */
  #isInUse(directory: string, { index }: SnapshotFile): boolean {
    const isLogCorrupt = this.#findings.some(({ code }) => code.startsWith("WAL_"));
    const shard = this.#recovery.shards.get(Number(directory.slice(SHARD_PREFIX.length)));
    return isLogCorrupt || shard === undefined || shard.snapshotIndex === index;
  }

  /**
   * Reports a missing WAL if the run state file or a snapshot shows that the node has run before.
   */
  async #checkLogExists(segments: number): Promise<void> {
    if (segments > 0 || this.#findings.some(({ code }) => code === "WAL_CORRUPT")) return;
    const hasRun = (await this.#disk.list(this.#directory)).includes(RUN_FILE);
    if (!hasRun && this.#snapshotFiles === 0) return;
    const text = "this node has run before, but its write-ahead log is missing";
    this.#add("LOG_LOST", `${text} from ${this.#directory}/log`);
  }

  async #load(
    store: SnapshotStore,
    file: SnapshotFile,
    identity: Identity | null,
    log: ReadOnlyValueLog,
  ): Promise<ShardKeyspace> {
    const [seed0, seed1] = identity?.hashSeed ?? [1, 2];
    const keyspace = new ShardKeyspace({ seed0, seed1, valueLog: log });
    // Keys that are loaded for the check must stay in memory, because the read-only value log
    // cannot store them.
    keyspace.offloader!.keepsKeys = true;
    const applier = new Applier(keyspace, appliedCommands);
    await store.read(file, new SnapshotInstaller(applier, limits.checkMemoryBytesMax));
    return keyspace;
  }

  async #try<T>(run: () => Promise<T>, otherwise: T): Promise<T> {
    try {
      return await run();
    } catch (error) {
      this.#addError(error, "");
      return otherwise;
    }
  }

  #addError(error: unknown, context: string): void {
    if (!(error instanceof DbError)) throw error;
    this.#add(error.code, `${context}${error.message}`);
  }

  #add(code: string, message: string): void {
    this.#findings.push({ code, message });
  }
}
