// Builds the paths and commands that the JSON handles of a database and a transaction share.
import { DbError } from "../base/errors.ts";
import { type Command, type CommandSender, RetryPolicy } from "./link.ts";
import { aBoolean, aPositiveNumber, check, checked, isText } from "./input/checks.ts";
import {
  checkOptions,
  contradiction,
  type OptionChecks,
  requireOptionsObject,
} from "./input/options.ts";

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

const SET_CHECKS: OptionChecks<JsonSetOptions> = {
  ttlMs: aPositiveNumber,
  ifAbsent: aBoolean,
  ifPresent: aBoolean,
};
const REDIS_SPELLINGS: ReadonlyMap<string, string> = new Map([
  ["NX", "ifAbsent"],
  ["XX", "ifPresent"],
]);
const anIndex = check("an integer", Number.isSafeInteger);
const aSegment = check("a string or a number", (name) => isText(name) || Number.isFinite(name));

/** A transaction cannot make the TTL depend on whether the value was written. */
const SET_WITH_TTL = `#!lua flags=atomic
local reply = redis.pcall('JSON.SET', KEYS[1], unpack(ARGV, 2))
if not reply or reply.err then return reply end
if ARGV[1] == 'Infinity' then redis.call('PERSIST', KEYS[1])
else redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return reply`;

/** `JSON.ARRPOP` removes the nearest element if its index is out of range. */
const POP_IF_PRESENT = `#!lua flags=atomic
local lengths = redis.pcall('JSON.ARRLEN', KEYS[1], ARGV[1])
if lengths and lengths.err then return lengths end
local length, index = lengths and lengths[1], tonumber(ARGV[2])
if length and (index >= length or index < -length) then return {false} end
return redis.pcall('JSON.ARRPOP', KEYS[1], ARGV[1], ARGV[2])`;

/**
 * Returns a builder of the commands that set the value at a path. They must run atomically, and the
 * first one replies as `JSON.SET` does.
 */
export function jsonSetCommands(
  key: string,
  text: string,
  options: JsonSetOptions | string | undefined,
): (path: string) => Command[] {
  if (options === undefined) return (path) => [["JSON.SET", key, path, text]];
  const own = ownOptionsOf(options);
  checkOptions("json.set", own, SET_CHECKS);
  if (own.ifAbsent && own.ifPresent) throw contradiction("json.set", "ifAbsent", "ifPresent");
  const condition = own.ifAbsent ? ["NX"] : own.ifPresent ? ["XX"] : [];
  if (own.ttlMs === undefined) return (path) => [["JSON.SET", key, path, text, ...condition]];
  const ttlMs = Math.ceil(own.ttlMs);
  return (path) =>
    path === "$" && condition.length === 0
      ? [
          ["JSON.SET", key, path, text],
          ttlMs === Infinity ? ["PERSIST", key] : ["PEXPIRE", key, ttlMs],
        ]
      : [["EVAL", SET_WITH_TTL, 1, key, String(ttlMs), path, text, ...condition]];
}

/** JavaScript programs also pass the Redis spellings. */
function ownOptionsOf(given: string | JsonSetOptions): JsonSetOptions {
  const options = typeof given === "string" ? { [given]: true } : given;
  requireOptionsObject("json.set", options);
  const own = new Map<string, unknown>();
  for (const [name, value] of Object.entries(options)) {
    const ownName = REDIS_SPELLINGS.get(name.toUpperCase()) ?? name;
    if (own.has(ownName)) throw contradiction("json.set", ownName, "its Redis spelling");
    if (value !== undefined) own.set(ownName, value);
  }
  return Object.fromEntries(own);
}

/** Returns the JSONPath in which each number is an array index. */
export function pathOf(steps: readonly JsonPathSegment[]): string {
  let path = "$";
  for (const step of steps) {
    // A negative index before the start would select the first element. A slice selects nothing.
    const isSlice = typeof step === "number" && step < -1;
    path += isSlice ? `[${step}:${step + 1}]` : `[${JSON.stringify(step)}]`;
  }
  return path;
}

/** Returns the command that removes an array element. It replies as `JSON.ARRPOP` does. */
export function jsonPopCommand(key: string, path: string, index: number): Command {
  checked("the index", index, anIndex);
  return index === 0 || index === -1
    ? ["JSON.ARRPOP", key, path, index]
    : ["EVAL", POP_IF_PRESENT, 1, key, path, index];
}

/** Only an integer can be an array index. */
export function segmentOf(name: string | number): JsonPathSegment {
  checked("the argument of at", name, aSegment);
  return Number.isSafeInteger(name) ? name : String(name);
}

/** Returns the path with each number that applies to an object turned into a member name. */
export async function resolvePath(
  link: CommandSender,
  key: string,
  given: readonly JsonPathSegment[],
): Promise<string> {
  const steps: JsonPathSegment[] = [];
  for (const step of given) {
    const isName = typeof step === "string" || (await isObjectAt(link, key, steps));
    steps.push(isName ? String(step) : step);
  }
  return pathOf(steps);
}

/** Whether the stored document has an object at a path. */
async function isObjectAt(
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
