// Tests the expiration of hash fields in a cluster. Fields expire at the same time for all clients,
// every replica deletes them, and they do not reappear after a failover or a restart.
import { expect, test } from "vitest";
import { SimCluster } from "./testing/sim-cluster.ts";

const FIELDS = 2000;
const LIFE_MS = 5000;

/** Returns the number of fields that a machine stores, including expired ones. */
function storedFieldsOf(cluster: SimCluster, number: number): number {
  const { keyspace } = cluster.machine(number).node!.node.system.replica;
  const key = Buffer.from("h");
  const view = new DataView(key.buffer, key.byteOffset, key.length);
  const hash = keyspace.hashes.get(0);
  hash.open(0, key, view, 0, key.length, keyspace.peek(0, view, 0, key.length));
  return hash.count;
}

async function fill(cluster: SimCluster): Promise<void> {
  const names = Array.from({ length: FIELDS }, (_, at) => [`f${at}`, "v"]);
  const fields = ["FIELDS", `${FIELDS}`, ...names.flat()];
  expect(await cluster.run(2, "hsetex", "h", "PX", `${LIFE_MS}`, ...fields)).toBe(":1\r\n");
  expect(await cluster.run(3, "hset", "h", "stays", "v")).toBe(":1\r\n");
}

test("all nodes delete expired fields, in batches", async () => {
  const cluster = new SimCluster(31);
  await cluster.form(3, 3);
  await fill(cluster);
  await cluster.untilConverged();
  const machines = [1, 2, 3];
  expect(machines.map((each) => storedFieldsOf(cluster, each))).toEqual(
    machines.map(() => FIELDS + 1),
  );
  const leader = cluster.leader();
  const seen = new Set<number>();
  await cluster.until("the fields are gone", () => {
    seen.add(storedFieldsOf(cluster, leader));
    return storedFieldsOf(cluster, leader) === 1;
  });
  expect(seen.size).toBeGreaterThan(FIELDS / 512);
  await cluster.untilConverged();
  expect(machines.map((each) => storedFieldsOf(cluster, each))).toEqual([1, 1, 1]);
  expect(new Set(cluster.digests()).size).toBe(1);
  expect(cluster.machine(leader).node!.node.system.expirer.expiredFields).toBe(FIELDS);
});

test("a field that a read saw as expired stays expired after a failover", async () => {
  const cluster = new SimCluster(32);
  await cluster.form(3, 3);
  await fill(cluster);
  const first = cluster.leader();
  // There are no writes and no key has a TTL, so only the fields require a clock upper bound.
  while ((await cluster.run(first, "hlen", "h")) !== ":1\r\n") {
    await cluster.world.runUntil(() => false, 50);
  }
  cluster.kill(first);
  const second = await cluster.untilLeader(first);
  expect(await cluster.run(second, "hlen", "h")).toBe(":1\r\n");
  expect(await cluster.run(second, "hget", "h", "f1")).toBe("$-1\r\n");
  cluster.boot(first, { join: [second] });
  await cluster.until("the node is back", () => cluster.machine(first).node !== null);
  await cluster.untilConverged();
  expect(new Set(cluster.digests()).size).toBe(1);
});

test("keys that expire at the same time are deleted as fast as they are written", async () => {
  const cluster = new SimCluster(33);
  await cluster.form(3, 3);
  const keys = 40_000;
  const leader = cluster.leader();
  for (let from = 0; from < keys; from += 1000) {
    const names = Array.from({ length: 1000 }, (_, at) => [`k${from + at}`, "v"]);
    await cluster.run(leader, "msetex", "1000", ...names.flat(), "PX", `${LIFE_MS}`);
  }
  const { node } = cluster.machine(leader).node!;
  const { keyspace } = node.system.replica;
  expect(keyspace.size(0)).toBe(keys);
  await cluster.world.runUntil(() => keyspace.size(0) < keys, 2 * LIFE_MS);
  const begunMs = cluster.world.nowMs;
  await cluster.world.runUntil(() => keyspace.size(0) === 0, 2 * LIFE_MS);
  expect(keyspace.size(0)).toBe(0);
  expect(cluster.world.nowMs - begunMs).toBeLessThan(1000);
});
