// Generates random commands, mostly writes, for every data type.
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";

const KEYS = 3;
const NAMES = 400;
/**
 * The maximum number of elements in one command. It is high so that collections grow into trees.
 */
const MANY = 40;

type CommandGenerator = (random: SimRandom, key: string) => string[];

function name(random: SimRandom): string {
  return `name:${random.between(0, NAMES - 1)}`;
}

function value(random: SimRandom): string {
  return "v".repeat(random.between(0, random.chance(0.1) ? 300 : 20));
}

function many(random: SimRandom, make: () => string[]): string[] {
  return Array.from({ length: random.between(1, MANY) }, make).flat();
}

/** Returns a random TTL for a field or member, in ms. */
function ttl(random: SimRandom): string {
  return String(random.between(0, 2_000));
}

function document(random: SimRandom): string {
  const members = Object.fromEntries(twenty(random).map((each) => [each, random.between(0, 9)]));
  const more = random.chance(0.3) ? members : { [name(random)]: null };
  return JSON.stringify({ n: random.between(0, 9), text: value(random), list: [1, 2], ...more });
}

function twenty(random: SimRandom): string[] {
  return Array.from({ length: 20 }, () => name(random));
}

function number(random: SimRandom, max: number): string {
  return String(random.between(-max, max));
}

/** The command generators for each data type. The first of each type adds data. */
const COMMANDS: Readonly<Record<string, readonly CommandGenerator[]>> = {
  hash: [
    (random, key) => ["HSET", key, ...many(random, () => [name(random), value(random)])],
    (random, key) => ["HDEL", key, ...many(random, () => [name(random)])],
    (random, key) => ["HINCRBY", key, `count:${random.between(0, 5)}`, number(random, 9)],
    (_, key) => ["HINCRBYFLOAT", key, "float", "0.1"],
    (random, key) => ["HSETNX", key, name(random), value(random)],
    (random, key) => ["HSETEX", key, "PX", ttl(random), "FIELDS", "1", name(random), "v"],
    (random, key) => ["HPEXPIRE", key, ttl(random), "FIELDS", "20", ...twenty(random)],
    (random, key) => ["HPERSIST", key, "FIELDS", "20", ...twenty(random)],
    (random, key) => ["HGETEX", key, "PX", ttl(random), "FIELDS", "1", name(random)],
    (_, key) => ["HRANDFIELD", key, "5"],
    (_, key) => ["HGETALL", key],
  ],
  list: [
    (random, key) => ["RPUSH", key, ...many(random, () => [value(random)])],
    (random, key) => ["LPUSH", key, ...many(random, () => [value(random)])],
    (random, key) => ["LPOP", key, `${random.between(1, 30)}`],
    (random, key) => ["RPOP", key, `${random.between(1, 30)}`],
    (random, key) => ["LSET", key, number(random, 50), value(random)],
    (random, key) => ["LINSERT", key, "BEFORE", value(random), value(random)],
    (random, key) => ["LREM", key, number(random, 3), value(random)],
    (random, key) => ["LTRIM", key, "0", `${random.between(0, 200)}`],
    (random, key) => ["LMOVE", key, `{list}:${random.between(0, KEYS - 1)}`, "LEFT", "RIGHT"],
    (random, key) => {
      const target = `{list}:${random.between(0, KEYS - 1)}`;
      return ["LMOVEM", key, target, "RIGHT", "RIGHT", "COUNT", "3", "OBO"];
    },
  ],
  set: [
    (random, key) => ["SADD", key, ...many(random, () => [name(random)])],
    (random, key) => ["SREM", key, ...many(random, () => [name(random)])],
    (random, key) => ["SADDEX", key, "PX", ttl(random), "MEMBERS", "20", ...twenty(random)],
    (random, key) => ["SPEXPIRE", key, ttl(random), "MEMBERS", "20", ...twenty(random)],
    (random, key) => ["SPERSIST", key, "MEMBERS", "20", ...twenty(random)],
    (random, key) => ["SPOP", key, `${random.between(1, 20)}`],
    (random, key) => ["SMOVE", key, `{set}:${random.between(0, KEYS - 1)}`, name(random)],
    (_, key) => ["SUNIONSTORE", key, "{set}:0", "{set}:1"],
    (_, key) => ["SDIFFSTORE", key, "{set}:0", "{set}:2"],
    (random, key) => ["SRANDMEMBER", key, number(random, 5)],
  ],
  zset: [
    (random, key) => ["ZADD", key, ...many(random, () => [number(random, 50), name(random)])],
    (random, key) => ["ZINCRBY", key, number(random, 9), name(random)],
    (random, key) => ["ZREM", key, ...many(random, () => [name(random)])],
    (random, key) => ["ZADDEX", key, "PX", ttl(random), "MEMBERS", "1", "7", name(random)],
    (random, key) => ["ZPEXPIRE", key, ttl(random), "MEMBERS", "20", ...twenty(random)],
    (random, key) => ["ZPERSIST", key, "MEMBERS", "20", ...twenty(random)],
    (random, key) => ["ZPOPMIN", key, `${random.between(1, 20)}`],
    (random, key) => ["ZPOPMAX", key, `${random.between(1, 20)}`],
    (random, key) => ["ZREMRANGEBYRANK", key, "0", `${random.between(0, 20)}`],
    (random, key) => ["ZREMRANGEBYSCORE", key, "(1", `${random.between(2, 20)}`],
    (_, key) => ["ZUNIONSTORE", key, "2", "{zset}:0", "{zset}:1", "WEIGHTS", "1", "0.5"],
    (random, key) => ["GEOADD", key, "13.4", "52.5", name(random)],
  ],
  stream: [
    (random, key) => ["XADD", key, "MAXLEN", "200", "*", name(random), value(random)],
    (random, key) => ["XADD", key, "*", name(random), value(random)],
    (_, key) => ["XGROUP", "CREATE", key, "group", "0", "MKSTREAM"],
    (random, key) => ["XREADGROUP", "GROUP", "group", name(random), "STREAMS", key, ">"],
    (_, key) => ["XAUTOCLAIM", key, "group", "claimer", "0", "0"],
    (random, key) => ["XTRIM", key, "MAXLEN", `${random.between(0, 100)}`],
  ],
  json: [
    (random, key) => ["JSON.MERGE", key, "$", document(random)],
    (random, key) => ["JSON.SET", key, "$", document(random)],
    (random, key) => ["JSON.SET", key, `$["${name(random)}"]`, document(random)],
    (random, key) => ["JSON.MSET", key, "$.text", `"${value(random)}"`, "{json}:0", "$.n", "1"],
    (random, key) => ["JSON.ARRAPPEND", key, "$..list", ...many(random, () => [number(random, 9)])],
    (random, key) => ["JSON.ARRINSERT", key, "$.list", number(random, 3), document(random)],
    (random, key) => ["JSON.ARRPOP", key, "$.list", number(random, 9)],
    (random, key) => ["JSON.ARRTRIM", key, "$..list", "1", `${random.between(0, 60)}`],
    (random, key) => ["JSON.NUMINCRBY", key, "$..n", number(random, 9)],
    (_, key) => ["JSON.NUMMULTBY", key, "$.n", "1000000007"],
    (random, key) => ["JSON.STRAPPEND", key, "$.text", `"${value(random)}"`],
    (random, key) => ["JSON.DEL", key, `$..[?(@.n > ${number(random, 9)})]`],
    (random, key) => ["JSON.DEL", key, `$[?(@.list[*] != ${number(random, 9)})]`],
    (random, key) => ["JSON.MERGE", key, "$..*", `{"n":${number(random, 9)}}`],
    (_, key) => ["JSON.CLEAR", key, '$[?(@.text =~ "^v{3,9}$")]'],
  ],
  string: [
    (random, key) => ["SETBIT", key, `${random.between(0, 9000)}`, `${random.between(0, 1)}`],
    (random, key) => ["APPEND", key, value(random)],
    (random, key) => ["SETRANGE", key, `${random.between(0, 2000)}`, value(random)],
    (random, key) => ["BITFIELD", key, "INCRBY", "u5", "#3", number(random, 40)],
    (_, key) => ["BITOP", "XOR", key, "{string}:0", "{string}:1"],
  ],
  hll: [
    (random, key) => ["PFADD", key, ...many(random, () => [name(random)])],
    (_, key) => ["PFMERGE", key, "{hll}:0", "{hll}:1"],
  ],
};

