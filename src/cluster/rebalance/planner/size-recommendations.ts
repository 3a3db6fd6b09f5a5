// Recommends how to distribute data by capacity if there are more hosts than the replication
// factor, and when to split a large shard. These pure functions take precedence over the
// recommendations by load. See decision 0046.
import { limits } from "../../../base/limits/limits.ts";
import { bytesText } from "../../../base/sizes.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import type { NodeCapacity } from "../../../transport/generated/messages.ts";
import { sumOf } from "../placement/data-layout.ts";
import { placeReplicas, eligibleNodesOf, DEFAULT_WEIGHT } from "../placement/place-replicas.ts";
import { countHosts, type FailureDomainOf } from "../placement/failure-domains.ts";
import {
  DEFAULT_DENSITY,
  isPlannedAt,
  type PlannedShard,
  plannedSize,
  type ShardPlan,
  SHARDS_MAX,
  plannedSlotCount,
} from "../shard-plan.ts";
import type { PlanRecommendation } from "./load-recommendations.ts";
import { slotOwnersIn, withEqualSplits } from "./choose-splits.ts";

/** A node is near capacity if it uses this fraction, or will be full within `NEAR_CAPACITY_MS`. */
export const NEAR_CAPACITY_FRACTION = 0.7;
const NEAR_CAPACITY_MS = 24 * 60 * 60_000;
/**
 * Replicas move for capacity only if the fullest node's usage drops by at least these fractions of
 * its data and of its capacity.
 */
const GAIN_MIN = 0.1;
const GAIN_OF_CAPACITY_MIN = 0.02;
/**
 * Capacities and densities within the first ratio count as equal. Weights are adjusted if they are
 * off by more than the second ratio.
 */
const EQUAL_RATIO = 1.1;
const REWEIGHT_RATIO = 1.3;
/** A node's weight differs from the default by at most this factor, in either direction. */
const WEIGHT_RATIO_MAX = 10;
/**
 * More shards fit the nodes better, but each shard has a cost. This is the lowest number with which
 * halving equal shards always reaches `SHARE_RATIO_MAX` for three replicas.
 */
const SHARDS_PER_NODE_MAX = 5;
/** Shards are split until no node has more than this multiple of its share of the data. */
const SHARE_RATIO_MAX = 1.13;
/** If that is impossible, more shards must lower the fullest node's data by this factor. */
const SPLIT_GAIN_RATIO = 1.05;
/** The factor by which the search for a sharding raises the number of shards in each step. */
const SEARCH_STEP = 1.2;
/** A shard is split when it uses this much of its addressable memory, in thousandths. */
const SPLIT_PERMILLE = 700;

/** The size of a shard's data, in bytes and in thousandths of the memory that it can address. */
export interface ShardSize {
  readonly bytes: number;
  readonly addressedPermille: number;
  /** The slots that are known to be too large to migrate. */
  readonly largeSlots: readonly number[];
}

/** The inputs of a recommendation by size. */
export interface SizeView {
  readonly plan: ShardPlan;
  readonly members: readonly number[];
  readonly failureDomainOf: FailureDomainOf;
  /**
   * The capacities of the members that are up and may have replicas. A value is undefined if the
   * member does not report it.
   */
  readonly capacities: ReadonlyMap<number, NodeCapacity | undefined>;
  /** The setting `shard-split-size`. */
  readonly splitBytes: number;
  sizeOf(shard: number): ShardSize;
}

/** Returns the size of the data in all shards. */
export function totalBytesOf(view: SizeView): number {
  return view.plan.shards.reduce((sum, { id }) => sum + view.sizeOf(id).bytes, 0);
}

/** Whether one shard with all data could double in size before it is split. */
export function fitsInOneShard(view: SizeView): boolean {
  const permille = sumOf(view.plan.shards, ({ id }) => view.sizeOf(id).addressedPermille);
  return permille * 2 < SPLIT_PERMILLE && totalBytesOf(view) * 2 < view.splitBytes;
}

/** Returns the size at which a cluster's only shard will be split. */
export function splitSizeOf(view: SizeView): number {
  const permille = Math.max(...view.plan.shards.map(({ id }) => view.sizeOf(id).addressedPermille));
  if (permille === 0) return view.splitBytes;
  return Math.min(view.splitBytes, (totalBytesOf(view) * SPLIT_PERMILLE) / permille);
}

