// Shards and rebalances the cluster automatically. The system shard's leader applies a
// recommendation from `load-recommendations.ts` or `size-recommendations.ts` once it has been
// stable for a while and the previous change is complete.
import { invariant } from "../../../base/invariant.ts";
import { limits } from "../../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { readSystemValue, systemSetCommand } from "../../../commands/internal/system.ts";
import { SYSTEM_DATABASE } from "../../../storage/keyspace.ts";
import { SYSTEM_SHARD } from "../../../storage/ownership.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { CapacityGuard, type CapacityGuardOwner } from "../placement/capacity-guard.ts";
import { countHosts } from "../placement/failure-domains.ts";
import { encodePlan, plannedOwners, type ShardPlan } from "../shard-plan.ts";
import {
  type PlanRecommendation,
  recommendByLoad,
  type SlotDemand,
  type NodeLoadStats,
} from "./load-recommendations.ts";
import { JOIN_SETTLE_MS, JoiningNodes, type JoiningNodesOwner } from "./joining-nodes.ts";
import { CrossSlotHistory, type CrossSlotKind } from "./cross-slot-history.ts";
import { CrossShardPolicy, type CrossShardPolicyOwner } from "./cross-shard-policy.ts";
import { SlotMeter, type SlotMeterOwner } from "../colocation/slot-sizes.ts";
import { backoffReason } from "./undo-splits.ts";
import { crossSlotReason, isUnsharded, reasonToStayUnsharded } from "./growth-policy.ts";
import { MigrationProgress } from "./migration-progress.ts";
import { CapacityThrottle, type CapacityThrottleOwner } from "./capacity-throttle.ts";
import {
  hasSpareHosts,
  recommendBySize,
  recommendSplit,
  NEAR_CAPACITY_FRACTION,
  highestUsage,
  isAutomatic,
  recommendWeights,
  type SizeView,
  fitsInOneShard,
  type ShardSize,
} from "./size-recommendations.ts";
import type { NodeCapacity } from "../../../transport/generated/messages.ts";
import type { ShardLogs } from "../../transactions/shard-logs.ts";
import type { PlanChange } from "../migration/sharding.ts";
import type { FeatureSupport } from "../../feature-level.ts";

const CHECK_MS = 1_000;
/**
 * How long each kind of recommendation must be stable, because a change is expensive to
 * undo. `PlanRecommendation` explains the kinds.
 */
const STABLE_MS: Readonly<Record<PlanRecommendation["kind"], number>> = {
  workers: 2_000,
  divide: 15_000,
  even: 10_000,
  join: 3_600_000,
  // Hosts are often added several at a time, or as a replacement for one that is then removed.
  grow: 30_000,
  // This wait is short, so that the weights change before a small node receives as much data as a
  // large one.
  fit: 1_000,
  split: 10_000,
  undo: 600_000,
};
const URGENT_MS = 2_000;
/** Each migration for load within this period doubles the wait for the next. */
const EVEN_WINDOW_MS = 3_600_000;
/** Estimates of a node's usage vary by less than this factor even if nothing has changed. */
const USAGE_TOLERANCE = 1.01;
/** The pause after a change, until the statistics reflect its effect. */
const PAUSE_MS = 20_000;

/**
 * The name of the balancer's history in the system data, and the number of changes that it keeps.
 */
const CHANGES_NAME = "balancer-changes";
const CHANGES_KEPT = 50;
const CONCURRENT_CHANGE = "the placement plan was changed concurrently";

/** A change that the balancer has made, as stored in its history. */
export interface BalanceChange {
  /** The Unix time in milliseconds. */
  readonly atMs: number;
  readonly change: string;
  readonly reason: string;
}

/** Whether the balancer applies its recommendations, only logs them, or does nothing. */
export type BalanceMode = "on" | "advise" | "off";

