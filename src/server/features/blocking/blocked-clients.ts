// Manages the clients in blocking commands. They are woken, in order of arrival, by the log entries
// that this node applies.
import { equalBytes, latin1 } from "../../../base/bytes.ts";
import type { CommandContext } from "../../../commands/command.ts";
import { appliedCommands } from "../../../commands/internal/applied-commands.ts";
import {
  readReadyIn,
  readyInArguments,
  readyInCommand,
} from "../../../commands/internal/ready-in.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import type { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { RespWriter } from "../../../resp/writer.ts";
import { permissionErrorOf } from "../../core/admission.ts";
import type { CommandEntry } from "../../core/command-entry.ts";
import {
  type ClientListFields,
  Dispatch,
  type FinalDispatch,
  type FeaturePart,
} from "../../core/feature.ts";
import type { LateReply } from "../../core/deferred-replies.ts";
import { WORKER_RETRY_MS } from "../../core/python-workers.ts";
import { logsReads, readContextOf, readModeOf } from "../../core/reads.ts";
import { DEFAULT_READ_CONSISTENCY } from "../../../replica/reads/read-consistency.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { isKvorumLibrary } from "../../core/session-state.ts";
import type { Session } from "../../core/session.ts";
import { Alarm, TIMER_MS_MAX } from "./alarm.ts";
import { Attempts, BlockedClient, readyAt, timeOut } from "./blocked-client.ts";
import { errorCodeIn } from "../../../resp/error-replies.ts";
import { unlessCorrupt } from "../../../storage/disk/value-log.ts";

const TYPE = appliedCommands.byName("type")!;
const NONE_EXISTS = Buffer.from(":0\r\n");
/** The first byte of a RESP error: `-`. */
const ERROR_TYPE = 0x2d;
/** The error for CLIENT UNBLOCK with ERROR, and for server shutdown. */
const UNBLOCKED = "UNBLOCKED client unblocked via CLIENT UNBLOCK";
const STOPPING = "UNBLOCKED the node is shutting down, and the command has not run";

/**
 * The blocked clients of one server.
 *
 * Only the node that a client is connected to tracks it, so leader changes do not affect it. When
 * that node applies a write to an awaited key, it makes an *attempt*: it submits the command like
 * any other. If another client has consumed the data first, the client keeps waiting.
 *
 * A command that time can unblock also has an alarm. It is set from the locally applied data and,
 * after a failed attempt, by a query through the Raft log. The query is needed because the shard
 * clock (the time in log entries) advances only with a new entry.
 */
export class BlockedClients implements FeaturePart {
  readonly #server: RespServer;
  /** The clients that wait for a key in each slot, in order of arrival. */
  readonly #bySlot = new Map<number, Set<BlockedClient>>();
  /** For each slot, the client whose attempt for that slot is in flight. */
  readonly #busy = new Map<number, BlockedClient>();
  /** The slots in which an attempt may be due regardless of the local data. */
  readonly #due = new Set<number>();
  readonly #bySession = new Map<Session, BlockedClient>();
  readonly #attempts: readonly [Attempts, Attempts];
  readonly #writer = new RespWriter(64);
  /** The number of signal rounds so far. Each call of `onApplied` is one round. */
  #round = 0;

  constructor(server: RespServer) {
    const { identities } = server.environment;
    this.#server = server;
    const settle = (waiter: BlockedClient, reply: Uint8Array): void => {
      if (!waiter.mayRetry) this.#settle(waiter, reply);
      else server.scheduler.after(WORKER_RETRY_MS, () => this.#retry(waiter, reply));
    };
    this.#attempts = [
      new Attempts(2, identities.allocate("waitingClientsResp2"), settle, server),
      new Attempts(3, identities.allocate("waitingClientsResp3"), settle, server),
    ];
  }

