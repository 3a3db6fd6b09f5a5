// Commands that set or delete a whole string, or change its TTL: SET and its older variants,
// GETSET, GETDEL and GETEX.
import { KEEP_EXPIRY, NO_EXPIRY } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import {
  findKey,
  readKey,
  rejectWrongType,
  deleteKey,
  replyValue,
  setKeyExpiry,
  storeArgument,
} from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { SYNTAX_ERROR } from "../errors.ts";
import { EXPIRY_SYNTAX } from "../keys/expiry.ts";
import { matches, rejectInvalidDigest } from "./string-digest.ts";
import {
  expiryOfOptions,
  OPTION_ABSOLUTE,
  matchIndexOf,
  OPTION_GET,
  OPTION_IFDEQ,
  OPTION_IFEQ,
  OPTION_KEEPTTL,
  OPTION_MATCH,
  OPTION_NX,
  OPTION_PERSIST,
  OPTION_TIMED,
  OPTION_XX,
  parseStringOptions,
  positiveExpiry,
} from "./string-options.ts";

export const stringWriteCommands: readonly DataCommand[] = defineCommands("string", [
  {
    name: "set",
    id: 2,
    flags: ["write", "denyoom"],
    keyAccess: ["RW access update variable_flags"],
    summary:
      "Stores a string at a key. Options add a condition, set a TTL or return the previous value.",
    syntax:
      "key value [condition=NX | XX | IFEQ ifeq-value | IFNE ifne-value | " +
      "IFDEQ ifdeq-digest | IFDNE ifdne-digest] [GET] " +
      `[expiration=${EXPIRY_SYNTAX} | KEEPTTL]`,
    since: "1.0.0",
    events: { class: "$", name: "set" },
    feed: { kind: "setsString", valueAt: 2 },
    replay: { kind: "expiryOption", optionsAt: 3 },
    redisReplica: "send",
    blind: "ifPlain",
    memory: ["returnsValue"],
    apply: set,
  },
  {
    name: "getset",
    id: 3,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW access update"],
    summary: "Stores a string at a key and returns the previous value.",
    syntax: "key value",
    since: "1.0.0",
    events: { class: "$", name: "set" },
    feed: { kind: "setsString", valueAt: 2 },
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["returnsValue"],
    apply: getset,
  },
  {
    name: "getdel",
    id: 4,
    flags: ["write", "fast"],
    keyAccess: ["RW access delete"],
    summary: "Deletes a key and returns the string that it contained.",
    syntax: "key",
    since: "6.2.0",
    events: { class: "g", name: "del", keys: "all" },
    feed: "removes",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["returnsValue"],
    apply: getdel,
  },
  {
    name: "getex",
    id: 5,
    flags: ["write", "fast"],
    keyAccess: ["RW access update"],
    summary: "Returns the string stored at a key, and can set or remove its TTL.",
    syntax: `key [expiration=${EXPIRY_SYNTAX} | PERSIST]`,
    since: "6.2.0",
    events: { class: "g", name: (args) => (args.is(2, "PERSIST") ? "persist" : "expire") },
    feed: "updatesTtl",
    replay: { kind: "expiryOption", optionsAt: 2 },
    redisReplica: "send",
    blind: false,
    memory: ["returnsValue"],
    apply: getex,
  },
  {
    name: "setnx",
    id: 6,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["OW insert"],
    summary: "Stores a string at a key unless the key already exists.",
    syntax: "key value",
    since: "1.0.0",
    events: { class: "$", name: "set" },
    feed: { kind: "setsString", valueAt: 2 },
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: setnx,
  },
  {
    name: "setex",
    id: 7,
    flags: ["write", "denyoom"],
    keyAccess: ["OW update"],
    summary: "Stores a string at a key with a TTL in seconds.",
    syntax: "key seconds:integer value",
    since: "2.0.0",
    events: { class: "$", name: "set" },
    feed: { kind: "setsString", valueAt: 3 },
    replay: { kind: "setsExpiring", unit: { ms: 1000, isRelative: true } },
    redisReplica: "send",
    blind: true,
    memory: [],
    apply: (context, args, reply) => setWithTimeout(context, args, reply, 1000, "setex"),
  },
  {
    name: "psetex",
    id: 8,
    flags: ["write", "denyoom"],
    keyAccess: ["OW update"],
    summary: "Stores a string at a key with a TTL in milliseconds.",
    syntax: "key milliseconds:integer value",
    since: "2.6.0",
    events: { class: "$", name: "set" },
    feed: { kind: "setsString", valueAt: 3 },
    replay: { kind: "setsExpiring", unit: { ms: 1, isRelative: true } },
    redisReplica: "send",
    blind: true,
    memory: [],
    apply: (context, args, reply) => setWithTimeout(context, args, reply, 1, "psetex"),
  },
]);

