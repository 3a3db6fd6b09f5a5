// Checks operations against slot ownership before the leader proposes or runs them. Those routed
// before slots left the shard (at a stale epoch) are routed again. Those on locked slots wait here,
// as do later operations of their sessions. See docs/internals/routing.md.
import { Wakeup } from "../../base/wakeups.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import type { DataCommand } from "../../commands/command.ts";
import { scanSlotOf } from "../../commands/keys/scan.ts";
import { CommandId } from "../../commands/ids.ts";
import { isScripted } from "../../commands/internal/script.ts";
import {
  decodeOperation,
  operationCommandId,
  operationDatabase,
} from "../../commands/internal/operation.ts";
import {
  encodedUsesUndeclaredKeys,
  readsAllKeys,
  visitSlots,
  visitSlotsOfEncoded,
} from "../../commands/internal/operation-keys.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { isDuplicatePrepare, rejectNoWait } from "../../commands/internal/txn-steps.ts";
import { rejectAtLongLock, slotsAddedBy } from "../../commands/internal/txn-lock.ts";
import { isLateLock } from "../../commands/internal/migration-steps.ts";
import {
  checkBeforePropose,
  comesFromOtherShard,
  isFinalizeStep,
  isSlotStep,
  slotsLockedBy,
} from "../../commands/internal/proposal-checks.ts";
import { SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import { isTxnLock, type SlotOwnership, ALL_SLOTS_TXN_LOCK } from "../../storage/ownership.ts";
import { Args } from "../../resp/args.ts";
import type { ShardState } from "../apply/applier.ts";
import { hasOrderedRetry } from "../forwarding/ordered-retries.ts";
import { type InternalWriter, isSessionOf } from "../forwarding/writer-identities.ts";
import { type Batch, LOGGED } from "./batch.ts";
import { LongLocks } from "./long-locks.ts";
import type { OperationQueue } from "./operation-queue.ts";
import type { ReplyTarget } from "../reply-target.ts";
import { waitTimeoutMs } from "../outcome.ts";
import { isLeaderRequest } from "../../commands/internal/leader-requests.ts";

/** The sessions that carry the reads of all clients of a node, which are independent. */
const SHARED_SESSIONS: readonly InternalWriter[] = ["borrower", "allKeys"];
/** The sessions whose operations no client waits for. */
const BACKGROUND_SESSIONS: readonly InternalWriter[] = ["expirer", "evictor"];

/** A lock that has been proposed but not applied. */
interface ProposedLock {
  readonly index: number;
  readonly slots: ReadonlySet<number>;
}

/** The parts of a replica that the gate uses. */
export interface GatedReplica {
  readonly state: ShardState;
  /** Hands back operations that were routed here before slots left the shard. */
  reroute(batch: Batch): void;
  /**
   * Handles an operation that is a request to the leader and is not logged. The callee keeps
   * `bytes`.
   */
  handleLeaderRequest(bytes: Uint8Array, target: ReplyTarget, sequence: number): void;
  readonly term: number;
  readonly clock: { readonly acceptedMsMax: number };
  readonly hlc: {
    readonly gate: { holds(operations: OperationQueue): boolean } | null;
    advance(): void;
  };
}

/**
 * The slot gate of one replica, active only while it is the leader. Slots are locked by slot
 * migrations and cross-shard transactions.
 */
export class SlotGate {
  /** The waiting operations, in order. */
  #waiting: Batch[] = [];
  readonly #waitingSessions = new Set<number>();
  #proposed: ProposedLock[] = [];
  /** The index of the last proposed commit of values, which changes keys without a lock. */
  #commitIndex = 0;
  /** The slots that the current batch will lock, or has reserved after its first admitted lock. */
  readonly #lockedByBatch = new Set<number>();
  /**
   * The slots that waiting operations want to lock. Later operations on them queue behind those.
   */
  readonly #reserved = new Set<number>();
  /**
   * An operation on all keys is waiting until no slot is locked, so new lock requests queue behind
   * it.
   */
  #isAllReserved = false;
  readonly #longLocks = new LongLocks();
  /** A split is waiting until its slots are not locked, so new lock requests wait too. */
  #holdsLocks = false;
  /** A read of all shards is choosing its instants, so new lock requests and commits wait. */
  #holdsTxns = false;
  readonly #replica: GatedReplica;
  readonly #operations: OperationQueue;
  readonly #args = new Args();
  /** The ownership's count of released locks when the waiting operations were last retried. */
  #releases = 0;
  /** The operation that was first in the queue at the last tick, and since when it has been. */
  #first: { target: ReplyTarget | null; sequence: number; sinceMs: number } | null = null;

  constructor(replica: GatedReplica, operations: OperationQueue) {
    this.#operations = operations;
    this.#replica = replica;
    // Initialize the epoch. The state may come from a snapshot, and no entry may follow for a long
    // time.
    this.onApplied();
  }

  get #ownership(): SlotOwnership {
    return this.#replica.state.keyspace.ownership;
  }

  /** The size of the waiting operations. */
  get bytes(): number {
    return this.#waiting.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Whether an operation of a client is waiting, as opposed to background work. */
  get hasWaitingClients(): boolean {
    let isFound = false;
    for (const batch of this.#waiting) {
      batch.forEachStored((_kind, { view }, at, _length, { sessionId }) => {
        const isMigration = operationCommandId(view, at) === CommandId.lockSlots;
        isFound ||= !isMigration && !isSessionOf(sessionId, BACKGROUND_SESSIONS);
      });
    }
    return isFound;
  }

  /**
   * Filters the open batch so that it may be proposed. Returns false if no batch may be proposed
   * now.
   */
  admitOpen(): boolean {
    const isAdmitted = this.#admitOpen();
    const operations = this.#operations;
    if (!isAdmitted || operations.open.crossShardSteps === 0) return isAdmitted;
    const { term, clock } = this.#replica;
    let followsOthers = false as boolean;
    const leader = { term, latestMs: clock.acceptedMsMax };
    operations.open.forEach((_kind, { bytes, view }, at) => {
      const id = operationCommandId(view, at);
      if (!comesFromOtherShard(id)) return;
      decodeOperation(bytes, view, at, this.#args);
      checkBeforePropose(id, this.#args, leader);
      // A coordinator without slots has no lock that would show whether its commit flushes.
      const mayFlush =
        (isFinalizeStep(id) || id === CommandId.commitParts) &&
        (!!this.#ownership.lockOf(ALL_SLOTS_TXN_LOCK) || this.#ownership.count === 0);
      followsOthers ||= id === CommandId.importSlots || mayFlush;
    });
    // The arriving keys have changes in another shard's change feed. Their later changes must get a
    // later timestamp, so that the feeds merge in the right order.
    if (followsOthers && !injectedBugs.migrationInSameMs) this.#replica.hlc.advance();
    return true;
  }

  #admitOpen(): boolean {
    const operations = this.#operations;
    for (let { open } = operations; open.count > 0; open = operations.open) {
      if (open.leaderRequests > 0) {
        this.#dispatchRequests();
        continue;
      }
      if (this.#replica.hlc.gate?.holds(operations) === true) return false;
      // The sender has seen slots leave in an entry that this node has not applied yet, but soon
      // will.
      if (open.epoch > this.#ownership.epoch) return false;
      // Scripts may write undeclared keys, so all proposed locks must be applied before they run.
      if (open.scripts > 0 && this.#proposed.length > 0) return false;
      if (this.isOpenFor(open)) return true;
      if (this.#awaitsStaleWrites(open)) return false;
      // Earlier reads go first. Otherwise, they could end up waiting here behind later writes.
      if (operations.hasEarlierReads) return false;
      const free = this.#filter(operations.takeOpen());
      if (free === null) continue;
      operations.putFirst([free, ...this.#takeWaitingAfter(free)]);
      return true;
    }
    return false;
  }

  /** Whether a stale retry must wait, because a proposed write may have overtaken it. */
  #awaitsStaleWrites(open: Batch): boolean {
    const { epoch } = this.#ownership;
    const { first } = this.#operations.proposed;
    return open.epoch < epoch && first !== null && first.epoch < epoch && hasOrderedRetry(open);
  }

  /**
   * Takes back the just-blocked operations of sessions that also have operations in `free`.
   *
   * A session may start to wait only when all its earlier operations have been proposed. An
   * admitted batch can stay open for several iterations and be checked again, and it must not then
   * find its own session waiting.
   */
  #takeWaitingAfter(free: Batch): Batch[] {
    if (this.#waitingSessions.size === 0) return [];
    const sessions = new Set<number>();
    free.forEach((_kind, { view }, at, _length, { sessionId }) => {
      if (!isOrderedCommand(operationCommandId(view, at))) return;
      if (this.#waitingSessions.delete(sessionId)) sessions.add(sessionId);
    });
    if (sessions.size === 0) return [];
    const operations = this.#operations;
    const [following, waiting] = operations.partition(
      this.#waiting.pop()!,
      ({ sessionId }, _sequence, { view }, at) => {
        return sessions.has(sessionId) && isOrderedCommand(operationCommandId(view, at));
      },
    );
    if (waiting.count > 0) this.#waiting.push(waiting);
    else if (this.#waiting.length === 0) this.#isAllReserved = false;
    return [following];
  }

  /** Dispatches the requests to the leader that were queued before it started to serve. */
  #dispatchRequests(): void {
    const operations = this.#operations;
    const batch = operations.takeOpen();
    const [requests, rest] = operations.partition(batch, (_target, _sequence, { view }, at) =>
      isLeaderRequest(operationCommandId(view, at)),
    );
    requests.forEach((_kind, { bytes }, at, length, target, sequence) => {
      this.#replica.handleLeaderRequest(
        Buffer.from(bytes.subarray(at, at + length)),
        target,
        sequence,
      );
    });
    if (rest.count > 0) operations.putFirst([rest]);
  }

  /** Returns the reads of a batch that may run now, or null if there are none. */
  admitReads(batch: Batch): Batch | null {
    return this.isOpenFor(batch) ? batch : this.#filter(batch);
  }

  /** Whether a read that could otherwise run immediately must wait because its keys are locked. */
  blocksRead(command: DataCommand, args: Args): boolean {
    if (!this.#ownership.hasLocks) return false;
    const isLocked = (slot: number): boolean => this.#ownership.isLocked(slot);
    if (command.id === CommandId.scan) return this.#blocksScan(args, isLocked);
    return readsAllKeys(command.id) || !visitSlots(command, args, (slot) => !isLocked(slot));
  }

  /** An unlogged `SCAN` needs only its cursor's slot, because its page ends before a locked one. */
  #blocksScan(args: Args, isLocked: (slot: number) => boolean): boolean {
    if (this.#ownership.lockOf(ALL_SLOTS_TXN_LOCK) !== undefined) return true;
    const slot = scanSlotOf(args);
    return slot < SLOT_COUNT && isLocked(slot);
  }

  /**
   * Like {@link blocksRead}, for a read that runs incrementally. A read of all keys need not wait
   * for transactions that lock only some slots. Its sender has already had a reply from each shard,
   * and that reply followed all transactions that had ended by then.
   */
  blocksLongRead(command: DataCommand, args: Args): boolean {
    if (!readsAllKeys(command.id)) return this.blocksRead(command, args);
    return this.#isMigrating || this.#ownership.lockOf(ALL_SLOTS_TXN_LOCK) !== undefined;
  }

  /** Whether a whole batch is admitted without checking its operations individually. */
  isOpenFor({ epoch, slotSteps }: Batch): boolean {
    return this.isOpen && epoch === this.#ownership.epoch && slotSteps === 0;
  }

  /** Whether no slot is locked or about to be locked, and no operation is waiting. */
  get isOpen(): boolean {
    if (this.#ownership.hasLocks || this.#holdsTxns) return false;
    return this.#waiting.length === 0 && this.#proposed.length === 0;
  }

  /** Whether neither a routine batch nor an applied entry concerns the gate. */
  get isQuiet(): boolean {
    const isCurrent = this.#operations.epoch === this.#ownership.epoch;
    return this.isOpen && isCurrent && this.#longLocks.isEmpty;
  }

  /** Whether a slot is locked, or a lock or a commit of values has been proposed. */
  get isLocking(): boolean {
    const { appliedIndex } = this.#replica.state;
    if (this.#ownership.hasLocks || this.#commitIndex > appliedIndex) return true;
    return this.#proposed.some(({ index }) => index > appliedIndex);
  }

  get #admitsLocks(): boolean {
    return !this.#holdsLocks && !this.#holdsTxns;
  }

  /** Whether operations wait for a reservation without a lock whose end would retry them. */
  get isDeadlocked(): boolean {
    if (this.#reserved.size === 0 || !this.#admitsLocks || this.#ownership.hasLocks) return false;
    return this.#proposed.length === 0 && this.#operations.open.count === 0;
  }

  /** Reroutes a stale batch, or queues its operations that must wait. Returns the admitted ones. */
  #filter(batch: Batch): Batch | null {
    if (batch.epoch < this.#ownership.epoch) {
      this.#replica.reroute(batch);
      return null;
    }
    const operations = this.#operations;
    this.#lockedByBatch.clear();
    const [waiting, free] = operations.partition(batch, ({ sessionId }, _sequence, buffer, at) => {
      const { bytes, view } = buffer;
      const id = operationCommandId(view, at);
      if (isSlotStep(id)) return this.#mustStepWait(id, this.#lockedBy(bytes, view, at));
      // System data belongs to no slot. Restarted nodes read the placement plan before they elect
      // leaders, and a lock can be waiting for one of those leaders.
      if (id === CommandId.hget && operationDatabase(bytes, at) === SYSTEM_DATABASE) return false;
      const isOrdered = isOrderedIn(sessionId, id);
      if (isOrdered && this.#waitingSessions.has(sessionId)) return true;
      const mustWait = this.#mustWait(bytes, view, at, buffer === batch.local);
      if (mustWait && isOrdered) this.#waitingSessions.add(sessionId);
      return mustWait;
    });
    operations.recycle(batch);
    this.#ownership.wakeups.raise(Wakeup.slotGate);
    if (waiting.count > 0) this.#waiting.push(waiting);
    else operations.recycle(waiting);
    if (free.count > 0) return free;
    operations.recycle(free);
    return null;
  }

  /**
   * Whether the decoded step must wait. If it is admitted, later operations on the slots that it
   * locks wait.
   */
  #mustStepWait(id: number, slots: readonly number[]): boolean {
    if (isDuplicatePrepare(this.#replica.state.keyspace, id, this.#args)) return false;
    if (id === CommandId.lockTxn && this.#admitsExtension()) return false;
    // Do not queue a late lock request. It could wait for the lock of its own migration, whose
    // target shard is waiting for this reply.
    if (isLateLock(this.#ownership, id, this.#args)) return false;
    const mustWait = (this.#isAllReserved || !this.#admitsLocks) && slots.length > 0;
    if (!mustWait && !slots.some((slot) => this.#isLocked(slot))) {
      for (const slot of slots) this.#lockedByBatch.add(slot);
      return false;
    }
    if (rejectNoWait(id, this.#args)) return false;
    // A read of all keys or a batch gives up, and releases the shards that it has already locked.
    if (this.#longLocks.hasAnyOf(slots))
      return id !== CommandId.lockTxn || !rejectAtLongLock(this.#args);
    // Reserve the slots. Otherwise, other operations could keep locking them and starve this one.
    // Behind a lock that is admitted but not proposed, the reservation covers only the rest of the
    // batch: that lock may be checked again, and must not wait for its own successor. This request
    // is retried as soon as that lock is applied.
    const followsLock = this.#lockedByBatch.size > 0 && !injectedBugs.lockWaitsForLaterReservation;
    const reserved = followsLock ? this.#lockedByBatch : this.#reserved;
    for (const slot of slots) reserved.add(slot);
    return true;
  }

  /** Whether any other operation must wait for the slots that it uses. */
  #mustWait(bytes: Uint8Array, view: DataView, at: number, isUnlogged: boolean): boolean {
    const id = operationCommandId(view, at);
    if (isScripted(id) && this.#lockedByBatch.size > 0) return true;
    // This commit changes the coordinator's keys without a lock.
    if (this.#holdsTxns && id === CommandId.commitTxn) return true;
    // A migration can end before an admitted page runs, which would then pass over its slots.
    if (id === CommandId.scan && isUnlogged && !this.#isMigrating) {
      decodeOperation(bytes, view, at, this.#args);
      return this.#blocksScan(this.#args, (slot) => this.#isLocked(slot));
    }
    const isOrdered = isOrderedCommand(id);
    // Commands like `FLUSHDB` arrive here if this shard owned all slots when they were routed.
    const needsAll = isOrdered && !readsAllKeys(id) && encodedUsesUndeclaredKeys(bytes, view, at);
    if (
      this.#ownership.hasLocks &&
      (needsAll || readsAllKeys(id) || (isOrdered && this.#mayUseOtherKeys(id)))
    ) {
      // Locked slots may already be in another shard, or have changes that have not arrived here
      // yet.
      this.#isAllReserved ||= this.#longLocks.isEmpty;
      return true;
    }
    if (needsAll) return this.#lockedByBatch.size + this.#proposed.length > 0;
    return !visitSlotsOfEncoded(bytes, view, at, (slot) => !this.#isLocked(slot));
  }

  /**
   * Admits the decoded lock step if its transaction already has a lock here. Such a step never
   * waits, and ignores reservations, because their owners may be waiting for its transaction.
   */
  #admitsExtension(): boolean {
    const added = slotsAddedBy(this.#replica.state.keyspace, this.#args);
    if (added === null) return false;
    if (added.some((slot) => this.#isTaken(slot))) rejectNoWait(CommandId.lockTxn, this.#args);
    for (const slot of added) this.#lockedByBatch.add(slot);
    return true;
  }

  /**
   * Whether this is a script in a shard that owns all slots. It must then wait for any lock,
   * because no other shard would be searched for its undeclared keys.
   */
  #mayUseOtherKeys(id: number): boolean {
    return isScripted(id) && this.#ownership.count === SLOT_COUNT;
  }

  /** Called when a batch has been proposed. The slots that it locks count as locked from now on. */
  proposed(batch: Batch): void {
    if (batch.slotSteps + batch.crossShardSteps === 0) return;
    this.#ownership.wakeups.raise(Wakeup.slotGate);
    batch.forEach((kind, { bytes, view }, at) => {
      const id = operationCommandId(view, at);
      if (id === CommandId.commitTxn) this.#commitIndex = batch.index;
      if (kind !== LOGGED || !isSlotStep(id)) return;
      const slots = this.#lockedBy(bytes, view, at);
      if (slots.length > 0) this.#proposed.push({ index: batch.index, slots: new Set(slots) });
    });
  }

  /**
   * Called after entries are applied. If a lock has ended, requeues the waiting operations in
   * front.
   */
  onApplied(): void {
    const operations = this.#operations;
    const { state } = this.#replica;
    const { epoch, releases } = this.#ownership;
    operations.epoch = epoch;
    this.#longLocks.removeReleased(this.#ownership);
    const proposed = this.#proposed.length;
    if (proposed > 0) {
      this.#proposed = this.#proposed.filter(({ index }) => index > state.appliedIndex);
    }
    if (this.isQuiet) this.#ownership.wakeups.clear(Wakeup.slotGate);
    // Retry also when a proposed lock is applied. If it was rejected, no release will ever follow.
    const isDecided = this.#proposed.length < proposed;
    if (this.#waiting.length === 0 || (releases === this.#releases && !isDecided)) return;
    this.#releases = releases;
    operations.putFirst(this.#takeWaiting());
  }

  /** Called when an admitted operation is rejected. Others may be waiting for its lock. */
  onRejected(): void {
    if (this.#waiting.length > 0) this.#operations.putFirst(this.#takeWaiting());
  }

  /** Starts or stops making all lock requests wait. */
  holdLocks(isOn: boolean): void {
    this.#holdsLocks = isOn;
    if (!isOn) this.#operations.putFirst(this.#takeWaiting());
  }

  /** Like {@link holdLocks}, but the commits that need no lock wait too. */
  holdTxns(isOn: boolean): void {
    this.#holdsTxns = isOn;
    this.#ownership.wakeups.raise(Wakeup.slotGate);
    if (!isOn) this.#operations.putFirst(this.#takeWaiting());
  }

  /** Called when the role or term changes. Requeues all operations for the next leader to check. */
  onRoleChanged(): void {
    this.#proposed = [];
    this.#commitIndex = 0;
    this.#operations.putFirst(this.#takeWaiting());
  }

  /** Called on every tick. Returns true if it has failed or requeued operations. */
  tick(nowMs: number): boolean {
    this.#longLocks.tickMs = nowMs;
    return this.#failTimedOut(nowMs) || this.#findLongLocks();
  }

  /** Returns true if a lock has become long, in which case the waiting operations are retried. */
  #findLongLocks(): boolean {
    if (!this.#isAllReserved && this.#reserved.size === 0) return false;
    if (!this.#longLocks.find(this.#ownership)) return false;
    this.#operations.putFirst(this.#takeWaiting());
    return true;
  }

  /**
   * Fails the operations that have timed out, but only if the head of the queue has not moved for
   * that long. In a queue that moves, every operation gets its turn. Returns true if it wrote
   * replies.
   */
  #failTimedOut(nowMs: number): boolean {
    const oldest = this.#waiting[0];
    if (oldest === undefined) {
      this.#first = null;
      return false;
    }
    const [target, sequence] = oldest.replyTargets.first;
    if (this.#first?.target !== target || this.#first.sequence !== sequence) {
      this.#first = { target, sequence, sinceMs: nowMs };
    }
    const staleMs = nowMs - waitTimeoutMs("lock");
    if (this.#first.sinceMs > staleMs) return false;
    const operations = this.#operations;
    const failed = new Set<number>();
    const kept = this.#takeWaiting().map((batch) => {
      const [stale, rest] = operations.partition(
        batch,
        ({ sessionId }, _sequence, { view }, at) => {
          // Later operations of the same session fail too, so that they do not overtake it.
          if (batch.sinceMs > staleMs && !failed.has(sessionId)) return false;
          if (isOrderedIn(sessionId, operationCommandId(view, at))) failed.add(sessionId);
          return true;
        },
      );
      stale.failWaiting("lock");
      return rest;
    });
    operations.putFirst(kept.filter(({ count }) => count > 0));
    return true;
  }

  /**
   * Removes and returns all waiting operations, followed by their sessions' queued reads, which
   * could otherwise overtake them.
   */
  #takeWaiting(): readonly Batch[] {
    const waiting = [...this.#waiting, ...this.#operations.takeReadsOf(this.#waitingSessions)];
    this.#waiting = [];
    this.#waitingSessions.clear();
    this.#reserved.clear();
    this.#isAllReserved = false;
    return waiting;
  }

  #isLocked(slot: number): boolean {
    return this.#reserved.has(slot) || this.#isTaken(slot);
  }

  get #isMigrating(): boolean {
    for (const { move } of this.#ownership.locks) if (!isTxnLock(move)) return true;
    return false;
  }

  #isTaken(slot: number): boolean {
    if (this.#lockedByBatch.has(slot) || this.#ownership.isLocked(slot)) return true;
    return this.#proposed.some(({ slots }) => slots.has(slot));
  }

  #lockedBy(bytes: Uint8Array, view: DataView, at: number): readonly number[] {
    decodeOperation(bytes, view, at, this.#args);
    return slotsLockedBy(operationCommandId(view, at), this.#args);
  }
}

/**
 * Whether an operation is ordered within its session. The steps of cross-shard transactions and
 * slot migrations are not, because a node shares its sessions among all that it drives.
 */
function isOrderedCommand(id: number): boolean {
  return id !== CommandId.commitTxn && !isSlotStep(id);
}

/** Whether an operation must stay in order with the other operations of a session. */
function isOrderedIn(sessionId: number, id: number): boolean {
  return isOrderedCommand(id) && !isSessionOf(sessionId, SHARED_SESSIONS);
}
