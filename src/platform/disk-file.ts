// Shared helpers for files and directories, built on the `Disk` interface.
import { codeOf, DbError } from "../base/errors.ts";
import { failpoints } from "../base/failpoints.ts";
import type { Disk, DiskFile } from "./disk.ts";

/**
 * Error codes from syncing a directory that this process lacks permission for, or whose file system
 * does not support it.
 */
const IGNORED_SYNC_ERRORS: ReadonlySet<unknown> = new Set([
  "EACCES",
  "EPERM",
  "EINVAL",
  "ENOTSUP",
  "EROFS",
]);

/**
 * Writes all of `bytes`, continuing after short writes. The buffer must not change until the
 * promise settles.
 *
 * @throws The disk's errors, or DbError `SHORT_WRITE` if a write accepts no bytes and reports no
 *   error.
 */
export async function writeAll(file: DiskFile, bytes: Uint8Array, position: number): Promise<void> {
  for (let done = 0; done < bytes.length;) {
    const written = await writeSome(file, bytes, done, position + done);
    if (written === 0) {
      const details = { file: file.path, offset: position + done };
      throw new DbError(
        "SHORT_WRITE",
        `cannot write to ${file.path}: the disk accepted no bytes and reported no error`,
        details,
      );
    }
    done += written;
  }
}

/** Makes the completed writes to a file durable. */
export function syncFile(file: DiskFile): Promise<void> {
  return new Promise((resolve, reject) => {
    file.sync((error) => (error === null ? resolve() : reject(error)));
  });
}

/** The size of the pieces in which a file is copied. */
const COPY_BYTES = 1024 * 1024;

/**
 * Makes the contents of an open file available at `path`, by a hard link or, if that fails, by a
 * copy. It replaces a file at that path. The caller must sync the result and its directory.
 *
 * @returns The file at `path`, opened for writing.
 */
export async function linkOrCopy(disk: Disk, source: DiskFile, path: string): Promise<DiskFile> {
  // The old file may itself be a link, so it must not be overwritten.
  await disk.remove(path).catch((error: unknown) => {
    if (codeOf(error) !== "ENOENT") throw error;
  });
  try {
    await disk.link(source.path, path);
  } catch (error) {
    // File systems report in many ways that they have no links. Any other cause stops the copy too.
    if (codeOf(error) === null) throw error;
    return copyFile(disk, source, path);
  }
  return disk.open(path, { mode: "write" });
}

async function copyFile(disk: Disk, source: DiskFile, path: string): Promise<DiskFile> {
  const copy = await disk.open(path, { mode: "exclusive" });
  try {
    const size = await source.size();
    const buffer = Buffer.allocUnsafeSlow(Math.min(size, COPY_BYTES));
    for (let position = 0; position < size; position += buffer.length) {
      const length = await source.read(buffer, 0, buffer.length, position);
      await writeAll(copy, buffer.subarray(0, length), position);
    }
    return copy;
  } catch (error) {
    await copy.close();
    await disk.remove(path);
    throw error;
  }
}

function writeSome(
  file: DiskFile,
  bytes: Uint8Array,
  from: number,
  position: number,
): Promise<number> {
  return new Promise((resolve, reject) => {
    file.write(bytes, from, bytes.length - from, position, (error, written) =>
      error === null ? resolve(written) : reject(error),
    );
  });
}

/**
 * Creates a directory and its parents so that they survive a power failure. This includes
 * directories that an earlier process created but did not sync before it was killed.
 */
export async function makeDirectories(disk: Disk, path: string): Promise<void> {
  const parent = parentOf(path);
  try {
    await disk.makeDirectory(path);
  } catch (error) {
    if (codeOf(error) !== "ENOENT" || parent === path) throw error;
    await makeDirectories(disk, parent);
    await disk.makeDirectory(path);
  }
  failpoints.reached?.("directory.created");
  // The parent may have existed already without ever having been synced.
  await trySyncDirectory(disk, parentOf(parent));
  await trySyncDirectory(disk, parent);
}

async function trySyncDirectory(disk: Disk, directory: string): Promise<void> {
  try {
    await disk.syncDirectory(directory);
  } catch (error) {
    if (!IGNORED_SYNC_ERRORS.has(codeOf(error))) throw error;
  }
}

/** Returns the directory that contains `path`, or "." if the path has no slash. */
export function parentOf(path: string): string {
  const slash = path.lastIndexOf("/");
  if (slash === 0) return "/";
  return slash > 0 ? path.slice(0, slash) : ".";
}
