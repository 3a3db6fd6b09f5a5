// Tests snapshot files on an in-memory disk, including two that are written concurrently.
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import type { DiskFile } from "../../platform/disk.ts";
import { MemoryDisk } from "../../platform/system/memory-disk.ts";
import { nodeScheduler } from "../../platform/system/node-scheduler.ts";
import { type SnapshotFile, SnapshotStore } from "./snapshot-store.ts";

let store: SnapshotStore;

beforeEach(async () => {
  store = new SnapshotStore(new MemoryDisk(), nodeScheduler, "/snapshots");
  await store.open();
});

async function textOf(file: SnapshotFile): Promise<string> {
  let text = "";
  const add = (bytes: Uint8Array): void => void (text += Buffer.from(bytes).toString());
  return store.read(file, { add, finish: () => text });
}

test("saving and receiving the same snapshot concurrently leaves complete files", async () => {
  const saved = await store.createWriter(7, 1);
  await saved.write(Buffer.from("saved here"));
  const received = await store.createWriter(7, 1);
  await received.write(Buffer.from("from "));
  const file = await saved.finish();
  await received.write(Buffer.from("another"));
  expect(await textOf(file)).toBe("saved here");
  await received.finish();
  expect(await textOf(file)).toBe("from another");
});

test("discarding a file does not remove another one for the same snapshot", async () => {
  const first = await store.createWriter(7, 1);
  const second = await store.createWriter(7, 1);
  await first.discard();
  await second.write(Buffer.from("second"));
  expect(await textOf(await second.finish())).toBe("second");
});

test("syncs a large file as it grows, and reports a failed sync", async () => {
  changeLimits({ snapshotUnsyncedBytesMax: 10 });
  onTestFinished(() => changeLimits({}));
  const disk = new MemoryDisk();
  const open = vi.spyOn(disk, "open");
  const own = new SnapshotStore(disk, nodeScheduler, "/snapshots");
  await own.open();
  const writer = await own.createWriter(7, 1);
  const sync = vi.spyOn((await open.mock.results[0]!.value) as DiskFile, "sync");
  for (let piece = 0; piece < 9; piece++) await writer.write(Buffer.from("123"));
  expect(sync).toHaveBeenCalledTimes(4);
  sync.mockImplementationOnce((done) => done(new Error("EIO"), 0));
  await writer.write(Buffer.from("123"));
  await expect(writer.finish()).rejects.toThrow("EIO");
});

test("releases the state if the file cannot be created", async () => {
  vi.spyOn(store, "createWriter").mockRejectedValueOnce(new Error("EMFILE"));
  const stream = { meta: { index: 7, term: 1 }, release: vi.fn<() => void>() };
  await expect(store.save(stream as never)).rejects.toThrow("EMFILE");
  expect(stream.release).toHaveBeenCalledOnce();
});
