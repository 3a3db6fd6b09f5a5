// Parses doubles like `strtod` in C. It is used for SORT weights, and for scores in arguments and
// payloads.

const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO_DIGIT = 0x30;
/**
 * A double holds an integer of this many digits exactly, as well as the power of ten that scales
 * it.
 */
const SHORT_DIGITS_MAX = 15;
const POWERS: readonly number[] = Array.from({ length: SHORT_DIGITS_MAX + 1 }, (_, i) => 10 ** i);

/** Longer texts are not accepted as numbers. Redis has this limit only for long doubles. */
export const TEXT_BYTES_MAX: number = 5 * 1024 - 1;
const NORMAL_MIN = 2 ** -1022;
/** Large powers of two are applied in steps, each of which is exact. */
const EXPONENT_STEP = 1000;
const EXPONENT_MAX = 100_000;

const SPACE = /^[\t-\r ]+/;
const DECIMAL = /^([+-]?(?=\.?[0-9])[0-9]*(?:\.[0-9]*)?)(?:[eE][+-]?[0-9]+)?$/;
export const HEXADECIMAL: RegExp =
  /^([+-]?)0[xX](?=\.?[0-9a-fA-F])([0-9a-fA-F]*)(?:\.([0-9a-fA-F]*))?(?:[pP]([+-]?[0-9]+))?$/;
export const INFINITE: RegExp = /^([+-]?)inf(?:inity)?$/i;

/**
 * A fast path for the most common syntax: up to 15 digits, with an optional minus sign and point.
 * Safe integers of 16 digits qualify too, because job queues use them as scores.
 *
 * @returns The number, or NaN for any other syntax.
 */
export function parseShortDecimal(bytes: Uint8Array, offset: number, length: number): number {
  const isNegative = length > 0 && bytes[offset] === MINUS;
  const end = offset + length;
  let at = isNegative ? offset + 1 : offset;
  if (end - at > SHORT_DIGITS_MAX + 1) return NaN;
  let value = 0;
  let digits = 0;
  let decimalsAt = end;
  for (; at < end; at++) {
    const digit = bytes[at]! - ZERO_DIGIT;
    if (digit >= 0 && digit <= 9) {
      value = value * 10 + digit;
      digits++;
    } else if (bytes[at] === POINT && decimalsAt === end) {
      decimalsAt = at + 1;
    } else {
      return NaN;
    }
  }
  if (digits === 0 || value > Number.MAX_SAFE_INTEGER) return NaN;
  if (decimalsAt < end) value /= POWERS[end - decimalsAt]!;
  return isNegative ? -value : value;
}

/**
 * Parses a decimal or hexadecimal number or `inf`. Leading whitespace is allowed.
 *
 * @param checksRange Whether a number that overflows or underflows a double is NaN. Otherwise, it
 *   becomes an infinity or the nearest double.
 * @returns The number, 0 for empty input, or NaN for any other syntax and for `nan`. Anything after
 *   a NUL byte is ignored.
 */
export function parseDouble(
  bytes: Uint8Array,
  offset: number,
  length: number,
  checksRange: boolean,
): number {
  const short = parseShortDecimal(bytes, offset, length);
  if (!Number.isNaN(short)) return short;
  let text = "";
  for (let at = offset; at < offset + length && bytes[at] !== 0; at++) {
    if (text.length === TEXT_BYTES_MAX) return NaN;
    text += String.fromCharCode(bytes[at]!);
  }
  if (text === "") return 0;
  text = text.replace(SPACE, "");
  const decimal = DECIMAL.exec(text);
  if (decimal !== null) {
    const isZero = !/[1-9]/.test(decimal[1]!);
    return checksRange && !isZero ? inRange(Number(text)) : Number(text);
  }
  const infinite = INFINITE.exec(text);
  if (infinite !== null) return infinite[1] === "-" ? -Infinity : Infinity;
  const hexadecimal = HEXADECIMAL.exec(text);
  if (hexadecimal === null) return NaN;
  const value = fromHexadecimal(hexadecimal);
  const isZero = !/[1-9a-fA-F]/.test(hexadecimal[2]! + (hexadecimal[3] ?? ""));
  return checksRange && !isZero ? inRange(value) : value;
}

/** Returns NaN for a value that `strtod` reports as out of range. */
function inRange(value: number): number {
  return Number.isFinite(value) && Math.abs(value) >= NORMAL_MIN ? value : NaN;
}

function fromHexadecimal(match: RegExpExecArray): number {
  const [, sign, whole = "", fraction = "", power = "0"] = match;
  let value = Number(BigInt(`0x${whole}${fraction}`));
  if (value === 0) return 0;
  let exponent = Number(power) - 4 * fraction.length;
  exponent = Math.max(-EXPONENT_MAX, Math.min(EXPONENT_MAX, exponent));
  for (; exponent > EXPONENT_STEP; exponent -= EXPONENT_STEP) value *= 2 ** EXPONENT_STEP;
  for (; exponent < -EXPONENT_STEP; exponent += EXPONENT_STEP) value *= 2 ** -EXPONENT_STEP;
  value *= 2 ** exponent;
  return sign === "-" ? -value : value;
}
