// Splits shards of real processes with `kvorum shard split`, under load and across restarts.
import { afterAll, beforeEach, expect, test, vi } from "vitest";
import { open } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { runShardCli, type ShardList, SteadyLoad } from "../support/shards.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { repeats } from "../support/scale.ts";

const KEYS = Array.from({ length: 500 }, (_, at) => `key:${at}`);
const VALUES = KEYS.map((key) => key.padEnd(500));
const lab = new Lab();
beforeEach(() => lab.killAll());
afterAll(() => lab.close());

async function call(port: number, ...words: string[]): Promise<string[]> {
  const connection = await RespConnection.open(port);
  const reply = await connection.call(...words);
  connection.close();
  expect(reply).not.toMatchObject({ kind: "error" });
  return reply.items.map(({ text }) => text);
}

/** Waits for the feature level of splits, which follows the start, and writes keys. */
async function prepare(port: number): Promise<void> {
  await vi.waitFor(() => call(port, "KV.SHARD", "SPLIT", "1", "DRYRUN"), { timeout: 30_000 });
  await call(port, "MSET", ...KEYS.flatMap((key, at) => [key, VALUES[at]!]));
}

/** Runs a split, and returns the number of slots of each shard. */
async function split(port: number, line: string): Promise<number[]> {
  const { shards } = JSON.parse(await runShardCli(port, `split ${line} --yes --json`)) as ShardList;
  return shards.map(({ slotCount }) => slotCount);
}

const ENGINES = [...repeats("memory"), "disk"];

test.each(ENGINES)("three nodes split under load: %s engine", async (engine) => {
  const cluster = await ProcessCluster.start(lab, { flags: ["--engine", engine] });
  const ports = cluster.nodes.map(({ port }) => port);
  await prepare(ports[0]!);
  const load = new SteadyLoad(ports);
  expect(await split(ports[1]!, "1 --parts 3")).toEqual([5462, 5461, 5461]);
  await load.stop();
  expect(load.anomalies).toEqual([]);
  expect(await call(ports[2]!, "MGET", ...KEYS)).toEqual(VALUES);
});

test("one server splits off slots, splits the new shard, and survives kill -9", async () => {
  const server = await KvorumServer.start(lab, { shards: 1, nodes: 1 });
  const { port } = server;
  await prepare(port);
  await expect(split(port, "9")).rejects.toThrow("there is no shard 9");
  await expect(split(port, "1 7 --parts 3")).rejects.toThrow("either slots or --parts");
  expect(await split(port, "1 7 1000-8998")).toEqual([8384, 8000]);
  expect(await split(port, "2")).toEqual([8384, 4000, 4000]);
  await server.kill();
  await server.restart();
  expect(await call(port, "MGET", ...KEYS)).toEqual(VALUES);
});

test.each(["memory", "disk"] as const)(
  "an embedded database opens again after a split: %s engine",
  async (engine) => {
    const directory = lab.freshDirectory("embedded");
    const options = { engine, listen: { port: 0 } };
    const before = await open(directory, options);
    await prepare(before.port!);
    expect(await split(before.port!, "1")).toEqual([8192, 8192]);
    await before.close();
    const after = await open(directory, options);
    expect(await call(after.port!, "MGET", ...KEYS)).toEqual(VALUES);
    await after.close();
  },
);
