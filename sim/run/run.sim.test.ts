// Tests that simulated runs are deterministic, and that their checkers work.
import { describe, expect, onTestFinished, test } from "vitest";
import { SimRun } from "./run.ts";
import { NoTranscript } from "./transcript.ts";
import { planOf, runSeed } from "./run-seed.ts";
import { injectBug } from "./inject-bug.ts";
import { moreSeeds } from "../../test/support/scale.ts";

const COMMANDS = 150;

const SEEDS = [3, 4, ...moreSeeds(1, 2, 5)];

describe("a run", () => {
  test.each(SEEDS)("with seed %i gives the same digest twice", async (seed) => {
    const first = await runSeed({ seed, commands: COMMANDS });
    const second = await runSeed({ seed, commands: COMMANDS });
    expect(second.digest).toBe(first.digest);
    expect(second.schedule).toEqual(first.schedule);
    expect(first.findings).toEqual([]);
    expect(first.commands).toBeGreaterThanOrEqual(COMMANDS / 10);
  });

  test("with the job workload completes each job once and on time", async () => {
    const { findings, failpoints } = await runSeed({ seed: 1, commands: 300, workload: "job" });
    expect(findings).toEqual([]);
    expect(new Map(failpoints).get("release.proposed")).toBeGreaterThan(10);
  });

  // Ordinary runs divide their commands among several workloads, and rarely combine all of this.
  test.each([
    ["search", 102],
    ["search equivalence", 103],
  ])("with the workload %s is right through splits and failovers", async (workload, seed) => {
    const { findings, faults, failpoints } = await runSeed({
      seed,
      workload,
      short: true,
      commands: 40,
      splits: true,
      onDisk: true,
      tuning: { faultNames: ["kill", "isolate", "split step", "pause"], thinkMs: 100 },
      limits: { searchSegmentRowsMax: 4, searchSliceStepsMax: 2 },
    });
    expect(findings).toEqual([]);
    expect(faults).not.toEqual([]);
    expect(new Map(failpoints).get("search.paused")).toBeGreaterThan(10);
  });

  test("with a different seed has a different digest", async () => {
    const first = await runSeed({ seed: 1, commands: COMMANDS });
    const second = await runSeed({ seed: 3, commands: COMMANDS });
    expect(first.digest).not.toBe(second.digest);
  });

  test("at its memory limit evicts only expendable keys, and detects otherwise", async () => {
    const plan = { ...planOf({ seed: 7 }), workloads: ["cache", "scan"] };
    expect(plan.knobs.maxMemoryPolicy).toBe("volatile-lru");
    const right = await new SimRun(plan, new NoTranscript()).run();
    expect(right.findings).toEqual([]);
    expect(right.checkCounts.get("keys are evicted only at the memory limit")).toBeGreaterThan(0);
    const knobs = { ...plan.knobs, maxMemoryPolicy: "allkeys-lru" } as const;
    const wrong = await new SimRun({ ...plan, knobs }, new NoTranscript()).run();
    expect(wrong.findings.map(({ rule }) => rule)).toContain("scans return all existing keys");
  });

  test("that exceeds its event budget stops with a finding", async () => {
    const plan = { ...planOf({ seed: 1, short: true }), eventsMax: 1_000 };
    const { findings, events } = await new SimRun(plan, new NoTranscript()).run();
    expect(findings.map(({ rule }) => rule)).toEqual(["a run stays within its event budget"]);
    expect(events).toBeLessThan(2 * plan.eventsMax);
  });

  test.each([false, true])("has a plan that no injected bug changes (short: %s)", (short) => {
    const plans = () => Array.from({ length: 50 }, (_, seed) => planOf({ seed, short }));
    const ordinary = plans();
    injectBug("forwardedTwice");
    onTestFinished(() => injectBug(""));
    expect(plans()).toEqual(ordinary);
  });
});
