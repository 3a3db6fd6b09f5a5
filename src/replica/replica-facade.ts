// What the rest of the node may ask of a replica. The parts are protected: callers get facts,
// operations, and narrow roles. `Replica` adds the event loop iteration that drives the parts.
import { Wakeup, type Wakeups } from "../base/wakeups.ts";
import { injectedBugs } from "../base/injected-bugs.ts";
import { Slab } from "../base/slab.ts";
import type { CommandContext, DataCommand, ReadTime } from "../commands/command.ts";
import { visitSlots } from "../commands/internal/operation-keys.ts";
import { isSoleVoter, membersOf } from "../raft/conf-change.ts";
import type { Raft } from "../raft/raft-core.ts";
import {
  type ConfChange,
  type ConfOutcome,
  type ConfState,
  type ElectionCause,
  type HardState,
  type ProgressView,
  Role,
} from "../raft/types.ts";
import type { Args } from "../resp/args.ts";
import type { ShardKeyspace } from "../storage/shard-keyspace.ts";
import type { Applier, ShardState } from "./apply/applier.ts";
import { Persister } from "./log/persister.ts";
import type { Batch } from "./operations/batch.ts";
import { OperationQueue } from "./operations/operation-queue.ts";
import type { ScriptSealer } from "./scripts/script-sealer.ts";
import { Proposer } from "./operations/proposer.ts";
import type { SlotGate } from "./operations/slot-gate.ts";
import type { SplitGate } from "./operations/split-gate.ts";
import { hasDueKey } from "./reads/due-keys.ts";
import { LeaderLease, LeaseGuard } from "./reads/lease.ts";
import type { ReplicaHooks, ReplicaHost, ReplicaOptions } from "./replica-host.ts";
import { ShardClock } from "./shard-clock.ts";
import { limits } from "../base/limits/limits.ts";

/** By this time, a heartbeat has carried the commit index, unless the leader has failed. */
const WITHHELD_MS_MAX = 100;

/** The state that a replica starts from. */
export interface LoadedReplica {
  readonly raft: Raft;
  readonly applier: Applier;
  readonly initial: { readonly hardState: HardState };
}

type LogPosition = "firstIndex" | "persistedIndex" | "appliedIndex" | "neededIndex";
type LogContent = "entryAt" | "termAt" | "logBytes" | "trusted" | "confSettled";
type LeaderTransfer = "transferee" | "prolongTransfer" | "abortTransfer";
type Transfer = "reportSnapshot" | "reportSnapshotIndex" | "installing" | "withholdState";
type Reachability = "reportUnreachable" | "reportBusy" | "isIsolated";
type SendQueue = "isSendQueueFull" | "reportSendQueueFull";

export abstract class ReplicaFacade {
  readonly options: ReplicaOptions;
  /**
   * This node is the leader, and has applied everything that earlier leaders committed. Only
   * `Replica` changes it.
   */
  serving = false;
  readonly clock: ShardClock;
  /** The Raft log. Its `appliedIndex` is ahead of the replica's while the state is lost. */
  readonly log: Pick<Raft, LogPosition | LogContent | "uncommittedBytes" | "compact">;
  /** For the components that decide when this node may lead. */
  readonly elections: Pick<Raft, "campaign" | "allowElections" | "lastElection" | LeaderTransfer>;
  /** For the transport, which reports on the connections to the members. */
  readonly links: Pick<Raft, Reachability | "peers" | SendQueue>;
  /** For snapshot transfers, repairs and splits, which replace the state. */
  readonly catchUp: Pick<Raft, Transfer | "loseState" | "declineEntries" | "initialize">;
  /** What this replica has appended to the write-ahead log. */
  readonly appends: Readonly<Pick<Persister, "appendedBytes" | "takeFirstAppendMs">>;
  /** For measuring and tracing operations. */
  readonly timing: Pick<OperationQueue, "times" | "observeNewest">;
  readonly leaseExpiry: Readonly<Pick<LeaderLease, "untilMs" | "expiredForMs">>;
  /** The memory for the short entries that this replica receives. */
  readonly receivedEntries: Slab = new Slab();
  readonly scripts: ScriptSealer["scripts"];
  readonly throttle: Proposer["throttle"];
  /** The disk space for a leader's entries. */
  readonly logSpace: Readonly<Omit<Proposer["spaceGate"], "shrink">>;
  /** Installing a snapshot replaces the state, its keyspace and its wakeups. */
  state: ShardState;
  keyspace: ShardKeyspace;
  wakeups: Wakeups;
  readonly hlc: ReplicaHost["hlc"];
  protected readonly hooks: ReplicaHooks;
  protected readonly raft: Raft;
  protected applier: Applier;
  protected readonly operations: OperationQueue;
  protected readonly persister: Persister;
  protected readonly proposer: Proposer;
  protected readonly sealer: ScriptSealer;
  protected readonly lease: LeaderLease;
  protected readonly leaseGuard: LeaseGuard;
  protected abstract readonly slotGate: SlotGate;
  protected abstract readonly splitGate: SplitGate;
  readonly #host: ReplicaHost;
  readonly #leaseTime = { unixMs: 0 };
  readonly #appliedTime = { unixMs: 0 };

