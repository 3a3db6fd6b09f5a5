// Runs scenarios one after another, and saves the results after each.
import { release } from "node:os";
import { inspect } from "node:util";
import { type Results, writeResults } from "./report/results.ts";
import { formatSamples } from "./report/text.ts";
import type { Run, Scenario } from "./run.ts";

/** Adds to `results`, and returns the names of the scenarios that failed. */
export async function runScenarios(
  run: Run,
  scenarios: readonly Scenario[],
  results: Results,
  commit: string,
  print: (text: string) => void,
): Promise<string[]> {
  const origin = { date: new Date().toISOString().split("T")[0]!, commit, linux: release() };
  const failed: string[] = [];
  for (const scenario of scenarios) {
    print(`${scenario.name}: ${scenario.title.replaceAll("`", "")}`);
    const startMs = performance.now();
    try {
      const samples = await scenario.measure(run);
      print(formatSamples(samples));
      results.scenarios[scenario.name] = { ...origin, samples };
      if (run.options.results !== null) writeResults(run.options.results, results);
    } catch (error) {
      print(`  FAILED: ${inspect(error)}`);
      failed.push(scenario.name);
      await run.stopAll();
    }
    print(`  took ${((performance.now() - startMs) / 1000).toFixed(0)} s\n`);
  }
  await run.stopAll();
  return failed;
}
