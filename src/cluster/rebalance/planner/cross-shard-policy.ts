// The balancer's response to cross-shard operations: it keeps related slots together, undoes splits
// that hurt despite that, and tells the operator what else would help.
import { SLOT_COUNT } from "../../../base/slot.ts";
import { relatedPairsOf, type SlotPair } from "../colocation/key-use-stats.ts";
import { dividedSetsOf, mayColocate, SetKeeper } from "../colocation/set-keeper.ts";
import { withPairs } from "../colocation/slot-sets.ts";
import { countHosts } from "../placement/failure-domains.ts";
import type { ShardPlan } from "../shard-plan.ts";
import { slotOwnersIn } from "./choose-splits.ts";
import { capacitySplitOutlook, type SplitOutlook } from "./growth-policy.ts";
import {
  hasUnknownOrigin,
  type PlanRecommendation,
  UNKNOWN_ORIGIN,
} from "./load-recommendations.ts";
import type { SizeView } from "./size-recommendations.ts";
import { isShardingCostly, recommendUndo, undonePlan } from "./undo-splits.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import type { SlotMeter } from "../colocation/slot-sizes.ts";
import type { CapacityGuard } from "../placement/capacity-guard.ts";
import type { PlanWriter } from "../plan-writer.ts";
import type { LoadStats } from "./load-stats.ts";
import type { ShardingPolicy } from "./sharding-policy.ts";

/** How long an obstacle that only a measurement of all slots can find is assumed to last. */
const OBSTACLE_MS = 3_600_000;
/** Fewer cross-shard operations per minute than this do not justify a warning before a split. */
const FORECAST_RATE_MIN = 30;
const USE_HASH_TAG = "Give keys that are used together the same hash tag, such as {jobs}";

interface CrossShardPolicyDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly loadStats: LoadStats;
  readonly policy: ShardingPolicy;
  readonly guard: CapacityGuard;
  readonly planWriter: PlanWriter;
  readonly meter: SlotMeter;
}

export class CrossShardPolicy {
  readonly #deps: CrossShardPolicyDeps;
  readonly #sets: SetKeeper;
  #undoObstacle = { reason: "", untilMs: Number.NEGATIVE_INFINITY };

  constructor(deps: CrossShardPolicyDeps) {
    this.#deps = deps;
    this.#sets = new SetKeeper(deps.policy, deps.guard, deps.planWriter, deps.meter);
  }

  #pairs(): SlotPair[] {
    const { loadStats } = this.#deps;
    const use = loadStats.clusterKeyUse(false);
    return use.pairs.length === 0 ? [] : relatedPairsOf(use, loadStats.demand().loads);
  }

  /** Returns the plan with the sets that are in use now, so that a change does not divide them. */
  withCurrentSets(plan: ShardPlan): ShardPlan {
    const pairs = this.#pairs();
    return pairs.length === 0 ? plan : { ...plan, sets: withPairs(plan.sets ?? [], pairs) };
  }

  /** See {@link SetKeeper.check}. */
  uniteSets(nowMs: number): Promise<void> | null {
    return this.#sets.check(this.#deps.shards.plan, this.#pairs(), nowMs);
  }

  /** Returns a merge, or its obstacle as a clause, or null if the sharding does not hurt. */
  recommendUndo(view: SizeView): PlanRecommendation | string | null {
    const { environment, loadStats } = this.#deps;
    if (slotOwnersIn(view.plan).length === 1) return null;
    const use = loadStats.clusterKeyUse();
    if (!isShardingCostly(use)) return null;
    const { reason, untilMs } = this.#undoObstacle;
    if (environment.clock.monotonicMs() < untilMs) return reason;
    return recommendUndo(view, use, loadStats.nodes());
  }

  /** Measures all slots, and returns the plan that merges the shards, or the obstacle. */
  async planUndo(plan: ShardPlan): Promise<ShardPlan | string> {
    const { clock } = this.#deps.environment;
    const slots = await this.#deps.meter.measure([...Array(SLOT_COUNT).keys()]);
    if (slots === null) return "a shard did not report the sizes of its slots";
    const result = undonePlan(plan, slots, clock.wallMs());
    if (typeof result === "string")
      this.#undoObstacle = { reason: result, untilMs: clock.monotonicMs() + OBSTACLE_MS };
    return result;
  }

  /** Says when a split for capacity will slow down the clients, if that is near. */
  get costlySplit(): SplitOutlook | null {
    const { shards, policy, guard, loadStats } = this.#deps;
    const { replicationFactor } = policy;
    if (policy.mode !== "on" || !policy.isUnsharded || replicationFactor === null) return null;
    const view = policy.sizeView(policy.withReplicationFactor(shards.plan));
    const hosts = countHosts(view.capacities.keys(), view.failureDomainOf);
    // A cache is always full, which is no sign that it will get another host.
    const outlook = capacitySplitOutlook(view, hosts === replicationFactor && !guard.isCache);
    if (outlook === null) return null;
    return loadStats.clusterKeyUse().crossShardOperations >= FORECAST_RATE_MIN ? outlook : null;
  }

  /** Says what the operator can do about cross-shard operations, and what the balancer will do. */
  get remedy(): string {
    return [USE_HASH_TAG, ...this.#outlook()].join(". ");
  }

  #outlook(): string[] {
    const { plan } = this.#deps.shards;
    if (this.#deps.policy.mode !== "on")
      return ["To let the balancer keep them in one shard, run CONFIG SET balance on"];
    const sentences: string[] = [];
    if (dividedSetsOf(plan, this.#pairs()).length > 0) {
      const choice = hasUnknownOrigin(plan) ? UNKNOWN_ORIGIN : "an operator chose the layout";
      const obstacle = mayColocate(plan) ? this.#sets.obstacle : choice;
      if (obstacle === null) return ["The balancer will move related slots to one shard"];
      sentences.push(`Related slots stay apart, because ${obstacle}`);
    }
    const undo = this.recommendUndo(this.#deps.policy.sizeView(plan));
    if (typeof undo === "string") sentences.push(`The shards are not merged, because ${undo}`);
    else if (undo !== null) sentences.push("If this continues, the balancer will merge the shards");
    return sentences;
  }
}
