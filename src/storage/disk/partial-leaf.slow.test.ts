// Tests that hot records stay cached without their leaves, and that every user of leaf images sees
// the changes in partial leaves.
import { afterEach, describe, expect, test, vi } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { failpoints } from "../../base/failpoints.ts";
import { slotOfKey } from "../../base/slot.ts";
import { CommandTester } from "../../commands/testing/command-tester.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { visitExpired } from "../expiry/due-keys.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { splitKeyspace } from "../slots/split-keyspace.ts";
import type { KeyHash } from "../tables/half-sip-hash.ts";
import { checkStore } from "../testing/check-store.ts";
import { ColdKeyspace, PartialKeyspace } from "../testing/cold-keyspace.ts";
import { load, save, SEEDS, transfer } from "../testing/cold-snapshots.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { discardCorruptKeys } from "./discard-corrupt.ts";
import { cachedOf } from "./leaf-image.ts";
import { leafAt, LeafWalk, positionOfLeaf } from "./leaf-walk.ts";
import { markValueLost } from "./lost-values.ts";
import { needsMerge } from "./partial-leaf.ts";
import { ValueLogCollector } from "./value-log-collector.ts";
import { corruptValue, keyOf } from "./value-log.ts";

type Command = [string, ...(string | number)[]];
const SLOT = slotOfKey(Buffer.from("t"));

afterEach(() => void (failpoints.reached = null));

test.each<[string, number, (key: string) => Command]>([
  ["short strings", 144, (key) => ["set", key, "v".repeat(100)]],
  ["strings with a TTL", 160, (key) => ["set", key, "v".repeat(100), "ex", 1_000]],
  ["strings of 1 KB", 1_056, (key) => ["set", key, "v".repeat(1_000)]],
  ["small hashes", 272, (key) => ["hset", key, "a", "v".repeat(100), "b", "v".repeat(100)]],
])("hot %s stay in a cache that is too small for their leaves", async (_name, bytes, commandOf) => {
  const [keys, hot] = [8_000, 200];
  const keyspace = new ColdKeyspace(SEEDS);
  keyspace.offloadsAutomatically = false;
  const tester = new CommandTester(keyspace);
  for (let key = 0; key < keys; key++) tester.run(...commandOf(`{t}${key}`));
  keyspace.offloadAll();
  const limitBytes = keyspace.stats().liveBytes + hot * bytes * (bytes > 1_000 ? 1.5 : 2.5);
  const random = new SimRandom(1);
  for (let step = 0; step < 4_000; step++) {
    if (step === 3_000) keyspace.log.reads = 0;
    const key = `{t}${random.between(1, hot)}`;
    tester.run(...(step % 2 === 0 ? commandOf(key) : (["dump", key] as Command)));
    while (keyspace.stats().liveBytes > limitBytes) {
      await keyspace.offloader!.offload(keyspace.stats().liveBytes - limitBytes);
      keyspace.cleanStep(1);
    }
  }
  expect(keyspace.log.reads).toBeLessThanOrEqual(50);
  checkStore(keyspace.store);
});

/** Returns a keyspace with changed and unchanged partial leaves, and the digest of its data. */
function partlyChanged(): { keyspace: ColdKeyspace; digest: string; changed: number[] } {
  const keyspace = new PartialKeyspace(SEEDS);
  keyspace.offloadsAutomatically = false;
  const model = new ShardKeyspace(SEEDS);
  const put = (key: string, number: number): void => {
    for (const each of [keyspace, model]) {
      each.writeIndex++;
      const value = `${each.writeIndex}`.padEnd(number % 3 === 0 ? 300 : 10);
      new KeyspaceTester(each).put(0, key, value, number % 2 === 0 ? 0 : 5_000);
    }
  };
  for (let key = 0; key < 300; key++) put(`{t}${key}`, key);
  keyspace.offloadAll();
  const { store } = keyspace;
  const changed: number[] = [];
  let leaves = 0;
  new LeafWalk(store).run(Infinity, (_db, leaf) => {
    if (leaves++ % 5 > 0)
      put(keyOf(store.arena, cachedOf(store.arena, leaf)[0]!).toString(), leaves);
    if (needsMerge(store, leaf)) changed.push(leaf);
    return 1;
  });
  expect(changed.length).toBeGreaterThan(10);
  return { keyspace, digest: model.digest(), changed };
}

function expectNoReferences(keyspace: ColdKeyspace): void {
  while (keyspace.cleanStep(100));
  checkStore(keyspace.store);
  expect(keyspace.store.arena.logUsage.bytes).toBe(0);
  expect(keyspace.store.tableGrowth.coldLeaves).toBe(0);
}

