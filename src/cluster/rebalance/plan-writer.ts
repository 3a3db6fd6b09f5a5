// Writes changes of the placement plan to the system shard, after it has placed their replicas. It
// also records the balancer's changes.
import { invariant } from "../../base/invariant.ts";
import { readSystemValue, systemSetCommand } from "../../commands/internal/system.ts";
import { argsOf } from "../../resp/args-builder.ts";
import { SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import type { LocalShards } from "../local-shards.ts";
import type { MemberDirectory } from "../membership/member-directory.ts";
import type { NodeEnvironment } from "../node-environment.ts";
import { numberOf } from "../transactions/log-port.ts";
import type { ShardLogs } from "../transactions/shard-logs.ts";
import type { CapacityGuard } from "./placement/capacity-guard.ts";
import { type PlacementBudget, placeReplicas } from "./placement/place-replicas.ts";
import type { JoiningNodes } from "./planner/joining-nodes.ts";
import type { PlanRecommendation } from "./planner/load-recommendations.ts";
import type { ShardingPolicy } from "./planner/sharding-policy.ts";
import {
  PLAN_NAME,
  type ShardPlan,
  checkPlanChange,
  decodePlan,
  encodePlan,
} from "./shard-plan.ts";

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

/** Returns a changed plan, or the reason why the change is rejected. */
export type PlanChange = (plan: ShardPlan) => ShardPlan | string;

interface PlanWriterDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly members: MemberDirectory;
  readonly logs: ShardLogs;
  readonly policy: ShardingPolicy;
  readonly guard: CapacityGuard;
  readonly joining: JoiningNodes;
}

export class PlanWriter {
  readonly #deps: PlanWriterDeps;
  /** The callers that wait for this node to apply an entry of the system shard. */
  #applyWaiters: { readonly index: number; readonly resolve: () => void }[] = [];

  constructor(deps: PlanWriterDeps) {
    this.#deps = deps;
  }

  tick(): void {
    if (this.#applyWaiters.length > 0) this.#resolveApplyWaiters();
  }

  /**
   * Changes the plan with a compare-and-set in the system shard, and calls `update` again after a
   * conflict. Resolves when this node has applied the change.
   *
   * @returns Null on success, or the reason for the failure.
   */
  async change(update: PlanChange): Promise<string | null> {
    const { shards, logs, policy } = this.#deps;
    for (;;) {
      const { state } = shards.system.replica;
      const before = readSystemValue(state.keyspace, PLAN_NAME) ?? "";
      const present = decodePlan(before);
      const plan = update(policy.withReplicationFactor(present));
      if (typeof plan === "string") return plan;
      const { version = 0 } = present;
      const placed = this.place(this.#withOrigin(plan, present), present);
      if (encodePlan({ ...placed, version }) === encodePlan({ ...present, version })) return null;
      checkPlanChange(present, placed);
      const text = encodePlan({ ...placed, version: version + 1 });
      const args = argsOf(["", PLAN_NAME, text, before]);
      const outcome = await logs.run(SYSTEM_SHARD, systemSetCommand, args, SYSTEM_DATABASE);
      if (outcome.outcome !== "done") return outcome.error;
      const index = numberOf(outcome);
      invariant(index !== null, "a write to the shared data replies with its log index");
      await this.#waitForApplied(Math.abs(index));
      // A negative index means a conflict, possibly with an earlier attempt of this same change.
      const { keyspace } = shards.system.replica;
      if (index > 0 || readSystemValue(keyspace, PLAN_NAME) === text) return null;
    }
  }

  #withOrigin(plan: ShardPlan, present: ShardPlan): ShardPlan {
    const isFirstSplit = !hasSeveralOwners(present) && hasSeveralOwners(plan);
    return isFirstSplit ? { ...plan, isOriginKnown: true } : plan;
  }

  place(
    plan: ShardPlan,
    { lastId }: ShardPlan,
    budget: PlacementBudget = this.#deps.guard.budgetFor(plan),
  ): ShardPlan {
    const { members, joining } = this.#deps;
    const evensOut = plan.lastId > lastId || !joining.defersMoves;
    return placeReplicas(plan, members.ids(), lastId, members.failureDomainOf, evensOut, budget);
  }

  /** Resolves when this node has applied the system shard's entry at `index`. */
  #waitForApplied(index: number): Promise<void> {
    return new Promise((resolve) => {
      this.#applyWaiters.push({ index, resolve });
      this.#resolveApplyWaiters();
    });
  }

  #resolveApplyWaiters(): void {
    const { appliedIndex } = this.#deps.shards.system.replica;
    for (const { index, resolve } of this.#applyWaiters) if (index <= appliedIndex) resolve();
    this.#applyWaiters = this.#applyWaiters.filter(({ index }) => index > appliedIndex);
  }

  /** Replaces the plan `before`, unless it has changed, and records that in the history. */
  async rebalance(
    before: ShardPlan,
    { kind, reason, plan }: Omit<PlanRecommendation, "kind"> & { readonly kind: string },
  ): Promise<void> {
    const { environment, logs, policy } = this.#deps;
    invariant(plan.lastId >= before.lastId, "a shard number is never reused");
    environment.report("info", "balancer: rebalancing", { change: kind, reason });
    const expected = encodePlan(policy.withReplicationFactor(before));
    // A concurrent change of the plan takes precedence over the recommendation.
    const rejection = await this.change((present) =>
      encodePlan(present) === expected ? plan : CONCURRENT_CHANGE,
    );
    if (rejection !== null) {
      environment.report("info", "balancer: change not applied", { why: rejection });
      return;
    }
    const change = { atMs: environment.clock.wallMs(), change: kind, reason };
    const text = JSON.stringify([change, ...this.balanceChanges()].slice(0, CHANGES_KEPT));
    const args = argsOf(["", CHANGES_NAME, text]);
    await logs.run(SYSTEM_SHARD, systemSetCommand, args, SYSTEM_DATABASE);
  }

  /** Returns the balancer's history, newest first. */
  balanceChanges(): readonly BalanceChange[] {
    const { keyspace } = this.#deps.shards.system.replica;
    const text = readSystemValue(keyspace, CHANGES_NAME);
    return text === undefined ? [] : (JSON.parse(text) as BalanceChange[]);
  }
}

function hasSeveralOwners({ shards }: ShardPlan): boolean {
  return shards.filter(({ slots }) => slots.length > 0).length > 1;
}
