// Tests transfers between disk engines on the level of keyspaces.
import { afterEach, expect, test, vi } from "vitest";
import type { Compression } from "../../base/compression.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { RecordType } from "../keyspace.ts";
import { checkStore } from "../testing/check-store.ts";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";
import { load, push, save, SEEDS, transfer } from "../testing/cold-snapshots.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { compressionOf } from "./value-log.ts";

afterEach(() => changeLimits({}));

function filled(keys: number, valueBytes: number, compression: Compression = "no"): ColdKeyspace {
  const keyspace = new ColdKeyspace(SEEDS);
  keyspace.log.compression = compression;
  const tester = new KeyspaceTester(keyspace);
  for (let key = 0; key < keys; key++) {
    tester.put(0, `{t}${key}`.padEnd(16, "k"), `${key}`.padEnd(valueBytes, "v"));
  }
  keyspace.offloadAll();
  return keyspace;
}

test("the stream of leaves has the documented bytes", async () => {
  const source = new ColdKeyspace(SEEDS);
  source.writeIndex = 7;
  const tester = new KeyspaceTester(source);
  tester.put(2, "{t}a", "short");
  tester.put(2, "{t}b", "v".repeat(128));
  const { leaves } = await transfer(source);
  const golden = [
    // The database, the flag, and the length of the image.
    "020161000000",
    // The header of the image's entry.
    "58ac96bf00000000",
    // The format, depth, slot, prefix and number of records.
    "0100133e0000000002000000",
    // The rows.
    "0497865524000000d123d1a619000000",
    // A record with a location.
    "0740040000000000070000000000000000000000000000008c000000010000007b747d62",
    // A record with its value.
    "010004000500000007000000000000007b747d6173686f7274",
    // The header and key of the value's entry.
    "b3c8eede040000007b747d62",
  ];
  expect(leaves.subarray(-128).toString()).toBe("v".repeat(128));
  expect(leaves.subarray(0, -128).toString("hex")).toBe(golden.join(""));
});

test("cold data stays cold at both ends, is written once, and has little overhead", async () => {
  const source = filled(2_000, 1_000);
  const { coldLeaves } = source.store.tableGrowth;
  const usedBytes = source.store.arena.logUsage.bytes;
  const { target, bytes } = await transfer(source, { pieceBytes: 256 * 1024 });
  expect([source.log.reads, target.log.reads]).toEqual([0, 0]);
  for (const { store } of [source, target]) {
    expect([store.tableGrowth.coldLeaves, store.arena.logUsage.bytes]).toEqual([
      coldLeaves,
      usedBytes,
    ]);
  }
  expect(bytes).toBeLessThan(2_000 * 1_016 * 1.1);
  const restarted = load(target, await save(target));
  expect(target.log.writtenBytes).toBe(usedBytes);
  expect(restarted.digest(true)).toBe(source.digest(true));
});

test.each([
  ["lz4", "no"],
  ["no", "zstd"],
  ["zstd", "lz4"],
  ["lz4", "lz4"],
] as const)("entries go from compression %s to compression %s", async (from, to) => {
  for (const valueBytes of [100, 1_000]) {
    const source = filled(100, valueBytes, from);
    const target = new ColdKeyspace(SEEDS);
    target.log.compression = to;
    const write = vi.spyOn(target.log, "write");
    const found = new Set<Compression | undefined>();
    const afterPiece = (): void => {
      for (const [entry] of write.mock.calls) found.add(compressionOf(entry));
      write.mockClear();
    };
    await transfer(source, { target, afterPiece });
    expect([...found]).toEqual([to]);
    expect(target.digest(true)).toBe(source.digest(true));
    checkStore(target.store);
  }
});

test("a large list without pages is read and written in pieces", async () => {
  const source = new ColdKeyspace(SEEDS);
  source.log.allowsPages = () => false;
  push(source, 0, "list", Buffer.alloc(1_000, "e"), 3_500);
  const cold = load(source, await save(source));
  const read = vi.spyOn(cold.log, "readRange");
  const target = new ColdKeyspace(SEEDS);
  const write = vi.spyOn(target.log, "write");
  await transfer(cold, { target, pieceBytes: 100_000 });
  expect(Math.max(...read.mock.calls.map(([{ length }]) => length))).toBe(1024 * 1024);
  expect(write).toHaveBeenCalled();
  expect(Math.max(...write.mock.calls.map(([{ length }]) => length))).toBeLessThan(200_000);
  expect(target.store.tableGrowth.coldLeaves).toBe(1);
  expect(target.digest(true)).toBe(source.digest(true));
});

test("a write that fails leaves no reservation, and no file held at the sender", async () => {
  const source = filled(200, 1_000);
  const usedBytes = source.store.arena.logUsage.bytes;
  const target = new ColdKeyspace(SEEDS);
  target.log.writesLeft = 50;
  await expect(transfer(source, { target })).rejects.toThrow("no space");
  expect([target.log.unwrittenBytes, source.store.arena.logUsage.bytes]).toEqual([0, usedBytes]);
});

test.each([1, 2, 3, 4])(
  "the receiver gets the state at the start despite random changes, seed %i",
  async (seed) => {
    changeLimits({ transferBatchBytes: 8_192, wholeValueEntryBytesMax: 2_000 });
    const random = new SimRandom(seed);
    const source = new ColdKeyspace(SEEDS);
    source.offloadsAutomatically = false;
    source.log.compression = seed % 2 === 0 ? "lz4" : "no";
    const tester = new KeyspaceTester(source);
    const change = (): void => {
      source.writeIndex++;
      const database = random.between(0, 1);
      const key = `{${random.between(0, 3)}}${random.between(0, 200)}`;
      const ref = tester.find(database, key);
      const isList = ref === 0 || source.typeOf(ref) === RecordType.list;
      const act = random.between(0, 2_000);
      if (act < 1_100) tester.put(database, key, "v".repeat(random.between(0, 400)));
      else if (act < 1_200 && isList) push(source, database, key, Buffer.alloc(300), act - 1_099);
      else if (act < 1_700) tester.remove(database, key);
      else if (act < 1_960) tester.setExpiry(database, key, random.between(1, 10) * 1_000_000);
      else if (act < 1_997) source.offloadAll();
      else if (act < 1_998) source.flush(database);
      else source.swap(0, 1);
    };
    for (let round = 0; round < 4; round++) {
      for (let at = 0; at < 1_000; at++) change();
      const expected = source.digest(true);
      const expiring = source.sizeWithExpiry(0);
      // A snapshot puts the large values into the value log.
      if (round % 2 === 1) await save(source);
      if (round > 0) source.offloadAll();
      const afterPiece = (): void => {
        for (let at = random.between(0, 20); at > 0; at--) change();
      };
      const { target } = await transfer(source, { afterPiece });
      checkStore(target.store);
      checkStore(source.store);
      expect(target.sizeWithExpiry(0)).toBe(expiring);
      expect(load(target, await save(target)).digest(true)).toBe(expected);
    }
  },
);
