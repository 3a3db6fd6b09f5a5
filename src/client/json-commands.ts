// Builds the paths and commands that the JSON handles of a database and a transaction share.
import { DbError } from "../base/errors.ts";
import type { Word } from "../resp/values.ts";
import { warnOfUnknownOptions } from "./known-options.ts";
import { type Command, type CommandSender, RetryPolicy } from "./link.ts";

/** A member name, or a number, which is an index in an array and a member name in an object. */
export type JsonPathSegment = string | number;

/** Options of `JsonDocument.set`. */
export interface JsonSetOptions {
  /**
   * Sets the TTL of the whole document in milliseconds, if the value is written. `Infinity` removes
   * the TTL. By default, the document keeps its TTL.
   */
  readonly ttlMs?: number;
  /** Writes only if there is no value at this path (`NX`). */
  readonly ifAbsent?: boolean;
  /** Writes only if there is a value at this path (`XX`). */
  readonly ifPresent?: boolean;
}

/** A transaction cannot make the TTL depend on whether the value was written. */
const SET_WITH_TTL = `#!lua flags=atomic
local reply = redis.pcall('JSON.SET', KEYS[1], unpack(ARGV, 2))
if not reply or reply.err then return reply end
if ARGV[1] == 'Infinity' then redis.call('PERSIST', KEYS[1])
else redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return reply`;

/**
 * Returns a builder of the commands that set the value at a path. They must run atomically, and the
 * first one replies as `JSON.SET` does.
 */
export function jsonSetCommands(
  key: string,
  text: string,
  options: JsonSetOptions | string | undefined,
): (path: string) => Command[] {
  const condition = options === undefined ? [] : conditionOf(options);
  const given = typeof options === "string" ? undefined : options?.ttlMs;
  if (given === undefined) return (path) => [["JSON.SET", key, path, text, ...condition]];
  const ttlMs = Math.ceil(given);
  if (!(ttlMs > 0)) throw new DbError("BAD_CALL", "ttlMs must be a positive number");
  return (path) =>
    path === "$" && condition.length === 0
      ? [
          ["JSON.SET", key, path, text],
          ttlMs === Infinity ? ["PERSIST", key] : ["PEXPIRE", key, ttlMs],
        ]
      : [["EVAL", SET_WITH_TTL, 1, key, String(ttlMs), path, text, ...condition]];
}

/** JavaScript programs also pass the Redis spellings. */
function conditionOf(only: string | JsonSetOptions): Word[] {
  const options: Record<string, unknown> =
    typeof only === "string" ? { [only]: true } : { ...only };
  for (const [name, value] of Object.entries(options)) {
    if (!/^[nx]x$/i.test(name)) continue;
    options[name] = undefined;
    options[name.toUpperCase()] ||= Boolean(value);
  }
  warnOfUnknownOptions("json.set", options, ["ttlMs", "ifAbsent", "ifPresent", "NX", "XX"]);
  if (options["ifAbsent"] === true || options["NX"] === true) return ["NX"];
  // A mistyped condition must not make the write unconditional.
  const isConditional = typeof only === "string" || options["ifPresent"] === true;
  return isConditional || options["XX"] === true ? ["XX"] : [];
}

/** Returns the JSONPath in which each number is an array index. */
export function pathOf(steps: readonly JsonPathSegment[]): string {
  return `$${steps.map((step) => `[${JSON.stringify(step)}]`).join("")}`;
}

/** Only an integer can be an array index. */
export function segmentOf(name: string | number): JsonPathSegment {
  return Number.isSafeInteger(name) ? name : String(name);
}

/** Returns the path with each number that applies to an object turned into a member name. */
export async function resolvePath(
  given: readonly JsonPathSegment[],
  isObject: (steps: readonly JsonPathSegment[]) => Promise<boolean>,
): Promise<string> {
  const steps: JsonPathSegment[] = [];
  for (const step of given) {
    const isName = typeof step === "string" || (await isObject(steps));
    steps.push(isName ? String(step) : step);
  }
  return pathOf(steps);
}

/** Whether the stored document has an object at a path. */
export async function isObjectAt(
  link: CommandSender,
  key: string,
  steps: readonly JsonPathSegment[],
): Promise<boolean> {
  try {
    const reply = await link.call(["JSON.TYPE", key, pathOf(steps)], RetryPolicy.idempotent, false);
    return [reply].flat(2)[0] === "object";
  } catch (error) {
    // A user who may only write the key can still write array elements.
    if (error instanceof DbError && error.code === "NOPERM") return false;
    throw error;
  }
}

/** Serializes a value. @throws TypeError if JSON cannot represent it. */
export function textOf(value: unknown): string {
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined)
    throw new TypeError(`JSON cannot represent a value of type ${typeof value}: use null instead`);
  return text;
}
