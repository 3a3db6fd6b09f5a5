// Parses a range with the options of ZRANGE and its variants, and finds its members in a sorted
// set.
import { compareBytes } from "../../base/bytes.ts";
import type { SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import { integerArgument } from "../arguments.ts";
import type { CommandContext } from "../command.ts";
import { NOT_AN_INTEGER, SYNTAX_ERROR } from "../errors.ts";
import {
  locate,
  type MemberBound,
  type SortedSetRange,
  rangeArguments,
  type RangeKind,
  type IndexSpan,
} from "./ranges.ts";

/** The range type and direction that a command implies, and the options that it accepts. */
export interface RangeForm {
  /** The type of the range. `any` means by rank, unless BYSCORE or BYLEX is given. */
  readonly kind: RangeKind | "any";
  /** The direction of the range. `any` means forward, unless REV is given. */
  readonly direction: "forward" | "backward" | "any";
  /** Whether the command accepts WITHSCORES. */
  readonly takesScores: boolean;
}

/** A parsed range with its options. */
export interface RangeQuery {
  readonly range: SortedSetRange;
  readonly isReversed: boolean;
  readonly withScores: boolean;
  /** The number of members to skip. A negative value skips all of them. */
  readonly offset: number;
  /** The maximum number of members to return. A negative value means no limit. */
  readonly limit: number;
}

interface RangeOptions {
  kind: RangeKind | "any";
  direction: "forward" | "backward" | "any";
  withScores: boolean;
  offset: number;
  limit: number;
}

/**
 * Parses a range and its options. Returns an error message if they are invalid.
 *
 * @param first The index of the range's first argument.
 */
export function parseRangeQuery(args: Args, first: number, form: RangeForm): RangeQuery | string {
  const options: RangeOptions = {
    kind: form.kind,
    direction: form.direction,
    withScores: false,
    offset: 0,
    limit: -1,
  };
  const error = readOptions(args, first + 2, form, options);
  if (error !== undefined) return error;
  const { withScores, offset, limit } = options;
  const kind = options.kind === "any" ? "rank" : options.kind;
  if (limit !== -1 && kind === "rank") {
    return "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
  }
  if (withScores && kind === "member") {
    return "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
  }
  const isReversed = options.direction === "backward";
  // Reverse score ranges and lexicographic ranges are given as (max, min).
  const minIndex = isReversed && kind !== "rank" ? first + 1 : first;
  const range = rangeArguments(kind, args, minIndex, minIndex === first ? first + 1 : first);
  return typeof range === "string" ? range : { range, isReversed, withScores, offset, limit };
}

/** Returns the span of indexes that a query selects. */
export function locateQuery(set: SortedSetValue, query: RangeQuery, args: Args): IndexSpan {
  const { from, to } = locate(set, query.range, args);
  const { isReversed, offset, limit } = query;
  if (query.range.kind === "rank") {
    // Reverse ranks are counted from the highest score.
    return isReversed ? { from: set.count - to, to: set.count - from } : { from, to };
  }
  const count = to - from;
  const skipped = offset < 0 ? count : Math.min(offset, count);
  const taken = limit < 0 ? count - skipped : Math.min(limit, count - skipped);
  return isReversed
    ? { from: to - skipped - taken, to: to - skipped }
    : { from: from + skipped, to: from + skipped + taken };
}

function readOptions(
  args: Args,
  from: number,
  form: RangeForm,
  options: RangeOptions,
): string | undefined {
  for (let index = from; index < args.count; index++) {
    if (form.takesScores && args.is(index, "WITHSCORES")) {
      options.withScores = true;
    } else if (args.is(index, "LIMIT") && index + 2 < args.count) {
      options.offset = integerArgument(args, index + 1);
      options.limit = integerArgument(args, index + 2);
      if (Number.isNaN(options.offset + options.limit)) return NOT_AN_INTEGER;
      index += 2;
    } else if (options.direction === "any" && args.is(index, "REV")) {
      options.direction = "backward";
    } else if (options.kind === "any" && args.is(index, "BYLEX")) {
      options.kind = "member";
    } else if (options.kind === "any" && args.is(index, "BYSCORE")) {
      options.kind = "score";
    } else {
      return SYNTAX_ERROR;
    }
  }
  return undefined;
}

/**
 * Redis stores sorted sets of up to this size as a listpack. It leaves the result of a
 * lexicographic range over unequal scores unspecified, but applications rely on how it scans a
 * listpack.
 */
const LISTPACK_ENTRIES_MAX = 128;
const EMPTY: IndexSpan = { from: 0, to: 0 };

/** Returns a forward query for a whole range, without options. */
export function plainQueryOf(range: SortedSetRange): RangeQuery {
  return { range, isReversed: false, withScores: false, offset: 0, limit: -1 };
}

/**
 * Like {@link locateQuery}, but emulates Redis's listpack scan for lexicographic ranges in small
 * sets. Log entries of feature level 1, which have no work limit, do not use the emulation, because
 * they must select the same members as on nodes of release 0.1.0. COMPAT(data 0.1.0)
 */
export function locateLikeRedis(
  { workMax }: CommandContext,
  set: SortedSetValue,
  query: RangeQuery,
  args: Args,
): IndexSpan {
  const { range } = query;
  const isScanned =
    range.kind === "member" && set.count <= LISTPACK_ENTRIES_MAX && workMax !== Infinity;
  if (!isScanned || hasOneScore(set)) {
    return locateQuery(set, query, args);
  }
  const { min, max } = range;
  const isNotBelow = (index: number): boolean =>
    compareWithBound(set, index, min, args) >= (min.isExclusive ? 1 : 0);
  const isNotAbove = (index: number): boolean =>
    compareWithBound(set, index, max, args) <= (max.isExclusive ? -1 : 0);
  const last = set.count - 1;
  if (isEmpty(min, max, args) || !isNotBelow(last) || !isNotAbove(0)) return EMPTY;
  const [isPastStart, isBeforeEnd] = query.isReversed
    ? [isNotAbove, isNotBelow]
    : [isNotBelow, isNotAbove];
  // Steps are counted from the end at which the query starts.
  const indexOf = (step: number): number => (query.isReversed ? last - step : step);
  let first = 0;
  while (first <= last && !isPastStart(indexOf(first))) first++;
  if (first > last || !isBeforeEnd(indexOf(first)) || query.offset < 0) return EMPTY;
  // As in Redis, the skipped members are not compared with the range.
  first += query.offset;
  const most = query.limit < 0 ? Infinity : query.limit;
  let end = first;
  while (end <= last && end - first < most && isBeforeEnd(indexOf(end))) end++;
  if (end === first) return EMPTY;
  return query.isReversed
    ? { from: last - end + 1, to: last - first + 1 }
    : { from: first, to: end };
}

function hasOneScore(set: SortedSetValue): boolean {
  if (!set.seekIndex(0)) return true;
  const { score } = set;
  return set.seekIndex(set.count - 1) && set.score === score;
}

/** Whether a lexicographic range is empty for every possible set. */
function isEmpty(min: MemberBound, max: MemberBound, { bytes }: Args): boolean {
  if (min.kind === "above" || max.kind === "below") return true;
  if (min.kind === "below" || max.kind === "above") return false;
  const order = compareBytes(bytes, min.offset, min.length, bytes, max.offset, max.length);
  return order > 0 || (order === 0 && (min.isExclusive || max.isExclusive));
}

/**
 * Compares the member at `index` with a bound: negative if it is below, positive if it is above.
 */
function compareWithBound(
  set: SortedSetValue,
  index: number,
  bound: MemberBound,
  { bytes }: Args,
): number {
  if (bound.kind !== "member") return bound.kind === "below" ? 1 : -1;
  set.seekIndex(index);
  const { memberOffset, memberLength } = set;
  return compareBytes(set.bytes, memberOffset, memberLength, bytes, bound.offset, bound.length);
}
