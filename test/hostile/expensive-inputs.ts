// Worst-case inputs for commands whose cost grows with their arguments or with the values that they
// access. Each input is as large as the default limits allow.
import { limits } from "../../src/base/limits/limits.ts";
import { COMMAND_WORK_MAX, ELEMENT_BYTES } from "../../src/commands/work.ts";
import { defaultLimits } from "../../src/resp/parser.ts";
import { dumpLibraries } from "../../src/server/features/scripts/library-payload.ts";

/** The arguments of a command, with one character per byte. */
export type CommandArgs = readonly string[];
/** Builds commands lazily, because all inputs together would not fit in memory. */
export type CommandsBuilder = () => readonly CommandArgs[];

/** One test case. */
export interface ExpensiveInput {
  readonly what: string;
  /** Setup commands that create the data that the case needs. */
  readonly given?: CommandsBuilder;
  readonly lines: CommandsBuilder;
}

/** The maximum number of arguments, leaving space for a command's name, key and options. */
const ARGS_MAX = defaultLimits.argumentsMax - 8;
const VALUE_BYTES = defaultLimits.argumentBytesMax;
/**
 * The collection size for cases whose cost comes from the arguments. It is large enough for reads
 * to run incrementally.
 */
const SAMPLE_SIZE = 20_000;
/**
 * The longest input for LCS, whose table of four bytes per pair of positions must fit within the
 * string size limit.
 */
const TEXT_BYTES = Math.floor(Math.sqrt(limits.stringBytesMax / 4)) - 1;
const LIBRARIES = 256;

type CommandPart = string | (() => string | CommandArgs);
type ArgsGenerator = (place: number) => string | CommandArgs;

/** @param count The number of repetitions. Defaults to as many as fit in one command. */
const many =
  (words: ArgsGenerator, count = Math.floor(ARGS_MAX / [words(0)].flat().length)) =>
  (): CommandArgs => {
    const all: string[] = [];
    for (let place = 0; place < count; place++) {
      const some = words(place);
      if (typeof some === "string") all.push(some);
      else all.push(...some);
    }
    return all;
  };

/** Builds one command. String parts are split into arguments at spaces. */
const one =
  (...parts: readonly CommandPart[]): CommandsBuilder =>
  () => {
    const made = parts.map((part) => (typeof part === "string" ? part.split(" ") : part()));
    return [([] as string[]).concat(...made)];
  };

const name = (place: number): string => `n${place}`;
const pair: ArgsGenerator = (place) => [name(place), "v"];
const mixed = (place: number): string => String((place * 7919) % ARGS_MAX);
const scored: ArgsGenerator = (place) => [mixed(place), name(place)];
const placed: ArgsGenerator = (place) => [`${place % 1000}e-3`, `${place}e-6`, name(place)];
const names = many(name);
const present = many((place) => name(place % SAMPLE_SIZE));

/** Repeats the key as often as `command-work-max` allows. */
const sources = (elements: number): string =>
  " k".repeat(Math.floor(COMMAND_WORK_MAX / elements)).trim();
const counted = (words: string): string => `${words.split(" ").length} ${words}`;
const text = (step: number) => (): string =>
  many((place) => String((place * step) % 7), TEXT_BYTES)().join("");

function libraries(): string {
  const body = "x=1 ".repeat(limits.librariesBytesMax / LIBRARIES / 4 - 32);
  const library = (own: string): string =>
    `#!lua name=${own}\nredis.register_function('${own}', function() ${body} end)`;
  const all = many((place) => library(name(place)), LIBRARIES)();
  return Buffer.from(dumpLibraries(all.map((each) => Buffer.from(each)))).toString("latin1");
}

const someKeys = one("MSET", many(pair, SAMPLE_SIZE));
const somePlaces = one("GEOADD k", many(placed, SAMPLE_SIZE));
const prefixes = many((place) => ["PREFIX", `${name(place)}:`], limits.prefixesPerClientMax);

/** Inputs that block no node for more than 100 ms. */
export const briefInputs: readonly ExpensiveInput[] = [
  { what: "MGET", given: someKeys, lines: one("MGET", present) },
  { what: "EXISTS", given: someKeys, lines: one("EXISTS", present) },
  { what: "HMGET", given: one("HSET k", many(pair, SAMPLE_SIZE)), lines: one("HMGET k", present) },
  {
    what: "SMISMEMBER",
    given: one("SADD k", many(name, SAMPLE_SIZE)),
    lines: one("SMISMEMBER k", present),
  },
  { what: "ZMSCORE", given: somePlaces, lines: one("ZMSCORE k", present) },
  { what: "GEOPOS", given: somePlaces, lines: one("GEOPOS k", present) },
  { what: "CLIENT TRACKING", lines: one("CLIENT TRACKING ON BCAST", prefixes) },
  {
    what: "COMMAND DOCS",
    lines: one(
      "COMMAND DOCS",
      many(() => "set", limits.commandNamesMax),
    ),
  },
  { what: "SCRIPT EXISTS", lines: one("SCRIPT EXISTS", names) },
];

