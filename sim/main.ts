// The entry point of `npm run sim`. Runs simulations from seeds, and prints each failure with the
// command that reproduces it.
import { writeFileSync } from "node:fs";
import { performance } from "node:perf_hooks";
import { HELP, parseOptions, type SimOptions } from "./options.ts";
import { searchInjectedBugs } from "./injected-bug-search.ts";
import { minimize } from "./run/minimize.ts";
import { runSeed, type SeedReport, type Omissions } from "./run/run-seed.ts";
import { type SeedResult, SeedPool, type SeedTask } from "./run/pool.ts";
import { formatFailure, SeedSummary } from "./run/summary.ts";
import { PrintedTranscript } from "./run/transcript.ts";

/** The maximum number of runs that are spent on minimizing one failure. */
const MINIMIZE_RUNS_MAX = 60;
/** The number of failures that are printed in full. Further failures get one line each. */
const DETAILED_FAILURES_MAX = 5;
const PROGRESS_EVERY_MS = 5_000;

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

function* tasksOf(options: SimOptions): Generator<SeedTask> {
  const endMs = options.minutes === 0 ? Infinity : performance.now() + options.minutes * 60_000;
  const { from, seeds, commands, fault, onDisk, splits, load, trial, limits } = options;
  for (let seed = from; seed < from + seeds; seed++) {
    if (performance.now() >= endMs) return;
    yield { seed, commands, fault, onDisk, splits, load, trial, limits, without: [], planted: "" };
  }
}

async function reportFailure(report: SeedReport, options: SimOptions): Promise<void> {
  if (!options.minimize) {
    print(formatFailure(report, new Set()));
    return;
  }
  const replay = (without: Omissions): Promise<SeedReport> =>
    runSeed({ ...options, seed: report.seed }, without);
  const { report: least, without } = await minimize(report, replay, MINIMIZE_RUNS_MAX);
  print(formatFailure(least, without));
}

/** Runs all seeds. Returns the number of failed seeds plus the number of undecided checks. */
async function runSeeds(options: SimOptions): Promise<number> {
  const summary = new SeedSummary();
  const failures: SeedReport[] = [];
  let broken = 0;
  const startedMs = performance.now();
  let lastProgressMs = startedMs;
  const onResult = (result: SeedResult): boolean => {
    if (result.kind === "error") {
      broken++;
      print(
        `seed ${result.seed} FAILED: npm run sim -- --seed ${result.seed} --trace\n${result.text}`,
      );
      return true;
    }
    summary.add(result.report);
    for (const text of result.report.undecided)
      print(`seed ${result.report.seed} undecided: ${text}`);
    if (result.report.findings.length > 0) {
      failures.push(result.report);
      // The details follow at the end, which can be hours away.
      process.stderr.write(`seed ${result.report.seed}: ${result.report.findings[0]!.rule}\n`);
    }
    if (performance.now() - lastProgressMs > PROGRESS_EVERY_MS && process.stderr.isTTY) {
      lastProgressMs = performance.now();
      process.stderr.write(`\r${summary.seeds} seeds, ${summary.failed + broken} failed `);
    }
    return true;
  };
  await new SeedPool(options.jobs).run(tasksOf(options), onResult);
  for (const report of failures.slice(0, DETAILED_FAILURES_MAX))
    await reportFailure(report, options);
  for (const report of failures.slice(DETAILED_FAILURES_MAX)) {
    print(`seed ${report.seed} FAILED: ${report.findings[0]!.rule}`);
  }
  print(summary.format(performance.now() - startedMs, options.jobs));
  if (options.json !== "") writeFileSync(options.json, JSON.stringify({ summary, failures }));
  return failures.length + broken + summary.undecided;
}

async function traceSeed(options: SimOptions): Promise<number> {
  const report = await runSeed(
    { ...options, seed: options.from },
    new Set(),
    new PrintedTranscript(print),
  );
  if (report.findings.length > 0) print(formatFailure(report, new Set()));
  for (const text of report.undecided) print(`undecided: ${text}`);
  print(`digest ${report.digest}, ${report.events} events, ${report.wallMs.toFixed(0)} ms`);
  return report.findings.length + report.undecided.length;
}

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2));
  if (options.help) {
    print(HELP);
    return 0;
  }
  if (options.injected !== "") return searchInjectedBugs(options, print);
  return options.trace ? traceSeed(options) : runSeeds(options);
}

main().then(
  (failures) => process.exit(failures === 0 ? 0 : 1),
  (error: unknown) => {
    process.stderr.write(`sim: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(2);
  },
);
