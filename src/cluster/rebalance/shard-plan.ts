// The placement plan: the desired shards, with their hash slots and nodes. It is stored as JSON in
// the system shard, so its field names are fixed. The shard leaders work toward it, but only the
// Raft logs of the shards determine the actual owner of a slot.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { invariant } from "../../base/invariant.ts";

/** The name under which the plan is stored in the data that all nodes share. */
export const PLAN_NAME = "shards";
/** The maximum number of shards in a cluster. */
export const SHARDS_MAX = 1_024;

/** The desired state of one shard. */
export interface PlannedShard {
  readonly id: number;
  /**
   * The voters of the shard's initial Raft configuration. Empty for the system shard, and for a
   * shard that a split creates.
   */
  readonly voters: readonly number[];
  /** The shard's hash slots, as ascending ranges. */
  readonly slots: readonly SlotRange[];
  /** True if the shard is marked for removal. It is removed once it is empty. */
  readonly leaves?: boolean;
  /** The nodes that should have replicas. If absent, all members do, as for the system shard. */
  readonly nodes?: readonly number[];
  /** The shard from which this one is split off. It requires feature level 12. */
  readonly splitFrom?: number;
  /** True until the shard that is split off is known to have had a leader. */
  readonly isPending?: boolean;
  /**
   * The data per slot as a percentage of the cluster's mean, when the balancer last measured it.
   * Absent means 100. It requires feature level 12.
   */
  readonly density?: number | undefined;
}

/** A range of consecutive hash slots, including both ends. */
export type SlotRange = readonly [first: number, last: number];

/** Slots that clients use together, in ascending order. */
export type SlotSet = readonly number[];

/**
 * The recovery of a shard that an operator abandoned after it lost its quorum. It lasts until all
 * of the shard's slots have a new owner. See docs/internals/abandoning-shards.md.
 */
export interface ShardRecovery {
  readonly shard: number;
  /** The new shard that adopts the slots. */
  readonly successor: number;
  /** The node whose replica supplies the data. If it is absent, the slots come back empty. */
  readonly source?: number | undefined;
  /**
   * The targets of a pending split of `shard` that were abandoned with it, because the source
   * replica still had their data. It requires feature level 12.
   */
  readonly targets?: readonly number[] | undefined;
  /**
   * The slots to adopt. Absent until every surviving shard has reported the slot owners that it has
   * recorded.
   */
  readonly orphans?: Orphans | undefined;
}

/** Slots that no surviving shard has. */
export interface Orphans {
  readonly slots: readonly SlotRange[];
  /** The version that they get when they are adopted; see {@link slotVersionOf}. */
  readonly version: number;
}

export interface ShardPlan {
  /** Increases with each change of the plan. Absent means 0. */
  readonly version?: number;
  /** The highest shard number ever assigned. Shard numbers are never reused. */
  readonly lastId: number;
  /** The shards in ascending order of their numbers, so the system shard is first. */
  readonly shards: readonly PlannedShard[];
  /** The replication factor. If absent, every host has a replica of every shard. */
  readonly copies?: number;
  /**
   * The nodes whose capacity differs from the median, each with its capacity as a percentage of the
   * median. A node gets replicas in proportion to its weight.
   */
  readonly weights?: readonly (readonly [node: number, percent: number])[];
  /** The members that are drained. They get no replicas and lead no shards. */
  readonly drained?: readonly number[];
  /**
   * The members that have been unresponsive for longer than `down-after`. Their replicas move to
   * other nodes if there are enough.
   */
  readonly lost?: readonly number[];
  /**
   * True if the balancer chose this sharding and may therefore undo it. Absent if an operator chose
   * it.
   */
  readonly isOwn?: boolean;
  /**
   * The removed shards, oldest first, each with a hybrid logical timestamp that is later than its
   * last change. Shard number 0 stands for all shards that are no longer listed.
   */
  readonly ended?: readonly (readonly [id: number, orderMs: number])[];
  /**
   * The recoveries of abandoned shards that are in progress. They require feature level 11 (see
   * docs/internals/feature-levels.md).
   */
  readonly recovery?: readonly ShardRecovery[];
  /**
   * The disjoint sets that splits and migrations keep in one shard. This field and the following
   * ones require feature level 14.
   */
  readonly sets?: readonly SlotSet[];
  /**
   * What an operator has chosen, even if the balancer is in charge of growth (`isOwn`): to have
   * several shards, or also where particular slots are.
   */
  readonly chosen?: "shards" | "slots" | undefined;
  /** True if the data left its single shard at a level at which `chosen` is recorded. */
  readonly isOriginKnown?: boolean;
  /** How often the balancer has undone its splits, and the Unix time until which it makes none. */
  readonly undone?: { readonly count: number; readonly untilMs: number };
}

