// Commands that set several strings atomically: MSET, MSETNX and MSETEX.
import { KEEP_EXPIRY, NO_EXPIRY } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { findKey, integerArgument, storeArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { forEachKey } from "../for-each-key.ts";
import { EXPIRY_SYNTAX } from "../keys/expiry.ts";
import {
  expiryOfOptions,
  OPTION_KEEPTTL,
  OPTION_NX,
  OPTION_TIMED,
  OPTION_XX,
  parseStringOptions,
} from "./string-options.ts";

export const stringManyCommands: readonly DataCommand[] = defineCommands("string", [
  {
    name: "mset",
    id: 10,
    flags: ["write", "denyoom"],
    keyAccess: ["OW update"],
    tips: ["request_policy:multi_shard", "response_policy:all_succeeded"],
    summary: "Sets several keys to string values in one atomic operation.",
    syntax: "key value [key value ...]",
    since: "1.0.1",
    complexity: "O(N) for N keys",
    events: { class: "$", name: "set", keys: "all" },
    feed: "setsStrings",
    replay: "unchanged",
    redisReplica: "send",
    blind: true,
    memory: [],
    crossShard: "setsAll",
    apply: mset,
  },
  {
    name: "msetnx",
    id: 11,
    flags: ["write", "denyoom"],
    keyAccess: ["OW insert"],
    tips: ["request_policy:multi_shard", "response_policy:agg_min"],
    summary: "Sets several keys to string values, but only if none of the keys exists.",
    syntax: "key value [key value ...]",
    since: "1.0.1",
    complexity: "O(N) for N keys",
    events: { class: "$", name: "set", keys: "all" },
    feed: "setsStrings",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    crossShard: "setsAll",
    apply: msetnx,
  },
  {
    name: "msetex",
    id: 23,
    flags: ["write", "denyoom", "movablekeys"],
    keyAccess: ["OW update"],
    summary:
      "Sets several keys with a shared TTL, optionally only if all of them exist or none does.",
    syntax:
      "numkeys:integer key value [key value ...] [condition=NX|XX] " +
      `[expiration=${EXPIRY_SYNTAX} | KEEPTTL]`,
    since: "8.4.0",
    complexity: "O(N) for N keys",
    events: { class: "$", name: "set", keys: "all" },
    feed: "setsStrings",
    replay: "expiryOptionAfterPairs",
    redisReplica: "resync",
    blind: false,
    memory: [],
    crossShard: "setsAll",
    apply: msetex,
  },
]);

/** The maximum value of the `numkeys` argument of MSETEX. */
const PAIRS_MAX = 2 ** 31 - 1;
const FIRST_PAIR = 2;

function mset(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count % 2 === 0) {
    reply.error(wrongArity("mset"));
    return;
  }
  storePairs(context, args, 1, args.count, NO_EXPIRY);
  reply.ok();
}

function msetnx(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count % 2 === 0) {
    reply.error(wrongArity("msetnx"));
    return;
  }
  for (let index = 1; index < args.count; index += 2) {
    if (findKey(context, args, index) === 0) continue;
    reply.integer(0);
    return;
  }
  storePairs(context, args, 1, args.count, NO_EXPIRY);
  reply.integer(1);
}

function msetex(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const pairs = integerArgument(args, 1);
  if (!(pairs >= 1 && pairs <= PAIRS_MAX)) {
    reply.error("ERR invalid numkeys value");
    return;
  }
  const end = FIRST_PAIR + pairs * 2;
  if (end > args.count) {
    reply.error("ERR wrong number of key-value pairs");
    return;
  }
  const options = parseStringOptions(args, end, "msetex");
  if (options < 0) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  let expireAtMs = (options & OPTION_KEEPTTL) !== 0 ? KEEP_EXPIRY : NO_EXPIRY;
  if ((options & OPTION_TIMED) !== 0) {
    expireAtMs = expiryOfOptions(args, options, context.nowMs, reply, "msetex");
    if (Number.isNaN(expireAtMs)) return;
  }
  const isAllowed = holdsForAll(context, args, end, options);
  if (isAllowed) storePairs(context, args, FIRST_PAIR, end, expireAtMs);
  reply.integer(isAllowed ? 1 : 0);
}

/** Whether every key meets the NX or XX condition. Returns true if there is no condition. */
function holdsForAll(context: CommandContext, args: Args, end: number, options: number): boolean {
  if ((options & (OPTION_NX | OPTION_XX)) === 0) return true;
  const wantsKeys = (options & OPTION_XX) !== 0;
  for (let index = FIRST_PAIR; index < end; index += 2) {
    if ((findKey(context, args, index) !== 0) !== wantsKeys) return false;
  }
  return true;
}

function storePairs(
  context: CommandContext,
  args: Args,
  from: number,
  end: number,
  expireAtMs: number,
): void {
  forEachKey(context, args, from, end, 2, storePair, expireAtMs);
}

function storePair(context: CommandContext, args: Args, index: number, expireAtMs: number): void {
  storeArgument(context, args, index, index + 1, expireAtMs);
}
