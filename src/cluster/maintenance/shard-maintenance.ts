// The background maintenance of one replica: it triggers eviction, compacts memory, and decides
// when to save a snapshot so that the Raft log can be truncated.
import { Wakeup } from "../../base/wakeups.ts";
import { limits } from "../../base/limits/limits.ts";
import { collectDropped } from "../../base/dropped-memory.ts";
import { codeOf } from "../../base/errors.ts";
import { bufferPool } from "../../base/buffer-pool.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import type { Replica } from "../../replica/replica.ts";
import { SnapshotPace } from "../../replica/snapshots/snapshot-pace.ts";
import type { SnapshotFile } from "../../replica/snapshots/snapshot-store.ts";
import type { SnapshotManager } from "../../replica/snapshots/snapshot-manager.ts";
import type { Expirer } from "../../replica/expiry/expirer.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import type { SnapshotTransfers } from "../catch-up/snapshot-transfers.ts";
import type { NodeEnvironment, NodeOptions } from "../node-environment.ts";
import { ReplayCost, type ReplayMark } from "./replay-cost.ts";
import type { ReplicaSet } from "../../replica/replica-set.ts";
import type { LocalShards } from "../local-shards.ts";
import type { DiskSpace } from "../resources/disk-space.ts";
import type { MemoryLimit } from "../resources/memory-limit.ts";
import type { ValueCache } from "./value-cache.ts";

/** The time for compacting the keyspace's memory in one event loop iteration. */
const COMPACTION_MS = 1;

/**
 * A replica with more unapplied committed entries than this is catching up, and postpones
 * snapshots.
 */
const CATCHING_UP_ENTRIES = 64;

/**
 * How long memory compaction and snapshots wait for a backlog of expired keys. They wait because
 * they would otherwise copy data that is about to be deleted.
 */
const EXPIRY_FIRST_MS = 5_000;

/**
 * A shard is quiet if it appends less than this per `QUIET_MS`. It then has time to shorten its
 * log.
 */
const QUIET_BYTES = 64 * 1024;
const QUIET_MS = 1000;
/** A quiet shard divides the log size that triggers a snapshot by this number. */
const QUIET_DIVISOR = 8;

/** The assumed disk space for the snapshot of a shard without data. */
const EMPTY_SNAPSHOT_BYTES = 8 * 1024;

/** The minimum assumed cost of an incremental snapshot. */
const CHANGES_BYTES_MIN = 8 * 1024 * 1024;

/** The lower bound for a shard's share of `snapshotLogBytes`. */
const SHARE_BYTES_MIN = 16 * 1024 * 1024;

/** A snapshot is due when the replay cost exceeds this fraction of the log size that is due. */
const REPLAY_FRACTION = 0.5;
/**
 * The replay cost must also exceed this multiple of the last snapshot's size. Each snapshot lists
 * all hash table leaves, so more frequent ones would take too much time from the clients.
 */
const REPLAY_BYTES_PER_SNAPSHOT_BYTE = 4;
/** The write throttle rises between these multiples of the cost that makes a snapshot due. */
const REPLAY_THROTTLE_FROM = 2;
const REPLAY_THROTTLE_TO = 4;
/** The fractions of `replayReadsMax` at which a snapshot is due, and the throttle rises. */
const READS_DUE = 0.5;
const READS_THROTTLE_FROM = 0.7;
const READS_THROTTLE_TO = 0.95;
/** Up to this many shards divide that limit, so that their snapshots do not become too frequent. */
const READS_SHARES_MAX = 8;
/**
 * A very large shard may replay one read for this much of its snapshot, which takes less time than
 * loading it. That bounds the time per write that snapshots spend on scanning the leaves.
 */
const SNAPSHOT_BYTES_PER_READ = 2048;
/** The throttle stops at this strength, so that writes continue even if the disk is very slow. */
const REPLAY_THROTTLE_MAX = 0.6;

/**
 * The delay before a failed snapshot is retried with the disk engine, which cannot delete value log
 * files until a snapshot succeeds.
 */
const RETRY_MS = 2_000;

interface ShardMaintenanceDeps {
  readonly environment: NodeEnvironment;
  readonly options: NodeOptions;
  readonly replicas: ReplicaSet;
  readonly shards: LocalShards;
  readonly cache: ValueCache | null;
  readonly diskSpace: DiskSpace;
  readonly replica: Replica;
  readonly values: ValueFiles | null;
  readonly snapshots: SnapshotManager;
  readonly expirer: Expirer;
  readonly memory: MemoryLimit;
  readonly transfers: SnapshotTransfers;
}

