// Commands that combine sorted sets and sets: ZUNION, ZINTER, ZDIFF, their STORE variants, and
// ZINTERCARD.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument, readKey } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR, WRONG_TYPE } from "../errors.ts";
import { entrySupports } from "../../base/features.ts";
import { type ScoreAggregate, combine, type CombineOperation, isSourceType } from "./combine.ts";
import type { ScoredMemberList } from "./scored-member-list.ts";
import { storeMembers } from "./open-sorted-set.ts";
import { beginMembersReply, replyScore } from "./replies.ts";
import { scoreArgument } from "./scores.ts";

const BAD_WEIGHT = "ERR weight value is not a float";
const BAD_LIMIT = "ERR LIMIT can't be negative";
const SUM_SYNTAX = "[WEIGHTS weight:integer [weight:integer ...]] [AGGREGATE SUM|MIN|MAX|COUNT]";

const READ = {
  flags: ["readonly", "movablekeys"],
  since: "6.2.0",
  costsByValue: true,
} as const;
const STORE = {
  ...READ,
  flags: ["write", "denyoom", "movablekeys"],
  keyAccess: ["OW update", "RO access"],
  since: "2.0.0",
  feed: "stores",
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
  memory: ["collects", "reportsCopies", "stores"],
} as const;

const UNION_COST = "O(N + M log M), with N members in all sets and M in the result";
const INTERSECTION_COST =
  "O(N K log N + M log M), with N members in the smallest of K sets and M in the result";
const DIFFERENCE_COST =
  "O(N K log N + M log M), with N members in the first of K sets and M in the result";

export const combineCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    ...READ,
    name: "zunion",
    id: 479,
    summary: "Returns the union of sorted sets. By default, the scores of each member are summed.",
    syntax: `numkeys:integer key [key ...] ${SUM_SYNTAX} [WITHSCORES]`,
    complexity: UNION_COST,
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set", "zset"] },
    apply: combineHandler("zunion", "union", "reply"),
  },
  {
    ...STORE,
    name: "zunionstore",
    id: 480,
    summary: "Computes the union of sorted sets like ZUNION and writes it to the destination key.",
    syntax: `destination:key numkeys:integer key [key ...] ${SUM_SYNTAX}`,
    complexity: UNION_COST,
    events: { class: "z", name: "zunionstore" },
    crossShard: { gathers: ["set", "zset"] },
    apply: combineHandler("zunionstore", "union", "store"),
  },
  {
    ...READ,
    name: "zinter",
    id: 481,
    summary:
      "Returns the intersection of sorted sets. By default, the scores of each member are summed.",
    syntax: `numkeys:integer key [key ...] ${SUM_SYNTAX} [WITHSCORES]`,
    complexity: INTERSECTION_COST,
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set", "zset"], subsetOf: "smallest" },
    apply: combineHandler("zinter", "intersection", "reply"),
  },
  {
    ...STORE,
    name: "zinterstore",
    id: 482,
    summary:
      "Computes the intersection of sorted sets like ZINTER and writes it to the destination key.",
    syntax: `destination:key numkeys:integer key [key ...] ${SUM_SYNTAX}`,
    complexity: INTERSECTION_COST,
    events: { class: "z", name: "zinterstore" },
    crossShard: { gathers: ["set", "zset"], subsetOf: "smallest" },
    apply: combineHandler("zinterstore", "intersection", "store"),
  },
  {
    ...READ,
    name: "zintercard",
    id: 483,
    summary: "Counts the members in the intersection of sorted sets, up to an optional limit.",
    syntax: "numkeys:integer key [key ...] [LIMIT limit:integer]",
    since: "7.0.0",
    complexity: "O(N K log N), with N members in the smallest of K sets",
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set", "zset"], subsetOf: "smallest" },
    apply: combineHandler("zintercard", "intersection", "count"),
  },
  {
    ...READ,
    name: "zdiff",
    id: 484,
    summary: "Returns the members of the first sorted set that are in none of the others.",
    syntax: "numkeys:integer key [key ...] [WITHSCORES]",
    complexity: DIFFERENCE_COST,
    memory: ["collects", "reportsCopies"],
    crossShard: { gathers: ["set", "zset"], subsetOf: "first" },
    apply: combineHandler("zdiff", "difference", "reply"),
  },
  {
    ...STORE,
    name: "zdiffstore",
    id: 485,
    summary:
      "Computes the difference of sorted sets like ZDIFF and writes it to the destination key.",
    syntax: "destination:key numkeys:integer key [key ...]",
    since: "6.2.0",
    complexity: DIFFERENCE_COST,
    events: { class: "z", name: "zdiffstore" },
    crossShard: { gathers: ["set", "zset"], subsetOf: "first" },
    apply: combineHandler("zdiffstore", "difference", "store"),
  },
]);

