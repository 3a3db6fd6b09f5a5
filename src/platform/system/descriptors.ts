// Manages the file descriptor limit. Accepted connections may not use the descriptors reserved for
// the node, and file operations wait if none is free.
import { performance } from "node:perf_hooks";
import { closeSync, fstatSync, openSync, readFileSync } from "node:fs";
import type { Server, Socket } from "node:net";
import { codeOf } from "../../base/errors.ts";
import { pause } from "./node-scheduler.ts";

/**
 * Reserved for the node's files, DNS lookups and peer connections. At most a quarter of the limit
 * is reserved.
 */
const RESERVED_MAX = 128;
/**
 * Headroom for descriptors that the server opens after {@link countPossibleClients} has run, and
 * for clients that it accepts only to reject them.
 */
const HEADROOM = 16;
const RETRY_MS = 50;

/** Returns this process's file descriptor limit, or `Infinity` if it cannot be determined. */
export function descriptorsMax(): number {
  if (process.platform !== "linux") return Infinity;
  try {
    // Node has already raised the soft limit to the hard limit.
    const limits = readFileSync("/proc/self/limits", "latin1");
    return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1] ?? Infinity);
  } catch {
    // A sandbox may hide /proc. The limit is then unknown, as on other systems.
    return Infinity;
  }
}

/**
 * Returns the number of descriptors that accepted connections may not use.
 *
 * @param share The fraction of the reserve to protect: 1 for client ports, and less for connections
 *   that the node itself needs.
 */
function reservedCount(limit: number, share: number): number {
  return Math.floor(Math.min(RESERVED_MAX, limit / 4) * share);
}

/** Whether connections can leave too few descriptors for an import, which opens many files. */
export function hasSmallReserve(): boolean {
  return reservedCount(descriptorsMax(), 1) < RESERVED_MAX;
}

/**
 * Returns how many clients can be connected at once, in addition to the descriptors that are
 * already open.
 */
export function countPossibleClients(): number {
  const limit = descriptorsMax();
  if (limit === Infinity) return Infinity;
  // The system assigns the lowest free descriptor, so all lower ones are in use.
  const next = openSync("/dev/null", "r");
  closeSync(next);
  return Math.max(0, Math.floor(limit - reservedCount(limit, 1) - next - HEADROOM));
}

/**
 * Makes a server immediately close connections that would use the reserved descriptors. The system
 * always assigns the lowest free descriptor, so its number shows how many are in use for any
 * purpose: other ports, handshakes, or an application that embeds the database.
 *
 * @param server A TCP, TLS, HTTP or HTTPS server whose connection listener is already registered.
 */
export function reserveDescriptors(server: Server, share: number): void {
  const limit = descriptorsMax();
  const end = limit - reservedCount(limit, share);
  if (end === Infinity || Number.isNaN(end)) return;
  const listeners = server.listeners("connection");
  server.removeAllListeners("connection");
  server.on("connection", (socket: Socket) => {
    const handle = (socket as unknown as { _handle: { readonly fd?: number } | null })._handle;
    if ((handle?.fd ?? -1) >= end) socket.destroy();
    else for (const listener of listeners) listener.call(server, socket);
  });
}

/**
 * Whether an error means that the process or the host has run out of descriptors, which is
 * temporary.
 */
export function isOutOfDescriptors(error: unknown): boolean {
  const code = codeOf(error);
  return code === "EMFILE" || code === "ENFILE";
}

/** Whether a descriptor is known to be a regular file. Wine cannot inspect inherited ones. */
export function isRegularFile(descriptor: number): boolean {
  try {
    return fstatSync(descriptor).isFile();
  } catch (error) {
    if (process.platform !== "win32") throw error;
    return false;
  }
}

let exhaustedAtMs = -Infinity;

/** Whether {@link withDescriptor} has found no free descriptor in the last second. */
export function lacksDescriptors(): boolean {
  return performance.now() - exhaustedAtMs < 1_000;
}

/**
 * Runs `work`, and retries it for as long as it fails because no descriptor is free.
 *
 * @param onWait Called once, before the first retry.
 */
export async function withDescriptor<T>(work: () => Promise<T>, onWait: () => void): Promise<T> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await work();
    } catch (error) {
      if (!isOutOfDescriptors(error)) throw error;
      exhaustedAtMs = performance.now();
      if (isFirst) onWait();
      await pause(RETRY_MS);
    }
  }
}
