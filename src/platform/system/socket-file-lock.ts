// Locks a directory with the socket file `LOCK`, which all containers that mount the directory see.
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import * as path from "node:path";
import { codeOf } from "../../base/errors.ts";
import type { DiskLock } from "../disk.ts";
import { CLAIM_ID_BYTES, LOCK_SOCKET } from "../lock-files.ts";
import { type ElectionDirectory, runElection, type SocketState } from "./lock-election.ts";
import { listenOn, probeSocket, SOCKET_PATH_BYTES, withShortPath } from "./lock-sockets.ts";
import { pause } from "./node-scheduler.ts";

const POLL_MS = 5;
/** A candidate that neither wins nor yields in this many polls is stopped, and counts as holder. */
const POLLS_MAX = 2000;
/** The error codes with which a file system rejects socket files or hard links. */
const UNSUPPORTED: ReadonlySet<unknown> = new Set([
  "EINVAL",
  "ENOSYS",
  "ENOTSUP",
  "EOPNOTSUPP",
  "EPERM",
  "EROFS",
]);
/** The file is gone, or its directory is no longer writable. A dead socket excludes nobody. */
const NOT_REMOVABLE: ReadonlySet<unknown> = new Set(["ENOENT", "EACCES", "EPERM", "EROFS"]);

/** A lock, or the reason why it was not taken. */
export type LockAttempt = DiskLock | "busy" | "unsupported";

/** Takes the lock. Releasing it removes the file, because tools cannot copy a socket. */
export async function lockSocketFile(directory: string): Promise<LockAttempt> {
  if (await isTruncatedLockLive(directory)) return "busy";
  const claim = `${LOCK_SOCKET}.${randomBytes(CLAIM_ID_BYTES).toString("hex")}`;
  return withShortPath(directory, async (shortPath) => {
    const files = new SocketFiles(directory, shortPath);
    try {
      if (await runElection(files, claim)) return files;
    } catch (error) {
      await files.release();
      if (UNSUPPORTED.has(codeOf(error))) return "unsupported";
      throw error;
    }
    await files.release();
    return "busy";
  });
}

/** Whether a process holds the lock. This does not write to the directory. */
export async function isSocketFileLocked(directory: string): Promise<boolean> {
  const state = await withShortPath(directory, (short) => probeSocket(`${short}/${LOCK_SOCKET}`));
  return state === "live" || isTruncatedLockLive(directory);
}

// COMPAT(data 0.4.0): it may still be running on a directory that is being upgraded.
/** Outside Linux, releases up to 0.4.0 listen on the full path, which Node.js 20 truncates. */
async function isTruncatedLockLive(directory: string): Promise<boolean> {
  if (process.platform === "linux") return false;
  const address = Buffer.from(path.join(directory, LOCK_SOCKET));
  // The exact length depends on the system and on the version of libuv.
  for (let bytes = SOCKET_PATH_BYTES - 1; bytes <= SOCKET_PATH_BYTES + 4; bytes++) {
    if (bytes >= address.length) break;
    const truncated = address.subarray(0, bytes);
    if (fs.lstatSync(truncated, { throwIfNoEntry: false })?.isSocket() !== true) continue;
    if ((await probeSocket(truncated.toString())) === "live") return true;
  }
  return false;
}

/** The socket files of a directory, and the listener of this process. */
class SocketFiles implements ElectionDirectory, DiskLock {
  readonly #directory: string;
  /** Valid only during the election. */
  readonly #shortPath: string;
  #listener: DiskLock | null = null;
  /** The inode of `LOCK`, once this process has published it. */
  #published: bigint | null = null;
  #polls = 0;

  constructor(directory: string, shortPath: string) {
    this.#directory = directory;
    this.#shortPath = shortPath;
  }

  list(): Promise<string[]> {
    return fs.promises.readdir(this.#directory);
  }

  probe(name: string): Promise<SocketState> {
    return probeSocket(`${this.#shortPath}/${name}`);
  }

  async listen(name: string): Promise<void> {
    this.#listener = await listenOn(`${this.#shortPath}/${name}`);
  }

  async link(from: string, to: string): Promise<boolean> {
    try {
      return await this.#publish(fs.promises.link, from, to);
    } catch (error) {
      // Some file systems and security policies allow sockets but no hard links. On tmpfs, a link
      // also needs a free inode.
      const code = codeOf(error);
      if (!UNSUPPORTED.has(code) && code !== "EACCES" && code !== "ENOSPC") throw error;
      return this.rename(from, to);
    }
  }

  rename(from: string, to: string): Promise<boolean> {
    return this.#publish(fs.promises.rename, from, to);
  }

  async remove(name: string): Promise<void> {
    await fs.promises.unlink(this.#pathOf(name)).catch(nullIfNotRemovable);
  }

  async wait(): Promise<boolean> {
    await pause(POLL_MS);
    return ++this.#polls < POLLS_MAX;
  }

  async release(): Promise<void> {
    try {
      // If the directory was replaced while it was locked, `LOCK` may belong to another process.
      const isOwn = this.#published !== null && this.#published === (await this.#inodeOfLock());
      if (isOwn) await this.remove(LOCK_SOCKET);
    } finally {
      await this.#listener?.release();
    }
  }

  async #publish(move: typeof fs.promises.link, from: string, to: string): Promise<boolean> {
    try {
      await move(this.#pathOf(from), this.#pathOf(to));
    } catch (error) {
      if (codeOf(error) === "ENOENT" || codeOf(error) === "EEXIST") return false;
      throw error;
    }
    this.#published = await this.#inodeOfLock();
    return true;
  }

  #inodeOfLock(): Promise<bigint | null> {
    const stat = fs.promises.lstat(this.#pathOf(LOCK_SOCKET), { bigint: true });
    return stat.then(({ ino }) => ino, nullIfNotRemovable);
  }

  #pathOf(name: string): string {
    return path.join(this.#directory, name);
  }
}

function nullIfNotRemovable(error: unknown): null {
  if (NOT_REMOVABLE.has(codeOf(error))) return null;
  throw error;
}
