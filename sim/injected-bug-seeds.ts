// For each injected bug: the run settings and seed that find it, and the rule that it must break.
// `npm run sim -- --bug NAME` searches for a new seed and prints the entry for this table.
import type {
  COMMAND_TXN_BUGS,
  LIBRARY_BUGS,
  WAL_BUGS,
  ScriptedBug,
  SHARD_BUGS,
} from "../src/base/testing/injected-bug-groups.ts";
import type { InjectedBug } from "../src/base/injected-bugs.ts";
import type { ExpectedFinding } from "./run/expected.ts";
import type { RunSpec, PlanTuning } from "./run/run-seed.ts";

/** Another finding that also reveals the bug, with the reason why it counts. */
type EquivalentFinding = ExpectedFinding & { readonly reason: string };

/** The run settings, the seed, and the finding that the bug must cause. */
export type BugReproduction = RunSpec &
  ExpectedFinding & { readonly equivalents?: readonly EquivalentFinding[] };

/**
 * Returns the run for a table entry. The run stops at the first finding that counts for the bug.
 */
export function runSpecOf(
  entry: BugReproduction,
  seed: number = entry.seed,
): RunSpec & { readonly stopAt: readonly ExpectedFinding[] } {
  return { ...entry, seed, stopAt: [entry, ...(entry.equivalents ?? [])] };
}

const NO_UNEXPECTED_EXIT = "no unexpected server exit";
const EQUAL_STATES = "replicas with equal logs have equal states";
const TRUE_TIME = "expiration follows true time";
const ONE_LEASE = "one lease at a time";
const LEADER_COMPLETENESS = "leader completeness";
const SHARDS_AVAILABLE = "admin operations keep all shards available";
const SERIALIZABLE = "transactions are strictly serializable";
const EXACTLY_ONCE = "increments are applied exactly once";
const SESSION_ORDER = "a connection's commands keep their order";
const SINGLE_NODE = "replies match a single node";
const COMPLETE_SEARCH = "searches see every acknowledged write";
const NO_DISK_DATA_LOSS = "the disk engine rejects and loses no data";

/** Frequent faults under a steady workload. */
const BUSY: PlanTuning = { clients: 4, thinkMs: 100, faultEveryMs: [100, 600] };
const SLOW_LINKS: PlanTuning = { delayMs: { min: 2, max: 10 } };
const UNEVEN_LINKS: PlanTuning = { delayMs: { min: 0.05, max: 10 } };

/**
 * Returns a run with the cheapest workload and the named kind of fault. If `tuning` has
 * `faultNames`, those kinds are injected instead.
 */
function byFault(fault: string, seed: number, tuning: PlanTuning = {}): RunSpec {
  return { seed, commands: 400, workload: "counter", fault, tuning: { ...BUSY, ...tuning } };
}

/** Returns a run that consists only of a scenario, with no workload before it. */
function byScenario(
  scenario: string,
  seed: number,
  rule: Exclude<ExpectedFinding["rule"], typeof NO_UNEXPECTED_EXIT>,
): BugReproduction {
  return { seed, commands: 0, workload: "counter", scenario, rule };
}

/** Returns a run without faults that lasts until it has sent its large requests. */
function byCost(seed: number, cluster: PlanTuning): BugReproduction {
  const tuning = { ...cluster, faultNames: [], workMsMax: 10_000 };
  const rule = "work grows linearly with a request";
  return { seed, short: true, commands: 5, workload: "large requests", tuning, rule };
}

/** Returns a run without faults, whose shards split, and whose searches and builds are slow. */
function bySearch(
  seed: number,
  tuning: PlanTuning = {},
): RunSpec & { rule: typeof COMPLETE_SEARCH } {
  const cluster = { nodes: 1, replicationFactor: 0, faultNames: [], workMsMax: 2_000 };
  return {
    seed,
    short: true,
    commands: 40,
    workload: "search",
    splits: true,
    tuning: { ...cluster, clients: 8, thinkMs: 10, ...tuning },
    knobs: { iterationMs: 3, sync: "always" },
    limits: { searchRoundKeys: 1, searchStepsMax: 2, searchSliceStepsMax: 2 },
    rule: COMPLETE_SEARCH,
  };
}

/**
 * The bugs that a simulation of a whole cluster must find. The excluded bugs are found by
 * simulations of one component, or by dedicated tests.
 */