/** Inputs that run without yielding, but finish within the election timeout of 500 ms. */
export const uninterruptedInputs: readonly ExpensiveInput[] = [
  {
    what: "XREAD",
    lines: one(
      "XREAD STREAMS",
      many(name, ARGS_MAX / 2),
      many(() => "0", ARGS_MAX / 2),
    ),
  },
  { what: "XADD", lines: one("XADD k *", many(pair)) },
  { what: "PFADD", lines: one("PFADD k", names) },
  { what: "COMMAND GETKEYS", lines: one("COMMAND GETKEYS DEL", names) },
  { what: "FUNCTION RESTORE", lines: one("FUNCTION RESTORE", libraries) },
];

const keys = one("MSET", many(pair));
const hash = one("HSET k", many(pair));
const set = one("SADD k", names);
const sortedSet = one("ZADD k", many(scored));
const list = one("RPUSH k", many(mixed));
const places = one("GEOADD k", many(placed));
const string = one("SET k", () => "x".repeat(VALUE_BYTES));

/**
 * Inputs that run without yielding and take longer. docs/guides/bulk-operations.md describes
 * them.
 */
export const longBlockingInputs: readonly ExpensiveInput[] = [
  { what: "MSET", lines: keys },
  { what: "WATCH", given: keys, lines: one("WATCH", names) },
  { what: "DEL", given: keys, lines: one("DEL", names) },
  { what: "EXEC", lines: () => [["MULTI"], ...names().map((key) => ["INCR", key]), ["EXEC"]] },
  { what: "BLPOP", lines: one("BLPOP", names, "0.01") },
  { what: "HSET", lines: hash },
  { what: "HEXPIRE", given: hash, lines: one(`HEXPIRE k 999 FIELDS ${ARGS_MAX}`, names) },
  { what: "HDEL", given: hash, lines: one("HDEL k", names) },
  { what: "SADD", lines: set },
  { what: "SRANDMEMBER", given: set, lines: one(`SRANDMEMBER k -${ARGS_MAX}`) },
  { what: "SUNION", given: set, lines: one(`SUNION ${sources(ARGS_MAX)}`) },
  { what: "SINTERCARD", given: set, lines: one(`SINTERCARD ${counted(sources(ARGS_MAX))}`) },
  { what: "SUNIONSTORE", given: set, lines: one(`SUNIONSTORE to ${sources(ARGS_MAX)}`) },
  { what: "SPOP", given: set, lines: one(`SPOP k ${ARGS_MAX - 1}`) },
  { what: "ZADD", lines: sortedSet },
  { what: "ZUNION", given: sortedSet, lines: one(`ZUNION ${counted(sources(ARGS_MAX / 2))}`) },
  {
    what: "ZUNIONSTORE",
    given: sortedSet,
    lines: one(`ZUNIONSTORE to ${counted(sources(ARGS_MAX / 2))}`),
  },
  { what: "ZREM", given: sortedSet, lines: one("ZREM k", names) },
  { what: "RPUSH", lines: list },
  { what: "SORT_RO", given: list, lines: one("SORT_RO k") },
  { what: "LPOP", given: list, lines: one(`LPOP k ${ARGS_MAX - 1}`) },
  { what: "GEOADD", lines: places },
  {
    what: "GEOPOS in a small set",
    given: one("GEOADD k 1 2 m"),
    lines: one(
      "GEOPOS k",
      many(() => "m"),
    ),
  },
  {
    what: "GEOSEARCH",
    given: places,
    lines: one("GEOSEARCH k FROMLONLAT 0 0 BYRADIUS 999 km ASC"),
  },
  {
    what: "BITFIELD",
    lines: one(
      "BITFIELD k",
      many((place) => ["INCRBY", "i64", `#${place}`, "1"]),
    ),
  },
  { what: "LCS", given: one("MSET a", text(2), "b", text(3)), lines: one("LCS a b") },
  { what: "SET", lines: string },
  {
    what: "BITOP",
    given: string,
    lines: one(`BITOP XOR to ${sources((2 * VALUE_BYTES) / ELEMENT_BYTES)}`),
  },
  { what: "SUBSCRIBE", lines: one("SUBSCRIBE", names) },
  {
    what: "PSUBSCRIBE",
    lines: one(
      "PSUBSCRIBE",
      many((place) => `${name(place)}*`),
    ),
  },
  { what: "PUBSUB NUMSUB", lines: one("PUBSUB NUMSUB", names) },
];
