// Parses the command line of bench/engines.ts, which selects the benchmarks and their sizes.
import { parseArgs } from "node:util";
import { splitNames, parsePositive } from "../options.ts";

/** For each size option: its default, its value with `--small`, and its help text. */
const SIZES = {
  rounds: [3, 1, "rounds in which the sides take turns"],
  seconds: [10, 0.5, "seconds of load per side and round"],
  "cached-keys": [100_000, 20_000, "keys of 100 bytes of the row cached"],
  "cached-mb": [1024, 256, "its --maxmemory"],
  "reads-keys": [1_000_000, 10_000, "keys of 4,000 bytes of the row reads"],
  "reads-mb": [256, 8, "its --maxmemory"],
  "restart-keys": [10_000_000, 50_000, "keys of 100 bytes of the row restart, below 15 million"],
  "restart-mb": [2048, 64, "its --maxmemory"],
  "stall-keys": [1_000_000, 50_000, "keys of 100 bytes of the row stall"],
  "stall-mb": [128, 16, "its --maxmemory"],
  "space-keys": [1_000_000, 10_000, "keys of each length of value of the row space"],
  "space-mb": [128, 16, "its --maxmemory"],
  "cold-keys": [2_000_000, 40_000, "keys of 1,000 bytes of the row cold"],
  "cold-mb": [256, 8, "its --maxmemory"],
  "kvrocks-keys": [2_000_000, 200_000, "keys of the row kvrocks, which needs that program"],
  "collection-mb": [2048, 16, "size of the rows from list to zset, which need Kvrocks"],
  "collection-cache-mb": [128, 4, "their --maxmemory"],
  "element-bytes": [1_000, 1_000, "size of their elements"],
  "elections-mb": [512, 16, "size of each collection of the row elections, with the same cache"],
} as const;

type SizeName = keyof typeof SIZES;
const sizeNames = Object.keys(SIZES) as SizeName[];

/** The values of the size options, by option name. */
export type EnginesSizes = Readonly<Record<SizeName, number>>;

export interface EnginesOptions {
  /** The benchmarks to run. If empty, all of them run. */
  readonly rows: readonly string[];
  /** The parent of the data directory, or undefined for the system's temporary directory. */
  readonly directory: string | undefined;
  readonly isHelp: boolean;
  readonly sizes: EnginesSizes;
}

/** Returns the `--help` lines for the size options. */
export function sizesHelp(): string {
  const lines = sizeNames.map((name) => {
    const [usual, small, what] = SIZES[name];
    return `  ${`--${name} N`.padEnd(24)} ${what} (${usual}; small: ${small})\n`;
  });
  return lines.join("");
}

/** Parses the arguments. Throws a RangeError or TypeError if they are invalid. */
export function readEnginesOptions(args: readonly string[]): EnginesOptions {
  const text = { type: "string" } as const;
  const flag = { type: "boolean", default: false } as const;
  const sizeOptions = Object.fromEntries(sizeNames.map((name) => [name, text]));
  const { values } = parseArgs({
    args: [...args],
    options: { ...sizeOptions, rows: text, dir: text, small: flag, help: flag },
  });
  const given: Readonly<Record<string, string | boolean | undefined>> = values;
  const sizeOf = (name: SizeName): number => {
    const usual = SIZES[name][values.small ? 1 : 0];
    return parsePositive(name, String(given[name] ?? usual), name !== "seconds");
  };
  const sizes = Object.fromEntries(sizeNames.map((name) => [name, sizeOf(name)])) as EnginesSizes;
  return { rows: splitNames(values.rows ?? ""), directory: values.dir, isHelp: values.help, sizes };
}
