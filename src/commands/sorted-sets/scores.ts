// Parses and formats the scores of sorted sets, with the same syntax as Redis.
import type { Args } from "../../resp/args.ts";
import { INFINITE, parseDouble, parseShortDecimal } from "../sorting/parse-double.ts";

/** Matches a number whose digits before the exponent are all 0. */
const ZERO = /^[+-]?(?:0[xX][0.]*(?:[pP]|$)|[0.]*(?:[eE]|$))/;
/** Matches leading whitespace, which C's `strtod` skips, or a NUL byte, at which it stops. */
const SPACE_BEFORE_OR_NUL = /^[\t-\r ]|\0/;
const OPEN_BRACKET = 0x28;

/** Integers up to this magnitude are formatted with all their digits. */
const WHOLE_MAX: number = 2 ** 62;
/** Numbers of a smaller magnitude are formatted with an exponent. */
const PLAIN_MIN = 1e-6;

/** One bound of a score range. */
export interface ScoreBound {
  readonly score: number;
  /** Whether the score itself is excluded from the range. */
  readonly isExclusive: boolean;
}

/**
 * Parses a score as Redis does: decimal, hexadecimal (`0x1p3`) or `inf`, without surrounding
 * spaces.
 *
 * @returns The score, with -0 converted to 0. NaN for any other syntax, for `nan`, and for a number
 *   that overflows or underflows a double.
 */
export function scoreArgument(args: Args, index: number): number {
  return parseScore(args.bytes, args.offset(index), args.length(index));
}

/** Like {@link scoreArgument}, but parses any byte range. */
export function parseScore(bytes: Uint8Array, offset: number, length: number): number {
  const short = parseShortDecimal(bytes, offset, length);
  if (!Number.isNaN(short)) return short + 0;
  const score = parseDouble(bytes, offset, length, false);
  if (length === 0 || Number.isNaN(score)) return NaN;
  const text = Buffer.from(bytes.buffer, bytes.byteOffset + offset, length).toString("latin1");
  const isExact = score === 0 ? ZERO.test(text) : Number.isFinite(score) || INFINITE.test(text);
  return isExact && !SPACE_BEFORE_OR_NUL.test(text) ? score + 0 : NaN;
}

/**
 * Parses one bound of a score range: a number, preceded by `(` if it is exclusive. As in Redis, the
 * number can be empty (meaning 0), have leading spaces, and end at a NUL byte.
 *
 * @returns The bound, or undefined if it is not a number.
 */
export function scoreBoundArgument(args: Args, index: number): ScoreBound | undefined {
  const { bytes } = args;
  const offset = args.offset(index);
  const length = args.length(index);
  const isExclusive = length > 0 && bytes[offset] === OPEN_BRACKET;
  const score = isExclusive
    ? parseDouble(bytes, offset + 1, length - 1, false)
    : parseDouble(bytes, offset, length, false);
  // Adding 0 converts -0 to 0.
  return Number.isNaN(score) ? undefined : { score: score + 0, isExclusive };
}

/**
 * Formats a score for a reply. Integers up to 2^62 are written in full. Other numbers use the
 * fewest digits that round-trip, with an exponent wherever Redis 7.2 writes one.
 *
 * @example
 * formatScore(1e17); // "100000000000000000"
 * formatScore(1234567.123456789); // "1.234567123456789e+6"
 */
export function formatScore(score: number): string {
  if (Number.isSafeInteger(score)) return String(score);
  if (!Number.isFinite(score)) return score > 0 ? "inf" : "-inf";
  const size = Math.abs(score);
  if (Number.isInteger(score)) {
    return size <= WHOLE_MAX ? BigInt(score).toString() : withExponent(score);
  }
  const text = String(score);
  const decimals = text.length - text.indexOf(".") - 1;
  const isPlain = size >= PLAIN_MIN && (decimals < 7 || (size >= 1e-3 && size < 1e4));
  return isPlain ? text : withExponent(score);
}

/**
 * Formats a number with an exponent, unless up to seven trailing zeros can replace the exponent.
 */
function withExponent(score: number): string {
  const [mantissa, power] = score.toExponential().split("e") as [string, string];
  const digits = mantissa.replace(".", "");
  const zeros = Number(power) - digits.replace("-", "").length + 1;
  return zeros >= 0 && zeros <= 7 ? digits + "0".repeat(zeros) : `${mantissa}e${power}`;
}
