// Plays one schedule for each invariant of shard splits, with and without the injected bug that
// breaks it. See docs/internals/simulation.md.
import { afterEach, describe, expect, test, vi } from "vitest";
import { failpoints } from "../../../base/failpoints.ts";
import type { InjectedBug } from "../../../base/injected-bugs.ts";
import { InvariantError } from "../../../base/invariant.ts";
import { changeLimits } from "../../../base/limits/limits.ts";
import { injectBug } from "../../../base/testing/inject-bug.ts";
import { splitIn } from "../../../replica/apply/split-state.ts";
import type { SplitRequest } from "../../../replica/operations/split-gate.ts";
import { type Entry, EntryType } from "../../../raft/types.ts";
import { MACHINES, ShardedCluster } from "../../testing/sharded-cluster.ts";
import { bulk, KEYS, keyNumberFor, SplitCluster, valueOf } from "../../testing/split-cluster.ts";
import { withSlotsAt, withSplit } from "../shard-plan.ts";
import { internalsOf } from "../../../replica/testing/internals.ts";

const NUMBER = keyNumberFor(2);
/** A key of shard 2, and the reply to reading it. */
const KEY = `k${NUMBER}`;
const VALUE = bulk(valueOf(NUMBER));

afterEach(() => {
  failpoints.reached = null;
  changeLimits({});
});

function isNoSplit({ type, data }: Entry): boolean {
  return type !== EntryType.normal || splitIn(data) === null;
}

/** Keeps all nodes from saving snapshots of the given shards, until they restart. */
function stallSnapshots(cluster: SplitCluster, ids: readonly number[]): void {
  for (const number of MACHINES) {
    const { splits } = cluster.nodeOf(number);
    const beforeSave = splits.beforeSave.bind(splits);
    splits.beforeSave = (shard) =>
      ids.includes(shard.id) ? new Promise(() => {}) : beforeSave(shard);
  }
}

async function readDuringAdoption(): Promise<string> {
  changeLimits({ splitStepBytes: 1 });
  const cluster = await SplitCluster.filled(1, "memory");
  cluster.iterationMs = 1;
  await cluster.split();
  await cluster.until("a target serves", () => cluster.leaderOf(3) !== 0);
  const leader = cluster.leaderOf(3);
  const number = keyNumberFor(3);
  const reply = await cluster.run(leader, "GET", `k${number}`);
  expect(cluster.replicaAt(leader, 3).keyspace.store.adoption).not.toBeNull();
  return reply === bulk(valueOf(number)) ? "the value" : reply;
}

async function resendAfterSplit(): Promise<string> {
  const cluster = await SplitCluster.filled(1, "memory");
  const { fabric } = cluster.world;
  const leader = cluster.leader();
  const follower = MACHINES.find((number) => number !== leader)!;
  const key = `k${keyNumberFor(2, KEYS)}`;
  fabric.cutOneWay(`n${leader}`, `n${follower}`);
  const reply = cluster.client(follower).run("INCR", key);
  await cluster.split();
  await cluster.until("a target serves", () => cluster.leaderOf(2) !== 0);
  fabric.resetConnections(`n${leader}`, `n${follower}`);
  fabric.healAll();
  return cluster.world.settle(reply);
}

async function losePowerAfterSourceSnapshot(): Promise<string> {
  const cluster = await SplitCluster.filled(1, "memory");
  stallSnapshots(cluster, [2, 3]);
  await cluster.split();
  await cluster.until("all have split", () => MACHINES.every((at) => cluster.slotsAt(at, 2) > 0));
  for (const number of MACHINES) cluster.nodeOf(number).system.maintenance.saveInBackground();
  await cluster.world.advance(1_000);
  for (const number of MACHINES) cluster.powerCut(number);
  for (const number of MACHINES) await cluster.restart(number);
  const hasLeader = await cluster.world.runUntil(() => cluster.leaderOf(2) !== 0, 15_000);
  return hasLeader ? cluster.run(1, "GET", KEY) : "no leader";
}

