// Tests keys that change while their values are being read from the value log. A read must not
// install a stale value.
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";

const KEYS = ["a", "b", "c"];
const SEEDS = { seed0: 5, seed1: 9 };
const bytes = Buffer.from(KEYS.join(""));
const view = viewOf(bytes);

/** Moves or copies the value of one key to another key in database 0. */
function transfer(keyspace: ShardKeyspace, from: number, to: number, moves: boolean): void {
  keyspace.find(0, view, from, 1);
  keyspace.transfer(0, bytes, view, from, 1, 0, bytes, view, to, 1, moves);
}

test.each<{ name: string; change: (keyspace: ShardKeyspace, tester: KeyspaceTester) => void }>([
  { name: "nothing changes", change: () => {} },
  { name: "a key is removed", change: (_, tester) => tester.remove(0, "a") },
  { name: "a key is overwritten", change: (_, tester) => tester.put(0, "a", "new") },
  { name: "a key gets an expiration time", change: (_, tester) => tester.setExpiry(0, "a", 5_000) },
  { name: "a key is renamed to another", change: (keyspace) => transfer(keyspace, 0, 1, true) },
  { name: "a key is copied to another", change: (keyspace) => transfer(keyspace, 0, 1, false) },
  { name: "the database is flushed", change: (keyspace) => keyspace.flush(0) },
  { name: "the database is swapped", change: (keyspace) => keyspace.swap(0, 1) },
  {
    name: "the database is flushed and a key is set again",
    change: (keyspace, tester) => {
      keyspace.flush(0);
      tester.put(0, "a", "new");
    },
  },
  {
    name: "a key is overwritten and offloaded again",
    change: (keyspace, tester) => {
      tester.put(0, "a", "other".repeat(100));
      if (keyspace instanceof ColdKeyspace) keyspace.offloadAll();
    },
  },
])("the state is correct if values are being loaded and $name", async ({ change }) => {
  const [cold, plain] = [new ColdKeyspace(SEEDS), new ShardKeyspace(SEEDS)];
  for (const keyspace of [cold, plain]) {
    const tester = new KeyspaceTester(keyspace);
    for (const key of KEYS) tester.put(0, key, key.repeat(500));
    tester.put(1, "a", "elsewhere".repeat(50));
  }
  cold.offloadAll();
  const arrivals = KEYS.map((_, at) => cold.fetch(0, view, at, 1)!);
  expect(arrivals).not.toContain(null);
  for (const keyspace of [cold, plain]) {
    keyspace.writeIndex++;
    change(keyspace, new KeyspaceTester(keyspace));
  }
  await Promise.all(arrivals);
  expect(cold.digest(true)).toBe(plain.digest(true));
  const [here, there] = [cold, plain].map((keyspace) => new KeyspaceTester(keyspace));
  for (const key of KEYS) expect(here!.read(0, key)).toEqual(there!.read(0, key));
});
