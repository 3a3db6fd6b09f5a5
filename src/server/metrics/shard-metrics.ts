// Metrics of consensus: one sample for each shard that has a replica on this node.
import type { Metric } from "../../observe/metrics-text.ts";
import type { RespServer } from "../core/resp-server.ts";
import type { MemberLag } from "../../cluster/membership/member-lags.ts";
import type { ShardFigures } from "../report/cluster-report.ts";
import { slotCount } from "../report/shard-sums.ts";
import type { TransferReport } from "../report/types.ts";

function perShard(
  name: string,
  type: "counter" | "gauge",
  help: string,
  valueOf: (shard: ShardFigures) => number,
): Metric<RespServer> {
  return {
    name,
    type,
    help,
    labels: ["shard"],
    read: ({ node }, samples) => {
      for (const shard of node.report.figures()) samples.add(valueOf(shard), shard.number);
    },
  };
}

/** What followers lack: told by the leader alone, so that each figure comes from one node. */
function perFollower(
  name: string,
  help: string,
  valueOf: (lag: MemberLag) => number,
): Metric<RespServer> {
  return {
    name,
    type: "gauge",
    help,
    labels: ["shard", "node"],
    read: ({ node }, samples) => {
      const led = node.report.figures().filter(({ role }) => role === "leader");
      for (const { number, lags } of led) {
        for (const lag of lags) samples.add(valueOf(lag), number, lag.nodeId);
      }
    },
  };
}

/** Whole states on their way, told by who sends them. */
function perTransfer(
  name: string,
  help: string,
  valueOf: (transfer: TransferReport) => number,
): Metric<RespServer> {
  return {
    name,
    type: "gauge",
    help,
    labels: ["shard", "node"],
    read: ({ node }, samples) => {
      for (const transfer of node.report.transfers()) {
        const { shard, from, to } = transfer;
        if (from === node.identity.nodeId) samples.add(valueOf(transfer), shard, to);
      }
    },
  };
}

/** Metrics of shards. */
export const shardMetrics: readonly Metric<RespServer>[] = [
  perShard("kvorum_raft_leader", "gauge", "1 when this node leads the shard.", ({ role }) =>
    role === "leader" ? 1 : 0,
  ),
  perShard(
    "kvorum_raft_leader_id",
    "gauge",
    "Id of the node that leads the shard; 0 while none is known: then nobody can write.",
    ({ leader }) => leader ?? 0,
  ),
  perShard("kvorum_raft_term", "gauge", "Term of the shard.", ({ term }) => term),
  perShard(
    "kvorum_raft_last_index",
    "gauge",
    "Index of the newest log entry here.",
    ({ lastIndex }) => lastIndex,
  ),
  perShard(
    "kvorum_raft_commit_index",
    "gauge",
    "Index up to which a majority has the log.",
    ({ commitIndex }) => commitIndex,
  ),
  perShard(
    "kvorum_raft_applied_index",
    "gauge",
    "Index up to which the data here holds the log.",
    ({ appliedIndex }) => appliedIndex,
  ),
  perShard(
    "kvorum_raft_snapshot_index",
    "gauge",
    "Index up to which the newest snapshot holds the log.",
    ({ snapshotIndex }) => snapshotIndex,
  ),
  perShard(
    "kvorum_raft_elections_total",
    "counter",
    "Elections that this node stood for.",
    ({ elections }) => elections,
  ),
  perShard(
    "kvorum_raft_leader_changes_total",
    "counter",
    "Times that this node heard of another leader, the first one counted.",
    ({ leaderChanges }) => leaderChanges,
  ),
  perShard(
    "kvorum_pending_bytes",
    "gauge",
    "Bytes of commands that were taken and are not answered.",
    ({ pendingBytes }) => pendingBytes,
  ),
  perShard("kvorum_shard_slots", "gauge", "Slots that the shard has, of 16384.", slotCount),
  perShard(
    "kvorum_shard_data_bytes",
    "gauge",
    "Memory of the shard's data here; `kvorum_data_bytes` is that of all.",
    ({ dataBytes }) => dataBytes,
  ),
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
  perFollower(
    "kvorum_raft_follower_lag_bytes",
    "Bytes of the log that a follower does not have yet, as its leader sees it.",
    ({ bytes }) => bytes,
  ),
  perFollower(
    "kvorum_raft_follower_lag_seconds",
    "How long ago a follower's newest entry was its leader's newest; 0 when it has all.",
    ({ ms }) => ms / 1000,
  ),
  perTransfer(
    "kvorum_transfer_bytes",
    "Bytes of a whole state on its way to a node that it has taken, or loaded once it has all.",
    ({ bytes }) => bytes,
  ),
  perTransfer(
    "kvorum_transfer_total_bytes",
    "Bytes of that state, as far as known; 0 while it waits for its turn.",
    ({ totalBytes }) => totalBytes,
  ),
  perTransfer(
    "kvorum_transfer_attempts",
    "How often a state was begun for that node since it last had all.",
    ({ attempt }) => attempt,
  ),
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
];
