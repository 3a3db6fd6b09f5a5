// Tests the checker for client-side caching.
import { expect, test } from "vitest";
import { checkClientCaches } from "./client-caching.ts";

test("reports a cached value that differs from the current value", () => {
  const fine = { key: "a", connection: 1, cached: "2", value: "2" };
  const missing = { key: "b", connection: 1, cached: null, value: null };
  const wrong = { key: "a", connection: 2, cached: "1", value: "2" };
  expect(checkClientCaches(9, [fine, missing])).toEqual({
    checkedCount: 9,
    findings: [],
    undecided: [],
  });
  expect(checkClientCaches(9, [fine, wrong]).findings).toEqual([
    { rule: "stale value still cached", text: "connection 2 has 1 for a, which is 2" },
  ]);
});
