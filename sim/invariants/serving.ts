// Which shards serve: they have a leader, and those of its voters that run and belong to the
// cluster are a majority. Counted here, not by the product's own rule.
import type { Fleet } from "../cluster/fleet.ts";

/** The shards of the plan that do not; null: not even the first one does. */
export function shardsNotServing(fleet: Fleet): number[] | null {
  const first = fleet.leader?.server?.cluster.node;
  if (first === undefined) return null;
  const members = first.members();
  const nodes = fleet.serving
    .map(({ server }) => server!.cluster.node)
    .filter(({ identity }) => members.includes(identity.nodeId));
  const isMajority = (voters: readonly number[]): boolean =>
    nodes.filter(({ identity }) => voters.includes(identity.nodeId)).length * 2 > voters.length;
  const serves = (id: number): boolean =>
    nodes.some(({ shards }) => {
      const replica = shards.get(id)?.replica;
      if (replica?.serving !== true) return false;
      const { voters, votersOutgoing } = replica.raft.conf;
      return votersOutgoing.length === 0 && isMajority(voters);
    });
  return first.shardSet.plan.shards.map(({ id }) => id).filter((id) => !serves(id));
}
