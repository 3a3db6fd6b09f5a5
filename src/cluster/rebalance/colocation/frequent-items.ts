// Finds the frequent items in a stream of weighted samples, with bounded memory and in amortized
// logarithmic time. The counts decay exponentially, and never overestimate an item.
import { limits } from "../../../base/limits/limits.ts";

/** An item whose samples have decayed to this number is forgotten. */
const SAMPLES_MIN = 0.1;

export class FrequentItems<Item> {
  readonly #counters = new Map<Item, { samples: number; weight: number }>();
  readonly #decay: number;

  constructor(halfLifeSeconds: number) {
    this.#decay = 0.5 ** (1 / halfLifeSeconds);
  }

  /** @param weight The number of occurrences that this sample represents. */
  add(item: Item, weight: number): void {
    const counter = this.#counters.get(item);
    if (counter !== undefined) {
      counter.samples++;
      counter.weight += weight;
      return;
    }
    if (this.#counters.size >= limits.sketchItemsMax) this.#dropRareHalf();
    this.#counters.set(item, { samples: 1, weight });
  }

  #dropRareHalf(): void {
    const sorted = [...this.#counters].toSorted(([, a], [, b]) => a.samples - b.samples);
    for (const [item] of sorted.slice(0, sorted.length >> 1)) this.#counters.delete(item);
  }

  /** Decays the counts. Called once per second. */
  tick(): void {
    for (const [item, counter] of this.#counters) {
      counter.samples *= this.#decay;
      counter.weight *= this.#decay;
      if (counter.samples < SAMPLES_MIN) this.#counters.delete(item);
    }
  }

  /** Returns an item's occurrences per minute. */
  rateOf(item: Item): number {
    return Math.round((this.#counters.get(item)?.weight ?? 0) * (1 - this.#decay) * 60);
  }

  /** Returns the most frequent items that have enough samples, with their rates per minute. */
  top(length: number, samplesMin = 0): [item: Item, perMinute: number][] {
    const known: [Item, number][] = [];
    for (const [item, { samples }] of this.#counters) {
      const rate = samples < samplesMin ? 0 : this.rateOf(item);
      if (rate > 0) known.push([item, rate]);
    }
    return known.toSorted((left, right) => right[1] - left[1]).slice(0, length);
  }
}

/** Adds up the rates of equal items, and sorts them in descending order. */
export function highestSums<Item>(rates: readonly (readonly [Item, number])[]): [Item, number][] {
  const sums = new Map<Item, number>();
  for (const [item, rate] of rates) if (rate > 0) sums.set(item, (sums.get(item) ?? 0) + rate);
  return [...sums].toSorted(([, left], [, right]) => right - left);
}
