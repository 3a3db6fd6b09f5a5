// Checks the protocol of shard splits in its abstract model, and that it needs each of its rules.
import { expect, test } from "vitest";
import { playSplit, type SplitRule, type Violation } from "./split.ts";

const SEEDS = Array.from({ length: 5_000 }, (_, at) => at + 1);

test("no schedule loses a write, elects a leader without data, or stops serving the slot", () => {
  expect(SEEDS.filter((seed) => playSplit(seed) !== null)).toEqual([]);
});

test.each<[SplitRule, Violation]>([
  [1, "a read misses a write"],
  [2, "the slot is stuck"],
  [3, "a leader has no data"],
  [4, "a read misses a write"],
  [5, "a read misses a write"],
  [6, "a read misses a write"],
])("without invariant %i, %s", (rule, violation) => {
  expect(SEEDS.some((seed) => playSplit(seed, rule) === violation)).toBe(true);
});
