// Checks that commands make progress while no fault is active. Connection resets do not count as a
// fault here, because nodes must reconnect immediately and resend what was lost.
import type { Fleet } from "../cluster/fleet.ts";
import type { FaultScheduler } from "../faults/fault-scheduler.ts";
import { type SimPlan, SMALL_CACHE_BYTES } from "../run/plan.ts";
import type { Completion } from "../workloads/client.ts";

/** No command may take this long without a fault. It is below all of the server's timeouts. */
const LATENCY_MS_MAX = 3_000;
/**
 * The time that each shard may add to a command that locks all shards. Under contention it locks
 * them one after another, and each lock costs a commit and a wait for the transactions before it.
 */
const LOCK_SHARD_MS = 250;
/**
 * Such a command first makes up to four rounds that wait for chains of transactions. On slow links
 * and disks, these take longer than the locks: up to this many times the slowest hop and sync.
 */
const LOCK_ALL_HOPS = 200;
/** Matches the name of a command that may lock all shards, also in the source of a script. */
const LOCKING_ALL = /(^|')(DBSIZE|FLUSHALL|FLUSHDB|KEYS|SWAPDB)('|$)/;
/**
 * The limit applies to a whole pipeline of up to this many commands. In a longer one, it applies to
 * the wait for each reply, because each command may wait for the previous one in another shard.
 */
const PIPELINE_MAX = 20;
/** With this access time and file size, each few entries cost several slow disk accesses. */
const SLOW_DISK_MS = 10;
const SMALL_SEGMENT_BYTES = 16 * 1024;
/** A cluster may remain slow for this long after a fault. */
const RECOVERY_MS = 10_000;
/** The reply timeout of clients without a fault. A shorter one would hide a stalled command. */
const FAULT_FREE_TIMEOUT_MS = 15_000;

/** The progress check of one run. */
export class ProgressCheck {
  readonly #plan: SimPlan;
  readonly #fleet: Fleet;
  readonly #faults: FaultScheduler;
  readonly #reportFinding: (text: string) => void;
  /** Set while a scenario injects its own faults. */
  isSuspended = false;
  /** The number of pipelines in flight that lock all shards, and when the last one ended. */
  #lockingAllCount = 0;
  #lockedAllUntilMs = -Infinity;

  constructor(
    plan: SimPlan,
    fleet: Fleet,
    faults: FaultScheduler,
    reportFinding: (text: string) => void,
  ) {
    this.#plan = plan;
    this.#fleet = fleet;
    this.#faults = faults;
    this.#reportFinding = reportFinding;
  }

  /**
   * Whether the limit applies. It does not if replication is slow by configuration: with one entry
   * for each round trip, a follower outside the quorum falls behind without bound. A follower
   * also lags if the leader reads entries back from the smallest log files, either on the slowest
   * disk, or one by one between long entries that span dozens of files.
   */
  get #isBounded(): boolean {
    const { bytesPerMs, diskMs, hasCatchUpPhase, knobs, workloads } = this.#plan;
    const sendsSingleEntries =
      knobs.entryBytesPerMessageMax === 1 || workloads.includes("long write");
    const readsSlowDisk = knobs.cachedLogBytes === SMALL_CACHE_BYTES && diskMs.max >= SLOW_DISK_MS;
    const readsLongEntries =
      knobs.entryBytesPerMessageMax === 1 && workloads.includes("long write");
    const readsLogSlowly =
      (readsSlowDisk || readsLongEntries) && knobs.segmentBytes <= SMALL_SEGMENT_BYTES;
    const isStopAndWait = sendsSingleEntries && knobs.inflightMessagesMax === 1;
    return bytesPerMs === null && !hasCatchUpPhase && !isStopAndWait && !readsLogSlowly;
  }

  /** Whether a fault may still have affected the cluster within the last `ms` milliseconds. */
  hadFaultWithin(ms: number): boolean {
    const sinceMs = this.#fleet.world.nowMs - ms - RECOVERY_MS;
    return this.isSuspended || this.#faults.hadFaultSince(sinceMs, "resets");
  }

  /** The time for which a client waits for the replies to commands that it sends now. */
  get replyTimeoutMs(): number {
    const { replyTimeoutMs } = this.#plan;
    const isFaultFree = !this.#faults.isInjecting && !this.hadFaultWithin(0);
    return isFaultFree ? Math.max(replyTimeoutMs, FAULT_FREE_TIMEOUT_MS) : replyTimeoutMs;
  }

  /** The time within which a command must have locked all shards, if there are no faults. */
  get lockAllShardsMs(): number {
    if (!this.#isBounded) return Infinity;
    const { serving } = this.#fleet;
    const counts = serving.map(({ server }) => server!.cluster.node.shardSet.plan.shards.length);
    const { delayMs, diskMs } = this.#plan;
    const roundsMs = LOCK_ALL_HOPS * (delayMs.max + diskMs.max);
    return Math.max(roundsMs, Math.max(0, ...counts) * LOCK_SHARD_MS);
  }

  /** Records a pipeline that is being sent. {@link check} must follow when it ends. */
  onSent(commands: Completion["commands"]): void {
    if (locksAllShards(commands)) this.#lockingAllCount++;
  }

  /** Checks a pipeline that has just completed or timed out. */
  check({ commands, tookMs, longestWaitMs }: Completion): void {
    const { nowMs } = this.#fleet.world;
    // The wider limit is for a command that locks all shards, and for those that wait for it.
    const metLocks = this.#lockingAllCount > 0 || this.#lockedAllUntilMs > nowMs - tookMs;
    if (locksAllShards(commands)) {
      this.#lockingAllCount--;
      this.#lockedAllUntilMs = nowMs;
    }
    const waitedMs = commands.length <= PIPELINE_MAX ? tookMs : longestWaitMs;
    if (!this.#isBounded || waitedMs < LATENCY_MS_MAX) return;
    if (metLocks && waitedMs < this.lockAllShardsMs) return;
    if (this.hadFaultWithin(tookMs)) return;
    const names = commands.slice(0, PIPELINE_MAX).map(([name]) => name);
    this.#reportFinding(`a client waited ${Math.round(waitedMs)} ms for ${names.join(" ")}`);
  }
}

function locksAllShards(commands: Completion["commands"]): boolean {
  return commands.some((words) => words.slice(0, 2).some((word) => LOCKING_ALL.test(word)));
}
