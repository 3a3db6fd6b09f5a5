// XREADGROUP, which delivers new or claimable entries to a consumer of a group, or returns its own
// pending entries (its history).
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, NO_KEYS, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand } from "../define.ts";
import { eventRanks } from "../internal/event-ranks.ts";
import type { Ref } from "../../storage/keyspace.ts";
import { entrySupports, UPGRADE_REQUIRED } from "../../base/features.ts";
import { ClaimableEntries } from "./claimable.ts";
import { ConsumerGroup } from "./consumer-group.ts";
import { moveToDeadLetters, rejectBadDeadLetterKey } from "./dead-letters.ts";
import { idArgument, replyId } from "./id-text.ts";
import { Int64 } from "./int64.ts";
import { PendingEntries } from "./pending-entries.ts";
import { beginStream, beginStreams, deadLettersAt, noReply, ReadOptions } from "./read-options.ts";
import { beginReading, recordRead } from "./reading-progress.ts";
import { noGroup } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { openStream, StreamCursor } from "./stream-cursor.ts";

export const xreadgroupCommand: DataCommand = defineCommand("stream", {
  name: "xreadgroup",
  id: 558,
  flags: ["write", "blocking", "movablekeys"],
  keys: { ...NO_KEYS, keyword: { word: "STREAMS", from: 4 }, storeAt: deadLettersAt },
  keyAccess: ["RO access"],
  summary:
    "Reads new entries, or the consumer's own pending entries, as a member of a consumer group.",
  syntax:
    "GROUP group consumer [COUNT count:integer] [MAXCOUNT maxcount:integer] " +
    "[MAXSIZE maxsize:integer] [BLOCK milliseconds:integer] " +
    "[CLAIM min-idle-time:integer [TRIES tries:integer DEADLETTER destination:key]] [NOACK] " +
    "STREAMS key [key ...] id [id ...]",
  since: "5.0.0",
  complexity: "O(M log N) per stream, with N entries in the stream and M returned",
  costsByValue: true,
  events: { class: "t", name: "xgroup-createconsumer", keys: "all" },
  feed: "alreadyRecorded",
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
  memory: ["returnsCountOrAll"],
  crossShard: "readsStreams",
  apply: xreadgroup,
  waits: {
    timeoutMs: (args) => options.waitMs(args, true),
    keys: (args) => options.keysOf(args, true),
    isReady,
    writesBeforeBlocking: touchesConsumer,
    readyAt,
    isTimed: (args) => options.parse(args, true, 0, noReply) && options.claimMs >= 0,
    replyEmpty: (reply) => reply.nilArray(),
    endsOnWrongType: true,
  },
});

/** The precision of a blocked consumer's seen time. Changing it changes how log entries replay. */
const SEEN_PRECISION_MS = 1000;

// Scratch objects, valid only within one command.
const options = new ReadOptions();
const stream = new StreamCursor();
const group = new ConsumerGroup(stream);
const pending = new PendingEntries(group);
const claimable = new ClaimableEntries(pending, options);
const id = new StreamId();
const topId = new StreamId();
/** The requested ID for each stream. */
const requestedIds = new IdList();
/** The IDs to deliver, for all streams in order. */
const delivered = new IdList();
/** The positions of the streams that are in the reply, and the number of IDs for each. */
const served: number[] = [];
const counts: number[] = [];
/** The argument indexes of the streams in which the command has created its consumer. */
const withNewConsumer: number[] = [];
/** With CLAIM, the idle time and delivery count for each ID. Null for a history read. */
const claimInfos: ({ readonly idleMs: number; readonly deliveries: Int64 } | null)[] = [];
const NEW_ENTRY_INFO = { idleMs: 0, deliveries: new Int64() };

function xreadgroup(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!options.parse(args, true, context.nowMs, reply, context)) return;
  if (options.claimMs >= 0) {
    if (!entrySupports(context.semantics, "queuesAndLocks")) {
      reply.error(UPGRADE_REQUIRED);
      return;
    }
    claimInfos.length = 0;
  }
  requestedIds.clear();
  delivered.clear();
  served.length = 0;
  counts.length = 0;
  withNewConsumer.length = 0;
  const { keysIndex, streamCount, deadIndex } = options;
  for (let position = 0; position < streamCount; position++) {
    const ref = readKey(context, args, keysIndex + position);
    if (!openGroup(context, args, position, ref, reply)) return;
    requestedIds.push(id);
  }
  if (deadIndex !== 0) {
    const sources = { first: keysIndex, last: keysIndex + streamCount - 1 };
    if (rejectBadDeadLetterKey(context, args, deadIndex, sources, reply)) return;
  }
  for (let position = 0; position < streamCount && !options.budget.isSpent; position++) {
    deliverFromStream(context, args, position);
  }
  if (served.length === 0) reply.nilArray();
  else replyDelivered(context, args, reply);
  // These events follow those of all dead letters.
  if (!context.events) return;
  eventRanks.advance();
  for (const index of withNewConsumer) context.events.modified(index);
}

