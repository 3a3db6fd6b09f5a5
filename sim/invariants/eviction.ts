// Checks that a node evicts only as many keys as it needs to. Each Raft entry is checked once, on
// the node that applies it first, because a node that catches up does not show the intermediate
// states.
import type { KvorumNode } from "../../src/cluster/node.ts";
import type { Shard } from "../../src/cluster/shard.ts";
import { SYSTEM_SHARD } from "../../src/storage/ownership.ts";
import { CACHE_VALUE_BYTES_MAX } from "../workloads/cache.ts";

/** The minimum fraction of the memory limit that must be in use after an eviction. */
const FULL_FRACTION = 0.75;

/** Monitors the evictions of one shard. */
export class EvictionMonitor {
  #appliedMax = 0;
  /** The peak data size since the last eviction. */
  #peakBytes = 0;

  /**
   * @param keys The number of keys that this node has evicted since its last check.
   * @returns A description of the violation, an empty string if the check passed, or null if there
   *   was nothing to check.
   */
  check(node: KvorumNode, { memory, replica }: Shard, keys: number): string | null {
    const { maxMemoryBytes } = memory.settings;
    if (maxMemoryBytes === 0 || replica.appliedIndex <= this.#appliedMax) return null;
    this.#appliedMax = replica.appliedIndex;
    const dataBytes = node.shards.dataBytesExcept(null);
    const peakBytes = Math.max(this.#peakBytes, dataBytes);
    this.#peakBytes = keys > 0 ? dataBytes : peakBytes;
    // A node with the disk engine only caches values, so its memory use does not show how full the
    // nodes with the memory engine are.
    if (keys <= 0 || memory.cache !== null) return null;
    // Skip sharded clusters, because the keys of a migrating slot are in two shards. Test both
    // conditions, because a starting node has its shards before it has the placement plan.
    if (node.shards.size > 1 || node.shardSet.plan.lastId > SYSTEM_SHARD) return null;
    // A client may have shortened a long value since the peak. Attribute to the eviction only the
    // bytes that these keys can have used.
    const leftBytes = Math.max(dataBytes, peakBytes - keys * CACHE_VALUE_BYTES_MAX);
    if (leftBytes > maxMemoryBytes * FULL_FRACTION) return "";
    return `${keys} keys were evicted: ${peakBytes} to ${dataBytes} of ${maxMemoryBytes} bytes`;
  }
}
