// Tests the write-ahead log (WAL) on a failing or full disk, and how it reclaims segments.
import { Buffer } from "node:buffer";
import { describe, expect, test } from "vitest";
import { type OpenWal, patternBytes, WalHarness } from "./testing/sim-log.ts";

const MIB = 1024 * 1024;

/** Appends entries and makes each durable, until `isDone()`. Returns the last index. */
async function appendUntil(
  machine: WalHarness,
  open: OpenWal,
  isDone: () => boolean,
  shard = 1,
  bytes = 1_000,
): Promise<number> {
  let index = open.wal.lastIndex(shard);
  for (let left = 2_000; left > 0 && !isDone(); left--) {
    open.wal.appendEntry(shard, 1, ++index, 0, patternBytes(bytes, index));
    await machine.persist(open);
  }
  expect(isDone()).toBe(true);
  return index;
}

describe("the WAL on a failing disk", () => {
  test.each([
    { operation: "write" as const, sync: "always" as const },
    { operation: "write" as const, sync: "no" as const },
    { operation: "sync" as const, sync: "no" as const },
    { operation: "sync" as const, sync: "everysec" as const },
  ])("stops after a failed $operation with sync $sync", async ({ operation, sync }) => {
    const machine = new WalHarness(1, { sync });
    const open = await machine.open();
    await machine.world.advance(500);
    machine.host.storage.failNext(operation, "EIO");
    open.wal.appendHardState(1, 5, 1, 0);
    const before = open.events.durable;
    open.wal.flush();
    await machine.world.advance(5_000);
    expect(open.events.failures.map(({ code }) => code)).toEqual(["WAL_FAILED"]);
    expect(open.events.failures[0]!.facts).toMatchObject({ what: operation });
    expect(open.events.failures[0]!.cause).toMatchObject({ code: "EIO" });
    expect(open.events.durable).toBe(before);
    // The WAL does not retry.
    open.wal.appendHardState(1, 6, 1, 0);
    open.wal.flush();
    await machine.world.advance(5_000);
    expect(open.events.durable).toBe(before);
    await machine.world.settle(open.wal.close());
  });

  test("stops if a spare file cannot be created", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await machine.world.advance(1_000);
    machine.host.storage.failNext("open", "EACCES");
    for (let index = 1; index <= 100; index++) {
      open.wal.appendEntry(1, 1, index, 0, patternBytes(1_000, index));
      open.wal.flush();
      await machine.world.advance(5);
    }
    expect(open.events.failures.map(({ facts }) => facts["what"])).toEqual(["make"]);
  });

  test("reports WAL_FAILED if it cannot be opened", async () => {
    const machine = new WalHarness(1);
    machine.host.storage.failNext("open", "EACCES");
    await expect(machine.open()).rejects.toMatchObject({ code: "WAL_FAILED" });
    machine.host.storage.failNext("write", "EIO", 1, "wal-");
    await expect(machine.open()).rejects.toMatchObject({ code: "WAL_FAILED" });
  });

  test("completes a short write before it reports the frame as durable", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await machine.world.advance(1_000);
    machine.host.storage.shortenNextWrite(700);
    open.wal.appendEntry(1, 1, 1, 0, patternBytes(3_000, 1));
    await machine.persist(open);
    machine.host.powerCut();
    const { replayed } = await machine.open();
    expect(replayed.shard(1).entries.get(1)?.bytes.equals(patternBytes(3_000, 1))).toBe(true);
  });
});

