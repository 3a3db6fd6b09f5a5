// Runs reads that bypass the Raft log. A read runs immediately, or after its values have been
// loaded from disk. A long-running read yields to other clients while it runs.
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import type { CommandContext, DataCommand, KeyRequirements } from "../../commands/command.ts";
import { applyRead } from "../../commands/read-memory.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandEntry } from "./command-entry.ts";
import { Dispatch, type DispatchResult, type FinalDispatch } from "./feature.ts";
import type { RespServer } from "./resp-server.ts";
import type { Session } from "./session.ts";
import {
  DEFAULT_READ_CONSISTENCY,
  type ReadConsistency,
} from "../../replica/reads/read-consistency.ts";
import { CORRUPT_VALUE_ERROR, isValueCorruption } from "../../storage/disk/value-log.ts";
import { type KeyPrefetch, PREFETCH_KEYS_MAX } from "../../storage/key-prefetch.ts";
import { KeyScanner } from "../../resp/key-scanner.ts";

/**
 * Runs a read immediately. The session must have no unanswered write, and this node must be
 * allowed to serve the read.
 */
export function readNow(
  session: Session,
  entry: CommandEntry,
  context: CommandContext,
  args: Args,
): void {
  const { server } = session;
  const { writer } = server;
  entry.calls++;
  server.batch.readAhead.isRequested = true;
  const { length: from, errors } = writer;
  const encoder = session.state.encoder && session.usableEncoder;
  try {
    const reply = encoder?.begin(writer) ?? writer;
    if (entry.isFast) runFast(server, entry, context, args, reply);
    else runTimed(session, entry, context, args, reply);
    encoder?.end(true);
  } catch (error) {
    // A key that is not among the arguments could not be checked in advance, and its value was
    // corrupt.
    if (!isValueCorruption(error)) throw error;
    writer.truncate(from);
    session.meter?.onCorruptValue();
    writer.error(CORRUPT_VALUE_ERROR);
  }
  if (writer.length - from > server.replies.batchBytesMax || writer.overflowed)
    session.output.rejectIfTooLong(from);
  if (writer.errors !== errors) session.meter?.checkReply(writer, from);
}

/** Runs a constant-time read. Only a sample of these reads is timed, for statistics. */
function runFast(
  server: RespServer,
  entry: CommandEntry,
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
): void {
  const { clock } = server;
  const { isDue } = entry.sampling;
  const startMs = isDue ? clock.monotonicMs() : 0;
  server.batch.timedUntilMs = 0;
  if (server.batch.hasColdValues) applyRead(entry.data!, context, args, reply);
  else entry.data!.apply(context, args, reply);
  if (isDue) entry.recordTime((clock.monotonicMs() - startMs) * 1000, entry.sampling.countTimed(1));
  else entry.sampling.countUntimed(1);
}

/** Runs and times a read whose cost depends on the data, and adds the time to the batch's work. */
function runTimed(
  session: Session,
  entry: CommandEntry,
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
): void {
  const { server } = session;
  const { clock, writer } = server;
  const startMs = server.batch.timedUntilMs || clock.monotonicMs();
  invariant(entry.data !== null, "a timed read is a data command");
  const errorsBefore = writer.errors;
  if (server.batch.hasColdValues) applyRead(entry.data, context, args, reply);
  else entry.data.apply(context, args, reply);
  if (writer.errors !== errorsBefore) entry.failedCalls++;
  const endMs = clock.monotonicMs();
  const usec = (endMs - startMs) * 1000;
  server.batch.work += Math.ceil(usec);
  session.recordTime(entry, usec, args);
  server.batch.timedUntilMs = endMs;
}

/**
 * Returns the mode of a session's next read. Reads are not stale while keys are watched. `WATCH`
 * gets the latest versions, so `EXEC` would commit a write that was computed from older values.
 */
export function readModeOf({ state }: Session): ReadConsistency {
  const mode = state.readConsistency;
  return mode.consistency === "stale" && state.watched !== null ? DEFAULT_READ_CONSISTENCY : mode;
}

/** Whether a session's reads must be submitted as logged operations. */
export function logsReads({ state }: Session): boolean {
  return state.readConsistency.consistency === "quorum";
}

/**
 * Returns the context for a read that runs during the session's input batch, or null if the read
 * must be submitted.
 */
export function readContextOf(
  session: Session,
  command: DataCommand,
  args: Args,
  mode: ReadConsistency = readModeOf(session),
): CommandContext | null {
  const { backend, batch } = session.server;
  const { database, readConsistency } = session.state;
  if (mode.consistency === "stale")
    return backend.staleContext(mode.ageMsMax, database, command, args);
  // In a stale session, the time of the batch is no proof of a lease.
  const time = readConsistency.consistency === "stale" ? backend.leaseReadTime() : batch.readTime;
  return time === null ? null : backend.readContext(time, database, command, args);
}

/**
 * Runs or submits a stale read whose reply cannot be written directly. It still runs locally if it
 * follows only other stale reads. Otherwise, one read that needs a leader would send all those
 * behind it there too, including those of other HTTP requests that share the session.
 */
