// The entry point of `npm run bench:compare`, which compares builds of Kvorum with each other and
// with Redis precisely enough to judge a single optimization.
import { writeFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { parsePositive, splitNames } from "../options.ts";
import { Children } from "../servers/children.ts";
import { kvorumPath } from "../servers/kvorum.ts";
import { bullMqWorkload } from "./bullmq-workload.ts";
import { commandWorkloads } from "./command-workloads.ts";
import { type Contender, kvorumBuild, peers } from "./contender.ts";
import {
  measureCold,
  measureIdle,
  measureIdleShards,
  measureStartup,
  measureWarm,
  type Run,
  type Samples,
} from "./measure.ts";
import { chartOf } from "./chart.ts";
import { formatSamples, markdownOf } from "./report.ts";

const workloads = [bullMqWorkload, ...commandWorkloads];
const NAMES = [...workloads.map(({ name }) => name), "startup", "idle", "idle-shards"];
const IDLE_ROUNDS = 6;
const STARTUP_ROUNDS = 11;

const HELP = `Usage: npm run bench:compare -- [options]

Runs equal numbers of operations on each server, in alternating rounds. Prints medians, and ratios
with their 95% confidence intervals.

  --workloads NAMES     a comma-separated list (default: all)
${workloads.map(({ name, title }) => `      ${name.padEnd(18)}${title}\n`).join("")}\
      startup           CPU time until a server is ready
      idle, idle-shards CPU time of one idle node, and of three with 1 or 64 shards
  --build NAME=COMMAND  another build to compare with, such as old=../old/bin/kvorum; repeatable
  --peers NAMES         other products: redis, valkey, kvrocks (default: redis; "" for none)
                        REDIS_SERVER and KVROCKS select other executables
  --chart FILE          write an SVG chart of the warm throughput, and print a Markdown table
  --warm N              rounds on a warm server (default 40; 0 for none)
  --cold N              rounds that each start a new server (default 6; 0 for none)
`;

function parseBuild(text: string): Contender {
  const [, name, command] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (command === undefined) throw new RangeError(`--build: ${text} is not NAME=COMMAND`);
  return kvorumBuild(name!, command.split(" "));
}

function peerNamed(name: string): Contender {
  const peer = peers.find((each) => each.name === name);
  if (peer === undefined) throw new RangeError(`--peers: ${name} is not redis, valkey or kvrocks`);
  return peer;
}

function parseRounds(option: string, text: string): number {
  return text === "0" ? 0 : parsePositive(option, text, true);
}

/** The warm results of each workload, by its title. */
const results = new Map<string, Samples>();

async function report(run: Run, name: string, cold: number, warm: number): Promise<void> {
  const print = (...args: Parameters<typeof formatSamples>): void =>
    void process.stdout.write(formatSamples(...args));
  if (name === "startup") print("Until ready", await measureStartup(run, STARTUP_ROUNDS));
  if (name === "idle") print("Idle", await measureIdle(run, IDLE_ROUNDS));
  if (name === "idle-shards")
    print("Three idle nodes, by number of shards", await measureIdleShards(run, IDLE_ROUNDS));
  const workload = workloads.find((each) => each.name === name);
  if (workload === undefined) return;
  const { title, operations, coldSlices } = workload;
  const first = `first ${(operations * coldSlices).toLocaleString("en")}`;
  if (cold > 0) print(`${title}: ${first}`, await measureCold(run, workload, cold));
  if (warm === 0) return;
  const samples = await measureWarm(run, workload, warm);
  results.set(title, samples);
  print(`${title}: warm`, samples);
}

const { values } = parseArgs({
  options: {
    workloads: { type: "string", default: NAMES.join() },
    build: { type: "string", multiple: true, default: [] },
    peers: { type: "string", default: "redis" },
    chart: { type: "string" },
    warm: { type: "string", default: "40" },
    cold: { type: "string", default: "6" },
    help: { type: "boolean", default: false },
  },
});
if (values.help) process.stdout.write(HELP);
else {
  const names = splitNames(values.workloads);
  const unknown = names.find((name) => !NAMES.includes(name));
  if (unknown !== undefined)
    throw new RangeError(`--workloads: ${unknown} is not a workload; see --help`);
  const [cold, warm] = [parseRounds("cold", values.cold), parseRounds("warm", values.warm)];
  const builds = [...values.build.map(parseBuild), kvorumBuild("kvorum", [kvorumPath])];
  const run = {
    children: new Children(),
    contenders: [...splitNames(values.peers).map(peerNamed), ...builds],
  };
  try {
    for (const name of names) await report(run, name, cold, warm);
    if (values.chart !== undefined) {
      writeFileSync(values.chart, chartOf(results));
      process.stdout.write(markdownOf(results));
    }
  } finally {
    await run.children.close();
  }
}
