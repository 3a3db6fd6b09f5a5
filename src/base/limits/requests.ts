// Limits for client requests and their replies.
import { KIB, type Limit, MIB } from "./limit.ts";

/** The names of the limits in {@link requestLimits}. */
export type RequestLimit =
  | "valueBytesMax"
  | "defaultValueBytesMax"
  | "requestExtraBytes"
  | "argumentsMax"
  | "inlineBytesMax"
  | "replyBytesMax"
  | "defaultReplyBytesMax"
  | "operationBytesMax"
  | "batchBytesMax"
  | "eagerGatherBytesMax"
  | "txnPrepareBytesMax"
  | "pipelineValueBytesMax"
  | "pipelineBackoffMs"
  | "transactionBytesMax"
  | "transactionCommandsMax"
  | "watchedBytesMax"
  | "halfClosedReadMsMax"
  | "halfClosedWaitMsMax"
  | "tracedRequestsMax"
  | "longReadsMax"
  | "longReadKeys"
  | "longReadStepKeys"
  | "pageReadAheadBytes"
  | "inputBatchWorkMax"
  | "inputBatchReplyBytesMax"
  | "blockedInputBytesMax"
  | "openReadArgumentsMax"
  | "unreadReplyBytesMax"
  | "leasePercent"
  | "earlyReplyBytesMax"
  | "skippedArgumentBytesMax"
  | "skippedArgumentsMax"
  | "commandNamesMax"
  | "closedClientsMin"
  | "diagnosticLogEntriesMax";

/** The allowance for the headers of a Raft log entry and of the message that carries it. */
const HEADERS_BYTES = 64 * KIB;

