// Parses the rank, score and lexicographic ranges of sorted set commands, and resolves them to
// indexes in O(log n).
import type { SortedSetValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import { integerArgument, rangeStart } from "../arguments.ts";
import { rangeTo } from "../lists/open-list.ts";
import { NOT_AN_INTEGER } from "../errors.ts";
import { type ScoreBound, scoreBoundArgument } from "./scores.ts";

/** The type of a range. `member` is a lexicographic range. */
export type RangeKind = "rank" | "score" | "member";

/** One bound of a lexicographic range, which compares members by their bytes. */
export interface MemberBound {
  /**
   * "below" for `-`, which is below all members, and "above" for `+`, which is above all members.
   */
  readonly kind: "below" | "member" | "above";
  readonly isExclusive: boolean;
  /** The location of the argument's bytes after `[` or `(`. */
  readonly offset: number;
  readonly length: number;
}

/** A parsed range. Ranks start at 0, and negative ranks count from the end (-1 is the last). */
export type SortedSetRange =
  | { readonly kind: "rank"; readonly start: number; readonly stop: number }
  | { readonly kind: "score"; readonly min: ScoreBound; readonly max: ScoreBound }
  | { readonly kind: "member"; readonly min: MemberBound; readonly max: MemberBound };

/** The half-open range of indexes `[from, to)` in a sorted set, where `from` <= `to`. */
export interface IndexSpan {
  readonly from: number;
  readonly to: number;
}

const EMPTY: IndexSpan = { from: 0, to: 0 };

const MINUS = 0x2d;
const PLUS = 0x2b;
const OPEN_BRACKET = 0x28;
const OPEN_SQUARE_BRACKET = 0x5b;

/** Parses a range from two arguments. Returns an error message if it is invalid. */
export function rangeArguments(
  kind: RangeKind,
  args: Args,
  minIndex: number,
  maxIndex: number,
): SortedSetRange | string {
  if (kind === "rank") {
    const start = integerArgument(args, minIndex);
    const stop = integerArgument(args, maxIndex);
    return Number.isNaN(start + stop) ? NOT_AN_INTEGER : { kind, start, stop };
  }
  if (kind === "score") {
    const min = scoreBoundArgument(args, minIndex);
    const max = scoreBoundArgument(args, maxIndex);
    const isRange = min !== undefined && max !== undefined;
    return isRange ? { kind, min, max } : "ERR min or max is not a float";
  }
  const min = memberBoundArgument(args, minIndex);
  const max = memberBoundArgument(args, maxIndex);
  const isRange = min !== undefined && max !== undefined;
  return isRange ? { kind, min, max } : "ERR min or max not valid string range item";
}

/**
 * Returns the span of indexes that a range covers.
 *
 * @param args The arguments from which the range was parsed.
 */
export function locate(set: SortedSetValue, range: SortedSetRange, args: Args): IndexSpan {
  if (set.count === 0) return EMPTY;
  if (range.kind === "rank")
    return span(rangeStart(range.start, set.count), rangeTo(range.stop, set.count) + 1);
  if (range.kind === "score") {
    const from = indexOfScore(set, range.min.score, range.min.isExclusive);
    return span(from, indexOfScore(set, range.max.score, !range.max.isExclusive));
  }
  const from = indexOfBound(set, range.min, range.min.isExclusive, args);
  return span(from, indexOfBound(set, range.max, !range.max.isExclusive, args));
}

function span(from: number, to: number): IndexSpan {
  return from < to ? { from, to } : EMPTY;
}

function indexOfScore(set: SortedSetValue, score: number, isAbove: boolean): number {
  return set.seekScore(score, isAbove) ? set.index : set.count;
}

/**
 * Returns the first index at the bound or above it (only above if `isAbove`), assuming equal
 * scores.
 */
function indexOfBound(
  set: SortedSetValue,
  bound: MemberBound,
  isAbove: boolean,
  args: Args,
): number {
  if (bound.kind === "below") return 0;
  if (bound.kind === "above") return set.count;
  set.first();
  const { bytes, view } = args;
  const isFound = set.seekMember(set.score, bytes, view, bound.offset, bound.length, isAbove);
  return isFound ? set.index : set.count;
}

function memberBoundArgument(args: Args, index: number): MemberBound | undefined {
  const offset = args.offset(index);
  const length = args.length(index);
  const first = length === 0 ? 0 : args.bytes[offset];
  if (first === OPEN_BRACKET || first === OPEN_SQUARE_BRACKET) {
    const isExclusive = first === OPEN_BRACKET;
    return { kind: "member", isExclusive, offset: offset + 1, length: length - 1 };
  }
  // Redis treats a NUL byte as the end of the argument.
  if (length > 1 && args.bytes[offset + 1] !== 0) return undefined;
  if (first === MINUS) return { kind: "below", isExclusive: true, offset, length };
  return first === PLUS ? { kind: "above", isExclusive: true, offset, length } : undefined;
}