async function electAmongLaggingReplicas(): Promise<string> {
  changeLimits({ splitSourceStallMsMax: 1_000 });
  const cluster = await ShardedCluster.of(1, 2);
  const leader = cluster.leaderOf(2);
  for (const number of MACHINES) {
    if (number !== leader) internalsOf(cluster.replicaAt(number, 2)).hooks.mayApply = isNoSplit;
  }
  await cluster.changePlan((plan) => withSplit(plan, 2, [[[16_000, 16_383]]]));
  await cluster.until("the leader has split", () => cluster.slotsAt(leader, 3) > 0);
  cluster.kill(leader);
  if (!(await cluster.world.runUntil(() => cluster.leaderOf(3) !== 0, 8_000))) return "no leader";
  return `a leader with ${cluster.slotsAt(cluster.leaderOf(3), 3)} slots`;
}

async function replayAfterFirstSnapshot(): Promise<string> {
  const cluster = await SplitCluster.filled(1, "memory");
  stallSnapshots(cluster, [1]);
  await cluster.split();
  await cluster.untilSplit();
  expect(await cluster.run(1, "SET", KEY, "later")).toBe("+OK\r\n");
  const follower = MACHINES.find((number) => number !== cluster.leader())!;
  cluster.kill(follower);
  try {
    await cluster.restart(follower);
    await cluster.until("the replay", () => cluster.slotsAt(follower, 1) < 6_000);
  } catch (error) {
    if (error instanceof InvariantError) return error.rule;
    throw error;
  }
  return cluster.run(follower, "GET", KEY);
}

async function proposeUnderOldPlan(): Promise<number> {
  const cluster = await ShardedCluster.of(1, 2);
  const slots = [[0, 9]] as const;
  const { splitGate } = internalsOf(cluster.replicaAt(cluster.leader(), 1));
  const requests: SplitRequest[] = [];
  const delay = vi.spyOn(splitGate, "request").mockImplementation((it) => void requests.push(it));
  await cluster.changePlan((plan) => withSplit(plan, 1, [slots]));
  await cluster.until("an attempt", () => requests.length > 0);
  for (const id of [2, 1]) {
    await cluster.changePlan((plan) => withSlotsAt(plan, id, slots)!);
    await cluster.until("the slots have migrated", () => {
      const { ownership } = cluster.replicaAt(cluster.leaderOf(id), id).keyspace;
      return ownership.has(0) && ownership.has(9) && !ownership.hasLocks;
    });
  }
  delay.mockRestore();
  splitGate.request(requests[0]!);
  await cluster.until("the target serves", () => cluster.leaderOf(3) !== 0);
  return cluster.slotsAt(cluster.leaderOf(3), 3);
}

async function readAtSlowLeader(): Promise<string> {
  const cluster = await SplitCluster.filled(1, "memory");
  const leader = cluster.leader();
  const source = cluster.replicaAt(leader, 1);
  const { mayApply } = internalsOf(source).hooks;
  internalsOf(source).hooks.mayApply = isNoSplit;
  await cluster.split();
  await cluster.until("a target serves", () => cluster.leaderOf(2) !== 0);
  expect(await cluster.run(cluster.leaderOf(2), "SET", KEY, "later")).toBe("+OK\r\n");
  const reply = cluster.client(leader).run("GET", KEY);
  await cluster.world.advance(100);
  internalsOf(source).hooks.mayApply = mayApply;
  internalsOf(source).raft.resumeApplying();
  return cluster.world.settle(reply);
}

/** A bug, the schedule that exposes it, and that schedule's results without and with the bug. */
const SCHEDULES: readonly [InjectedBug, () => Promise<unknown>, unknown, unknown][] = [
  ["splitSlotUsedBeforeAdoption", readDuringAdoption, "the value", "$-1\r\n"],
  ["splitOmitsStoredReplies", resendAfterSplit, ":1\r\n", ":2\r\n"],
  ["splitSourceNotProtected", losePowerAfterSourceSnapshot, VALUE, "no leader"],
  ["splitTargetStartsEmpty", electAmongLaggingReplicas, "no leader", "a leader with 0 slots"],
  [
    "splitReplacesTargetState",
    replayAfterFirstSnapshot,
    bulk("later"),
    "the target of a split is empty",
  ],
  ["splitUnderStalePlan", proposeUnderOldPlan, 0, 10],
  ["splitSourceKeepsServing", readAtSlowLeader, bulk("later"), VALUE],
];

describe.each(SCHEDULES)("the schedule for %s", (bug, play, right, wrong) => {
  test("has the right result without the bug", async () => {
    expect(await play()).toEqual(right);
  });

  test("has a wrong result with the bug", async () => {
    injectBug(bug);
    expect(await play()).toEqual(wrong);
  });
});
