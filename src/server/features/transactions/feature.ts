// MULTI, EXEC, DISCARD, WATCH and UNWATCH. Queued commands are stored in encoded form, and EXEC
// submits them as one operation.
import { limits } from "../../../base/limits/limits.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { wrongArity } from "../../../commands/errors.ts";
import { CommandId } from "../../../commands/ids.ts";
import {
  encodeOperation,
  OperationBuffer,
  operationBytes,
} from "../../../commands/internal/operation.ts";
import { execCommand } from "../../../commands/internal/transaction.ts";
import { Args } from "../../../resp/args.ts";
import type { ReplyWriter } from "../../../resp/reply-writer.ts";
import { abortTransaction, permissionErrorOf } from "../../core/admission.ts";
import { argsFrom } from "../../../resp/args-builder.ts";
import { auditSubmitted } from "../../core/audit.ts";
import { RawReplyTarget } from "../../core/backend.ts";
import { LEVEL_CHECKED_TOKENS } from "../../../cluster/feature-level.ts";
import { type CommandEntry, ONCE_ARGUMENTS } from "../../core/command-entry.ts";
import { family } from "../../commands/family.ts";
import { Dispatch, type Feature } from "../../core/feature.ts";
import { logsReads, readContextOf, readModeOf } from "../../core/reads.ts";
import { deferReply } from "../../core/deferred-replies.ts";
import { type OpenTransaction, WatchedKeys } from "../../core/transaction-state.ts";
import { atomicCommands, execCommandOf, atomicLevelErrorOf, rollbackErrorOf } from "./atomic.ts";
import { onceCommands, tokenErrorOf, wrapOnce, submitOnce } from "./once.ts";
import { execArguments, withReplies } from "./queued-commands.ts";
import type { Session } from "../../core/session.ts";
import type { Failure } from "../../../replica/outcome.ts";
import {
  WATCH_VERSION_BYTES,
  watchVersionsCommand,
} from "../../../commands/internal/watch-versions.ts";

function tooBig(): string {
  const { transactionBytesMax, transactionCommandsMax } = limits;
  const most = `${transactionBytesMax} bytes and ${transactionCommandsMax} commands`;
  return `ERR the transaction is too large. The limit is ${most}`;
}

/** Handles a command inside MULTI. Returns false if it must run immediately, as DISCARD does. */
function queueInTransaction(session: Session, entry: CommandEntry, args: Args): boolean {
  const transaction = session.state.transaction!;
  switch (entry.name) {
    case "exec":
      return runQueued(session, entry, transaction, null);
    case "kv.once":
      if (args.count === 3 && args.is(2, "EXEC")) return runOnce(session, entry, transaction, args);
      break;
    case "discard":
    case "reset":
    case "quit":
    case "multi":
    case "watch":
      return false;
    default:
  }
  if (entry.notInTransaction) {
    session.reject("ERR Command not allowed inside a transaction");
    return true;
  }
  const rollbackError = transaction.isAtomic ? rollbackErrorOf(entry) : null;
  if (rollbackError !== null) {
    session.reject(rollbackError);
    return true;
  }
  const { operations, starts } = transaction;
  if (entry.isWrite) {
    const rejection = session.server.writeAdmission.errorForCommand(entry, args);
    if (rejection !== null) {
      session.reject(rejection);
      return true;
    }
  }
  const converted = entry.operation?.(session, args);
  if (typeof converted === "string") {
    session.reject(converted);
    return true;
  }
  const added = converted?.args ?? args;
  const bytes = operations.length + operationBytes(added);
  const isFull = bytes > limits.transactionBytesMax && starts.length > 0;
  if (isFull || starts.length >= limits.transactionCommandsMax) {
    session.reject(tooBig());
    return true;
  }
  starts.push(operations.length);
  transaction.entries.push(entry);
  transaction.isLogged ||= entry.isLogged || transaction.isAtomic;
  transaction.writes ||= entry.isWrite;
  transaction.hasScripts ||= converted !== undefined;
  const id = (converted?.command ?? entry.data)?.id ?? CommandId.rawReply;
  encodeOperation(operations, id, session.state.database, 0, added);
  session.replySimple("QUEUED");
  return true;
}

