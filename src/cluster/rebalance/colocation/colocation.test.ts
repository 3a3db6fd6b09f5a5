// Tests which slots count as related, how they form sets, and that changes of the plan keep them.
import { afterEach, expect, test } from "vitest";
import { changeLimits, limits } from "../../../base/limits/limits.ts";
import { SLOT_COUNT, slotOfKey } from "../../../base/slot.ts";
import { withEqualSplits } from "../planner/choose-splits.ts";
import { type PlanRecommendation, recommendByLoad } from "../planner/load-recommendations.ts";
import {
  decodePlan,
  encodePlan,
  plannedOwners,
  reshardedPlan,
  type ShardPlan,
  SINGLE_SHARD_PLAN,
} from "../shard-plan.ts";
import { planOperatorSplit } from "../split/split-request.ts";
import { crossShardRatioOf, KeyUseStats, prefixOf, relatedPairsOf } from "./key-use-stats.ts";
import { SetKeeper } from "./set-keeper.ts";
import { withSlotsTogether } from "./slot-moves.ts";
import { partsWithWholeSets, withPairs } from "./slot-sets.ts";

const THREE = reshardedPlan(SINGLE_SHARD_PLAN, 3, [1, 2, 3]);
const keys = (...names: string[]): Buffer[] => names.map((name) => Buffer.from(name));
const ownersOf = (plan: ShardPlan | string, slots: number[]): number[] =>
  slots.map((slot) => plannedOwners(plan as ShardPlan)[slot]!);

afterEach(() => changeLimits({}));

test.each([
  ["bull:mail:wait", "bull:mail:*"],
  ["rq:job:af31:log", "rq:job:*"],
  ["user:17:name", "user:*"],
  ["celery", "celery"],
  ["celery-task-meta-af31", "celery-task-meta-*"],
  ["größe\u001B[2J", "größe*"],
  ["x".repeat(100), `${"x".repeat(48)}*`],
])("the prefix of %j is %j", (key, prefix) => {
  expect(prefixOf(Buffer.from(key))).toBe(prefix);
});

test("finds a rare fixed pair among random ones, and forgets it", () => {
  const stats = new KeyUseStats({ ownerOf: (slot) => slot, owners: [1, 2] });
  for (let at = 0; at < 6_000; at++) {
    stats.addOperation(at % 300 === 0 ? keys("b", "a") : keys(`x:${at}`, `y:${at}`), 100);
    stats.addOperation([], 300);
  }
  const loads = new Float64Array(SLOT_COUNT);
  const use = stats.report();
  expect(relatedPairsOf(use, loads)).toEqual([keys("b", "a").map((key) => slotOfKey(key))]);
  expect(crossShardRatioOf(use)).toBeCloseTo(0.25);
  // Both keys are mostly used without the other.
  expect(relatedPairsOf(use, loads.fill(10_000))).toEqual([]);
  for (let second = 0; second < 300; second++) stats.tick();
  expect(stats.report()).toMatchObject({ operations: 0, pairs: [], prefixes: [] });
});

test("with one shard, reports only the related keys that a split would separate", () => {
  const stats = new KeyUseStats({ ownerOf: () => 1, owners: [1] });
  for (let at = 0; at < 100; at++) {
    stats.addOperation(keys("queue:high", "queue:low"), 100, true);
    stats.addOperation(keys("{mail}:wait", `{mail}:${at}`), 100, true);
    stats.addOperation(keys(`user:${at}`, `cart:${at}`), 100, false);
  }
  expect(stats.report()).toMatchObject({ crossShardOperations: 0, prefixes: [] });
  for (let at = 0; at < 100; at++)
    stats.addOperation(keys("bull:mail:wait", "bull:mail:active", `bull:mail:${at}`), 1, true);
  expect(stats.report()).toMatchObject({
    crossShardOperations: 100,
    prefixes: [{ prefix: "bull:mail:*", rate: 100 }],
  });
  for (let second = 0; second < 60; second++) stats.tick();
  expect(stats.report()).toMatchObject({ crossShardOperations: 0, prefixes: [] });
});

test("joins pairs into sets, and displaces only idle sets at the limit", () => {
  expect(
    withPairs(
      [[1, 2]],
      [
        [2, 3],
        [8, 9],
      ],
    ),
  ).toEqual([
    [1, 2, 3],
    [8, 9],
  ]);
  changeLimits({ slotSetSlotsMax: 4 });
  expect(
    withPairs(
      [
        [1, 2],
        [3, 4],
      ],
      [
        [5, 6],
        [7, 8],
        [3, 4],
      ],
    ),
  ).toEqual([
    [3, 4],
    [5, 6],
  ]);
});

