// Measures slots on the leaders of their shards, so that the balancer can move small slots to large
// ones. It measures a few slots at a time, because that visits all their keys.
import { limits } from "../../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { yieldToLoop } from "../../../platform/clock.ts";
import { slotExportBytesOf } from "../../../replica/apply/slot-export.ts";
import type { Replica } from "../../../replica/replica.ts";
import { isValueCorruption } from "../../../storage/disk/value-log.ts";
import { readLeavesAhead } from "../../../storage/slots/slot-read-ahead.ts";
import type { NodeEnvironment } from "../../node-environment.ts";

/** A slot with its present owner, and the size of the data that its migration would send. */
export interface SizedSlot {
  readonly slot: number;
  readonly shard: number;
  readonly bytes: number;
}

/** What the measurement of slots needs from the node. */
export interface SlotMeterOwner {
  readonly environment: NodeEnvironment;
  readonly identity: { readonly nodeId: number };
  readonly loadStats: { groupOf(id: number): { readonly leader: number } };
  readonly router: { readonly map: { ownerOf(slot: number): number } };
  readonly shards: ReadonlyMap<
    number,
    { readonly replica: Replica; readonly values: { readonly isClosed: boolean } | null }
  >;
  readonly peers: {
    readonly leaderQueries: {
      slotBytes(
        leader: number,
        shard: number,
        slots: readonly number[],
      ): Promise<readonly number[]>;
    };
  };
}

export class SlotMeter {
  readonly #node: SlotMeterOwner;

  constructor(node: SlotMeterOwner) {
    this.#node = node;
  }

  /** Returns the slots from the largest to the smallest, or null if a leader did not report. */
  async measure(slots: readonly number[]): Promise<SizedSlot[] | null> {
    const owners = slots.map((slot) => this.#node.router.map.ownerOf(slot));
    const sized: SizedSlot[] = [];
    for (const shard of new Set(owners)) {
      const left = slots.filter((_, at) => owners[at] === shard);
      while (left.length > 0) {
        const sizes = await this.#request(shard, left.slice(0, limits.slotSetSlotsMax));
        if (sizes.length === 0) return null;
        const done = left.splice(0, sizes.length);
        sized.push(...done.map((slot, at) => ({ slot, shard, bytes: sizes[at]! })));
      }
    }
    return sized.toSorted((left, right) => right.bytes - left.bytes);
  }

  #request(shard: number, slots: readonly number[]): Promise<readonly number[]> {
    const { loadStats, identity, peers } = this.#node;
    const { leader } = loadStats.groupOf(shard);
    if (leader === identity.nodeId) return this.measureLocally(shard, slots);
    return peers.leaderQueries.slotBytes(leader, shard, slots);
  }

  /** Returns the sizes of the first slots. It stops after much data, or at a slot that it lacks. */
  async measureLocally(id: number, slots: readonly number[]): Promise<number[]> {
    const { shards, environment } = this.#node;
    await yieldToLoop(environment.scheduler);
    const shard = shards.get(id);
    if (shard === undefined) return [];
    const { state } = shard.replica;
    const canRead = (slot: number): boolean =>
      shards.get(id)?.replica.state === state &&
      shard.values?.isClosed !== true &&
      slot < SLOT_COUNT &&
      state.keyspace.ownership.has(slot);
    const sizes: number[] = [];
    let total = 0;
    try {
      for (const slot of slots) {
        if (canRead(slot)) await readLeavesAhead(state.keyspace.store, [slot], 0);
        if (!canRead(slot)) break;
        sizes.push(slotExportBytesOf(state, slot));
        total += sizes.at(-1)!;
        if (total >= limits.slotGroupBytesMax) break;
      }
    } catch (error) {
      // The read has reported the entry for repair. Until then, its slot cannot migrate.
      if (!isValueCorruption(error)) throw error;
    }
    return sizes;
  }
}
