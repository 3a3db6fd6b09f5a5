// The commands on keys of any type: DEL, EXISTS, TYPE, RENAME, COPY, MOVE and their variants, and
// KV.RECORD.
import { NO_EXPIRY, RecordType } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { versionText } from "../../storage/reserved-versions.ts";
import {
  findKey,
  integerArgument,
  peekKey,
  readKey,
  deleteKey,
  replyValue,
  sameArguments,
} from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommand, defineCommands } from "../define.ts";
import { databaseError } from "./databases.ts";
import { NO_SUCH_KEY, SAME_OBJECT, SYNTAX_ERROR } from "../errors.ts";
import { longCount } from "../long-reads.ts";

/** The names that TYPE and SCAN use for record types, indexed by type number. */
export const TYPE_NAMES: readonly string[] = [
  "none",
  "string",
  "list",
  "set",
  "zset",
  "hash",
  "stream",
  "ReJSON-RL",
];

const MULTI_SHARD_SUM = ["request_policy:multi_shard", "response_policy:agg_sum"];

/** The commands on keys of any type. */
export const keyCommands: readonly DataCommand[] = defineCommands("generic", [
  {
    name: "del",
    id: 101,
    flags: ["write"],
    keyAccess: ["RM delete"],
    tips: MULTI_SHARD_SUM,
    summary: "Deletes the given keys and returns how many of them existed.",
    syntax: "key [key ...]",
    since: "1.0.0",
    complexity: "O(N) for N keys",
    events: { class: "g", name: "del", keys: "all" },
    feed: "removes",
    replay: "unchanged",
    redisReplica: "send",
    blind: true,
    memory: [],
    crossShard: "sumsCounts",
    apply: remove,
  },
  {
    name: "unlink",
    id: 102,
    flags: ["write", "fast"],
    keyAccess: ["RM delete"],
    tips: MULTI_SHARD_SUM,
    summary: "Deletes the given keys. In Kvorum, it is the same as DEL.",
    syntax: "key [key ...]",
    since: "4.0.0",
    complexity: "O(N) for N keys",
    events: { class: "g", name: "del", keys: "all" },
    feed: "removes",
    replay: "unchanged",
    redisReplica: "send",
    blind: true,
    memory: [],
    crossShard: "sumsCounts",
    apply: remove,
  },
  {
    name: "exists",
    id: 103,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    tips: MULTI_SHARD_SUM,
    summary: "Returns how many of the given keys exist. A key that is given twice counts twice.",
    syntax: "key [key ...]",
    since: "1.0.0",
    complexity: "O(N) for N keys",
    crossShard: "sumsCounts",
    apply: exists,
    long: longCount,
  },
  {
    name: "touch",
    id: 104,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    tips: MULTI_SHARD_SUM,
    summary: "Marks the given keys as just accessed and returns how many of them exist.",
    syntax: "key [key ...]",
    since: "3.2.1",
    complexity: "O(N) for N keys",
    crossShard: "sumsCounts",
    apply: touch,
    long: longCount,
  },
  {
    name: "type",
    id: 105,
    flags: ["readonly", "fast"],
    keyAccess: ["RO"],
    summary: "Returns the data type of a key's value, or none if the key is missing.",
    syntax: "key",
    since: "1.0.0",
    apply: replyType,
  },
  {
    name: "rename",
    id: 115,
    flags: ["write"],
    keyAccess: ["RW access delete", "OW update"],
    summary: "Renames a key, replacing any key that already has the new name.",
    syntax: "key newkey:key",
    since: "1.0.0",
    complexity: "O(N) for N bytes in the value",
    costsByValue: true,
    events: { class: "g", name: "rename_to", keys: "all" },
    feed: "renames",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["stores"],
    crossShard: "renames",
    apply: (context, args, reply) => rename(context, args, reply, false),
  },
  {
    name: "renamenx",
    id: 116,
    flags: ["write", "fast"],
    keyAccess: ["RW access delete", "OW insert"],
    summary: "Renames a key unless the new name is already in use.",
    syntax: "key newkey:key",
    since: "1.0.0",
    complexity: "O(N) for N bytes in the value",
    costsByValue: true,
    events: { class: "g", name: "rename_to", keys: "all" },
    feed: "renames",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["stores"],
    crossShard: "renamesIfFree",
    apply: (context, args, reply) => rename(context, args, reply, true),
  },
  {
    name: "copy",
    id: 117,
    flags: ["write", "denyoom"],
    keyAccess: ["RO access", "OW update"],
    summary: "Copies a key with its TTL, within a database or to another database.",
    syntax: "source:key destination:key [DB destination-db:integer] [REPLACE]",
    since: "6.2.0",
    complexity: "O(N) for N bytes in the value",
    costsByValue: true,
    events: { class: "g", name: "copy_to", keys: "copied" },
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["stores", "copiesFirst"],
    crossShard: "copies",
    apply: copy,
  },
  {
    name: "move",
    id: 118,
    flags: ["write", "fast"],
    keyAccess: ["RW access update"],
    summary: "Moves a key to another database, unless a key with that name exists there.",
    syntax: "key db:integer",
    since: "1.0.0",
    complexity: "O(N) for N bytes in the value",
    costsByValue: true,
    events: { class: "g", name: "move_to", keys: "moved" },
    feed: "moves",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["stores"],
    apply: move,
  },
]);

