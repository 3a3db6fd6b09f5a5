// Tests writes that a leader has run but not acknowledged. Even if the next leader rejects the
// retry, the client must never be told that the write was not executed.
import { expect, onTestFinished, test } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { injectBug } from "../../base/testing/inject-bug.ts";
import { committedTxns } from "../../commands/internal/txn-records.ts";
import { prepareArguments, prepareTxnCommand } from "../../commands/internal/txn-steps.ts";
import { ShardedCluster, MACHINES } from "../testing/sharded-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

/**
 * A shard that does not exist. It stands for a coordinator without a quorum, which never responds.
 */
const NOWHERE = 99;

/**
 * Runs a write on a shard's leader and drops the reply. Returns that leader, the client's machine
 * and the pending reply.
 */
async function runUnanswered(
  cluster: ShardedCluster,
  shard: number,
  ...words: string[]
): Promise<{ readonly old: number; readonly me: number; readonly reply: Promise<string> }> {
  const old = cluster.leaderOf(shard);
  const me = MACHINES.find((number) => number !== old)!;
  const replica = cluster.replicaAt(old, shard);
  const last = replica.lastIndex;
  const reply = cluster.client(me).run(...words);
  await cluster.world.runUntil(() => replica.lastIndex > last, 5_000);
  cluster.world.fabric.cutOneWay(`n${old}`, `n${me}`);
  await cluster.world.runUntil(() => replica.appliedIndex > last, 5_000);
  return { old, me, reply };
}

test("replies UNCERTAIN if the next leader finds the key locked for too long", async () => {
  const cluster = await ShardedCluster.of(1);
  const key = cluster.keyIn(2);
  const { old, reply } = await runUnanswered(cluster, 2, "incr", key);
  const loan = { owner: 12_345, number: 1, below: 1 };
  const names = { keys: [Buffer.from(key)], system: [] };
  const flags = { allSlots: false, keysOnly: false, hasAllKeys: false, noWait: false };
  const { logs } = cluster.machine(old).node!.node.transactions;
  void logs.run(2, prepareTxnCommand, prepareArguments(loan, NOWHERE, names, flags));
  const { ownership } = cluster.replicaAt(old, 2).keyspace;
  await cluster.world.runUntil(() => ownership.hasLocks, 5_000);
  cluster.kill(old);
  cluster.world.fabric.healAll();
  expect(await cluster.world.settle(reply, 60_000)).toMatch(/^-UNCERTAIN /);
});

test("replies UNCERTAIN if the coordinator's next leader has a full disk", async () => {
  const cluster = await ShardedCluster.of(2);
  const [first, second] = [cluster.keyIn(2), cluster.keyIn(3)];
  const { old, me, reply } = await runUnanswered(cluster, 3, "mset", first, "new", second, "new");
  const next = MACHINES.find((number) => number !== old && number !== me)!;
  cluster.kill(old);
  cluster.world.fabric.healAll();
  const { node } = cluster.machine(next).node!;
  node.diskSpace.isLogFull = true;
  internalsOf(cluster.replicaAt(next, 3)).raft.campaign();
  node.scheduleIteration();
  expect(await cluster.world.settle(reply, 60_000)).toMatch(/^-UNCERTAIN /);
  node.diskSpace.isLogFull = false;
  cluster.boot(old);
  await cluster.world.advance(8_000);
  expect(await cluster.run(me, "mget", first, second)).toBe("*2\r\n$3\r\nnew\r\n$3\r\nnew\r\n");
});

test.each([false, true])(
  "full disks keep keys locked only with the injected bug fullDiskRejectsFinalize: %s",
  async (is) => {
    if (is) injectBug("fullDiskRejectsFinalize");
    const cluster = await ShardedCluster.of(2);
    await cluster.until("home and lender have leaders of their own", () => {
      const leaders = [cluster.leaderOf(2), cluster.leaderOf(3)];
      return leaders.every((number) => MACHINES.includes(number)) && leaders[0] !== leaders[1];
    });
    const home = cluster.leaderOf(3);
    const [participant, deciding] = [
      cluster.replicaAt(cluster.leaderOf(2), 2),
      cluster.replicaAt(home, 3),
    ];
    void cluster.client(home).run("mset", cluster.keyIn(2), "new", cluster.keyIn(3), "new");
    await cluster.until("keys are lent", () => participant.keyspace.ownership.hasLocks);
    const last = deciding.lastIndex;
    await cluster.until("the home has them", () => deciding.lastIndex > last);
    for (const number of MACHINES) cluster.machine(number).node!.node.diskSpace.isLogFull = true;
    await cluster.world.advance(3 * limits.txnStatusQueryMs);
    expect(participant.keyspace.ownership.hasLocks).toBe(is);
  },
);

test("returns the short replies of a pipeline even if long ones cannot be stored", async () => {
  const cluster = await ShardedCluster.of(1);
  const { world } = cluster;
  const home = cluster.leaderOf(3);
  const me = MACHINES.find((number) => number !== home)!;
  const keys = [cluster.keyIn(1), cluster.keyIn(3)];
  const replica = cluster.replicaAt(home, 3);
  changeLimits({ longRepliesBytesMax: 0 });
  onTestFinished(() => changeLimits({}));
  const client = cluster.client(me);
  const replies = Array.from({ length: 90 }, (_, at) => client.run("incr", keys[at % 2]!));
  const { ownership } = cluster.replicaAt(cluster.leaderOf(1), 1).keyspace;
  const last = replica.lastIndex;
  await cluster.until("keys are lent", () => ownership.hasLocks);
  await cluster.until("the home has them", () => replica.lastIndex > last);
  world.fabric.cutOneWay(`n${home}`, `n${me}`);
  await cluster.until("it has run", () => committedTxns(replica.keyspace).length > 0);
  cluster.kill(home);
  world.fabric.healAll();
  expect((await world.settle(Promise.all(replies), 60_000)).at(-1)).toBe(":45\r\n");
  expect(await cluster.run(me, "mget", ...keys)).toBe("*2\r\n$2\r\n45\r\n$2\r\n45\r\n");
});