describe("the changes in partial leaves survive", () => {
  const ways: Record<string, (keyspace: ColdKeyspace) => Promise<ColdKeyspace>> = {
    "a snapshot, which does not block on reads": async (keyspace) => {
      const { stats } = keyspace.store.residency!;
      stats.awaited = 0;
      const chunks = await save(keyspace);
      expect(stats.awaited).toBe(0);
      return load(keyspace, chunks);
    },
    "a transfer": async (keyspace) => (await transfer(keyspace)).target,
    offloading: async (keyspace) => {
      for (let step = 0; step < 8; step++) await keyspace.offloader!.offload(Infinity);
      expect(keyspace.store.arena.liveUnits).toBe(0);
      return keyspace;
    },
    "a split": async (keyspace) => {
      const target = new ColdKeyspace({ ...SEEDS, shard: 2 }, keyspace.log);
      splitKeyspace(keyspace.store, [{ shard: 2, slots: [SLOT], target: target.store }], 7);
      target.store.adoption!.step(Infinity);
      expectNoReferences(keyspace);
      return target;
    },
    "a migration": async (keyspace) => {
      const target = new ColdKeyspace({ ...SEEDS, shard: 2 });
      keyspace.slotMigrator.lock({ move: 1, to: 2, slots: [SLOT] });
      const content = keyspace.slotMigrator.read([SLOT]);
      checkStore(keyspace.store);
      target.slotMigrator.importSlots([{ slot: SLOT, ownerVersion: 1 }], 1_000, content);
      return target;
    },
    "garbage collection": async (keyspace) => {
      const { store } = keyspace;
      const files = Array.from({ length: keyspace.log.reserve(0).file }, (_, at) => at + 1);
      const collector = new ValueLogCollector(store);
      while (collector.scanCount === 0) await collector.step(new Set(files));
      keyspace.scan(6);
      keyspace.digest();
      expect(files.filter((file) => store.arena.logUsage.bytesIn(file) !== 0)).toEqual([]);
      return keyspace;
    },
  };

  test.each(Object.keys(ways))("%s", async (name) => {
    const { keyspace, digest } = partlyChanged();
    const result = await ways[name]!(keyspace);
    checkStore(result.store);
    result.scan(6);
    expect(result.digest()).toBe(digest);
    result.flush(0);
    expectNoReferences(result);
  });
});

test("a migrated slot is dropped without reading its partial leaves", () => {
  const { keyspace } = partlyChanged();
  const lock = { move: 1, to: 2, slots: [SLOT] };
  keyspace.log.reads = 0;
  keyspace.slotMigrator.lock(lock);
  keyspace.slotMigrator.dropSlots(lock);
  expect(keyspace.log.reads).toBe(0);
  expectNoReferences(keyspace);
});

test("discarding a corrupt image keeps the cached records", () => {
  const { keyspace, changed } = partlyChanged();
  const [{ store }, leaf, tester] = [keyspace, changed[0]!, new KeyspaceTester(keyspace)];
  const cached = cachedOf(store.arena, leaf).map((ref) => tester.keyOf(ref));
  const location = store.residency!.leaves.locationOf(leaf);
  const corruption = { ...positionOfLeaf(store, leaf), location, error: corruptValue(location) };
  const lost = discardCorruptKeys(store, corruption, keyspace.log.readNow(location));
  checkStore(store);
  expect(lost.keys).toHaveLength(lost.count);
  expect(tester.keys(0)).toHaveLength(300 - lost.count);
  expect(tester.keys(0)).toEqual(expect.arrayContaining(cached));
});

test.each(["record", "leaf"] as const)(
  "without writes, unchanged records are dropped again after a load for a %s",
  async (purpose) => {
    const { keyspace, changed, digest } = partlyChanged();
    const { store } = keyspace;
    const positions = changed.map((leaf) => positionOfLeaf(store, leaf));
    await store.residency!.leaves.fetchAll(positions, purpose);
    for (let step = 0; step < 8; step++)
      await keyspace.offloader!.offload(Infinity, { includesUsed: false, writes: false });
    const counts = positions.map((each) => cachedOf(store.arena, leafAt(store, each)).length);
    expect(counts).toEqual(changed.map(() => 1));
    expect(keyspace.digest()).toBe(digest);
  },
);

function failReads({ log }: ColdKeyspace): { mockRestore(): void } {
  return vi.spyOn(log, "readNow").mockImplementation((location) => {
    throw corruptValue(location);
  });
}

