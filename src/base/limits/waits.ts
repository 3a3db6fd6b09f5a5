// Limits on how long operations wait for their outcome, and on the outcomes that are stored for
// retries.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link waitLimits}. */
export type WaitLimit =
  | "leaderlessMsMax"
  | "noQuorumMsMax"
  | "setupWaitMsMax"
  | "accessLeaseMs"
  | "accessRefreshMsMax"
  | "leaderQueryMsMax"
  | "commitMsMax"
  | "workerWaitMsMax"
  | "resumeGraceMs"
  | "lockedMsMax"
  | "earlierCommandWaitMsMax"
  | "txnStepMsMax"
  | "txnStatusQueryMs"
  | "txnFinalizeRetryMs"
  | "txnBatchDelayMsMax"
  | "commitDelayMsMax"
  | "writeThrottleMsMax"
  | "capacityWaitMsMax"
  | "moveFillPercentMax"
  | "txnCleanupRecordsMax"
  | "txnRetainedBytesMax"
  | "otherShardAheadMsMax"
  | "expiryLagMsMax"
  | "resendMsMax"
  | "sessionIdleMsMax"
  | "sessionSweepMs"
  | "repliesPerSessionMax"
  | "longRepliesBytesMax";

/** The value and documentation of each timeout and retry limit. */
export const waitLimits: Record<WaitLimit, Limit> = {
  leaderlessMsMax: {
    // An election takes one or two seconds, sometimes more. It should not cause client errors.
    value: 5_000,
    unit: "ms",
    description: "Time that a command waits for a leader to be elected.",
    whenExceeded: "The command fails with `CLUSTERDOWN` and is not executed.",
    simulatedRange: [2_500, 4_000],
  },
  noQuorumMsMax: {
    // Many clients time out after two seconds.
    value: 1_500,
    unit: "ms",
    description: "Time that a command waits for a leader if no quorum is reachable.",
    whenExceeded: "The command fails with `CLUSTERDOWN` and is not executed.",
    simulatedRange: [300, 1_000],
  },
  setupWaitMsMax: {
    // The CLI waits 10 seconds for a reply.
    value: 8_000,
    unit: "ms",
    description:
      "Time that a command such as `AUTH` or `SUBSCRIBE` waits for a starting node to load its " +
      "users.",
    whenExceeded: "The connection is closed. `AUTH` and `HELLO` first fail with `LOADING`.",
    simulatedRange: [100, 1_000],
  },
  accessLeaseMs: {
    value: 4_000,
    unit: "ms",
    description: "Time that a change of users or scripts waits for a node that stopped responding.",
    whenExceeded: "That node serves no data until it has reconnected and applied the change.",
    simulatedRange: [2_000, 4_000],
  },
  accessRefreshMsMax: {
    value: 300,
    unit: "ms",
    description: "Time that commands that need no quorum wait for the current users and scripts.",
    whenExceeded: "They use the last ones that the node knows.",
    simulatedRange: [100, 300],
  },
  leaderQueryMsMax: {
    value: 2_000,
    unit: "ms",
    description: "Time that a node waits for a shard's leader to answer a query.",
    whenExceeded:
      "`WAIT` and the balancer ask again, `DEBUG OBJECT` fails with `TRYAGAIN`, and an overdue " +
      "script that has locked all shards is aborted.",
    simulatedRange: [500, 2_000],
  },
  commitMsMax: {
    value: 8_000,
    unit: "ms",
    description: "Time that a write in the Raft log waits to be committed by a quorum.",
    whenExceeded: "The write fails with `UNCERTAIN`.",
    simulatedRange: [3_000, 6_000],
  },
  workerWaitMsMax: {
    // Celery resends a result after 120 seconds without a reply, and RQ gives up after 415.
    value: 100_000,
    unit: "ms",
    description: "Time that a command of a Celery or RQ worker waits for a quorum.",
    whenExceeded: "The connection is closed, or the command fails if it could run twice.",
  },
  resumeGraceMs: {
    value: 4_000,
    unit: "ms",
    description:
      "Time that a node gets to find the new leader after it was paused for at least as long.",
    whenExceeded: "Commands whose timeouts passed during the pause fail.",
  },
  lockedMsMax: {
    value: 5_000,
    unit: "ms",
    description:
      "Time that a command waits without progress for keys that a slot migration or another " +
      "command has locked.",
    whenExceeded: "The command fails with `TRYAGAIN` and is not executed.",
    simulatedRange: [1_500, 4_000],
  },
  earlierCommandWaitMsMax: {
    value: (of) => of("leaderlessMsMax") + 3_000,
    unit: "ms",
    description: "Time that a command waits behind earlier commands that fail.",
    whenExceeded: "The command fails with `CLUSTERDOWN` or `TRYAGAIN`, and is not executed.",
  },
  txnStepMsMax: {
    // Longer than `leaderlessMsMax`, so that a step that waits for a leader is rejected first.
    value: (of) => of("leaderlessMsMax") + 3_000,
    unit: "ms",
    description: "Time that a cross-shard transaction waits for one shard to complete a step.",
    whenExceeded:
      "The step is not resent. The error states whether the command may have been applied.",
  },
  txnStatusQueryMs: {
    value: 1_000,
    unit: "ms",
    description:
      "Time that a participant shard keeps keys locked for a cross-shard transaction before it " +
      "checks on it.",
    whenExceeded: "The participant queries the status of the transaction.",
    simulatedRange: [100, 600],
    isInternal: true,
  },
  txnFinalizeRetryMs: {
    value: 5_000,
    unit: "ms",
    description:
      "Time that a coordinator shard waits for confirmation that participants have received the " +
      "results.",
    whenExceeded: "The coordinator shard resends the results.",
    simulatedRange: [500, 3_000],
    isInternal: true,
  },
  commitDelayMsMax: {
    value: 10,
    unit: "ms",
    description: "Time that writes wait on a slow disk for other clients, to share one sync.",
    whenExceeded: "They are synced without those clients.",
    simulatedRange: [1, 8],
    isInternal: true,
  },
  txnBatchDelayMsMax: {
    value: 10,
    unit: "ms",
    description:
      "Time that steps of cross-shard transactions wait for the previous Raft log entry, to be " +
      "batched.",
    whenExceeded: "They are proposed in a separate entry.",
    simulatedRange: [1, 8],
    isInternal: true,
  },
  writeThrottleMsMax: {
    value: 500,
    unit: "ms",
    description: "Time that a write is throttled because value log garbage collection is too slow.",
    whenExceeded:
      "The write proceeds, and the value log grows to more than twice the size of the data.",
  },
  capacityWaitMsMax: {
    value: 60_000,
    unit: "ms",
    description:
      "Time that writes to nearly full nodes stay throttled for a new host while no data moves.",
    whenExceeded: "Writes resume at full speed and are rejected at `maxmemory`.",
    simulatedRange: [2_000, 10_000],
  },
  moveFillPercentMax: {
    value: 90,
    unit: "number",
    description: "Percentage of a node's capacity up to which replicas and slots move to it.",
    whenExceeded: "The data stays where it is until a node has free capacity.",
  },
  txnCleanupRecordsMax: {
    value: 64,
    unit: "number",
    description:
      "Records of finished cross-shard transactions that a shard collects for one cleanup entry.",
    whenExceeded: "The records are deleted immediately instead of at the next periodic cleanup.",
    simulatedRange: [1, 8],
    isInternal: true,
  },
  txnRetainedBytesMax: {
    value: 64 * KIB,
    unit: "bytes",
    description:
      "Size of the results of a finished cross-shard transaction that may wait for periodic " +
      "cleanup.",
    whenExceeded: "The record is deleted as soon as the participants have received the results.",
    simulatedRange: [16, 256],
    isInternal: true,
  },
  otherShardAheadMsMax: {
    value: 5_000,
    unit: "ms",
    description:
      "How far another shard can advance a shard's clock past its leader's, so that keys do not " +
      "expire early.",
    whenExceeded:
      "The shard clock does not advance any further. If it is further ahead for another reason, " +
      "it is set back.",
    isInternal: true,
  },
  expiryLagMsMax: {
    value: 1_000,
    unit: "ms",
    description: "How long a key can be read after its expiration time while the log is blocked.",
    whenExceeded: "A read finds the key expired, or fails with `TRYAGAIN`.",
    simulatedRange: [300, 1_000],
  },
  resendMsMax: {
    value: (of) => Math.floor(of("sessionIdleMsMax") / 3),
    unit: "ms",
    description:
      "Age up to which a node resends a forwarded write. The stored reply to an older one could " +
      "expire.",
    whenExceeded: "The write is not resent and fails with `UNCERTAIN`.",
  },
  // The last four limits affect how Raft log entries are applied, so they must be the same on all
  // nodes and in all releases.
  sessionIdleMsMax: {
    value: 15 * 60_000,
    unit: "ms",
    description:
      "Time for which a shard stores the replies to forwarded writes of an idle client, for " +
      "retries.",
    whenExceeded: "The replies are discarded.",
    simulatedRange: [45_000, 60_000],
    isInternal: true,
  },
  sessionSweepMs: {
    value: (of) => Math.ceil(of("sessionIdleMsMax") / 15),
    unit: "ms",
    description: "Interval between scans of the stored replies for idle clients. Bounds CPU time.",
    whenExceeded: "The next scan starts. Clients see no effect.",
    isInternal: true,
  },
  repliesPerSessionMax: {
    value: 64 * KIB,
    unit: "number",
    description:
      "Stored replies per client. A node keeps fewer writes than this in flight for one client.",
    whenExceeded:
      "The oldest reply is discarded. If that write is resent, it fails with `UNCERTAIN`.",
    simulatedRange: [4, 64],
    isInternal: true,
  },
  longRepliesBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    description: "Memory for the stored replies to forwarded writes of all clients of a shard.",
    whenExceeded:
      "Only replies of up to 256 bytes are stored. If a write with a longer reply is resent, it " +
      "does not run again, and fails with `UNCERTAIN`.",
    simulatedRange: [256, 64 * KIB],
  },
};
