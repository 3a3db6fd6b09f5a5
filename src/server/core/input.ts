// Parses a client's input and runs its commands in order until one has to wait. An *input batch* is
// the input of one session that is processed without yielding. An operation is *open* until it has
// its reply.
import { limits } from "../../base/limits/limits.ts";
import { Args } from "../../resp/args.ts";
import {
  CommandParser,
  defaultLimits,
  INCOMPLETE,
  OVERLONG,
  embeddedLimits,
  unauthenticatedLimits,
} from "../../resp/parser.ts";
import type { SkippedArguments } from "../../resp/skipped-arguments.ts";
import { Dispatch } from "./feature.ts";
import type { Session } from "./session.ts";
import { viewOf } from "../../base/bytes.ts";
import { bufferPool } from "../../base/buffer-pool.ts";
import type { Scheduler } from "../../platform/clock.ts";
import type { ReadTime } from "../../commands/command.ts";
import { WriteAdmission } from "./admission.ts";
import type { Backend } from "./backend.ts";
import type { CommandEntry } from "./command-entry.ts";
import { ReadAhead } from "./reads.ts";
import { RepeatedCommands } from "./repeated-commands.ts";

const STAR = 0x2a;
const UNBLOCK_REQUEST = "*1\r\n$10\r\nKV.UNBLOCK\r\n";

/** The state of the current input batch. One instance serves all sessions, one at a time. */
export class InputBatch {
  readonly parser: CommandParser = new CommandParser(defaultLimits);
  readonly args: Args = new Args();
  readonly readAhead: ReadAhead = new ReadAhead();
  readonly repeated: RepeatedCommands = new RepeatedCommands();
  /** The sessions whose input batch has yielded. */
  readonly yieldedSessions: YieldedSessions;
  /** The latest command if it passed admission, and otherwise null. */
  admitted: CommandEntry | null = null;
  /** The work done so far, in approximate microseconds. Each argument counts as one. */
  work = 0;
  /**
   * The end time of the previous command if it was a timed read, and otherwise 0. The next timed
   * read uses it as its start time.
   */
  timedUntilMs = 0;
  /** The time of the reads in the current input batch, or null if they may not run immediately. */
  readTime: ReadTime | null = null;
  hasColdValues = false;
  /** Whether redirections may be needed, because another node may be a leader. */
  mayRedirect = false;
  readonly writeAdmission: WriteAdmission;

  constructor(backend: Backend, scheduler: Scheduler) {
    this.writeAdmission = new WriteAdmission(backend);
    this.yieldedSessions = new YieldedSessions(scheduler);
  }

  /** Starts an input batch, and caches the conditions that apply to all its commands. */
  start(session: Session): void {
    const { node, parts, systemData, access, replies } = session.server;
    node.ticks.wake();
    this.work = 0;
    if (parts.hasCommandHooks) {
      for (const part of parts.active) {
        if (part.beforeInputBatch?.(session) === true) this.work = Infinity;
      }
    }
    this.timedUntilMs = 0;
    systemData.refresh();
    access?.startBatch(session);
    this.loadReadOptions(session);
    this.writeAdmission.reset();
    replies.writeFor(session);
  }

  /** Caches how a session's reads run. Call it again if a command changes one of its options. */
  loadReadOptions({ server: { backend }, state }: Session): void {
    const { consistency } = state.readConsistency;
    if (consistency === "linearizable") this.readTime = backend.leaseReadTime();
    else this.readTime = consistency === "quorum" ? null : backend.localReadTime();
    this.hasColdValues = this.readTime !== null && backend.hasColdValues;
    if (state.noTouch !== backend.isNoTouch) backend.setNoTouch(state.noTouch);
    this.mayRedirect = this.readTime === null || backend.isSharded;
  }

  /** Ends an input batch and queues its replies. */
  finish(session: Session): void {
    const { parts, replies } = session.server;
    this.readAhead.reset();
    if (parts.hasCommandHooks) for (const part of parts.active) part.afterInputBatch?.(session);
    replies.endInputBatch(session);
    if (session.isEnding) session.output.endWhenDone();
  }
}

/** Parses and runs the input of one session, and buffers the input that cannot run yet. */
export class SessionInput {
  readonly #session: Session;
  /** The buffered input: an incomplete command, or commands that arrived during a pause. */
  #pending: PendingInput | null = null;
  /** Tracks the remaining bytes of a command that was rejected as too long. They are discarded. */
  #skipped: SkippedArguments | null = null;
  readonly #workMax = limits.inputBatchWorkMax;

  constructor(session: Session) {
    this.#session = session;
  }

  /** The number of buffered bytes. */
  get length(): number {
    return this.#pending?.length ?? 0;
  }

