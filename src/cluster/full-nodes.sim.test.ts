// Tests a three-node cluster in which the disk or memory of a node is full. The cluster keeps
// working as far as possible, and rejections name the node that is full.
import { expect, test } from "vitest";
import { evictionDefaults } from "../replica/expiry/eviction-policy.ts";
import { reshardedPlan } from "./rebalance/shard-plan.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const VALUE = "x".repeat(100_000);

/**
 * Fills a machine's disk, and writes through machine `by` until it reports that its WAL is full.
 */
async function fillDisk(cluster: SimCluster, number: number, by: number): Promise<void> {
  const { storage } = cluster.world.host(`n${number}`);
  storage.limitBytes = storage.usedBytes;
  const { node } = cluster.machine(number).node!;
  for (let write = 0; !node.localStatus.isLogFull(); write++) {
    expect(write).toBeLessThan(10_000);
    expect(await cluster.run(by, "set", `k${write % 10}`, VALUE)).toMatch(/^\+OK/);
  }
}

/** Like {@link fillDisk}, but continues until a WAL write blocks and no snapshot can free space. */
async function fillLog(cluster: SimCluster, number: number, by: number): Promise<void> {
  // A follower accepts entries that do not fit if it has not noticed yet that the space is gone.
  cluster.machine(number).node!.node.logSpace.admit = () => "accepted";
  await fillDisk(cluster, number, by);
  cluster.world.host(`n${number}`).storage.limitBytes = 0;
  for (let write = 0; write < 200; write++) await cluster.run(by, "set", `k${write % 10}`, VALUE);
  await cluster.world.advance(1_000);
  expect(cluster.machine(number).node!.node.wal.writing).toBe(true);
}

test("a follower with a full disk forwards the writes of its clients", async () => {
  const cluster = new SimCluster(5);
  await cluster.form(3, 3);
  const leader = cluster.leader();
  const follower = [1, 2, 3].find((each) => each !== leader)!;
  await fillDisk(cluster, follower, leader);
  expect(await cluster.run(follower, "set", "a", "1")).toBe("+OK\r\n");
  expect(await cluster.run(follower, "get", "a")).toBe("$1\r\n1\r\n");
  await cluster.world.advance(2_000);
  const { heartbeats } = cluster.machine(leader).node!.node;
  expect(heartbeats.isLogFull(cluster.machine(follower).node!.node.identity.nodeId)).toBe(true);
});

test("a follower still forwards writes when its WAL is blocked on a full disk", async () => {
  const cluster = new SimCluster(5);
  await cluster.form(3, 3);
  const leader = cluster.leader();
  const follower = [1, 2, 3].find((each) => each !== leader)!;
  await fillLog(cluster, follower, leader);
  expect(await cluster.run(follower, "set", "a", "1")).toBe("+OK\r\n");
  expect(await cluster.run(follower, "get", "a")).toBe("$1\r\n1\r\n");
});

test("a leader with a full disk transfers leadership to a node with space", async () => {
  const cluster = new SimCluster(6);
  await cluster.form(3, 3);
  const leader = cluster.leader();
  await fillDisk(cluster, leader, leader);
  await cluster.world.advance(3_000);
  expect(cluster.leader()).not.toBe(leader);
  expect(await cluster.run(leader, "set", "a", "1")).toBe("+OK\r\n");
});

test("rejects writes while a quorum has full disks, and names those nodes", async () => {
  const cluster = new SimCluster(8);
  await cluster.form(3, 3);
  const leader = cluster.leader();
  const others = [1, 2, 3].filter((each) => each !== leader);
  for (const other of others) cluster.machine(other).node!.node.diskSpace.isLogFull = true;
  await cluster.world.advance(3_000);
  for (const number of [1, 2, 3]) {
    const reply = await cluster.run(number, "set", "a", "1");
    expect(reply).toMatch(/^-MISCONF .*log disk.* node \d \(n\d:7000\) and node \d /);
    for (const other of others) expect(reply).toContain(`n${other}:7000`);
  }
});

test("all nodes name the node that has reached its maxmemory", async () => {
  const cluster = new SimCluster(7);
  await cluster.form(3, 3);
  const leader = cluster.leader();
  const small = [1, 2, 3].find((each) => each !== leader)!;
  const { node } = cluster.machine(small).node!;
  node.system.memory.configure({ ...evictionDefaults, maxMemoryBytes: 2 ** 20 });
  for (let write = 0; write < 15; write++) await cluster.run(leader, "set", `k${write}`, VALUE);
  await cluster.world.advance(2_000);
  const name = `node ${node.identity.nodeId} (n${small}:7000)`;
  const reason = `${name} has reached its maxmemory (1.0 MiB)`;
  for (const number of [1, 2, 3]) {
    const reply = await cluster.run(number, "set", "more", VALUE);
    expect(reply).toMatch(/^-OOM command not allowed when used memory > 'maxmemory'\. /);
    expect(reply).toContain(reason);
  }
});

test("a node with a full disk tolerates resharding, and catches up later", async () => {
  const cluster = new SimCluster(9);
  await cluster.form(3, 3);
  const nodeOf = (number: number) => cluster.machine(number).node!.node;
  for (const number of [1, 2, 3]) nodeOf(number).policy.mayMigrate = true;
  const leader = cluster.leader();
  const full = [1, 2, 3].find((each) => each !== leader)!;
  const { storage } = cluster.world.host(`n${full}`);
  const { sharding, shards } = nodeOf(leader);
  for (const [before, count] of [
    [1, 3],
    [3, 1],
  ] as const) {
    storage.limitBytes = storage.usedBytes;
    const changed = sharding.change((plan) => reshardedPlan(plan, count, [1, 2, 3]));
    expect(await cluster.world.settle(changed)).toBeNull();
    await cluster.until("the others have followed", () => shards.size === count, 60_000);
    await cluster.world.advance(10_000);
    expect(nodeOf(full).shardSet.plan.shards).toHaveLength(count);
    expect(nodeOf(full).shards.size).toBe(before);
    for (const key of ["a", "b", "c", "d"]) {
      expect(await cluster.run(full, "append", key, "x")).toBe(`:${before === 1 ? 1 : 2}\r\n`);
    }
    storage.limitBytes = Infinity;
    await cluster.until("it has followed", () => nodeOf(full).shards.size === count);
  }
});

test("a node with a blocked WAL times out on keys in shards that it lacks", async () => {
  const cluster = new SimCluster(10);
  await cluster.form(3, 3);
  const nodeOf = (number: number) => cluster.machine(number).node!.node;
  for (const number of [1, 2, 3]) nodeOf(number).policy.mayMigrate = true;
  const leader = cluster.leader();
  const full = [1, 2, 3].find((each) => each !== leader)!;
  await fillLog(cluster, full, leader);
  const changed = nodeOf(leader).sharding.change((plan) => reshardedPlan(plan, 5, [1, 2, 3]));
  expect(await cluster.world.settle(changed)).toBeNull();
  await cluster.world.advance(10_000);
  // The slots of both keys have migrated away from the system shard.
  expect(await cluster.run(full, "get", "a")).toMatch(/^-CLUSTERDOWN this node is lagging/);
  expect(await cluster.run(full, "mset", "a", "1", "d", "1")).toMatch(/^-UNCERTAIN this node is/);
  cluster.world.host(`n${full}`).storage.limitBytes = Infinity;
  await cluster.world.advance(10_000);
  expect(await cluster.run(full, "incr", "a")).toBe(":1\r\n");
});
