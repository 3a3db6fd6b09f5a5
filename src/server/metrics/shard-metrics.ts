// The Prometheus metrics for Raft, with one sample per local replica, and for the shard layout of
// the whole cluster.
import type { Metric } from "../../telemetry/metrics-text.ts";
import type { RespServer } from "../core/resp-server.ts";
import { slotCount } from "../report/shard-sums.ts";
import { labeledMetrics, unlabeledMetrics } from "./rows.ts";

const replicaMetrics = labeledMetrics(
  ["shard"],
  ({ node }) => node.report.replicaStats().map((shard) => [shard, shard.number]),
  [
    [
      "kvorum_raft_leader",
      "1 if this node is the leader of the shard, otherwise 0.",
      ({ role }) => (role === "leader" ? 1 : 0),
    ],
    [
      "kvorum_raft_leader_id",
      "Node ID of the shard's leader. 0 while no leader is known, in which case writes to the " +
        "shard cannot complete.",
      ({ leader }) => leader ?? 0,
    ],
    ["kvorum_raft_term", "Current Raft term of the shard.", ({ term }) => term],
    [
      "kvorum_raft_last_index",
      "Index of the last Raft log entry on this node.",
      ({ lastIndex }) => lastIndex,
    ],
    [
      "kvorum_raft_commit_index",
      "Index of the last Raft log entry known to be stored on a quorum.",
      ({ commitIndex }) => commitIndex,
    ],
    [
      "kvorum_raft_applied_index",
      "Index of the last Raft log entry applied to the data on this node.",
      ({ appliedIndex }) => appliedIndex,
    ],
    [
      "kvorum_raft_snapshot_index",
      "Index of the last Raft log entry included in the latest snapshot.",
      ({ snapshotIndex }) => snapshotIndex,
    ],
    [
      "kvorum_raft_elections_total",
      "Elections in which this node was a candidate.",
      ({ elections }) => elections,
    ],
    [
      "kvorum_raft_leader_changes_total",
      "Leader changes seen by this node, including the first leader.",
      ({ leaderChanges }) => leaderChanges,
    ],
    [
      "kvorum_pending_bytes",
      "Bytes of commands that were accepted and have no reply yet.",
      ({ pendingBytes }) => pendingBytes,
    ],
    ["kvorum_shard_slots", "Hash slots that the shard owns, out of 16384.", slotCount],
    [
      "kvorum_shard_data_bytes",
      "Memory used by the shard's data on this node. `kvorum_data_bytes` covers all shards.",
      ({ dataBytes }) => dataBytes,
    ],
  ],
);

/** Only the leader reports these, so that each value comes from a single node. */
const followerMetrics = labeledMetrics(
  ["shard", "node"],
  ({ node }) => {
    const led = node.report.replicaStats().filter(({ role }) => role === "leader");
    return led.flatMap(({ number, lags }) => lags.map((lag) => [lag, number, lag.nodeId] as const));
  },
  [
    [
      "kvorum_raft_follower_lag_bytes",
      "Replication lag of a follower in bytes of the Raft log. Reported by the leader.",
      ({ bytes }) => bytes,
    ],
    [
      "kvorum_raft_follower_lag_seconds",
      "Replication lag of a follower: the time since its last entry was also the leader's last " +
        "entry, or 0 if it has caught up. Reported by the leader.",
      ({ ms }) => ms / 1000,
    ],
  ],
);

/** Snapshot transfers in progress, reported by the sender. */
const transferMetrics = labeledMetrics(
  ["shard", "node"],
  ({ node }) => {
    const sent = node.report.transfers().filter(({ from }) => from === node.identity.nodeId);
    return sent.map((transfer) => [transfer, transfer.shard, transfer.to]);
  },
  [
    [
      "kvorum_transfer_bytes",
      "Progress of a snapshot transfer (full resync): the bytes that `node` has received. If it " +
        "loads a snapshot file afterward, the bytes that it has loaded. Reported by the sender.",
      ({ bytes }) => bytes,
    ],
    [
      "kvorum_transfer_total_bytes",
      "Total size of a running or queued snapshot transfer, as far as it is known.",
      ({ totalBytes }) => totalBytes,
    ],
    [
      "kvorum_transfer_attempts",
      "Snapshot transfers started for `node` since it was last up to date.",
      ({ attempt }) => attempt,
    ],
  ],
);

