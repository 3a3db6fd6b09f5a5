// A directory lock that the kernel releases when its holder exits, even after kill -9. Node.js has
// no flock, so it combines several mechanisms. See docs/internals/directory-lock.md.
import * as fs from "node:fs";
import { codeOf, DbError } from "../../base/errors.ts";
import type { DiskLock } from "../disk.ts";
import { sharedKind } from "./file-systems.ts";
import { directoryIdOf, lockInKernel } from "./kernel-lock.ts";
import { lockShared, type SharedLock } from "./shared-lock.ts";
import { type LockAttempt, lockSocketFile } from "./socket-file-lock.ts";
import { lockWindowsFile } from "./windows-file-lock.ts";

/**
 * The global key of the locks that this process holds. It is global because an application may load
 * this module twice, by reloading or bundling it.
 */
const HELD = Symbol.for("kvorum.directories");

type LockPart = DiskLock | SharedLock;

/**
 * Locks a directory for this process.
 *
 * @throws DbError `EBUSY` if the directory is locked, or `NO_LOCKS` if its file system does not
 *   support locks.
 */
export async function lockDirectory(directory: string): Promise<DiskLock> {
  const id = await directoryIdOf(directory);
  const held = locksOfProcess();
  if (held.has(id)) {
    const text = `${directory} is already open in this process: open it once and share it`;
    throw new DbError("EBUSY", text, { directory });
  }
  held.add(id);
  const parts: LockPart[] = [{ release: () => void held.delete(id) }];
  try {
    await takeParts(directory, id, parts);
  } catch (error) {
    await releaseParts(parts);
    throw error;
  }
  let released: Promise<void> | null = null;
  return { release: () => (released ??= releaseParts(parts)) };
}

function locksOfProcess(): Set<string> {
  const all = globalThis as { [HELD]?: Set<string> };
  all[HELD] ??= new Set();
  return all[HELD];
}

/** All processes take the parts in the same order, so that one of them gets all. */
async function takeParts(directory: string, id: string, parts: LockPart[]): Promise<void> {
  const keep = (attempt: LockAttempt): boolean => {
    if (attempt === "busy") {
      throw new DbError("EBUSY", `${directory} is in use by another process`, { directory });
    }
    if (attempt !== "unsupported") parts.push(attempt);
    return attempt !== "unsupported";
  };
  const hasKernelLock = keep(await lockInKernel(directory, id));
  if (process.platform === "win32") {
    keep(await lockWindowsFile(directory));
    return;
  }
  const kind = sharedKind(await fs.promises.statfs(directory));
  if (kind !== null) parts.push(await lockShared(directory, kind));
  if (keep(await lockSocketFile(directory)) || kind !== null) return;
  if (!hasKernelLock) {
    const text = `the file system of ${directory} supports neither locks nor sockets`;
    throw new DbError("NO_LOCKS", `${text}. Store the data on a local disk`, { directory });
  }
  if (process.platform === "linux") await lockWithoutSockets(directory, parts);
}

/** Excludes other containers, which do not see the abstract socket, with `flock`. */
async function lockWithoutSockets(directory: string, parts: LockPart[]): Promise<void> {
  try {
    parts.push(await lockShared(directory, "without sockets"));
  } catch (error) {
    // A process that cannot write to the directory cannot harm another one.
    if (codeOf(error) === "EROFS" || codeOf(error) === "EPERM") return;
    if (codeOf(error) !== "NO_LOCKS") throw error;
    process.emitWarning(
      `${directory} is not locked against other containers, because its file system does not ` +
        "support sockets and flock (util-linux) is missing or has failed",
    );
  }
}

/** Releases in reverse order, and continues after a failure. */
async function releaseParts([first, ...rest]: readonly LockPart[]): Promise<void> {
  if (first === undefined) return;
  try {
    await releaseParts(rest);
  } finally {
    await first.release();
  }
}
