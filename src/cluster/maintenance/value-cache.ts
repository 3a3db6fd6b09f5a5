// Keeps the data that a node with the disk engine has in memory within one limit for all shards. It
// offloads data that was not used recently to the value log, and makes loads wait while the cache
// is full. See decision 0044.
import { limits } from "../../base/limits/limits.ts";
import { DbError } from "../../base/errors.ts";
import { bytesText } from "../../base/sizes.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { Disk } from "../../platform/disk.ts";
import { loadStoredIdentity } from "../data-dir/identity.ts";
import type { Offloader } from "../../storage/disk/offloader.ts";
import type { CachedValue, CacheLimit } from "../../storage/disk/cache-limit.ts";
import { yieldToLoop } from "../../platform/clock.ts";
import type { NodeEnvironment, NodeOptions } from "../node-environment.ts";
import { BusyValues } from "../../storage/disk/busy-values.ts";
import type { LocalShard, LocalShards } from "../local-shards.ts";

/**
 * Offloading aims for a usage this fraction below the limit, so that not every write restarts it.
 * It ends within half of that distance. Under a steady load, it would otherwise never end, and
 * would write a tiny batch in each iteration of the event loop.
 */
const SLACK_FRACTION = 1 / 64;
/**
 * The cache is full at this fraction above the limit. Waiters are admitted up to the same margin.
 */
const MARGIN_FRACTION = 1 / 32;
/**
 * While offloading runs, usage is recalculated each time this fraction of the margin has been
 * loaded.
 */
const RECHECK_FRACTION = 1 / 8;
/** The largest fraction of the limit that is kept free for replicas that are arriving. */
const INCOMING_FRACTION_MAX = 1 / 4;
/** How long nothing is written after a failure, because the disk may stay full for a while. */
const WRITE_BACKOFF_MS = 1_000;
/**
 * The range of the exponential backoff between futile scans, when the data that cannot be offloaded
 * exceeds the limit.
 */
const STUCK_MS_MIN = 100;
const STUCK_MS_MAX = 2_000;
/**
 * After this many full scans that free nothing, recently used data is offloaded too. If one more
 * scan frees nothing, the rest cannot be offloaded.
 */
const FUTILE_SCANS_MAX = 3;
/** A value can become busy if it exceeds this fraction of the limit. See `BusyValues`. */
const BUSY_FRACTION = 1 / 4;
const BUSY_CHECK_MS = 1_000;
/** The cache is overfull if it exceeds its limit by this fraction of what one write may need. */
const OVERFULL_FRACTION = 1 / 8;

/** The memory of a shard's arrays with an entry for each slot, once it has a key. */
const SLOT_TABLE_BYTES = 256 * 1024;

/**
 * @param engine If it is null, the data directory determines it.
 * @throws DbError `BAD_CONFIG` if a `maxmemory` is set that leaves no space for any data.
 */
export async function checkCacheSize(
  disk: Disk,
  directory: string,
  engine: string | null,
  maxMemoryBytes: number,
): Promise<void> {
  if (maxMemoryBytes === 0 || maxMemoryBytes > SLOT_TABLE_BYTES) return;
  if ((engine ?? (await loadStoredIdentity(disk, directory))?.engine) !== "disk") return;
  throw new DbError(
    "BAD_CONFIG",
    `a cache of ${bytesText(maxMemoryBytes)} has no space for data, because the disk engine ` +
      `must keep ${bytesText(SLOT_TABLE_BYTES)} of tables in memory. Raise maxmemory, or remove it`,
  );
}

/** The progress of offloading one shard since the cache exceeded its limit. */
interface OffloadProgress {
  /** The number of the last scan that freed memory. */
  scan: number;
  /** The shard's size when nothing more could be offloaded, or null if that has not happened. */
  leftBytes: number | null;
  /** The credit for weighted round-robin, which picks shards in proportion to their size. */
  credit: number;
}

