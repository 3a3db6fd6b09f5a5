// Tests the rollback checker on handwritten histories.
import { expect, test } from "vitest";
import type { Outcome } from "./history.ts";
import { checkRollbacks, type RollbackAction, type RollbackOperation } from "./rollback.ts";

type Line = readonly [at: number, kind: RollbackAction["kind"], told: Outcome | number[]];

function rulesOf(...lines: readonly Line[]): string[] {
  // oxlint-disable-next-line no-map-spread -- a few operations
  const history = lines.map(([at, kind, told], client): RollbackOperation => {
    const result = Array.isArray(told)
      ? { outcome: "ok" as const, reply: told }
      : { outcome: told, reply: null };
    const times = { invokedAt: at, returnedAt: at + 1 };
    return { client, ...times, keys: ["a", "b"], action: { kind }, ...result };
  });
  return checkRollbacks(history).findings.map(({ rule }) => rule);
}

test("accepts an indeterminate increment whether or not it is visible", () => {
  expect(
    rulesOf([0, "increment", "unknown"], [2, "read", [0, 0]], [4, "increment", [2, 2]]),
  ).toEqual([]);
});

test("reports each kind of anomaly under its own rule", () => {
  const failedIsSeen = ["failed write visible"];
  expect(rulesOf([0, "increment", "failed"], [2, "read", [1, 1]])).toEqual(failedIsSeen);
  expect(rulesOf([0, "failing increment", "unknown"], [2, "read", [1, 1]])).toEqual(failedIsSeen);
  expect(rulesOf([0, "failing increment", [1, 1]])).toEqual(["failure not reported"]);
  expect(rulesOf([0, "increment", [1, 0]])).toEqual(["partial write visible"]);
  expect(rulesOf([0, "increment", [1, 1]], [2, "read", [0, 0]])).toEqual([
    "acknowledged write lost",
  ]);
  expect(rulesOf([0, "increment", [1, 1]], [0, "increment", [1, 1]])).toContain(
    "duplicate increment result",
  );
});
