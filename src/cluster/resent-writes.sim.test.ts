// Tests the order of a pipeline that is resent because the leader's responses were lost.
import { expect, test } from "vitest";
import { viewOf } from "../base/bytes.ts";
import { SLOT_COUNT, slotOf } from "../base/slot.ts";
import { loadScripts } from "../lua/loaded-engine.ts";
import { semanticsAt } from "../base/features.ts";
import { internalsOf } from "../replica/testing/internals.ts";
import { withoutShard, withSlotsAt } from "./rebalance/shard-plan.ts";
import type { Shard } from "./shard.ts";
import { MACHINES, ShardedCluster } from "./testing/sharded-cluster.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const SET = ["SET", "key", "new"];
const DEL = ["DEL", "key"];

/** The leader rejects the first attempts of the first `rejections` commands. */
async function loseResponses(
  cluster: SimCluster,
  { receiver }: Shard,
  client: ReturnType<SimCluster["client"]>,
  pipeline: string[][],
  rejections: number,
) {
  const onOperation = receiver.onOperation.bind(receiver);
  const respond = receiver.respond.bind(receiver);
  let [received, lost] = [0, 0];
  receiver.onOperation = (replica, from, operation, rejection) => {
    const isRejected = operation.session === client.sessionId && received++ < rejections;
    onOperation(replica, from, operation, isRejected ? "OOM no memory" : rejection);
  };
  receiver.respond = (session, request, response) => {
    if (session.sessionId !== client.sessionId || lost++ >= pipeline.length)
      respond(session, request, response);
  };
  const pending = Promise.all(pipeline.map((command) => client.run(...command)));
  await cluster.until("the responses are lost", () => lost === pipeline.length);
  return { pending };
}

/** Resends a pipeline through a follower. Returns the replies, and then the value of the key. */
async function runResent(
  pipeline: string[][],
  rejections: number,
  recovery = "reconnection",
  level = 14,
): Promise<string[]> {
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  const { world } = cluster;
  for (const number of [1, 2, 3])
    cluster.machine(number).node!.node.replicas.semantics = semanticsAt(level);
  const leader = cluster.leader();
  const follower = (leader % 3) + 1;
  const client = cluster.client(follower);
  await world.settle(client.run("SET", "key", "old"));
  const { pending } = await loseResponses(
    cluster,
    cluster.machine(leader).node!.node.system,
    client,
    pipeline,
    rejections,
  );
  if (recovery === "reconnection") world.fabric.resetConnections(`n${leader}`, `n${follower}`);
  else {
    const next = recovery === "promotion" ? follower : (follower % 3) + 1;
    const { replica } = cluster.machine(leader).node!.node.system;
    internalsOf(replica).raft.transferLeadership(
      internalsOf(cluster.machine(next).node!.node.system.replica).raft.id,
    );
  }
  const replies = await world.settle(pending);
  await cluster.untilConverged();
  expect(new Set(cluster.digests()).size).toBe(1);
  return [...replies, await cluster.run(follower, "GET", "key")];
}

const OVERTAKEN = [expect.stringMatching(/^-TRYAGAIN .* not executed/), ":1\r\n", "$-1\r\n"];

test.each(["reconnection", "failover", "promotion"])(
  "a rejected write does not run after its successor, following a %s",
  async (recovery) => {
    expect(await runResent([SET, DEL], 1, recovery)).toEqual(OVERTAKEN);
  },
);

test("a rejected script does not run after its successor", async () => {
  await loadScripts();
  const script = ["kvorum.script", "", ":", "return redis.call('SET', KEYS[1], 'new')", "1", "key"];
  expect(await runResent([script, DEL], 1)).toEqual(OVERTAKEN);
});

test.each([0, 2])("both writes succeed in order after %i rejections", async (rejections) => {
  expect(await runResent([SET, DEL], rejections)).toEqual(["+OK\r\n", ":1\r\n", "$-1\r\n"]);
});

test("below level 14, a retry is applied as older releases apply it", async () => {
  expect((await runResent([SET, DEL], 1, "reconnection", 13))[0]).toBe("+OK\r\n");
});

/** Migrates a key to shard 3, and waits until the follower knows that. */
async function migrate(cluster: ShardedCluster, key: string, follower: number): Promise<void> {
  const slot = slotOf(viewOf(Buffer.from(key)), 0, key.length);
  await cluster.changePlan((plan) => withSlotsAt(plan, 3, [[slot, slot]])!);
  const { map } = cluster.nodeOf(follower).router;
  await cluster.until("the key has migrated", () => map.ownerOf(slot) === 3);
}

/**
 * Pipelines a write of a key and the release of its lock. Before they are resent, the key migrates
 * or its whole shard is merged. Returns the replies, and then the value of the key.
 */
async function runMigrated(write: "SET" | "MSET", rejections: number, recovery: string) {
  const cluster = await ShardedCluster.of(1);
  const { world } = cluster;
  for (const number of MACHINES) cluster.nodeOf(number).replicas.semantics = semanticsAt(14);
  const [key, lock] = [cluster.keyIn(2), cluster.keyIn(2, 100)];
  const leader = cluster.leaderOf(2);
  const follower = (leader % 3) + 1;
  const client = cluster.client(follower);
  await world.settle(client.run("MSET", key, "old", lock, "held"));
  const first = write === "SET" ? [write, key, "new"] : [write, key, "new", lock, "held"];
  const shard = cluster.nodeOf(leader).shards.get(2)!;
  const { pending } = await loseResponses(
    cluster,
    shard,
    client,
    [first, ["DEL", lock]],
    rejections,
  );
  await migrate(cluster, key, follower);
  if (recovery === "reconnection") world.fabric.resetConnections(`n${leader}`, `n${follower}`);
  else if (recovery === "promotion") await cluster.transferLeadership(2, follower);
  else await cluster.changePlan((plan) => withoutShard(plan, 2)!);
  return [...(await world.settle(pending)), await cluster.run(follower, "GET", key)];
}

