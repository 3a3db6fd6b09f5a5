// Writes every kind of data that all releases can store, and reads it back in a form that can be
// compared before and after an upgrade.
import { createHash } from "node:crypto";
import type { Argument, RespConnection } from "../support/resp-connection.ts";
import { type Reply, show } from "../support/reply.ts";
import { describeSearch } from "./search-data.ts";

/** The start of the year 2100 in Unix milliseconds. */
const FUTURE_MS = 4_102_444_800_000;
const BIG = "0123456789abcdef".repeat(8192);
const MANY = 1_500;
const LINE_MAX = 400;
const EVERY_BYTE = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));

/** The commands that write the data. They use database 0 unless a `SELECT` precedes them. */
const COMMANDS: readonly (readonly Argument[])[] = [
  ["SET", "text", "hello"],
  ["SET", EVERY_BYTE, EVERY_BYTE],
  ["SET", "empty", ""],
  ["SET", "big", BIG],
  ["SET", "expires", "later", "PXAT", FUTURE_MS],
  ["INCRBY", "counter", "-42"],
  ["SETBIT", "bits", 12_345, 1],
  ["RPUSH", "list", "a", "b", "c", BIG.slice(0, 3000)],
  ["RPUSH", "long list", ...Array.from({ length: MANY }, (_, at) => `element ${at}`)],
  ["HSET", "hash", "one", "1", "two", "2"],
  ["HSET", "big hash", ...Array.from({ length: MANY }, (_, at) => [`f${at}`, `v${at}`]).flat()],
  ["HPEXPIREAT", "hash", FUTURE_MS, "FIELDS", "1", "two"],
  ["SADD", "set", "x", "y", "z"],
  ["SADD", "numbers", ...Array.from({ length: MANY }, (_, at) => at)],
  ["ZADD", "zset", "1.5", "a", "-inf", "b", "3", "c"],
  ["ZADD", "big zset", ...Array.from({ length: MANY }, (_, at) => [at / 7, `m${at}`]).flat()],
  ["PEXPIREAT", "zset", FUTURE_MS],
  ["GEOADD", "places", "13.361389", "38.115556", "Palermo", "15.087269", "37.502669", "Catania"],
  ["PFADD", "visitors", ...Array.from({ length: MANY }, (_, at) => `visitor ${at}`)],
  ["XADD", "stream", "1-1", "temperature", "20"],
  ["XADD", "stream", "2-1", "temperature", "21", "wind", "3"],
  ["XADD", "stream", "3-1", "temperature", "22"],
  ["XGROUP", "CREATE", "stream", "readers", "0"],
  ["XREADGROUP", "GROUP", "readers", "ann", "COUNT", "2", "STREAMS", "stream", ">"],
  ["XACK", "stream", "readers", "1-1"],
  ["XDEL", "stream", "2-1"],
  ["SELECT", "15"],
  ["SET", "text", "another database"],
  ["SELECT", "0"],
  ["ACL", "SETUSER", "ann", "on", ">secret", "~a*", "&news", "+@read", "-keys"],
  ["ACL", "SETUSER", "bob", "off", "(~b* +set)"],
  ["CONFIG", "SET", "lfu-log-factor", "7", "maxmemory-samples", "8"],
];

/** The commands that read the contents of each type. */
const READS: Readonly<Record<string, (key: Uint8Array) => (readonly Argument[])[]>> = {
  string: (key) => [["GET", key]],
  list: (key) => [["LRANGE", key, 0, -1]],
  hash: (key) => [
    ["HGETALL", key],
    ["HPEXPIRETIME", key, "FIELDS", 2, "one", "two"],
  ],
  set: (key) => [["SMEMBERS", key]],
  zset: (key) => [["ZRANGE", key, 0, -1, "WITHSCORES"]],
  "ReJSON-RL": (key) => [["JSON.GET", key]],
  stream: (key) => [
    ["XRANGE", key, "-", "+"],
    ["XPENDING", key, "readers"],
  ],
};
/** The types whose elements are returned in no particular order. */
const UNORDERED = new Set(["hash", "set"]);

/** Fills an empty database. */
export async function fill(connection: RespConnection): Promise<void> {
  for (const reply of await connection.pipeline(COMMANDS)) {
    if (reply.kind === "error") throw new Error(reply.text);
  }
}

/**
 * Describes all keys, search indexes, users and shared test settings as lines, which an upgrade
 * must not change.
 */
export async function describeAll(connection: RespConnection): Promise<string[]> {
  const lines: string[] = [];
  for (let database = 0; database < 16; database++) {
    await connection.call("SELECT", database);
    const { items } = await connection.call("KEYS", "*");
    const keys = items.map(({ text }) => text).toSorted();
    for (const key of keys) lines.push(`${database} ${await describeKey(connection, key)}`);
  }
  await connection.call("SELECT", 0);
  const settings = ["CONFIG", "GET", "lfu-log-factor", "maxmemory-samples"];
  // Earlier releases show this flag only if it was set explicitly.
  lines.push((await connection.send("ACL", "LIST")).replaceAll(" sanitize-payload", ""));
  lines.push(await connection.send(...settings));
  lines.push(...(await describeSearch(connection)));
  return lines.map(shortened);
}

/** Replaces the end of a long line with a digest of the line. */
function shortened(line: string): string {
  if (line.length < LINE_MAX) return line;
  return `${line.slice(0, 60)}... ${createHash("sha256").update(line).digest("hex")}`;
}

async function describeKey(connection: RespConnection, name: string): Promise<string> {
  const key = Buffer.from(name, "latin1");
  const type = (await connection.call("TYPE", key)).text;
  const replies = await connection.pipeline([["PEXPIRETIME", key], ...READS[type]!(key)]);
  const shown = replies.map((reply) => (UNORDERED.has(type) ? sorted(reply) : show(reply)));
  return [type, JSON.stringify(name), ...shown].join(" ");
}

function sorted({ kind, items, ...reply }: Reply): string {
  if (kind !== "array") return show({ kind, items, ...reply });
  return items.map(show).toSorted().join(" ");
}
