// `kvorum restore DIR...`: creates a new cluster from a backup or from the data directories of
// stopped nodes, or restores keys of a backup into a running cluster.
import { writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { type Command, Option } from "commander";
import { shellQuote } from "../../base/shell-quote.ts";
import { chainsFor, type RestoreResult } from "../../backup/restore.ts";
import { missingShardsOf, timeText } from "../../backup/restore-chain.ts";
import { DbError } from "../../base/errors.ts";
import { clusterName } from "../../cluster/names.ts";
import { keepAlive } from "../../platform/system/process-hold.ts";
import type { Applier } from "../../replica/apply/applier.ts";
import { numberParser, readBytes, rejectFlags } from "../arguments.ts";
import { printResult } from "../confirm.ts";
import { addConnectFlags, CONNECT_FLAGS } from "../connect-flags.ts";
import { EXIT_INCOMPLETE } from "../exit-codes.ts";
import { counted } from "../../import/import-progress.ts";
import { ProgressLine } from "../../terminal/progress-line.ts";
import { databaseOption, expiriesOption, slotsOption, workOption } from "./options.ts";
import { type RestoreKeysFlags, restoreKeys } from "./restore-keys.ts";
import {
  restoreResultJson,
  isComplete,
  lockLines,
  noticesOf,
  unfinishedImports,
} from "./restore-notices.ts";
import { isDataDirectory, openSource, restoreFrom } from "./restore-source.ts";
import { addBackupStoreFlags, openBackup, restoreHost } from "./open-store.ts";
import { readTime } from "./times.ts";

const EXAMPLES = `
With --to, the command creates a new cluster. It never communicates with the
original cluster, so you can test it while the original is running. With
--prefix, the command restores only the matching keys into a running cluster.
To list the times that can be restored, run \`kvorum backup DIR --list\`.
See docs/operations/backup-and-restore.md.

After a lost quorum, stop the remaining nodes and specify their data
directories. They are not modified. The newest replica of each shard is used.

The exit status is 2 if the restore has finished but data is known to be
missing: a shard, hash slots, part of a cross-shard transaction, or the keys of
an unfinished import. It is also 2 if --at is within a bulk operation such as
kvorum prefix delete.

Examples:
  kvorum restore /mnt/backup/prod --to /var/lib/new
  kvorum restore /mnt/backup/prod --to /var/lib/new --at 12:03:07 --nodes 3
  kvorum restore s3://backups/prod --to /var/lib/new
  kvorum restore /var/lib/kvorum /mnt/node2/kvorum --to /var/lib/new
  kvorum restore /mnt/backup/prod --at 12:03:07 --prefix user:42: -h 10.0.0.1`;

/** The full report, written to the new directory, because the terminal output shortens lists. */
const REPORT_FILE = "restore-report.json";

interface RestoreFlags extends RestoreKeysFlags {
  readonly to?: string;
  readonly prefix?: Buffer;
  readonly nodes: number;
}

const KEY_RESTORE_FLAGS = [
  "prefix",
  "db",
  "slots",
  "keep",
  "delete",
  "work",
  "dryRun",
  "host",
  "port",
];

/** Adds `kvorum restore` to the program. */
export function addRestoreCommand(program: Command): void {
  const to = new Option("--to <dir>", "new or empty directory for the restored data").conflicts(
    KEY_RESTORE_FLAGS,
  );
  const command = program
    .command("restore")
    .summary("create a cluster from a backup or data directories, or restore keys")
    .argument(
      "<dir...>",
      "a backup directory or s3://BUCKET/PREFIX, or the data directories of stopped nodes",
    )
    .addOption(to)
    .option(
      "--at <time>",
      "time to restore, such as 12:03:07, with an optional date and UTC offset (default: the " +
        "newest recovery point)",
      (text) => readTime(text),
    )
    .option(
      "--nodes <count>",
      "number of nodes to create data directories for: 1, 3 or 5",
      readNodes,
      1,
    )
    .addOption(expiriesOption())
    .option(
      "--keep-locks",
      "restore held locks with their old fencing tokens, which become valid again",
    )
    .addHelpText("after", EXAMPLES);
  const prefix = new Option("--prefix <text>", "restore the keys that start with this prefix");
  addBackupStoreFlags(command)
    .optionsGroup("Restore keys into a running cluster:")
    .addOption(prefix.argParser(readBytes).conflicts("nodes"))
    .addOption(databaseOption("only keys in this database (default: all)"))
    .addOption(slotsOption())
    .addOption(
      new Option("--keep", "do not overwrite existing keys").default(false).conflicts("delete"),
    )
    .option("--delete", "delete matching keys that did not exist at the recovery point", false)
    .addOption(workOption())
    .option("-y, --yes", "skip the confirmation prompt", false)
    .option("--dry-run", "show what would happen without changing anything", false)
    .optionsGroup("");
  addConnectFlags(command).action(run);
}

async function run(paths: string[], flags: RestoreFlags, command: Command): Promise<void> {
  const { to, prefix } = flags;
  if (to !== undefined) rejectFlags(command, CONNECT_FLAGS, "with --to");
  if (to !== undefined) await restoreCluster(paths, to, flags);
  else if (prefix === undefined) {
    const choices =
      "--to DIR creates a new cluster, and --prefix TEXT restores keys into a running cluster";
    throw new DbError("BAD_CONFIG", `specify where to restore: ${choices}`);
  } else {
    await checkKeysSource(paths, flags);
    process.exitCode = await restoreKeys(paths[0]!, prefix, flags);
  }
}

/**
 * Checks the source of a restore with `--prefix`.
 *
 * @throws DbError `BAD_CONFIG` if the source is not one backup, or lacks some shards and `--delete`
 *   is set.
 */
async function checkKeysSource(paths: readonly string[], flags: RestoreFlags): Promise<void> {
  if (paths.length > 1 || isDataDirectory(paths[0]!)) {
    const advice = "restore the data directories with --to first, and then back up that cluster";
    throw new DbError("BAD_CONFIG", `--prefix requires a single backup directory: ${advice}`);
  }
  const { recoveryPoint } = await chainsFor(await openBackup(paths[0]!, flags), flags.at ?? null);
  if (missingShardsOf(recoveryPoint).length === 0 || !flags.delete) return;
  const text =
    "this recovery point is partial, so --delete would remove all matching keys of the missing " +
    "shards: omit --delete, or choose a complete recovery point with --at";
  throw new DbError("BAD_CONFIG", text);
}

async function restoreCluster(paths: string[], to: string, flags: RestoreFlags): Promise<void> {
  const source = await openSource(paths, flags);
  const progress = new ProgressLine();
  const startedMs = performance.now();
  const imports: string[] = [];
  const host = {
    ...restoreHost(),
    onProgress: (done: number) => progress.show("restoring", done),
    onShard: (applier: Applier) => void imports.push(...unfinishedImports(applier)),
  };
  const options = {
    directory: resolve(to),
    atMs: flags.at ?? null,
    nodes: flags.nodes,
    shiftsExpiries: flags.expiries === "moved",
    keepsLocks: flags.keepLocks === true,
  };
  const restored = await keepAlive(restoreFrom(host, source, options)).finally(() =>
    progress.end(),
  );
  const seconds = (performance.now() - startedMs) / 1000;
  const result = {
    time: timeText(restored.timeMs),
    ...restoreResultJson(restored),
    hasUnfinishedImport: imports.length > 0,
    cluster: clusterName(restored.clusterId),
    seconds,
  };
  const lines = [
    headlineOf(restored, seconds),
    ...(await noticesOf(restored, source)),
    ...lockLines(restored),
  ];
  if (restored.losses !== undefined || restored.revokedLocks.length > 0) {
    const path = join(options.directory, REPORT_FILE);
    await writeFile(path, `${JSON.stringify(result, null, 2)}\n`, { mode: 0o600 });
    lines.push(`The full report is in ${path}.`);
  }
  if (restored.expiredKeys > 0) {
    const advice = "--expiries moved gives keys the TTL that they had at the recovery point";
    lines.push(
      `Already expired, and will be deleted at startup: ${counted(restored.expiredKeys, "key")} ` +
        `(${advice}).`,
    );
  }
  printResult(flags, result, [...lines, ...imports, nextSteps(restored)].join("\n"));
  if (!isComplete(restored) || imports.length > 0) process.exitCode = EXIT_INCOMPLETE;
}

function headlineOf(restored: RestoreResult, seconds: number): string {
  const what = `${counted(restored.shards, "shard")}, ${counted(restored.keys, "key")}`;
  const how = isComplete(restored) ? "restored" : "restored WITH LOSSES";
  return `${how} ${timeText(restored.timeMs)}: ${what}, in ${seconds.toFixed(1)} s`;
}

function nextSteps({ directories }: RestoreResult): string {
  const users =
    "Users and passwords are the same as at the recovery point.\n" +
    "The flags of the old nodes are not restored: add those for TLS and --requirepass yourself.";
  const paths = directories.map(shellQuote);
  if (directories.length === 1) {
    const others = "To add nodes, start them with --join and empty data directories.";
    return `Start the node: kvorum server --data ${paths[0]}\n${others} ${users}`;
  }
  const secret = "--cluster-secret-file FILE";
  const all = directories.map((_, at) => `HOST${at + 1}:16379`).join(",");
  return [
    "Copy each directory to a separate host, and start all nodes with the same cluster secret:",
    ...paths.map(
      (each, at) => `  kvorum server --data ${each} --bind HOST${at + 1} --join ${all} ${secret}`,
    ),
    users,
  ].join("\n");
}

const readNodes = numberParser(
  "The count must be 1, 3 or 5, because all restored nodes are voters. You can add more " +
    "nodes later.",
  /^[135]$/,
);
