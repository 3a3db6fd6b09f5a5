// Tests the traffic between the nodes of an idle cluster with many shards.
import { expect, onTestFinished, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { LargeCluster } from "./large-cluster.ts";
import { measureTraffic } from "./traffic.ts";

const NODES = 12;
const SHARDS = 40;

test("an idle node sends one heartbeat per peer, plus Raft messages for its replicas", async () => {
  // This is the traffic before the shards become quiescent, which quiescence.sim.test.ts covers.
  changeLimits({ quiescenceIdleMs: Infinity });
  onTestFinished(() => changeLimits({}));
  const cluster = new LargeCluster(1);
  await cluster.growTo(NODES);
  await cluster.writeKeys();
  await cluster.reshard(SHARDS);
  await cluster.untilBalanced();
  await cluster.readKeys();
  await cluster.world.advance(2_000);
  const rates = await measureTraffic(cluster, 4);
  expect([...rates.keys()].toSorted()).toEqual([
    "nodeHeartbeat",
    "raft, other shards",
    "raft, system shard",
  ]);
  const sumOf = (kind: string, what: "messages" | "bytes"): number =>
    rates.get(kind)!.reduce((sum, rate) => sum + rate[what], 0);
  const pairs = NODES * (NODES - 1);
  // A heartbeat is sent on the first tick after a second has passed, which can add 50 ms.
  expect(sumOf("nodeHeartbeat", "messages")).toBeLessThanOrEqual(pairs);
  expect(sumOf("nodeHeartbeat", "messages")).toBeGreaterThanOrEqual(pairs / 1.05);
  // A heartbeat would have 90 bytes if it reported the lag of all members to every peer.
  expect(sumOf("nodeHeartbeat", "bytes") / pairs).toBeLessThan(70);
  // Each follower receives ten heartbeats per second and responds to each.
  expect(sumOf("raft, system shard", "messages")).toBe(20 * (NODES - 1));
  expect(sumOf("raft, other shards", "messages")).toBe(20 * 2 * (SHARDS - 1));
  // Nodes without a replica of a shard still have a recent status of its leader.
  for (const { remoteShards, environment } of cluster.nodes) {
    const heardMs = [...remoteShards.byId.values()].map(({ status }) => status!.atMs);
    expect(environment.clock.monotonicMs() - Math.min(...heardMs)).toBeLessThan(1_100);
  }
});
