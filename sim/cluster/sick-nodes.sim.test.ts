// Tests that a sick node gives up leadership, that equally slow nodes do not, and that no client
// waits forever for a stalled disk.
import { expect, test } from "vitest";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { readTopology } from "../../src/server/sentinel/topology.ts";
import { Sickness } from "../../src/transport/generated/messages.ts";
import { AILMENTS, hungDisk, slowDisk } from "../faults/sickness.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import type { Machine } from "./machine.ts";
import { ClusterFixture } from "./testing/cluster-fixture.ts";

// The times in docs/concepts/high-availability.md, plus half a second for the transfer.
const HUNG_MS_MAX = 2_500;
const SLOW_MS_MAX = 10_500;

const nodeOf = ({ server }: Machine) => server!.cluster.node;
const ledBy = (machine: Machine) =>
  nodeOf(machine)
    .replicas.all.filter((each) => each.isLeader)
    .map(({ options }) => options.shard);
const sicknessOf = (machine: Machine) => nodeOf(machine).sickness.vitalsFor(0).sickness;

/** The disks take 3 ms, so the WAL is written in the thread pool, as on a network volume. */
async function start(nodes: number, knobs = {}) {
  const site = await ClusterFixture.of(nodes, knobs);
  const leader = site.fleet.leader!;
  const others = site.fleet.machines.filter((each) => each !== leader);
  for (const machine of site.fleet.machines) slowDisk(11)(site.fleet, machine, 0);
  await site.sendTo(leader, "SET", "first", "1");
  await site.advance(100);
  for (const machine of site.fleet.machines) slowDisk(3)(site.fleet, machine, 0);
  await site.advance(4_000);
  let count = 0;
  /** Increments a counter for some time, and returns the longest latency. */
  const write = async (ms: number, pauseMs = 100) => {
    let longestMs = 0;
    for (const endMs = site.world.nowMs + ms; site.world.nowMs < endMs;) {
      const sentMs = site.world.nowMs;
      expect(await site.sendTo(others[0]!, "INCR", "count")).toBe(`${++count}`);
      longestMs = Math.max(longestMs, site.world.nowMs - sentMs);
      await site.advance(pauseMs);
    }
    return longestMs;
  };
  /** Starts to measure the time until another node serves as the leader. */
  const timeReplacement = () => {
    const sinceMs = site.world.nowMs;
    let tookMs = Infinity;
    const poll = (): void => {
      if (others.includes(site.fleet.leader!)) tookMs = site.world.nowMs - sinceMs;
      else site.world.schedule(50, poll);
    };
    poll();
    return () => tookMs;
  };
  return { site, fleet: site.fleet, leader, others, write, timeReplacement };
}

test.each([
  ["hung disk", Sickness.diskStalled],
  ["very slow disk", Sickness.diskSlow],
  ["starved CPU", Sickness.cpuStarved],
  ["slow links", Sickness.linkSlow],
  ["lossy links", Sickness.linkSlow],
])("a leader with %s is replaced, and recovers afterward", async (name, sickness) => {
  const { site, fleet, leader, others, write, timeReplacement } = await start(3);
  const cure = AILMENTS[name]!(fleet, leader, 20_000);
  const replacementMs = timeReplacement();
  expect(await write(15_000)).toBeLessThan(3_000);
  expect(replacementMs()).toBeLessThan(name === "hung disk" ? HUNG_MS_MAX : SLOW_MS_MAX);
  expect(await write(4_000)).toBeLessThan(20);
  expect([leader, ...others].map(sicknessOf)).toEqual([sickness, 0, 0]);
  expect(ledBy(leader)).toEqual([]);
  const down = readTopology(others[0]!.server!.cluster).nodes.filter(({ isUp }) => !isUp);
  expect(down.map(({ nodeId }) => nodeId)).toEqual([nodeOf(leader).identity.nodeId]);
  expect(site.lines.includes("disk stalled")).toBe(name === "hung disk");
  cure();
  await site.advance(20_000);
  expect(sicknessOf(leader)).toBe(Sickness.notSick);
});

test("an idle node with a slow disk gets no shard back until the disk has recovered", async () => {
  const { site, fleet, leader, write } = await start(3);
  for (const each of fleet.machines) nodeOf(each).policy.mayMigrate = true;
  await site.run(nodeOf(leader).sharding.change((plan) => reshardedPlan(plan, 3, [1, 2, 3])));
  await site.advance(15_000);
  await site.until(() => fleet.machines.every((each) => ledBy(each).length > 0));
  const cure = slowDisk(400)(fleet, leader, 0);
  await write(10_000);
  expect(await site.world.runUntil(() => ledBy(leader).length > 0, 45_000)).toBe(false);
  cure();
  await site.until(() => ledBy(leader).length > 0);
});