  constructor(
    options: ReplicaOptions,
    loaded: LoadedReplica,
    host: ReplicaHost,
    hooks: ReplicaHooks,
  ) {
    const { raft, applier, initial } = loaded;
    const { shard, relaxedSync, electionTimeoutMs, loadedAtMs } = options;
    this.options = options;
    this.hooks = hooks;
    this.#host = host;
    this.raft = this.log = this.elections = this.links = this.catchUp = raft;
    this.applier = this.state = applier;
    this.keyspace = applier.keyspace;
    this.wakeups = applier.keyspace.wakeups;
    this.hlc = host.hlc;
    this.operations = this.timing = new OperationQueue(host.clock);
    this.persister = this.appends = new Persister(shard, raft, relaxedSync, initial.hardState);
    this.lease = this.leaseExpiry = new LeaderLease(electionTimeoutMs, host.clock);
    this.clock = new ShardClock(host.clock, applier);
    this.proposer = new Proposer(raft, this.clock, host, hooks, () => {
      this.slotGate.onRejected();
      this.onAnswered();
    });
    this.sealer = this.proposer.sealer;
    this.scripts = this.sealer.scripts;
    this.logSpace = this.proposer.spaceGate;
    this.throttle = this.proposer.throttle;
    const hasRun = host.restarted && options.isFirstReplica !== true;
    this.leaseGuard = new LeaseGuard(host.clock, electionTimeoutMs, hasRun, loadedAtMs);
  }

  abstract onAnswered(): void;
  protected abstract scheduleIteration(): void;

  // ---- members and leadership

  get nodeId(): number {
    return this.raft.id;
  }

  get term(): number {
    return this.raft.term;
  }

  /** The ID of the leader's node, or 0 if none is known. */
  get leader(): number {
    return this.raft.leader;
  }

  get isLeader(): boolean {
    return this.raft.role === Role.leader;
  }

  get leaderSilentMs(): number {
    return this.leaseGuard.silentMs;
  }

  get conf(): ConfState {
    return this.raft.conf;
  }

  get hasOneVoter(): boolean {
    return this.raft.hasOneVoter;
  }

  get isSoleVoter(): boolean {
    return isSoleVoter(this.raft.conf, this.raft.id);
  }

  /** Returns the IDs of all voters and learners, voters first. */
  members(): Set<number> {
    return membersOf(this.raft.conf);
  }

  otherMembers(): number[] {
    return [...this.members()].filter((id) => id !== this.raft.id);
  }

  progressOf(id: number): ProgressView | null {
    return this.raft.progress(id);
  }

  changeMembers(change: ConfChange): ConfOutcome {
    this.scheduleIteration();
    return this.raft.proposeConf(change);
  }

