// Runs the conformance suite while values are offloaded and loaded, and tests cold keys and local
// snapshots.
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { checkStore } from "../testing/check-store.ts";
import { describeKeyspace } from "../testing/describe-keyspace.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { RecordType } from "../keyspace.ts";
import { SnapshotLoader } from "../snapshots/snapshot-loader.ts";
import { ColdKeyspace, coldKeyspaceFactory, PartialKeyspace } from "../testing/cold-keyspace.ts";
import { LeafWalk } from "./leaf-walk.ts";
import { bytesOf, load, push, save, SEEDS } from "../testing/cold-snapshots.ts";
import { moreSeeds } from "../../../test/support/scale.ts";

describeKeyspace("memory engine, values in the value log", coldKeyspaceFactory());
describeKeyspace("the same, compressed", coldKeyspaceFactory("lz4"));
describeKeyspace("the same, in partial leaves", coldKeyspaceFactory("no", PartialKeyspace));

const VALUE = "v".repeat(1000);

function fill(keyspace: ColdKeyspace, keys: number, value = VALUE): KeyspaceTester {
  const tester = new KeyspaceTester(keyspace);
  for (let key = 0; key < keys; key++) tester.put(0, `key${key}`, value);
  return tester;
}

test("offloads a value and its key, and loads both when the key is read", () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = fill(keyspace, 1000);
  keyspace.offloadAll();
  expect(keyspace.log.reads).toBe(0);
  expect(tester.read(0, "key7")?.value).toBe(VALUE);
  expect(tester.read(0, "key7")?.value).toBe(VALUE);
  expect(keyspace.log.reads).toBe(2);
});

test("loads a key with a short value in one read", () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = fill(keyspace, 1000, "short");
  keyspace.offloadAll();
  expect(tester.read(0, "key7")?.value).toBe("short");
  expect(keyspace.log.reads).toBe(1);
});

test.each(["at once", "ahead"])(
  "rejects the image of a different leaf, when read %s",
  async (way) => {
    const keyspace = new ColdKeyspace(SEEDS);
    const tester = new KeyspaceTester(keyspace);
    for (const key of ["a", "b"]) {
      tester.put(0, key, key);
      keyspace.offloadAll();
    }
    // Both entries are valid and have the same length.
    keyspace.log.swap(1, 2);
    const bytes = Buffer.from("a");
    const fetch = (): Promise<void> | null => keyspace.fetch(0, viewOf(bytes), 0, 1);
    if (way === "ahead") await fetch();
    expect(() => (way === "ahead" ? fetch() : tester.read(0, "a"))).toThrow("corrupt");
  },
);

test("a leaf that is offloaded after each insertion stays small", () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = new KeyspaceTester(keyspace);
  for (let key = 0; key < 200; key++) {
    tester.put(0, `{t}${key}`, "v");
    keyspace.offloadAll();
  }
  const { store } = keyspace;
  const counts: number[] = [];
  new LeafWalk(store).run(Infinity, (_db, leaf) =>
    counts.push(store.residency!.leaves.keyCountOf(leaf)),
  );
  expect(counts.reduce((sum, count) => sum + count, 0)).toBe(200);
  expect(Math.max(...counts)).toBeLessThanOrEqual(24);
});

test.each(["lz4", "zstd"] as const)(
  "%s: compressed entries are smaller, and are readable under any setting",
  (way) => {
    const keyspace = new ColdKeyspace(SEEDS);
    keyspace.log.compression = way;
    const tester = new KeyspaceTester(keyspace);
    const random = new SimRandom(1);
    const noise = Array.from({ length: 500 }, () => String.fromCharCode(random.between(33, 126)));
    const values = [VALUE, noise.join(""), "s".repeat(100), "m".repeat(900_000)];
    const keyOf = (at: number): string => (at === 0 ? "" : `{t}${at}`);
    for (let at = 0; at < 40; at++) tester.put(0, keyOf(at), values[at % 4]!);
    const digest = keyspace.digest();
    keyspace.offloadAll();
    expect(keyspace.store.arena.logUsage.bytes).toBeLessThan(50_000);
    keyspace.log.compression = "no";
    expect(keyspace.digest()).toBe(digest);
    for (let at = 0; at < 40; at++) expect(tester.read(0, keyOf(at))?.value).toBe(values[at % 4]);
    // The values are offloaded again without a write, and must keep their lengths.
    keyspace.offloadAll();
    expect(keyspace.digest()).toBe(digest);
  },
);

