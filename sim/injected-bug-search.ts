// `npm run sim -- --bug`: searches for seeds with which injected bugs break the expected rules.
import { performance } from "node:perf_hooks";
import type { SimOptions } from "./options.ts";
import { BUG_REPRODUCTIONS, type BugReproduction, runSpecOf } from "./injected-bug-seeds.ts";
import { isExpected, formatRule } from "./run/expected.ts";
import { INJECTED_BUGS, injectBug } from "./run/inject-bug.ts";
import { runSeed, type SeedReport } from "./run/run-seed.ts";
import { SeedPool, type SeedTask } from "./run/pool.ts";
import { formatFinding } from "./run/summary.ts";
import { PrintedTranscript } from "./run/transcript.ts";

type Print = (text: string) => void;

/** Searches for, surveys or traces the requested bugs. Returns how many of them were not found. */
export async function searchInjectedBugs(options: SimOptions, print: Print): Promise<number> {
  const { injected, overrides, trace } = options;
  if (options.ordinary) return surveyOrdinary(options, print);
  if (injected !== "all") injectBug(injected);
  const entries = Object.entries(BUG_REPRODUCTIONS).filter(
    ([bug]) => injected === "all" || injected === bug,
  );
  if (entries.length === 0) {
    throw new Error(`another test finds ${injected}: see docs/internals/simulation.md`);
  }
  let missed = 0;
  for (const [bug, own] of entries) {
    const entry = { ...own, ...overrides };
    const isFound = await (trace ? traceSeed : search)(bug, entry, options, print);
    if (!isFound) missed++;
  }
  return missed;
}

/**
 * Counts the ordinary runs that find each bug. The count is meaningful only if the same seeds pass
 * without a bug, because any finding counts.
 */
async function surveyOrdinary(options: SimOptions, print: Print): Promise<number> {
  const { injected, overrides, from, seeds, survey } = options;
  let missed = 0;
  for (const bug of injected === "all" ? INJECTED_BUGS : [injected]) {
    injectBug(bug);
    const tasks = Array.from({ length: seeds }, (_, at) => ({
      ...overrides,
      seed: from + at,
      without: [],
      bug,
    }));
    const hits: string[] = [];
    let runs = 0;
    await new SeedPool(options.jobs).run(tasks.values(), (result) => {
      runs++;
      if (result.kind === "error") print(`${bug}: seed ${result.seed}: ${result.text}`);
      else if (result.report.findings.length > 0)
        hits.push(`  seed ${result.report.seed}: ${formatRule(result.report.findings[0]!)}`);
      return survey || hits.length === 0;
    });
    print([`${bug}: found by ${hits.length} of ${runs} ordinary seeds`, ...hits].join("\n"));
    if (hits.length === 0) missed++;
  }
  return missed;
}

function finds(entry: BugReproduction, { findings }: SeedReport): boolean {
  const { stopAt } = runSpecOf(entry);
  return findings.some((finding) => isExpected(finding, stopAt));
}

async function traceSeed(
  bug: string,
  entry: BugReproduction,
  { from }: SimOptions,
  print: Print,
): Promise<boolean> {
  injectBug(bug);
  const report = await runSeed(runSpecOf(entry, from), new Set(), new PrintedTranscript(print));
  for (const finding of report.findings) print(formatFinding(finding));
  return finds(entry, report);
}

function* tasksOf(bug: string, entry: BugReproduction, options: SimOptions): Generator<SeedTask> {
  const { from, seeds, minutes } = options;
  const endMs = minutes === 0 ? Infinity : performance.now() + minutes * 60_000;
  for (let seed = from; seed < from + seeds && performance.now() < endMs; seed++) {
    yield { ...runSpecOf(entry, seed), without: [], bug };
  }
}

async function search(
  bug: string,
  entry: BugReproduction,
  options: SimOptions,
  print: Print,
): Promise<boolean> {
  const reports: SeedReport[] = [];
  await new SeedPool(options.jobs).run(tasksOf(bug, entry, options), (result) => {
    if (result.kind === "error") {
      print(`${bug}: seed ${result.seed} failed in the simulator: ${result.text}`);
      return true;
    }
    reports.push(result.report);
    return options.survey || !finds(entry, result.report);
  });
  // The number of events measures the cost of a seed independently of the machine.
  const hits = reports.filter((each) => finds(entry, each)).toSorted((a, b) => a.events - b.events);
  const seconds = (reports.reduce((sum, { cpuMs }) => sum + cpuMs, 0) / 1000).toFixed(1);
  print(`${bug}: found by ${hits.length} of ${reports.length} seeds, ${seconds} s of CPU time`);
  const misses = reports.filter((each) => !hits.includes(each));
  for (const rule of new Set(misses.flatMap(({ findings }) => findings.map(formatRule)))) {
    print(`  does not count: ${rule}`);
  }
  const [cheapest] = hits;
  if (cheapest === undefined) return false;
  print(`  ${bug}: ${JSON.stringify({ ...entry, seed: cheapest.seed })},`);
  return true;
}
