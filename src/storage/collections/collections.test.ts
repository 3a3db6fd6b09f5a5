// Tests collection trees at the boundaries of leaves: full, empty and skipped ones. The behavior of
// commands is tested in test/conformance.
import { expect, test } from "vitest";
import { NO_EXPIRY } from "../keyspace.ts";
import { checkStore } from "../testing/check-store.ts";
import { bytesOf } from "../testing/value-reader.ts";
import { halfSipHash13 } from "../tables/half-sip-hash.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { SnapshotLoader } from "../snapshots/snapshot-loader.ts";

type KeyArgs = readonly [number, Uint8Array, DataView, number, number];

const make = (): ShardKeyspace => new ShardKeyspace({ seed0: 5, seed1: 9 });

/** Adds a member whose name contains its score. */
function add(keyspace: ShardKeyspace, score: number): void {
  const key = bytesOf("scores");
  const member = bytesOf(`member of ${score}`);
  const zset = keyspace.sortedSets.get(0);
  zset.open(0, key.bytes, key.view, 0, key.length, keyspace.find(0, key.view, 0, key.length));
  zset.put(score, member.bytes, member.view, 0, member.length);
}

test("adds leaves before a leaf whose first entries were removed", () => {
  const keyspace = make();
  keyspace.writeIndex = 1;
  const key = bytesOf("scores");
  const zset = keyspace.sortedSets.get(0);
  for (let score = 1; score <= 3000; score++) add(keyspace, score * 1000);
  for (let round = 0; round < 300; round++) {
    zset.open(0, key.bytes, key.view, 0, key.length, keyspace.find(0, key.view, 0, key.length));
    zset.first();
    const gone = zset.score;
    zset.remove();
    const first = zset.score;
    // Nearly fill the leaf after its first entry, and then insert before that entry.
    for (let part = 1; part <= 1 + (round % 11); part++) add(keyspace, first + part + round / 512);
    add(keyspace, (gone + first) / 2);
    checkStore(keyspace.store);
  }
  expect(zset.count).toBeGreaterThan(2500);
});

test("removing an element moves the cursor to the next one, even across leaves", () => {
  const keyspace = make();
  const key = bytesOf("scores");
  const zset = keyspace.sortedSets.get(0);
  for (let score = 0; score < 1000; score++) add(keyspace, score);
  for (let from = 900; from >= 100; from -= 40) {
    zset.open(0, key.bytes, key.view, 0, key.length, keyspace.find(0, key.view, 0, key.length));
    zset.seekIndex(from);
    for (let score = from; score < from + 30; score++) {
      expect(zset.score).toBe(score);
      zset.remove();
    }
    expect(zset.score).toBe(from + 30);
    checkStore(keyspace.store);
  }
  zset.seekIndex(zset.count - 1);
  zset.remove();
  expect(zset.isAtEnd).toBe(true);
});

test("shrinking values to zero length preserves their fields", () => {
  const keyspace = make();
  const key = bytesOf("fields");
  const hash = keyspace.hashes.get(0);
  const put = (number: number, text: string): boolean => {
    const field = bytesOf(`field ${number}`);
    const value = bytesOf(text);
    hash.open(0, key.bytes, key.view, 0, key.length, keyspace.find(0, key.view, 0, key.length));
    const args = [field.bytes, field.view, 0, field.length] as const;
    return hash.put(...args, value.bytes, value.view, 0, value.length, NO_EXPIRY);
  };
  for (let number = 0; number < 100; number++) expect(put(number, "x".repeat(200))).toBe(true);
  for (let number = 0; number < 100; number++) expect(put(number, "")).toBe(false);
  for (let number = 0; number < 100; number++) expect(put(number, "y")).toBe(false);
  expect(hash.count).toBe(100);
  checkStore(keyspace.store);
});

test.each([
  { name: "all", hash: halfSipHash13 },
  { name: "very few", hash: (_: DataView, _offset: number, length: number) => length % 5 },
])(
  "large values with long and expiring elements survive a snapshot; distinct hashes: $name",
  ({ hash }) => {
    const keyspace = new ShardKeyspace({ seed0: 5, seed1: 9, hash });
    const [scores, fields] = [bytesOf("scores"), bytesOf("fields")];
    const keyArgs = [scores, fields].map(
      ({ bytes, view, length }) => [0, bytes, view, 0, length] as const,
    ) as [KeyArgs, KeyArgs];
    for (let number = 0; number < 1500; number++) {
      const isLong = number % 100 === 7;
      const name = bytesOf(`${number}`.padEnd(isLong ? 300 + number : 0, "x"));
      const zset = keyspace.sortedSets.get(0);
      zset.open(...keyArgs[0], keyspace.find(0, scores.view, 0, scores.length));
      zset.put((number * 7919) % 1009, name.bytes, name.view, 0, name.length);
      const map = keyspace.hashes.get(0);
      map.open(...keyArgs[1], keyspace.find(0, fields.view, 0, fields.length));
      const args = [name.bytes, name.view, 0, name.length] as const;
      map.put(...args, ...args, number % 3 === 0 ? 1e12 + number : NO_EXPIRY);
    }
    const loaded = new ShardKeyspace({ seed0: 5, seed1: 9, hash });
    const loader = new SnapshotLoader(loaded);
    const stream = keyspace.pin();
    const target = Buffer.alloc(4096);
    for (let length = stream.next(target); length > 0; length = stream.next(target)) {
      loader.add(target.subarray(0, length));
    }
    loader.finish();
    checkStore(loaded.store);
    expect(loaded.digest(true)).toBe(keyspace.digest(true));
  },
);
