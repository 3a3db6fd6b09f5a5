// Commands that count the members of a sorted set, or look up their scores and ranks.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { SYNTAX_ERROR, wrongArity } from "../errors.ts";
import { findMember, longMembers, readSortedSet } from "./open-sorted-set.ts";
import { locateLikeRedis, plainQueryOf } from "./range-query.ts";
import { rangeArguments, type RangeKind } from "./ranges.ts";
import { replyScore } from "./replies.ts";

type LookupHandler = DataCommand["apply"];

const COMMON = {
  flags: ["readonly", "fast"],
  complexity: "O(log N) for N members in the set",
} as const;

export const lookupCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    ...COMMON,
    name: "zcard",
    id: 457,
    keyAccess: ["RO"],
    summary: "Returns how many members a sorted set contains.",
    syntax: "key",
    since: "1.2.0",
    complexity: "O(1)",
    apply: zcard,
  },
  {
    ...COMMON,
    name: "zcount",
    id: 458,
    summary: "Counts the members whose scores are in a range.",
    syntax: "key min:double max:double",
    since: "2.0.0",
    apply: countRange("score"),
  },
  {
    ...COMMON,
    name: "zlexcount",
    id: 459,
    summary: "Counts the members in a lexicographic range. All scores must be equal.",
    syntax: "key min max",
    since: "2.8.9",
    apply: countRange("member"),
  },
  {
    ...COMMON,
    name: "zscore",
    id: 460,
    summary: "Returns the score of a member, or null if the member is missing.",
    syntax: "key member",
    since: "1.2.0",
    apply: zscore,
  },
  {
    ...COMMON,
    name: "zmscore",
    id: 461,
    summary: "Returns the scores of the given members, with null for each missing member.",
    syntax: "key member [member ...]",
    since: "6.2.0",
    complexity: "O(log N) per member, with N members in the set",
    apply: zmscore,
    long: longMembers(replyScore, (reply) => reply.nil()),
  },
  {
    ...COMMON,
    name: "zrank",
    id: 462,
    summary: "Returns the rank of a member, where the lowest score has rank 0.",
    syntax: "key member [WITHSCORE]",
    since: "2.0.0",
    apply: (context, args, reply) => replyRank(context, args, reply, false),
  },
  {
    ...COMMON,
    name: "zrevrank",
    id: 463,
    summary: "Returns the rank of a member, where the highest score has rank 0.",
    syntax: "key member [WITHSCORE]",
    since: "2.0.0",
    apply: (context, args, reply) => replyRank(context, args, reply, true),
  },
]);

function zcard(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = readSortedSet(context, args, 1, reply);
  if (set !== undefined) reply.integer(set.count);
}

function countRange(kind: RangeKind): LookupHandler {
  return (context: CommandContext, args: Args, reply: ReplyWriter): void => {
    const range = rangeArguments(kind, args, 2, 3);
    if (typeof range === "string") {
      reply.error(range);
      return;
    }
    const set = readSortedSet(context, args, 1, reply);
    if (set === undefined) return;
    const { from, to } = locateLikeRedis(context, set, plainQueryOf(range), args);
    reply.integer(to - from);
  };
}

function zscore(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = readSortedSet(context, args, 1, reply);
  if (set === undefined) return;
  if (findMember(set, args, 2)) replyScore(set.score, reply);
  else reply.nil();
}

function zmscore(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = readSortedSet(context, args, 1, reply);
  if (set === undefined) return;
  set.expectNames(args, 2);
  reply.array(args.count - 2);
  for (let index = 2; index < args.count; index++) {
    if (findMember(set, args, index)) replyScore(set.score, reply);
    else reply.nil();
  }
}

function replyRank(
  context: CommandContext,
  args: Args,
  reply: ReplyWriter,
  isReversed: boolean,
): void {
  const withScore = args.count > 3;
  if (args.count > 4) {
    reply.error(wrongArity(isReversed ? "zrevrank" : "zrank"));
    return;
  }
  if (withScore && !args.is(3, "WITHSCORE")) {
    reply.error(SYNTAX_ERROR);
    return;
  }
  const set = readSortedSet(context, args, 1, reply);
  if (set === undefined) return;
  if (!findMember(set, args, 2)) {
    if (withScore) reply.nilArray();
    else reply.nil();
    return;
  }
  const { score, index } = set;
  if (withScore) reply.array(2);
  reply.integer(isReversed ? set.count - 1 - index : index);
  if (withScore) replyScore(score, reply);
}
