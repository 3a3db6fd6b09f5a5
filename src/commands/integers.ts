// Parses and formats decimal integers. They are exact over 64 bits, with a fast path that uses
// plain numbers below 2^53.

/** The smallest and the largest signed 64-bit integer. */
export const INT64_MIN: bigint = -(2n ** 63n);
export const INT64_MAX: bigint = 2n ** 63n - 1n;

/** The length in bytes of the longest signed 64-bit integer in decimal. */
export const INTEGER_TEXT_BYTES_MAX = 20;

/** A scratch buffer for the text of any number, including a long double, within one command. */
export const NUMBER_BYTES: Uint8Array = new Uint8Array(5 * 1024);
export const NUMBER_VIEW: DataView = new DataView(NUMBER_BYTES.buffer);

const MINUS = 0x2d;
const ZERO = 0x30;
const BILLION = 1e9;
/**
 * The number of digits of 2^53 - 1. Accumulating this many digits gives an exact result, or one of
 * at least 2^53.
 */
const SAFE_DIGITS_MAX = 16;
const INT64_DIGITS_MAX = 19;

/**
 * Parses a decimal integer in Redis's strict form: no space, no `+`, no leading zero and no `-0`.
 *
 * @returns The integer, or NaN if the form is invalid or the magnitude exceeds 2^53 - 1.
 */
export function parseSafeInteger(bytes: Uint8Array, offset: number, length: number): number {
  const negative = length > 0 && bytes[offset] === MINUS;
  const end = offset + length;
  let at = negative ? offset + 1 : offset;
  const digits = end - at;
  if (digits < 1 || digits > SAFE_DIGITS_MAX) return NaN;
  if (bytes[at] === ZERO) return length === 1 ? 0 : NaN;
  let value = 0;
  for (; at < end; at++) {
    const digit = bytes[at]! - ZERO;
    if (digit < 0 || digit > 9) return NaN;
    value = value * 10 + digit;
  }
  if (value > Number.MAX_SAFE_INTEGER) return NaN;
  return negative ? -value : value;
}

/**
 * Parses any signed 64-bit integer, in the same strict form as {@link parseSafeInteger}.
 *
 * @returns The integer, or undefined if the form is invalid or the value exceeds 64 bits.
 * @remarks It allocates, so call it only after {@link parseSafeInteger} has returned NaN.
 */
export function parseInt64(bytes: Uint8Array, offset: number, length: number): bigint | undefined {
  const negative = length > 0 && bytes[offset] === MINUS;
  const start = negative ? offset + 1 : offset;
  const end = offset + length;
  const digits = end - start;
  if (digits < 1 || digits > INT64_DIGITS_MAX) return undefined;
  if (bytes[start] === ZERO) return length === 1 ? 0n : undefined;
  let text = negative ? "-" : "";
  for (let at = start; at < end; at++) {
    const digit = bytes[at]! - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    text += String.fromCharCode(bytes[at]!);
  }
  const value = BigInt(text);
  return value < INT64_MIN || value > INT64_MAX ? undefined : value;
}

/**
 * Parses a signed 64-bit integer that is only used in comparisons, such as an offset or a count.
 *
 * @returns The integer, rounded to a double beyond 2^53. NaN if the form is invalid or the value
 *   exceeds 64 bits.
 */
export function parseRoundedInteger(bytes: Uint8Array, offset: number, length: number): number {
  const value = parseSafeInteger(bytes, offset, length);
  if (value === value) return value;
  const exact = parseInt64(bytes, offset, length);
  return exact === undefined ? NaN : Number(exact);
}

/**
 * Writes a safe integer in decimal at `start`. It needs at most 20 bytes.
 *
 * @returns The offset after the last digit.
 */
export function writeInteger(target: Uint8Array, value: number, start: number = 0): number {
  let at = start;
  let rest = value;
  if (rest < 0) {
    target[at++] = MINUS;
    rest = -rest;
  }
  // Write values of 10^9 or more in two halves, so that the loop divides only small integers.
  if (rest >= BILLION) {
    const high = Math.floor(rest / BILLION);
    at = writeInteger32(target, at, high, decimalDigits(high));
    return writeInteger32(target, at, rest - high * BILLION, 9);
  }
  return writeInteger32(target, at, rest, decimalDigits(rest));
}

/** Writes ASCII text at the start of `target`, and returns its length. */
export function writeAscii(target: Uint8Array, text: string): number {
  for (let at = 0; at < text.length; at++) target[at] = text.charCodeAt(at);
  return text.length;
}

function writeInteger32(target: Uint8Array, start: number, value: number, digits: number): number {
  let rest = value | 0;
  for (let at = start + digits - 1; at >= start; at--) {
    const next = (rest / 10) | 0;
    target[at] = ZERO + rest - next * 10;
    rest = next;
  }
  return start + digits;
}

/**
 * Counts the decimal digits of an integer below 10^9. The high half of a safe integer is below
 * 10^8.
 */
function decimalDigits(value: number): number {
  let digits = 1;
  for (let bound = 10; digits < 9 && value >= bound; bound *= 10) digits++;
  return digits;
}
