// Orders the elements for SORT, by their own values or by the weights that BY looks up, either as
// numbers or as bytes.
import { compareBytes } from "../../base/bytes.ts";
import { leadingWord, ORDER_BIT } from "../../storage/collections/search-key.ts";
import { parseDouble } from "./parse-double.ts";
import { briefWords, firstSortedIndexes } from "./merge-sort.ts";
import type { SortPattern } from "./sort-pattern.ts";
import { RangeList } from "./range-list.ts";

/** Many elements can refer to the same weight, so a longer one is examined only once. */
const SHORT_WEIGHT_BYTES = 1024;

/** 1 for ascending and -1 for descending. In both directions, equal elements keep their order. */
export type Direction = 1 | -1;

/**
 * Returns the indexes of the elements, sorted by bytes as in the C locale.
 *
 * @param by The BY pattern, or null to sort by the elements. A missing weight is the smallest.
 * @param wanted The number of leading indexes to return.
 */
export function sortedByBytes(
  elements: RangeList,
  by: SortPattern | null,
  direction: Direction,
  wanted: number = elements.count,
): Uint32Array {
  const weights = by === null ? elements : weightsOf(elements, by);
  const firsts = by === null ? null : firstsOfLongWeights(weights);
  const ranks = firsts && ranksOf(weights, firsts);
  // The first four bytes decide most comparisons.
  const words = briefWords(weights.count);
  for (let at = 0; at < weights.count; at++)
    words[at] =
      leadingWord(weights.viewAt(at), weights.offsetAt(at), weights.lengthAt(at), 0) ^ ORDER_BIT;
  return firstSortedIndexes(weights.count, wanted, (left, right) => {
    if (words[left] !== words[right]) return words[left]! < words[right]! ? -direction : direction;
    const areRanked = ranks !== null && ranks[left]! > 0 && ranks[right]! > 0;
    const order = areRanked ? ranks[left]! - ranks[right]! : compareRanges(weights, left, right);
    return direction * order;
  });
}

/**
 * Returns for each long weight the index of its first occurrence, and -1 for the others. Returns
 * null if none is long.
 */
function firstsOfLongWeights(weights: RangeList): Int32Array | null {
  let firsts: Int32Array | null = null;
  const known = new Map<string, number>();
  for (let index = 0; index < weights.count; index++) {
    if (weights.lengthAt(index) <= SHORT_WEIGHT_BYTES) continue;
    const place = weights.placeAt(index);
    if (!known.has(place)) known.set(place, index);
    (firsts ??= new Int32Array(weights.count).fill(-1))[index] = known.get(place)!;
  }
  return firsts;
}

/** Returns for each long weight its rank from 1, which equal weights share, and else 0. */
function ranksOf(weights: RangeList, firsts: Int32Array): Int32Array {
  const distinct = firsts.filter((first, index) => first === index);
  distinct.sort((left, right) => compareRanges(weights, left, right));
  const ranks = new Int32Array(firsts.length);
  let rank = 0;
  for (const [at, index] of distinct.entries()) {
    if (at === 0 || compareRanges(weights, distinct[at - 1]!, index) !== 0) rank++;
    ranks[index] = rank;
  }
  return firsts.map((first) => (first < 0 ? 0 : ranks[first]!));
}

/**
 * Returns the indexes of the elements, sorted numerically. Ties are ordered by the elements' bytes.
 *
 * @param by The BY pattern, or null to sort by the elements. A missing weight counts as 0.
 * @param wanted The number of leading indexes to return.
 * @returns Null if a weight is not a number.
 */
export function sortedByNumber(
  elements: RangeList,
  by: SortPattern | null,
  direction: Direction,
  wanted: number = elements.count,
): Uint32Array | null {
  const weights = by === null ? elements : weightsOf(elements, by);
  const { count } = weights;
  const { buffer, byteOffset } = briefWords(2 * count);
  const numbers = new Float64Array(buffer, byteOffset, count).fill(0);
  const firsts = by === null ? null : firstsOfLongWeights(weights);
  for (let index = 0; index < count; index++) {
    if (weights.isMissing(index)) continue;
    const first = firsts?.[index] ?? -1;
    if (first >= 0 && first < index) {
      numbers[index] = numbers[first]!;
      continue;
    }
    const offset = weights.offsetAt(index);
    const number = parseDouble(weights.bytesAt(index), offset, weights.lengthAt(index), true);
    numbers[index] = number;
    if (Number.isNaN(number)) return null;
  }
  return firstSortedIndexes(count, wanted, (left, right) => {
    const difference = numbers[left]! - numbers[right]!;
    // The difference of two equal infinities is NaN.
    const isTie = difference === 0 || Number.isNaN(difference);
    return direction * (isTie ? compareRanges(elements, left, right) : difference < 0 ? -1 : 1);
  });
}

/** Looks up the weight of each element with the BY pattern. */
function weightsOf(elements: RangeList, by: SortPattern): RangeList {
  const weights = new RangeList(elements.losesMissingValues, elements.count);
  by.prefetch?.(elements);
  for (let index = 0; index < elements.count; index++) {
    if (by.findFor(elements, index)) weights.add(by.bytes, by.view, by.offset, by.length);
    else weights.addMissing();
  }
  return weights;
}

/** Compares two ranges by their bytes. A missing value is less than all others. */
function compareRanges(ranges: RangeList, left: number, right: number): number {
  return compareBytes(
    ranges.bytesAt(left),
    ranges.offsetAt(left),
    ranges.lengthAt(left),
    ranges.bytesAt(right),
    ranges.offsetAt(right),
    ranges.lengthAt(right),
  );
}
