// Helpers that copy, compare and encode bytes while avoiding native calls and allocations.

/** Up to this length, a loop over `DataView` is faster than `TypedArray.set`. */
export const LOOP_BYTES_MAX = 256;

/**
 * Copies bytes between two ranges, which must not overlap.
 *
 * @param source The bytes to read. `sourceView` must cover the same memory from the same start.
 * @param target The bytes to write. `targetView` must cover the same memory from the same start.
 * @param length The number of bytes to copy, 0 or more.
 * @remarks Long ranges use `set`. Short ranges use the views with 16 bytes per step, which for 100
 *   bytes is 1.8 times as fast as 4 bytes per step.
 */
export function copyBytes(
  source: Uint8Array,
  sourceView: DataView,
  sourceAt: number,
  target: Uint8Array,
  targetView: DataView,
  targetAt: number,
  length: number,
): void {
  if (length > LOOP_BYTES_MAX) {
    target.set(source.subarray(sourceAt, sourceAt + length), targetAt);
    return;
  }
  let from = sourceAt;
  let to = targetAt;
  const end = sourceAt + length;
  for (const last = end - 16; from <= last; from += 16, to += 16) {
    const word0 = sourceView.getInt32(from, true);
    const word1 = sourceView.getInt32(from + 4, true);
    const word2 = sourceView.getInt32(from + 8, true);
    const word3 = sourceView.getInt32(from + 12, true);
    targetView.setInt32(to, word0, true);
    targetView.setInt32(to + 4, word1, true);
    targetView.setInt32(to + 8, word2, true);
    targetView.setInt32(to + 12, word3, true);
  }
  for (const last = end - 4; from <= last; from += 4, to += 4) {
    targetView.setInt32(to, sourceView.getInt32(from, true), true);
  }
  for (; from < end; from++, to++) target[to] = source[from]!;
}

/**
 * Whether two ranges of one buffer are equal. It compares backward, because keys tend to differ at
 * the end.
 */
export function equalRanges(view: DataView, left: number, right: number, length: number): boolean {
  let rest = length;
  for (; rest >= 4; rest -= 4) {
    if (view.getInt32(left + rest - 4, true) !== view.getInt32(right + rest - 4, true))
      return false;
  }
  while (rest-- > 0) if (view.getUint8(left + rest) !== view.getUint8(right + rest)) return false;
  return true;
}

/** Whether two ranges of `length` bytes are equal. */
export function equalBytes(
  left: Uint8Array,
  leftAt: number,
  right: Uint8Array,
  rightAt: number,
  length: number,
): boolean {
  if (length > LOOP_BYTES_MAX) {
    const range = left.subarray(leftAt, leftAt + length);
    return Buffer.compare(range, right.subarray(rightAt, rightAt + length)) === 0;
  }
  for (let at = 0; at < length; at++) {
    if (left[leftAt + at] !== right[rightAt + at]) return false;
  }
  return true;
}

/** Compares two ranges like `memcmp`. A range sorts before any longer one that starts with it. */
export function compareBytes(
  left: Uint8Array,
  leftAt: number,
  leftLength: number,
  right: Uint8Array,
  rightAt: number,
  rightLength: number,
): number {
  const shared = Math.min(leftLength, rightLength);
  for (let at = 0; at < shared; at++) {
    const difference = left[leftAt + at]! - right[rightAt + at]!;
    if (difference !== 0) return difference;
  }
  return leftLength - rightLength;
}

/** Returns a `DataView` over exactly the memory of `bytes`. */
export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Returns a `Buffer` that shares the memory of `bytes`. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

const TWO_POW_32 = 0x1_0000_0000;

/** Writes an integer from 0 to 2^53 - 1 as 64 bits, little-endian. */
export function setUint53(view: DataView, at: number, value: number): void {
  // `>>> 0` computes the value modulo 2^32, even for values above 2^32.
  view.setUint32(at, value >>> 0, true);
  view.setUint32(at + 4, value < TWO_POW_32 ? 0 : Math.floor(value / TWO_POW_32), true);
}

/** Writes consecutive integers in the format of {@link setUint53}. */
export function setUint53s(view: DataView, from: number, ...values: number[]): void {
  for (let place = 0, at = from; place < values.length; place++, at += 8) {
    view.setUint32(at, values[place]!, true);
    view.setUint32(at + 4, values[place]! / TWO_POW_32, true);
  }
}

/** Reads a value that {@link setUint53} wrote. Arbitrary bytes can give a result above 2^53 - 1. */
export function getUint53(view: DataView, at: number): number {
  const high = view.getUint32(at + 4, true);
  const low = view.getUint32(at, true);
  return high === 0 ? low : high * TWO_POW_32 + low;
}

/** Returns bytes as text, with one character for each byte. */
export function latin1({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString("latin1");
}