  /** Returns false if the transfer cannot start. */
  transferLeadership(to: number, cause: ElectionCause): boolean {
    const isStarted = this.raft.transferLeadership(to, cause);
    if (isStarted) this.scheduleIteration();
    return isStarted;
  }

  // ---- the log and the applied state

  get lastIndex(): number {
    return this.raft.lastIndex;
  }

  get commitIndex(): number {
    return this.raft.commitIndex;
  }

  /** Whether a live leader may be withholding the commit index from this follower. */
  get mayLackCommit(): boolean {
    return this.raft.mayLackCommit && this.leaderSilentMs < WITHHELD_MS_MAX;
  }

  get appliedIndex(): number {
    return this.applier.appliedIndex;
  }

  get hasAppliedInTerm(): boolean {
    return this.raft.termAt(this.raft.appliedIndex) === this.raft.term;
  }

  protected replaceState(applier: Applier): void {
    this.applier = this.state = this.clock.state = applier;
    this.keyspace = applier.keyspace;
    this.wakeups = applier.keyspace.wakeups;
  }

  // ---- repair and splits

  get isStateLost(): boolean {
    return this.raft.isStateLost;
  }

  /** Continues with the entry that `ReplicaHooks.mayApply` refused. */
  resumeApplying(): void {
    this.raft.resumeApplying();
    this.scheduleIteration();
  }

  /** Gives up the state machine of a stopped replica, so that its data can be recovered. */
  salvageState(): Applier {
    return this.applier;
  }

  get split(): Pick<SplitGate, "isActive" | "request"> {
    return this.splitGate;
  }

  /** Returns the state machine for a split at `index` to fill, or null if it is not empty. */
  emptyStateFor(index: number): Applier | null {
    const isEmpty = this.appliedIndex === 0 && this.raft.canInitialize(index);
    return isEmpty || injectedBugs.splitReplacesTargetState ? this.applier : null;
  }

  /** See `Raft.advanceCommitNotices`. */
  advanceCommitNotices(isUrgent = false): boolean {
    const isPending = this.raft.advanceCommitNotices(isUrgent);
    if (this.raft.hasReady()) this.scheduleIteration();
    return isPending;
  }

  // ---- quiescence

  /** Begins a round that the node's shared heartbeat carries. Returns 0 if the shard is busy. */
  beginQuiescentRound(idleTicksMin: number, nowMs: number): number {
    // A pending split advances in the iterations that heartbeats cause.
    if (this.splitGate.isActive) return 0;
    const round = this.raft.beginQuiescentRound(idleTicksMin);
    if (this.raft.hasReady()) this.scheduleIteration();
    if (round !== 0) this.lease.sent(round, nowMs);
    return round;
  }

  acceptQuiescentRound(leader: number, term: number, nowMs: number): boolean {
    const isAccepted = this.raft.acceptQuiescentRound(leader, term);
    if (isAccepted) this.leaseGuard.onLeaderContact(nowMs);
    return isAccepted;
  }

  onQuiescentReply(from: number, round: number, isAccepted: boolean): void {
    this.raft.reportQuiescentRound(from, round, isAccepted);
    this.lease.acknowledged(this.raft.quorumRound());
    if (this.raft.hasReady()) this.scheduleIteration();
  }

  // ---- immediate reads

  /** Whether a linearizable read may run immediately, without contacting other nodes. */
  readable(): boolean {
    return this.leaseReadTime() !== null;
  }

