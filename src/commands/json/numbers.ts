// Arithmetic on JSON numbers, which are stored as the client wrote them. Operations on two integers
// are exact at any size. All other operations use doubles, as RedisJSON does.
import { limits } from "../../base/limits/limits.ts";
import { JsonCommandError } from "./budget.ts";
import { typeOfText } from "./text.ts";

/** A double represents every integer of up to this many characters exactly. */
const SAFE_LENGTH = 15;
/** Doubles with a magnitude in `[PLAIN_MIN, PLAIN_END)` are written without an exponent. */
const PLAIN_MIN = 1e-5;
const PLAIN_END = 1e16;

/** Throws if a number of `length` characters exceeds `jsonNumberBytesMax`. */
export function requireNumberLength(length: number): void {
  if (length <= limits.jsonNumberBytesMax) return;
  throw new JsonCommandError(
    `ERR number out of range: it may have ${limits.jsonNumberBytesMax} characters at most`,
  );
}

function areIntegers(left: string, right: string): boolean {
  return typeOfText(left) === "integer" && typeOfText(right) === "integer";
}

/** Returns the sum or the product of two numbers. */
export function addOrMultiply(left: string, right: string, isProduct: boolean): string {
  const [x, y] = [Number(left), Number(right)];
  const approximate = isProduct ? x * y : x + y;
  if (!areIntegers(left, right)) return textOfDouble(approximate);
  if (left.length + right.length <= SAFE_LENGTH) return String(approximate);
  const exact = String(isProduct ? BigInt(left) * BigInt(right) : BigInt(left) + BigInt(right));
  requireNumberLength(exact.length);
  return exact;
}

/** Returns the shortest text that parses as the same double and does not look like an integer. */
export function textOfDouble(value: number): string {
  if (!Number.isFinite(value)) throw new JsonCommandError("ERR result is not a number");
  if (value === 0) return Object.is(value, -0) ? "-0.0" : "0.0";
  const size = Math.abs(value);
  if (size < PLAIN_MIN || size >= PLAIN_END) return value.toExponential().replace("+", "");
  return Number.isInteger(value) ? `${value}.0` : String(value);
}

/** Returns -1, 0 or 1 if `left` is less than, equal to or greater than `right`. */
export function compareNumbers(left: string, right: string): number {
  const isExact = Math.max(left.length, right.length) > SAFE_LENGTH && areIntegers(left, right);
  const x = isExact ? BigInt(left) : Number(left);
  const y = isExact ? BigInt(right) : Number(right);
  return x < y ? -1 : Number(x > y);
}
