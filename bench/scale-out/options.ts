// Parses the command line of `npm run bench:scale-out`.
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { KEY_BYTES } from "../load/keys.ts";
import { parsePositive } from "../options.ts";
import { kvorumPath } from "../../test/support/kvorum-server.ts";

export interface ScaleOutOptions {
  readonly keys: number;
  readonly valueBytes: number;
  /** The number of elements in the large list, or 0 if there is none. */
  readonly listItems: number;
  readonly listKey: string;
  /** The size of all keys, values and list elements. */
  readonly dataBytes: number;
  readonly engine: "disk" | "memory";
  readonly cacheMb: number;
  readonly writesPerSecond: number;
  readonly shouldShrink: boolean;
  /** The time limit of each phase. */
  readonly timeoutMs: number;
  readonly server: string;
  readonly directory: string | undefined;
  readonly logDirectory: string | undefined;
  readonly isHelp: boolean;
}

export const LIST_ITEM_BYTES = 1000;
/** A value starts with the number of its key and its version. */
const VALUE_BYTES_MIN = 32;
const KEYS_MIN = 100;
const CACHE_MB_MIN = 32;
const MB = 1e6;

export const helpText: string = `Usage: npm run bench:scale-out -- [options]

Grows a cluster from three nodes to six under a paced write load, and reports the cost. It needs
Linux, the output of \`npm run build\`, and an otherwise idle machine.

The cluster is balanced when nothing is left to move and each node stores 35 to 65% of the data. It
is calm once it uses little more CPU time and I/O than the load needs. The traffic between nodes is
that of the loopback interface, less that of the clients, so it includes other programs' traffic.

  --mb N           size of the keys and values in MB (default 500; below 17, nothing is spread)
  --value-bytes N  size of each value (default 1000, at least ${VALUE_BYTES_MIN})
  --engine NAME    disk or memory (default disk)
  --cache-mb N     cache of the disk engine (default: a fifth of --mb, at least ${CACHE_MB_MIN})
  --rate N         writes per second (default 100)
  --list-mb N      also store one list of this size, and report where its replicas end up
  --list-key KEY   the key of that list, which decides its slot (default queue)
  --shrink         afterward, decommission the new nodes and report the cost of that too
  --timeout N      time limit of each phase in seconds (default 3600)
  --server PATH    the bin/kvorum of another build (default: that of this repository)
  --data DIR       parent of the temporary data directories (default: the system's)
  --logs DIR       keep the logs of the nodes and a trace of each phase in this directory

The exit code is 1 if a write was lost, a node exited, or a phase exceeded its time limit.
`;

/** Parses the arguments. Throws a RangeError or TypeError if they are invalid. */
export function readOptions(args: readonly string[]): ScaleOutOptions {
  const text = { type: "string" } as const;
  const flag = { type: "boolean", default: false } as const;
  const { values } = parseArgs({
    args: [...args],
    options: {
      mb: { ...text, default: "500" },
      "value-bytes": { ...text, default: "1000" },
      engine: { ...text, default: "disk" },
      "cache-mb": text,
      rate: { ...text, default: "100" },
      "list-mb": text,
      "list-key": { ...text, default: "queue" },
      shrink: flag,
      timeout: { ...text, default: "3600" },
      server: { ...text, default: kvorumPath },
      data: text,
      logs: text,
      help: flag,
    },
  });
  const { engine, "list-mb": listMb } = values;
  if (engine !== "disk" && engine !== "memory") {
    throw new RangeError(`--engine: ${engine} is not one of disk, memory`);
  }
  const valueBytes = parsePositive("value-bytes", values["value-bytes"], true);
  if (valueBytes < VALUE_BYTES_MIN) {
    throw new RangeError(`--value-bytes: ${valueBytes} is less than ${VALUE_BYTES_MIN}`);
  }
  const mb = parsePositive("mb", values.mb, false);
  const keys = Math.max(KEYS_MIN, Math.ceil((mb * MB) / (KEY_BYTES + valueBytes)));
  const listBytes = listMb === undefined ? 0 : parsePositive("list-mb", listMb, false) * MB;
  const listItems = Math.ceil(listBytes / LIST_ITEM_BYTES);
  const cacheMb = values["cache-mb"] ?? String(Math.max(CACHE_MB_MIN, Math.round(mb / 5)));
  return {
    keys,
    valueBytes,
    listItems,
    listKey: values["list-key"],
    dataBytes: keys * (KEY_BYTES + valueBytes) + listItems * LIST_ITEM_BYTES,
    engine,
    cacheMb: parsePositive("cache-mb", cacheMb, true),
    writesPerSecond: parsePositive("rate", values.rate, false),
    shouldShrink: values.shrink,
    timeoutMs: parsePositive("timeout", values.timeout, false) * 1000,
    server: resolve(values.server),
    directory: values.data,
    logDirectory: values.logs,
    isHelp: values.help,
  };
}
