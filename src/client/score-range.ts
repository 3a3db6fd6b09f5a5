// Converts the scores and score ranges of sorted sets into command arguments.
import { DbError } from "../base/errors.ts";
import type { Word } from "../resp/values.ts";
import type { ScoredMember } from "./collections.ts";
import { aBoolean, aCount, aNumber, anything, checked, orInfinity } from "./input/checks.ts";
import { eachField, type Fields } from "./input/fields.ts";
import { checkOptions, type OptionChecks } from "./input/options.ts";

/** Members with their scores: an object, a `Map`, or what `top` and `range` return. */
export type Scores = Fields<number> | readonly Readonly<ScoredMember>[];

/** A range of scores. A side without a bound is unlimited. */
export interface ScoreRange {
  /** The lowest score in the range. */
  readonly min?: number;
  /** The highest score in the range. */
  readonly max?: number;
  /** Like `min`, but excludes this score. */
  readonly above?: number;
  /** Like `max`, but excludes this score. */
  readonly below?: number;
}

/** Options of `SortedSet.range`. */
export interface RangeOptions extends ScoreRange {
  /** Starts with the highest score. Default: false. */
  readonly reverse?: boolean;
  /** The number of members to skip. Default: 0. */
  readonly offset?: number;
  /** The maximum number of members. Default: all. */
  readonly count?: number;
}

const BOUND_CHECKS: OptionChecks<ScoreRange> = {
  min: aNumber,
  max: aNumber,
  above: aNumber,
  below: aNumber,
};
const RANGE_CHECKS: OptionChecks<RangeOptions> = {
  ...BOUND_CHECKS,
  reverse: aBoolean,
  offset: aCount,
  count: orInfinity(aCount),
};

/** Returns the lower and the upper bound. @throws DbError `BAD_CALL` for an invalid option. */
export function boundsOf(
  call: "range" | "count" | "delRange",
  range: ScoreRange,
): [string, string] {
  checkOptions(`sortedSet.${call}`, range, call === "range" ? RANGE_CHECKS : BOUND_CHECKS);
  return [boundOf(range.min, range.above, -Infinity), boundOf(range.max, range.below, Infinity)];
}

function boundOf(included: number | undefined, excluded: number | undefined, end: number): string {
  if (excluded === undefined) return scoreText(included === undefined ? end : included);
  if (included === undefined) return `(${scoreText(excluded)}`;
  throw new DbError("BAD_CALL", "a range cannot have both min and above, or both max and below");
}

/** Formats a score, which can be infinite. @throws DbError `BAD_CALL` */
export function scoreText(score: number): string {
  checked("a score", score, aNumber);
  if (score === Infinity) return "+inf";
  return score === -Infinity ? "-inf" : String(score);
}

/** The field names of one member, here and in other libraries. */
const ONE_MEMBER = /^(item,score|member,score|score,value)$/;

/** Returns the arguments of `ZADD` after the key. */
export function scoreArguments(scores: Scores): Word[] {
  const words: Word[] = [];
  if (Array.isArray(scores)) {
    for (const member of scores as readonly ScoredMember[]) {
      checkOptions("a member of sortedSet.add", member, { item: anything, score: anything });
      words.push(scoreText(member.score), member.item);
    }
    return words;
  }
  const names = Object.keys(scores ?? {});
  if (names.length === 2 && ONE_MEMBER.test(names.toSorted().join())) {
    const text = "sortedSet.add takes { name: score } or [{ item, score }], not one such member";
    throw new DbError("BAD_CALL", text);
  }
  const add = (item: Word, score: number): number => words.push(scoreText(score), item);
  eachField("sortedSet.add", scores as Fields<number>, add);
  return words;
}