/**
 * Opens a stream, loads the group and sets `id` to the requested ID. On failure, replies with an
 * error and returns false.
 */
function openGroup(
  context: CommandContext,
  args: Args,
  position: number,
  ref: Ref,
  reply: ReplyWriter,
): boolean {
  const { groupIndex, keysIndex, streamCount } = options;
  const index = keysIndex + position;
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
  // The maximum ID stands for `>` (new entries), since no entry can follow it.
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

/** Applies all changes for the delivery from one stream, and adds the IDs to `delivered`. */
function deliverFromStream(context: CommandContext, args: Args, position: number): void {
  const { groupIndex, keysIndex } = options;
  const index = keysIndex + position;
  stream.open(context, args, index, findKey(context, args, index));
  group.find(args, groupIndex);
  requestedIds.get(position, id);
  const before = delivered.count;
  const isHistory = !id.isMax;
  if (!isHistory && options.claimMs >= 0) collectClaimable(context, args, index);
  const newFrom = delivered.count;
  if (!isHistory && hasNew()) collectNew(context, options.countMax - (newFrom - before));
  const lastIdChanged = delivered.count > newFrom;
  if (!isHistory && delivered.count === before && wasSeenRecently(context, args)) return;
  const isPending = lastIdChanged && !options.noAcknowledge;
  const isActive = isPending || newFrom > before;
  const isNewConsumer = group.touchConsumer(args, groupIndex + 1, context.nowMs, isActive);
  if (isNewConsumer) withNewConsumer.push(index);
  if (isHistory) {
    collectHistory();
    if (options.budget.isLimited) keepWithinBudget(before);
  }
  if (isHistory || delivered.count > before) {
    served.push(position);
    counts.push(delivered.count - before);
  }
  if (options.claimMs >= 0) {
    claim(context, before, newFrom);
    while (claimInfos.length < delivered.count) claimInfos.push(isHistory ? null : NEW_ENTRY_INFO);
  }
  if (isHistory) deliverAgain(context, before);
  if (isPending) deliver(newFrom, context.nowMs);
  if (lastIdChanged) group.store(args, groupIndex);
  context.recorder?.onGroupDelivery(args, {
    group,
    keyIndex: index,
    groupIndex,
    isNewConsumer,
    lastIdChanged,
    delivered,
    deliveredFrom: before,
    deliveredEnd: isHistory || isPending ? delivered.count : newFrom,
    dropped: null,
  });
}

/**
 * Whether the command has BLOCK and its consumer was seen recently. The caller then skips updating
 * the seen time: on a node without a replica of the shard, that write would wake the same reader in
 * an endless loop.
 */
function wasSeenRecently(
  { semantics, nowMs }: Pick<CommandContext, "semantics" | "nowMs">,
  args: Args,
): boolean {
  if (options.blockMs === -1 || !entrySupports(semantics, "queuesAndLocks")) return false;
  if (!group.findConsumer(args, options.groupIndex + 1)) return false;
  return nowMs - group.consumer.seenMs < SEEN_PRECISION_MS;
}

/** Collects the claimable entries of the stream, and dead-letters those that have reached TRIES. */
function collectClaimable(context: CommandContext, args: Args, index: number): void {
  if (!group.hasDeliveredQueue) {
    claimable.buildQueue(context);
    group.store(args, options.groupIndex);
  }
  claimable.find(context, delivered);
  const { exhaustedIds } = claimable;
  for (let position = 0; position < exhaustedIds.count; position++) {
    exhaustedIds.get(position, id);
    pending.find(id);
    moveToDeadLetters(context, args, index, options, pending, id);
  }
}

/** Assigns the pending entries in `delivered[from, end)` to the consumer. */
function claim(context: CommandContext, from: number, end: number): void {
  for (let at = from; at < end; at++) {
    delivered.get(at, id);
    pending.find(id);
    const deliveries = new Int64();
    deliveries.copy(pending.deliveries);
    claimInfos.push({ idleMs: pending.idleMs(context.nowMs), deliveries });
    pending.timeMs = context.nowMs;
    pending.countDelivery(context);
    pending.assignTo(group.consumer.number, id);
  }
}

/** Whether the stream has entries that the group has not read. */
function hasNew(): boolean {
  if (group.lastId.compare(stream.lastId) >= 0 || !stream.last()) return false;
  stream.readId(topId);
  return topId.compare(group.lastId) > 0;
}

/** Collects the entries that the group has not read, and advances its read position. */
function collectNew({ semantics }: CommandContext, countMax: number): void {
  beginReading(stream);
  id.copy(group.lastId);
  id.increment();
  stream.seek(id);
  const { budget } = options;
  for (let left = countMax; left > 0 && !stream.value.isAtEnd && !budget.isSpent; left--) {
    if (budget.isLimited) budget.charge(stream);
    stream.readId(id);
    delivered.push(id);
    recordRead(group, id, semantics);
    stream.value.next();
  }
}

/** Collects the consumer's pending entries after the requested ID. */
function collectHistory(): void {
  const { number } = group.consumer;
  id.increment();
  pending.seekOwned(number, id);
  for (let left = options.countMax; left > 0 && pending.isOnOwned(number); left--) {
    pending.readOwnedId(id);
    delivered.push(id);
    stream.value.next();
  }
}

/** Truncates `delivered` at the first entry from `from` on that does not fit in the budget. */
function keepWithinBudget(from: number): void {
  const { budget } = options;
  let end = from;
  for (; end < delivered.count && !budget.isSpent; end++) {
    delivered.get(end, id);
    budget.charge(stream.seek(id) ? stream : null);
  }
  delivered.count = end;
}

/** Makes the entries in `delivered` from `from` on pending, as their first delivery. */
function deliver(from: number, nowMs: number): void {
  const { number } = group.consumer;
  // Use two passes, so that each writes in the order of the map keys.
  for (let at = from; at < delivered.count; at++) {
    delivered.get(at, id);
    pending.deliver(number, nowMs, id);
  }
  for (let at = from; at < delivered.count; at++) {
    delivered.get(at, id);
    pending.own(number, id);
  }
}

/** Counts another delivery for each pending entry that still exists in the stream. */
function deliverAgain(context: CommandContext, from: number): void {
  for (let at = from; at < delivered.count; at++) {
    delivered.get(at, id);
    if (!stream.seek(id)) continue;
    pending.find(id);
    pending.timeMs = context.nowMs;
    pending.countDelivery(context);
    pending.put(id);
  }
}

function replyDelivered(context: CommandContext, args: Args, reply: ReplyWriter): void {
  beginStreams(served.length, reply);
  let at = 0;
  for (let position = 0; position < served.length; position++) {
    const index = options.keysIndex + served[position]!;
    stream.open(context, args, index, findKey(context, args, index));
    beginStream(args, index, reply);
    const count = counts[position]!;
    reply.array(count);
    for (const end = at + count; at < end; at++) {
      delivered.get(at, id);
      const claimInfo = options.claimMs >= 0 ? claimInfos[at]! : null;
      replyEntryOrNil(claimInfo === null ? 0 : 2, reply);
      if (claimInfo === null) continue;
      reply.integer(claimInfo.idleMs);
      claimInfo.deliveries.reply(reply);
    }
  }
}

/** Replies with the entry `id`, with null fields if deleted. The caller adds `more` elements. */
function replyEntryOrNil(more: number, reply: ReplyWriter): void {
  if (stream.seek(id)) {
    stream.replyEntry(reply, more);
    return;
  }
  reply.array(2 + more);
  replyId(id, reply);
  reply.nilArray();
}

function isReady(context: CommandContext, args: Args): boolean {
  if (!options.parse(args, true, context.nowMs, noReply)) return true;
  const { keysIndex, streamCount } = options;
  for (let position = 0; position < streamCount; position++) {
    const ref = findKey(context, args, keysIndex + position);
    if (!openGroup(context, args, position, ref, noReply)) return true;
    if (!id.isMax || hasNew()) return true;
    if (options.claimMs >= 0 && claimable.atMs <= context.nowMs) return true;
  }
  return false;
}

/** Whether the command would create its consumer in a stream, or update its seen time. */
function touchesConsumer(context: CommandContext, args: Args, nowMs: number): boolean {
  if (!options.parse(args, true, context.nowMs, noReply)) return false;
  for (let position = 0; position < options.streamCount; position++) {
    const ref = findKey(context, args, options.keysIndex + position);
    if (!openGroup(context, args, position, ref, noReply)) return false;
    if (!wasSeenRecently({ semantics: context.semantics, nowMs }, args)) return true;
  }
  return false;
}

function readyAt(context: CommandContext, args: Args): number {
  let atMs = Infinity;
  if (!options.parse(args, true, context.nowMs, noReply) || options.claimMs < 0) return atMs;
  for (let position = 0; position < options.streamCount; position++) {
    const ref = findKey(context, args, options.keysIndex + position);
    if (openGroup(context, args, position, ref, noReply)) atMs = Math.min(atMs, claimable.atMs);
  }
  return atMs;
}
