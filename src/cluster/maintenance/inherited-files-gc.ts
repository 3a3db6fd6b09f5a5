// Collects the garbage in a node's inherited value log files, which predate a split. Such a file
// frees its space only with its last link, so in one pass, all shards empty the same files. See
// docs/internals/shard-splits.md.
import type { Replica } from "../../replica/replica.ts";
import type { ValueFiles } from "../../storage/disk/value-files.ts";
import type { Wal } from "../../wal/wal.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import { isPlannedAt } from "../rebalance/shard-plan.ts";
import type { DiskSpace } from "../resources/disk-space.ts";
import { diskBytesOf, type InheritedFile, inheritedFilesOf } from "../resources/shared-files.ts";
import {
  BACKOFF_MS,
  GAIN_FRACTION_MIN,
  garbageOf,
  runRound,
  thresholdsFor,
  filesWithin,
} from "./gc-round.ts";
import type { Identity } from "../data-dir/identity.ts";
import type { LocalShard, LocalShards } from "../local-shards.ts";
import type { MigrationSources } from "../rebalance/migration/migration-sources.ts";
import type { LocalSplits } from "../rebalance/split/local-splits.ts";

/** The interval between checks, unless disk space is low. */
const CHECK_INTERVAL_MS = 250;
/** The growth of the files that a series of passes may cause, as a fraction of the live data. */
const GROWTH_FRACTION = 1 / 3;
/** The fraction of the live data that justifies scanning all leaves, or saving snapshots. */
const GAIN_FRACTION = 1 / 32;

type File = InheritedFile<LocalShard>;

interface InheritedFilesGcDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly wal: Wal;
  readonly shards: LocalShards;
  readonly diskSpace: DiskSpace;
  readonly splits: LocalSplits;
  readonly migrationSources: MigrationSources;
}

export class InheritedFilesGc {
  /** Whether a pass is running, or its files are waiting for the snapshots that delete them. */
  isReclaiming = false;
  readonly #deps: InheritedFilesGcDeps;
  #isRunning = false;
  #checkedMs = Number.NEGATIVE_INFINITY;
  /** The files of recent passes, with the time until which they are not tried again. */
  readonly #tried = new Map<string, number>();
  /** The size that the node's files may reach in the current series of passes, or 0. */
  #peakBytes = 0;
  /** The plan and the number of shards for which `markOldFiles` last ran. */
  #marked: readonly [planned: object | null, shards: number] = [null, 0];

  constructor(deps: InheritedFilesGcDeps) {
    this.#deps = deps;
  }

