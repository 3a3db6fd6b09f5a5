// Estimates how often this node's clients access each hash slot, from samples of their commands.
// The counts decay exponentially.
import { SLOT_COUNT } from "../../../base/slot.ts";

/** The decay factor per second, for a half-life of ten seconds. */
const DECAY_PER_SECOND = 0.5 ** (1 / 10);
/** A slot is reported individually if its load exceeds this multiple of the mean. */
const HOT_SLOT_RATIO = 2;
/** The maximum number of reported slots. It includes every slot with four times the mean load. */
const HOT_SLOTS_MAX = SLOT_COUNT / 4;

/** The load from one node's clients, in commands per second. */
export interface SlotRates {
  readonly commands: number;
  /**
   * The commands that span slots: they have keys in several slots, or directly follow a pipelined
   * command for another slot, from a client that cannot route them separately.
   */
  readonly crossSlotCommands: number;
  /** The rates of the busiest slots. */
  readonly slots: ReadonlyMap<number, number>;
}

export class SlotLoads {
  readonly #counts = new Float64Array(SLOT_COUNT);
  #commands = 0;
  #crossSlot = 0;
  /** See `NodeLoadStats.isMapped`. */
  isMapped = false;
  /** The divisor that converts a decayed count to a rate. It is smaller in the first seconds. */
  #seconds = 0;

  /** @param weight The number of commands that this sample represents. */
  add(slot: number, isCrossSlot: boolean, weight: number): void {
    this.#counts[slot]! += weight;
    this.#commands += weight;
    if (isCrossSlot) this.#crossSlot += weight;
  }

  /** Decays the counts. Called once per second. */
  tick(): void {
    this.#seconds = 1 + this.#seconds * DECAY_PER_SECOND;
    if (this.#commands === 0) return;
    for (let slot = 0; slot < SLOT_COUNT; slot++) this.#counts[slot]! *= DECAY_PER_SECOND;
    this.#crossSlot *= DECAY_PER_SECOND;
    // Exponential decay alone would never reach zero.
    this.#commands = this.#commands < 1 ? 0 : this.#commands * DECAY_PER_SECOND;
  }

  /** The commands per second over all slots. */
  get commands(): number {
    return this.#commands / Math.max(1, this.#seconds);
  }

  /** Returns the commands per second in inclusive ranges of slots. */
  commandsIn(ranges: readonly (readonly [first: number, last: number])[]): number {
    if (this.#commands === 0) return 0;
    let count = 0;
    for (const [first, last] of ranges)
      for (let slot = first; slot <= last; slot++) count += this.#counts[slot]!;
    return count / Math.max(1, this.#seconds);
  }

  rates(): SlotRates {
    const seconds = Math.max(1, this.#seconds);
    const hot: number[] = [];
    for (let slot = 0; slot < SLOT_COUNT; slot++) {
      if (this.#counts[slot]! * SLOT_COUNT > this.#commands * HOT_SLOT_RATIO) hot.push(slot);
    }
    if (hot.length > HOT_SLOTS_MAX)
      hot.sort((left, right) => this.#counts[right]! - this.#counts[left]!).splice(HOT_SLOTS_MAX);
    return {
      commands: this.commands,
      crossSlotCommands: this.#crossSlot / seconds,
      slots: new Map(hot.map((slot) => [slot, this.#counts[slot]! / seconds])),
    };
  }
}

/** Adds one node's rates to `loads`. The load of unreported slots is spread over all slots. */
export function addRates(loads: Float64Array, { commands, slots }: SlotRates): void {
  let others = commands;
  for (const [slot, rate] of slots) {
    loads[slot]! += rate;
    others -= rate;
  }
  const each = Math.max(0, others) / SLOT_COUNT;
  for (let slot = 0; slot < SLOT_COUNT; slot++) loads[slot]! += each;
}
