// Backs up a running cluster to a store, once or continuously. Each backup is a recovery point:
// a consistent cut (the entries of all shards up to one timestamp), stored as base snapshots plus
// Raft log entries. See docs/internals/backups.md.
import { DbError } from "../base/errors.ts";
import { limits } from "../base/limits/limits.ts";
import type { Cut, ShardEnd } from "../cluster/backup/backup-types.ts";
import { newClusterId } from "../cluster/data-dir/identity.ts";
import { type Clock, type Scheduler, sleep, type Timer } from "../platform/clock.ts";
import type { Random } from "../platform/random.ts";
import { LATEST_LEVEL } from "../base/features.ts";
import { requireServerLevel } from "../base/old-server.ts";
import { isNoSpace } from "../wal/segment-pool.ts";
import { diskFullError } from "./fetch-base.ts";
import { BackupDirectory } from "./backup-directory.ts";
import { type DraftShards, reusableBases, staleShards } from "./base-sharing.ts";
import { Inspection } from "./inspection.ts";
import { bytesOf, filesOf, type RecoveryPoint, shardBackupOf } from "./recovery-point.ts";
import {
  type ConnectToNode,
  isTransientError,
  transientError,
  type SourceNode,
  SourceNodes,
} from "./source-nodes.ts";
import { ShardFetcher, type PreviousShardBackup } from "./shard-fetcher.ts";
import { type BackupStore, isRefusal } from "./backup-store.ts";
import { recoveryPointOrError, type RestoreChain, rootOf, timeText } from "./restore-chain.ts";

const RETRY_MS = 250;
/** Limits the retries of attempts that make progress and then fail, which never time out. */
const FAILURES_MAX = 200;

/** The platform services, options and callbacks of a backup. */
export interface BackupHost {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly connect: ConnectToNode;
  /** Whether the backup is continuous. Nodes then retain their Raft log for the next call. */
  readonly isContinuous: boolean;
  /**
   * Whether shards without a quorum are left out instead of failing the backup. It must not be
   * combined with `isContinuous`.
   */
  readonly allowsPartial?: boolean;
  /** The maximum age of a base snapshot before a new one is fetched. */
  readonly baseMsMax?: number;
  /** The backup fails if its attempts make no progress for this long. */
  readonly retryTimeoutMs: number;
  /** Reports the bytes fetched for the current recovery point, and the total known so far. */
  readonly onProgress?: (bytes: number, allBytes: number) => void;
  /** Called when an attempt has failed and will be retried. */
  readonly onRetry?: (error: DbError) => void;
  /** Called when an earlier file is missing or corrupt, so that a new base snapshot is fetched. */
  readonly onCorruption?: (error: DbError) => void;
  /** Called with a problem that does not stop the backup. */
  readonly warn?: (text: string) => void;
}

/** The recovery point that is being taken, or that may still be extended. */
interface RecoveryPointDraft extends DraftShards {
  readonly previous: RecoveryPoint | null;
  /**
   * The monotonic time of its first commit, with that cut's timestamp and highest shard number.
   * Null until then.
   */
  first: { readonly atMs: number; readonly timeMs: number; readonly lastShard: number } | null;
  /** Whether an entry file has reached the store's `extendBytesMax`. */
  isFull?: boolean;
}

export class Backup {
  readonly directory: BackupDirectory;
  readonly #host: BackupHost;
  readonly #nodes: SourceNodes;
  #draft: RecoveryPointDraft | null = null;
  /** The number of the last recovery point that this process took, or 0 before the first. */
  #takenNumber = 0;
  #bytes = 0;
  #allBytes = 0;
  /** When an attempt last made progress, in monotonic time. */
  #progressMs = 0;

  private constructor(host: BackupHost, nodes: SourceNodes, directory: BackupDirectory) {
    this.#host = host;
    this.#nodes = nodes;
    this.directory = directory;
  }

