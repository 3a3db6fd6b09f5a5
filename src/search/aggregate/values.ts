// The values in the rows of an aggregation, with Redis's conversions and comparisons.
import { parseDouble } from "../../commands/sorting/parse-double.ts";

export type Scalar = number | string | null;
export type Value = Scalar | readonly Scalar[];
/** The properties of a row, in the order of the reply. A missing property has no entry. */
export type Row = Map<string, Value>;

const DIGITS = 12;
const NUMBER_BYTES_MAX = 512;
/** The approximate memory of a value and its entry in a collection, without any text. */
const ENTRY_BYTES = 32;
/** The approximate memory of a row without its values. */
export const ROW_BYTES = 256;

/** Whether a value is a list, as `split` and `TOLIST` return. */
export function isList(value: Value | undefined): value is readonly Scalar[] {
  return Array.isArray(value);
}

/** Returns the elements of a list, or a list with only the value. */
export function scalarsOf(value: Value): readonly Scalar[] {
  return isList(value) ? value : [value];
}

/** Converts a value to a number. Returns null if it is not one. */
export function toNumber(value: Value | undefined): number | null {
  if (typeof value === "number") return value;
  if (typeof value !== "string" || value === "" || value.length > NUMBER_BYTES_MAX) return null;
  if (value.includes("\0")) return null;
  const number = parseDouble(Buffer.from(value, "latin1"), 0, value.length, false);
  return Number.isNaN(number) ? null : number;
}

/** Formats a 64-bit integer in full, and any other number like `%.12g` in C. */
export function numberText(value: number): string {
  if (Number.isSafeInteger(value)) return String(value);
  if (Number.isNaN(value)) return "nan";
  if (!Number.isFinite(value)) return value > 0 ? "inf" : "-inf";
  if (Number.isInteger(value) && Math.abs(value) < 2 ** 63) return String(BigInt(value));
  const rounded = value.toExponential(DIGITS - 1);
  const [digits, power] = rounded.split("e");
  const exponent = Number(power);
  if (exponent >= -4 && exponent < DIGITS) return String(Number(rounded));
  return `${Number(digits)}e${power![0]}${power!.slice(1).padStart(2, "0")}`;
}

/** Whether a value passes `FILTER`. */
export function isTrue(value: Value): boolean {
  return typeof value === "number" ? value !== 0 : value !== null && value.length > 0;
}

/**
 * Orders two values. Null is the smallest, and a list counts as its first element. A string is
 * compared with a number as a number if it is one. The result is NaN if either value is NaN.
 */
export function compareValues(left: Value, right: Value): number {
  let a = isList(left) ? (left[0] ?? null) : left;
  let b = isList(right) ? (right[0] ?? null) : right;
  if (a === null || b === null) return Number(a !== null) - Number(b !== null);
  if (typeof a === "number" && typeof b === "string") {
    b = toNumber(b) ?? b;
    if (typeof b === "string") a = numberText(a);
  } else if (typeof a === "string" && typeof b === "number") {
    a = toNumber(a) ?? a;
    if (typeof a === "string") b = numberText(b);
  }
  if (a === b) return 0;
  if (a < b) return -1;
  return a > b ? 1 : NaN;
}

/** Orders two values for sorting. Missing values and NaN come last in both directions. */
export function sortOrder(left: Value, right: Value, isDescending: boolean): number {
  const lacksLeft = left === null || Number.isNaN(left);
  const lacksRight = right === null || Number.isNaN(right);
  if (lacksLeft || lacksRight) return Number(lacksLeft) - Number(lacksRight);
  const order = compareValues(left, right) || 0;
  return isDescending ? -order : order;
}

/** Estimates the memory of a value. */
export function bytesOf(value: Value): number {
  if (isList(value)) return value.reduce<number>((sum, each) => sum + bytesOf(each), ENTRY_BYTES);
  return ENTRY_BYTES + (typeof value === "string" ? value.length : 0);
}
