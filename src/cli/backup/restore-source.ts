// The input of `restore` and `export --from`: one backup, or the data directories of stopped nodes.
import { existsSync, realpathSync } from "node:fs";
import { basename, dirname, join, resolve, sep } from "node:path";
import { BackupDirectory, LABEL_FILE } from "../../backup/backup-directory.ts";
import {
  restore,
  type RestoreResult,
  type RestoreHost,
  type BackupRestoreOptions,
} from "../../backup/restore.ts";
import type { DataDirectory } from "../../backup/salvage/data-directory.ts";
import { salvage, type SalvageResult } from "../../backup/salvage/salvage.ts";
import { DbError } from "../../base/errors.ts";
import { IDENTITY_FILE } from "../../cluster/data-dir/identity.ts";
import { JOIN_STATE_FILE } from "../../cluster/membership/join-state.ts";
import { isDirectoryLocked } from "../../platform/system/lock-probe.ts";
import { NodeDisk } from "../../platform/system/node-disk.ts";
import { workerDirectories } from "../../daemon/workers/worker-configs.ts";
import { type BackupStoreFlags, openBackup } from "./open-store.ts";

/** A backup, or the data directories of nodes. */
export type RestoreSource = BackupDirectory | readonly DataDirectory[];

/** Whether a path is the data directory of a node, even one that has lost its identity file. */
export function isDataDirectory(path: string): boolean {
  const has = (name: string): boolean => existsSync(join(path, name));
  return !has(LABEL_FILE) && (has(IDENTITY_FILE) || has("log"));
}

/**
 * Determines whether the paths are a backup or data directories. A data directory includes the
 * subdirectories of its `--workers`.
 *
 * @throws DbError `BAD_CONFIG`, `NOT_A_DATA_DIRECTORY`, and the errors of `openBackup`.
 */
export async function openSource(
  paths: readonly string[],
  flags: BackupStoreFlags & { readonly at?: number },
): Promise<RestoreSource> {
  const waiting = paths.find(
    (path) => !isDataDirectory(path) && existsSync(join(path, JOIN_STATE_FILE)),
  );
  if (waiting !== undefined) {
    const text =
      `${waiting} has no data, because its node was still waiting to join: omit it, and ` +
      "specify the directories of the other nodes";
    throw new DbError("NOT_A_DATA_DIRECTORY", text, { directory: waiting });
  }
  if (paths.length === 1 && !isDataDirectory(paths[0]!)) return openBackup(paths[0]!, flags);
  const other = paths.find((path) => !isDataDirectory(path));
  if (other !== undefined) {
    const text =
      `${other} is not a data directory: specify either one backup or only data directories, ` +
      "and omit those of nodes that have lost their data";
    throw new DbError("NOT_A_DATA_DIRECTORY", text, { directory: other });
  }
  if ((flags.at ?? flags.keyFile) !== undefined) {
    throw new DbError(
      "BAD_CONFIG",
      "--at and --key-file apply to a backup, not to data directories",
    );
  }
  const all = paths.flatMap((path) => [path, ...workerDirectories(path).values()]);
  const disk = new NodeDisk();
  return [...new Set(all.map((path) => realpathSync(path)))].map((path) => ({ disk, path }));
}

/** Creates a new cluster from `source`. @throws The errors of `restore` and `salvage`. */
export function restoreFrom(
  host: RestoreHost,
  source: RestoreSource,
  options: BackupRestoreOptions,
): Promise<RestoreResult | SalvageResult> {
  if (source instanceof BackupDirectory) return restore(host, source, options);
  const target = realPathOf(resolve(options.directory));
  const outer = source.find(({ path }) => `${target}${sep}`.startsWith(`${path}${sep}`));
  if (outer !== undefined) {
    const advice = "choose a directory outside the input";
    const text = `${options.directory} is inside ${outer.path}: ${advice}`;
    throw new DbError("BAD_CONFIG", text);
  }
  return salvage({ ...host, requireStopped }, source, options);
}

async function requireStopped({ path }: DataDirectory): Promise<void> {
  if (!(await isDirectoryLocked(path))) return;
  const text = `${path} is in use by a running node: stop that node first`;
  throw new DbError("EBUSY", text, { directory: path });
}

/** Resolves the symbolic links in a path whose last components may not exist yet. */
function realPathOf(path: string): string {
  return existsSync(path) ? realpathSync(path) : join(realPathOf(dirname(path)), basename(path));
}
