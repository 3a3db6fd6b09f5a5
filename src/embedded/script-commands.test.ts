// Tests which commands other than data commands scripts can call, and what server information they
// see.
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Database } from "../client/database.ts";
import { loadScripts } from "../lua/loaded-engine.ts";
import { open } from "./open.ts";

let database: Database;

beforeAll(async () => {
  await loadScripts();
  database = await open(":memory:");
  // The first script is slow, because it compiles the interpreter.
  await database.command("CONFIG", "SET", "slowlog-log-slower-than", "-1");
});

afterAll(() => database.close());

/** Runs a script and returns its reply, or the text of its error. */
async function run(source: string): Promise<unknown> {
  const script = database.script(source, { keys: ["key"], args: [] });
  return script({ key: "none" }).catch((error: unknown) => String(error));
}

test.each([
  ["'PUBSUB', 'NUMSUB', 'news'", ["news", 0]],
  ["'PUBSUB', 'CHANNELS'", []],
  ["'SLOWLOG', 'LEN'", 0],
  ["'BLPOP', KEYS[1], 0", null],
  ["'BLMOVE', KEYS[1], KEYS[1], 'LEFT', 'LEFT', 0", null],
  ["'BZPOPMIN', KEYS[1], 0", null],
  ["'XREAD', 'BLOCK', 0, 'STREAMS', KEYS[1], 0", null],
])("a script can call %s", async (words, reply) => {
  expect(await run(`return redis.call(${words})`)).toEqual(reply);
});

test("a script can query the server's state", async () => {
  const version = String(await run("return redis.REDIS_VERSION"));
  expect(await run("return redis.call('INFO', 'server')")).toContain(
    `redis_version:${version}\r\n`,
  );
  expect(await run("return redis.call('COMMAND', 'COUNT')")).toBeGreaterThan(200);
  expect(await run("return #redis.call('MEMORY', 'STATS')")).toBeGreaterThan(20);
});

test.each([
  ["redis.call('CLIENT', 'ID')", "not allowed from script"],
  ["redis.call('CONFIG', 'GET', '*')", "not allowed from script"],
  ["redis.call('PUBSUB', 'NUMPAT', 'x')", "Wrong number of args"],
  ["redis.call('NONE')", "Unknown Redis command"],
  ["unpack({1, 2, 3}, 0, 2147483647)", "too many results to unpack"],
  ["unpack({1, 2, 3}, -2, 2147483647)", "too many results to unpack"],
  ["unpack({1, 2, 3}, -2147483648, '2147483647')", "too many results to unpack"],
])("rejects %s", async (call, error) => {
  expect(await run(`return ${call}`)).toContain(error);
});

test("the global server is an alias of redis, as in Valkey", async () => {
  const source = `
    server.call('SET', KEYS[1], 'x')
    return { server.call('GET', KEYS[1]), server.REDIS_VERSION_NUM, { unpack({ 1, 2, 3 }, 2) } }`;
  expect(await run(source)).toEqual(["x", 0x070402, [2, 3]]);
});