function set(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) {
    setWithOptions(context, args, reply);
    return;
  }
  storeArgument(context, args, 1, 2, NO_EXPIRY);
  reply.ok();
}

function setWithOptions(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = parseStringOptions(args, 3, "set");
  if (options < 0) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  let expireAtMs = (options & OPTION_KEEPTTL) !== 0 ? KEEP_EXPIRY : NO_EXPIRY;
  if ((options & OPTION_TIMED) !== 0) {
    expireAtMs = expiryOfOptions(args, options, context.nowMs, reply, "set");
    if (Number.isNaN(expireAtMs)) return;
  }
  const wantsOld = (options & OPTION_GET) !== 0;
  const match = options & OPTION_MATCH;
  const needsLookup = (options & (OPTION_GET | OPTION_NX | OPTION_XX | OPTION_MATCH)) !== 0;
  const find = wantsOld ? readKey : findKey;
  const ref = needsLookup ? find(context, args, 1) : 0;
  if ((wantsOld || match !== 0) && rejectWrongType(context, ref, reply)) return;
  const matchIndex = match === 0 || ref === 0 ? 0 : matchIndexOf(args, 3);
  if (matchIndex !== 0 && rejectInvalidDigest(args, matchIndex, match, reply)) return;
  if (wantsOld) replyValue(context, ref, reply);
  const isAllowed =
    matchIndex === 0
      ? (options & (ref === 0 ? OPTION_XX | OPTION_IFEQ | OPTION_IFDEQ : OPTION_NX)) === 0
      : matches(context, ref, args, matchIndex, match);
  if (!isAllowed) {
    if (!wantsOld) reply.nil();
    return;
  }
  storeArgument(context, args, 1, 2, expireAtMs);
  if (!wantsOld) reply.ok();
}

function setWithTimeout(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  unitMs: number,
  command: string,
): void {
  const expireAtMs = positiveExpiry(args, 2, unitMs, context.nowMs, reply, command);
  if (Number.isNaN(expireAtMs)) return;
  storeArgument(context, args, 1, 3, expireAtMs);
  reply.ok();
}

function setnx(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (findKey(context, args, 1) !== 0) {
    reply.integer(0);
    return;
  }
  storeArgument(context, args, 1, 2, NO_EXPIRY);
  reply.integer(1);
}

function getset(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = readKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  replyValue(context, ref, reply);
  storeArgument(context, args, 1, 2, NO_EXPIRY);
}

function getdel(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = readKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  replyValue(context, ref, reply);
  if (ref !== 0) deleteKey(context, args, 1);
}

function getex(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const options = parseStringOptions(args, 2, "getex");
  if (options < 0) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const ref = readKey(context, args, 1);
  if (rejectWrongType(context, ref, reply)) return;
  if (ref === 0) {
    reply.nil();
    return;
  }
  let expireAtMs = NO_EXPIRY;
  if ((options & OPTION_TIMED) !== 0) {
    expireAtMs = expiryOfOptions(args, options, context.nowMs, reply, "getex");
    if (Number.isNaN(expireAtMs)) return;
  }
  replyValue(context, ref, reply);
  if ((options & OPTION_ABSOLUTE) !== 0 && expireAtMs <= context.keyspace.nowMs) {
    deleteKey(context, args, 1);
  } else if ((options & OPTION_TIMED) !== 0) {
    setKeyExpiry(context, args, expireAtMs);
  } else if ((options & OPTION_PERSIST) !== 0 && context.keyspace.expireAtOf(ref) !== NO_EXPIRY) {
    setKeyExpiry(context, args, NO_EXPIRY);
  }
  context.events?.modified(1);
}
