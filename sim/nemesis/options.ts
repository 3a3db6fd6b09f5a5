// The command-line options of `npm run nemesis`.
import { randomInt } from "node:crypto";
import { parseArgs } from "node:util";
import { parsePositive } from "../../bench/options.ts";
import { DEFAULT_PROFILES, type Profile, PROFILES } from "./profiles.ts";

const ENGINES = ["memory", "disk", "mixed"] as const;
const SEED_MAX = 1_000_000;

/** The duration and the sizes of a run. See {@link HELP}. */
export interface Settings {
  readonly seed: number;
  readonly seconds: number;
  readonly shards: number;
  readonly workers: number;
  readonly engine: (typeof ENGINES)[number];
  readonly megabytes: number;
  readonly memory: number;
  readonly "add-nodes": number;
  readonly restores: number;
  readonly dir?: string;
  readonly cgroup?: string;
  readonly keep: boolean;
}

const DEFAULTS = {
  seconds: 30,
  shards: 1,
  workers: 1,
  megabytes: 100,
  memory: 128,
  "add-nodes": 6,
  restores: 4,
} as const;

/** The options that only some profiles use, with those profiles. */
const PROFILE_OPTIONS: Readonly<Record<string, readonly string[]>> = {
  megabytes: ["scale", "disk"],
  "add-nodes": ["scale"],
  restores: ["scale"],
  dir: ["disk"],
  cgroup: ["disk"],
};

/** One run of a profile, with the flags that repeat it. */
export interface PlannedRun {
  readonly profile: Profile;
  readonly settings: Settings;
  readonly flags: string;
}

const profileLines = Object.entries(PROFILES).map(([name, { summary, defaults }]) => {
  const own = Object.entries(defaults).map(([option, value]) => `--${option} ${value}`);
  return `  ${name.padEnd(11)} ${summary}\n${" ".repeat(14)}${own.join(" ")}`.trimEnd();
});

export const HELP: string = `Usage: npm run nemesis -- [OPTIONS]

Runs workloads against real nodes while injecting faults, and checks the results.

  --profile NAME  the profile to run; can be repeated (default: those from "none" to "all")
  --rounds N      run the profiles N times, each time with a new seed (default: 1)
  --seed N        seed of the first run; fixes faults and load, not their timing (default: random)
  --seconds S     duration of the faults (default: ${DEFAULTS.seconds})
  --minutes M     the same, in minutes
  --shards N      initial number of shards; with more than one, they change under load (default: 1)
  --workers N     worker processes per server, in the profiles none, kill and growth (default: 1)
  --engine NAME   memory, disk or mixed (default: memory)
  --memory MB     memory per disk engine node; a quarter is cache (default: ${DEFAULTS.memory})
  --megabytes MB  size of the data, in the profiles scale and disk (default: ${DEFAULTS.megabytes})
  --add-nodes N   nodes that the profile scale adds and removes (default: ${DEFAULTS["add-nodes"]})
  --restores N    split times that the profile scale restores (default: ${DEFAULTS.restores})
  --dir DIR       directory with the subdirectories 1, 2 and 3 for the data of the profile disk.
                  Only those that are separate file systems are filled up
  --cgroup DIR    directory with the control groups 1, 2 and 3, which enforce --memory in the
                  profile disk. Without this option, memory use is checked but not limited
  --keep          keep the logs and data even if the run passes

Profiles, with their own defaults:
${profileLines.join("\n")}

Run "npm run build" first. Clock faults require libfaketime (Debian: apt-get install libfaketime).
To use another libfaketimeMT.so.1, set KVORUM_FAKETIME to its path.
The exit status is 1 if there are findings or undecided checks, and 2 if an option is invalid.`;

/**
 * Returns the runs that a command line requests, or null for `--help`.
 *
 * @throws Error if an option is unknown or has an invalid value.
 */
export function parseOptions(args: readonly string[]): PlannedRun[] | null {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }] as const;
  const { values } = parseArgs({
    args: [...args],
    options: {
      ...{ seconds: text, minutes: text, shards: text, workers: text, megabytes: text },
      ...{ memory: text, "add-nodes": text, restores: text, engine: text, dir: text, cgroup: text },
      ...{ profile: { ...text, multiple: true }, rounds: text, seed: text, keep: flag },
      help: { ...flag, short: "h" },
    },
  });
  const { profile: chosen, rounds = "1", seed = `${randomInt(SEED_MAX)}`, help, ...rest } = values;
  if (help === true) return null;
  if (!/^\d+$/.test(seed)) throw new Error(`--seed must be a whole number, not "${seed}"`);
  const { minutes, keep = false, ...texts } = rest;
  if (minutes !== undefined && texts.seconds !== undefined)
    throw new Error("--seconds cannot be used with --minutes");
  if (minutes !== undefined) texts.seconds = `${60 * parsePositive("minutes", minutes, false)}`;
  const given = parseSettings(texts);
  const isPossible = (name: string): boolean =>
    (given.workers ?? 1) === 1 || PROFILES[name]!.supportsWorkers === true;
  for (const name of chosen ?? []) {
    if (!Object.hasOwn(PROFILES, name)) {
      throw new Error(
        `--profile must be one of ${Object.keys(PROFILES).join(", ")}, not "${name}"`,
      );
    }
    if (!isPossible(name)) throw new Error(`the profile ${name} does not support --workers`);
  }
  const names = chosen ?? DEFAULT_PROFILES.filter(isPossible);
  for (const [option, users] of Object.entries(PROFILE_OPTIONS)) {
    if (option in given && !users.some((name) => names.includes(name)))
      throw new Error(`--${option} requires the profile ${users.join(" or ")}`);
  }
  return Array.from({ length: names.length * parsePositive("rounds", rounds, true) }, (_, at) => {
    const name = names[at % names.length]!;
    const [profile, own] = [PROFILES[name]!, { seed: Number(seed) + at, ...given }];
    const flags = Object.entries({ profile: name, ...own }).map((pair) => `--${pair.join(" ")}`);
    const settings: Settings = { ...DEFAULTS, engine: "memory", ...profile.defaults, ...own, keep };
    return { profile, settings, flags: flags.join(" ") };
  });
}

function parseSettings(texts: Readonly<Record<string, string>>): Partial<Settings> {
  const { engine } = texts;
  if (engine !== undefined && !ENGINES.some((name) => name === engine)) {
    throw new Error(`--engine must be one of ${ENGINES.join(", ")}, not "${engine}"`);
  }
  const entries = Object.entries(texts).map(([name, value]) => {
    const isWhole = name !== "seconds" && name !== "megabytes";
    return [name, name in DEFAULTS ? parsePositive(name, value, isWhole) : value];
  });
  return Object.fromEntries(entries) as Partial<Settings>;
}
