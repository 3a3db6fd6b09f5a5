// One client connection. A session runs each command locally or submits it to the backend (the
// replicated database), and sends the replies in command order. See docs/internals/sessions.md.
import { invariant } from "../../base/invariant.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { Connection, ConnectionHandler } from "../../platform/network.ts";
import type { ReplyTarget } from "../../replica/reply-target.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { limits } from "../../base/limits/limits.ts";
import { keyScopeOf } from "./cluster-masters.ts";
import { admit } from "./admission.ts";
import { SessionMeter } from "./client-traffic.ts";
import type { CommandEntry } from "./command-entry.ts";
import { Dispatch, type DispatchResult, type FinalDispatch } from "./feature.ts";
import type { RespServer } from "./resp-server.ts";
import {
  awaitValues,
  isLong,
  logsReads,
  readContextOf,
  readModeOf,
  readNow,
  submitLong,
  submitStale,
} from "./reads.ts";
import { InputHolds } from "./input-holds.ts";
import { SessionInput } from "./input.ts";
import { BACKPRESSURE_CHECK_INTERVAL, ReplyOrder } from "./reply-order.ts";
import { SessionOutput } from "./output.ts";
import {
  type ReadConsistency,
  DEFAULT_READ_CONSISTENCY,
} from "../../replica/reads/read-consistency.ts";
import { restoreScriptError } from "./script-errors.ts";
import { type ReplyEncoder, SessionState } from "./session-state.ts";
import { type Failure, notExecuted } from "../../replica/outcome.ts";
import { auditCommand } from "./audit.ts";
import { clientArgsOf, timedEntryOf } from "./slow-commands.ts";
import { WorkerConnection } from "./python-workers.ts";

/** An operation larger than this always triggers a backpressure check. */
const LARGE_OPERATION_BYTES = 16 * 1024;
const MINUS = 0x2d;

/** A client session. It is also the reply target of the operations that it submits. */
export class Session implements ConnectionHandler, ReplyTarget {
  readonly server: RespServer;
  readonly connection: Connection;
  readonly id: number;
  /**
   * The identity by which retried writes are deduplicated. It is unique across nodes and restarts.
   */
  readonly sessionId: number;
  readonly state: SessionState;
  readonly holds: InputHolds;
  readonly output: SessionOutput;
  readonly #input: SessionInput;
  protocol = 2;
  /** The most recent command, for CLIENT LIST. */
  lastEntry: CommandEntry | null = null;
  /** Whether the session ignores further input, and closes once all replies have been sent. */
  isEnding = false;
  closed = false;
  readonly order: ReplyOrder = new ReplyOrder();
  /** Null if the session does not count as client traffic, as for the dashboard's requests. */
  meter: SessionMeter | null = null;
  failures = 0;
  /** Null once the connection is known not to belong to Celery or RQ. */
  worker: WorkerConnection | null = new WorkerConnection(this);
  /** The writer's error count when `openReplies` was last called. */
  #errorsBefore = 0;
  /** The encoder of the open reply. */
  #encoder: ReplyEncoder | null = null;
  /** Whether and when the client closed its sending side. */
  #inputEnded = false;
  #inputEndedMs = 0;

  constructor(server: RespServer, connection: Connection, id: number, sessionId: number) {
    this.server = server;
    this.connection = connection;
    this.id = id;
    this.sessionId = sessionId;
    this.state = new SessionState(server.backend.isSharded);
    this.holds = new InputHolds(this);
    this.output = new SessionOutput(this);
    this.#input = new SessionInput(this);
  }

  get acknowledged(): number {
    return this.order.answered;
  }

  get openOperations(): number {
    return this.order.open;
  }

  get noLoop(): boolean {
    return this.state.noLoop;
  }

  get shardScope(): readonly number[] | null {
    return keyScopeOf(this)?.shards.map(({ number }) => number) ?? null;
  }

  get hidesKeys(): boolean {
    return this.order.hasFilters;
  }

  /** The client's encoder, unless a filter needs the reply as RESP. */
  get usableEncoder(): ReplyEncoder | null {
    return this.order.hasFilters ? null : this.state.encoder;
  }

  /** The number of bytes of buffered input. */
  get queryBufferBytes(): number {
    return this.#input.length;
  }