/** The plan of a cluster that has never been sharded: the system shard owns all slots. */
export const SINGLE_SHARD_PLAN: ShardPlan = {
  lastId: SYSTEM_SHARD,
  shards: [{ id: SYSTEM_SHARD, voters: [], slots: [[0, SLOT_COUNT - 1]] }],
};

/** Decodes a stored plan. Returns {@link SINGLE_SHARD_PLAN} if none is stored. */
export function decodePlan(text: string | undefined): ShardPlan {
  return text === undefined || text === "" ? SINGLE_SHARD_PLAN : (JSON.parse(text) as ShardPlan);
}

/** Encodes a plan canonically, omitting empty fields, so that equal plans have equal text. */
export function encodePlan(plan: ShardPlan): string {
  const { version, lastId, shards, copies, isOwn, ended, drained = [], lost = [] } = plan;
  const { weights = [], recovery = [], sets = [], chosen, undone } = plan;
  return JSON.stringify({
    version,
    lastId,
    copies,
    weights: weights.length === 0 ? undefined : weights,
    isOwn: isOwn || undefined,
    ended,
    drained: drained.length === 0 ? undefined : drained,
    lost: lost.length === 0 ? undefined : lost,
    recovery: recovery.length === 0 ? undefined : recovery,
    sets: sets.length === 0 ? undefined : sets,
    chosen,
    isOriginKnown: plan.isOriginKnown || undefined,
    undone,
    shards: shards.map(({ id, voters, slots, leaves, nodes, splitFrom, isPending, density }) => {
      return {
        id,
        voters,
        slots,
        leaves: leaves || undefined,
        nodes,
        splitFrom,
        isPending: isPending || undefined,
        density,
      };
    }),
  });
}

/**
 * Returns the plan without a shard that has ended, which means that it is empty and has permanently
 * stopped accepting slots. Records the shard in `ended`.
 *
 * @param hlcMs A hybrid logical timestamp, or 0 if Raft log entries do not carry any yet. With 0,
 *   the shard is not recorded.
 */
export function withoutEndedShard(plan: ShardPlan, id: number, hlcMs: number): ShardPlan {
  const shards = plan.shards.filter((shard) => shard.id !== id);
  if (hlcMs === 0 || shards.length === plan.shards.length) return { ...plan, shards };
  const all = [...(plan.ended ?? []), [id, hlcMs] as const];
  const ended = all.slice(-limits.removedShardsMax);
  const forgottenMs = Math.max(...all.slice(0, -ended.length).map(([, endedMs]) => endedMs));
  return { ...plan, shards, ended: forgottenMs > 0 ? [[0, forgottenMs], ...ended] : ended };
}

/**
 * Higher than any slot version that earlier releases assigned. Below feature level 8, the version
 * counts a slot's migrations. COMPAT(data 0.2.0)
 */
const FIRST_SLOT_VERSION = 2 ** 24;

/**
 * Returns the version that a slot gets when this plan migrates it. Only a newer plan can migrate
 * the slot again, so a node with a stale plan cannot undo a migration.
 */
export function slotVersionOf({ version = 0 }: ShardPlan): number {
  return FIRST_SLOT_VERSION + version;
}

/** Asserts the invariants that every change of the plan must preserve, whatever made it. */
export function checkPlanChange(before: ShardPlan, { lastId, shards }: ShardPlan): void {
  invariant(lastId >= before.lastId, "a shard number is never reused");
  invariant(
    shards[0]?.id === SYSTEM_SHARD && shards[0].leaves !== true,
    "the system shard is never removed",
  );
  const slots = shards.reduce((sum, shard) => sum + plannedSlotCount(shard), 0);
  invariant(slots === SLOT_COUNT, "the plan assigns each slot to exactly one shard");
  for (const shard of shards) {
    const wasLeaving = before.shards.some(({ id, leaves }) => id === shard.id && leaves === true);
    // The shard may already have stopped accepting slots permanently.
    invariant(
      shard.leaves === true || !wasLeaving,
      "a shard that is marked for removal stays marked",
    );
    invariant(
      shard.leaves !== true || shard.slots.length === 0,
      "a shard that is marked for removal is assigned no slots",
    );
  }
}

