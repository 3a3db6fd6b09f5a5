// Limits of what nodes send each other.
import { KIB, type Limit, MIB } from "./limit.ts";

/** Their names. */
export type NodeLimit =
  | "messageBytesMax"
  | "earlierMessageBytesMax"
  | "membersMax"
  | "confContextBytesMax"
  | "entryMessageBytesMax"
  | "controlQueueBytesMax"
  | "bulkQueueBytesMax"
  | "partsQueueBytesMax"
  | "answerPartBytes"
  | "waitingAnswerBytesMax"
  | "wholeAnswerBytesMax"
  | "forwardAnswerMsMax"
  | "workerAnswerMsMax"
  | "workerMonitorBytesMax"
  | "oldAddressMsMax"
  | "longWorkElements"
  | "longWorkBytes"
  | "longWorkMsMax";

/** What each of them says of itself. */
export const betweenNodes: Record<NodeLimit, Limit> = {
  messageBytesMax: {
    // The longest value that may be allowed, with what a transaction over shards adds to it.
    value: 576 * MIB,
    unit: "bytes",
    protects: "memory of the node that gathers a message from its pieces",
    beyond: "it is not sent: who makes messages keeps them shorter",
    drawn: [1 * MIB, 2 * MIB],
  },
  earlierMessageBytesMax: {
    value: (of) => Math.min(80 * MIB, of("messageBytesMax")),
    unit: "bytes",
    protects: "nodes of an earlier release, which leave a connection with a longer message",
    beyond: "it is not sent to them: who makes messages keeps them shorter",
  },
  membersMax: {
    // All nodes must agree on it: another value needs a level.
    value: 1_024,
    unit: "number",
    protects: "the entries of the log that name all members",
    beyond: "a further node is not taken in",
  },
  confContextBytesMax: {
    // All nodes must agree on it: another value needs a level.
    value: 1 * MIB,
    unit: "bytes",
    protects: "the same entries, which have the addresses and labels of all members",
    beyond: "a further node is not taken in",
  },
  entryMessageBytesMax: {
    value: (of) => Math.min(1 * MIB, of("messageBytesMax") / 4),
    unit: "bytes",
    protects: "messages that would wait behind the log",
    beyond: "the next entries of the log go in another message; one alone may be longer",
  },
  controlQueueBytesMax: {
    value: 8 * MIB,
    unit: "bytes",
    protects: "memory for short messages to a node that is slow or away",
    beyond: "the message is dropped; its sender tries again when there is room",
    drawn: [64 * KIB, 1 * MIB],
  },
  bulkQueueBytesMax: {
    value: 32 * MIB,
    unit: "bytes",
    protects: "memory for long messages to a node that is slow or away",
    beyond: "the message waits at its sender until there is room",
    drawn: [256 * KIB, 4 * MIB],
  },
  partsQueueBytesMax: {
    value: 4 * MIB,
    unit: "bytes",
    protects: "messages that would wait behind the parts of a long reply",
    beyond: "the next part waits at the leader until others have left",
    drawn: [1 * KIB, 256 * KIB],
  },
  answerPartBytes: {
    value: 256 * KIB,
    unit: "bytes",
    protects: "messages that would wait behind a long reply",
    beyond: "a reply to a client of another node goes there in parts of this length",
    drawn: [1 * KIB, 64 * KIB],
  },
  waitingAnswerBytesMax: {
    value: 1024 * MIB,
    unit: "bytes",
    protects: "memory of a leader whose long replies another node takes slowly",
    beyond: "a long read at that node fails: try again later. The first one never does",
    drawn: [64 * KIB, 1 * MIB],
  },
  wholeAnswerBytesMax: {
    value: (of) => of("earlierMessageBytesMax") - KIB,
    unit: "bytes",
    protects: "nodes of an earlier release, which take a reply as one message",
    beyond: "a read at such a node fails: read in parts, or at the leader",
  },
  forwardAnswerMsMax: {
    value: 8_000,
    unit: "ms",
    protects: "clients of a node whose leader says nothing of their commands",
    beyond: "a read fails with CLUSTERDOWN, a write with UNCERTAIN",
    drawn: [3_000, 6_000],
  },
  workerAnswerMsMax: {
    value: 3_000,
    unit: "ms",
    protects: "clients that ask about all `--workers` while one of them hangs",
    beyond: "INFO leaves that worker out, MONITOR begins; the other commands name it in an error",
  },
  workerMonitorBytesMax: {
    value: 32 * MIB,
    unit: "bytes",
    protects: "memory of `--workers`, while lines of MONITOR wait to go from one to another",
    beyond: "the monitors that would miss lines are closed",
  },
  oldAddressMsMax: {
    value: 2_000,
    unit: "ms",
    protects:
      "the start of a node at a new address, which asks whether it still runs at the old one",
    beyond: "it is taken to have moved, and starts",
  },
  longWorkElements: {
    value: 32_768,
    unit: "number",
    protects: "the post of a leader, who is silent while a command with many elements runs",
    beyond: "the node first tells the others to wait for it",
    drawn: [20, 200],
  },
  longWorkBytes: {
    value: 2 * MIB,
    unit: "bytes",
    protects: "the same, while long entries of the log are written or applied",
    beyond: "the same",
    drawn: [16 * KIB, 256 * KIB],
  },
  longWorkMsMax: {
    value: 7_000,
    unit: "ms",
    protects: "clients of a leader that hangs behind such a word",
    beyond: "the others elect a new one; at once when its connections end",
    drawn: [500, 3_000],
  },
};
