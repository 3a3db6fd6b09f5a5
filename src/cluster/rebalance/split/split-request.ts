// Validates an operator's request to split a shard, and turns it into a change of the placement
// plan. See docs/internals/shard-splits.md.
import { SLOT_COUNT } from "../../../base/slot.ts";
import { partsWithWholeSets } from "../colocation/slot-sets.ts";
import {
  plannedOwners,
  rangesOf,
  type ShardPlan,
  SHARDS_MAX,
  type SlotRange,
  withSlotsAt,
  withSplit,
} from "../shard-plan.ts";

/**
 * A request to split the shard `id`, either into `parts` with equal numbers of slots, of which it
 * keeps the first, or by giving `slots` to one new shard.
 */
export type OperatorSplit =
  | { readonly id: number; readonly parts: number }
  | { readonly id: number; readonly slots: readonly SlotRange[] };

/**
 * Returns the changed plan, or the error reply.
 *
 * @param owners The present owner of each slot.
 */
export function planOperatorSplit(
  plan: ShardPlan,
  request: OperatorSplit,
  owners: Uint32Array,
): ShardPlan | string {
  const { id } = request;
  const rejection = rejectionOf(plan, id, "parts" in request ? request.parts - 1 : 1);
  if (rejection !== null) return rejection;
  const planned = plannedOwners(plan);
  if ("parts" in request) {
    const slots = [...planned.keys()].filter((slot) => planned[slot] === id);
    if (slots.length >= request.parts) {
      const parts = partsWithWholeSets(equalParts(slots, request.parts), plan.sets);
      return withSplit(plan, id, parts.slice(1));
    }
    const has = `${slots.length} ${slots.length === 1 ? "slot" : "slots"}`;
    return `ERR shard ${id} has ${has}, which is too few for ${request.parts} parts`;
  }
  const chosen = new Uint32Array(SLOT_COUNT);
  for (const [first, last] of request.slots) chosen.fill(id, first, last + 1);
  // A slot that has yet to migrate away can be split off instead, for example if it is too large.
  const foreign = chosen.findIndex(
    (each, slot) => each === id && planned[slot] !== id && owners[slot] !== id,
  );
  if (foreign !== -1) return `ERR slot ${foreign} belongs to shard ${owners[foreign]}, not ${id}`;
  const ranges = rangesOf(chosen, id);
  return withSplit(withSlotsAt(plan, id, ranges)!, id, [ranges]);
}

function rejectionOf(
  { shards, recovery = [] }: ShardPlan,
  id: number,
  added: number,
): string | null {
  if (recovery.length > 0) {
    return (
      `TRYAGAIN the slots of the abandoned shard ${recovery[0]!.shard} are being recovered. ` +
      "Retry when that is complete"
    );
  }
  const source = shards.find((shard) => shard.id === id);
  if (source === undefined) return `ERR there is no shard ${id}`;
  if (source.leaves === true) return `ERR shard ${id} is being removed`;
  if (source.isPending === true) {
    return (
      `TRYAGAIN shard ${id} is still being split off shard ${source.splitFrom}. ` +
      "Retry when that is complete"
    );
  }
  if (shards.length + added <= SHARDS_MAX) return null;
  return `ERR a cluster can have at most ${SHARDS_MAX} shards, and this one has ${shards.length}`;
}

/** Divides ascending slots into consecutive parts whose sizes differ by at most one. */
function equalParts(slots: readonly number[], count: number): SlotRange[][] {
  const parts = Array.from({ length: count }, (): [number, number][] => []);
  for (const [at, slot] of slots.entries()) {
    const ranges = parts[Math.floor((at * count) / slots.length)]!;
    const last = ranges.at(-1);
    if (last?.[1] === slot - 1) last[1] = slot;
    else ranges.push([slot, slot]);
  }
  return parts;
}
