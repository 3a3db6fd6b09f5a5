// Tests what a power failure may and must not lose with relaxed syncing. Also contains regression
// tests for failures that random runs have found.
import { Buffer } from "node:buffer";
import { describe, expect, test } from "vitest";
import type { DiskFile } from "../platform/disk.ts";
import { patternBytes, WalHarness } from "./testing/sim-log.ts";

const SECTOR = 512;

describe("the WAL with relaxed syncing", () => {
  test.each(["no", "everysec"] as const)(
    "%s: syncs a changed term or vote immediately",
    async (sync) => {
      const machine = new WalHarness(3, { sync });
      const open = await machine.open();
      open.wal.appendEntry(1, 1, 1, 0, Buffer.from("before"));
      open.wal.appendHardState(1, 4, 2, 0);
      await machine.persist(open);
      machine.host.powerCut();
      const { replayed } = await machine.open();
      expect(replayed.shard(1).hardState).toEqual([4, 2, 0]);
      expect(replayed.shard(1).last).toBe(1);
    },
  );

  test("a requested sync covers the records that are still queued", async () => {
    const machine = new WalHarness(3, { sync: "no" });
    const open = await machine.open();
    for (let index = 1; index <= 4; index++)
      open.wal.appendEntry(1, 1, index, 0, patternBytes(900, index));
    const synced = open.wal.sync();
    open.wal.flush();
    await machine.world.settle(synced);
    machine.host.powerCut();
    expect((await machine.open()).replayed.shard(1).last).toBe(4);
  });

  test("writes records appended during close before the close frame", async () => {
    for (let step = 0; step < 40; step++) {
      const machine = new WalHarness(step, { sync: "no" });
      const open = await machine.open();
      open.wal.appendEntry(1, 1, 1, 0, Buffer.from("before"));
      const closing = open.wal.close();
      machine.world.schedule(step * 0.05, () => open.wal.appendSnapshotMetadata(1, 1, 1));
      await machine.world.settle(closing);
      machine.host.kill();
      const { report } = await machine.open();
      expect(report, `step ${step}`).toMatchObject({ cleanShutdown: true });
    }
  });

  test("everysec: makes everything durable within a second", async () => {
    const machine = new WalHarness(3, { sync: "everysec" });
    const open = await machine.open();
    for (let index = 1; index <= 40; index++) {
      open.wal.appendEntry(1, 1, index, 0, patternBytes(900, index));
      await machine.persist(open);
    }
    await machine.world.advance(1_100);
    machine.host.powerCut();
    const { replayed, report } = await machine.open();
    expect(replayed.shard(1).last).toBe(40);
    expect(report).toMatchObject({ relaxed: true, cleanShutdown: false });
  });

  test("does not revive the frames after a lost one when it writes further frames", async () => {
    const machine = new WalHarness(1, { sync: "no" });
    const open = await machine.open();
    for (let index = 1; index <= 6; index++) {
      open.wal.appendEntry(1, 1, index, 0, patternBytes(100, index));
      await machine.persist(open);
    }
    machine.host.kill();
    // Frame 1 is the open frame, and frame N + 1 has entry N. Lose entry 3, but keep 4 to 6.
    const [file] = machine.files();
    const bytes = machine.host.storage.contents(file!);
    bytes.fill(0, 4 * SECTOR, 5 * SECTOR);
    machine.host.storage.putFile(file!, bytes);
    const second = await machine.open();
    expect(second.replayed.shard(1).last).toBe(2);
    machine.host.kill();
    const third = await machine.open();
    expect(third.replayed.shard(1).last).toBe(2);
  });

  test("treats a segment that never reached the disk as lost, not as corrupt", async () => {
    const machine = new WalHarness(1, { sync: "no", segmentBytes: 16 * 1024 });
    const { disk } = machine.host.start();
    const openFile = disk.open.bind(disk);
    const opened: DiskFile[] = [];
    disk.open = async (...args) => {
      const file = await openFile(...args);
      opened.push(file);
      return file;
    };
    const open = await machine.open();
    await machine.world.advance(1_000);
    // The spares are ready, and from now on no sync completes.
    for (const file of opened) file.sync = () => {};
    for (let index = 1; open.wal.segmentCount < 3; index++) {
      open.wal.appendEntry(1, 1, index, 0, patternBytes(4_000, index));
      open.wal.flush();
      await machine.world.runUntil(() => !open.wal.writing);
    }
    machine.host.kill();
    await machine.world.runUntilIdle();
    // Check that no segment header proves that the frames of the second segment were durable.
    const files = machine.files().filter((path) => numberOf(machine, path) > 0);
    const second = files.find((path) => numberOf(machine, path) === 2)!;
    const firstSequence = machine.host.storage.contents(second).readUInt32LE(24);
    const provable = files.some((path) => durableOf(machine, path) >= firstSequence);
    expect(provable).toBe(false);
    const kept = await lastIndexAfterLosing(machine, second);
    expect(kept).toBeGreaterThan(0);
  });

  test.each(Array.from({ length: 12 }, (_, at) => at))(
    "waits for a segment that is not created yet when closed at step %i",
    async (delayMs) => {
      const machine = new WalHarness(1, { sync: "no", segmentBytes: 16 * 1024 });
      const open = await machine.open();
      for (let index = 1; index <= 200; index++) {
        open.wal.appendEntry(1, 1, index, 0, patternBytes(1_000, index));
      }
      open.wal.flush();
      await machine.world.advance(delayMs / 2);
      await machine.world.settle(open.wal.close());
      machine.host.powerCut();
      const { replayed, report } = await machine.open();
      expect(report.cleanShutdown).toBe(true);
      expect(replayed.shard(1).last).toBe(200);
    },
  );
});

describe("entries that compaction copied from several segments", () => {
  test.each(Array.from({ length: 16 }, (_, at) => at + 15))(
    "are replayed in index order, not disk order, after %i rounds",
    async (rounds) => {
      const machine = new WalHarness(1, { segmentBytes: 16 * 1024, segmentsKept: 3 });
      const open = await machine.open();
      let busy = 0;
      for (let index = 1; index <= rounds; index++) {
        open.wal.appendEntry(7, 1, index, 0, patternBytes(20, index));
        for (let left = 4; left > 0; left--) {
          open.wal.appendEntry(1, 1, ++busy, 0, patternBytes(900, busy));
        }
        await machine.persist(open);
        open.wal.setFloor(1, busy);
        await machine.world.advance(20);
      }
      expect(open.events.snapshotsWanted).toEqual([]);
      machine.host.powerCut();
      const { replayed } = await machine.open();
      const wanted = Array.from({ length: rounds }, (_, at) => at + 1);
      expect([...replayed.shard(7).entries.keys()]).toEqual(wanted);
    },
  );
});

function numberOf(machine: WalHarness, path: string): number {
  const bytes = machine.host.storage.contents(path);
  return bytes.length < SECTOR ? 0 : bytes.readUInt32LE(16);
}

function durableOf(machine: WalHarness, path: string): number {
  return machine.host.storage.contents(path).readUInt32LE(56);
}

/** Zeros a segment file, as if none of its writes had reached the disk, and then opens the WAL. */
async function lastIndexAfterLosing(machine: WalHarness, path: string): Promise<number> {
  machine.host.storage.putFile(path, Buffer.alloc(16 * 1024));
  const { replayed, report } = await machine.open();
  expect(report.cut).not.toBeNull();
  return replayed.shard(1).last;
}