describe("the WAL on a full disk", () => {
  test("reports it, keeps space for hard states, and recovers automatically", async () => {
    const machine = new WalHarness(1, { segmentBytes: 64 * 1024 });
    const open = await machine.open();
    await machine.world.advance(1_000);
    machine.host.storage.limitBytes = machine.host.storage.usedBytes;
    const last = await appendUntil(machine, open, () => open.events.full.length > 0);
    expect(open.events.full).toEqual([true]);
    // Many terms and votes still become durable, because half a segment is reserved for them.
    for (let term = 1; term <= 50; term++) {
      open.wal.appendHardState(1, term, 1, 0);
      await machine.persist(open);
    }
    expect(open.events.full).toEqual([true]);
    machine.host.storage.limitBytes = Number.POSITIVE_INFINITY;
    await machine.world.advance(3_000);
    expect(open.events.full).toEqual([true, false]);
    await appendUntil(machine, open, () => open.wal.lastIndex(1) >= last + 100);
    expect(open.events.failures).toEqual([]);
    machine.host.powerCut();
    const { replayed } = await machine.open();
    expect(replayed.shard(1).last).toBe(last + 100);
    expect(replayed.shard(1).hardState).toEqual([50, 1, 0]);
  });

  test("regains space after a snapshot", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await machine.world.advance(1_000);
    machine.host.storage.limitBytes = machine.host.storage.usedBytes;
    const last = await appendUntil(machine, open, () => open.events.full.length > 0);
    open.wal.setFloor(1, last);
    await machine.world.advance(3_000);
    expect(open.events.full).toEqual([true, false]);
  });

  test("is not full while a preallocated spare is ready", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await machine.world.advance(1_000);
    machine.host.storage.limitBytes = machine.host.storage.usedBytes;
    const last = await appendUntil(machine, open, () => open.wal.segmentCount === 2);
    machine.host.storage.failNext("write", "ENOSPC");
    open.wal.appendEntry(1, 1, last + 1, 0, Buffer.from("a"));
    await machine.persist(open);
    await machine.world.advance(3_000);
    expect(open.wal.segmentCount).toBe(3);
    expect(open.events.full).toEqual([]);
  });

  test("stays full while writes to a preallocated file fail", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await machine.world.advance(1_000);
    const { storage } = machine.host;
    storage.limitBytes = storage.usedBytes;
    // This happens on copy-on-write file systems.
    storage.failNext("write", "ENOSPC", 6);
    const before = open.events.durable;
    open.wal.appendEntry(1, 1, 1, 0, Buffer.from("a"));
    open.wal.flush();
    await machine.world.advance(3_500);
    expect(open.events.full).toEqual([true]);
    expect(open.events.durable).toBe(before);
    await machine.world.advance(3_000);
    expect(open.events.full).toEqual([true, false]);
    expect(open.events.durable).toBeGreaterThan(before);
  });

  test("removes a used file that it has no space to preallocate", async () => {
    const machine = new WalHarness(1, { segmentBytes: 8 * MIB });
    const { storage } = machine.host;
    // Leave space for the initial 2 MiB of the first file, one spare file, and 1 MiB more.
    storage.limitBytes = 11 * MIB;
    const open = await machine.open();
    await machine.world.advance(20_000);
    const last = await appendUntil(machine, open, () => open.events.full.length > 0, 1, 50_000);
    expect(open.wal.segmentCount).toBe(2);
    expect(storage.usedBytes).toBeGreaterThan(10.9 * MIB);
    open.wal.setFloor(1, last);
    await machine.world.advance(3_000);
    expect(open.events.full).toEqual([true]);
    expect(storage.usedBytes).toBeLessThan(8.1 * MIB);
    storage.limitBytes = 16.1 * MIB;
    await machine.world.advance(20_000);
    expect(open.events.full).toEqual([true, false]);
  });

  test("uses smaller segments on a small disk, so that it does not fill up", async () => {
    const machine = new WalHarness(1, { segmentBytes: 64 * MIB });
    machine.host.storage.limitBytes = 160 * MIB;
    const open = await machine.open();
    expect(open.wal.options.segmentBytes).toBe(10 * MIB);
    await machine.world.advance(20_000);
    for (let round = 0; round < 8; round++) {
      const target = open.wal.lastIndex(1) + 500;
      const isDone = (): boolean => open.wal.lastIndex(1) >= target;
      const last = await appendUntil(machine, open, isDone, 1, 60_000);
      open.wal.setFloor(1, last);
    }
    expect(open.events.full).toEqual([]);
    expect(machine.host.storage.usedBytes).toBeLessThan(80 * MIB);
  });

  test("recovers with space for one file while the active one is nearly full", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await machine.world.advance(1_000);
    const { storage } = machine.host;
    storage.limitBytes = storage.usedBytes;
    const third = await appendUntil(machine, open, () => open.wal.segmentCount === 3);
    const last = await appendUntil(machine, open, () => open.wal.lastIndex(1) >= third + 19);
    expect(open.wal.segmentCount).toBe(3);
    expect(open.events.full).toEqual([true]);
    storage.limitBytes += machine.options.segmentBytes!;
    await machine.world.advance(3_000);
    expect(open.events.full).toEqual([true, false]);
    await appendUntil(machine, open, () => open.wal.lastIndex(1) >= last + 5);
  });

  test("writes the appended entries if they fit, although a whole segment does not", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await machine.world.advance(1_000);
    const { storage } = machine.host;
    storage.limitBytes = storage.usedBytes + machine.options.segmentBytes! - 2_000;
    const last = await appendUntil(machine, open, () => open.events.full.length > 0);
    open.wal.appendEntry(1, 1, last + 1, 0, patternBytes(20_000, 1));
    open.wal.flush();
    await machine.world.advance(1_500);
    expect(open.wal.pendingBytes).toBe(0);
    machine.host.powerCut();
    storage.limitBytes = Infinity;
    expect((await machine.open()).replayed.shard(1).last).toBe(last + 1);
  });

  test("queues further appends, and closes without waiting for them", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await machine.world.advance(1_000);
    machine.host.storage.limitBytes = machine.host.storage.usedBytes;
    for (let index = 1; index <= 300; index++) {
      open.wal.appendEntry(1, 1, index, 0, patternBytes(1_000, index));
    }
    open.wal.flush();
    await machine.world.advance(5_000);
    expect(open.events.full).toEqual([true]);
    expect(open.wal.pendingBytes).toBeGreaterThan(0);
    const durable = open.events.durable;
    await machine.world.settle(open.wal.close());
    machine.host.kill();
    const again = await machine.open({ segmentBytes: 16 * 1024 }).catch((error: unknown) => error);
    // Without free space, opening may fail. With space, it recovers all durable frames.
    expect(again).toBeDefined();
    machine.host.kill();
    machine.host.storage.limitBytes = Number.POSITIVE_INFINITY;
    const { report } = await machine.open();
    expect(report.lastSequence).toBeGreaterThanOrEqual(durable);
  });

  test("repeats a write that failed with ENOSPC in a spare file", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await machine.world.advance(1_000);
    machine.host.storage.failNext("write", "ENOSPC");
    open.wal.appendEntry(1, 1, 1, 0, Buffer.from("a"));
    await machine.persist(open);
    expect(open.wal.segmentCount).toBe(2);
    await machine.world.advance(3_000);
    expect(open.events.full.at(-1)).not.toBe(true);
    machine.host.powerCut();
    const { replayed, report } = await machine.open();
    expect(report.cut).toBeNull();
    expect(replayed.shard(1).last).toBe(1);
  });
});