test.each([
  ["hang", hungDisk("snapshot")],
  ["are slow", slowDisk(2_000, "snapshot")],
])("a leader whose snapshots %s is replaced", async (_name, ailment) => {
  const { site, fleet, leader, write, timeReplacement } = await start(3);
  ailment(fleet, leader, 60_000);
  const replacementMs = timeReplacement();
  await site.sendTo(leader, "BGSAVE");
  expect(await write(15_000)).toBeLessThan(1_000);
  expect(replacementMs()).toBeLessThan(SLOW_MS_MAX);
  expect(ledBy(leader)).toEqual([]);
});

test.each([
  ["hang", hungDisk("/values/")],
  ["are slow", slowDisk(400, "/values/")],
])("a leader whose value log reads %s is replaced", async (name, ailment) => {
  const { site, fleet, leader, others, timeReplacement } = await start(3, { onDisk: "all" });
  const values = Array.from({ length: 40 }, (_, at) => `${at}`.padEnd(300, "-"));
  await site.sendTo(leader, "MSET", ...values.flatMap((value, at) => [`key${at}`, value]));
  await site.advance(3_000);
  await site.sendTo(leader, "SAVE");
  const sinceMs = site.world.nowMs;
  ailment(fleet, leader, 60_000);
  const replacementMs = timeReplacement();
  for (const [at, value] of values.entries()) {
    expect(await site.sendTo(others[0]!, "GET", `key${at}`)).toBe(value);
    await site.advance(100);
  }
  expect(site.world.nowMs - sinceMs).toBeLessThan(15_000);
  expect(replacementMs()).toBeLessThan(name === "hang" ? HUNG_MS_MAX : SLOW_MS_MAX);
  expect(ledBy(leader)).toEqual([]);
});

test.each([400, 2_500])("disks that all take %i ms keep and can elect a leader", async (ms) => {
  const { site, fleet, leader, write } = await start(3);
  const { raft } = internalsOf(nodeOf(leader).system.replica);
  const { term } = raft;
  for (const machine of fleet.machines) slowDisk(ms)(fleet, machine, 0);
  await write(40_000, 700);
  expect(raft.term).toBe(term);
  expect(site.lines).not.toContain("node is sick");
  leader.kill();
  expect(await site.world.runUntil(() => fleet.leader !== null, 20 * ms)).toBe(true);
});

test.each(["leader", "followers", "all"])("no client hangs with the disks of %s", async (which) => {
  const { site, fleet, leader, others } = await start(which === "leader" ? 1 : 3);
  await site.sendTo(leader, "RPUSH", "jobs", "1");
  const [idle, waiting] = [site.clientAt(leader), site.clientAt(leader)];
  const popped = waiting.call("BLPOP", "later", "0");
  await site.advance(100);
  for (const each of which === "followers" ? others : fleet.machines)
    hungDisk()(fleet, each, 20_000);
  const sinceMs = site.world.nowMs;
  const calls = [
    site.clientAt(leader).call("SET", "a", "1"),
    site.clientAt(leader).call("BLPOP", "jobs", "1"),
    ...others.map((each) => site.clientAt(each).call("SET", "b", "1")),
  ];
  expect(await site.run(Promise.allSettled(calls))).toMatchObject([
    { reason: { code: "DISCONNECTED" } },
    { reason: { code: "DISCONNECTED" } },
    ...others.map(() => ({ value: { text: expect.stringMatching(/^UNCERTAIN/) } })),
  ]);
  expect(site.world.nowMs - sinceMs).toBeLessThan(16_000);
  await site.advance(10_000);
  await site.run(idle.call("RPUSH", "later", "1"));
  expect(await site.run(popped)).toMatchObject({ kind: "array" });
});

test("a leader with a hung disk is replaced even if a follower is sick", async () => {
  const { fleet, leader, others, write } = await start(3);
  slowDisk(40)(fleet, others[1]!, 0);
  await write(8_000);
  expect(sicknessOf(others[1]!)).toBe(Sickness.diskSlow);
  hungDisk()(fleet, leader, 60_000);
  expect(await write(4_000)).toBeLessThan(3_000);
  expect(ledBy(others[0]!)).toEqual([1]);
});
