// Converts the scores and score ranges of sorted sets into command arguments.
import { DbError } from "../base/errors.ts";
import { requireKnownOptions } from "./known-options.ts";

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

/**
 * Returns the lower and the upper bound.
 *
 * @throws DbError `BAD_CALL` for an unknown option, because ignoring it would widen the range.
 */
export function boundsOf(
  call: string,
  range: RangeOptions,
  others: readonly (keyof RangeOptions)[] = [],
): [string, string] {
  requireKnownOptions(`sortedSet.${call}`, range, ["min", "max", "above", "below", ...others]);
  return [boundOf(range.min, range.above, -Infinity), boundOf(range.max, range.below, Infinity)];
}

function boundOf(included: number | undefined, excluded: number | undefined, end: number): string {
  if (excluded === undefined) return scoreText(included === undefined ? end : included);
  if (included === undefined) return `(${scoreText(excluded)}`;
  throw new DbError("BAD_CALL", "a range cannot have both min and above, or both max and below");
}

/** Formats a score, which can be infinite. */
export function scoreText(score: number): string {
  if (score === Infinity) return "+inf";
  return score === -Infinity ? "-inf" : String(score);
}

/** Returns the arguments of `ZADD` after the key. */
export function scoreArguments(scores: Readonly<Record<string, number>>): string[] {
  return Object.entries(scores).flatMap(([item, score]) => [scoreText(score), item]);
}