  /** Counts the session's further commands as client traffic. */
  startMetering(): void {
    this.meter = new SessionMeter(this, this.server.cron.traffic);
  }

  onData(bytes: Uint8Array, view: DataView, length: number): void {
    if (this.closed || this.isEnding) return;
    this.state.lastInteractionMs = this.server.clock.monotonicMs();
    this.state.inputBytes += length;
    const { stats, parts } = this.server;
    stats.reads++;
    stats.inputBytes += length;
    if (parts.active.length > 0) parts.noteBuffersGrew(length);
    const isTimed = this.meter?.beforeRead() === true;
    this.#input.receive(bytes, view, length);
    if (isTimed) this.meter?.afterTimedRead();
  }

  onDrain(): void {
    for (const part of this.server.parts.all) part.onDrained?.(this);
    if (!this.holds.awaitsDrain) return;
    this.holds.awaitsDrain = false;
    this.resume();
  }

  /**
   * Called when the client closes its sending side. The commands that it has sent are answered
   * first. As in Redis, a client that does this while it is paused or blocked is dropped.
   */
  onEnd(): void {
    this.#inputEnded = true;
    this.#inputEndedMs = this.server.clock.monotonicMs();
    if (this.holds.held || !this.holds.paused) this.#endInput();
    else for (const part of this.server.parts.all) part.onInputEnded?.(this);
  }

  isAbandoned(_sequence: number, waitedMs: number): boolean {
    return this.closed || (this.#inputEnded && waitedMs > limits.halfClosedWaitMsMax);
  }

  awaitsOutcome(): boolean {
    return this.worker?.isWaiting === true;
  }

  isGone(): boolean {
    if (!this.#inputEnded || this.closed) return this.closed;
    return this.server.clock.monotonicMs() - this.#inputEndedMs > limits.halfClosedReadMsMax;
  }

  onClose(): void {
    if (this.closed) return;
    this.closed = true;
    this.meter?.onClose();
    this.meter = null;
    this.#input.discard();
    this.server.onSessionClosed(this);
  }

  /**
   * Closes the connection immediately. Submitted operations still run, but their replies are lost.
   */
  destroy(): void {
    this.connection.destroy();
    this.onClose();
  }

  /** Closes the connection immediately, and writes the reason to the server log. */
  closeFor(reason: string): void {
    this.server.report("warn", "client connection closed", {
      client: this.connection.remote,
      reason,
    });
    this.destroy();
  }

  /** Marks the session as authenticated as `user`. */
  logIn(user: SessionState["user"]): void {
    this.state.setUser(user, true);
    this.#input.updateParserLimits();
  }

  /**
   * Restores the initial state of the connection, for RESET. Call it only from a barrier command,
   * which runs when all earlier commands have been answered.
   */
  reset(): void {
    const { state } = this;
    for (const part of this.server.parts.having("onReset")) part.onReset!(this);
    state.transaction = null;
    state.watched = null;
    state.database = 0;
    state.name = "";
    state.noEvict = false;
    state.isAtomic = false;
    state.hasRequestedTopology = false;
    state.hasRequestedClusterInfo = false;
    state.hasRequestedReport = false;
    state.isReadOnlyMode = false;
    const hasReadOptions = state.noTouch || state.readConsistency !== DEFAULT_READ_CONSISTENCY;
    state.noTouch = false;
    if (hasReadOptions) this.setReadConsistency(DEFAULT_READ_CONSISTENCY);
    this.setProtocol(2);
    this.output.setReplies("on");
    this.#input.updateParserLimits();
  }

  /** Sets the read consistency, starting with the session's next command. */
  setReadConsistency(readConsistency: ReadConsistency): void {
    this.state.readConsistency = readConsistency;
    this.server.batch.loadReadOptions(this);
  }

  /**
   * Sets the RESP version, starting with the current reply. Call it only from a barrier command.
   */
  setProtocol(protocol: number): void {
    this.protocol = protocol;
    this.server.writer.protocol = protocol;
    this.state.updateRestrictions(protocol);
  }

  // ---- input

  #endInput(): void {
    this.#input.discard();
    this.isEnding = true;
    this.output.endWhenDone();
  }

  /** Runs or submits one command. */
  execute(args: Args): FinalDispatch {
    if (args.count >= limits.longWorkElements) this.server.backend.announceLongWork();
    const entry = admit(this, args);
    if (typeof entry === "number") return entry;
    if (this.server.batch.hasColdValues && entry.need !== null) {
      const result = awaitValues(this, entry.need, args);
      if (result !== Dispatch.proceed) return result;
    }
    if (this.state.transaction !== null && this.server.parts.enqueue!(this, entry, args))
      return Dispatch.done;
    if (entry.isSpecial) {
      const result = runSpecial(this, entry, args);
      if (result !== Dispatch.proceed) return result;
    }
    if (entry.data === null) return this.#executeSession(entry, args);
    this.#executeData(entry, args);
    return Dispatch.done;
  }

  #executeData(entry: CommandEntry, args: Args): void {
    const server = this.server;
    const order = this.order;
    const readsNow = !entry.isLogged && order.canReplyDirectly;
    const context = readsNow ? readContextOf(this, entry.data!, args) : null;
    if (context !== null) {
      order.answerImmediately();
      readNow(this, entry, context, args);
      return;
    }
    if (!entry.isLogged && readModeOf(this).consistency === "stale")
      return submitStale(this, entry, args);
    const rejection = entry.isWrite
      ? server.batch.writeAdmission.errorForCommand(entry, args)
      : null;
    if (rejection !== null) {
      entry.rejectedCalls++;
      this.replyError(rejection);
      return;
    }
    entry.calls++;
    this.submit(entry, entry.data!, args);
  }

