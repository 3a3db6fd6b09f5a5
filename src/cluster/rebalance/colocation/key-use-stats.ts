// Estimates from samples which slots this node's clients use together, how many of their operations
// cross shards, and which key prefixes those have. An operation is a command with keys, a script or
// a whole transaction. With one shard, it reports the operations that would cross after a split.
import { limits } from "../../../base/limits/limits.ts";
import { SLOT_COUNT, slotOfKey } from "../../../base/slot.ts";
import type { KeyUse } from "../../../transport/generated/messages.ts";
import type { SlotMap } from "../../routing/slot-map.ts";
import { FrequentItems, highestSums } from "./frequent-items.ts";

const SHARE_HALF_LIFE_SECONDS = 10;
/** This is longer, because an idle queue is polled only every few seconds. */
const PAIR_HALF_LIFE_SECONDS = 60;
/** One sample can represent thousands of commands, so a high rate alone may be a coincidence. */
const PAIR_SAMPLES_MIN = 8;
/** A pair must account for this fraction of the commands for its less busy slot. */
const PAIR_SHARE_MIN = 0.1;
const PREFIXES_REPORTED = 10;
const PREFIX_BYTES_MAX = 48;
/** How long a failed gather is reported. */
const FAILURE_SECONDS = 3_600;

/** Two slots that are often used together. */
export type SlotPair = readonly [number, number];

export class KeyUseStats {
  readonly #slotMap: Pick<SlotMap, "ownerOf" | "owners">;
  readonly #operations = new FrequentItems<"all" | "crossShard">(SHARE_HALF_LIFE_SECONDS);
  readonly #prefixes = new FrequentItems<string>(SHARE_HALF_LIFE_SECONDS);
  readonly #pairs = new FrequentItems<number>(PAIR_HALF_LIFE_SECONDS);
  /** All operations, with the half-life of the pairs. */
  readonly #earlier = new FrequentItems<"all">(PAIR_HALF_LIFE_SECONDS);
  /** With one shard, the pairs of related keys, each with its prefixes on further lines. */
  readonly #relatedUses = new FrequentItems<string>(PAIR_HALF_LIFE_SECONDS);
  /** The pairs of the last report. A split keeps them together, as with the queues of Sidekiq. */
  #frequentPairs: ReadonlySet<number> = new Set();
  #failure = { reason: "", secondsLeft: 0 };

  constructor(slotMap: Pick<SlotMap, "ownerOf" | "owners">) {
    this.#slotMap = slotMap;
  }

