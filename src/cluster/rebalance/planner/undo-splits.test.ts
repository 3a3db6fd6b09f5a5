// Tests when the balancer undoes its splits, into which shard, and for how long.
import { expect, test } from "vitest";
import { limits } from "../../../base/limits/limits.ts";
import { mayColocate } from "../colocation/set-keeper.ts";
import {
  checkPlanChange,
  reshardedPlan,
  type ShardPlan,
  SINGLE_SHARD_PLAN,
} from "../shard-plan.ts";
import { slotOwnersIn } from "./choose-splits.ts";
import { backoffReason, isShardingCostly, recommendUndo, undonePlan } from "./undo-splits.ts";

const MEMBERS = [1, 2, 3];
const PLAN = { ...reshardedPlan(SINGLE_SHARD_PLAN, 3, MEMBERS), isOwn: true, isOriginKnown: true };
const DAY_MS = 86_400_000;
const useOf = (crossShardOperations: number, operations: number) => {
  return { operations, crossShardOperations, pairs: [], prefixes: [], gatherFailure: "" };
};

test("sharding is costly only if many operations cross shards, and often", () => {
  const uses = [useOf(6_000, 100_000), useOf(4_000, 100_000), useOf(100, 100)];
  expect(uses.map(isShardingCostly)).toEqual([true, false, false]);
});

test.each([
  { result: "10% of the operations cross shards" },
  { plan: { isOwn: false }, movesSets: false, result: "an operator chose them" },
  { plan: { chosen: "shards" as const }, result: "an operator chose them" },
  { plan: { isOriginKnown: false }, result: "10% of the operations cross shards" },
  {
    plan: {
      isOriginKnown: false,
      shards: PLAN.shards.with(1, { ...PLAN.shards[1]!, nodes: MEMBERS }),
    },
    movesSets: false,
    result: "an operator may have chosen the layout under an earlier release",
  },
  { host: "same", result: "the worker processes need them" },
  { up: 2, result: "a node is down" },
  { bytes: 700, result: "the data is too large for one shard" },
  { splitBytes: 500, result: "the data is too large for one shard" },
  { busyPermille: 900, result: "the load is too high for one leader" },
])("$result (%#)", ({ plan, host, up = 3, bytes = 1_000, splitBytes = 1_000, ...rest }) => {
  const view = {
    plan: { ...PLAN, ...plan },
    members: MEMBERS,
    splitBytes,
    failureDomainOf: (id: number) => ({ host: host ?? `${id}`, zone: "" }),
    capacities: new Map(MEMBERS.map((id) => [id, { bytes, heldBytes: 300, leftMs: 0, cores: 2 }])),
    sizeOf: () => ({ bytes: 100, addressedPermille: 0, largeSlots: [] }),
  };
  const nodes = Array.from({ length: up }, () => ({ busyPermille: rest.busyPermille ?? 300 }));
  const result = recommendUndo(view, useOf(1_000, 10_000), nodes);
  expect(typeof result === "string" ? result : result.reason).toBe(rest.result);
  expect(mayColocate(view.plan)).toBe(rest.movesSets ?? true);
});

test("merges around a large slot, and not if two cannot migrate", () => {
  const large = { slot: 16_000, shard: 3, bytes: limits.slotBytesMax + 1 };
  const merged = undonePlan(PLAN, [large], 0) as ShardPlan;
  checkPlanChange(PLAN, merged);
  expect(slotOwnersIn(merged)).toMatchObject([{ id: 3 }]);
  const other = { ...large, slot: 6_000, shard: 2 };
  expect(undonePlan(PLAN, [large, other], 0)).toBe("slot 6000 is too large to migrate");
});

test("each merge doubles the time without a split", () => {
  const slots = [{ slot: 16_000, shard: 3, bytes: 1 }];
  const first = undonePlan(PLAN, slots, 0) as ShardPlan;
  expect(backoffReason(first, 0)).toContain("24 h");
  expect(backoffReason(first, DAY_MS)).toBeNull();
  const second = undonePlan({ ...PLAN, undone: first.undone! }, slots, DAY_MS) as ShardPlan;
  expect(backoffReason(second, DAY_MS)).toContain("48 h");
});
