// Commands on whole databases: DBSIZE, FLUSHDB, FLUSHALL, SWAPDB, RANDOMKEY.
import { DATABASE_COUNT } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, replyKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { BAD_DATABASE, NOT_AN_INT32, NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";

const INT32_MIN = -(2 ** 31);
const INT32_MAX = 2 ** 31 - 1;
const ALL_SHARDS = "request_policy:all_shards";

export const databaseCommands: readonly DataCommand[] = defineCommands("generic", [
  {
    name: "swapdb",
    id: 119,
    flags: ["write", "fast"],
    group: "server",
    categories: ["keyspace", "dangerous"],
    summary:
      "Exchanges the contents of two databases. Connected clients see the change immediately.",
    syntax: "index1:integer index2:integer",
    since: "4.0.0",
    events: "invalidatesAll",
    feed: "swaps",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["stores"],
    crossShard: "changesDatabases",
    apply: swapdb,
  },
  {
    name: "randomkey",
    id: 122,
    flags: ["readonly"],
    tips: [ALL_SHARDS, "nondeterministic_output"],
    summary: "Returns a randomly chosen key of the selected database.",
    since: "1.0.0",
    crossShard: "picksKey",
    apply: randomkey,
  },
  {
    name: "dbsize",
    id: 123,
    flags: ["readonly", "fast"],
    tips: [ALL_SHARDS, "response_policy:agg_sum"],
    group: "server",
    categories: ["keyspace"],
    summary: "Returns how many keys the selected database contains.",
    since: "1.0.0",
    crossShard: "countsKeys",
    apply: (context, _args, reply) => reply.integer(context.keyspace.size(context.database)),
  },
  {
    name: "flushdb",
    id: 124,
    flags: ["write"],
    tips: [ALL_SHARDS, "response_policy:all_succeeded"],
    group: "server",
    categories: ["keyspace", "dangerous"],
    summary: "Deletes every key in the selected database.",
    syntax: "[async=ASYNC|SYNC]",
    since: "1.0.0",
    complexity: "O(1), and memory is freed incrementally",
    events: "invalidatesAll",
    feed: "flushesDatabase",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    crossShard: "changesDatabases",
    apply: flushdb,
  },
  {
    name: "flushall",
    id: 125,
    flags: ["write"],
    tips: [ALL_SHARDS, "response_policy:all_succeeded"],
    group: "server",
    categories: ["keyspace", "dangerous"],
    summary: "Deletes every key in every database.",
    syntax: "[async=ASYNC|SYNC]",
    since: "1.0.0",
    complexity: "O(1), and memory is freed incrementally",
    events: "invalidatesAll",
    feed: "flushesAll",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    crossShard: "changesDatabases",
    apply: flushall,
  },
]);

/**
 * Validates a database number for `MOVE` and `COPY`.
 *
 * @param database The result of `integerArgument`.
 * @returns An error message, or undefined for 0 to 15.
 */
export function databaseError(database: number): string | undefined {
  if (Number.isNaN(database)) return NOT_AN_INTEGER;
  if (database < INT32_MIN || database > INT32_MAX) return NOT_AN_INT32;
  return isDatabase(database) ? undefined : BAD_DATABASE;
}

function swapdb(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const first = integerArgument(args, 1);
  const second = integerArgument(args, 2);
  if (!isInt32(first)) {
    reply.error("ERR invalid first DB index");
  } else if (!isInt32(second)) {
    reply.error("ERR invalid second DB index");
  } else if (!isDatabase(first) || !isDatabase(second)) {
    reply.error(BAD_DATABASE);
  } else {
    if (first !== second) context.keyspace.swap(first, second);
    reply.ok();
  }
}

function randomkey(context: CommandContext, _args: Args, reply: ReplyWriter): void {
  const keyspace = context.keyspace;
  const random1 = context.random32();
  const random2 = context.random32();
  // A log entry must give the same result in every release.
  const isFair = context.index === 0;
  const ref = keyspace.randomKey(context.database, random1, random2, isFair);
  if (ref === 0) reply.nil();
  else replyKey(keyspace, ref, reply);
}

function flushdb(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (rejectInvalidFlushMode(args, reply)) return;
  context.keyspace.flush(context.database);
  reply.ok();
}

function flushall(context: CommandContext, args: Args, reply: ReplyWriter): void {
  if (rejectInvalidFlushMode(args, reply)) return;
  for (let database = 0; database < DATABASE_COUNT; database++) context.keyspace.flush(database);
  reply.ok();
}

/** Accepts ASYNC and SYNC, which have the same effect because a flush takes constant time. */
export function hasValidFlushMode(args: Args): boolean {
  return args.count === 1 || (args.count === 2 && (args.is(1, "ASYNC") || args.is(1, "SYNC")));
}

function rejectInvalidFlushMode(args: Args, reply: ReplyWriter): boolean {
  if (hasValidFlushMode(args)) return false;
  reply.error(SYNTAX_ERROR);
  return true;
}

/** Whether `FLUSHDB`, `FLUSHALL` or `SWAPDB` accepts these arguments. */
export function isValidDatabaseChange({ apply }: DataCommand, args: Args): boolean {
  if (apply !== swapdb) return hasValidFlushMode(args);
  return isDatabase(integerArgument(args, 1)) && isDatabase(integerArgument(args, 2));
}

function isInt32(value: number): boolean {
  return value >= INT32_MIN && value <= INT32_MAX;
}

function isDatabase(value: number): boolean {
  return value >= 0 && value < DATABASE_COUNT;
}
