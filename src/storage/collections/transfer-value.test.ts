// Tests that a long string changes owners without being copied, unless its old record is needed.
import { beforeEach, expect, test } from "vitest";
import { latin1, viewOf } from "../../base/bytes.ts";
import { NO_EXPIRY } from "../keyspace.ts";
import { KEY_AREA_BYTES, KEY_AREA_VALUE_MIN } from "../records/record.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { SnapshotLoader } from "../snapshots/snapshot-loader.ts";
import { checkStore } from "../testing/check-store.ts";
import { SEEDS } from "../testing/cold-snapshots.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";

const VALUE = "0123456789".repeat(KEY_AREA_VALUE_MIN).slice(0, KEY_AREA_VALUE_MIN);

let keyspace: ShardKeyspace;
let tester: KeyspaceTester;
beforeEach(() => {
  keyspace = new ShardKeyspace(SEEDS);
  tester = new KeyspaceTester(keyspace);
});

function move(from: string, to: string, fromDatabase = 0, toDatabase = 0): void {
  const keyOf = (text: string) => {
    const bytes = Buffer.from(text);
    return [bytes, viewOf(bytes), 0, bytes.length] as const;
  };
  keyspace.writeIndex++;
  keyspace.transfer(fromDatabase, ...keyOf(from), toDatabase, ...keyOf(to), true);
}

test.each([
  [VALUE.length, NO_EXPIRY],
  [VALUE.length, 5_000],
  [100_000, NO_EXPIRY],
  [600_000, 5_000],
])("a string of %d bytes that expires at %d stays in its record", (length, expireAt) => {
  const value = VALUE.repeat(40).slice(0, length);
  tester.put(0, "a", value, expireAt);
  tester.put(1, "taken", "old", 9_000);
  const ref = tester.find(0, "a");
  let [database, key] = [0, "a"];
  for (const next of ["k".repeat(KEY_AREA_BYTES), "", "taken", "b", "b"]) {
    const nextDatabase = key === next ? 2 : 1;
    move(key, next, database, nextDatabase);
    expect(tester.find(database, key)).toBe(0);
    [database, key] = [nextDatabase, next];
    expect(tester.find(database, key)).toBe(ref);
    expect(tester.keyOf(ref)).toBe(key);
    expect(tester.recordOf(ref)).toMatchObject({ value, expireAt, index: keyspace.writeIndex });
    checkStore(keyspace.store);
  }
  expect([0, 1, 2].map((number) => tester.keys(number))).toEqual([[], [], ["b"]]);
});

test("a key that exceeds the key area gets a copy", () => {
  const long = "k".repeat(KEY_AREA_BYTES + 1);
  tester.put(0, "a", VALUE);
  move("a", long);
  expect(tester.read(0, long)?.value).toBe(VALUE);
  move(long, "b");
  expect(tester.read(0, "b")?.value).toBe(VALUE);
  checkStore(keyspace.store);
});

test("a rollback restores both keys", () => {
  tester.put(0, "a", VALUE, 5_000);
  tester.put(0, "b", `${VALUE}b`);
  const digest = keyspace.digest(true);
  keyspace.begin();
  move("a", "b");
  keyspace.rollback();
  expect(keyspace.digest(true)).toBe(digest);
  checkStore(keyspace.store);
});

test("a snapshot in progress keeps the old key", () => {
  tester.put(0, "a", VALUE);
  const digest = keyspace.digest(true);
  const chunks = keyspace.pin();
  move("a", "b");
  const loaded = new ShardKeyspace(SEEDS);
  const loader = new SnapshotLoader(loaded);
  const chunk = Buffer.alloc(4096);
  for (let length; (length = chunks.next(chunk)) > 0;) loader.add(chunk.subarray(0, length));
  loader.finish();
  expect(loaded.digest(true)).toBe(digest);
  expect(tester.read(0, "b")?.value).toBe(VALUE);
});

test("listeners see the new key and then the removal", () => {
  const calls: string[] = [];
  const note = (name: string) => (_: number, key: Uint8Array) =>
    void calls.push(`${name} ${latin1(key)}`);
  tester.put(0, "a", VALUE);
  const [put, removed, expired] = [note("put"), note("removed"), note("expired")];
  keyspace.store.listener = { wantsPuts: true, put, removed, expired, fieldExpired: expired };
  move("a", "b");
  expect(calls).toEqual(["put b", "removed a"]);
});
