// Commands that remove members from a sorted set: ZREM and the ZREMRANGE family.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { removeExpiredMembers } from "../element-expiry/expiry-commands.ts";
import { editSortedSet, findMember } from "./open-sorted-set.ts";
import { locateLikeRedis, plainQueryOf } from "./range-query.ts";
import { rangeArguments, type RangeKind } from "./ranges.ts";

const COMMON = {
  flags: ["write"],
  keyAccess: ["RW delete"],
  feed: "sameCommand",
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
} as const;

/** The properties that the ZREMRANGE commands share. */
const RANGE = {
  ...COMMON,
  complexity: "O(M log N), with N members in the set and M removed",
  costsByValue: true,
  memory: ["removesMany"],
} as const;

export const removeCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    ...COMMON,
    name: "zrem",
    id: 453,
    flags: ["write", "fast"],
    summary: "Removes the given members from a sorted set.",
    syntax: "key member [member ...]",
    since: "1.2.0",
    complexity: "O(log N) per member, with N members in the set",
    events: { class: "z", name: "zrem" },
    memory: [],
    apply: zrem,
  },
  {
    ...RANGE,
    name: "zremrangebyrank",
    id: 454,
    summary: "Removes the members whose ranks are in a range.",
    syntax: "key start:integer stop:integer",
    since: "2.0.0",
    events: { class: "z", name: "zremrangebyrank" },
    apply: removeRange("rank"),
  },
  {
    ...RANGE,
    name: "zremrangebyscore",
    id: 455,
    summary: "Removes the members whose scores are in a range.",
    syntax: "key min:double max:double",
    since: "1.2.0",
    events: { class: "z", name: "zremrangebyscore" },
    apply: removeRange("score"),
  },
  {
    ...RANGE,
    name: "zremrangebylex",
    id: 456,
    summary: "Removes the members in a lexicographic range. All scores must be equal.",
    syntax: "key min max",
    since: "2.8.9",
    events: { class: "z", name: "zremrangebylex" },
    apply: removeRange("member"),
  },
]);

function zrem(context: CommandContext, args: Args, reply: ReplyWriter): void {
  const set = editSortedSet(context, args, 1, reply);
  if (set === undefined) return;
  set.expectNames(args, 2);
  const swept = args.count > 3 ? set.removeNames(args, 2) : -1;
  let removed = Math.max(swept, 0);
  for (let index = swept < 0 ? 2 : args.count; index < args.count && set.count > 0; index++) {
    if (!findMember(set, args, index)) continue;
    set.remove();
    removed++;
  }
  context.events?.modified(1);
  reply.integer(removed);
}

function removeRange(kind: RangeKind): DataCommand["apply"] {
  return (context: CommandContext, args: Args, reply: ReplyWriter): void => {
    const range = rangeArguments(kind, args, 2, 3);
    if (typeof range === "string") {
      reply.error(range);
      return;
    }
    const set = editSortedSet(context, args, 1, reply);
    if (set === undefined) return;
    const { from, to } = locateLikeRedis(context, set, plainQueryOf(range), args);
    const count = to - from;
    if (count > 0 && count === set.count) {
      set.removeKey();
    } else if (count > 0) {
      removeExpiredMembers(context, set);
      set.removeRange(from, count);
    }
    context.events?.modified(1);
    reply.integer(count);
  };
}