function remove(context: CommandContext, args: Args, reply: ReplyWriter): void {
  let removed = 0;
  for (let index = 1; index < args.count; index++) {
    if (deleteKey(context, args, index)) removed++;
  }
  reply.integer(removed);
}

function exists(context: CommandContext, args: Args, reply: ReplyWriter): void {
  let found = 0;
  for (let index = 1; index < args.count; index++) {
    if (peekKey(context, args, index) !== 0) found++;
  }
  reply.integer(found);
}

function touch(context: CommandContext, args: Args, reply: ReplyWriter): void {
  let found = 0;
  for (let index = 1; index < args.count; index++) {
    if (readKey(context, args, index) !== 0) found++;
  }
  reply.integer(found);
}

function replyType(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const ref = peekKey(context, args, 1);
  reply.simple(ref === 0 ? "none" : TYPE_NAMES[context.keyspace.typeOf(ref)]!);
}

function rename(context: CommandContext, args: Args, reply: ReplyWriter, ifFree: boolean): void {
  if (findKey(context, args, 1) === 0) {
    reply.error(NO_SUCH_KEY);
    return;
  }
  if (ifFree && findKey(context, args, 2) !== 0) {
    reply.integer(0);
    return;
  }
  if (!sameArguments(args, 1, 2)) {
    transfer(context, args, 2, context.database, true);
    context.events?.moved("rename_from");
  }
  if (ifFree) reply.integer(1);
  else reply.ok();
}

function copy(context: CommandContext, args: Args, reply: ReplyWriter): void {
  let database = context.database;
  let replaces = false;
  for (let index = 3; index < args.count; index++) {
    if (args.is(index, "REPLACE")) {
      replaces = true;
    } else if (args.is(index, "DB") && index + 1 < args.count) {
      database = integerArgument(args, ++index);
      const error = databaseError(database);
      if (error !== undefined) {
        reply.error(error);
        return;
      }
    } else {
      reply.error(SYNTAX_ERROR);
      return;
    }
  }
  if (database === context.database && sameArguments(args, 1, 2)) {
    reply.error(SAME_OBJECT);
    return;
  }
  const missing = readKey(context, args, 1) === 0;
  if (missing || (!replaces && existsIn(context, args, 2, database))) {
    reply.integer(0);
    return;
  }
  transfer(context, args, 2, database, false);
  context.events?.received(2);
  reply.integer(1);
}

function move(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const database = integerArgument(args, 2);
  const error = databaseError(database);
  if (error !== undefined || database === context.database) {
    reply.error(error ?? SAME_OBJECT);
    return;
  }
  if (findKey(context, args, 1) === 0 || existsIn(context, args, 1, database)) {
    reply.integer(0);
    return;
  }
  transfer(context, args, 1, database, true);
  context.events?.moved("move_from");
  reply.integer(1);
}

function existsIn(context: CommandContext, args: Args, index: number, database: number): boolean {
  const offset = args.offset(index);
  return context.keyspace.find(database, args.view, offset, args.length(index)) !== 0;
}

/**
 * Copies or moves the value and TTL of the key in argument 1 to the key in argument `target`, in
 * `database`.
 */
function transfer(
  context: CommandContext,
  args: Args,
  target: number,
  database: number,
  moves: boolean,
): void {
  context.keyspace.transfer(
    context.database,
    args.bytes,
    args.view,
    args.offset(1),
    args.length(1),
    database,
    args.bytes,
    args.view,
    args.offset(target),
    args.length(target),
    moves,
  );
}

/**
 * Reads a key's metadata and value atomically, for the headers and conditional requests of the HTTP
 * API.
 */
export const recordCommand: DataCommand = defineCommand("generic", {
  name: "kv.record",
  id: 208,
  flags: ["readonly", "fast"],
  tips: ["nondeterministic_output"],
  summary:
    "Returns a key's type, TTL in milliseconds (-1 if it has none), version and, for a string, " +
    "value. Returns null for a missing key.",
  syntax: "key",
  since: "0.1.0",
  apply: record,
});

function record(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const { keyspace } = context;
  const ref = readKey(context, args, 1);
  if (ref === 0) {
    reply.nil();
    return;
  }
  const type = keyspace.typeOf(ref);
  const expireAtMs = keyspace.expireAtOf(ref);
  reply.array(4);
  reply.bulkText(TYPE_NAMES[type]!);
  reply.integer(expireAtMs === NO_EXPIRY ? -1 : Math.max(0, expireAtMs - context.nowMs));
  reply.bulkText(versionText(keyspace.versionIndexOf(ref), keyspace.versionPositionOf(ref)));
  replyValue(context, type === RecordType.string ? ref : 0, reply);
}
