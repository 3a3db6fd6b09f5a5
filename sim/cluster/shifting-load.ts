// Fakes load statistics in which the busy node and the hot slots keep changing. This makes the
// balancer split, rebalance and merge shards far more often than in a real cluster.
import { SLOT_COUNT } from "../../src/base/slot.ts";
import type { KvorumNode } from "../../src/cluster/node.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Fleet } from "./fleet.ts";
import type { Machine } from "./machine.ts";

const EVERY_MS: readonly [number, number] = [3_000, 20_000];
/** The event loop utilization of the busy node, and of the other nodes. */
const BUSY_UTILIZATION = 0.9;
const IDLE_UTILIZATION = 0.05;
/** The probability that no node is busy in an interval. */
const IDLE_CHANCE = 0.3;
/** The number of hot slots, and the number of extra commands that each of them reports. */
const HOT_SLOTS = 2_000;
const HOT_COMMANDS = 20;
const WAIT_FACTOR = 0.02;
/** Scales the balancer's delays at the end of a run, so that idle shards merge within seconds. */
const WAIT_FACTOR_AT_END = 0.002;
/**
 * The probability that the load ends with the run. Otherwise it persists, and the cluster must
 * still become stable.
 */
const IDLE_END_CHANCE = 0.5;

/** The current distribution of the load. */
interface LoadPattern {
  /** Null if no node is busy. */
  readonly busy: Machine | null;
  /** The first hot slot, or null if all slots have the same load. */
  readonly hot: number | null;
}

export class ShiftingLoad {
  readonly #fleet: Fleet;
  readonly #random: SimRandom;
  readonly #onAction: (text: string) => void;
  #isRunning = false;
  #pattern: LoadPattern = { busy: null, hot: null };

  constructor(fleet: Fleet, seed: number, onAction: (text: string) => void) {
    this.#fleet = fleet;
    this.#random = new SimRandom(seed ^ 0x776f726b);
    this.#onAction = onAction;
  }

  start(): void {
    this.#isRunning = true;
    this.#shift();
  }

  /** Stops shifting the load. The load either ends or stays where it is. */
  stop(): void {
    this.#isRunning = false;
    if (this.#random.chance(IDLE_END_CHANCE)) this.#pattern = { busy: null, hot: null };
    this.#onAction(`${this.#pattern.busy?.name ?? "no node"} is busy until the end`);
    this.settle();
  }

  /** Applies the load to servers that have started since the last change. */
  settle(): void {
    this.#apply(this.#pattern, WAIT_FACTOR_AT_END);
  }

  #shift(): void {
    if (!this.#isRunning) return;
    const { serving, world } = this.#fleet;
    const isIdle = this.#random.chance(IDLE_CHANCE);
    const index = isIdle ? -1 : this.#random.between(0, Math.max(0, serving.length - 1));
    const busy = serving[index] ?? null;
    const hot = this.#random.chance(0.5) ? this.#random.between(0, SLOT_COUNT - HOT_SLOTS) : null;
    const where = hot === null ? "for all slots" : `for slots from ${hot} on`;
    this.#onAction(busy === null ? "no node is busy" : `${busy.name} is busy ${where}`);
    this.#pattern = { busy, hot };
    this.#apply(this.#pattern, WAIT_FACTOR);
    world.schedule(this.#random.between(...EVERY_MS), () => this.#shift());
  }

  #apply({ busy, hot }: LoadPattern, waitFactor: number): void {
    for (const machine of this.#fleet.serving) {
      const { node } = machine.server!.cluster;
      node.policy.waitFactor = waitFactor;
      this.#applyToNode(node, machine === busy ? BUSY_UTILIZATION : IDLE_UTILIZATION, hot);
    }
  }

  #applyToNode(node: KvorumNode, utilization: number, hot: number | null): void {
    const { loadStats, environment, policy } = node;
    policy.mayMigrate = true;
    const { clock } = environment;
    const [sinceMs, beforeMs] = [clock.monotonicMs(), loadStats.loopBusyMs()];
    loadStats.loopBusyMs = () => beforeMs + (clock.monotonicMs() - sinceMs) * utilization;
    loadStats.loads.isMapped = true;
    if (hot === null) return;
    for (let slot = hot; slot < hot + HOT_SLOTS; slot++) {
      loadStats.loads.add(slot, false, HOT_COMMANDS);
    }
  }
}
