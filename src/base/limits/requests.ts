// Limits of what clients send, and of what they are answered.
import { KIB, type Limit, MIB } from "./limit.ts";

/** Their names. */
export type RequestLimit =
  | "valueBytesMax"
  | "usualValueBytesMax"
  | "requestExtraBytes"
  | "argumentsMax"
  | "inlineBytesMax"
  | "replyBytesMax"
  | "operationBytesMax"
  | "earlierOperationBytesMax"
  | "batchBytesMax"
  | "loanBytesMax"
  | "joinedCommandsMax"
  | "joinedBytesMax"
  | "joinedWaitMsMax"
  | "transactionBytesMax"
  | "transactionCommandsMax"
  | "watchedBytesMax"
  | "silentReaderMsMax"
  | "tracedRequestsMax"
  | "longReadsMax"
  | "skippedArgumentBytesMax"
  | "skippedArgumentsMax"
  | "commandNamesMax"
  | "keptLogEntriesMax";

/** Beside the operations of an entry: its header, and those of the message that it goes in. */
const HEADS_BYTES = 64 * KIB;

/** What each of them says of itself. */
export const requests: Record<RequestLimit, Limit> = {
  valueBytesMax: {
    value: (of) =>
      Math.min(
        of("stringBytesMax"),
        of("operationBytesMax") - 2 * of("loanBytesMax") - 2 * HEADS_BYTES,
      ),
    unit: "bytes",
    protects: "the log and the messages between nodes, which carry a value in one piece",
    beyond: "`proto-max-bulk-len` allows no more; the call of an embedded program is refused",
  },
  usualValueBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    protects: "memory for requests: it is `proto-max-bulk-len`, unless that is set",
    beyond: "the command is refused, and the error names the setting",
  },
  requestExtraBytes: {
    value: 64 * KIB,
    unit: "bytes",
    protects: "the same: a request may have so much more than `proto-max-bulk-len`",
    beyond: "the command is refused: send it in parts",
  },
  argumentsMax: {
    value: 1024 * 1024,
    unit: "number",
    protects: "memory for requests, and the time of one command",
    beyond: "the command is refused, and the error names the limit",
  },
  inlineBytesMax: {
    value: 64 * KIB,
    unit: "bytes",
    protects: "memory for a command that comes as a line of text",
    beyond: "the connection is closed, as for anything that is not the protocol",
  },
  replyBytesMax: {
    value: 1024 * MIB,
    unit: "bytes",
    protects: "memory: a reply is written in one piece",
    beyond: "an error stands for the reply; the command has run",
  },
  operationBytesMax: {
    // An entry may have a batch of others before it.
    value: (of) => of("messageBytesMax") - of("scriptedEntryBytesMax") - HEADS_BYTES,
    unit: "bytes",
    protects: "the log and the messages between nodes, which carry a command in one piece",
    beyond: "the command is refused, and the error names the limit",
  },
  earlierOperationBytesMax: {
    value: (of) => of("earlierMessageBytesMax") - of("scriptedEntryBytesMax") - HEADS_BYTES,
    unit: "bytes",
    protects: "nodes of an earlier release, as long as there are some in the cluster",
    beyond: "the command is refused, and the error names the limit",
  },
  batchBytesMax: {
    value: (of) => Math.min(1 * MIB, of("messageBytesMax") / 16),
    unit: "bytes",
    protects: "commands that would wait for a long entry of the log",
    beyond: "the next commands go into another entry",
  },
  loanBytesMax: {
    value: (of) => Math.min(16 * MIB, of("messageBytesMax") / 16),
    unit: "bytes",
    protects: "shards whose keys a command over several shards has lent",
    beyond: "the command is refused: a hash tag keeps its keys in one shard",
  },
  joinedCommandsMax: {
    value: 1024,
    unit: "number",
    protects: "the loop, and slots that are locked: pipelines over shards that go together",
    beyond: "the pipelines of further connections go with the next ones",
  },
  joinedBytesMax: {
    value: 256 * KIB,
    unit: "bytes",
    protects: "messages that would wait behind pipelines over shards that go together",
    beyond: "the pipelines of further connections go with the next ones",
  },
  joinedWaitMsMax: {
    value: 250,
    unit: "ms",
    protects: "pipelines of writes over shards, which wait for those of other connections",
    beyond: "they go beside them",
  },
  transactionBytesMax: {
    // The longest request that a server takes by default fits in.
    value: (of) => of("usualValueBytesMax") + of("requestExtraBytes"),
    unit: "bytes",
    protects: "the log and the messages between nodes, which carry a transaction in one piece",
    beyond: "the command is refused, and so is EXEC. The first command may have any length",
    drawn: [64 * KIB, 1 * MIB],
  },
  transactionCommandsMax: {
    value: 1024 * 1024,
    unit: "number",
    protects: "the leader, which runs a transaction in one turn",
    beyond: "the command is refused, and so is EXEC",
    drawn: [100, 10_000],
  },
  watchedBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    protects: "memory of the node, and the log: EXEC carries each watched key, and 14 bytes for it",
    beyond: "WATCH is refused, and so is EXEC unless UNWATCH comes first. A key counts once",
    drawn: [64 * KIB, 1 * MIB],
  },
  silentReaderMsMax: {
    value: 10_000,
    unit: "ms",
    protects: "leaders, which would read all keys for clients that have gone",
    beyond: "a long read ends whose client sends no more: most often it has gone",
  },
  tracedRequestsMax: {
    value: 1024,
    unit: "number",
    protects: "the loop, which looks at each traced request that waits whenever replies leave",
    beyond: "the one that has waited longest gets no span, and is counted as `dropped`",
  },
  longReadsMax: {
    value: 2,
    unit: "number",
    protects: "writes: each long read that is under way in a shard makes them a little dearer",
    beyond: "the next one waits",
  },
  skippedArgumentBytesMax: {
    value: 512 * MIB,
    unit: "bytes",
    protects: "time that is spent on reading past what is too long",
    beyond: "the connection is closed, as for anything that is not the protocol",
  },
  skippedArgumentsMax: {
    value: 64 * 1024 * 1024,
    unit: "number",
    protects: "the same",
    beyond: "the same",
  },
  commandNamesMax: {
    value: 1_000,
    unit: "number",
    protects: "a node's other clients, which wait while it tells of commands",
    beyond: "COMMAND INFO and COMMAND DOCS are refused; without names they tell of all commands",
  },
  keptLogEntriesMax: {
    value: 100_000,
    unit: "number",
    protects: "memory for SLOWLOG and ACL LOG",
    beyond: "`slowlog-max-len` and `acllog-max-len` allow no more",
  },
};