interface CacheWaiter {
  readonly bytes: number;
  readonly admit: () => void;
}

export class ValueCache implements CacheLimit {
  /** Whether loads must wait. This state always ends eventually, even if the disk fails. */
  isFull = false;
  /** How many times a load has had to wait since the node started. */
  waits = 0;
  overloadBytes = 0;
  /** The largest load since the cache last had free space. */
  #largestLoadBytes = 0;
  readonly busy: BusyValues;
  readonly #environment: NodeEnvironment;
  readonly #options: NodeOptions;
  readonly #shards: LocalShards;
  readonly #waiters: CacheWaiter[] = [];
  /**
   * The usage when nothing more could be offloaded, which then acts as the limit. 0 if the limit
   * was met.
   */
  #floorBytes = 0;
  /**
   * Whether `#floorBytes` is expected to last, because no failed write, read in flight, slot lock
   * or pending release contributed to it.
   */
  #isFloorLasting = false;
  #uncheckedBytes = 0;
  #isRunning = false;
  #areReplicasPaused = false;
  #hasFailed = false;
  #hasLoggedFailure = false;
  #backoffUntilMs = Number.NEGATIVE_INFINITY;
  #writesFromMs = Number.NEGATIVE_INFINITY;
  #stuckMs = STUCK_MS_MIN;

  constructor(environment: NodeEnvironment, options: NodeOptions, shards: LocalShards) {
    this.#environment = environment;
    this.#options = options;
    this.#shards = shards;
    this.busy = new BusyValues(environment.clock);
  }

  get limitBytes(): number {
    return this.#shards.system.memory.settings.maxMemoryBytes || this.#options.cacheBytes;
  }

  get overloadBytesMax(): number {
    return Math.max(limits.defaultReplyBytesMax, this.limitBytes / 2);
  }

  /**
   * The usage of all shards, including reads in flight, minus the limit. Negative below the limit.
   */
  get excessBytes(): number {
    return this.#usedBytes - this.limitBytes;
  }

  /** The size of the data that cannot be offloaded if it exceeds the limit, and otherwise 0. */
  get stuckBytes(): number {
    return this.#isFloorLasting && this.#floorBytes > this.limitBytes ? this.#floorBytes : 0;
  }

  /** Whether the cache is above its limit because writes to the value log fail. */
  get isStuckOnDisk(): boolean {
    return this.#hasFailed && this.excessBytes > 0;
  }