/** Whether a shard has yet to adopt the slots of an abandoned one. */
export function isSuccessor({ recovery = [] }: ShardPlan, id: number): boolean {
  return recovery.some(({ successor }) => successor === id);
}

/** Returns whether the plan places a replica of the shard on `node`. */
export function isPlannedAt({ nodes }: PlannedShard, node: number): boolean {
  return nodes === undefined || nodes.includes(node);
}

/** Returns the planned owner of each slot, indexed by slot. */
export function plannedOwners({ shards }: ShardPlan): Uint32Array {
  const owners = new Uint32Array(SLOT_COUNT).fill(SYSTEM_SHARD);
  for (const { id, slots } of shards) {
    for (const [first, last] of slots) owners.fill(id, first, last + 1);
  }
  return owners;
}

/** Returns the number of slots that the plan assigns to a shard. */
export function plannedSlotCount({ slots }: PlannedShard): number {
  return slots.reduce((sum, [first, last]) => sum + last - first + 1, 0);
}

/** The `density` of a shard that has none in the plan. */
export const DEFAULT_DENSITY = 100;

/** Returns the size of a shard's data according to the plan, in slots of average size. */
export function plannedSize(shard: PlannedShard): number {
  return (plannedSlotCount(shard) * (shard.density ?? DEFAULT_DENSITY)) / DEFAULT_DENSITY;
}

/** Returns the plan with `count` more shards, which have no slots. */
export function withNewShards(
  plan: ShardPlan,
  count: number,
  voters: readonly number[],
): ShardPlan {
  const { lastId, shards } = plan;
  const added = Array.from({ length: count }, (_, at) => ({
    id: lastId + 1 + at,
    voters,
    slots: [],
  }));
  return { ...plan, lastId: lastId + count, shards: [...shards, ...added] };
}

/**
 * Returns the plan with one new shard for each of `parts`, which is split off the shard `source`.
 *
 * @param parts The slots of each new shard. The plan must assign all of them to `source`.
 */
export function withSplit(
  plan: ShardPlan,
  source: number,
  parts: readonly (readonly SlotRange[])[],
): ShardPlan {
  const { lastId, shards } = plan;
  const whole = shards.find(({ id }) => id === source);
  invariant(
    whole !== undefined && whole.leaves !== true,
    "a shard that is marked for removal is not split",
  );
  const owners = plannedOwners(plan);
  for (const [at, ranges] of parts.entries()) {
    for (const [first, last] of ranges) {
      const isOwned = owners.subarray(first, last + 1).every((owner) => owner === source);
      invariant(isOwned, "a split takes only slots of its source, and each of them once");
      owners.fill(lastId + 1 + at, first, last + 1);
    }
  }
  const inherited = whole.density === undefined ? {} : { density: whole.density };
  const voters = injectedBugs.splitTargetStartsEmpty ? whole.voters : [];
  const added = parts.map((_, at): PlannedShard => {
    const id = lastId + 1 + at;
    const slots = rangesOf(owners, id);
    return { id, voters, slots, splitFrom: source, isPending: true, ...inherited };
  });
  const rest = shards.with(shards.indexOf(whole), { ...whole, slots: rangesOf(owners, source) });
  return { ...plan, lastId: lastId + parts.length, shards: [...rest, ...added] };
}

/** Returns the shards that a split may have yet to create. */
export function pendingSplitsOf({ shards }: ShardPlan): PlannedShard[] {
  return shards.filter(({ isPending }) => isPending === true);
}

/**
 * Returns the IDs of the shards that wait for their split. They have no leader, but their source
 * still serves their slots.
 *
 * @param owners The shards that own slots.
 */
export function unsplitTargetsOf(plan: ShardPlan, owners: readonly number[]): Set<number> {
  return new Set(pendingSplitsOf(plan).flatMap(({ id }) => (owners.includes(id) ? [] : [id])));
}

/**
 * Returns a plan with `count` shards that have equal numbers of slots. Each shard keeps its slots
 * up to its share, and only the excess migrates. Surplus shards lose all their slots and are marked
 * for removal.
 */
