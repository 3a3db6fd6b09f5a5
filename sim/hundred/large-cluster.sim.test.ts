// What the nodes of a cluster with many shards say to each other while nothing happens.
import { expect, test } from "vitest";
import { LargeCluster } from "./large-cluster.ts";
import { measureTraffic } from "./traffic.ts";

const NODES = 12;
const SHARDS = 40;

test("at rest a node sends one heartbeat to each other, and what its own copies need", async () => {
  const cluster = new LargeCluster(1);
  await cluster.gather(NODES);
  await cluster.writeKeys();
  await cluster.divide(SHARDS);
  await cluster.untilEven();
  await cluster.readKeys();
  await cluster.world.advance(2_000);
  const rates = await measureTraffic(cluster, 4);
  expect([...rates.keys()].toSorted()).toEqual([
    "nodeHeartbeat",
    "raft, first shard",
    "raft, other shards",
  ]);
  const sumOf = (kind: string, what: "messages" | "bytes"): number =>
    rates.get(kind)!.reduce((sum, rate) => sum + rate[what], 0);
  const pairs = NODES * (NODES - 1);
  expect(sumOf("nodeHeartbeat", "messages")).toBe(pairs);
  // With what all members lack, to all of them, it were 90.
  expect(sumOf("nodeHeartbeat", "bytes") / pairs).toBeLessThan(70);
  // Ten times in a second each follower is asked, and answers.
  expect(sumOf("raft, first shard", "messages")).toBe(20 * (NODES - 1));
  expect(sumOf("raft, other shards", "messages")).toBe(20 * 2 * (SHARDS - 1));
  // Nodes without a copy know all the same that the leaders are there.
  for (const { farShards, environment } of cluster.nodes) {
    const heardMs = [...farShards.byId.values()].map(({ news }) => news!.atMs);
    expect(environment.clock.monotonicMs() - Math.min(...heardMs)).toBeLessThan(1_100);
  }
});