/** Returns whether a node is near capacity, or will be full within a day. */
export function isNearCapacity({ bytes, heldBytes, leftMs }: NodeCapacity): boolean {
  return heldBytes >= bytes * NEAR_CAPACITY_FRACTION || (leftMs > 0 && leftMs <= NEAR_CAPACITY_MS);
}

/** Returns whether there are more hosts than the replication factor. */
export function hasSpareHosts({ plan, capacities, failureDomainOf }: SizeView): boolean {
  return countHosts(capacities.keys(), failureDomainOf) > (plan.copies ?? Infinity);
}

/**
 * Recommends new weights if the current ones do not match the nodes' capacities. This moves
 * replicas but no slots.
 */
export function recommendWeights(view: SizeView): PlanRecommendation | null {
  const { plan } = view;
  if (plan.shards.length === 1 || !mayRedistribute(view)) return null;
  const weights = new Map(plan.weights);
  const parts = relativeCapacities(view)
    .map(([id, percent]) => ({ id, part: (weights.get(id) ?? DEFAULT_WEIGHT) / percent }))
    .toSorted((left, right) => left.part - right.part);
  const [least, most] = [parts[0], parts.at(-1)];
  if (!least || !most || most.part <= least.part * REWEIGHT_RATIO) return null;
  const holds = (id: number): string => bytesText(view.capacities.get(id)!.bytes);
  const reason =
    `node ${most.id} has a capacity of ${holds(most.id)}, ` +
    `and node ${least.id} has ${holds(least.id)}`;
  return { kind: "fit", reason, plan: { ...plan, weights: weightsFor(view) } };
}

/**
 * Recommends splits, or a placement by the present sizes. Returns null if neither would help. No
 * split or migration may be in progress.
 */
export function recommendBySize(view: SizeView): PlanRecommendation | null {
  const spread = mayRedistribute(view) ? (recommendGrowth(view) ?? recommendRefit(view)) : null;
  return spread ?? recommendSplit(view);
}

/** Returns whether the balancer chooses the shards, because no operator has. */
export function isAutomatic({ isOwn, shards }: ShardPlan): boolean {
  return isOwn === true || shards.length === 1;
}

/**
 * Returns whether data may be redistributed. An operator's sharding is kept until a node is near
 * capacity.
 */
function mayRedistribute(view: SizeView): boolean {
  return hasSpareHosts(view) && (isAutomatic(view.plan) || nearCapacityReason(view) !== null);
}

function recommendGrowth(view: SizeView): PlanRecommendation | null {
  const { plan, capacities, failureDomainOf } = view;
  if (!isAutomatic(plan)) return null;
  // The sizes in the plan decide whether to act, because the measured ones change all the time.
  if (withSplitsForNodes(view, plan).lastId === plan.lastId) return null;
  const hosts = countHosts(capacities.keys(), failureDomainOf);
  const copies = `a replication factor of ${plan.copies}`;
  const reason = `the cluster has ${hosts} ${hosts === 1 ? "host" : "hosts"} and ${copies}`;
  const nearCapacity = nearCapacityReason(view);
  if (nearCapacity === null) return { kind: "grow", reason, plan: distributedPlan(view) };
  return {
    kind: "grow",
    reason: `${reason}, and ${nearCapacity}`,
    plan: distributedPlan(view),
    isUrgent: true,
  };
}

/** Recommends distributing the data by its measured size, if that helps a node near capacity. */
function recommendRefit(view: SizeView): PlanRecommendation | null {
  const reason = nearCapacityReason(view);
  if (reason === null) return null;
  const plan = distributedPlan(view);
  const [before, after] = [highestUsage(view, view.plan), highestUsage(view, plan)];
  const gain = before - after;
  if (gain < Math.max(before * GAIN_MIN, GAIN_OF_CAPACITY_MIN)) return null;
  return { kind: "grow", reason, plan };
}

/**
 * Recommends halving a shard that stores too much, or is running out of addressable memory. If its
 * data is in one slot, that slot ends up alone in a shard.
 */
