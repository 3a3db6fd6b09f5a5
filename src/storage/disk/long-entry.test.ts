// Tests writing small and very large collections to the value log as whole values, as a node does
// until the feature level allows pages.
import { expect, onTestFinished, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { checkStore } from "../testing/check-store.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { ENTRY_HEAD_BYTES } from "./value-log.ts";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";
import { bytesOf, load, push, save, SEEDS } from "../testing/cold-snapshots.ts";

const MIB = 1024 * 1024;
const SCANS = 4;

function withoutPages(): ColdKeyspace {
  const keyspace = new ColdKeyspace(SEEDS);
  keyspace.offloadsAutomatically = false;
  keyspace.log.allowsPages = () => false;
  return keyspace;
}

/** Creates a keyspace with many short strings, and lists that are large enough to be trees. */
function fill(lists: number, elements: number, elementBytes: number): ColdKeyspace {
  const keyspace = withoutPages();
  const tester = new KeyspaceTester(keyspace);
  const element = Buffer.alloc(elementBytes, "e");
  for (let key = 0; key < 1_000; key++) tester.put(0, `{t}${key}`, "short");
  for (let list = 0; list < lists; list++) push(keyspace, 0, `{t}list${list}`, element, elements);
  keyspace.writeIndex = 1;
  return keyspace;
}

test("a snapshot writes only the collections that have changed", async () => {
  const keyspace = fill(50, 100, 100);
  expect(bytesOf(await save(keyspace))).toBeLessThan(50_000);
  const before = keyspace.log.writtenBytes;
  expect(before).toBeGreaterThan(50 * 100 * 100);
  keyspace.writeIndex = 2;
  push(keyspace, 0, "{t}list7", Buffer.from("new"));
  const loaded = load(keyspace, await save(keyspace));
  expect(keyspace.log.writtenBytes - before).toBeLessThan(2 * 100 * 100);
  expect(loaded.digest(true)).toBe(keyspace.digest(true));
  checkStore(keyspace.store);
});

test("a snapshot has a large collection as of its start, despite later writes", async () => {
  const keyspace = fill(3, 50, 100_000);
  const expected = keyspace.digest(true);
  const stream = keyspace.pin(true, true);
  const chunks: Buffer[] = [];
  let changes = 0;
  for (;;) {
    const state = { isWritten: false };
    const write = async (): Promise<void> => {
      await stream.prepare();
      state.isWritten = true;
    };
    const written = write();
    while (!state.isWritten) {
      keyspace.writeIndex++;
      push(keyspace, 0, `{t}list${changes++ % 3}`, Buffer.alloc(70_000, "new"));
      await Promise.resolve();
    }
    await written;
    const room = Buffer.alloc(4096);
    const length = stream.next(room);
    if (length === 0) break;
    chunks.push(room.subarray(0, length));
  }
  expect(changes).toBeGreaterThan(20);
  expect(bytesOf(chunks)).toBeLessThan(50_000);
  expect(load(keyspace, chunks).digest(true)).toBe(expected);
  checkStore(keyspace.store);
});

test.each([
  { isChanged: true, bytesMin: 5 * MIB - 300_000, bytesMax: 10 * MIB },
  { isChanged: false, bytesMin: 0, bytesMax: MIB },
])("a large collection is offloaded unless it changes (changed: $isChanged)", async (wanted) => {
  const keyspace = fill(1, 50, 100_000);
  const cooler = keyspace.offloader!;
  for (const end = cooler.scanCount + SCANS; cooler.scanCount < end;) {
    const cooled = cooler.offload(Infinity);
    keyspace.writeIndex++;
    if (wanted.isChanged) push(keyspace, 0, "{t}list0", Buffer.from("new"));
    await cooled;
  }
  while (keyspace.cleanStep(1_000));
  const { liveBytes } = keyspace.stats();
  expect(liveBytes).toBeGreaterThan(wanted.bytesMin);
  expect(liveBytes).toBeLessThan(wanted.bytesMax);
  const loaded = load(keyspace, await save(keyspace));
  expect(loaded.digest(true)).toBe(keyspace.digest(true));
  checkStore(keyspace.store);
});

test("a key can be removed or flushed while its large value is being written", async () => {
  for (const act of ["remove", "flush"] as const) {
    const keyspace = fill(1, 50, 100_000);
    const tester = new KeyspaceTester(keyspace);
    for (const end = keyspace.offloader!.scanCount + SCANS; keyspace.offloader!.scanCount < end;) {
      const cooled = keyspace.offloader!.offload(Infinity);
      keyspace.writeIndex++;
      if (act === "flush") keyspace.flush(0);
      else tester.remove(0, "{t}list0");
      while (keyspace.cleanStep(1_000));
      await cooled;
    }
    expect(keyspace.size(0)).toBe(act === "flush" ? 0 : 1_000);
    checkStore(keyspace.store);
  }
});

test("a value of the maximum size is offloaded, and a larger one stays in memory", async () => {
  onTestFinished(() => changeLimits({}));
  changeLimits({ valueEntryBytesMax: 2 * MIB });
  const keyspace = fill(0, 0, 0);
  const tester = new KeyspaceTester(keyspace);
  const longest = "v".repeat(2 * MIB - ENTRY_HEAD_BYTES - 1);
  tester.put(0, "a", longest);
  tester.put(0, "b", `${longest}w`);
  const cooler = keyspace.offloader!;
  for (const end = cooler.scanCount + 2 * SCANS; cooler.scanCount < end;)
    await cooler.offload(Infinity);
  const { log } = keyspace;
  const before = log.reads;
  expect(tester.read(0, "b")?.value === `${longest}w`).toBe(true);
  expect(log.reads).toBe(before);
  expect(tester.read(0, "a")?.value === longest).toBe(true);
  expect(log.reads).toBeGreaterThan(before);
  const loaded = load(keyspace, await save(keyspace));
  expect(loaded.digest(true)).toBe(keyspace.digest(true));
});

test.each([
  { size: "small", elementBytes: 100, writes: 0 },
  { size: "small", elementBytes: 100, writes: 3 },
  { size: "large", elementBytes: 30_000, writes: 0 },
  { size: "large", elementBytes: 30_000, writes: 2 },
  // Only the write of the header fails.
  { size: "large", elementBytes: 30_000, writes: 3 },
])(
  "a snapshot of $size collections that fails after $writes writes leaves no reservation",
  async ({ elementBytes, writes }) => {
    const keyspace = withoutPages();
    const element = Buffer.alloc(elementBytes, "e");
    for (let list = 0; list < 5; list++) push(keyspace, 0, `{t}list${list}`, element, 50);
    keyspace.writeIndex = 1;
    keyspace.log.writesLeft = writes;
    const stream = keyspace.pin(true, true);
    const drain = async (): Promise<void> => {
      do await stream.prepare();
      while (stream.next(Buffer.alloc(4096)) > 0);
    };
    await expect(drain()).rejects.toThrow("no space left");
    stream.release();
    expect(keyspace.log.unwrittenBytes).toBe(0);
    keyspace.log.writesLeft = Infinity;
    expect(load(keyspace, await save(keyspace)).digest(true)).toBe(keyspace.digest(true));
    checkStore(keyspace.store);
  },
);

test("a snapshot that is released before its writes leaves no reservation", () => {
  const keyspace = fill(1, 50, 100);
  const stream = keyspace.pin(true, true);
  stream.next(Buffer.alloc(4096));
  expect(keyspace.log.unwrittenBytes).toBeGreaterThan(0);
  stream.release();
  expect(keyspace.log.unwrittenBytes).toBe(0);
});

test("a snapshot that is released during a large write leaves no reservation", async () => {
  const keyspace = withoutPages();
  push(keyspace, 0, "list", Buffer.alloc(100_000, "e"), 50);
  keyspace.writeIndex = 1;
  const stream = keyspace.pin(true, true);
  stream.next(Buffer.alloc(4096));
  const writing = stream.prepare();
  await Promise.resolve();
  expect(keyspace.log.unwrittenBytes).toBeGreaterThan(MIB);
  stream.release();
  await writing;
  expect(keyspace.log.unwrittenBytes).toBe(0);
});
