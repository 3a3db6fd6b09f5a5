// Shards and rebalances the cluster automatically. The system shard's leader applies a
// recommendation from `load-recommendations.ts` or `size-recommendations.ts` once it has been
// stable for a while and the previous change is complete.
import { SLOT_COUNT } from "../../../base/slot.ts";
import type { CapacityGuard } from "../placement/capacity-guard.ts";
import { countHosts } from "../placement/failure-domains.ts";
import { plannedOwners, type ShardPlan } from "../shard-plan.ts";
import { type PlanRecommendation, recommendByLoad } from "./load-recommendations.ts";
import type { JoiningNodes } from "./joining-nodes.ts";
import type { CrossShardPolicy } from "./cross-shard-policy.ts";
import { crossSlotReason } from "./growth-policy.ts";
import { MigrationProgress } from "./migration-progress.ts";
import type { CapacityThrottle } from "./capacity-throttle.ts";
import {
  recommendBySize,
  recommendSplit,
  NEAR_CAPACITY_FRACTION,
  highestUsage,
  recommendWeights,
  type SizeView,
  fitsInOneShard,
} from "./size-recommendations.ts";
import type { Replica } from "../../../replica/replica.ts";
import type { PeerTransport } from "../../../transport/peer-transport.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { SlotMap } from "../../routing/slot-map.ts";
import type { LargeGathers } from "../colocation/large-gathers.ts";
import type { PlanWriter } from "../plan-writer.ts";
import type { LoadStats } from "./load-stats.ts";
import { JOIN_SETTLE_MS, type ShardingPolicy } from "./sharding-policy.ts";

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

interface BalancerDeps {
  readonly environment: Pick<NodeEnvironment, "clock" | "onFatal" | "report">;
  readonly nodeId: number;
  readonly transport: Pick<PeerTransport, "versionOf">;
  readonly shards: Pick<LocalShards, "plan">;
  readonly slotMap: Pick<SlotMap, "ownerOf">;
  readonly loadStats: Pick<LoadStats, "demand" | "groupOf" | "nodes" | "sizeOf">;
  readonly policy: Pick<
    ShardingPolicy,
    | "backoffReason"
    | "decidesFirstSplit"
    | "isAboutToGrow"
    | "isMigrationEnabled"
    | "joinedMs"
    | "mode"
    | "relatedCommand"
    | "replicationFactor"
    | "sizeView"
    | "unshardedReason"
    | "updateHistory"
    | "waitFactor"
    | "withReplicationFactor"
  >;
  readonly guard: Pick<CapacityGuard, "blockedTargetOf" | "fullTargetOf" | "sickTargetOf">;
  readonly joining: Pick<JoiningNodes, "areWaiting" | "tick">;
  readonly planWriter: Pick<PlanWriter, "balanceChanges" | "rebalance">;
  readonly gathers: Pick<LargeGathers, "tick">;
  readonly crossShard: Pick<
    CrossShardPolicy,
    "planUndo" | "recommendUndo" | "uniteSets" | "withCurrentSets"
  >;
  readonly throttle: Pick<CapacityThrottle, "tick">;
  readonly systemReplica: Pick<Replica, "serving">;
}

export class Balancer {
  readonly progress: MigrationProgress = new MigrationProgress();
  readonly #deps: BalancerDeps;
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

  constructor(deps: BalancerDeps) {
    this.#deps = deps;
  }

