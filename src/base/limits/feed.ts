// Limits for the change feed.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link feedLimits}. */
export type FeedLimit =
  | "feedBlockBytes"
  | "feedFileBytesMax"
  | "feedUnwrittenBytesMax"
  | "feedRetentionPauseMs"
  | "feedFetchBytes"
  | "feedReplyBytes"
  | "feedWaitingBytesMax"
  | "feedOrderWaitMsMax"
  | "feedSnapshotKeysMax"
  | "feedIdleRefreshMs"
  | "feedReplicaStalenessMsMax"
  | "feedStallMsMax"
  | "feedUnavailableMsMax"
  | "feedHoldIdleMsMax"
  | "feedHeldBytesFallback"
  | "removedShardsMax";

/** The value and documentation of each change feed limit. */
export const feedLimits: Record<FeedLimit, Limit> = {
  feedBlockBytes: {
    value: 128 * KIB,
    unit: "bytes",
    description: "Changes that a shard buffers in memory before it writes them to disk.",
    whenExceeded: "The changes are written to a file, from which consumers read them.",
    simulatedRange: [256, 8 * KIB],
    isInternal: true,
  },
  feedFileBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    description: "Size of a change feed file. `changefeed-retention` deletes whole files.",
    whenExceeded:
      "A new file is started. With a small `changefeed-retention`, this happens earlier.",
    simulatedRange: [KIB, 64 * KIB],
    isInternal: true,
  },
  feedUnwrittenBytesMax: {
    value: (of) => 2 * of("messageBytesMax"),
    unit: "bytes",
    description: "Memory for changes that arrive faster than the disk can write them.",
    whenExceeded:
      "The node drops its retained changes for that shard, and consumers read from other nodes.",
    isInternal: true,
  },
  feedRetentionPauseMs: {
    value: 10_000,
    unit: "ms",
    description: "Time for which a node retains no changes after its disk was full or failed.",
    whenExceeded: "The node resumes retaining changes.",
    simulatedRange: [200, 2_000],
    isInternal: true,
  },
  feedFetchBytes: {
    value: 128 * KIB,
    unit: "bytes",
    description:
      "Changes that a consumer fetches per shard in one request, from up to four shards at a time.",
    whenExceeded: "The consumer sends another request. A single change may be larger.",
    simulatedRange: [64, 4 * KIB],
    isInternal: true,
  },
  feedReplyBytes: {
    value: 2 * MIB,
    unit: "bytes",
    description:
      "Size of the reply to a `KV.CHANGES` that requests more than `feedSnapshotKeysMax` changes.",
    whenExceeded: "The consumer sends another request.",
    isInternal: true,
  },
  feedWaitingBytesMax: {
    value: 4 * MIB,
    unit: "bytes",
    description: "Later changes that a consumer keeps while it waits for a part of a transaction.",
    whenExceeded: "The consumer fetches them again afterward.",
    simulatedRange: [256, 64 * KIB],
    isInternal: true,
  },
  feedOrderWaitMsMax: {
    value: 2_000,
    unit: "ms",
    description:
      "Time that writes wait, while the change feed is enabled, if most voters of another shard " +
      "stop answering.",
    whenExceeded: "Writes continue. Only the clocks order them relative to that shard's writes.",
  },
  feedSnapshotKeysMax: {
    value: 1_000,
    unit: "number",
    description:
      "Keys per database that an initial snapshot scans without yielding to other clients.",
    whenExceeded: "The scan continues in a later event loop iteration.",
    simulatedRange: [1, 20],
    isInternal: true,
  },
  feedIdleRefreshMs: {
    value: 5_000,
    unit: "ms",
    description:
      "Time without matching changes after which a consumer's position is refreshed, so that it " +
      "does not expire.",
    whenExceeded: "The consumer receives a new position.",
    simulatedRange: [100, 1_000],
    isInternal: true,
  },
  feedReplicaStalenessMsMax: {
    value: 3_000,
    unit: "ms",
    description: "Staleness of a replica that consumers read changes from.",
    whenExceeded: "Consumers read from another replica.",
    simulatedRange: [300, 1_500],
    isInternal: true,
  },
  feedStallMsMax: {
    value: 15_000,
    unit: "ms",
    description: "Time that a consumer waits on a node that is partitioned from the cluster.",
    whenExceeded: "The request fails with `TRYAGAIN`. The library continues on another node.",
    simulatedRange: [500, 3_000],
  },
  feedUnavailableMsMax: {
    value: 60_000,
    unit: "ms",
    description:
      "Time that a consumer waits for an unavailable node that may be the only one with older " +
      "changes.",
    whenExceeded: "The request fails with `TOOOLD`.",
  },
  feedHoldIdleMsMax: {
    value: 300_000,
    unit: "ms",
    description:
      "Time that changes are held beyond the retention for a consumer that makes no progress.",
    whenExceeded: "The retention applies again, and the consumer may need a new snapshot.",
    simulatedRange: [500, 10_000],
  },
  feedHeldBytesFallback: {
    value: 256 * MIB,
    unit: "bytes",
    description:
      "Changes that are held beyond the retention if the free space is unknown, as in a database " +
      "without files.",
    whenExceeded: "The oldest changes are deleted, and their consumer needs a new snapshot.",
    simulatedRange: [KIB, MIB],
    isInternal: true,
  },
  removedShardsMax: {
    value: 256,
    unit: "number",
    description: "Removed shards that the placement plan lists for change feed consumers.",
    whenExceeded:
      "A position from before the removal of a shard that is no longer listed fails with `TOOOLD`.",
    simulatedRange: [1, 3],
  },
};
