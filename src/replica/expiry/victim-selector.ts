// Chooses the keys to evict according to an eviction policy. It only reads the keyspace.
import { unlessCorrupt } from "../../storage/disk/value-log.ts";
import type { Ref } from "../../storage/keyspace.ts";
import type { AccessClocks } from "../../storage/records/access-clocks.ts";
import type { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { locationOf } from "../../storage/disk/value-log-usage.ts";
import type { Random } from "../../platform/random.ts";
import { EvictionPool } from "./eviction-pool.ts";
import type { EvictionRule } from "./eviction-policy.ts";

/** The maximum number of keys that are chosen at a time. */
const KEYS_MAX = 4_096;
/**
 * The maximum number of keys if some values are on disk (cold), so that each may cost a disk read.
 * `KEY_BYTES_MAX` limits the total size of the keys' names.
 */
const COLD_KEYS_MAX = 256;
const KEY_BYTES_MAX = 512 * 1024;
const COUNTER_MAX = 255;

/** A key that was chosen for eviction. It is valid until the keyspace changes. */
export interface Victim {
  readonly database: number;
  readonly ref: Ref;
  /** The expiration time, if the key was chosen from the expiration index. Otherwise 0. */
  readonly expireAtMs: number;
}

/** Chooses eviction victims by sampling, or from the expiration index. */
export class VictimSelector {
  readonly #random: Random;
  readonly #access: AccessClocks;
  readonly #pool = new EvictionPool();

  /**
   * @param random The node's local generator. Only the chosen keys are replicated, not the
   *   sampling.
   */
  constructor(random: Random, access: AccessClocks) {
    this.#random = random;
    this.#access = access;
  }

  /**
   * Returns keys that together use `bytes` bytes, or as many as may be evicted at a time.
   *
   * @param samples The number of keys sampled for each chosen key.
   */
  choose(keyspace: ShardKeyspace, rule: EvictionRule, samples: number, bytes: number): Victim[] {
    if (rule.from === "none") return [];
    // The expiration index does not cover keys that have been offloaded to disk.
    const isIndexed = rule.by === "expiry" && !keyspace.hasColdValues;
    const soonest = isIndexed ? this.#chooseSoonest(keyspace, samples, bytes) : [];
    // The result is empty if system keys, which are never evicted, expire before all client keys.
    if (soonest.length > 0) return soonest;
    return this.#chooseBest(keyspace, rule, samples, bytes);
  }

  /** Takes the keys that expire soonest from the expiration index, without sampling. */
  #chooseSoonest(keyspace: ShardKeyspace, samples: number, bytes: number): Victim[] {
    const { keys, liveBytes } = keyspace.stats();
    const wanted = Math.ceil((bytes * keys) / liveBytes);
    const found: Victim[] = [];
    keyspace.soonest(Math.min(KEYS_MAX, (wanted + 1) * samples), (database, ref) => {
      found.push({ database, ref, expireAtMs: keyspace.expireAtOf(ref) });
    });
    found.sort((left, right) => left.expireAtMs - right.expireAtMs);
    const budget = new EvictionBudget(keyspace, bytes);
    const end = found.findIndex(({ ref }) => !budget.tryAdd(ref));
    return end === -1 ? found : found.slice(0, end);
  }

  #chooseBest(
    keyspace: ShardKeyspace,
    rule: EvictionRule,
    samples: number,
    bytes: number,
  ): Victim[] {
    const pool = this.#pool;
    const random = this.#random;
    const budget = new EvictionBudget(keyspace, bytes);
    const chosen: Victim[] = [];
    const seen = new Set<Ref>();
    const offer = (database: number, ref: Ref): void => {
      if (!seen.has(ref)) pool.offer(database, ref, this.#rankOf(keyspace, rule, ref));
    };
    const sample = (): void => {
      const isExpiring = rule.from === "expiring";
      // A sample ends at a corrupt leaf. The next one starts elsewhere.
      unlessCorrupt(() =>
        keyspace.sample(random.uint32(), random.uint32(), samples, isExpiring, offer),
      );
    };
    pool.clear();
    // Fill the pool first, so that the first victim is as good a choice as the last.
    for (let count = 0; count < samples && !pool.full; count++) sample();
    for (; pool.popBest() && budget.tryAdd(pool.ref); sample()) {
      seen.add(pool.ref);
      chosen.push({ database: pool.database, ref: pool.ref, expireAtMs: 0 });
    }
    return chosen;
  }

  #rankOf(keyspace: ShardKeyspace, { by }: EvictionRule, ref: Ref): number {
    if (by === "recency") return this.#access.idleMs(keyspace.hashOf(ref));
    if (by === "frequency") return COUNTER_MAX - this.#access.frequency(keyspace.hashOf(ref));
    if (by === "expiry") return -keyspace.expireAtOf(ref);
    return this.#random.uint32();
  }
}

/** Tracks the bytes that still need to be freed, and the limits of one batch of evictions. */
class EvictionBudget {
  readonly #keyspace: ShardKeyspace;
  #bytes: number;
  #keys: number;
  #keyBytes = KEY_BYTES_MAX;

  constructor(keyspace: ShardKeyspace, bytes: number) {
    this.#keyspace = keyspace;
    this.#bytes = bytes;
    this.#keys = keyspace.hasColdValues ? COLD_KEYS_MAX : KEYS_MAX;
  }

  /** Counts a key against the budget. Returns false if enough is freed or the batch is full. */
  tryAdd(ref: Ref): boolean {
    if (this.#bytes <= 0 || this.#keys === 0 || this.#keyBytes <= 0) return false;
    const { arena } = this.#keyspace.store;
    this.#bytes -= this.#keyspace.footprintOf(ref);
    if (arena.isCold(ref)) this.#bytes -= locationOf(arena, ref).length;
    this.#keyBytes -= this.#keyspace.keyLengthOf(ref);
    this.#keys--;
    return true;
  }
}
