// Tests how reports describe pending splits.
import { expect, test } from "vitest";
import { changePhrases, migratingSlotCount, splittingShardsOf } from "./pending-splits.ts";

test("the slots of a pending split do not count as migrating", () => {
  const shards = [
    { id: 1, comingSlots: 0, goingSlots: 107, splittingFrom: 0 },
    { id: 2, comingSlots: 7, goingSlots: 0, splittingFrom: 0 },
    { id: 3, comingSlots: 60, goingSlots: 0, splittingFrom: 1 },
    { id: 4, comingSlots: 40, goingSlots: 0, splittingFrom: 1 },
  ];
  expect(migratingSlotCount(shards)).toBe(7);
  expect(splittingShardsOf(shards)).toEqual([1]);
  expect(shards.map((shard) => changePhrases(shard, shards))).toEqual([
    ["being split", "7 outgoing"],
    ["7 incoming"],
    ["splitting off shard 1"],
    ["splitting off shard 1"],
  ]);
});
