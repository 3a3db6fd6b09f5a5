// A stable merge sort of indexes for SORT. It uses eight bytes per element, all outside the V8
// heap, which the built-in sort of typed arrays would fill.

/**
 * Returns the indexes 0 to count - 1 in sorted order.
 *
 * @param compare Returns a negative number if `left` comes first, or 0 to keep the original order.
 */
export function sortIndexes(
  count: number,
  compare: (left: number, right: number) => number,
): Uint32Array {
  let from: Uint32Array = indexesBelow(count);
  let to: Uint32Array = briefWords(count);
  for (let width = 1; width < count; width *= 2) {
    for (let low = 0; low < count; low += width * 2) {
      const middle = Math.min(low + width, count);
      merge(from, to, low, middle, Math.min(low + width * 2, count), compare);
    }
    const merged = to;
    to = from;
    from = merged;
  }
  return from;
}

/** The minimum number of candidates to collect before selecting the first ones among them. */
const CANDIDATES_MIN = 32;

/**
 * Returns the first `wanted` indexes of {@link sortIndexes}. If only a few are needed, most of the
 * others are compared once and never sorted.
 */
export function firstSortedIndexes(
  count: number,
  wanted: number,
  compare: (left: number, right: number) => number,
): Uint32Array {
  const capacity = Math.max(wanted * 2, CANDIDATES_MIN);
  if (wanted === 0 || capacity >= count) return sortIndexes(count, compare).subarray(0, wanted);
  const candidates = briefWords(capacity);
  let filled = 0;
  // The last index of the current selection. An index that does not sort before it is skipped.
  let last = -1;
  for (let index = 0; index < count; index++) {
    if (last !== -1 && compare(last, index) <= 0) continue;
    candidates[filled++] = index;
    if (filled < capacity) continue;
    filled = keepFirst(candidates, filled, wanted, compare);
    last = candidates[wanted - 1]!;
  }
  return candidates.subarray(0, keepFirst(candidates, filled, wanted, compare));
}

/**
 * Sorts the first `filled` candidates, keeps up to `wanted` of them, and returns how many it kept.
 */
function keepFirst(
  candidates: Uint32Array,
  filled: number,
  wanted: number,
  compare: (left: number, right: number) => number,
): number {
  const indexes = briefWords(candidates.length);
  indexes.set(candidates);
  const order = sortIndexes(filled, (left, right) => compare(indexes[left]!, indexes[right]!));
  const kept = Math.min(filled, wanted);
  for (let at = 0; at < kept; at++) candidates[at] = indexes[order[at]!]!;
  return kept;
}

/** Returns uninitialized words for one command. Node's pool is much faster than a new buffer. */
export function briefWords(count: number): Uint32Array {
  const { buffer, byteOffset } = Buffer.allocUnsafe(count * Uint32Array.BYTES_PER_ELEMENT);
  return new Uint32Array(buffer, byteOffset, count);
}

/** Returns the indexes 0 to count - 1 in ascending order. */
export function indexesBelow(count: number): Uint32Array {
  const indexes = briefWords(count);
  for (let index = 0; index < count; index++) indexes[index] = index;
  return indexes;
}

/** Merges two adjacent sorted runs. */
function merge(
  from: Uint32Array,
  to: Uint32Array,
  low: number,
  middle: number,
  end: number,
  compare: (left: number, right: number) => number,
): void {
  const isSorted = middle === end || compare(from[middle - 1]!, from[middle]!) <= 0;
  let left = low;
  let right = middle;
  for (let at = low; at < end; at++) {
    const takesRight =
      left === middle || (!isSorted && right < end && compare(from[left]!, from[right]!) > 0);
    to[at] = takesRight ? from[right++]! : from[left++]!;
  }
}
