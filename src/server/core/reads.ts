// How long commands take: for the slow log, INFO commandstats, and the budget of a burst.
import { invariant } from "../../base/invariant.ts";
import type { CommandContext, DataCommand } from "../../commands/command.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { reportCommand } from "./audit.ts";
import type { CommandEntry } from "./command-entry.ts";
import type { RespServer } from "./resp-server.ts";
import type { Session } from "./session.ts";
import { BURST_REPLY_BYTES_MAX } from "./output.ts";
import { firstSlotOf } from "../../commands/log/first-slot.ts";
import { DAMAGED_VALUE_ERROR, isValueDamage } from "../../keyspace/memory/value-log/value-log.ts";
import { type KeyPrefetch, LOOK_AHEAD_MAX } from "../../keyspace/key-prefetch.ts";
import { KeyScanner } from "../../resp/key-scanner.ts";

/** In the place of a time. */
const NOT_TIMED = -1;

/** Runs a read that is quick: one in some is timed, for the figures alone. */
export function runQuick(
  { clock, writer }: RespServer,
  entry: CommandEntry,
  context: CommandContext,
  args: Args,
): void {
  const startMs = entry.sampling.isDue ? clock.monotonicMs() : NOT_TIMED;
  entry.data!.apply(context, args, writer);
  if (startMs === NOT_TIMED) entry.sampling.pass(1);
  else noteQuick(entry, clock, startMs);
}

/** The same for a command of the server's own. */
export function runQuickSession(
  session: Session,
  entry: CommandEntry,
  args: Args,
  reply: Reply,
): void {
  const { clock } = session.server;
  const startMs = entry.sampling.isDue ? clock.monotonicMs() : NOT_TIMED;
  entry.session!.run(session, args, reply);
  if (startMs === NOT_TIMED) entry.sampling.pass(1);
  else noteQuick(entry, clock, startMs);
}

function noteQuick(entry: CommandEntry, clock: Clock, startMs: number): void {
  entry.noteTime((clock.monotonicMs() - startMs) * 1000, entry.sampling.take(1));
}

/** Runs a read whose cost depends on data. */
export function runTimed(
  session: Session,
  entry: CommandEntry,
  context: CommandContext,
  args: Args,
): void {
  const { server } = session;
  const { clock, writer } = server;
  const startMs = server.timedUntilMs || clock.monotonicMs();
  invariant(entry.data !== null, "a timed read is a data command");
  const errorsBefore = writer.errors;
  entry.data.apply(context, args, writer);
  if (writer.errors !== errorsBefore) entry.failedCalls++;
  const endMs = clock.monotonicMs();
  const usec = (endMs - startMs) * 1000;
  server.work += Math.ceil(usec);
  noteTime(session, entry, usec, args);
  server.timedUntilMs = endMs;
}

/** Runs a command of the server's own. */
export function runTimedSession(
  session: Session,
  entry: CommandEntry,
  args: Args,
  reply: Reply,
): void {
  const { server } = session;
  const startMs = server.clock.monotonicMs();
  invariant(entry.session !== null, "a timed session command is one");
  const errorsBefore = server.writer.errors;
  entry.session.run(session, args, reply);
  if (entry.isAct) reportCommand(session, entry, server.writer.errors !== errorsBefore);
  const usec = (server.clock.monotonicMs() - startMs) * 1000;
  server.timedUntilMs = 0;
  server.work += Math.ceil(usec);
  noteTime(session, entry, usec, args);
}

/** A command of the session took so long. */
export function noteTime(session: Session, entry: CommandEntry, usec: number, args: Args): void {
  entry.noteTime(usec);
  const { latency, slowLog } = session.server;
  const ms = usec / 1000;
  if (latency.wants(ms)) latency.record("command", ms, session.server.nowMs());
  if (!slowLog.wants(usec)) return;
  const nameWords = entry.name.includes("|") ? 2 : 1;
  const shownCount = entry.hidesArguments ? nameWords : args.count;
  const { connection, server, state } = session;
  const client = { address: connection.remote, name: state.name };
  slowLog.add(usec, server.nowMs(), entry.name, args, shownCount, client);
}

/** Has every command timed, or only those that may be slow: a look at the clock costs more. */
export function timeAll(server: RespServer, isAll: boolean): void {
  for (const entry of server.commands.all) {
    entry.isFast = !isAll && entry.description.flags.includes("fast");
  }
  server.backend.timeAll(isAll);
}

/** Runs a read at once: nothing of its session is open, and this node may answer. */
export function readNow(
  session: Session,
  entry: CommandEntry,
  context: CommandContext,
  args: Args,
): void {
  const { server } = session;
  entry.calls++;
  server.readAhead.want();
  const from = server.writer.length;
  try {
    if (entry.isFast) {
      server.timedUntilMs = 0;
      runQuick(server, entry, context, args);
    } else runTimed(session, entry, context, args);
  } catch (error) {
    refuseDamaged(session, from, error);
  }
  if (server.writer.length - from > BURST_REPLY_BYTES_MAX) session.output.refuseLong(from);
}

