// Manages the changes that a node retains for the change feed: starts and stops recording for each
// replica, and deletes the oldest files to enforce `changefeed-retention`. See
// docs/internals/change-feed.md.
import { limits } from "../../base/limits/limits.ts";
import type { ShardState } from "../../replica/apply/applier.ts";
import type { ChangeFile } from "./change-file.ts";
import type { ChangeFiles } from "./change-files.ts";
import type { ChangeHolds } from "./change-holds.ts";
import { ShardHistory } from "./shard-history.ts";
import type { HybridClock, TimestampGate } from "../../replica/hybrid-clock.ts";
import type { NodeEnvironment, NodeOptions } from "../node-environment.ts";
import type { LocalShards } from "../local-shards.ts";

/** The value of the setting `changefeed-retention`. */
export interface ChangeRetention {
  readonly bytesMax: number;
  readonly ageMsMax: number;
}

/**
 * Records all changes and deletes none. It applies until the node has read the cluster's setting.
 */
export const RETAIN_ALL: ChangeRetention = { bytesMax: Infinity, ageMsMax: Infinity };

/** Files are sized so that about 1/`PARTS` of the retention limit is deleted at a time. */
const PARTS = 8;
const CHECK_INTERVAL_MS = 250;

export class RetainedChanges {
  /** By shard, including shards whose replicas have been removed from this node. */
  readonly histories: Map<number, ShardHistory> = new Map();
  /** Null if retention is disabled. */
  setting: ChangeRetention | null = null;
  /** Orders the writes while retention is enabled. */
  #gate: TimestampGate | null = null;
  readonly #environment: NodeEnvironment;
  readonly #options: NodeOptions;
  readonly #hlc: HybridClock;
  readonly #shards: LocalShards;
  /**
   * The timestamp of each state machine at the time when it was created or loaded from a snapshot.
   */
  readonly #loadedMs = new WeakMap<ShardState, number>();
  readonly #unwritten = { bytes: 0 };
  #checkedMs = -Infinity;
  #isLogFull = false;
  #holds: Pick<ChangeHolds, "earliestMs" | "bytesMax"> = { earliestMs: Infinity, bytesMax: 0 };
  #heldBytes = 0;
  #reportedMs = -Infinity;

  constructor(
    environment: NodeEnvironment,
    options: NodeOptions,
    hlc: HybridClock,
    shards: LocalShards,
  ) {
    this.#environment = environment;
    this.#options = options;
    this.#hlc = hlc;
    this.#shards = shards;
  }

  /** The total size of the files of all shards. */
  get bytes(): number {
    let bytes = 0;
    for (const { files } of this.histories.values()) bytes += files.bytes;
    return bytes;
  }

  /** The part of `bytes` that is kept only for consumers that hold it. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  get #fileBytes(): number {
    // Files grow with the held changes, so that a small retention does not produce countless files.
    const bytesMax = (this.setting?.bytesMax ?? Infinity) + this.#heldBytes;
    const shards = Math.max(1, this.#shards.size);
    return Math.min(limits.feedFileBytesMax, bytesMax / PARTS / shards);
  }

  get #directory(): string {
    return `${this.#options.directory}/kept`;
  }

  /**
   * Finds the existing files. Call it before the Raft log is replayed, so that a node that was
   * recording before its restart also records the replayed entries.
   */
  async load(): Promise<void> {
    for (const name of await this.#environment.disk.list(this.#directory)) {
      const shard = /^shard-(\d+)$/.exec(name)?.[1];
      if (shard === undefined) continue;
      this.setting = RETAIN_ALL;
      await this.#historyOf(Number(shard)).files.load();
    }
  }

