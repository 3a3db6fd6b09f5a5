// Tests the checks of whether a cluster has the layout that a `kvorum shard` command requested.
import { expect, test } from "vitest";
import type { ShardList, ListedShard } from "./shard-list.ts";
import { moveGoal, removeGoal, reshardGoal, splitGoal } from "./shard-wait.ts";

const IDLE_SHARD = { leader: 1, voters: [1], keys: 0, bytes: 0, comingSlots: 0, goingSlots: 0 };

function shardListOf(...shares: (readonly [slots: string, slotCount: number])[]): ShardList {
  const shards = shares.map(([slots, slotCount], at): ListedShard => {
    return Object.assign(
      { id: at + 1, slots, slotCount, largeSlots: [], leaves: false, splittingFrom: 0 },
      IDLE_SHARD,
    );
  });
  return { movesFromMs: 0, shards };
}

const EVEN = shardListOf(["0-5461", 5462], ["5462-10922", 5461], ["10923-16383", 5461]);
const BY_HAND = shardListOf(["1-99 200-16383", 16_283], ["0 100-199", 101], ["", 0]);

test("reshard requires the given number of shards, with equal shares", () => {
  expect(reshardGoal(3)(EVEN)).toBeNull();
  expect(reshardGoal(4)(EVEN)).toBe("the number of shards is 3, not 4");
  expect(reshardGoal(3)(BY_HAND)).toBe("shards have from 0 to 16283 slots");
});

test("move requires the shard to own all given slots", () => {
  expect(moveGoal(2, ["0", "100-150", "199"])(BY_HAND)).toBeNull();
  expect(moveGoal(2, ["0", "100-200"])(BY_HAND)).toBe("shard 2 does not own all of 100-200");
  expect(moveGoal(3, ["0"])(BY_HAND)).toBe("shard 3 does not own all of 0");
  expect(moveGoal(4, ["0"])(BY_HAND)).toBe("there is no shard 4");
});

test("split requires new shards that own slots", () => {
  const before = shardListOf(["0-16383", 16_384]);
  expect(splitGoal(before, 2)(EVEN)).toBeNull();
  expect(splitGoal(before, 2)(BY_HAND)).toBe("the number of new shards with slots is 1, not 2");
});

test("remove requires the shard to be gone", () => {
  expect(removeGoal(4)(EVEN)).toBeNull();
  expect(removeGoal(3)(EVEN)).toBe("shard 3 still exists");
});
