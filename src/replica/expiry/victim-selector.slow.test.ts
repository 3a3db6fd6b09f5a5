// Tests which keys each eviction policy chooses, and how many.
import { describe, expect, test } from "vitest";
import { AccessClocks } from "../../storage/records/access-clocks.ts";
import { SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { KeyspaceTester } from "../../storage/testing/keyspace-tester.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { EvictionPool } from "./eviction-pool.ts";
import { EVICTION_POLICIES, type EvictionPolicy, evictionRules } from "./eviction-policy.ts";
import { VictimSelector } from "./victim-selector.ts";

const NOW_MS = 1_700_000_000_000;
const KEYS = 1000;
const MINUTE_MS = 60_000;
/** The approximate memory use of a key: its record and its hash table entry. */
const KEY_BYTES = 48 + 10;

/**
 * A keyspace with 1,000 keys, of which every other one has a TTL. A key with a higher number
 * expires later, and was used more recently and more often.
 */
class EvictionFixture {
  readonly keyspace = new ShardKeyspace({ seed0: 3, seed1: 4 });
  readonly access = new AccessClocks(5);
  readonly tester = new KeyspaceTester(this.keyspace);
  readonly victims = new VictimSelector(new SimRandom(6), this.access);

  constructor(policy: EvictionPolicy) {
    const { by } = evictionRules[policy];
    this.keyspace.nowMs = NOW_MS;
    this.access.logFactor = 0;
    this.access.tick(MINUTE_MS, KEYS * 64);
    this.access.reset(by === "frequency" ? "frequency" : "recency");
    this.keyspace.access = this.access;
    for (let key = 0; key < KEYS; key++) this.#put(key);
  }

  #put(key: number): void {
    const { tester } = this;
    this.access.tick(MINUTE_MS + key * 100, KEYS * 64);
    tester.put(0, `k${key}`, "0123456789", key % 2 === 0 ? 0 : NOW_MS + (key + 1) * MINUTE_MS);
    for (let use = 0; use < key / 20; use++) tester.find(0, `k${key}`);
  }

  /** Returns the numbers of the keys that are chosen for eviction. */
  choose(policy: EvictionPolicy, samples: number, bytes: number): number[] {
    const { keyspace, tester, victims } = this;
    const chosen = victims.choose(keyspace, evictionRules[policy], samples, bytes);
    return chosen.map(({ ref }) => Number(tester.keyOf(ref).slice(1)));
  }
}

function mean(numbers: readonly number[]): number {
  return numbers.reduce((sum, each) => sum + each, 0) / numbers.length;
}

const POLICIES = EVICTION_POLICIES.filter((policy) => policy !== "noeviction");

describe.each(POLICIES)("%s", (policy) => {
  const { from, by } = evictionRules[policy];

  test("chooses only eligible keys, and no key twice", () => {
    const chosen = new EvictionFixture(policy).choose(policy, 5, 100 * KEY_BYTES);
    expect(new Set(chosen).size).toBe(chosen.length);
    expect(chosen.length).toBeGreaterThan(60);
    expect(chosen.some((key) => key % 2 === 0)).toBe(from === "all");
  });

  test("prefers the keys that the policy ranks first", () => {
    const chosen = new EvictionFixture(policy).choose(policy, 10, 50 * KEY_BYTES);
    const [least, most] = {
      expiry: [0, 70],
      recency: [0, 200],
      frequency: [0, 200],
      chance: [350, 650],
    }[by];
    expect(mean(chosen)).toBeGreaterThan(least!);
    expect(mean(chosen)).toBeLessThan(most!);
  });

  test.each([0, -1])("chooses nothing for %i bytes", (bytes) => {
    expect(new EvictionFixture(policy).choose(policy, 5, bytes)).toEqual([]);
  });

  test("eventually chooses all eligible keys if they do not free enough", () => {
    const scene = new EvictionFixture(policy);
    let left = from === "all" ? KEYS : KEYS / 2;
    for (let round = 0; round < 100 && left > 0; round++) {
      const chosen = scene.choose(policy, 64, Number.MAX_SAFE_INTEGER);
      for (const key of chosen) scene.tester.remove(0, `k${key}`);
      left -= chosen.length;
    }
    expect(left).toBe(0);
  });
});

