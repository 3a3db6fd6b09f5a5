// Tests that the end marker reveals the loss of the newest segment, and raises no false alarm.
import { Buffer } from "node:buffer";
import { describe, expect, test } from "vitest";
import { markedFrameOf } from "./end-marker.ts";
import { type OpenWal, patternBytes, WAL_DIRECTORY, WalHarness } from "./testing/sim-log.ts";

const LOST = { code: "WAL_CORRUPT", message: expect.stringContaining("newest file is missing") };

/** Appends entries until the WAL writes to the segment with this number. */
async function fill(machine: WalHarness, open: OpenWal, segment: number): Promise<number> {
  while (open.wal.activeSegment < segment) {
    const index = open.wal.lastIndex(1) + 1;
    open.wal.appendEntry(1, 1, index, 0, patternBytes(3_000, index));
    await machine.persist(open);
  }
  return open.wal.lastIndex(1);
}

function segmentPath(machine: WalHarness, number: number): string {
  const { storage } = machine.host;
  return machine.files().find((path) => {
    const bytes = storage.contents(path);
    return bytes.length >= 512 && bytes.readUInt32LE(16) === number;
  })!;
}

function markers({ host }: WalHarness): string[] {
  return host.storage.names.list(WAL_DIRECTORY).filter((name) => markedFrameOf(name) > 0);
}

describe.each(["always", "everysec", "no"] as const)("with fsync %s", (sync) => {
  async function crashedIn(segment: number): Promise<{ machine: WalHarness; last: number }> {
    const machine = new WalHarness(1, { sync });
    const last = await fill(machine, await machine.open(), segment);
    await machine.world.advance(100);
    expect(markers(machine)).toHaveLength(1);
    machine.host.powerCut();
    return { machine, last };
  }

  test.each(["deleted", "emptied", "zeroed"])(
    "a newest segment that was %s is noticed",
    async (how) => {
      const { machine, last } = await crashedIn(3);
      const { storage } = machine.host;
      const path = segmentPath(machine, 3);
      const bytes = storage.contents(path);
      if (how === "deleted") storage.names.remove(path);
      else storage.putFile(path, Buffer.alloc(how === "zeroed" ? bytes.length : 0));
      for (let start = 0; start < 2; start++)
        await expect(machine.open()).rejects.toMatchObject(LOST);
      storage.putFile(path, bytes);
      expect((await machine.open()).replayed.shard(1).last).toBe(last);
    },
  );

  test("a log without a marker opens, and has one from then on", async () => {
    const { machine, last } = await crashedIn(3);
    const { names } = machine.host.storage;
    for (const name of markers(machine)) names.remove(`${WAL_DIRECTORY}/${name}`);
    const { wal, replayed } = await machine.open();
    expect(replayed.shard(1).last).toBe(last);
    machine.host.powerCut();
    names.remove(segmentPath(machine, wal.activeSegment));
    await expect(machine.open()).rejects.toMatchObject(LOST);
  });

  test("a marker that an older release has left behind is harmless", async () => {
    const { machine } = await crashedIn(2);
    const { storage } = machine.host;
    const [old] = markers(machine);
    const open = await machine.open();
    const last = await fill(machine, open, 6);
    open.wal.setFloor(1, last - 1);
    await machine.world.advance(100);
    await machine.close(open);
    storage.names.remove(`${WAL_DIRECTORY}/${markers(machine)[0]!}`);
    storage.putFile(`${WAL_DIRECTORY}/${old!}`, Buffer.alloc(0));
    expect((await machine.open()).replayed.shard(1).last).toBe(last);
    expect(markers(machine)).toEqual([expect.not.stringContaining(old!)]);
  });

  test("a power failure while the marker moves raises no alarm", async () => {
    const seen = new Set<number>();
    for (let step = 0; step < 60; step++) {
      const machine = new WalHarness(step, { sync });
      const open = await machine.open();
      await fill(machine, open, 2);
      await machine.world.advance(step / 4);
      machine.host.powerCut();
      seen.add(markers(machine).length);
      await machine.open();
    }
    expect(seen).toEqual(new Set([0, 1]));
  });
});

test("a marker without any segment means that the log is lost", async () => {
  const machine = new WalHarness(1);
  const open = await machine.open();
  await fill(machine, open, 2);
  await machine.close(open);
  for (const path of machine.files()) machine.host.storage.names.remove(path);
  await expect(machine.open()).rejects.toMatchObject({ code: "LOG_LOST" });
});

test("a marker that finds the disk full does not stop the log, and is written later", async () => {
  const machine = new WalHarness(1);
  const open = await machine.open();
  await machine.world.advance(100);
  machine.host.storage.failNext("open", "ENOSPC", 1, ".reached");
  await fill(machine, open, 2);
  await machine.world.advance(2_000);
  expect(open.events.failures).toEqual([]);
  expect(markers(machine)).toHaveLength(1);
});
