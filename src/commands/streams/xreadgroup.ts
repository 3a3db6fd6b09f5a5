// XREADGROUP: entries of streams for a consumer of a group, new ones or those it has pending.
import type { Args } from "../../resp/args.ts";
import type { Reply } from "../../resp/reply.ts";
import { findKey, NO_KEYS, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import type { Ref } from "../../keyspace/keyspace.ts";
import { ConsumerGroup } from "./consumer-group.ts";
import { idArgument, replyId } from "./id-text.ts";
import { PendingEntries } from "./pending-entries.ts";
import { beginStream, beginStreams, noReply, ReadOptions } from "./read-options.ts";
import { beginReading, noteRead } from "./reading-progress.ts";
import { noGroup } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { openStream, Stream } from "./stream.ts";

export const xreadgroupCommand: DataCommand = defineCommand("stream", {
  name: "xreadgroup",
  flags: ["write", "blocking", "movablekeys"],
  keys: { ...NO_KEYS, keyword: { word: "STREAMS", from: 4 } },
  keyAccess: ["RO access"],
  summary: "Entries of streams for a consumer of a group: new ones, or those it has pending.",
  syntax:
    "GROUP group consumer [COUNT count:integer] [MAXCOUNT maxcount:integer] " +
    "[MAXSIZE maxsize:integer] [BLOCK milliseconds:integer] [NOACK] " +
    "STREAMS key [key ...] id [id ...]",
  since: "5.0.0",
  complexity: "O(M log N) for each stream: N entries, M of them in the reply",
  costsByValue: true,
  apply: xreadgroup,
  waits: {
    timeoutMs: (args) => options.waitMs(args, true),
    keys: (args) => options.keysOf(args, true),
    isReady,
    nothing: (reply) => reply.nilArray(),
    endsOnWrongType: true,
  },
});

// Used within one command only.
const options = new ReadOptions();
const stream = new Stream();
const group = new ConsumerGroup(stream);
const pending = new PendingEntries(group);
const id = new StreamId();
const topId = new StreamId();
/** Ids that were asked for, one for each stream. */
const asked = new IdList();
/** Ids that are delivered, stream after stream. */
const delivered = new IdList();
/** Numbers of the streams that have an answer, and how many ids each delivers. */
const served: number[] = [];
const counts: number[] = [];

function xreadgroup(context: CommandContext, args: Args, reply: Reply): void {
  if (!options.parse(args, true, context.nowMs, reply)) return;
  asked.clear();
  delivered.clear();
  served.length = 0;
  counts.length = 0;
  const { keysIndex, streamCount } = options;
  for (let place = 0; place < streamCount; place++) {
    const ref = readKey(context, args, keysIndex + place);
    if (!openGroup(context, args, place, ref, reply)) return;
    asked.push(id);
  }
  for (let place = 0; place < streamCount && !options.budget.isSpent; place++) {
    takeStream(context, args, place);
  }
  if (served.length === 0) reply.nilArray();
  else replyDelivered(context, args, reply);
}

/**
 * Opens a stream, finds the group and sets `id` to what is asked for; replies with an error and
 * says false when that cannot be.
 */
function openGroup(
  context: CommandContext,
  args: Args,
  place: number,
  ref: Ref,
  reply: Reply,
): boolean {
  const { groupIndex, keysIndex, streamCount } = options;
  const index = keysIndex + place;
  if (!openStream(stream, context, args, index, ref, reply)) return false;
  if (!group.find(args, groupIndex)) {
    reply.error(`${noGroup(args, index, groupIndex)} in XREADGROUP with GROUP option`);
    return false;
  }
  const idIndex = index + streamCount;
  if (args.is(idIndex, "$") || args.is(idIndex, "+")) {
    reply.error(meaningless(args.text(idIndex)));
    return false;
  }
  // The greatest id stands for new entries: none is above it.
  if (!args.is(idIndex, ">")) return idArgument(args, idIndex, id, reply);
  id.setMax();
  return true;
}

function meaningless(text: string): string {
  return (
    `ERR The ${text} ID is meaningless in the context of XREADGROUP: you want to read the ` +
    `history of this consumer by specifying a proper ID, or use the > ID to get new messages. ` +
    `The ${text} ID would just return an empty result set.`
  );
}

/** Makes all changes that the delivery from one stream means, and notes what is delivered. */
function takeStream(context: CommandContext, args: Args, place: number): void {
  const { groupIndex, keysIndex } = options;
  const index = keysIndex + place;
  stream.open(context, args, index, findKey(context, args, index));
  group.find(args, groupIndex);
  asked.get(place, id);
  const before = delivered.count;
  const isHistory = !id.isMax;
  const hasAnswer = isHistory || hasNew();
  if (!isHistory && hasAnswer) noteNew();
  const isPending = !isHistory && hasAnswer && !options.noAcknowledge;
  const isNewConsumer = group.takeConsumer(args, groupIndex + 1, context.nowMs, isPending);
  if (isHistory) {
    noteHistory();
    if (options.budget.isLimited) keepWithinBudget(before);
  }
  if (hasAnswer) {
    served.push(place);
    counts.push(delivered.count - before);
  }
  if (isHistory) deliverAgain(before, context.nowMs);
  if (isPending) deliver(before, context.nowMs);
  const hasMoved = hasAnswer && !isHistory;
  if (hasMoved) group.store(args, groupIndex);
  context.recorder?.served(args, {
    group,
    keyIndex: index,
    groupIndex,
    isNewConsumer,
    hasMoved,
    taken: delivered,
    takenFrom: isHistory || isPending ? before : delivered.count,
    dropped: null,
  });
}

/** Whether the stream has entries that the group has not read. */
function hasNew(): boolean {
  if (group.lastId.compare(stream.lastId) >= 0 || !stream.last()) return false;
  stream.readId(topId);
  return topId.compare(group.lastId) > 0;
}

/** Notes the entries that the group has not read, and that it reads them. */
function noteNew(): void {
  beginReading(stream);
  id.copy(group.lastId);
  id.increment();
  stream.seek(id);
  const { budget } = options;
  for (let left = options.most; left > 0 && !stream.value.isAtEnd && !budget.isSpent; left--) {
    if (budget.isLimited) budget.take(stream);
    stream.readId(id);
    delivered.push(id);
    noteRead(group, id);
    stream.value.next();
  }
}

/** Notes the pending entries of the consumer above the id that was asked for. */
function noteHistory(): void {
  const { number } = group.consumer;
  id.increment();
  pending.seekOwned(number, id);
  for (let left = options.most; left > 0 && pending.isOnOwned(number); left--) {
    pending.readOwnedId(id);
    delivered.push(id);
    stream.value.next();
  }
}

/** Leaves out noted entries, from a place in `delivered` on, for which there is no room. */
function keepWithinBudget(from: number): void {
  const { budget } = options;
  let end = from;
  for (; end < delivered.count && !budget.isSpent; end++) {
    delivered.get(end, id);
    budget.take(stream.seek(id) ? stream : null);
  }
  delivered.count = end;
}

/** Delivers entries, from a place in `delivered` on, each for the first time to its consumer. */
function deliver(from: number, nowMs: number): void {
  const { number } = group.consumer;
  // In two rounds, so that each writes in the order of keys.
  for (let at = from; at < delivered.count; at++) {
    delivered.get(at, id);
    pending.deliver(number, nowMs, id);
  }
  for (let at = from; at < delivered.count; at++) {
    delivered.get(at, id);
    pending.own(number, id);
  }
}

/** Delivers pending entries once more, if the stream still has them. */
function deliverAgain(from: number, nowMs: number): void {
  for (let at = from; at < delivered.count; at++) {
    delivered.get(at, id);
    if (!stream.seek(id)) continue;
    pending.find(id);
    pending.timeMs = nowMs;
    pending.deliveries.add(1);
    pending.put(id);
  }
}

function replyDelivered(context: CommandContext, args: Args, reply: Reply): void {
  beginStreams(served.length, reply);
  let at = 0;
  for (let place = 0; place < served.length; place++) {
    const index = options.keysIndex + served[place]!;
    stream.open(context, args, index, findKey(context, args, index));
    beginStream(args, index, reply);
    const count = counts[place]!;
    reply.array(count);
    for (const end = at + count; at < end; at++) {
      delivered.get(at, id);
      replyEntryOrNil(reply);
    }
  }
}

/** Replies with the entry `id`, without fields when the stream has it no longer. */
function replyEntryOrNil(reply: Reply): void {
  if (stream.seek(id)) {
    stream.replyEntry(reply);
    return;
  }
  reply.array(2);
  replyId(id, reply);
  reply.nilArray();
}

function isReady(context: CommandContext, args: Args): boolean {
  if (!options.parse(args, true, context.nowMs, noReply)) return true;
  const { keysIndex, streamCount } = options;
  for (let place = 0; place < streamCount; place++) {
    const ref = findKey(context, args, keysIndex + place);
    if (!openGroup(context, args, place, ref, noReply)) return true;
    if (!id.isMax || hasNew()) return true;
  }
  return false;
}
