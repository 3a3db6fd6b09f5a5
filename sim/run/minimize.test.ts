// Tests the minimization of failing seeds.
import { describe, expect, test } from "vitest";
import { minimize } from "./minimize.ts";
import type { SeedReport, Omissions } from "./run-seed.ts";

/** Returns a fake run with the faults 1 to `count`, which fails if all of `needed` occur. */
function replayOf(count: number, needed: readonly number[]) {
  return async (without: Omissions): Promise<SeedReport> => {
    const happened = Array.from({ length: count }, (_, at) => at + 1).filter(
      (n) => !without.has(n),
    );
    const fails = needed.every((number) => happened.includes(number));
    const finding = { rule: "disk is bounded", atMs: 1, text: "" } as const;
    return {
      seed: 1,
      spec: { seed: 1 },
      workloads: [],
      scenario: "",
      limits: {},
      nodes: 3,
      findings: fails ? [finding] : [],
      undecided: [],
      schedule: happened.map((number) => `0..1 ms #${number} something`),
      faults: [],
      simulatedMs: 0,
      wallMs: 0,
      cpuMs: 0,
      commands: 0,
      events: 0,
      digest: "",
      checks: [],
      checkedOperations: [],
      failpoints: [],
    };
  };
}

describe("failure minimization", () => {
  test.each([
    { count: 20, needed: [7] },
    { count: 20, needed: [3, 17] },
    { count: 1, needed: [1] },
    { count: 9, needed: [] },
  ])("reduces $count faults to $needed", async ({ count, needed }) => {
    const replay = replayOf(count, needed);
    const { report } = await minimize(await replay(new Set()), replay, 200);
    expect(report.findings).toHaveLength(1);
    expect(report.schedule).toEqual(needed.map((number) => `0..1 ms #${number} something`));
  });

  test("keeps only the lowered limits that the failure needs", async () => {
    const replay = async (without: Omissions): Promise<SeedReport> => {
      const report = await replayOf(4, [2])(without);
      const left = ["snapshotsMax", "messageBytesMax"].filter((name) => !without.has(name));
      const limits = Object.fromEntries(left.map((name) => [name, 1]));
      return { ...report, limits, findings: left[0] === "snapshotsMax" ? report.findings : [] };
    };
    const { report } = await minimize(await replay(new Set()), replay, 200);
    expect(report.limits).toEqual({ snapshotsMax: 1 });
    expect(report.schedule).toEqual(["0..1 ms #2 something"]);
  });

  test("stops at the maximum number of runs, and returns the best result so far", async () => {
    const replay = replayOf(100, [1, 50, 99]);
    const { runs, report } = await minimize(await replay(new Set()), replay, 5);
    expect(runs).toBe(5);
    expect(report.findings).toHaveLength(1);
  });
});
