// Encodes the entries of a Redis listpack, which packs a sequence of small elements into one
// string. Each entry ends with its own size (the back length), so that Redis can iterate backward.
import { copyBytes } from "../../base/bytes.ts";
import type { OperationBuffer } from "../internal/operation.ts";
import { parseInt64, parseRoundedInteger, parseSafeInteger } from "../integers.ts";

/** The bytes before the elements (total size and count), and after them (the end tag). */
export const LISTPACK_HEADER_BYTES = 6;
export const LISTPACK_END_BYTES = 1;
/** The tag that ends a listpack. */
export const LISTPACK_END = 0xff;
/** The header count of a listpack with too many elements for 16 bits. */
export const LISTPACK_COUNT_UNKNOWN = 0xffff;

const INTEGER_DIGITS_MAX = 20;
const INT64_BYTES = 9;
/** The most bytes that an entry has besides those of its string. */
export const ENTRY_OVERHEAD_MAX = 10;
const NINE = 0x39;

/**
 * Entry sizes whose back length has two incompatible forms. Redis before 8.8 pads it with a leading
 * zero byte. Redis computes the width from the size, so each release reads only its own form.
 */
const AMBIGUOUS_ENTRY_BYTES: readonly number[] = [2 ** 14 - 1, 2 ** 21 - 1, 2 ** 28 - 1];

/** Whether Redis releases disagree on the back length of an entry of this size. */
export function isAmbiguousEntry(entryBytes: number): boolean {
  return entryBytes >= AMBIGUOUS_ENTRY_BYTES[0]! && AMBIGUOUS_ENTRY_BYTES.includes(entryBytes);
}

/** Like {@link isAmbiguousEntry}, for the entry that stores a string of this length. */
export function isAmbiguousString(length: number): boolean {
  return isAmbiguousEntry(headBytes(length) + length);
}

/** Converts the back length of the last entry, an ambiguous string, to the padded form. */
export function padBackLength(out: OperationBuffer, length: number): void {
  const count = backLengthBytes(headBytes(length) + length);
  out.skip(1);
  out.bytes.fill(0xff, out.length - count, out.length);
  out.bytes[out.length - count - 1] = 0;
}

/** Returns the encoded size of an element, including its back length. */
export function listpackEntryBytes(bytes: Uint8Array, offset: number, length: number): number {
  const size =
    integerBytes(parseRoundedInteger(bytes, offset, length)) || headBytes(length) + length;
  return size + backLengthBytes(size);
}

/** Appends an element to a listpack at the end of a buffer. */
export function writeListpackEntry(
  out: OperationBuffer,
  bytes: Uint8Array,
  view: DataView,
  offset: number,
  length: number,
): void {
  if (mayBeInteger(bytes, offset, length)) {
    const value = parseSafeInteger(bytes, offset, length);
    const exact = Number.isNaN(value) ? parseInt64(bytes, offset, length) : value;
    if (exact !== undefined) return writeListpackInteger(out, exact);
  }
  const at = out.reserve(ENTRY_OVERHEAD_MAX + length);
  const size = headBytes(length) + length;
  writeHead(out.view, at, length);
  copyBytes(bytes, view, offset, out.bytes, out.view, at + size - length, length);
  out.length = at + size + writeBackLength(out.bytes, at + size, size);
}

/** Like {@link writeListpackEntry}, for a signed 64-bit integer. */
export function writeListpackInteger(out: OperationBuffer, exact: number | bigint): void {
  const value = Number(exact);
  const size = integerBytes(value);
  const at = out.reserve(ENTRY_OVERHEAD_MAX);
  const { view } = out;
  if (size === 1) view.setUint8(at, value);
  else if (size === 2) view.setUint16(at, 0xc000 | (value & 0x1fff));
  else if (size === INT64_BYTES) {
    view.setUint8(at, 0xf4);
    view.setBigInt64(at + 1, BigInt(exact), true);
  } else {
    // The tags 0xf1 to 0xf3 precede two to four bytes.
    view.setUint8(at, 0xee + size);
    view.setInt32(at + 1, value, true);
  }
  view.setUint8(at + size, size);
  out.length = at + size + 1;
}

/** Returns the size of the back length for an entry of `entryBytes` bytes. */
export function backLengthBytes(entryBytes: number): number {
  let count = 1;
  for (let rest = entryBytes; rest >= 0x80; rest = Math.floor(rest / 0x80)) count++;
  return count;
}

/** Writes a back length with its lowest seven bits last, and returns its size. */
export function writeBackLength(target: Uint8Array, at: number, entryBytes: number): number {
  target[at] = entryBytes;
  if (entryBytes < 0x80) return 1;
  const count = backLengthBytes(entryBytes);
  let rest = entryBytes;
  for (let index = at + count - 1; index >= at; index--) {
    target[index] = (rest % 0x80) | (index === at ? 0 : 0x80);
    rest = Math.floor(rest / 0x80);
  }
  return count;
}

export function mayBeInteger(bytes: Uint8Array, offset: number, length: number): boolean {
  return length <= INTEGER_DIGITS_MAX && bytes[offset]! <= NINE;
}

/** Returns the encoded size of an integer including its tag, or 0 for NaN. */
export function integerBytes(value: number): number {
  if (Number.isNaN(value)) return 0;
  if (value >= 0 && value < 0x80) return 1;
  const size = value < 0 ? -1 - value : value;
  if (size < 2 ** 15) return size < 2 ** 12 ? 2 : 3;
  return size < 2 ** 23 ? 4 : size < 2 ** 31 ? 5 : INT64_BYTES;
}

/** Returns the size of the tag and length prefix of a string. */
function headBytes(length: number): number {
  return length < 2 ** 6 ? 1 : length < 2 ** 12 ? 2 : 5;
}

function writeHead(view: DataView, at: number, length: number): void {
  const size = headBytes(length);
  if (size === 1) view.setUint8(at, 0x80 | length);
  else if (size === 2) view.setUint16(at, 0xe000 | length);
  else {
    view.setUint8(at, 0xf0);
    view.setUint32(at + 1, length, true);
  }
}
