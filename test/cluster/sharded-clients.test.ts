// Tests clients of a sharded cluster. Redis Cluster clients and the Kvorum library must find the
// right node for each key, and no client may get a CROSSSLOT error.
import { spawnSync } from "node:child_process";
import { Cluster } from "ioredis";
import { createCluster } from "redis";
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect } from "../../src/index.ts";
import { shardsIn } from "../support/sharded-mode.ts";
import { Lab } from "../support/lab.ts";
import { isInstalled } from "../support/redis-server.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

const SHARDS = 3;
const KEYS = 300;

const lab = new Lab();
let cluster: ProcessCluster;

async function reshard(count: number): Promise<void> {
  const { port } = cluster.nodes[0]!;
  const args = ["shard", "reshard", `${count}`, "--yes", "-p", `${port}`];
  const program = lab.start(process.execPath, [cluster.command, ...args]);
  const { code } = await program.waitForExit(60_000);
  expect(code === 0 ? "" : `exit code ${code}: ${program.output}`).toBe("");
}

/** Sums a numeric `INFO` field over all nodes. */
async function sumOf(section: string, field: RegExp): Promise<number> {
  const counts = cluster.nodes.map(async (_, place) => {
    return Number(field.exec(await cluster.send(place, "INFO", section))?.[1] ?? 0);
  });
  return (await Promise.all(counts)).reduce((sum, count) => sum + count, 0);
}

/** The number of nodes that lead at least one shard. */
async function leaderCount(): Promise<number> {
  const connection = await cluster.connect(0);
  const shards = shardsIn(await connection.call("KV.SHARD", "LIST"));
  connection.close();
  return new Set(shards.map(({ leader }) => leader)).size;
}

function misrouted(): Promise<number> {
  return sumOf("errorstats", /errorstat_MOVED:count=(\d+)/);
}

/**
 * Expects a client to read all keys without being redirected. Leadership transfers continue after
 * resharding and each causes a MOVED, so the client gets several attempts. A client that never
 * updates its slot map is misrouted in all of them.
 */
async function expectReadsAtLeaders(read: (key: number) => Promise<string | null>): Promise<void> {
  const values: [found: string | null, written: string][] = [];
  const misroutedReads = async (): Promise<number> => {
    const before = await misrouted();
    for (let key = 0; key < KEYS; key++) values.push([await read(key), `${key}`]);
    return (await misrouted()) - before;
  };
  await expect.poll(misroutedReads, { timeout: 30_000 }).toBe(0);
  expect(values.filter(([found, written]) => found !== written)).toEqual([]);
}

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab);
  await reshard(SHARDS);
});

afterAll(async () => {
  await lab.close();
});

test("ioredis Cluster routes each key to the right node, also during resharding", async () => {
  const nodes = cluster.nodes.map(({ clusterPort }) => ({ host: "127.0.0.1", port: clusterPort }));
  const client = new Cluster(nodes);
  try {
    for (let key = 0; key < KEYS; key++) await client.set(`io:${key}`, `${key}`);
    await expectReadsAtLeaders((key) => client.get(`io:${key}`));
    expect(await client.mget("io:1", "io:2", "io:3", "io:4")).toEqual(["1", "2", "3", "4"]);
    expect(await client.del("io:1", "io:2", "io:3", "io:4")).toBe(4);
    const division = reshard(SHARDS + 1);
    for (let key = 10; key < KEYS; key++) await client.incr(`io:${key}`);
    await division;
    for (let key = 10; key < KEYS; key++) expect(await client.get(`io:${key}`)).toBe(`${key + 1}`);
  } finally {
    client.disconnect();
  }
});

test("node-redis routes each key correctly, and runs cross-shard transactions", async () => {
  const rootNodes = cluster.nodes.map(({ clusterPort }) => ({
    url: `redis://127.0.0.1:${clusterPort}`,
  }));
  const client = createCluster({ rootNodes });
  client.on("error", () => {
    // Only command results matter here, so connection errors are ignored.
  });
  await client.connect();
  try {
    for (let key = 0; key < KEYS; key++) await client.set(`node:${key}`, `${key}`);
    await expectReadsAtLeaders((key) => client.get(`node:${key}`));
    const replies = await client.multi().set("tx:1", "a").set("tx:2", "b").get("tx:3").exec();
    expect(replies).toEqual(["OK", "OK", null]);
    const division = reshard(SHARDS);
    for (let key = 0; key < KEYS; key++) await client.incr(`node:${key}`);
    await division;
    for (let key = 0; key < KEYS; key++) expect(await client.get(`node:${key}`)).toBe(`${key + 1}`);
  } finally {
    client.destroy();
  }
});

