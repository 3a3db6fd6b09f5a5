// MULTI, EXEC and DISCARD. Queued commands are stored in encoded form, and EXEC
// submits them as one operation.
import { CORRUPT_VALUE_ERROR, unlessCorrupt } from "../../../storage/disk/value-log.ts";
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
import { abortTransaction, isOnceExec, permissionErrorOf } from "../../core/admission.ts";
import { noteFailedTransaction } from "../../core/setup-commands.ts";
import { argsFrom } from "../../../resp/args-builder.ts";
import { auditCommand } from "../../core/audit.ts";
import { type CommandEntry, ONCE_ARGUMENTS } from "../../core/command-entry.ts";
import { family } from "../../commands/family.ts";
import { Dispatch, type Feature } from "../../core/feature.ts";
import { logsReads, readContextOf, readModeOf } from "../../core/reads.ts";
import type { OpenTransaction, WatchedKeys } from "../../core/transaction-state.ts";
import { atomicCommands, canRollBack, execCommandOf, rollbackErrorOf } from "./atomic.ts";
import { onceCommands, tokenErrorOf, wrapExec, submitOnce } from "./once.ts";
import {
  endAsPreview,
  expectErrorOf,
  NEEDS_ATOMIC,
  previewCommands,
  previewErrorOf,
} from "./preview.ts";
import {
  execArguments,
  tooBig,
  withCurrentFunctions,
  withReplies,
  writeErrorOf,
} from "./queued-commands.ts";
import type { Session } from "../../core/session.ts";
import { WaitingExec } from "./waiting-exec.ts";
import { unwatch, watch } from "./watch.ts";

/** The backend, or what stands in for it if the transaction contains a flush. */
type Submitter = Pick<Session["server"]["backend"], "submit">;

/** The queue starts small, because `maxmemory-clients` counts only its used part. */
const QUEUE_BYTES_INITIAL = 1024;
/** The queue of a finished transaction, which the next MULTI takes, because allocating is slow. */
let spareQueue: OperationBuffer | null = null;

