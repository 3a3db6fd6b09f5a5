// The default and maximum number of I/O threads, which handle a node's sockets.
import { usableCores } from "../../platform/system/cores.ts";
import { isNodeJs } from "../../platform/system/runtime.ts";

export const IO_THREADS_MAX = 16;
/** With up to this many cores, none is left for I/O threads. */
const RESERVED_CORES = 2;
const DEFAULT_THREADS_MAX = 4;

/**
 * Returns the most I/O threads that this platform supports. Several threads need to share a port,
 * which works only on Linux.
 */
export function ioThreadsMax(platform: NodeJS.Platform = process.platform): number {
  return isNodeJs && platform === "linux" ? IO_THREADS_MAX : 1;
}

/**
 * Returns the default number of I/O threads: half of the cores that the node does not need itself.
 */
export function defaultIoThreads(
  cores: number = usableCores(),
  platform: NodeJS.Platform = process.platform,
): number {
  if (cores <= RESERVED_CORES || !isNodeJs) return 0;
  const half = Math.ceil((cores - RESERVED_CORES) / 2);
  return Math.min(DEFAULT_THREADS_MAX, ioThreadsMax(platform), half);
}
