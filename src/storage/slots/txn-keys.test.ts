// Tests the changes of a cross-shard transaction on a shard with corrupt hash table leaves.
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { corruptValue } from "../disk/value-log.ts";
import { ShardKeyspace } from "../shard-keyspace.ts";
import { checkStore } from "../testing/check-store.ts";
import { ColdKeyspace } from "../testing/cold-keyspace.ts";
import { KeyspaceTester } from "../testing/keyspace-tester.ts";
import { writeChanges } from "./txn-changes.ts";

const SEEDS = { seed0: 1, seed1: 2 };

test("only a replica without peers leaves out the keys of corrupt leaves", () => {
  const [source, target] = [new ShardKeyspace(SEEDS), new ColdKeyspace(SEEDS)];
  for (const key of "ab") new KeyspaceTester(source).put(0, key, "new");
  const tester = new KeyspaceTester(target);
  for (const key of "ac") tester.put(0, key, "old");
  target.offloadAll();
  const bytes = Buffer.from("ab");
  const names = { bytes, view: viewOf(bytes), offsets: [0, 1], lengths: [1, 1], keys: 2 };
  const changes = writeChanges({
    databaseChanges: [],
    removed: [{ database: 0, key: Buffer.from("c") }],
    content: source.txnKeys.read(names, Infinity)!,
    lost: [],
  });
  const readNow = target.log.readNow.bind(target.log);
  target.log.readNow = (location) => {
    throw corruptValue(location);
  };
  expect(() => target.txnKeys.applyChanges(changes)).toThrow("corrupt");
  target.store.residency!.reader.onlyReplica = {
    isOnlyReplica: () => true,
    isOnlyVoter: () => true,
    onValueLost() {},
    salvage: () => false,
  };
  target.txnKeys.applyChanges(changes);
  expect(() => tester.read(0, "a")).toThrow("corrupt");
  target.log.readNow = readNow;
  expect(tester.read(0, "b")).toMatchObject({ value: "new" });
  checkStore(target.store);
});
