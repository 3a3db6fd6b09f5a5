// `kvorum check DIR`: verifies a data directory offline.
import { resolve } from "node:path";
import type { Command } from "commander";
import { checkDirectory, type CheckReport } from "../cluster/directory/check-directory.ts";
import { type Loss, repairDirectory } from "../cluster/directory/repair-directory.ts";
import { clusterName } from "../cluster/names.ts";
import { nodeClock } from "../platform/system/node-clock.ts";
import { NodeDisk } from "../platform/system/node-disk.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { Progress } from "./progress.ts";
import { bytesText } from "../base/sizes.ts";
import { tell } from "./act.ts";

/** Memory for values during a repair. */
const CACHE_BYTES = 256 * 1024 * 1024;

interface CheckFlags {
  readonly json?: boolean;
  readonly repair?: boolean;
}

/** A {@link Loss} as people and programs read it. */
type Lost = Omit<Loss, "keys"> & { readonly keys: readonly string[] };

/** Adds the subcommand. Exit status 1 when anything is damaged. */
export function addCheckCommand(program: Command): void {
  program
    .command("check")
    .argument("<dir>", "data directory of a node that is not running")
    .option("--json", "print the report as JSON")
    .option("--repair", "at a node without others: first give up the keys that are damaged on disk")
    .description("Verify every checksum in a data directory, and that its parts fit together.")
    .action(async (directory: string, options: CheckFlags) => {
      const json = options.json === true;
      const lost = options.repair === true ? await repair(resolve(directory), json) : null;
      const report = await check(resolve(directory));
      tell({ json }, lost === null ? report : { ...report, lost }, describe(report));
      if (report.findings.length > 0) process.exitCode = 1;
    });
}

/** Each loss is printed before it is for good; beside JSON to standard error. */
async function repair(directory: string, isJson: boolean): Promise<Lost[]> {
  const progress = new Progress();
  const all: Lost[] = [];
  const onLoss = (loss: Loss): void => {
    const lost = { ...loss, keys: loss.keys.map(String) };
    all.push(lost);
    progress.end();
    (isJson ? process.stderr : process.stdout).write(lostText(lost));
  };
  const onProgress = (done: number): void => progress.show("searching for damage", done);
  const machine = { disk: new NodeDisk(), clock: nodeClock, scheduler: nodeScheduler };
  try {
    await repairDirectory({ ...machine, cacheBytes: CACHE_BYTES, onProgress, onLoss }, directory);
  } finally {
    progress.end();
  }
  return all;
}

function lostText({ database, slot, count, keys }: Lost): string {
  const names = keys.map((key) => `key ${JSON.stringify(key)}`);
  const rest = count - keys.length;
  if (rest > 0) names.push(`${rest} illegible ${rest === 1 ? "key" : "keys"} of slot ${slot}`);
  return names.map((name) => `LOST ${name} in database ${database}\n`).join("");
}

async function check(directory: string): Promise<CheckReport> {
  const progress = new Progress();
  try {
    return await checkDirectory(new NodeDisk(), nodeScheduler, directory, (what, done) => {
      progress.show(what, done);
    });
  } finally {
    progress.end();
  }
}

function describe(report: CheckReport): string {
  const { identity, log, snapshots, values, findings } = report;
  const lines: string[] = [];
  if (identity !== null)
    lines.push(`node ${identity.nodeId} of cluster ${clusterName(identity.clusterId)}`);
  const { segments, frames, entries, operations } = log;
  lines.push(
    `log: ${segments} segments, ${frames} frames, ${entries} entries, ${operations} operations`,
  );
  for (const { file, index, keys } of snapshots) {
    lines.push(`snapshot at entry ${index}: ${keys} keys (${file})`);
  }
  if (values.fileBytes > 0) {
    const bytes = `${bytesText(values.bytes)} in files of ${bytesText(values.fileBytes)}`;
    lines.push(`values on disk: ${values.count}, ${bytes}`);
  }
  if (log.cut !== null) {
    const { file, offset, bytes, unsealed } = log.cut;
    const doubt = unsealed ? "; it may have been acknowledged" : "";
    lines.push(
      `unfinished end, cut at the next start: ${file}, offset ${offset}, ${bytes} bytes${doubt}`,
    );
  }
  for (const { code, message } of findings) lines.push(`DAMAGED ${code}: ${message}`);
  lines.push(findings.length === 0 ? "ok" : `${findings.length} findings`);
  return lines.join("\n");
}