  /**
   * Marks all files from before the node's start as inherited, if the cluster has ever split a
   * shard. Links alone would not reveal the files whose other links have been deleted.
   */
  markOldFiles(): void {
    const { shards } = this.#deps;
    if (this.#marked[0] === shards.planned && this.#marked[1] === shards.size) return;
    this.#marked = [shards.planned, shards.size];
    const origins = [...shards.values()].map(({ origin }) => origin);
    const known = [...origins, ...shards.planned.values()];
    if (known.every(({ splitFrom }) => splitFrom === undefined)) return;
    for (const { values } of shards.values()) values?.sharing.inheritOldFiles();
  }

  /** Returns whether a value log other than `own` has a link to a file. */
  isLinkedOutside(own: ValueFiles, number: number, identity: string): boolean {
    return [...this.#deps.shards.values()].some(
      ({ values }) => values !== own && values!.sharing.hasLinkTo(number, identity),
    );
  }

  /** Returns whether a replica has detached slots, or is part of a split that is not saved yet. */
  isSplitting(id: number, replica: Replica): boolean {
    return replica.keyspace.split.detached !== null || !this.#deps.splits.isSettled(id);
  }

  /** Returns whether a replica is splitting, is being emptied, or is about to leave this node. */
  isInTransition(id: number, replica: Replica): boolean {
    const planned = this.#deps.shards.planned.get(id);
    if (planned !== undefined && !isPlannedAt(planned, this.#deps.identity.nodeId)) return true;
    return this.isSplitting(id, replica) || this.#deps.migrationSources.of(replica).isBeingEmptied;
  }

  /** Whether passes wait, because more garbage is about to appear, or transfers need the disk. */
  get #isPostponed(): boolean {
    const { shards, diskSpace } = this.#deps;
    if (diskSpace.isLow) return false;
    return [...shards.values()].some(
      (shard) => shard.transfers.isSending || this.isInTransition(shard.id, shard.replica),
    );
  }

  get #liveBytes(): number {
    let bytes = 0;
    for (const { values } of this.#deps.shards.values()) bytes += values!.usedBytes;
    return bytes;
  }

  /** The least garbage that is worth a pass. */
  get #gainBytesMin(): number {
    const { wal, diskSpace } = this.#deps;
    const bytes = wal.options.segmentBytes * GAIN_FRACTION_MIN;
    return diskSpace.isLow ? bytes : Math.max(bytes, this.#liveBytes * GAIN_FRACTION);
  }

  /** Starts a pass or snapshots if they are due. Called on every tick of the node. */
  tick(): void {
    const { environment, shards, diskSpace } = this.#deps;
    const nowMs = environment.clock.monotonicMs();
    this.markOldFiles();
    if (this.#isRunning || (!diskSpace.isLow && nowMs - this.#checkedMs < CHECK_INTERVAL_MS))
      return;
    this.#checkedMs = nowMs;
    for (const [identity, untilMs] of this.#tried)
      if (nowMs >= untilMs) this.#tried.delete(identity);
    const files = inheritedFilesOf(shards.values()).filter(({ isHeld }) => !isHeld);
    this.isReclaiming = files.length > 0 && this.#deleteUnused(files);
    if (files.length === 0 || this.isReclaiming || this.#isPostponed) return;
    const candidates = this.#candidates(files.filter(({ isUnused }) => !isUnused));
    if (candidates.length === 0) this.#peakBytes = 0;
    else diskSpace.wantReserve();
    if (candidates.length === 0 || (diskSpace.isLow && diskSpace.gcRounds > 0)) return;
    const chosen = this.#choose(candidates);
    if (chosen.length > 0) void this.#runPass(chosen);
  }

  /** Starts the snapshots that delete unreferenced files. Returns false if none are due. */
  #deleteUnused(files: readonly File[]): boolean {
    const { diskSpace } = this.#deps;
    const unused = files.filter(({ isUnused }) => isUnused);
    const isUrgent = this.isReclaiming || diskSpace.isLow;
    if (garbageOf(unused) <= (isUrgent ? 0 : this.#gainBytesMin)) return false;
    diskSpace.wantReserve();
    for (const { maintenance } of shardsOf(unused)) maintenance.saveInBackground(true);
    return true;
  }

  /** Returns the files that are worth collecting, emptiest first, or none if no pass is due. */
  #candidates(files: readonly File[]): File[] {
    const isQuiet = shardsOf(files).every(({ replica }) => replica.keyspace.memory.isIdle);
    const thresholds = thresholdsFor(this.#deps.diskSpace, isQuiet);
    const liveBytes = files.reduce((sum, { usedBytes }) => sum + usedBytes, 0);
    if (garbageOf(files) <= liveBytes * thresholds.garbageFraction) return [];
    const found = files.filter(
      ({ identity, bytes, usedBytes }) =>
        usedBytes < bytes * thresholds.liveFractionMax && !this.#tried.has(identity),
    );
    if (garbageOf(found) < this.#gainBytesMin) return [];
    return found.sort((left, right) => left.usedBytes / left.bytes - right.usedBytes / right.bytes);
  }

  /**
   * Chooses the files of a pass. Each pass rewrites most leaves, so there should be few of them. A
   * later pass therefore also uses the space that the earlier ones have freed.
   */
  #choose(candidates: readonly File[]): File[] {
    const diskBytes = diskBytesOf(this.#deps.shards.values());
    this.#peakBytes = Math.max(this.#peakBytes, diskBytes + this.#liveBytes * GROWTH_FRACTION);
    const spareBytes = this.#spareBytesFor(shardsOf(candidates));
    const leftBytes = Math.min(this.#peakBytes - diskBytes, spareBytes / 4);
    return filesWithin(candidates, leftBytes, spareBytes);
  }

  /** Returns the free disk space beyond what the next snapshot of any of these shards needs. */
  #spareBytesFor(shards: readonly LocalShard[]): number {
    return Math.min(...shards.map(({ valueMaintenance }) => valueMaintenance!.gc.spareBytes));
  }

  /** Runs a round in each shard that has a link to one of the files, one shard at a time. */
  async #runPass(chosen: readonly File[]): Promise<void> {
    const { environment, shards, diskSpace } = this.#deps;
    this.#isRunning = this.isReclaiming = true;
    diskSpace.gcRounds++;
    for (const shard of shardsOf(chosen)) {
      const [replica, values] = [shard.replica, shard.values!];
      const linked = chosen.filter((file) => file.shards.includes(shard));
      const files = new Set(linked.map(({ number }) => number));
      const mayContinue = (): boolean =>
        shards.get(shard.id) === shard && !this.#isPostponed && this.#spareBytesFor([shard]) > 0;
      const isCalm = (): boolean => !diskSpace.isLow;
      try {
        await runRound(environment, { replica, values, files, mayContinue, isCalm });
      } catch (error) {
        if (values.isClosed) continue;
        const fields = { error: String(error) };
        environment.report("error", "value log garbage collection failed", fields);
        break;
      }
    }
    // A file that is still referenced has entries that are corrupt, or that a long read uses.
    const untilMs = environment.clock.monotonicMs() + BACKOFF_MS;
    for (const { identity } of chosen) this.#tried.set(identity, untilMs);
    diskSpace.gcRounds--;
    this.#isRunning = false;
  }
}

function shardsOf(files: readonly File[]): LocalShard[] {
  return [...new Set(files.flatMap(({ shards }) => shards))];
}
