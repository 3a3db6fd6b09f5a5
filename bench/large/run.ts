// `npm run large`: runs failure and maintenance scenarios on a cluster with a production-sized data
// set. Exits with status 1 if data was lost, a node exited unexpectedly, or a limit was exceeded.
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { Lab } from "../../test/support/lab.ts";
import { ProcessCluster } from "../../test/support/process-cluster.ts";
import { BENCHMARK_CLUSTER } from "../servers/kvorum.ts";
import {
  SCENARIOS,
  type LargeScenario,
  type ScenarioResult,
  type ScenarioContext,
} from "./scenarios.ts";
import { fill, verifySample } from "./fill.ts";
import type { LoadReport } from "./load.ts";
import { untilInSync } from "./nodes.ts";
import { helpText, type LargeOptions, readOptions } from "./options.ts";
import { Probe } from "./probe.ts";

const LOAD = new URL("load.ts", import.meta.url);
/** The number of keys that are verified on each node at the end. */
const SAMPLES = 5_000;
/** The highest acceptable `PING` latency during any scenario. */
const PING_MS_MAX = 100;

const startedMs = performance.now();

function log(line: string): void {
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  process.stderr.write(`${String(seconds).padStart(5)} s  ${line}\n`);
}

/** Prints the results of a scenario, and returns how many of them exceeded their limit. */
function printResults(title: string, results: readonly ScenarioResult[]): number {
  process.stdout.write(`${title}\n`);
  let missed = 0;
  for (const { what, value, unit, must } of results) {
    const isMissed = must !== undefined && !(value <= must);
    if (isMissed) missed++;
    const limit = must === undefined ? "" : `  (must: ${round(must)})${isMissed ? "  MISSED" : ""}`;
    process.stdout.write(`  ${what.padEnd(36)} ${round(value)} ${unit}${limit}\n`);
  }
  return missed;
}

function round(value: number): string {
  return value >= 100 ? value.toFixed(0) : value.toPrecision(3);
}

async function requestReport(load: ChildProcess, what: "report" | "end"): Promise<LoadReport> {
  load.send(what);
  const [report] = (await once(load, "message")) as [LoadReport];
  return report;
}

function loadResults(report: LoadReport): ScenarioResult[] {
  const failed = Object.entries(report.errors).map(([word, count]) => `${word} ${count}`);
  log(`load: ${report.writes} writes, ${report.connections} connections; ${failed.join(", ")}`);
  return [
    { what: "longest write", value: report.longestMs, unit: "ms" },
    { what: "acknowledged and lost", value: report.wrong.length, unit: "", must: 0 },
  ];
}

async function runScenario(
  scenario: LargeScenario,
  context: ScenarioContext,
  load: ChildProcess,
): Promise<number> {
  log(scenario.title);
  await context.probe.takeLongestMs();
  await requestReport(load, "report");
  const results = await scenario.run(context);
  const pingMs = await context.probe.takeLongestMs();
  const ping = { what: "longest PING", value: pingMs, unit: "ms", must: PING_MS_MAX };
  const missed = printResults(scenario.title, [
    ...results,
    ping,
    ...loadResults(await requestReport(load, "report")),
  ]);
  context.cluster.expectNoExits();
  return missed;
}

async function run(options: LargeOptions): Promise<number> {
  const lab = new Lab("disk");
  const load = fork(LOAD, { execArgv: process.execArgv });
  const probe = new Probe();
  try {
    const cluster = await ProcessCluster.start(lab, {
      ...BENCHMARK_CLUSTER,
      formation: "join",
      fsync: options.fsync,
    });
    for (const index of cluster.others()) await untilInSync(cluster, index);
    let loggedKeys = 0;
    await fill(cluster.ports[0]!, options, (keys) => {
      if (keys - loggedKeys < options.keys / 10) return;
      loggedKeys = keys;
      log(`${keys.toLocaleString("en-US")} keys are there`);
    });
    for (const port of cluster.ports) probe.add(port);
    const { clients, writtenBytesPerSecond: bytesPerSecond } = options;
    load.send({ ports: cluster.ports, clients, bytesPerSecond });
    const context = { cluster, options, probe, log };
    let missed = 0;
    const wanted = options.acts.length === 0 ? SCENARIOS.map(({ name }) => name) : options.acts;
    for (const scenario of SCENARIOS)
      if (wanted.includes(scenario.name)) missed += await runScenario(scenario, context, load);
    const report = await requestReport(load, "end");
    const wrong = await Promise.all(
      cluster.ports.map((port) => verifySample(port, options, SAMPLES)),
    );
    missed += printResults("in the end", [
      ...loadResults(report),
      { what: "values that differ", value: wrong.flat().length, unit: "", must: 0 },
    ]);
    return missed;
  } finally {
    load.kill();
    probe.stop();
    await lab.close();
  }
}

/** Runs the scenario with its own command line, and returns whether it succeeded. */
export async function runLarge(args: readonly string[]): Promise<boolean> {
  const options = readOptions(args);
  if (options.isHelp) process.stdout.write(helpText);
  return options.isHelp || (await run(options)) === 0;
}
