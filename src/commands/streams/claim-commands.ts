// XCLAIM and XAUTOCLAIM, which transfer pending stream entries to another consumer.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { ConsumerGroup, RELEASED } from "./consumer-group.ts";
import { intervalArgument, isIdArgument, replyId } from "./id-text.ts";
import { Int64 } from "./int64.ts";
import { PendingEntries } from "./pending-entries.ts";
import { INVALID_ID, argumentForError } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { StreamCursor } from "./stream-cursor.ts";

export const claimCommands: readonly DataCommand[] = defineCommands("stream", [
  {
    name: "xclaim",
    id: 561,
    flags: ["write", "fast"],
    keyAccess: ["RW update"],
    tips: ["nondeterministic_output"],
    summary:
      "Transfers the given pending entries to a consumer if they have been idle for long enough.",
    syntax:
      "key group consumer min-idle-time:integer id [id ...] [IDLE ms:integer] " +
      "[TIME unix-time-milliseconds:unix-time] [RETRYCOUNT count:integer] [FORCE] [JUSTID] " +
      "[LASTID lastid]",
    since: "5.0.0",
    complexity: "O(M log N) for M IDs and N entries",
    events: { class: "t", name: "xgroup-createconsumer" },
    feed: "alreadyRecorded",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["returnsValue"],
    apply: xclaim,
  },
  {
    name: "xautoclaim",
    id: 562,
    flags: ["write", "fast"],
    keyAccess: ["RW delete"],
    tips: ["nondeterministic_output"],
    summary:
      "Scans a group's pending entries with a cursor and transfers the idle ones to a consumer.",
    syntax: "key group consumer min-idle-time:integer start:string [COUNT count:integer] [JUSTID]",
    since: "6.2.0",
    complexity: "O(M log N) for M entries scanned and N entries in total",
    costsByValue: true,
    events: { class: "t", name: "xgroup-createconsumer" },
    feed: "alreadyRecorded",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["returnsCountOrFew"],
    apply: xautoclaim,
  },
]);

/** XAUTOCLAIM's default COUNT, its exclusive limit, and the entries scanned per unit of COUNT. */
const COUNT_DEFAULT = 100;
const COUNT_END = 2 ** 59;
const SCANS_PER_CLAIM = 10;

// Scratch objects, valid only within one command.
const stream = new StreamCursor();
const group = new ConsumerGroup(stream);
const pending = new PendingEntries(group);
const id = new StreamId();
const start = new StreamId();
const lastId = new StreamId();
const retryCount = new Int64();
const requestedIds = new IdList();
const claimed = new IdList();
const deleted = new IdList();

interface ClaimOptions {
  readonly idleMsMin: number;
  deliveredMs: number;
  hasRetryCount: boolean;
  isForced: boolean;
  idsOnly: boolean;
}

/** Returns the min-idle-time with default options, or replies with an error and returns null. */
function parseMinIdle(
  { nowMs }: CommandContext,
  args: Args,
  command: string,
  reply: ReplyWriter,
): ClaimOptions | null {
  const idleMsMin = Math.max(0, integerArgument(args, 4));
  if (!Number.isNaN(idleMsMin)) {
    return { idleMsMin, deliveredMs: nowMs, hasRetryCount: false, isForced: false, idsOnly: false };
  }
  reply.error(`ERR Invalid min-idle-time argument for ${command}`);
  return null;
}

function xclaim(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!group.open(context, args, findKey(context, args, 1), reply)) return;
  const options = parseMinIdle(context, args, "XCLAIM", reply);
  if (options === null) return;
  requestedIds.clear();
  let index = 5;
  for (; index < args.count && isIdArgument(args, index, id); index++) requestedIds.push(id);
  const error = parseClaimOptions(args, index, context.nowMs, options);
  if (error !== undefined) {
    reply.error(error);
    return;
  }
  const isNewConsumer = group.touchConsumer(args, 3, context.nowMs, false);
  const hasMoved = lastId.compare(group.lastId) > 0;
  if (hasMoved) {
    group.lastId.copy(lastId);
    group.store(args, 2);
  }
  claimed.clear();
  deleted.clear();
  for (let position = 0; position < requestedIds.count; position++) {
    requestedIds.get(position, id);
    claimEntry(context, options, false);
  }
  markActive(args, context.nowMs);
  record(context, args, isNewConsumer, hasMoved);
  replyClaimed(options, reply);
  if (isNewConsumer) context.events?.modified(1);
}

