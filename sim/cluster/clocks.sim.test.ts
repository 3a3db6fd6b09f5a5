// Tests that time follows the system clock through steps and suspends, that one wrong clock expires
// no key, and that a blocked log keeps no expired key readable.
import { describe, expect, onTestFinished, test } from "vitest";
import { injectBug } from "../../src/base/testing/inject-bug.ts";
import { changeLimits, limits } from "../../src/base/limits/limits.ts";
import { sleep } from "../../src/platform/clock.ts";
import { hungDisk, slowDisk } from "../faults/sickness.ts";
import type { Machine } from "./machine.ts";
import { ClusterFixture, plain } from "./testing/cluster-fixture.ts";

const HOUR_MS = 3_600_000;
const YEAR_MS = 365 * 24 * HOUR_MS;
const nodeOf = ({ server }: Machine) => server!.cluster.node;
const trueMs = ({ world }: ClusterFixture) => Math.floor(world.clock.wallMs());

/** Unlike `advance`, this also passes time in which nothing happens. */
const pass = ({ world, process }: ClusterFixture, ms: number) =>
  world.settle(sleep(process.scheduler, ms), ms + 1);

async function restart(site: ClusterFixture, machine: Machine): Promise<void> {
  machine.kill();
  machine.start();
  await site.until(() => site.fleet.isConverged);
  await pass(site, 100);
}

async function makeLeader(site: ClusterFixture, machine: Machine): Promise<void> {
  const { leader } = site.fleet;
  if (leader !== machine)
    nodeOf(leader!).system.replica.transferLeadership(nodeOf(machine).identity.nodeId, "clock");
  await site.until(() => nodeOf(machine).system.replica.isLeader);
}

/** Checks that a new key gets its TTL in true time, and is then removed without being read. */
async function expectTrueTime(site: ClusterFixture, machine: Machine): Promise<void> {
  const startMs = trueMs(site);
  expect(await site.sendTo(machine, "SET", "new", "1", "PX", "5000")).toBe("OK");
  const atMs = Number(await site.sendTo(machine, "PEXPIRETIME", "new"));
  expect(Math.abs(atMs - startMs - 5_000)).toBeLessThan(1_500);
  const size = Number(await site.sendTo(machine, "DBSIZE"));
  await pass(site, 6_500);
  expect(await site.sendTo(machine, "DBSIZE")).toBe(`${size - 1}`);
}

describe.each([{}, { onDisk: "all" as const }])("a single node: %o", (knobs) => {
  test("expires keys at once after a suspend", async () => {
    const site = await ClusterFixture.of(1, knobs);
    const node = site.fleet.leader!;
    await site.sendTo(node, "SET", "short", "1", "EX", "600");
    await site.sendTo(node, "SET", "long", "1", "EX", "36000");
    node.host.suspend();
    await pass(site, 8 * HOUR_MS);
    node.host.resume();
    expect(await site.sendTo(node, "MGET", "short", "long")).toEqual([null, "1"]);
    expect(await site.sendTo(node, "TTL", "long")).toBe("7200");
    const id = String(await site.sendTo(node, "XADD", "stream", "*", "a", "1"));
    expect(Math.abs(Number.parseInt(id, 10) - trueMs(site))).toBeLessThan(100);
    await pass(site, 5_000);
    await expectTrueTime(site, node);
  });

  test.each([false, true])("recovers from a clock far ahead, restarting: %s", async (restarts) => {
    const site = await ClusterFixture.of(1, knobs);
    const node = site.fleet.leader!;
    node.host.stepWall(YEAR_MS);
    await site.sendTo(node, "SET", "old", "1", "EX", "600");
    const fence = Number(await site.sendTo(node, "KV.LOCK", "lock", "first", "1000"));
    await pass(site, 2_000);
    await site.sendTo(node, "SAVE");
    node.host.stepWall(0);
    if (restarts) await restart(site, node);
    const atMs = `${trueMs(site) + 60_000}`;
    expect(await site.sendTo(node, "SET", "absolute", "1", "PXAT", atMs)).toBe("OK");
    expect(await site.sendTo(node, "TTL", "absolute")).toBe("60");
    await expectTrueTime(site, node);
    expect(site.lines).toContain("shard clock set back");
    expect(Number(await site.sendTo(node, "KV.LOCK", "lock", "next", "1000"))).toBeGreaterThan(
      fence,
    );
    // The log replays through the step, from a snapshot that is ahead.
    await restart(site, node);
    expect(await site.sendTo(node, "MGET", "absolute", "old")).toEqual(["1", "1"]);
    await expectTrueTime(site, node);
  });
});

test("without a rewind, a corrected node drops keys with an absolute time", async () => {
  injectBug("clockNeverRewound");
  const site = await ClusterFixture.of(1);
  const node = site.fleet.leader!;
  node.host.stepWall(HOUR_MS);
  await site.sendTo(node, "SET", "old", "1");
  node.host.stepWall(0);
  await site.sendTo(node, "SET", "absolute", "1", "PXAT", `${trueMs(site) + 60_000}`);
  expect(await site.sendTo(node, "GET", "absolute")).toBe(null);
});

