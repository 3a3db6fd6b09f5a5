// Tests that the steps of a slot migration do not read the value log synchronously.
import { expect, test, vi } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { slotOf } from "../../base/slot.ts";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { readLeavesAhead, readSlotsAhead } from "./slot-read-ahead.ts";

const KEYS = 600;
const SLOT = slotOf(viewOf(Buffer.from("a")), 0, 1);
const LOCK = { move: 1, to: 2, slots: [SLOT] };

/** Returns a keyspace that is all on disk. Half of the keys in `SLOT` have an expiration time. */
function setUp() {
  const keyspace = new ColdKeyspace({ seed0: 5, seed1: 9 });
  keyspace.offloadsAutomatically = false;
  const tester = new KeyspaceTester(keyspace);
  for (let key = 0; key < KEYS; key++) {
    tester.put(0, `{a}${key}`, `${key}`.repeat(key % 3 === 0 ? 1 : 400));
    if (key % 2 === 0) tester.setExpiry(0, `{a}${key}`, 9e12);
  }
  tester.put(0, "b", "stays");
  const content = Buffer.from(keyspace.slotMigrator.read([SLOT]));
  keyspace.offloadAll();
  expect(keyspace.store.tableGrowth.coldLeaves).toBeGreaterThan(2);
  return { keyspace, store: keyspace.store, slotMigrator: keyspace.slotMigrator, content };
}

test("slots that were read ahead are measured and exported from memory", async () => {
  const { store, slotMigrator, content } = setUp();
  const readNow = vi.spyOn(store.residency!.reader, "readNow");
  await readLeavesAhead(store, [SLOT], 0);
  expect(readLeavesAhead(store, [SLOT], 0)).toBeNull();
  expect(slotMigrator.bytesOf([SLOT])).toBe(content.length);
  await readSlotsAhead(store, [SLOT]);
  expect(readSlotsAhead(store, [SLOT])).toBeNull();
  expect(content.equals(slotMigrator.read([SLOT]))).toBe(true);
  expect(readNow).not.toHaveBeenCalled();
});

test("a key that is written during the read keeps its new value", async () => {
  const { keyspace, store } = setUp();
  await readLeavesAhead(store, [SLOT], 0);
  const reading = readSlotsAhead(store, [SLOT]);
  const tester = new KeyspaceTester(keyspace);
  keyspace.writeIndex++;
  tester.put(0, "{a}1", "new");
  const written = tester.read(0, "{a}1");
  await reading;
  expect(tester.read(0, "{a}1")).toEqual(written);
});

test("locking and dropping cold slots reads nothing, and keeps the counts", () => {
  const { keyspace, store, slotMigrator } = setUp();
  const { reads } = keyspace.log;
  slotMigrator.lock(LOCK);
  slotMigrator.dropSlots(LOCK);
  expect(keyspace.log.reads).toBe(reads);
  expect(store.databases[0]).toMatchObject({ keys: 1, keysWithExpiry: 0 });
  expect(store.tableGrowth.coldLeaves).toBe(1);
});

test("keys that are loaded into a locked slot expire only after it is unlocked", async () => {
  const { store, slotMigrator } = setUp();
  slotMigrator.lock(LOCK);
  await readSlotsAhead(store, [SLOT]);
  expect(store.expiry.count).toBe(0);
  slotMigrator.unlock(LOCK);
  expect(store.expiry.count).toBe(KEYS / 2);
});