  /** Returns the time at which an immediate linearizable read runs, or null if none may run now. */
  leaseReadTime(): ReadTime | null {
    if (!this.serving) return null;
    const { applier, clock, lease, raft } = this;
    if (!raft.hasOneVoter && !lease.isValid(this.#host.clock.monotonicMs())) return null;
    // The reads of one input batch share this time. Reading the clock for each would cost 2%.
    const { holdsExpiries, timeMs } = applier;
    this.#leaseTime.unixMs = holdsExpiries ? Math.max(clock.peekMs(), clock.overdueMs) : timeMs;
    return holdsExpiries && clock.holdsReads ? null : this.#leaseTime;
  }

  /** Returns the time of the last applied entry. */
  localReadTime(): ReadTime {
    this.#appliedTime.unixMs = this.applier.timeMs;
    return this.#appliedTime;
  }

  /** Returns the context for an immediate read. The object is shared by all reads. */
  readContext(time: ReadTime, database: number): CommandContext {
    const { reading, keyspace } = this.applier;
    if (time === this.#leaseTime && this.clock.onRead()) this.scheduleIteration();
    reading.beginRead(database, time.unixMs, this.#host.workMax);
    keyspace.nowMs = time.unixMs;
    return reading;
  }

  /** Returns the context for a read of the local state as of the last applied entry. */
  localContext(database: number): CommandContext {
    return this.readContext(this.localReadTime(), database);
  }

  // ---- accepted operations

  /** It increases when slots leave the shard. */
  get epoch(): number {
    return this.operations.epoch;
  }

  get longScript(): ScriptSealer["longScript"] {
    return this.sealer.longScript;
  }

  get writeBytesMax(): number {
    return this.hooks.writeBytesMax();
  }

  get isInMemory(): boolean {
    return this.hooks.isInMemory();
  }

  get replyBytesMax(): number {
    return this.scripts.services.replyBytesMax ?? limits.replyBytesMax;
  }

  get openBatch(): Batch {
    return this.operations.open;
  }

  get locks(): Pick<SlotGate, "hasWaitingClients" | "isLocking" | "holdTxns"> {
    return this.slotGate;
  }

  blocksRead(command: DataCommand, args: Args): boolean {
    if ((this.wakeups.raised & Wakeup.slotGate) === 0) return false;
    return this.slotGate.blocksRead(command, args);
  }

  blocksLongRead(command: DataCommand, args: Args): boolean {
    return this.slotGate.blocksLongRead(command, args);
  }

  /**
   * Whether keys are overdue that could still reappear, because a pending write extends their TTL
   * or the clock of the next leader is behind. Such keys can be read neither as present nor absent.
   */
  get isExpiryUncertain(): boolean {
    if (this.clock.overdueMs === 0 || !this.applier.holdsExpiries) return false;
    if (this.clock.isStandby()) return false;
    return !this.hasOneVoter || this.operations.proposed.first !== null || this.longScript !== null;
  }

  /** Whether a read names such a key. Call it after the time of the read has been chosen. */
  readsDueKey(command: DataCommand, database: number, args: Args): boolean {
    if (this.clock.overdueMs === 0 || !this.isExpiryUncertain) return false;
    // The embedded library omits the arguments if it does not expect them to matter.
    if (args.count === 0) return true;
    return hasDueKey(this.applier, this.clock.overdueMs, database, args.view, (visit) =>
      visitSlots(command, args, visit),
    );
  }

  /** Whether no other batch and no lock can delay the open batch. */
  get isOpenBatchNext(): boolean {
    return this.operations.isOneBatch && this.slotGate.isOpen;
  }

  /** Whether a serving leader's next iteration will log and apply the whole open batch. */
  canWriteOpenBatch(addedBytes: number): boolean {
    const { operations, options, slotGate, raft } = this;
    const { open, isOneBatch } = operations;
    if (!isOneBatch || open.scripts > 0 || open.isLong) return false;
    if (options.relaxedSync && raft.durable.writesInFlight > 0) return false;
    if (open.count === 0) return slotGate.isOpen;
    if (this.throttle.isOn || this.splitGate.isActive) return false;
    if (!this.proposer.budget.admitsAll(open, this.applier)) return false;
    return slotGate.isOpenFor(open) && raft.proposalRejection(open.bytes + addedBytes) === null;
  }

  /** Takes the operations of the given sessions out of the open batch. */
  withdraw(sessions: ReadonlySet<number>): Batch {
    const { operations } = this;
    const batch = operations.takeOpen();
    const [taken, others] = operations.partition(batch, ({ sessionId }) => sessions.has(sessionId));
    if (others.count > 0) operations.putFirst([others]);
    operations.recycle(batch);
    return taken;
  }
}