  /** The number of blocked clients, excluding those whose first attempt is still in flight. */
  get blockedCount(): number {
    return [...this.#bySession.values()].filter(({ hasChecked }) => hasChecked).length;
  }

  /** The number of blocked clients that have a timeout. */
  get timedCount(): number {
    return [...this.#bySession.values()].filter(({ timer }) => timer !== null).length;
  }

  /**
   * Returns the number of distinct awaited keys.
   *
   * @param endingOnly Whether to count only keys whose clients are also unblocked if the key is
   *   deleted or changes its type.
   */
  countKeys(endingOnly: boolean): number {
    const keys = new Set<string>();
    for (const { spec, args, database } of this.#bySession.values()) {
      if (endingOnly && spec.endsOnWrongType !== true) continue;
      const { first, last } = spec.keys(args);
      for (let index = first; index <= last; index++) keys.add(`${database} ${args.text(index)}`);
    }
    return keys.size;
  }

  describe({ holds }: Session): ClientListFields {
    return { flags: holds.blocked ? "b" : "" };
  }

  /**
   * Starts a blocking command. The session's input is paused until the command is answered.
   *
   * @returns `Dispatch.retry` while earlier commands of the session are unanswered.
   */
  begin(session: Session, entry: CommandEntry, args: Args): FinalDispatch {
    const { holds, order } = session;
    if (order.open > 0) {
      holds.awaitReplies();
      return Dispatch.retry;
    }
    entry.calls++;
    order.issued++;
    // The read mode does not apply to a command that consumes data.
    const mode = entry.isWrite ? DEFAULT_READ_CONSISTENCY : readModeOf(session);
    const currentContext = (): CommandContext | null =>
      readContextOf(session, entry.data!, args, mode);
    const spec = entry.data!.waits!;
    const resolvedArgs = spec.resolve?.(currentContext, args) ?? args;
    const alarm = new Alarm(this.#server.scheduler, () => this.#onAlarm(waiter));
    const waiter: BlockedClient = new BlockedClient(session, entry, resolvedArgs, alarm);
    this.#bySession.set(session, waiter);
    holds.blocked = true;
    session.meter?.stopTiming();
    // If the current state is not known locally, only an attempt can find it out.
    const context = waiter.nextInquiry() === null ? currentContext() : null;
    const hasData = context !== null && spec.isReady(context, waiter.args);
    // Most attempts then succeed, and need neither signals nor a timer.
    if (!hasData || waiter.isWorker) this.#startWaiting(waiter);
    if (context === null || hasData || this.#mayHaveEffect(waiter, context))
      this.#attempt(waiter, true);
    else waiter.hasChecked = true;
    return Dispatch.done;
  }

  /** Whether a newly blocked command needs an attempt although it has no data. */
  #mayHaveEffect({ spec, args, isTimed }: BlockedClient, context: CommandContext): boolean {
    // Do not rely on the read time, which does not advance while nothing is written.
    if (spec.writesBeforeBlocking?.(context, args, this.#server.clock.wallMs()) === true)
      return true;
    return isTimed && spec.readyAt!(context, args) !== Infinity;
  }

  /** Retries the clients that are affected by the entries that were just applied. */
  onApplied(): void {
    this.#round++;
    const { signals } = this.#server.backend;
    for (let slot = signals.take(); slot !== -1; slot = signals.take()) this.#wake(slot);
    if (this.#due.size === 0) return;
    for (const slot of [...this.#due]) {
      this.#due.delete(slot);
      this.#wakeDue(slot);
    }
  }

  /** Implements CLIENT UNBLOCK. Returns false if the session is not blocked. */
  unblock(session: Session, withError: boolean, error: string = UNBLOCKED): boolean {
    const waiter = this.#bySession.get(session);
    if (waiter === undefined) return false;
    const { entry } = waiter;
    const fallbackReply = withError
      ? (reply: ReplyWriter): void => fail(entry, error, reply)
      : timeOut;
    // Defer this, because another client's reply is being written.
    this.#server.scheduler.soon(() => this.#stopWaiting(waiter, fallbackReply));
    return true;
  }

  /** Unblocks a client with an error if it may no longer run its command. */
  onPermissionsChanged(session: Session): void {
    const waiter = this.#bySession.get(session);
    if (waiter === undefined) return;
    const { entry, args } = waiter;
    const rejection = permissionErrorOf(session, entry, args);
    if (rejection === null) return;
    this.#server.scheduler.soon(() => {
      this.#stopWaiting(waiter, (reply) => fail(entry, rejection, reply));
    });
  }

  /**
   * Ends the wait of all blocked clients, because this node will receive no more data.
   *
   * @param error If omitted, the node is stopping. Redis clients are then disconnected, as in
   *   Redis, because they reconnect after that, whereas an error would stop a worker such as
   *   Celery's.
   */
  unblockAll(error?: string): void {
    for (const session of [...this.#bySession.keys()]) {
      const { state, openOperations } = session;
      const needsReply = state.isInProcess || isKvorumLibrary(state) || openOperations > 1;
      if (error !== undefined || needsReply) this.unblock(session, true, error ?? STOPPING);
      else this.onInputEnded(session);
    }
  }

  /**
   * Treats a blocked client that closes its sending side as disconnected, unless the attempt in
   * flight finds data.
   */
  onInputEnded(session: Session): void {
    const waiter = this.#bySession.get(session);
    if (waiter === undefined) return;
    waiter.inputEnded = true;
    if (waiter.attempt === -1) session.destroy();
  }

  onClosed(session: Session): void {
    const waiter = this.#bySession.get(session);
    if (waiter !== undefined) this.#end(waiter);
  }

  /** Wakes the first client of a slot that can find data, unless an attempt for it is in flight. */
  #wake(slot: number): void {
    const waiters = this.#bySlot.get(slot);
    if (waiters === undefined) return;
    if (!this.#server.backend.hasReplica(slot)) {
      for (const waiter of waiters)
        waiter.dueSinceRound = Math.min(waiter.dueSinceRound, this.#round);
      this.#due.add(slot);
      return;
    }
    const busy = this.#busy.get(slot);
    if (busy !== undefined) {
      this.#noteMissedChange(busy);
      return;
    }
    for (const waiter of waiters) {
      if (waiter.attempt !== -1) {
        this.#noteMissedChange(waiter);
      } else if (waiter.hasLocalData) {
        this.#attemptFor(slot, waiter);
        return;
      } else if (waiter.isTimed) {
        this.#adjustAlarm(slot, waiter);
      }
    }
  }

  /** Adjusts a client's alarm according to the locally applied data. */
  #adjustAlarm(slot: number, waiter: BlockedClient): void {
    const { alarm, database, spec, args, slots } = waiter;
    const { hasFired } = alarm;
    // The alarm may have fired for a key in another shard, which only an attempt can check.
    if (!hasFired || slots.size === 1) {
      const context = this.#server.backend.localContext(database, slot);
      alarm.adjust(readyAt(spec, context, args), context.nowMs, spec.postponesTimer === true);
    }
    if (alarm.hasFired) this.#due.add(slot);
    // Another client has consumed the data that the alarm fired for.
    else if (hasFired) waiter.dueSinceRound = Infinity;
  }

  #onAlarm(waiter: BlockedClient): void {
    waiter.dueSinceRound = Math.min(waiter.dueSinceRound, this.#round);
    for (const slot of waiter.slots) this.#wakeDue(slot);
  }

  /**
   * Starts an attempt for the client that has been due the longest. Without a local replica, it is
   * unknown which keys have data, so all clients try, one at a time.
   */
  #wakeDue(slot: number): void {
    if (this.#busy.has(slot)) return;
    const waiters = this.#bySlot.get(slot) ?? [];
    let next: BlockedClient | undefined;
    for (const waiter of waiters) {
      if (waiter.attempt === -1 && waiter.dueSinceRound < (next?.dueSinceRound ?? Infinity))
        next = waiter;
    }
    if (next === undefined) return;
    // Skip clients that wait for the same keys. If this attempt finds data, they become due again.
    for (const waiter of waiters)
      if (!waiter.isQueryingType && waiter.waitsForSameAs(next)) waiter.dueSinceRound = Infinity;
    this.#attemptFor(slot, next);
  }

  #attemptFor(slot: number, waiter: BlockedClient): void {
    this.#busy.set(slot, waiter);
    waiter.isWoken = true;
    waiter.startRound = this.#round;
    this.#attempt(waiter);
  }

  /** Records a change that the attempt in flight may have missed. */
  #noteMissedChange(waiter: BlockedClient): void {
    if (waiter.startRound !== this.#round) waiter.needsRetry = true;
  }

  /** @param isFirst The attempt is made during the input batch of its command. */
  #attempt(waiter: BlockedClient, isFirst = false): void {
    const attempts = this.#attemptsOf(waiter);
    const { command, database, args, session } = waiter;
    waiter.alarm.clear();
    waiter.needsRetry = false;
    waiter.dueSinceRound = Infinity;
    waiter.failure = null;
    const attempt = attempts.begin(waiter);
    // An idle worker only reads, so that no pop has an unknown outcome if the quorum is lost.
    waiter.isProbing = isFirst && waiter.isWorker && !waiter.hasLocalData;
    const inquiry = waiter.nextInquiry();
    waiter.isResolvingArgs = inquiry !== null;
    // Queries go to the leader, because this node may have no replica.
    const query = waiter.isQueryingType
      ? { command: TYPE, args: argsOf(["TYPE", args.bytesAt(1)]) }
      : inquiry;
    const isWrite = query === null && waiter.entry.isWrite;
    if (isWrite) session.state.writtenSlots.note(command, args);
    else if (query === null && this.#attemptLocally(waiter, isFirst)) return;
    const sent = query ?? waiter;
    const isLogged = isWrite || logsReads(session);
    this.#server.backend.submit(sent.command, isLogged, database, sent.args, attempts, attempt);
  }

  /** Runs the attempt of a read on the local data. Returns false if it must be submitted. */
  #attemptLocally({ session, command, args, attempt }: BlockedClient, isFirst: boolean): boolean {
    const isStale = readModeOf(session).consistency === "stale";
    const context = isStale || isFirst ? readContextOf(session, command, args) : null;
    if (context === null) return false;
    const writer = this.#writer;
    writer.reset(session.protocol);
    const isCorrupt = unlessCorrupt(() => command.apply(context, args, writer)) === null;
    const reply = writer.take();
    if (isCorrupt) return false;
    // Like any other attempt, this one must settle after the current work has finished.
    this.#server.scheduler.soon(() => {
      this.#attemptsOf({ session }).rawReply(attempt, reply);
      this.onApplied();
    });
    return true;
  }

  #attemptsOf({ session }: Pick<BlockedClient, "session">): Attempts {
    return this.#attempts[session.protocol === 3 ? 1 : 0];
  }

