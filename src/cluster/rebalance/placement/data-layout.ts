// Estimates how much data each node stores, and how much a placement plan adds to it. The estimate
// is a pure function of the shards' sizes and members. See docs/internals/balancer.md.
import { SLOT_COUNT } from "../../../base/slot.ts";
import { isPlannedAt, type PlannedShard, type ShardPlan } from "../shard-plan.ts";

/** The present state of the shards. */
export interface ShardStats {
  sizeOf(id: number): { readonly bytes: number; readonly isSplitting: boolean };
  groupOf(id: number): { readonly members: readonly number[] };
}

/** The data that a planned shard gets from one present shard, which is usually itself. */
export interface DataFlow {
  readonly source: number;
  readonly slotCount: number;
  readonly bytes: number;
  /** The nodes that already store this data. Empty if the source has not reported its state. */
  readonly holders: readonly number[];
}

/** The bytes that each node stores now, and those that a plan would add to it. */
export class DataLayout {
  readonly #plan: ShardPlan;
  readonly #flows = new Map<number, DataFlow[]>();
  /** The flows into other shards, by their source. */
  readonly #outflows = new Map<number, (DataFlow & { readonly target: PlannedShard })[]>();
  readonly #storedBytes = new Map<number, number>();

  /** All slots of a present shard are assumed to have the same size. */
  constructor(plan: ShardPlan, stats: ShardStats, map: { ownerOf(slot: number): number }) {
    this.#plan = plan;
    const owned = countByOwner([[0, SLOT_COUNT - 1]], map);
    // Until a split is complete, only the sum of its shards' sizes is right.
    const splitting = [...owned.keys()].filter((id) => stats.sizeOf(id).isSplitting);
    const splitSlotBytes =
      sumOf(splitting, (id) => stats.sizeOf(id).bytes) / sumOf(splitting, (id) => owned.get(id)!);
    for (const target of plan.shards) {
      const { id, slots } = target;
      const flows = [...countByOwner(slots, map)].map(([source, count]) => {
        const { bytes, isSplitting } = stats.sizeOf(source);
        const slotBytes = isSplitting ? splitSlotBytes : bytes / owned.get(source)!;
        const holders = [...new Set(stats.groupOf(source).members)];
        return { source, slotCount: count, bytes: Math.round(slotBytes * count), holders };
      });
      this.#flows.set(id, flows);
      for (const flow of flows) {
        const { source, bytes, holders } = flow;
        if (source !== id)
          this.#outflows.set(source, [...(this.#outflows.get(source) ?? []), { ...flow, target }]);
        for (const node of holders) this.#storedBytes.set(node, this.storedBytesOf(node) + bytes);
      }
    }
  }

  flowsInto(shard: number): readonly DataFlow[] {
    return this.#flows.get(shard) ?? [];
  }

  /** A replica counts in full from the start of its transfer until it has left its Raft group. */
  storedBytesOf(node: number): number {
    return this.#storedBytes.get(node) ?? 0;
  }

  /**
   * Returns the data that a node must still receive to have a replica of a planned shard. That
   * includes the slots that have yet to leave the shard, unless they count for another replica.
   */
  addedBytesOf(shard: number, node: number): number {
    const leaving = this.#outflows.get(shard)?.filter(({ target }) => !isPlannedAt(target, node));
    const flows = [...this.flowsInto(shard), ...(leaving ?? [])];
    return sumOf(flows, ({ holders, bytes }) => (holders.includes(node) ? 0 : bytes));
  }

  /** Whether a node must receive any data for a replica, whichever replica that data counts for. */
  needsData(shard: number, node: number): boolean {
    const flows = [...this.flowsInto(shard), ...(this.#outflows.get(shard) ?? [])];
    return flows.some(({ holders, bytes }) => bytes > 0 && !holders.includes(node));
  }

  /** Returns the most data that a new replica of a shard can need. */
  peakBytesOf(shard: number): number {
    return this.bytesOf(shard) + sumOf(this.#outflows.get(shard) ?? [], ({ bytes }) => bytes);
  }

  /** Returns the data that the plan assigns to a node, and whose transfer has not begun. */
  plannedBytesOf(node: number): number {
    return sumOf(this.#plan.shards, (shard) =>
      isPlannedAt(shard, node) ? this.addedBytesOf(shard.id, node) : 0,
    );
  }

  get totalBytes(): number {
    return sumOf(this.#plan.shards, ({ id }) => this.bytesOf(id));
  }

  bytesOf(shard: number): number {
    return sumOf(this.flowsInto(shard), ({ bytes }) => bytes);
  }
}

function countByOwner(
  ranges: ShardPlan["shards"][number]["slots"],
  map: { ownerOf(slot: number): number },
): Map<number, number> {
  const counts = new Map<number, number>();
  for (const [first, last] of ranges) {
    for (let slot = first; slot <= last;) {
      const [from, owner] = [slot, map.ownerOf(slot)];
      while (slot <= last && map.ownerOf(slot) === owner) slot++;
      counts.set(owner, (counts.get(owner) ?? 0) + slot - from);
    }
  }
  return counts;
}

/** Adds up one number for each item. */
export function sumOf<T>(items: readonly T[], valueOf: (item: T) => number): number {
  return items.reduce((sum, item) => sum + valueOf(item), 0);
}
