// Chooses exactly one owner for each hash slot, although the restored shards may have logged
// different parts of its migrations.
import { SLOT_COUNT } from "../../base/slot.ts";
import type { SlotOwnership } from "../../storage/ownership.ts";
import type { ShardSurvey } from "./shard-survey.ts";
import type { ArrivalStep, DepartureStep } from "./step-recorder.ts";

/** What the replay of each shard has shown, by shard number. */
export type Surveys = ReadonlyMap<number, ShardSurvey>;

/** Where the keys of each slot come from. */
export interface SlotSources {
  /** By slot, the shard with the newest data, or 0 if no shard has any. */
  readonly shards: Uint32Array;
  /**
   * The slots that a source shard takes back because the target shard's log lacks their migration.
   * They get the keys that they had when they left.
   */
  readonly reclaimed: ReadonlyMap<number, DepartureStep>;
  /**
   * By slot, 1 if it migrated again after the chosen data was written, and the newer data is lost.
   */
  readonly outdated: Uint32Array;
}

/**
 * Chooses the newest data of each slot: that with the highest slot version, which increases with
 * each migration.
 */
export function chooseSlotSources(surveys: Surveys): SlotSources {
  const shards = new Uint32Array(SLOT_COUNT);
  const ranks = new Float64Array(SLOT_COUNT).fill(-1);
  const reclaimed = new Map<number, DepartureStep>();
  const offer = (slot: number, shard: number, rank: number, departure?: DepartureStep): void => {
    if (rank <= ranks[slot]!) return;
    shards[slot] = shard;
    ranks[slot] = rank;
    if (departure === undefined) reclaimed.delete(slot);
    else reclaimed.set(slot, departure);
  };
  const abortedByShard = new Map(
    [...surveys].map(([id, survey]) => [id, abortedSlots(survey, surveys)]),
  );
  for (const { shard, ownership, steps } of surveys.values()) {
    for (const slot of ownership.slots) {
      if (!abortedByShard.get(shard)!.has(slot)) offer(slot, shard, ownership.versionOf(slot));
    }
    for (const departure of steps.departures) {
      const { to, slots, slotVersion } = departure;
      // The slots of a missing shard come back empty, not as they were at some earlier time.
      const target = surveys.get(to);
      if (target === undefined) continue;
      for (const slot of slots) {
        const hasArrived =
          target.ownership.versionOf(slot) >= slotVersion && !abortedByShard.get(to)!.has(slot);
        if (!hasArrived) offer(slot, shard, slotVersion - 0.5, departure);
      }
    }
  }
  const outdated = new Uint32Array(SLOT_COUNT);
  for (const { shard, ownership } of surveys.values()) {
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      const isNewer = shards[slot] !== 0 && ownership.versionOf(slot) > Math.ceil(ranks[slot]!);
      if (isNewer && !abortedByShard.get(shard)!.has(slot)) outdated[slot] = 1;
    }
  }
  return { shards, reclaimed, outdated };
}

/** The slots that a shard has at the end of its log, and for which other data was chosen. */
export function replacedSlots(
  shard: number,
  ownership: SlotOwnership,
  sources: SlotSources,
): number[] {
  return Array.from(ownership.slots).filter(
    (slot) => sources.shards[slot] !== shard || sources.reclaimed.has(slot),
  );
}

/** The slots that a shard has only by entries that the old cluster never committed. */
function abortedSlots({ steps, committed }: ShardSurvey, surveys: Surveys): Set<number> {
  const uncommitted = steps.arrivals.filter(({ index }) => index > committed.index);
  const aborted = uncommitted.filter((arrival) => wasAborted(arrival, surveys));
  return new Set(aborted.flatMap(({ slots }) => slots));
}

/** Whether the source shard proves that a migration did not take place. */
function wasAborted({ from, slots, slotVersion }: ArrivalStep, surveys: Surveys): boolean {
  const source = from === null ? undefined : surveys.get(from.shard);
  if (from === null || source === undefined || source.openTxns.has(from.txn)) return false;
  // A slot migrates at most once per version.
  const departure = source.steps.departures.find(
    (each) => each.slotVersion === slotVersion && each.slots.some((slot) => slots.includes(slot)),
  );
  if (departure !== undefined) return departure.txn !== from.txn;
  const hasLeft = slots.every((slot) => source.ownership.versionOf(slot) >= slotVersion);
  return source.committed.lastMigration >= from.migration && !hasLeft;
}

/** Whether the source shard's log reaches the migration, and so shows the history of its slots. */
export function isSeenAtSource(arrival: ArrivalStep, surveys: Surveys): boolean {
  const { from } = arrival;
  const source = from === null ? undefined : surveys.get(from.shard);
  if (from === null || source === undefined) return false;
  if (source.openTxns.has(from.txn) || source.committed.lastMigration >= from.migration)
    return true;
  return source.steps.departures.some(({ txn }) => txn === from.txn);
}