  /**
   * Runs the received bytes, and copies those that cannot run yet, because the caller reuses the
   * buffer.
   */
  receive(bytes: Uint8Array, view: DataView, length: number): void {
    const session = this.#session;
    const { holds, server } = session;
    if (this.#pending === null) {
      // One more read that was in flight may arrive after the session was paused.
      if (holds.paused) this.#pending = new PendingInput(bytes, 0, length);
      else this.#consume(bytes, view, length);
      if (holds.blocked) this.#unblockIfRequested();
      return;
    }
    if (!this.#pending.append(bytes, length, holds.inputBytesMax)) {
      session.closeFor("query buffer limit");
      return;
    }
    if (!holds.paused) this.runBuffered();
    else {
      holds.stopReadingIfFull();
      if (holds.blocked) this.#unblockIfRequested();
    }
    if (holds.awaitsDrain && session.output.mayGrow) session.onDrain();
    // Yield, because an unpaused socket may be read many times in one event loop iteration.
    if (this.#pending?.shouldYield(length)) server.batch.yieldedSessions.add(session);
  }

  /** Discards the buffered input. */
  discard(): void {
    this.#pending = null;
  }

  /** Sets the limits of the session's current parser according to its authentication state. */
  updateParserLimits(): void {
    const { server, state } = this.#session;
    const parser = this.#pending?.parser ?? server.batch.parser;
    if (state.isEmbedded) parser.limits = embeddedLimits();
    else parser.limits = state.authenticated ? server.options.limits : unauthenticatedLimits;
  }

  /** Runs the commands in `bytes[0, end)`, which is the shared read buffer. */
  #consume(bytes: Uint8Array, view: DataView, end: number): void {
    const session = this.#session;
    const { server } = session;
    const { parser } = server.batch;
    this.updateParserLimits();
    const at = this.#run(parser, bytes, view, 0, end, server.batch.args);
    if (at < end && !session.closed) {
      parser.reset();
      this.#pending = new PendingInput(bytes, at, end);
    }
    server.batch.finish(session);
  }

  /** Runs the buffered commands. */
  runBuffered(): void {
    const session = this.#session;
    const pending = this.#pending;
    if (pending === null || session.closed || session.isEnding) return;
    const { parser } = pending;
    this.updateParserLimits();
    if (pending.length < pending.neededBytes) return;
    parser.neededBytes = 0;
    const { bytes, view, start, end, args } = pending;
    if (pending.consumeUpTo(this.#run(parser, bytes, view, start, end, args))) this.#pending = null;
    if (!session.holds.paused || this.#pending === null) session.holds.accessError = null;
    session.server.batch.finish(session);
    if (session.holds.blocked) this.#unblockIfRequested();
  }

  /** Ends the wait of a blocking command if the next command is KV.UNBLOCK. */
  #unblockIfRequested(): void {
    const pending = this.#pending;
    if (pending === null || pending.length < UNBLOCK_REQUEST.length) return;
    if (pending.bytes[pending.start + 1] !== UNBLOCK_REQUEST.charCodeAt(1)) return;
    const next = pending.bytes.subarray(pending.start, pending.start + UNBLOCK_REQUEST.length);
    if (String.fromCharCode(...next).toUpperCase() === UNBLOCK_REQUEST)
      this.#session.server.services.blockedClients?.unblock(this.#session, false);
  }

  /**
   * Runs commands until the input ends or the session must wait. Returns the offset of the first
   * unprocessed byte.
   */
  #run(
    parser: CommandParser,
    bytes: Uint8Array,
    view: DataView,
    from: number,
    end: number,
    args: Args,
  ): number {
    const session = this.#session;
    const { holds, server } = session;
    const { batch, parts } = server;
    batch.start(session);
    const ahead = batch.readAhead;
    let at = this.#skipped === null ? from : this.#skip(bytes, from, end);
    while (at < end) {
      args.setMemory(bytes, view);
      const next = parser.parse(bytes, at, end, args);
      if (next < 0) {
        if (next === INCOMPLETE) return at;
        if (next === OVERLONG) {
          session.reject(`ERR ${parser.error}`);
          this.#skipped = parser.rest;
          at = this.#skip(bytes, parser.restAt, end);
          continue;
        }
        return this.#failProtocol(end, parser.error);
      }
      if (args.count > 0) {
        if (session.execute(args) === Dispatch.retry) {
          // The following commands may also need values that are only on disk, so load them all
          // together.
          if (holds.awaitsValues) ahead.prefetchKeys(session, bytes, view, next, end);
          return at;
        }
        if (--parts.untilSample === 0) parts.sample(session, args);
        if (parts.hasCommandHooks) {
          for (const part of parts.active) part.afterCommand?.(session, args);
        }
        if (session.isEnding || session.closed) return end;
      }
      const start = at;
      at = next;
      if (holds.paused) return at;
      if (at < end) ahead.next(session, bytes, view, at, end);
      batch.work += args.count;
      // The fast path needs a RESP array. An inline request has its arguments in another buffer,
      // and an empty request has none.
      if (at < end && args.count > 0 && bytes[start] === STAR) {
        const workMax = this.#workMax - batch.work;
        at = batch.repeated.run(session, parser, args, start, at, end, workMax);
      }
      if (batch.work > this.#workMax || server.writer.length > server.replies.batchBytesMax) {
        batch.finish(session);
        // Yield even if no input is left, because the socket may have more data, which would be
        // read in the same event loop iteration.
        batch.yieldedSessions.add(session);
        return at;
      }
    }
    return at;
  }

  /** Skips the rest of a rejected command. Returns the offset of the next command. */
  #skip(bytes: Uint8Array, at: number, end: number): number {
    const skipped = this.#skipped!;
    const next = skipped.skip(bytes, at, end);
    if (skipped.isMalformed) return this.#failProtocol(end, "Protocol error: bad arguments");
    if (skipped.isDone) this.#skipped = null;
    return next;
  }