test("after a rewind, a key is removed on time among many that expire later", async () => {
  const site = await ClusterFixture.of(1);
  const node = site.fleet.leader!;
  node.host.stepWall(HOUR_MS);
  await site.sendTo(node, "SET", "old", "1", "EX", "600");
  await pass(site, 1_000);
  node.host.stepWall(0);
  await site.sendTo(node, "SET", "soon", "1", "PX", "2000");
  const pairs = Array.from({ length: 10_000 }, (_, at) => [`key:${at}`, "1"]).flat();
  await site.sendTo(node, "MSETEX", "10000", ...pairs, "EX", "600");
  await pass(site, 2_500);
  expect(await site.sendTo(node, "DBSIZE")).toBe("10001");
  expect(nodeOf(node).system.expirer.isIdle).toBe(true);
});

test("an expired key does not return after a small backward step", async () => {
  const site = await ClusterFixture.of(1);
  const node = site.fleet.leader!;
  await site.sendTo(node, "SET", "key", "1", "PX", "10");
  await pass(site, 11);
  expect(await site.sendTo(node, "GET", "key")).toBe(null);
  node.host.stepWall(-800);
  expect(await site.sendTo(node, "GET", "key")).toBe(null);
});

describe.each([2 * HOUR_MS, -2 * HOUR_MS])("one of three clocks is off by %i ms", (stepMs) => {
  test.each([
    { role: "leader", boots: false },
    { role: "leader", boots: true },
    { role: "follower", boots: false },
    { role: "follower", boots: true },
  ])("on a $role, from its start: $boots", async ({ role, boots }) => {
    const site = await ClusterFixture.of(3);
    const { fleet } = site;
    const wrong = fleet.machines.find((it) => (it === fleet.leader) === (role === "leader"))!;
    await site.sendTo(wrong, "SET", "before", "1", "EX", "3600");
    wrong.host.stepWall(stepMs);
    if (boots) await restart(site, wrong);
    await makeLeader(site, wrong);
    expect(await site.sendTo(wrong, "SET", "during", "1", "EX", "3600")).toBe("OK");
    await pass(site, 12_000);
    expect(fleet.leader).not.toBe(wrong);
    expect(nodeOf(wrong).heartbeats.clockOffsetMs()).toBeCloseTo(-stepMs, -3);
    wrong.host.stepWall(0);
    await pass(site, 2_000);
    expect(nodeOf(wrong).heartbeats.clockOffsetMs()).toBeCloseTo(0, -2);
    await makeLeader(site, wrong);
    for (const key of ["before", "during"])
      expect(Number(await site.sendTo(wrong, "TTL", key))).toBeCloseTo(3_585, -1);
    await expectTrueTime(site, wrong);
  });

  test("on the node that founds the cluster", async () => {
    const site = await ClusterFixture.of(1);
    const founder = site.fleet.leader!;
    founder.host.stepWall(stepMs);
    await site.sendTo(founder, "SET", "alone", "1");
    for (let left = 2; left > 0; left--) site.fleet.add().start();
    await site.until(() => site.fleet.serving.length === 3);
    await pass(site, 200);
    await expectTrueTime(site, founder);
    expect(await site.sendTo(founder, "GET", "alone")).toBe("1");
  });

  test("when only it and one other node restart", async () => {
    const site = await ClusterFixture.of(3);
    const [wrong, right] = site.fleet.machines;
    await site.sendTo(wrong!, "SET", "before", "1", "EX", "3600");
    for (const machine of site.fleet.machines) machine.kill();
    await pass(site, 20_000);
    wrong!.host.stepWall(stepMs);
    for (const machine of [wrong!, right!]) machine.start();
    await site.until(() => site.fleet.leader !== null);
    await pass(site, 1_000);
    for (const machine of [wrong!, right!]) {
      await makeLeader(site, machine);
      await expectTrueTime(site, machine);
    }
    expect(await site.sendTo(right!, "GET", "before")).toBe("1");
  });

  test("and then all are, until they are corrected one by one", async () => {
    const site = await ClusterFixture.of(3);
    for (const { host } of site.fleet.machines) host.stepWall(stepMs);
    await site.sendTo(site.fleet.leader!, "SET", "during", "1", "EX", "36000");
    await pass(site, 3_000);
    for (const { host } of site.fleet.machines) {
      host.stepWall(0);
      await pass(site, 700);
    }
    await expectTrueTime(site, site.fleet.leader!);
    expect(await site.sendTo(site.fleet.leader!, "GET", "during")).toBe("1");
  });
});

