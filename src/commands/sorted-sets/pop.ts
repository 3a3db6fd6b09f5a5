// Commands that pop the lowest-scoring or highest-scoring members. ZPOPMIN and ZPOPMAX take one
// key. BZPOPMIN, BZPOPMAX, ZMPOP and BZMPOP pop from the first non-empty set among several keys.
import type { SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_POSITIVE, SYNTAX_ERROR } from "../errors.ts";
import { keysAndTimeoutWaits, multiPopVariants, popFromFirst } from "../multi-key-pop.ts";
import { removeExpiredMembers } from "../element-expiry/expiry-commands.ts";
import { expectWork } from "../work.ts";
import { editSortedSet } from "./open-sorted-set.ts";
import { beginMembersReply, replyMemberAndScore } from "./replies.ts";

type PopHandler = DataCommand["apply"];

const COMMON = {
  keyAccess: ["RW access delete"],
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
} as const;
const POP = {
  ...COMMON,
  flags: ["write", "fast"],
  since: "5.0.0",
  complexity: "O(M log N), with N members in the set and M removed",
  costsByValue: "counted",
  feed: "sameCommand",
  memory: ["returnsCount"],
} as const;

const BLOCKING_POP = {
  ...COMMON,
  flags: ["write", "blocking", "fast"],
  since: "5.0.0",
  complexity: "O(log N) for N members in the set",
  waits: keysAndTimeoutWaits,
  feed: "popsFirst",
  memory: ["returnsValue"],
} as const;

const POP_EVENTS = { class: "z", names: ["zpopmin", "zpopmax"] } as const;
const MULTI_POP = {
  keyAccess: ["RW access delete"],
  since: "7.0.0",
  complexity: "O(K + M log N), with K keys, N members in the set and M removed",
  costsByValue: true,
  feed: "popsFirst",
  replay: "unchanged",
  redisReplica: "send",
  blind: false,
  memory: ["returnsCountOrFew"],
} as const;

const forms = multiPopVariants(
  ["MIN", "MAX"],
  POP_EVENTS,
  (context, args, index, request, reply) => {
    const set = editSortedSet(context, args, index, reply);
    if (set === undefined) return;
    const count = Math.min(request.count, set.count);
    reply.array(2);
    reply.bulk(args.bytes, args.view, args.offset(index), args.length(index));
    reply.array(count);
    expectWork(context, count);
    popMembers(context, set, count, request.isSecond, true, reply);
  },
);

export const popCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    ...POP,
    name: "zpopmin",
    id: 471,
    summary: "Removes the lowest-scoring members from a sorted set and returns them.",
    syntax: "key [count:integer]",
    events: { class: "z", name: "zpopmin" },
    apply: popHandler(false),
  },
  {
    ...POP,
    name: "zpopmax",
    id: 472,
    summary: "Removes the highest-scoring members from a sorted set and returns them.",
    syntax: "key [count:integer]",
    events: { class: "z", name: "zpopmax" },
    apply: popHandler(true),
  },
  {
    ...BLOCKING_POP,
    name: "bzpopmin",
    id: 474,
    summary:
      "Pops the lowest-scoring member of the first non-empty sorted set. Blocks while all are " +
      "empty.",
    syntax: "key [key ...] timeout:double",
    events: { class: "z", name: "zpopmin", keys: "all" },
    crossShard: "popsFirst",
    apply: blockingPopHandler(false),
  },
  {
    ...BLOCKING_POP,
    name: "bzpopmax",
    id: 475,
    summary:
      "Pops the highest-scoring member of the first non-empty sorted set. Blocks while all are " +
      "empty.",
    syntax: "key [key ...] timeout:double",
    events: { class: "z", name: "zpopmax", keys: "all" },
    crossShard: "popsFirst",
    apply: blockingPopHandler(true),
  },
  {
    ...MULTI_POP,
    ...forms.plain,
    name: "zmpop",
    id: 473,
    summary:
      "Pops the lowest-scoring or highest-scoring members of the first non-empty sorted set.",
    syntax: "numkeys:integer key [key ...] (where=MIN|MAX) [COUNT count:integer]",
    crossShard: "popsFirst",
  },
  {
    ...MULTI_POP,
    ...forms.blocking,
    name: "bzmpop",
    id: 476,
    summary: "Works like ZMPOP, but blocks while all the sorted sets are empty.",
    syntax: "timeout:double numkeys:integer key [key ...] (where=MIN|MAX) [COUNT count:integer]",
    crossShard: "popsFirst",
  },
]);

function popHandler(isMax: boolean): PopHandler {
  return (context: CommandContext, args: Args, reply: ReplyWriter): void => {
    const hasCount = args.count > 2;
    const count = hasCount ? integerArgument(args, 2) : 1;
    const isPositive = count >= 0;
    if (args.count > 3 || !isPositive) {
      reply.error(args.count > 3 ? SYNTAX_ERROR : NOT_POSITIVE);
      return;
    }
    const set = editSortedSet(context, args, 1, reply);
    if (set === undefined) return;
    const popped = Math.min(count, set.count);
    expectWork(context, popped);
    // Without a count, the reply is a flat array even in RESP3.
    const hasPairs = hasCount && beginMembersReply(popped, true, reply);
    if (!hasCount) reply.array(popped * 2);
    popMembers(context, set, popped, isMax, hasPairs, reply);
    context.events?.modified(1);
  };
}

/** Returns the handler for one attempt of BZPOPMIN or BZPOPMAX. The handler itself never blocks. */
function blockingPopHandler(isMax: boolean): PopHandler {
  return popFromFirst((context, args, index, reply) => {
    const set = editSortedSet(context, args, index, reply);
    if (set === undefined) return;
    reply.array(3);
    reply.bulk(args.bytes, args.view, args.offset(index), args.length(index));
    popMembers(context, set, 1, isMax, false, reply);
  });
}

/** Removes `count` members from one end and replies with each. The set must contain that many. */
export function popMembers(
  context: CommandContext,
  set: SortedSetValue,
  count: number,
  isMax: boolean,
  hasPairs: boolean,
  reply: ReplyWriter,
): void {
  if (count === 0) return;
  removeExpiredMembers(context, set);
  if (isMax) set.last();
  else set.first();
  for (let left = count; ;) {
    if (hasPairs) reply.array(2);
    replyMemberAndScore(set, reply);
    if (--left === 0) break;
    if (isMax) set.previous();
    else set.next();
  }
  if (count === 1) set.remove();
  else set.removeRange(isMax ? set.count - count : 0, count);
}