  /**
   * Called when a replica has been created, empty or from a snapshot, before it applies any entry.
   */
  async onReplicaCreated(shard: number, state: ShardState): Promise<void> {
    this.#loadedMs.set(state, state.hlcMs);
    if (this.setting === null) return;
    const history = this.#historyOf(shard);
    const reached = await history.files.truncateTo(state.appliedIndex);
    if (this.#mayRecord(history)) history.record(state, reached, true);
  }

  /** Called when a replica has installed a snapshot from another node, which leaves a gap. */
  onInstalled(shard: number, state: ShardState): void {
    const history = this.histories.get(shard);
    this.#loadedMs.set(state, state.hlcMs);
    if (history?.isRecording !== true) return;
    void history.closeStretch();
    history.record(state, null, true);
  }

  /** Resolves when the changes of a replica that is being removed from this node are durable. */
  async onReplicaRemoved(shard: number): Promise<void> {
    await this.histories.get(shard)?.closeStretch();
  }

  /** Keeps the changes that consumers hold, as far as disk space allows. */
  respect(holds: ChangeHolds): void {
    this.#holds = holds;
  }

  /** Makes the writes pass `gate` whenever retention is enabled. */
  orderBy(gate: TimestampGate): void {
    this.#gate = gate;
    this.#hlc.gate = this.setting && gate;
  }

  /** @param setting Null disables retention and deletes all retained changes. */
  configure(setting: ChangeRetention | null): void {
    const wasOn = this.setting !== null;
    this.setting = setting;
    this.#hlc.gate = setting && this.#gate;
    if (setting !== null) {
      // Recording can start only at the beginning of a hybrid logical millisecond, so advance the
      // clock to the next one.
      if (!wasOn) this.#hlc.advance();
      return this.#check();
    }
    this.#heldBytes = 0;
    if (!wasOn) return;
    for (const history of this.histories.values()) {
      void history.stop();
      void history.files.remove();
    }
  }

  /**
   * Deletes all retained changes when the WAL runs out of disk space, because the WAL has priority.
   */
  onLogFull(isFull: boolean): void {
    this.#isLogFull = isFull;
    if (this.setting === null || !isFull) return;
    for (const history of this.histories.values()) history.discardAll("the disk is full");
  }

  /** Called on every tick of the node. */
  tick(): void {
    if (this.setting === null) return;
    if (this.#environment.clock.monotonicMs() - this.#checkedMs >= CHECK_INTERVAL_MS) this.#check();
  }

  async close(): Promise<void> {
    this.setting = null;
    for (const history of this.histories.values()) await history.stop();
  }

  #check(): void {
    const { ageMsMax } = this.setting!;
    this.#checkedMs = this.#environment.clock.monotonicMs();
    const nowMs = this.#environment.clock.wallMs();
    for (const [shard, { replica }] of this.#shards) {
      const history = this.#historyOf(shard);
      const { state } = replica;
      history.fileBytes = this.#fileBytes;
      if (!history.isRecording && this.#mayRecord(history)) {
        history.record(state, null, this.#loadedMs.get(state) === state.hlcMs);
      }
      const ageMs = (history.reached?.timeMs ?? 0) - history.unfinishedSinceMs;
      const isOver = nowMs - history.unfinishedSinceMs > ageMsMax;
      // The file may have grown while the limit was higher.
      const isFull = (history.files.last?.length ?? 0) >= history.fileBytes;
      if (ageMs > ageMsMax / PARTS || isOver || isFull) history.endFile();
    }
    this.#dropOldest();
  }

  #mayRecord({ pausedUntilMs }: ShardHistory): boolean {
    const nowMs = this.#environment.clock.monotonicMs();
    return this.setting !== null && !this.#isLogFull && nowMs >= pausedUntilMs;
  }

  #dropOldest(): void {
    if (this.setting === null) return;
    const expired = this.#expiredFiles(this.setting);
    this.#heldBytes = expired.reduce((sum, { file }) => sum + file.length, 0);
    if (expired.length === 0) return;
    const { earliestMs, bytesMax } = this.#holds;
    for (const { files, file } of expired) {
      if (file.until.timeMs >= earliestMs) {
        if (this.#heldBytes <= bytesMax) return;
        this.#reportBrokenHold();
      }
      this.#heldBytes -= file.length;
      files.drop(1);
    }
  }

  /** Returns the closed files that exceed the retention, oldest first. */
  #expiredFiles({ bytesMax, ageMsMax }: ChangeRetention) {
    const oldestMs = this.#environment.clock.wallMs() - ageMsMax;
    const shards = [...this.histories.values()].map(({ files }) => ({ files, at: 0 }));
    const nextOf = ({ files, at }: (typeof shards)[number]): ChangeFile => files.files[at]!;
    const expired: { files: ChangeFiles; file: ChangeFile }[] = [];
    // Leave space for the files that are still growing.
    for (let excess = this.bytes - bytesMax * (1 - 1 / PARTS); ;) {
      const [oldest] = shards
        .filter(({ files: { files, last }, at }) => at < files.length && files[at] !== last)
        .toSorted((left, right) => nextOf(left).until.timeMs - nextOf(right).until.timeMs);
      if (oldest === undefined) return expired;
      const file = nextOf(oldest);
      if (excess <= 0 && file.until.timeMs >= oldestMs) return expired;
      excess -= file.length;
      oldest.at++;
      expired.push({ files: oldest.files, file });
    }
  }

  #reportBrokenHold(): void {
    const { clock, report } = this.#environment;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#reportedMs < limits.feedRetentionPauseMs) return;
    this.#reportedMs = nowMs;
    report("warn", "no space to hold changes for a consumer", { heldBytes: this.#heldBytes });
  }

  #historyOf(shard: number): ShardHistory {
    const known = this.histories.get(shard);
    if (known !== undefined) return known;
    const directory = `${this.#directory}/shard-${shard}`;
    const made = new ShardHistory(shard, directory, this.#environment, this.#unwritten);
    made.fileBytes = this.#fileBytes;
    made.onFileEnded = () => this.#dropOldest();
    this.histories.set(shard, made);
    return made;
  }
}