/** Whether the command returns, stores or counts the result. */
type CombineOutput = "reply" | "store" | "count";

interface CombineOptions {
  weights: number[];
  aggregate: ScoreAggregate;
  withScores: boolean;
  /** The LIMIT of ZINTERCARD, or 0 for no limit. */
  limit: number;
}

function combineHandler(
  name: string,
  operation: CombineOperation,
  output: CombineOutput,
): DataCommand["apply"] {
  const countAt = output === "store" ? 2 : 1;
  return (context: CommandContext, args: Args, reply: ReplyWriter): void => {
    const keys = readSources(context, args, countAt, name);
    if (typeof keys === "string") {
      reply.error(keys);
      return;
    }
    const weights = keys.map(() => 1);
    const options: CombineOptions = { weights, aggregate: "sum", withScores: false, limit: 0 };
    const error = readOptions(args, countAt + keys.length + 1, operation, output, options);
    if (error !== undefined) {
      reply.error(error);
      return;
    }
    // AGGREGATE COUNT was an error before command semantics version 4, so it must fail in older log
    // entries.
    const isSupported = output !== "store" || entrySupports(context.semantics, "redis8Payloads");
    if (options.aggregate === "count" && !isSupported) {
      reply.error(SYNTAX_ERROR);
      return;
    }
    const limit = options.limit === 0 ? Infinity : options.limit;
    const { aggregate } = options;
    const combination = { operation, keys, weights, aggregate };
    const members = combine(context, args, combination, limit, reply);
    if (members === null) return;
    if (output === "count") {
      reply.integer(Math.min(members.count, limit));
      return;
    }
    // The memory engine sorts the members itself when it builds a key.
    if (output === "reply" || context.keyspace.disk !== null) members.sort();
    if (output === "reply") {
      replyMembers(members, options.withScores, reply);
      return;
    }
    storeMembers(context, args, 1, members);
    reply.integer(members.count);
  };
}

/**
 * Parses `numkeys key [key ...]` and checks types. Returns the keys' argument indexes, or an error.
 */
function readSources(
  context: CommandContext,
  args: Args,
  countAt: number,
  name: string,
): number[] | string {
  const count = integerArgument(args, countAt);
  if (Number.isNaN(count)) return NOT_AN_INTEGER;
  if (count < 1) return `ERR at least 1 input key is needed for '${name}' command`;
  if (count > args.count - countAt - 1) return SYNTAX_ERROR;
  const keys: number[] = [];
  for (let index = countAt + 1; index <= countAt + count; index++) {
    const ref = readKey(context, args, index);
    if (ref !== 0 && !isSourceType(context.keyspace.typeOf(ref))) return WRONG_TYPE;
    keys.push(index);
  }
  return keys;
}

/** Parses the options, starting at `from`. Returns an error message, or undefined on success. */
function readOptions(
  args: Args,
  from: number,
  operation: CombineOperation,
  output: CombineOutput,
  options: CombineOptions,
): string | undefined {
  const takesWeights = operation !== "difference" && output !== "count";
  const { weights } = options;
  let index = from;
  while (index < args.count) {
    const left = args.count - index - 1;
    if (takesWeights && left >= weights.length && args.is(index, "WEIGHTS")) {
      for (let place = 0; place < weights.length; place++) {
        weights[place] = scoreArgument(args, index + 1 + place);
        if (Number.isNaN(weights[place])) return BAD_WEIGHT;
      }
      index += 1 + weights.length;
    } else if (takesWeights && left >= 1 && args.is(index, "AGGREGATE")) {
      const aggregate = aggregateArgument(args, index + 1);
      if (aggregate === undefined) return SYNTAX_ERROR;
      options.aggregate = aggregate;
      index += 2;
    } else if (output === "reply" && args.is(index, "WITHSCORES")) {
      options.withScores = true;
      index++;
    } else if (output === "count" && left >= 1 && args.is(index, "LIMIT")) {
      options.limit = integerArgument(args, index + 1);
      if (!(options.limit >= 0)) return BAD_LIMIT;
      index += 2;
    } else {
      return SYNTAX_ERROR;
    }
  }
  return undefined;
}

function aggregateArgument(args: Args, index: number): ScoreAggregate | undefined {
  if (args.is(index, "SUM")) return "sum";
  if (args.is(index, "MIN")) return "min";
  if (args.is(index, "COUNT")) return "count";
  return args.is(index, "MAX") ? "max" : undefined;
}

function replyMembers(members: ScoredMemberList, withScores: boolean, reply: ReplyWriter): void {
  const hasPairs = beginMembersReply(members.count, withScores, reply);
  const { bytes, view } = members;
  for (let place = 0; place < members.count; place++) {
    if (hasPairs) reply.array(2);
    reply.bulk(bytes, view, members.offset(place), members.length(place));
    if (withScores) replyScore(members.score(place), reply);
  }
}
