// Combines the progress of several shards into one value, for Redis replies that assume a single
// log with one master and its replicas.
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import type { NodeDetail, ReplicaProgress, ShardDetail } from "./cluster-report.ts";
import type { ShardReport } from "./types.ts";

/**
 * Returns the shards that this node leads, because only a leader tracks the progress of other
 * nodes. If it leads none, returns all shards, which then show only its own progress.
 */
export function comparableShards(shards: readonly ShardDetail[]): readonly ShardDetail[] {
  const led = shards.filter(({ role }) => role === "leader");
  return led.length === 0 ? shards : led;
}

/** Whether clients can have written to a shard. A shard that was just added has no slots yet. */
export function storesData({ number, slots }: ShardDetail): boolean {
  return slots.length > 0 || number === SYSTEM_SHARD;
}

/**
 * Returns the number of online followers of the shard that has the fewest. Clients pass this number
 * to WAIT, so it must not include nodes that never receive a write.
 */
export function connectedFollowers(
  shards: readonly ShardDetail[],
  members: readonly NodeDetail[],
): number {
  const online = new Set(members.filter(({ isOnline }) => isOnline).map(({ id }) => id));
  const counts = shards
    .filter(storesData)
    .map(({ nodes }) => nodes.filter((id) => online.has(id)).length);
  return Math.max(0, Math.min(online.size, ...counts) - 1);
}

/** Returns the number of slots that a shard owns. */
export function slotCount({ slots }: Pick<ShardReport, "slots">): number {
  return slots.reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

/**
 * Sums the indexes and uses the highest term. The lease is the shortest among the shards that this
 * node leads.
 */
export function combinedProgress(shards: readonly ShardDetail[]): ReplicaProgress {
  if (shards.length === 1) return shards[0]!;
  const add = (name: keyof ReplicaProgress): number =>
    shards.reduce((sum, each) => sum + each[name], 0);
  return {
    term: Math.max(...shards.map(({ term }) => term)),
    lastIndex: add("lastIndex"),
    commitIndex: add("commitIndex"),
    appliedIndex: add("appliedIndex"),
    snapshotIndex: add("snapshotIndex"),
    retriedWriteBytes: add("retriedWriteBytes"),
    leaseMs: Math.min(...comparableShards(shards).map(({ leaseMs }) => leaseMs)),
  };
}