  /**
   * Connects to the cluster, and locks the directory for it. @throws As
   * `BackupDirectory.openForWriting`.
   */
  static async open(host: BackupHost, store: BackupStore): Promise<Backup> {
    const nodes = new SourceNodes(host.connect, host.allowsPartial === true);
    const startedMs = host.clock.monotonicMs();
    try {
      const { clusterId } = await retryTransient(
        host,
        () => startedMs,
        () => nodes.cut(),
      );
      const directory = await BackupDirectory.openForWriting(
        store,
        clusterId,
        newClusterId(host.random),
      );
      return new Backup(host, nodes, directory);
    } catch (error) {
      nodes.close();
      throw error;
    }
  }

  /**
   * Takes a recovery point that includes every write acknowledged before the call. A continuous
   * backup extends its last recovery point instead, until that reaches its maximum age.
   *
   * @throws DbError `BACKUP_FAILED` after the retry timeout, `NO_ROOM`, `REFUSED`, `BACKUP_NEWER`,
   *   `BACKUP_DAMAGED`. Existing recovery points are unchanged.
   */
  async take(): Promise<RecoveryPoint> {
    [this.#bytes, this.#allBytes, this.#progressMs] = [0, 0, this.#host.clock.monotonicMs()];
    try {
      return (await this.#extend()) ?? (await this.#takeRestorable());
    } catch (error) {
      await this.endRecoveryPoint();
      throw isNoSpace(error) ? diskFullError(this.directory.directory) : error;
    } finally {
      this.#nodes.retryMissing();
    }
  }

  /**
   * The number of the newest recovery point whose files no longer change, or 0 if there is none.
   */
  get completeNumber(): number {
    return this.#draft === null ? (this.directory.numbers.at(-1) ?? 0) : this.#draft.number - 1;
  }

  /** Updates the backup age that the cluster shows. A partial backup does not count for it. */
  async report(recoveryPoint: RecoveryPoint, where: string): Promise<void> {
    if (recoveryPoint.missingShards !== undefined) return;
    await this.#nodes.report(
      this.directory.label.name,
      recoveryPoint.timeMs,
      where,
      this.#host.isContinuous,
    );
  }

  async close(): Promise<void> {
    this.#nodes.close();
    await this.endRecoveryPoint();
    await this.directory.close();
  }

  /** Extends the current recovery point. Returns null if a new one must be taken. */
  async #extend(): Promise<RecoveryPoint | null> {
    const draft = this.#draft;
    if (draft === null) return null;
    const ageMs = this.#host.clock.monotonicMs() - draft.first!.atMs;
    try {
      const isOpen = ageMs < limits.backupRotationMsMax && draft.isFull !== true;
      const cut = isOpen ? await this.#nodes.cut() : null;
      if (cut !== null && (await this.#fetchNewEntries(draft, cut)))
        return await this.#commit(draft, cut);
    } catch (error) {
      if (!isTransientError(error)) throw error;
    }
    await this.endRecoveryPoint();
    return null;
  }

  async #fetchNewEntries(
    { fetchers, first }: RecoveryPointDraft,
    { shards, lastShard }: Cut,
  ): Promise<boolean> {
    if (shards.length !== fetchers.size || lastShard !== first!.lastShard) return false;
    for (const end of shards) {
      const fetcher = fetchers.get(end.shard);
      if (fetcher === undefined || !(await fetcher.fetchEntries(end))) return false;
      await fetcher.retainLog(true);
    }
    return true;
  }

  /** Takes a new recovery point, and another if files that it needs vanished during the fetch. */
  async #takeRestorable(): Promise<RecoveryPoint> {
    for (let isLast = false; ; isLast = true) {
      const recoveryPoint = await this.#takeNew();
      await this.directory.refresh();
      const [corruption] = (await (await Inspection.of(this.directory)).chainsOf(recoveryPoint))
        .corruption;
      if (corruption === undefined) return recoveryPoint;
      if (isLast) throw corruption;
      await this.endRecoveryPoint();
    }
  }