export function recommendSplit(view: SizeView): PlanRecommendation | null {
  const { plan } = view;
  if (plan.shards.length >= SHARDS_MAX) return null;
  for (const shard of plan.shards) {
    const reason = plannedSlotCount(shard) > 1 ? oversizeReason(view, shard.id) : null;
    if (reason === null) continue;
    const halved = withEqualSplits(plan, new Map([[shard.id, 2]]), {
      largestSlotOf: (id) => view.sizeOf(id).largeSlots[0],
    });
    const isOwn = isAutomatic(plan);
    return { kind: "split", reason: `shard ${shard.id} ${reason}`, plan: { ...halved, isOwn } };
  }
  return null;
}

function oversizeReason(view: SizeView, id: number): string | null {
  const { bytes, addressedPermille } = view.sizeOf(id);
  if (addressedPermille >= SPLIT_PERMILLE)
    return `uses ${Math.round(addressedPermille / 10)}% of the memory that one shard can address`;
  return bytes > view.splitBytes ? `stores ${bytesText(bytes)}` : null;
}

/**
 * Returns a plan whose shards can be placed in proportion to the capacities of the nodes. The
 * system shard gets no slots, because it is on every node.
 */
export function distributedPlan(view: SizeView): ShardPlan {
  const { plan } = view;
  const bytes = slotOwnersIn(plan).reduce((sum, { id }) => sum + view.sizeOf(id).bytes, 0);
  // A little data says nothing about how the later data will be distributed.
  const isKnown = bytes > (nearCapacityReason(view) === null ? limits.joinCopyBytesMax : 0);
  const shards = plan.shards.map((shard) => {
    const slots = plannedSlotCount(shard);
    if (!isKnown || slots === 0) return { ...shard, density: undefined };
    const ratio = view.sizeOf(shard.id).bytes / slots / (bytes / SLOT_COUNT);
    const density = Math.max(1, Math.round(ratio * DEFAULT_DENSITY));
    return { ...shard, density: isNearDefault(density, DEFAULT_DENSITY) ? undefined : density };
  });
  return withSplitsForNodes(view, { ...plan, shards, weights: weightsFor(view), isOwn: true });
}

/**
 * Returns the plan with the fewest splits that let every node lead a shard and store about its
 * share. Only shards that are larger than the wanted size are split, so their sizes stay similar,
 * and their number stays proportional to the number of nodes.
 */
function withSplitsForNodes(view: SizeView, plan: ShardPlan): ShardPlan {
  const owners = slotOwnersIn(plan);
  const total = owners.reduce((sum, shard) => sum + plannedSize(shard), 0);
  const otherShards = plan.shards.filter(({ id, slots }) => id === SYSTEM_SHARD || !slots.length);
  const room = SHARDS_MAX - otherShards.length;
  const countMax = Math.min(view.capacities.size * SHARDS_PER_NODE_MAX, room);
  const countMin = Math.min(shardsForLeaders(plan, [...view.capacities.keys()]), countMax);
  const options = {
    emptiesSystemShard: true,
    largestSlotOf: (id: number) => view.sizeOf(id).largeSlots[0],
  };
  let [best, bestRatio, triedCount] = [plan, Infinity, 0];
  // The first round splits nothing if there are enough shards.
  for (let wanted = owners.length >= countMin ? 0 : countMin; wanted <= countMax;) {
    const partsOf = (shard: PlannedShard): number => {
      // The small addition treats shards alike that differ by a few slots, if they are at a tie.
      const parts = Math.round((plannedSize(shard) / total) * wanted + 0.03);
      return Math.min(Math.max(1, parts), plannedSlotCount(shard));
    };
    const partCounts = new Map(owners.map((shard) => [shard.id, partsOf(shard)]));
    const count = [...partCounts.values()].reduce((sum, parts) => sum + parts, 0);
    wanted = Math.max(countMin, Math.ceil(wanted * SEARCH_STEP));
    if ((count < countMin && wanted <= countMax) || count === triedCount) continue;
    if (count > (triedCount === 0 ? room : countMax)) break;
    triedCount = count;
    const candidate = withEqualSplits(plan, partCounts, options);
    const ratio = highestShareRatio(view, candidate);
    if (ratio * SPLIT_GAIN_RATIO < bestRatio) [best, bestRatio] = [candidate, ratio];
    if (bestRatio <= SHARE_RATIO_MAX) break;
  }
  return best;
}

/**
 * Returns the number of shards with which the smallest node has as many replicas as the replication
 * factor. Every node can then lead at least one shard.
 */
