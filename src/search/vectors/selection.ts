// The vectors of one block that a scan looks at next.
import type { RowSet } from "../index/row-sets.ts";
import { WINDOW_VECTORS } from "./kernel.ts";
import type { VectorBlock } from "./vector-column.ts";

/** All scans share these arrays, so their contents are lost when a scan pauses. */
export const selectedEntries: Uint16Array = new Uint16Array(WINDOW_VECTORS);
/** The least rank that the sketch of each selected vector allows. */
export const selectedFloors: Float64Array = new Float64Array(WINDOW_VECTORS);

/** Whether a set has a row, which can be newer than the set. */
export function isWanted(wanted: RowSet, row: number): boolean {
  return row >>> 5 < wanted.length && (wanted[row >>> 5]! & (1 << row)) !== 0;
}

/** Fills `selectedEntries` with the vectors of the wanted rows, and returns their number. */
export function selectRows({ rows, count, isRegular }: VectorBlock, wanted: RowSet): number {
  let selected = 0;
  if (!isRegular) {
    for (let entry = 0; entry < count; entry++)
      if (isWanted(wanted, rows[entry]!)) selectedEntries[selected++] = entry;
    return selected;
  }
  const first = rows[0]!;
  for (let at = first >>> 5; at < wanted.length && 32 * at < first + count; at++) {
    for (let bits = wanted[at]! | 0; bits !== 0; bits &= bits - 1) {
      const entry = 32 * at + 31 - Math.clz32(bits & -bits) - first;
      if (entry >= 0 && entry < count) selectedEntries[selected++] = entry;
    }
  }
  return selected;
}

/** Keeps the compiler from removing the loads of `prefetch`. */
const touched = new Int32Array(1);

/**
 * Loads the cache lines of the selected vectors, each of which has `width` items. The misses of
 * these loads overlap, unlike those of copies that follow each other.
 */
export function prefetch(
  items: Int8Array | Int32Array | Float64Array,
  width: number,
  count: number,
): void {
  const step = 64 / items.BYTES_PER_ELEMENT;
  let sum = 0;
  for (let at = 0; at < count; at++) {
    const start = selectedEntries[at]! * width;
    for (let item = start; item < start + width; item += step) sum ^= items[item]!;
    sum ^= items[start + width - 1]!;
  }
  touched[0] = sum;
}
