// Limits for moving data to other nodes: Raft log retention, snapshot transfers and slot migration.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link replicationLimits}. */
export type ReplicationLimit =
  | "catchUpLogBytesMin"
  | "dataBytesPerCatchUpLogByte"
  | "catchUpPauseMsMax"
  | "transferStallMsMax"
  | "transferSlowBytes"
  | "transferAddedLatencyMs"
  | "transferPacedBytesMin"
  | "transferWindowBytes"
  | "transferBatchBytes"
  | "snapshotsMax"
  | "snapshotSectionBytesMax"
  | "replayReadsMax"
  | "deltaLeavesMin"
  | "snapshotUnsyncedBytesMax"
  | "sessionTableBytesMax"
  | "slotBytesMax"
  | "slotGroupBytesMax"
  | "slotGroupSlotsMax"
  | "outgoingSlotGroupsMax"
  | "migrationPauseMs"
  | "shardBytesMax"
  | "joinCopyBytesMax"
  | "crossSlotPeriodMs"
  | "slotSetSlotsMax"
  | "sampledKeysMax"
  | "sketchItemsMax"
  | "gatherWaitMsMax"
  | "joinWaitMsMax"
  | "splitAttemptMs"
  | "splitLockWaitMsMax"
  | "splitSourceStallMsMax"
  | "splitStepBytes"
  | "queryTokenPageBytes"
  | "migrationEntryBytesMax";

