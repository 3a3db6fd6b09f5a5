// Tests how a run's lowered limits are chosen, and that they do not leak into other runs.
import { expect, test } from "vitest";
import { limitDefinitions, limits } from "../../src/base/limits/limits.ts";
import { pickLimits, LIMIT_NAMES, formatLimits } from "./limits.ts";
import { runSeed } from "./run-seed.ts";

test("limits are picked from their ranges, and each is lowered in only some runs", () => {
  const plans = Array.from({ length: 200 }, (_, seed) => pickLimits(seed));
  expect(plans).toEqual(Array.from({ length: 200 }, (_, seed) => pickLimits(seed)));
  const ever = LIMIT_NAMES.filter((name) => plans.some((plan) => name in plan));
  expect(ever).toContain("snapshotSectionBytesMax");
  for (const name of ever) {
    const [least, most] = limitDefinitions[name].simulatedRange!;
    const values = plans.flatMap((plan) => plan[name] ?? []);
    expect(values.length).toBeLessThan(plans.length / 2);
    expect(Math.min(...values)).toBeGreaterThanOrEqual(least);
    expect(Math.max(...values)).toBeLessThanOrEqual(most);
  }
});

test("a run uses the given limits, and restores the previous values afterward", async () => {
  const { snapshotsMax } = limits;
  const play = { seed: 3, commands: 10, workload: "string", limits: { snapshotsMax: 7 } };
  const report = await runSeed(play);
  expect(report.limits).toMatchObject({ snapshotsMax: 7 });
  expect(limits.snapshotsMax).toBe(snapshotsMax);
  const without = await runSeed(play, new Set(["snapshotsMax"]));
  expect(without.limits).not.toHaveProperty("snapshotsMax");
});

test("limits are formatted in the syntax of --limit", () => {
  expect(formatLimits({ snapshotsMax: 1, longReadKeys: 3 })).toBe("snapshotsMax=1 longReadKeys=3");
});
