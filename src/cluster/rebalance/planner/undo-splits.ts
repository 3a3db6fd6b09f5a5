// Decides whether to merge all shards again because many operations cross them, and for how long
// the data then stays in one shard. The functions are pure. See docs/internals/balancer.md.
import { limits } from "../../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import type { KeyUse } from "../../../transport/generated/messages.ts";
import { crossShardRatioOf } from "../colocation/key-use-stats.ts";
import type { SizedSlot } from "../colocation/slot-sizes.ts";
import { countHosts } from "../placement/failure-domains.ts";
import { type ShardPlan, withSlotsAt } from "../shard-plan.ts";
import {
  hasUnknownOrigin,
  UNKNOWN_ORIGIN,
  type NodeLoadStats,
  type PlanRecommendation,
} from "./load-recommendations.ts";
import { fitsInOneShard, type SizeView, totalBytesOf } from "./size-recommendations.ts";

/** Sharding hurts if cross-shard operations exceed this fraction, and this rate per minute. */
const RATIO_MAX = 0.05;
const RATE_MIN = 600;
/** The merged data must use less than this fraction of every node's capacity. */
const USAGE_MAX = 0.4;
/** The assumed CPU time of a cross-shard operation, relative to that in one shard. */
const CROSS_SHARD_COST = 10;
/** The time without a split after the first merge. Each further merge doubles it. */
const BACKOFF_MS = 24 * 3_600_000;
const DOUBLINGS_MAX = 8;

/** Whether enough operations cross shards that one shard would probably be faster. */
export function isShardingCostly(use: KeyUse): boolean {
  return use.crossShardOperations >= RATE_MIN && crossShardRatioOf(use) > RATIO_MAX;
}

/** Recommends a merge of costly shards, or returns the obstacle as a clause. */
export function recommendUndo(
  view: SizeView,
  use: KeyUse,
  nodes: readonly Pick<NodeLoadStats, "busyPermille">[],
): PlanRecommendation | string {
  const { plan, capacities, failureDomainOf, members } = view;
  if (plan.isOwn !== true || plan.chosen !== undefined) return "an operator chose them";
  if (hasUnknownOrigin(plan)) return UNKNOWN_ORIGIN;
  if (countHosts(members, failureDomainOf) < members.length)
    return "the worker processes need them";
  if (nodes.length < members.length || plan.recovery !== undefined) return "a node is down";
  const bytes = totalBytesOf(view);
  const fits = [...capacities.values()].every((each) => bytes < (each?.bytes ?? 0) * USAGE_MAX);
  if (!fits || !fitsInOneShard(view)) return "the data is too large for one shard";
  const ratio = crossShardRatioOf(use);
  const busyPermille = nodes.reduce((sum, node) => sum + node.busyPermille, 0);
  if (busyPermille / (1 - ratio + ratio * CROSS_SHARD_COST) > 1000)
    return "the load is too high for one leader";
  const reason = `${Math.round(ratio * 100)}% of the operations cross shards`;
  return { kind: "undo", reason, plan: mergedInto(plan, SYSTEM_SHARD) };
}

/**
 * Returns the plan that undoes the splits, or the obstacle as a clause. The slots return to the
 * system shard, unless one is so large that it should stay where it is.
 *
 * @param slots All slots, in descending order of size.
 */
export function undonePlan(
  plan: ShardPlan,
  slots: readonly SizedSlot[],
  wallMs: number,
): ShardPlan | string {
  const { shard, bytes } = slots[0]!;
  const isStaying = plan.shards.some(({ id, leaves }) => id === shard && leaves !== true);
  // A slot can grow while the others migrate.
  const target = bytes > limits.slotBytesMax / 4 && isStaying ? shard : SYSTEM_SHARD;
  const stuck = slots.find((each) => each.shard !== target && each.bytes > limits.slotBytesMax);
  if (stuck !== undefined) return `slot ${stuck.slot} is too large to migrate`;
  const count = (plan.undone?.count ?? 0) + 1;
  const untilMs = Math.round(wallMs) + BACKOFF_MS * 2 ** Math.min(count - 1, DOUBLINGS_MAX);
  return { ...mergedInto(plan, target), undone: { count, untilMs } };
}

function mergedInto(plan: ShardPlan, target: number): ShardPlan {
  const shards = withSlotsAt(plan, target, [[0, SLOT_COUNT - 1]])!.shards.map((shard) =>
    Object.assign({}, shard, {
      density: undefined,
      leaves: shard.id !== target && shard.id !== SYSTEM_SHARD,
    }),
  );
  return { ...plan, shards };
}

/** Explains, as a clause, that a recent merge prevents a split. Returns null if none does. */
export function backoffReason({ undone }: ShardPlan, wallMs: number): string | null {
  if (undone === undefined || wallMs >= undone.untilMs) return null;
  const hours = Math.ceil((undone.untilMs - wallMs) / 3_600_000);
  return `many operations crossed shards after the last split, so the next one waits ${hours} h`;
}
