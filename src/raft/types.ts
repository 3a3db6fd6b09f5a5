// The types of the Raft core: entries, messages, configurations, and the `Ready` contract with the
// shell (the code that drives the core). docs/internals/raft.md lists the rules for the shell.

/** The ID of a node, from 1 to 2^53 - 1. 0 means no node. */
export type NodeId = number;
/** A position in the Raft log, starting at 1. 0 is the position before the first entry. */
export type Index = number;
/** A Raft term, starting at 1. 0 is the term before the first election. */
export type Term = number;

/** The kinds of entries: a command, a leader's first entry of its term, or a membership change. */
export const EntryType = { normal: 0, noop: 1, config: 2 } as const;
export type EntryType = (typeof EntryType)[keyof typeof EntryType];

/** A Raft log entry. It is immutable, because the log, messages and disk writes share it. */
export interface Entry {
  readonly term: Term;
  readonly index: Index;
  readonly type: EntryType;
  /** Never copied or modified. For the format of a `config` entry, see `conf-codec.ts`. */
  readonly data: Uint8Array;
}

/** The state that a node must persist in addition to its log. */
export interface HardState {
  readonly term: Term;
  /** The candidate that this node voted for in `term`, or 0 if it has not voted. */
  readonly vote: NodeId;
  /** A lower bound for the commit index. It never exceeds the entries written with or before it. */
  readonly commit: Index;
}

/** The members of a group, as sorted lists. A configuration is joint if it has outgoing voters. */
export interface ConfState {
  readonly voters: readonly NodeId[];
  /** The voters before a joint change. Every decision needs a majority of both lists of voters. */
  readonly votersOutgoing: readonly NodeId[];
  readonly learners: readonly NodeId[];
  /** The outgoing voters that become learners when the joint configuration ends. */
  readonly learnersNext: readonly NodeId[];
  /** True if the leader leaves the joint configuration automatically once it has applied it. */
  readonly autoLeave: boolean;
}

/** The metadata of a snapshot at `index`. Its data is stored and transferred outside the core. */
export interface SnapshotMetadata {
  readonly index: Index;
  readonly term: Term;
  /** The configuration as of `index`. */
  readonly conf: ConfState;
}

export const MessageType = {
  vote: 1,
  voteResponse: 2,
  preVote: 3,
  preVoteResponse: 4,
  append: 5,
  appendResponse: 6,
  heartbeat: 7,
  heartbeatResponse: 8,
  /**
   * Carries the metadata of a snapshot whose data the receiving shell has received and verified.
   */
  snapshot: 9,
  timeoutNow: 10,
  readIndex: 11,
  readIndexResponse: 12,
} as const;
export type MessageType = (typeof MessageType)[keyof typeof MessageType];

/**
 * The `context` of a `vote` request that results from a leadership transfer. The leader initiated
 * the election, so a voter must not ignore the request because it has a current leader.
 */
export const VOTE_BY_TRANSFER = 1;

/**
 * A vote or pre-vote. It is `doubtful` if granted with a possibly incomplete log (`Raft.distrust`).
 */
export type Vote = "refused" | "granted" | "doubtful";

/**
 * A message between two members of a group. All fields are always present (0, empty, false or null
 * if unused), so that every message has the same object shape.
 *
 * | type | logTerm, index | commit | other |
 * | --- | --- | --- | --- |
 * | vote, preVote | last entry of the candidate | 0 | context |
 * | voteResponse, preVoteResponse | logTerm: term at commit | commit, if reject | reject, context |
 * | append | entry before `entries` | at most the leader's commit | entries, round, context |
 * | appendResponse | index: durable match, or rejected | durable commit | reject*, round, context |
 * | heartbeat | index: the oldest entry that a member may need | min(match, commit) | round |
 * | heartbeatResponse | - | durable commit | round, context, reject |
 * | snapshot | - | - | snapshot |
 * | readIndex | - | - | context |
 * | readIndexResponse | index to wait for | - | context, reject |
 */
export interface Message {
  readonly type: MessageType;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
  readonly logTerm: Term;
  readonly index: Index;
  readonly commit: Index;
  readonly entries: readonly Entry[];
  readonly reject: boolean;
  /**
   * In a rejecting `appendResponse`, the highest index at which the logs may match. In an accepting
   * one, 0 or {@link ACCEPTS_LATE_COMMIT}. In an `append`, 0 or {@link IS_NEEDED}.
   */
  readonly rejectHint: Index;
  /** In a rejecting `appendResponse`, the sender's term at `rejectHint`. */
  readonly rejectHintTerm: Term;
  /**
   * The meaning depends on the type:
   *
   * - `readIndex` and its response: the ID of the request, at most 2^53 - 1.
   * - `vote`: 0 or {@link VOTE_BY_TRANSFER}.
   * - Responses to votes, appends and heartbeats: the sender's incarnation number if its log may be
   *   incomplete (see `Raft.distrust`), otherwise 0.
   * - `append`: the last such number that the leader has received from the recipient.
   */
  readonly context: number;
  /** The leader's heartbeat round, which the response echoes. */
  readonly round: number;
  readonly snapshot: SnapshotMetadata | null;
}

