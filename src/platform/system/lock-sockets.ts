// Listens on and probes the Unix sockets and named pipes that serve as locks.
import * as fs from "node:fs";
import * as net from "node:net";
import { tmpdir } from "node:os";
import * as path from "node:path";
import { codeOf } from "../../base/errors.ts";
import type { DiskLock } from "../disk.ts";
import { CLAIM_ID_BYTES, LOCK_SOCKET } from "../lock-files.ts";
import type { SocketState } from "./lock-election.ts";

/** The size of a socket address on macOS and the BSDs, with its final zero. Linux has 108 bytes. */
export const SOCKET_PATH_BYTES = 104;

const STATE_BY_ERROR: ReadonlyMap<unknown, SocketState> = new Map([
  ["ENOENT", "missing"],
  ["ECONNREFUSED", "dead"],
  // A tool that copies a directory may turn a socket into a regular file.
  ["ENOTSOCK", "dead"],
  // The listener's accept queue is full.
  ["EAGAIN", "live"],
  // The listener was closed after it had queued the connection.
  ["ECONNRESET", "live"],
]);

/** Listens until the result is released, without keeping the process alive. */
export function listenOn(address: string): Promise<DiskLock> {
  return new Promise((resolve, reject) => {
    const server = net.createServer((socket) => socket.destroy());
    server.once("error", reject);
    // Without `exclusive`, the workers of `node:cluster` would share the socket.
    server.listen({ path: address, exclusive: true }, () => {
      server.off("error", reject);
      // A failed accept, such as for lack of descriptors, does not affect the lock.
      server.on("error", () => server.unref());
      server.unref();
      resolve({ release: () => new Promise((done) => void server.close(() => done())) });
    });
  });
}

/** Finds out whether a process listens. The kernel answers even if that process is stopped. */
export function probeSocket(address: string): Promise<SocketState> {
  return new Promise((resolve, reject) => {
    const socket = net.connect({ path: address });
    socket.once("connect", () => {
      socket.destroy();
      resolve("live");
    });
    socket.once("error", (error) => {
      const state = STATE_BY_ERROR.get(codeOf(error));
      if (state === undefined) reject(error);
      else resolve(state);
    });
  });
}

/** Calls `use` with a path to a directory that is short enough for the addresses of its sockets. */
export async function withShortPath<T>(
  directory: string,
  use: (shortPath: string) => Promise<T>,
): Promise<T> {
  if (isShort(directory)) return use(directory);
  if (process.platform === "linux" && fs.existsSync("/proc/self/fd")) {
    const handle = await fs.promises.open(directory, "r");
    try {
      return await use(`/proc/self/fd/${handle.fd}`);
    } finally {
      await handle.close();
    }
  }
  const base = isShort(path.join(tmpdir(), "kvorum-XXXXXX", "d")) ? tmpdir() : "/tmp";
  const parent = await fs.promises.mkdtemp(path.join(base, "kvorum-"));
  const link = path.join(parent, "d");
  try {
    await fs.promises.symlink(path.resolve(directory), link);
    try {
      return await use(link);
    } finally {
      await fs.promises.unlink(link);
    }
  } finally {
    await fs.promises.rmdir(parent);
  }
}

function isShort(directory: string): boolean {
  return Buffer.byteLength(`${directory}/${LOCK_SOCKET}.`) + 2 * CLAIM_ID_BYTES < SOCKET_PATH_BYTES;
}
