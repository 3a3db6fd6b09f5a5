// Tests the recommendations by load, and that they converge.
import { expect, test } from "vitest";
import { SLOT_COUNT } from "../../../base/slot.ts";
import {
  type ShardPlan,
  plannedOwners,
  plannedSlotCount,
  reshardedPlan,
  SINGLE_SHARD_PLAN,
  withNewShards,
  withSplit,
} from "../shard-plan.ts";
import {
  type PlanRecommendation,
  recommendByLoad,
  type SlotDemand,
} from "./load-recommendations.ts";
import { shardLoadsOf } from "./balance-slots.ts";

const VOTERS = [1, 2, 3];
const EVEN: SlotDemand = { loads: new Float64Array(SLOT_COUNT).fill(1), crossSlotPermille: 0 };

/** Returns loads in which the first tenth of the slots has nine tenths of the total. */
function hotTenth(): Float64Array {
  const tenth = Math.floor(SLOT_COUNT / 10);
  return new Float64Array(SLOT_COUNT).map((_, slot) => (slot < tenth ? 81 : 1));
}

interface Situation {
  readonly plan?: ShardPlan;
  readonly busy?: readonly number[];
  readonly demand?: SlotDemand;
  readonly machines?: readonly string[];
  readonly cores?: number;
  readonly isMapped?: boolean;
  readonly hasWorkers?: boolean;
  /** The commands per second of the first node, and the time that it spends running them. */
  readonly commands?: number;
  readonly runPermille?: number;
  readonly clientBytes?: number;
}

function recommend({
  plan = SINGLE_SHARD_PLAN,
  busy = [900, 100, 100],
  demand = EVEN,
  machines = [],
  cores = 0,
  isMapped = true,
  hasWorkers = false,
  commands = 1000,
  runPermille = 0,
  clientBytes = 0,
}: Situation): PlanRecommendation | string {
  const nodes = busy.map((busyPermille, place) => ({
    id: place + 1,
    busyPermille,
    host: machines[place] ?? `${place}`,
    cores,
    commands: place === 0 ? commands : 0,
    runPermille: place === 0 ? runPermille : 0,
    clientBytes: place === 0 ? clientBytes : 0,
    isMapped,
  }));
  const leaderOf = (shard: number): number => ((shard - 1) % nodes.length) + 1;
  return recommendByLoad({ plan, nodes, leaderOf, hasWorkers, demand: () => demand });
}

/** Returns the load of each shard relative to the mean. */
function shares(plan: ShardPlan, loads: Float64Array): number[] {
  const ids = plan.shards.filter(({ leaves }) => leaves !== true).map(({ id }) => id);
  const shards = shardLoadsOf(plannedOwners(plan), ids, loads);
  const mean = shards.reduce((sum, { work }) => sum + work, 0) / shards.length;
  return shards.map(({ work }) => work / mean);
}

test.each([
  { busy: [300, 100, 100], why: "node 1 is 30% busy, which is below the threshold for sharding" },
  { busy: [900, 800, 800], why: "node 1 is 90% busy, but no other host has spare CPU capacity" },
  { busy: [900], why: "the cluster has only one node and one shard" },
])("keeps a single shard if sharding would not help: $why", ({ busy, why }) => {
  expect(recommend({ busy })).toBe(why);
});

test("nodes on one host take over load only if the host has idle cores", () => {
  const machines = ["a", "a", "a"];
  expect(recommend({ machines })).toContain("no other host has spare CPU capacity");
  expect(recommend({ machines, cores: 2 })).toContain("no other host has spare CPU capacity");
  expect(recommend({ machines, cores: 4 })).toMatchObject({ kind: "divide" });
  const beside = { machines: ["a", "b", "b"], busy: [900, 400, 400] };
  expect(recommend({ ...beside, cores: 1 })).toContain("no other host has spare CPU capacity");
  expect(recommend({ ...beside, cores: 2 })).toMatchObject({ kind: "divide" });
});

