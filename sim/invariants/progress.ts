// Checks that commands make progress while no fault is active. Connection resets do not count as a
// fault here, because nodes must reconnect immediately and resend what was lost.
import { limits } from "../../src/base/limits/limits.ts";
import { type WaitReason, waitFailure, waitTimeoutMs } from "../../src/replica/outcome.ts";
import type { Fleet } from "../cluster/fleet.ts";
import type { FaultScheduler } from "../faults/fault-scheduler.ts";
import type { SimPlan } from "../run/plan.ts";
import type { Completion } from "../workloads/client.ts";
import { BacklogMonitor } from "./backlog.ts";

/**
 * No command may take this long without a fault, apart from the time that the run's lowered
 * settings explain. It is below all of the server's timeouts.
 */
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
/** `KEYS` lists the shards up to this many times if cross-shard transactions disturb it. */
const KEYS_PASSES_MAX = 3;
/** Matches the name of a command that may lock all shards, also in the source of a script. */
const LOCKING_ALL = /(^|')(DBSIZE|FLUSHALL|FLUSHDB|KEYS|SWAPDB)('|$)/;
/**
 * The limit applies to a whole pipeline of up to this many commands. In a longer one, it applies to
 * the wait for each reply, because each command may wait for the previous one in another shard.
 */
const PIPELINE_MAX = 20;
/** A cluster may remain slow for this long after a fault. */
const RECOVERY_MS = 10_000;
/** The reply timeout of clients without a fault. A shorter one would hide a stalled command. */
const FAULT_FREE_TIMEOUT_MS = 15_000;

/** The waits that can time out because replication is slow, although no node has failed. */
const SLOW_WAITS: readonly WaitReason[] = [
  "lock",
  "majority",
  "answer",
  "turn",
  "overload",
  "shard",
  "route",
  "access",
];

/**
 * Whether an error is a timeout that expired while the command was still within the limit on its
 * latency. Only a lowered timeout or other lowered settings make that possible.
 *
 * @param explainedMs The part of `tookMs` that lowered settings explain.
 */
export function isEarlyTimeout(error: string, tookMs: number, explainedMs: number): boolean {
  return SLOW_WAITS.some((wait) => {
    const timeoutMs = waitTimeoutMs(wait);
    const isEarly = timeoutMs <= tookMs && timeoutMs < LATENCY_MS_MAX + explainedMs;
    return isEarly && error.includes(waitFailure(wait, false).error);
  });
}

/** The progress check of one run. */
export class ProgressCheck {
  readonly #plan: SimPlan;
  readonly #fleet: Fleet;
  readonly #faults: FaultScheduler;
  readonly #reportFinding: (text: string) => void;
  readonly #backlog: BacklogMonitor;
  /** When the last phase with its own faults ended. */
  #phaseEndMs = -Infinity;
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
    const hasFault = (): boolean =>
      this.#phaseEndMs === Infinity || faults.hadFaultSince(fleet.world.nowMs, "resets");
    this.#backlog = new BacklogMonitor(plan, fleet, hasFault);
  }

  /** Must be called after every event. */
  observe(): void {
    this.#backlog.observe();
  }

  /** Returns the part of the last `ms` milliseconds that the run's lowered settings explain. */
  explainedWithin(ms: number): number {
    return this.#backlog.explainedWithin(ms);
  }

  /** Runs a phase that stops machines and slows their disks, which counts as a fault. */
  async duringFault(phase: () => Promise<void>): Promise<void> {
    this.#phaseEndMs = Infinity;
    await phase();
    this.#phaseEndMs = this.#fleet.world.nowMs;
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
    const { serving } = this.#fleet;
    const counts = serving.map(({ server }) => server!.cluster.node.shardSet.plan.shards.length);
    const { delayMs, diskMs } = this.#plan;
    const roundsMs = LOCK_ALL_HOPS * (delayMs.max + diskMs.max);
    return Math.max(roundsMs, Math.max(0, ...counts) * LOCK_SHARD_MS);
  }

  /** The time that the steps of `KEYS` may add, which is zero with the default `longReadKeys`. */
  get listKeysMs(): number {
    const nodes = this.#fleet.serving.map(({ server }) => server!.cluster.node);
    const shards = nodes.flatMap((node) => [...node.shards.values()]);
    const keys = Math.max(0, ...shards.map(({ replica }) => replica.keyspace.size(0)));
    if (keys <= limits.longReadKeys) return 0;
    // A pass visits both records of a key that has been overwritten since it began.
    const steps = Math.ceil((2 * keys) / limits.longReadStepKeys);
    const isSharded = nodes.some(({ shardSet }) => shardSet.plan.shards.length > 1);
    // A step with cold keys takes three event loop iterations and up to two reads.
    const stepMs = 3 * this.#plan.knobs.iterationMs + 2 * this.#plan.diskMs.max;
    return (isSharded ? KEYS_PASSES_MAX : 1) * steps * stepMs;
  }

  /** Records a pipeline that is being sent. {@link check} must follow when it ends. */
  onSent(commands: Completion["commands"]): void {
    if (locksAllShards(commands)) this.#lockingAllCount++;
  }

  /** Checks a pipeline that has just completed or timed out. */
  check({ commands, tookMs, longestWaitMs, sinceLongestWaitMs }: Completion): void {
    const { nowMs } = this.#fleet.world;
    // The wider limit is for a command that locks all shards, and for those that wait for it.
    const metLocks = this.#lockingAllCount > 0 || this.#lockedAllUntilMs > nowMs - tookMs;
    if (locksAllShards(commands)) {
      this.#lockingAllCount--;
      this.#lockedAllUntilMs = nowMs;
    }
    const [waitedMs, sinceMs] =
      commands.length <= PIPELINE_MAX ? [tookMs, 0] : [longestWaitMs, sinceLongestWaitMs];
    if (waitedMs < LATENCY_MS_MAX) return;
    const explainedMs = this.explainedWithin(sinceMs + waitedMs) - this.explainedWithin(sinceMs);
    const stepsMs = commands.some(([name]) => name === "KEYS") ? this.listKeysMs : 0;
    const allKeysMs = metLocks ? this.lockAllShardsMs + stepsMs : 0;
    const limitMs = Math.max(LATENCY_MS_MAX, allKeysMs) + explainedMs;
    if (waitedMs < limitMs) return;
    if (this.hadFaultWithin(tookMs) || nowMs - tookMs - RECOVERY_MS < this.#phaseEndMs) return;
    const names = commands.slice(0, PIPELINE_MAX).map(([name]) => name);
    const text = `a client waited ${Math.round(waitedMs)} ms for ${names.join(" ")}`;
    this.#reportFinding(`${text}, and the settings explain ${Math.round(explainedMs)} ms`);
  }
}

function locksAllShards(commands: Completion["commands"]): boolean {
  return commands.some((words) => words.slice(0, 2).some((word) => LOCKING_ALL.test(word)));
}
