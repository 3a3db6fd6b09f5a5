// Parses the command line of `npm run large`.
import { freemem } from "node:os";
import { parseArgs } from "node:util";
import { splitNames, parsePositive } from "../options.ts";
import { SCENARIOS } from "./scenarios.ts";

const FSYNC_MODES = ["always", "everysec", "no"] as const;

export interface LargeOptions {
  /** The total size of the data set, which is spread over `keys` keys. */
  readonly bytes: number;
  readonly keys: number;
  /** The number of reconnecting clients. Together they write `writtenBytesPerSecond`. */
  readonly clients: number;
  readonly writtenBytesPerSecond: number;
  /**
   * How long a node is down in the `away` scenario, after which it should receive only what it
   * missed.
   */
  readonly awaySeconds: number;
  /** The scenarios to run. If empty, all of them run. */
  readonly acts: readonly string[];
  readonly fsync: (typeof FSYNC_MODES)[number];
  readonly isHelp: boolean;
}

export const helpText = `Usage: npm run large -- [options]

Three nodes with the data of real use, and all that happens to them: a node that is away, lost and
replaced, restarts, long replies, many channels. It takes about an hour.

  --gb N          GB of data in each node (default 10; three nodes need 4 GB of memory for each)
  --keys N        millions of keys (default 2 for each GB)
  --clients N     clients that come and go (default 2000)
  --mb N          MB that they write each second (default 10)
  --away N        seconds that a node is away in the act "away" (default 60)
  --acts NAMES    acts to play, with commas between (default: all)
  --fsync MODE    always, everysec or no (default everysec: one disk serves all three nodes here)

Ends with status 1 when a node ended by itself, something was lost, or a figure was missed.
`;

const GB = 1e9;
const NODES = 3;
/** A node's memory use as a multiple of the data size, while it sends or loads a snapshot. */
const MEMORY_FACTOR = 1.4;

/** Parses the arguments. Throws a RangeError or TypeError if they are invalid. */
export function readOptions(args: readonly string[]): LargeOptions {
  const text = { type: "string" } as const;
  const { values } = parseArgs({
    args: [...args],
    options: {
      gb: { ...text, default: "10" },
      keys: text,
      clients: { ...text, default: "2000" },
      mb: { ...text, default: "10" },
      away: { ...text, default: "60" },
      acts: { ...text, default: "" },
      fsync: { ...text, default: "everysec" },
      help: { type: "boolean", default: false },
    },
  });
  const gb = parsePositive("gb", values.gb, false);
  const neededBytes = gb * GB * NODES * MEMORY_FACTOR;
  if (!values.help && neededBytes > freemem()) {
    const fits = (freemem() / GB / NODES / MEMORY_FACTOR).toFixed(1);
    throw new RangeError(
      `--gb: ${gb} GB in three nodes need some ${Math.ceil(neededBytes / GB)} GB of memory; ` +
        `here ${fits} GB fit`,
    );
  }
  const fsync = FSYNC_MODES.find((mode) => mode === values.fsync);
  if (fsync === undefined) {
    throw new RangeError(`--fsync: ${values.fsync} is not one of ${FSYNC_MODES.join(", ")}`);
  }
  const millions = parsePositive("keys", values.keys ?? String(2 * gb), false);
  return {
    bytes: gb * GB,
    keys: Math.round(millions * 1e6),
    clients: parsePositive("clients", values.clients, true),
    writtenBytesPerSecond: parsePositive("mb", values.mb, false) * 1e6,
    awaySeconds: parsePositive("away", values.away, false),
    acts: parseActs(values.acts),
    fsync,
    isHelp: values.help,
  };
}

function parseActs(list: string): string[] {
  const known = SCENARIOS.map(({ name }) => name);
  const names = splitNames(list);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new RangeError(`--acts: ${unknown} is not one of ${known.join(", ")}`);
  return names;
}
