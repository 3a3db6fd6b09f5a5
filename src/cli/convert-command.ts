// `kvorum convert DIR --engine disk|memory`: data of a node goes over to the other engine, offline.
import { resolve } from "node:path";
import { type Command, Option } from "commander";
import { type Conversion, convertDirectory } from "../cluster/directory/convert-directory.ts";
import type { Engine } from "../cluster/node-environment.ts";
import { usualCacheBytes } from "../embedded/process-meter.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { NodeDisk } from "../platform/system/node-disk.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { Progress } from "./progress.ts";
import { type Lost, repair, REPAIR_HELP } from "./repair.ts";
import { bytesText } from "../base/sizes.ts";
import { workerFolders } from "./workers/worker-configs.ts";
import { tell } from "./act.ts";

const EXAMPLES = `
Stop the node first. Until the end its data stays as it is: after a failure, or
when the conversion was killed, give the command again, or start the node with
the engine that it had. The data of --workers goes over together.

Examples:
  kvorum convert ./data --engine disk     for more data than memory has room for
  kvorum convert ./data --engine memory   back; all values must fit into memory`;

interface ConvertFlags {
  readonly engine: Engine;
  readonly repair: boolean;
  readonly json: boolean;
}

/** Adds the subcommand. */
export function addConvertCommand(program: Command): void {
  program
    .command("convert")
    .summary("let the data of a node go over to the other engine")
    .argument("<dir>", "data directory of a node that is not running")
    .addOption(
      new Option("--engine <engine>", "the engine that it shall have")
        .choices(["memory", "disk"])
        .makeOptionMandatory(),
    )
    .option("--repair", REPAIR_HELP, false)
    .option("--json", "as JSON", false)
    .addHelpText("after", EXAMPLES)
    .action(async (dir: string, flags: ConvertFlags) => {
      const directory = resolve(dir);
      const done: (Conversion & { readonly lost?: readonly Lost[] })[] = [];
      for (const each of [directory, ...workerFolders(directory).values()]) {
        const losses = flags.repair ? { lost: await repair(each, flags.json) } : {};
        done.push({ ...(await convert(each, flags.engine)), ...losses });
      }
      tell(flags, done, describe(done));
    });
}

async function convert(directory: string, engine: Engine): Promise<Conversion> {
  const progress = new Progress();
  progress.show(`reading ${directory}`, null);
  let shownPercent = -1;
  const onProgress = (done: number): void => {
    const percent = Math.floor(done * 100);
    if (percent === shownPercent) return;
    shownPercent = percent;
    progress.show(`writing the values of ${directory}`, done);
  };
  const machine = {
    disk: new NodeDisk(),
    clock: nodeClock,
    scheduler: nodeScheduler,
    cacheBytes: usualCacheBytes(1),
    onProgress,
  };
  try {
    return await convertDirectory(machine, directory, engine);
  } finally {
    progress.end();
  }
}

function describe(done: readonly Conversion[]): string {
  const lines = done.map(({ directory, from, to, writtenBytes }) => {
    if (from === to && writtenBytes === 0)
      return `${directory} had the ${to} engine already: nothing was changed`;
    const size = writtenBytes === 0 ? "" : `; ${bytesText(writtenBytes)} of data were written`;
    return `${directory} has the ${to} engine now${size}`;
  });
  const [first] = done;
  const workers = done.length === 1 ? "" : ` --workers ${done.length}`;
  const advice =
    first!.to === "disk"
      ? "--maxmemory is the size of the cache, a quarter of this machine's memory by default"
      : "all values come into memory: --maxmemory, where it is set, must have room for them";
  return [
    ...lines,
    `start it: kvorum server --data ${first!.directory}${workers} (${advice})`,
  ].join("\n");
}
