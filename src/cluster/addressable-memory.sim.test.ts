// Tests a shard that reaches the limit of its addressable memory. Writes are rejected before they
// reach the Raft log, and the node keeps running, can restart, and accepts writes again once memory
// is freed.
import { afterEach, expect, test } from "vitest";
import { MIB } from "../base/limits/limit.ts";
import { changeLimits, limits } from "../base/limits/limits.ts";
import { SLOT_COUNT } from "../base/slot.ts";
import { convertDirectory } from "./data-dir/convert-directory.ts";
import { reshardedPlan } from "./rebalance/shard-plan.ts";
import { MACHINES, ShardedCluster } from "./testing/sharded-cluster.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

/** Larger than 256 KiB, so each value gets its own memory block while enough blocks are left. */
const VALUE = "x".repeat(270_000);
const PIECES = 60;

afterEach(() => changeLimits({}));

async function fill(cluster: SimCluster, number: number): Promise<number> {
  for (let stored = 0; stored < PIECES * 4; stored++) {
    const reply = await cluster.run(number, "SET", `k${stored}`, VALUE);
    if (reply.startsWith("+OK")) continue;
    expect(reply).toMatch(/^-OOM .*addressable memory.*reshard the cluster/);
    return stored;
  }
  return expect.fail("all was taken");
}

test("rejects large values before they can crash the node", async () => {
  changeLimits({ memoryBlocksMax: PIECES });
  const cluster = new SimCluster(1);
  cluster.boot(1);
  await cluster.untilLeader();
  const stored = await fill(cluster, 1);
  expect(stored).toBeGreaterThan(PIECES * 0.8);
  for (let start = 1; start <= 2; start++) {
    cluster.kill(1);
    cluster.boot(1);
    await cluster.untilLeader();
  }
  expect(await cluster.run(1, "DBSIZE")).toBe(`:${stored}\r\n`);
  // Simulates data that an earlier release accepted before it crashed. The values must share
  // blocks.
  changeLimits({ memoryBlocksMax: stored - 5 });
  cluster.kill(1);
  cluster.boot(1);
  await cluster.untilLeader();
  expect(await cluster.run(1, "DBSIZE")).toBe(`:${stored}\r\n`);
  for (let at = 0; at < stored / 2; at++) await cluster.run(1, "DEL", `k${at}`);
  await cluster.world.advance(2_000);
  expect(await cluster.run(1, "SET", "again", VALUE)).toBe("+OK\r\n");
});

test("a start with too many large values fails with advice that works", async () => {
  // These values are too long to share a block.
  const [value, count] = ["x".repeat(1_100_000), 24];
  const cluster = new SimCluster(4);
  cluster.boot(1);
  await cluster.untilLeader();
  for (let at = 0; at < count; at++) {
    if (at === 16) await cluster.world.settle(cluster.machine(1).node!.node.saveSnapshot());
    await cluster.run(1, "SET", `k${at}`, value);
  }
  cluster.kill(1);
  changeLimits({ memoryBlocksMax: 20 });
  const machine = cluster.boot(1);
  const thrown = await cluster
    .until("it ends", () => machine.failure !== null)
    .then(
      () => machine.failure,
      (error: unknown) => error,
    );
  const advice = expect.stringContaining("kvorum convert DIRECTORY --engine disk");
  expect(thrown).toMatchObject({ code: "MEMORY_ADDRESS_LIMIT", message: advice });

  cluster.kill(1);
  const { clock, disk, scheduler } = cluster.world.host("n1").start();
  // A quarter of the addressable memory, as the error message recommends.
  const cacheBytes = (limits.memoryBlocksMax * MIB) / 4;
  const home = { clock, disk, scheduler, cacheBytes, onProgress: () => {} };
  await cluster.world.settle(convertDirectory(home, "/data", "disk"));
  cluster.kill(1);
  machine.failure = null;
  cluster.boot(1, { node: { engine: null, cacheBytes } });
  await cluster.untilLeader();
  expect(await cluster.run(1, "DBSIZE")).toBe(`:${count}\r\n`);
  for (let at = 0; at < count; at++) {
    expect(await cluster.run(1, "GET", `k${at}`)).toBe(`$${value.length}\r\n${value}\r\n`);
    // The value that was read is offloaded again on the next tick.
    await cluster.world.advance(100);
  }
});

test("slots wait to migrate to a shard that cannot address them", async () => {
  changeLimits({ memoryBlocksMax: 20 });
  const cluster = await ShardedCluster.of(5, 3);
  // These values are too long to share a block, and fit only into several shards.
  const [value, count] = ["x".repeat(1_100_000), 21];
  for (let at = 0; at < count; at++)
    expect(await cluster.run(1, "SET", `k${at}`, value)).toBe("+OK\r\n");
  await cluster.changePlan((plan) => reshardedPlan(plan, 1, MACHINES));
  await cluster.world.advance(10_000);
  expect(MACHINES.map((number) => cluster.machine(number).failure)).toEqual([null, null, null]);
  expect(cluster.slotsAt(1, 1)).toBeLessThan(SLOT_COUNT);
  for (let at = 5; at < count; at++) expect(await cluster.run(1, "DEL", `k${at}`)).toBe(":1\r\n");
  await cluster.until("the shards are merged", () => cluster.slotsAt(1, 1) === SLOT_COUNT);
  expect(await cluster.run(1, "STRLEN", "k0")).toBe(`:${value.length}\r\n`);
});

test("a leader with the disk engine rejects writes when a busy follower is full", async () => {
  const cluster = new SimCluster(6);
  cluster.boot(1, { node: { engine: "disk" } });
  await cluster.untilLeader();
  const { heartbeats } = cluster.machine(1).node!.node;
  heartbeats.onHeartbeat(2, { isBusy: true, fullShards: [1] } as never);
  expect(await cluster.run(1, "SET", "k", "v")).toMatch(/^-OOM .*addressable memory/);
  heartbeats.onHeartbeat(2, { isBusy: true, fullShards: [] } as never);
  expect(await cluster.run(1, "SET", "k", "v")).toBe("+OK\r\n");
});

test("evicts keys at the address limit if an eviction policy is set", async () => {
  changeLimits({ memoryBlocksMax: PIECES });
  const cluster = new SimCluster(2);
  cluster.boot(1);
  await cluster.untilLeader();
  const { memory } = cluster.machine(1).node!.node.system;
  memory.configure({ ...memory.settings, maxMemoryPolicy: "allkeys-random" });
  for (let at = 0; at < PIECES * 4; at++) {
    expect(await cluster.run(1, "SET", `k${at}`, VALUE)).toBe("+OK\r\n");
    await cluster.world.advance(20);
  }
});

test("rejects a command whose estimated memory use does not fit", async () => {
  const cluster = new SimCluster(3);
  cluster.boot(1);
  await cluster.untilLeader();
  const { router, system } = cluster.machine(1).node!.node;
  const refusalOf = (bytes: number): string | null => router.writeRejection(true, () => bytes);
  expect(refusalOf(600_000_000)).toBeNull();
  for (const maxMemoryPolicy of ["noeviction", "allkeys-random"] as const) {
    const maxMemoryBytes = 100_000_000;
    system.memory.configure({ ...system.memory.settings, maxMemoryBytes, maxMemoryPolicy });
    expect(refusalOf(50_000_000)).toBeNull();
    expect(refusalOf(600_000_000)).toMatch(/^OOM /);
  }
});
