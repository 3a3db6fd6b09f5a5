// Limits for standby clusters and for imports from Redis.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link standbyLimits}. */
export type StandbyLimit =
  | "standbyBatchBytes"
  | "standbyPinnedKeysMax"
  | "standbyPinnedBytesMax"
  | "standbyRefetchesMax"
  | "standbyWaitingBytesMax"
  | "standbyHeartbeatMs"
  | "standbyRetryMs"
  | "standbyResyncPauseMsMax"
  | "standbyResyncNoticeMs"
  | "valuePartArgumentsMax"
  | "valueTransfersMax"
  | "valueTransferIdleMsMax"
  | "catchUpMsMax"
  | "promoteMsMax"
  | "standbyStartMsMax"
  | "importRetryMs"
  | "importAttemptsMax"
  | "importStableMs"
  | "importTemplateBytesMax";

/** The value and documentation of each standby and import limit. */
export const standbyLimits: Record<StandbyLimit, Limit> = {
  standbyBatchBytes: {
    value: 256 * KIB,
    unit: "bytes",
    description:
      "Changes that a standby cluster applies in one batch. Bounds how long its readers wait.",
    whenExceeded: "The next transaction starts a new batch.",
    simulatedRange: [KIB, 16 * KIB],
    isInternal: true,
  },
  standbyPinnedKeysMax: {
    value: 1_024,
    unit: "number",
    description: "Large, frequently replaced values that a standby fetches at the same moment.",
    whenExceeded: "The standby may not reach a consistent state, and then reports that problem.",
  },
  standbyPinnedBytesMax: {
    value: 1_024 * MIB,
    unit: "bytes",
    description:
      "Memory for the strings and JSON documents that a standby fetches at the same moment.",
    whenExceeded: "The standby may not reach a consistent state, and then reports that problem.",
  },
  standbyRefetchesMax: {
    value: 16,
    unit: "number",
    description: "Attempts of a standby to fetch frequently replaced values in a consistent state.",
    whenExceeded: "The standby reports the problem, and keeps trying.",
    isInternal: true,
  },
  standbyWaitingBytesMax: {
    value: 32 * MIB,
    unit: "bytes",
    description:
      "Changes that a standby cluster buffers while it waits for the rest of a cross-shard " +
      "transaction.",
    whenExceeded: "The standby skips the later changes, and reads them again afterward.",
    simulatedRange: [4 * KIB, 256 * KIB],
    isInternal: true,
  },
  standbyHeartbeatMs: {
    value: 500,
    unit: "ms",
    description:
      "Interval at which a standby cluster updates its replication lag while the primary is idle.",
    whenExceeded: "The standby checks whether it has all changes, and records the result.",
    isInternal: true,
  },
  standbyRetryMs: {
    value: 250,
    unit: "ms",
    description:
      "Delay before a standby cluster retries a primary that is unreachable or rejects its " +
      "requests.",
    whenExceeded: "The standby tries the next node.",
    isInternal: true,
  },
  standbyResyncPauseMsMax: {
    value: 300_000,
    unit: "ms",
    description:
      "Delay before a standby cluster repeats a full resync. It starts at one second, and doubles.",
    whenExceeded: "The delay stops growing. It is reset after this long with consistent data.",
    simulatedRange: [500, 4_000],
  },
  standbyResyncNoticeMs: {
    value: 500,
    unit: "ms",
    description:
      "Time for reads in progress on a standby cluster to end before its data becomes incomplete.",
    whenExceeded:
      "Replication continues. A read that is still in progress may see incomplete data.",
    isInternal: true,
  },
  valuePartArgumentsMax: {
    value: 1_024,
    unit: "number",
    description:
      "Arguments in one part of a large hash, set or sorted set that is copied to another " +
      "cluster. Bounds the pages that the part changes.",
    whenExceeded: "The next part starts.",
    simulatedRange: [1, 200],
    isInternal: true,
  },
  valueTransfersMax: {
    value: 4_096,
    unit: "number",
    description:
      "Large collections that a node keeps pinned for standby clusters at the same time.",
    whenExceeded: "The request fails with `TRYAGAIN`, and the standby retries.",
    simulatedRange: [2, 4],
  },
  valueTransferIdleMsMax: {
    value: 60_000,
    unit: "ms",
    description: "Time that a node waits for a standby to request the next part of a collection.",
    whenExceeded: "The node releases the collection, and the standby starts its transfer again.",
    simulatedRange: [2_000, 10_000],
    isInternal: true,
  },
  catchUpMsMax: {
    value: 5_000,
    unit: "ms",
    description:
      "Time that `kvorum cluster promote` waits for the last changes from a slow primary.",
    whenExceeded: "The standby is promoted without those changes, and the command reports this.",
  },
  promoteMsMax: {
    value: 30_000,
    unit: "ms",
    description: "Time that `kvorum cluster promote` waits for the shards of the standby cluster.",
    whenExceeded:
      "The command fails with `UNCERTAIN`. The promotion completes when the shards respond.",
  },
  standbyStartMsMax: {
    value: 15_000,
    unit: "ms",
    description:
      "Time that `kvorum cluster follow` waits for a primary that is busy or has no leader.",
    whenExceeded: "The command fails with the last reply from the primary.",
  },
  importRetryMs: {
    value: 250,
    unit: "ms",
    description:
      "Delay before `kvorum import --follow` repeats a full copy or a comparison for the first " +
      "time.",
    whenExceeded: "Each further delay is four times as long as the previous one.",
    isInternal: true,
  },
  importAttemptsMax: {
    value: 6,
    unit: "number",
    description:
      "Full copies or comparisons that `kvorum import --follow` attempts. Each full copy forks " +
      "the source.",
    whenExceeded: "The import exits and reports the reason for the last attempt.",
  },
  importStableMs: {
    value: 600_000,
    unit: "ms",
    description:
      "Time that an import must follow its source without interruption to reset its attempt count.",
    whenExceeded: "Earlier full copies no longer count toward `importAttemptsMax`.",
    isInternal: true,
  },
  importTemplateBytesMax: {
    value: 256 * MIB,
    unit: "bytes",
    description: "Memory that `kvorum import` uses for the hash templates of an RDB file.",
    whenExceeded: "The file is rejected.",
  },
};