test("cold keys take only a few bytes each, and are still counted", () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const before = keyspace.stats().liveBytes;
  const tester = new KeyspaceTester(keyspace);
  const keys = 20_000;
  for (let key = 0; key < keys; key++) tester.put(0, `{t}${key}`, "v".repeat(500));
  keyspace.offloadAll();
  expect(keyspace.stats().liveBytes - before).toBeLessThan(keys * 16);
  expect(keyspace.size(0)).toBe(keys);
  expect(tester.read(0, "{t}19999")?.value).toBe("v".repeat(500));
});

test("prefetching reads the values of existing keys once, and nothing else", async () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = new KeyspaceTester(keyspace);
  for (let key = 0; key < 100; key++) tester.put(0, `{t}${key}`, "v".repeat(500));
  keyspace.offloadAll();
  const { log, prefetch } = keyspace;
  const look = (): void => {
    for (let key = 50; key < 150; key++) {
      const bytes = Buffer.from(`{t}${key}`);
      prefetch.expect(0, 0, viewOf(bytes), 0, bytes.length);
      prefetch.fetch(1);
    }
  };
  look();
  await finishReads();
  const leaves = 7;
  expect(log.reads).toBe(leaves + 50);
  look();
  await finishReads();
  expect(log.reads).toBe(leaves + 50);
});

test("finds keys that expire while they are cold", async () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = new KeyspaceTester(keyspace);
  for (let key = 0; key < 100; key++) {
    tester.put(0, `key${key}`, "short");
    if (key % 2 === 0) tester.setExpiry(0, `key${key}`, 5_000 + key * 1_000);
  }
  keyspace.offloadAll();
  expect(keyspace.sizeWithExpiry(0)).toBe(50);
  keyspace.nowMs = 54_999;
  const found = new Set<string>();
  const look = (): void => {
    ShardKeyspace.prototype.expired.call(keyspace, 100, (_, ref) => {
      found.add(tester.keyOf(ref));
    });
  };
  look();
  await finishReads();
  look();
  expect(found.size).toBe(25);
});

test("a local snapshot refers to the value log, and loading it reads no entries", async () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = fill(keyspace, 30_000, "v".repeat(300));
  tester.setExpiry(0, "key5", 1_000_000);
  keyspace.writeIndex = 1;
  const chunks = await save(keyspace);
  expect(bytesOf(chunks)).toBeLessThan(30_000 * 50);
  const loaded = load(keyspace, chunks);
  expect(loaded.log.reads).toBe(0);
  expect(loaded.size(0)).toBe(30_000);
  expect(loaded.sizeWithExpiry(0)).toBe(1);
  checkStore(loaded.store);
  expect(loaded.digest(true)).toBe(keyspace.digest(true));
  checkStore(loaded.store);
});

test("records that are offloaded while a snapshot is loaded are not lost", async () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = new KeyspaceTester(keyspace);
  for (let key = 0; key < 3_000; key++) tester.put(0, `{t}${key}`, "short");
  keyspace.writeIndex = 1;
  keyspace.offloadAll();
  const digest = keyspace.digest(true);
  keyspace.offloadAll();
  const stream = keyspace.pin(true);
  // The before-images of these keys are written first, as separate records.
  keyspace.writeIndex = 2;
  for (let key = 0; key < 30; key++) tester.put(0, `{t}${key}`, "changed");
  const loaded = new ColdKeyspace(SEEDS, keyspace.log);
  const loader = new SnapshotLoader(loaded);
  const room = Buffer.alloc(1_024);
  for (let length = stream.next(room); length > 0; length = stream.next(room)) {
    loader.add(room.subarray(0, length));
    if (loader.tryMakeReadable()) loaded.offloadAll();
    await stream.prepare();
  }
  loader.finish();
  expect(loaded.digest(true)).toBe(digest);
  checkStore(loaded.store);
});