function queueInTransaction(session: Session, entry: CommandEntry, args: Args): boolean {
  const transaction = session.state.transaction!;
  switch (entry.name) {
    case "exec":
      runQueued(session, entry, transaction, null);
      return true;
    case "kv.once":
      if (isOnceExec(entry, args)) return runOnce(session, entry, transaction, args);
      break;
    case "kv.preview":
      runPreview(session, entry, transaction);
      return true;
    case "discard":
    case "reset":
    case "quit":
    case "multi":
    case "watch":
      return false;
    default:
  }
  const error = queueErrorOf(session, transaction, entry, args);
  if (error !== null) {
    session.reject(error);
    return true;
  }
  const { operations, starts } = transaction;
  if (entry.isWrite) {
    const rejection = session.server.batch.writeAdmission.errorForCommand(entry, args);
    if (rejection !== null) {
      transaction.failedByNode = true;
      session.reject(rejection);
      return true;
    }
  }
  const converted = session.server.sessionCommands[entry.index]?.operation?.(session, args);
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

function queueErrorOf(
  session: Session,
  transaction: OpenTransaction,
  entry: CommandEntry,
  args: Args,
): string | null {
  if (entry.notInTransaction) return "ERR Command not allowed inside a transaction";
  if (entry.data?.id === CommandId.expect) return expectErrorOf(session, transaction, args);
  return transaction.isAtomic ? rollbackErrorOf(entry) : null;
}

/** Handles KV.PREVIEW, which ends the transaction as EXEC does, but keeps the watched keys. */
function runPreview(session: Session, entry: CommandEntry, transaction: OpenTransaction): void {
  const { state } = session;
  const { watched } = state;
  state.watched = null;
  const rejection = transaction.entries.some(({ name }) => NEED_OUTCOME.has(name))
    ? "ERR KV.PREVIEW does not support transactions that contain SELECT or PUBLISH"
    : previewErrorOf(session, transaction);
  if (rejection !== null && !transaction.failed) {
    state.transaction = null;
    entry.rejectedCalls++;
    session.replyError(rejection);
  } else {
    endAsPreview(session, transaction);
    runQueued(session, entry, transaction, null);
  }
  state.watched = watched;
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
  const rejection =
    inner.count > 1
      ? wrongArity("exec")
      : permissionErrorOf(session, session.server.findCommand(inner)!, inner);
  if (rejection !== null) abortTransaction(session, rejection);
  else if (transaction.entries.some(({ name }) => NEED_OUTCOME.has(name))) {
    abortTransaction(
      session,
      "ERR KV.ONCE does not support transactions that contain SELECT or PUBLISH",
    );
  } else runQueued(session, entry, transaction, Buffer.from(args.bytesAt(1)));
  return true;
}

/**
 * Handles EXEC.
 *
 * @param token The idempotency token, or null if there is none.
 */
function runQueued(
  session: Session,
  entry: CommandEntry,
  open: OpenTransaction,
  token: Uint8Array | null,
): void {
  const transaction = open.failed ? open : withCurrentFunctions(session, open);
  if (typeof transaction === "string") {
    entry.rejectedCalls++;
    abortTransaction(session, transaction);
    return;
  }
  const { entries, failed, writes } = transaction;
  let submitter: Submitter = session.worker ?? session.server.backend;
  if (!failed) {
    session.server.services.crossSlotUse?.checkTransaction(transaction, session.state.watched);
    session.server.services.keyCounts?.observeTransaction(transaction, session.state.watched);
    const { server } = session;
    const rejection =
      (token === null ? null : server.standby?.writeRejection) ??
      (writes || token !== null ? writeErrorOf(session, transaction) : null) ??
      (token === null ? null : tokenErrorOf(session, token, transaction.operations.length === 0));
    if (rejection !== null) {
      entry.rejectedCalls++;
      open.failedByNode = true;
      abortTransaction(session, rejection);
      return;
    }
    for (const queued of entries) {
      queued.calls++;
      if (!queued.isFlush || entry.name === "kv.preview") continue;
      auditCommand(session, queued, "begun");
      submitter = server.services.search?.submitterOf(session, transaction) ?? submitter;
    }
  }
  entry.calls++;
  if (failed) entry.failedCalls++;
  execute(session, transaction, token, submitter);
}

/** The commands that can be rolled back, but must know whether their transaction has committed. */
const NEED_OUTCOME: ReadonlySet<string> = new Set(["select", "publish", "spublish"]);

function needsOutcome({ entries }: OpenTransaction): boolean {
  return entries.some((entry) => !canRollBack(entry) || NEED_OUTCOME.has(entry.name));
}

function execute(
  session: Session,
  transaction: OpenTransaction,
  token: Uint8Array | null,
  submitter: Submitter,
): void {
  session.state.transaction = null;
  session.state.execSequence = session.order.issued;
  const mode = readModeOf(session);
  const watched = session.state.watched;
  session.state.watched = null;
  if (transaction.failed) {
    if (transaction.failedByNode) noteFailedTransaction(session, transaction);
    session.replyError("EXECABORT Transaction discarded because of previous errors.");
    return;
  }
  const database = session.state.database;
  const isData = transaction.entries.every(({ data, isScript }) => data !== null || isScript);
  const isChecked = transaction.user === session.state.user;
  if (!isData && needsOutcome(transaction)) {
    executeAndWait(session, transaction, watched, token, submitter);
    return;
  }
  const operations = isData && isChecked ? transaction : withReplies(session, transaction);
  const args = execArguments(watched, operations);
  watched?.release();
  const isLogged = transaction.isLogged || logsReads(session);
  if (isLogged && !transaction.writes) session.state.loggedReadSequence = session.order.issued;
  const command = execCommandOf(transaction);
  if (token === null) submitExec(session, command, isLogged, mode, database, args, submitter);
  else {
    const once = wrapExec(session, token, transaction, args);
    const sequence = session.order.issued++;
    session.state.writtenSlots.note(once.command, once.args);
    submitter.submit(once.command, true, database, once.args, session, sequence);
  }
  const isRead = token === null && !transaction.isLogged;
  session.applyBackpressure(isRead ? args.count : 0, transaction.entries.length + 2, args);
  // The backend has copied the operations.
  const isFree = token === null && submitter === session.server.backend;
  if (isFree && transaction.operations.bytes.length === QUEUE_BYTES_INITIAL)
    spareQueue = transaction.operations;
}

/** Runs or submits a transaction whose session commands depend on its outcome. */
function executeAndWait(
  session: Session,
  transaction: OpenTransaction,
  watched: WatchedKeys | null,
  token: Uint8Array | null,
  submitter: Submitter,
): void {
  const { order, state } = session;
  const { database } = state;
  const mayReadNow = watched === null && order.canReplyDirectly;
  const sequence = order.issued++;
  const target = new WaitingExec(session, transaction);
  const plain = execArguments(watched, target.prepared);
  const { command, args } =
    token === null
      ? { command: execCommandOf(transaction), args: plain }
      : wrapExec(session, token, transaction, plain);
  const isLogged = token !== null || transaction.isLogged || logsReads(session);
  const context = mayReadNow && !isLogged ? readContextOf(session, command, args) : null;
  if (context === null) {
    if (isLogged) state.writtenSlots.note(command, args);
    submitter.submit(command, isLogged, database, args, target, sequence);
  } else target.readNow(command, context, args);
}

/** Runs a read-only transaction immediately if that is allowed, and otherwise submits it. */
function submitExec(
  session: Session,
  command: DataCommand,
  isLogged: boolean,
  mode: ReturnType<typeof readModeOf>,
  database: number,
  args: Args,
  submitter: Submitter,
): void {
  const { order, server } = session;
  const readsNow = !isLogged && order.canReplyDirectly;
  const context = readsNow ? readContextOf(session, execCommand, args, mode) : null;
  const sequence = order.issued++;
  server.batch.work += args.count;
  if (context !== null) {
    order.answered++;
    const from = server.writer.length;
    const encoder = session.usableEncoder;
    const reply = encoder?.begin(server.writer, true) ?? server.writer;
    if (unlessCorrupt(() => execCommand.apply(context, args, reply)) === null) {
      server.writer.truncate(from);
      session.meter?.onCorruptValue();
      server.writer.error(CORRUPT_VALUE_ERROR);
    } else encoder?.end(true);
    session.output.rejectIfTooLong(from);
    session.meter?.checkReply(server.writer, from);
  } else {
    if (isLogged) session.state.writtenSlots.note(command, args);
    submitter.submit(command, isLogged, database, args, session, sequence);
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
  if (session.state.transaction !== null) {
    reply.error("ERR MULTI calls can not be nested");
    return;
  }
  const operations = spareQueue ?? new OperationBuffer(QUEUE_BYTES_INITIAL);
  spareQueue = null;
  operations.clear();
  session.state.transaction = {
    failed: session.state.watched?.isIncomplete === true,
    failedByNode: session.state.watched?.isIncomplete === true,
    operations,
    starts: [],
    user: session.state.user,
    writes: false,
    isLogged: false,
    hasScripts: false,
    librariesVersion: session.server.services.libraries?.version,
    isAtomic: isAtomic || session.state.isAtomic,
    entries: [],
  };
  reply.ok();
}

function exec(_session: Session, _args: Args, reply: ReplyWriter): void {
  reply.error("ERR EXEC without MULTI");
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
    barrier: "localReads",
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
  commands: [...commands, ...onceCommands, ...previewCommands],
  commandsAfter: { "client|no-evict": atomicCommands },
  enqueue: queueInTransaction,
  runSpecial(session, entry, args) {
    if (entry.isOnce) return submitOnce(session, entry, args);
    if (entry.data?.id !== CommandId.expect) return Dispatch.proceed;
    session.replyError(NEEDS_ATOMIC);
    return Dispatch.done;
  },
};