  get #usedBytes(): number {
    let bytes = this.busy.count === 0 ? 0 : -this.busy.bytes;
    for (const { memory, replica } of this.#shards.values()) {
      bytes += memory.dataBytes + replica.keyspace.disk!.reader.inFlightBytes;
    }
    return bytes;
  }

  /**
   * The memory of replicas that are arriving. The shards offload data to make room for it, so that
   * the cache is not full when a replica is installed, but they never wait because of it.
   */
  get #incomingBytes(): number {
    let bytes = 0;
    for (const { transfers } of this.#shards.values()) bytes += transfers.receiver.memoryBytes;
    return Math.min(bytes, this.limitBytes * INCOMING_FRACTION_MAX);
  }

  get #marginBytes(): number {
    return Math.max(this.limitBytes * MARGIN_FRACTION, limits.cacheMarginBytesMin);
  }

  /**
   * Returns null if there is space. Otherwise returns a promise that resolves, in FIFO order, when
   * there is.
   */
  waitForSpace(bytes: number): Promise<void> | null {
    if (!this.isFull || injectedBugs.fullCacheKeepsLoading) return null;
    this.waits++;
    return new Promise((admit) => this.#waiters.push({ bytes, admit }));
  }

  /**
   * Like `waitForSpace`, but only if the last entries have taken the cache far beyond its limit.
   * Backpressure alone does not stop a series of entries that are already committed.
   */
  waitIfOverfull(): Promise<void> | null {
    if (this.excessBytes < limits.writeMemoryBytesMax * OVERFULL_FRACTION) return null;
    this.#checkUsage();
    return this.waitForSpace(0);
  }

  onLoad(bytes: number): void {
    this.#uncheckedBytes += bytes;
    this.overloadBytes += Math.min(bytes, this.#largestLoadBytes);
    this.#largestLoadBytes = Math.max(bytes, this.#largestLoadBytes);
    if (!this.#isRunning || this.#uncheckedBytes > this.#marginBytes * RECHECK_FRACTION)
      this.#checkUsage();
  }

  onLongLoad(value: CachedValue, bytes: number): void {
    if (bytes < this.limitBytes * BUSY_FRACTION) return;
    if (this.busy.isEmpty) this.#expireBusyLater();
    this.busy.onLoad(value);
  }

  #expireBusyLater(): void {
    this.#environment.scheduler.after(BUSY_CHECK_MS, () => {
      if ([...this.#shards.values()].every(({ values }) => values!.isClosed)) return;
      this.busy.expire();
      if (!this.busy.isEmpty) this.#expireBusyLater();
      this.check();
    });
  }

  /**
   * Rechecks the usage, and pauses or resumes the replicas. Called after applying entries, and on
   * ticks.
   */
  check(): void {
    this.#checkUsage();
    this.#updateBackpressure();
  }

  #checkUsage(): void {
    const bytes = this.#usedBytes;
    const isAbove = this.#freeBytes(bytes) < 0;
    const isDue = !this.#isRunning && bytes + this.#incomingBytes > this.limitBytes;
    if (isDue && (isAbove || !this.#isBackingOff)) void this.#run();
    if (isAbove && this.#isRunning) this.isFull = true;
  }

  get #isBackingOff(): boolean {
    return this.#environment.clock.monotonicMs() < this.#backoffUntilMs;
  }

  /** Returns the bytes that can be added until the cache is full. */
  #freeBytes(usedBytes: number): number {
    this.#uncheckedBytes = 0;
    this.#floorBytes = Math.min(this.#floorBytes, usedBytes);
    const freeBytes = Math.max(this.limitBytes, this.#floorBytes) + this.#marginBytes - usedBytes;
    if (freeBytes >= 0) this.#largestLoadBytes = 0;
    this.overloadBytes = Math.max(0, Math.min(this.overloadBytes, -freeBytes));
    return freeBytes;
  }

  /**
   * Pauses the replicas' writes while the cache is full. `onLoad` does not call this, because a
   * continuous stream of reads would then starve the writes.
   */
  #updateBackpressure(): void {
    if (this.#areReplicasPaused === this.isFull) return;
    this.#areReplicasPaused = this.isFull;
    for (const { replica } of this.#shards.values()) replica.setBackpressure(this.isFull);
  }

  /** Resumes as many waiters as there is space for. */
  #admit(): void {
    let freeBytes = this.#freeBytes(this.#usedBytes);
    let count = 0;
    for (; count < this.#waiters.length && freeBytes >= 0; count++) {
      freeBytes -= this.#waiters[count]!.bytes;
    }
    for (const { admit } of this.#waiters.splice(0, count)) admit();
    this.isFull = count === 0 && freeBytes < 0;
    this.#updateBackpressure();
  }

  async #run(): Promise<void> {
    const { clock, scheduler } = this.#environment;
    const progress = new Map<Offloader, OffloadProgress>();
    const startedMs = clock.monotonicMs();
    this.#isRunning = true;
    for (;;) {
      // Yield first, because a command that has just loaded a value is still using it.
      await yieldToLoop(scheduler);
      const slackBytes = this.limitBytes * SLACK_FRACTION;
      const bytes = this.excessBytes + this.#incomingBytes + slackBytes;
      const isDue = bytes > slackBytes / 2;
      const shard = isDue ? this.#nextShard(progress) : undefined;
      if (shard === undefined) this.#recordFloor(isDue, startedMs);
      this.#admit();
      if (shard !== undefined) await this.#offload(shard, bytes, progress);
      else if (this.#waiters.length === 0) break;
    }
    this.#isRunning = false;
    this.isFull = false;
    this.#updateBackpressure();
    if (this.#floorBytes === 0) return;
    this.#backoffUntilMs = clock.monotonicMs() + this.#stuckMs;
    this.#stuckMs = Math.min(STUCK_MS_MAX, this.#stuckMs * 2);
  }

  #recordFloor(isStuck: boolean, startedMs: number): void {
    this.#floorBytes = isStuck ? this.#usedBytes : 0;
    // Clear the failure if the limit was met, or if this run was allowed to write from its start
    // and no write failed. There may be no later write that would clear it.
    if (!isStuck || startedMs >= this.#writesFromMs) this.#hasFailed = false;
    this.#isFloorLasting = isStuck && !this.#hasFailed;
    for (const { replica } of this.#shards.values()) {
      const { keyspace } = replica;
      const isComing = keyspace.disk!.reader.inFlightBytes > 0;
      const mayShrink = isComing || keyspace.ownership.hasLocks || keyspace.stats().freesSoon;
      if (mayShrink) this.#isFloorLasting = false;
    }
  }

  /** Picks the shard to offload from next. Returns undefined if nothing more can be offloaded. */
  #nextShard(all: Map<Offloader, OffloadProgress>): LocalShard | undefined {
    let next: [LocalShard, OffloadProgress] | undefined;
    let allBytes = 0;
    for (const shard of this.#shards.values()) {
      if (shard.values!.isClosed) continue;
      const offloader = shard.replica.keyspace.offloader!;
      const fresh = { scan: offloader.scanCount, leftBytes: null, credit: 0 };
      const progress = all.getOrInsert(offloader, fresh);
      const bytes = shard.memory.dataBytes;
      if (progress.leftBytes !== null) {
        if (bytes <= progress.leftBytes) continue;
        progress.leftBytes = null;
        progress.scan = offloader.scanCount;
      }
      progress.credit += bytes;
      allBytes += bytes;
      if (next === undefined || progress.credit > next[1].credit) next = [shard, progress];
    }
    if (next !== undefined) next[1].credit -= allBytes;
    return next?.[0];
  }

  async #offload(
    shard: LocalShard,
    bytes: number,
    all: Map<Offloader, OffloadProgress>,
  ): Promise<void> {
    const { clock } = this.#environment;
    const offloader = shard.replica.keyspace.offloader!;
    const progress = all.get(offloader)!;
    const includesUsed = offloader.scanCount - progress.scan >= FUTILE_SCANS_MAX;
    const writes = clock.monotonicMs() >= this.#writesFromMs;
    const kept = this.busy.recordsIn(shard.replica.keyspace.store);
    try {
      const { freedBytes, writtenBytes } = await offloader.offload(bytes, {
        includesUsed,
        writes,
        kept,
      });
      if (writtenBytes > 0) this.#recordWriteOutcome(null);
      if (freedBytes > 0) {
        progress.scan = offloader.scanCount;
        this.#stuckMs = STUCK_MS_MIN;
      }
    } catch (error) {
      if (shard.values!.isClosed) return;
      this.#writesFromMs = clock.monotonicMs() + WRITE_BACKOFF_MS;
      this.#recordWriteOutcome(String(error));
    }
    if (offloader.scanCount - progress.scan > FUTILE_SCANS_MAX)
      progress.leftBytes = shard.memory.dataBytes;
  }

  /** Records the outcome of a write, and logs only the first failure and the recovery. */
  #recordWriteOutcome(error: string | null): void {
    this.#hasFailed = error !== null;
    if (this.#hasFailed === this.#hasLoggedFailure) return;
    this.#hasLoggedFailure = this.#hasFailed;
    const { report } = this.#environment;
    if (error === null) report("info", "offloading to disk resumed", {});
    else report("error", "cannot offload values to disk", { error });
  }
}
