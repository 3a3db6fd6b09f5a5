// Tests the plans and the errors that an operator's request for a split results in.
import { expect, test } from "vitest";
import {
  plannedOwners,
  type ShardPlan,
  SINGLE_SHARD_PLAN,
  reshardedPlan,
  withoutShard,
  withSlotsAt,
  withSplit,
} from "../shard-plan.ts";
import { type OperatorSplit, planOperatorSplit } from "./split-request.ts";

const HALVES = reshardedPlan(SINGLE_SHARD_PLAN, 2, [1]);
const SCATTERED = withSlotsAt(HALVES, 1, [[8194, 16_380]])!;

/** Returns each shard's slots and source after the request, or the error reply. */
function split(plan: ShardPlan, request: OperatorSplit, present = plan): string[] | string {
  const changed = planOperatorSplit(plan, request, plannedOwners(present));
  if (typeof changed === "string") return changed;
  return changed.shards.map(({ slots, splitFrom }) => {
    const ranges = slots.map((range) => range.join("-")).join(" ");
    return splitFrom === undefined ? ranges : `${ranges} from ${splitFrom}`;
  });
}

test("the source keeps the first of the equal parts", () => {
  expect(split(SINGLE_SHARD_PLAN, { id: 1, parts: 3 })).toEqual([
    "0-5461",
    "5462-10922 from 1",
    "10923-16383 from 1",
  ]);
  expect(split(SCATTERED, { id: 2, parts: 2 }).slice(1)).toEqual([
    "8192-8193 16381-16381",
    "16382-16383 from 2",
  ]);
});

test("the given slots go to one new shard, even if their ranges overlap", () => {
  const slots = [
    [50, 99],
    [0, 60],
  ] as const;
  expect(split(HALVES, { id: 1, slots })).toEqual(["100-8191", "8192-16383", "0-99 from 1"]);
});

test("a slot that has yet to migrate is split off instead", () => {
  expect(split(HALVES, { id: 1, slots: [[16_383, 16_383]] }, SINGLE_SHARD_PLAN)).toEqual([
    "0-8191",
    "8192-16382",
    "16383-16383 from 1",
  ]);
});

test.each<[string, ShardPlan, OperatorSplit]>([
  ["ERR there is no shard 3", HALVES, { id: 3, parts: 2 }],
  ["ERR shard 2 is being removed", withoutShard(HALVES, 2)!, { id: 2, parts: 2 }],
  ["ERR shard 2 has 5 slots, which is too few for 6 parts", SCATTERED, { id: 2, parts: 6 }],
  ["ERR slot 8192 belongs to shard 2, not 1", HALVES, { id: 1, slots: [[8000, 9000]] }],
  ["ERR a cluster can have at most 1024 shards", HALVES, { id: 1, parts: 1024 }],
  [
    "TRYAGAIN shard 3 is still being split off shard 1",
    withSplit(HALVES, 1, [[[0, 9]]]),
    { id: 3, parts: 2 },
  ],
  [
    "TRYAGAIN the slots of the abandoned shard 7 are being recovered",
    { ...HALVES, recovery: [{ shard: 7, successor: 2 }] },
    { id: 1, parts: 2 },
  ],
])("rejects with %s", (error, plan, request) => {
  expect(split(plan, request)).toContain(error);
});
