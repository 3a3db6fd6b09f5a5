// Decides whether a cluster stays in one shard although it has more hosts than its replication
// factor. The first split changes the cost of commands that span slots, and is expensive to undo.
import { limits } from "../../../base/limits/limits.ts";
import { bytesText } from "../../../base/sizes.ts";
import type { NodeCapacity } from "../../../transport/generated/messages.ts";
import { countHosts } from "../placement/failure-domains.ts";
import type { ShardPlan } from "../shard-plan.ts";
import { slotOwnersIn } from "./choose-splits.ts";
import { COMMANDS_MIN } from "./load-recommendations.ts";
import {
  hasSpareHosts,
  isNearCapacity,
  NEAR_CAPACITY_FRACTION,
  type SizeView,
  splitSizeOf,
  totalBytesOf,
} from "./size-recommendations.ts";

/**
 * Below this usage, a forecast that a node will be full does not force a split. A queue that builds
 * a backlog for a few minutes already causes such a forecast.
 */
const FORECAST_USAGE_MIN = 0.5;

/** What is known about the commands of the clients. */
export interface Workload {
  readonly commandsPerSecond: number;
  /** A command that has used keys in several slots, or null. */
  readonly crossSlotCommand: string | null;
  /** Present while a split that was undone prevents another. See `backoffReason`. */
  readonly backoffReason?: string | null;
}

/** Whether the cluster has not been split, or the balancer has undone its splits. */
export function isUnsharded(plan: ShardPlan): boolean {
  if (plan.shards.length === 1) return true;
  return plan.undone !== undefined && plan.isOwn === true && slotOwnersIn(plan).length === 1;
}

/** Returns why the data should stay in one shard, as a clause, or null if it may be spread. */
export function reasonToStayUnsharded(view: SizeView, workload: Workload): string | null {
  const { plan, capacities, failureDomainOf } = view;
  // An operator who starts several workers on a host has asked for shards.
  const hasWorkers = countHosts(capacities.keys(), failureDomainOf) < capacities.size;
  if (!isUnsharded(plan) || hasWorkers || needsCapacity(view)) return null;
  if (typeof workload.backoffReason === "string") return workload.backoffReason;
  if (workload.crossSlotCommand !== null) return crossSlotReason(workload.crossSlotCommand);
  const hasLittleData = totalBytesOf(view) <= limits.joinCopyBytesMax;
  return hasLittleData && workload.commandsPerSecond < COMMANDS_MIN
    ? "there is too little data and traffic to judge whether sharding would help"
    : null;
}

/** Explains, as a clause, why a command that spans slots prevents a split. */
export function crossSlotReason(command: string): string {
  return (
    `clients use keys of several hash slots together (for example in ${command}). Unless ` +
    "those keys share a hash tag, sharding slows such commands down"
  );
}

/** Returns the smallest amount of data at which the capacity of a node forces the first split. */
function capacitySplitBytesOf({ bytes, leftMs }: NodeCapacity): number {
  const isFilling = isNearCapacity({ bytes, leftMs, heldBytes: 0, cores: 0 });
  return bytes * (isFilling ? FORECAST_USAGE_MIN : NEAR_CAPACITY_FRACTION);
}

/** Whether a node is near capacity, or would be once it has received all data. */
function needsCapacity(view: SizeView): boolean {
  const bytes = totalBytesOf(view);
  return [...view.capacities.values()].some(
    (each) => each !== undefined && Math.max(each.heldBytes, bytes) >= capacitySplitBytesOf(each),
  );
}

/** A coming split of the only shard. */
export interface SplitOutlook {
  /** When it will happen, as a clause. */
  readonly when: string;
  /** Whether a higher `shard-split-size` would postpone it. */
  readonly isDueToSetting: boolean;
}

/**
 * Says when the only shard will be split for capacity. Returns null if its data could still double
 * before that.
 *
 * @param expectsHost True if one more host would let the data be spread, and may soon be added.
 */
export function capacitySplitOutlook(view: SizeView, expectsHost: boolean): SplitOutlook | null {
  if (expectsHost && needsCapacity(view))
    return { when: "as soon as a host is added", isDueToSetting: false };
  const nodes = hasSpareHosts(view) ? [...view.capacities.values()] : [];
  const sizes = nodes.map((each) => (each === undefined ? Infinity : capacitySplitBytesOf(each)));
  const [bytes, splitBytes] = [totalBytesOf(view), Math.min(splitSizeOf(view), ...sizes)];
  if (bytes * 2 <= splitBytes) return null;
  const when = `at about ${bytesText(Math.round(splitBytes))} of data (now ${bytesText(bytes)})`;
  return { when, isDueToSetting: splitBytes === view.splitBytes };
}
