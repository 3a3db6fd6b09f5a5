// Emulates the 80-bit `long double` of x86-64 with exact integers, so that INCRBYFLOAT and timeouts
// give the same results as in Redis.
import { HEXADECIMAL, INFINITE, TEXT_BYTES_MAX } from "./sorting/parse-double.ts";

/** The finite number `mantissa` x 2^`exponent`. The mantissa is signed and has at most 64 bits. */
export interface LongDouble {
  readonly mantissa: bigint;
  readonly exponent: number;
}

/** An infinite value, which results from parsing `inf` or from an overflow. */
export type Infinite = "infinite";

const MANTISSA_BITS = 64;
/** The exponent of the last mantissa bit of the smallest (denormal) number. */
const EXPONENT_MIN = -16445;
/** Finite numbers are below 2 to this power. */
const BITS_MAX = 16384;
/** A larger decimal exponent overflows or underflows, whatever the digits are. */
const DECIMAL_EXPONENT_MAX = 20000;
/** The number of decimal places that Redis prints before it removes trailing zeros. */
const DECIMALS = 17;
const DECIMAL_SCALE: bigint = 10n ** BigInt(DECIMALS);

/** The greatest finite number. */
export const LONG_DOUBLE_MAX: LongDouble = {
  mantissa: (1n << BigInt(MANTISSA_BITS)) - 1n,
  exponent: BITS_MAX - MANTISSA_BITS,
};
/** A value above all finite numbers, for use in comparisons. A sum with it is infinite. */
export const INFINITY: LongDouble = { mantissa: 1n, exponent: BITS_MAX };

const MANTISSA_END: bigint = 1n << BigInt(MANTISSA_BITS);
const ZERO: LongDouble = { mantissa: 0n, exponent: 0 };
const DECIMAL = /^([+-]?)(?=\.?[0-9])([0-9]*)(?:\.([0-9]*))?(?:[eE]([+-]?[0-9]+))?$/;

/**
 * Parses a number as C's `strtold` does in the C locale: decimal, hexadecimal or `inf`, rounded to
 * nearest.
 *
 * @returns The number, or undefined for an invalid form, `nan`, overflow or underflow.
 */
export function parseLongDouble(text: string): LongDouble | Infinite | undefined {
  if (text.length > TEXT_BYTES_MAX) return undefined;
  if (INFINITE.test(text)) return "infinite";
  const decimal = DECIMAL.exec(text);
  if (decimal !== null) return fromDecimal(decimal);
  const hexadecimal = HEXADECIMAL.exec(text);
  return hexadecimal === null ? undefined : fromHexadecimal(hexadecimal);
}

/**
 * Like {@link parseLongDouble}, for bytes. It rejects input that is too long without building a
 * string.
 */
export function parseLongDoubleBytes(
  bytes: Uint8Array,
  offset: number,
  length: number,
): LongDouble | Infinite | undefined {
  if (length > TEXT_BYTES_MAX) return undefined;
  let text = "";
  for (let at = offset; at < offset + length; at++) text += String.fromCharCode(bytes[at]!);
  return parseLongDouble(text);
}

/** Returns the sum, rounded to nearest with ties to even. */
export function addLongDoubles(left: LongDouble, right: LongDouble): LongDouble | Infinite {
  const exponent = Math.min(left.exponent, right.exponent);
  const sum = aligned(left, exponent) + aligned(right, exponent);
  return sum === 0n ? ZERO : round(sum, 1n, exponent);
}

/** Returns -1, 0 or 1 if `left` is less than, equal to or greater than `right`. */
export function compareLongDoubles(left: LongDouble, right: LongDouble): number {
  const exponent = Math.min(left.exponent, right.exponent);
  const [one, other] = [aligned(left, exponent), aligned(right, exponent)];
  return one < other ? -1 : one > other ? 1 : 0;
}

/** Returns the number with the opposite sign. */
export function negateLongDouble({ mantissa, exponent }: LongDouble): LongDouble {
  return { mantissa: -mantissa, exponent };
}

/** Returns the product with an integer, rounded to nearest with ties to even. */
export function multiplyLongDouble(value: LongDouble, factor: bigint): LongDouble | Infinite {
  const product = value.mantissa * factor;
  return product === 0n ? ZERO : round(product, 1n, value.exponent);
}

/** Returns the smallest integer that is not less than the number. */
export function ceilLongDouble({ mantissa, exponent }: LongDouble): bigint {
  return exponent >= 0 ? mantissa << BigInt(exponent) : -(-mantissa >> BigInt(-exponent));
}

