// One shard on one node. Connects the Raft core, which does no I/O, to the write-ahead log (WAL),
// the network and the state machine. Client operations are batched, proposed or forwarded to the
// leader, and answered when they are applied.
import { invariant, strict } from "../base/invariant.ts";
import { Wakeup } from "../base/wakeups.ts";
import { limits } from "../base/limits/limits.ts";
import { injectedBugs } from "../base/injected-bugs.ts";
import type { DataCommand } from "../commands/command.ts";
import {
  type EntriesRequest,
  type Entry,
  EntryType,
  type FetchedEntries,
  type Message,
  MessageType,
  type Ready,
  type SnapshotMetadata,
} from "../raft/types.ts";
import type { Args } from "../resp/args.ts";
import type { ShardState } from "./apply/applier.ts";
import type { Batch } from "./operations/batch.ts";
import type { Forwarder } from "./forwarding/forwarder.ts";
import { answerRetries } from "./forwarding/ordered-retries.ts";
import { followerOpenMax, SESSION_OPERATIONS_MAX } from "./operations/admission.ts";
import { trimLog } from "./log/trim-log.ts";
import { DUE_KEY_ERROR } from "./reads/due-keys.ts";
import { QueuedReads } from "./reads/queued-reads.ts";
import { type LoadedReplica, ReplicaFacade } from "./replica-facade.ts";
import type { ReplicaHooks, ReplicaHost, ReplicaOptions } from "./replica-host.ts";
import type { ReplyTarget } from "./reply-target.ts";
import { RoleCounts } from "./role-counts.ts";
import { SlotGate } from "./operations/slot-gate.ts";
import { SplitGate } from "./operations/split-gate.ts";
import { notExecuted, waitTimeoutMs, type WaitReason } from "./outcome.ts";

/** After this time, an iteration takes no more Raft work, so that heartbeats can be sent. */
const ITERATION_MS_MAX = 20;
/**
 * The bytes of entries that a non-serving replica applies at a time with the disk engine. It is low
 * because even a small write can load a whole leaf (a page of keys) from disk.
 */
const APPLY_STEP_BYTES = 16 * 1024;

/** One replica of a shard. All methods run on the node's event loop, and none of them blocks. */
export class Replica extends ReplicaFacade {
  readonly roles: RoleCounts = new RoleCounts();
  /** A member that needs an entry up to this index from the WAL files gets a snapshot instead. */
  withheldIndex = 0;
  /** Whether event loop iterations visit this replica. `Round` maintains it. */
  isActive = false;
  /** The tick since which `Ticker` has found this replica idle, or null. */
  idleSinceTick: number | null = null;
  readonly #host: ReplicaHost;
  readonly #round: ReplicaHost["round"];
  readonly #forwarder: Forwarder;
  protected readonly slotGate: SlotGate;
  protected readonly splitGate: SplitGate;
  readonly #reads: QueuedReads;
  /** The last index of the log when this replica was loaded. */
  readonly #startupIndex = this.lastIndex;
  /**
   * The no-op is applied, but serving waits for the next entry of this leader: a split, or one that
   * advances the shard clock (the replicated time by which keys expire).
   */
  #awaitsEntry = false;
  #ready: Ready | null = null;
  /** The open batch could not be proposed. It is not retried eagerly until an entry is applied. */
  #isBlocked = false;
  /**
   * See {@link setBackpressure}. Null if that was never called, as on a node without the disk
   * engine's cache. Applying is then not limited.
   */
  #hasBackpressure: boolean | null = null;

  constructor(
    options: ReplicaOptions,
    loaded: LoadedReplica,
    host: ReplicaHost,
    forwarder: Forwarder,
    hooks: ReplicaHooks,
  ) {
    super(options, loaded, host, hooks);
    const { raft, operations, proposer, clock } = this;
    this.#host = host;
    this.#round = host.round;
    this.#forwarder = forwarder;
    const slotGate = (this.slotGate = new SlotGate(this, operations));
    const state = (): ShardState => this.applier;
    const parts = { raft, state, proposer, slotGate, operations, clock };
    this.splitGate = new SplitGate(parts, host.clock);
    this.#reads = new QueuedReads(this, parts, host.incarnation * 2 ** 20);
  }

