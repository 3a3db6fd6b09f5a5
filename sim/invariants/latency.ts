// Checks command latency under connection resets. Nodes must reconnect immediately and resend what
// was lost, so resets alone must not cause long delays.
import type { Fleet } from "../cluster/fleet.ts";
import type { FaultScheduler } from "../faults/fault-scheduler.ts";
import type { SimPlan } from "../run/plan.ts";
import type { SendResult } from "../workloads/client.ts";

/** No command may take this long if the only faults were connection resets. */
const LATENCY_MS_MAX = 3_000;
/**
 * The time that each shard may add to a command that locks all shards. Under contention it locks
 * them one after another, and each lock costs a commit and a wait for the transactions before it.
 */
const LOCK_SHARD_MS = 250;
/** The latency limit applies to pipelines of up to this many commands. */
export const PIPELINE_MAX = 20;
/** A cluster may remain slow for this long after any other fault. */
const RECOVERY_MS = 10_000;

/**
 * Returns whether the limit applies to a run. It does not if replication is slow by configuration:
 * with one entry for each round trip, a follower outside the quorum falls behind without bound.
 */
export function isLatencyBounded({ bytesPerMs, hasCatchUpPhase, knobs }: SimPlan): boolean {
  const isStopAndWait = knobs.entryBytesPerMessageMax === 1 && knobs.inflightMessagesMax === 1;
  return bytesPerMs === null && !hasCatchUpPhase && !isStopAndWait;
}

/** Returns the time within which a command must have locked all shards, if there are no faults. */
export function lockAllShardsMs({ serving }: Fleet): number {
  const counts = serving.map(({ server }) => server!.cluster.node.shardSet.plan.shards.length);
  return Math.max(0, ...counts) * LOCK_SHARD_MS;
}

/** Checks the latency of a request that has just completed. */
export function checkLatency(
  { invokedAt }: SendResult,
  fleet: Fleet,
  faultScheduler: FaultScheduler,
  reportFinding: (text: string) => void,
): void {
  const { world } = fleet;
  const tookMs = world.clock.wallMs() - invokedAt;
  if (tookMs < LATENCY_MS_MAX || tookMs < lockAllShardsMs(fleet)) return;
  if (faultScheduler.hadFaultSince(world.nowMs - tookMs - RECOVERY_MS, "resets")) return;
  reportFinding(`a command took ${Math.round(tookMs)} ms`);
}