/** Only the leader of the system shard reports these. */
const shardingMetrics = unlabeledMetrics(
  (server) => (server.node.report.leadsSystemShard() ? server : null),
  [
    [
      "kvorum_shards_without_leader",
      "Shards that own slots and have no leader, so their keys are unavailable. Reported by " +
        "the leader of the system shard.",
      leaderlessShardCount,
    ],
    [
      "kvorum_copies_missing",
      "Replicas that are missing because their nodes are down, summed over all shards. Above " +
        "0, the cluster is under-replicated. Reported by the leader of the system shard.",
      missingReplicaCount,
    ],
    [
      "kvorum_balance_wanted",
      "1 while the balancer recommends rebalancing; `kvorum shard plan` shows how. Always 0 " +
        "with `balance off`. Reported by the leader of the system shard.",
      (server) => (isRebalanceRecommended(server) ? 1 : 0),
    ],
    [
      "kvorum_cross_shard_ratio",
      "Fraction of the cluster's recent operations that use keys in several shards; `kvorum " +
        "status` shows their key prefixes. Reported by the leader of the system shard.",
      ({ node }) => (node.sharding.crossShard?.permille ?? 0) / 1000,
    ],
    [
      "kvorum_cross_shard_gather_failed",
      "1 if a command failed within the last hour because its large values are in several " +
        "shards; `kvorum status` shows why. Reported by the leader of the system shard.",
      ({ node }) => (node.sharding.crossShard?.gatherFailure ? 1 : 0),
    ],
  ],
);

const transactionMetrics = unlabeledMetrics(
  ({ node }) => node.txnCounts(),
  [
    [
      "kvorum_cross_shard_commits_total",
      "Cross-shard transactions that this node has committed, without plain `MSET` and `DEL`. " +
        "One can contain many operations.",
      ({ commits }) => commits,
    ],
    [
      "kvorum_cross_shard_conflicts_total",
      "Attempts of cross-shard transactions that were repeated because of a lock or a migration.",
      ({ conflicts }) => conflicts,
    ],
    [
      "kvorum_cross_shard_extensions_total",
      "Times that a cross-shard transaction locked keys that it had not declared.",
      ({ extensions }) => extensions,
    ],
    [
      "kvorum_cross_shard_evaluations_total",
      "Commands that cross-shard transactions have guessed, evaluated or repeated before a commit.",
      ({ work }) => work,
    ],
    [
      "kvorum_cross_shard_global_locks_total",
      "Times that a script or transaction locked all slots, which pauses the whole cluster.",
      ({ globalLocks }) => globalLocks,
    ],
  ],
);

export const shardMetrics: readonly Metric<RespServer>[] = [
  ...replicaMetrics,
  {
    name: "kvorum_raft_follower_lag_entries",
    type: "gauge",
    help: "Replication lag of a follower in Raft log entries. Reported by the leader.",
    labels: ["shard", "node"],
    read: ({ node }, samples) => {
      for (const { number, lastIndex, durable } of node.report.replicaStats()) {
        for (const [id, index] of durable) {
          if (id !== node.identity.nodeId) samples.add(Math.max(0, lastIndex - index), number, id);
        }
      }
    },
  },
  ...followerMetrics,
  ...transferMetrics,
  {
    name: "kvorum_peer_up",
    type: "gauge",
    help: "1 if this node is connected to the peer `node`, otherwise 0.",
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
      "How far this node's clock is behind the median clock of all nodes, or 0 with fewer than " +
      "three nodes. A leader whose offset exceeds one second transfers leadership.",
    read: ({ node }, samples) => samples.add(node.clockOffsetMs() / 1000),
  },
  ...shardingMetrics,
  ...transactionMetrics,
];

/** Counts the shards that own slots and have no leader. */
function leaderlessShardCount({ node }: RespServer): number {
  const { shards } = node.sharding.state();
  return shards.filter(({ leaderId, slots }) => leaderId === 0 && slots.length > 0).length;
}

/**
 * Counts the replicas that are missing or down. Without a replication factor, every voter of a
 * shard is expected.
 */
function missingReplicaCount({ node }: RespServer): number {
  const { shards, copies } = node.sharding.state();
  const up = new Set(node.report.nodes().flatMap(({ id, isOnline }) => (isOnline ? [id] : [])));
  // The system shard has as many voters as the hosts allow, so no shard can be expected to have
  // more.
  const votesMax = shards[0]!.voterIds.length;
  return shards.reduce((sum, { id, voterIds, splittingFrom }) => {
    if (splittingFrom !== 0) return sum;
    const wanted = copies === 0 || id === 1 ? voterIds.length : Math.min(copies, votesMax);
    return sum + Math.max(0, wanted - voterIds.filter((voter) => up.has(voter)).length);
  }, 0);
}

/**
 * Returns true if the balancer recommends a change. A recommendation to merge shards does not
 * count, because surplus shards are harmless.
 */
function isRebalanceRecommended({ node: { sharding } }: RespServer): boolean {
  return sharding.balance !== "off" && !["none", "join"].includes(sharding.advice().change);
}
