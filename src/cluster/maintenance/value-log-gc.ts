// Schedules value log garbage collection for one replica. A round copies the live entries out of
// the emptiest files, and the next snapshot allows deleting those files. Writes are throttled if
// this falls behind. See docs/internals/value-log.md.
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import type { ValueFileUsage } from "../../storage/disk/value-file-deletion.ts";
import type { DiskSpace } from "../resources/disk-space.ts";
import type { Replica } from "../../replica/replica.ts";
import type { SnapshotManager } from "../../replica/snapshots/snapshot-manager.ts";
import type { Wal } from "../../wal/wal.ts";
import type { NodeEnvironment, NodeOptions } from "../node-environment.ts";
import {
  BACKOFF_MS,
  BUSY,
  GAIN_FRACTION_MIN,
  garbageOf,
  type GcThresholds,
  runRound,
  thresholdsFor,
  filesWithin,
} from "./gc-round.ts";
import type { InheritedFilesGc } from "./inherited-files-gc.ts";
import type { LocalShards } from "../local-shards.ts";
import type { MemoryLimit } from "../resources/memory-limit.ts";
import type { ShardMaintenance } from "./shard-maintenance.ts";

/**
 * Thresholds for the overhead, which is garbage plus Raft log as a fraction of live data plus
 * allowance: where a snapshot is urgent, where throttling starts, and where it reaches its maximum.
 */
const URGENT_OVERHEAD = 0.45;
const THROTTLE_OVERHEAD_MIN = 0.6;
const THROTTLE_OVERHEAD_MAX = 0.85;
/** The overhead up to which a round may use additional disk space. */
const ROUND_OVERHEAD_MAX = 0.7;
/** A shard does not count as quiet for this long after a throttled write. */
const THROTTLED_MS = 2_000;
/**
 * The allowance for the garbage and Raft logs of all shards, as a multiple of the log size that
 * triggers a snapshot.
 */
const ALLOWANCE_LOGS = 4;
/**
 * The approximate write amplification of a small value, whose write invalidates a whole hash table
 * leaf in the value log.
 */
const BYTES_PER_LOG_BYTE = 16;
/**
 * A file that this many rounds have failed to empty has entries that are corrupt, or that a
 * snapshot or a long read still uses. It is skipped for a while.
 */
const TRIES_MAX = 2;
/**
 * The number of rounds without a net gain after which collection stops. Such rounds occur because
 * rewriting a leaf turns its old image into garbage.
 */
const FUTILE_ROUNDS_MAX = 3;

interface ValueLogGcDeps {
  readonly environment: NodeEnvironment;
  readonly options: NodeOptions;
  readonly wal: Wal;
  readonly shards: LocalShards;
  readonly diskSpace: DiskSpace;
  readonly inheritedFiles: InheritedFilesGc;
  readonly shardId: number;
  readonly replica: Replica;
  readonly snapshots: SnapshotManager;
  readonly memory: MemoryLimit;
  readonly maintenance: ShardMaintenance;
}

export class ValueLogGc {
  /** Whether no work was due at the last check. */
  isIdle = false;
  readonly #deps: ValueLogGcDeps;
  readonly #values: ValueFiles;
  #isRunning = false;
  #isClosed = false;
  #backoffUntilMs = Number.NEGATIVE_INFINITY;
  /**
   * Whether a round or a snapshot is freeing space. `#canReclaim` is false after either has failed.
   */
  #isReclaiming = false;
  #canReclaim = false;
  /** When entries were last applied while the throttle was on. */
  #throttledMs = Number.NEGATIVE_INFINITY;
  /** The number of rounds that failed to empty each file. The counts expire at `#triesUntilMs`. */
  readonly #tries = new Map<number, number>();
  #triesUntilMs = 0;
  /** The garbage that cannot be collected at the moment, and so must not throttle writes. */
  #stuckBytes = 0;
  /** The live bytes in inherited files. Their garbage is left to `InheritedFilesGc`. */
  #inheritedLiveBytes = 0;
  /** Whether the replica has been part of an unfinished split since the last tick. */
  #wasSplitting = false;
  /** The number of local shards when the overhead was last calculated. */
  #shardCount = 0;
  /**
   * The disk usage that does not count as overhead. It is the live data, except after deletions,
   * when it decreases only as fast as the files shrink.
   */
  #baselineBytes = Infinity;
  /**
   * The live bytes when the last snapshot finished. `#saves` is the number of snapshots at that
   * time, or -1 before the first tick.
   */
  #savedBytes = 0;
  #saves = -1;
  /**
   * The smallest total size of the collectable files during the current series of rounds.
   * `#futileRounds` counts the rounds since then.
   */
  #leastBytes = Infinity;
  #futileRounds = 0;
  /** The Raft log's `appendedBytes` when that series of rounds began. */
  #roundsLogBytes = 0;
  /** The garbage that rounds have proved unable to reclaim. */
  #unreclaimableBytes = 0;