/** The value and documentation of each replication and migration limit. */
export const replicationLimits: Record<ReplicationLimit, Limit> = {
  catchUpLogBytesMin: {
    value: 64 * MIB,
    unit: "bytes",
    description:
      "Raft log that is kept on disk for unavailable nodes, or half the data size if that is more.",
    whenExceeded: "The oldest files are deleted, and a node that needs them gets a snapshot.",
    simulatedRange: [16 * KIB, 4 * MIB],
  },
  dataBytesPerCatchUpLogByte: {
    value: 2,
    unit: "number",
    description:
      "Ratio of data size to the Raft log kept for unavailable nodes. With more log, a snapshot " +
      "is faster.",
    whenExceeded: "See `catchUpLogBytesMin`.",
    isInternal: true,
  },
  catchUpPauseMsMax: {
    value: 60_000,
    unit: "ms",
    description:
      "Time for which extra Raft log is kept for a node that became unavailable while catching up.",
    whenExceeded: "Only as much log is kept as for any other unavailable node.",
    simulatedRange: [1_000, 10_000],
    isInternal: true,
  },
  transferStallMsMax: {
    value: 30_000,
    unit: "ms",
    description:
      "Time that a snapshot transfer holds memory and files while the other node reports no " +
      "progress.",
    whenExceeded:
      "The transfer is aborted and restarted. A receiver that is busy with the data reports " +
      "progress.",
    simulatedRange: [1_500, 5_000],
    isInternal: true,
  },
  transferSlowBytes: {
    value: 8 * MIB,
    unit: "bytes",
    description:
      "Bytes per second below which a snapshot transfer counts as slow, so that it does not " +
      "delay others.",
    whenExceeded:
      "A faster transfer runs alone. If all running transfers are slower, the next one starts too.",
    simulatedRange: [64 * KIB, 64 * MIB],
    isInternal: true,
  },
  transferAddedLatencyMs: {
    value: 50,
    unit: "ms",
    description:
      "Latency that snapshot transfers may add to a node's slowest writes, or as much as those " +
      "take without transfers if that is more.",
    whenExceeded: "The node slows the transfers that it sends and receives.",
    simulatedRange: [5, 100],
    isInternal: true,
  },
  transferPacedBytesMin: {
    value: 8 * MIB,
    unit: "bytes",
    description:
      "Bytes per second to which a node slows its snapshot transfers at most, so that they " +
      "finish under any load.",
    whenExceeded: "The rate stays at this value, unless `transfer-rate-max` is lower.",
    simulatedRange: [2 * MIB, 16 * MIB],
    isInternal: true,
  },
  transferWindowBytes: {
    value: 3 * MIB,
    unit: "bytes",
    description:
      "Snapshot data in flight. Bounds the receiver's memory and the delay of other messages.",
    whenExceeded: "Further chunks are sent when the receiver has stored earlier ones.",
    simulatedRange: [256 * KIB, 1 * MIB],
    isInternal: true,
  },
  transferBatchBytes: {
    value: 8 * MIB,
    unit: "bytes",
    description:
      "Data that a transfer between disk engines reads in one batch, in the order of the files.",
    whenExceeded: "The data continues in the next batch. Two batches are in memory at a time.",
    simulatedRange: [1 * KIB, 256 * KIB],
    isInternal: true,
  },
  snapshotsMax: {
    value: 4,
    unit: "number",
    description:
      "Concurrent snapshots for other nodes. Each keeps the old version of changed data in memory.",
    whenExceeded:
      "The next node waits until a transfer finishes. A node's local snapshot does not count.",
    simulatedRange: [1, 2],
    isInternal: true,
  },
  snapshotSectionBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    description: "Size of a snapshot section. Bounds the memory needed to read a snapshot.",
    whenExceeded: "The data continues in a new section.",
    simulatedRange: [4 * MIB, 8 * MIB],
    isInternal: true,
  },
  replayReadsMax: {
    value: 64_000,
    unit: "number",
    description: "Uncached keys that a restart with the disk engine reads to replay the log.",
    whenExceeded: "A snapshot starts at half of this number, and writes are throttled if it lags.",
    simulatedRange: [200, 2_000],
    isInternal: true,
  },
  deltaLeavesMin: {
    value: 16_384,
    unit: "number",
    description: "Groups of about 14 keys that a shard has only on disk.",
    whenExceeded: "Its snapshots are saved as deltas.",
    simulatedRange: [1, 2],
    isInternal: true,
  },
  snapshotUnsyncedBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    description:
      "Snapshot data that is not synced to disk yet. It uses the page cache and delays log writes.",
    whenExceeded: "The snapshot pauses until the first half of that data is on disk.",
    simulatedRange: [16 * KIB, 256 * KIB],
    isInternal: true,
  },
  sessionTableBytesMax: {
    value: (of) => of("snapshotSectionBytesMax") / 2,
    unit: "bytes",
    description:
      "Size of a shard's table of stored replies to forwarded writes. Bounds memory and snapshot " +
      "time.",
    whenExceeded: "Writes that are forwarded by other nodes are rejected with `BUSY`.",
    simulatedRange: [16 * KIB, 1 * MIB],
  },
  slotBytesMax: {
    value: (of) => Math.min(64 * MIB, 0.8 * of("messageBytesMax")),
    unit: "bytes",
    description:
      "Size of a hash slot that can be migrated. Writes to the slot wait during its migration.",
    whenExceeded: "The slot stays on its shard, and `kvorum shard` reports this.",
    simulatedRange: [64 * KIB, 512 * KIB],
  },
  slotGroupBytesMax: {
    value: (of) => Math.min(1 * MIB, of("slotBytesMax")),
    unit: "bytes",
    description:
      "Total size of the small slots that migrate together. Bounds how long their writes wait.",
    whenExceeded: "The remaining slots migrate later.",
    isInternal: true,
  },
  slotGroupSlotsMax: {
    value: 2_048,
    unit: "number",
    description:
      "Slots that migrate together, including empty ones. Bounds how long their writes wait.",
    whenExceeded: "The remaining slots migrate later.",
    isInternal: true,
  },
  outgoingSlotGroupsMax: {
    value: 4,
    unit: "number",
    description:
      "Slot groups that migrate from one source shard concurrently. Bounds memory and blocked " +
      "writes.",
    whenExceeded: "The next target shard retries later.",
    simulatedRange: [1, 2],
    isInternal: true,
  },
  migrationPauseMs: {
    value: 200,
    unit: "ms",
    description:
      "Time that slot migration pauses for a command on the whole keyspace that it has " +
      "interrupted.",
    whenExceeded: "Migration resumes unless the node that runs the command requests another pause.",
    simulatedRange: [100, 400],
    isInternal: true,
  },
  shardBytesMax: {
    value: 32 * 1024 * MIB,
    unit: "bytes",
    description:
      "Data that one shard stores, in memory or on disk. The default of `shard-split-size`.",
    whenExceeded: "The balancer splits the shard, so that a replica can be moved in minutes.",
    simulatedRange: [64 * MIB, 1024 * MIB],
  },
  joinCopyBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    description: "Data that is copied to a new node immediately, even if it exceeds its share.",
    whenExceeded:
      "The node waits until the balancer has split the shards, and gets only its share.",
    simulatedRange: [1_024, 1 * MIB],
  },
  crossSlotPeriodMs: {
    value: 3_600_000,
    unit: "ms",
    description: "Period in which the balancer's record of commands that span slots is renewed.",
    whenExceeded:
      "The record ages if clients send only other commands. It lasts for 168 such periods, or " +
      "24 for commands like `MGET`.",
    simulatedRange: [500, 10_000],
    isInternal: true,
  },
  slotSetSlotsMax: {
    value: 256,
    unit: "number",
    description:
      "Slots in all sets that the balancer keeps together, or that one command brings together.",
    whenExceeded: "The least used slots stay apart. A command with large values fails.",
    simulatedRange: [16, 256],
  },
  sampledKeysMax: {
    value: 32,
    unit: "number",
    description: "Keys of one sampled operation that the balancer examines.",
    whenExceeded: "The other keys are ignored.",
    simulatedRange: [4, 32],
    isInternal: true,
  },
  sketchItemsMax: {
    value: 1_024,
    unit: "number",
    description:
      "Pairs of slots, key prefixes or cluster clients that a node tracks for the balancer.",
    whenExceeded: "Rare pairs and prefixes are forgotten, and further clients are ignored.",
    simulatedRange: [16, 256],
    isInternal: true,
  },
  gatherWaitMsMax: {
    value: 10_000,
    unit: "ms",
    description:
      "Time that a command with large values waits for its slots to migrate to one shard.",
    whenExceeded:
      "The command fails without effect. The migration continues, so a retry can succeed.",
    simulatedRange: [500, 5_000],
  },
  joinWaitMsMax: {
    value: 120_000,
    unit: "ms",
    description: "Time that a new node waits for the split that gives it its share of the data.",
    whenExceeded: "The node receives whole shards as they are, which may be all data.",
    simulatedRange: [2_000, 20_000],
  },
  splitAttemptMs: {
    value: 300,
    unit: "ms",
    description: "Time before each attempt of a leader to propose a planned split.",
    whenExceeded: "The leader tries again until the split has taken effect.",
    simulatedRange: [1, 400],
    isInternal: true,
  },
  splitLockWaitMsMax: {
    value: 100,
    unit: "ms",
    description: "Time that a split waits for locks on its slots, while new transactions wait too.",
    whenExceeded: "The transactions continue, and the split is attempted again.",
    simulatedRange: [20, 200],
    isInternal: true,
  },
  splitSourceStallMsMax: {
    value: 5_000,
    unit: "ms",
    description: "Time that a new replica waits for a local split whose source applies no entries.",
    whenExceeded: "The replica receives a snapshot from the new shard's leader instead.",
    simulatedRange: [100, 5_000],
    isInternal: true,
  },
  splitStepBytes: {
    value: 1 * MIB,
    unit: "bytes",
    description: "Data that a new shard copies from the memory of its source in one step.",
    whenExceeded: "Other work runs before the next step. A single slot is always copied whole.",
    simulatedRange: [1_024, 65_536],
    isInternal: true,
  },
  queryTokenPageBytes: {
    value: (of) => Math.min(512 * KIB, of("slotBytesMax")),
    unit: "bytes",
    description:
      "Idempotency tokens of status queries that a slot migration copies in one Raft log entry.",
    whenExceeded: "The remaining tokens follow in further entries.",
    simulatedRange: [128, 2 * KIB],
    isInternal: true,
  },
  migrationEntryBytesMax: {
    // The operation also has headers, and six bytes for each slot.
    value: (of) => Math.min(72 * MIB, of("operationBytesMax")) - 6 * of("slotGroupSlotsMax") - 256,
    unit: "bytes",
    description:
      "Size of the data of a migrating slot group, which is one Raft log entry and one message.",
    whenExceeded:
      "The migration is aborted. It is retried later if the slots are small enough by then.",
    isInternal: true,
  },
};
