// Tests that a batch of seeds notices a checker that never checks anything.
import { expect, test } from "vitest";
import type { SeedReport } from "./run-seed.ts";
import { SeedSummary } from "./summary.ts";

function reportWith(checked: Record<string, number>): SeedReport {
  const lists = { findings: [], undecided: [], workloads: [], faults: [], checks: [] };
  const rest = { failpoints: [], crashes: [], limits: {}, scenario: "" };
  return { ...lists, ...rest, checkedOperations: Object.entries(checked) } as unknown as SeedReport;
}

test("a checker is idle if it has had more than 40 runs and no operation", () => {
  const summary = new SeedSummary();
  summary.add(reportWith({ idle: 0, once: 1, rare: 0 }));
  for (let run = 2; run <= 40; run++) summary.add(reportWith({ idle: 0, once: 0 }));
  expect(summary.idleCheckers).toEqual([]);
  summary.add(reportWith({ idle: 0, once: 0 }));
  expect(summary.idleCheckers).toEqual(["idle"]);
});