/**
 * Handles `KV.ONCE token EXEC`, a transaction that the client can resend until it has the reply.
 */
function runOnce(
  session: Session,
  entry: CommandEntry,
  transaction: OpenTransaction,
  args: Args,
): boolean {
  const inner = argsFrom(args, ONCE_ARGUMENTS);
  const rejection = permissionErrorOf(session, session.server.findCommand(inner)!, inner);
  if (rejection !== null) abortTransaction(session, rejection);
  else if (needsOutcome(transaction)) {
    abortTransaction(
      session,
      "ERR KV.ONCE does not support transactions that contain SELECT or PUBLISH",
    );
  } else runQueued(session, entry, transaction, Buffer.from(args.bytesAt(1)));
  return true;
}

/**
 * Handles EXEC. Returns false if EXEC must run as a session command, because the session's input
 * has to wait for its outcome.
 *
 * @param token The idempotency token, or null if there is none.
 */
function runQueued(
  session: Session,
  entry: CommandEntry,
  transaction: OpenTransaction,
  token: Uint8Array | null,
): boolean {
  const { entries, failed, writes } = transaction;
  if (!failed) {
    // With an idempotency token, the reply is stored, which uses memory.
    const growsMemory =
      token !== null || entries.some(({ deniesOutOfMemory }) => deniesOutOfMemory);
    const { server } = session;
    const rejection =
      (token === null ? null : server.standby?.writeRejection) ??
      (writes || token !== null ? server.writeAdmission.errorFor(growsMemory) : null) ??
      (token === null ? null : tokenErrorOf(session, token));
    if (rejection !== null) {
      entry.rejectedCalls++;
      abortTransaction(session, rejection);
      return true;
    }
    for (const queued of entries) {
      queued.calls++;
      if (queued.isFlush) auditSubmitted(session, queued);
    }
    if (needsOutcome(transaction)) return false;
  }
  entry.calls++;
  if (failed) entry.failedCalls++;
  execute(session, transaction, token);
  return true;
}

/** The commands whose effect on the session or on other clients depends on the outcome. */
const NEED_OUTCOME: ReadonlySet<string> = new Set(["select", "publish", "spublish"]);

function needsOutcome({ entries }: OpenTransaction): boolean {
  return entries.some(({ name }) => NEED_OUTCOME.has(name));
}

/** Whether a transaction goes through the Raft log. */
function needsLog(session: Session, transaction: OpenTransaction): boolean {
  return transaction.isLogged || logsReads(session);
}

function execute(session: Session, transaction: OpenTransaction, token: Uint8Array | null): void {
  session.state.transaction = null;
  const mode = readModeOf(session);
  const watched = session.state.watched;
  session.state.watched = null;
  if (transaction.failed) {
    session.replyError("EXECABORT Transaction discarded because of previous errors.");
    return;
  }
  const database = session.state.database;
  const isData = transaction.entries.every(({ data, operation }) => data !== null || operation);
  const isChecked = transaction.user === session.state.user;
  const keepsProtocol = token === null || session.server.level.has(LEVEL_CHECKED_TOKENS);
  const protocol = keepsProtocol ? session.protocol : 2;
  const operations =
    isData && isChecked ? transaction : withReplies(session, transaction, protocol);
  const args = execArguments(watched, operations);
  const isLogged = needsLog(session, transaction);
  const command = execCommandOf(transaction);
  if (token === null) submitExec(session, command, isLogged, mode, database, args);
  else {
    const operation = new OperationBuffer();
    encodeOperation(operation, command.id, database, 0, args);
    // The fingerprint omits the watched versions, which differ when the transaction is resent.
    const once = wrapOnce(session, token, operation.share(), transaction.operations.share());
    const sequence = session.order.issued++;
    session.state.writtenSlots.note(once.command, once.args);
    session.server.backend.submit(once.command, true, database, once.args, session, sequence);
  }
  const isRead = token === null && !transaction.isLogged;
  session.applyBackpressure(isRead ? args.count : 0, transaction.entries.length + 2, args);
}

