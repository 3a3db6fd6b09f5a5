// Limits for running the commands of cross-shard transactions.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link transactionLimits}. */
export type TransactionLimit =
  | "txnGroupOperationsMax"
  | "txnGroupWaitMsMax"
  | "txnAbandonedRequestsMax"
  | "txnExtensionsMax"
  | "txnLockedSlotsMax"
  | "txnReservationMsMax"
  | "txnAllLockedMsMax"
  | "txnAllLockedTotalMsMax"
  | "txnWorkFactorMax"
  | "txnScriptThreadsMax"
  | "txnEvaluationBytesMax"
  | "txnCopiedBytesMax"
  | "txnRememberedBytesMax";

/** The value and documentation of each transaction limit. */
export const transactionLimits: Record<TransactionLimit, Limit> = {
  txnGroupOperationsMax: {
    value: 64,
    unit: "number",
    description: "Cross-shard operations on the same keys that are committed together.",
    whenExceeded: "Further requests join the next group.",
    simulatedRange: [1, 4],
    isInternal: true,
  },
  txnGroupWaitMsMax: {
    value: 500,
    unit: "ms",
    description:
      "Time that a cross-shard operation waits to join a group, per transaction ahead of it.",
    whenExceeded: "It requests its locks, and waits for them like any other command.",
    simulatedRange: [4, 100],
    isInternal: true,
  },
  txnAbandonedRequestsMax: {
    value: (of) => Math.max(3, of("txnGroupOperationsMax")),
    unit: "number",
    description:
      "Running transactions of one node on the same shards, whose clients have disconnected.",
    whenExceeded: "Further transactions wait, and are discarded if their clients disconnect too.",
    isInternal: true,
  },
  txnExtensionsMax: {
    value: 4,
    unit: "number",
    description: "Times that a cross-shard script locks further keys that it has not declared.",
    whenExceeded: "It runs again with all slots locked.",
    simulatedRange: [1, 2],
    isInternal: true,
  },
  txnLockedSlotsMax: {
    value: 8_192,
    unit: "number",
    description: "Hash slots that a cross-shard transaction locks individually.",
    whenExceeded: "It locks all slots.",
    simulatedRange: [32, 256],
    isInternal: true,
  },
  txnReservationMsMax: {
    value: 500,
    unit: "ms",
    description:
      "Time that a waiting operation keeps others off free slots because of one lock. Four times " +
      "as long while all locks are slow.",
    whenExceeded: "It reserves nothing until that lock has ended.",
    isInternal: true,
  },
  txnAllLockedMsMax: {
    value: 5_000,
    unit: "ms",
    description:
      "Work of a script that has locked all shards, as its estimated time on one shard, unless " +
      "`busy-reply-threshold` is higher.",
    whenExceeded: "If another client waits, the script is aborted and has no effect.",
  },
  txnAllLockedTotalMsMax: {
    value: (of) => 12 * of("txnAllLockedMsMax"),
    unit: "ms",
    description:
      "Time that a script keeps all shards locked, including all cross-shard overhead, unless " +
      "`busy-reply-threshold` is higher.",
    whenExceeded: "If another client waits, the script is aborted and has no effect.",
  },
  txnWorkFactorMax: {
    value: 32,
    unit: "number",
    description: "Work of all runs of a cross-shard transaction, as a multiple of its calls.",
    whenExceeded: "It leaves its group. A script then runs in a thread that waits for each reply.",
    simulatedRange: [2, 6],
    isInternal: true,
  },
  txnScriptThreadsMax: {
    value: 4,
    unit: "number",
    description: "Long cross-shard scripts that one node runs at the same time.",
    whenExceeded: "Further ones wait, with their keys locked.",
  },
  txnEvaluationBytesMax: {
    value: (of) => Math.min(16 * MIB, of("messageBytesMax") / 16),
    unit: "bytes",
    description: "Size of the replies that a shard sends together for a cross-shard transaction.",
    whenExceeded: "The remaining replies take another request.",
    simulatedRange: [KIB, 64 * KIB],
    isInternal: true,
  },
  txnCopiedBytesMax: {
    value: (of) => Math.floor(of("messageBytesMax") / 4),
    unit: "bytes",
    description:
      "Values of one shard that a cross-shard transaction copies, because it keeps reading " +
      "what it has written to them. The disk engine may allow less.",
    whenExceeded: "The shard repeats the earlier writes for each reply, which is slow.",
    simulatedRange: [KIB, 64 * KIB],
  },
  txnRememberedBytesMax: {
    value: 1024 * MIB,
    unit: "bytes",
    description:
      "Commands and replies that a node keeps in memory for one cross-shard transaction. The " +
      "replies except for the largest may take half of the memory that a write may need (see " +
      "`writeMemoryBytesMax`), but at least 72 MiB.",
    whenExceeded: "The operation is aborted and has no effect.",
  },
};
