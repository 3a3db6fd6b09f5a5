// The default and maximum number of I/O threads, which handle a node's sockets.
import { usableCores } from "../../platform/system/cores.ts";
import { isNodeJs } from "../../platform/system/runtime.ts";

/**
 * The first Node.js release in which the kernel can distribute connections over several threads.
 */
const [MAJOR, MINOR] = [22, 12];
export const IO_THREADS_MAX = 16;
/** With up to this many cores, none is left for I/O threads. */
const RESERVED_CORES = 2;
const DEFAULT_THREADS_MAX = 4;

/**
 * Returns the most I/O threads that this platform supports. Several threads need to share a port,
 * which works only on Linux.
 */
export function ioThreadsMax(
  version: string = process.versions.node,
  platform: NodeJS.Platform = process.platform,
): number {
  const [major = 0, minor = 0] = version.split(".").map(Number);
  const canShare = major > MAJOR + 1 || (major >= MAJOR && minor >= MINOR);
  return canShare && isNodeJs && platform === "linux" ? IO_THREADS_MAX : 1;
}

/**
 * Returns the default number of I/O threads: half of the cores that the node does not need itself.
 */
export function defaultIoThreads(
  cores: number = usableCores(),
  version: string = process.versions.node,
): number {
  if (cores <= RESERVED_CORES || !isNodeJs) return 0;
  return Math.min(
    DEFAULT_THREADS_MAX,
    ioThreadsMax(version),
    Math.ceil((cores - RESERVED_CORES) / 2),
  );
}