/** Runs a read-only transaction immediately if that is allowed, and otherwise submits it. */
function submitExec(
  session: Session,
  command: DataCommand,
  isLogged: boolean,
  mode: ReturnType<typeof readModeOf>,
  database: number,
  args: Args,
): void {
  const { order, server } = session;
  const { backend } = server;
  const readsNow = !isLogged && order.canReplyDirectly;
  const context = readsNow ? readContextOf(session, execCommand, args, mode) : null;
  const sequence = order.issued++;
  server.work += args.count;
  if (context !== null) {
    order.answered++;
    const from = server.writer.length;
    execCommand.apply(context, args, server.writer);
    session.output.rejectIfTooLong(from);
  } else {
    if (isLogged) session.state.writtenSlots.note(command, args);
    backend.submit(command, isLogged, database, args, session, sequence);
  }
}

function multi(session: Session, args: Args, reply: ReplyWriter): void {
  const isAtomic = args.count === 2 && args.is(1, "ATOMIC");
  if (args.count > 1 && !isAtomic) {
    // As with any wrong number of arguments, an open transaction fails.
    if (session.state.transaction !== null) session.state.transaction.failed = true;
    reply.error(wrongArity("multi"));
    return;
  }
  const rejection =
    (session.state.transaction === null ? null : "ERR MULTI calls can not be nested") ??
    (isAtomic ? atomicLevelErrorOf(session) : null);
  if (rejection !== null) {
    reply.error(rejection);
    return;
  }
  session.state.transaction = {
    failed: session.state.watched?.isIncomplete === true,
    operations: new OperationBuffer(),
    starts: [],
    user: session.state.user,
    writes: false,
    isLogged: false,
    hasScripts: false,
    isAtomic: isAtomic || session.state.isAtomic,
    entries: [],
    enqueue: queueInTransaction,
  };
  reply.ok();
}

function exec(session: Session, _args: Args, reply: ReplyWriter): void {
  const { transaction } = session.state;
  if (transaction === null) reply.error("ERR EXEC without MULTI");
  else void new WaitingExec(session, transaction);
}

function discard(session: Session, _args: Args, reply: ReplyWriter): void {
  if (session.state.transaction === null) {
    reply.error("ERR DISCARD without MULTI");
    return;
  }
  session.state.transaction = null;
  session.state.watched = null;
  reply.ok();
}

function watch(session: Session, args: Args, reply: ReplyWriter): void {
  if (session.state.transaction !== null) reply.error("ERR WATCH inside MULTI is not allowed");
  else void new WatchRequest(session, args);
}

function unwatch(session: Session, _args: Args, reply: ReplyWriter): void {
  session.state.watched = null;
  reply.ok();
}

/** Receives the reply to an operation on behalf of a session, whose input is paused until then. */
abstract class SessionRequest extends RawReplyTarget {
  protected readonly session: Session;
  protected readonly finish: (write: (reply: ReplyWriter) => void) => void;

  constructor(session: Session, protocol: number) {
    super(protocol, session.sessionId);
    this.session = session;
    this.finish = deferReply(session);
  }

  /**
   * The session's count of answered operations. It can advance during the wait, because earlier
   * commands may be in flight in another shard.
   */
  get acknowledged(): number {
    return this.session.acknowledged;
  }

  failReply(_sequence: number, { error }: Failure): void {
    this.finish((reply) => reply.error(error));
  }
}

/**
 * An EXEC that contains SELECT or PUBLISH, so the session's input waits for it. If it aborts, the
 * session stays in its previous database and no message is published.
 */
class WaitingExec extends SessionRequest {
  readonly #databaseBefore: number;
  readonly #afterCommit: (() => void)[] = [];

