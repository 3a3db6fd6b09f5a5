// The entry point of `npm run bench:compare`, which compares builds of Kvorum with each other and
// with Redis precisely enough to judge a single optimization.
import { parseArgs } from "node:util";
import { parsePositive, splitNames } from "../options.ts";
import { Children } from "../servers/children.ts";
import { kvorumPath } from "../servers/kvorum.ts";
import { bullMqWorkload } from "./bullmq-workload.ts";
import { commandWorkloads } from "./command-workloads.ts";
import { type Contender, kvorumBuild, redis } from "./contender.ts";
import { measureCold, measureIdle, measureStartup, measureWarm, type Run } from "./measure.ts";
import { formatSamples } from "./report.ts";

const workloads = [bullMqWorkload, ...commandWorkloads];
const NAMES = [...workloads.map(({ name }) => name), "startup", "idle"];
const IDLE_ROUNDS = 6;
const STARTUP_ROUNDS = 11;

const HELP = `Usage: npm run bench:compare -- [options]

Runs equal numbers of operations on each server, in alternating rounds. Prints medians, and ratios
with their 95% confidence intervals.

  --workloads NAMES     a comma-separated list (default: all)
                        ${NAMES.join(", ")}
  --build NAME=COMMAND  another build to compare with, such as old=../old/bin/kvorum; repeatable
  --no-redis            leave out Redis, which REDIS_SERVER selects
  --warm N              rounds on a warm server (default 40; 0 for none)
  --cold N              rounds that each start a new server (default 6; 0 for none)
`;

function parseBuild(text: string): Contender {
  const [, name, command] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (command === undefined) throw new RangeError(`--build: ${text} is not NAME=COMMAND`);
  return kvorumBuild(name!, command.split(" "));
}

function parseRounds(option: string, text: string): number {
  return text === "0" ? 0 : parsePositive(option, text, true);
}

async function report(run: Run, name: string, cold: number, warm: number): Promise<void> {
  const print = (...args: Parameters<typeof formatSamples>): void =>
    void process.stdout.write(formatSamples(...args));
  if (name === "startup") print("Until ready", await measureStartup(run, STARTUP_ROUNDS));
  if (name === "idle") print("Idle", await measureIdle(run, IDLE_ROUNDS));
  const workload = workloads.find((each) => each.name === name);
  if (workload === undefined) return;
  const { title, operations, coldSlices } = workload;
  const first = `first ${(operations * coldSlices).toLocaleString("en")}`;
  if (cold > 0) print(`${title}: ${first}`, await measureCold(run, workload, cold));
  if (warm > 0) print(`${title}: warm`, await measureWarm(run, workload, warm));
}

const { values } = parseArgs({
  options: {
    workloads: { type: "string", default: NAMES.join() },
    build: { type: "string", multiple: true, default: [] },
    "no-redis": { type: "boolean", default: false },
    warm: { type: "string", default: "40" },
    cold: { type: "string", default: "6" },
    help: { type: "boolean", default: false },
  },
});
if (values.help) process.stdout.write(HELP);
else {
  const names = splitNames(values.workloads);
  const unknown = names.find((name) => !NAMES.includes(name));
  if (unknown !== undefined) throw new RangeError(`--workloads: ${unknown} is not a workload`);
  const [cold, warm] = [parseRounds("cold", values.cold), parseRounds("warm", values.warm)];
  const builds = [...values.build.map(parseBuild), kvorumBuild("kvorum", [kvorumPath])];
  const run = {
    children: new Children(),
    contenders: values["no-redis"] ? builds : [redis, ...builds],
  };
  try {
    for (const name of names) await report(run, name, cold, warm);
  } finally {
    await run.children.close();
  }
}