test.each([
  { policy: "allkeys-lru", kind: "recency" },
  { policy: "allkeys-lfu", kind: "frequency" },
] as const)(
  "$policy: after many evictions, the only old keys are those in use",
  ({ policy, kind }) => {
    const keyspace = new ShardKeyspace({ seed0: 5, seed1: 6 });
    const tester = new KeyspaceTester(keyspace);
    const access = new AccessClocks(7);
    const victims = new VictimSelector(new SimRandom(8), access);
    access.reset(kind);
    keyspace.access = access;
    // 1,000 keys fit. The first 100 stay in use while 10,000 keys are added.
    const end = 10 * KEYS;
    for (let key = 0; key < end; key++) {
      access.tick(MINUTE_MS + key * 10, Math.min(key, KEYS));
      tester.put(0, `k${key}`, "0123456789");
      tester.find(0, `k${key % 100}`);
      if (key < KEYS) continue;
      const [victim] = victims.choose(keyspace, evictionRules[policy], 5, 1);
      tester.remove(0, tester.keyOf(victim!.ref));
    }
    const left = Array.from({ length: end }, (_, key) => key).filter((key) => {
      return tester.find(0, `k${key}`) !== 0;
    });
    expect(left.filter((key) => key < 100).length).toBeGreaterThan(95);
    expect(end - mean(left.filter((key) => key >= 100))).toBeLessThan(1.5 * KEYS);
  },
);

test.each(POLICIES)("%s never chooses system keys, however soon they expire", (policy) => {
  const scene = new EvictionFixture(policy);
  for (let key = 0; key < 5 * KEYS; key++) {
    scene.tester.put(SYSTEM_DATABASE, `token${key}`, "0123456789", NOW_MS + 1);
  }
  const { keyspace, victims } = scene;
  const chosen = victims.choose(keyspace, evictionRules[policy], 5, 20 * KEY_BYTES);
  expect(chosen.length).toBeGreaterThan(0);
  expect(new Set(chosen.map(({ database }) => database))).toEqual(new Set([0]));
});

test("volatile-ttl chooses the keys that expire soonest", () => {
  const chosen = new EvictionFixture("volatile-ttl").choose("volatile-ttl", 5, 20 * KEY_BYTES);
  expect(chosen.slice(0, 5)).toEqual([1, 3, 5, 7, 9]);
});

test("noeviction chooses nothing", () => {
  expect(new EvictionFixture("noeviction").choose("noeviction", 5, 100 * KEY_BYTES)).toEqual([]);
});

test("chooses nothing from an empty keyspace", () => {
  const victims = new VictimSelector(new SimRandom(1), new AccessClocks(1));
  const keyspace = new ShardKeyspace({ seed0: 1, seed1: 1 });
  for (const policy of EVICTION_POLICIES) {
    expect(victims.choose(keyspace, evictionRules[policy], 5, 1000)).toEqual([]);
  }
});

describe("EvictionPool", () => {
  test("keeps the best 16 keys without duplicates, and returns the best first", () => {
    const pool = new EvictionPool();
    const random = new SimRandom(7);
    const ranks = Array.from({ length: 200 }, (_, ref) => ({
      ref: ref + 1,
      rank: random.uint32(),
    }));
    for (const { ref, rank } of [...ranks, ...ranks]) pool.offer(ref % 16, ref, rank);
    const best = ranks.toSorted((a, b) => b.rank - a.rank).slice(0, 16);
    const taken: number[] = [];
    while (pool.popBest()) {
      expect(pool.database).toBe(pool.ref % 16);
      taken.push(pool.ref);
    }
    expect(taken).toEqual(best.map(({ ref }) => ref));
  });
});
