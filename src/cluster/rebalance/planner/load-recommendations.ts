// Recommends a sharding for the current load: more shards, a different assignment of slots, or one
// shard. It is a pure function of the placement plan and the nodes' statistics, so table-driven
// tests can cover it. See decision 0032.
import { invariant } from "../../../base/invariant.ts";
import { intactParts, withSetWeights, withWholeSets } from "../colocation/slot-sets.ts";
import {
  plannedOwners,
  type PlannedShard,
  plannedSize,
  type ShardPlan,
  plannedSlotCount,
  reshardedPlan,
  SHARDS_MAX,
  withOwners,
} from "../shard-plan.ts";
import { balanceSlots, weightsOf, shardLoadsOf } from "./balance-slots.ts";
import { partCountsFor, slotOwnersIn, withEqualSplits } from "./choose-splits.ts";
import { isAutomatic } from "./size-recommendations.ts";

/** A node is overloaded from this event loop utilization on, in thousandths. */
const BUSY_PERMILLE = 750;
/** A node below this utilization can take over load. */
const UNDERLOADED_PERMILLE = 500;
/** If the busiest node is below this utilization, migrating load gains nothing. */
const REBALANCE_PERMILLE_MIN = 400;
/**
 * The commands per second below which the load per slot is ignored. A few expensive commands keep a
 * node busy too, but say nothing about which slots will be busy next.
 */
export const COMMANDS_MIN = 1_000;
/** If the busiest node is below this utilization, the cluster does not need to be sharded. */
const IDLE_PERMILLE = 100;
/**
 * Sharding slows down commands that span slots. It does not pay off if they exceed this share of
 * all commands, in thousandths.
 */
const CROSS_SLOT_PERMILLE_MAX = 50;
/**
 * The largest fraction of all commands that may arrive through the busiest node if its clients
 * connect only to that node. After sharding, it would still have to forward all of them.
 */
const GATEWAY_SHARE_MAX = 0.6;
/** Forwarding gains too little if one slot has more than this share of the commands. */
const HOT_SLOT_SHARE_MAX = 0.8;
/** Forwarding is cheap if running a command takes at least this many times as long. */
const RUN_RATIO_MIN = 2;
/** If a node spends less of its busy time running commands, forwarding them gains too little. */
const RUN_SHARE_MIN = 1 / 3;
/**
 * The CPU time for forwarding a command, and each byte of it and of its reply. These are estimates,
 * because a leader forwards nothing before the split.
 */
const FORWARD_USEC = 30;
const FORWARD_USEC_PER_BYTE = 0.002;
/**
 * The ratio of the busiest shard's load to the mean that justifies rebalancing, and the minimum
 * reduction of that ratio.
 */
const IMBALANCE_MIN = 1.3;
const GAIN_MIN = 0.1;
/**
 * The idle CPU that a host needs to take over load, in thousandths of a core. The host of the
 * busiest node needs more, because its clients use CPU time too.
 */
const SPARE_PERMILLE = 500;
const SPARE_BESIDE_BUSY_PERMILLE = 1_500;

/** What a node spends on the commands of its clients. */
export interface CommandCosts {
  /** The utilization of its event loop, in thousandths. */
  readonly busyPermille: number;
  /** The part of `busyPermille` spent running reads and scripts, which only a leader does. */
  readonly runPermille: number;
  /** The commands per second from its clients. */
  readonly commands: number;
  /** The bytes per second that it exchanges with them. */
  readonly clientBytes: number;
}

/** The load statistics of one node. */
export interface NodeLoadStats extends CommandCosts {
  readonly id: number;
  /** Identifies the host, whose cores all its nodes share. `cores` is 0 if it is not reported. */
  readonly host: string;
  readonly cores: number;
  /** True if most commands come from clients that would send them to the leaders of new shards. */
  readonly isMapped: boolean;
}