/** Tells the leader that nothing waits on this follower's state. See `commit-notices.ts`. */
export const ACCEPTS_LATE_COMMIT = 1;
/** Tells a follower that has declined entries that they cannot be committed without it. */
export const IS_NEEDED = 1;

/** A message that is still being filled in. It is only used inside the core. */
export type MessageDraft = { -readonly [Key in keyof Message]: Message[Key] };

/**
 * The settings of one Raft core. See `raftDefaults` and `resolveRaftConfig` in `raft-config.ts`.
 */
export interface RaftConfig {
  readonly id: NodeId;
  /** The shortest election timeout n, in ticks. Each actual timeout is random in [n, 2n). */
  readonly electionTicks: number;
  /** The leader's heartbeat interval in ticks. It must be less than half of `electionTicks`. */
  readonly heartbeatTicks: number;
  /** The maximum size of the entries in one append. A larger entry is sent in its own message. */
  readonly entryBytesPerMessageMax: number;
  /** The maximum number of unacknowledged appends to one follower. */
  readonly inflightMessagesMax: number;
  /** The maximum size of the unacknowledged entries to one follower. One message may exceed it. */
  readonly inflightBytesMax: number;
  /** The size of uncommitted entries above which `propose` rejects. One proposal always fits. */
  readonly uncommittedBytesMax: number;
  /**
   * The maximum size of entries that were returned but are not applied. One entry may exceed it.
   */
  readonly applyingBytesMax: number;
  /** Runs a pre-vote before incrementing the term, so that a partitioned node cannot disrupt. */
  readonly preVote: boolean;
  /**
   * Makes a leader step down if no quorum responds for an election timeout. Voters ignore vote
   * requests for the same period after each message from their leader.
   */
  readonly checkQuorum: boolean;
  /**
   * Returns committed entries before they are on this node's disk. This is correct for a state
   * machine in memory, which is rebuilt from the snapshot and the log. It is wrong for one whose
   * state can survive the loss of the log's tail.
   */
  readonly applyBeforePersist: boolean;
}

/** The state that the shell recovered from disk. In a new group, all but `conf` is empty or 0. */
export interface InitialState {
  readonly hardState: HardState;
  /** The configuration as of `appliedIndex`. */
  readonly conf: ConfState;
  /** The entries after `snapshotIndex`, without gaps. */
  readonly entries: readonly Entry[];
  readonly snapshotIndex: Index;
  readonly snapshotTerm: Term;
  /**
   * An index from `snapshotIndex` up to the end of `entries`. If the state machine is ahead of its
   * log, pass its position as the snapshot, and no entries.
   */
  readonly appliedIndex: Index;
}

export const Role = { follower: 0, preCandidate: 1, candidate: 2, leader: 3 } as const;
export type Role = (typeof Role)[keyof typeof Role];

/** The result of a ReadIndex request. The read with `context` may run once `index` is applied. */
export interface ReadState {
  readonly context: number;
  readonly index: Index;
}

/** A request to read compacted entries from the WAL files, because a follower needs them. */
export interface EntriesRequest {
  readonly to: NodeId;
  /** The index of the first entry to read. */
  readonly from: Index;
  /** The maximum total size of the entries to read. The first entry may exceed it. */
  readonly bytesMax: number;
}

/** The result of an {@link EntriesRequest}. */
export interface FetchedEntries {
  /** The term of the entry before the first requested one. */
  readonly termBefore: Term;
  /** Consecutive entries. Empty if the requested entries are not on disk yet. */
  readonly entries: readonly Entry[];
}

/** A request to send a snapshot, because a follower needs entries that this node no longer has. */
export interface SnapshotRequest {
  readonly to: NodeId;
  /** The lowest acceptable snapshot index. */
  readonly indexMin: Index;
}

/**
 * The pending work for the shell. One object is reused, so it is valid only until the next
 * `ready()`, and its arrays must not be retained. Process it in this order: start writing
 * `snapshot`, `entries` and `hardState`, send `messages` without waiting for the write, and apply
 * `committed`.
 */