  protected scheduleIteration(): void {
    this.#round.schedule(this);
  }

  close(): void {
    this.sealer.close();
  }

  /** What a new operation would wait for. Null if a local or remote leader can accept it. */
  get waitReason(): WaitReason | null {
    if (this.serving || (!this.isLeader && this.raft.leader !== 0)) return null;
    if (this.isLeader && this.appliedIndex < this.#startupIndex) return "replay";
    return this.raft.isIsolated ? "alone" : "leader";
  }

  /** The bytes of operations that have been accepted but not answered. */
  get pendingBytes(): number {
    return this.operations.bytes + this.slotGate.bytes + this.#forwarder.outstanding.pendingBytes;
  }

  /** The number of unanswered operations that one session may have. See `Backend.openMax`. */
  get openMax(): number {
    const { openMax } = this.throttle;
    if (this.serving) return Math.min(openMax, SESSION_OPERATIONS_MAX);
    return Math.min(openMax, followerOpenMax(this.raft.conf, this.operations, this.#forwarder));
  }

  // ---- client operations

  confirmLeader(onEnd: (isConfirmed: boolean) => void): void {
    this.#reads.confirm(onEnd);
    this.#round.schedule(this);
  }

  /** Accepts an operation. See `Backend.submit`. */
  submit(
    command: DataCommand,
    isWrite: boolean,
    database: number,
    args: Args,
    target: ReplyTarget,
    sequence: number,
  ): void {
    const operations = this.operations;
    // Otherwise, this read would wait behind the writes for as long as the log is blocked.
    if (!isWrite && this.readsDueKey(command, database, args) && !this.clock.holdsReads) {
      target.failReply(sequence, notExecuted(DUE_KEY_ERROR));
      return this.onAnswered();
    }
    operations.add(command, isWrite, this.serving, database, args, target, sequence);
    if (this.serving && operations.full && !this.proposer.isThrottled(operations))
      this.#closeBatch();
    this.#round.schedule(this);
  }

  /**
   * Accepts an encoded operation that was routed when the shard had the given epoch. The epoch
   * increases when slots leave the shard, and an operation with an older one is routed again.
   */
  submitEncoded(
    epoch: number,
    isWrite: boolean,
    bytes: Uint8Array,
    view: DataView,
    target: ReplyTarget,
    sequence: number,
  ): void {
    const canRead = this.serving;
    const operations = this.operations;
    operations.addEncoded(epoch, isWrite, canRead, bytes, view, 0, bytes.length, target, sequence);
    if (canRead && operations.full && !this.proposer.isThrottled(operations)) this.#closeBatch();
    this.#round.schedule(this);
  }

  /** Forwards the queued operations, in order, to a leader that Raft may not know. */
  forwardQueued(forwarder: Forwarder, leader: number, term: number): void {
    const { operations } = this;
    const reads = operations.takeReads();
    if (reads !== null) forwarder.forward(reads, leader, term);
    while (operations.open.count > 0) forwarder.forward(operations.takeOpen(), leader, term);
  }

  // ---- event loop iteration: collect the next WAL write, then do the rest

  /** First half of an iteration: closes the open batch and appends to the open WAL frame. */
  collect(): void {
    const { operations, proposer, sealer } = this;
    strict.invariant?.(this.hooks.areWakeupsRaised(), "a skipped component has nothing to do");
    if (this.splitGate.isActive) this.#advanceSplit();
    if (this.#mayCloseBatch()) {
      if (operations.dropAbandoned(this.serving || this.#canForward())) this.onAnswered();
      if (!proposer.shouldDelay(operations)) {
        const mayEvict = (this.wakeups.raised & Wakeup.memory) !== 0 && this.serving;
        if (mayEvict && operations.hasWrites) this.hooks.beforeWrites();
        if (operations.open.count > 0) this.#closeBatch();
      }
      if (sealer.longScript !== null && sealer.rejectWaiting(operations)) this.onAnswered();
    }
    if (this.raft.hasReady()) this.#takeReady();
  }

  /**
   * Whether the open batch may be closed. It keeps filling during a WAL write (group commit),
   * except with relaxed sync, or if the disk is stuck and forwarding can bypass it.
   */
  #mayCloseBatch(): boolean {
    if (!this.#host.log.writing || this.options.relaxedSync) return true;
    return this.#round.writingTicks > 1 && this.#canForward();
  }

  /** Whether another iteration could make progress without waiting for the disk. */
  get hasWork(): boolean {
    if (this.raft.hasReady() || this.operations.reads !== null) return true;
    if (this.splitGate.isDraining && this.splitGate.isDrained) return true;
    if (this.operations.open.count === 0 || this.#isBlocked || !this.#mayCloseBatch()) return false;
    if (this.proposer.shouldDelay(this.operations)) return false;
    return this.serving || this.#canForward();
  }

  /** No WAL write, open batch or proposal is pending, so iterations can skip this replica. */
  get isSettled(): boolean {
    const { open, proposed } = this.operations;
    return this.raft.durable.writesInFlight === 0 && open.count === 0 && proposed.first === null;
  }

  /** Whether nothing is in flight or due, other than Raft's heartbeats. */
  get isIdle(): boolean {
    const { raft, operations, sealer, slotGate, clock } = this;
    if (this.waitReason !== null || !this.isSettled) return false;
    if (raft.appliedIndex < raft.lastIndex || slotGate.bytes > 0 || operations.hasReads)
      return false;
    if (sealer.longScript !== null || !sealer.scripts.spare.isEmpty) return false;
    return !clock.needsClockEntry;
  }

  /** Whether this is the serving leader of a shard without other members. */
  get isAlone(): boolean {
    return this.serving && this.members().size === 1;
  }

  /** Forwarding must wait while this is true, so that it overtakes nothing accepted as leader. */
  get hasLeaderWork(): boolean {
    return this.isLeader || this.serving || this.#awaitsEntry || !!this.operations.proposed.first;
  }

  #canForward(): boolean {
    return !this.hasLeaderWork && this.raft.leader !== 0;
  }

  /** Second half: sends, applies and reads. It stops after a time limit, unless `appliesAll`. */
  finish(appliesAll: boolean): void {
    const untilMs = appliesAll ? Infinity : this.#host.clock.monotonicMs() + ITERATION_MS_MAX;
    if (this.operations.reads !== null) this.#reads.run(this.operations.takeReads()!);
    for (;;) {
      const ready = this.#ready;
      if (ready !== null) {
        this.#ready = null;
        this.#processReady(ready);
      }
      if (!this.raft.hasReady() || this.#host.clock.monotonicMs() > untilMs) break;
      this.#takeReady();
    }
    if (this.lease.awaitedRound !== 0) this.lease.acknowledged(this.raft.quorumRound());
    const needsClockEntry = this.clock.needsClockEntry && (this.serving || this.#awaitsEntry);
    if (needsClockEntry && this.proposer.proposeClockEntry(this.#awaitsEntry))
      this.#round.schedule(this);
  }

  /** Called when the WAL is durable up to `frame`. `isShared` if other replicas are active. */
  onDurable(frame: number, nowMs: number, isShared = false): void {
    this.persister.onDurable(frame);
    this.operations.onDurable(this.raft.persistedIndex, nowMs, isShared);
  }

  /** Called on every tick of the node. `isResuming` is true shortly after a long pause. */
  tick(isResuming = false, electionFactor = 1): void {
    // Check timeouts before the Raft core requests votes again, while the responses to its previous
    // requests are complete.
    const nowMs = this.#host.clock.monotonicMs();
    if (this.#failTimedOut(nowMs, isResuming)) this.onAnswered();
    this.raft.tick(electionFactor);
    this.scripts.spare.stopIfIdle(nowMs);
    if (this.serving && this.applier.holdsExpiries) this.clock.checkLead();
    if (this.#awaitsEntry || this.#isBlocked || this.clock.needsClockEntry)
      this.#round.schedule(this);
  }

  /** Fails operations that have timed out. Returns true if replies were written. */
  #failTimedOut(nowMs: number, isResuming: boolean): boolean {
    const { raft, operations } = this;
    const aloneMs = raft.isIsolated ? waitTimeoutMs("alone") : undefined;
    let failed = this.#forwarder.tick(nowMs, raft.leader !== 0, aloneMs);
    failed = this.slotGate.tick(nowMs) || failed;
    // The pause has used up the timeouts, but the new leader is about to report the outcomes.
    if (isResuming) return failed;
    const { waitReason } = this;
    if (waitReason !== null)
      failed = operations.failOpen(nowMs - waitTimeoutMs(waitReason), waitReason) || failed;
    if (this.isLeader) return failed;
    const isLost = (batch: Batch): boolean => nowMs - batch.sinceMs > waitTimeoutMs("majority");
    return operations.timeOutProposed(isLost) || failed;
  }

  /** Reports that replies were delivered to sessions, so that the node flushes them. */
  onAnswered(): void {
    this.idleSinceTick = null;
    this.#round.onReplies(this);
    this.#host.events.onApplied(this);
  }

  /**
   * Applies or releases backpressure from a full cache. While it applies, a serving leader proposes
   * no writes, and other replicas apply no entries. The leader still applies committed entries,
   * because its reads must see them.
   */
  setBackpressure(isOn: boolean): void {
    const wasOn = this.#hasBackpressure === true;
    this.#hasBackpressure = isOn;
    this.#limitApplying();
    if (!wasOn || isOn) return;
    this.#isBlocked = false;
    this.#round.schedule(this);
  }

  override canWriteOpenBatch(addedBytes: number): boolean {
    return this.#hasBackpressure !== true && super.canWriteOpenBatch(addedBytes);
  }

  #limitApplying(): void {
    if (this.#hasBackpressure === null) return;
    const bytes = this.#hasBackpressure ? 0 : APPLY_STEP_BYTES;
    this.raft.limitApplying(this.serving ? Infinity : bytes);
  }

  /** Drops appends whose entries need memory or disk space that is short. The leader resends. */
  #shouldDropAppend(message: Message): boolean {
    const { raft } = this;
    if (!this.hooks.mayAppend(message)) return true;
    if (this.#hasBackpressure !== true) return false;
    const bytesMax = this.options.cachedLogBytes + limits.unappliedLogBytesMax;
    return raft.appliedIndex < raft.commitIndex && raft.logBytes > bytesMax;
  }

  /** Handles a Raft message from a peer. */
  onMessage(message: Message): void {
    if (message.type === MessageType.append) {
      if (this.#shouldDropAppend(message)) return;
      this.raft.acceptLateCommit(!this.hooks.isWatched());
    } else if (this.leaseGuard.rejects(message)) return;
    this.raft.step(message);
    this.leaseGuard.onMessage(message, this.raft.term);
  }

  // ---- proposing

  #closeBatch(): void {
    if (this.isLeader) {
      if (this.serving) this.#propose();
    } else if (this.#canForward()) {
      const batch = this.operations.takeOpen();
      this.#forwarder.forward(batch, this.raft.leader, this.raft.term, true);
      this.operations.recycle(batch);
    }
  }

  /** Once a split is proposed, another node may serve its slots, so this one serves nothing. */
  #advanceSplit(): void {
    this.#isBlocked = false;
    if (!this.splitGate.advance() || injectedBugs.splitSourceKeepsServing) return;
    this.serving = false;
    this.#awaitsEntry = true;
  }

  #propose(): void {
    // A running long script has already been admitted, and no slot is locked or unlocked while it
    // runs.
    const isRunning = this.operations.open === this.sealer.longScript?.batch;
    // The gate may recycle the batch of a script that is no longer first.
    if (!isRunning && this.sealer.longScript !== null) this.sealer.abortLongScript();
    this.#isBlocked = !isRunning && this.proposer.waitsForClock(this.operations.open);
    if (this.#isBlocked) return;
    if (!isRunning && (this.splitGate.isDraining || !this.#passesSlotGate())) {
      // If the batch waits for earlier reads, it is not blocked, because they run in this
      // iteration.
      this.#isBlocked = this.operations.open.count > 0 && !this.operations.hasReads;
      return;
    }
    const batch = this.operations.open;
    if (batch.loggedCount === 0) {
      const { last } = this.operations.proposed;
      if (last === null) this.#reads.run(this.operations.takeOpen());
      else {
        const older = this.operations.queueReadsAfter(last);
        if (older !== null) this.reroute(older);
      }
      return;
    }
    if (this.#hasBackpressure === true && !isRunning) {
      this.#isBlocked = true;
      return;
    }
    this.applier.expectBytes(batch.bytes);
    const index = this.proposer.proposeOpen(this.operations, this.applier);
    this.#isBlocked = index === 0 && !this.proposer.canContinue;
    if (index === 0) return;
    const proposed = this.operations.onProposed(this.raft.term, index);
    if (!proposed.isRoutine) this.slotGate.proposed(proposed);
  }

  /** While no slot is locked, a routine batch with the current epoch needs no check. */
  #passesSlotGate(): boolean {
    const { open, epoch } = this.operations;
    const isQuiet = (this.wakeups.raised & Wakeup.slotGate) === 0 && this.hlc.gate === null;
    strict.invariant?.(!isQuiet || this.slotGate.isQuiet, "a skipped slot gate is open");
    return (isQuiet && open.isRoutine && open.epoch === epoch) || this.slotGate.admitOpen();
  }

  /** Takes the next `Ready` from the Raft core, and appends what must be durable to the WAL. */
  #takeReady(): void {
    invariant(this.#ready === null, "a Ready is processed before the next one is taken");
    const ready = this.raft.ready();
    if (ready.roleChanged) this.#onRoleChanged();
    for (const { data } of ready.entries) this.applier.expectBytes(data.length);
    if (ready.entries.length > 0) this.hooks.beforeAppend(ready.entries);
    if (ready.write !== 0) this.persister.persist(this.#host.log, ready, this.#host.clock);
    this.#ready = ready;
  }

  // ---- processing a Ready

  #processReady(ready: Ready): void {
    const messages = ready.messages;
    if (messages.length > 0) {
      this.lease.sent(ready.round, this.#host.clock.monotonicMs());
      for (let i = 0; i < messages.length; i++)
        this.#host.events.send(this.options.shard, messages[i]!);
    }
    if (ready.withholdsCommit) this.#host.commitNotices.add(this);
    if (this.raft.timeoutNowSent) this.lease.forbid();
    const snapshot = ready.snapshot ?? ready.state;
    if (snapshot !== null) this.#install(snapshot);
    if (ready.committed.length > 0) this.#apply(ready.committed);
    for (const state of ready.readStates) this.#reads.onReadState(state.context);
    for (const request of ready.entriesRequests) void this.#fetchEntries(request);
    for (const request of ready.snapshotRequests) {
      this.idleSinceTick = null;
      this.hooks.sendSnapshot(request);
    }
  }

  /** Reads entries for a lagging member from the WAL files, without blocking other work. */
  async #fetchEntries(request: EntriesRequest): Promise<void> {
    const { from, bytesMax } = request;
    // The cast is safe, because every entry in the WAL came from the Raft core.
    const read = this.#host.log.readEntries(this.options.shard, from, bytesMax);
    const found = (await read) as FetchedEntries | null;
    this.raft.supplyEntries(request, from > this.withheldIndex ? found : null);
    this.#round.schedule(this);
  }

  #install(snapshot: SnapshotMetadata): void {
    const applier = this.hooks.installSnapshot(snapshot) ?? this.applier;
    this.operations.failProposed((batch) => batch.index <= snapshot.index);
    this.replaceState(applier);
    this.#host.hlc.observe(applier.hlcMs);
    this.raft.applied(snapshot.index);
    this.slotGate.onApplied();
    this.onAnswered();
  }

  #apply(committed: readonly Entry[]): void {
    invariant(committed[0]!.index === this.appliedIndex + 1, "entries are applied without gaps");
    try {
      this.#applyAll(committed);
    } catch (error) {
      this.raft.applied(this.appliedIndex);
      if (!this.hooks.onApplyFailed(error)) throw error;
    }
    this.#host.hlc.observe(this.applier.hlcMs);
    if ((this.wakeups.raised & Wakeup.slotGate) !== 0) this.slotGate.onApplied();
    this.#isBlocked = false;
    trimLog(this.raft, this.#host.log, this.options.cachedLogBytes);
    this.onAnswered();
  }

  #applyAll(committed: readonly Entry[]): void {
    for (let i = 0; i < committed.length; i++) {
      const entry = committed[i]!;
      if (!this.hooks.mayApply(entry)) {
        this.raft.applied(entry.index - 1);
        this.raft.pauseApplying();
        return;
      }
      if (entry.type === EntryType.normal) this.#applyNormal(entry);
      else {
        if (this.operations.retryIfOverwritten(entry)) this.#round.schedule(this);
        if (entry.type === EntryType.config) this.applier.applyMembers(entry.data);
        this.applier.skip(entry.index, entry.term);
        if (entry.type === EntryType.noop && entry.term === this.raft.term) this.#onOwnNoop();
      }
    }
    this.raft.applied(committed[committed.length - 1]!.index);
  }

  #applyNormal(entry: Entry): void {
    const operations = this.operations;
    const batch = operations.proposed.first;
    const isOurs = batch !== null && batch.index === entry.index && batch.term === entry.term;
    if (!isOurs) {
      if (this.operations.retryIfOverwritten(entry)) this.#round.schedule(this);
      this.applier.apply(entry.index, entry.term, entry.data, null);
      if (this.#awaitsEntry && entry.term === this.raft.term) this.#startServing();
      return;
    }
    this.#reads.answerBefore(entry.data);
    operations.takeProposed();
    const { readsAfter } = batch;
    try {
      this.applier.apply(entry.index, entry.term, entry.data, batch);
    } catch (error) {
      operations.onApplied(batch);
      if (readsAfter !== null) this.retryReads([readsAfter]);
      throw error;
    }
    for (const message of batch.messages) this.scripts.services.publish(message);
    operations.onApplied(batch);
    if (readsAfter !== null) this.#reads.run(readsAfter);
  }

  /**
   * Called when this leader's no-op, and so every entry of earlier leaders, has been applied.
   * Expired keys must not reappear, so if reads would lag the shard clock, an entry must first
   * advance it.
   */
  #onOwnNoop(): void {
    this.#host.clock.review();
    this.clock.becomeLeader();
    this.#awaitsEntry = this.isLeader && this.clock.lags();
    if (!this.#awaitsEntry) this.#startServing();
  }

  #startServing(): void {
    if (!this.isLeader || this.serving) return;
    this.serving = true;
    this.#limitApplying();
    this.#awaitsEntry = false;
    this.operations.putFirst(this.#forwarder.takeUnanswered());
    this.#round.schedule(this);
    this.idleSinceTick = null;
    this.#host.events.onLeadership(this);
  }

  #onRoleChanged(): void {
    this.roles.onRoleChanged(this.raft);
    this.lease.reset();
    this.clock.onRoleChanged();
    this.sealer.abortLongScript();
    this.splitGate.cancel();
    this.slotGate.onRoleChanged();
    this.serving = false;
    this.#limitApplying();
    this.#awaitsEntry = false;
    const { leader, term } = this.raft;
    if (!this.isLeader && leader !== 0) this.#forwarder.resendAll(leader, term);
    this.#reads.onRoleChanged();
    this.idleSinceTick = null;
    this.#host.events.onLeadership(this);
    this.#round.schedule(this);
    if (injectedBugs.readBeforeNoop) this.#startServing();
  }

  // ---- callbacks for `SlotGate` and for reads

  reroute(batch: Batch): void {
    this.#host.events.reroute(answerRetries(batch, this.state));
  }

  handleLeaderRequest(bytes: Uint8Array, target: ReplyTarget, sequence: number): void {
    this.#host.events.handleLeaderRequest(this, bytes, target, sequence);
  }

  retryReads(batches: readonly Batch[]): void {
    this.operations.retryReads(batches);
    this.#round.schedule(this);
  }
}
