// The subcommands of XGROUP, which create and delete consumer groups and their consumers.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER } from "../errors.ts";
import { ConsumerGroup } from "./consumer-group.ts";
import { idArgument } from "./id-text.ts";
import { Int64 } from "./int64.ts";
import { PendingEntries } from "./pending-entries.ts";
import { noGroupOfKey, wrongSubcommand } from "./stream-errors.ts";
import { StreamId } from "./stream-id.ts";
import { openStream, StreamCursor } from "./stream-cursor.ts";

const KEY = 2;
const GROUP = 3;
const CONSUMER = 4;
const OPTIONS = 5;

export const groupCommands: readonly DataCommand[] = defineCommands("stream", [
  {
    name: "xgroup|create",
    id: 564,
    flags: ["write", "denyoom"],
    keyAccess: ["RW insert"],
    summary: "Creates a consumer group that starts reading after the given ID.",
    syntax: "key group id|$ [MKSTREAM] [ENTRIESREAD entries-read:integer]",
    since: "5.0.0",
    complexity: "O(log N)",
    events: { class: "t", name: "xgroup-create" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: create,
  },
  {
    name: "xgroup|setid",
    id: 565,
    flags: ["write"],
    keyAccess: ["RW update"],
    summary: "Sets the ID after which a consumer group continues reading.",
    syntax: "key group id|$ [ENTRIESREAD entries-read:integer]",
    since: "5.0.0",
    complexity: "O(log N)",
    events: { class: "t", name: "xgroup-setid" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: setId,
  },
  {
    name: "xgroup|destroy",
    id: 566,
    flags: ["write"],
    keyAccess: ["RW delete"],
    summary: "Deletes a consumer group, including its consumers and its list of pending entries.",
    syntax: "key group",
    since: "5.0.0",
    complexity: "O(N log N) for N pending entries of the group",
    costsByValue: true,
    events: { class: "t", name: "xgroup-destroy" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["removesMany"],
    apply: destroy,
  },
  {
    name: "xgroup|createconsumer",
    id: 567,
    flags: ["write", "denyoom"],
    keyAccess: ["RW insert"],
    summary:
      "Adds a consumer to a group. Returns 1 if the consumer is new, or 0 if it already exists.",
    syntax: "key group consumer",
    since: "6.2.0",
    complexity: "O(log N)",
    events: { class: "t", name: "xgroup-createconsumer" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: createConsumer,
  },
  {
    name: "xgroup|delconsumer",
    id: 568,
    flags: ["write"],
    keyAccess: ["RW delete"],
    summary: "Removes a consumer from a group and returns how many pending entries it had.",
    syntax: "key group consumer",
    since: "5.0.0",
    complexity: "O(N log N) for N pending entries of the consumer",
    costsByValue: true,
    events: { class: "t", name: "xgroup-delconsumer" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["removesMany"],
    apply: deleteConsumer,
  },
]);

// Scratch objects, valid only within one command.
const stream = new StreamCursor();
const group = new ConsumerGroup(stream);
const pending = new PendingEntries(group);
const id = new StreamId();
const entriesRead = new Int64();

const NO_KEY =
  "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use " +
  "the MKSTREAM option to create an empty stream automatically.";
const BUSY = "BUSYGROUP Consumer Group name already exists";

let createsStream = false;

/** Parses the options of CREATE and SETID into `entriesRead` and `createsStream`. */
function parseOptions(args: Args, isCreate: boolean, reply: ReplyWriter): boolean {
  entriesRead.setNumber(-1);
  createsStream = false;
  for (let index = OPTIONS; index < args.count; index++) {
    if (isCreate && args.is(index, "MKSTREAM")) {
      createsStream = true;
    } else if (index + 1 < args.count && args.is(index, "ENTRIESREAD")) {
      if (!entriesRead.parse(args, ++index)) {
        reply.error(NOT_AN_INTEGER);
        return false;
      }
      if (entriesRead.isNegative && !entriesRead.isMinusOne) {
        reply.error("ERR value for ENTRIESREAD must be positive or -1");
        return false;
      }
    } else {
      reply.error(wrongSubcommand("xgroup", args));
      return false;
    }
  }
  return true;
}

/** Opens the key's stream, which must exist unless MKSTREAM was given. */
function open(context: CommandContext, args: Args, reply: ReplyWriter): boolean {
  const ref = findKey(context, args, KEY);
  if (!openStream(stream, context, args, KEY, ref, reply)) return false;
  if (ref !== 0 || createsStream) return true;
  reply.error(NO_KEY);
  return false;
}

/** Opens the key's stream and finds the group. Both must exist. */
function openGroup(context: CommandContext, args: Args, reply: ReplyWriter): boolean {
  createsStream = false;
  if (!open(context, args, reply)) return false;
  if (group.find(args, GROUP)) return true;
  reply.error(noGroupOfKey(args, KEY, GROUP));
  return false;
}

function create(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!parseOptions(args, true, reply) || !open(context, args, reply)) return;
  // Redis limits the argument count to what one of each option needs.
  if (args.count > 8) {
    reply.error(wrongSubcommand("xgroup", args));
    return;
  }
  if (args.is(4, "$")) id.copy(stream.lastId);
  else if (!idArgument(args, 4, id, reply)) return;
  if (stream.value.exists && group.find(args, GROUP)) {
    reply.error(BUSY);
    return;
  }
  if (!stream.value.exists) stream.value.createEmpty();
  group.lastId.copy(id);
  group.entriesRead.copy(entriesRead);
  group.create(args, GROUP);
  context.events?.modified(KEY);
  reply.ok();
}

const SETID_FORM = { allowsEnds: true };

function setId(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!parseOptions(args, false, reply) || !openGroup(context, args, reply)) return;
  if (args.count > 7) {
    reply.error(wrongSubcommand("xgroup", args));
    return;
  }
  if (args.is(4, "$")) id.copy(stream.lastId);
  else if (!idArgument(args, 4, id, reply, SETID_FORM)) return;
  group.lastId.copy(id);
  group.entriesRead.copy(entriesRead);
  group.store(args, GROUP);
  context.events?.modified(KEY);
  reply.ok();
}

function destroy(context: CommandContext, args: Args, reply: ReplyWriter): void {
  createsStream = false;
  if (!open(context, args, reply)) return;
  const exists = group.find(args, GROUP);
  if (exists) group.remove(args, GROUP);
  context.events?.modified(KEY);
  reply.integer(exists ? 1 : 0);
}

function createConsumer(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!openGroup(context, args, reply)) return;
  const exists = group.findConsumer(args, CONSUMER);
  if (!exists) group.createConsumer(args, CONSUMER, context.nowMs);
  context.events?.modified(KEY);
  reply.integer(exists ? 0 : 1);
}

function deleteConsumer(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!openGroup(context, args, reply)) return;
  if (!group.findConsumer(args, CONSUMER)) {
    reply.integer(0);
    return;
  }
  const { number } = group.consumer;
  const count = pending.countOf(number);
  id.setMin();
  for (let left = count; left > 0; left--) {
    pending.seekOwned(number, id);
    pending.readOwnedId(id);
    pending.remove(id);
  }
  group.removeConsumer(args, CONSUMER);
  context.events?.modified(KEY);
  reply.integer(count);
}
