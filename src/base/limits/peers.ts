// Limits for the messages between nodes.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link peerLimits}. */
export type PeerLimit =
  | "messageBytesMax"
  | "quiescenceIdleMs"
  | "membersMax"
  | "confContextBytesMax"
  | "entryMessageBytesMax"
  | "controlQueueBytesMax"
  | "bulkQueueBytesMax"
  | "replyChunkQueueBytesMax"
  | "loggedReadsMax"
  | "loggedReplyBytesMax"
  | "replyChunkBytes"
  | "pendingReplyBytesMax"
  | "forwardReplyMsMax"
  | "workerReplyMsMax"
  | "workerMonitorBytesMax"
  | "longWorkElements"
  | "longWorkBytes"
  | "longWorkMsMax";

/** The value and documentation of each limit for messages between nodes. */
export const peerLimits: Record<PeerLimit, Limit> = {
  messageBytesMax: {
    // The largest configurable value, plus what a cross-shard transaction adds to it.
    value: 576 * MIB,
    unit: "bytes",
    description: "Size of a message between nodes, which the receiver reassembles in memory.",
    whenExceeded: "The message is not sent. Other limits keep messages below this size.",
    simulatedRange: [1 * MIB, 2 * MIB],
    isInternal: true,
  },
  quiescenceIdleMs: {
    value: 2_000,
    unit: "ms",
    description: "Time without new log entries for which a shard sends its own Raft heartbeats.",
    whenExceeded: "The shard becomes quiescent, and shares one heartbeat with other idle shards.",
    simulatedRange: [50, 400],
    isInternal: true,
  },
  membersMax: {
    // All nodes must use the same value, so changing it requires a feature level (see
    // docs/internals/feature-levels.md).
    value: 1_024,
    unit: "number",
    description: "Nodes in a cluster. Membership entries in the Raft log list all of them.",
    whenExceeded: "A further node cannot join.",
  },
  confContextBytesMax: {
    // All nodes must use the same value, so changing it requires a feature level.
    value: 1 * MIB,
    unit: "bytes",
    description: "Size of the addresses and labels of all nodes in a membership entry.",
    whenExceeded: "A further node cannot join.",
  },
  entryMessageBytesMax: {
    value: (of) => Math.min(1 * MIB, of("messageBytesMax") / 4),
    unit: "bytes",
    description:
      "Raft log entries in one message, so that replication does not delay other messages.",
    whenExceeded: "Further entries go into the next message. A single entry may be larger.",
    isInternal: true,
  },
  controlQueueBytesMax: {
    value: 8 * MIB,
    unit: "bytes",
    description: "Memory for small messages that are queued for a slow or unreachable node.",
    whenExceeded: "The message is dropped, and the sender retries when the queue has space.",
    simulatedRange: [64 * KIB, 1 * MIB],
    isInternal: true,
  },
  bulkQueueBytesMax: {
    value: 32 * MIB,
    unit: "bytes",
    description: "Memory for large messages that are queued for a slow or unreachable node.",
    whenExceeded: "The message waits at the sender until the queue has space.",
    simulatedRange: [256 * KIB, 4 * MIB],
    isInternal: true,
  },
  replyChunkQueueBytesMax: {
    value: 4 * MIB,
    unit: "bytes",
    description: "Queued chunks of large replies, so that they do not delay other messages.",
    whenExceeded: "The next chunk waits at the leader until earlier chunks have been sent.",
    simulatedRange: [1 * KIB, 256 * KIB],
    isInternal: true,
  },
  loggedReadsMax: {
    value: 64,
    unit: "number",
    description:
      "Consecutive forwarded reads of a pipeline that go through the Raft log with the next write.",
    whenExceeded: "The reads are not logged, and the write waits for their replies.",
    simulatedRange: [1, 4],
    isInternal: true,
  },
  loggedReplyBytesMax: {
    value: 8 * KIB,
    unit: "bytes",
    description: "Average size of the recent replies to the reads that a node forwards to a shard.",
    whenExceeded: "No reads are logged, and a pipelined write waits for the reads before it.",
    simulatedRange: [4, 256],
    isInternal: true,
  },
  replyChunkBytes: {
    value: 256 * KIB,
    unit: "bytes",
    description:
      "Size of a reply to another node that is sent whole, so that it does not delay other " +
      "messages.",
    whenExceeded: "The reply is sent in chunks of this size.",
    simulatedRange: [1 * KIB, 64 * KIB],
    isInternal: true,
  },
  pendingReplyBytesMax: {
    value: 1024 * MIB,
    unit: "bytes",
    description:
      "Memory on a leader for large replies that another node receives slowly. It is at most " +
      "the memory that a write may need (see `writeMemoryBytesMax`).",
    whenExceeded:
      "Further large reads through that node fail and can be retried. The first one never fails.",
    simulatedRange: [64 * KIB, 1 * MIB],
  },
  forwardReplyMsMax: {
    value: 8_000,
    unit: "ms",
    description: "Time that a node waits for the leader to reply to a forwarded command.",
    whenExceeded: "A read fails with `CLUSTERDOWN`, and a write fails with `UNCERTAIN`.",
    simulatedRange: [3_000, 6_000],
  },
  workerReplyMsMax: {
    value: 3_000,
    unit: "ms",
    description: "Time that a command on all `--workers` waits for an unresponsive worker process.",
    whenExceeded:
      "`INFO` omits that worker, and `MONITOR` starts anyway. Other commands name it in an error.",
  },
  workerMonitorBytesMax: {
    value: 32 * MIB,
    unit: "bytes",
    description: "Memory for `MONITOR` output that is queued between `--workers` processes.",
    whenExceeded: "`MONITOR` connections that would miss lines are closed.",
  },
  longWorkElements: {
    value: 32_768,
    unit: "number",
    description:
      "Elements that a command processes without notice. A leader sends no heartbeats while it " +
      "runs.",
    whenExceeded: "The node first notifies the other nodes, so that they do not start an election.",
    simulatedRange: [20, 200],
    isInternal: true,
  },
  longWorkBytes: {
    value: 2 * MIB,
    unit: "bytes",
    description: "Size of the Raft log entries that a node writes or applies without notice.",
    whenExceeded: "The node first notifies the other nodes, so that they do not start an election.",
    simulatedRange: [16 * KIB, 256 * KIB],
    isInternal: true,
  },
  longWorkMsMax: {
    value: 7_000,
    unit: "ms",
    description: "Time that followers wait for a leader that has announced long-running work.",
    whenExceeded: "They elect a new leader. If its connections close, they do so immediately.",
    simulatedRange: [500, 3_000],
  },
};
