// `kvorum convert DIR --engine disk|memory`: converts a stopped node's data to the other storage
// engine.
import { resolve } from "node:path";
import { type Command, Option } from "commander";
import { shellQuote } from "../base/shell-quote.ts";
import { type Conversion, convertDirectory } from "../cluster/data-dir/convert-directory.ts";
import type { Engine } from "../cluster/node-environment.ts";
import { defaultCacheBytes } from "../bootstrap/process-meter.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { NodeDisk } from "../platform/system/node-disk.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { ProgressLine } from "../terminal/progress-line.ts";
import { type LostKeysJson, repair, REPAIR_HELP } from "./repair.ts";
import { bytesText } from "../base/sizes.ts";
import { workerDirectories } from "../daemon/workers/worker-configs.ts";
import { printResult } from "./confirm.ts";

const EXAMPLES = `
Stop the node first. Its data is unchanged until the conversion is complete. If
the conversion fails or is killed, run the command again, or start the node with
its previous engine. If the node ran with --workers, the data of all workers is
converted.

Examples:
  kvorum convert ./data --engine disk     for data that is larger than memory
  kvorum convert ./data --engine memory   all values must fit in memory`;

interface ConvertFlags {
  readonly engine: Engine;
  readonly repair: boolean;
  readonly json: boolean;
}

/** Adds `kvorum convert` to the program. */
export function addConvertCommand(program: Command): void {
  program
    .command("convert")
    .summary("convert a data directory to the other storage engine")
    .argument("<dir>", "data directory of a stopped node")
    .addOption(
      new Option("--engine <engine>", "storage engine to convert to")
        .choices(["memory", "disk"])
        .makeOptionMandatory(),
    )
    .option("--repair", REPAIR_HELP, false)
    .option("--json", "print the result as JSON", false)
    .addHelpText("after", EXAMPLES)
    .action(async (dir: string, flags: ConvertFlags) => {
      const directory = resolve(dir);
      const done: (Conversion & { readonly lost?: readonly LostKeysJson[] })[] = [];
      for (const each of [directory, ...workerDirectories(directory).values()]) {
        const losses = flags.repair ? { lost: await repair(each, flags.json) } : {};
        done.push({ ...(await convert(each, flags.engine)), ...losses });
      }
      printResult(flags, done, describe(done));
    });
}

async function convert(directory: string, engine: Engine): Promise<Conversion> {
  using progress = new ProgressLine();
  progress.show(`reading ${directory}`, null);
  let shownPercent = -1;
  const onProgress = (done: number): void => {
    const percent = Math.floor(done * 100);
    if (percent === shownPercent) return;
    shownPercent = percent;
    progress.show(`writing the values of ${directory}`, done);
  };
  const host = {
    disk: new NodeDisk(),
    clock: nodeClock,
    scheduler: nodeScheduler,
    cacheBytes: defaultCacheBytes(1),
    onProgress,
  };
  return await convertDirectory(host, directory, engine);
}

function describe(done: readonly Conversion[]): string {
  const lines = done.map(({ directory, from, to, writtenBytes }) => {
    if (from === to && writtenBytes === 0)
      return `${directory} already uses the ${to} engine, so nothing was changed`;
    const size = writtenBytes === 0 ? "" : `; ${bytesText(writtenBytes)} written`;
    return `${directory} now uses the ${to} engine${size}`;
  });
  const [first] = done;
  const data = shellQuote(first!.directory);
  const workers = done.length === 1 ? "" : ` --workers ${done.length}`;
  const advice =
    first!.to === "disk"
      ? "--maxmemory sets the cache size, by default a quarter of this host's memory, and an " +
        "eviction policy applies only above --maxdisk"
      : "all values are loaded into memory, so --maxmemory, if set, must be large enough for them";
  return [
    ...lines,
    `to start the node: kvorum server --data ${data}${workers} (${advice})`,
    "keep the node's other settings, such as its ports, password and TLS flags",
  ].join("\n");
}
