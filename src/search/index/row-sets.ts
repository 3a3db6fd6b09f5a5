// Sets of the rows of one segment, with one bit per row.

export type RowSet = Uint32Array;

/** Whether a set has a row, which must be within its length. */
export function hasRow(set: RowSet, row: number): boolean {
  return (set[row >>> 5]! & (1 << row)) !== 0;
}

/** Adds a row, which must be within the set's length. */
export function addRow(set: RowSet, row: number): void {
  set[row >>> 5]! |= 1 << row;
}

/** Removes a row, which must be within the set's length. */
export function deleteRow(set: RowSet, row: number): void {
  set[row >>> 5]! &= ~(1 << row);
}

/** Returns the first row of a set from `start` on, or -1. */
export function nextRow(set: RowSet, start: number): number {
  let at = start >>> 5;
  if (at >= set.length) return -1;
  let bits = set[at]! & (-1 << start);
  while (bits === 0) {
    if (++at === set.length) return -1;
    bits = set[at]! | 0;
  }
  return at * 32 + lowestBit(bits);
}

/** Returns the position of the lowest one in 32 bits, which must have one. */
export function lowestBit(bits: number): number {
  return 31 - Math.clz32(bits & -bits);
}

/** Returns the number of ones in 32 bits. */
export function countBits(bits: number): number {
  const pairs = (bits | 0) - ((bits >>> 1) & 0x5555_5555);
  const nibbles = (pairs & 0x3333_3333) + ((pairs >>> 2) & 0x3333_3333);
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24;
}

/** Returns the size of a set, or of its 32-bit words from that of `first` to that of `last`. */
export function countRows(set: RowSet, first = 0, last = 0x7fff_ffff): number {
  const end = Math.min(set.length, (last >> 5) + 1);
  let count = 0;
  for (let at = first >> 5; at < end; at++) {
    const bits = set[at]! | 0;
    if (bits !== 0) count += bits === -1 ? 32 : countBits(bits);
  }
  return count;
}

/** Adds the rows that both `left` and `right` have to `set`. It is faster if `left` is sparse. */
export function addCommon(set: RowSet, left: RowSet, right: RowSet): void {
  for (let at = 0; at < set.length; at++) if (left[at] !== 0) set[at]! |= left[at]! & right[at]!;
}

/** Adds the rows of `other` to `set`. */
export function addAll(set: RowSet, other: RowSet): void {
  for (let at = 0; at < set.length; at++) set[at]! |= other[at]!;
}

/** Returns about one in `stride` rows. The golden ratio avoids any period that the data has. */
export function sampleOf(set: RowSet, stride: number): RowSet {
  const sample = new Uint32Array(set.length);
  for (let row = nextRow(set, 0); row >= 0; row = nextRow(set, row + 1)) {
    if ((Math.imul(row + 1, 0x9e37_79b1) >>> 0) * stride < 2 ** 32) addRow(sample, row);
  }
  return sample;
}

/** Returns a new set with the rows of `set` that `other` lacks. */
export function without(set: RowSet, other: RowSet): RowSet {
  const rest = new Uint32Array(set.length);
  for (let at = 0; at < set.length; at++) rest[at] = set[at]! & ~other[at]!;
  return rest;
}
