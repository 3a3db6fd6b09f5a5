// Tests that repairs and other moves of data neither fill a node nor rely on a sick one, that they
// continue when they can, and that the system shard drops dead voters.
import { expect, test } from "vitest";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { slowDisk } from "../faults/sickness.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { Machine } from "./machine.ts";
import type { ServerKnobs } from "./server.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const KEYS = Array.from({ length: 400 }, (_, at) => `key:${at}`);
const nodeOf = ({ server }: Machine) => server!.cluster.node;
const idOf = (machine: Machine) => nodeOf(machine).identity.nodeId;
const heldBy = (machine: Machine) => nodeOf(machine).capacity.estimate!.heldBytes;

/** Starts four hosts, each with three quarters of the data. */
async function start(knobs: Partial<ServerKnobs> = {}) {
  const site = await MonitoredFixture.of(4, { downAfterMs: 3_000, onDisk: "none", ...knobs });
  await site.command("KV.SHARD COPIES 3");
  await site.waitFor(() => site.isSettled && site.shardingReport.shards.length === 5);
  await site.pipeline(KEYS.map((key) => ["SET", key, "v".repeat(8_000)]));
  await site.advance(4_000);
  const victim = site.fleet.machines.findLast((each) => each !== site.leader)!;
  const id = idOf(victim);
  const bytes = Math.max(...site.fleet.machines.map(heldBy));
  const fillTo = async (fraction: number) => {
    const setting = knobs.onDisk === "all" ? "maxdisk" : "maxmemory";
    await site.command(`CONFIG SET ${setting} ${Math.round(bytes / fraction)}`);
    await site.advance(2_500);
  };
  const voters = () => site.shardingReport.shards.slice(1).flatMap(({ voterIds }) => voterIds);
  const votesOf = (node: number) => voters().filter((each) => each === node).length;
  const expectNoHarm = async () => {
    await site.advance(10_000);
    expect(await site.pipeline(KEYS.slice(0, 20).map((key) => ["APPEND", key, "v"]))).toBe(20);
    expect(await site.sendTo(site.leader, "DBSIZE")).toBe(`${KEYS.length}`);
  };
  const shortage = () => nodeOf(site.leader).guard.shortage()!;
  const drain = () =>
    site.run(site.leader.server!.resp.node.sharding.change({ kind: "drain", nodeId: id }, false));
  return { site, victim, id, bytes, fillTo, voters, votesOf, expectNoHarm, shortage, drain };
}

test.each(["none", "all"] as const)("a repair waits for capacity (on disk: %s)", async (onDisk) => {
  const { site, victim, id, fillTo, votesOf, expectNoHarm, shortage } = await start({ onDisk });
  await fillTo(0.82);
  victim.kill();
  await expectNoHarm();
  expect(shortage().waitingShards).toHaveLength(3);
  await fillTo(0.6);
  await site.waitFor(() => votesOf(id) === 0);
  expect(shortage().waitingShards).toEqual([]);
});

test("a host of the same size replaces one that was nearly full", async () => {
  const { site, victim, id, fillTo, votesOf, expectNoHarm } = await start();
  await fillTo(0.94);
  victim.kill();
  await expectNoHarm();
  expect(votesOf(id)).toBe(3);
  site.join();
  await site.waitFor(() => votesOf(id) === 0);
  await expectNoHarm();
});

test.each([
  ["noeviction", 0.94],
  ["allkeys-lru", 1.05],
])("one of three full hosts is replaced by one of the same size (%s)", async (policy, usage) => {
  const site = await MonitoredFixture.of(3, { downAfterMs: 3_000, onDisk: "none" });
  await site.command("KV.SHARD COPIES 3");
  await site.command("KV.SHARD SPREAD 3");
  await site.waitFor(() => site.isSettled && site.shardingReport.shards.length >= 3);
  await site.pipeline(KEYS.map((key) => ["SET", key, "v".repeat(8_000)]));
  await site.advance(4_000);
  await site.command(`CONFIG SET maxmemory-policy ${policy}`);
  await site.command(`CONFIG SET maxmemory ${Math.round(heldBy(site.leader) / usage)}`);
  const victim = site.fleet.machines.findLast((each) => each !== site.leader)!;
  const id = idOf(victim);
  victim.kill();
  await site.advance(4_000);
  site.join();
  await site.advance(12_000);
  const votes = site.shardingReport.shards.flatMap(({ voterIds }) => voterIds);
  expect(votes).not.toEqual([]);
  expect(votes).not.toContain(id);
  expect(await site.pipeline(KEYS.slice(0, 20).map((key) => ["APPEND", key, "v"]))).toBe(20);
});

