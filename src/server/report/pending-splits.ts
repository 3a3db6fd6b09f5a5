// Tells splits and migrations apart in the report of the shards, whose slot counts include both.
import type { PlannedShardReport } from "./types.ts";

type ShardChanges = Pick<PlannedShardReport, "id" | "comingSlots" | "goingSlots" | "splittingFrom">;

/** Returns the number of slots that have yet to migrate. */
export function migratingSlotCount(shards: readonly ShardChanges[]): number {
  return shards.reduce((sum, each) => sum + (each.splittingFrom === 0 ? each.comingSlots : 0), 0);
}

/** Returns the IDs of the shards that are being split. */
export function splittingShardsOf(shards: readonly ShardChanges[]): number[] {
  return [...new Set(shards.map(({ splittingFrom }) => splittingFrom))].filter((id) => id !== 0);
}

/** Describes the splits and migrations that a shard takes part in, with one phrase for each. */
export function changePhrases(
  { id, comingSlots, goingSlots, splittingFrom }: ShardChanges,
  shards: readonly ShardChanges[],
  formatCount: (count: number) => string = String,
): string[] {
  if (splittingFrom !== 0) return [`splitting off shard ${splittingFrom}`];
  const targets = shards.filter((each) => each.splittingFrom === id);
  const outgoing = targets.reduce((left, each) => left - each.comingSlots, goingSlots);
  return [
    ...(targets.length > 0 ? ["being split"] : []),
    ...(comingSlots > 0 ? [`${formatCount(comingSlots)} incoming`] : []),
    ...(outgoing > 0 ? [`${formatCount(outgoing)} outgoing`] : []),
  ];
}
