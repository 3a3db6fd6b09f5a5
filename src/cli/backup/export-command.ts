// `kvorum export FILE`: writes a consistent state of a cluster or a backup as a Redis RDB file.
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { type Command, Option } from "commander";
import { timeText } from "../../backup/restore-chain.ts";
import { DbError } from "../../base/errors.ts";
import { bytesText } from "../../base/sizes.ts";
import { NO_EXPIRY } from "../../storage/keyspace.ts";
import { rejectFlags } from "../arguments.ts";
import { addConnectFlags, CONNECT_FLAGS, type ConnectFlags } from "../connect-flags.ts";
import { acceptOmissionsOption, EXIT_INCOMPLETE, omissionExitCode } from "../exit-codes.ts";
import { keysText } from "../../import/import-progress.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { ExportFile, STANDARD_OUTPUT } from "./export-file.ts";
import { describeExport, type ExportOutcome, hasOmissions } from "./export-report.ts";
import { expiriesOption, workOption } from "./options.ts";
import { TemporaryDatabase } from "./temporary-database.ts";
import { type ExportSummary, exportRdb } from "./rdb-export.ts";
import { openSource } from "./restore-source.ts";
import { addBackupStoreFlags, type BackupStoreFlags } from "./open-store.ts";
import { takeTemporaryBackup, withAdvice } from "./take-backup.ts";
import { readTime } from "./times.ts";
import { withWorkDirectory } from "./work-directory.ts";

const EXAMPLES = `
The RDB file is a consistent snapshot of all shards. It contains the keys of all
databases, their expiration times, and function libraries. The cluster stays
available during the export. This host needs free disk space for twice the size
of the data. With the memory engine, it also needs enough memory for all data.
See docs/guides/migration.md.

The exit code is 2 if the file was written, but its source is incomplete, or it
omits or changes data such as delayed stream entries or search indexes.

Examples:
  kvorum export dump.rdb -h 10.0.0.1
  kvorum export - -h 10.0.0.1 | gzip > dump.rdb.gz
  kvorum export dump.rdb --from /mnt/backup/prod --at 12:03:07
  kvorum export dump.rdb --from /var/lib/kvorum /mnt/node2/kvorum`;

const REDRAW_MS = 200;

interface ExportFlags extends ConnectFlags, BackupStoreFlags {
  readonly from?: string[];
  readonly at?: number;
  readonly for?: "redis7" | "valkey9";
  readonly expiries: "kept" | "moved";
  readonly work?: string;
  readonly acceptOmissions: boolean;
}

/** Adds `kvorum export` to the program. */
export function addExportCommand(program: Command): void {
  const reader =
    "write an older format for this server, and omit the data that it does not support";
  const command = program
    .command("export")
    .summary("export all data as an RDB file for Redis or Valkey")
    .usage("[options] <file>")
    .argument("[file]", "output file, such as dump.rdb, or - for standard output")
    .addOption(new Option("--for <server>", reader).choices(["redis7", "valkey9"]))
    .addOption(acceptOmissionsOption())
    .addOption(workOption())
    .addOption(
      new Option(
        "--from <dir...>",
        "read a backup (a directory or s3://BUCKET/PREFIX), or the data directories of stopped " +
          "nodes, instead of a running cluster",
      ).conflicts(["host", "port"]),
    )
    .option(
      "--at <time>",
      "time in the backup to export, such as 12:03:07 (default: the newest recovery point)",
      (text) => readTime(text),
    )
    .addOption(expiriesOption())
    .addHelpText("after", EXAMPLES);
  addConnectFlags(addBackupStoreFlags(command)).action(run);
}

async function run(
  argument: string | undefined,
  flags: ExportFlags,
  command: Command,
): Promise<void> {
  const { from } = flags;
  if (from !== undefined) rejectFlags(command, CONNECT_FLAGS, "with --from");
  // In `export --from DIR FILE`, the variadic option has also consumed the file name.
  const name = argument ?? (from !== undefined && from.length > 1 ? from.pop() : undefined);
  if (name === undefined) {
    throw new DbError("BAD_CONFIG", "specify the output file, or - for standard output");
  }
  if (from === undefined && (flags.at ?? flags.keyFile) !== undefined) {
    throw new DbError(
      "BAD_CONFIG",
      "--at and --key-file require --from DIR with a backup directory",
    );
  }
  const given = from === undefined ? null : await openSource(from, flags);
  const [file, progress] = [new ExportFile(name), new ProgressLine()];
  const outcome = await withWorkDirectory(flags.work, async (work): Promise<ExportOutcome> => {
    const backupPath = join(work, "backup");
    const directory =
      given ?? (await withAdvice(takeTemporaryBackup(backupPath, flags, progress), {}));
    let [expired, hasTimedElements] = [0, false];
    const options = {
      directory: join(work, "data"),
      atMs: flags.at ?? null,
      shiftsExpiries: flags.expiries === "moved",
      onExpiring: (_database: number, _key: Buffer, atMs: number) => {
        if (atMs === NO_EXPIRY) hasTimedElements = true;
        else if (atMs <= Date.now()) expired++;
      },
    };
    return TemporaryDatabase.with(directory, options, progress, async (tempDb) => {
      // Delete the temporary backup first, because the output file may need the disk space.
      await rm(backupPath, { recursive: true, force: true });
      const exported = await write(tempDb, file, flags, progress);
      const { timeMs, isComplete } = tempDb;
      return { ...exported, timeMs, isComplete, expired, hasTimedElements };
    });
  }).finally(() => progress.end());
  const result = { file: name, time: timeText(outcome.timeMs), ...outcome };
  const text = flags.json
    ? JSON.stringify(result, null, 2)
    : describeExport(file.name, outcome, flags);
  (name === STANDARD_OUTPUT ? process.stderr : process.stdout).write(`${text}\n`);
  if (!outcome.isComplete) process.exitCode = EXIT_INCOMPLETE;
  else if (hasOmissions(outcome)) process.exitCode = omissionExitCode(flags);
}

async function write(
  tempDb: TemporaryDatabase,
  file: ExportFile,
  flags: ExportFlags,
  progress: ProgressLine,
): Promise<ExportSummary> {
  const all = tempDb.keyCount;
  let drawnMs = 0;
  const exported = await exportRdb(tempDb, flags.for ?? "any", {
    write: (bytes) => file.write(bytes),
    onProgress: (keys, bytes) => {
      if (performance.now() - drawnMs < REDRAW_MS) return;
      drawnMs = performance.now();
      progress.show(`writing: ${keysText(keys)}, ${bytesText(bytes)}`, keys / all);
    },
  });
  file.finish();
  return exported;
}
