// Tests `kvorum backup --history`, which lists the changes to one key from the backed-up logs of
// all shards.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, expect, it } from "vitest";
import { ensureShards } from "../support/sharded-mode.ts";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { save } from "../support/save.ts";
import { allTypes, backUp, run, runCommands, runOk } from "./helpers.ts";
import { repeats } from "../support/scale.ts";

const NOTHING = "(value at this time)  ->  no key";

const lab = new Lab();
afterAll(() => lab.close());

/** Returns a key's history lines, without the heading, the summary and the timestamps. */
async function linesOf(directory: string, key: string, ...flags: (string | number)[]) {
  const output = await runOk(lab, "backup", directory, "--history", key, ...flags);
  const lines = output.trimEnd().split("\n").slice(1, -1);
  return lines.map((line) => line.replace(/^\S+Z {2}/, "").replaceAll(/\d{4}-\S+Z/g, "T"));
}

it("lists commands, transactions, scripts, expirations, evictions and flushes", async () => {
  // Only a leader counts expirations, and five hosts would split at `maxmemory` before the backup.
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, fsync: "no", engine: "memory" });
  const client = await server.connect();
  const directory = lab.freshDirectory("backup");
  await runCommands(
    client,
    "SET k 1",
    "SET k 2 NX",
    "SET other 1",
    "SELECT 2",
    "SET k far",
    "SELECT 0",
  );
  await runCommands(
    client,
    "MULTI",
    "INCR k",
    "INCR other",
    "INCR k",
    "SUNIONSTORE x none",
    "EXEC",
  );
  await client.call("EVAL", "return redis.call('APPEND', KEYS[1], 'a b')", 1, "k");
  await runCommands(client, "PEXPIRE k 30");
  while ((await client.call("INFO", "stats")).text.includes("expired_keys:0")) await pause(20);
  const sinceMs = Date.now() + 1;
  await pause(5);
  await runCommands(client, "RENAME other k", "SWAPDB 0 2", "FLUSHALL", "RPUSH k a b c d e f g h");
  await runCommands(client, "CONFIG SET maxmemory-policy allkeys-random maxmemory 1");
  while ((await client.call("EXISTS", "k")).text === "1") await client.call("SET", "more", 1);
  await backUp(lab, server, directory);
  const later = [
    'RENAME other k  ->  "2"',
    'SWAPDB 0 2  ->  "far"',
    "FLUSHALL  ->  no key",
    "RPUSH k a b c d e f ... 2 more  ->  list of 8 elements: a b c ...",
    "(evicted)  ->  no key",
  ];
  expect(await linesOf(directory, "k")).toEqual([
    NOTHING,
    'SET k 1  ->  "1"',
    'INCR k (in a transaction)  ->  "2"',
    'INCR k (in a transaction)  ->  "3"',
    'APPEND k "a b" (in a script)  ->  "3a b"',
    'PEXPIRE k 30  ->  "3a b", expires at T',
    "(expired)  ->  no key",
    ...later,
  ]);
  expect(await linesOf(directory, "k", "--since", sinceMs)).toEqual([NOTHING, ...later]);
  const json = await runOk(lab, "backup", directory, "--history", "k", "--db", 2, "--json");
  expect(JSON.parse(json)).toMatchObject({
    changes: [
      { kind: "found", value: null },
      { kind: "command", command: ["SET", "k", "far"], value: { type: "string", size: 3 } },
      { command: ["SWAPDB", "0", "2"], value: { elements: [["2"]] } },
      { command: ["FLUSHALL"], value: null },
    ],
  });
  const late = await run(lab, "backup", directory, "--history", "k", "--since", "2999-01-01");
  expect(late.output).toContain("NO_MOMENT");
});

it("tracks keys through slot migrations and cross-shard commands", async () => {
  const server = await KvorumServer.start(lab, { fsync: "no", shards: 1, engine: "memory" });
  const client = await server.connect();
  const directory = lab.freshDirectory("backup");
  // Each key is in a different third of the hash slots.
  await runCommands(client, "MSET a 1 b 1 c 1");
  await backUp(lab, server, directory);
  await ensureShards(server.port, 3);
  // In one pipeline, these two would share a transaction.
  await runCommands(client, "MSET a 2 b 2 c 2");
  await runCommands(client, "MULTI", "INCR a", "INCR b", "INCR c", "INCR a", "EXEC");
  await runCommands(client, "INCR b", "FLUSHDB", "FLUSHALL", "SET c 9");
  await backUp(lab, server, directory);
  let moves = 0;
  const inTransaction = (key: string, value: number): string =>
    `INCR ${key} (in a transaction)  ->  "${value}"`;
  const flush = "FLUSHDB  ->  no key";
  for (const [key, rest] of Object.entries({
    a: [inTransaction("a", 3), inTransaction("a", 4), flush],
    b: [inTransaction("b", 3), 'INCR b  ->  "4"', flush],
    c: [inTransaction("c", 3), flush, 'SET c 9  ->  "9"'],
  })) {
    const lines = await linesOf(directory, key);
    const others = lines.filter((line) => !/^\(migrated to shard [23]\) {2}-> {2}"1"$/.test(line));
    moves += lines.length - others.length;
    const sets = ['MSET a 1 b 1 c 1  ->  "1"', 'MSET a 2 b 2 c 2  ->  "2"'];
    expect(others).toEqual([NOTHING, ...sets, ...rest]);
  }
  expect(moves).toBe(2);
});

it.each([...repeats("memory"), "disk"] as const)(
  "spans base snapshots and reports gaps, with the %s engine",
  async (engine) => {
    const server = await KvorumServer.start(lab, { fsync: "no", shards: 1, engine });
    const client = await server.connect();
    const directory = lab.freshDirectory("backup");
    await runCommands(client, ...allTypes(""), "HSET hash age 31");
    await backUp(lab, server, directory);
    await runCommands(client, "HSET hash age 32");
    await backUp(lab, server, directory);
    await runCommands(client, "HSET hash age 33");
    // The log is truncated only in whole segments, so write enough to fill one.
    for (let at = 0; at < 70; at++) await client.call("SET", "filler", Buffer.alloc(2 ** 20));
    await runCommands(client, "DEL filler");
    await save(client);
    // Fetch the base snapshot immediately, because the node may save another snapshot at any time.
    await backUp(lab, server, directory);
    await runCommands(client, "HDEL hash name");
    await backUp(lab, server, directory);
    const hash = (age: number): string => `hash of 2 fields: name=ann age=${age}, expires at T`;
    const behind = [
      "  gap: the backup has no history from T to T",
      `(value at this time)  ->  ${hash(33)}`,
      "HDEL hash name  ->  hash of 1 field: age=33, expires at T",
    ];
    const before = [31, 32].map((age) => `HSET hash age ${age}  ->  ${hash(age)}`);
    expect((await linesOf(directory, "hash")).slice(3)).toEqual([...before, ...behind]);
    expect((await linesOf(directory, "stream")).at(-1)).toContain("stream of 2 entries");
    expect((await linesOf(directory, "zset")).at(-1)).toMatch(/zset of 2 members: .*a=1\.5/);
    rmSync(join(directory, "moments", "00000002.json"));
    const { code, output } = await run(lab, "backup", directory, "--history", "hash");
    expect(output).toMatch(/age 31[^]*gap[^]*HDEL[^]*corrupt: .*00000002\.json/);
    expect(code).toBe(1);
  },
);