describe("a suspend", () => {
  test("of all nodes expires keys before the first command", async () => {
    const site = await ClusterFixture.of(3);
    const leader = site.fleet.leader!;
    await site.sendTo(leader, "SET", "token", "1", "EX", "600");
    for (const { host } of site.fleet.machines) host.suspend();
    await pass(site, HOUR_MS);
    for (const { host } of site.fleet.machines) host.resume();
    const replies = await site.run(
      Promise.all([
        site.clientAt(leader).call("GET", "token"),
        site.clientAt(leader).call("SET", "fresh", "1", "EX", "600"),
      ]),
    );
    expect(replies.map(plain)).toEqual([null, "OK"]);
    await pass(site, 2_000);
    expect(await site.sendTo(leader, "TTL", "fresh")).toBe("598");
  });

  test.each(["leader", "follower"])("ends the leases of a %s", async (role) => {
    const site = await ClusterFixture.of(3);
    const { fleet } = site;
    const sleeper = fleet.machines.find((it) => (it === fleet.leader) === (role === "leader"))!;
    const { system, peers } = nodeOf(sleeper);
    await pass(site, 2_000);
    const claims = () => [
      system.replica.readable(),
      peers.accessLease.isCurrent(true),
      system.dataAgeMs < 2_000,
    ];
    expect(claims()).toEqual([role === "leader", true, true]);
    sleeper.host.suspend();
    await pass(site, 10_000);
    sleeper.host.resume();
    expect(claims()).toEqual([false, false, false]);
    await pass(site, 5_000);
    expect(claims().slice(1)).toEqual([true, true]);
  });

  test("does not make a write run again after its stored reply has expired", async () => {
    changeLimits({ sessionIdleMsMax: 15_000 });
    onTestFinished(() => changeLimits({}));
    const site = await ClusterFixture.of(3);
    const { fleet, world } = site;
    const leader = fleet.leader!;
    const sleeper = fleet.machines.find((it) => it !== leader)!;
    world.fabric.cutOneWay(leader.name, sleeper.name);
    const reply = site.clientAt(sleeper).call("INCR", "count");
    await pass(site, 100);
    sleeper.host.suspend();
    for (let left = 4; left > 0; left--) {
      await pass(site, limits.sessionIdleMsMax / 2 + limits.sessionSweepMs);
      await site.sendTo(leader, "SET", "other", "1");
    }
    world.fabric.healAll();
    sleeper.host.resume();
    expect(String(plain(await site.run(reply)))).toMatch(/^(1|UNCERTAIN)/);
    expect(await site.sendTo(fleet.leader!, "GET", "count")).toBe("1");
  });
});

describe("a blocked log", () => {
  async function blocked(nodes: number): Promise<[ClusterFixture, Machine]> {
    const site = await ClusterFixture.of(nodes);
    const leader = site.fleet.leader!;
    // Nodes write to a slow disk asynchronously, and so still answer when it hangs.
    for (const machine of site.fleet.machines) slowDisk(20)(site.fleet, machine, 0);
    await site.sendTo(leader, "SET", "token", "1", "PX", "1500");
    await site.sendTo(leader, "HSETEX", "hash", "PX", "1500", "FIELDS", "1", "token", "1");
    await site.sendTo(leader, "HSET", "hash", "other", "1");
    await site.sendTo(leader, "SET", "day", "1", "EX", "86400");
    for (const machine of site.fleet.machines) hungDisk()(site.fleet, machine, 4_000);
    return [site, leader];
  }

  test.each([1, 3])("keeps no expired key readable on %i nodes", async (nodes) => {
    const [site, leader] = await blocked(nodes);
    await pass(site, 3_000);
    const { replica } = nodeOf(leader).system;
    const { appliedIndex } = replica;
    const isGone = (reply: unknown) =>
      reply === null || (typeof reply === "string" && reply.startsWith("TRYAGAIN"));
    expect(await site.sendTo(leader, "GET", "token")).toSatisfy(isGone);
    expect(await site.sendTo(leader, "HGET", "hash", "token")).toSatisfy(isGone);
    expect(Number(await site.sendTo(leader, "TTL", "day"))).toBeCloseTo(86_397, -0.5);
    expect(await site.sendTo(leader, "KEYS", "to*")).toEqual([]);
    for (const machine of site.fleet.machines) {
      const client = site.clientAt(machine);
      await site.run(client.call("KV.CONSISTENCY", "STALE"));
      expect(plain(await site.run(client.call("GET", "token")))).toBe(null);
    }
    expect(replica.appliedIndex).toBe(appliedIndex);
  });

  test("fails the read of a due key whose TTL a pending write removes", async () => {
    const [site, leader] = await blocked(3);
    const startMs = site.world.nowMs;
    const persisted = site.clientAt(leader).call("PERSIST", "token");
    await pass(site, 1_700);
    expect(await site.sendTo(leader, "GET", "token")).toMatch(/^TRYAGAIN/);
    expect(await site.sendTo(leader, "GET", "day")).toBe("1");
    expect(site.world.nowMs - startMs).toBeLessThan(1_750);
    expect(plain(await site.run(persisted))).toBe("1");
    expect(await site.sendTo(leader, "GET", "token")).toBe("1");
  });
});
