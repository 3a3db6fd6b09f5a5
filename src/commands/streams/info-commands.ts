// The subcommands of XINFO, which describe a stream, its consumer groups and their consumers.
import { commandSupports } from "../../base/features.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand, defineCommands } from "../define.ts";
import { NO_SUCH_KEY, NOT_AN_INTEGER } from "../errors.ts";
import { ConsumerGroup, NEVER, RELEASED } from "./consumer-group.ts";
import { replyId } from "./id-text.ts";
import { Int64 } from "./int64.ts";
import { NameIterator } from "./name-iterator.ts";
import { PendingEntries } from "./pending-entries.ts";
import { Producers } from "./producers.ts";
import { replyEntries } from "./read-options.ts";
import { findLag } from "./reading-progress.ts";
import { replyListing } from "./state-listing.ts";
import { noGroupOfKey, wrongSubcommand } from "./stream-errors.ts";
import { IdList, StreamId } from "./stream-id.ts";
import { openStream, StreamCursor } from "./stream-cursor.ts";

const KEY = 2;
const GROUP = 3;
/** The default number of items in each list of XINFO STREAM FULL. */
const COUNT_DEFAULT = 10;
/** The entries per node of Redis's radix tree, used to simulate the `radix-tree-*` fields. */
const NODE_ENTRIES = 100;

/** XINFO STREAM. It is exported because a blocked XREAD uses it to resolve `$`. */
export const xinfoStreamCommand: DataCommand = defineCommand("stream", {
  name: "xinfo|stream",
  id: 569,
  flags: ["readonly"],
  summary: "Describes a stream. With FULL, the reply includes its entries, groups and consumers.",
  syntax:
    "key [FULL [COUNT count:integer] | PRODUCERS count:integer [after] | " +
    "RELEASED group count:integer [cursor]]",
  since: "5.0.0",
  complexity: "O(log N) per producer and, with FULL, per group and consumer",
  costsByValue: true,
  apply: info,
});

/** All subcommands of XINFO. */
export const infoCommands: readonly DataCommand[] = [
  xinfoStreamCommand,
  ...defineCommands("stream", [
    {
      name: "xinfo|groups",
      id: 570,
      flags: ["readonly"],
      summary: "Lists the consumer groups of a stream, with the read position of each.",
      syntax: "key",
      since: "5.0.0",
      complexity: "O(G log N) for G groups",
      costsByValue: true,
      apply: groups,
    },
    {
      name: "xinfo|consumers",
      id: 571,
      flags: ["readonly"],
      tips: ["nondeterministic_output"],
      summary: "Lists the consumers of a group, with the number of pending entries of each.",
      syntax: "key group",
      since: "5.0.0",
      complexity: "O(C log N) for C consumers",
      costsByValue: true,
      reportsElapsedTime: true,
      apply: consumers,
    },
  ]),
];

// Scratch objects, valid only within one command. `stream` is the cursor for lookups. Two more
// cursors iterate over the groups and over the consumers of one group.
const stream = new StreamCursor();
const group = new ConsumerGroup(stream);
const pending = new PendingEntries(group);
const producers = new Producers(stream);
const groupWalk = new NameIterator(new StreamCursor(1));
const walkedGroup = new ConsumerGroup(groupWalk.stream);
const consumerWalk = new NameIterator(new StreamCursor(2));
const walkedConsumer = new ConsumerGroup(consumerWalk.stream);
const id = new StreamId();
const ids = new IdList();
const lag = new Int64();

/** Opens the stream. If it does not exist, replies with an error and returns false. */
function open(context: CommandContext, args: Args, reply: ReplyWriter): boolean {
  const ref = readKey(context, args, KEY);
  if (ref === 0) {
    reply.error(NO_SUCH_KEY);
    return false;
  }
  if (!openStream(stream, context, args, KEY, ref, reply)) return false;
  groupWalk.stream.open(context, args, KEY, ref);
  consumerWalk.stream.open(context, args, KEY, ref);
  return true;
}

function info(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!open(context, args, reply)) return;
  if (args.count === 3) {
    replyShort(context.nowMs, reply);
    return;
  }
  if (replyListing(context, args, stream, reply)) return;
  const hasCount = args.count === 6 && args.is(4, "COUNT");
  if (!args.is(3, "FULL") || (args.count > 4 && !hasCount)) {
    reply.error(wrongSubcommand("xinfo", args));
    return;
  }
  const count = hasCount ? integerArgument(args, 5) : COUNT_DEFAULT;
  if (Number.isNaN(count)) reply.error(NOT_AN_INTEGER);
  else if (count === 0) replyFull(context, Infinity, reply);
  else replyFull(context, count < 0 ? COUNT_DEFAULT : count, reply);
}

function replyShort(nowMs: number, reply: ReplyWriter): void {
  replyCommonFields(nowMs, 16, reply);
  replyCount("groups", stream.groupCount, reply);
  reply.bulkText("first-entry");
  if (stream.first()) stream.replyEntry(reply);
  else reply.nil();
  reply.bulkText("last-entry");
  if (stream.last()) stream.replyEntry(reply);
  else reply.nil();
}

