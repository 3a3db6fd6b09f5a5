// Tests that a cluster under load shards itself, spreads hot slots, and reports its reasons.
import { expect, test } from "vitest";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { reshardedPlan, withNewShards } from "../shard-plan.ts";
import { SimCluster } from "../../testing/sim-cluster.ts";

const MEMBERS = [1, 2, 3];

/** Generates one second of load by calling `add` with the number of commands for each slot. */
type LoadPattern = (add: (slot: number, commands: number) => void) => void;

function firstSlots(slots: number): LoadPattern {
  return (add) => {
    for (let slot = 0; slot < slots; slot++) add(slot, 10);
  };
}

/** Returns three nodes under this load, of which the leader is 90% busy. */
async function loadedCluster(pattern: LoadPattern): Promise<SimCluster> {
  const cluster = new SimCluster(11);
  await cluster.form(3, 3);
  const leader = cluster.leader();
  const { clock } = cluster.machine(leader).node!.node.environment;
  for (const number of MEMBERS) {
    const { node } = cluster.machine(number).node!;
    node.policy.mayMigrate = true;
    const isLeader = (): boolean => node.system.replica.isLeader;
    let [busyMs, lastMs] = [0, clock.monotonicMs()];
    node.loadStats.loopBusyMs = () => {
      const nowMs = clock.monotonicMs();
      busyMs += (nowMs - lastMs) * (isLeader() ? 0.9 : 0.2);
      lastMs = nowMs;
      return busyMs;
    };
    node.loadStats.loads.isMapped = true;
    const tick = node.loadStats.loads.tick.bind(node.loadStats.loads);
    node.loadStats.loads.tick = () => {
      pattern((slot, commands) => node.loadStats.loads.add(slot, false, commands));
      tick();
    };
  }
  return cluster;
}

function slotsOf(cluster: SimCluster): number[] {
  const shards = [...cluster.machine(1).node!.node.shards.values()];
  return shards.map(({ replica }) => replica.keyspace.ownership.count);
}

test("shards a busy cluster so that the shards have equal load", async () => {
  const cluster = await loadedCluster(firstSlots(SLOT_COUNT / 8));
  await cluster.until("three shards have work", () => {
    const counts = slotsOf(cluster);
    return counts.length === 3 && counts.every((count) => count > 500);
  });
  const { balancer, planWriter } = cluster.machine(2).node!.node;
  expect(planWriter.balanceChanges()).toMatchObject([
    { change: "divide", reason: "node 1 is 90% busy, and 2 of 3 nodes have spare CPU capacity" },
  ]);
  await cluster.until("all is at rest", () => balancer.recommendation() === "the load is balanced");
});

test("rebalances within a minute if a tenth of the slots get 90% of the load", async () => {
  const tenth = Math.floor(SLOT_COUNT / 10);
  let isHot = false;
  const cluster = await loadedCluster((add) => {
    for (let slot = 0; slot < SLOT_COUNT; slot++) add(slot, isHot && slot < tenth ? 81 : 1);
  });
  const { node } = cluster.machine(cluster.leader()).node!;
  await cluster.world.settle(node.sharding.change((plan) => reshardedPlan(plan, 3, MEMBERS)));
  await cluster.until("each has a third", () => slotsOf(cluster).every((count) => count > 5000));
  isHot = true;
  await cluster.until("each has its part of them", () => {
    const hot = [...node.shards.values()].map(({ replica }) => {
      const { ownership } = replica.keyspace;
      return [...Array(tenth).keys()].filter((slot) => ownership.has(slot)).length;
    });
    return hot.every((count) => count > tenth * 0.27 && count < tenth * 0.4);
  });
  expect(node.planWriter.balanceChanges().map(({ change }) => change)).toEqual(["even"]);
});

test("restarts its wait after an operator changes the plan", async () => {
  const cluster = await loadedCluster(firstSlots(SLOT_COUNT));
  const { node } = cluster.machine(cluster.leader()).node!;
  const { clock } = node.environment;
  await cluster.until("it would divide", () => typeof node.balancer.recommendation() !== "string");
  const beganMs = clock.wallMs();
  await cluster.until("it is nearly sure", () => clock.wallMs() > beganMs + 12_000);
  await cluster.world.settle(node.sharding.change((plan) => withNewShards(plan, 1, MEMBERS)));
  const changedMs = clock.wallMs();
  await cluster.until("it acts", () => node.planWriter.balanceChanges().length > 0);
  expect(node.planWriter.balanceChanges()[0]!.atMs - changedMs).toBeGreaterThanOrEqual(10_000);
});

test("only logs its recommendation in advise mode", async () => {
  const cluster = await loadedCluster(firstSlots(SLOT_COUNT));
  for (const number of MEMBERS) cluster.machine(number).node!.node.policy.mode = "advise";
  const { lines } = cluster.machine(cluster.leader());
  await cluster.until("it says so", () =>
    lines.some(({ message }) => message === "balancer: rebalancing recommended"),
  );
  expect(slotsOf(cluster)).toEqual([SLOT_COUNT]);
  expect(cluster.machine(3).node!.node.balancer.recommendation()).toMatchObject({
    kind: "divide",
  });
});
