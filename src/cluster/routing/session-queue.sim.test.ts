// Tests that a pipeline that alternates between shards runs as a few transactions.
import { expect, test } from "vitest";
import { reshardedPlan } from "../rebalance/shard-plan.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

const VOTERS = [1, 2, 3];
const COMMANDS = 90;

async function shardedCluster(): Promise<SimCluster> {
  const cluster = new SimCluster(11);
  await cluster.form(3, 3);
  for (const number of VOTERS) cluster.machine(number).node!.node.policy.mayMigrate = true;
  const { sharding } = cluster.machine(cluster.leader()).node!.node;
  await cluster.world.settle(sharding.change((plan) => reshardedPlan(plan, 3, VOTERS)));
  await cluster.until("all shards have their slots", () =>
    VOTERS.every((number) => cluster.machine(number).node!.node.router.map.owners.length === 3),
  );
  await cluster.until("no slot is on its way", () =>
    VOTERS.every((number) => {
      const shards = [...cluster.machine(number).node!.node.shards.values()];
      return shards.every(({ replica }) =>
        [5_461, 5_462].includes(replica.keyspace.ownership.count),
      );
    }),
  );
  return cluster;
}

/** Sends all commands as a pipeline. Returns the replies and the simulated time that they took. */
async function pipeline(
  cluster: SimCluster,
  lines: readonly (readonly string[])[],
): Promise<{ readonly replies: readonly string[]; readonly tookMs: number }> {
  const client = cluster.client(2);
  const startMs = cluster.world.nowMs;
  const replies = await cluster.world.settle(Promise.all(lines.map((line) => client.run(...line))));
  return { replies, tookMs: cluster.world.nowMs - startMs };
}

test("each command gets its own reply, even if others fail", async () => {
  const cluster = await shardedCluster();
  const lines = Array.from({ length: COMMANDS }, (_, place) => {
    const key = `k${place % 30}`;
    if (place % 9 === 8) return ["lpush", "k0", "no list"];
    return place % 3 === 2 ? ["get", key] : ["incr", key];
  });
  const { replies } = await pipeline(cluster, lines);
  const counts = new Map<string, number>();
  const expected = lines.map(([name, key]) => {
    if (name === "get") return "$-1";
    if (name === "lpush") return "-WRONGTYPE";
    counts.set(key!, (counts.get(key!) ?? 0) + 1);
    return `:${counts.get(key!)}`;
  });
  expect(replies.map((reply) => /^\S+/u.exec(reply)![0])).toEqual(expected);
  // One by one, the commands would need sixty round trips between nodes.
  expect((await pipeline(cluster, lines)).tookMs).toBeLessThan(15);
});

test("sends commands with large values separately", async () => {
  const cluster = await shardedCluster();
  const value = "x".repeat(100_000);
  const lines = Array.from({ length: 12 }, (_, place) => ["set", `k${place}`, value]);
  const { replies } = await pipeline(cluster, lines);
  expect(new Set(replies)).toEqual(new Set(["+OK\r\n"]));
});

test("relaxed ordering does not wait between shards", async () => {
  const cluster = await shardedCluster();
  const lines = Array.from({ length: COMMANDS }, (_, place) => ["incr", `k${place}`]);
  for (const number of VOTERS) cluster.machine(number).node!.node.router.isOrderRelaxed = true;
  const { replies, tookMs } = await pipeline(cluster, lines);
  expect(new Set(replies)).toEqual(new Set([":1\r\n"]));
  expect(tookMs).toBeLessThan(8);
});