  get #isSplitting(): boolean {
    return this.#deps.shards.plan.shards.some(
      ({ id, isPending }) => isPending === true || this.#deps.loadStats.sizeOf(id).isSplitting,
    );
  }

  /** Returns the current recommendation, or the reason why there is none. */
  recommendation(): PlanRecommendation | string {
    const { shards, policy, guard, crossShard } = this.#deps;
    if (!policy.isMigrationEnabled) return "slot migration is not available yet";
    if (this.#isSplitting) return "a shard split is in progress";
    const plan = crossShard.withCurrentSets(policy.withReplicationFactor(shards.plan));
    const view = policy.sizeView(plan);
    const bySize = policy.replicationFactor !== null;
    const fit = bySize ? recommendWeights(view) : null;
    if (fit !== null) return fit;
    if (this.#slotsLeft() > 0) return "a slot migration is in progress";
    const { unshardedReason } = policy;
    const recommend = unshardedReason === null ? recommendBySize : recommendSplit;
    const recommendation = (bySize ? recommend(view) : null) ?? this.#recommendByLoad(view);
    if (typeof recommendation === "string") return unshardedReason ?? recommendation;
    const sick = guard.sickTargetOf(recommendation.plan);
    return sick === undefined
      ? recommendation
      : `${recommendation.reason}, but node ${sick} is sick`;
  }

  /**
   * Recommends by load. Capacity takes precedence, so this rejects a change that would undo a
   * migration made for capacity.
   */
  #recommendByLoad(view: SizeView): PlanRecommendation | string {
    const { loadStats, policy, crossShard } = this.#deps;
    const { plan, failureDomainOf } = view;
    const undo = this.#replicasLeft > 0 ? null : crossShard.recommendUndo(view);
    if (undo !== null && typeof undo !== "string" && this.#shortageOf(undo.plan) === null)
      return undo;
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
    if (recommendation.kind === "divide" && policy.decidesFirstSplit) {
      const command = policy.relatedCommand;
      const obstacle = policy.backoffReason ?? (command === null ? null : crossSlotReason(command));
      const override = `To shard anyway, run kvorum shard split ${plannedOwners(plan)[0]}`;
      if (obstacle !== null) return `${recommendation.reason}, but ${obstacle}. ${override}`;
    }
    // Transfers keep nodes busy for a while, and the leaders change when they are complete.
    if (this.#replicasLeft > 0 && recommendation.kind !== "workers")
      return "replicas are being moved";
    if (recommendation.kind === "join" && !fitsInOneShard(view))
      return "the data is too large for one shard";
    const shortage = this.#shortageOf(recommendation.plan);
    if (shortage !== null) return `${recommendation.reason}, but ${shortage}`;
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
    const { environment, shards, policy, joining, planWriter, gathers } = this.#deps;
    const nowMs = environment.clock.monotonicMs();
    if (nowMs - this.#progressUpdatedMs >= CHECK_MS) {
      this.#updateProgress(nowMs);
      policy.updateHistory(CHECK_MS);
    }
    this.#deps.throttle.tick(this.progress.slotsLeft + this.#replicasLeft, policy.mode === "on");
    joining.tick();
    gathers.tick(nowMs);
    const { joinedMs } = policy;
    if (policy.mode === "off" || !this.#deps.systemReplica.serving || this.#isChanging) return;
    if (nowMs - this.#checkedMs < CHECK_MS) return;
    this.#checkedMs = nowMs;
    const isSettled = this.progress.slotsLeft === 0 && !this.#isSplitting;
    const mayMove = policy.mode === "on" && isSettled && shards.plan.recovery === undefined;
    const uniting = mayMove ? this.#deps.crossShard.uniteSets(nowMs) : null;
    if (uniting !== null) {
      this.#waitFor(uniting);
      return;
    }
    const recommendation = this.recommendation();
    const kind = typeof recommendation === "string" ? null : recommendation.kind;
    if (kind !== this.#kind || shards.plan !== this.#plan) {
      this.#plan = shards.plan;
      this.#kind = kind;
      policy.isAboutToGrow = kind === "grow";
      this.#sinceMs = nowMs;
    }
    if (typeof recommendation === "string") return;
    // A split is expensive to undo, so it waits until no more nodes join.
    if (kind === "grow" || kind === "workers") this.#sinceMs = Math.max(this.#sinceMs, joinedMs);
    const isAwaited = kind === "grow" && joining.areWaiting;
    const isPressing =
      policy.mode === "on" && (recommendation.isUrgent === true || kind === "fit" || isAwaited);
    if (nowMs - this.#changedMs < (isPressing ? URGENT_MS : PAUSE_MS) * policy.waitFactor) return;
    const stableMs = Math.min(
      this.#stableMsFor(recommendation),
      isAwaited ? JOIN_SETTLE_MS : Infinity,
    );
    if (nowMs - this.#sinceMs < stableMs * policy.waitFactor) return;
    this.#changedMs = nowMs;
    const details = { change: recommendation.kind, reason: recommendation.reason };
    if (policy.mode !== "on")
      environment.report("info", "balancer: rebalancing recommended", details);
    else if (kind === "undo") this.#waitFor(this.#undo(shards.plan, recommendation));
    else this.#waitFor(planWriter.rebalance(shards.plan, recommendation));
  }

  #waitFor(change: Promise<void>): void {
    this.#isChanging = true;
    change
      .finally(() => {
        this.#isChanging = false;
      })
      .catch(this.#deps.environment.onFatal);
  }

  /**
   * Returns how long a recommendation must be stable. A load that keeps shifting would make slots
   * migrate back and forth, so each attempt to even it out waits twice as long as the previous one.
   */
  #stableMsFor({ kind, isUrgent }: PlanRecommendation): number {
    if (isUrgent === true) return URGENT_MS;
    if (kind !== "even") return STABLE_MS[kind];
    const fromMs = this.#deps.environment.clock.wallMs() - EVEN_WINDOW_MS;
    const tries = this.#deps.planWriter
      .balanceChanges()
      .filter(({ change, atMs }) => change === kind && atMs > fromMs);
    return STABLE_MS[kind] * 2 ** tries.length;
  }

  #shortageOf(plan: ShardPlan): string | null {
    const { guard } = this.#deps;
    const full = guard.blockedTargetOf(plan) ?? guard.fullTargetOf(plan);
    return full === undefined ? null : `node ${full} lacks the capacity`;
  }

  async #undo(before: ShardPlan, recommendation: PlanRecommendation): Promise<void> {
    const { environment, policy, planWriter, crossShard } = this.#deps;
    const planned = await crossShard.planUndo(before);
    const plan = typeof planned === "string" ? planned : (this.#shortageOf(planned) ?? planned);
    if (typeof plan === "string")
      environment.report("info", "balancer: change not applied", { why: plan });
    else if (policy.mode === "on") await planWriter.rebalance(before, { ...recommendation, plan });
  }

  #updateProgress(nowMs: number): void {
    const { plan } = this.#deps.shards;
    this.#progressUpdatedMs = nowMs;
    this.#replicasLeft = this.#countReplicasLeft();
    if (this.#completedPlan === plan) return;
    this.progress.update(nowMs, this.#slotsLeft());
    if (this.progress.slotsLeft === 0) this.#completedPlan = plan;
  }

  /** Counts the replicas that are moving, except for moves that wait for a node that is down. */
  #countReplicasLeft(): number {
    const { shards, loadStats, nodeId, transport } = this.#deps;
    const isUp = (id: number): boolean => id === nodeId || transport.versionOf(id) !== 0;
    let left = 0;
    for (const { id, nodes } of shards.plan.shards) {
      if (nodes === undefined) continue;
      const surplus = loadStats.groupOf(id).members.filter((node) => !nodes.includes(node));
      if (surplus.length > 0 && nodes.every(isUp)) left += surplus.length;
    }
    return left;
  }

  #slotsLeft(): number {
    const { shards, slotMap, loadStats } = this.#deps;
    // A shortcut for the common case, in which one shard owns all slots.
    if (shards.plan.shards.length === 1) return 0;
    const owners = plannedOwners(shards.plan);
    let left = 0;
    // Oversized slots cannot migrate, so the balancer does not wait for them.
    for (const { id } of shards.plan.shards) left -= loadStats.sizeOf(id).largeSlots.length;
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (slotMap.ownerOf(slot) !== owners[slot]) left++;
    }
    return Math.max(0, left);
  }
}
