// Tests how a node tells its own use of the disk from that of another program.
import { expect, test } from "vitest";
import type { Wal } from "../../wal/wal.ts";
import type { LocalShards } from "../local-shards.ts";
import { SnapshotSpace } from "./snapshot-space.ts";

const MIB = 1024 * 1024;

/** Returns a function that reviews one shard without a snapshot. All sizes are in MiB. */
function reviewer() {
  const wal = { options: { segmentBytes: 64 * MIB }, fileBytes: 0, usedBytes: 0, segmentCount: 1 };
  const shard = { maintenance: { snapshotBytes: 0 }, snapshots: { newest: null, writtenBytes: 0 } };
  const shards = new Map([[1, shard]]);
  const space = new SnapshotSpace(wal as unknown as Wal, shards as unknown as LocalShards);
  return (sizes: { data: number; log: number; free: number }) => {
    wal.fileBytes = sizes.log * MIB;
    shard.maintenance.snapshotBytes = sizes.data * MIB;
    const freeBytes = sizes.free * MIB;
    const disk = { freeBytes, reserveBytes: 4 * MIB, releasedBytes: 0, holdsLog: true };
    space.onMeasured(disk);
    space.review(disk);
    return space;
  };
}

test("new data is rejected if a new file of the WAL has taken the space for snapshots", () => {
  const review = reviewer();
  expect(review({ data: 90, log: 256, free: 140 })).toMatchObject({
    isUsedUp: false,
    isKept: true,
  });
  expect(review({ data: 95, log: 320, free: 76 })).toMatchObject({ isUsedUp: true, isKept: true });
});

test("new data is accepted if another program has taken that space", () => {
  const review = reviewer();
  review({ data: 90, log: 256, free: 140 });
  expect(review({ data: 95, log: 256, free: 0 })).toMatchObject({ isUsedUp: false, isKept: false });
});

test("a node that starts without that space is overfull once its data grows by a segment", () => {
  const review = reviewer();
  expect(review({ data: 130, log: 256, free: 120 }).isOverfull).toBe(false);
  expect(review({ data: 190, log: 256, free: 120 }).isOverfull).toBe(false);
  expect(review({ data: 200, log: 320, free: 56 }).isOverfull).toBe(true);
});
