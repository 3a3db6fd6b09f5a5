// Rejects options that a library call does not have, whose values are invalid, or that contradict
// each other. JavaScript would otherwise ignore or convert them silently.
import { closestOf } from "../../base/closest-name.ts";
import { DbError } from "../../base/errors.ts";
import { type Check, isRecord, kindOf } from "./checks.ts";

/** A check for each option of a call. An option that is `undefined` counts as omitted. */
export type OptionChecks<Options> = Readonly<Record<keyof Options, Check>>;

/** How a call reports invalid options. */
interface Reporting {
  /** Returns a sentence of advice about an unknown option, or "" if there is none. */
  readonly adviceFor?: (name: string) => string;
  /** The error code for an invalid value. An unknown name is always a `BAD_CALL`. */
  readonly code?: "BAD_CALL" | "BAD_OPTION";
}

/** The names that other libraries use for an option, in lowercase, with the candidates here. */
const SYNONYMS: ReadonlyMap<string, readonly string[]> = new Map([
  ["block", ["waitMs"]],
  ["count", ["batch"]],
  ["duration", ["perMs", "ttlMs"]],
  ["expire", ["ttlMs"]],
  ["expiresin", ["ttlMs"]],
  ["keyprefix", ["prefix", "namespace", "base"]],
  ["limit", ["count"]],
  ["pattern", ["match"]],
  ["prefix", ["namespace", "base"]],
  ["requirepass", ["password"]],
  ["retries", ["attempts", "retry", "retryMs"]],
  ["ssl", ["tls"]],
  ["timeout", ["waitMs", "connectTimeoutMs"]],
  ["tries", ["attempts"]],
]);

/** @throws DbError unless `options` is an object with only known options and valid values. */
export function checkOptions<Options extends object>(
  call: string,
  options: Options,
  checks: OptionChecks<Options>,
  { adviceFor, code = "BAD_CALL" }: Reporting = {},
): void {
  requireOptionsObject(call, options);
  const values = options as Readonly<Record<string, unknown>>;
  for (const name in values) {
    if (values[name] !== undefined && !Object.hasOwn(checks, name))
      throw unknownOption(call, name, Object.keys(checks), adviceFor?.(name));
  }
  for (const name in checks) {
    const value = values[name];
    if (value === undefined) continue;
    const expected = checks[name](value);
    if (expected !== null)
      throw new DbError(code, `${call}: ${name} must be ${expected}, not ${kindOf(value)}`);
  }
}

/** @throws DbError `BAD_CALL` unless the value can hold options. */
export function requireOptionsObject(call: string, options: unknown): void {
  if (isRecord(options)) return;
  throw new DbError("BAD_CALL", `${call}: the options must be an object, not ${kindOf(options)}`);
}

/** Returns the error for an unknown option, with the name that was probably meant. */
export function unknownOption(
  call: string,
  name: string,
  known: readonly string[],
  advice = "",
): DbError {
  const meant = meantBy(name, known);
  const list = known.length === 0 ? "It has none" : `Its options are ${known.join(", ")}`;
  const hint = advice || (meant === "" ? list : `Did you mean "${meant}"?`);
  return new DbError("BAD_CALL", `${call} has no option "${name}". ${hint}`);
}

/** Returns the known name that an unknown one probably stands for, or "" if there is none. */
export function meantBy(name: string, known: readonly string[]): string {
  const synonym = SYNONYMS.get(name.toLowerCase())?.find((each) => known.includes(each));
  return synonym ?? closestOf(name, known);
}

/** Returns the error for two options that exclude each other. */
export function contradiction(
  call: string,
  first: string,
  second: string,
  code: Reporting["code"] = "BAD_CALL",
): DbError {
  return new DbError(code, `${call}: ${first} and ${second} cannot be combined. Pass only one`);
}
