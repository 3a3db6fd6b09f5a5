// Tests cross-shard transactions with long outages, contention for one key, and shards that cannot
// make progress.
import { expect, test } from "vitest";
import { ShardedCluster, MACHINES } from "../testing/sharded-cluster.ts";
import { coordinatorTxnId } from "../../commands/internal/txn-format.ts";
import { prepareArguments, prepareTxnCommand } from "../../commands/internal/txn-steps.ts";
import { withoutShard, withSlotsAt } from "../rebalance/shard-plan.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

const OK = "+OK\r\n";
const KEYS = Array.from({ length: 10 }, (_, at) => `${at}`);

test.each([2, 3, 5])(
  "an acknowledged transaction is complete after a long power loss, seed %i",
  async (seed) => {
    const cluster = await ShardedCluster.of(seed);
    // Keys with an expiration make a new leader propose its time first.
    for (const key of KEYS) await cluster.run(1, "set", `ttl${key}`, "x", "ex", "864000");
    expect(await cluster.run(1 + (seed % 3), "mset", ...KEYS.flatMap((key) => [key, "1"]))).toBe(
      OK,
    );
    for (const number of MACHINES) cluster.powerCut(number);
    await cluster.world.advance(20 * 60_000);
    for (const number of MACHINES) {
      cluster.boot(number);
      await cluster.world.advance((seed * 97 * number) % 450);
    }
    await cluster.until("all are led", () => [1, 2, 3].every((id) => cluster.leaderOf(id) !== 0));
    await cluster.until("it is up", () => cluster.machine(2).node !== null);
    expect(await cluster.run(2, "exists", ...KEYS)).toBe(`:${KEYS.length}\r\n`);
  },
);

test("none of 200 clients that contend for one key is starved", async () => {
  const cluster = await ShardedCluster.of(1);
  const { world } = cluster;
  world.fabric.delayMs = { min: 4, max: 6 };
  const common = cluster.keyIn(2);
  const waitsMs: number[] = [];
  const replies = new Set<string>();
  const startMs = world.nowMs;
  // The common key is in the coordinator for half of the clients, and in a participant for the
  // rest.
  const work = async (place: number): Promise<void> => {
    const own = cluster.keyIn(place % 2 === 0 ? 1 : 3, place * 20);
    const client = cluster.client(1 + (place % 3));
    for (let round = 0; round < 3; round++) {
      const sinceMs = world.nowMs;
      replies.add(await client.run("mset", own, "1", common, "2"));
      waitsMs.push(world.nowMs - sinceMs);
    }
  };
  await world.settle(Promise.all(Array.from({ length: 200 }, (_, place) => work(place))), 60_000);
  expect([...replies]).toEqual([OK]);
  waitsMs.sort((left, right) => left - right);
  expect(waitsMs.at(-1)!).toBeLessThan(5 * waitsMs[waitsMs.length / 2]!);
  // In a participant, the key is locked for three commits and two messages between leaders: 40 ms.
  expect(world.nowMs - startMs).toBeLessThan(300 * 50);
});

test("transactions that fail while no shard has a quorum leave no pending steps", async () => {
  const cluster = await ShardedCluster.of(1);
  cluster.kill(2);
  cluster.kill(3);
  for (let round = 0; round < 3; round++) {
    const sent = Array.from({ length: 20 }, () =>
      cluster.client(1).run("mset", "a", "1", "b", "2"),
    );
    for (const reply of await cluster.world.settle(Promise.all(sent), 60_000)) {
      expect(reply).toMatch(/^-(CLUSTERDOWN|UNCERTAIN) /u);
    }
  }
  await cluster.world.advance(20_000);
  expect(cluster.nodeOf(1).transactions.logs.openCount).toBe(0);
});

test("unlocks restored keys that were prepared in a future term of the coordinator", async () => {
  const cluster = await ShardedCluster.of(1);
  const key = cluster.keyIn(2);
  const loan = { ...coordinatorTxnId(3, 1_000, 1), below: Infinity };
  const args = prepareArguments(loan, 3, { keys: [Buffer.from(key)], system: [] });
  await cluster.world.settle(cluster.nodeOf(1).transactions.logs.run(2, prepareTxnCommand, args));
  expect(await cluster.run(1, "incr", key)).toBe(":1\r\n");
});

test("a shard whose leader has a full disk exports slots but imports none", async () => {
  const cluster = await ShardedCluster.of(1);
  const full = MACHINES.find((number) => number !== cluster.leader())!;
  await cluster.transferLeadership(2, full);
  await cluster.transferLeadership(3, cluster.leader());
  const before = cluster.slotsAt(full, 2);
  cluster.nodeOf(full).diskSpace.isLogFull = true;
  // Otherwise it would transfer leadership to a node with free disk space.
  internalsOf(cluster.replicaAt(full, 2)).raft.transferLeadership = () => false;
  await cluster.changePlan((plan) =>
    withSlotsAt(withSlotsAt(plan, 2, [[0, 9]])!, 3, [[6_000, 6_099]])!,
  );
  await cluster.world.advance(3_000);
  expect([cluster.leaderOf(2), cluster.slotsAt(full, 2)]).toEqual([full, before - 100]);
});

test("releases a lock that a late prepare has left in the only remaining shard", async () => {
  const cluster = await ShardedCluster.of(1, 2);
  await cluster.changePlan((plan) => withoutShard(plan, 2)!);
  const isOne = (number: number): boolean => !cluster.nodeOf(number).shards.isSharded;
  await cluster.until("one is left", () => MACHINES.every(isOne));
  const loan = { ...coordinatorTxnId(2, 1, 1_000), below: Infinity };
  const args = prepareArguments(loan, 2, { keys: [Buffer.from("key")], system: [] });
  await cluster.world.settle(cluster.nodeOf(1).transactions.logs.run(1, prepareTxnCommand, args));
  expect(await cluster.run(1, "incr", "key")).toBe(":1\r\n");
});

test("a coordinator shard can be removed while its leader waits for a participant", async () => {
  const cluster = await ShardedCluster.of(1);
  const [key, own] = [cluster.keyIn(2), cluster.keyIn(3)];
  // Lock the key for a coordinator that never responds.
  const loan = { ...coordinatorTxnId(99, 1, 1), below: Infinity };
  const args = prepareArguments(loan, 99, { keys: [Buffer.from(key)], system: [] });
  await cluster.world.settle(cluster.nodeOf(1).transactions.logs.run(2, prepareTxnCommand, args));
  const reply = cluster.client(1).run("mset", key, "1", own, "1");
  await cluster.changePlan((plan) => withoutShard(plan, 3)!);
  await cluster.until("it is gone", () => !cluster.nodeOf(1).shards.has(3), 4_500);
  expect(await cluster.world.settle(reply, 60_000)).toMatch(/^-(UNCERTAIN|TRYAGAIN) /u);
  await cluster.world.advance(5_000);
  expect(MACHINES.map((number) => cluster.machine(number).fatal)).toEqual([null, null, null]);
});