test("splits keep a set whole, unless an operator names its slots or nothing else is left", () => {
  const set = [6_000, 12_000, 16_000];
  const plan = decodePlan(encodePlan({ ...SINGLE_SHARD_PLAN, sets: [set] }));
  const owners = plannedOwners(plan);
  expect(ownersOf(withEqualSplits(plan, new Map([[1, 3]])), set)).toEqual([2, 2, 2]);
  expect(ownersOf(planOperatorSplit(plan, { id: 1, parts: 3 }, owners), set)).toEqual([2, 2, 2]);
  const named = planOperatorSplit(plan, { id: 1, slots: [[12_000, 12_000]] }, owners);
  expect(ownersOf(named, set)).toEqual([1, 2, 1]);
  expect(partsWithWholeSets([[[1, 1]], [[2, 2]]], [[1, 2]])).toEqual([[[1, 1]], [[2, 2]]]);
});

test("a migration for load moves a set as one slot", () => {
  const set = [10, 500, 1_000, 1_500];
  const loads = new Float64Array(SLOT_COUNT).fill(100, 0, 1_600);
  const nodes = [1, 2, 3].map((id) => {
    return {
      id,
      busyPermille: 900,
      runPermille: 0,
      clientBytes: 0,
      host: `${id}`,
      cores: 2,
      commands: 1,
      isMapped: true,
    };
  });
  const shardsOfSet = (plan: ShardPlan): number => {
    const demand = () => ({ loads, crossSlotPermille: 0 });
    const result = recommendByLoad({
      plan,
      nodes,
      hasWorkers: false,
      leaderOf: (id) => id,
      demand,
    });
    return new Set(ownersOf((result as PlanRecommendation).plan, set)).size;
  };
  expect(shardsOfSet(THREE)).toBeGreaterThan(1);
  expect(shardsOfSet({ ...THREE, sets: [set] })).toBe(1);
});

test("slots move to the largest one, if they can migrate and fit there", () => {
  const bytes = limits.slotBytesMax;
  const slots = [
    { slot: 16_000, shard: 3, bytes: bytes * 9 },
    { slot: 6_000, shard: 2, bytes },
    { slot: 0, shard: 1, bytes },
  ];
  expect(ownersOf(withSlotsTogether(THREE, slots, new Map()), [0, 1, 6_000])).toEqual([3, 1, 3]);
  expect(withSlotsTogether(THREE, slots, new Map(), bytes)).toContain("more than 64 MiB");
  const placed = { ...THREE, shards: THREE.shards.with(1, { ...THREE.shards[1]!, nodes: [2] }) };
  const full = new Map([[3, { bytes: bytes * 10, heldBytes: bytes * 9, leftMs: 0, cores: 2 }]]);
  expect(withSlotsTogether(placed, slots, full)).toContain("node 3 lacks the capacity");
});

test("sets that move together share the capacity of a node", async () => {
  const shards = THREE.shards.with(0, { ...THREE.shards[0]!, nodes: [1] });
  let plan: ShardPlan = { ...THREE, shards, isOwn: true, isOriginKnown: true };
  const sized = [16_000, 16_001, 0, 1].map((slot) => ({ slot, shard: slot > 1 ? 3 : 1, bytes: 6 }));
  const capacities = new Map([[3, { bytes: 100, heldBytes: 80, leftMs: 0, cores: 2 }]]);
  let sick: number | undefined = 3;
  let full: number | undefined = 2;
  const unused = {
    members: [],
    splitBytes: 0,
    failureDomainOf: () => expect.unreachable(),
    sizeOf: () => expect.unreachable(),
  };
  const keeper = new SetKeeper(
    { waitFactor: 0, sizeView: () => ({ ...unused, plan, capacities }) },
    { sickTargetOf: () => sick, blockedTargetOf: () => full },
    { rebalance: async (_before, change) => void (plan = change.plan) },
    { measure: () => Promise.resolve(sized) },
  );
  await keeper.check(plan, [[0, 16_000]], 0);
  expect([keeper.obstacle, ...ownersOf(plan, [0])]).toEqual(["node 3 is sick", 1]);
  sick = undefined;
  // The migration would wait for this node forever, although the measured slots fit.
  await keeper.check(plan, [[0, 16_000]], 0);
  expect(ownersOf(plan, [0])).toEqual([1]);
  full = undefined;
  await keeper.check(
    plan,
    [
      [0, 16_000],
      [1, 16_001],
    ],
    0,
  );
  expect(new Set(ownersOf(plan, [0, 1]))).toEqual(new Set([1, 3]));
  expect(keeper.obstacle).toContain("node 3 lacks the capacity");
});
