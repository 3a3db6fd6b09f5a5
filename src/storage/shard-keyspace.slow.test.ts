// Runs the conformance suite on the memory engine, and tests it with colliding hashes.
import { describe, expect, test } from "vitest";
import { viewOf } from "../base/bytes.ts";
import { slotOf, slotOfKey } from "../base/slot.ts";
import { NO_EXPIRY, RecordType } from "./keyspace.ts";
import { describeKeyspace } from "./testing/describe-keyspace.ts";
import { KeyspaceTester } from "./testing/keyspace-tester.ts";
import { type ChunkLoader, ModelRun } from "./testing/model-run.ts";
import { halfSipHash13, type KeyHash } from "./tables/half-sip-hash.ts";
import { ShardKeyspace } from "./shard-keyspace.ts";
import { PAGE_BYTES_MAX } from "./records/pages.ts";
import { RecordLoader } from "./snapshots/record-loader.ts";
import { capacityOf, leafOf, WORD_COUNT } from "./tables/table-page.ts";
import { ColdKeyspace } from "./testing/cold-keyspace.ts";
import { shardKeyspaceFactory } from "./testing/shard-keyspace-factory.ts";

/** Produces few distinct hashes, at both ends of the range, so that many keys collide. */
const weakHash: KeyHash = (view, offset, length, seed0, seed1) => {
  const hash = halfSipHash13(view, offset, length, seed0, seed1);
  return (hash & 1) === 0 ? hash & 0x40000006 : hash | 0x3ffffff8;
};

/** Produces two runs of consecutive hashes, one at each end of the range. */
const denseHash: KeyHash = (view, offset, length, seed0, seed1) => {
  const hash = halfSipHash13(view, offset, length, seed0, seed1);
  return (hash & 32) === 0 ? hash & 31 : hash | ~31;
};

describeKeyspace("memory engine", shardKeyspaceFactory());

test.each([
  { name: "in memory", engine: ShardKeyspace, value: "value" },
  { name: "in the value log", engine: ColdKeyspace, value: "value".repeat(20) },
])("signals a watched slot when a value $name is replaced with another type", (each) => {
  const keyspace = new each.engine({ seed0: 1, seed1: 2 });
  const tester = new KeyspaceTester(keyspace);
  tester.create(0, "key", each.value, NO_EXPIRY, RecordType.list);
  if (keyspace instanceof ColdKeyspace) keyspace.offloadAll();
  const { signals, slot } = keyspace.store;
  signals.watch(slot);
  tester.put(0, "key", "other");
  expect(signals.take()).toBe(slot);
});

describe("a slot with thousands of keys", () => {
  test.each([
    { name: "strong", hash: halfSipHash13 },
    { name: "weak", hash: weakHash },
    { name: "dense", hash: denseHash },
  ])("is loaded from a snapshot with a $name hash", ({ hash }) => {
    const kind = shardKeyspaceFactory(hash);
    const keyspace = kind.make();
    const tester = new KeyspaceTester(keyspace);
    for (let key = 0; key < 5000; key++) tester.put(key % 2, `{t}${key}`, `${key}`, key % 3);
    const loader = kind.newLoader(5);
    const stream = keyspace.pin();
    const target = Buffer.alloc(4096);
    for (let bytes = stream.next(target); bytes > 0; bytes = stream.next(target)) {
      loader.add(target.subarray(0, bytes));
    }
    loader.finish();
    expect(loader.keyspace.digest(true)).toBe(keyspace.digest(true));
    expect(loader.keyspace.sizeWithExpiry(1)).toBe(keyspace.sizeWithExpiry(1));
    const bytes = Buffer.from("{t}");
    const slot = slotOfKey(bytes);
    expect([slot, slot + 1].map((each) => keyspace.sizeOfSlot(0, each))).toEqual([2500, 0]);
    kind.check(loader.keyspace);
  });
});

test("keys of one slot that are inserted in hash order do not accumulate in one page", () => {
  const kind = shardKeyspaceFactory();
  const [source, target] = [kind.make(), kind.make()] as [ShardKeyspace, ShardKeyspace];
  const tester = new KeyspaceTester(source);
  for (let key = 0; key < 30_000; key++) tester.put(0, `{t}${key}`, "");
  const slot = slotOf(viewOf(Buffer.from("t")), 0, 1);
  new RecordLoader(target.store).loadWhole(source.slotMigrator.read([slot]));
  kind.check(target);
  expect(target.digest()).toBe(source.digest());
  const { words } = target.store.arena;
  for (let hash = 0; hash < 2 ** 32; hash += 2 ** 24) {
    const leaf = leafOf(words, target.store.databases[0]!.roots[slot]!, hash | 0);
    const count = words[leaf >>> 16]![((leaf & 0xffff) << 2) + WORD_COUNT]!;
    expect(count).toBeLessThanOrEqual(capacityOf(PAGE_BYTES_MAX));
  }
});

describe("memory engine with colliding hashes", () => {
  test("stores thousands of keys with equal hashes in one slot", () => {
    const kind = shardKeyspaceFactory(weakHash);
    const keyspace = kind.make();
    const tester = new KeyspaceTester(keyspace);
    const count = 6000;
    for (let key = 0; key < count; key++) tester.put(0, `{t}${key}`, `${key}`);
    kind.check(keyspace);
    for (let key = 0; key < count; key += 7) {
      expect(tester.read(0, `{t}${key}`)?.value).toBe(`${key}`);
      tester.remove(0, `{t}${key}`);
    }
    kind.check(keyspace);
    expect(tester.keys(0).length).toBe(count - Math.ceil(count / 7));
    for (let key = 0; key < count; key++) tester.remove(0, `{t}${key}`);
    kind.check(keyspace);
    expect(keyspace.size(0)).toBe(0);
  });

  test.each([1, 2, 3, 4])("matches the model in a random sequence of calls, seed %i", (seed) => {
    const kind = shardKeyspaceFactory(seed % 2 === 0 ? weakHash : denseHash);
    const keyspace = kind.make();
    const newLoader = (): ChunkLoader => kind.newLoader();
    const play = { seed, steps: 6000, keys: 150, valueBytesMax: 2000, keyspace, newLoader };
    const run = new ModelRun(play);
    run.run();
    kind.check(keyspace);
    expect(run.snapshots).toBeGreaterThan(0);
    expect(run.views).toBeGreaterThan(0);
  });

  test("a scan visits all keys with the same hash even if the visitor stops it", () => {
    const keyspace = shardKeyspaceFactory(() => 7).make();
    const tester = new KeyspaceTester(keyspace);
    for (const key of ["{t}c", "{t}a", "{t}b", "{u}"]) tester.put(0, key, "v");
    const from = { slot: 0, hash: 0 };
    const seen: string[] = [];
    keyspace.walk(0, from, (ref) => {
      seen.push(tester.keyOf(ref));
      return false;
    });
    expect([["{t}a", "{t}b", "{t}c"], ["{u}"]]).toContainEqual(seen);
  });
});
