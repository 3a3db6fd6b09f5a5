// Locks a directory with one atomic system call that creates no file: an abstract socket on Linux,
// a named pipe on Windows, and a lock on the open directory on macOS and the BSDs.
import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { codeOf } from "../../base/errors.ts";
import { listenOn } from "./lock-sockets.ts";
import type { LockAttempt } from "./socket-file-lock.ts";

/** Makes `open` take an exclusive `flock`. Node.js passes the flag on, but has no name for it. */
const O_EXLOCK = 0x20;
const HAS_EXLOCK: ReadonlySet<string> = new Set(["darwin", "freebsd", "netbsd", "openbsd"]);

/** Returns a name that is the same for all paths to a directory. */
export async function directoryIdOf(directory: string): Promise<string> {
  const { dev, ino } = await fs.promises.stat(directory, { bigint: true });
  if (process.platform !== "win32") return `${dev}-${ino}`;
  // Depending on its version, libuv reports 32 or 64 bits of the volume's serial number.
  if (ino !== 0n) return `${BigInt.asUintN(32, dev)}-${ino}`;
  // Some network drives have no file IDs.
  const path = await fs.promises.realpath(directory);
  return createHash("sha256").update(path.toLowerCase()).digest("hex");
}

/** Returns the address on which the holder listens, or null if the system has no such addresses. */
export function kernelAddressOf(id: string): string | null {
  // Earlier releases and the image's health check use the same name.
  if (process.platform === "linux") return `\0kvorum-lock-${id}`;
  return process.platform === "win32" ? `\\\\.\\pipe\\kvorum-lock-${id}` : null;
}

/** Takes the lock. @param id The result of {@link directoryIdOf}. */
export async function lockInKernel(directory: string, id: string): Promise<LockAttempt> {
  const address = kernelAddressOf(id);
  if (address === null) return lockOnOpen(directory);
  try {
    return await listenOn(address);
  } catch (error) {
    if (codeOf(error) === "EADDRINUSE") return "busy";
    throw error;
  }
}

/** On these systems, a socket with a full accept queue appears dead, so `LOCK` is not enough. */
function lockOnOpen(directory: string): LockAttempt {
  if (!HAS_EXLOCK.has(process.platform)) return "unsupported";
  try {
    const fd = fs.openSync(directory, fs.constants.O_RDONLY | fs.constants.O_NONBLOCK | O_EXLOCK);
    return { release: async () => fs.closeSync(fd) };
  } catch (error) {
    if (codeOf(error) === "EAGAIN") return "busy";
    // File systems without locks fail with various codes, not all of which Node.js knows. If the
    // lock was not the reason, this call throws.
    fs.closeSync(fs.openSync(directory, "r"));
    return "unsupported";
  }
}
