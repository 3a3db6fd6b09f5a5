// `kvorum check DIR`: verifies a data directory offline.
import { resolve } from "node:path";
import type { Command } from "commander";
import { checkDirectory, type CheckReport } from "../cluster/data-dir/check-directory.ts";
import { clusterName } from "../cluster/names.ts";
import { workerDirectories } from "../daemon/workers/worker-configs.ts";
import { NodeDisk } from "../platform/system/node-disk.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import { ProgressLine } from "../terminal/progress-line.ts";
import { repair, REPAIR_HELP } from "./repair.ts";
import { bytesText } from "../base/sizes.ts";
import { counted } from "../import/import-progress.ts";
import { printResult } from "./confirm.ts";

interface CheckFlags {
  readonly json?: boolean;
  readonly repair?: boolean;
}

/** Adds `kvorum check`, which exits with code 1 if it finds corruption. */
export function addCheckCommand(program: Command): void {
  program
    .command("check")
    .argument("<dir>", "data directory of a stopped node")
    .option("--json", "print the report as JSON")
    .option("--repair", REPAIR_HELP)
    .summary("verify a data directory offline")
    .description(
      "Verifies every checksum in a data directory, and checks that its files are consistent " +
        "with each other. This includes the data of all workers. The exit code is 1 if it " +
        "finds a problem.",
    )
    .action(async (directory: string, options: CheckFlags) => {
      const json = options.json === true;
      const lost = options.repair === true ? await repair(resolve(directory), json) : null;
      const report = await check(resolve(directory));
      const workers: (CheckReport & { readonly directory: string })[] = [];
      for (const each of workerDirectories(resolve(directory)).values())
        workers.push({ directory: each, ...(await check(each)) });
      const findings = [report, ...workers].flatMap((each) => each.findings);
      const lines = [
        ...linesOf(report),
        ...workers.flatMap((each) => [`${each.directory}:`].concat(linesOf(each))),
        findings.length === 0 ? "ok" : counted(findings.length, "finding"),
      ];
      const result = { ...report, findings, workers, ...(lost !== null && { lost }) };
      printResult({ json }, result, lines.join("\n"));
      if (findings.length > 0) process.exitCode = 1;
    });
}

async function check(directory: string): Promise<CheckReport> {
  using progress = new ProgressLine();
  return await checkDirectory(new NodeDisk(), nodeScheduler, directory, (what, done) => {
    progress.show(what, done);
  });
}

function linesOf(report: CheckReport): string[] {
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
    const bytes = `${bytesText(values.bytes)} in ${bytesText(values.fileBytes)} of files`;
    const note = "the count omits short values, which are stored with their keys";
    lines.push(`values on disk: ${values.count}, ${bytes} (${note})`);
  }
  if (log.cut !== null) {
    const { file, offset, bytes, unsealed } = log.cut;
    const doubt = unsealed ? "; it may have been acknowledged" : "";
    lines.push(
      `incomplete write at the end of the log, truncated at the next start: ${file}, ` +
        `offset ${offset}, ${bytes} bytes${doubt}`,
    );
  }
  for (const { code, message } of findings) lines.push(`DAMAGED ${code}: ${message}`);
  return lines;
}
