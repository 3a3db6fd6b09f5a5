// Tests that a shard is removed only after its own Raft log has established that it is empty and
// will stay empty.
import { expect, test } from "vitest";
import { endShardArguments, endShardCommand } from "../../../commands/internal/end-shard.ts";
import { ShardTester } from "../../../replica/testing/shard-tester.ts";
import {
  DONE,
  releaseSlots,
  lock,
  migrateSlots,
  slot,
  importSlots,
} from "../../../replica/testing/migration-scenario.ts";
import { ShardedCluster, MACHINES } from "../../testing/sharded-cluster.ts";
import { withoutShard } from "../shard-plan.ts";
import { internalsOf } from "../../../replica/testing/internals.ts";

const NO = ":0\r\n";
const KEYS = 120;

test("a shard ends only when it is empty, and imports no slots afterward", () => {
  const [first, second] = [new ShardTester(1), new ShardTester(2)];
  const end = (shard: ShardTester): string => shard.apply(endShardCommand, endShardArguments(2));
  const held = lock(first, second, [slot("a")]);
  importSlots(first, second, held);
  expect([end(first), end(second)]).toEqual([NO, NO]);
  releaseSlots(first, held);
  migrateSlots(second, first, [slot("a")]);
  expect([end(first), end(second)]).toEqual([DONE, DONE]);
  second.restart();
  expect(importSlots(first, second, lock(first, second, [slot("b")]))).not.toBe(DONE);
  expect(second.leader.keyspace.ownership.count).toBe(0);
});

test("a node with a stale plan loses no keys to a shard that is being removed", async () => {
  const cluster = await ShardedCluster.of(1);
  const { world } = cluster;
  const keys = Array.from({ length: KEYS }, (_, at) => `key${at}`);
  await cluster.run(1, "mset", ...keys.flatMap((key) => [key, "1"]));
  const first = cluster.leader();
  const [other, stale] = MACHINES.filter((number) => number !== first) as [number, number];
  await cluster.transferLeadership(2, other);
  await cluster.transferLeadership(3, other);
  world.fabric.cut(`n${first}`, `n${stale}`);
  await cluster.changePlan((plan) => withoutShard(plan, 3)!);
  await cluster.until("it is empty", () => cluster.slotsAt(first, 3) === 0);
  const { raft } = internalsOf(cluster.replicaAt(first, 1));
  const { lastIndex } = raft;
  await cluster.until("it is about to go", () => raft.lastIndex > lastIndex);
  world.fabric.clog(`n${first}`, `n${other}`, 50);
  await cluster.transferLeadership(2, stale);
  await world.advance(3_000);
  world.fabric.healAll();
  const isGone = (number: number): boolean => !cluster.nodeOf(number).shards.has(3);
  await cluster.until("all have dropped it", () => MACHINES.every(isGone));
  expect(await cluster.run(first, "exists", ...keys)).toBe(`:${KEYS}\r\n`);
});
