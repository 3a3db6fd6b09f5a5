// Tests the documented limits of fault tolerance: lost hosts, unsynced writes and wrong clocks.
import { expect, test } from "vitest";
import type { Machine } from "./machine.ts";
import { ClusterFixture } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";
import { nodeOf } from "./testing/split-steps.ts";

const KEYS = Array.from({ length: 60 }, (_, at) => `key:${at}`);
const idOf = (machine: Machine) => nodeOf(machine).identity.nodeId;

test.each([
  { hosts: 5, factor: 3, failures: 1 },
  { hosts: 6, factor: 5, failures: 2 },
])(
  "$hosts hosts with replication factor $factor tolerate exactly $failures lost hosts",
  async ({ hosts, factor, failures }) => {
    const site = await MonitoredFixture.of(hosts);
    const dataShards = () => site.shardingReport.shards.slice(1);
    await site.command(`KV.SHARD COPIES ${factor}`);
    await site.waitFor(
      () =>
        site.isSettled &&
        dataShards().length >= hosts &&
        dataShards().every(({ voterIds }) => voterIds.length === factor),
    );
    const increments = KEYS.map((key) => ["INCR", key]);
    expect(await site.pipeline(increments)).toBe(KEYS.length);
    const { leaderId, voterIds } = dataShards()[0]!;
    const voters = [...new Set([leaderId, ...voterIds])].map((id) =>
      site.fleet.machines.find((each) => idOf(each) === id)!,
    );
    const survivor = voters.at(-1)!;

    for (const machine of voters.slice(0, failures)) machine.powerCut();
    expect(await site.pipeline(increments, survivor)).toBe(KEYS.length);
    expect(await site.sendTo(survivor, "MGET", ...KEYS)).toEqual(KEYS.map(() => "2"));

    voters[failures]!.powerCut();
    await site.advance(2_000);
    expect(await site.sendTo(survivor, "MGET", ...KEYS)).toMatch(/^(CLUSTERDOWN|TRYAGAIN)/);
  },
);

test("the second of two hosts does not take over", async () => {
  const site = await ClusterFixture.of(2);
  await site.until(() => site.fleet.isConverged);
  site.fleet.leader!.powerCut();
  await site.advance(2 * site.knobs.downAfterMs);
  expect(await site.sendTo(site.fleet.serving[0]!, "SET", "a", "1")).toMatch(/^CLUSTERDOWN/);
});

test("the second of two hosts votes unless the replication factor is 1", async () => {
  const site = await MonitoredFixture.of(2);
  await site.command("CONFIG SET replication-factor 1");
  await site.waitFor(() => site.fleet.voters === 1);
  await site.advance(5_000);
  expect(site.fleet.voters).toBe(1);
  await site.command("CONFIG SET replication-factor 3");
  await site.waitFor(() => site.fleet.voters === 2);
});

test.each([1, 3])("with everysec, %i hosts without power lose at most a second", async (hosts) => {
  // A new segment or a snapshot would also sync the WAL.
  const site = await ClusterFixture.of(hosts, { sync: "everysec", segmentBytes: 4 * 2 ** 20 });
  const { fleet, world } = site;
  const lostMs: number[] = [];
  // The failures cover the whole interval between two syncs.
  for (let writingMs = 1_300; writingMs < 3_000; writingMs += 200) {
    const key = `count:${writingMs}`;
    const acknowledgedMs: number[] = [];
    for (const endMs = world.nowMs + writingMs; world.nowMs < endMs;) {
      expect(await site.sendTo(fleet.leader!, "INCR", key)).toBe(`${acknowledgedMs.length + 1}`);
      acknowledgedMs.push(world.nowMs);
      await site.advance(100);
    }
    const failedMs = world.nowMs;
    for (const machine of fleet.machines) machine.powerCut();
    for (const machine of fleet.machines) machine.start();
    await site.until(() => fleet.isConverged);
    const kept = Number(await site.sendTo(fleet.leader!, "GET", key));
    expect(kept).toBeLessThanOrEqual(acknowledgedMs.length);
    lostMs.push(failedMs - (acknowledgedMs[kept] ?? failedMs));
  }
  expect(Math.max(...lostMs)).toBeGreaterThan(0);
  expect(Math.max(...lostMs)).toBeLessThan(1_050);
});

test.each([1, -1])("a leader steps down if its clock is off by over %i s", async (sign) => {
  const site = await ClusterFixture.of(3);
  const leader = site.fleet.leader!;
  leader.host.wallSkewMs = sign * 900;
  expect(await site.world.runUntil(() => site.fleet.leader !== leader, 5_000)).toBe(false);
  leader.host.wallSkewMs = sign * 1_100;
  await site.advance(5_000);
  expect(site.fleet.names.filter((name) => name !== leader.name)).toContain(
    site.fleet.leader?.name,
  );
});
