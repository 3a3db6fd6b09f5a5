// The interpreter of encoded operations. It runs the writes of Raft log entries and the reads
// between them. For scripts, a leader has a second instance, whose changes are rolled back.
import { SHORT_REPLY_BYTES_MAX } from "../../commands/internal/pipeline-reply.ts";
import { WIDE_ZERO } from "../../base/zero.ts";
import { DbError } from "../../base/errors.ts";
import { strict } from "../../base/invariant.ts";
import { applyObserved, matchesArity } from "../../commands/arguments.ts";
import type {
  NonKeyspaceState,
  DataCommand,
  PinnedValues,
  ShardSplit,
} from "../../commands/command.ts";
import {
  firstSlotOf,
  isForOtherShard,
  WRONG_SHARD_ERROR,
} from "../../commands/internal/operation-keys.ts";
import {
  decodeOperation,
  hasOrigin,
  isOrderedRetry,
  operationCommandId,
  operationDatabase,
  operationKind,
  type OperationOrigin,
  readOrigin,
} from "../../commands/internal/operation.ts";
import { applyQueuedRead } from "../reads/overloaded-reads.ts";
import type { CommandTable } from "../../commands/table.ts";
import { Args } from "../../resp/args.ts";
import type { NullReplyWriter, ReplyWriter } from "../../resp/reply-writer.ts";
import { REPLY_MARGIN_BYTES, RespWriter } from "../../resp/writer.ts";
import { ApplyContext } from "./apply-context.ts";
import { OVERTAKEN_ERROR, type SessionTable, sharedCopyOf } from "./session-table.ts";
import { entrySupports, SEMANTICS_OF } from "../../base/features.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import type { EntryHeader } from "./entry-header.ts";
import { limits } from "../../base/limits/limits.ts";

/** Runs single operations. Its callers iterate over entries and route the replies. */
export class OperationRunner implements NonKeyspaceState {
  readonly context: ApplyContext;
  /**
   * The context for reads. Only this replica runs them, so they must not advance the random number
   * generator that writes use.
   */
  readonly reading: ApplyContext;
  sessions: SessionTable;
  /** The time of the shard clock, in Unix ms. It is the only clock that writes see. */
  timeMs: number = WIDE_ZERO;
  /** The latest hybrid logical timestamp of an entry, in Unix ms. 0 if none had one. */
  hlcMs = 0;
  /** The arguments of the operation that ran last. */
  readonly args: Args = new Args();
  /**
   * The origin of the last operation that had one. An origin is the session ID and sequence number
   * by which a retry of a forwarded write is detected.
   */
  readonly origin: OperationOrigin = { session: 0, sequence: 0, acknowledged: 0, protocol: 2 };
  /**
   * Captures replies for the session table. Those that it can store are the same bytes on every
   * replica. A longer one is built only for a recipient.
   */
  readonly capture: RespWriter = new RespWriter(4096, 2 * (limits.longRepliesBytesMax + 4096));
  /** The number of operations that the last call to `runSeries` ran. */
  seriesLength = 0;
  /** The offset of the last reply of that series in its writer. */
  lastReplyFrom = 0;
  /**
   * The last write passed to `run` was skipped without a reply, because it may be a retry whose
   * stored reply has been discarded.
   */
  isReplyDiscarded = false;
  /** The last write with an origin was refused, because a later one of its session had run. */
  isOvertaken = false;
  readonly split: (split: ShardSplit) => void;
  readonly #commands: CommandTable<DataCommand>;

  constructor(
    keyspace: ShardKeyspace,
    sessions: SessionTable,
    commands: CommandTable<DataCommand>,
    split: (split: ShardSplit) => void,
  ) {
    this.split = split;
    this.context = new ApplyContext(keyspace);
    this.reading = new ApplyContext(keyspace, this.context.systemChanges);
    this.context.state = this.reading.state = this;
    this.sessions = sessions;
    this.#commands = commands;
  }

  /** Sets the time, the random seeds and the command semantics for the operations of an entry. */
  beginEntry(header: EntryHeader, index: number): void {
    const { context, reading } = this;
    context.seed(header.seed1, header.seed2);
    context.workMax = reading.workMax = header.workMax;
    context.semantics = this.sessions.semantics = header.semantics;
    context.index = index;
    context.position = 0;
    context.localSession = null;
    context.keyspace.writing.keepsFieldOrder = header.semantics >= SEMANTICS_OF.hashInsertionOrder;
    if (header.hlcMs > this.hlcMs) this.hlcMs = header.hlcMs;
    this.advanceClock(header.timeMs);
  }

  advanceClock(timeMs: number): void {
    const { context, reading } = this;
    if (timeMs > this.timeMs) this.timeMs = timeMs;
    context.nowMs = reading.nowMs = context.keyspace.writing.nowMs = this.timeMs;
  }

  rewindClock(timeMs: number): void {
    if (timeMs >= this.timeMs) return;
    this.timeMs = timeMs;
    this.advanceClock(timeMs);
    this.sessions.rewind(timeMs);
  }

  runPinned(pinned: PinnedValues, run: () => void): void {
    this.context.runPinned(pinned, run);
  }

  read(data: Uint8Array, view: DataView, at: number, reply: ReplyWriter): void {
    const { args, reading } = this;
    decodeOperation(data, view, at, args);
    reading.database = operationDatabase(data, at);
    reading.work = 0;
    const command = this.#commandAt(view, at, args);
    if (reading.keyspace.pages === null) command.apply(reading, args, reply);
    else applyQueuedRead(command, reading, args, reply);
  }

