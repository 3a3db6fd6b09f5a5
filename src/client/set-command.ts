// Builds a SET command from the options of `Database.set`, which can also have the spellings of
// Redis clients.
import type { SetOptions } from "./database.ts";
import { warnOfUnknownOptions } from "./known-options.ts";
import type { Command } from "./link.ts";
import type { Word } from "../resp/values.ts";

/** The options of `Database.set`: an object, or the words that follow the value in `SET`. */
export type SetArguments =
  | readonly [options?: SetOptions | undefined]
  | readonly (string | number)[];

interface NodeRedisOptions {
  readonly condition?: string;
  readonly expiration?: string | { readonly type?: string; readonly value?: number };
}

const OWN_OPTIONS = ["ttlMs", "keepTtl", "ifAbsent", "ifPresent", "ifEquals"] as const;
const FLAGS: ReadonlySet<string> = new Set(["NX", "XX", "KEEPTTL"]);
const TIMES: ReadonlySet<string> = new Set(["EX", "PX", "EXAT", "PXAT"]);

/**
 * Returns the SET command for these options. A fractional TTL is rounded up. If an option is given
 * in both spellings, the library's own applies.
 */
export function setCommand(
  key: string | Uint8Array,
  value: string | number | Uint8Array,
  given: SetArguments,
): Command {
  const args: Word[] = ["SET", key, value];
  if (given[0] === undefined) return args;
  const { own, redis } = splitOptions(given);
  warnOfUnknownOptions("set", own, OWN_OPTIONS);
  const conditions = conditionsOf(own);
  if (conditions.length > 0) args.push(...conditions);
  else args.push(...["NX", "XX"].filter((word) => redis.has(word)));
  const { ttlMs, keepTtl } = own;
  if (ttlMs !== undefined && ttlMs !== Infinity) args.push("PX", Math.ceil(ttlMs));
  if (keepTtl === true) args.push("KEEPTTL");
  else if (ttlMs === undefined) args.push(...expirationOf(redis));
  return args;
}

function conditionsOf({ ifAbsent, ifPresent, ifEquals }: SetOptions): Word[] {
  const words: Word[] = ifEquals === undefined ? [] : ["IFEQ", ifEquals];
  if (ifPresent === true) words.unshift("XX");
  if (ifAbsent === true) words.unshift("NX");
  return words;
}

function expirationOf(redis: ReadonlyMap<string, unknown>): Word[] {
  for (const word of TIMES) {
    const time = Number(redis.get(word) ?? Infinity);
    if (time === Infinity) continue;
    return [word.replace("EX", "PX"), Math.ceil(word.startsWith("EX") ? time * 1000 : time)];
  }
  return redis.has("KEEPTTL") ? ["KEEPTTL"] : [];
}

/** Separates the Redis spellings, in any letter case, from all other options. */
function splitOptions(given: SetArguments): { own: SetOptions; redis: Map<string, unknown> } {
  const options =
    typeof given[0] === "string" ? optionsOfWords(given) : withFlatNames(given[0] as SetOptions);
  const redis = new Map<string, unknown>();
  let own = options;
  for (const [name, value] of Object.entries(options) as [string, unknown][]) {
    const word = name.toUpperCase();
    if (name === "keepTtl" || !(FLAGS.has(word) || TIMES.has(word))) continue;
    // An invalid time, such as 0 or NaN, is passed on for the server to reject.
    if (TIMES.has(word) ? value !== false : value) redis.set(word, value);
    own = Object.assign({}, own, { [name]: undefined });
  }
  return { own, redis };
}

/** From version 5 on, node-redis has `{ condition: "NX", expiration: { type: "EX", value } }`. */
function withFlatNames(options: SetOptions): SetOptions {
  const { condition, expiration } = options as NodeRedisOptions;
  let flat = options;
  if (FLAGS.has(condition ?? ""))
    flat = Object.assign({}, flat, { condition: undefined, [condition!]: true });
  const { type = "", value = NaN } =
    typeof expiration === "string" ? { type: expiration } : (expiration ?? {});
  if (!TIMES.has(type) && type !== "KEEPTTL") return flat;
  return Object.assign({}, flat, { expiration: undefined, [type]: TIMES.has(type) ? value : true });
}

function optionsOfWords(words: readonly unknown[]): SetOptions {
  const options: Record<string, unknown> = {};
  for (let at = 0; at < words.length; at++) {
    const word = String(words[at]).toUpperCase();
    options[word] = TIMES.has(word) ? (words[++at] ?? NaN) : true;
  }
  return options;
}
