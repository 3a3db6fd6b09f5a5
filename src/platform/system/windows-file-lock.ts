// Locks a directory on Windows by opening its file `HOLDER` without sharing. Unlike a named pipe,
// this also excludes other containers, and other hosts that use the same network drive.
import * as fs from "node:fs";
import * as path from "node:path";
import { codeOf } from "../../base/errors.ts";
import { HOLDER_FILE } from "../lock-files.ts";
import { pause } from "./node-scheduler.ts";
import type { LockAttempt } from "./socket-file-lock.ts";

/** libuv's `UV_FS_O_EXLOCK`. Node.js passes the flag on, but has no name for it. */
const NO_SHARING = 0x1000_0000;
/** A virus scanner or a probe may have the file open for a moment. */
const ATTEMPTS = 10;
const RETRY_MS = 20;

/** Takes the lock. It is unsupported in a directory to which this process cannot write. */
export async function lockWindowsFile(directory: string): Promise<LockAttempt> {
  const flags = fs.constants.O_RDWR | fs.constants.O_CREAT | NO_SHARING;
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    try {
      const fd = fs.openSync(path.join(directory, HOLDER_FILE), flags);
      return { release: async () => fs.closeSync(fd) };
    } catch (error) {
      if (codeOf(error) === "EROFS" || codeOf(error) === "EPERM") return "unsupported";
      if (codeOf(error) !== "EBUSY") throw error;
    }
    await pause(RETRY_MS);
  }
  return "busy";
}

/** Whether a process holds the lock. This does not write to the directory. */
export function isWindowsFileLocked(directory: string): boolean {
  try {
    fs.closeSync(fs.openSync(path.join(directory, HOLDER_FILE), "r"));
    return false;
  } catch (error) {
    if (codeOf(error) !== "EBUSY" && codeOf(error) !== "ENOENT") throw error;
    return codeOf(error) === "EBUSY";
  }
}