/** The inputs of a recommendation by load. */
export interface BalanceView {
  readonly plan: ShardPlan;
  /** All members that are up. */
  readonly nodes: readonly NodeLoadStats[];
  /** True if some hosts run several nodes, which they do in order to use all their cores. */
  readonly hasWorkers: boolean;
  /** Returns the leader of a shard, or 0 if it is unknown. */
  leaderOf(shard: number): number;
  /** Returns the load per slot. It is computed only when needed. */
  demand(): SlotDemand;
}

/** The load from the clients of all nodes. */
export interface SlotDemand {
  /** The commands per second for each slot. */
  readonly loads: Float64Array;
  /** The share of commands that span slots, in thousandths. See `SlotRates.crossSlotCommands`. */
  readonly crossSlotPermille: number;
}

/**
 * A recommended placement plan, with the reason. The values of `kind` are stored, so they are
 * fixed:
 * - `workers`: split shards so that each worker process leads one.
 * - `divide`: split shards because a node is overloaded.
 * - `even`: migrate slots to balance the load.
 * - `join`: merge all shards because the load is low.
 * - `grow`: split shards and move replicas to distribute the data over the hosts.
 * - `fit`: adjust the weights of nodes to their capacities.
 * - `split`: split a shard that is too large.
 * - `undo`: merge all shards because many operations cross them.
 */
export interface PlanRecommendation {
  readonly kind: "workers" | "divide" | "even" | "join" | "grow" | "fit" | "split" | "undo";
  readonly reason: string;
  readonly plan: ShardPlan;
  /** True if writes may soon be rejected without this change. */
  readonly isUrgent?: boolean;
}

/** Returns the recommended change, or the reason why there is none. */
export function recommendByLoad(view: BalanceView): PlanRecommendation | string {
  const { plan, nodes, hasWorkers } = view;
  // On a read replica, the list is empty if all other nodes are down.
  if (nodes.length === 0) return "no node that can be a leader is up";
  const present = slotOwnersOf(view).length;
  if (hasWorkers) {
    const recommendation = shardForWorkers(view, present);
    if (recommendation !== null) return recommendation;
    // With workers, the system shard does not count, so 0 means that it owns all slots. An operator
    // chose that, so the balancer does not shard the cluster again.
    if (present === 0) return "an operator assigned all slots to one shard";
    return rebalanceLoad(view, busiestOf(nodes));
  }
  const busiest = busiestOf(nodes);
  const isSingleShard = present === 1;
  const mayMerge = !isSingleShard && plan.isOwn === true && !isDistributed(plan);
  if (busiest.busyPermille < IDLE_PERMILLE && mayMerge) {
    const reason = `no node has been more than ${percent(busiest.busyPermille)} busy`;
    return {
      kind: "join",
      reason,
      plan: { ...reshardedPlan(plan, 1, []), isOwn: true, chosen: undefined },
    };
  }
  const more = present < nodes.length ? shardForLoad(view, busiest, present) : null;
  if (more !== null && typeof more !== "string") return more;
  if (!isSingleShard) return rebalanceLoad(view, busiest);
  return more ?? "the cluster has only one node and one shard";
}

/** Gives each node a shard to lead, regardless of load, because that is the purpose of workers. */
function shardForWorkers(view: BalanceView, present: number): PlanRecommendation | null {
  const { plan, nodes } = view;
  const count = Math.min(nodes.length, shardsPossible(plan) - 1);
  if (!isAutomatic(plan) || present >= count) return null;
  const partCounts = partCountsFor(plan, count, plannedSize);
  const split = withEqualSplits(plan, partCounts, { emptiesSystemShard: true });
  if (split === plan) return null;
  const reason = `${nodes.length} nodes share hosts, and sharding lets them use all CPU cores`;
  return { kind: "workers", reason, plan: { ...split, isOwn: true } };
}

/** Returns the highest number of shards with slots that splits can reach. */
function shardsPossible(plan: ShardPlan): number {
  return SHARDS_MAX - plan.shards.length + slotOwnersIn(plan).length;
}

