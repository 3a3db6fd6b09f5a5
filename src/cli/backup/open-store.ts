// Connects the platform-independent backup code to a directory or bucket, and to this host's clock
// and key file.
import { resolve } from "node:path";
import { type Command } from "commander";
import { BackupDirectory } from "../../backup/backup-directory.ts";
import type { RestoreHost } from "../../backup/restore.ts";
import { type BackupStore, isBucketUrl } from "../../backup/backup-store.ts";
import { DirectoryStore } from "../../backup/directory-store.ts";
import { defaultCacheBytes } from "../../bootstrap/process-meter.ts";
import { setBulkLoading, setV8Options } from "../../daemon/config/v8-options.ts";
import { nodeClock } from "../../platform/system/node-clock.ts";
import { NodeDisk } from "../../platform/system/node-disk.ts";
import { nodeRandom } from "../../platform/system/node-random.ts";
import { nodeScheduler } from "../../platform/system/node-scheduler.ts";
import { readCipher } from "../../bootstrap/backup-encryption.ts";
import type { WriterPlan } from "../../s3/start-writing.ts";

/** The parsed flags of every subcommand that accesses a backup directory. */
export interface BackupStoreFlags {
  readonly keyFile?: string;
  readonly spool?: string;
  readonly json: boolean;
}

/** Adds `--key-file` and `--json`. */
export function addBackupStoreFlags(command: Command): Command {
  return command
    .option("--key-file <file>", "file with the backup's encryption key")
    .option("--json", "print the result as JSON", false);
}

/**
 * Returns the store for a directory or an S3 URL, with its key if any.
 *
 * @throws DbError `BACKUP_KEY`, `BAD_CONFIG`.
 */
export async function backupStoreOf(
  location: string,
  { keyFile, spool }: BackupStoreFlags,
  plan: WriterPlan = {},
): Promise<BackupStore> {
  const cipher = keyFile === undefined ? null : readCipher(keyFile);
  if (!isBucketUrl(location)) return new DirectoryStore(new NodeDisk(), resolve(location), cipher);
  const { BucketStore } = await import("../../s3/bucket-store.ts");
  const { openBucket } = await import("../../bootstrap/open-bucket.ts");
  return new BucketStore(openBucket(location, process.env, warn), { cipher, spool, ...plan });
}

/** Prints a notice to standard error. */
export function warn(text: string): void {
  process.stderr.write(`kvorum: ${text}\n`);
}

/** Opens a backup for reading. @throws The errors of `BackupDirectory.open`. */
export async function openBackup(
  directory: string,
  flags: BackupStoreFlags,
): Promise<BackupDirectory> {
  return BackupDirectory.open(await backupStoreOf(directory, flags));
}

/** Tunes this process for off-heap data, and returns the platform services that a restore needs. */
export function restoreHost(): RestoreHost {
  setV8Options();
  setBulkLoading();
  const [clock, scheduler, random] = [nodeClock, nodeScheduler, nodeRandom];
  return { disk: new NodeDisk(), clock, scheduler, random, cacheBytes: defaultCacheBytes(1) };
}
