// Estimates how much data a node can store, how much it stores, and how long the free capacity will
// last. The rebalancer distributes data by this estimate. It never causes a write to be rejected.
import type { NodeCapacity } from "../../transport/generated/messages.ts";
import { FreeSpaceTrend } from "./free-space-trend.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import type { LocalShards } from "../local-shards.ts";
import type { ValueCache } from "../maintenance/value-cache.ts";
import type { DiskSpace } from "./disk-space.ts";

const CHECK_INTERVAL_MS = 1_000;
/**
 * The fraction of a host's memory for data. The rest is for the process, snapshots and the system.
 */
const MEMORY_FRACTION = 3 / 4;
/** The fraction of free disk space for data, which occupies up to twice its size on disk. */
const DISK_FRACTION = 1 / 2;

/** The resources of a host. */
export interface HostResources {
  readonly memoryBytes: number;
  readonly cores: number;
  /** The number of worker processes that share the host. */
  readonly nodes: number;
}

interface CapacityDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly cache: ValueCache | null;
  readonly diskSpace: DiskSpace;
}

export class Capacity {
  /** Null until the host's resources are set. The node reports no capacity until then. */
  host: HostResources | null = null;
  /**
   * The configured capacity of all workers together, or 0 to derive it from the host's resources.
   */
  configuredBytes = 0;
  /**
   * The latest estimate, or undefined if there is none yet. `heldBytes` is the size of the stored
   * data, and a `leftMs` of 0 means that it is unknown or the data is not growing.
   */
  estimate: NodeCapacity | undefined = undefined;
  readonly #deps: CapacityDeps;
  readonly #trend = new FreeSpaceTrend();
  #checkedMs = Number.NEGATIVE_INFINITY;

  constructor(deps: CapacityDeps) {
    this.#deps = deps;
  }

  /** Called on every tick of the node. */
  tick(): void {
    if (this.host === null) return;
    const nowMs = this.#deps.environment.clock.monotonicMs();
    if (nowMs - this.#checkedMs < CHECK_INTERVAL_MS) return;
    this.#checkedMs = nowMs;
    let heldBytes = 0;
    for (const { memory } of this.#deps.shards.values())
      heldBytes += Math.round(memory.storedBytes);
    const bytes = Math.max(1, Math.floor(this.#bytesOf(this.host, heldBytes)));
    if (bytes === Infinity) return;
    this.#trend.add(nowMs, -heldBytes);
    const lastsMs = this.#trend.lastsMs(bytes - heldBytes);
    const leftMs = lastsMs === null ? 0 : Math.min(Math.max(1, lastsMs), Number.MAX_SAFE_INTEGER);
    this.estimate = { bytes, heldBytes, leftMs, cores: this.host.cores };
  }

  /**
   * Returns Infinity if the capacity depends on the free disk space, and that has not been measured
   * yet.
   */
  #bytesOf({ memoryBytes, nodes }: HostResources, heldBytes: number): number {
    const { maxMemoryBytes, maxDiskBytes } = this.#deps.shards.system.memory.settings;
    const isInMemory = this.#deps.cache === null;
    const limitBytes = (isInMemory ? maxMemoryBytes : maxDiskBytes) || Infinity;
    if (this.configuredBytes > 0) return Math.min(limitBytes, this.configuredBytes / nodes);
    const diskBytes = heldBytes + (this.#deps.diskSpace.spareBytes * DISK_FRACTION) / nodes;
    const isUnlimited = isInMemory && limitBytes === Infinity;
    return Math.min(diskBytes, isUnlimited ? (memoryBytes * MEMORY_FRACTION) / nodes : limitBytes);
  }
}
