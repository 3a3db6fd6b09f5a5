// Splits the shards of a cluster in place under load, as an operator would, but far more often. It
// runs beside another driver, whose migrations, merges and replica moves overlap with the splits.
import {
  plannedOwners,
  rangesOf,
  type ShardPlan,
  type SlotRange,
  withSplit,
} from "../../src/cluster/rebalance/shard-plan.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import type { Fleet } from "./fleet.ts";

/** No split is requested while the plan has this many shards, because each shard costs events. */
const SHARDS_MAX = 7;
const TARGETS_MAX = 3;
const EVERY_MS: readonly [number, number] = [100, 4_000];
/** The interval until the first split is requested, so that short runs have one too. */
const FIRST_MS: readonly [number, number] = [10, 200];
/** The source's slots are cut into up to this many pieces, which go to random shards. */
const PIECES_MAX = 6;
/** The probability that the source keeps no slots. */
const EMPTIED_CHANCE = 0.2;
/** The probability that a machine's file system has no hard links. */
const NO_LINKS_CHANCE = 0.3;

export class Splitter {
  readonly #fleet: Fleet;
  readonly #random: SimRandom;
  readonly #onAction: (text: string) => void;
  #isRunning = false;
  #hasRequested = false;

  constructor(fleet: Fleet, seed: number, onAction: (text: string) => void) {
    this.#fleet = fleet;
    this.#random = new SimRandom(seed ^ 0x696e706c);
    this.#onAction = onAction;
  }

  start(): void {
    this.#isRunning = true;
    for (const { host } of this.#fleet.machines) {
      host.storage.hasLinks = !this.#random.chance(NO_LINKS_CHANCE);
    }
    this.#scheduleNext();
  }

  /** Stops requesting splits. Those that are in the plan continue. */
  stop(): void {
    this.#isRunning = false;
  }

  /** Requests one split, if the cluster has a leader. */
  split(random: SimRandom): void {
    const node = this.#fleet.leader?.server?.cluster.node;
    if (node === undefined) return;
    this.#hasRequested = true;
    // A failure is not a finding, because the faults may cause it.
    node.sharding.change((plan) => this.#withRandomSplit(plan, random)).catch(() => {});
  }

  #scheduleNext(): void {
    const [min, max] = this.#hasRequested ? EVERY_MS : FIRST_MS;
    this.#fleet.world.schedule(this.#random.between(min, max), () => {
      if (!this.#isRunning) return;
      this.split(this.#random.fork());
      this.#scheduleNext();
    });
  }

  #withRandomSplit(plan: ShardPlan, random: SimRandom): ShardPlan {
    if (plan.shards.length >= SHARDS_MAX) return plan;
    const sources = plan.shards.filter(({ slots }) => slots.length > 0);
    const { id } = sources[random.between(0, sources.length - 1)]!;
    const parts = randomParts(plan, id, random);
    const ids = parts.map((_, at) => plan.lastId + 1 + at);
    this.#onAction(`split ${ids.join(" ")} off shard ${id}`);
    return withSplit(plan, id, parts);
  }
}

/** Returns the slots of each target. At least one target gets slots. */
function randomParts(plan: ShardPlan, source: number, random: SimRandom): SlotRange[][] {
  const planned = plannedOwners(plan);
  const slots = [...planned.keys()].filter((slot) => planned[slot] === source);
  const targets = random.between(1, TARGETS_MAX);
  const pieces = random.between(2, PIECES_MAX);
  // The targets are numbered from 1 here, and 0 stands for the source.
  const least = random.chance(EMPTIED_CHANCE) ? 1 : 0;
  const targetShards = Array.from({ length: pieces }, (_, at) =>
    at === 0 ? 1 : random.between(least, targets),
  );
  const owners = new Uint32Array(planned.length);
  for (const [at, slot] of slots.entries()) {
    owners[slot] = targetShards[Math.floor((at * pieces) / slots.length)]!;
  }
  const parts = Array.from({ length: targets }, (_, at) => rangesOf(owners, at + 1));
  return parts.filter((ranges) => ranges.length > 0);
}
