// Tests that a node that has announced long-running work is not treated as failed while it is
// unresponsive, but is if it crashes. See decision 0037.
import { afterEach, beforeEach, expect, test } from "vitest";
import { changeLimits, limits } from "../base/limits/limits.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const MACHINES = [1, 2, 3];
const MEMBERS = Array.from({ length: 100 }, (_, at) => `member ${at}`);
const WORK_MS = 3_000;

beforeEach(() => changeLimits({ longWorkElements: MEMBERS.length }));
afterEach(() => changeLimits({}));

async function withSet(): Promise<{ cluster: SimCluster; leader: number; term: number }> {
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  await cluster.run(cluster.leader(), "SADD", "set", ...MEMBERS);
  await cluster.world.advance(2_000);
  const leader = cluster.leader();
  return { cluster, leader, term: termAt(cluster, leader) };
}

function termAt(cluster: SimCluster, number: number): number {
  return cluster.machine(number).node!.node.system.replica.term;
}

/** Simulated work takes no time, so the tests pause the nodes right after it instead. */
async function pauseNodes(cluster: SimCluster, numbers: number[], ms: number): Promise<void> {
  const processes = numbers.map((number) => cluster.world.host(`n${number}`).process!);
  for (const each of processes) each.pause();
  await cluster.world.advance(ms);
  for (const each of processes) each.resume();
}

test("a leader stays leader during a long read", async () => {
  const { cluster, leader, term } = await withSet();
  await cluster.run(leader, "SUNION", "set", "set");
  await pauseNodes(cluster, [leader], WORK_MS);
  expect(await cluster.run(leader, "SET", "after", "1")).toBe("+OK\r\n");
  expect(MACHINES.map((number) => termAt(cluster, number))).toEqual([term, term, term]);
});

test("a leader stays leader while its followers apply a long write", async () => {
  const { cluster, leader, term } = await withSet();
  await cluster.run(leader, "SUNIONSTORE", "all", "set");
  await cluster.untilConverged();
  const followers = MACHINES.filter((number) => number !== leader);
  await pauseNodes(cluster, followers, WORK_MS);
  expect([cluster.leader(), termAt(cluster, leader)]).toEqual([leader, term]);
});

test("a leader that hangs in long-running work is replaced after a grace period", async () => {
  const { cluster, leader, term } = await withSet();
  await cluster.run(leader, "SUNION", "set", "set");
  await pauseNodes(cluster, [leader], limits.longWorkMsMax + 1_500);
  expect(termAt(cluster, (leader % 3) + 1)).toBeGreaterThan(term);
});

test("a leader that crashes during long-running work is replaced promptly", async () => {
  const { cluster, leader } = await withSet();
  await cluster.run(leader, "SUNION", "set", "set");
  await pauseNodes(cluster, [leader], 100);
  const sinceMs = cluster.world.nowMs;
  cluster.kill(leader);
  await cluster.untilLeader();
  expect(cluster.world.nowMs - sinceMs).toBeLessThan(2_000);
});

test("the normal election timeout applies again after the work has finished", async () => {
  const { cluster, leader, term } = await withSet();
  await cluster.run(leader, "SUNION", "set", "set");
  await cluster.world.advance(200);
  await pauseNodes(cluster, [leader], WORK_MS);
  expect(termAt(cluster, (leader % 3) + 1)).toBeGreaterThan(term);
});