test.each([
  { load: "single GETs", commands: 30_000, runPermille: 30, cost: 90 },
  { load: "pipelined cheap reads", commands: 200_000, runPermille: 800, cost: 600 },
  { load: "large values", commands: 1_000, runPermille: 400, clientBytes: 5e8, cost: 103 },
  { load: "a small part of its work", commands: 100, runPermille: 100, cost: 0 },
])("does not shard if one node would forward $load", ({ cost, ...load }) => {
  expect(recommend({ ...load, isMapped: false })).toContain(
    `would save ${load.runPermille / 10}% of its time, and cost about ${cost}%. Use the Node.js`,
  );
});

test("shards for any client if its commands cost much more to run than to forward", () => {
  const costly = { isMapped: false, commands: 5_000, runPermille: 700 };
  expect(recommend(costly)).toMatchObject({ kind: "divide" });
  const demand = { ...EVEN, crossSlotPermille: 200 };
  expect(recommend({ ...costly, demand })).toContain("use keys in multiple slots");
  const hot = { ...EVEN, loads: EVEN.loads.map((_, slot) => (slot === 7 ? 5_000 : 0)) };
  expect(recommend({ ...costly, demand: hot })).toContain("most commands use one hash slot");
});

test("does not shard if many commands have keys in several slots", () => {
  const demand = { ...EVEN, crossSlotPermille: 200 };
  expect(recommend({ demand })).toBe(
    "node 1 is 90% busy, but 20% of the commands use keys in multiple slots",
  );
});

test("splits a busy shard across the nodes that have spare CPU capacity", () => {
  const advice = recommend({}) as PlanRecommendation;
  expect(advice).toMatchObject({
    kind: "divide",
    reason: "node 1 is 90% busy, and 2 of 3 nodes have spare CPU capacity",
  });
  expect(advice.plan.shards.map(({ slots }) => slots.length)).toEqual([1, 1, 1]);
  for (const share of shares(advice.plan, EVEN.loads)) expect(share).toBeCloseTo(1, 1);
  // The new plan needs no further change.
  expect(recommend({ plan: advice.plan, busy: [400, 400, 400] })).toBe("the load is balanced");
});

test("splits the busiest shard for an added node", () => {
  const plan = reshardedPlan(SINGLE_SHARD_PLAN, 3, VOTERS);
  const loads = EVEN.loads.map((_, slot) => (slot > 11_000 ? 2 : 1));
  const demand = { loads, crossSlotPermille: 0 };
  const advice = recommend({ plan, busy: [900, 900, 900, 10], demand }) as PlanRecommendation;
  expect(advice.kind).toBe("divide");
  expect(advice.plan.shards.slice(0, 2)).toEqual(plan.shards.slice(0, 2));
  expect(advice.plan.shards[3]).toMatchObject({ splitFrom: 3, isPending: true });
  for (const share of shares(advice.plan, loads)) expect(share).toBeCloseTo(1, 1);
});

test("a few expensive commands neither migrate slots nor decide where a shard is split", () => {
  const loads = new Float64Array(SLOT_COUNT).fill(1, 0, 50);
  const demand = { loads, crossSlotPermille: 0 };
  const { plan } = recommend({ demand }) as PlanRecommendation;
  expect(plan.shards.map(plannedSlotCount)).toEqual([5461, 5462, 5461]);
  expect(recommend({ plan, demand })).toMatch(/but the cluster serves few commands$/);
});

test("leaves an empty system shard empty, even if the plan names no nodes", () => {
  const thirds = [[[0, 5460]], [[5461, 10_921]], [[10_922, 16_383]]] as const;
  const plan = { ...withSplit(SINGLE_SHARD_PLAN, 1, thirds), isOwn: true };
  for (const busy of [
    [20, 10, 10],
    [600, 600, 600],
  ]) {
    expect(recommend({ plan, busy })).toBe("the load is balanced");
  }
});

test("leaves unequal shards alone if their leaders have equal loads", () => {
  const parts = [[[0, 5460]], [[5461, 10_921]], [[10_922, 13_652]]] as const;
  const plan = withSplit(SINGLE_SHARD_PLAN, 1, parts);
  expect(recommend({ plan, busy: [600, 600, 600] })).toMatch(/but the nodes have similar loads$/);
});