function shardsForLeaders(plan: ShardPlan, nodes: readonly number[]): number {
  const known = new Map(plan.weights);
  const weights = nodes.map((id) => known.get(id) ?? DEFAULT_WEIGHT);
  return Math.round(weights.reduce((sum, weight) => sum + weight, 0) / Math.min(...weights));
}

/** Returns the highest ratio of a node's data to its share, once `plan` has been placed. */
function highestShareRatio(view: SizeView, plan: ShardPlan): number {
  const { members, failureDomainOf } = view;
  const { shards } = placeReplicas(plan, members, view.plan.lastId, failureDomainOf);
  const known = new Map(plan.weights);
  const nodes = eligibleNodesOf(plan, members, failureDomainOf).map((id) => {
    const held = shards.filter((shard) => isPlannedAt(shard, id));
    const size = held.reduce((sum, shard) => sum + plannedSize(shard), 0);
    return { size, weight: known.get(id) ?? DEFAULT_WEIGHT };
  });
  const mean = sumOf(nodes, ({ size }) => size) / sumOf(nodes, ({ weight }) => weight);
  return Math.max(...nodes.map(({ size, weight }) => size / weight)) / mean;
}

function isNearDefault(value: number, usual: number): boolean {
  return value <= usual * EQUAL_RATIO && value >= usual / EQUAL_RATIO;
}

/**
 * Returns the nodes that report a capacity, each with that capacity as a percentage of the median.
 */
function relativeCapacities({ capacities }: SizeView): (readonly [id: number, percent: number])[] {
  const reported = [...capacities].flatMap(([id, each]) =>
    each ? [[id, each.bytes] as const] : [],
  );
  const median = reported.map(([, bytes]) => bytes).toSorted((a, b) => a - b)[
    reported.length >> 1
  ]!;
  return reported.map(([id, bytes]) => {
    const ratio = Math.min(WEIGHT_RATIO_MAX, Math.max(1 / WEIGHT_RATIO_MAX, bytes / median));
    return [id, Math.round(ratio * DEFAULT_WEIGHT)];
  });
}

/** Returns the weights for the plan. Members that report no capacity keep their previous weight. */
function weightsFor(view: SizeView): NonNullable<ShardPlan["weights"]> {
  const { plan, members, capacities } = view;
  const silent = (plan.weights ?? []).filter(([id]) => members.includes(id) && !capacities.get(id));
  const unusual = relativeCapacities(view).filter(
    ([, percent]) => !isNearDefault(percent, DEFAULT_WEIGHT),
  );
  return [...silent, ...unusual].toSorted(([left], [right]) => left - right);
}

/** Describes the fullest node that is near capacity, as a clause. Returns null if there is none. */
function nearCapacityReason({ capacities }: SizeView): string | null {
  const [fullest] = [...capacities]
    .flatMap(([id, each]) => (each && isNearCapacity(each) ? [{ id, ...each }] : []))
    .toSorted((left, right) => right.heldBytes / right.bytes - left.heldBytes / left.bytes);
  if (fullest === undefined) return null;
  const { id, heldBytes, bytes } = fullest;
  const soon = heldBytes < bytes * NEAR_CAPACITY_FRACTION ? " and will be full within a day" : "";
  return `node ${id} uses ${bytesText(heldBytes)} of ${bytesText(bytes)}${soon}`;
}

/**
 * Returns the fraction of its capacity that the fullest node would use under `plan`. All slots of a
 * present shard are assumed to have the same size.
 */
export function highestUsage(view: SizeView, plan: ShardPlan): number {
  const slotBytes = new Float64Array(SLOT_COUNT);
  for (const shard of slotOwnersIn(view.plan)) {
    const each = view.sizeOf(shard.id).bytes / plannedSlotCount(shard);
    for (const [first, last] of shard.slots) slotBytes.fill(each, first, last + 1);
  }
  const { shards } = placeReplicas(plan, view.members, view.plan.lastId, view.failureDomainOf);
  const sums = shards.map(({ slots }) => {
    let sum = 0;
    for (const [first, last] of slots) for (let at = first; at <= last; at++) sum += slotBytes[at]!;
    return sum;
  });
  const parts = [...view.capacities].map(([id, capacity]) => {
    const held = shards.reduce(
      (all, shard, at) => all + (isPlannedAt(shard, id) ? sums[at]! : 0),
      0,
    );
    return capacity === undefined ? 0 : held / capacity.bytes;
  });
  return Math.max(0, ...parts);
}