/** The errors that these commands can cause, depending on the data and on the limits of a run. */
export const VALUE_COMMAND_ERRORS: readonly RegExp[] = [
  /^ERR (no such key|index out of range|source and destination objects are the same)$/,
  /^(BUSYGROUP|NOGROUP) /,
  // A JSON path may be missing or have another type, and a document may reach a limit.
  /^ERR (could not perform this operation on a key|new objects must be created|Path '.*' does not)/,
  /^ERR (index out of bounds|result is not a number|number out of range|recursion limit exceeded)/,
  /^ERR (a JSON document is limited|the command would produce more than|the JSON path is longer)/,
  /^ERR the regular expression is too large/,
  /^WRONGTYPE wrong type of path value/,
  /^ERR the transaction is too large/,
];

const TYPES = Object.keys(COMMANDS);

/**
 * Returns a random command on a key of a random type. Occasionally it is a generic key command,
 * such as DEL or RENAME.
 */
export function valueCommand(random: SimRandom): string[] {
  const type = TYPES[random.between(0, TYPES.length - 1)]!;
  const key = `{${type}}:${random.between(0, KEYS - 1)}`;
  const other = `{${type}}:${random.between(0, KEYS - 1)}`;
  if (random.chance(0.03)) return ["DEL", key];
  if (random.chance(0.03)) return ["RENAME", key, other];
  if (random.chance(0.03)) return ["COPY", key, other, "REPLACE"];
  if (random.chance(0.02)) return ["PEXPIRE", key, `${random.between(1, 2_000)}`];
  const generators = COMMANDS[type]!;
  const isAdd = random.chance(0.4);
  return generators[isAdd ? 0 : random.between(0, generators.length - 1)]!(random, key);
}
