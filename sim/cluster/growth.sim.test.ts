// Simulated clusters grow by splitting shards, and a new node receives only its share of the data.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { SLOT_COUNT } from "../../src/base/slot.ts";
import type { KvorumNode } from "../../src/cluster/node.ts";
import type { Machine } from "./machine.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const KEYS = Array.from({ length: 1_200 }, (_, at) => `key:${at}`);
const VALUE = "v".repeat(1_000);
const DATA_BYTES = KEYS.length * VALUE.length;

afterEach(() => changeLimits({}));

const nodeOf = ({ server }: Machine): KvorumNode => server!.cluster.node;
const keysOf = (machine: Machine): number =>
  [...(machine.server?.cluster.node.shards.values() ?? [])].reduce(
    (sum, { replica }) => sum + replica.keyspace.size(0),
    0,
  );

async function filledCluster(joinWaitMsMax = 120_000): Promise<MonitoredFixture> {
  changeLimits({ joinCopyBytesMax: DATA_BYTES / 10, joinWaitMsMax });
  const site = await MonitoredFixture.of(3);
  expect(await site.pipeline(KEYS.map((key) => ["SET", key, VALUE]))).toBe(KEYS.length);
  return site;
}

/** Waits until each of these machines votes for its share of the slots and leads a shard. */
function untilSpread(
  site: MonitoredFixture,
  machines: readonly Machine[],
  beforeStep?: () => Promise<unknown>,
): Promise<void> {
  return site.waitFor(() => {
    if (!site.isSettled) return false;
    const shards = site.shardingReport.shards.slice(1);
    return machines.every((machine) => {
      const id = machine.server?.cluster.node.identity.nodeId ?? 0;
      const held = shards.filter(({ voterIds }) => voterIds.includes(id));
      const slots = held.reduce((sum, { slotCount }) => sum + slotCount, 0);
      const isFair = Math.abs(slots / SLOT_COUNT - 3 / machines.length) < 0.01;
      return isFair && shards.some(({ leaderId }) => leaderId === id);
    });
  }, beforeStep);
}

test("three nodes grow to six and nine and shrink again, and only replicas move", async () => {
  const site = await filledCluster();
  for (const count of [6, 9]) {
    const [startMs, firstLine] = [site.world.nowMs, site.lines.length];
    const added = [site.join(), site.join(), site.join()];
    await site.advance(8_000);
    expect(added.map(keysOf)).toEqual([0, 0, 0]);
    expect(site.shardingReport.capacities).toHaveLength(count);
    let keysMax = 0;
    await untilSpread(site, site.fleet.machines, async () => {
      keysMax = Math.max(keysMax, ...added.map(keysOf));
    });
    expect(keysMax / KEYS.length).toBeCloseTo(3 / count, 1);
    expect(site.world.nowMs - startMs).toBeLessThan(60_000);
    // Each replica on a new node took one transfer, and there were no other transfers.
    const transfers = site.lines.slice(firstLine).filter((line) => line === "snapshot installed");
    expect(transfers).toHaveLength(added.reduce((sum, each) => sum + nodeOf(each).shards.size, 0));
  }
  expect(site.lines).toContain("waiting for a snapshot");
  const { machines } = site.fleet;
  for (const machine of machines.slice(3)) {
    await site.command(`KV.SHARD DRAIN ${nodeOf(machine).identity.nodeId}`);
  }
  await untilSpread(site, machines.slice(0, 3));
  expect(nodeOf(site.leader).planWriter.balanceChanges()).toMatchObject([
    { change: "grow" },
    { change: "grow" },
  ]);
  expect(await site.sendTo(machines[8]!, "MGET", ...KEYS)).toEqual(KEYS.map(() => VALUE));
});

test("a new node gets all data if the balancer is turned off while it waits", async () => {
  const site = await filledCluster();
  const added = site.join();
  await site.advance(3_000);
  expect(keysOf(added)).toBe(0);
  await site.command("CONFIG SET balance off");
  await site.advance(2_000);
  expect(keysOf(added)).toBe(KEYS.length);
});

test("a new node gets all data if no split happens in time", async () => {
  const site = await filledCluster(4_000);
  const added = site.join();
  await site.advance(7_000);
  expect(keysOf(added)).toBe(KEYS.length);
});

test("of three new nodes, only the one that replaces a lost voter gets all data", async () => {
  const site = await filledCluster();
  site.fleet.machines.find((machine) => machine !== site.leader)!.host.kill();
  await site.advance(4_000);
  const added = [site.join(), site.join(), site.join()];
  await site.advance(6_000);
  expect(added.map(keysOf).toSorted((left, right) => left - right)).toEqual([0, 0, KEYS.length]);
});

test("a cluster that has sharded itself still grows after a manual split", async () => {
  const site = await filledCluster();
  const { machines } = site.fleet;
  for (let count = 0; count < 3; count++) site.join();
  await untilSpread(site, machines);
  await site.command("KV.SHARD SPLIT 2");
  await site.waitFor(() => site.isSettled && site.shardingReport.shards.length === 8);
  const added = [site.join(), site.join(), site.join()];
  await site.waitFor(() => site.isSettled && site.shardingReport.shards.length > 9);
  await site.waitFor(() => added.every((machine) => keysOf(machine) > KEYS.length / 4));
  expect(nodeOf(machines[0]!).shardSet.plan.isOwn).toBe(true);
});

test("replicas that are moving are reported with their size, and not as lag", async () => {
  const site = await filledCluster();
  for (const machine of site.fleet.machines) {
    const { transferPacer } = nodeOf(machine);
    transferPacer.rateMax = DATA_BYTES / 100;
    // The new shards adopt only the slots that they send.
    transferPacer.onCopied = () => new Promise(() => {});
  }
  for (let count = 0; count < 3; count++) site.join();
  const { report } = site.fleet.machines[0]!.server!.resp.node;
  const moving = () =>
    site.fleet.machines
      .flatMap(({ server }) => server?.resp.node.report.transfers() ?? [])
      .filter(({ shard, totalBytes }) => shard > 1 && totalBytes > 0);
  await site.waitFor(() => moving().length > 0);
  await site.advance(5_000);
  const queued = moving().filter(({ phase }) => phase === "waits");
  expect(Math.min(...queued.map(({ totalBytes }) => totalBytes))).toBeGreaterThan(DATA_BYTES / 4);
  expect(queued.length).toBeGreaterThan(0);
  expect(report.nodes().map(({ isBehind }) => isBehind)).toEqual(Array(6).fill(false));
});
