// Tests that followers learn of commits with later entries, unless something waits on their state.
import { expect, test, vi } from "vitest";
import { MessageType } from "../../src/raft/types.ts";
import { ClusterFixture, plain } from "./testing/cluster-fixture.ts";

const SET = ["SET", "key", "value"];
const LINK_MS = 0.05;

async function setUp() {
  const site = await ClusterFixture.of(3, { segmentBytes: 4 << 20, onDisk: "none" });
  site.world.network.faults = { delayMs: { min: LINK_MS, max: LINK_MS } };
  const leader = site.fleet.leader!;
  const [follower, other] = site.fleet.machines.filter((machine) => machine !== leader);
  const nodeOf = (machine: typeof leader) => machine.server!.cluster.node;
  /** Returns how long after the leader a follower has applied a write, as the median of nine. */
  const lagMsOf = async (machine: typeof leader, write = (_round: number) => SET) => {
    const lags: number[] = [];
    while (lags.length < 9) {
      await site.advance(13);
      const { replica } = nodeOf(leader).system;
      const index = replica.lastIndex + 1;
      await site.sendTo(leader, ...write(lags.length));
      const sinceMs = site.world.nowMs;
      await site.until(() => nodeOf(machine).system.replica.appliedIndex >= index);
      lags.push(site.world.nowMs - sinceMs);
    }
    return lags.toSorted((one, next) => one - next)[4]!;
  };
  return { site, leader, follower: follower!, other: other!, nodeOf, lagMsOf };
}

test("consecutive writes take one append per follower, and are applied in batches", async () => {
  const { site, leader, follower, nodeOf } = await setUp();
  const client = site.clientAt(leader);
  await site.run(client.call(...SET));
  const sends = vi.spyOn(nodeOf(leader).peers, "sendRaft");
  const applies = vi.spyOn(nodeOf(follower).system, "afterApply");
  const startMs = site.world.nowMs;
  for (let count = 0; count < 200; count++) await site.run(client.call(...SET));
  const appends = sends.mock.calls.filter(([, { type }]) => type === MessageType.append);
  expect(appends.length).toBeLessThan(2 * 200 * 1.05);
  expect(applies.mock.calls.length).toBeLessThanOrEqual(
    Math.ceil((site.world.nowMs - startMs) / 2) + 1,
  );
});

test("followers apply the last write within a few milliseconds", async () => {
  const { follower, lagMsOf } = await setUp();
  const lagMs = await lagMsOf(follower);
  expect(lagMs).toBeGreaterThan(1);
  expect(lagMs).toBeLessThan(5);
});

test.each([
  ["a blocked client", [["BLPOP", "list", "0"]]],
  [
    "a tracking client",
    [
      ["HELLO", "3"],
      ["CLIENT", "TRACKING", "ON", "BCAST"],
    ],
  ],
  [
    "notifications",
    [
      ["CONFIG", "SET", "notify-keyspace-events", "KA"],
      ["PSUBSCRIBE", "*"],
    ],
  ],
  ["a change feed", [["CONFIG", "SET", "changefeed-retention", "1mb 1h"]]],
  [
    "stale reads",
    [
      ["KV.CONSISTENCY", "stale"],
      ["GET", "key"],
    ],
  ],
])("a follower with %s applies writes at once", async (_name, commands) => {
  const { site, follower, lagMsOf } = await setUp();
  const client = site.clientAt(follower);
  for (const command of commands) {
    void client.call(...command);
    await site.advance(100);
  }
  expect(await lagMsOf(follower)).toBeLessThan(1);
});

test("the first stale read with a bound finds the latest write", async () => {
  const { site, leader, follower } = await setUp();
  await site.advance(2_000);
  await site.sendTo(leader, ...SET);
  await site.advance(0.5);
  const commands = [
    ["KV.CONSISTENCY", "stale", "10000"],
    ["GET", "key"],
  ];
  const replies = await site.run(site.clientAt(follower).callAll(commands));
  expect(replies.map(plain)).toEqual(["OK", "value"]);
});

test("a follower applies at once what it has forwarded", async () => {
  const { site, follower, other, nodeOf } = await setUp();
  await site.sendTo(follower, ...SET);
  await site.advance(13);
  await site.sendTo(follower, ...SET);
  await site.advance(0.5);
  const lagOf = (machine: typeof other) => {
    const { lastIndex, appliedIndex } = nodeOf(machine).system.replica;
    return lastIndex - appliedIndex;
  };
  expect([lagOf(follower), lagOf(other)]).toEqual([0, 1]);
});

test.each([
  ["WAIT", "2", "0"],
  ["WAITAOF", "1", "2", "0"],
])("followers apply writes at once after %s", async (...wait) => {
  const { site, leader, follower, nodeOf } = await setUp();
  const client = site.clientAt(leader);
  await site.run(client.callAll([SET, wait]));
  await site.advance(0.5);
  const { appliedIndex } = nodeOf(leader).system.replica;
  expect(nodeOf(follower).system.replica.appliedIndex).toBe(appliedIndex);
});

test("all followers apply a change of shared data at once", async () => {
  const { follower, lagMsOf } = await setUp();
  const write = (round: number) => ["SCRIPT", "LOAD", `return ${round}`];
  expect(await lagMsOf(follower, write)).toBeLessThan(1);
});
