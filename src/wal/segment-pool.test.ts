// Tests the pool of spare files alone, for interleavings that a whole WAL rarely produces.
import { expect, test } from "vitest";
import { SimWorld } from "../platform/simulated/sim-world.ts";
import { SegmentPool } from "./segment-pool.ts";

const SEGMENT_BYTES = 16 * 1024;

test("files that return during a check of a full disk become spares", async () => {
  const world = new SimWorld(1);
  const process = world.host("a").start();
  await world.settle(process.disk.makeDirectory("/log"));
  const retained: string[] = [];
  const settings = { segmentBytes: SEGMENT_BYTES, dsync: false };
  const pool = new SegmentPool(process, "/log", settings, {
    onSpareChanged: () => {},
    onDiskFull: () => {
      const path = retained.pop();
      if (path !== undefined) void pool.idle().then(() => pool.recycle(path));
      return path !== undefined;
    },
    onPoolFailed: (what, path) => expect.unreachable(`cannot ${what} ${path}`),
  });
  for (let count = 0; count < 6; count++)
    retained.push((await world.settle(pool.createFirst(SEGMENT_BYTES))).path);
  pool.keptBytes = Infinity;
  pool.requestSpare(SEGMENT_BYTES);
  // The pool keeps five files, so it removes the sixth, which the full disk then releases.
  for (const path of retained.splice(1)) void pool.recycle(path);
  expect(await world.runUntil(() => pool.readyCount > 0, 5_000)).toBe(true);
});

test("preallocation yields to a slowly written WAL, but stays ahead of a fast one", async () => {
  const segmentBytes = 4 * 1024 * 1024;
  const msToPrepare = async (walBytesPerPause) => {
    const world = new SimWorld(1);
    const process = world.host("a").start();
    await world.settle(process.disk.makeDirectory("/log"));
    const scheduler = {
      after: (ms, callback) => {
        pool.writtenBytes += walBytesPerPause;
        return process.scheduler.after(ms, callback);
      },
    };
    const environment = { disk: process.disk, clock: process.clock, scheduler };
    const events = {
      onSpareChanged() {},
      onDiskFull: () => false,
      onPoolFailed: expect.unreachable,
    };
    const pool = new SegmentPool(environment, "/log", { segmentBytes, dsync: true }, events);
    const startMs = process.clock.monotonicMs();
    pool.replenish();
    expect(await world.runUntil(() => pool.isNextPreallocated, 60_000)).toBe(true);
    return process.clock.monotonicMs() - startMs;
  };
  const idleMs = await msToPrepare(0);
  expect(await msToPrepare(64 * 1024)).toBe(idleMs);
  expect(await msToPrepare(512)).toBeGreaterThan(4 * idleMs);
});
