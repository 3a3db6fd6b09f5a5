// Tests which snapshot the WAL starts after if one is saved while another is installed.
import { expect, test } from "vitest";
import type { Clock } from "../../platform/clock.ts";
import type { Replica } from "../replica.ts";
import type { SnapshotFile, SnapshotStore } from "./snapshot-store.ts";
import { type SnapshotHost, SnapshotManager } from "./snapshot-manager.ts";
import type { ReplicaSnapshotStream } from "./snapshot-stream.ts";

const SHARD = 1;
const clock: Clock = { monotonicMs: () => 0, wallMs: () => 0 };

function file(index: number): SnapshotFile {
  return { path: `${index}.snap`, index, term: 1, bytes: 1 };
}

/** A fixture in which the test decides when saves and syncs complete. */
class SnapshotFixture {
  readonly marks: number[] = [];
  readonly floors: number[] = [];
  readonly pruned: number[] = [];
  readonly syncs: (() => void)[] = [];
  saved: (file: SnapshotFile) => void = () => {};
  failed: (error: Error) => void = () => {};
  readonly snapshots: SnapshotManager;

  constructor() {
    const log: SnapshotHost = {
      appendSnapshotMetadata: (_shard, index) => this.marks.push(index),
      beforeSave: () => null,
      flushPages: () => null,
      freeBytesIfShort: () => null,
      setFloor: (_shard, index) => this.floors.push(index),
      sync: () => new Promise((resolve) => this.syncs.push(() => resolve(true))),
    };
    const store = {
      save: () => new Promise((...both) => ([this.saved, this.failed] = both)),
      prune: (index: number) => Promise.resolve(this.pruned.push(index)),
    };
    const keyspace = { store: { tableGrowth: { coldLeaves: 0 } } };
    const replica = { options: { shard: SHARD }, state: {}, keyspace } as Replica;
    const given = [replica, store as unknown as SnapshotStore, log, clock, file(5)] as const;
    this.snapshots = new SnapshotManager(...given);
    this.snapshots.stream = () => ({ meta: { shard: SHARD, index: 0 } }) as ReplicaSnapshotStream;
  }

  /** Completes all pending WAL syncs. */
  async sync(): Promise<void> {
    for (const resolve of this.syncs.splice(0)) resolve();
    await new Promise((resolve) => setImmediate(resolve));
  }
}

test("a save that ends after a newer snapshot is installed changes nothing", async () => {
  const fixture = new SnapshotFixture();
  const saving = fixture.snapshots.save();
  const adopting = fixture.snapshots.adopt(file(20));
  fixture.saved(file(10));
  await fixture.sync();
  await Promise.all([saving, adopting]);
  expect(fixture.marks).toEqual([20]);
  expect(fixture.floors).toEqual([20]);
  expect(fixture.snapshots.index).toBe(20);
});

test("an installed snapshot makes up for a failed save", async () => {
  const fixture = new SnapshotFixture();
  const saving = fixture.snapshots.save();
  fixture.failed(new Error("no space"));
  await expect(saving).rejects.toThrow("no space");
  expect(fixture.snapshots.view(0).lastOk).toBe(false);
  await Promise.all([fixture.snapshots.adopt(file(20)), fixture.sync()]);
  expect(fixture.snapshots.view(0).lastOk).toBe(true);
});

test("a save that ends first is superseded by the newer installed snapshot", async () => {
  const fixture = new SnapshotFixture();
  const saving = fixture.snapshots.save();
  fixture.saved(file(10));
  await Promise.resolve();
  await Promise.resolve();
  const adopting = fixture.snapshots.adopt(file(20));
  await fixture.sync();
  await Promise.all([saving, adopting]);
  expect(fixture.marks).toEqual([10, 20]);
  expect([fixture.floors, fixture.pruned]).toEqual([
    [10, 20],
    [10, 20],
  ]);
  expect(fixture.snapshots.index).toBe(20);
});
