// Brings the slots of a command together in one shard, if it would otherwise have to gather too
// much data from several. The client's node changes the placement plan, and the command waits.
import { limits } from "../../../base/limits/limits.ts";
import type { NodeCapacity } from "../../../transport/generated/messages.ts";
import type { FeatureSupport } from "../../feature-level.ts";
import type { NodeEnvironment } from "../../node-environment.ts";
import { pendingSplitsOf, plannedOwners, type ShardPlan } from "../shard-plan.ts";
import type { KeyUseStats } from "./key-use-stats.ts";
import { withSlotsTogether } from "./slot-moves.ts";
import type { SlotMeter } from "./slot-sizes.ts";

/** What bringing slots together needs from the node. */
export interface ColocationOwner {
  readonly environment: NodeEnvironment;
  readonly level: FeatureSupport<"colocation">;
  readonly loadStats: { readonly keyUse: KeyUseStats };
  readonly router: { readonly map: { ownerOf(slot: number): number } };
  readonly sharding: { readonly isMigrationEnabled: boolean };
  readonly shardSet: { readonly plan: ShardPlan };
}

/** What bringing slots together needs from the balancer. */
export interface ColocatingBalancer {
  readonly mode: string;
  readonly meter: Pick<SlotMeter, "measure">;
  sizeView(plan: ShardPlan): { readonly capacities: ReadonlyMap<number, NodeCapacity | undefined> };
  /** Replaces the plan `before`, unless it has changed, and records that in the history. */
  apply(
    before: ShardPlan,
    change: { readonly kind: "colocate"; readonly reason: string; readonly plan: ShardPlan },
  ): Promise<void>;
}

interface WaitingCommand {
  readonly slots: readonly number[];
  readonly untilMs: number;
  readonly resolve: (isTogether: boolean) => void;
}

export class LargeGathers {
  readonly #node: ColocationOwner;
  readonly #balancer: ColocatingBalancer;
  readonly #waiting = new Set<WaitingCommand>();
  /** All attempts of an operation share one deadline, because its slots may be separated again. */
  readonly #deadlines = new WeakMap<object, number>();
  #isPlanning = false;

  constructor(node: ColocationOwner, balancer: ColocatingBalancer) {
    this.#node = node;
    this.#balancer = balancer;
  }

  /**
   * Resolves to true once the slots are in one shard, or to false if the operation must fail.
   *
   * @param operation Identifies the operation. It must be the same object in all attempts.
   */
  bringTogether(operation: object, slots: readonly number[]): Promise<boolean> {
    const nowMs = this.#node.environment.clock.monotonicMs();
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
    const { level, sharding } = this.#node;
    if (this.#balancer.mode !== "on") return `the setting balance is ${this.#balancer.mode}`;
    if (!level.supports("colocation") || !sharding.isMigrationEnabled)
      return "the upgrade of the cluster is not complete";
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
    const { plan } = this.#node.shardSet;
    if (pendingSplitsOf(plan).length > 0 || plan.recovery !== undefined) return;
    const next = this.#nextToPlan(plannedOwners(plan));
    if (next === null) return;
    this.#isPlanning = true;
    this.#plan(plan, next)
      .finally(() => {
        this.#isPlanning = false;
      })
      .catch(this.#node.environment.onFatal);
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
    const sized = await this.#balancer.meter.measure([...new Set([...slots, ...sets.flat()])]);
    if (sized === null || !this.#waiting.has(command)) return;
    const { capacities } = this.#balancer.sizeView(before);
    let plan = withSlotsTogether(before, sized, capacities, limits.slotBytesMax);
    if (typeof plan === "string") {
      // Dividing a set makes other commands slower, but this one would fail.
      const own = sized.filter(({ slot }) => slots.includes(slot));
      plan = withSlotsTogether(before, own, capacities, limits.slotBytesMax);
    }
    const reason = `a command needs the large values of ${slots.length} slots in one shard`;
    if (typeof plan === "string") this.#fail(command, plan);
    else await this.#balancer.apply(before, { kind: "colocate", reason, plan });
  }

  #areTogether({ slots }: WaitingCommand): boolean {
    const { map } = this.#node.router;
    return slots.every((slot) => map.ownerOf(slot) === map.ownerOf(slots[0]!));
  }

  #fail(command: WaitingCommand, reason: string): void {
    this.#waiting.delete(command);
    this.#node.loadStats.keyUse.addGatherFailure(reason);
    command.resolve(false);
  }
}
