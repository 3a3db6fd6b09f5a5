// Parses the command line of `npm run bench`.
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { RELEASE_TABLE } from "../test/support/releases.ts";
import { PUBLISHED_RESULTS } from "./report/results.ts";

const PEERS = ["redis", "valkey", "kvrocks", "etcd"];
const RELEASES = RELEASE_TABLE.map(({ version }) => version);

export interface Options {
  readonly action: "measure" | "page" | "list" | "help";
  /** The names of scenarios and groups. */
  readonly names: readonly string[];
  readonly peers: readonly string[];
  /** The versions of the releases to compare with. */
  readonly releases: readonly string[];
  readonly builds: readonly { readonly name: string; readonly command: readonly string[] }[];
  /** If undefined, each scenario uses its own number. */
  readonly rounds: number | undefined;
  readonly isSmoke: boolean;
  /** The path of the result file, or null if nothing is saved. */
  readonly results: string | null;
  readonly directory: string | undefined;
}

export const helpText = `Usage: npm run bench -- [SCENARIO or GROUP ...] [options]

Runs the same load on Kvorum and on other products, in alternating rounds. Without names, it runs
the published scenarios. It needs Linux, a C compiler, and the output of \`npm run build\`.

  --list                print the scenarios and their groups
  --peers NAMES         other products (default: redis,valkey,kvrocks,etcd; "" for none);
                        REDIS_SERVER and KVROCKS select other executables
  --releases VERSIONS   releases as baselines, which are built from the git history (default: the
                        latest if the run updates bench/results.json, and otherwise none)
  --build NAME=COMMAND  another build as a baseline, such as old=../old/bin/kvorum; repeatable
  --rounds N            rounds of each scenario (default: 9 for throughput and latency)
  --dir DIRECTORY       where to store data (default: the system's temporary directory)
  --results FILE        update this file instead of bench/results.json and the documentation
  --no-save             only print the results
  --smoke               check that the scenarios work, with tiny sizes and meaningless figures
  --page                only generate the documentation from the result file

\`breadth [PATTERN ...]\` compares the CPU time of every command with that of Redis, or of the rows
that match a regular expression. It takes --build, --rounds, --dir, --no-save and --smoke.
\`clients [PATTERN ...]\` likewise compares \`connect()\` with node-redis and ioredis, and
\`stores [PATTERN ...]\` compares \`open()\` with SQLite and lmdb.
\`http [PATTERN ...]\` compares HTTP and Upstash requests with a bare \`node:http\` server.

Two long scenarios run alone and have their own options, which --help after the name prints:

  scale-out             grows a loaded cluster from three nodes to six
  large                 takes three nodes with several GB through failures and maintenance

If a scenario fails, the others still run, and the exit code is 1.`;

function parseBuild(text: string): Options["builds"][number] {
  const [, name, command] = /^([^=]+)=(.+)$/.exec(text) ?? [];
  if (command === undefined) throw new RangeError(`--build: ${text} is not NAME=COMMAND`);
  return { name: name!, command: command.split(" ") };
}

function parseChoices(option: string, list: string, choices: readonly string[]): string[] {
  const names = splitNames(list);
  const unknown = names.find((name) => !choices.includes(name));
  if (unknown !== undefined)
    throw new RangeError(`--${option}: ${unknown} is not one of ${choices.join(", ")}`);
  return names;
}

/** Parses the arguments. Throws a RangeError or TypeError if they are invalid. */
export function readOptions(args: readonly string[]): Options {
  const text = { type: "string" } as const;
  const flag = { type: "boolean", default: false } as const;
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      peers: { ...text, default: PEERS.join() },
      releases: text,
      build: { ...text, multiple: true, default: [] },
      rounds: text,
      dir: text,
      results: text,
      "no-save": flag,
      smoke: flag,
      page: flag,
      list: flag,
      help: flag,
    },
  });
  const path = resolve(values.results ?? PUBLISHED_RESULTS);
  const results = values["no-save"] || (values.smoke && path === PUBLISHED_RESULTS) ? null : path;
  const releases = values.releases ?? (results === PUBLISHED_RESULTS ? RELEASES.at(-1)! : "");
  return {
    action: (["help", "list", "page"] as const).find((name) => values[name]) ?? "measure",
    names: positionals.flatMap(splitNames),
    peers: parseChoices("peers", values.peers, PEERS),
    releases: parseChoices("releases", releases, RELEASES),
    builds: values.build.map(parseBuild),
    rounds: values.rounds === undefined ? undefined : parsePositive("rounds", values.rounds, true),
    isSmoke: values.smoke,
    results,
    directory: values.dir,
  };
}

/** Splits a comma-separated list. */
export function splitNames(list: string): string[] {
  return list.split(",").filter((name) => name !== "");
}

/** Parses the value of a numeric option. Throws a RangeError unless it is greater than 0. */
export function parsePositive(option: string, text: string, isInteger: boolean): number {
  const value = Number(text);
  if (!(value > 0) || !Number.isFinite(value) || (isInteger && !Number.isInteger(value))) {
    throw new RangeError(
      `--${option}: ${text} is not a ${isInteger ? "whole " : ""}number above 0`,
    );
  }
  return value;
}