export function reshardedPlan(
  plan: ShardPlan,
  count: number,
  voters: readonly number[],
): ShardPlan {
  const present = plan.shards.filter(({ leaves }) => leaves !== true).length;
  const grown = withNewShards(plan, Math.max(0, count - present), voters);
  const staying = grown.shards.filter(({ leaves }) => leaves !== true).slice(0, count);
  const quotas = new Map(staying.map(({ id }, index) => [id, shareOf(index, count)]));
  const owners = plannedOwners(plan);
  const unassigned: number[] = [];
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const left = quotas.get(owners[slot]!) ?? 0;
    if (left > 0) quotas.set(owners[slot]!, left - 1);
    else unassigned.push(slot);
  }
  assignSlots(owners, unassigned, quotas);
  const spread = withOwners(grown, owners);
  const shards = spread.shards.map((shard) => ({ ...shard, leaves: !quotas.has(shard.id) }));
  return { ...spread, shards };
}

/**
 * Marks a shard for removal and reassigns its slots, favoring the shards that have the fewest.
 *
 * @returns Null if the shard does not exist or is the system shard.
 */
export function withoutShard(plan: ShardPlan, id: number): ShardPlan | null {
  const staying = plan.shards.filter((shard) => shard.id !== id && shard.leaves !== true);
  const gone = plan.shards.find((shard) => shard.id === id);
  if (gone === undefined || id === SYSTEM_SHARD) return null;
  const owners = plannedOwners(plan);
  const counts = new Map(staying.map((shard) => [shard.id, plannedSlotCount(shard)]));
  const quotas = new Map(staying.map((shard) => [shard.id, 0]));
  const unassigned = [...owners.keys()].filter((slot) => owners[slot] === id);
  for (let left = unassigned.length; left > 0; left--) {
    let least = SYSTEM_SHARD;
    for (const [other, count] of counts) if (count < counts.get(least)!) least = other;
    counts.set(least, counts.get(least)! + 1);
    quotas.set(least, quotas.get(least)! + 1);
  }
  assignSlots(owners, unassigned, quotas);
  const rest = withOwners(plan, owners);
  const marked = rest.shards.map((shard) => (shard.id === id ? { ...shard, leaves: true } : shard));
  return { ...rest, shards: marked };
}

/**
 * Assigns `slots` in `owners`, keeping consecutive slots in the same shard. The cost of a scan of
 * all keys and the size of a client's slot map both grow with the number of ranges.
 *
 * @param quotas The number of slots that each shard gets.
 */
function assignSlots(
  owners: Uint32Array,
  slots: readonly number[],
  quotas: ReadonlyMap<number, number>,
): void {
  let next = 0;
  for (const [id, count] of quotas) {
    for (const slot of slots.slice(next, next + count)) owners[slot] = id;
    next += count;
  }
}

/** Assigns slots to a shard. Returns null if the shard does not exist or is marked for removal. */
export function withSlotsAt(
  plan: ShardPlan,
  id: number,
  ranges: readonly SlotRange[],
): ShardPlan | null {
  if (!plan.shards.some((shard) => shard.id === id && shard.leaves !== true)) return null;
  const owners = plannedOwners(plan);
  for (const [first, last] of ranges) owners.fill(id, first, last + 1);
  return withOwners(plan, owners);
}

/** Returns a plan with the same shards, and with the slots assigned as in `owners`. */
export function withOwners(plan: ShardPlan, owners: Uint32Array): ShardPlan {
  return {
    ...plan,
    shards: plan.shards.map((shard) => ({ ...shard, slots: rangesOf(owners, shard.id) })),
  };
}

/** Returns the slots that `owners` assigns to shard `id`, as ascending ranges. */
export function rangesOf(owners: Uint32Array, id: number): SlotRange[] {
  const ranges: SlotRange[] = [];
  for (let first = 0, end = 0; first < SLOT_COUNT; first = end) {
    end = first + 1;
    if (owners[first] !== id) continue;
    while (end < SLOT_COUNT && owners[end] === id) end++;
    ranges.push([first, end - 1]);
  }
  return ranges;
}

function shareOf(index: number, count: number): number {
  return Math.floor(SLOT_COUNT / count) + (index < SLOT_COUNT % count ? 1 : 0);
}

/** Expands ranges to a list of their slots. */
export function slotsIn(ranges: readonly SlotRange[]): number[] {
  const slots: number[] = [];
  for (const [first, last] of ranges) for (let slot = first; slot <= last; slot++) slots.push(slot);
  return slots;
}
