// Brings the slots of a command together in one shard, if it would otherwise have to gather too
// much data from several. The client's node changes the placement plan, and the command waits.
import { limits } from "../../../base/limits/limits.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import { pendingSplitsOf, plannedOwners, type ShardPlan } from "../shard-plan.ts";
import { withSlotsTogether } from "./slot-moves.ts";
import type { SizedSlot, SlotMeter } from "./slot-sizes.ts";
import type { LocalShards } from "../../local-shards.ts";
import type { SlotMap } from "../../routing/slot-map.ts";
import type { CapacityGuard } from "../placement/capacity-guard.ts";
import type { PlanWriter } from "../plan-writer.ts";
import type { LoadStats } from "../planner/load-stats.ts";
import type { ShardingPolicy } from "../planner/sharding-policy.ts";

interface WaitingCommand {
  readonly slots: readonly number[];
  readonly untilMs: number;
  readonly resolve: (isTogether: boolean) => void;
}

interface LargeGathersDeps {
  readonly environment: NodeEnvironment;
  readonly shards: LocalShards;
  readonly slotMap: SlotMap;
  readonly loadStats: LoadStats;
  readonly policy: ShardingPolicy;
  readonly guard: CapacityGuard;
  readonly planWriter: PlanWriter;
  readonly meter: SlotMeter;
}

export class LargeGathers {
  readonly #deps: LargeGathersDeps;
  readonly #waiting = new Set<WaitingCommand>();
  /** All attempts of an operation share one deadline, because its slots may be separated again. */
  readonly #deadlines = new WeakMap<object, number>();
  #isPlanning = false;

  constructor(deps: LargeGathersDeps) {
    this.#deps = deps;
  }

  /**
   * Resolves to true once the slots are in one shard, or to false if the operation must fail.
   *
   * @param operation Identifies the operation. It must be the same object in all attempts.
   */
  bringTogether(operation: object, slots: readonly number[]): Promise<boolean> {
    const nowMs = this.#deps.environment.clock.monotonicMs();
    const earlierMs = this.#deadlines.get(operation);
    const untilMs = earlierMs ?? nowMs + limits.gatherWaitMsMax;
    this.#deadlines.set(operation, untilMs);
    return new Promise((resolve) => {
      const command = { slots: [...new Set(slots)], untilMs, resolve };
      // The slots may have come together during the first attempt, so that one is repeated.
      const isFutile = earlierMs !== undefined && this.#areTogether(command);
      const obstacle = isFutile ? "it uses keys that it does not declare" : this.#obstacle(command);
      if (obstacle === null) this.#waiting.add(command);
      else this.#fail(command, obstacle);
    });
  }

  #obstacle({ slots }: WaitingCommand): string | null {
    const { policy } = this.#deps;
    if (policy.mode !== "on") return `the setting balance is ${policy.mode}`;
    if (!policy.isMigrationEnabled) return "slot migration is not available yet";
    const { slotSetSlotsMax } = limits;
    return slots.length > slotSetSlotsMax ? `it uses more than ${slotSetSlotsMax} slots` : null;
  }

  /** Called on every tick of the node. */
  tick(nowMs: number): void {
    for (const command of this.#waiting) {
      if (nowMs >= command.untilMs) this.#fail(command, "its slots did not migrate in time");
      else if (this.#areTogether(command)) {
        this.#waiting.delete(command);
        command.resolve(true);
      }
    }
    if (this.#waiting.size === 0 || this.#isPlanning) return;
    const { plan } = this.#deps.shards;
    if (pendingSplitsOf(plan).length > 0 || plan.recovery !== undefined) return;
    const next = this.#nextToPlan(plannedOwners(plan));
    if (next === null) return;
    this.#isPlanning = true;
    this.#plan(plan, next)
      .finally(() => {
        this.#isPlanning = false;
      })
      .catch(this.#deps.environment.onFatal);
  }

  /** Returns the oldest command that needs a change, and takes no slot away from an older one. */
  #nextToPlan(owners: Uint32Array): WaitingCommand | null {
    const taken = new Set<number>();
    for (const command of this.#waiting) {
      const { slots } = command;
      const isPlanned = slots.every((slot) => owners[slot] === owners[slots[0]!]);
      if (!isPlanned && !slots.some((slot) => taken.has(slot))) return command;
      for (const slot of slots) taken.add(slot);
    }
    return null;
  }

  /** Changes the plan. After a temporary failure, the next tick tries again. */
  async #plan(before: ShardPlan, command: WaitingCommand): Promise<void> {
    const { slots } = command;
    const sets = (before.sets ?? []).filter((set) => set.some((slot) => slots.includes(slot)));
    const sized = await this.#deps.meter.measure([...new Set([...slots, ...sets.flat()])]);
    if (sized === null || !this.#waiting.has(command)) return;
    let plan = this.#together(before, sized);
    if (typeof plan === "string") {
      // Dividing a set makes other commands slower, but this one would fail.
      const own = sized.filter(({ slot }) => slots.includes(slot));
      plan = this.#together(before, own);
    }
    const reason = `a command needs the large values of ${slots.length} slots in one shard`;
    if (typeof plan === "string") this.#fail(command, plan);
    else await this.#deps.planWriter.rebalance(before, { kind: "colocate", reason, plan });
  }

  /** Returns the plan that has `slots` in one shard, or the obstacle as a clause. */
  #together(before: ShardPlan, slots: readonly SizedSlot[]): ShardPlan | string {
    const { capacities } = this.#deps.policy.sizeView(before);
    const plan = withSlotsTogether(before, slots, capacities, limits.slotBytesMax);
    const full = typeof plan === "string" ? undefined : this.#deps.guard.blockedTargetOf(plan);
    return full === undefined ? plan : `node ${full} lacks the capacity for the slots`;
  }

  #areTogether({ slots }: WaitingCommand): boolean {
    const map = this.#deps.slotMap;
    return slots.every((slot) => map.ownerOf(slot) === map.ownerOf(slots[0]!));
  }

  #fail(command: WaitingCommand, reason: string): void {
    this.#waiting.delete(command);
    this.#deps.loadStats.keyUse.addGatherFailure(reason);
    command.resolve(false);
  }
}