test("the library learns the slot map, so its commands need no forwarding", async () => {
  const db = await connect(`kvorum://127.0.0.1:${cluster.nodes[0]!.port}`);
  try {
    const written = async (place: number): Promise<number> => {
      const text = await cluster.send(place, "INFO", "commandstats");
      return Number(/cmdstat_set:calls=(\d+)/.exec(text)?.[1] ?? 0);
    };
    const spreads = async (): Promise<boolean> => {
      const before = await Promise.all([0, 1, 2].map(written));
      for (let key = 0; key < 60; key++) await db.set(`db:${key}`, key);
      const now = await Promise.all([0, 1, 2].map(written));
      return now.some((count, place) => place > 0 && count > before[place]!);
    };
    // The library must first load the module that extracts keys from commands.
    await expect.poll(spreads, { timeout: 20_000 }).toBe(true);
    // Leaders may still move after resharding, which makes the library reload the slot map.
    await expect
      .poll(async () => {
        const before = await misrouted();
        for (let key = 0; key < 60; key++) expect(await db.get(`db:${key}`)).toBe(`${key}`);
        return (await misrouted()) - before;
      })
      .toBe(0);
    // Calls keep working while all slots migrate back to one shard.
    const division = reshard(1);
    for (let key = 0; key < 60; key++) await db.incr(`db:${key}`);
    await division;
    for (let key = 0; key < 60; key++) expect(await db.get(`db:${key}`)).toBe(`${key + 1}`);
  } finally {
    await db.close();
  }
});

test("SCRIPT KILL stops a script in any shard, and discards its writes", async () => {
  await reshard(SHARDS);
  // Each key is in a different shard.
  const keys = ["a", "b", "c"];
  const others = ["kill:a", "kill:b", "kill:c"];
  const source = `for _, key in ipairs(ARGV) do redis.call('SET', key, 'x') end while true do end`;
  for (const given of [["a"], ["b"], ["c"], keys]) {
    const count = `${given.length}`;
    const reply = cluster.send(0, "EVAL", source, count, ...given, ...others);
    await expect.poll(() => cluster.send(0, "SCRIPT", "KILL"), { timeout: 20_000 }).toBe("+OK");
    expect(await reply).toContain("Script killed by user");
    const look = "return redis.call('EXISTS', unpack(KEYS))";
    expect(await cluster.send(0, "EVAL", look, "6", ...keys, ...others)).toBe(":0");
  }
});

/** Runs a program, expects it to succeed, and returns its output. */
async function run(program: string, args: readonly string[]): Promise<string> {
  const started = lab.start(program, args);
  const { code } = await started.waitForExit(60_000);
  expect(started.output).not.toMatch(/CROSSSLOT|Traceback|ERR /);
  expect(code).toBe(0);
  return started.output;
}

test.skipIf(!isInstalled("redis-benchmark"))(
  "redis-benchmark and redis-cli work in cluster mode",
  async () => {
    await reshard(SHARDS);
    // redis-benchmark uses only the masters that it finds at startup, so balance the leaders first.
    await expect.poll(leaderCount, { timeout: 60_000 }).toBe(SHARDS);
    const { clusterPort } = cluster.nodes[0]!;
    const sizes = ["-n", "5000", "-r", "10000", "-c", "20", "-t", "set,get", "-q"];
    const figures = await run("redis-benchmark", ["--cluster", "-p", `${clusterPort}`, ...sizes]);
    expect(figures).toMatch(/Cluster has [23] master nodes/);
    const check = await run("redis-cli", ["--cluster", "check", `127.0.0.1:${clusterPort}`]);
    expect(check).toContain("[OK] All 16384 slots covered.");
    const division = reshard(1);
    await run("redis-benchmark", ["--cluster", "-p", `${clusterPort}`, ...sizes]);
    await division;
  },
);

const PYTHON = "/usr/bin/python3";
const hasRedisPy = spawnSync(PYTHON, ["-c", "import redis.cluster"]).status === 0;

test.skipIf(!hasRedisPy)("redis-py's cluster client works during resharding", async () => {
  const { clusterPort } = cluster.nodes[0]!;
  const program = `
import logging
from redis.cluster import RedisCluster
# It tells of each MOVED that it follows.
logging.disable()
client = RedisCluster(host="127.0.0.1", port=${clusterPort})
for round in range(20):
    for key in range(100):
        assert client.incr(f"py:{key}") == round + 1
print("done")`;
  const division = reshard(SHARDS);
  expect(await run(PYTHON, ["-c", program])).toContain("done");
  await division;
});
