// Tests `maxmemory` when nodes have replicas of different shards. Each node's limit affects only
// its own shards.
import { expect, test } from "vitest";
import { evictionDefaults } from "../../replica/expiry/eviction-policy.ts";
import { plannedOwners, withOwners } from "../rebalance/shard-plan.ts";
import {
  MACHINES,
  partiallyReplicatedCluster,
  slotOfKey,
} from "../rebalance/placement/testing/partially-replicated-cluster.ts";

const LIMIT_BYTES = 1_000_000;
const VALUE = "x".repeat(10_000);

test("leaders evict for a full node only in the shards that it has replicas of", async () => {
  const cluster = await partiallyReplicatedCluster(33, 2);
  const nodes = MACHINES.map((machine) => cluster.machine(machine).node!.node);
  const others = [2, 3, 4];
  // Avoid the system shard's leader, which learns of limits in other ways.
  const led = nodes.flatMap(({ shards, system }) =>
    others.filter((id) => !system.replica.isLeader && shards.get(id)?.replica.isLeader === true),
  );
  const full = nodes.find(({ shards }) =>
    led.some((id) => shards.get(id)?.replica.isLeader === false),
  )!;
  const held = led.find((id) => full.shards.get(id)?.replica.isLeader === false)!;
  const elsewhere = others.find((id) => !full.shards.has(id))!;
  for (const node of nodes) {
    const maxMemoryBytes = node === full ? LIMIT_BYTES : 0;
    const maxMemoryPolicy = "allkeys-random";
    node.shardSet.configureMemory({ ...evictionDefaults, maxMemoryPolicy, maxMemoryBytes });
  }
  const { map } = nodes[0]!.router;
  const keysOf = (shard: number, count: number): string[] => {
    const keys = Array.from({ length: count * 8 }, (_, at) => `${at}`);
    return keys.filter((key) => map.ownerOf(slotOfKey(key)) === shard).slice(0, count);
  };
  const free = keysOf(elsewhere, 40);
  for (const key of [...free, ...keysOf(held, 150)]) {
    expect(await cluster.run(1, "set", key, VALUE)).toBe("+OK\r\n");
    await cluster.world.advance(50);
  }
  await cluster.world.advance(3_000);
  expect(await cluster.run(1, "exists", ...free)).toBe(":40\r\n");
  const bytes = full.shards.dataBytesExcept(null);
  expect(bytes).toBeGreaterThan(LIMIT_BYTES / 2);
  expect(bytes).toBeLessThan(LIMIT_BYTES * 1.1);
});

test("a full node blocks writes only at the leaders of its own shards", async () => {
  const cluster = await partiallyReplicatedCluster(33, 2);
  const nodes = MACHINES.map((machine) => cluster.machine(machine).node!.node);
  const emptied = nodes[0]!.sharding.change((plan) =>
    withOwners(
      plan,
      plannedOwners(plan).map((owner) => Math.max(owner, 2)),
    ),
  );
  await cluster.world.settle(emptied);
  await cluster.world.advance(15_000);
  const first = nodes.find(({ system }) => system.replica.isLeader)!;
  const isApart = (id: number): boolean => id === 1 || !first.shards.has(id);
  const full = nodes.find(
    ({ shards }) =>
      [...shards.keys()].every(isApart) &&
      [...shards.values()].some(({ id, replica }) => id > 1 && !replica.isLeader),
  )!;
  const held = [...full.shards.values()].find(({ id, replica }) => id > 1 && !replica.isLeader)!.id;
  const leader = nodes.findIndex(({ shards }) => shards.get(held)?.replica.isLeader) + 1;
  full.shardSet.configureMemory({
    ...evictionDefaults,
    maxMemoryPolicy: "noeviction",
    maxMemoryBytes: LIMIT_BYTES,
  });
  const keys = Array.from({ length: 800 }, (_, at) => `${at}`);
  let reply = "";
  for (const key of keys.filter((each) => full.router.map.ownerOf(slotOfKey(each)) === held)) {
    reply = await cluster.run(leader, "set", key, VALUE);
    await cluster.world.advance(50);
  }
  expect.soft(reply).toMatch(/^-OOM/);
  expect(first.router.writeRejection(true, () => LIMIT_BYTES)).toBeNull();
});
