// Tests the lines of `kvorum status` about cross-shard operations.
import { expect, test } from "vitest";
import { crossShardLines } from "./cross-shard-text.ts";

const REPORT = { permille: 125, perSecond: 40, remedy: "Use a tag", gatherFailure: "" };

test("shows the prefixes only if the user may see them, and a failure in any case", () => {
  expect(crossShardLines(REPORT, [{ prefix: "bull:*", permille: 900 }])).toEqual([
    "12.5% of operations cross shards (40 per second), with the keys bull:* (90%). Use a tag",
  ]);
  expect(crossShardLines(REPORT, null)).toEqual([
    "12.5% of operations cross shards (40 per second). Use a tag",
  ]);
  const idle = { ...REPORT, remedy: "", gatherFailure: "why" };
  expect(crossShardLines(idle, null)).toEqual(["warning: why"]);
});
