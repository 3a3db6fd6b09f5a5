// Tests that the change feed checkers reject invalid histories.
import { expect, test } from "vitest";
import { startOf } from "../../src/cluster/changefeed/position.ts";
import {
  checkFeedSteps,
  checkKeyVersions,
  type SeenChange,
  summarizeChange,
  type FeedStep,
} from "./change-feed.ts";

function set(timeMs: number, value = "v", version = `${timeMs}.0`): SeenChange {
  const command = ["SET", "k", value].map((word) => Buffer.from(word));
  return summarizeChange(startOf(timeMs), {
    event: "set",
    database: 0,
    key: command[1]!,
    command,
    version,
  });
}

function step(afterMs: number, to: SeenChange | number, wantsAll = true): FeedStep {
  const [until, delivered] = typeof to === "number" ? [startOf(to), null] : [to.at, to];
  return {
    reader: "a reader",
    after: startOf(afterMs),
    until,
    delivered,
    mustReceive: () => wantsAll,
  };
}

function violatedRules(other: FeedStep): string[] {
  return checkFeedSteps([step(0, set(1)), step(1, set(2)), other]).findings.map(({ rule }) => rule);
}

test("accepts a reader that receives the same changes, or skips filtered ones", () => {
  expect([step(1, set(2)), step(2, 9), step(0, 9, false)].flatMap(violatedRules)).toEqual([]);
});

test("reports two different changes with the same ID", () => {
  expect(violatedRules(step(1, set(2, "w")))).toEqual(["an ID identifies one change"]);
});

test("reports a reader that skips a change before a later change or position", () => {
  expect(violatedRules(step(0, set(2)))).toEqual(["no change is skipped"]);
  expect(violatedRules(step(1, 2))).toEqual(["no change is skipped"]);
});

test("compares key versions numerically", () => {
  const [early, late] = [set(1, "v", "9.10"), set(2, "v", "10.2")];
  expect(checkKeyVersions("a reader", [early, early, late])).toEqual([]);
  expect(checkKeyVersions("a reader", [late, early])).toHaveLength(1);
});
