// The state of the cluster that the event log compares from one second to the next.
import type { ClusterNode } from "../../cluster/cluster-node.ts";
import type { ElectionCauses } from "../../cluster/election-causes.ts";
import type { ShardPlan } from "../../cluster/rebalance/shard-plan.ts";
import { SICKNESS_NAMES } from "../../cluster/sickness/sickness-watch.ts";
import type { NodeReport, ShardReport } from "../report/types.ts";

/** What events need in addition to the reports on nodes and shards. */
export interface EventFacts {
  readonly plan: ShardPlan;
  /** Whether this node has the data of the system shard, and knows its leader. */
  readonly isCurrent: boolean;
  /** The sickness of each node that has reported recently. It is empty for a healthy node. */
  readonly sickness: ReadonlyMap<number, string>;
  readonly repairedEntries: number;
  readonly elections: Pick<ElectionCauses, "find">;
}

export type ObservedShard = Pick<ShardReport, "number" | "leader" | "term" | "nodes" | "slots">;

/** One node's view at one time. */
export interface Observation extends EventFacts {
  readonly nodes: readonly Pick<NodeReport, "id" | "isOnline" | "isVoter">[];
  readonly shards: readonly ObservedShard[];
  readonly isLogHealthy: boolean;
  readonly snapshot: { readonly lastAtMs: number; readonly lastOk: boolean };
}

export function eventFactsOf({ node }: ClusterNode): EventFacts {
  const { leader } = node.system.replica;
  const { appliedIndex } = node.system.replica.log;
  const sickness = new Map<number, string>();
  for (const id of node.members()) {
    const vitals = node.sickness.vitalsOf(id);
    if (vitals !== undefined) sickness.set(id, SICKNESS_NAMES[vitals.sickness] ?? "fault");
  }
  return {
    plan: node.shardSet.plan,
    isCurrent: leader !== 0 && appliedIndex > 0,
    sickness,
    repairedEntries: node.corruption.repaired,
    elections: node.peers.elections,
  };
}
