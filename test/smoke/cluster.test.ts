// Smoke tests of three nodes: a leader kill and a cross-shard write.
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect } from "../../src/index.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Lab } from "../support/lab.ts";
import { reshard } from "../support/shards.ts";

const lab = new Lab();
let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab);
});
afterAll(() => lab.close());

test("a cluster counts every write once when its leader is killed", async () => {
  const addresses = cluster.nodes.map(({ port }) => `127.0.0.1:${port}`);
  await using db = await connect(`kvorum://${addresses.join()}`);
  const leader = await cluster.leader();
  for (let count = 1; count <= 200; count++) {
    const write = db.once(`write ${count}`, "INCR", "counter");
    const [reply] = await Promise.all([write, count === 100 && cluster.kill(leader)]);
    expect(reply).toBe(count);
  }
  expect(await cluster.leader()).not.toBe(leader);

  await cluster.restart(leader);
  await cluster.untilCaughtUp(leader);
  expect(await cluster.send(leader, "GET", "counter")).toBe('"200"');
});

test("one MSET writes to two shards, and every node reads both keys", async () => {
  const { port } = cluster.nodes[0]!;
  const keysPerShard = async () => (await reshard(port, 2)).shards.map(({ keys }) => keys);
  expect(await cluster.send(0, "FLUSHALL")).toBe("+OK");
  expect(await keysPerShard()).toEqual([0, 0]);

  // The hash slots of these keys are 15495 and 3300.
  expect(await cluster.send(1, "MSET", "a", "1", "b", "2")).toBe("+OK");
  for (const place of [0, 1, 2]) {
    expect(await cluster.send(place, "MGET", "a", "b")).toBe('*["1" "2"]');
  }
  await expect.poll(keysPerShard).toEqual([1, 1]);
});
