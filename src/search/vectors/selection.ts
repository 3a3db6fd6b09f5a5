// The vectors of one block that a scan looks at next.
import type { RowSet } from "../index/row-sets.ts";
import { sharedKernel } from "./kernel.ts";
import type { VectorBlock } from "./vector-column.ts";

/** Whether a set has a row, which can be newer than the set. */
export function isWanted(wanted: RowSet, row: number): boolean {
  return row >>> 5 < wanted.length && (wanted[row >>> 5]! & (1 << row)) !== 0;
}

/** Selects the vectors of the wanted rows in the kernel, and returns their number. */
export function selectRows(
  { rows, firstRow: first, count, isRegular }: VectorBlock,
  wanted: RowSet,
): number {
  const entries = sharedKernel().selected;
  let selected = 0;
  if (!isRegular) {
    for (let entry = 0; entry < count; entry++)
      if (isWanted(wanted, rows[entry]!)) entries[selected++] = entry;
    return selected;
  }
  for (let at = first >>> 5; at < wanted.length && 32 * at < first + count; at++) {
    for (let bits = wanted[at]! | 0; bits !== 0; bits &= bits - 1) {
      const entry = 32 * at + 31 - Math.clz32(bits & -bits) - first;
      if (entry >= 0 && entry < count) entries[selected++] = entry;
    }
  }
  return selected;
}