export interface Ready {
  /**
   * The number of this disk write, which increases with each write, or 0 if there is nothing to
   * write. Call `persisted(write)` when all of it is durable. Writes must become durable in order,
   * because `persisted(n)` reports all writes up to n.
   */
  readonly write: number;
  /** The hard state to store, or null if it is not part of the write. */
  readonly hardState: HardState | null;
  /**
   * True if the write contains a term, a vote, a snapshot or a membership change. It must then be
   * synced before `persisted(write)`, even if the user has relaxed syncing.
   */
  readonly mustSync: boolean;
  /**
   * A snapshot that replaces the state machine and the whole log. Store it as part of the write,
   * before `entries`, and then call `applied(snapshot.index)`. `committed` is empty until then.
   */
  readonly snapshot: SnapshotMetadata | null;
  /** Like `snapshot`, but it replaces only the state machine. The log is kept. */
  readonly state: SnapshotMetadata | null;
  /**
   * The entries to append. If the first index already exists, they replace everything from there.
   */
  readonly entries: readonly Entry[];
  /** The messages to send immediately. The core has held back those that must wait for a write. */
  readonly messages: readonly Message[];
  /**
   * The entries to apply in order. Then call `applied(last.index)`, which may be late and cover
   * several batches. `config` entries take effect inside `applied()`. `noop` entries have no data.
   */
  readonly committed: readonly Entry[];
  /** The reads whose index is confirmed. */
  readonly readStates: readonly ReadState[];
  /** The entries to read from the WAL files. Pass each result to `Raft.supplyEntries`. */
  readonly entriesRequests: readonly EntriesRequest[];
  /** The snapshots to send. Call `reportSnapshot` when each transfer ends. */
  readonly snapshotRequests: readonly SnapshotRequest[];
  /**
   * True if the role, term or leader changed since the last `ready()`. Pending reads are canceled.
   */
  readonly roleChanged: boolean;
  /** True if a follower has not been told the commit index. Call `Raft.advanceCommitNotices`. */
  readonly withholdsCommit: boolean;
  /** The newest heartbeat round in `messages`. Record its start time before sending them. */
  readonly round: number;
}

/** The change of one member, as part of a {@link ConfChange}. */
export interface ConfStep {
  /** `addVoter` also promotes a learner, and `addLearner` also demotes a voter. */
  readonly action: "addVoter" | "addLearner" | "remove";
  readonly id: NodeId;
}

/**
 * A membership change, whose steps take effect together. In a joint configuration, a change without
 * steps leaves that configuration. Otherwise, a change without steps needs a context, and creates
 * an entry that carries the context and keeps the members.
 */
export interface ConfChange {
  readonly steps: readonly ConfStep[];
  /**
   * If true, the configuration stays joint until an empty change. Otherwise, the leader ends it.
   */
  readonly explicitLeave?: boolean;
  /** Opaque data of up to 1 MiB that is stored in the entry. */
  readonly context?: Uint8Array;
}

/** The reason why a proposal was rejected. Nothing was appended. */
export type ProposalRejection =
  | "notLeader"
  | "transferring"
  | "uncommittedFull"
  | "confInFlight"
  | "confInvalid";

export type ConfOutcome =
  | { readonly kind: "proposed"; readonly index: Index }
  | { readonly kind: "refused"; readonly reason: ProposalRejection; readonly detail: string };

export type ProgressState = "probe" | "replicate" | "snapshot";

/** The leader's view of one member, for status reports and replica placement. */
export interface ProgressView {
  readonly id: NodeId;
  readonly state: ProgressState;
  readonly learner: boolean;
  /** The index up to which the member's log is known to be durable and to match the leader's. */
  readonly match: Index;
  readonly next: Index;
  /**
   * True if the member has responded within the last one to two election timeouts. It is also true
   * at the start of a term and for a member that was just added.
   */
  readonly active: boolean;
  /** The newest heartbeat round that the member has acknowledged. */
  readonly round: number;
  readonly inflightMessages: number;
  readonly inflightBytes: number;
  /** The index of the snapshot in transit, or 0 if there is none. */
  readonly snapshotIndex: Index;
}

/**
 * Why an election was held: its winner had no leader (`timeout`), or the leader transferred its
 * leadership for one of the other reasons. Heartbeats and events contain these names.
 */
export type ElectionCause =
  | "timeout"
  | "sick"
  | "drain"
  | "shutdown"
  | "balance"
  | "operator"
  | "membership"
  | "clock"
  | "diskFull"
  | "corruption"
  | "indexing"
  | "unknown";

/** The cause of the election for a term. It is only reported, and does not affect Raft. */
export interface ElectionNote {
  readonly term: Term;
  readonly cause: ElectionCause;
}
