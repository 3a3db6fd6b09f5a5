// Causes leader changes, a split and a merge in a simulated cluster, and checks each node's events.
import { expect, test } from "vitest";
import { withoutShard } from "../../cluster/rebalance/shard-plan.ts";
import { MACHINES } from "../../cluster/testing/sharded-cluster.ts";
import { SplitCluster } from "../../cluster/testing/split-cluster.ts";
import { ClusterReporter } from "../report/cluster-report.ts";
import { EventLog } from "./event-log.ts";
import { eventFactsOf } from "./observation.ts";

function logOf(cluster: SplitCluster, number: number): EventLog {
  const member = cluster.machine(number).node!;
  const report = new ClusterReporter(member, "cluster");
  const { scheduler, clock } = member.node.environment;
  const storage = { isLogHealthy: true, snapshot: { lastAtMs: 0, lastOk: true } };
  const observe = () => ({
    ...eventFactsOf(member),
    ...storage,
    nodes: report.nodes(),
    shards: report.shards(),
  });
  return new EventLog({ scheduler, nowMs: () => clock.wallMs(), observe });
}

async function start() {
  const cluster = await SplitCluster.filled(1, "memory");
  const logs = new Map(MACHINES.map((number) => [number, logOf(cluster, number)]));
  return { cluster, logs, leader: cluster.leader() };
}

const TRIGGERS: Record<string, (cluster: SplitCluster, leader: number) => unknown> = {
  timeout: (cluster, leader) => cluster.kill(leader),
  operator: (cluster, leader) =>
    cluster.world.settle(cluster.machine(leader).node!.membership.admin.transferLeadership(0)),
  drain: (cluster, leader) =>
    cluster.changePlan((plan) => ({ ...plan, drained: [cluster.nodeOf(leader).identity.nodeId] })),
  sick: (cluster, leader) => {
    const { storage } = cluster.world.host(cluster.machine(leader).name);
    storage.faults = { paths: () => true, hungUntilMs: cluster.world.nowMs + 15_000 };
    void cluster.client(leader).run("SET", "k", "v");
  },
  shutdown: async (cluster, leader) => {
    const member = cluster.machine(leader).node!;
    member.node.isEnding = true;
    await cluster.world.settle(member.handOver(2_000).then(() => member.close()));
    cluster.kill(leader);
  },
};

test.each(Object.keys(TRIGGERS))("every node reports the cause %s", async (expected) => {
  const { cluster, logs, leader } = await start();
  await TRIGGERS[expected]!(cluster, leader);
  await cluster.untilLeader(leader);
  await cluster.world.advance(3_000);
  for (const [number, log] of logs) {
    if (cluster.machine(number).node === null) continue;
    const events = log.list(false);
    const causes = events.flatMap(({ kind, cause }) => (kind === "leader" ? (cause ?? []) : []));
    expect(causes, `node ${number}`).toEqual([expected, "startup"]);
    expect(events.some(({ text }) => text.endsWith("is sick"))).toBe(expected === "sick");
  }
});

test("every node lists a split, the balancing of leaders and a merge", async () => {
  const { cluster, logs } = await start();
  await cluster.split();
  await cluster.untilSplit();
  await cluster.world.advance(1_000);
  for (const shard of [2, 3]) await cluster.transferLeadership(shard, cluster.leader());
  await cluster.until("a leader has moved", () =>
    [2, 3].some((shard) => cluster.leaderOf(shard) !== cluster.leader()),
  );
  await cluster.world.advance(3_000);
  await cluster.changePlan((plan) => withoutShard(plan, 3)!);
  await cluster.until("the merge", () => !cluster.nodeOf(1).shards.has(3));
  await cluster.world.advance(3_000);
  for (const log of logs.values()) {
    const events = log.list(false).toReversed();
    expect(events.map(({ text }) => text).filter((text) => /^Shard . was/.test(text))).toEqual([
      "Shard 2 was split off from shard 1",
      "Shard 3 was split off from shard 1",
      "Shard 3 was merged into the remaining shards",
    ]);
    expect(events.map(({ cause }) => cause)).toEqual(expect.arrayContaining(["split", "balance"]));
  }
});
