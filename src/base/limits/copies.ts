// Limits of how data come to other nodes: logs, snapshots, transfers, slots that move.
import { KIB, type Limit, MIB } from "./limit.ts";

/** Their names. */
export type CopyLimit =
  | "awayLogBytesMin"
  | "dataBytesPerAwayLogByte"
  | "catchUpPauseMsMax"
  | "transferStallMsMax"
  | "transferSlowBytes"
  | "transferWindowBytes"
  | "snapshotsMax"
  | "snapshotSectionBytesMax"
  | "snapshotUnsyncedBytesMax"
  | "sessionTableBytesMax"
  | "slotBytesMax"
  | "slotGroupBytesMax"
  | "slotGroupSlotsMax"
  | "slotGroupsOutMax"
  | "movePauseMs"
  | "deliveryBytesMax";

/** What each of them says of itself. */
export const copies: Record<CopyLimit, Limit> = {
  awayLogBytesMin: {
    value: 64 * MIB,
    unit: "bytes",
    protects: "the disk: so much log is kept for nodes that are away, or as half of the data takes",
    beyond: "the oldest files go, and who needs them gets a snapshot",
    drawn: [16 * KIB, 4 * MIB],
  },
  dataBytesPerAwayLogByte: {
    value: 2,
    unit: "number",
    protects: "nodes that were away: to get more log than that takes longer than to get the data",
    beyond: "see `awayLogBytesMin`",
  },
  catchUpPauseMsMax: {
    value: 60_000,
    unit: "ms",
    protects: "the disk from log that is kept for a node that went away while it caught up",
    beyond: "only so much is kept for it as for any node that is away",
    drawn: [1_000, 10_000],
  },
  transferStallMsMax: {
    value: 30_000,
    unit: "ms",
    protects: "the memory and the files of a transfer whose other end is gone",
    beyond: "the transfer is given up, and begins again; who has work with what came says so",
    drawn: [1_500, 5_000],
  },
  transferSlowBytes: {
    value: 8 * MIB,
    unit: "bytes",
    protects: "nodes that need a state, from waiting for one with a slow link or disk",
    beyond:
      "a transfer that moves so much a second goes alone; beside a slower one the next begins",
    drawn: [64 * KIB, 64 * MIB],
  },
  transferWindowBytes: {
    value: 3 * MIB,
    unit: "bytes",
    protects: "messages that would wait behind a state on its way, and memory of its receiver",
    beyond: "the next pieces of the state leave when the receiver has stored earlier ones",
    drawn: [256 * KIB, 1 * MIB],
  },
  snapshotsMax: {
    value: 4,
    unit: "number",
    protects: "memory: each snapshot keeps what changes while it is written",
    beyond: "a node that needs the state waits until another has it; the node's own comes on top",
    drawn: [1, 2],
  },
  snapshotSectionBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    protects: "memory of who reads a snapshot",
    beyond: "the data go on in another section",
    drawn: [4 * MIB, 8 * MIB],
  },
  snapshotUnsyncedBytesMax: {
    value: 64 * MIB,
    unit: "bytes",
    protects: "the system's memory, and writes of the log, which would wait behind gigabytes",
    beyond: "the snapshot waits until the disk has the first half of them",
    drawn: [16 * KIB, 256 * KIB],
  },
  sessionTableBytesMax: {
    value: (of) => of("snapshotSectionBytesMax") / 2,
    unit: "bytes",
    protects: "memory, and the time of snapshots: replies that may be asked for again",
    beyond: "writes through nodes that do not lead are refused with BUSY",
    drawn: [16 * KIB, 1 * MIB],
  },
  slotBytesMax: {
    value: (of) => 0.8 * of("earlierMessageBytesMax"),
    unit: "bytes",
    protects: "writes to a slot that moves, which wait meanwhile",
    beyond: "the slot stays where it is, and `kvorum shard` says so",
    drawn: [64 * KIB, 512 * KIB],
  },
  slotGroupBytesMax: {
    value: (of) => Math.min(1 * MIB, of("slotBytesMax")),
    unit: "bytes",
    protects: "the same writes, where many small slots move together",
    beyond: "the next slots move later",
  },
  slotGroupSlotsMax: {
    value: 2_048,
    unit: "number",
    protects: "the same writes, where slots without keys move together",
    beyond: "the next slots move later",
  },
  slotGroupsOutMax: {
    value: 4,
    unit: "number",
    protects: "the same writes, and memory, where many shards take slots from one",
    beyond: "the next taker asks again later",
    drawn: [1, 2],
  },
  movePauseMs: {
    value: 200,
    unit: "ms",
    protects: "moves of slots, which pause for commands on all keys that they have disturbed",
    beyond: "slots move again, unless the command's node has asked anew",
    drawn: [100, 400],
  },
  deliveryBytesMax: {
    // The operation also names each slot, in six bytes, and has heads.
    value: (of) => of("earlierOperationBytesMax") - 6 * of("slotGroupSlotsMax") - 256,
    unit: "bytes",
    protects: "the leader of a shard: what slots take along is one entry and one message",
    beyond: "the move is given up; it is tried again later, if the slots are small enough then",
  },
};