  /** Replies with a protocol error and ends the session. Returns `end`, to discard the input. */
  #failProtocol(end: number, error: string): number {
    const session = this.#session;
    const fields = { client: session.connection.remote, error };
    session.server.report("warn", "protocol error from client", fields);
    session.replyError(`ERR ${error}`);
    session.isEnding = true;
    return end;
  }
}

const INITIAL_BUFFER_BYTES = 4096;
/**
 * The most memory that is allocated in advance for an announced length. Beyond that, the buffer
 * grows only as data arrives.
 */
const PREALLOCATED_BYTES_MAX = 1024 * 1024;
const HEADROOM_BYTES = 64 * 1024;
/** A session yields to the others each time it has buffered this many bytes. */
const YIELD_BYTES = 1024 * 1024;

/**
 * A session's buffered input, with its own parser. It contains an incomplete command, or commands
 * that arrived during a pause.
 */
class PendingInput {
  bytes: Uint8Array;
  view: DataView;
  /** The unprocessed input is `bytes[start, end)`. */
  start = 0;
  end: number;
  /** The next command cannot be complete until this many bytes are buffered. */
  neededBytes = 0;
  #bytesSinceYield = 0;
  /** V8 keeps arrays of this capacity on its heap, where they are cheap. */
  readonly args: Args = new Args(16);
  readonly parser: CommandParser = new CommandParser(defaultLimits);

  /** Starts with a copy of `bytes[from, end)`. */
  constructor(bytes: Uint8Array, from: number, end: number) {
    this.end = end - from;
    this.bytes = bufferPool.acquire(Math.max(INITIAL_BUFFER_BYTES, this.end * 2));
    this.view = viewOf(this.bytes);
    this.bytes.set(bytes.subarray(from, end));
  }

  /** The number of unprocessed bytes. */
  get length(): number {
    return this.end - this.start;
  }

  /** Appends `bytes[0, length)`. Returns false if the buffered input would exceed `bytesMax`. */
  append(bytes: Uint8Array, length: number, bytesMax: number): boolean {
    if (this.length + length > bytesMax) return false;
    this.#ensureCapacity(length);
    this.bytes.set(bytes.subarray(0, length), this.end);
    this.end += length;
    return true;
  }

  /**
   * Counts appended bytes. Returns true after every `YIELD_BYTES`, when the session should yield.
   */
  shouldYield(added: number): boolean {
    this.#bytesSinceYield += added;
    if (this.#bytesSinceYield < YIELD_BYTES) return false;
    this.#bytesSinceYield = 0;
    return true;
  }

  /**
   * Marks the input before `at` as processed, and reserves space for the rest of the next command.
   * Returns true if no input is left, in which case the buffer has been released.
   */
  consumeUpTo(at: number): boolean {
    if (at >= this.end) {
      bufferPool.release(this.bytes);
      return true;
    }
    this.neededBytes = this.parser.neededBytes;
    if (at > this.start) this.parser.reset();
    this.start = at;
    const wanted = Math.min(this.neededBytes + HEADROOM_BYTES, PREALLOCATED_BYTES_MAX);
    if (this.neededBytes > 0 && wanted > this.length) this.#ensureCapacity(wanted - this.length);
    return false;
  }

  /**
   * Makes space for `more` bytes at the end. It compacts the buffer if at most half of it is in use
   * and that suffices, and otherwise grows it.
   */
  #ensureCapacity(more: number): void {
    const { length } = this;
    const size = this.bytes.length;
    if (this.end + more <= size) return;
    // The parser has stored the offsets of complete arguments, and those offsets are changing.
    if (this.start > 0) this.parser.reset();
    if (length + more <= size && length <= size / 2) {
      this.bytes.copyWithin(0, this.start, this.end);
    } else {
      const old = this.bytes.subarray(this.start);
      this.bytes = bufferPool.reallocate(old, length, Math.max(length + more, size * 2));
      this.view = viewOf(this.bytes);
    }
    this.start = 0;
    this.end = length;
  }
}

/**
 * The queue of sessions whose input batch has yielded. One session continues per event loop
 * iteration, so that clients with little input do not wait for all of them.
 */
class YieldedSessions {
  readonly #scheduler: Scheduler;
  readonly #waiting = new Set<Session>();
  readonly #next = (): void => {
    const [session] = this.#waiting;
    if (session === undefined) return;
    this.#waiting.delete(session);
    if (this.#waiting.size > 0) this.#scheduler.soon(this.#next);
    session.resumeAfterYield();
  };

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Pauses the session's input and queues the session. */
  add(session: Session): void {
    session.holds.hasYielded = true;
    session.holds.pause();
    this.#waiting.add(session);
    if (this.#waiting.size === 1) this.#scheduler.soon(this.#next);
  }
}
