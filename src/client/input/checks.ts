// Checks of single arguments and option values, which JavaScript passes without a type check.
import { DbError } from "../../base/errors.ts";
import { isBytes } from "../../resp/values.ts";

/** Returns null if a value is valid, and otherwise a description of what it must be. */
export type Check = (value: unknown) => string | null;

/** Creates a check from a description and a predicate. */
export function check(expected: string, isValid: (value: unknown) => boolean): Check {
  return (value) => (isValid(value) ? null : expected);
}

/** Accepts a value that is checked elsewhere. */
export const anything: Check = () => null;
export const aBoolean: Check = check("true or false", (value) => typeof value === "boolean");
export const aFunction: Check = check("a function", (value) => typeof value === "function");
export const aRecord: Check = check("an object", isRecord);
export const anArray: Check = check("an array", Array.isArray);
export const aString: Check = check("a string", isText);
export const aName: Check = check("a non-empty string", (value) => isText(value) && value !== "");
export const aKey: Check = check("a string or bytes", (value) => isText(value) || isBytes(value));
export const someStrings: Check = check(
  "an array of strings",
  (value) => Array.isArray(value) && Array.from(value).every(isText),
);
/** The signals of other realms and of polyfills are not instances of this `AbortSignal`. */
export const aSignal: Check = check(
  "an AbortSignal",
  (value) => typeof (value as Partial<AbortSignal> | null)?.throwIfAborted === "function",
);
export const aNumber: Check = numberThat("a number", (value) => !Number.isNaN(value));
export const aPositiveNumber: Check = numberThat("a number greater than 0", (value) => value > 0);
export const aNonNegativeNumber: Check = numberThat("a number of 0 or more", (value) => value >= 0);
export const aDurationMs: Check = numberThat(
  "a finite number greater than 0",
  (ms) => ms > 0 && ms <= Number.MAX_SAFE_INTEGER,
);
export const aCount: Check = integerFrom(0);

/** Accepts the numbers that satisfy a predicate. */
export function numberThat(expected: string, isValid: (value: number) => boolean): Check {
  return check(expected, (value) => typeof value === "number" && isValid(value));
}

/** Accepts the integers from `least` on, and up to `most` if that is given. */
export function integerFrom(least: number, most?: number): Check {
  return numberThat(
    `an integer ${most === undefined ? `of at least ${least}` : `from ${least} to ${most}`}`,
    (value) => Number.isSafeInteger(value) && value >= least && value <= (most ?? Infinity),
  );
}

/** Accepts the given strings. */
export function oneOf(...values: readonly string[]): Check {
  const expected = values.map((value) => `"${value}"`).join(" or ");
  return check(expected, (value) => values.includes(value as string));
}

/** Also accepts `Infinity`, which stands for no limit. */
export function orInfinity(finite: Check): Check {
  return (value) => (value === Infinity ? null : finite(value));
}

/** Returns the value. @throws DbError `BAD_CALL` if it fails the check. */
export function checked<T>(name: string, value: T, valueCheck: Check): T {
  const expected = valueCheck(value);
  if (expected === null) return value;
  throw new DbError("BAD_CALL", `${name} must be ${expected}, not ${kindOf(value)}`);
}

/** Whether a value is a string that UTF-8 can encode. */
export function isText(value: unknown): value is string {
  return typeof value === "string" && value.isWellFormed();
}

/** Whether a value is an object with named members, unlike an array, a `Map` or a promise. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return tagOf(value) === "Object";
}

/** Returns the built-in class of a value. Unlike `instanceof`, this works across realms. */
export function tagOf(value: unknown): string {
  const text = Object.prototype.toString.call(value);
  return text === "[object Object]" ? "Object" : text.slice("[object ".length, -1);
}

/** Describes a rejected value. It omits the content of strings, which may be secret. */
export function kindOf(value: unknown): string {
  if (typeof value === "string") {
    if (value === "") return "an empty string";
    return value.isWellFormed() ? "this string" : "a string with an unpaired surrogate";
  }
  if (value === null || ["undefined", "number", "boolean"].includes(typeof value))
    return String(value);
  if (typeof value !== "object") return `a ${typeof value}`;
  const tag = tagOf(value);
  return tag === "Object" ? "an object" : `${/^[AEIO]/.test(tag) ? "an" : "a"} ${tag}`;
}
