// Tests what eviction needs from the keyspace: key samples, the keys that expire first, access
// tracking, and memory that is about to be freed.
import { describe, expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { SLOT_COUNT, slotOfKey } from "../../base/slot.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { checkStore } from "../testing/check-store.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { AccessClocks } from "../records/access-clocks.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";

const NOW_MS = 1_700_000_000_000;
const HOUR_MS = 3_600_000;

function make(): { keyspace: ShardKeyspace; tester: KeyspaceTester } {
  const keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  keyspace.nowMs = NOW_MS;
  return { keyspace, tester: new KeyspaceTester(keyspace) };
}

/** Takes many samples, and returns how often each key occurred. */
function sampled(
  keyspace: ShardKeyspace,
  tester: KeyspaceTester,
  count: number,
  expiring: boolean,
): Map<string, number> {
  const random = new SimRandom(3);
  const names = new Map<string, number>();
  for (let round = 0; round < 400; round++) {
    keyspace.sample(random.uint32(), random.uint32(), count, expiring, (database, ref) => {
      const name = `${database}:${tester.keyOf(ref)}`;
      names.set(name, (names.get(name) ?? 0) + 1);
    });
  }
  return names;
}

describe("sample", () => {
  test.each([
    { name: "no keys", keys: 0, expiring: 0 },
    { name: "one key", keys: 1, expiring: 1 },
    { name: "a few keys", keys: 20, expiring: 10 },
    { name: "all with an expiry", keys: 300, expiring: 300 },
    { name: "many keys, few with an expiry", keys: 30_000, expiring: 20 },
  ])("finds exactly the keys that have an expiration time: $name", ({ keys, expiring }) => {
    const { keyspace, tester } = make();
    for (let key = 0; key < keys; key++) {
      const expireAt = key < expiring ? NOW_MS + HOUR_MS + key * 60_000 : 0;
      tester.put(key % 2, `k${key}`, "v", expireAt);
    }
    const names = sampled(keyspace, tester, 5, true);
    expect(names.size).toBe(expiring);
    for (const name of names.keys()) {
      expect(Number(name.slice(name.indexOf("k") + 1))).toBeLessThan(expiring);
    }
  });

  test.each([1, 5, 64])("returns %i distinct keys of each database", (count) => {
    const { keyspace, tester } = make();
    for (let key = 0; key < 500; key++) tester.put(key % 2 === 0 ? 0 : 7, `k${key}`, "v");
    keyspace.sample(12_345, 0xffff_ffff, count, false, () => {});
    const seen: string[] = [];
    keyspace.sample(16_383, 0xffff_ffff, count, false, (database, ref) => {
      seen.push(`${database}:${tester.keyOf(ref)}`);
    });
    expect(seen).toHaveLength(2 * count);
    expect(new Set(seen).size).toBe(2 * count);
  });

  test("samples all keys about equally often", () => {
    const { keyspace, tester } = make();
    for (let key = 0; key < 100; key++) tester.put(0, `k${key}`, "v");
    const names = sampled(keyspace, tester, 10, false);
    expect(names.size).toBe(100);
    expect(Math.max(...names.values())).toBeLessThan(150);
  });

  test("samples the keys of a shard with few slots about equally often", () => {
    const { keyspace, tester } = make();
    for (let key = 0; key < 2_000; key++) {
      const name = Buffer.from(`k${key}`);
      if (slotOfKey(name) < 1_000) tester.put(0, `k${key}`, "v");
    }
    const { ownership } = keyspace.store;
    for (let slot = 1_000; slot < SLOT_COUNT; slot++) ownership.setOwner(slot, 2, 1);
    const { keys } = keyspace.stats();
    const counts = [...sampled(keyspace, tester, 10, false).values()];
    expect(counts).toHaveLength(keys);
    expect(Math.max(...counts)).toBeLessThan((5 * 4_000) / keys);
    const random = new SimRandom(5);
    const found = new Set(
      Array.from({ length: 1_000 }, () => keyspace.randomKey(0, random.uint32(), random.uint32())),
    );
    expect(found.size).toBeGreaterThan(keys * 0.9);
  });

  test("samples every key of one crowded slot", () => {
    const { keyspace, tester } = make();
    for (let key = 0; key < 200; key++) tester.put(0, `{tag}${key}`, "v");
    expect(sampled(keyspace, tester, 10, false).size).toBe(200);
  });
});

describe("soonest", () => {
  function soonest(keyspace: ShardKeyspace, tester: KeyspaceTester, limit: number): string[] {
    const names: string[] = [];
    keyspace.soonest(limit, (database, ref) => names.push(`${database}:${tester.keyOf(ref)}`));
    return names;
  }

  test("visits keys in approximate order of expiration", () => {
    const { keyspace, tester } = make();
    tester.put(0, "never", "v");
    for (const [key, ms] of [5_000, 100, 60_000, HOUR_MS, 1, 100 * HOUR_MS].entries()) {
      tester.put(key % 3, `k${ms}`, "v", NOW_MS + ms);
    }
    expect(soonest(keyspace, tester, 10)).toEqual([
      "1:k1",
      "1:k100",
      "0:k5000",
      "2:k60000",
      "0:k3600000",
      "2:k360000000",
    ]);
    expect(soonest(keyspace, tester, 2)).toEqual(["1:k1", "1:k100"]);
  });

  test("orders a key by its current expiration time after an extension", () => {
    const { keyspace, tester } = make();
    for (let key = 0; key < 1000; key++) tester.put(0, `late${key}`, "v", NOW_MS + 1000);
    tester.put(0, "soon", "v", NOW_MS + 2000);
    for (let key = 0; key < 1000; key++) tester.put(0, `late${key}`, "v", NOW_MS + HOUR_MS);
    expect(soonest(keyspace, tester, 1)).toEqual(["0:soon"]);
    checkStore(keyspace.store);
  });

  test("visits expired keys first, and omits flushed keys", () => {
    const { keyspace, tester } = make();
    tester.put(1, "flushed", "v", NOW_MS + 1);
    keyspace.flush(1);
    tester.put(0, "due", "v", NOW_MS + 10);
    tester.put(0, "soon", "v", NOW_MS + 200);
    keyspace.nowMs = NOW_MS + 100;
    keyspace.expired(10, () => {});
    expect(soonest(keyspace, tester, 10)).toEqual(["0:due", "0:soon"]);
  });
});

describe("key accesses", () => {
  test("are recorded by find and by writes, but not by peek", () => {
    const { keyspace, tester } = make();
    for (const key of ["found", "written", "looked"]) tester.put(0, key, "v");
    const idle = (key: string): number => keyspace.idleSecondsOf(tester.find(0, key));
    expect(idle("found")).toBe(-1);
    const access = new AccessClocks(1);
    keyspace.access = access;
    access.tick(9_600, 3);
    access.reset("recency");
    access.tick(19_840, 3);
    const looked = viewOf(Buffer.from("looked"));
    expect(keyspace.idleSecondsOf(keyspace.peek(0, looked, 0, 6))).toBe(10);
    tester.find(0, "found");
    tester.put(0, "written", "w");
    access.muted = true;
    expect(["found", "written", "looked"].map(idle)).toEqual([0, 0, 10]);
    expect(keyspace.frequencyOf(tester.find(0, "found"))).toBe(-1);
  });

  test("are carried over when a key is renamed", () => {
    const { keyspace, tester } = make();
    const access = new AccessClocks(1);
    keyspace.access = access;
    access.reset("frequency");
    access.logFactor = 0;
    tester.put(0, "a", "v");
    for (let use = 0; use < 30; use++) tester.find(0, "a");
    const names = Buffer.from("ab");
    const view = viewOf(names);
    keyspace.transfer(0, names, view, 0, 1, 0, names, view, 1, 1, true);
    expect(keyspace.frequencyOf(tester.find(0, "b"))).toBeGreaterThanOrEqual(35);
  });
});

describe("reclaimable memory", () => {
  test("the memory that a snapshot retains is counted separately", () => {
    const { keyspace, tester } = make();
    for (let key = 0; key < 100; key++) tester.put(0, `k${key}`, "x".repeat(1000));
    const stream = keyspace.pin();
    keyspace.writeIndex++;
    const before = keyspace.stats();
    expect(before.heldBytes).toBe(0);
    for (let key = 0; key < 50; key++) tester.remove(0, `k${key}`);
    tester.put(0, "k50", "y".repeat(1000));
    const { heldBytes, liveBytes } = keyspace.stats();
    expect(heldBytes).toBeGreaterThan(50 * 1000);
    expect(liveBytes - heldBytes).toBeLessThan(before.liveBytes - 48 * 1000);
    stream.release();
    expect(keyspace.stats().heldBytes).toBe(0);
  });

  test("a flushed database is reported as being freed until compaction ends", () => {
    const { keyspace, tester } = make();
    tester.put(0, "k", "v");
    expect(keyspace.stats().freesSoon).toBe(false);
    keyspace.flush(0);
    expect(keyspace.stats().freesSoon).toBe(true);
    while (keyspace.cleanStep(1));
    expect(keyspace.stats().freesSoon).toBe(false);
  });
});
