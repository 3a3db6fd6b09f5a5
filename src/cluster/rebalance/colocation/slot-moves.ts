// Decides in which shard measured slots come together, and whether they can. The functions are
// pure.
import { limitText } from "../../../base/limits/limit.ts";
import { limits } from "../../../base/limits/limits.ts";
import { isPlannedAt, plannedOwners, type ShardPlan, withSlotsAt } from "../shard-plan.ts";
import type { NodeCapacity } from "../../../transport/generated/messages.ts";
import type { SizedSlot } from "./slot-sizes.ts";

/**
 * Returns the plan that has all slots in the shard of the largest one, or the obstacle as a clause.
 *
 * @param slots In descending order of size.
 * @param bytesMax The limit for the total size of the slots that move.
 * @param planned Other slots that `plan` may already move, which `capacities` does not reflect.
 */
export function withSlotsTogether(
  plan: ShardPlan,
  slots: readonly SizedSlot[],
  capacities: ReadonlyMap<number, NodeCapacity | undefined>,
  bytesMax: number = Infinity,
  planned: readonly SizedSlot[] = [],
): ShardPlan | string {
  const shards = new Map(plan.shards.map((shard) => [shard.id, shard]));
  const owners = plannedOwners(plan);
  const present = shards.get(slots[0]!.shard);
  const isStaying = present !== undefined && present.slots.length > 0;
  const target = isStaying ? present : shards.get(owners[slots[0]!.slot]!)!;
  const moving = slots.filter(({ shard }) => shard !== target.id);
  if (bytesOf(moving) > bytesMax || moving.some(({ bytes }) => bytes > limits.slotBytesMax))
    return `the slots to migrate contain more than ${limitText(limits.slotBytesMax)}`;
  for (const [node, capacity] of capacities) {
    if (capacity === undefined || !isPlannedAt(target, node)) continue;
    const isAbsent = ({ shard }: SizedSlot): boolean =>
      shards.get(shard)?.nodes?.includes(node) === false;
    const added = bytesOf(moving.filter(isAbsent));
    const arriving = planned.filter(
      (each) => isAbsent(each) && isPlannedAt(shards.get(owners[each.slot]!)!, node),
    );
    const allowedBytes = (capacity.bytes * limits.moveFillPercentMax) / 100;
    if (added > 0 && capacity.heldBytes + bytesOf(arriving) + added > allowedBytes)
      return `node ${node} lacks the capacity for the slots`;
  }
  return withSlotsAt(
    plan,
    target.id,
    slots.map(({ slot }) => [slot, slot]),
  )!;
}

function bytesOf(slots: readonly SizedSlot[]): number {
  return slots.reduce((sum, { bytes }) => sum + bytes, 0);
}