  async #takeNew(): Promise<RecoveryPoint> {
    const draft = await this.#newDraft();
    this.#draft = draft;
    this.#progressMs = this.#host.clock.monotonicMs();
    const attempt = (): Promise<Cut> =>
      this.#fill(draft).catch((error: unknown) => {
        this.#nodes.retryMissing();
        throw error;
      });
    const recoveryPoint = await this.#commit(
      draft,
      await retryTransient(this.#host, () => this.#progressMs, attempt),
    );
    if (recoveryPoint.shards.some(({ base }) => base !== null)) {
      // Failed attempts may have left other base snapshots.
      const named = new Set(filesOf(recoveryPoint).map(({ name }) => name));
      await this.#removeLeftovers((name, number) => number >= draft.number && !named.has(name));
    }
    this.#nodes.clearFailures();
    if (!this.#host.isContinuous) await this.endRecoveryPoint();
    return recoveryPoint;
  }

  /**
   * Starts a recovery point. A shard whose earlier files are not intact gets a new base snapshot.
   */
  async #newDraft(): Promise<RecoveryPointDraft> {
    const { directory } = this;
    const isFirst = this.#takenNumber === 0;
    await directory.refresh();
    const last = Math.max(directory.numbers.at(-1) ?? 0, this.#takenNumber);
    // Remove the files that a killed backup may have left.
    if (isFirst) await this.#removeLeftovers((_name, number) => number > last);
    const empty = { number: last + 1, chains: new Map(), fetchers: new Map(), first: null };
    const previous = last === 0 ? null : await recoveryPointOrError(directory, last);
    if (previous instanceof DbError) this.#host.onCorruption?.(previous);
    if (previous === null || previous instanceof DbError) return { ...empty, previous: null };
    const inspection = await Inspection.of(directory, isFirst ? limits.backupVerifyBytesMax : 0);
    const isThorough = (chain: RestoreChain): boolean => isFirst || this.#needsBase(chain);
    const { chains, corruption } = await inspection.chainsOf(previous, isThorough);
    for (const error of corruption) this.#host.onCorruption?.(error);
    return { ...empty, previous, chains };
  }

  /** Fetches the entries first, so that nodes need not retain their log during long transfers. */
  async #fill(draft: RecoveryPointDraft): Promise<Cut> {
    for (;;) {
      const cut = await this.#nodes.cut();
      this.#requireCompatible(draft, cut);
      await this.#dropAbsent(draft, cut);
      for (const end of cut.shards) await this.#replaceLostNode(draft, end);
      if (!(await this.#fetchOrHoldBases(draft, cut))) continue;
      for (const end of cut.shards) {
        await this.#runShardStep(draft, end, (fetcher) =>
          fetcher.retainLog(this.#host.isContinuous),
        );
      }
      await this.#fetchBases(draft, cut);
      const stale = staleShards(draft);
      if (stale.length === 0) return cut;
      for (const shard of stale) {
        await draft.fetchers.get(shard)!.close();
        draft.fetchers.delete(shard);
      }
    }
  }

  /** Fetches the entries of all shards. Returns false if another cut is needed first. */
  async #fetchOrHoldBases(draft: RecoveryPointDraft, { shards }: Cut): Promise<boolean> {
    const unfetched = new Set<number>();
    for (const end of shards) {
      const { shard, splitFrom = 0 } = end;
      // A new shard's base can be derived only once the entries of its source have been fetched.
      const isNew = draft.previous !== null && !draft.chains.has(shard);
      const waits = isNew && unfetched.has(splitFrom) && !draft.fetchers.has(shard);
      if (waits || !(await this.#runShardStep(draft, end, (it) => it.fetchOrHoldBase(end)))) {
        unfetched.add(shard);
      }
    }
    return unfetched.size === 0;
  }

  /**
   * Drops the files of shards that this cut no longer includes. A shard may have left the placement
   * plan, or lost its quorum, since an earlier attempt.
   */
  async #dropAbsent({ fetchers, number }: RecoveryPointDraft, { shards }: Cut): Promise<void> {
    for (const [shard, fetcher] of fetchers) {
      if (shards.some((end) => end.shard === shard)) continue;
      fetchers.delete(shard);
      await fetcher.close();
      await this.#removeLeftovers(
        (name, of) => of === number && name.startsWith(`shard-${shard}/`),
      );
    }
  }

  /**
   * If a shard's node has disconnected, continues on another node. If the lost node held a base
   * snapshot that was not fetched yet, the shard starts over instead.
   */
  async #replaceLostNode({ fetchers }: RecoveryPointDraft, end: ShardEnd): Promise<void> {
    const fetcher = fetchers.get(end.shard);
    if (fetcher === undefined || fetcher.node.isOpen) return;
    if (fetcher.needsNode) {
      fetchers.delete(end.shard);
      await fetcher.close();
    } else fetcher.node = await this.#nodes.nodeWithReplica(end, this.directory.label.name, 0);
  }

  /**
   * Fetches the base snapshots. This may take hours, so a continuous backup keeps asking the nodes
   * to retain their Raft log.
   */
  async #fetchBases(draft: RecoveryPointDraft, { shards }: Cut): Promise<void> {
    const { scheduler, isContinuous } = this.#host;
    let timer: Timer | null = null;
    const renewRetention = (): void => {
      timer = scheduler.after(limits.catchUpPauseMsMax / 3, () => {
        // Errors are ignored here. The next recovery point detects a lost node.
        void Promise.allSettled(
          [...draft.fetchers.values()].map((fetcher) => fetcher.retainLog(true)),
        );
        renewRetention();
      });
    };
    if (isContinuous) renewRetention();
    try {
      for (const end of shards)
        await this.#runShardStep(draft, end, (fetcher) => fetcher.fetchBase(reusableBases(draft)));
    } finally {
      (timer as Timer | null)?.cancel();
    }
  }

  #requireCompatible({ previous }: RecoveryPointDraft, { level, timeMs }: Cut): void {
    requireServerLevel(level);
    if (level > LATEST_LEVEL) {
      throw new DbError(
        "BACKUP_NEWER",
        "the cluster runs a newer release: take the backup with the kvorum command of that release",
      );
    }
    if (previous === null || timeMs > previous.timeMs) return;
    throw new DbError(
      "BACKUP_FOREIGN",
      `${this.directory.directory} already contains a later recovery point of this cluster ` +
        `(${timeText(previous.timeMs)}), so the cluster has been rolled back to an earlier copy ` +
        "of its files. Back up to another directory",
    );
  }

  /**
   * Runs `step` with a shard's fetcher. Returns false if the node now holds (keeps for download) a
   * base snapshot that may be newer than this cut. The caller must then take another cut.
   */
  async #runShardStep(
    draft: RecoveryPointDraft,
    end: ShardEnd,
    step: (fetcher: ShardFetcher) => Promise<boolean | void>,
  ): Promise<boolean> {
    const { shard } = end;
    let fetcher = draft.fetchers.get(shard);
    try {
      if (fetcher === undefined) {
        const { previous, needsBase } = this.#previousOf(draft, shard);
        const source = draft.fetchers.get(end.splitFrom ?? 0);
        // Value log files of the last base snapshot can be reused only from the same node. A new
        // shard's files and first entries are on the node that serves the source of its split.
        const base = previous && rootOf(draft.chains.get(shard)!).base;
        const sharesValues = needsBase && base?.values !== null;
        const wanted = (sharesValues ? base : previous?.backup)?.nodeId ?? source?.node.id ?? 0;
        const node = await this.#nodes.nodeWithReplica(end, this.directory.label.name, wanted);
        const [{ directory }, { number }] = [this, draft];
        const callbacks = { onBytes: this.#onBytes, otherReplicas: this.#otherReplicas };
        fetcher = new ShardFetcher({ directory, number, shard, previous, ...callbacks }, node);
        draft.fetchers.set(shard, fetcher);
        const isDerived = previous === null && source && (await fetcher.deriveFrom(source));
        if (needsBase && isDerived !== true) {
          await fetcher.hold();
          return false;
        }
      }
      return (await step(fetcher)) !== false;
    } catch (error) {
      if (fetcher === undefined || !isTransientError(error)) throw error;
      this.#nodes.recordFailure(fetcher.node.id);
      if (fetcher.node.isOpen) {
        draft.fetchers.delete(shard);
        await fetcher.close();
      }
      throw transientError(
        `cannot back up shard ${shard} from node ${fetcher.node.id}: ${error.message}`,
      );
    }
  }

  #previousOf(
    { previous: before, chains }: RecoveryPointDraft,
    shard: number,
  ): { readonly previous: PreviousShardBackup | null; readonly needsBase: boolean } {
    const chain = chains.get(shard);
    if (chain === undefined) return { previous: null, needsBase: true };
    const previous = { backup: shardBackupOf(before!, shard)!, base: chain.base };
    return { previous, needsBase: this.#needsBase(chain) };
  }

  #needsBase(chain: RestoreChain): boolean {
    // A derived base is as old as the snapshot from which it is replayed.
    const [{ base, recoveryPoint }, { entries }] = [rootOf(chain), chain];
    const { clock, baseMsMax = Infinity } = this.#host;
    const isOld =
      clock.wallMs() - recoveryPoint.takenAtMs > Math.min(baseMsMax, limits.backupBaseMsMax);
    const logBytesMax = Math.max(limits.backupLogBytesMin, base.snapshot?.bytes ?? 0);
    return isOld || bytesOf(entries.slice(1)) > logBytesMax;
  }

  readonly #otherReplicas = (end: ShardEnd, except: number): AsyncIterable<SourceNode> =>
    this.#nodes.otherReplicas(end, this.directory.label.name, except);

  readonly #onBytes = (expectedBytes: number, fetchedBytes: number): void => {
    this.#allBytes += expectedBytes;
    this.#bytes += fetchedBytes;
    if (fetchedBytes > 0) this.#progressMs = this.#host.clock.monotonicMs();
    this.#host.onProgress?.(this.#bytes, this.#allBytes);
  };

  async #commit(draft: RecoveryPointDraft, cut: Cut): Promise<RecoveryPoint> {
    const { timeMs, hashSeed, lastShard, missingShards, shards: ends } = cut;
    const { clock } = this.#host;
    const shards = [];
    for (const { shard } of ends) shards.push(await draft.fetchers.get(shard)!.sync());
    const recoveryPoint: RecoveryPoint = {
      number: draft.number,
      timeMs,
      firstMs: draft.first?.timeMs ?? timeMs,
      takenAtMs: clock.wallMs(),
      level: cut.level,
      hashSeed,
      shards,
      ...(missingShards !== undefined && { missingShards }),
      lastShard,
    };
    await this.directory.commit(recoveryPoint);
    this.#takenNumber = recoveryPoint.number;
    for (const fetcher of draft.fetchers.values()) fetcher.onCommitted();
    const { extendBytesMax } = this.directory.store;
    draft.isFull = shards.some(({ entries }) => entries.bytes >= extendBytesMax);
    draft.first ??= { atMs: clock.monotonicMs(), timeMs, lastShard };
    return recoveryPoint;
  }

  async #removeLeftovers(isUnused: (name: string, number: number) => boolean): Promise<void> {
    try {
      await this.directory.removeLeftovers(isUnused);
    } catch (error) {
      if (!isRefusal(error)) throw error;
      this.#host.warn?.(`the files of an interrupted backup were not deleted: ${error.message}`);
    }
  }

  /**
   * Stops extending the current recovery point, and deletes its files unless it was committed. The
   * next one first checks the files it builds on.
   */
  async endRecoveryPoint(): Promise<void> {
    const draft = this.#draft;
    if (draft === null) return;
    this.#draft = null;
    for (const fetcher of draft.fetchers.values()) await fetcher.close();
    if (await this.directory.has(draft.number)) return;
    await this.#removeLeftovers((_name, number) => number >= draft.number);
  }
}

/** Retries an attempt after transient errors, until it has made no progress for too long. */
async function retryTransient<T>(
  { clock, scheduler, retryTimeoutMs, onRetry }: BackupHost,
  progressMs: () => number,
  attempt: () => Promise<T>,
): Promise<T> {
  for (let failures = 1; ; failures++) {
    try {
      return await attempt();
    } catch (error) {
      const isOver =
        clock.monotonicMs() - progressMs() > retryTimeoutMs || failures === FAILURES_MAX;
      if (!isTransientError(error) || isOver) throw error;
      onRetry?.(error);
      await sleep(scheduler, RETRY_MS);
    }
  }
}