test("spreads hot slots while migrating few of them", () => {
  const plan = reshardedPlan(SINGLE_SHARD_PLAN, 3, VOTERS);
  const demand = { loads: hotTenth(), crossSlotPermille: 0 };
  const advice = recommend({ plan, busy: [900, 100, 100], demand }) as PlanRecommendation;
  expect(advice.kind).toBe("even");
  expect(Math.max(...shares(advice.plan, demand.loads))).toBeLessThan(1.2);
  const before = plannedOwners(plan);
  const moved = plannedOwners(advice.plan).filter((owner, slot) => owner !== before[slot]);
  expect(moved.length).toBeLessThan(SLOT_COUNT / 8);
  expect(recommend({ plan: advice.plan, busy: [500, 500, 500], demand })).toBe(
    "the load is balanced",
  );
});

test("reports a single hot slot instead of migrating it", () => {
  const plan = reshardedPlan(SINGLE_SHARD_PLAN, 3, VOTERS);
  const loads = new Float64Array(SLOT_COUNT);
  loads[7] = 10_000;
  const advice = recommend({ plan, busy: [900, 10, 10], demand: { loads, crossSlotPermille: 0 } });
  expect(advice).toContain("but migrating slots would not help. The busiest slot is 7");
});

test("merges automatic shards at low load, but not those of an operator", () => {
  const plan = reshardedPlan(SINGLE_SHARD_PLAN, 3, VOTERS);
  const busy = [20, 10, 10];
  expect(recommend({ plan, busy })).toBe("the load is balanced");
  const advice = recommend({ plan: { ...plan, isOwn: true }, busy }) as PlanRecommendation;
  expect(advice.kind).toBe("join");
  expect(advice.plan.shards.filter(({ leaves }) => leaves !== true)).toHaveLength(1);
});

test("balances 1000 shards on 100 nodes with one change, and then stops", () => {
  const nodes = Array.from({ length: 100 }, () => 600);
  const plan = reshardedPlan(withNewShards(SINGLE_SHARD_PLAN, 999, VOTERS), 1000, VOTERS);
  const loads = new Float64Array(SLOT_COUNT).map((_, slot) =>
    slot >= 5_000 && slot < 7_000 ? 20 : 1,
  );
  const demand = { loads, crossSlotPermille: 0 };
  const advice = recommend({ plan, busy: nodes, demand }) as PlanRecommendation;
  expect(advice.kind).toBe("even");
  expect(Math.max(...shares(advice.plan, loads))).toBeLessThan(1.5);
  const next = recommend({ plan: advice.plan, busy: nodes, demand });
  expect(next).toContain("but the nodes have similar loads");
});

test("gives each worker a shard regardless of load, and empties the system shard", () => {
  const machines = ["a", "a", "b", "b"];
  const calm = [10, 10, 10, 10];
  const advice = recommend({ busy: calm, machines, hasWorkers: true }) as PlanRecommendation;
  expect(advice).toMatchObject({ kind: "workers", reason: expect.stringMatching(/^4 nodes /) });
  const [first, ...others] = advice.plan.shards;
  expect(first!.slots).toEqual([]);
  expect(others.map((shard) => plannedSlotCount(shard))).toEqual([4096, 4096, 4096, 4096]);
  const settled = { plan: advice.plan, busy: calm, machines, hasWorkers: true };
  expect(recommend(settled)).toBe("the load is balanced");
  const grown = recommend({ ...settled, busy: [...calm, 10, 10] }) as PlanRecommendation;
  expect(grown.plan.shards.slice(1).map(plannedSlotCount)).toEqual([
    2048, 2048, 4096, 4096, 2048, 2048,
  ]);
});

test("does not shard for workers if an operator has put all slots in one shard", () => {
  const divided = withNewShards(SINGLE_SHARD_PLAN, 2, VOTERS);
  const joined = { ...reshardedPlan(divided, 1, VOTERS), isOwn: false };
  expect(joined.shards.length).toBe(3);
  expect(recommend({ plan: joined, hasWorkers: true })).toMatch(
    /^an operator assigned all slots to one shard/,
  );
});

test("recommends nothing if no node that can lead is up", () => {
  expect(recommend({ busy: [] })).toBe("no node that can be a leader is up");
});