function shardForLoad(
  view: BalanceView,
  busiest: NodeLoadStats,
  present: number,
): PlanRecommendation | string {
  const { plan, nodes } = view;
  const busy = `node ${busiest.id} is ${percent(busiest.busyPermille)} busy`;
  if (busiest.busyPermille < BUSY_PERMILLE)
    return `${busy}, which is below the threshold for sharding`;
  const underloaded = nodes.filter((node) => hasSpareCpu(node, busiest, nodes)).length;
  if (underloaded === 0) return `${busy}, but no other host has spare CPU capacity`;
  const commands = nodes.reduce((sum, node) => sum + node.commands, 0);
  const wouldForward = !busiest.isMapped && busiest.commands > commands * GATEWAY_SHARE_MAX;
  if (wouldForward && !isForwardingCheap(busiest)) {
    return (
      `${busy}, but its clients connect only to that node. Forwarding their commands would save ` +
      `${percent(busiest.runPermille)} of its time, and cost about ` +
      `${percent(forwardPermilleOf(busiest))}. Use the Node.js library, or a Redis ` +
      "Cluster client with nodes that have a --cluster-port"
    );
  }
  const { loads, crossSlotPermille } = view.demand();
  const sumOfLoads = sumOf(loads);
  if (crossSlotPermille > CROSS_SLOT_PERMILLE_MAX) {
    const share = percent(crossSlotPermille);
    return `${busy}, but ${share} of the commands use keys in multiple slots`;
  }
  if (wouldForward && loads.some((load) => load > sumOfLoads * HOT_SLOT_SHARE_MAX))
    return `${busy}, but most commands use one hash slot, which a split cannot divide`;
  const added = Math.min(nodes.length - present, underloaded, SHARDS_MAX - plan.shards.length);
  if (added === 0) return `${busy}, but the cluster has the maximum number of shards`;
  const weights = weightsOf(sumOfLoads < COMMANDS_MIN ? loads.map(() => 0) : loads);
  const loadOf = ({ slots }: PlannedShard): number =>
    slots.reduce((sum, [first, last]) => sum + sumOf(weights.subarray(first, last + 1)), 0);
  const partCounts = partCountsFor(plan, slotOwnersIn(plan).length + added, loadOf);
  const reason = `${busy}, and ${underloaded} of ${nodes.length} nodes have spare CPU capacity`;
  return {
    kind: "divide",
    reason,
    plan: { ...withEqualSplits(plan, partCounts, { weights }), isOwn: true },
  };
}

/** Whether a node would shed much load by forwarding its clients' commands to other leaders. */
export function isForwardingCheap(node: CommandCosts): boolean {
  const { busyPermille, runPermille } = node;
  if (runPermille < busyPermille * RUN_SHARE_MIN) return false;
  return runPermille > forwardPermilleOf(node) * RUN_RATIO_MIN;
}

/** Estimates the utilization that forwarding all commands would add. */
function forwardPermilleOf({ commands, clientBytes }: CommandCosts): number {
  return (commands * FORWARD_USEC + clientBytes * FORWARD_USEC_PER_BYTE) / 1000;
}

function sumOf(loads: Float64Array): number {
  return loads.reduce((sum, load) => sum + load, 0);
}

/** Returns whether a node and its host have spare CPU capacity. */
function hasSpareCpu(
  node: NodeLoadStats,
  busiest: NodeLoadStats,
  nodes: readonly NodeLoadStats[],
): boolean {
  if (node.busyPermille >= UNDERLOADED_PERMILLE) return false;
  const isBesideBusy = node.host === busiest.host;
  if (node.cores === 0) return !isBesideBusy;
  const there = nodes.filter(({ host }) => host === node.host);
  const spare = there.reduce((left, { busyPermille }) => left - busyPermille, node.cores * 1000);
  return spare >= (isBesideBusy ? SPARE_BESIDE_BUSY_PERMILLE : SPARE_PERMILLE);
}

