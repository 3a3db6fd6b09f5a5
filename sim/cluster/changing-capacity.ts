// Gives machines different capacities and alternates between tight and ample memory, while the load
// shifts between nodes. This makes the balancer move data far more often than in a real cluster.
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Fleet } from "./fleet.ts";
import type { Machine } from "./machine.ts";
import type { ShiftingLoad } from "./shifting-load.ts";

const EVERY_MS: readonly [number, number] = [3_000, 15_000];
/** The capacity of a standard machine: either about what the workloads store, or far more. */
const TIGHT_BYTES = 300_000;
const AMPLE_BYTES = 2 ** 40;
const TIGHT_CHANCE = 0.5;
/** In one of this many runs, the first split waits for tight capacity, as it does in production. */
const DEFERRING_RUNS = 3;
/** The possible capacities of a machine, as multiples of the standard capacity. */
const SIZES = [1, 1, 1, 0.5, 2] as const;

export class ChangingCapacity {
  readonly #fleet: Fleet;
  readonly #load: ShiftingLoad;
  readonly #replicationFactor: number;
  readonly #random: SimRandom;
  readonly #onAction: (text: string) => void;
  readonly #sizes = new Map<Machine, number>();
  readonly #defersFirstSplit: boolean;
  #standardBytes = AMPLE_BYTES;
  #isRunning = false;

  constructor(
    fleet: Fleet,
    load: ShiftingLoad,
    { seed, copies }: { readonly seed: number; readonly copies: number },
    onAction: (text: string) => void,
  ) {
    this.#fleet = fleet;
    this.#load = load;
    this.#replicationFactor = copies;
    this.#defersFirstSplit = seed % DEFERRING_RUNS === 0;
    this.#random = new SimRandom(seed ^ 0x726f6f6d);
    this.#onAction = onAction;
  }

  start(): void {
    this.#isRunning = true;
    this.#load.start();
    this.#change();
  }

  /** Gives all machines ample capacity. Their relative sizes stay as they are. */
  stop(): void {
    this.#isRunning = false;
    this.#standardBytes = AMPLE_BYTES;
    this.#load.stop();
    this.#applyCapacities();
  }

  /** Applies the capacities to servers that have started since the last change. */
  settle(): void {
    this.#load.settle();
    this.#applyCapacities();
  }

  #change(): void {
    if (!this.#isRunning) return;
    const { machines, world } = this.#fleet;
    const random = this.#random;
    const machine = machines[random.between(0, machines.length - 1)]!;
    const size = SIZES[random.between(0, SIZES.length - 1)]!;
    this.#sizes.set(machine, size);
    this.#standardBytes = random.chance(TIGHT_CHANCE) ? TIGHT_BYTES : AMPLE_BYTES;
    this.#onAction(
      `hosts can hold ${this.#standardBytes} bytes, ${machine.name} ${size} times that`,
    );
    this.#applyCapacities();
    world.schedule(random.between(...EVERY_MS), () => this.#change());
  }

  #applyCapacities(): void {
    for (const machine of this.#fleet.serving) {
      const { capacity, policy } = machine.server!.cluster.node;
      policy.mayDeferFirstSplit = this.#defersFirstSplit;
      policy.replicationFactor = this.#replicationFactor;
      capacity.host = { memoryBytes: 0, cores: 2, nodes: 1 };
      capacity.configuredBytes = this.#standardBytes * (this.#sizes.get(machine) ?? 1);
    }
  }
}