/** Schedules the background work of one replica. */
export class ShardMaintenance {
  readonly #deps: ShardMaintenanceDeps;
  readonly #replica: Replica;
  readonly #replayCost: ReplayCost;
  /** The start of the last snapshot, and that of the last successful one. */
  #startedMark: ReplayMark;
  #savedMark: ReplayMark;
  /** The last check of whether the shard is quiet. */
  #checkedMark: ReplayMark;
  /** Whether there is nothing to do until more entries are applied. */
  isIdle = false;
  #isCompacting = false;
  /**
   * The value of `appendedBytes` when the last snapshot started. It is initially negative, to
   * account for the log that existed at startup.
   */
  #logBytesAtSnapshot = 0;
  /** The value of `appendedBytes` when the last successful snapshot started. */
  #savedLogBytes = 0;
  /** The size of the data in the last snapshot that was saved successfully or loaded. */
  #savedDataBytes: number;
  #savedIndex: number;
  /** The first entry that was appended but not applied when the last snapshot started, if any. */
  #missedIndex = Infinity;
  #retryMs = Number.NEGATIVE_INFINITY;
  #checkedMs = 0;
  /** The value of `appendedBytes` at the last check of whether the shard is quiet. */
  #checkedBytes = 0;
  /** The sum of `appendedBytes` over all shards of the node at the last check. */
  #checkedNodeBytes = 0;
  /** The number of slots that the shard owned at the last check. */
  #checkedSlots: number;
  /** Whether a snapshot is waiting for the replica to catch up, or to have a leader. */
  #waitsForCatchUp = false;
  /**
   * Whether a snapshot is waiting for another shard's snapshot, for expiration, or for a retry
   * delay.
   */
  #isPostponed = false;
  /** Whether space has been low since the last snapshot, even if other shards have freed some. */
  #wasSpaceLow = false;
  /** When a tick last found no backlog of expired keys. */
  #noExpiryMs = 0;

  /**
   * @param startupLogBytes The size of the entries in the log at startup, which count as newly
   * appended.
   */
  constructor(deps: ShardMaintenanceDeps, startupLogBytes: number) {
    this.#deps = deps;
    const { replica } = deps;
    this.#replica = replica;
    this.#replayCost = new ReplayCost(replica);
    this.#startedMark = this.#savedMark = this.#checkedMark = this.#replayCost.mark();
    this.#logBytesAtSnapshot = this.#savedLogBytes = -startupLogBytes;
    this.#savedDataBytes = replica.keyspace.stats().liveBytes;
    this.#savedIndex = deps.snapshots.index;
    this.#checkedSlots = replica.keyspace.ownership.count;
  }

  /** The size of the Raft log that a snapshot would allow to be deleted. */
  get logBytes(): number {
    return this.#replica.appends.appendedBytes - this.#savedLogBytes;
  }

  /**
   * The log size that makes a snapshot due. The limit is divided among the shards, which share the
   * disk.
   */
  get #dueBytes(): number {
    const bytes = this.#deps.options.snapshotLogBytes;
    return Math.max(bytes / this.#deps.shards.size, Math.min(bytes, SHARE_BYTES_MIN));
  }