/** Parses the options after the IDs. Returns an error message if they are invalid. */
function parseClaimOptions(
  args: Args,
  from: number,
  nowMs: number,
  options: ClaimOptions,
): string | undefined {
  lastId.setMin();
  for (let index = from; index < args.count; index++) {
    const hasValue = index + 1 < args.count;
    if (args.is(index, "FORCE")) options.isForced = true;
    else if (args.is(index, "JUSTID")) options.idsOnly = true;
    else if (hasValue && (args.is(index, "IDLE") || args.is(index, "TIME"))) {
      const value = integerArgument(args, index + 1);
      const option = args.is(index, "IDLE") ? "IDLE" : "TIME";
      if (Number.isNaN(value)) return `ERR Invalid ${option} option argument for XCLAIM`;
      const ms = option === "IDLE" ? nowMs - value : value;
      // A negative or future time is replaced with the current time.
      options.deliveredMs = ms < 0 || ms > nowMs ? nowMs : ms;
      index++;
    } else if (hasValue && args.is(index, "RETRYCOUNT")) {
      if (!retryCount.parse(args, ++index)) {
        return "ERR Invalid RETRYCOUNT option argument for XCLAIM";
      }
      options.hasRetryCount = !retryCount.isNegative;
    } else if (hasValue && args.is(index, "LASTID")) {
      if (!isIdArgument(args, ++index, lastId)) return INVALID_ID;
    } else return `ERR Unrecognized XCLAIM option '${argumentForError(args, index)}'`;
  }
  return undefined;
}

/**
 * Claims the entry `id` if it is pending (or FORCE is set) and has been idle long enough. If the
 * entry has been deleted, it is removed from the pending entries instead. An entry that XNACK
 * released needs no idle time, but with `respectsRetryDelay` its retry delay must have ended.
 */
function claimEntry(
  context: CommandContext,
  options: ClaimOptions,
  respectsRetryDelay: boolean,
): void {
  const { idleMsMin, deliveredMs, hasRetryCount, isForced, idsOnly } = options;
  const { nowMs } = context;
  if (!stream.seek(id)) {
    if (pending.remove(id)) deleted.push(id);
    return;
  }
  if (!pending.find(id)) {
    if (!isForced) return;
    pending.consumer = 0;
    pending.deliveries.setNumber(1);
  } else if (pending.consumer === RELEASED) {
    if (respectsRetryDelay && pending.timeMs > nowMs) return;
  } else if (idleMsMin > 0 && nowMs - pending.timeMs < idleMsMin) return;
  if (hasRetryCount) pending.deliveries.copy(retryCount);
  else if (!idsOnly) pending.countDelivery(context);
  pending.timeMs = deliveredMs;
  pending.assignTo(group.consumer.number, id);
  claimed.push(id);
}

function record(
  context: CommandContext,
  args: Args,
  isNewConsumer: boolean,
  lastIdChanged: boolean,
): void {
  context.recorder?.onGroupDelivery(args, {
    group,
    keyIndex: 1,
    groupIndex: 2,
    isNewConsumer,
    lastIdChanged,
    delivered: claimed,
    deliveredFrom: 0,
    deliveredEnd: claimed.count,
    dropped: deleted,
  });
}

/** Updates the consumer's active time if any entries were claimed. */
function markActive(args: Args, nowMs: number): void {
  if (claimed.count === 0) return;
  group.consumer.activeMs = nowMs;
  group.storeConsumer(args, 3, nowMs);
}

function replyClaimed({ idsOnly }: ClaimOptions, reply: ReplyWriter): void {
  reply.array(claimed.count);
  for (let position = 0; position < claimed.count; position++) {
    claimed.get(position, id);
    if (idsOnly) {
      replyId(id, reply);
    } else {
      stream.seek(id);
      stream.replyEntry(reply);
    }
  }
}

function xautoclaim(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = parseMinIdle(context, args, "XAUTOCLAIM", reply);
  if (options === null) return;
  if (!intervalArgument(args, 5, true, start, reply)) return;
  let countMax = COUNT_DEFAULT;
  for (let index = 6; index < args.count; index++) {
    if (index + 1 < args.count && args.is(index, "COUNT")) {
      countMax = integerArgument(args, ++index);
      if (countMax >= 1 && countMax < COUNT_END) continue;
      reply.error("ERR COUNT must be > 0");
      return;
    }
    if (!args.is(index, "JUSTID")) {
      reply.error(SYNTAX_ERROR);
      return;
    }
    options.idsOnly = true;
  }
  if (!group.open(context, args, findKey(context, args, 1), reply)) return;
  const isNewConsumer = group.touchConsumer(args, 3, context.nowMs, false);
  claimFrom(context, options, countMax);
  markActive(args, context.nowMs);
  record(context, args, isNewConsumer, false);
  reply.array(3);
  replyId(start, reply);
  replyClaimed(options, reply);
  reply.array(deleted.count);
  for (let position = 0; position < deleted.count; position++) {
    deleted.get(position, id);
    replyId(id, reply);
  }
  if (isNewConsumer) context.events?.modified(1);
}

/** Claims pending entries from `start` on, and sets `start` to the next cursor (0-0 at the end). */
function claimFrom(context: CommandContext, options: ClaimOptions, countMax: number): void {
  claimed.clear();
  deleted.clear();
  let scansLeft = countMax * SCANS_PER_CLAIM;
  let more = pending.seek(start);
  while (more && scansLeft-- > 0 && claimed.count + deleted.count < countMax) {
    pending.readId(id);
    claimEntry(context, options, true);
    start.copy(id);
    // `increment` fails at the maximum ID, after which nothing can be pending.
    more = start.increment() && pending.seek(start);
  }
  if (more) pending.readId(start);
  else start.setMin();
}
