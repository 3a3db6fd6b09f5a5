// Tests that a delta and its base restore the exact bytes of a snapshot, and pins the format.
import { Buffer } from "node:buffer";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { failpoints } from "../../base/failpoints.ts";
import { writeAll } from "../../platform/disk-file.ts";
import { MemoryDisk } from "../../platform/system/memory-disk.ts";
import { nodeScheduler } from "../../platform/system/node-scheduler.ts";
import { CHUNK_HEADER_BYTES, ChunkItem, LEAF_ITEM_BYTES } from "../../storage/snapshots/format.ts";
import { DeltaFile } from "./delta-file.ts";
import { encodeEnd, magicOf, makeSection, Section, SectionParser } from "./snapshot-file.ts";
import { type SnapshotBase, type SnapshotFile, SnapshotStore } from "./snapshot-store.ts";

let disk: MemoryDisk;
let store: SnapshotStore;

beforeEach(async () => {
  disk = new MemoryDisk();
  store = new SnapshotStore(disk, nodeScheduler, "/snapshots");
  await store.open();
});

/** Returns the chunks of a snapshot with one leaf per prefix, unless its key count is 0. */
function chunksOf(leaves: number, keysOf: (prefix: number) => number): Uint8Array[] {
  const items = Array.from({ length: leaves }, (_, prefix) => {
    const item = Buffer.alloc(LEAF_ITEM_BYTES);
    item[0] = ChunkItem.leaf;
    item.writeUInt32LE(prefix, 8);
    item.writeUInt32LE(keysOf(prefix), 12);
    return item;
  }).filter((_, prefix) => keysOf(prefix) > 0);
  const sections: Uint8Array[] = [];
  while (items.length > 0) {
    const chunk = Buffer.concat([Buffer.alloc(CHUNK_HEADER_BYTES), ...items.splice(0, 5_000)]);
    sections.push(makeSection(Section.keyspace, chunk));
  }
  return [magicOf(1), ...sections, encodeEnd(sections.length)];
}

function save(chunks: readonly Uint8Array[], base: SnapshotBase | "new"): Promise<SnapshotFile> {
  let at = 0;
  const next = (): Uint8Array | null => chunks[at++] ?? null;
  const stream = { meta: { index: 7, term: 1 }, prepare: () => null, next, release: () => {} };
  return store.save(stream as never, undefined, null, base);
}

function verify(file: SnapshotFile): Promise<void> {
  return store.read(file, new SectionParser({ onSection: () => {} }));
}

async function contentsOf(path: string): Promise<Buffer> {
  const file = await disk.open(path, { mode: "read" });
  const bytes = Buffer.alloc(await file.size());
  await file.read(bytes, 0, bytes.length, 0);
  await file.close();
  return bytes;
}

async function put(path: string, bytes: Uint8Array): Promise<void> {
  await disk.remove(path);
  const file = await disk.open(path, { mode: "create" });
  await writeAll(file, bytes, 0);
  await file.close();
}

/** Runs a check with each byte of a file flipped, and with the file cut off at each byte. */
async function withEachDamage(path: string, check: () => Promise<void>): Promise<void> {
  const bytes = await contentsOf(path);
  for (let at = 0; at < bytes.length; at++) {
    const flipped = bytes.map((byte, place) => (place === at ? byte ^ (1 << (at % 8)) : byte));
    for (const damaged of [flipped, bytes.subarray(0, at)]) {
      await put(path, damaged);
      await check();
    }
  }
  await put(path, bytes);
}

test.each([
  ["no leaf changes", (prefix: number) => prefix % 100, 1_000],
  ["leaves appear", (prefix: number) => prefix % 100 || 1, 20_000],
  ["leaves vanish", (prefix: number) => (prefix % 50 === 0 ? 0 : prefix % 100), 6_000],
  ["half of the leaves change", (prefix: number) => (prefix % 100) | 1, 910_000],
  ["all leaves change", () => 100, 1_321_000],
])("restores any range of the snapshot if %s", async (_, keysOf, bytesMax) => {
  const { base } = await save(
    chunksOf(30_000, (prefix) => prefix % 100),
    "new",
  );
  const chunks = chunksOf(30_000, keysOf);
  const file = await save(chunks, base!);
  expect(file.base!.deltaBytes).toBeLessThan(bytesMax);
  await verify(file);
  const delta = await DeltaFile.open(disk, await disk.open(file.path, { mode: "read" }));
  const pieces = Array.from({ length: 20 }, async (__, at) => {
    const piece = Buffer.alloc(70_001);
    return piece.subarray(0, await delta.read(piece, 0, piece.length, at * piece.length));
  });
  expect(Buffer.concat(await Promise.all(pieces)).equals(Buffer.concat(chunks))).toBe(true);
});

test("keeps the format", async () => {
  const { base } = await save(
    chunksOf(3, () => 1),
    "new",
  );
  const { path } = await save(
    chunksOf(3, (prefix) => 1 + (prefix % 2)),
    base!,
  );
  expect((await contentsOf(path)).toString("hex").match(/.{1,80}/g)).toMatchInlineSnapshot(`
    [
      "4b56534e415000070600000028000000fb2e0d07303030303030303030303030303030372d303030",
      "303030303030303030303030312e312e6261736507000000a400000000c6af950800000000000000",
      "00000000000000004b56534e415000021c0000002400000000002c00000000000300000094000000",
      "05b733cb000000000000000000000000000000002c0000007c00000000002c00000000000b000000",
      "00000000010000000200000000000000000000000000000000000000000000000000000000000000",
      "140000000000000000000000000000000400000008000000daee814c000000000000f03f04000000",
      "08000000476ed7730000000000000040",
    ]
  `);
});

test("detects any damage to a delta or to the bytes that it needs", async () => {
  const file = await save(
    chunksOf(2, () => 1),
    "new",
  );
  const check = (): Promise<void> =>
    expect(verify(file)).rejects.toMatchObject({ code: "SNAPSHOT_CORRUPT" });
  await withEachDamage(file.path, check);
  await withEachDamage(`/snapshots/${file.base!.name}`, check);
});

test("writes an intact delta for a damaged base", async () => {
  const chunks = chunksOf(2, () => 1);
  const { base } = await save(chunks, "new");
  await withEachDamage(`/snapshots/${base!.name}`, async () => {
    await expect(verify(await save(chunks, base!))).resolves.toBeUndefined();
  });
});

test("never replaces a base, and removes all of them with the snapshots", async () => {
  for (const keys of [1, 2])
    await save(
      chunksOf(2, () => keys),
      "new",
    );
  expect(await disk.list("/snapshots")).toHaveLength(3);
  await store.clear();
  expect(await disk.list("/snapshots")).toEqual([]);
});

test("failed saves do not accumulate base files", async () => {
  const chunks = chunksOf(10, () => 1);
  const saved = await save(chunks, "new");
  onTestFinished(() => void (failpoints.reached = null));
  failpoints.reached = (name) => {
    if (name === "snapshot.base.saved") throw new RangeError(name);
  };
  for (let round = 0; round < 3; round++)
    await expect(save(chunks, "new")).rejects.toThrow(RangeError);
  expect((await disk.list("/snapshots")).filter((name) => name.endsWith(".base"))).toHaveLength(2);
  await verify(saved);
});