  /** Starts any work that has become due after entries were applied. */
  afterApply(): void {
    this.isIdle = false;
    // A snapshot that writes are waiting for must not pause.
    if (this.replayThrottle > 0) this.#deps.snapshots.expedite();
    this.#deps.cache?.check();
    this.#deps.diskSpace.afterApply();
    if ((this.#replica.wakeups.raised & Wakeup.garbage) !== 0) this.#scheduleCompaction();
    const bytes = this.#replica.appends.appendedBytes - this.#logBytesAtSnapshot;
    // Balance the costs: saving a large state for a short log is wasteful, but a long log slows
    // startup.
    const isLong = bytes > this.#dueBytes && bytes > this.#stateBytes / limits.stateBytesPerLogByte;
    if (this.#waitsForCatchUp || isLong || this.#replayLoadSince(this.#startedMark) > 1)
      this.saveInBackground();
  }

  /** Returns the replay cost since a mark, as a fraction of the cost that makes a snapshot due. */
  #replayLoadSince(mark: ReplayMark): number {
    if (this.#deps.values === null) return 0;
    const shares = Math.min(this.#deps.shards.size, READS_SHARES_MAX);
    return Math.max(this.#bytesLoadSince(mark), this.#readsLoadSince(mark, shares) / READS_DUE);
  }

  /** Returns the disk reads of a replay, as a fraction of one of several shares of their limit. */
  #readsLoadSince(mark: ReplayMark, shares: number): number {
    const leastReads = this.#deps.snapshots.view(0).lastBytes / SNAPSHOT_BYTES_PER_READ;
    return this.#replayCost.readsSince(mark) / Math.max(limits.replayReadsMax / shares, leastReads);
  }

  /** Returns the bytes of a replay, as a fraction of those that make a snapshot due. */
  #bytesLoadSince(mark: ReplayMark): number {
    const bytes = this.#replayCost.bytesSince(mark);
    const dueBytes = this.#dueBytes * REPLAY_FRACTION;
    if (bytes <= dueBytes) return 0;
    const { lastBytes } = this.#deps.snapshots.view(0);
    return bytes / Math.max(dueBytes, lastBytes * REPLAY_BYTES_PER_SNAPSHOT_BYTE);
  }

  /** The strength of the write throttle that lets a running snapshot bound the replay cost. */
  get replayThrottle(): number {
    if (!this.#deps.snapshots.saving) return 0;
    const bytes = this.#bytesLoadSince(this.#savedMark);
    const reads = this.#readsLoadSince(this.#savedMark, 1);
    const forBytes = (bytes - REPLAY_THROTTLE_FROM) / (REPLAY_THROTTLE_TO - REPLAY_THROTTLE_FROM);
    const forReads = (reads - READS_THROTTLE_FROM) / (READS_THROTTLE_TO - READS_THROTTLE_FROM);
    return REPLAY_THROTTLE_MAX * Math.min(1, Math.max(forBytes, forReads));
  }

  /**
   * The disk space needed for a snapshot that allows truncating the log, or 0 if none is needed.
   */
  get unsavedBytes(): number {
    const { keyspace, appends, appliedIndex } = this.#replica;
    const isSaved =
      appends.appendedBytes === this.#logBytesAtSnapshot && appliedIndex < this.#missedIndex;
    const { lastOk, lastBytes } = this.#deps.snapshots.view(0);
    if (isSaved && lastOk) return 0;
    if (this.#deps.values === null) return this.snapshotBytes;
    // With the disk engine, most cached data is already in the value log, and what a failed attempt
    // adds to it is not wasted.
    return Math.min(keyspace.stats().liveBytes, lastBytes);
  }

  /**
   * Estimates the size of the memory engine's next snapshot. Data is smaller in a file than in
   * memory, but only the last snapshot shows by how much.
   */
  get snapshotBytes(): number {
    const { liveBytes, rootBytes } = this.#replica.keyspace.stats();
    return Math.min(liveBytes - rootBytes + EMPTY_SNAPSHOT_BYTES, this.#extrapolate(liveBytes));
  }

  #extrapolate(liveBytes: number): number {
    const { newest } = this.#deps.snapshots;
    const savedBytes = this.#savedDataBytes;
    if (newest === null || newest.index !== this.#savedIndex) return liveBytes;
    if (liveBytes >= savedBytes) return newest.bytes + liveBytes - savedBytes;
    const bytes = Math.ceil((newest.bytes * liveBytes) / savedBytes);
    // A failure may mean that the remaining data shrinks less than the deleted data did.
    return this.#deps.snapshots.view(0).lastOk ? bytes : Math.min(liveBytes, newest.bytes);
  }

  /** Whether a snapshot is being saved, or will be when that of another shard is done. */
  get isSavingSoon(): boolean {
    const { snapshots, diskSpace, transfers } = this.#deps;
    const isHeldUp =
      this.#waitsForCatchUp || transfers.isReceiving || !diskSpace.hasSpaceForSnapshots;
    return snapshots.saving || (this.#isPostponed && !isHeldUp);
  }

  /** The approximate size of a snapshot. For offloaded values, it contains only their locations. */
  get #stateBytes(): number {
    const { liveBytes } = this.#replica.keyspace.stats();
    return Math.max(liveBytes, 2 * this.#deps.snapshots.view(0).lastBytes);
  }

  /** The log size that makes a snapshot due for a quiet shard. */
  get #quietBytes(): number {
    const { isIncremental } = this.#deps.snapshots;
    const bytes = isIncremental
      ? Math.max(CHANGES_BYTES_MIN, this.#deps.snapshots.view(0).lastBytes)
      : Math.max(this.#dueBytes, this.#stateBytes);
    return bytes / QUIET_DIVISOR;
  }

  /**
   * Called on every tick. A quiet shard saves a snapshot early, which makes the next start faster.
   */
  tick(): void {
    const { environment, diskSpace, snapshots, expirer, memory } = this.#deps;
    memory.tick();
    this.#wasSpaceLow ||= diskSpace.isLow;
    if (this.#isPostponed) this.saveInBackground();
    const nowMs = environment.clock.monotonicMs();
    if (!expirer.isBehind) this.#noExpiryMs = nowMs;
    if (nowMs - this.#checkedMs < QUIET_MS) return;
    const { appendedBytes } = this.#replica.appends;
    const { count } = this.#replica.keyspace.ownership;
    // A shard that is migrating slots away appends little, but is not quiet: compaction and
    // snapshots would copy data that is about to be deleted.
    const isQuiet =
      appendedBytes - this.#checkedBytes < QUIET_BYTES && count === this.#checkedSlots;
    // A short write to uncached data replaces much more than it logs. Collecting that garbage as
    // thoroughly as on an idle shard would cost several times as much as the writes.
    const hasSpareTime = isQuiet && this.#replayCost.bytesSince(this.#checkedMark) < QUIET_BYTES;
    this.#checkedMark = this.#replayCost.mark();
    this.#checkedSlots = count;
    this.#checkedMs = nowMs;
    this.#checkedBytes = appendedBytes;
    if (this.#replica.options.shard === SYSTEM_SHARD) this.#releaseProcessMemory();
    this.#replica.keyspace.isIdle = hasSpareTime;
    this.#scheduleCompaction();
    if (!isQuiet) return;
    if (this.#mustFreeSpace) {
      if (diskSpace.makeSpaceForSnapshots()) this.saveInBackground();
      return;
    }
    if (!hasSpareTime) return;
    const bytes = appendedBytes - this.#logBytesAtSnapshot;
    if (bytes <= this.#quietBytes) {
      this.isIdle = !this.#isCompacting && !this.#isPostponed && !snapshots.saving;
    } else this.saveInBackground();
  }

  /** Whether disk space is short, and a snapshot frees enough to justify using the reserve. */
  get #mustFreeSpace(): boolean {
    const { diskSpace, values } = this.#deps;
    // A full WAL frees space only after all shards have saved a snapshot.
    if (diskSpace.isLogFull && this.unsavedBytes > 0) return true;
    const { liveBytes } = this.#replica.keyspace.stats();
    // The memory engine rejects new data until the old snapshot and the log have made space.
    const freedBytes = this.#savedDataBytes + this.logBytes - liveBytes;
    if (values === null && diskSpace.isFull && freedBytes > QUIET_BYTES) return true;
    if (!this.#wasSpaceLow) return false;
    // Deleting offloaded data hardly changes the size in memory, but leaves value log files unused.
    let obsoleteBytes = values?.deletion.unusedBytes ?? 0;
    if (this.unsavedBytes > 0) obsoleteBytes += this.#savedDataBytes + this.logBytes;
    return obsoleteBytes > 2 * liveBytes + QUIET_BYTES;
  }

  get #yieldsToExpiry(): boolean {
    if (!this.#deps.expirer.isBehind || this.#deps.diskSpace.isLogFull) return false;
    return this.#deps.environment.clock.monotonicMs() - this.#noExpiryMs < EXPIRY_FIRST_MS;
  }

  /**
   * Releases unused memory of the whole process. The system shard does this, because it is never
   * idle.
   */
  #releaseProcessMemory(): void {
    bufferPool.age();
    let bytes = 0;
    for (const { replica } of this.#deps.shards.values()) bytes += replica.appends.appendedBytes;
    // A JavaScript garbage collection is expensive, so all shards must be quiet. This shard alone
    // is no indicator, because it has no slots in a large cluster.
    if (bytes - this.#checkedNodeBytes < QUIET_BYTES) collectDropped();
    this.#checkedNodeBytes = bytes;
  }

  /**
   * Saves a snapshot at full speed for a caller that waits for it, or joins the one in progress.
   */
  save(): Promise<SnapshotFile> {
    return this.#save(null);
  }

  #save(pace: SnapshotPace | null): Promise<SnapshotFile> {
    const { snapshots, environment, values, diskSpace } = this.#deps;
    const { appendedBytes } = this.#replica.appends;
    const { liveBytes } = this.#replica.keyspace.stats();
    const joins = snapshots.saving;
    this.#logBytesAtSnapshot = appendedBytes;
    const { appliedIndex, lastIndex } = this.#replica;
    this.#missedIndex = appliedIndex < lastIndex ? appliedIndex + 1 : Infinity;
    const mark = this.#replayCost.mark();
    if (!joins) this.#startedMark = mark;
    const saving = snapshots.save(pace);
    const onSaved = ({ index }: SnapshotFile): void => {
      this.#savedMark = mark;
      this.#savedIndex = index;
      this.#savedLogBytes = appendedBytes;
      this.#savedDataBytes = liveBytes;
      this.#wasSpaceLow = false;
      diskSpace.onSnapshotEnded();
    };
    const onFailed = (): void => {
      diskSpace.onSnapshotEnded();
      if (values === null) return;
      this.#retryMs = environment.clock.monotonicMs() + RETRY_MS;
    };
    if (!joins) saving.then(onSaved, onFailed);
    return saving;
  }

  /** Spreads a snapshot over the time until the log has grown enough to make the next one due. */
  #newPace(): SnapshotPace {
    const { appends } = this.#replica;
    return new SnapshotPace({
      clock: this.#deps.environment.clock,
      logBytes: () => appends.appendedBytes,
      dueBytes: Math.max(this.#dueBytes, this.#stateBytes / limits.stateBytesPerLogByte),
      expectedBytes: this.#deps.snapshots.view(0).lastBytes || this.#stateBytes,
    });
  }

  /**
   * Starts a snapshot and logs its outcome. It may postpone the snapshot, and skips it if one is
   * being saved or received, or if the disk has no space for it.
   *
   * @param isUrgent Whether freeing disk space depends on the snapshot, in which case it is not
   *   paced.
   */
  saveInBackground(isUrgent = false): void {
    const { snapshots, environment, replicas, shards, diskSpace, values } = this.#deps;
    const { clock, report } = environment;
    if (isUrgent) snapshots.expedite();
    if (snapshots.saving || this.#deps.transfers.isReceiving) return;
    if (!diskSpace.hasSpaceForSnapshots) return;
    // A node that is starting should first apply its entries and serve clients.
    const replica = this.#replica;
    const { appliedIndex } = replica;
    // The target of a split has no state after a restart, until the split is replayed.
    if (appliedIndex < replica.log.appliedIndex) return;
    this.#waitsForCatchUp =
      replica.commitIndex - replica.log.appliedIndex > CATCHING_UP_ENTRIES || replica.leader === 0;
    if (this.#waitsForCatchUp) return;
    // Only one shard saves a snapshot at a time, because the shards share the disk.
    const isBackingOff = values !== null && clock.monotonicMs() < this.#retryMs;
    this.#isPostponed =
      shards.isSavingSnapshot || isBackingOff || (!isUrgent && this.#yieldsToExpiry);
    if (this.#isPostponed) {
      this.isIdle = false;
      replicas.round.schedule(this.#replica);
      return;
    }
    const startedMs = clock.monotonicMs();
    const onSaved = ({ index }: SnapshotFile): void => {
      const ms = Math.round(clock.monotonicMs() - startedMs);
      report("info", "snapshot saved", { index, ms });
    };
    const onFailed = (error: unknown): void => {
      if (codeOf(error) === "CLOSED") return;
      report("error", "snapshot failed", { error: String(error) });
    };
    const isPaced = !isUrgent && this.#replayLoadSince(this.#savedMark) <= 1;
    void this.#save(isPaced ? this.#newPace() : null).then(onSaved, onFailed);
  }

  /**
   * Compacts the keyspace's memory, a little in each event loop iteration, for as long as it is
   * needed.
   */
  #scheduleCompaction(): void {
    const { keyspace } = this.#replica;
    if (this.#isCompacting) return;
    if (keyspace.isClean) return keyspace.wakeups.clear(Wakeup.garbage);
    if (!keyspace.needsCleaning || this.#yieldsToExpiry) return;
    this.#isCompacting = true;
    this.#deps.environment.scheduler.soon(() => {
      this.#isCompacting = false;
      if (keyspace.cleanStep(COMPACTION_MS)) this.#scheduleCompaction();
    });
  }
}
