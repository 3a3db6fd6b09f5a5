// Measures the memory, CPU time and event loop stalls of the process, and derives the default cache
// size from the available memory.
import { totalmem } from "node:os";
import { monitorEventLoopDelay, performance } from "node:perf_hooks";
import { getHeapStatistics } from "node:v8";
import { memoryLimit } from "../platform/system/control-groups.ts";
import { usableCores } from "../platform/system/cores.ts";
import { isSearchLoaded, searchEngine } from "../cluster/search/loaded-engine.ts";
import { isOutOfDescriptors } from "../platform/system/descriptors.ts";
import { nodeScheduler } from "../platform/system/node-scheduler.ts";
import type { ProcessView } from "../server/node-view.ts";

/** The sampling interval of the event loop delay monitor. */
const RESOLUTION_MS = 10;
/** How long a measurement is cached, because INFO and metrics read it once for each value. */
const VIEW_MS = 5;
/** The default cache size is the host's memory divided by this number. */
const CACHE_DIVISOR = 4;
/**
 * A node with the disk engine needs `CACHE_FACTOR` times its cache size plus `OTHER_BYTES`. See
 * docs/operations/sizing.md#memory.
 */
const CACHE_FACTOR = 2;
const OTHER_BYTES = 256 * 1024 * 1024;

/**
 * Returns the memory that a process can use.
 *
 * @param limit The container's memory limit, which is 0 or very large if there is none.
 */
export function usableMemory(hostBytes: number, limit: number): number {
  return limit > 0 ? Math.min(limit, hostBytes) : hostBytes;
}

/**
 * Also checks `memoryLimit`, because Node.js reads only the process's own cgroup and misses a limit
 * on a parent group.
 */
function availableMemory(): number {
  return usableMemory(usableMemory(totalmem(), process.constrainedMemory?.() ?? 0), memoryLimit());
}

/** Returns the size at which the JavaScript heap ends the process. */
export function heapLimitBytes(): number {
  return getHeapStatistics().heap_size_limit;
}

/** Returns the memory and cores of the host or container that this process can use. */
export function usableResources(): { readonly memoryBytes: number; readonly cores: number } {
  return {
    memoryBytes: availableMemory(),
    cores: usableCores(),
  };
}

/**
 * Returns the default cache size of the disk engine. A quarter of the memory leaves space for the
 * rest of the process, for data retained during a snapshot, for the page cache, and for other
 * processes.
 *
 * @param nodes The number of nodes that share this host.
 */
export function defaultCacheBytes(nodes: number): number {
  return Math.ceil(availableMemory() / CACHE_DIVISOR / nodes);
}

/**
 * The memory that disk engine nodes may need, the memory available, and the cache size that would
 * fit.
 */
export type MemoryShortage = {
  readonly neededBytes: number;
  readonly memoryBytes: number;
  readonly fittingCacheBytes: number;
};

/**
 * Returns the shortage if the host or container lacks the memory for `nodes` nodes with a cache of
 * `cacheBytes` each, otherwise null.
 */
export function memoryShortageOf(cacheBytes: number, nodes: number): MemoryShortage | null {
  const memoryBytes = availableMemory();
  const neededBytes = nodes * (cacheBytes * CACHE_FACTOR + OTHER_BYTES);
  const fittingCacheBytes = Math.max(
    0,
    Math.floor((memoryBytes / nodes - OTHER_BYTES) / CACHE_FACTOR),
  );
  return neededBytes <= memoryBytes ? null : { neededBytes, memoryBytes, fittingCacheBytes };
}

/** Returns the CPU time that the process has used. */
export function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** Bun and Deno do not measure their event loops. The CPU time then stands for the busy time. */
function measureLoop(): Pick<ProcessView, "loopTurns" | "loopBusyMs"> {
  const loopTurns: number | undefined = performance.nodeTiming?.uvMetricsInfo?.loopCount;
  if (loopTurns === undefined) return { loopTurns: 0, loopBusyMs: processCpuMs() };
  return { loopTurns, loopBusyMs: performance.eventLoopUtilization().active };
}

/** Measures the process statistics for INFO and metrics. */
export class ProcessMeter {
  readonly #delay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
  readonly #systemBytes = availableMemory();
  #memory = process.memoryUsage();
  #rssPeakBytes = 0;
  /** The longest stall up to the last call of `takeStallMs`. */
  #stallMsMax = 0;
  /** The longest stall since that call that the monitor does not have, because it was paused. */
  #carriedStallMs = 0;
  #view: ProcessView | null = null;
  #viewedAtMs = 0;

  start(): void {
    this.#delay.enable();
  }

  /** Stops measuring stalls, because that wakes the process a hundred times per second. */
  pause(): void {
    this.#delay.disable();
  }

  resume(): void {
    // Without a reset, the monitor would report the whole pause as a stall.
    this.#carriedStallMs = this.#stallMs();
    this.#delay.reset();
    this.#delay.enable();
    // The monitor ignores its first interval, in which the command that woke the node runs.
    const dueMs = performance.now() + RESOLUTION_MS;
    nodeScheduler.after(RESOLUTION_MS, () => {
      this.#carriedStallMs = Math.max(this.#carriedStallMs, performance.now() - dueMs);
    });
  }

  reset(): void {
    this.#view = null;
    this.#carriedStallMs = 0;
    this.#delay.reset();
    this.#stallMsMax = 0;
    this.#rssPeakBytes = 0;
  }

  /** Returns the longest event loop stall since the last call, in milliseconds. */
  takeStallMs(): number {
    const stallMs = this.#stallMs();
    this.#delay.reset();
    this.#carriedStallMs = 0;
    this.#stallMsMax = Math.max(this.#stallMsMax, stallMs);
    return stallMs;
  }

  #stallMs(): number {
    return Math.max(this.#carriedStallMs, this.#delay.max / 1e6 - RESOLUTION_MS);
  }

  /**
   * Node.js opens a file to measure memory. If no file descriptor is free, returns the previous
   * values.
   */
  #readMemory(): NodeJS.MemoryUsage {
    try {
      this.#memory = process.memoryUsage();
    } catch (error) {
      if (!isOutOfDescriptors(error)) throw error;
    }
    return this.#memory;
  }

  read(): ProcessView {
    const nowMs = performance.now();
    if (this.#view === null || nowMs - this.#viewedAtMs > VIEW_MS) {
      this.#view = this.#measure();
      this.#viewedAtMs = nowMs;
    }
    return this.#view;
  }

  #measure(): ProcessView {
    const memory = this.#readMemory();
    const [cpu, threadCpu] = [process.cpuUsage(), process.threadCpuUsage()];
    this.#rssPeakBytes = Math.max(this.#rssPeakBytes, memory.rss);
    const untouchedBytes = isSearchLoaded() ? searchEngine().untouchedKernelBytes() : 0;
    return {
      rssBytes: memory.rss,
      rssPeakBytes: this.#rssPeakBytes,
      heapUsedBytes: memory.heapUsed,
      heapTotalBytes: memory.heapTotal,
      externalBytes: Math.max(memory.arrayBuffers, memory.external - untouchedBytes),
      systemBytes: this.#systemBytes,
      cpuUserSeconds: cpu.user / 1e6,
      cpuSystemSeconds: cpu.system / 1e6,
      threadUserSeconds: threadCpu.user / 1e6,
      threadSystemSeconds: threadCpu.system / 1e6,
      eventLoopStallMsMax: Math.max(this.#stallMsMax, this.#stallMs()),
      ...measureLoop(),
    };
  }
}