  constructor(session: Session, transaction: OpenTransaction) {
    super(session, session.protocol);
    const { state, server } = session;
    this.#databaseBefore = state.database;
    const { watched } = state;
    state.transaction = null;
    state.watched = null;
    state.afterCommit = this.#afterCommit;
    const operations = withReplies(session, transaction, session.protocol);
    state.afterCommit = null;
    const args = execArguments(watched, operations);
    const sequence = session.order.last;
    const isLogged = needsLog(session, transaction);
    const command = execCommandOf(transaction);
    if (isLogged) state.writtenSlots.note(command, args);
    server.backend.submit(command, isLogged, this.#databaseBefore, args, this, sequence);
  }

  override failReply(sequence: number, failure: Failure): void {
    this.session.state.database = this.#databaseBefore;
    super.failReply(sequence, failure);
  }

  isAbandoned(): boolean {
    return this.session.isAbandoned();
  }

  onTimed(command: DataCommand, usec: number, args: Args, sampledRuns: number): void {
    this.session.onTimed(command, usec, args, sampledRuns);
  }

  rawReply(_sequence: number, bytes: Uint8Array): void {
    const isRun = bytes[0] === 0x2a && bytes[1] !== 0x2d;
    if (!isRun) this.session.state.database = this.#databaseBefore;
    else for (const publish of this.#afterCommit) publish();
    this.finish((reply) => reply.raw(bytes));
  }
}

function tooMany(): string {
  const most = `a connection can watch at most ${limits.watchedBytesMax} bytes of keys`;
  return `ERR ${most}. EXEC will be rejected unless you send UNWATCH first`;
}

/**
 * Fetches the versions of the keys to watch from the leader, in order with the session's other
 * operations.
 */
class WatchRequest extends SessionRequest {
  readonly #database: number;
  readonly #args: Args;

  constructor(session: Session, args: Args) {
    super(session, 2);
    this.#database = session.state.database;
    this.#args = args.copy();
    const { backend } = session.server;
    const sequence = session.order.last;
    backend.submit(watchVersionsCommand, false, this.#database, args, this, sequence);
  }

  rawReply(_sequence: number, bytes: Uint8Array): void {
    const start = bytes.indexOf(0x0a) + 1;
    const args = this.#args;
    const expected = (args.count - 1) * WATCH_VERSION_BYTES;
    if (bytes[0] !== 0x24 || bytes.length < start + expected) {
      const error = Buffer.from(bytes).toString("latin1", 1).trimEnd();
      this.finish((reply) => reply.error(error));
      return;
    }
    const view = new DataView(bytes.buffer, bytes.byteOffset + start, expected);
    const watched = (this.session.state.watched ??= new WatchedKeys());
    for (let key = 1; key < args.count; key++) {
      const at = (key - 1) * WATCH_VERSION_BYTES;
      const version = {
        database: this.#database,
        present: view.getUint8(at) === 1,
        index: view.getFloat64(at + 1, true),
        position: view.getUint16(at + 9, true),
      };
      if (watched.add(version, args, key)) continue;
      this.finish((reply) => reply.error(tooMany()));
      return;
    }
    this.finish((reply) => reply.ok());
  }
}

const commands = family("transactions", [
  {
    name: "multi",
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    summary:
      "Starts a transaction. With ATOMIC, the whole transaction is rolled back if a command fails.",
    syntax: "[ATOMIC]",
    since: "1.2.0",
    run: multi,
  },
  {
    name: "exec",
    // In the log, its arguments are whole encoded commands.
    hidesArguments: true,
    flags: ["noscript", "loading", "stale"],
    summary: "Executes all commands in a transaction.",
    complexity: "Depends on the commands in the transaction",
    since: "1.2.0",
    run: exec,
  },
  {
    name: "discard",
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    summary: "Discards a transaction.",
    complexity: "O(N) where N is the number of queued commands",
    since: "2.0.0",
    run: discard,
  },
  {
    name: "watch",
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    summary: "Watches keys, so that EXEC fails if any of them changes.",
    syntax: "key [key ...]",
    complexity: "O(1) for each key",
    since: "2.2.0",
    run: watch,
  },
  {
    name: "unwatch",
    flags: ["noscript", "loading", "stale", "fast", "allow_busy"],
    summary: "Stops watching all keys.",
    since: "2.2.0",
    run: unwatch,
  },
]);

export const transactionsFeature: Feature = {
  commands: [...commands, ...onceCommands],
  commandsAfter: { "client|no-evict": atomicCommands },
  runSpecial: (session, entry, args) => {
    if (!entry.isOnce) return Dispatch.proceed;
    submitOnce(session, entry, args);
    return Dispatch.done;
  },
};