/** Only while the server's `readableNow`; null: this very read must be submitted. */
export function readContextOf(
  { server, state }: Session,
  command: DataCommand,
  args: Args,
): CommandContext | null {
  const { backend } = server;
  const { database, freshness } = state;
  const { consistency, ageMsMax } = freshness;
  if (consistency === "linearizable") return backend.readContext(database, command, args);
  const slot = backend.isDivided ? firstSlotOf(command, args) : 0;
  if (ageMsMax !== Infinity && backend.ageMs(slot) > ageMsMax) return null;
  if (!backend.isDivided) return backend.localContext(database, 0);
  return backend.hasCopy(slot) ? backend.localContext(database, slot) : null;
}

/** Whether a command, one that may be long, is long with these arguments on this data. */
export function isLong({ server, state }: Session, { data }: CommandEntry, args: Args): boolean {
  return server.backend.isLong(data!, state.database, args);
}

/** Submits a long read and holds the input until its reply; false: it must be seen again later. */
export function submitLong(session: Session, entry: CommandEntry, args: Args): boolean {
  const { holds, order, server, state } = session;
  const isAlone = order.open === 0;
  if (isAlone) {
    entry.calls++;
    server.backend.submitLong(entry.data!, state.database, args, session, order.issued++);
  }
  holds.awaitsReplies = true;
  holds.pause();
  // Who leaves meanwhile must be noticed.
  holds.listen();
  return isAlone;
}

/**
 * Holds the input of a session until what a command needs is in memory.
 *
 * @returns Null: they are. False: the command is to be seen again. True: it is answered, with an
 *   error, since a value is damaged.
 */
export function awaitValues(
  session: Session,
  { description, usesValues }: CommandEntry,
  args: Args,
): boolean | null {
  const { holds, server, state } = session;
  // More than there is room for in memory never come together: once is enough.
  const { hasAwaited } = holds;
  holds.hasAwaited = false;
  let arrival: Promise<unknown> | null;
  try {
    arrival = server.backend.fetch(description.keys, state.database, args, usesValues);
  } catch (error) {
    if (!isValueDamage(error)) throw error;
    if (state.transaction !== null) state.transaction.failed = true;
    session.replyError(DAMAGED_VALUE_ERROR);
    return true;
  }
  if (arrival === null || hasAwaited) return null;
  holds.awaitsValues = true;
  holds.pause();
  const goOn = (): void => {
    holds.awaitsValues = false;
    holds.hasAwaited = true;
    server.replies.resumeSoon(session);
    server.replies.wantFlush();
  };
  void arrival.then(goOn);
  return false;
}

/**
 * Answers a read that ran into a value which is damaged: one of a key that it found only as it ran.
 *
 * @param from Where its reply began in the server's writer.
 */
export function refuseDamaged({ server }: Session, from: number, error: unknown): void {
  if (!isValueDamage(error)) throw error;
  server.writer.length = from;
  server.writer.error(DAMAGED_VALUE_ERROR);
}

/** The commands behind the present one, in the input of a session. */
export class ReadAhead {
  /** Commands that were looked at and have not run. */
  left = 0;
  #isWanted = false;
  #prefetch: KeyPrefetch | null = null;
  readonly #scanner = new KeyScanner();

  /** A read ran at once: those behind it most likely do, too. */
  want(): void {
    this.#isWanted = true;
  }

  /**
   * Tells the keyspace of the keys in `bytes[from, end)`, which do not change until `forget`. Only
   * while reads may run at once.
   */
  look(session: Session, bytes: Uint8Array, view: DataView, from: number, end: number): void {
    const { backend } = session.server;
    const { database } = session.state;
    this.#isWanted = false;
    if (from === end) return;
    const { prefetch } = backend;
    if (prefetch === null) return;
    const scanner = this.#scanner;
    let count = 0;
    let at = from;
    while (count < LOOK_AHEAD_MAX && (at = scanner.next(bytes, at, end)) > 0) {
      prefetch.expect(count++, database, view, scanner.keyAt, scanner.keyLength);
    }
    if (count === 0) return;
    prefetch.load(count);
    if (backend.hasColdValues) prefetch.fetch(count);
    prefetch.place = 0;
    this.left = count;
    this.#prefetch = prefetch;
  }

  /** A command has run, and the next one stands at `from`: looks ahead when it is time. */
  next(session: Session, bytes: Uint8Array, view: DataView, from: number, end: number): void {
    if (this.left > 0) {
      this.#prefetch!.place++;
      this.left--;
    } else if (this.#isWanted) this.look(session, bytes, view, from, end);
  }

  /** The bytes may change from now on. */
  forget(): void {
    this.#isWanted = false;
    if (this.#prefetch === null) return;
    this.#prefetch.forget();
    this.#prefetch = null;
    this.left = 0;
  }
}
