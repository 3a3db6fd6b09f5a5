// Scores as text: what clients may write, and how replies show them.
import type { Args } from "../../resp/args.ts";
import { parseDouble, parseShortDecimal } from "../sorting/double.ts";

const INFINITE = /^[+-]?inf(?:inity)?$/i;
/** Numbers whose digits, exponent aside, are all 0. */
const ZERO = /^[+-]?(?:0[xX][0.]*(?:[pP]|$)|[0.]*(?:[eE]|$))/;
/** What C's `strtod` would skip, or stop at. */
const SPACE_BEFORE_OR_NUL = /^[\t-\r ]|\0/;
const OPEN_BRACKET = 0x28;

/** Whole numbers up to this are shown with all digits. */
const WHOLE_MAX: number = 2 ** 62;
/** Smaller numbers are shown with an exponent. */
const PLAIN_MIN = 1e-6;

/** One end of a range of scores. */
export interface ScoreBound {
  readonly score: number;
  /** The score itself is outside. */
  readonly isExclusive: boolean;
}

/**
 * Reads a score as Redis does: decimal, hexadecimal (`0x1p3`) or `inf`, no space before or behind.
 *
 * @returns The score, -0 as 0; NaN for another form, `nan`, and numbers that are too large or too
 *   close to 0 for a double.
 */
export function scoreArgument(args: Args, index: number): number {
  return parseScore(args.bytes, args.offset(index), args.length(index));
}

/** As {@link scoreArgument}, from any bytes. */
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
 * Reads one end of a range of scores: a number, `(` before it for "not itself". As in Redis the
 * number may be missing (0), have spaces before it, and end at a NUL byte.
 *
 * @returns The bound, undefined when it is not a number.
 */
export function scoreBoundArgument(args: Args, index: number): ScoreBound | undefined {
  const { bytes } = args;
  const offset = args.offset(index);
  const length = args.length(index);
  const isExclusive = length > 0 && bytes[offset] === OPEN_BRACKET;
  const score = isExclusive
    ? parseDouble(bytes, offset + 1, length - 1, false)
    : parseDouble(bytes, offset, length, false);
  // Adding 0 makes -0 an ordinary zero.
  return Number.isNaN(score) ? undefined : { score: score + 0, isExclusive };
}

/**
 * A score as replies show it: whole numbers in full up to 2^62, other numbers with the fewest
 * digits that give them back, with an exponent where Redis 7.2 writes one.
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

/** A number with an exponent, or with up to seven zeros instead. */
function withExponent(score: number): string {
  const [mantissa, power] = score.toExponential().split("e") as [string, string];
  const digits = mantissa.replace(".", "");
  const zeros = Number(power) - digits.replace("-", "").length + 1;
  return zeros >= 0 && zeros <= 7 ? digits + "0".repeat(zeros) : `${mantissa}e${power}`;
}
