// Tests the group commit delay with syncs of 2 ms, in simulated time.
import { expect, test } from "vitest";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { slowDisk } from "../faults/sickness.ts";
import { ClusterFixture } from "./testing/cluster-fixture.ts";

const SET = ["SET", "key", "value"];
const ROUNDS = 300;

/** `slowdown` returns the later writes' latency against a lone one. */
async function setUp(nodes: number) {
  const site = await ClusterFixture.of(nodes, { segmentBytes: 4 << 20, onDisk: "none" });
  for (const machine of site.fleet.machines) slowDisk(2)(site.fleet, machine, 0);
  const latencies: number[] = [];
  const write = async (count = 1) => {
    const [client, startMs] = [site.clientAt(site.fleet.leader!), site.world.nowMs];
    await client.callAll(Array.from({ length: count }, () => SET));
    latencies.push(site.world.nowMs - startMs);
    client.close();
  };
  const meanMs = () => {
    const later = latencies.splice(0).filter((_, at, all) => at >= all.length / 2);
    return later.reduce((sum, each) => sum + each) / later.length;
  };
  for (let round = 0; round < 40; round++) await site.run(write());
  const aloneMs = meanMs();
  const pause = (ms: number) =>
    new Promise<void>((resolve) => site.process.scheduler.after(ms, resolve));
  return { site, write, pause, slowdown: () => meanMs() / aloneMs };
}

test.each([1, 3])("on %i nodes, eight clients are almost as fast as one", async (nodes) => {
  const { site, write, pause, slowdown } = await setUp(nodes);
  const run = async (_: unknown, client: number) => {
    for (let round = 0; round < ROUNDS; round++) {
      await pause(0.1 + client * 0.04);
      await write();
    }
  };
  await site.run(Promise.all(Array.from({ length: 8 }, run)));
  expect(slowdown()).toBeLessThan(1.25);
});

test.each([0.3, 1, 4])("writes that arrive every %d ms wait only for the disk", async (meanMs) => {
  const { site, write, pause, slowdown } = await setUp(1);
  const random = new SimRandom(1);
  const writes: Promise<void>[] = [];
  for (let count = 0; count < 4 * ROUNDS; count++) {
    await site.run(pause(-meanMs * Math.log((random.uint32() + 1) / 2 ** 32)));
    writes.push(write());
  }
  await site.run(Promise.all(writes));
  // On a busy disk, a write waits for half of the sync in progress and then for its own.
  expect(slowdown()).toBeLessThan(1.55);
});

test("a single client with pipelines of varying length is not delayed", async () => {
  const { site, write, slowdown } = await setUp(1);
  for (let round = 0; round < 2 * ROUNDS; round++) await site.run(write(round % 4 === 0 ? 2 : 1));
  expect(slowdown()).toBeLessThan(1.05);
});