/** Starts a map of `pairs` fields, and writes those that the short and FULL forms share. */
function replyCommonFields(nowMs: number, pairs: number, reply: ReplyWriter): void {
  const nodes = Math.ceil(stream.length / NODE_ENTRIES);
  reply.map(pairs);
  replyCount("length", stream.length, reply);
  replyCount("radix-tree-keys", nodes, reply);
  replyCount("radix-tree-nodes", nodes + 1, reply);
  reply.bulkText("last-generated-id");
  replyId(stream.lastId, reply);
  reply.bulkText("max-deleted-entry-id");
  replyId(stream.maxDeletedId, reply);
  reply.bulkText("entries-added");
  stream.entriesAdded.reply(reply);
  reply.bulkText("recorded-first-entry-id");
  stream.readFirstId(id);
  replyId(id, reply);
  producers.readMetadata();
  const { duration, maxSize, added, duplicates } = producers.metadata;
  replyCount("idmp-duration", duration, reply);
  replyCount("idmp-maxsize", maxSize, reply);
  const { exist } = producers;
  replyCount("pids-tracked", exist ? [...producers.all(nowMs)].length : 0, reply);
  replyCount("iids-tracked", exist ? producers.iidCount(nowMs) : 0, reply);
  reply.bulkText("iids-added");
  added.reply(reply);
  reply.bulkText("iids-duplicates");
  duplicates.reply(reply);
}

function replyFull(context: CommandContext, countMax: number, reply: ReplyWriter): void {
  replyCommonFields(context.nowMs, 15, reply);
  reply.bulkText("entries");
  const count = Math.min(countMax, stream.length);
  stream.first();
  replyEntries(stream, count, reply);
  reply.bulkText("groups");
  reply.array(stream.groupCount);
  for (let more = groupWalk.groups(); more; more = groupWalk.next())
    replyFullGroup(context, countMax, reply);
}

/** Replies with the group at the position of `groupWalk`. */
function replyFullGroup(context: CommandContext, countMax: number, reply: ReplyWriter): void {
  walkedGroup.readMetadata();
  group.copy(walkedGroup);
  reply.map(8);
  reply.bulkText("name");
  groupWalk.replyName(reply);
  replyProgress(context, reply);
  replyCount("pel-count", pending.count, reply);
  replyCount("nacked-count", pending.countOf(RELEASED), reply);
  walkedConsumer.number = group.number;
  pending.list(ids, 0, countMax);
  replyPending(true, reply);
  reply.bulkText("consumers");
  reply.array(group.consumerCount);
  let more = consumerWalk.consumers(group.number);
  for (; more; more = consumerWalk.next()) replyFullConsumer(countMax, reply);
}

/** Replies with the consumer at the position of `consumerWalk`. */
function replyFullConsumer(countMax: number, reply: ReplyWriter): void {
  walkedConsumer.readConsumer();
  const { activeMs, number, seenMs } = walkedConsumer.consumer;
  reply.map(5);
  reply.bulkText("name");
  consumerWalk.replyName(reply);
  replyCount("seen-time", seenMs, reply);
  replyCount("active-time", activeMs, reply);
  replyCount("pel-count", pending.countOf(number), reply);
  pending.list(ids, number, countMax);
  replyPending(false, reply);
}

/** Replies with the pending entries in `ids`. */
function replyPending(withConsumer: boolean, reply: ReplyWriter): void {
  reply.bulkText("pending");
  reply.array(ids.count);
  for (let position = 0; position < ids.count; position++) {
    ids.get(position, id);
    pending.find(id);
    reply.array(withConsumer ? 4 : 3);
    replyId(id, reply);
    if (withConsumer) walkedConsumer.replyConsumerName(pending.consumer, reply);
    reply.integer(pending.timeMs);
    pending.deliveries.reply(reply);
  }
}

function groups(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!open(context, args, reply)) return;
  reply.array(stream.groupCount);
  for (let more = groupWalk.groups(); more; more = groupWalk.next()) {
    walkedGroup.readMetadata();
    group.copy(walkedGroup);
    reply.map(6);
    reply.bulkText("name");
    groupWalk.replyName(reply);
    replyCount("consumers", group.consumerCount, reply);
    replyCount("pending", pending.count, reply);
    replyProgress(context, reply);
  }
}

function consumers(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!open(context, args, reply)) return;
  if (!group.find(args, GROUP)) {
    reply.error(noGroupOfKey(args, KEY, GROUP));
    return;
  }
  const { nowMs } = context;
  reply.array(group.consumerCount);
  let more = consumerWalk.consumers(group.number);
  for (; more; more = consumerWalk.next()) {
    walkedConsumer.readConsumer();
    const { activeMs, number, seenMs } = walkedConsumer.consumer;
    reply.map(4);
    reply.bulkText("name");
    consumerWalk.replyName(reply);
    replyCount("pending", pending.countOf(number), reply);
    replyCount("idle", Math.max(0, nowMs - seenMs), reply);
    replyCount("inactive", activeMs === NEVER ? NEVER : nowMs - activeMs, reply);
  }
}

/** Replies with the group's last delivered ID, its count of entries read, and its lag. */
function replyProgress(context: CommandContext, reply: ReplyWriter): void {
  reply.bulkText("last-delivered-id");
  replyId(group.lastId, reply);
  reply.bulkText("entries-read");
  if (group.entriesRead.isMinusOne) reply.nil();
  else group.entriesRead.reply(reply);
  reply.bulkText("lag");
  if (findLag(group, lag, commandSupports(context, "limitedWork"))) lag.reply(reply);
  else reply.nil();
}

function replyCount(name: string, count: number, reply: ReplyWriter): void {
  reply.bulkText(name);
  reply.integer(count);
}
