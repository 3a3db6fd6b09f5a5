// Builds a SET command from the options of `Database.set`, which can also have the spellings of
// Redis clients.
import type { Word } from "../resp/values.ts";
import type { SetOptions } from "./database.ts";
import type { Command } from "./link.ts";
import { requireNoSurplus } from "./input/argument-limits.ts";
import { aBoolean, anything, aPositiveNumber, type Check, checked, oneOf } from "./input/checks.ts";
import { type Fields, fieldWords } from "./input/fields.ts";
import {
  checkOptions,
  contradiction,
  requireOptionsObject,
  unknownOption,
} from "./input/options.ts";

/** The options of `Database.set`: an object, or the words that follow the value in `SET`. */
export type SetArguments =
  | readonly [options?: SetOptions | undefined]
  | readonly (string | number)[];

/** The keys and values of `mset`. */
export type SetValues = Fields<Word>;

/** A call can have one option of each group. */
interface SetOption {
  readonly group: "condition" | "expiration";
  readonly check: Check;
  readonly words: (value: unknown) => Word[];
}

type Entry = readonly [name: string, value: unknown];

const TIMES = ["EX", "PX", "EXAT", "PXAT"];
/** Redis clients also accept a time as a string of digits. */
const aRedisTime: Check = (value) =>
  aPositiveNumber(typeof value === "string" ? Number(value) : value);

const OWN_OPTIONS: ReadonlyMap<string, SetOption> = new Map([
  ["ttlMs", time("PX", 1, aPositiveNumber)],
  ["keepTtl", flag("expiration", "KEEPTTL")],
  ["ifAbsent", flag("condition", "NX")],
  ["ifPresent", flag("condition", "XX")],
  ["ifEquals", { group: "condition", check: anything, words: (value) => ["IFEQ", value as Word] }],
]);
/** These are accepted in any letter case. */
const REDIS_OPTIONS: ReadonlyMap<string, SetOption> = new Map([
  ["NX", flag("condition", "NX")],
  ["XX", flag("condition", "XX")],
  ["KEEPTTL", flag("expiration", "KEEPTTL")],
  ["EX", time("PX", 1000, aRedisTime)],
  ["PX", time("PX", 1, aRedisTime)],
  ["EXAT", time("PXAT", 1000, aRedisTime)],
  ["PXAT", time("PXAT", 1, aRedisTime)],
]);
const EXPIRATION_CHECKS = { type: oneOf(...TIMES, "KEEPTTL"), value: aRedisTime };

/**
 * Returns the SET command for these options. A fractional TTL is rounded up.
 *
 * @throws DbError `BAD_CALL` for options that are unknown or invalid, or contradict each other.
 */
export function setCommand(key: string | Uint8Array, value: Word, given: SetArguments): Command {
  const args: Word[] = ["SET", key, value];
  if (given.length === 0) return args;
  const used = { condition: "", expiration: "" };
  for (const [name, setting] of typeof given[0] === "string" ? ofWords(given) : ofObject(given)) {
    const option = OWN_OPTIONS.get(name) ?? REDIS_OPTIONS.get(name.toUpperCase());
    if (option === undefined) throw unknownOption("set", name, [...OWN_OPTIONS.keys()]);
    checked(name, setting, option.check);
    if (setting === false && option.check === aBoolean) continue;
    if (used[option.group] !== "") throw contradiction("set", used[option.group], name);
    used[option.group] = name;
    args.push(...option.words(setting));
  }
  return args;
}

/** Returns the arguments of `MSET`. @throws DbError `BAD_CALL` */
export function msetArguments(values: SetValues): Word[] {
  return fieldWords("mset", values);
}

function flag(group: SetOption["group"], word: string): SetOption {
  return { group, check: aBoolean, words: () => [word] };
}

function time(word: string, unitMs: number, check: Check): SetOption {
  const words = (value: unknown): Word[] =>
    Number(value) === Infinity ? [] : [word, Math.ceil(Number(value) * unitMs)];
  return { group: "expiration", check, words };
}

function ofObject(given: readonly unknown[]): Entry[] {
  if (given.length > 1) requireNoSurplus("set", 3, "key", "value", ...given);
  const options = given[0] as Readonly<Record<string, unknown>> | undefined;
  if (options === undefined) return [];
  requireOptionsObject("set", options);
  const entries: Entry[] = [];
  for (const name in options) {
    if (options[name] !== undefined) entries.push(flatEntry(name, options[name]));
  }
  return entries;
}

/** From version 5 on, node-redis has `{ condition: "NX", expiration: { type: "EX", value } }`. */
function flatEntry(name: string, given: unknown): Entry {
  if (name === "condition") return [checked(name, given as string, oneOf("NX", "XX")), true];
  if (name !== "expiration") return [name, given];
  const expiration = (typeof given === "string" ? { type: given } : given) as {
    readonly type: string;
    readonly value?: number;
  };
  checkOptions("the expiration of set", expiration, EXPIRATION_CHECKS);
  const type = checked("expiration.type", expiration.type, EXPIRATION_CHECKS.type);
  return [type, expiration.value ?? (type === "KEEPTTL" ? true : undefined)];
}

function ofWords(words: readonly unknown[]): Entry[] {
  const entries: Entry[] = [];
  for (let at = 0; at < words.length; at++) {
    const word = String(words[at]).toUpperCase();
    entries.push([word, TIMES.includes(word) ? words[++at] : true]);
  }
  return entries;
}