export function submitStale(session: Session, entry: CommandEntry, args: Args): void {
  const { order } = session;
  if (order.issued !== order.staleReadsEnd) order.staleReadsStart = order.issued;
  order.staleReadsEnd = order.issued + 1;
  const mayOvertake = order.answered >= order.staleReadsStart;
  const context = mayOvertake ? readContextOf(session, entry.data!, args) : null;
  if (context === null) {
    entry.calls++;
    session.submit(entry, entry.data!, args);
    return;
  }
  const sequence = order.issued++;
  session.openReply(sequence);
  readNow(session, entry, context, args);
  const bytes = session.server.writer.length - order.replyStart;
  session.closeReply(sequence);
  session.applyBackpressure(args.count, 1, args);
  // The reply is buffered until the earlier ones arrive, so do not let large ones accumulate.
  if (bytes > limits.earlyReplyBytesMax && order.open > 0) session.holds.awaitReplies();
}

/** Whether a command with `mayBeLong` is long-running with these arguments and the current data. */
export function isLong({ server, state }: Session, { data }: CommandEntry, args: Args): boolean {
  return server.backend.isLong(data!, state.database, args);
}

/**
 * Submits a long-running read and pauses the input until its reply. If earlier operations are
 * unanswered, it waits for them and returns `Dispatch.retry`.
 */
export function submitLong(session: Session, entry: CommandEntry, args: Args): FinalDispatch {
  const { holds, order, server, state } = session;
  const isIdle = order.open === 0;
  if (isIdle) {
    entry.calls++;
    const mode = readModeOf(session);
    server.backend.submitLong(entry.data!, mode, state.database, args, session, order.issued++);
  }
  // Keep reading the socket, to detect a disconnection.
  holds.awaitReplies(true);
  return isIdle ? Dispatch.done : Dispatch.retry;
}

/**
 * Pauses a session's input until the values that a command needs are in memory.
 *
 * @returns `Dispatch.proceed` if the command can run, `Dispatch.retry` if it has to wait, or
 *   `Dispatch.done` if it was answered with an error because a value is corrupt.
 */
export function awaitValues(session: Session, need: KeyRequirements, args: Args): DispatchResult {
  const { holds, server, state } = session;
  // Wait only once for space and once for the values. Values that exceed the cache would never all
  // be in memory at the same time.
  const { awaited } = holds;
  holds.awaited = "nothing";
  if (awaited === "nothing") {
    const space = server.backend.waitForCacheSpace(need, state.database, args);
    if (space !== null) return pauseFor(session, "room", space);
  }
  let arrival: Promise<unknown> | null;
  try {
    arrival = server.backend.fetch(need, state.database, args);
  } catch (error) {
    if (!isValueCorruption(error)) throw error;
    session.meter?.onCorruptValue();
    session.reject(CORRUPT_VALUE_ERROR);
    return Dispatch.done;
  }
  if (arrival === null || awaited === "values") return Dispatch.proceed;
  return pauseFor(session, "values", arrival);
}

function pauseFor(
  session: Session,
  what: "room" | "values",
  arrival: Promise<unknown>,
): FinalDispatch {
  const { holds, server } = session;
  holds.awaitsValues = true;
  holds.pause();
  const resume = (): void => {
    holds.awaitsValues = false;
    holds.awaited = what;
    server.replies.resumeSoon(session);
    server.replies.scheduleFlush();
  };
  void arrival.then(resume);
  return Dispatch.retry;
}

/**
 * Prefetches the keys of pipelined reads. Without it, a read's key would be unknown until the
 * previous read has finished, so the reads would wait for memory one after another.
 */
export class ReadAhead {
  /** The number of prefetched commands that have not run yet. */
  remaining = 0;
  /** Requests a prefetch. Set it after an immediate read, which is likely followed by more. */
  isRequested = false;
  #prefetch: KeyPrefetch | null = null;
  readonly #scanner = new KeyScanner();

  /**
   * Prefetches the keys of the commands in `bytes[from, end)`, which must not change until `reset`
   * is called. Call it only while reads may run immediately.
   */
  prefetchKeys(
    session: Session,
    bytes: Uint8Array,
    view: DataView,
    from: number,
    end: number,
  ): void {
    const { backend } = session.server;
    const { database } = session.state;
    this.isRequested = false;
    if (from === end) return;
    const { prefetch } = backend;
    if (prefetch === null) return;
    const scanner = this.#scanner;
    let count = 0;
    let at = from;
    while (count < PREFETCH_KEYS_MAX && (at = scanner.next(bytes, at, end)) > 0) {
      prefetch.expect(count++, database, view, scanner.keyAt, scanner.keyLength);
    }
    if (count === 0) return;
    prefetch.load(count);
    if (backend.hasColdValues) prefetch.fetch(count);
    prefetch.index = 0;
    this.remaining = count;
    this.#prefetch = prefetch;
  }

  /**
   * Advances to the command at `from`. Prefetches again if that was requested and all prefetched
   * commands have run.
   */
  next(session: Session, bytes: Uint8Array, view: DataView, from: number, end: number): void {
    if (this.remaining > 0) {
      this.#prefetch!.index++;
      this.remaining--;
    } else if (this.isRequested) this.prefetchKeys(session, bytes, view, from, end);
  }

  /** Releases the input bytes, so that the caller may change them. */
  reset(): void {
    this.isRequested = false;
    if (this.#prefetch === null) return;
    this.#prefetch.reset();
    this.#prefetch = null;
    this.remaining = 0;
  }
}