  constructor(deps: ValueLogGcDeps, values: ValueFiles) {
    this.#deps = deps;
    this.#values = values;
    values.onGrowth = (bytes) => deps.diskSpace.onGrowth(bytes);
    values.deletion.isLinkedElsewhere = (number, identity) =>
      deps.inheritedFiles.isLinkedOutside(values, number, identity);
  }

  close(): void {
    this.#isClosed = true;
  }

  // ---- Measurements

  /**
   * The live data. Data in memory may not have been written to the files yet, or may have changed
   * since.
   */
  get #dataBytes(): number {
    return Math.max(this.#values.usedBytes, this.#deps.memory.dataBytes);
  }

  /**
   * The disk usage of the value log and the Raft log, without garbage that cannot be collected now.
   */
  get #occupiedBytes(): number {
    return this.#fileBytes + this.#deps.maintenance.logBytes - this.#stuckBytes;
  }

  /** The size of the files. Of an inherited file, only this shard's live entries count. */
  get #fileBytes(): number {
    return this.#values.diskBytes - this.#values.inheritedBytes + this.#inheritedLiveBytes;
  }

  /**
   * The approximate data that is only in memory. A snapshot must write it before any file is
   * deleted.
   */
  get #unsavedBytes(): number {
    const { memory, maintenance } = this.#deps;
    const writtenBytes = Math.min(memory.dataBytes, maintenance.logBytes * BYTES_PER_LOG_BYTE);
    return Math.max(writtenBytes, this.#changedBytes);
  }

  /** The part of `#unsavedBytes` that replaces entries that were live at the last snapshot. */
  get #changedBytes(): number {
    const invalidatedBytes = Math.max(0, this.#savedBytes - this.#values.usedBytes);
    return Math.min(this.#deps.memory.dataBytes, invalidatedBytes);
  }

  get #allowanceBytes(): number {
    const { options, shards } = this.#deps;
    return (
      (ALLOWANCE_LOGS * Math.max(options.snapshotLogBytes, options.segmentBytes)) / shards.size
    );
  }

  get #gainBytesMin(): number {
    return this.#deps.wal.options.segmentBytes * GAIN_FRACTION_MIN;
  }

  get #isQuiet(): boolean {
    // Throttled clients also write little, but that does not make the shard quiet.
    if (this.#deps.environment.clock.monotonicMs() - this.#throttledMs < THROTTLED_MS) return false;
    return this.#deps.replica.keyspace.memory.isIdle;
  }

  get #thresholds(): GcThresholds {
    return thresholdsFor(this.#deps.diskSpace, this.#isQuiet);
  }

  /** Returns garbage plus Raft log as a fraction of live data plus allowance. */
  #overhead(): number {
    const [occupiedBytes, allowanceBytes] = [this.#occupiedBytes, this.#allowanceBytes];
    // A split takes away live data, and new shards take away allowance. Both are like a deletion.
    const { size } = this.#deps.shards;
    if (this.#wasSplitting) this.#savedBytes = this.#values.usedBytes;
    if (this.#wasSplitting || size > this.#shardCount) this.#baselineBytes = Infinity;
    this.#shardCount = size;
    // A mass deletion creates garbage without growing the files, so it must not throttle writes.
    const followedBytes =
      (occupiedBytes - URGENT_OVERHEAD * allowanceBytes) / (1 + URGENT_OVERHEAD);
    const { usedBytes } = this.#values;
    this.#baselineBytes = Math.max(usedBytes, Math.min(this.#baselineBytes, followedBytes));
    const scaleBytes = allowanceBytes + Math.max(this.#baselineBytes, this.#dataBytes);
    return (occupiedBytes + this.#changedBytes - this.#baselineBytes) / scaleBytes;
  }

  afterApply(): void {
    this.#wasSplitting ||= this.#deps.replica.keyspace.split.detached !== null;
    this.#updateThrottle();
    if (!this.#deps.replica.throttle.isOn) return;
    this.#throttledMs = this.#deps.environment.clock.monotonicMs();
  }

  /** Sets the write throttle to the most that overhead, disk space or replay time require. */
  #updateThrottle(): void {
    const { diskSpace, inheritedFiles, replica, maintenance } = this.#deps;
    const { freeBytes, neededBytes } = diskSpace;
    const forGarbage =
      (this.#overhead() - THROTTLE_OVERHEAD_MIN) / (THROTTLE_OVERHEAD_MAX - THROTTLE_OVERHEAD_MIN);
    // Even deletions use space before they free any. The throttle reaches its maximum when half of
    // the required space is left.
    const isReclaiming = this.#isReclaiming || inheritedFiles.isReclaiming;
    const forSpace = isReclaiming && neededBytes > 0 ? 1.5 - freeBytes / neededBytes : 0;
    const forReplay = maintenance.replayThrottle;
    const isOn = this.#canReclaim && !injectedBugs.writesNeverThrottled;
    replica.throttle.set(isOn ? Math.max(forGarbage, forSpace, forReplay) : 0);
  }

  // ---- Scheduling

  /** Starts a round or a snapshot if one is due. Called on every tick of the shard. */
  tick(): void {
    const { replica, snapshots, maintenance, inheritedFiles, environment, shardId } = this.#deps;
    if (this.#isClosed) return;
    const nowMs = environment.clock.monotonicMs();
    const { count, lastOk } = snapshots.view(0);
    if (count !== this.#saves) [this.#saves, this.#savedBytes] = [count, this.#values.usedBytes];
    if (nowMs >= this.#triesUntilMs) this.#tries.clear();
    const isStuck = ({ number, usedBytes, isHeld }: ValueFileUsage): boolean =>
      isHeld || (usedBytes > 0 && (this.#tries.get(number) ?? 0) >= TRIES_MAX);
    inheritedFiles.markOldFiles();
    const all = this.#values.deletion.usage();
    const uses = all.filter(({ isInherited }) => !isInherited);
    this.#inheritedLiveBytes = all.reduce(
      (sum, use) => sum + (use.isInherited ? use.usedBytes : 0),
      0,
    );
    this.#stuckBytes = garbageOf(uses.filter(isStuck));
    const unusedBytes = garbageOf(uses.filter(({ isUnused }) => isUnused));
    const isSaveDue = this.#isSaveDue(unusedBytes);
    const files = uses.filter((use) => !isStuck(use) && !use.isUnused);
    const candidates = this.#isRunning ? [] : this.#candidates(files);
    if (unusedBytes > 0 || candidates.length > 0) this.#deps.diskSpace.wantReserve();
    if (isSaveDue) maintenance.saveInBackground(true);
    const isBackingOff = nowMs < this.#backoffUntilMs;
    const isPaused = isBackingOff || this.#isPostponed;
    if (candidates.length > 0 && !isPaused && this.#mayBegin(unusedBytes))
      this.#begin(candidates, files);
    this.#canReclaim = !isPaused && lastOk;
    this.#isReclaiming = this.#isRunning || isSaveDue || snapshots.saving;
    this.#updateThrottle();
    this.#wasSplitting = inheritedFiles.isSplitting(shardId, replica);
    const isDone = !this.#isReclaiming && candidates.length === 0;
    if (isDone) this.#leastBytes = Infinity;
    this.isIdle = isDone && this.#stuckBytes === 0 && !replica.throttle.isOn;
  }

  /** Whether rounds wait, because the data is about to leave or a split is unfinished. */
  get #isPostponed(): boolean {
    const { diskSpace, inheritedFiles, shardId, replica } = this.#deps;
    return !diskSpace.isLow && inheritedFiles.isInTransition(shardId, replica);
  }

  #isSaveDue(unusedBytes: number): boolean {
    const { freeBytes, neededBytes } = this.#deps.diskSpace;
    const { logBytes } = this.#deps.maintenance;
    const unsavedBytes = this.#unsavedBytes * this.#deps.shards.size;
    const fittingBytes = Math.max(freeBytes - neededBytes, Math.min(neededBytes, freeBytes) / 4);
    if (unsavedBytes > Math.max(fittingBytes, this.#gainBytesMin)) return true;
    const thresholds = this.#thresholds;
    if (thresholds !== BUSY && unusedBytes > this.#dataBytes * thresholds.unusedFraction)
      return true;
    const scaleBytes = this.#allowanceBytes + this.#dataBytes;
    const isUrgent = this.#occupiedBytes - this.#values.usedBytes > scaleBytes * URGENT_OVERHEAD;
    if (isUrgent && unusedBytes + logBytes > scaleBytes * BUSY.unusedFraction) return true;
    return unusedBytes > this.#fileBytes / 4;
  }

  /** Returns the files that are worth collecting, emptiest first, or none if no round is due. */
  #candidates(files: readonly ValueFileUsage[]): ValueFileUsage[] {
    const thresholds = this.#thresholds;
    const garbageBytes = garbageOf(files);
    const scaleBytes = this.#dataBytes + (thresholds === BUSY ? this.#allowanceBytes : 0);
    this.#unreclaimableBytes = Math.min(this.#unreclaimableBytes, garbageBytes);
    const unreclaimableBytes = thresholds === BUSY ? 0 : this.#unreclaimableBytes;
    if (garbageBytes - unreclaimableBytes <= scaleBytes * thresholds.garbageFraction) return [];
    const found = files.filter(
      ({ bytes, usedBytes }) => usedBytes < bytes * thresholds.liveFractionMax,
    );
    if (garbageOf(found) - unreclaimableBytes < this.#gainBytesMin) return [];
    return found.sort((left, right) => left.usedBytes / left.bytes - right.usedBytes / right.bytes);
  }

  /**
   * Files that are already empty must be deleted first, because a round uses space before it frees
   * any.
   */
  #mayBegin(unusedBytes: number): boolean {
    if (this.#deps.diskSpace.isLow) {
      return (
        unusedBytes === 0 &&
        this.#deps.diskSpace.gcRounds === 0 &&
        !this.#deps.shards.isSavingSnapshot
      );
    }
    return unusedBytes <= (this.#allowanceBytes + this.#dataBytes) * BUSY.unusedFraction;
  }

  /**
   * The free disk space beyond what the next snapshot needs. No file can be deleted without that
   * snapshot.
   */
  get spareBytes(): number {
    const { lastBytes } = this.#deps.snapshots.view(0);
    return this.#deps.diskSpace.freeBytes - lastBytes - this.#unsavedBytes - this.#gainBytesMin;
  }

  /**
   * Chooses as many files as there is space to copy. A round scans all leaves and rewrites each one
   * that refers to a value in those files, so a few large rounds cost less than many small ones.
   * Images are simply copied, and a small round leaves the fuller files time to lose more of them.
   */
  #choose(candidates: readonly ValueFileUsage[]): ValueFileUsage[] {
    const scaleBytes = this.#allowanceBytes + this.#dataBytes;
    const isSmall = this.#thresholds === BUSY && !candidates[0]!.mayHaveValues;
    // Use half of the remaining overhead. The other half is for the rewritten leaves and for
    // concurrent writes.
    const part = isSmall ? 0 : (ROUND_OVERHEAD_MAX - this.#overhead()) / 2;
    const leftBytes = Math.min(scaleBytes * Math.max(part, 1 / 16), this.spareBytes / 4);
    const files = candidates.filter(({ mayHaveValues }) => !isSmall || !mayHaveValues);
    return filesWithin(files, leftBytes, this.spareBytes);
  }

  /**
   * Whether rounds have stopped shrinking the files although there are no writes. Without this
   * check, they could repeat forever.
   */
  #isFutile(files: readonly ValueFileUsage[]): boolean {
    const bytes = files.reduce((sum, file) => sum + file.bytes, 0);
    const { appendedBytes } = this.#deps.replica.appends;
    if ((appendedBytes - this.#roundsLogBytes) * BYTES_PER_LOG_BYTE > this.#gainBytesMin) {
      this.#roundsLogBytes = appendedBytes;
      this.#leastBytes = Infinity;
    }
    this.#futileRounds = bytes < this.#leastBytes ? 0 : this.#futileRounds + 1;
    this.#leastBytes = Math.min(this.#leastBytes, bytes);
    if (this.#futileRounds < FUTILE_ROUNDS_MAX) return false;
    this.#unreclaimableBytes = garbageOf(files);
    return true;
  }

  // ---- Running a round

  #begin(candidates: readonly ValueFileUsage[], files: readonly ValueFileUsage[]): void {
    const { environment, diskSpace, replica } = this.#deps;
    const { clock, report } = environment;
    const chosen = this.#choose(candidates);
    if (chosen.length === 0 || this.#isFutile(files)) return;
    this.#isRunning = true;
    diskSpace.gcRounds++;
    const end = (): void => {
      this.#isRunning = false;
      diskSpace.gcRounds--;
      if (this.#tries.size === 0) this.#triesUntilMs = clock.monotonicMs() + BACKOFF_MS;
      for (const { number, usedBytes } of chosen) {
        const isFutile = this.#values.usedBytesOf(number) * 2 > usedBytes;
        if (isFutile) this.#tries.set(number, (this.#tries.get(number) ?? 0) + 1);
      }
    };
    const fail = (error: unknown): void => {
      this.#backoffUntilMs = clock.monotonicMs() + BACKOFF_MS;
      if (this.#isClosed) return;
      report("error", "value log garbage collection failed", { error: String(error) });
    };
    const round = {
      replica,
      values: this.#values,
      files: new Set(chosen.map(({ number }) => number)),
      mayContinue: () => this.spareBytes > 0 && !this.#isPostponed,
      isCalm: () => false,
    };
    void runRound(environment, round).catch(fail).then(end);
  }
}
