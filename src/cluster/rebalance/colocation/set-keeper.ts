// Migrates the slots of each set that spans shards to its largest slot, and stores the sets in the
// placement plan. It runs on the system shard's leader, next to the balancer's recommendations.
import { hasUnknownOrigin } from "../planner/load-recommendations.ts";
import { plannedOwners, type ShardPlan, type SlotSet } from "../shard-plan.ts";
import type { SlotPair } from "./key-use-stats.ts";
import { withSlotsTogether } from "./slot-moves.ts";
import { withPairs } from "./slot-sets.ts";
import type { SizedSlot, SlotMeter } from "./slot-sizes.ts";
import type { CapacityGuard } from "../placement/capacity-guard.ts";
import type { PlanWriter } from "../plan-writer.ts";
import type { ShardingPolicy } from "../planner/sharding-policy.ts";

/** How long related slots must be apart before they move. Each attempt doubles the wait. */
const STABLE_MS = 30_000;
/** The longest wait. After this time without an attempt, the wait is short again. */
const STABLE_MS_MAX = 3_600_000;

/** Whether the balancer may move slots for speed, because no operator has placed them. */
export function mayColocate(plan: ShardPlan): boolean {
  return plan.isOwn === true && plan.chosen !== "slots" && !hasUnknownOrigin(plan);
}

/** Returns the sets with a pair that is in use and spans shards. */
export function dividedSetsOf(plan: ShardPlan, pairs: readonly SlotPair[]): SlotSet[] {
  if (pairs.length === 0) return [];
  const owners = plannedOwners(plan);
  const apart = pairs.filter(([one, other]) => owners[one] !== owners[other]);
  return withPairs(plan.sets ?? [], pairs).filter((set) =>
    apart.some((pair) => pair.every((slot) => set.includes(slot))),
  );
}

export class SetKeeper {
  /** Why the last attempt left a set divided, as a clause, or null. */
  obstacle: string | null = null;
  readonly #policy: Pick<ShardingPolicy, "sizeView" | "waitFactor">;
  readonly #guard: Pick<CapacityGuard, "blockedTargetOf" | "sickTargetOf">;
  readonly #planWriter: Pick<PlanWriter, "rebalance">;
  readonly #meter: Pick<SlotMeter, "measure">;
  /** The number of consecutive checks that found a divided set. */
  #dividedSeconds = 0;
  #waitMs = STABLE_MS;
  #attemptMs = 0;

  constructor(
    policy: Pick<ShardingPolicy, "sizeView" | "waitFactor">,
    guard: Pick<CapacityGuard, "blockedTargetOf" | "sickTargetOf">,
    planWriter: Pick<PlanWriter, "rebalance">,
    meter: Pick<SlotMeter, "measure">,
  ) {
    this.#policy = policy;
    this.#guard = guard;
    this.#planWriter = planWriter;
    this.#meter = meter;
  }

  /** Starts a change if one is due. Called once per second while no slots are moving. */
  check(plan: ShardPlan, pairs: readonly SlotPair[], nowMs: number): Promise<void> | null {
    const divided = mayColocate(plan) ? dividedSetsOf(plan, pairs) : [];
    if (divided.length === 0) {
      this.#dividedSeconds = 0;
      this.obstacle = null;
      if (nowMs - this.#attemptMs > STABLE_MS_MAX) this.#waitMs = STABLE_MS;
      return null;
    }
    if (++this.#dividedSeconds * 1000 < this.#waitMs * this.#policy.waitFactor) return null;
    this.#dividedSeconds = 0;
    this.#attemptMs = nowMs;
    this.#waitMs = Math.min(STABLE_MS_MAX, this.#waitMs * 2);
    return this.#unite(plan, withPairs(plan.sets ?? [], pairs), divided);
  }

  async #unite(before: ShardPlan, sets: SlotSet[], divided: readonly SlotSet[]): Promise<void> {
    const sized = await this.#meter.measure(divided.flat());
    if (sized === null) return;
    const { capacities } = this.#policy.sizeView(before);
    let plan: ShardPlan = { ...before, sets };
    let count = 0;
    const planned: SizedSlot[] = [];
    this.obstacle = null;
    for (const set of divided) {
      const slots = sized.filter(({ slot }) => set.includes(slot));
      const next = withSlotsTogether(plan, slots, capacities, Infinity, planned);
      const full = typeof next === "string" ? undefined : this.#guard.blockedTargetOf(next);
      planned.push(...slots);
      if (typeof next === "string") this.obstacle = next;
      else if (full !== undefined) this.obstacle = `node ${full} lacks the capacity for the slots`;
      else [plan, count] = [next, count + set.length];
    }
    const reason = `clients often use ${count} slots together that were in different shards`;
    const sick = this.#guard.sickTargetOf(plan);
    if (sick !== undefined) this.obstacle = `node ${sick} is sick`;
    else if (count > 0)
      await this.#planWriter.rebalance(before, { kind: "colocate", reason, plan });
  }
}