describe("reclaiming WAL segments", () => {
  test("recycles segments that snapshots cover, and keeps few files", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    for (let round = 0; round < 40; round++) {
      const target = open.wal.lastIndex(1) + 25;
      await appendUntil(machine, open, () => open.wal.lastIndex(1) >= target);
      open.wal.setFloor(1, target);
      await machine.world.advance(50);
    }
    expect(open.wal.segmentCount).toBeLessThanOrEqual(2);
    expect(machine.files().length).toBeLessThanOrEqual(5);
    expect(machine.host.storage.usedBytes).toBeLessThan(6 * 32 * 1024);
  });

  test.each([
    { what: "removed", retainedBytes: 0 },
    { what: "renamed", retainedBytes: 100 * MIB },
  ])("keeps writing while hundreds of files are $what", async ({ retainedBytes }) => {
    const machine = new WalHarness(1, { segmentBytes: 16 * 1024, segmentsKept: 1_000 });
    const open = await machine.open();
    const { wal } = open;
    const last = await appendUntil(machine, open, () => wal.segmentCount > 300, 1, 40_000);
    wal.history.setRetention({ bytesMax: retainedBytes, reservedBytes: 0 });
    wal.history.setNeeded(1, 0);
    machine.host.storage.latencyMs = { min: 10, max: 10 };
    const startMs = machine.world.nowMs;
    wal.setFloor(1, last);
    // These entries need more files than can be ready.
    await appendUntil(machine, open, () => wal.lastIndex(1) >= last + 3, 1, 40_000);
    expect(machine.world.nowMs - startMs).toBeLessThan(1_500);

    await machine.world.advance(10_000);
    const names = machine.files();
    expect(names.filter((name) => name.includes("/wal-")).length).toBeLessThan(20);
    expect(names.length > 300).toBe(retainedBytes > 0);
  });

  test("uses the space of pending removals instead of reporting a full disk", async () => {
    const machine = new WalHarness(1, { segmentBytes: 16 * 1024, segmentsKept: 1_000 });
    const open = await machine.open();
    const last = await appendUntil(machine, open, () => open.wal.segmentCount > 100, 1, 40_000);
    await machine.world.advance(100);
    const { storage } = machine.host;
    storage.limitBytes = storage.usedBytes;
    open.wal.keptBytes = 40 * 16 * 1024;
    open.wal.setFloor(1, last);
    await appendUntil(machine, open, () => open.wal.lastIndex(1) >= last + 3, 1, 40_000);
    expect(open.events.full).not.toContain(true);
  });

  test("copies the hard states and the few live entries of idle shards", async () => {
    const machine = new WalHarness(1, { segmentsKept: 2 });
    const open = await machine.open();
    open.wal.appendHardState(7, 3, 2, 9);
    open.wal.appendSnapshotMetadata(7, 9, 3);
    for (let index = 10; index <= 14; index++) {
      open.wal.appendEntry(7, 3, index, 1, Buffer.from(`quiet ${index}`));
    }
    await machine.persist(open);
    for (let round = 0; round < 30; round++) {
      const target = open.wal.lastIndex(1) + 25;
      await appendUntil(machine, open, () => open.wal.lastIndex(1) >= target);
      open.wal.setFloor(1, target);
      await machine.world.advance(50);
      if (round === 15) {
        open.wal.appendEntry(7, 3, 15, 1, Buffer.from("quiet 15"));
        await machine.persist(open);
      }
    }
    expect(open.wal.segmentCount).toBeLessThanOrEqual(3);
    expect(open.events.snapshotsWanted).toEqual([]);
    machine.host.powerCut();
    const { replayed } = await machine.open();
    const quiet = replayed.shard(7);
    expect(quiet.hardState).toEqual([3, 2, 9]);
    expect(quiet.mark).toEqual({ index: 9, term: 3, replacesLog: true });
    const texts = [...quiet.entries].map(([index, { bytes }]) => `${index} ${bytes.toString()}`);
    expect(texts).toEqual([10, 11, 12, 13, 14, 15].map((index) => `${index} quiet ${index}`));
  });

  test("requests a snapshot, once per segment, instead of copying many entries", async () => {
    const machine = new WalHarness(1, { segmentsKept: 2 });
    const open = await machine.open();
    await appendUntil(machine, open, () => open.wal.segmentCount === 5);
    expect(open.events.snapshotsWanted).toEqual([1, 1, 1]);
    const sizeBefore = open.wal.segmentCount;
    open.wal.setFloor(1, open.wal.lastIndex(1));
    await machine.world.advance(100);
    expect(open.wal.segmentCount).toBeLessThan(sizeBefore);
  });

  test.each([0, 1, 2, 3, 4, 5, 6, 7])(
    "frees nothing before a queued drop is written, with %i frames durable",
    async (written) => {
      const machine = new WalHarness(1, { segmentsKept: 99 });
      const open = await machine.open();
      await appendUntil(machine, open, () => open.wal.segmentCount === 4);
      const last = open.wal.lastIndex(1);
      // Queue eight frames of another shard, and then the record that drops shard 1.
      for (let index = 1; index <= 8; index++) {
        open.wal.appendEntry(2, 1, index, 0, patternBytes(7_000, index));
      }
      const firstWaiting = open.wal.nextSequence - 7;
      open.wal.appendDrop(1);
      open.wal.flush();
      await machine.world.runUntil(() => open.events.durable >= firstWaiting + written - 1);
      const isDropped = open.events.durable >= firstWaiting + 7;
      machine.host.powerCut();
      const { replayed, report } = await machine.open();
      const dropFound = report.lastSequence >= firstWaiting + 7;
      expect(dropFound || !isDropped).toBe(true);
      expect(replayed.shard(1).last).toBe(dropFound ? 0 : last);
      expect(replayed.shard(1).entries.size).toBe(dropFound ? 0 : last);
    },
  );

  test("keeps a long entry if a later long entry in the same segment is replaced", async () => {
    const machine = new WalHarness(1, { segmentsKept: 2 });
    const open = await machine.open();
    open.wal.appendEntry(7, 1, 1, 0, patternBytes(9_000, 1));
    open.wal.appendEntry(7, 1, 2, 0, Buffer.from("old"));
    open.wal.appendEntry(7, 1, 3, 0, patternBytes(9_000, 3));
    open.wal.appendEntry(7, 2, 2, 0, Buffer.from("short"));
    await machine.persist(open);
    for (let round = 0; round < 10; round++) {
      const target = open.wal.lastIndex(1) + 25;
      await appendUntil(machine, open, () => open.wal.lastIndex(1) >= target);
      open.wal.setFloor(1, target);
      await machine.world.advance(50);
    }
    expect(open.events.snapshotsWanted).toContain(7);
    machine.host.powerCut();
    const { replayed } = await machine.open();
    const entries = [...replayed.shard(7).entries].map(([index, { term, bytes }]) => [
      index,
      term,
      bytes.length,
    ]);
    expect(entries).toEqual([
      [1, 1, 9_000],
      [2, 2, 5],
    ]);
  });

  test("frees the segments of a dropped shard", async () => {
    const machine = new WalHarness(1);
    const open = await machine.open();
    await appendUntil(machine, open, () => open.wal.segmentCount === 5);
    open.wal.appendDrop(1);
    await machine.persist(open);
    await machine.world.advance(100);
    expect(open.wal.segmentCount).toBe(1);
  });

  test("stops and reports the position if compaction finds corruption", async () => {
    const machine = new WalHarness(1, { segmentsKept: 2 });
    const open = await machine.open();
    open.wal.appendEntry(7, 1, 1, 0, Buffer.from("quiet"));
    await machine.persist(open);
    const quietFile = machine.files()[0]!;
    machine.host.storage.flipBit(quietFile, 2 * 512 + 100);
    for (let round = 0; round < 10 && open.events.failures.length === 0; round++) {
      const target = open.wal.lastIndex(1) + 25;
      for (let index = target - 24; index <= target; index++) {
        open.wal.appendEntry(1, 1, index, 0, patternBytes(1_000, index));
      }
      open.wal.flush();
      await machine.world.advance(50);
      open.wal.setFloor(1, target);
      await machine.world.advance(50);
    }
    expect(open.events.failures[0]).toMatchObject({
      code: "WAL_CORRUPT",
      facts: { file: quietFile, offset: 2 * 512 },
    });
  });
});

describe("reading old entries", () => {
  test("stops at the first piece of a long entry that does not fit", async () => {
    const machine = new WalHarness(1, { segmentBytes: 16 * 1024, segmentsKept: 1_000 });
    const open = await machine.open();
    const long = patternBytes(MIB, 2);
    open.wal.appendEntry(1, 1, 1, 0, patternBytes(100, 1));
    open.wal.appendEntry(1, 1, 2, 0, long);
    await machine.persist(open);
    const read = async (from: number): Promise<Uint8Array[]> => {
      const found = await machine.world.settle(open.wal.history.read(1, from, 4_096));
      return found!.entries.map(({ data }) => data);
    };
    // The first read also indexes the files.
    expect(long.equals((await read(2))[0]!)).toBe(true);
    const before = machine.host.storage.readBytes;
    expect(await read(1)).toHaveLength(1);
    expect(machine.host.storage.readBytes - before).toBeLessThan(40_000);
  });
});