  /** Runs the write at offset `at`, and returns the offset of the next one. */
  run(data: Uint8Array, view: DataView, at: number, reply: ReplyWriter): number {
    const { args, context } = this;
    const next = decodeOperation(data, view, at, args);
    const command = this.#commandAt(view, at, args);
    context.beginWrite(operationDatabase(data, at));
    this.isReplyDiscarded = false;
    if (!hasOrigin(data, at)) this.#apply(command, reply, at);
    else this.#runOnce(command, data, view, at, args, reply);
    context.position++;
    return next;
  }

  /** Whether the write at offset `at` may use the fast path, {@link runSeries}. */
  mayRunSeries(data: Uint8Array, at: number): boolean {
    return (
      this.context.observer === null && this.context.stepFilter === null && !hasOrigin(data, at)
    );
  }

  /**
   * The fast path for consecutive writes of the same command, which is looked up only once.
   * {@link mayRunSeries} must be true for the first write.
   *
   * @param countMax The maximum number to run. At least this many operations must follow.
   * @param bytesMax Stops at the first operation that has at least this size.
   * @param writer Receives the replies back to back.
   * @returns The offset of the next operation. `seriesLength` has the number that ran, even if one
   * throws.
   */
  runSeries(
    data: Uint8Array,
    view: DataView,
    from: number,
    countMax: number,
    bytesMax: number,
    writer: RespWriter | NullReplyWriter,
  ): number {
    strict.invariant?.(
      this.mayRunSeries(data, from),
      "a write that has an origin or is observed runs individually",
    );
    const { args, context } = this;
    const { prefetch } = context.keyspace;
    const { recorder } = context;
    const kind = operationKind(data, view, from);
    let command: DataCommand | null = null;
    let count = 0;
    let at = from;
    let writtenTo = writer.length;
    this.seriesLength = 0;
    try {
      while (this.seriesLength < countMax && operationKind(data, view, at) === kind) {
        const next = decodeOperation(data, view, at, args);
        if (next - at >= bytesMax) break;
        if (command === null || args.count !== count) command = this.#commandAt(view, at, args);
        count = args.count;
        context.beginWrite(operationDatabase(data, at));
        if (recorder === null) command.apply(context, args, writer);
        else recorder.run(command, context, args, writer);
        this.lastReplyFrom = writtenTo;
        writtenTo = writer.length;
        context.position++;
        context.localSequence++;
        prefetch.index++;
        this.seriesLength++;
        at = next;
        // The caller must be able to replace a reply that the client cannot get.
        if (writtenTo > REPLY_MARGIN_BYTES) break;
      }
    } catch (error) {
      writer.truncate(writtenTo);
      throw error;
    }
    return at;
  }

  #apply(command: DataCommand, reply: ReplyWriter, at: number): void {
    const { args, context } = this;
    if (context.stepFilter === null) applyObserved(command, context, args, reply);
    else context.stepFilter.runOperation(command, context, args, reply, at);
  }

  #commandAt(view: DataView, at: number, args: Args): DataCommand {
    const id = operationCommandId(view, at);
    const command = this.#commands.byId(id);
    if (command !== undefined && matchesArity(command.arity, args.count)) return command;
    throw new DbError(
      "BAD_ENTRY",
      "a Raft log entry contains a command that this release does not support",
      {
        id,
        at,
        arguments: args.count,
      },
    );
  }

  /** Runs a write that has an origin, and so may be retried. A duplicate gets the stored reply. */
  #runOnce(
    command: DataCommand,
    data: Uint8Array,
    view: DataView,
    at: number,
    args: Args,
    reply: ReplyWriter,
  ): void {
    const { context, capture, origin } = this;
    readOrigin(data, view, at, origin);
    const { session, sequence, acknowledged } = origin;
    const lookup = this.sessions.checkIn(session, sequence, acknowledged, context.nowMs);
    this.isOvertaken =
      isOrderedRetry(data, at) &&
      lookup.kind === "new" &&
      entrySupports(context.semantics, "orderedRetries") &&
      this.sessions.hasLaterReply(session, sequence);
    if (lookup.kind === "forgotten") {
      this.isReplyDiscarded = true;
      return;
    }
    if (lookup.kind === "duplicate") {
      reply.raw(lookup.reply);
      return;
    }
    capture.reset(origin.protocol);
    capture.recipient = reply;
    if (isForOtherShard(context.keyspace.ownership, command, args)) {
      capture.error(WRONG_SHARD_ERROR);
    } else if (this.isOvertaken) {
      capture.error(OVERTAKEN_ERROR);
    } else {
      context.remoteSession = session;
      try {
        this.#apply(command, capture, at);
      } finally {
        context.remoteSession = 0;
      }
    }
    const { overflowed } = capture;
    let bytes: Uint8Array | null;
    if (overflowed) bytes = capture.passOverflowTo(reply);
    else if (capture.length > SHORT_REPLY_BYTES_MAX) bytes = capture.take();
    else bytes = sharedCopyOf(capture.bytes, capture.length);
    this.sessions.store(session, sequence, bytes, firstSlotOf(command, args));
    if (!overflowed) reply.raw(bytes!);
  }
}
