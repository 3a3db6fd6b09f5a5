// ZADD and ZINCRBY, which set the scores of members. GEOADD uses the same code.
import { BUILT_COUNT_MIN, type SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { CommandContext, DataCommand } from "../command.ts";
import { defineCommands } from "../define.ts";
import { NOT_A_FLOAT, SYNTAX_ERROR } from "../errors.ts";
import { editSortedSet, findMember } from "./open-sorted-set.ts";
import { replyScore } from "./replies.ts";
import { scoreArgument } from "./scores.ts";

const NOT_A_NUMBER = "ERR resulting score is not a number (NaN)";
/** A score buffer with more entries than this is released when the next command needs one. */
const SCORES_KEPT_MAX = 65536;

/** The options of ZADD, which determine the members to set and what the reply counts. */
export interface ZaddOptions {
  /** Only add new members, and never update existing ones. */
  nx: boolean;
  /** Only update existing members, and never add new ones. */
  xx: boolean;
  /** Only update a score if the new one is greater (`gt`) or less (`lt`). */
  gt: boolean;
  lt: boolean;
  /** Count changed members in the reply, in addition to new ones. */
  ch: boolean;
  /** Add to the member's current score instead of replacing it. */
  incr: boolean;
}

/** The option keywords that a command accepts, each with the option that it sets. */
export type ZaddKeywords = readonly (readonly [word: string, option: keyof ZaddOptions])[];

const OPTION_KEYWORDS: ZaddKeywords = [
  ["NX", "nx"],
  ["XX", "xx"],
  ["GT", "gt"],
  ["LT", "lt"],
  ["CH", "ch"],
  ["INCR", "incr"],
];

export const addCommands: readonly DataCommand[] = defineCommands("sorted-set", [
  {
    name: "zadd",
    id: 451,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW update"],
    summary: "Sets the scores of members of a sorted set, adding any members that are new.",
    syntax:
      "key [condition=NX|XX] [comparison=GT|LT] [change=CH] [increment=INCR] " +
      "score:double member [score:double member ...]",
    since: "1.2.0",
    complexity: "O(log N) per member, with N members in the set",
    events: { class: "z", name: zaddEventOf },
    feed: "setsScores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: (context, args, reply) => zadd(context, args, reply, false),
  },
  {
    name: "zincrby",
    id: 452,
    flags: ["write", "denyoom", "fast"],
    keyAccess: ["RW access update"],
    summary: "Adds a number to the score of a member. A missing member counts as 0.",
    syntax: "key increment:integer member",
    since: "1.2.0",
    complexity: "O(log N) for N members in the set",
    events: { class: "z", name: "zincr" },
    feed: "setsScores",
    replay: "unchanged",
    redisReplica: "send",
    blind: false,
    memory: [],
    apply: (context, args, reply) => zadd(context, args, reply, true),
  },
]);

/** The scores of the current command. All of them are validated before the first change. */
let scores = new Float64Array(64);

/** Returns the shared buffer with space for `count` scores. Fill it before calling `addMembers`. */
export function scoresFor(count: number): Float64Array {
  if (scores.length < count || scores.length > SCORES_KEPT_MAX) {
    scores = new Float64Array(Math.max(count, 64));
  }
  return scores;
}

/**
 * Sets members to the scores in `scoresFor(count)`, and replies as ZADD does.
 *
 * @param first The argument index of the first member. The others follow at intervals of `step`.
 */
export function addMembers(
  context: CommandContext,
  args: Args,
  options: ZaddOptions,
  first: number,
  step: number,
  count: number,
  reply: ReplyWriter,
): void {
  const set = editSortedSet(context, args, 1, reply);
  if (set === undefined) return;
  if (options.incr) {
    increment(set, args, first, options, scores[0]!, reply);
    context.events?.modified(1);
    return;
  }
  const { nx, xx, gt, lt, ch } = options;
  if (count >= BUILT_COUNT_MIN && !xx && set.count === 0 && set.sortNames(args, first, step)) {
    set.build(scores);
    context.events?.modified(1);
    return reply.integer(count);
  }
  const isPlain = !nx && !xx && !gt && !lt && !ch;
  set.expectNames(args, first, step);
  let changed = 0;
  for (let place = 0, index = first; place < count; place++, index += step) {
    const score = scores[place]!;
    const exists = findMember(set, args, index);
    if (!isPlain && !mayPut(set, exists, options, score, ch)) continue;
    const wasAdded = set.putFound(score);
    if (wasAdded || ch) changed++;
  }
  context.events?.modified(1);
  reply.integer(changed);
}

/** Parses option keywords, starting at `from`. Returns the index of the first other argument. */
export function readAddOptions(
  args: Args,
  from: number,
  keywords: ZaddKeywords,
  options: ZaddOptions,
): number {
  for (let index = from; index < args.count; index++) {
    const found = keywords.find(([word]) => args.is(index, word));
    if (found === undefined) return index;
    options[found[1]] = true;
  }
  return args.count;
}

/** Returns a new object with all options turned off. */
export function noAddOptions(): ZaddOptions {
  return { nx: false, xx: false, gt: false, lt: false, ch: false, incr: false };
}

/** Runs ZADD or ZINCRBY. Like Redis, it treats ZINCRBY as ZADD with INCR, so both parse options. */
function zaddEventOf(args: Args): string {
  const options = noAddOptions();
  readAddOptions(args, 2, OPTION_KEYWORDS, options);
  return options.incr ? "zincr" : "zadd";
}

function zadd(context: CommandContext, args: Args, reply: ReplyWriter, isIncrement: boolean): void {
  const options = noAddOptions();
  options.incr = isIncrement;
  const first = readAddOptions(args, 2, OPTION_KEYWORDS, options);
  const count = (args.count - first) / 2;
  const error = conflict(options, count) ?? readScores(args, first, count);
  if (error === undefined) addMembers(context, args, options, first + 1, 2, count, reply);
  else reply.error(error);
}

/** Returns an error message if the options conflict with each other or with the number of pairs. */
function conflict(options: ZaddOptions, pairs: number): string | undefined {
  const { nx, xx, gt, lt, incr } = options;
  if (pairs < 1 || !Number.isInteger(pairs)) return SYNTAX_ERROR;
  if (nx && xx) return "ERR XX and NX options at the same time are not compatible";
  if ((nx && (gt || lt)) || (gt && lt)) {
    return "ERR GT, LT, and/or NX options at the same time are not compatible";
  }
  return incr && pairs > 1 ? "ERR INCR option supports a single increment-element pair" : undefined;
}

function readScores(args: Args, first: number, count: number): string | undefined {
  const target = scoresFor(count);
  for (let place = 0; place < count; place++) {
    const score = scoreArgument(args, first + 2 * place);
    if (Number.isNaN(score)) return NOT_A_FLOAT;
    target[place] = score;
  }
  return undefined;
}

function increment(
  set: SortedSetValue,
  args: Args,
  index: number,
  options: ZaddOptions,
  by: number,
  reply: ReplyWriter,
): void {
  const exists = findMember(set, args, index);
  const score = (exists ? set.score : 0) + by;
  // NaN means that the score was infinite. With NX it is not changed, so this is not an error.
  if (Number.isNaN(score) && !options.nx) {
    reply.error(NOT_A_NUMBER);
  } else if (mayPut(set, exists, options, score, false)) {
    set.putFound(score);
    replyScore(score, reply);
  } else {
    reply.nil();
  }
}

/**
 * Whether the options allow setting the member that was just looked up to `score`. With
 * `changesOnly`, the score must also differ from the current one.
 */
function mayPut(
  set: SortedSetValue,
  exists: boolean,
  options: ZaddOptions,
  score: number,
  changesOnly: boolean,
): boolean {
  if (!exists) return !options.xx;
  if (options.nx || (changesOnly && score === set.score)) return false;
  return !(options.gt && score <= set.score) && !(options.lt && score >= set.score);
}