test.each([
  ["SET", "reconnection", "TRYAGAIN"],
  ["MSET", "reconnection", "TRYAGAIN"],
  ["SET", "promotion", "TRYAGAIN"],
  ["MSET", "merge", "UNCERTAIN"],
] as const)(
  "a rejected %s whose key has migrated does not run after its successor, following a %s",
  async (write, recovery, code) => {
    const error = expect.stringMatching(`^-${code} `);
    expect(await runMigrated(write, 1, recovery)).toEqual([error, ":1\r\n", "$3\r\nold\r\n"]);
  },
);

test.each([0, 2])("both writes succeed after %i rejections and a migration", async (rejections) => {
  const replies = await runMigrated("MSET", rejections, "reconnection");
  expect(replies).toEqual(["+OK\r\n", ":1\r\n", "$3\r\nnew\r\n"]);
});

test("a resent script runs once if a key that it only declares migrates", async () => {
  await loadScripts();
  const cluster = await ShardedCluster.of(1);
  for (const number of MACHINES) cluster.nodeOf(number).replicas.semantics = semanticsAt(15);
  const [declared, counter] = [cluster.keyIn(2), cluster.keyIn(2, 100)];
  const leader = cluster.leaderOf(2);
  const follower = (leader % 3) + 1;
  const client = cluster.client(follower);
  const script = [
    "kvorum.script",
    "",
    ":",
    "return redis.call('INCR', KEYS[2])",
    "2",
    declared,
    counter,
  ];
  const shard = cluster.nodeOf(leader).shards.get(2)!;
  const { pending } = await loseResponses(cluster, shard, client, [script], 0);
  await migrate(cluster, declared, follower);
  const { sessions } = internalsOf(cluster.replicaAt(follower, 3)).applier;
  expect.soft(sessions.hasLaterReply(client.sessionId, -1)).toBe(true);
  cluster.world.fabric.resetConnections(`n${leader}`, `n${follower}`);
  expect(await cluster.world.settle(pending)).toEqual([":1\r\n"]);
  expect(await cluster.run(follower, "GET", counter)).toBe("$1\r\n1\r\n");
});

async function moveAllTo(cluster: ShardedCluster, shard: number) {
  await cluster.changePlan((plan) => withSlotsAt(plan, shard, [[0, SLOT_COUNT - 1]])!);
  await cluster.until("all slots have migrated", () =>
    MACHINES.every((number) => cluster.nodeOf(number).router.map.only?.id === shard),
  );
}

test.each(["FLUSHALL", "SWAPDB 0 1"])(
  "a resent %s runs once if its shard has lost all slots",
  async (line) => {
    const cluster = await ShardedCluster.of(1);
    await moveAllTo(cluster, 2);
    const leader = cluster.leaderOf(2);
    const follower = (leader % 3) + 1;
    const shard = cluster.nodeOf(leader).shards.get(2)!;
    const client = cluster.client(follower);
    const { pending } = await loseResponses(cluster, shard, client, [line.split(" ")], 0);
    await cluster.run(leader, "SET", "key", "later");
    await moveAllTo(cluster, 3);
    cluster.world.fabric.resetConnections(`n${leader}`, `n${follower}`);
    expect(await cluster.world.settle(pending)).toEqual(["+OK\r\n"]);
    expect(await cluster.run(follower, "GET", "key")).toBe("$5\r\nlater\r\n");
  },
);

test.each([
  ["several shards", null],
  ["another only shard", 2],
  ["the same only shard", 3],
])("a write to the only shard does not overtake a delayed one for %s", async (_, first) => {
  const cluster = await ShardedCluster.of(1);
  const key = cluster.keyIn(2);
  if (first !== null) await moveAllTo(cluster, first);
  const leader = cluster.leaderOf(first ?? 2);
  const { receiver } = cluster.nodeOf(leader).shards.get(first ?? 2)!;
  const client = cluster.client((leader % 3) + 1);
  const onOperation = receiver.onOperation.bind(receiver);
  const delayed: Parameters<typeof onOperation>[] = [];
  receiver.onOperation = (replica, from, operation, rejection) => {
    if (operation.session !== client.sessionId) onOperation(replica, from, operation, rejection);
    else delayed.push([replica, from, structuredClone(operation), rejection]);
  };
  const earlier = client.run("SET", key, "earlier");
  if (first === 3) await moveAllTo(cluster, 2);
  await moveAllTo(cluster, 3);
  const later = client.run("SET", key, "later");
  await cluster.world.advance(100);
  receiver.onOperation = onOperation;
  for (const call of delayed) onOperation(...call);
  expect(await cluster.world.settle(Promise.all([earlier, later]))).toEqual(["+OK\r\n", "+OK\r\n"]);
  expect(await cluster.run(leader, "GET", key)).toBe("$5\r\nlater\r\n");
});
