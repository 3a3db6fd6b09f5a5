// Limits of how long operations wait for their outcome, and of what is remembered of it.
import { KIB, type Limit, MIB } from "./limit.ts";

/** Their names. */
export type WaitLimit =
  | "leaderlessMsMax"
  | "aloneMsMax"
  | "commitMsMax"
  | "lockedMsMax"
  | "turnMsMax"
  | "loanStepMsMax"
  | "lenderAsksMs"
  | "homeSendsMs"
  | "stepsHoldMsMax"
  | "brakeMsMax"
  | "roomAwaitMsMax"
  | "endedLoansMax"
  | "keptChangesBytesMax"
  | "otherShardAheadMsMax"
  | "resendMsMax"
  | "sessionIdleMsMax"
  | "sessionSweepMs"
  | "repliesOfSessionMax"
  | "longRepliesBytesMax";

/** What each of them says of itself. */
export const waits: Record<WaitLimit, Limit> = {
  leaderlessMsMax: {
    // Elections take a second or two, with bad luck more: nobody should notice them.
    value: 5_000,
    unit: "ms",
    protects: "clients whose commands wait for an election",
    beyond: "the command fails with CLUSTERDOWN, and was not executed",
    drawn: [2_500, 4_000],
  },
  aloneMsMax: {
    // Many clients lose patience after two seconds.
    value: 1_500,
    unit: "ms",
    protects: "the same, where no election can succeed since no majority answers",
    beyond: "the same",
    drawn: [300, 1_000],
  },
  commitMsMax: {
    value: 8_000,
    unit: "ms",
    protects: "clients whose writes are in the log, and wait for a majority",
    beyond: "the write fails with UNCERTAIN",
    drawn: [3_000, 6_000],
  },
  lockedMsMax: {
    value: 5_000,
    unit: "ms",
    protects: "clients in a line that stands still: a move or another command holds their keys",
    beyond: "the command fails with TRYAGAIN, and was not executed",
    drawn: [1_500, 4_000],
  },
  turnMsMax: {
    value: (of) => of("leaderlessMsMax") + 3_000,
    unit: "ms",
    protects: "clients whose commands wait for the answer of another shard to an earlier one",
    beyond: "the command fails with CLUSTERDOWN, and was not executed",
  },
  loanStepMsMax: {
    // What waits for a leader is refused before.
    value: (of) => of("leaderlessMsMax") + 3_000,
    unit: "ms",
    protects: "clients whose command over several shards waits for one of them",
    beyond: "that step is not sent again; the error says whether the command may have happened",
  },
  lenderAsksMs: {
    value: 1_000,
    unit: "ms",
    protects: "keys that are lent to a command over several shards, whose node may have ended",
    beyond: "their shard asks what has become of the command",
    drawn: [100, 600],
  },
  homeSendsMs: {
    value: 5_000,
    unit: "ms",
    protects: "the changes of such a command, of which nobody has said that they have arrived",
    beyond: "the shard where it ran sends them itself",
    drawn: [500, 3_000],
  },
  stepsHoldMsMax: {
    value: 10,
    unit: "ms",
    protects: "the steps of such commands, which wait for the entry before them to share the next",
    beyond: "they get an entry of their own",
    drawn: [1, 8],
  },
  brakeMsMax: {
    value: 500,
    unit: "ms",
    protects: "a write that is held up, since files of values are written anew too slowly",
    beyond: "it goes on, and the files take more than twice the data",
  },
  roomAwaitMsMax: {
    value: 60_000,
    unit: "ms",
    protects:
      "writers at nearly full nodes, who are slowed down for a new machine, if no slot moves",
    beyond: "they go on at full speed, and are refused at `maxmemory`",
    drawn: [2_000, 10_000],
  },
  endedLoansMax: {
    value: 64,
    unit: "number",
    protects: "memory: a shard keeps the changes of such commands, and forgets many with one entry",
    beyond: "it forgets them at once, not with its next look",
    drawn: [1, 8],
  },
  keptChangesBytesMax: {
    value: 64 * KIB,
    unit: "bytes",
    protects: "the same, for the changes of one command",
    beyond: "it forgets them as soon as they have arrived",
    drawn: [16, 256],
  },
  otherShardAheadMsMax: {
    value: 5_000,
    unit: "ms",
    protects: "keys with an expiry, from the wrong clock of another shard's leader",
    beyond: "a shard's time does not follow the other one further ahead of its own leader's clock",
  },
  resendMsMax: {
    value: (of) => Math.floor(of("sessionIdleMsMax") / 3),
    unit: "ms",
    protects: "writes that may have run, at a node that stood still: their replies get forgotten",
    beyond: "the write is not sent again, and fails with UNCERTAIN",
  },
  // The last four decide what entries of the log do: all nodes need the same, of any release.
  sessionIdleMsMax: {
    value: 15 * 60_000,
    unit: "ms",
    protects: "memory: replies are remembered for writes that another node may send again",
    beyond: "those of a client that is silent for so long are forgotten",
    drawn: [45_000, 60_000],
  },
  sessionSweepMs: {
    value: (of) => Math.ceil(of("sessionIdleMsMax") / 15),
    unit: "ms",
    protects: "processor time: all remembered replies are looked through, to find such clients",
    beyond: "nothing is told",
  },
  repliesOfSessionMax: {
    value: 64 * KIB,
    unit: "number",
    protects: "the same, for one client; a node has fewer of its writes under way",
    beyond: "the oldest is forgotten: sent again, its write is answered with UNCERTAIN",
    drawn: [4, 64],
  },
  longRepliesBytesMax: {
    value: 16 * MIB,
    unit: "bytes",
    protects: "the same, for all clients of a shard",
    beyond: "only replies of up to 256 bytes are remembered; for others it is UNCERTAIN",
    drawn: [256, 64 * KIB],
  },
};