  /** Submits a data command to the backend. Its reply is sent later, in order. */
  submit(entry: CommandEntry, command: DataCommand, args: Args): void {
    const order = this.order;
    const sequence = order.issued++;
    const { server } = this;
    const special = entry.isFlush ? server.services.search?.submitterOf(this, entry) : null;
    const backend = special ?? this.worker ?? server.backend;
    const isLogged = entry.isLogged || logsReads(this);
    const { writtenSlots, database } = this.state;
    if (isLogged && !entry.isWrite) this.state.loggedReadSequence = sequence;
    if (isLogged && writtenSlots.isTracking) writtenSlots.note(command, args);
    backend.submit(command, isLogged, database, args, this, sequence);
    this.applyBackpressure(entry.isLogged ? 0 : args.count, 1, args);
  }

  /**
   * Pauses the input if too much is unanswered. Call it after submitting an operation.
   *
   * @param readArguments The number of arguments of a read, or 0 for a write.
   * @param commands The number of commands in the operation, including MULTI and EXEC.
   */
  applyBackpressure(readArguments: number, commands: number, args: Args): void {
    const { holds, server } = this;
    const { open } = this.order;
    // If the operation was answered immediately, no later reply would resume the input.
    if (open === 0) return;
    holds.noteOpen(readArguments, open === 1);
    if (open >= server.backend.openMax || this.#isOverloaded(commands, args)) holds.pause();
  }

  /**
   * Whether the unanswered operations of all sessions exceed the byte limit. To save time, this is
   * checked only for large operations and for a sample of the others.
   */
  #isOverloaded(commands: number, args: Args): boolean {
    const sequence = this.order.issued - 1;
    if (sequence % BACKPRESSURE_CHECK_INTERVAL >= commands && args.span <= LARGE_OPERATION_BYTES)
      return false;
    const { backend, options } = this.server;
    return backend.pendingBytes > Math.min(options.pendingBytesMax, backend.pendingBytesMax);
  }

