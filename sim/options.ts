// The command-line options of `npm run sim`.
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { parseArgs } from "node:util";
import { availableParallelism } from "node:os";
import { DEAD_NODES_FAULT } from "./faults/dead-nodes.ts";
import { FAILPOINT_FAULT, SPLIT_FAULT } from "./faults/failpoints.ts";
import { AIMED_FAULTS } from "./faults/aimed.ts";
import { FAULTS, OPTIONAL_FAULTS } from "./faults/fault-scheduler.ts";
import { ZONE_FAULT } from "./faults/zones.ts";
import { WORKLOAD_NAMES } from "./workloads/workloads.ts";
import { LIMIT_NAMES, type LimitValues } from "./run/limits.ts";
import { DEFAULT_COMMANDS, type RunSpec } from "./run/run-seed.ts";
import { SCENARIOS } from "./scenarios/scenarios.ts";
import { BEYOND_MEMORY } from "./scenarios/beyond-memory.ts";

/** The default number of seeds. */
const SEEDS = 200;
/** The earlier names of some flags, which keep working. */
const ALIASES: Readonly<Record<string, string>> = {
  "--load": "--workload",
  "--trial": "--scenario",
  "--planted": "--bug",
  "--no-minimise": "--no-minimize",
};
/** The default number of seeds within which each injected bug must be found. */
const INJECTED_BUG_SEEDS = 5_000;
const SURVEY_SEEDS = 10;

const FLAGS = {
  seed: { type: "string" },
  seeds: { type: "string" },
  from: { type: "string" },
  minutes: { type: "string" },
  jobs: { type: "string" },
  commands: { type: "string" },
  fault: { type: "string" },
  "on-disk": { type: "boolean" },
  splits: { type: "boolean" },
  workload: { type: "string" },
  scenario: { type: "string" },
  limit: { type: "string", multiple: true },
  bug: { type: "string" },
  json: { type: "string" },
  short: { type: "boolean" },
  ordinary: { type: "boolean" },
  replay: { type: "boolean" },
  survey: { type: "boolean" },
  trace: { type: "boolean" },
  "no-minimize": { type: "boolean" },
  help: { type: "boolean", short: "h" },
} as const;

type Flag = keyof typeof FLAGS;

/** Pairs of options of which one would be ignored. */
const CONFLICTS: readonly (readonly [Flag, Flag])[] = [
  ["seed", "seeds"],
  ["seed", "from"],
  ["trace", "replay"],
  ["trace", "json"],
  ["bug", "replay"],
  ["bug", "json"],
  ["ordinary", "minutes"],
  ["ordinary", "trace"],
];

/** The parsed command line. */
export interface SimOptions {
  readonly from: number;
  /** The maximum number of seeds to run. */
  readonly seeds: number;
  /** The wall-clock time limit in minutes, or 0 for no limit. */
  readonly minutes: number;
  readonly jobs: number;
  /** Whether to print every event. Requires a single seed. */
  readonly trace: boolean;
  /** The name of the injected bug to search for, or `all`. Empty for a normal run. */
  readonly injected: string;
  /** The options that override what a seed chooses, or the recorded settings of an injected bug. */
  readonly overrides: Partial<RunSpec>;
  /** Whether to run all seeds with the injected bug, and report how many of them find it. */
  readonly survey: boolean;
  /** Whether a search for an injected bug uses ordinary plans instead of the bug's own settings. */
  readonly ordinary: boolean;
  /** Whether to run the seeds again in reverse order, and compare the digests. */
  readonly replay: boolean;
  /** Whether to minimize a failure, by omitting faults and lowered limits while it still occurs. */
  readonly minimize: boolean;
  /** The file to write the JSON report to, or empty for no report. */
  readonly json: string;
  readonly help: boolean;
}

const { long, short } = DEFAULT_COMMANDS;

/** The text that `--help` prints. */
export const HELP: string = `Usage: npm run sim -- [OPTIONS]

Runs whole clusters in a deterministic simulation with injected faults, and checks the results.

  --short          make short runs: a few simulated seconds with few workloads and faults
  --seed N         run only this seed
  --seeds N        number of seeds to run (default: ${SEEDS}; with --bug: ${INJECTED_BUG_SEEDS})
  --from N         first seed (default: 1)
  --minutes M      keep starting seeds for this many minutes
  --jobs N         number of processes (default: one per core)
  --commands N     number of commands per client (default: ${long}; with --short: ${short})
  --fault NAME     inject only this kind of fault, such as "old tail"
  --on-disk        use the disk engine on all or half of the nodes (see docs/internals/value-log.md)
  --splits         split shards in every run (see docs/internals/shard-splits.md)
  --workload NAME  run only this workload, such as "long reply"
  --scenario NAME  end each run with this scenario, such as "hot key"
  --limit N=VALUE  set a limit from src/base/limits/; can be repeated
  --trace          print every event; requires --seed
  --replay         run the seeds again in reverse order, and fail if a digest differs
  --bug [NAME]     search for a seed with which an injected bug (default: each bug) breaks its
                   expected rule, and print its entry for sim/injected-bug-seeds.ts. Uses the bug's
                   own settings, which the options above override
  --survey         with --bug: count how many seeds (default: ${SURVEY_SEEDS}) find the bug
  --ordinary       with --bug: ignore the bug's own settings, and count any finding
  --no-minimize    report failures without minimizing their faults and limits
  --json FILE      write the report to this file as JSON

The first failed seeds are printed in full, with the commands that reproduce them. The exit status
is 1 after a finding or an undecided check, and 2 if an option is invalid.`;