/** Formats a number as Redis does: 17 decimal places, without trailing zeros or an exponent. */
export function formatLongDouble(value: LongDouble): string {
  const scaled = abs(value.mantissa) * DECIMAL_SCALE;
  const units =
    value.exponent >= 0
      ? scaled << BigInt(value.exponent)
      : divideToEven(scaled, 1n << BigInt(-value.exponent));
  const digits = units.toString().padStart(DECIMALS + 1, "0");
  const fraction = digits.slice(-DECIMALS).replace(/0+$/, "");
  const sign = value.mantissa < 0n && units !== 0n ? "-" : "";
  return sign + digits.slice(0, -DECIMALS) + (fraction === "" ? "" : `.${fraction}`);
}

function fromDecimal(match: RegExpExecArray): LongDouble | undefined {
  const [, sign, whole = "", fraction = "", exponentText = "0"] = match;
  const digits = BigInt(whole + fraction);
  if (digits === 0n) return ZERO;
  const power = Number(exponentText) - fraction.length;
  if (Math.abs(power) > DECIMAL_EXPONENT_MAX) return undefined;
  // A power of ten is that power of five, times a power of two.
  const scale = 5n ** BigInt(Math.abs(power));
  const signed = sign === "-" ? -digits : digits;
  if (power >= 0) return finite(round(signed * scale, 1n, power));
  return finite(
    digits % scale === 0n ? round(signed / scale, 1n, power) : round(signed, scale, power),
  );
}

function fromHexadecimal(match: RegExpExecArray): LongDouble | undefined {
  const [, sign, whole = "", fraction = "", exponentText = "0"] = match;
  const digits = BigInt(`0x${whole}${fraction}`);
  if (digits === 0n) return ZERO;
  const exponent = Number(exponentText) - 4 * fraction.length;
  if (Math.abs(exponent) > 8 * DECIMAL_EXPONENT_MAX) return undefined;
  return finite(round(sign === "-" ? -digits : digits, 1n, exponent));
}

/**
 * Rejects overflow and underflow to 0, as Redis does, because `strtold` reports both as range
 * errors.
 */
function finite(value: LongDouble | Infinite): LongDouble | undefined {
  return value === "infinite" || value.mantissa === 0n ? undefined : value;
}

/**
 * Rounds `numerator / denominator x 2^exponent` to the nearest long double. The numerator must not
 * be 0.
 */
function round(numerator: bigint, denominator: bigint, exponent: number): LongDouble | Infinite {
  const magnitude = abs(numerator);
  const isInRange = exponent >= EXPONENT_MIN && exponent <= BITS_MAX - MANTISSA_BITS;
  if (denominator === 1n && magnitude < MANTISSA_END && isInRange)
    return { mantissa: numerator, exponent };
  let shift = bitLength(magnitude) - bitLength(denominator) - MANTISSA_BITS;
  // The quotient has 64 or 65 bits at this shift, so one check is enough.
  const partsAt = (bits: number): [bigint, bigint] =>
    bits >= 0
      ? [magnitude, denominator << BigInt(bits)]
      : [magnitude << BigInt(-bits), denominator];
  const [top, bottom] = partsAt(shift);
  if (top >= bottom * MANTISSA_END) shift++;
  shift = Math.max(shift, EXPONENT_MIN - exponent);
  const mantissa = divideToEven(...partsAt(shift));
  const bits = mantissa === MANTISSA_END ? MANTISSA_BITS + 1 : MANTISSA_BITS;
  if (bits + exponent + shift > BITS_MAX) return "infinite";
  return { mantissa: numerator < 0n ? -mantissa : mantissa, exponent: exponent + shift };
}

/** Divides two positive integers, rounding to nearest with ties to even. */
function divideToEven(top: bigint, bottom: bigint): bigint {
  const quotient = top / bottom;
  const doubled = (top - quotient * bottom) * 2n;
  const up = doubled > bottom || (doubled === bottom && (quotient & 1n) === 1n);
  return up ? quotient + 1n : quotient;
}

function aligned(value: LongDouble, exponent: number): bigint {
  return value.mantissa << BigInt(value.exponent - exponent);
}

function abs(value: bigint): bigint {
  return value < 0n ? -value : value;
}

function bitLength(value: bigint): number {
  // Drop all but a few bits. The logarithm need not be exact, but it is infinite from 2^1024 on.
  const rough = Math.log2(Number(value));
  const dropped = Math.max(
    0,
    rough < Infinity ? Math.floor(rough) - 4 : value.toString(16).length * 4 - 4,
  );
  return dropped + 32 - Math.clz32(Number(value >> BigInt(dropped)));
}
