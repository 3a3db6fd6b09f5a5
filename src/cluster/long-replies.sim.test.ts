// Tests that replies longer than the maximum peer message reach clients through every node.
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { changeLimits, limits } from "../base/limits/limits.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const VALUE = "v".repeat(20_000);
const TIMES = 20;
const REPLY = `*${TIMES}\r\n${`$${VALUE.length}\r\n${VALUE}\r\n`.repeat(TIMES)}`;
const NODES = [1, 2, 3];

beforeEach(() => {
  changeLimits({
    messageBytesMax: 256 * 1024,
    replyChunkBytes: 1024,
    replyChunkQueueBytesMax: 4096,
  });
});
afterEach(() => changeLimits({}));

async function started(seed: number): Promise<SimCluster> {
  const cluster = new SimCluster(seed);
  await cluster.form(3, 3);
  await cluster.run(cluster.leader(), "set", "k", VALUE);
  return cluster;
}

function followerOf(cluster: SimCluster): number {
  return NODES.find((number) => number !== cluster.leader())!;
}

describe("a reply that is longer than a peer message", () => {
  const read = ["mget", ...Array.from({ length: TIMES }, () => "k")];

  test("reaches the clients of all nodes, and crashes no node", async () => {
    const cluster = await started(1);
    expect(REPLY.length).toBeGreaterThan(limits.messageBytesMax);
    for (const node of NODES) expect(await cluster.run(node, ...read)).toBe(REPLY);
    for (const node of NODES) expect(cluster.machine(node).fatal).toBeNull();
  });

  test("does not block short replies", async () => {
    const cluster = await started(2);
    const node = followerOf(cluster);
    const order: string[] = [];
    const long = cluster
      .client(node)
      .run(...read)
      .then(() => order.push("long"));
    await cluster.world.advance(1);
    const short = cluster
      .client(node)
      .run("exists", "k")
      .then(() => order.push("short"));
    await cluster.world.settle(Promise.all([long, short]));
    expect(order).toEqual(["short", "long"]);
  });

  test.each([1, 2, 3, 4, 5, 6])("survives lost connections, seed %i", async (seed) => {
    const cluster = await started(seed);
    const replies = Promise.all(NODES.map((node) => cluster.client(node).run(...read)));
    for (let resets = 0; resets < 6; resets++) {
      await cluster.world.advance(1);
      cluster.world.fabric.resetOne();
    }
    expect(await cluster.world.settle(replies, 30_000)).toEqual(NODES.map(() => REPLY));
  });

  test.each([1, 2, 3])("survives the failure of the leader, seed %i", async (seed) => {
    const cluster = await started(seed);
    const leader = cluster.leader();
    const others = NODES.filter((node) => node !== leader);
    const replies = Promise.all(others.map((node) => cluster.client(node).run(...read)));
    await cluster.world.advance(seed);
    cluster.kill(leader);
    expect(await cluster.world.settle(replies, 30_000)).toEqual(others.map(() => REPLY));
  });
});