/** The value and documentation of each request limit. */
export const requestLimits: Record<RequestLimit, Limit> = {
  valueBytesMax: {
    value: (of) =>
      Math.min(
        of("stringBytesMax"),
        of("operationBytesMax") - 2 * of("txnPrepareBytesMax") - 2 * HEADERS_BYTES,
      ),
    unit: "bytes",
    description: "Size of one value. The Raft log and messages between nodes carry a value whole.",
    whenExceeded:
      "`proto-max-bulk-len` cannot be set higher. In an embedded database, the call is rejected.",
  },
  defaultValueBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    description: "Default of `proto-max-bulk-len`, which bounds the memory for requests.",
    whenExceeded: "The command is rejected with an error that names the setting.",
  },
  requestExtraBytes: {
    value: 64 * KIB,
    unit: "bytes",
    description: "Amount by which a whole request may exceed `proto-max-bulk-len`.",
    whenExceeded: "The command is rejected. Split it into smaller commands.",
  },
  argumentsMax: {
    value: 1024 * 1024,
    unit: "number",
    description: "Arguments in one command. Bounds request memory and execution time.",
    whenExceeded: "The command is rejected with an error that states the limit.",
  },
  inlineBytesMax: {
    value: 64 * KIB,
    unit: "bytes",
    description: "Size of an inline command (one that is sent as a line of text).",
    whenExceeded: "The connection is closed, as for any protocol error.",
  },
  replyBytesMax: {
    value: 1024 * MIB,
    unit: "bytes",
    description: "Size of one reply, however high `client-output-buffer-limit` is.",
    whenExceeded: "See `defaultReplyBytesMax`.",
  },
  defaultReplyBytesMax: {
    value: 144 * MIB,
    unit: "bytes",
    description:
      "Size up to which a node builds a reply, unless it consists mostly of one value. It rises " +
      "with `client-output-buffer-limit`, which must allow the reply on the leader too.",
    whenExceeded:
      "A read is rejected. A write whose reply exceeds this size less 16 MiB fails with " +
      "`TOO_LARGE`. If the sizes of its keys do not show that, as for `GETEX` or a pipeline, " +
      "it takes effect and fails with `UNCERTAIN`.",
  },
  operationBytesMax: {
    // In its Raft log entry, the operation may follow a batch of other operations.
    value: (of) => of("messageBytesMax") - of("scriptedEntryBytesMax") - HEADERS_BYTES,
    unit: "bytes",
    description:
      "Size of one replicated command. The Raft log and messages between nodes carry it whole.",
    whenExceeded: "The command is rejected with an error that states the limit.",
  },
  batchBytesMax: {
    value: (of) => Math.min(1 * MIB, of("messageBytesMax") / 16),
    unit: "bytes",
    description:
      "Size of a batch of commands in one Raft log entry, so that a large entry does not delay " +
      "them.",
    whenExceeded: "Further commands go into the next entry.",
    isInternal: true,
  },
  eagerGatherBytesMax: {
    value: 8 * KIB,
    unit: "bytes",
    description:
      "Sets that a shard sends for an intersection or difference before all sizes are known.",
    whenExceeded:
      "The command takes up to two more round trips, and copies only the sets that it needs.",
    simulatedRange: [1, 256],
    isInternal: true,
  },
  txnPrepareBytesMax: {
    value: (of) => Math.min(16 * MIB, of("messageBytesMax") / 16),
    unit: "bytes",
    description: "Values that a command such as `RENAME` fetches from one other shard.",
    whenExceeded: "Its slots move to one shard. If they cannot, the command is rejected.",
  },
  pipelineValueBytesMax: {
    value: 32 * KIB,
    unit: "bytes",
    description:
      "Approximate size of the values that pipelined reads copy between shards, in addition to " +
      "four times the size of their commands.",
    whenExceeded: "The commands are sent to the data instead.",
    simulatedRange: [128, 8 * KIB],
    isInternal: true,
  },
  pipelineBackoffMs: {
    value: 1_000,
    unit: "ms",
    description: "Time for which a connection's pipelines run one by one after one was too large.",
    whenExceeded: "Its next pipeline may run as a cross-shard transaction again.",
    simulatedRange: [10, 1_000],
    isInternal: true,
  },
  transactionBytesMax: {
    // The largest request that a server accepts by default must fit.
    value: (of) => of("defaultValueBytesMax") + of("requestExtraBytes"),
    unit: "bytes",
    description: "Size of a transaction, which is replicated whole. The first command is exempt.",
    whenExceeded: "The command is rejected, and so is `EXEC`.",
    simulatedRange: [64 * KIB, 1 * MIB],
  },
  transactionCommandsMax: {
    value: 1024 * 1024,
    unit: "number",
    description: "Commands in a transaction, which the leader runs without yielding.",
    whenExceeded: "The command is rejected, and so is `EXEC`.",
    simulatedRange: [100, 10_000],
  },
  watchedBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    description:
      "Size of the watched keys, which `EXEC` writes to the Raft log. Each key counts once, plus " +
      "14 bytes.",
    whenExceeded: "`WATCH` is rejected, and so is `EXEC` unless `UNWATCH` is sent first.",
    simulatedRange: [64 * KIB, 1 * MIB],
  },
  halfClosedReadMsMax: {
    value: 10_000,
    unit: "ms",
    description:
      "Time that a long read continues after its client has closed its side of the connection.",
    whenExceeded: "The read is aborted, because the client has probably disconnected.",
  },
  halfClosedWaitMsMax: {
    value: 250,
    unit: "ms",
    description:
      "Time that a command waits for a leader if its client has closed its side of the connection.",
    whenExceeded: "The command is discarded, because the client may have retried it elsewhere.",
  },
  tracedRequestsMax: {
    value: 1024,
    unit: "number",
    description:
      "Traced requests that are waiting for a reply. Each is checked whenever replies are sent.",
    whenExceeded: "The oldest request gets no span and is counted as `dropped`.",
    isInternal: true,
  },
  longReadsMax: {
    value: 2,
    unit: "number",
    description: "Concurrent long reads per shard. Each one makes writes slightly more expensive.",
    whenExceeded: "The next long read waits.",
    isInternal: true,
  },
  longReadKeys: {
    value: 8192,
    unit: "number",
    description: "Keys or elements in a read that runs at once, which takes a few milliseconds.",
    whenExceeded: "It is a long read: it runs in steps on a snapshot, between other commands.",
    simulatedRange: [4, 32],
    isInternal: true,
  },
  longReadStepKeys: {
    value: (of) => of("longReadKeys") / 2,
    unit: "number",
    description: "Keys or elements in one step of a long read, which takes 1 to 4 ms.",
    whenExceeded: "The read continues in the next event loop iteration.",
    isInternal: true,
  },
  pageReadAheadBytes: {
    // With a small cache, each step reads these pages again, so they must be in proportion to it.
    value: (of) => of("longReadStepKeys") * 80,
    unit: "bytes",
    description: "Pages of a collection that a scan loads before each of its steps.",
    whenExceeded: "The step blocks while it reads further pages.",
    isInternal: true,
  },
  inputBatchWorkMax: {
    value: 4096,
    unit: "number",
    description:
      "Work for one connection without yielding. An argument and a microsecond each count as one.",
    whenExceeded: "Its next commands run in a later event loop iteration.",
    simulatedRange: [8, 256],
    isInternal: true,
  },
  inputBatchReplyBytesMax: {
    value: 1 * MIB,
    unit: "bytes",
    description: "Size of the replies that are written for one connection without yielding.",
    whenExceeded: "Its next commands run in a later event loop iteration.",
    simulatedRange: [256, 64 * KIB],
    isInternal: true,
  },
  blockedInputBytesMax: {
    value: 256 * KIB,
    unit: "bytes",
    description: "Input that is buffered while a client is blocked or paused.",
    whenExceeded: "The server stops reading from the connection until its commands continue.",
    simulatedRange: [64, 16 * KIB],
    isInternal: true,
  },
  openReadArgumentsMax: {
    value: 16_384,
    unit: "number",
    description:
      "Arguments of a connection's unanswered reads, which may all run in one event loop " +
      "iteration.",
    whenExceeded: "The connection's next command waits for their replies.",
    simulatedRange: [16, 512],
    isInternal: true,
  },
  unreadReplyBytesMax: {
    value: 1 * MIB,
    unit: "bytes",
    description: "Replies that a client may leave unread, unless its buffered input is larger.",
    whenExceeded: "The connection's next command waits until the client reads.",
    simulatedRange: [1 * KIB, 64 * KIB],
    isInternal: true,
  },
  leasePercent: {
    value: 80,
    unit: "number",
    description:
      "Length of a leader lease, in percent of the minimum election timeout. The rest allows for " +
      "clock drift.",
    whenExceeded: "Reads wait until a quorum has confirmed the leader.",
    simulatedRange: [4, 40],
    isInternal: true,
  },
  earlyReplyBytesMax: {
    value: 4 * KIB,
    unit: "bytes",
    description: "Size of a stale read's reply that is buffered behind unanswered reads.",
    whenExceeded: "The connection's next command waits for those reads.",
    simulatedRange: [1, 256],
    isInternal: true,
  },
  skippedArgumentBytesMax: {
    value: 512 * MIB,
    unit: "bytes",
    description:
      "Size of an oversized argument that the server skips in order to keep the connection open.",
    whenExceeded: "The connection is closed, as for any protocol error.",
  },
  skippedArgumentsMax: {
    value: 64 * 1024 * 1024,
    unit: "number",
    description:
      "Arguments of an oversized command that the server skips in order to keep the connection " +
      "open.",
    whenExceeded: "The connection is closed, as for any protocol error.",
  },
  commandNamesMax: {
    value: 1_000,
    unit: "number",
    description:
      "Names in one `COMMAND INFO` or `COMMAND DOCS` call, during which other clients wait.",
    whenExceeded: "The call is rejected. Omit the names to get all commands.",
  },
  closedClientsMin: {
    value: 2_048,
    unit: "number",
    description:
      "Closed connections whose addresses a node keeps for the slow logs of other nodes.",
    whenExceeded: "An entry for an earlier connection shows the node as its client.",
    isInternal: true,
  },
  diagnosticLogEntriesMax: {
    value: 100_000,
    unit: "number",
    description: "Entries that `SLOWLOG` and `ACL LOG` keep in memory.",
    whenExceeded: "`slowlog-max-len` and `acllog-max-len` cannot be set higher.",
  },
};