test("only the node with too little disk space gets no replica", async () => {
  const { site, victim, id, bytes, votesOf, expectNoHarm, shortage } = await start();
  const { storage } = site.leader.host;
  nodeOf(site.leader).diskSpace.isWatched = true;
  storage.limitBytes = storage.usedBytes + bytes * 1.5;
  victim.kill();
  await expectNoHarm();
  expect(votesOf(id)).toBe(1);
  expect(shortage().waitingShards).toHaveLength(1);
});

test("a cache evicts for a repair only if an operator asks for it", async () => {
  const { site, victim, id, fillTo, votesOf, expectNoHarm, drain } = await start();
  await site.command("CONFIG SET maxmemory-policy allkeys-lru");
  await fillTo(0.9);
  victim.kill();
  await expectNoHarm();
  const { guard } = nodeOf(site.leader);
  expect(guard.removalWarningFor(id)).toBe("keys will be evicted to make the data fit");
  expect(await drain()).toContain("keys will be evicted");
  await site.waitFor(() => votesOf(id) === 0);
});

test.each(["drain", "removal", "higher factor", "merge"])(
  "a %s waits for capacity",
  async (kind) => {
    const { site, victim, id, fillTo, voters, votesOf, expectNoHarm, drain } = await start();
    await fillTo(kind === "merge" ? 0.97 : 0.82);
    if (kind === "drain") await drain();
    else if (kind === "removal") {
      victim.kill();
      await site.advance(4_000);
      await site.run(site.leader.server!.cluster.membership.admin.remove(id));
    } else await site.command(kind === "merge" ? "KV.SHARD SPREAD 1" : "KV.SHARD COPIES all");
    await expectNoHarm();
    expect(site.shardingReport.shards.length).toBeGreaterThan(1);
    await fillTo(0.45);
    await site.waitFor(() => {
      if (kind === "merge") return voters().length === 0;
      if (kind !== "higher factor") return votesOf(id) === 0 && voters().length === 12;
      return site.fleet.machines.every((each) => nodeOf(each).shards.size === 5);
    });
  },
);

test("a drain moves no replica to a sick node until it has recovered", async () => {
  const { site, victim, id, votesOf, shortage, drain } = await start();
  const sick = site.fleet.machines.find((each) => each !== site.leader && each !== victim)!;
  const cure = slowDisk(300)(site.fleet, sick, 0);
  await site.waitFor(
    () => nodeOf(site.leader).sickness.isUnfit(idOf(sick)),
    () => site.pipeline(KEYS.slice(0, 8).map((key) => ["APPEND", key, "v"])),
  );
  const { shardSet, guard } = nodeOf(site.leader);
  expect(guard.sickTargetOf(reshardedPlan(shardSet.plan, 1, []))).toBe(idOf(sick));
  await drain();
  await site.advance(10_000);
  expect(nodeOf(sick).shards.size).toBe(4);
  expect(shortage().waitingShards).toHaveLength(1);
  cure();
  await site.waitFor(() => votesOf(id) === 0);
});

test("the system shard shrinks to three live voters, and grows again", async () => {
  const site = await MonitoredFixture.of(5, { downAfterMs: 3_000 });
  const { raft } = internalsOf(nodeOf(site.leader).system.replica);
  const victims = site.fleet.machines.filter((each) => each !== site.leader).slice(0, 3);
  const counts = [];
  for (const victim of victims) {
    victim.kill();
    await site.advance(7_000);
    counts.push(raft.conf.voters.length);
  }
  expect(counts).toEqual([5, 3, 3]);
  await site.command("CONFIG SET maxmemory 1gb");
  for (const victim of victims) victim.start();
  await site.waitFor(() => raft.conf.voters.length === 5);
});
