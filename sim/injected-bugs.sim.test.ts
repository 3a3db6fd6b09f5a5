// Each injected bug breaks the rule that it is meant to break. Without this check, a simulator that
// can no longer find anything would look like one that has nothing to find.
import { afterEach, describe, expect, test } from "vitest";
import { BUG_REPRODUCTIONS, type BugReproduction, runSpecOf } from "./injected-bug-seeds.ts";
import { isExpected, formatRule } from "./run/expected.ts";
import { injectBug } from "./run/inject-bug.ts";
import { runSeed } from "./run/run-seed.ts";

/** The seeds to try if the recorded seed has gone stale, which any product change can cause. */
const FALLBACK_SEEDS = [1, 2, 3, 4, 5, 6];

interface SearchResult {
  /** The first seed that broke an expected rule, or null if none did. */
  readonly seed: number | null;
  /** The rules that the seeds before it broke. */
  readonly others: readonly string[];
}

async function findBug(
  entry: BugReproduction,
  fallbacks: readonly number[],
): Promise<SearchResult> {
  const others = new Set<string>();
  for (const seed of new Set([entry.seed, ...fallbacks])) {
    const spec = runSpecOf(entry, seed);
    const { findings } = await runSeed(spec);
    if (findings.some((each) => isExpected(each, spec.stopAt)))
      return { seed, others: [...others] };
    for (const finding of findings) others.add(formatRule(finding));
  }
  return { seed: null, others: [...others] };
}

afterEach(() => injectBug(""));

describe("injected bugs", () => {
  test.each(Object.entries(BUG_REPRODUCTIONS))("%s is found", async (bug, entry) => {
    injectBug(bug);
    const { seed, others } = await findBug(entry, FALLBACK_SEEDS);
    const advice = `Run "npm run sim -- --bug ${bug}" and update sim/injected-bug-seeds.ts.`;
    const instead = `Other findings: ${others.join("; ") || "none"}.`;
    expect(seed, `No seed broke "${formatRule(entry)}". ${instead} ${advice}`).not.toBeNull();
    if (seed !== entry.seed) console.warn(`Seed ${entry.seed} of ${bug} is stale. ${advice}`);
  });

  test("a server exit with another cause does not count", async () => {
    injectBug("acknowledgedBeforeSync");
    const entry = BUG_REPRODUCTIONS.acknowledgedBeforeSync;
    const { seed } = await findBug(entry, FALLBACK_SEEDS);
    const rule = "no unexpected server exit";
    const unrelated = { ...entry, rule, cause: "TypeError", equivalents: [] } as const;
    const outcome = await findBug({ ...unrelated, seed: seed! }, []);
    expect(outcome.seed).toBeNull();
    expect(outcome.others).not.toEqual([]);
  });

  test("an unknown bug name is rejected", () => {
    expect(() => injectBug("nothing")).toThrow('unknown injected bug "nothing"');
  });
});
