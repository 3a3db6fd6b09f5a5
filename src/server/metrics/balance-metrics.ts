// Metrics of the whole cluster's division, told by the leader of the first shard alone.
import type { Metric } from "../../observe/metrics-text.ts";
import type { RespServer } from "../core/resp-server.ts";

function ofCluster(
  name: string,
  help: string,
  valueOf: (server: RespServer) => number,
): Metric<RespServer> {
  return {
    name,
    type: "gauge",
    help,
    read: (server, samples) => {
      if (server.node.report.leadsFirst()) samples.add(valueOf(server));
    },
  };
}

/** Shards that somebody may ask for keys. */
function leaderless({ node }: RespServer): number {
  const { shards } = node.sharding.state();
  return shards.filter(({ leaderId, slotCount }) => leaderId === 0 && slotCount > 0).length;
}

/** Where nobody has said how many copies there shall be, each voter is one. */
function copiesMissing({ node }: RespServer): number {
  const { shards, copies } = node.sharding.state();
  const up = new Set(node.report.nodes().flatMap(({ id, isOnline }) => (isOnline ? [id] : [])));
  return shards.reduce((sum, { id, voterIds }) => {
    const wanted = copies === 0 || id === 1 ? voterIds.length : copies;
    return sum + Math.max(0, wanted - voterIds.filter((voter) => up.has(voter)).length);
  }, 0);
}

/** Shards that are more than it takes do no harm: joining them can wait. */
function isBetterKnown({ node: { sharding } }: RespServer): boolean {
  return sharding.balance !== "off" && !["none", "join"].includes(sharding.advice().change);
}

export const balanceMetrics: readonly Metric<RespServer>[] = [
  ofCluster(
    "kvorum_shards_without_leader",
    "Shards with slots that nobody leads: their keys cannot be used.",
    leaderless,
  ),
  ofCluster(
    "kvorum_copies_missing",
    "Copies of shards, in all, that should be there and whose nodes are down.",
    copiesMissing,
  ),
  ofCluster(
    "kvorum_balance_wanted",
    "1 while the balancer sees how nodes could share the work better; `kvorum shard plan` says " +
      "how. 0 with `balance off`.",
    (server) => (isBetterKnown(server) ? 1 : 0),
  ),
];
