// The changes of the placement plan by which a shard that has lost its quorum is abandoned. A new
// shard, its successor, adopts its slots. These functions are pure. See
// docs/internals/abandoning-shards.md.
import { SLOT_COUNT } from "../../../base/slot.ts";
import { SYSTEM_SHARD, type MigratedSlots } from "../../../storage/ownership.ts";
import { mergeRanges } from "../../routing/slot-map.ts";
import {
  plannedOwners,
  rangesOf,
  type ShardPlan,
  type ShardRecovery,
  slotVersionOf,
  slotsIn,
} from "../shard-plan.ts";

/** An operator's decision to give up a shard. */
export interface Abandonment {
  readonly shard: number;
  /** See `ShardRecovery.source`. */
  readonly source: number | undefined;
  /** See `ShardRecovery.targets`. The successor gets their slots too. */
  readonly targets?: readonly number[];
  /** Nodes that are up, for the first configuration of the successor. */
  readonly voters: readonly number[];
  /** The current hybrid logical timestamp. */
  readonly hlcMs: number;
}

/**
 * Replaces a shard with a new shard that has a new number. Nodes delete their replicas of a shard
 * that has left the plan, so old replicas can never mix with the new ones.
 */
export function withAbandoned(plan: ShardPlan, abandonment: Abandonment): ShardPlan {
  const { shard, source, targets = [], voters, hlcMs } = abandonment;
  const successor = plan.lastId + 1;
  const owners = plannedOwners(plan).map((id) => (targets.includes(id) ? shard : id));
  const slots = rangesOf(owners, shard);
  const leaves = plan.shards.find(({ id }) => id === shard)!.leaves === true && slots.length === 0;
  const others = plan.shards.filter(({ id }) => id !== shard && !targets.includes(id));
  const earlier = (plan.recovery ?? []).map((each) =>
    each.successor === shard
      ? { shard: each.shard, successor, source: each.source, targets: each.targets }
      : each,
  );
  return {
    ...withFeedGap(plan, hlcMs),
    lastId: successor,
    shards: [...others, { id: successor, voters, slots, leaves }],
    recovery: [...earlier, { shard, successor, source, ...(targets.length > 0 && { targets }) }],
  };
}

/** Drops the source replica of a recovery, so that the slots not yet adopted are adopted empty. */
export function withoutSource(plan: ShardPlan, shard: number): ShardPlan {
  const { recovery = [] } = plan;
  const change = (each: ShardRecovery): ShardRecovery =>
    each.shard === shard ? { ...each, source: undefined } : each;
  return { ...plan, recovery: recovery.map(change) };
}

/** Ends the recovery of a shard whose slots have all been adopted. */
export function withRecovered(plan: ShardPlan, shard: number, hlcMs: number): ShardPlan {
  const recovery = (plan.recovery ?? []).filter((each) => each.shard !== shard);
  return { ...withFeedGap(plan, hlcMs), recovery };
}

/**
 * Marks all changes up to `hlcMs` as no longer retained, which makes readers of the change feed
 * start over. This is needed because keys disappear without a change that reports it.
 */
function withFeedGap(plan: ShardPlan, hlcMs: number): ShardPlan {
  const { ended = [] } = plan;
  const forgottenMs = Math.max(hlcMs, ended.find(([id]) => id === 0)?.[1] ?? 0);
  return { ...plan, ended: [[0, forgottenMs], ...ended.filter(([id]) => id !== 0)] };
}

/**
 * Assigns each slot that no surviving shard has to one recovery.
 *
 * @param known The slot owners that each shard of `plan` has reported in its reply to
 *   `abandonShardsCommand`.
 */
export function withOrphans(plan: ShardPlan, known: readonly MigratedSlots[]): ShardRecovery[] {
  const { recovery = [], lastId, shards } = plan;
  const open = recovery.filter(({ orphans }) => orphans === undefined);
  const living = new Set(shards.map(({ id }) => id));
  const assigned = new Set(recovery.flatMap(({ orphans }) => slotsIn(orphans?.slots ?? [])));
  const planned = plannedOwners(plan);
  const lostBy = new Uint32Array(SLOT_COUNT);
  for (const [slot, owner] of latestOwners(known).entries()) {
    // A shard with a higher number was created while the shards were being queried.
    if (living.has(owner) || owner > lastId || assigned.has(slot)) continue;
    // Surviving shards have no record of migrations between lost shards, so prefer the planned
    // owner.
    const candidates = open.filter(({ successor }) => successor === planned[slot]);
    const chosen =
      candidates.find(({ source }) => source !== undefined) ??
      candidates[0] ??
      open.find(({ shard }) => shard === owner) ??
      open[0]!;
    lostBy[slot] = chosen.shard;
  }
  const version = slotVersionOf(plan);
  return recovery.map(({ shard, successor, source, targets, orphans }) => ({
    shard,
    successor,
    source,
    targets,
    orphans: orphans ?? { slots: rangesOf(lostBy, shard), version },
  }));
}

/** Returns the owner of each slot according to the shard that has its highest version. */
function latestOwners(known: readonly MigratedSlots[]): Uint32Array {
  const owners = new Uint32Array(SLOT_COUNT).fill(SYSTEM_SHARD);
  const versions = new Uint32Array(SLOT_COUNT);
  for (const moved of known) mergeRanges(moved, owners, versions);
  return owners;
}
