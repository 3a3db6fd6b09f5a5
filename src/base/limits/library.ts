// Limits for the Node.js library, which apply inside the application that uses it.
import { type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link libraryLimits}. */
export type LibraryLimit =
  | "connectMsMax"
  | "tokenRetryMsMax"
  | "retriedBatchMax"
  | "dedicatedConnectionsMax"
  | "idleSessionPoolSize"
  | "queueBatchMax"
  | "queueBatchBytesMax"
  | "queuePendingScanMax"
  | "queueJobInfoMs"
  | "queueWaitMs"
  | "queueOutagePauseMs"
  | "queueKeyMs"
  | "queueRetriedMax"
  | "queueProgressMs"
  | "queueReasonLengthMax"
  | "queueWorkerIdleMs"
  | "feedUnresponsiveMsMax"
  | "prefixStepKeys"
  | "consumerCheckpointMs"
  | "watchAgeMsMax";

/** The value and documentation of each library limit. */
export const libraryLimits: Record<LibraryLimit, Limit> = {
  connectMsMax: {
    // This time includes authentication, whose reply the server may delay.
    value: (of) => 4 * of("loginDelayMsMax"),
    unit: "ms",
    description:
      "Time to connect and authenticate, in case a node accepts connections but does not respond.",
    whenExceeded: "The library tries the next address. `connectTimeoutMs` overrides this limit.",
  },
  tokenRetryMsMax: {
    value: (of) => (2 * of("tokenMsMax")) / 3,
    unit: "ms",
    description:
      "Time for retrying a write with an idempotency token. A retry after `tokenMsMax` could be " +
      "applied twice.",
    whenExceeded: "The call fails with `UNCERTAIN`, regardless of `retryMs`.",
  },
  retriedBatchMax: {
    value: 1_000,
    unit: "number",
    description: "Commands of a batch that `retryWrites` sends as one transaction.",
    whenExceeded: "The remaining commands follow when that transaction has its replies.",
  },
  dedicatedConnectionsMax: {
    value: 64,
    unit: "number",
    description:
      "Searches that one `db` runs at a time. The same limit applies separately to " +
      "atomic batches and transactions without reads.",
    whenExceeded: "Further calls of that kind wait.",
  },
  idleSessionPoolSize: {
    value: 8,
    unit: "number",
    description: "Idle connections that are kept for reuse by transactions and blocking calls.",
    whenExceeded: "Further idle connections are closed after a few seconds.",
    isInternal: true,
  },
  queueBatchMax: {
    value: 1_000,
    unit: "number",
    description: "Jobs that are fetched, acknowledged or retried with one command.",
    whenExceeded: "The remaining jobs go into the next command.",
    isInternal: true,
  },
  queueBatchBytesMax: {
    value: 8 * MIB,
    unit: "bytes",
    description: "Size of a reply when jobs are fetched, listed or retried.",
    whenExceeded:
      "The batch or HTTP page ends with the job that reaches the limit, and the rest follow in " +
      "the next one.",
  },
  queuePendingScanMax: {
    value: 10_000,
    unit: "number",
    description: "Running and retrying jobs that queue statistics examine individually.",
    whenExceeded:
      "Further jobs that were released before their first attempt are counted as retrying.",
  },
  queueJobInfoMs: {
    value: 30 * 86_400_000,
    unit: "ms",
    description:
      "Time for which a job's last error and new ID are kept if no worker cleans them up.",
    whenExceeded:
      "`queue.get` omits the last error, or needs the new ID of a job that was added again.",
  },
  queueWaitMs: {
    value: 10_000,
    unit: "ms",
    description:
      "Time that a queue worker blocks, in case the keys of the queue or its pause were deleted.",
    whenExceeded: "The worker sends a new request.",
    isInternal: true,
  },
  queueOutagePauseMs: {
    value: 250,
    unit: "ms",
    description: "Delay between the retries of a queue worker during an outage.",
    whenExceeded: "The worker retries.",
    isInternal: true,
  },
  queueKeyMs: {
    value: 86_400_000,
    unit: "ms",
    description:
      "Time for which a job's deduplication key is kept. It is set when the queue is created.",
    whenExceeded: "A job with the same key is added as a new job.",
  },
  queueRetriedMax: {
    value: 10_000,
    unit: "number",
    description:
      "IDs of retried failed jobs that are kept for deduplication. It is set when the queue is " +
      "created.",
    whenExceeded:
      "The oldest ID is dropped. A caller that retries that ID again adds a duplicate job.",
  },
  queueProgressMs: {
    value: 86_400_000,
    unit: "ms",
    description: "Time for which a job's progress is kept, in case its worker has crashed.",
    whenExceeded: "The progress is deleted.",
  },
  queueReasonLengthMax: {
    value: 2_000,
    unit: "number",
    description: "Characters in the failure reason that is stored with a job.",
    whenExceeded: "The reason is truncated.",
  },
  queueWorkerIdleMs: {
    value: 600_000,
    unit: "ms",
    description:
      "Time for which an idle worker, which may have crashed, stays in the queue's consumer group.",
    whenExceeded: "The next worker that starts or stops removes the idle worker if it has no jobs.",
    isInternal: true,
  },
  feedUnresponsiveMsMax: {
    value: (of) => of("feedStallMsMax") + of("feedIdleRefreshMs"),
    unit: "ms",
    description:
      "Time that `db.changes` waits for a node that sends neither changes nor positions.",
    whenExceeded: "It continues at the next address.",
    isInternal: true,
  },
  prefixStepKeys: {
    value: 500,
    unit: "number",
    description:
      "Keys that a bulk operation on a prefix scans in one step, so that other clients are not " +
      "delayed.",
    whenExceeded: "The keys found so far are processed, and the next step continues the scan.",
    isInternal: true,
  },
  consumerCheckpointMs: {
    value: 1_000,
    unit: "ms",
    description:
      "Interval at which a change feed `consumer` saves its position, to avoid one write per " +
      "change.",
    whenExceeded:
      "The position is saved. Changes that were handled after it are delivered again after a " +
      "crash.",
  },
  watchAgeMsMax: {
    value: 10_000,
    unit: "ms",
    description: "Staleness of the values of `db.watch`, in case its node receives no changes.",
    whenExceeded: "The keys are read again. `maxAgeMs` overrides this limit.",
  },
};