/** What the balancer needs from the node. */
export interface BalancerOwner extends CapacityThrottleOwner, JoiningNodesOwner {
  readonly level: FeatureSupport<
    "crossSlotHistory" | "replicaPlacement" | "replicationFactor" | "shardSplits"
  >;
  readonly loadStats: {
    readonly loads: { readonly commands: number };
    capacityOf(id: number): NodeCapacity | undefined;
    demand(): SlotDemand;
    groupOf(id: number): { readonly leader: number; readonly members: readonly number[] };
    nodes(): readonly NodeLoadStats[];
    sizeOf(id: number): ShardSize & { readonly isSplitting: boolean };
  };
  readonly router: { readonly map: { ownerOf(slot: number): number } };
  readonly sharding: {
    readonly replicationFactor: number | null;
    readonly isMigrationEnabled: boolean;
    change(update: PlanChange): Promise<string | null>;
    withReplicationFactor(plan: ShardPlan, replicationFactor?: number | null): ShardPlan;
  };
  readonly shardSet: { readonly cache: object | null; readonly plan: ShardPlan };
  readonly transactions: { readonly logs: ShardLogs };
}

export class Balancer {
  mode: BalanceMode = "on";
  /** The setting `shard-split-size`. */
  splitBytes: number = limits.shardBytesMax;
  /** A factor for all waiting times. The simulator changes it. */
  waitFactor = 1;
  /** The simulator turns this off in some runs, because its workloads always span slots. */
  mayDeferFirstSplit = true;
  readonly progress: MigrationProgress = new MigrationProgress();
  readonly joining: JoiningNodes;
  readonly guard: CapacityGuard;
  readonly meter: SlotMeter;
  readonly crossShard: CrossShardPolicy;
  readonly crossSlotUse: Readonly<Record<CrossSlotKind, CrossSlotHistory>>;
  readonly #node: BalancerOwner;
  readonly #throttle: CapacityThrottle;
  #checkedMs = 0;
  #progressUpdatedMs = 0;
  #replicasLeft = 0;
  #kind: PlanRecommendation["kind"] | null = null;
  /**
   * The plan on which the recommendation is based. If the plan changes, the wait restarts, because
   * that change may have solved the problem.
   */
  #plan: ShardPlan | null = null;
  /** The last plan for which no slot was left to migrate. */
  #completedPlan: ShardPlan | null = null;
  #sinceMs = 0;
  #changedMs = Number.NEGATIVE_INFINITY;
  #isChanging = false;

  constructor(node: BalancerOwner & CrossShardPolicyOwner & SlotMeterOwner & CapacityGuardOwner) {
    this.#node = node;
    this.guard = new CapacityGuard(node);
    this.meter = new SlotMeter(node);
    this.crossShard = new CrossShardPolicy(node, this);
    this.#throttle = new CapacityThrottle(node);
    this.joining = new JoiningNodes(node, this);
    this.crossSlotUse = {
      related: new CrossSlotHistory(node, "related"),
      bulk: new CrossSlotHistory(node, "bulk"),
    };
  }

  /**
   * Whether the balancer splits shards to distribute the data over the members. A member that has
   * just joined counts before it is connected.
   */
  get distributesData(): boolean {
    const { level, sharding, shardSet, environment, failureDomainOf } = this.#node;
    const { replicationFactor, isMigrationEnabled } = sharding;
    const { plan } = shardSet;
    if (this.mode !== "on" || !level.supports("shardSplits") || !isMigrationEnabled) return false;
    if (replicationFactor === null || !isAutomatic(plan)) return false;
    const isRecent = environment.clock.monotonicMs() - this.joining.joinedMs < JOIN_SETTLE_MS;
    const members = this.#node.members();
    const newest = isRecent ? [Math.max(...members)] : [];
    const nodes = [...this.#node.loadStats.nodes().map(({ id }) => id), ...newest].filter(
      (id) => failureDomainOf(id).isReplica !== true && plan.drained?.includes(id) !== true,
    );
    if (countHosts(nodes, failureDomainOf) <= replicationFactor) return false;
    return !this.#decidesFirstSplit || this.#reasonToStay(this.sizeView(plan)) === null;
  }

  /** Why the data stays in one shard despite spare hosts, and how to override that, or null. */
  get unshardedReason(): string | null {
    if (!this.#decidesFirstSplit) return null;
    const { sharding, shardSet } = this.#node;
    const view = this.sizeView(sharding.withReplicationFactor(shardSet.plan));
    const reason = hasSpareHosts(view) ? this.#reasonToStay(view) : null;
    if (reason === null) return null;
    return (
      `the data stays in one shard on every host, because ${reason}. The data is spread ` +
      "when the workload changes or a node nears its capacity. To spread it now, run " +
      `kvorum cluster replication-factor ${view.plan.copies}`
    );
  }

  get #decidesFirstSplit(): boolean {
    const { sharding, shardSet } = this.#node;
    if (!isUnsharded(shardSet.plan)) return false;
    if (shardSet.plan.undone !== undefined) return true;
    return this.mayDeferFirstSplit && sharding.replicationFactor !== null;
  }

