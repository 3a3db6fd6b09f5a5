// Orders the elements for SORT, by their own values or by the weights that BY looks up, either as
// numbers or as bytes.
import { compareBytes } from "../../base/bytes.ts";
import { parseDouble } from "./parse-double.ts";
import { firstSortedIndexes } from "./merge-sort.ts";
import type { SortPattern } from "./sort-pattern.ts";
import { RangeList } from "./range-list.ts";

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
  return firstSortedIndexes(
    weights.count,
    wanted,
    (left, right) => direction * compareRanges(weights, left, right),
  );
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
  const numbers = new Float64Array(count);
  let isValid = true;
  for (let index = 0; index < count; index++) {
    if (weights.isMissing(index)) continue;
    const offset = weights.offsetAt(index);
    const number = parseDouble(weights.bytesAt(index), offset, weights.lengthAt(index), true);
    numbers[index] = number;
    isValid &&= !Number.isNaN(number);
  }
  if (!isValid) return null;
  return firstSortedIndexes(count, wanted, (left, right) => {
    const difference = numbers[left]! - numbers[right]!;
    // The difference of two equal infinities is NaN.
    const isTie = difference === 0 || Number.isNaN(difference);
    return direction * (isTie ? compareRanges(elements, left, right) : difference);
  });
}

/** Looks up the weight of each element with the BY pattern. */
function weightsOf(elements: RangeList, by: SortPattern): RangeList {
  const weights = new RangeList(elements.losesMissingValues);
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
