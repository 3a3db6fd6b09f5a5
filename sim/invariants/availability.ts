// Determines which shards are available. A shard is available if it has a leader, and a majority of
// its voters are running members of the cluster. This is computed independently of the production
// code's own rule.
import type { Fleet } from "../cluster/fleet.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";

/** Returns the planned shards that are unavailable, or null if the system shard has no leader. */
export function unavailableShards(fleet: Fleet): number[] | null {
  const systemLeader = fleet.leader?.server?.cluster.node;
  if (systemLeader === undefined) return null;
  const members = systemLeader.members();
  const nodes = fleet.serving
    .map(({ server }) => server!.cluster.node)
    .filter(({ identity }) => members.includes(identity.nodeId));
  const isMajority = (voters: readonly number[]): boolean =>
    nodes.filter(({ identity }) => voters.includes(identity.nodeId)).length * 2 > voters.length;
  const serves = (id: number): boolean =>
    nodes.some(({ shards }) => {
      const replica = shards.get(id)?.replica;
      if (replica?.serving !== true) return false;
      const { voters, votersOutgoing } = internalsOf(replica).raft.conf;
      return votersOutgoing.length === 0 && isMajority(voters);
    });
  return systemLeader.shardSet.plan.shards.map(({ id }) => id).filter((id) => !serves(id));
}