  get #isUnsharded(): boolean {
    return this.#slotMap.owners.length === 1;
  }

  /**
   * Counts a sample that represents `weight` operations.
   *
   * @param keys The declared keys. They may be omitted if they are in one slot.
   * @param isRelated False if it uses its keys independently, as `MGET` does.
   */
  addOperation(keys: readonly Uint8Array[], weight: number, isRelated = false): void {
    this.#operations.add("all", weight);
    this.#earlier.add("all", weight);
    if (keys.length < 2) return;
    const [first, ...others] = new Map(keys.map((key) => [slotOfKey(key), key]));
    const [firstSlot, firstKey] = first!;
    for (const [slot, key] of others)
      this.addPair(firstSlot, slot, weight, isRelated ? [firstKey, key] : []);
    const owner = this.#slotMap.ownerOf(firstSlot);
    if (others.some(([slot]) => this.#slotMap.ownerOf(slot) !== owner))
      this.addCrossing(keys, weight);
  }

  /** @param relatedKeys The keys that are known in these slots, or none if they are independent. */
  addPair(one: number, other: number, weight: number, relatedKeys: readonly Uint8Array[]): void {
    const pair = Math.min(one, other) * SLOT_COUNT + Math.max(one, other);
    this.#pairs.add(pair, weight);
    if (relatedKeys.length > 0 && this.#isUnsharded && !this.#frequentPairs.has(pair))
      this.#relatedUses.add([pair, ...new Set(relatedKeys.map(prefixOf))].join("\n"), weight);
  }

  /** Records that operations, which {@link addOperation} counts too, have crossed shards. */
  addCrossing(keys: readonly Uint8Array[], weight: number): void {
    this.#operations.add("crossShard", weight);
    const prefixes = new Set(keys.slice(0, limits.sampledKeysMax).map(prefixOf));
    for (const prefix of prefixes) this.#prefixes.add(prefix, weight);
  }

  /** Records why the slots of a command with large values were not brought together. */
  addGatherFailure(reason: string): void {
    this.#failure = { reason, secondsLeft: FAILURE_SECONDS };
  }

  /** Called once per second. */
  tick(): void {
    for (const items of [this.#operations, this.#prefixes, this.#pairs, this.#earlier])
      items.tick();
    this.#relatedUses.tick();
    this.#failure.secondsLeft--;
  }

  /** @param forecasts False if only the pairs are needed, because the forecast is costly. */
  report(forecasts = true): KeyUse {
    const operations = this.#operations.rateOf("all");
    // Scale the pairs to the present load, with which `relatedPairsOf` compares them.
    const scale = (operations + 1) / (this.#earlier.rateOf("all") + 1);
    const pairs = this.#pairs.top(limits.slotSetSlotsMax, PAIR_SAMPLES_MIN);
    this.#frequentPairs = new Set(pairs.map(([pair]) => pair));
    const [crossShardOperations, prefixes] =
      this.#isUnsharded && forecasts
        ? this.#forecast()
        : [this.#operations.rateOf("crossShard"), this.#prefixes.top(PREFIXES_REPORTED)];
    return keyUseOf(
      {
        operations,
        crossShardOperations,
        gatherFailure: this.#failure.secondsLeft > 0 ? this.#failure.reason : "",
      },
      highestSums(pairs.map(([pair, rate]) => [pair, Math.round(rate * scale)])),
      prefixes,
    );
  }

  /** Returns the rate and prefixes of the related keys that a split would separate. */
  #forecast(): [perMinute: number, prefixes: [string, number][]] {
    let total = 0;
    const rates: [string, number][] = [];
    for (const [use, rate] of this.#relatedUses.top(Infinity)) {
      const [pair, ...prefixes] = use.split("\n");
      if (this.#frequentPairs.has(Number(pair))) continue;
      total += rate;
      for (const prefix of prefixes) rates.push([prefix, rate]);
    }
    return [total, highestSums(rates).slice(0, PREFIXES_REPORTED)];
  }
}

/** Adds up the reports of several nodes. */
export function sumOfKeyUses(uses: readonly KeyUse[]): KeyUse {
  const pairs = uses.flatMap((use) => use.pairs);
  const prefixes = uses.flatMap((use) => use.prefixes);
  return keyUseOf(
    {
      operations: uses.reduce((sum, use) => sum + use.operations, 0),
      crossShardOperations: uses.reduce((sum, use) => sum + use.crossShardOperations, 0),
      gatherFailure: uses.find((use) => use.gatherFailure !== "")?.gatherFailure ?? "",
    },
    highestSums(pairs.map(({ pair, rate }) => [pair, rate])),
    highestSums(prefixes.map(({ prefix, rate }) => [prefix, rate])).slice(0, PREFIXES_REPORTED),
  );
}

function keyUseOf(
  totals: Omit<KeyUse, "pairs" | "prefixes">,
  pairs: readonly [number, number][],
  prefixes: readonly [string, number][],
): KeyUse {
  return {
    ...totals,
    pairs: pairs.map(([pair, rate]) => ({ pair, rate })),
    prefixes: prefixes.map(([prefix, rate]) => ({ prefix, rate })),
  };
}

/** Returns the fraction of the operations that cross shards. */
export function crossShardRatioOf({ operations, crossShardOperations }: KeyUse): number {
  return crossShardOperations / Math.max(1, operations, crossShardOperations);
}

/**
 * Returns the pairs of slots that belong together, the most frequent first. Two hot keys that only
 * happen to meet in an `MGET` do not.
 *
 * @param loads The commands per second for each slot.
 */
export function relatedPairsOf({ pairs }: KeyUse, loads: Float64Array): SlotPair[] {
  return pairs.flatMap(({ pair, rate }): SlotPair[] => {
    const [low, high] = [Math.floor(pair / SLOT_COUNT) % SLOT_COUNT, pair % SLOT_COUNT];
    return rate / 60 >= Math.min(loads[low]!, loads[high]!) * PAIR_SHARE_MIN ? [[low, high]] : [];
  });
}

/**
 * Returns a printable pattern for keys like this one, such as `bull:mail:*`. It has at most two
 * segments, and ends before the first word with a digit, which is probably an ID.
 */
export function prefixOf(key: Uint8Array): string {
  const name = Buffer.from(key.subarray(0, PREFIX_BYTES_MAX)).toString();
  const [plain] = /^[^\d\p{C}\uFFFD]*/u.exec(name)!;
  const segments = /^(?:[^:]*:){1,2}/.exec(plain)?.[0];
  if (segments === undefined && Buffer.byteLength(plain) === key.length) return plain;
  return `${segments ?? /^.*[-_./]/.exec(plain)?.[0] ?? plain}*`;
}
