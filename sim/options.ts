// The command-line options of `npm run sim`. The flags call a workload a "load", a scenario a
// "trial", and an injected bug a "planted" bug.
import { parseArgs } from "node:util";
import { availableParallelism } from "node:os";
import { DEAD_NODES_FAULT } from "./faults/dead-nodes.ts";
import { SPLIT_FAULT } from "./faults/failpoints.ts";
import { FAULTS } from "./faults/fault-scheduler.ts";
import { PAIR_FAULTS } from "./faults/pairs.ts";
import { ZONE_FAULT } from "./faults/zones.ts";
import { WORKLOAD_NAMES } from "./workloads/workloads.ts";
import { LIMIT_NAMES, type LimitValues } from "./run/limits.ts";
import type { RunSpec } from "./run/run-seed.ts";
import { SCENARIOS } from "./scenarios/scenarios.ts";
import { BEYOND_MEMORY } from "./scenarios/beyond-memory.ts";

/** The default number of seeds. */
const SEEDS = 200;
const COMMANDS = 1_000;
const DEFAULT_RUN_SETTINGS = {
  commands: COMMANDS,
  fault: "",
  onDisk: false,
  splits: false,
  load: "",
  trial: "",
  limits: {},
};
/** The default number of seeds within which each injected bug must be found. */
const INJECTED_BUG_SEEDS = 5_000;
const SURVEY_SEEDS = 10;

/** The parsed command line. */
export interface SimOptions {
  readonly from: number;
  /** The maximum number of seeds to run. */
  readonly seeds: number;
  /** The wall-clock time limit in minutes, or 0 for no limit. */
  readonly minutes: number;
  readonly jobs: number;
  readonly commands: number;
  /** The name of the only kind of fault to inject. If empty, each seed chooses its faults. */
  readonly fault: string;
  /** Whether nodes use the disk engine, and offload each value as soon as it is not in use. */
  readonly onDisk: boolean;
  /** Whether every run splits shards in place. Otherwise, about half of the seeds do. */
  readonly splits: boolean;
  /** The name of the only workload to run (`--load`). If empty, each seed chooses its workloads. */
  readonly load: string;
  /**
   * The name of the scenario (a scripted sequence of faults) that ends every run (`--trial`). If
   * empty, each seed chooses one or none.
   */
  readonly trial: string;
  /** Limit values that override those which a seed chooses. */
  readonly limits: LimitValues;
  /** Whether to print every event. Requires a single seed. */
  readonly trace: boolean;
  /** The name of the injected bug to search for, or `all`. Empty for a normal run. */
  readonly injected: string;
  /** The options on the command line that override the recorded run settings of an injected bug. */
  readonly overrides: Partial<RunSpec>;
  /** Whether to run all seeds with the injected bug, and report how many of them find it. */
  readonly survey: boolean;
  /** Whether to minimize a failure, by omitting faults and lowered limits while it still occurs. */
  readonly minimize: boolean;
  /** The file to write the JSON report to, or empty for no report. */
  readonly json: string;
  readonly help: boolean;
}

/** The text that `--help` prints. */
export const HELP: string = `Usage: npm run sim -- [OPTIONS]

Runs whole clusters in a deterministic simulation with injected faults, and checks the results.

  --seed N         run only this seed
  --seeds N        number of seeds to run (default: ${SEEDS}; with --planted: ${INJECTED_BUG_SEEDS})
  --from N         first seed (default: 1)
  --minutes M      keep starting seeds for this many minutes
  --jobs N         number of processes (default: one per core)
  --commands N     number of commands per run (default: ${COMMANDS})
  --fault NAME     inject only this kind of fault, such as "old tail"
  --on-disk        use the disk engine (see docs/internals/value-log.md)
  --splits         split shards in every run (see docs/internals/shard-splits.md)
  --load NAME      run only this workload, such as "long reply"
  --trial NAME     end each run with this scenario, such as "hot key"
  --limit N=VALUE  set a limit from docs/reference/limits.md; can be repeated
  --trace          print every event; requires --seed
  --planted [NAME] search for a seed with which an injected bug (default: each bug) breaks its
                   expected rule, and print its entry for sim/injected-bug-seeds.ts. Uses the bug's
                   own settings, which --commands, --fault, --load, --trial and --limit override
  --survey         with --planted: count how many seeds (default: ${SURVEY_SEEDS}) find the bug
  --no-minimise    report failures without minimizing their faults and limits
  --json FILE      write the report to this file as JSON

Each failed seed is printed with the command that reproduces it, and the exit status is then 1.`;

/**
 * Parses the command line.
 * @throws Error if an option is unknown or has an invalid value.
 */
export function parseOptions(argv: readonly string[]): SimOptions {
  const args = withDefaultFor(argv, "--planted", "all");
  const { values } = parseArgs({
    args,
    options: {
      seed: { type: "string" },
      seeds: { type: "string" },
      from: { type: "string" },
      minutes: { type: "string" },
      jobs: { type: "string" },
      commands: { type: "string" },
      fault: { type: "string" },
      "on-disk": { type: "boolean" },
      splits: { type: "boolean" },
      load: { type: "string" },
      trial: { type: "string" },
      limit: { type: "string", multiple: true },
      planted: { type: "string" },
      json: { type: "string" },
      survey: { type: "boolean" },
      trace: { type: "boolean" },
      "no-minimise": { type: "boolean" },
      help: { type: "boolean", short: "h" },
    },
  });
  const { seed, planted: injected = "", trace = false, survey = false } = values;
  if (trace && seed === undefined) throw new Error("--trace requires --seed N");
  if (survey && injected === "") throw new Error("--survey requires --planted");
  const minutes = numberOf("--minutes", values.minutes, 0);
  const defaultSeeds = injected === "" ? SEEDS : survey ? SURVEY_SEEDS : INJECTED_BUG_SEEDS;
  const unlimited = minutes > 0 ? Number.MAX_SAFE_INTEGER : defaultSeeds;
  // A search for injected bugs fails if it has no seeds, but any other run would succeed.
  const parseSeeds = injected === "" || survey ? countOf : numberOf;
  const seeds = seed === undefined ? parseSeeds("--seeds", values.seeds, unlimited) : 1;
  const overrides: Partial<RunSpec> = {
    ...(values.commands !== undefined && { commands: numberOf("--commands", values.commands, 0) }),
    ...(values.fault !== undefined && { fault: parseFaultName(values.fault) }),
    ...(values["on-disk"] === true && { onDisk: true }),
    ...(values.splits === true && { splits: true }),
    ...(values.load !== undefined && { load: parseWorkloadName(values.load) }),
    ...(values.trial !== undefined && { trial: parseScenarioName(values.trial) }),
    ...(values.limit !== undefined && { limits: parseLimits(values.limit) }),
  };
  return {
    from: numberOf("--seed", seed ?? values.from, 1),
    seeds,
    minutes,
    jobs: Math.min(seeds, countOf("--jobs", values.jobs, availableParallelism())),
    ...DEFAULT_RUN_SETTINGS,
    ...overrides,
    overrides,
    survey,
    trace,
    injected,
    minimize: values["no-minimise"] !== true,
    json: values.json ?? "",
    help: values.help ?? false,
  };
}

function parseFaultName(name: string): string {
  const names = [...FAULTS, ...PAIR_FAULTS, ZONE_FAULT]
    .map((fault) => fault.name)
    .concat(DEAD_NODES_FAULT, SPLIT_FAULT);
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