function rebalanceLoad(view: BalanceView, busiest: NodeLoadStats): PlanRecommendation | string {
  const { loads } = view.demand();
  const { shard, share } = imbalanceOf(view, loads);
  const most = `shard ${shard} has ${share.toFixed(1)} times the average load`;
  if (share < IMBALANCE_MIN) return "the load is balanced";
  if (busiest.busyPermille < REBALANCE_PERMILLE_MIN) return `${most}, but no node is busy`;
  if (sumOf(loads) < COMMANDS_MIN) return `${most}, but the cluster serves few commands`;
  if (areLeadersBalanced(view, loads)) return `${most}, but the nodes have similar loads`;
  const next = balancedPlan(view, loads);
  if (share - imbalanceOf({ ...view, plan: next }, loads).share >= GAIN_MIN) {
    return { kind: "even", reason: most, plan: next };
  }
  const hottest = loads.indexOf(Math.max(...loads));
  return `${most}, but migrating slots would not help. The busiest slot is ${hottest}`;
}

/** Returns whether no node leads much more than the average load. Splits leave unequal shards. */
function areLeadersBalanced(view: BalanceView, loads: Float64Array): boolean {
  const byLeader = new Map<number, number>();
  for (const { id, work } of shardLoadsOf(plannedOwners(view.plan), slotOwnersOf(view), loads)) {
    const leader = view.leaderOf(id);
    byLeader.set(leader, (byLeader.get(leader) ?? 0) + work);
  }
  return Math.max(...byLeader.values()) < (sumOf(loads) / view.nodes.length) * IMBALANCE_MIN;
}

function balancedPlan(view: ShardingInputs, loads: Float64Array): ShardPlan {
  const { plan } = view;
  const owners = plannedOwners(plan);
  const sets = intactParts(plan.sets ?? [], owners);
  const balanced = balanceSlots(owners, slotOwnersOf(view), withSetWeights(weightsOf(loads), sets));
  return withOwners(plan, withWholeSets(balanced, sets));
}

/** Returns the busiest shard and the ratio of its load to the mean. */
function imbalanceOf(view: ShardingInputs, loads: Float64Array): { shard: number; share: number } {
  const shards = shardLoadsOf(plannedOwners(view.plan), slotOwnersOf(view), loads);
  const total = shards.reduce((sum, { work }) => sum + work, 0);
  const { id, work } = shards.reduce((most, next) => (next.work > most.work ? next : most));
  return { shard: id, share: total === 0 ? 1 : (work * shards.length) / total };
}

/** The inputs that determine which shards get slots. */
type ShardingInputs = Pick<BalanceView, "plan" | "hasWorkers">;

/**
 * Returns the shards that should have slots. Every node has a replica of the system shard, so its
 * keys cost every node memory and CPU time. It therefore gets no slots if nodes share hosts, or if
 * it is already empty.
 */
function slotOwnersOf({ plan, hasWorkers }: ShardingInputs): number[] {
  const staying = plan.shards.filter(({ leaves }) => leaves !== true).map(({ id }) => id);
  return hasWorkers || isSystemShardEmpty(plan) ? staying.slice(1) : staying;
}

function isSystemShardEmpty({ shards }: ShardPlan): boolean {
  return plannedSlotCount(shards[0]!) === 0;
}

/** Whether the shards exist for more hosts or workers, so that low load does not merge them. */
export function isDistributed(plan: ShardPlan): boolean {
  return isSystemShardEmpty(plan) || plan.shards.some(({ nodes }) => nodes !== undefined);
}

/** The obstacle, as a clause, for a layout that {@link hasUnknownOrigin}. */
export const UNKNOWN_ORIGIN = "an operator may have chosen the layout under an earlier release";

// COMPAT(data 0.4.0)
/** Earlier releases recorded an operator's choice only until the data was distributed. */
export function hasUnknownOrigin(plan: ShardPlan): boolean {
  const { isOwn, isOriginKnown, chosen } = plan;
  return isOwn === true && isOriginKnown !== true && chosen === undefined && isDistributed(plan);
}

function busiestOf(nodes: readonly NodeLoadStats[]): NodeLoadStats {
  invariant(nodes.length > 0, "load is evaluated only if at least one node is up");
  return nodes.reduce((most, node) => (node.busyPermille > most.busyPermille ? node : most));
}

function percent(permille: number): string {
  return `${Math.round(permille / 10)}%`;
}
