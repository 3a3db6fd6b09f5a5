// Tests when a simulated cluster stays in one shard although a host has joined, and what ends that.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import type { Machine } from "./machine.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const MIB = 1024 * 1024;
const VALUE = "v".repeat(10_000);
const WRITES = Array.from({ length: 200 }, (_, at) => ["SET", `key:${at}`, VALUE]);
const READS = Array.from({ length: 4_000 }, (_, at) => ["GET", `missing:${at}`]);
const MOVE = "LMOVE jobs active LEFT RIGHT";
/** Longer than the balancer waits before it spreads the data. */
const DECISION_MS = 40_000;

afterEach(() => changeLimits({}));

const followerOf = (site: MonitoredFixture): Machine =>
  site.fleet.machines.find((machine) => machine !== site.leader)!;
const reasonOf = (site: MonitoredFixture): string =>
  site.leader.server!.resp.node.sharding.advice().reason;
const isSpread = (site: MonitoredFixture): boolean =>
  site.isSettled && site.shardingReport.shards.length === 5;

async function filledCluster(crossSlotPeriodMs = 3_600_000): Promise<MonitoredFixture> {
  changeLimits({ joinCopyBytesMax: MIB, crossSlotPeriodMs });
  const site = await MonitoredFixture.of(3, { onDisk: "none" });
  expect(await site.pipeline(WRITES)).toBe(WRITES.length);
  return site;
}

async function reasonForOneShard(site: MonitoredFixture): Promise<string> {
  await site.advance(DECISION_MS);
  expect(site.shardingReport.shards).toHaveLength(1);
  return reasonOf(site);
}

test("an empty cluster stays in one shard until it has traffic", async () => {
  const site = await MonitoredFixture.of(4);
  expect(await reasonForOneShard(site)).toContain("too little data and traffic");
  await site.waitFor(
    () => isSpread(site),
    () => site.pipeline(READS.slice(0, 400)),
  );
});

test("pipelines, hash tags and an occasional DEL do not prevent growth", async () => {
  const site = await filledCluster();
  await site.command("EVAL redis.call('incr','{q}:id') 1 {q}:jobs");
  await site.command("LMOVE {q}:jobs {q}:active LEFT RIGHT");
  await site.command("DEL a b");
  site.join();
  await site.waitFor(() => isSpread(site));
  expect(await site.sendTo(site.leader, "GET", "{q}:id")).toBe("1");
});

test("a queue among many reads is remembered after restarts, until capacity is short", async () => {
  const site = await filledCluster();
  await site.pipeline([...READS, ...READS, MOVE.split(" "), ...READS], followerOf(site));
  await site.advance(2_000);
  for (const machine of site.fleet.machines) machine.kill();
  for (const machine of site.fleet.machines) machine.start();
  await site.waitFor(() => site.isSettled);
  const added = site.join();
  await site.advance(5_000);
  expect(added.server!.cluster.node.system.replica.keyspace.size(0)).toBe(WRITES.length);
  expect(await reasonForOneShard(site)).toContain("in LMOVE");
  for (const { server } of site.fleet.machines)
    server!.resp.node.sharding.capacityBytes = 2.7 * MIB;
  await site.waitFor(() => isSpread(site));
});

test("a script's undeclared key is seen, and the operator can override the decision", async () => {
  const site = await filledCluster();
  await site.command("HOTKEYS RESET");
  await site.command("EVAL redis.call('incr','computed') 1 declared", followerOf(site));
  expect(JSON.stringify(await site.sendTo(site.leader, "HOTKEYS", "GET"))).toContain("computed");
  site.join();
  expect(await reasonForOneShard(site)).toContain("in a script");
  expect(await site.sendTo(followerOf(site), "INFO", "REPORT")).toContain(
    "run kvorum cluster replication-factor 3",
  );
  await site.command("KV.SHARD COPIES 3");
  await site.waitFor(() => isSpread(site));
});

test("a use is forgotten only while clients send other commands", async () => {
  const site = await filledCluster(500);
  await site.pipeline(Array.from({ length: 100 }, () => ["MGET", "a", "b"]));
  site.join();
  await site.advance(DECISION_MS);
  expect(await reasonForOneShard(site)).toContain("in MGET");
  await site.waitFor(
    () => isSpread(site),
    () => site.pipeline(READS.slice(0, 400)),
  );
});

test("a busy leader does not split a queue either", async () => {
  const site = await filledCluster();
  await site.command(MOVE);
  const reads = Array.from({ length: 10_000 }, () => ["GET", "a"]);
  await site.pipeline([["CLUSTER", "SLOTS"], ...reads]);
  site.busy.set(site.leader, 0.9);
  expect(await reasonForOneShard(site)).toContain("kvorum shard split 1");
});

test("a leader splits for plain clients only while it spends its time on their reads", async () => {
  const site = await MonitoredFixture.of(3, { onDisk: "none" });
  const { leader } = site;
  site.busy.set(leader, 0.9);
  // Commands take no simulated time, so this attributes 80% of the time to one of them.
  const serve = async (costly: string): Promise<void> => {
    const startMs = site.world.nowMs;
    await site.pipeline(READS.slice(0, 50));
    await site.advance(1_000);
    leader.server!.resp.commands.byName(costly)!.recordTime((site.world.nowMs - startMs) * 800);
  };
  for (let second = 0; second < 15; second++) await serve("set");
  expect(reasonOf(site)).toContain("its clients connect only to that node");
  const startMs = site.world.nowMs;
  while (site.shardingReport.shards.length === 1 && site.world.nowMs - startMs < 180_000)
    await serve("get");
  expect(site.shardingReport.shards).toHaveLength(3);
});