test("rejects a local snapshot that is loaded with a different hash seed", async () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = new KeyspaceTester(keyspace);
  // The changed leaf is written as records, and all other leaves are referenced.
  for (let key = 0; key < 500; key++) tester.put(0, `{t}${key}`, "short");
  keyspace.writeIndex = 1;
  await save(keyspace);
  keyspace.writeIndex = 2;
  tester.put(0, "{t}7", "changed");
  const stream = keyspace.pin(true);
  const loader = new SnapshotLoader(new ColdKeyspace({ seed0: 1, seed1: 2 }, keyspace.log));
  const room = Buffer.alloc(65_536);
  expect(() => {
    for (let length = stream.next(room); length > 0; length = stream.next(room)) {
      loader.add(room.subarray(0, length));
    }
  }).toThrow("has overlapping keys");
});

test("a later snapshot writes only what has changed", async () => {
  const keyspace = new ColdKeyspace(SEEDS);
  const tester = new KeyspaceTester(keyspace);
  for (let key = 0; key < 10_000; key++) tester.put(0, `{t}${key}`, "v".repeat(300));
  keyspace.writeIndex = 1;
  await save(keyspace);
  const before = keyspace.log.writtenBytes;
  keyspace.writeIndex = 2;
  tester.put(0, "{t}7", "changed");
  const loaded = load(keyspace, await save(keyspace));
  // Only the leaf of the changed key is written.
  expect(keyspace.log.writtenBytes - before).toBeLessThan(100 * 64);
  expect(loaded.digest(true)).toBe(keyspace.digest(true));
});

test.each([1, 2, 6, ...moreSeeds(3, 4, 8)])(
  "a local snapshot has the state at its start despite random changes, seed %i",
  async (seed) => {
    const random = new SimRandom(seed);
    const keyspace = new (seed > 4 ? PartialKeyspace : ColdKeyspace)(SEEDS);
    keyspace.offloadsAutomatically = seed % 2 === 0;
    const tester = new KeyspaceTester(keyspace);
    const pushSome = (database: number, key: string): void => {
      // Some lists become large enough to be written in pieces.
      const element = Buffer.alloc(random.between(0, 20) === 0 ? 100_000 : 300, "e");
      const isList = [0, RecordType.list].includes(typeOf(tester, database, key));
      if (isList) push(keyspace, database, key, element, random.between(1, 15));
    };
    const change = (): void => {
      keyspace.writeIndex++;
      const [database, key] = [
        random.between(0, 1),
        `{${random.between(0, 3)}}${random.between(0, 400)}`,
      ];
      const act = random.between(0, 1_000);
      if (act < 550) tester.put(database, key, "v".repeat(random.between(0, 400)));
      else if (act < 600) pushSome(database, key);
      else if (act < 850) tester.remove(database, key);
      else if (act < 997) tester.setExpiry(database, key, random.between(1, 10) * 1_000_000);
      else if (act < 998) keyspace.flush(database);
      else keyspace.swap(0, 1);
    };
    for (let at = 0; at < 3_000; at++) change();
    for (let round = 0; round < 20; round++) {
      for (let at = 0; at < 100; at++) change();
      const expected = keyspace.digest(true);
      const chunks = await save(keyspace, () => {
        for (let at = random.between(0, 60); at > 0; at--) change();
      });
      const loaded = load(keyspace, chunks);
      checkStore(loaded.store);
      expect(loaded.digest(true)).toBe(expected);
      checkStore(keyspace.store);
    }
  },
);

function typeOf(tester: KeyspaceTester, database: number, key: string): number {
  const ref = tester.find(database, key);
  return ref === 0 ? 0 : tester.keyspace.typeOf(ref);
}

/** Lets the pending reads of the value log complete. */
async function finishReads(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await Promise.resolve();
}