  #executeSession(entry: CommandEntry, args: Args): FinalDispatch {
    const { server } = this;
    const isBarrier = entry.barrier === "localReads" ? !server.batch.mayRedirect : entry.barrier;
    if (isBarrier && this.order.open > 0) {
      this.holds.awaitReplies();
      return Dispatch.retry;
    }
    entry.calls++;
    const sequence = this.order.issued++;
    this.openReply(sequence);
    const { clock, writer } = server;
    const { isFast, sampling } = entry;
    const errorsBefore = writer.errors;
    const isTimed = !isFast || sampling.isDue;
    const startMs = isTimed ? clock.monotonicMs() : 0;
    const command = server.sessionCommands[entry.index];
    invariant(command !== undefined, "a command that is not a data command is a session command");
    command.run(this, args, writer);
    const hasFailed = writer.errors !== errorsBefore;
    if (hasFailed) entry.failedCalls++;
    if (!isTimed) sampling.countUntimed(1);
    else if (isFast)
      entry.recordTime((clock.monotonicMs() - startMs) * 1000, sampling.countTimed(1));
    else {
      if (entry.isAudited) auditCommand(this, entry, hasFailed ? "refused" : undefined);
      const usec = (clock.monotonicMs() - startMs) * 1000;
      server.batch.timedUntilMs = 0;
      server.batch.work += Math.ceil(usec);
      if (!this.holds.deferred || command.recordsOwnTime !== true)
        this.recordTime(entry, usec, args);
    }
    if (!this.closed && !this.holds.deferred) this.closeReply(sequence);
    return Dispatch.done;
  }

  /** Records the run time of a command that may be slow, and calls the `onSlow` hooks if it was. */
  recordTime(entry: CommandEntry, usec: number, args: Args): void {
    entry.recordTime(usec);
    if (usec < this.server.parts.slowUsec) return;
    const client = { address: this.connection.remote, name: this.state.name };
    for (const part of this.server.parts.all) part.onSlow?.(client, entry, usec, args);
  }

  /** Like {@link replyError}, but also marks an open transaction as failed, so that EXEC aborts. */
  reject(error: string): void {
    if (this.state.transaction !== null) this.state.transaction.failed = true;
    this.replyError(error);
  }

  /** Answers the current command with an error, after all earlier replies. */
  replyError(error: string): void {
    this.#writeFailure(this.order.issued++, notExecuted(error));
  }

  /**
   * Answers the current command with a simple string such as `+QUEUED`, after all earlier replies.
   */
  replySimple(text: string): void {
    const sequence = this.order.issued++;
    this.openReply(sequence).simple(text);
    this.closeReply(sequence);
  }

  // ---- flow control

  /** Ends an `InputHolds.hold`. The input resumes at the server's next flush. */
  release(): void {
    this.holds.held = false;
    this.server.replies.resumeSoon(this);
  }

  /** Continues an input batch that has yielded. */
  resumeAfterYield(): void {
    this.holds.hasYielded = false;
    this.#resume(this.server.backend.openMax - 1);
  }

  /** Resumes the input, unless there is still a reason to pause it. */
  resume(): void {
    this.#resume(this.server.backend.openMax / 2);
  }

  #resume(openMax: number): void {
    if (!this.holds.paused || this.closed || !this.holds.mayResume(this.order.open, openMax))
      return;
    this.holds.paused = false;
    this.holds.awaitsReplies = this.holds.isSerial = false;
    this.#input.runBuffered();
    if (this.holds.paused || this.closed) return;
    if (this.#inputEnded) this.#endInput();
    else this.connection.resume();
  }

  // ---- replies

  openReply(sequence: number): ReplyWriter {
    const { server, state } = this;
    server.replies.writeFor(this);
    this.order.replyStart = server.writer.length;
    if (state.encoder === null) return server.writer;
    // JSON can be six times as long, and the replies that are waiting share one limit.
    const hasRoom = server.writer.length + this.order.parkedBytes <= server.replies.batchBytesMax;
    this.#encoder = hasRoom && sequence > state.loggedReadSequence ? this.usableEncoder : null;
    return this.#encoder?.begin(server.writer, sequence === state.execSequence) ?? server.writer;
  }

  openReplies(sequence: number): RespServer["writer"] | null {
    if (!this.order.isDirectFrom(sequence)) return null;
    const { replies, writer } = this.server;
    replies.writeFor(this);
    this.#errorsBefore = writer.errors;
    return writer;
  }

  closeReplies(count: number): void {
    const { writer, cron } = this.server;
    // These replies belong to one kind of command, so the last error stands for all.
    if (writer.errors > this.#errorsBefore && this.meter !== null)
      cron.traffic.countErrors(writer.errorCode, writer.errors - this.#errorsBefore);
    this.order.endMany(count, writer);
    if (this.holds.paused && !this.holds.hasYielded) this.server.replies.resumeSoon(this);
  }

  dropReply(): void {
    this.server.writer.truncate(this.order.replyStart);
  }

  closeReply(sequence: number, isRead = false): void {
    // Queued reads all run in one iteration, so pausing the input cannot bound their replies.
    const { replyStart, parkedBytes } = this.order;
    const { writer, replies } = this.server;
    this.#encoder?.end(isRead);
    if (isRead) this.output.rejectIfTooLong(replyStart, replyStart + parkedBytes);
    else if (writer.overflowed) writer.rejectOverflow(replyStart, false);
    if (writer.bytes[replyStart] === MINUS) this.meter?.checkReply(writer, replyStart);
    if (this.state.hasSentScripts) restoreScriptError(this.state, writer, replyStart);
    const isInOrder = this.order.end(sequence, writer);
    if (isInOrder && this.holds.paused && !this.holds.hasYielded) replies.resumeSoon(this);
  }

  failReply(sequence: number, failure: Failure): void {
    if (this.worker?.retries(failure) === true) return;
    this.failures++;
    this.#writeFailure(sequence, failure);
  }

  #writeFailure(sequence: number, failure: Failure): void {
    this.server.cron.evidence.onFailure(failure);
    if (failure.isCorrupt === true) this.meter?.onCorruptValue();
    const { causes } = this.state;
    if (causes?.has(sequence) === false) causes.set(sequence, { kind: "failure" });
    this.writeNodeError(sequence, failure);
  }

  /** Answers an operation with an error that comes from the node, and not from its command. */
  writeNodeError(sequence: number, failure: Failure): void {
    if (this.worker?.closesAfter(failure) === true) this.destroy();
    this.openReply(sequence).error(failure.error);
    this.closeReply(sequence);
  }

  get replyBytesMax(): number {
    return this.server.replyBytesMax;
  }

  onLongReply(): void {
    this.server.onLongReply();
  }

  longReplyError(bytes: number, earlierBytes?: number): string | null {
    return this.output.lengthErrorOf(bytes, earlierBytes);
  }

  longReply(sequence: number, pieces: readonly Buffer[]): void {
    const rejection = this.output.lengthErrorOf(
      pieces.reduce((sum, { length }) => sum + length, 0),
      this.order.parkedBytes,
    );
    if (rejection !== null) return this.failReply(sequence, notExecuted(rejection));
    this.openReply(sequence);
    const mayBeScriptError = this.state.hasSentScripts && pieces[0]?.[0] === MINUS;
    if (this.order.isDirectNext(sequence) && !mayBeScriptError)
      this.server.replies.sendWithoutCopy(this, pieces);
    else for (const piece of pieces) this.server.writer.raw(piece);
    this.closeReply(sequence);
  }

  onTimed(
    command: DataCommand,
    usec: number,
    args: Args,
    sampledRuns: number,
    source?: Uint8Array,
  ): void {
    const entry = timedEntryOf(this.server.commands, command, args);
    if (entry === undefined) return;
    if (sampledRuns > 0 || usec < this.server.parts.slowUsec)
      entry.recordTime(usec, Math.max(1, sampledRuns));
    else this.recordTime(entry, usec, clientArgsOf(command, args, source));
  }

  rawReply(sequence: number, bytes: Uint8Array, isRead = false): void {
    this.openReply(sequence);
    const { writer, replies } = this.server;
    const rejection =
      isRead && bytes.length > replies.batchBytesMax ? this.longReplyError(bytes.length) : null;
    if (rejection === null) writer.raw(bytes);
    else writer.error(rejection);
    this.closeReply(sequence, isRead);
  }
}

/**
 * Dispatches a command that needs special handling: a script, a flush, a long-running read, or a
 * command that a feature handles.
 *
 * @returns `Dispatch.proceed` if the command runs like any other with these arguments.
 */
function runSpecial(session: Session, entry: CommandEntry, args: Args): DispatchResult {
  session.server.services.crossSlotUse?.checkCommand(entry, args);
  if (entry.isScript) {
    const operation = session.server.sessionCommands[entry.index]!.operation!(session, args, true);
    entry.calls++;
    if (typeof operation === "string") {
      entry.failedCalls++;
      session.replyError(operation);
    } else session.submit(entry, operation.command, operation.args);
    return Dispatch.done;
  }
  if (entry.isFlush) {
    auditCommand(session, entry, "begun");
    return Dispatch.proceed;
  }
  if (entry.mayBeLong)
    return isLong(session, entry, args) ? submitLong(session, entry, args) : Dispatch.proceed;
  for (const run of session.server.parts.specialHandlers) {
    const result = run(session, entry, args);
    if (result !== Dispatch.proceed) return result;
  }
  return Dispatch.proceed;
}
