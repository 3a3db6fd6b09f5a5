// Creates a data directory and locks it for this process. Errors identify the directory that is at
// fault, and explain how to fix the problem.
import { codeOf, DbError } from "../../base/errors.ts";
import type { Disk, DiskLock } from "../../platform/disk.ts";
import { makeDirectories, parentOf } from "../../platform/disk-file.ts";

/** A marker file that exists while a restore into the directory is incomplete. */
export const UNFINISHED_FILE = "unfinished.restore";

/** The explanation for the operator, by the operating system's error code. */
const REASONS: ReadonlyMap<unknown, (path: string) => string> = new Map([
  ["EACCES", noPermission],
  ["EPERM", noPermission],
  [
    "EROFS",
    (path: string) => `${path} is on a read-only file system. Use a different --data directory`,
  ],
  [
    "ENOENT",
    (path: string) => `directories cannot be created in ${path}. Use a different --data directory`,
  ],
  ["ENOTDIR", (path: string) => `${path} is a file. Use a different --data directory`],
]);

function noPermission(path: string): string {
  return (
    `the user that runs Kvorum has no permission to write to ${path}. Change its owner with ` +
    "chown, or use a different --data directory"
  );
}

/**
 * Creates a directory if it is missing, and locks it.
 *
 * @throws DbError `NOT_WRITABLE` or `RESTORE_UNFINISHED`; `EBUSY` if another process is using the
 *   directory.
 */
export async function lockDirectory(disk: Disk, directory: string): Promise<DiskLock> {
  try {
    await makeDirectories(disk, directory);
  } catch (error) {
    throw explainError(error, directory, parentOf(pathOf(error) ?? directory));
  }
  try {
    await requireNoRestore(disk, directory);
    const lock = await disk.lock(directory);
    // A restore creates its marker under the lock, so only this second check is conclusive.
    await requireNoRestore(disk, directory).catch(async (error: unknown) => {
      await lock.release();
      throw error;
    });
    return lock;
  } catch (error) {
    throw explainError(error, directory, directory);
  }
}

async function requireNoRestore(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.list(directory)).includes(UNFINISHED_FILE)) return;
  const text =
    `a restore into ${directory} is still running or was interrupted. Wait for it to ` +
    "finish, or empty the directory and restore again";
  throw new DbError("RESTORE_UNFINISHED", text, { directory });
}

/**
 * Returns the path that could not be created, which is the data directory or one of its ancestors.
 */
function pathOf(error: unknown): string | null {
  const path = typeof error === "object" && error !== null && "path" in error ? error.path : null;
  return typeof path === "string" ? path : null;
}

function explainError(error: unknown, directory: string, path: string): unknown {
  const code = codeOf(error);
  const reason = REASONS.get(code);
  if (reason === undefined) return error;
  const text = `the data directory ${directory} cannot be used: ${reason(path)}`;
  return new DbError("NOT_WRITABLE", text, { directory, reason: String(code) });
}
