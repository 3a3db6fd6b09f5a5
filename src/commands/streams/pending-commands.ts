// XACK and XPENDING, which acknowledge and list the pending entries of a consumer group.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import { ConsumerGroup, RELEASED } from "./consumer-group.ts";
import { idArguments, intervalArgument, replyId } from "./id-text.ts";
import { NameIterator } from "./name-iterator.ts";
import { PendingEntries } from "./pending-entries.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { openStream, StreamCursor } from "./stream-cursor.ts";

export const pendingCommands: readonly DataCommand[] = defineCommands("stream", [
  {
    name: "xack",
    id: 559,
    flags: ["write", "fast"],
    keyAccess: ["RW update"],
    summary: "Acknowledges entries for a consumer group and returns how many of them were pending.",
    syntax: "key group id [id ...]",
    since: "5.0.0",
    complexity: "O(M log N) for M IDs and N entries",
    events: "invalidatesKey",
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: xack,
  },
  {
    name: "xpending",
    id: 560,
    flags: ["readonly"],
    tips: ["nondeterministic_output"],
    summary: "Lists or counts the entries that a consumer group has received but not acknowledged.",
    syntax:
      "key group [[IDLE min-idle-time:integer] start:string end:string count:integer [consumer]]",
    since: "5.0.0",
    complexity: "O(log N + M) for M entries scanned, or O(C log N) for C consumers without a range",
    costsByValue: true,
    reportsElapsedTime: true,
    apply: xpending,
  },
]);

// Scratch objects, valid only within one command. `lookup` is a second cursor on the stream.
const stream = new StreamCursor();
const group = new ConsumerGroup(stream);
const pending = new PendingEntries(group);
const names = new NameIterator(stream);
const lookup = new StreamCursor(1);
const lookupGroup = new ConsumerGroup(lookup);
const lookupPending = new PendingEntries(lookupGroup);
const id = new StreamId();
const start = new StreamId();
const end = new StreamId();
const ids = new IdList();
/** The consumer number for each ID in `ids`, or 0 if the entry is not pending. */
const consumers: number[] = [];

function xack(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = findKey(context, args, 1);
  if (!openStream(stream, context, args, 1, ref, reply)) return;
  if (!group.find(args, 2)) {
    reply.integer(0);
    return;
  }
  if (!idArguments(args, 3, ids, reply)) return;
  consumers.length = 0;
  // Use two passes, so that each stays within one key range of the map.
  for (let position = 0; position < ids.count; position++) {
    ids.get(position, id);
    consumers.push(pending.removeById(id));
  }
  let removed = 0;
  for (let position = 0; position < ids.count; position++) {
    const consumer = consumers[position]!;
    if (consumer === 0) continue;
    ids.get(position, id);
    pending.disown(consumer, id);
    removed++;
  }
  reply.integer(removed);
}

let countMax = 0;
let idleMsMin = 0;
let consumerIndex = 0;

/** Parses the arguments after the group. If invalid, replies with an error and returns false. */
function parseRange(args: Args, reply: ReplyWriter): boolean {
  countMax = 0;
  idleMsMin = 0;
  consumerIndex = 0;
  if (args.count === 3) return true;
  if (args.count < 6 || args.count > 9) {
    reply.error(SYNTAX_ERROR);
    return false;
  }
  let index = 3;
  if (args.is(3, "IDLE")) {
    idleMsMin = integerArgument(args, 4);
    if (Number.isNaN(idleMsMin) || args.count < 8) {
      reply.error(Number.isNaN(idleMsMin) ? NOT_AN_INTEGER : SYNTAX_ERROR);
      return false;
    }
    index = 5;
  }
  countMax = Math.max(0, integerArgument(args, index + 2));
  if (Number.isNaN(countMax)) {
    reply.error(NOT_AN_INTEGER);
    return false;
  }
  if (!intervalArgument(args, index, true, start, reply)) return false;
  if (!intervalArgument(args, index + 1, false, end, reply)) return false;
  if (index + 3 < args.count) consumerIndex = index + 3;
  return true;
}

function xpending(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!parseRange(args, reply)) return;
  const ref = readKey(context, args, 1);
  if (!group.open(context, args, ref, reply)) return;
  lookup.open(context, args, 1, ref);
  lookupGroup.number = group.number;
  if (args.count === 3) {
    replySummary(reply);
    return;
  }
  if (consumerIndex !== 0 && !group.findConsumer(args, consumerIndex)) {
    reply.array(0);
    return;
  }
  const consumer = consumerIndex === 0 ? 0 : group.consumer.number;
  pending.list(ids, consumer, countMax, start, end, (each) => isIdle(each, context.nowMs));
  replyFound(context.nowMs, reply);
}

/** The number of pending entries of each consumer, in the order of their names. */
const counts: number[] = [];

function replySummary(reply: ReplyWriter): void {
  const { count } = pending;
  reply.array(4);
  reply.integer(count);
  if (count === 0) {
    reply.nil();
    reply.nil();
    reply.nilArray();
    return;
  }
  pending.readId(id);
  replyId(id, reply);
  stream.key.groupEnd(group.number).seek(stream.value);
  stream.value.previous();
  pending.readId(id);
  replyId(id, reply);
  counts.length = 0;
  for (let more = names.consumers(group.number); more; more = names.next()) {
    group.readConsumer();
    counts.push(lookupPending.countOf(group.consumer.number));
  }
  reply.array(counts.filter((each) => each > 0).length);
  let more = names.consumers(group.number);
  for (let position = 0; more; position++, more = names.next()) {
    if (counts[position] === 0) continue;
    reply.array(2);
    names.replyName(reply);
    reply.bulkText(String(counts[position]));
  }
}

function isIdle(entryId: StreamId, nowMs: number): boolean {
  if (idleMsMin === 0) return true;
  if (!lookupPending.find(entryId)) return false;
  return lookupPending.consumer === RELEASED || nowMs - lookupPending.timeMs >= idleMsMin;
}

function replyFound(nowMs: number, reply: ReplyWriter): void {
  reply.array(ids.count);
  for (let position = 0; position < ids.count; position++) {
    ids.get(position, id);
    pending.find(id);
    reply.array(4);
    replyId(id, reply);
    lookupGroup.replyConsumerName(pending.consumer, reply);
    reply.integer(pending.consumer === RELEASED ? -1 : pending.idleMs(nowMs));
    pending.deliveries.reply(reply);
  }
}