  /** Whether one shard has all slots, so that {@link crossSlotUse} matters. */
  get isUnsharded(): boolean {
    return isUnsharded(this.#node.shardSet.plan);
  }

  get #backoffReason(): string | null {
    return backoffReason(this.#node.shardSet.plan, this.#node.environment.clock.wallMs());
  }

  get #isSplitting(): boolean {
    return this.#node.shardSet.plan.shards.some(
      ({ id, isPending }) => isPending === true || this.#node.loadStats.sizeOf(id).isSplitting,
    );
  }

  #reasonToStay(view: SizeView): string | null {
    const { related, bulk } = this.crossSlotUse;
    const nodes = this.#node.loadStats.nodes();
    return reasonToStayUnsharded(view, {
      commandsPerSecond: nodes.reduce((sum, { commands }) => sum + commands, 0),
      crossSlotCommand: related.command ?? bulk.command,
      backoffReason: this.#backoffReason,
    });
  }

  /** Whether the balancer was waiting to distribute the data when it last checked. */
  get isAboutToGrow(): boolean {
    return this.#kind === "grow";
  }

  /** Returns the current recommendation, or the reason why there is none. */
  recommendation(): PlanRecommendation | string {
    const { shardSet, sharding } = this.#node;
    if (!sharding.isMigrationEnabled) return "slot migration is not available yet";
    if (this.#isSplitting) return "a shard split is in progress";
    const plan = this.crossShard.withCurrentSets(sharding.withReplicationFactor(shardSet.plan));
    const view = this.sizeView(plan);
    const bySize =
      this.#node.level.supports("replicationFactor") && sharding.replicationFactor !== null;
    const fit = bySize ? recommendWeights(view) : null;
    if (fit !== null) return fit;
    if (this.#slotsLeft() > 0) return "a slot migration is in progress";
    const { unshardedReason } = this;
    const recommend = unshardedReason === null ? recommendBySize : recommendSplit;
    const recommendation = (bySize ? recommend(view) : null) ?? this.#recommendByLoad(view);
    if (typeof recommendation === "string") return unshardedReason ?? recommendation;
    const sick = this.guard.sickTargetOf(recommendation.plan);
    if (sick !== undefined) return `${recommendation.reason}, but node ${sick} is sick`;
    if (this.#node.level.supports("shardSplits")) return recommendation;
    return recommendation.plan.lastId === view.plan.lastId && recommendation.kind !== "grow"
      ? recommendation
      : `${recommendation.reason}, but shards can be split only after all nodes are upgraded`;
  }

  /**
   * Returns the inputs of a recommendation by size.
   *
   * @param plan The current plan, with the configured replication factor.
   */
  sizeView(plan: ShardPlan): SizeView {
    const { loadStats, failureDomainOf } = this.#node;
    const eligible = loadStats
      .nodes()
      .filter(
        ({ id }) => failureDomainOf(id).isReplica !== true && plan.drained?.includes(id) !== true,
      );
    return {
      plan,
      members: this.#node.members(),
      splitBytes: this.splitBytes,
      failureDomainOf,
      capacities: new Map(eligible.map(({ id }) => [id, loadStats.capacityOf(id)])),
      sizeOf: (id) => loadStats.sizeOf(id),
    };
  }

  /**
   * Recommends by load. Capacity takes precedence, so this rejects a change that would undo a
   * migration made for capacity.
   */
  #recommendByLoad(view: SizeView): PlanRecommendation | string {
    const { loadStats } = this.#node;
    const { plan, failureDomainOf } = view;
    const undo = this.#replicasLeft > 0 ? null : this.crossShard.recommendUndo(view);
    if (undo !== null && typeof undo !== "string") return undo;
    const nodes = loadStats.nodes().filter(({ id }) => failureDomainOf(id).isReplica !== true);
    const ids = nodes.map(({ id }) => id);
    const hasWorkers = countHosts(ids, failureDomainOf) < ids.length;
    const recommendation = recommendByLoad({
      plan,
      nodes,
      hasWorkers,
      leaderOf: (id) => loadStats.groupOf(id).leader,
      demand: () => loadStats.demand(),
    });
    if (typeof recommendation === "string") return recommendation;
    if (recommendation.kind === "divide" && this.#decidesFirstSplit) {
      const { command } = this.crossSlotUse.related;
      const obstacle = this.#backoffReason ?? (command === null ? null : crossSlotReason(command));
      const override = `To shard anyway, run kvorum shard split ${plannedOwners(plan)[0]}`;
      if (obstacle !== null) return `${recommendation.reason}, but ${obstacle}. ${override}`;
    }
    // Transfers keep nodes busy for a while, and the leaders change when they are complete.
    if (this.#replicasLeft > 0 && recommendation.kind !== "workers")
      return "replicas are being moved";
    if (recommendation.kind === "join" && !fitsInOneShard(view))
      return "the data is too large for one shard";
    const full = this.guard.fullTargetOf(recommendation.plan);
    if (full !== undefined) return `${recommendation.reason}, but node ${full} lacks the capacity`;
    if (recommendation.kind !== "even") return recommendation;
    const after = highestUsage(view, recommendation.plan);
    const nearsCapacity =
      after >= NEAR_CAPACITY_FRACTION && after > highestUsage(view, plan) * USAGE_TOLERANCE;
    return nearsCapacity
      ? `${recommendation.reason}, but rebalancing would bring a node near capacity`
      : recommendation;
  }

  /**
   * Updates the progress and the throttle, and applies a stable recommendation. Called on every
   * tick.
   */
  tick(): void {
    const { system, shardSet, environment } = this.#node;
    const nowMs = environment.clock.monotonicMs();
    if (nowMs - this.#progressUpdatedMs >= CHECK_MS) {
      this.#updateProgress(nowMs);
      this.#updateHistory();
    }
    this.#throttle.tick(
      this.progress.slotsLeft + this.#replicasLeft,
      this.mode === "on" && this.#node.level.supports("replicationFactor"),
    );
    this.joining.tick();
    this.crossShard.gathers.tick(nowMs);
    const { joinedMs } = this.joining;
    if (this.mode === "off" || !system.replica.serving || this.#isChanging) return;
    if (nowMs - this.#checkedMs < CHECK_MS) return;
    this.#checkedMs = nowMs;
    const isSettled = this.progress.slotsLeft === 0 && !this.#isSplitting;
    const mayMove = this.mode === "on" && isSettled && shardSet.plan.recovery === undefined;
    const uniting = mayMove ? this.crossShard.uniteSets(nowMs) : null;
    if (uniting !== null) {
      this.#waitFor(uniting);
      return;
    }
    const recommendation = this.recommendation();
    const kind = typeof recommendation === "string" ? null : recommendation.kind;
    if (kind !== this.#kind || shardSet.plan !== this.#plan) {
      this.#plan = shardSet.plan;
      this.#kind = kind;
      this.#sinceMs = nowMs;
    }
    if (typeof recommendation === "string") return;
    // A split is expensive to undo, so it waits until no more nodes join.
    if (kind === "grow" || kind === "workers") this.#sinceMs = Math.max(this.#sinceMs, joinedMs);
    const isAwaited = kind === "grow" && this.joining.areWaiting;
    const isPressing =
      this.mode === "on" && (recommendation.isUrgent === true || kind === "fit" || isAwaited);
    if (nowMs - this.#changedMs < (isPressing ? URGENT_MS : PAUSE_MS) * this.waitFactor) return;
    const stableMs = Math.min(
      this.#stableMsFor(recommendation),
      isAwaited ? JOIN_SETTLE_MS : Infinity,
    );
    if (nowMs - this.#sinceMs < stableMs * this.waitFactor) return;
    this.#changedMs = nowMs;
    const details = { change: recommendation.kind, reason: recommendation.reason };
    if (this.mode !== "on")
      environment.report("info", "balancer: rebalancing recommended", details);
    else if (kind === "undo") this.#waitFor(this.#undo(shardSet.plan, recommendation));
    else this.#waitFor(this.apply(shardSet.plan, recommendation));
  }

  #waitFor(change: Promise<void>): void {
    const { environment } = this.#node;
    this.#isChanging = true;
    change
      .finally(() => {
        this.#isChanging = false;
      })
      .catch(environment.onFatal);
  }

  /**
   * Returns how long a recommendation must be stable. A load that keeps shifting would make slots
   * migrate back and forth, so each attempt to even it out waits twice as long as the previous one.
   */
  #stableMsFor({ kind, isUrgent }: PlanRecommendation): number {
    if (isUrgent === true) return URGENT_MS;
    if (kind !== "even") return STABLE_MS[kind];
    const fromMs = this.#node.environment.clock.wallMs() - EVEN_WINDOW_MS;
    const tries = this.changes().filter(({ change, atMs }) => change === kind && atMs > fromMs);
    return STABLE_MS[kind] * 2 ** tries.length;
  }

  async #undo(before: ShardPlan, recommendation: PlanRecommendation): Promise<void> {
    const plan = await this.crossShard.planUndo(before);
    if (typeof plan === "string")
      this.#node.environment.report("info", "balancer: change not applied", { why: plan });
    else if (this.mode === "on") await this.apply(before, { ...recommendation, plan });
  }

  /** Replaces the plan `before`, unless it has changed, and records that in the history. */
  async apply(
    before: ShardPlan,
    { kind, reason, plan }: Omit<PlanRecommendation, "kind"> & { readonly kind: string },
  ): Promise<void> {
    const { sharding, environment, transactions } = this.#node;
    invariant(plan.lastId >= before.lastId, "a shard number is never reused");
    environment.report("info", "balancer: rebalancing", { change: kind, reason });
    const expected = encodePlan(sharding.withReplicationFactor(before));
    // A concurrent change of the plan takes precedence over the recommendation.
    const rejection = await sharding.change((present) =>
      encodePlan(present) === expected ? plan : CONCURRENT_CHANGE,
    );
    if (rejection !== null) {
      environment.report("info", "balancer: change not applied", { why: rejection });
      return;
    }
    const change = { atMs: environment.clock.wallMs(), change: kind, reason };
    const text = JSON.stringify([change, ...this.changes()].slice(0, CHANGES_KEPT));
    const args = argsOf(["", CHANGES_NAME, text]);
    await transactions.logs.run(SYSTEM_SHARD, systemSetCommand, args, SYSTEM_DATABASE);
  }

  /** Returns the balancer's history, newest first. */
  changes(): readonly BalanceChange[] {
    const { keyspace } = this.#node.system.replica;
    const text = readSystemValue(keyspace, CHANGES_NAME);
    return text === undefined ? [] : (JSON.parse(text) as BalanceChange[]);
  }

  #updateHistory(): void {
    if (!this.#decidesFirstSplit) return;
    const commands = (this.#node.loadStats.loads.commands * CHECK_MS) / 1000;
    for (const history of Object.values(this.crossSlotUse)) history.tick(commands);
  }

  #updateProgress(nowMs: number): void {
    const { plan } = this.#node.shardSet;
    this.#progressUpdatedMs = nowMs;
    this.#replicasLeft = this.#countReplicasLeft();
    if (this.#completedPlan === plan) return;
    this.progress.update(nowMs, this.#slotsLeft());
    if (this.progress.slotsLeft === 0) this.#completedPlan = plan;
  }

  /** Counts the replicas that are moving, except for moves that wait for a node that is down. */
  #countReplicasLeft(): number {
    const { shardSet, loadStats, system } = this.#node;
    const isUp = (id: number): boolean =>
      id === system.replica.nodeId || this.#node.versionOf(id) !== 0;
    let left = 0;
    for (const { id, nodes } of shardSet.plan.shards) {
      if (nodes === undefined) continue;
      const surplus = loadStats.groupOf(id).members.filter((node) => !nodes.includes(node));
      if (surplus.length > 0 && nodes.every(isUp)) left += surplus.length;
    }
    return left;
  }

  #slotsLeft(): number {
    const { shardSet, router, loadStats } = this.#node;
    // A shortcut for the common case, in which one shard owns all slots.
    if (shardSet.plan.shards.length === 1) return 0;
    const owners = plannedOwners(shardSet.plan);
    let left = 0;
    // Oversized slots cannot migrate, so the balancer does not wait for them.
    for (const { id } of shardSet.plan.shards) left -= loadStats.sizeOf(id).largeSlots.length;
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (router.map.ownerOf(slot) !== owners[slot]) left++;
    }
    return Math.max(0, left);
  }
}
