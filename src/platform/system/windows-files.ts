// File operations that need more care on Windows than on POSIX systems.
import * as fs from "node:fs";
import { codeOf } from "../../base/errors.ts";
import { pause } from "./node-scheduler.ts";

/** A deleted file can stay in its directory until it is closed, which causes `ENOTEMPTY`. */
const IN_USE: ReadonlySet<unknown> = new Set(["EPERM", "EACCES", "EBUSY", "ENOTEMPTY"]);
const RETRY_PAUSES_MS = [10, 20, 50, 100, 200, 400, 800, 1600];
/** libuv reports a call that the file system does not implement as `EISDIR`. */
const CANNOT_SYNC: ReadonlySet<unknown> = new Set(["EISDIR", "EINVAL", "ENOTSUP", "EPERM"]);

/** Retries a call that fails because a reader, such as a virus scanner, has the file open. */
export async function whenUnused<T>(
  call: () => Promise<T>,
  wait: (ms: number) => Promise<void> = pause,
): Promise<T> {
  for (const pauseMs of RETRY_PAUSES_MS) {
    try {
      return await call();
    } catch (error) {
      if (!IN_USE.has(codeOf(error))) throw error;
      await wait(pauseMs);
    }
  }
  return call();
}

/** Syncs a directory if its file system can. Windows flushes only handles with write access. */
export async function syncWindowsDirectory(directory: string): Promise<void> {
  let handle: fs.promises.FileHandle | undefined;
  try {
    handle = await fs.promises.open(directory, fs.constants.O_RDWR);
    await handle.sync();
  } catch (error) {
    if (!CANNOT_SYNC.has(codeOf(error))) throw error;
  } finally {
    await handle?.close();
  }
}
