// Commands that select a range of a sorted set: ZRANGE, its older variants, and ZRANGESTORE.
import { RecordType } from "../../storage/keyspace.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { isShortSpan, longElements } from "../long-elements.ts";
import { ScoredMemberList } from "./scored-member-list.ts";
import { readSortedSet, storeMembers } from "./open-sorted-set.ts";
import { locateLikeRedis, locateQuery, type RangeForm, parseRangeQuery } from "./range-query.ts";
import { MEMBERS, MEMBERS_AND_SCORES, replySpan } from "./replies.ts";

const COMPLEXITY = "O(log N + M), with N members in the set and M returned";

const COMMON = {
  flags: ["readonly"],
  complexity: COMPLEXITY,
  costsByValue: true,
} as const;

export const rangeCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    ...COMMON,
    name: "zrange",
    id: 464,
    summary:
      "Returns the members in a rank, score or lexicographic range, in ascending or descending " +
      "order.",
    syntax:
      "key start stop [sortby=BYSCORE|BYLEX] [REV] [LIMIT offset:integer count:integer] " +
      "[WITHSCORES]",
    since: "1.2.0",
    ...rangeHandlers({ kind: "any", direction: "any", takesScores: true }),
  },
  {
    ...COMMON,
    name: "zrevrange",
    id: 465,
    summary: "Returns the members in a range of ranks, counted from the highest score.",
    syntax: "key start:integer stop:integer [WITHSCORES]",
    since: "1.2.0",
    ...rangeHandlers({ kind: "rank", direction: "backward", takesScores: true }),
  },
  {
    ...COMMON,
    name: "zrangebyscore",
    id: 466,
    summary: "Returns the members whose scores are in a range, lowest score first.",
    syntax: "key min:double max:double [WITHSCORES] [LIMIT offset:integer count:integer]",
    since: "1.0.5",
    ...rangeHandlers({ kind: "score", direction: "forward", takesScores: true }),
  },
  {
    ...COMMON,
    name: "zrevrangebyscore",
    id: 467,
    summary: "Returns the members whose scores are in a range, highest score first.",
    syntax: "key max:double min:double [WITHSCORES] [LIMIT offset:integer count:integer]",
    since: "2.2.0",
    ...rangeHandlers({ kind: "score", direction: "backward", takesScores: true }),
  },
  {
    ...COMMON,
    name: "zrangebylex",
    id: 468,
    summary:
      "Returns the members in a lexicographic range, in ascending order. All scores must be equal.",
    syntax: "key min max [LIMIT offset:integer count:integer]",
    since: "2.8.9",
    ...rangeHandlers({ kind: "member", direction: "forward", takesScores: true }),
  },
  {
    ...COMMON,
    name: "zrevrangebylex",
    id: 469,
    summary:
      "Returns the members in a lexicographic range, in descending order. All scores must be " +
      "equal.",
    syntax: "key max min [LIMIT offset:integer count:integer]",
    since: "2.8.9",
    ...rangeHandlers({ kind: "member", direction: "backward", takesScores: true }),
  },
  {
    name: "zrangestore",
    id: 470,
    flags: ["write", "denyoom"],
    keyAccess: ["OW update", "RO access"],
    summary: "Selects members like ZRANGE and writes them to the destination key.",
    syntax:
      "dst:key src:key min max [sortby=BYSCORE|BYLEX] [REV] [LIMIT offset:integer count:integer]",
    since: "6.2.0",
    complexity: "O(log N + M log M), with N members in the set and M stored",
    costsByValue: true,
    events: { class: "z", name: "zrangestore" },
    feed: "stores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: ["collects", "stores"],
    crossShard: "storesFromSource",
    apply: zrangestore,
  },
]);

/**
 * Builds a range command's handler, and its variant for long ranges, which yields between batches.
 */
function rangeHandlers(form: RangeForm): Pick<DataCommand, "apply" | "long"> {
  return {
    apply(context, args, reply) {
      const query = parseRangeQuery(args, 2, form);
      if (typeof query === "string") {
        reply.error(query);
        return;
      }
      const set = readSortedSet(context, args, 1, reply);
      if (set === undefined) return;
      const { from, to } = locateLikeRedis(context, set, query, args);
      replySpan(set, from, to, query.isReversed, query.withScores, reply);
    },
    long: longElements({
      type: RecordType.zset,
      poolOf: ({ sortedSets }) => sortedSets,
      isShort: (args) => form.kind === "any" && args.count === 4 && isShortSpan(args, 2),
      rangeOf(set, args) {
        const query = parseRangeQuery(args, 2, form);
        if (typeof query === "string") return null;
        const { from, to } = locateQuery(set, query, args);
        const isBackward = query.isReversed;
        const shape = query.withScores ? MEMBERS_AND_SCORES : MEMBERS;
        return { first: isBackward ? to - 1 : from, count: to - from, isBackward, shape };
      },
    }),
  };
}

const STORED_FORM: RangeForm = { kind: "any", direction: "any", takesScores: false };

/** The members to store, valid only within one call. */
const members: ScoredMemberList = new ScoredMemberList();

function zrangestore(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const query = parseRangeQuery(args, 3, STORED_FORM);
  if (typeof query === "string") {
    reply.error(query);
    return;
  }
  const set = readSortedSet(context, args, 2, reply);
  if (set === undefined) return;
  const { from, to } = locateLikeRedis(context, set, query, args);
  members.clear();
  if (to > from) set.seekIndex(from);
  for (let left = to - from; left > 0; left--) {
    members.add(set.score, set.bytes, set.view, set.memberOffset, set.memberLength);
    set.next();
  }
  storeMembers(context, args, 1, members);
  reply.integer(members.count);
}
