// Tests what a node in a simulated cluster reports about the other nodes.
import { expect, test } from "vitest";
import { HEARTBEAT_MS } from "../../cluster/heartbeats.ts";
import { SimCluster } from "../../cluster/testing/sim-cluster.ts";
import { ClusterReporter } from "./cluster-report.ts";

test("reports how long a suspended node has been unresponsive, for INFO's lag", async () => {
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  const leader = cluster.leader();
  const silent = cluster.machine((leader % 3) + 1);
  const reporter = new ClusterReporter(cluster.machine(leader).node!, "cluster", "0.0.0");
  const { nodeId } = silent.node!.node.identity;
  await cluster.world.advance(2 * HEARTBEAT_MS);
  cluster.world.host(silent.name).suspend();
  await cluster.world.advance(4_000);
  const nodes = reporter.nodes();
  expect(nodes.map(({ isOnline }) => isOnline)).toEqual([true, true, true]);
  expect(nodes.filter(({ silentMs }) => silentMs > 1.2 * HEARTBEAT_MS)).toHaveLength(1);
  expect(nodes.find(({ id }) => id === nodeId)!.silentMs).toBeGreaterThanOrEqual(3_900);
});
