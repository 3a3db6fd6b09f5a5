// Metrics of consensus: a sample for each shard that has a copy on this node, and those of the
// whole cluster's division.
import type { Metric } from "../../observe/metrics-text.ts";
import type { RespServer } from "../core/resp-server.ts";
import { slotCount } from "../report/shard-sums.ts";
import { labelled, plain } from "./rows.ts";

const ofShards = labelled(
  ["shard"],
  ({ node }) => node.report.figures().map((shard) => [shard, shard.number]),
  [
    [
      "kvorum_raft_leader",
      "1 when this node leads the shard.",
      ({ role }) => (role === "leader" ? 1 : 0),
    ],
    [
      "kvorum_raft_leader_id",
      "Id of the node that leads the shard; 0 while none is known: then nobody can write.",
      ({ leader }) => leader ?? 0,
    ],
    ["kvorum_raft_term", "Term of the shard.", ({ term }) => term],
    ["kvorum_raft_last_index", "Index of the newest log entry here.", ({ lastIndex }) => lastIndex],
    [
      "kvorum_raft_commit_index",
      "Index up to which a majority has the log.",
      ({ commitIndex }) => commitIndex,
    ],
    [
      "kvorum_raft_applied_index",
      "Index up to which the data here holds the log.",
      ({ appliedIndex }) => appliedIndex,
    ],
    [
      "kvorum_raft_snapshot_index",
      "Index up to which the newest snapshot holds the log.",
      ({ snapshotIndex }) => snapshotIndex,
    ],
    [
      "kvorum_raft_elections_total",
      "Elections that this node stood for.",
      ({ elections }) => elections,
    ],
    [
      "kvorum_raft_leader_changes_total",
      "Times that this node heard of another leader, the first one counted.",
      ({ leaderChanges }) => leaderChanges,
    ],
    [
      "kvorum_pending_bytes",
      "Bytes of commands that were taken and are not answered.",
      ({ pendingBytes }) => pendingBytes,
    ],
    ["kvorum_shard_slots", "Slots that the shard has, of 16384.", slotCount],
    [
      "kvorum_shard_data_bytes",
      "Memory of the shard's data here; `kvorum_data_bytes` is that of all.",
      ({ dataBytes }) => dataBytes,
    ],
  ],
);

/** Told by the leader alone, so that each figure comes from one node. */
const ofFollowers = labelled(
  ["shard", "node"],
  ({ node }) => {
    const led = node.report.figures().filter(({ role }) => role === "leader");
    return led.flatMap(({ number, lags }) => lags.map((lag) => [lag, number, lag.nodeId] as const));
  },
  [
    [
      "kvorum_raft_follower_lag_bytes",
      "Bytes of the log that a follower does not have yet, as its leader sees it.",
      ({ bytes }) => bytes,
    ],
    [
      "kvorum_raft_follower_lag_seconds",
      "How long ago a follower's newest entry was its leader's newest; 0 when it has all.",
      ({ ms }) => ms / 1000,
    ],
  ],
);

/** Whole states on their way, told by who sends them. */
const ofTransfers = labelled(
  ["shard", "node"],
  ({ node }) => {
    const sent = node.report.transfers().filter(({ from }) => from === node.identity.nodeId);
    return sent.map((transfer) => [transfer, transfer.shard, transfer.to]);
  },
  [
    [
      "kvorum_transfer_bytes",
      "Bytes of a whole state on its way to a node that it has taken, or loaded once it has all.",
      ({ bytes }) => bytes,
    ],
    [
      "kvorum_transfer_total_bytes",
      "Bytes of that state, as far as known; 0 while it waits for its turn.",
      ({ totalBytes }) => totalBytes,
    ],
    [
      "kvorum_transfer_attempts",
      "How often a state was begun for that node since it last had all.",
      ({ attempt }) => attempt,
    ],
  ],
);

/** Told by the leader of the first shard alone. */
const ofDivision = plain(
  (server) => (server.node.report.leadsFirst() ? server : null),
  [
    [
      "kvorum_shards_without_leader",
      "Shards with slots that nobody leads: their keys cannot be used.",
      leaderless,
    ],
    [
      "kvorum_copies_missing",
      "Copies of shards, in all, that should be there and whose nodes are down.",
      copiesMissing,
    ],
    [
      "kvorum_balance_wanted",
      "1 while the balancer sees how nodes could share the work better; `kvorum shard plan` says " +
        "how. 0 with `balance off`.",
      (server) => (isBetterKnown(server) ? 1 : 0),
    ],
  ],
);

export const shardMetrics: readonly Metric<RespServer>[] = [
  ...ofShards,
  {
    name: "kvorum_raft_follower_lag_entries",
    type: "gauge",
    help: "Log entries that a follower does not have yet, as its leader sees it.",
    labels: ["shard", "node"],
    read: ({ node }, samples) => {
      for (const { number, lastIndex, durable } of node.report.figures()) {
        for (const [id, index] of durable) {
          if (id !== node.identity.nodeId) samples.add(Math.max(0, lastIndex - index), number, id);
        }
      }
    },
  },
  ...ofFollowers,
  ...ofTransfers,
  {
    name: "kvorum_peer_up",
    type: "gauge",
    help: "1 when this node is connected to another one.",
    labels: ["node"],
    read: ({ node }, samples) => {
      for (const { id, isSelf, isOnline } of node.report.nodes()) {
        if (!isSelf) samples.add(isOnline ? 1 : 0, id);
      }
    },
  },
  {
    name: "kvorum_clock_offset_seconds",
    type: "gauge",
    help:
      "How far this node's clock is behind the median of all nodes' clocks; 0 with fewer than " +
      "three nodes. A leader that is off by more than a second hands over.",
    read: ({ node }, samples) => samples.add(node.clockOffsetMs() / 1000),
  },
  ...ofDivision,
];

/** Shards that somebody may ask for keys. */
function leaderless({ node }: RespServer): number {
  const { shards } = node.sharding.state();
  return shards.filter(({ leaderId, slots }) => leaderId === 0 && slots.length > 0).length;
}

/** Where nobody has said how many copies there shall be, each voter is one. */
function copiesMissing({ node }: RespServer): number {
  const { shards, copies } = node.sharding.state();
  const up = new Set(node.report.nodes().flatMap(({ id, isOnline }) => (isOnline ? [id] : [])));
  // The first shard has as many votes as there are machines for.
  const votesMax = shards[0]!.voterIds.length;
  return shards.reduce((sum, { id, voterIds }) => {
    const wanted = copies === 0 || id === 1 ? voterIds.length : Math.min(copies, votesMax);
    return sum + Math.max(0, wanted - voterIds.filter((voter) => up.has(voter)).length);
  }, 0);
}

/** Shards that are more than it takes do no harm: joining them can wait. */
function isBetterKnown({ node: { sharding } }: RespServer): boolean {
  return sharding.balance !== "off" && !["none", "join"].includes(sharding.advice().change);
}
