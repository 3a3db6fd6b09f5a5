// `kvorum backup DIR`: backs up a running cluster, or inspects an existing backup.
import { type Command, Option } from "commander";
import { isBucketUrl } from "../../backup/backup-store.ts";
import { DbError } from "../../base/errors.ts";
import { readBytes, rejectFlags } from "../arguments.ts";
import { printResult } from "../confirm.ts";
import { addConnectFlags, CONNECT_FLAGS } from "../connect-flags.ts";
import { writeNewKey } from "../../bootstrap/backup-encryption.ts";
import { checkBackupDirectory, listBackup } from "./list-and-check.ts";
import { databaseOption, workOption } from "./options.ts";
import { addBackupStoreFlags, openBackup } from "./open-store.ts";
import { type HistoryFlags, showHistory } from "./show-history.ts";
import { takeBackup, type TakeBackupFlags } from "./take-backup.ts";
import { readDuration, readTime } from "./times.ts";

const EXAMPLES = `
Connect to any node, from a host that can reach all nodes. The cluster stays
available during the backup. A backup is a consistent recovery point across all
shards, and includes every write that was acknowledged before the command
started. Later backups to the same directory are incremental.
See docs/operations/backup-and-restore.md.

The exit code is 2 if a single backup was saved, but could not be reported to
the cluster, or if --keep or --after had to skip files. It is also 2 if
--history shows only the first changes.

For a bucket, the credentials and the endpoint come from the standard AWS
environment variables. See docs/operations/backups-in-s3.md.

Examples:
  kvorum backup /mnt/backup/prod -h 10.0.0.1
  kvorum backup /mnt/backup/prod -h 10.0.0.1 --follow --keep 14d
  kvorum backup s3://backups/prod -h 10.0.0.1 --follow --keep 14d
  kvorum backup /mnt/backup/rescue -h 10.0.0.1 --partial
  kvorum backup /mnt/backup/prod --list
  kvorum backup /mnt/backup/prod --check
  kvorum backup /mnt/backup/prod --history user:42 --since yesterday
  kvorum backup --new-key /etc/kvorum/backup.key`;

interface BackupFlags extends TakeBackupFlags, HistoryFlags {
  readonly list: boolean;
  readonly check: boolean;
  readonly newKey?: string;
  readonly history?: Buffer;
}

const TAKE_BACKUP_FLAGS = ["follow", "partial", "keep", "after"];

/** Adds `kvorum backup` to the program. */
export function addBackupCommand(program: Command): void {
  const inspectOption = (flags: string, text: string, ...others: string[]): Option =>
    new Option(flags, text).conflicts([...TAKE_BACKUP_FLAGS, ...others]);
  const command = program
    .command("backup")
    .summary("back up a running cluster, once or continuously")
    .argument("[dir]", "backup directory or s3://BUCKET/PREFIX (one per cluster)")
    .option("--follow", "back up continuously until stopped, for point-in-time recovery", false)
    .addOption(
      new Option("--partial", "skip shards that have no quorum, and list them")
        .conflicts("follow")
        .default(false),
    )
    .option(
      "--keep <duration>",
      "retention period, such as 14d: delete older recovery points (default: keep all)",
      readDuration,
    )
    .option(
      "--after <command>",
      "shell command to run in the backup directory for each completed file; {} is replaced by " +
        "the file's relative path",
    )
    .option(
      "--spool <dir>",
      "directory for Raft log entries on their way to a bucket (default: the system's temporary " +
        "directory)",
    )
    .addOption(
      inspectOption("--list", "list the times that can be restored", "check").default(false),
    )
    .addOption(
      inspectOption("--check", "read all files and verify that none is corrupt or missing").default(
        false,
      ),
    )
    .addOption(
      inspectOption(
        "--new-key <file>",
        "generate an encryption key for --key-file",
        "list",
        "check",
      ),
    )
    .addHelpText("after", EXAMPLES);
  const history = inspectOption("--history <key>", "show how and when a key changed");
  addBackupStoreFlags(command)
    .optionsGroup("Key history:")
    .addOption(history.conflicts(["list", "check", "newKey"]).argParser(readBytes))
    .option(
      "--since <time>",
      "start time, such as 12:03:07 or '2h ago' (default: the entire backup)",
      (text) => readTime(text),
    )
    .addOption(databaseOption("database of the key (default: 0)"))
    .addOption(workOption())
    .optionsGroup("");
  addConnectFlags(command).action(run);
}

async function run(
  directory: string | undefined,
  flags: BackupFlags,
  command: Command,
): Promise<void> {
  const { newKey: file, history } = flags;
  if (flags.list || flags.check || (file ?? history) !== undefined)
    rejectFlags(command, [...CONNECT_FLAGS, "--spool"], "unless a backup is taken");
  if (file !== undefined) rejectFlags(command, ["--key-file"], "with --new-key");
  if (history === undefined && (flags.since ?? flags.db ?? flags.work) !== undefined) {
    throw new DbError("BAD_CONFIG", "--since, --db and --work require --history KEY");
  }
  const isBucket = isBucketUrl(directory ?? "");
  if (flags.spool !== undefined && !isBucket) {
    throw new DbError("BAD_CONFIG", "--spool requires a backup in a bucket: s3://BUCKET/PREFIX");
  }
  if (flags.after !== undefined && isBucket) {
    throw new DbError("BAD_CONFIG", "--after requires a backup directory, not a bucket");
  }
  if (file !== undefined) {
    if (directory !== undefined)
      throw new DbError("BAD_CONFIG", "--new-key does not accept a backup directory");
    writeNewKey(file);
    printResult(
      flags,
      { file },
      `Wrote a new encryption key to ${file}. Keep a copy in another place: backups that are ` +
        "encrypted with this key cannot be restored without it.",
    );
  } else if (directory === undefined) {
    throw new DbError("BAD_CONFIG", "specify the backup directory: kvorum backup DIR");
  } else if (history !== undefined) {
    const backupDir = await openBackup(directory, flags);
    process.exitCode = await showHistory(backupDir, history, flags);
  } else if (flags.list || flags.check) {
    const inspect = flags.list ? listBackup : checkBackupDirectory;
    if (!(await inspect(await openBackup(directory, flags), flags))) process.exitCode = 1;
  } else await takeBackup(directory, flags);
}
