// The steps of the quick and the full test tier. vitest.config.ts assigns test files to projects.
import { countsOf, seedOffsetOf } from "../../test/support/scale.ts";
import type { Priority } from "./programs.ts";
import type { Steps } from "./steps.ts";
import { NPM } from "../portable.mjs";

/** The command that runs a TypeScript program of this repository from its source. */
export function fromSource(...args: string[]): string[] {
  return [process.execPath, ...args];
}

function script(name: string): string[] {
  return [...NPM, "run", "--silent", name];
}

/** Builds dist/ if it is stale. */
export function build(steps: Steps): Promise<boolean> {
  return steps.check("build", [process.execPath, "tools/setup.mjs"]);
}

/** Checks formatting, types, lint rules and the conventions of this repository. */
export async function checkSources(steps: Steps): Promise<void> {
  await steps.check("format", script("format:check"));
  await steps.check("types", script("check"));
  await steps.check("lint", script("lint"));
  await steps.check("tidy", script("tidy"));
}

/** Checks for unused files, exports and dependencies. */
export async function checkUnused(steps: Steps): Promise<void> {
  await steps.check("knip", script("knip"));
}

type SeedKind = "short" | "replayed" | "long";

/** Runs the simulator with the numbers of seeds that the test scale specifies. */
export async function simulate(
  steps: Steps,
  jobs: number,
  kinds: readonly SeedKind[] = ["short", "replayed", "long"],
  priority?: Priority,
): Promise<void> {
  const { simulatorSeeds, shortSimulatorSeeds, replayedSeeds } = countsOf(steps.environment);
  const first = 1 + seedOffsetOf(steps.environment);
  const runs = {
    short: [shortSimulatorSeeds, first, ["--short"]],
    replayed: [replayedSeeds, first + shortSimulatorSeeds, ["--short", "--replay"]],
    long: [simulatorSeeds, first, []],
  } as const;
  for (const kind of kinds) {
    const [seeds, from, flags] = runs[kind];
    if (seeds === 0) continue;
    const options = [...flags, "--from", `${from}`, "--seeds", `${seeds}`, "--jobs", `${jobs}`];
    const command = fromSource("sim/main.ts", ...options, "--no-minimize");
    await steps.check(`simulator, ${seeds} ${kind} seeds from ${from}`, command, priority);
  }
}

/**
 * Runs the tests of real processes. Those with timing assertions run with nothing else in parallel.
 */
export async function testProcesses(steps: Steps, args: readonly string[] = []): Promise<void> {
  await steps.test("process tests", { projects: ["process"], args });
  await steps.test("timed tests", { projects: ["timed"], args });
}

/** The steps of `npm test`. */
export async function quickTier(steps: Steps): Promise<void> {
  await Promise.all([
    steps.test("unit tests", { projects: ["unit", "scaled"] }),
    checkSources(steps).then(() => simulate(steps, 1)),
  ]);
  await steps.test("smoke tests", { projects: ["smoke"] });
  if (steps.tally.totals.skipped > 0 && process.platform === "linux") {
    const skipped = steps.tally.files.filter((file) => file.skipped.length > 0);
    steps.tally.fail(
      "the quick tier must skip nothing",
      skipped.map(({ path }) => path).join("\n"),
    );
  }
}

/** A worker retains the fixtures of the files that it has run, up to 7 GB for all slow tests. */
const SLOW_PARTS = 3;

/** Runs the slow and the scaled tests, in parts with workers of their own. */
export async function testSlow(steps: Steps): Promise<void> {
  for (let part = 1; part <= SLOW_PARTS; part++) {
    const args = [`--shard=${part}/${SLOW_PARTS}`];
    await steps.test(`slow tests, part ${part}`, { projects: ["scaled", "slow"], args });
  }
}

/** The steps of `npm run test:full`. */
export async function fullTier(steps: Steps): Promise<void> {
  // Real processes often wait. Seeds use that time, because their results do not depend on speed.
  // The short ones come last, so that both workers finish together.
  const seeds = simulate(steps, 2, ["long", "replayed", "short"], "idle");
  await steps.test("process tests", { projects: ["process"] });
  // The slow tests leave no idle time, and each simulating process needs gigabytes of memory.
  await seeds;
  await Promise.all([testSlow(steps), checkUnused(steps)]);
  await steps.test("timed tests", { projects: ["timed"] });
}
