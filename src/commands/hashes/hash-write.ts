// Commands that set and delete hash fields: HSET, HMSET, HSETNX, HDEL and HGETDEL.
import { BUILT_COUNT_MIN } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { wrongArity } from "../errors.ts";
import {
  beginElementReplies,
  FIELD_KEYWORDS,
  FIRST_ELEMENT,
} from "../element-expiry/element-options.ts";
import { findField, openHash, putField, replyFieldValue } from "./open-hash.ts";

export const hashWriteCommands: readonly DataCommand[] = defineCommands("hash", [
  {
    name: "hset",
    id: 351,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary: "Sets one or more hash fields and returns how many of them are new.",
    syntax: "key field value [field value ...]",
    since: "2.0.0",
    complexity: "O(N) for N fields given",
    events: { class: "h", name: "hset" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: hset,
  },
  {
    name: "hmset",
    id: 353,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary: "Sets one or more hash fields like HSET, but returns OK.",
    syntax: "key field value [field value ...]",
    since: "2.0.0",
    complexity: "O(N) for N fields given",
    events: { class: "h", name: "hset" },
    feed: { kind: "sameAs", name: "HSET" },
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: hmset,
  },
  {
    name: "hsetnx",
    id: 352,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW insert"],
    summary: "Sets a hash field unless the field already exists.",
    syntax: "key field value",
    since: "2.0.0",
    events: { class: "h", name: "hset" },
    feed: { kind: "sameAs", name: "HSET" },
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: hsetnx,
  },
  {
    name: "hdel",
    id: 357,
    flags: ["write", "fast"],
    keyAccess: ["RW delete"],
    summary: "Deletes hash fields. Deleting the last field also deletes the key.",
    syntax: "key field [field ...]",
    since: "2.0.0",
    complexity: "O(N) for N fields given",
    events: { class: "h", name: "hdel" },
    feed: "sameCommand",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: hdel,
  },
  {
    name: "hgetdel",
    id: 376,
    flags: ["write", "fast"],
    keyAccess: ["RW access delete"],
    summary: "Deletes hash fields and returns the values that they had.",
    syntax: "key FIELDS numfields:integer field [field ...]",
    since: "8.0.0",
    complexity: "O(N) for N fields given",
    events: { class: "h", name: "hdel" },
    feed: "getDeleteFields",
    replay: "unchanged",
    redisReplica: "resync",
    blind: false,
    memory: ["returnsValue"],
    apply: hgetdel,
  },
]);

function hset(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const added = setFields(context, args, "hset", reply);
  if (added >= 0) reply.integer(added);
}

function hmset(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (setFields(context, args, "hmset", reply) >= 0) reply.ok();
}

/**
 * Sets the fields from argument 2 on. Returns the number of new fields, or -1 after an error reply.
 */
function setFields(context: CommandContext, args: Args, name: string, reply: ReplyWriter): number {
  if (args.count % 2 === 1) {
    reply.error(wrongArity(name));
    return -1;
  }
  const hash = openHash(context, args, reply);
  if (hash === null) return -1;
  hash.expectNames(args, 2, 2);
  let added = 0;
  const builds = args.count > 2 * BUILT_COUNT_MIN && hash.count === 0 && hash.sortNames(args, 2, 2);
  if (builds) hash.build();
  for (let index = 2; index < args.count; index += 2) {
    if (builds || putField(hash, args, index, index + 1)) added++;
    context.events?.addField(index);
  }
  context.events?.modified(1);
  return added;
}

function hsetnx(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = openHash(context, args, reply);
  if (hash === null) return;
  const exists = findField(hash, args, 2);
  if (!exists) putField(hash, args, 2, 3);
  context.events?.addField(2);
  context.events?.modified(1);
  reply.integer(exists ? 0 : 1);
}

function hdel(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = openHash(context, args, reply);
  if (hash === null) return;
  hash.expectNames(args, 2);
  // An event lists the removed fields in the order of the arguments.
  const swept = args.count > 3 && !context.events ? hash.removeNames(args, 2) : -1;
  let removed = Math.max(swept, 0);
  for (let index = swept < 0 ? 2 : args.count; index < args.count; index++) {
    if (!findField(hash, args, index)) continue;
    hash.remove();
    removed++;
    context.events?.addField(index);
  }
  context.events?.modified(1);
  reply.integer(removed);
}

function hgetdel(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const hash = openHash(context, args, reply);
  if (hash === null || !beginElementReplies(args, FIELD_KEYWORDS, reply)) return;
  for (let index = FIRST_ELEMENT; index < args.count; index++) {
    if (findField(hash, args, index)) {
      replyFieldValue(hash, reply);
      hash.remove();
      context.events?.addField(index);
    } else {
      reply.nil();
    }
  }
  context.events?.modified(1);
}