test("offloading does not wait for the repair of an image", async () => {
  const { keyspace } = partlyChanged();
  const { reader } = keyspace.store.residency!;
  reader.onCorrupt = () => new Promise(() => {});
  failReads(keyspace);
  for (let step = 0; step < 8; step++) await keyspace.offloader!.offload(Infinity);
  expect(reader.hasCorruption).toBe(true);
  expect(keyspace.offloader!.select(Infinity).merges).toEqual([]);
});

test("expired keys of lost leaves let others expire, and follow after a repair", async () => {
  const { keyspace } = partlyChanged();
  const [{ store }, tester] = [keyspace, new KeyspaceTester(keyspace)];
  const { leaves, reader } = store.residency!;
  const fault = failReads(keyspace);
  await leaves.fetchAll(
    Array.from({ length: 256 }, (_, at) => ({
      db: store.databases[0]!,
      slot: SLOT,
      hash: at << 24,
    })),
  );
  tester.put(0, "other", "v", 6_000);
  const expiredAt = (nowMs: number, limit: number): Set<string> => {
    const keys = new Set<string>();
    keyspace.nowMs = nowMs;
    let hasMore = true;
    for (let step = 0; step < 100 && hasMore; step++)
      hasMore = visitExpired(store, limit, (_database, ref) => void keys.add(tester.keyOf(ref)));
    expect(hasMore).toBe(false);
    return keys;
  };
  expect([...expiredAt(7_000, 4)]).toEqual(["other"]);
  checkStore(store);
  fault.mockRestore();
  for (const { location } of reader.corruptEntries) reader.forget(location);
  expect(expiredAt(20_000, 1_000).size).toBe(store.expiry.count);
});

test("a change counts as unsaved after its entry has skipped a write to the same leaf", () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const [{ store }, tester] = [keyspace, new KeyspaceTester(keyspace)];
  for (const key of ["{t}1", "{t}2"]) tester.put(0, key, "old");
  keyspace.offloadAll();
  const db = store.databases[0]!;
  const leaf = store.table.loadLeaf(db.roots[SLOT]!);
  const refs = cachedOf(store.arena, leaf);
  const [cached, absent] = refs.map((ref) => tester.keyOf(ref));
  store.residency!.leaves.drop(db, leaf, refs.slice(1));
  failReads(keyspace);
  keyspace.writeIndex++;
  for (const key of [absent!, cached!]) markValueLost(store, 0, Buffer.from(key));
  expect(needsMerge(store, db.roots[SLOT]!)).toBe(true);
});

const collidingHash: KeyHash = (view, at, length) => view.getUint8(at + length - 1) << 28;

test.each([{}, { hash: collidingHash }])(
  "random commands give the results of the memory engine, %o",
  async (options) => {
    const keyspace = new PartialKeyspace({ ...SEEDS, ...options });
    const testers = [keyspace, new ShardKeyspace({ ...SEEDS, ...options })].map(
      (each) => new CommandTester(each),
    );
    const random = new SimRandom(2);
    const key = (): string => `{t}${random.between(0, 150)}`;
    let merges = 0;
    failpoints.reached = (name) => void (merges += name === "keys.merging" ? 1 : 0);
    for (let step = 0; step < 3_000; step++) {
      const value = `${step}`.padEnd(random.between(0, 2) * 120);
      const commands: Command[] = [
        ["mset", key(), value, key(), value],
        ["set", key(), value, "px", 500],
        ["append", key(), value],
        ["dump", key()],
        ["del", key()],
        ["rename", key(), key()],
        ["copy", key(), key(), "replace"],
        ["pexpire", key(), 300],
        ["rpush", `${key()}l`, value.repeat(20)],
        ["lmove", `${key()}l`, `${key()}l`, "left", "right"],
      ];
      const command = commands[random.between(0, commands.length - 1)]!;
      const bytes = Buffer.from(key());
      const background = [
        keyspace.fetch(0, viewOf(bytes), 0, bytes.length),
        step % 7 === 0 ? keyspace.offloader!.offload(2_000) : null,
      ];
      const [actual, expected] = testers.map((tester) => {
        tester.advance(1);
        if (step % 11 === 0) tester.keyspace.begin();
        const reply = tester.run(...command);
        if (step % 11 === 0) tester.keyspace.rollback();
        return reply;
      });
      expect(actual).toEqual(expected);
      for (const work of background) await work;
      if (step % 200 === 0) checkStore(keyspace.store);
    }
    expect(merges).toBeGreaterThan(200);
    expect(keyspace.digest(true)).toBe(testers[1]!.keyspace.digest(true));
  },
);