  /** Repeats a worker's failed attempt, unless its wait has ended in the meantime. */
  #retry(waiter: BlockedClient, reply: Uint8Array): void {
    if (waiter.mayRetry) this.#attempt(waiter, waiter.isProbing);
    else {
      this.#settle(waiter, reply);
      this.onApplied();
    }
  }

  /** Handles the reply to an attempt or query. */
  #settle(waiter: BlockedClient, reply: Uint8Array): void {
    waiter.attempt = -1;
    waiter.session.holds.isAttempting = false;
    if (waiter.isProbing && NONE_EXISTS.equals(reply)) {
      waiter.isProbing = waiter.isResolvingArgs = false;
      this.#settle(waiter, this.#emptyReplyOf(waiter).take());
      return;
    }
    if (waiter.isResolvingArgs && !waiter.isFinished) {
      this.#onArgsResolved(waiter, reply);
      return;
    }
    waiter.hasChecked = true;
    const { isQueryingTime } = waiter;
    const isOfType = waiter.isQueryingType || isWrongType(reply);
    for (const slot of waiter.slots) if (this.#busy.get(slot) === waiter) this.#busy.delete(slot);
    if (!waiter.isFinished) {
      const foundNothing = isQueryingTime
        ? this.#setAlarm(waiter, reply)
        : this.#foundNothing(waiter, reply);
      if (!foundNothing) this.#forward(waiter, reply);
      else if (waiter.fallbackReply !== null) this.#finish(waiter, waiter.fallbackReply);
      else if (waiter.inputEnded) waiter.session.destroy();
      else if (waiter.slots.size === 0) {
        this.#startWaiting(waiter);
        waiter.needsRetry = true;
      }
    }
    const { slots, isFinished } = waiter;
    if (!isFinished && !isQueryingTime && !isOfType && this.#needsTime(waiter))
      return this.#queryWakeTime(waiter);
    // There may be more data for this client or the next. Signal the slots instead of waking
    // clients now, because the current work must finish first.
    const { signals } = this.#server.backend;
    if (waiter.needsRetry || isFinished) for (const slot of slots) signals.signal(slot);
    else if (!isOfType) this.#recheckLocally(waiter);
    // Make only this client due. A signal would make all others due, and two clients could wake
    // each other forever.
    if (waiter.isQueryingType) waiter.dueSinceRound = 0;
    // Recheck the slots for due clients. This is also needed if the node has gained a replica since
    // those clients were marked as due.
    if (!isFinished) for (const slot of slots) this.#due.add(slot);
  }

  /**
   * Whether the wake-up time must be queried. It need not be if the local replicas have no such
   * time, because any write that changes this will be signaled when it is applied.
   */
  #needsTime({ isTimed, slots, spec, database, args }: BlockedClient): boolean {
    if (!isTimed) return false;
    const { backend } = this.#server;
    for (const slot of slots) {
      if (!backend.hasReplica(slot)) return true;
      if (readyAt(spec, backend.localContext(database, slot), args) !== Infinity) return true;
    }
    return false;
  }

  /**
   * Queries the wake-up time through the log. Other clients do not wait for the reply. Changes
   * during the query are recorded as they are during an attempt.
   */
  #queryWakeTime(waiter: BlockedClient): void {
    const attempts = this.#attemptsOf(waiter);
    const { backend } = this.#server;
    for (const slot of waiter.slots) {
      this.#due.add(slot);
      if (waiter.needsRetry && backend.hasReplica(slot)) backend.signals.signal(slot);
    }
    waiter.isQueryingTime = true;
    waiter.startRound = -1;
    const args = readyInArguments(waiter.command, waiter.args);
    backend.submit(readyInCommand, true, waiter.database, args, attempts, attempts.begin(waiter));
  }

  /** Sets the alarm from the reply to `#queryWakeTime`. Returns false if the reply is an error. */
  #setAlarm(waiter: BlockedClient, reply: Uint8Array): boolean {
    waiter.isQueryingTime = false;
    if (reply[0] === ERROR_TYPE) return false;
    const { atMs, nowMs } = readReadyIn(reply);
    waiter.alarm.set(atMs, nowMs);
    return true;
  }

  /**
   * Checks the local data after an attempt found nothing. If the attempt ran on another node, newer
   * data may already have been applied here.
   */
  #recheckLocally(waiter: BlockedClient): void {
    if (!waiter.hasLocalData) return;
    for (const slot of waiter.slots) this.#server.backend.signals.signal(slot);
  }

  /**
   * Handles the reply that resolves an argument, and makes the next attempt unless the wait has
   * been interrupted. Even after its timeout, a command must look for data once.
   */
  #onArgsResolved(waiter: BlockedClient, reply: Uint8Array): void {
    const { failure, fallbackReply, isProbing, spec } = waiter;
    let args: Args | null = null;
    if (failure === null)
      args = isProbing ? waiter.args : spec.remoteResolver!.applyReply(waiter.args, reply);
    if (fallbackReply !== null && fallbackReply !== timeOut) this.#finish(waiter, fallbackReply);
    else if (waiter.inputEnded) waiter.session.destroy();
    else if (args === null) this.#forward(waiter, reply);
    else {
      waiter.args = args;
      this.#attempt(waiter);
    }
  }

  #foundNothing(waiter: BlockedClient, reply: Uint8Array): boolean {
    const { spec, suspectsOtherKey } = waiter;
    waiter.suspectsOtherKey = false;
    if (waiter.isQueryingType) {
      waiter.isQueryingType = false;
      // The key may have been replaced since the attempt. If not, the next attempt gets the same
      // error.
      waiter.suspectsOtherKey = Buffer.from(`+${spec.sourceType}\r\n`).equals(reply);
      waiter.needsRetry ||= waiter.suspectsOtherKey;
      return waiter.failure === null;
    }
    // A key created with another type during the wait is ignored. One that existed before is an
    // error.
    if (isWrongType(reply) && waiter.isWoken && spec.endsOnWrongType !== true) {
      waiter.isQueryingType = spec.sourceType !== undefined && !suspectsOtherKey;
      return !suspectsOtherKey;
    }
    const empty = this.#emptyReplyOf(waiter);
    return empty.length === reply.length && equalBytes(empty.bytes, 0, reply, 0, reply.length);
  }

  #emptyReplyOf({ session, spec }: BlockedClient): RespWriter {
    this.#writer.reset(session.protocol);
    spec.replyEmpty(this.#writer);
    return this.#writer;
  }

  /** Ends the wait with the reply or the failure of the last attempt. */
  #forward(waiter: BlockedClient, reply: Uint8Array): void {
    const { entry, failure } = waiter;
    if (failure !== null) entry.failedCalls++;
    this.#finish(waiter, failure ?? ((to) => forwardReply(entry, reply, to)));
  }

  /**
   * Ends the wait with the reply `fallbackReply`. If an attempt in flight finds data, that result
   * wins.
   */
  #stopWaiting(waiter: BlockedClient, fallbackReply: (reply: ReplyWriter) => void): void {
    if (waiter.isFinished) return;
    // A timeout does not replace an error that is waiting for the attempt in flight.
    if (waiter.fallbackReply === null || fallbackReply !== timeOut)
      waiter.fallbackReply = fallbackReply;
    if (waiter.attempt === -1) this.#finish(waiter, fallbackReply);
  }

  #finish(waiter: BlockedClient, write: LateReply): void {
    this.#end(waiter);
    waiter.respond(write);
  }

  #end(waiter: BlockedClient): void {
    waiter.end();
    this.#bySession.delete(waiter.session);
    const { signals } = this.#server.backend;
    for (const slot of waiter.slots) {
      const waiters = this.#bySlot.get(slot)!;
      waiters.delete(waiter);
      if (waiters.size === 0) this.#bySlot.delete(slot);
      signals.unwatch(slot);
    }
    this.#server.parts.setEnabled(this, this.#bySlot.size > 0);
  }

  #startWaiting(waiter: BlockedClient): void {
    const { backend, parts } = this.#server;
    waiter.prepareToWait();
    for (const slot of waiter.slots) {
      this.#bySlot.getOrInsertComputed(slot, () => new Set()).add(waiter);
      backend.signals.watch(slot);
    }
    parts.setEnabled(this, true);
    if (waiter.endMs !== Infinity) this.#startTimer(waiter);
  }

  #startTimer(waiter: BlockedClient): void {
    const ms = Math.max(0, Math.round(waiter.endMs - this.#server.clock.monotonicMs()));
    waiter.timer = this.#server.scheduler.after(Math.min(ms, TIMER_MS_MAX), () => {
      waiter.timer = null;
      if (ms > TIMER_MS_MAX) this.#startTimer(waiter);
      else this.#stopWaiting(waiter, timeOut);
    });
  }
}

/** Forwards a reply to the client, and counts an error as a failed call of the command. */
function forwardReply(entry: CommandEntry, reply: Uint8Array, to: ReplyWriter): void {
  if (reply[0] !== ERROR_TYPE) to.raw(reply);
  else fail(entry, latin1(reply.subarray(1, reply.length - 2)), to);
}

function fail(entry: CommandEntry, error: string, to: ReplyWriter): void {
  entry.failedCalls++;
  to.error(error);
}

function isWrongType(reply: Uint8Array): boolean {
  return errorCodeIn(reply) === "WRONGTYPE";
}