/**
 * Parses the command line.
 * @throws Error if an option is unknown or has an invalid value.
 */
export function parseOptions(argv: readonly string[]): SimOptions {
  const args = withDefaultFor(
    argv.map((arg) => ALIASES[arg] ?? arg),
    "--bug",
    "all",
  );
  const { values } = parseArgs({
    args,
    options: FLAGS,
  });
  const { seed, bug: injected = "", trace = false, survey = false, ordinary = false } = values;
  const conflict = CONFLICTS.find((pair) => pair.every((flag) => values[flag] !== undefined));
  if (conflict !== undefined) throw new Error(`--${conflict.join(" cannot be used with --")}`);
  if (trace && seed === undefined) throw new Error("--trace requires --seed N");
  if (survey && injected === "") throw new Error("--survey requires --bug");
  if (ordinary && injected === "") throw new Error("--ordinary requires --bug");
  const minutes = numberOf("--minutes", values.minutes, 0);
  const defaultSeeds = injected === "" ? SEEDS : survey ? SURVEY_SEEDS : INJECTED_BUG_SEEDS;
  const unlimited = minutes > 0 ? Number.MAX_SAFE_INTEGER : defaultSeeds;
  // A search for injected bugs fails if it has no seeds, but any other run would succeed.
  const parseSeeds = injected === "" || survey ? countOf : integerOf;
  const seeds = seed === undefined ? parseSeeds("--seeds", values.seeds, unlimited) : 1;
  const overrides: Partial<RunSpec> = {
    ...(values.short === true && { short: true }),
    ...(values.commands !== undefined && { commands: integerOf("--commands", values.commands, 0) }),
    ...(values.fault !== undefined && { fault: parseFaultName(values.fault) }),
    ...(values["on-disk"] === true && { onDisk: true }),
    ...(values.splits === true && { splits: true }),
    ...(values.workload !== undefined && { workload: parseWorkloadName(values.workload) }),
    ...(values.scenario !== undefined && { scenario: parseScenarioName(values.scenario) }),
    ...(values.limit !== undefined && { limits: parseLimits(values.limit) }),
  };
  return {
    from: integerOf(seed === undefined ? "--from" : "--seed", seed ?? values.from, 1),
    seeds,
    minutes,
    jobs: Math.min(seeds, countOf("--jobs", values.jobs, availableParallelism())),
    overrides,
    survey,
    ordinary,
    replay: values.replay === true,
    trace,
    injected,
    minimize: values["no-minimize"] !== true,
    json: parseReportFile(values.json ?? ""),
    help: values.help ?? false,
  };
}

/** Checks the directory now, because the report is written only after the last seed. */
function parseReportFile(file: string): string {
  if (existsSync(dirname(file))) return file;
  throw new Error(`--json: the directory "${dirname(file)}" does not exist`);
}

function parseFaultName(name: string): string {
  const names = [...FAULTS, ...OPTIONAL_FAULTS, ...AIMED_FAULTS, ZONE_FAULT]
    .map((fault) => fault.name)
    .concat(DEAD_NODES_FAULT, FAILPOINT_FAULT, SPLIT_FAULT);
  if (name === "" || names.includes(name)) return name;
  throw new Error(`unknown fault "${name}". Valid names: ${names.join(", ")}`);
}

function parseWorkloadName(name: string): string {
  if (name === "" || WORKLOAD_NAMES.includes(name)) return name;
  throw new Error(`unknown workload "${name}". Valid names: ${WORKLOAD_NAMES.join(", ")}`);
}

function parseScenarioName(name: string): string {
  const names = SCENARIOS.map((scenario) => scenario.name).concat(BEYOND_MEMORY);
  if (name === "" || names.includes(name)) return name;
  throw new Error(`unknown scenario "${name}". Valid names: ${names.join(", ")}`);
}

function parseLimits(texts: readonly string[]): LimitValues {
  const pairs = texts.map((text) => {
    const [name, value] = text.split("=");
    if (!LIMIT_NAMES.some((one) => one === name)) {
      throw new Error(`unknown limit "${name}". Valid names: ${LIMIT_NAMES.join(", ")}`);
    }
    return [name, numberOf(`--limit ${name}=`, value ?? "", 0)];
  });
  return Object.fromEntries(pairs) as LimitValues;
}

function numberOf(name: string, text: string | undefined, defaultValue: number): number {
  if (text === undefined) return defaultValue;
  const value = Number(text);
  if (text.trim() === "" || !Number.isFinite(value) || value < 0) {
    throw new Error(`${name} must be a non-negative number, not "${text}"`);
  }
  return value;
}

function integerOf(name: string, text: string | undefined, defaultValue: number): number {
  const value = numberOf(name, text, defaultValue);
  if (Number.isSafeInteger(value)) return value;
  throw new Error(`${name} must be an integer below 2^53, not "${text}"`);
}

function countOf(name: string, text: string | undefined, defaultValue: number): number {
  const value = numberOf(name, text, defaultValue);
  if (value === 0 || !Number.isInteger(value)) {
    throw new Error(`${name} must be a positive integer, not "${text}"`);
  }
  return value;
}

/** Inserts `value` after the option `name` if that option is given without a value. */
function withDefaultFor(argv: readonly string[], name: string, value: string): string[] {
  return argv.flatMap((arg, at) => {
    const next = argv[at + 1];
    const isAlone = arg === name && (next === undefined || next.startsWith("--"));
    return isAlone ? [arg, value] : [arg];
  });
}
