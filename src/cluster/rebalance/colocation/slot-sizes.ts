// Measures slots on the leaders of their shards, so that the balancer can move small slots to large
// ones. It measures a few slots at a time, because that visits all their keys.
import { limits } from "../../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { yieldToLoop, type Scheduler } from "../../../platform/clock.ts";
import { slotExportBytesOf } from "../../../replica/apply/slot-export.ts";
import { isValueCorruption } from "../../../storage/disk/value-log.ts";
import { readLeavesAhead } from "../../../storage/slots/slot-read-ahead.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { Identity } from "../../data-dir/identity.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { LeaderQueries } from "../../routing/leader-queries.ts";
import type { SlotMap } from "../../routing/slot-map.ts";
import type { LoadStats } from "../planner/load-stats.ts";

/** A slot with its present owner, and the size of the data that its migration would send. */
export interface SizedSlot {
  readonly slot: number;
  readonly shard: number;
  readonly bytes: number;
}

interface SlotMeterDeps {
  readonly environment: NodeEnvironment;
  readonly identity: Identity;
  readonly shards: LocalShards;
  readonly slotMap: SlotMap;
  readonly loadStats: LoadStats;
  readonly leaderQueries: LeaderQueries;
}

export class SlotMeter {
  readonly #deps: SlotMeterDeps;

  constructor(deps: SlotMeterDeps) {
    this.#deps = deps;
  }

  /** Returns the slots from the largest to the smallest, or null if a leader did not report. */
  async measure(slots: readonly number[]): Promise<SizedSlot[] | null> {
    const owners = slots.map((slot) => this.#deps.slotMap.ownerOf(slot));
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
    const { identity, loadStats, leaderQueries, environment, shards } = this.#deps;
    const { leader } = loadStats.groupOf(shard);
    if (leader === identity.nodeId)
      return measureLocalSlots(shards, environment.scheduler, shard, slots);
    return leaderQueries.slotBytes(leader, shard, slots);
  }
}

/** Returns the sizes of the first slots. It stops after much data, or at a slot that it lacks. */
export async function measureLocalSlots(
  shards: LocalShards,
  scheduler: Scheduler,
  id: number,
  slots: readonly number[],
): Promise<number[]> {
  await yieldToLoop(scheduler);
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
