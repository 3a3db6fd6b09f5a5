// Forms sets of slots that are used together, and keeps each set in one shard when the balancer
// divides slots. The functions are pure. See docs/internals/balancer.md.
import { limits } from "../../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { rangesOf, type SlotRange, type SlotSet } from "../shard-plan.ts";
import type { SlotPair } from "./key-use-stats.ts";

/**
 * Returns the sets extended by pairs. If not all slots fit, links that are both stored and in use
 * come first, so that the sets are stable. New pairs follow, and then the links that are idle.
 */
export function withPairs(stored: readonly SlotSet[], pairs: readonly SlotPair[]): SlotSet[] {
  const storedSetOf = new Map(stored.flatMap((set) => set.map((slot) => [slot, set] as const)));
  const kept = pairs.filter(([one, other]) => storedSetOf.get(one)?.includes(other));
  const idle = stored.flatMap(([first, ...rest]) => rest.map((slot): SlotPair => [first!, slot]));
  const setOf = new Map<number, SlotSet>();
  for (const pair of [...kept, ...pairs, ...idle]) {
    const added = pair.filter((slot) => !setOf.has(slot)).length;
    const [one, other] = pair.map((slot) => setOf.get(slot) ?? [slot]);
    if (one === other || setOf.size + added > limits.slotSetSlotsMax) continue;
    const joined = [...one!, ...other!];
    for (const slot of joined) setOf.set(slot, joined);
  }
  return [...new Set(setOf.values())]
    .map((set) => set.toSorted((left, right) => left - right))
    .toSorted((left, right) => left[0]! - right[0]!);
}

/**
 * Returns the parts of sets that have one owner and several slots. Only these can be kept whole.
 */
export function intactParts(sets: readonly SlotSet[], owners: Uint32Array): SlotSet[] {
  return sets.flatMap((set) =>
    [...new Set(set.map((slot) => owners[slot]))]
      .map((owner) => set.filter((slot) => owners[slot] === owner))
      .filter((part) => part.length > 1),
  );
}

/** Returns weights in which the first slot of each set stands for the whole set. */
export function withSetWeights(weights: Float64Array, sets: readonly SlotSet[]): Float64Array {
  const result = weights.slice();
  const least = weights.reduce((min, weight) => Math.min(min, weight));
  for (const [first, ...rest] of sets) {
    for (const slot of rest) {
      result[first!]! += weights[slot]! - least;
      result[slot] = least;
    }
  }
  return result;
}

/** Returns owners in which all slots of a set follow its first slot. */
export function withWholeSets(owners: Uint32Array, sets: readonly SlotSet[]): Uint32Array {
  const result = owners.slice();
  for (const set of sets) for (const slot of set) result[slot] = owners[set[0]!]!;
  return result;
}

/**
 * Adjusts the parts of a split so that none divides a set. If a part would become empty, the sets
 * are divided after all, because a shard that is too large must be able to split.
 */
export function partsWithWholeSets(
  parts: SlotRange[][],
  sets: readonly SlotSet[] = [],
): SlotRange[][] {
  if (sets.length === 0) return parts;
  const partOf = new Uint32Array(SLOT_COUNT);
  for (const [at, ranges] of parts.entries()) {
    for (const [first, last] of ranges) partOf.fill(at + 1, first, last + 1);
  }
  const inside = sets.map((set) => set.filter((slot) => partOf[slot] !== 0));
  const adjusted = withWholeSets(partOf, inside);
  const result = parts.map((_, at) => rangesOf(adjusted, at + 1));
  return result.some((ranges) => ranges.length === 0) ? parts : result;
}
