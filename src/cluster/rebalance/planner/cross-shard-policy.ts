// The balancer's response to cross-shard operations: it keeps related slots together, undoes splits
// that hurt despite that, and tells the operator what else would help.
import { SLOT_COUNT } from "../../../base/slot.ts";
import type { KeyUse } from "../../../transport/generated/messages.ts";
import { relatedPairsOf, type SlotPair } from "../colocation/key-use-stats.ts";
import { type ColocationOwner, LargeGathers } from "../colocation/large-gathers.ts";
import {
  dividedSetsOf,
  mayColocate,
  type SetBalancer,
  SetKeeper,
} from "../colocation/set-keeper.ts";
import { withPairs } from "../colocation/slot-sets.ts";
import type { ShardPlan } from "../shard-plan.ts";
import { slotOwnersIn } from "./choose-splits.ts";
import {
  hasUnknownOrigin,
  type NodeLoadStats,
  type PlanRecommendation,
  type SlotDemand,
  UNKNOWN_ORIGIN,
} from "./load-recommendations.ts";
import type { SizeView } from "./size-recommendations.ts";
import { isShardingCostly, recommendUndo, undonePlan } from "./undo-splits.ts";

/** How long an obstacle that only a measurement of all slots can find is assumed to last. */
const OBSTACLE_MS = 3_600_000;
const USE_HASH_TAG = "Give keys that are used together the same hash tag, such as {jobs}";

/** What the policy needs from the node. */
export type CrossShardPolicyOwner = ColocationOwner & {
  readonly loadStats: {
    clusterKeyUse(): KeyUse;
    demand(): SlotDemand;
    nodes(): readonly NodeLoadStats[];
  };
};

interface PolicyBalancer extends SetBalancer {
  sizeView(plan: ShardPlan): SizeView;
}

export class CrossShardPolicy {
  readonly gathers: LargeGathers;
  readonly #node: CrossShardPolicyOwner;
  readonly #balancer: PolicyBalancer;
  readonly #sets: SetKeeper;
  #undoObstacle = { reason: "", untilMs: Number.NEGATIVE_INFINITY };

  constructor(node: CrossShardPolicyOwner, balancer: PolicyBalancer) {
    this.#node = node;
    this.#balancer = balancer;
    this.#sets = new SetKeeper(balancer);
    this.gathers = new LargeGathers(node, balancer);
  }

  #pairs(): SlotPair[] {
    const { level, loadStats } = this.#node;
    if (!level.supports("colocation")) return [];
    const use = loadStats.clusterKeyUse();
    return use.pairs.length === 0 ? [] : relatedPairsOf(use, loadStats.demand().loads);
  }

  /** Returns the plan with the sets that are in use now, so that a change does not divide them. */
  withCurrentSets(plan: ShardPlan): ShardPlan {
    const pairs = this.#pairs();
    return pairs.length === 0 ? plan : { ...plan, sets: withPairs(plan.sets ?? [], pairs) };
  }

  /** See {@link SetKeeper.check}. */
  uniteSets(nowMs: number): Promise<void> | null {
    return this.#sets.check(this.#node.shardSet.plan, this.#pairs(), nowMs);
  }

  /** Returns a merge, or its obstacle as a clause, or null if the sharding does not hurt. */
  recommendUndo(view: SizeView): PlanRecommendation | string | null {
    const { level, loadStats, environment } = this.#node;
    if (!level.supports("colocation") || slotOwnersIn(view.plan).length === 1) return null;
    const use = loadStats.clusterKeyUse();
    if (!isShardingCostly(use)) return null;
    const { reason, untilMs } = this.#undoObstacle;
    if (environment.clock.monotonicMs() < untilMs) return reason;
    return recommendUndo(view, use, loadStats.nodes());
  }

  /** Measures all slots, and returns the plan that merges the shards, or the obstacle. */
  async planUndo(plan: ShardPlan): Promise<ShardPlan | string> {
    const { clock } = this.#node.environment;
    const slots = await this.#balancer.meter.measure([...Array(SLOT_COUNT).keys()]);
    if (slots === null) return "a shard did not report the sizes of its slots";
    const result = undonePlan(plan, slots, clock.wallMs());
    if (typeof result === "string")
      this.#undoObstacle = { reason: result, untilMs: clock.monotonicMs() + OBSTACLE_MS };
    return result;
  }

  /** Says what the operator can do about cross-shard operations, and what the balancer will do. */
  get remedy(): string {
    return [USE_HASH_TAG, ...this.#outlook()].join(". ");
  }

  #outlook(): string[] {
    const { plan } = this.#node.shardSet;
    if (this.#balancer.mode !== "on")
      return ["To let the balancer keep them in one shard, run CONFIG SET balance on"];
    const sentences: string[] = [];
    if (dividedSetsOf(plan, this.#pairs()).length > 0) {
      const choice = hasUnknownOrigin(plan) ? UNKNOWN_ORIGIN : "an operator chose the layout";
      const obstacle = mayColocate(plan) ? this.#sets.obstacle : choice;
      if (obstacle === null) return ["The balancer will move related slots to one shard"];
      sentences.push(`Related slots stay apart, because ${obstacle}`);
    }
    const undo = this.recommendUndo(this.#balancer.sizeView(plan));
    if (typeof undo === "string") sentences.push(`The shards are not merged, because ${undo}`);
    else if (undo !== null) sentences.push("If this continues, the balancer will merge the shards");
    return sentences;
  }
}