type SimulatedBug = Exclude<
  InjectedBug,
  | (typeof SHARD_BUGS | typeof COMMAND_TXN_BUGS | typeof WAL_BUGS | typeof LIBRARY_BUGS)[number]
  | ScriptedBug
>;

/** The run that finds each bug. */
export const BUG_REPRODUCTIONS: Readonly<Record<SimulatedBug, BugReproduction>> = {
  expiryUsesLogReserve: byScenario(
    "expiry on full disks",
    3,
    "a full disk recovers without more space",
  ),
  staleReadUsesFirstShard: {
    seed: 6,
    short: true,
    workload: "read modes",
    rule: "reads honor their mode",
  },
  scriptChangeNotAnnounced: {
    seed: 1,
    short: true,
    workload: "stored scripts",
    rule: "acknowledged users and scripts hold on every node",
  },
  lockWaitsForLaterReservation: {
    ...byScenario("locks behind scripts", 1, "the slot gate has no deadlock"),
    tuning: { nodes: 3, replicationFactor: 0, faultNames: [] },
    limits: { speculativeBytesMax: 1 },
  },
  setupRejectedWhileLoading: {
    seed: 8,
    short: true,
    workload: "connection setup",
    fault: "restart loop",
    tuning: {
      ...BUSY,
      clients: 8,
      faultNames: ["kill", "restart loop"],
      diskMs: { min: 2, max: 10 },
    },
    rule: "connections keep the state that their clients set",
  },
  voteNotPersisted: { ...byFault("forgotten vote", 13), rule: "election safety" },
  oldTermCommittedByCount: {
    ...byFault("old tail", 1, { clients: 7, replyTimeoutMs: 300, faultEveryMs: [375, 1_500] }),
    commands: 300,
    knobs: { entryBytesPerMessageMax: 1, inflightMessagesMax: 1 },
    rule: LEADER_COMPLETENESS,
  },
  acknowledgedBeforeSync: {
    ...byFault("power cut", 1, { nodes: 1 }),
    commands: 200,
    knobs: { sync: "always" },
    rule: NO_UNEXPECTED_EXIT,
    cause: "WAL_CORRUPT",
    equivalents: [
      {
        rule: NO_UNEXPECTED_EXIT,
        cause: "LOG_LOST",
        reason: "The power cut drops the end of the unsynced log instead of a part in the middle.",
      },
    ],
  },
  staleCompletionCounted: {
    ...byFault("slow quorum", 1, { clients: 8, thinkMs: 20 }),
    knobs: { sync: "always" },
    rule: "committed entries are durable on a quorum",
  },
  leaseFromLatestHeartbeat: {
    ...byFault("isolate", 1, { thinkMs: 400, faultEveryMs: [500, 2_000] }),
    rule: ONE_LEASE,
  },
  leaseKeptAfterTransfer: { ...byFault("transfer without replies", 1), rule: ONE_LEASE },
  voteInsideLease: {
    ...byFault("forgotten lease", 11, {
      clients: 2,
      thinkMs: 1_200,
      faultEveryMs: [375, 3_000],
      delayMs: { min: 0.05, max: 1 },
      diskMs: { min: 0.05, max: 0.1 },
    }),
    commands: 200,
    knobs: { iterationMs: 0 },
    rule: ONE_LEASE,
  },
  snapshotWithoutTerm: {
    ...byFault("kill", 1, {
      nodes: 1,
      thinkMs: 50,
      faultNames: ["snapshot", "kill"],
      diskMs: { min: 2, max: 10 },
    }),
    commands: 300,
    rule: NO_UNEXPECTED_EXIT,
    cause: "RAFT_STATE_DAMAGED",
  },
  jointChangeSkipped: { ...byFault("partitioned join", 2), rule: ONE_LEASE },
  rolledBackWritesLogged: {
    seed: 1,
    commands: 200,
    workload: "rollback",
    rule: "failed atomic operations are rolled back",
  },
  snapshotOmitsStoredReplies: {
    ...byFault("lost responses", 1, {
      ...SLOW_LINKS,
      clients: 6,
      thinkMs: 30,
      replyTimeoutMs: 15_000,
      faultEveryMs: [30, 200],
      faultNames: ["lost responses", "snapshot"],
    }),
    commands: 600,
    rule: EQUAL_STATES,
  },
  readBeforeNoop: {
    ...byFault("leadership transfer", 2, {
      delayMs: { min: 0.05, max: 20 },
      diskMs: { min: 0.05, max: 30 },
      clients: 8,
      thinkMs: 0,
      replyTimeoutMs: 5_000,
      faultEveryMs: [50, 200],
    }),
    commands: 200,
    // The counter checker also rejects a read that misses an acknowledged increment.
    rule: EXACTLY_ONCE,
  },
  commitBeyondMatched: {
    ...byFault("old tail", 1, { clients: 7, replyTimeoutMs: 300, faultEveryMs: [375, 3_000] }),
    commands: 600,
    knobs: { entryBytesPerMessageMax: 1, inflightMessagesMax: 1 },
    rule: NO_UNEXPECTED_EXIT,
    cause: "what is committed here is in the leader's log",
  },
  forwardedTwice: {
    ...byFault("resets", 1, { ...SLOW_LINKS, thinkMs: 10 }),
    commands: 300,
    rule: EXACTLY_ONCE,
  },
  snapshotMissesTail: {
    ...byFault("kill", 4, {
      nodes: 1,
      thinkMs: 50,
      faultEveryMs: [50, 400],
      faultNames: ["snapshot", "crash all"],
      diskMs: { min: 2, max: 30 },
    }),
    commands: 1_200,
    workload: "scan",
    knobs: { segmentBytes: 16_384 },
    rule: NO_UNEXPECTED_EXIT,
    cause: "RAFT_STATE_DAMAGED",
  },
  snapshotIndexTooLow: {
    ...byFault("kill", 1, { thinkMs: 20, faultNames: ["snapshot", "kill"] }),
    commands: 200,
    knobs: { snapshotLogBytes: 1_024, segmentBytes: 16_384 },
    rule: EQUAL_STATES,
  },
  uncertainReportedNotApplied: {
    ...byFault("long tail", 1, { clients: 8, thinkMs: 50, replyTimeoutMs: 15_000 }),
    commands: 200,
    workload: "list",
    rule: SERIALIZABLE,
  },
  localReadOutOfOrder: { seed: 1, commands: 200, workload: "session", rule: SESSION_ORDER },
  fencingTokenFromClockOnly: {
    seed: 1,
    commands: 200,
    workload: "lock",
    rule: "locks and rate limits hold",
  },
  subscribeConfirmedEarly: {
    seed: 1,
    commands: 200,
    workload: "pubsub",
    tuning: { ...UNEVEN_LINKS, nodes: 3 },
    rule: "messages reach their subscribers",
  },
  invalidationBeforeReadReply: {
    seed: 1,
    commands: 200,
    workload: "client cache",
    tuning: { ...UNEVEN_LINKS, nodes: 3, clients: 8, thinkMs: 0 },
    rule: "client-side caches are invalidated",
  },
  delayedEntriesVisibleEarly: {
    seed: 2,
    // All jobs are added before the first is due. After an early release, XADD would fail instead.
    commands: 10,
    workload: "job",
    tuning: { nodes: 1, replicationFactor: 0, clients: 4, thinkMs: 0, faultNames: [] },
    rule: "jobs complete once and are never early",
  },
  diskReadOvertaken: byScenario("beyond memory", 3, NO_DISK_DATA_LOSS),
  dirtyLeafNotWritten: byScenario("beyond memory", 1, NO_DISK_DATA_LOSS),
  fullCacheKeepsLoading: {
    ...byScenario("beyond memory", 60, "caches stay within their limit"),
    // Long iterations let many reads start before anything is offloaded.
    knobs: { iterationMs: 3 },
  },
  lostReplyAwaited: {
    ...byFault("resets", 5, {
      clients: 3,
      thinkMs: 0,
      replyTimeoutMs: 15_000,
      faultEveryMs: [1_000, 4_000],
      delayMs: { min: 10, max: 25 },
    }),
    commands: 1_000,
    rule: "commands make progress without faults",
  },
  deadVotersCounted: {
    seed: 2,
    commands: 0,
    workload: "counter",
    fault: "dead nodes",
    rule: SHARDS_AVAILABLE,
  },
  removedNodeInQuorum: {
    seed: 1,
    commands: 0,
    workload: "counter",
    fault: "dead nodes",
    rule: SHARDS_AVAILABLE,
  },
  emptiedNodeCreatesCluster: {
    ...byFault("emptied first node", 1),
    rule: "committed entries never change",
  },
  tokenReplyOfOtherClient: {
    seed: 21,
    short: true,
    workload: "equivalence",
    rule: EQUAL_STATES,
    equivalents: [{ rule: SINGLE_NODE, reason: "A client can receive the wrong reply first." }],
  },
  resentReadSeesLaterWrite: {
    seed: 2,
    short: true,
    workload: "equivalence",
    fault: "lost responses",
    tuning: { ...SLOW_LINKS, clients: 8, thinkMs: 0, faultEveryMs: [30, 200] },
    rule: SINGLE_NODE,
  },
  scriptStopsBetweenWrites: { seed: 56, short: true, workload: "full memory", rule: SINGLE_NODE },
  guessedLoopRunsOn: byCost(5, { nodes: 5, replicationFactor: 3 }),
  rollbackRepeatsWrites: byCost(2, { nodes: 1, replicationFactor: 0 }),
  searchIgnoresLocks: {
    ...bySearch(2, { nodes: 3, delayMs: { min: 0.05, max: 1 }, diskMs: { min: 2, max: 20 } }),
    commands: 60,
    knobs: { iterationMs: 0, sync: "always" },
  },
  searchIgnoresDirtyKeys: bySearch(1),
  searchReadsLaterDocuments: bySearch(1),
  searchSlotsNotChecked: bySearch(1),
  searchAnswersWhileBuilding: bySearch(2),
  searchScoresPerShard: { ...bySearch(1), workload: "search equivalence", rule: SINGLE_NODE },
  standbyResyncsInPlace: {
    seed: 4,
    commands: 100,
    workload: "standby",
    fault: "snapshot",
    tuning: { ...SLOW_LINKS, clients: 2, thinkMs: 50 },
    rule: "a standby has the primary's data",
  },
  clockUpperBoundIgnored: byScenario("clock behind", 5, "expiring strings are linearizable"),
  // With these two, all shards drop their parts, so an acknowledged transaction is lost as a whole.
  runningTxnReportedEnded: byScenario("slow commit", 9, EXACTLY_ONCE),
  txnCommittedByOtherLeader: byScenario("late commit", 7, EXACTLY_ONCE),
  abortOnUnknownCommit: byScenario("unknown commit", 1, SERIALIZABLE),
  earlierStepAttemptsIgnored: {
    ...byScenario("unknown commit", 1, EXACTLY_ONCE),
    equivalents: [
      { rule: SERIALIZABLE, reason: "The coordinator aborts its committed transaction." },
    ],
  },
  uncertainPipelineRetried: byScenario("unknown commit", 3, EXACTLY_ONCE),
  txnRetriedWithoutRecord: {
    ...byScenario("lost commit replies", 3, EXACTLY_ONCE),
    limits: { repliesPerSessionMax: 4 },
  },
  pipelineReadsNotValidated: byScenario("ordered reads", 1, SESSION_ORDER),
  readIgnoresSlotLocks: byScenario("ordered reads", 3, SESSION_ORDER),
  migrationRecordDropped: byScenario("migration target crash", 8, "each slot has one owner"),
  discardedReplyWriteRerun: byScenario("full reply tables", 1, EXACTLY_ONCE),
  sickNodeKeepsLeading: byScenario("sick node", 1, "one sick node causes no outage"),
  clockSkewUnbounded: byScenario("wrong clock", 1, "clock skew affects only the node's shards"),
  clockStepIgnored: {
    seed: 3,
    short: true,
    workload: "lifetime",
    fault: "suspend",
    rule: TRUE_TIME,
  },
  stalledLogDelaysExpiry: {
    seed: 1,
    commands: 30,
    workload: "lifetime",
    fault: "hung disk",
    tuning: { nodes: 1, diskMs: { min: 2, max: 10 }, faultEveryMs: [500, 2_000] },
    rule: TRUE_TIME,
  },
  suspendIgnored: { ...byFault("suspend", 3), rule: ONE_LEASE },
  restoreDropsPendingTxn: {
    seed: 1,
    commands: 60,
    workload: "backup",
    fault: "skew",
    scenario: "migration target crash",
    rule: "restored recovery points are consistent",
  },
};
