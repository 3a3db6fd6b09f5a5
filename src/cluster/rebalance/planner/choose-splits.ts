// Chooses the slots of the shards that splits create. Each part is a run of its source's slots, so
// that the number of slot ranges stays small, except that slot sets stay whole. The functions are
// pure.
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { intactParts, partsWithWholeSets, withSetWeights } from "../colocation/slot-sets.ts";
import {
  plannedOwners,
  type PlannedShard,
  plannedSlotCount,
  type ShardPlan,
  type SlotRange,
  withSplit,
  slotsIn,
} from "../shard-plan.ts";

/** How to divide the slots of shards. */
export interface SplitOptions {
  /** The load of each slot, which must be positive. If absent, all slots count as equal. */
  readonly weights?: Float64Array;
  /** Whether the system shard gives up all its slots, even if it is not divided. */
  readonly emptiesSystemShard?: boolean;
  /** Returns the slot that should stay in a shard, because a split copies the slots that leave. */
  readonly largestSlotOf?: (shard: number) => number | undefined;
}

/** Returns the shards that have slots. */
export function slotOwnersIn({ shards }: ShardPlan): PlannedShard[] {
  return shards.filter(({ slots }) => slots.length > 0);
}

/**
 * Returns the plan in which each shard is split into equal parts. The shard keeps one of them.
 *
 * @param partCounts The number of parts for each shard. It is at most the number of its slots.
 */
export function withEqualSplits(
  plan: ShardPlan,
  partCounts: ReadonlyMap<number, number>,
  { weights, emptiesSystemShard = false, largestSlotOf }: SplitOptions = {},
): ShardPlan {
  let result = plan;
  const sets = plan.sets === undefined ? [] : intactParts(plan.sets, plannedOwners(plan));
  const setWeights = weights && withSetWeights(weights, sets);
  for (const { id, slots } of slotOwnersIn(plan)) {
    const count = partCounts.get(id) ?? 1;
    const keepsPart = id !== SYSTEM_SHARD || !emptiesSystemShard;
    if (count === 1 && keepsPart) continue;
    const parts = partsWithWholeSets(equalParts(slots, count, setWeights), sets);
    if (keepsPart) {
      const slot = largestSlotOf?.(id) ?? -1;
      const kept = parts.findIndex((part) =>
        part.some(([first, last]) => first <= slot && slot <= last),
      );
      parts.splice(Math.max(0, kept), 1);
    }
    result = withSplit(result, id, parts);
  }
  return result;
}

/**
 * Returns into how many parts to split each shard to get `count` shards with slots, so that the
 * largest part is as small as possible.
 */
export function partCountsFor(
  plan: ShardPlan,
  count: number,
  sizeOf: (shard: PlannedShard) => number,
): Map<number, number> {
  const shards = slotOwnersIn(plan).map((shard) => {
    return { id: shard.id, size: sizeOf(shard), slots: plannedSlotCount(shard), parts: 1 };
  });
  for (let left = count - shards.length; left > 0; left--) {
    const largest = shards
      .filter(({ parts, slots }) => parts < slots)
      .reduce((most, next) => (next.size / next.parts > most.size / most.parts ? next : most));
    largest.parts++;
  }
  return new Map(shards.map(({ id, parts }) => [id, parts]));
}

/** Divides slots into `count` runs of about equal weight, none of which is empty. */
function equalParts(
  ranges: readonly SlotRange[],
  count: number,
  weights: Float64Array | undefined,
): SlotRange[][] {
  const slots = slotsIn(ranges);
  const weightAt = (at: number): number => weights?.[slots[at]!] ?? 1;
  let weightLeft = slots.reduce((sum, _, at) => sum + weightAt(at), 0);
  const parts: SlotRange[][] = [];
  for (let at = 0, partsLeft = count; partsLeft > 0; partsLeft--) {
    const part: [number, number][] = [];
    const share = partsLeft === 1 ? Infinity : weightLeft / partsLeft;
    const end = slots.length - partsLeft + 1;
    let sum = 0;
    while (at < end && (sum === 0 || sum + weightAt(at) / 2 <= share)) {
      sum += weightAt(at);
      const slot = slots[at++]!;
      const range = part.at(-1);
      if (range?.[1] === slot - 1) range[1] = slot;
      else part.push([slot, slot]);
    }
    weightLeft -= sum;
    parts.push(part);
  }
  return parts;
}
