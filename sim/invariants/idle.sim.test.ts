// Tests how the simulator reports a cluster that is not yet balanced and idle.
import { expect, test } from "vitest";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { SimWorld } from "../../src/platform/simulated/sim-world.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { Fleet } from "../cluster/fleet.ts";
import { generatePlan } from "../run/plan.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import { crowdedZone, IdleMonitor, replicaImbalance } from "./idle.ts";

test("a cluster is idle once it is balanced and nothing has changed for a while", async () => {
  await loadScripts();
  const world = new SimWorld(3);
  const messages = new MessageFaults(new SimRandom(3));
  const { knobs } = generatePlan(1, 3);
  const nobody = { onLine() {}, onExit() {}, onTerminating() {} };
  const fleet = new Fleet(world, { knobs: { ...knobs, iterationMs: 0.01 }, messages }, nobody);
  await fleet.form(3, false);
  const monitor = new IdleMonitor(fleet);
  const nodes = fleet.machines.map(({ server }) => server!.cluster.node);
  /** Advances time until the cluster is idle, and returns the reasons reported until then. */
  const untilIdle = async (): Promise<string[]> => {
    const reasons: string[] = [];
    for (let text = monitor.check(); text !== null; text = monitor.check()) {
      reasons.push(text);
      if (reasons.length > 100) throw new Error(text);
      await world.advance(500);
    }
    return reasons;
  };
  expect((await untilIdle()).at(-1)).toContain("balanced, but keeps changing");

  const { sharding } = nodes[0]!;
  await world.settle(sharding.change((plan) => reshardedPlan(plan, 4, [1, 2, 3])));
  expect(await untilIdle()).toContain("shard 2 has no leader");

  const led = nodes.flatMap((node) => [...node.shards.values()].map((shard) => ({ node, shard })));
  for (const { node, shard } of led) {
    if (!shard.replica.isLeader || node === nodes[0]) continue;
    internalsOf(shard.replica).raft.transferLeadership(1);
    node.scheduleIteration(shard.replica);
  }
  await world.advance(1_000);
  expect(monitor.check()).toMatch(
    /^node 1 leads 4 shards, and node [23], which votes in shard 2, 0$/,
  );
  await untilIdle();
});

test.each([
  { voters: [1, 2, 3], zones: ["a", "b", "c"], expected: null },
  { voters: [1, 2, 4], zones: ["a", "b", "c", "a"], expected: "a" },
  { voters: [1, 2, 3, 4, 5], zones: ["a", "b", "c", "a", "b"], expected: null },
  { voters: [1, 2, 3, 4, 5], zones: ["a", "b", "c", "a", "a"], expected: "a" },
  { voters: [1, 2, 3], zones: ["a", "b", "a"], expected: null },
  { voters: [1], zones: ["a", "b", "c"], expected: null },
])(
  "finds the crowded zone of voters $voters in zones $zones: $expected",
  ({ voters, zones, expected }) => {
    expect(crowdedZone(voters, new Map(zones.map((zone, at) => [at + 1, zone])))).toBe(expected);
  },
);

test.each([
  {
    nodes: [
      [1, 2],
      [1, 2],
      [1, 3],
    ],
    expected: "node 1 has replicas of 3 shards, and node 3 of 1",
  },
  {
    nodes: [
      [1, 2],
      [1, 3],
      [2, 3],
    ],
    expected: null,
  },
])("finds the imbalance of replicas on $nodes: $expected", ({ nodes, expected }) => {
  const others = nodes.map((at, place) => ({ id: place + 2, voters: at, nodes: at, slots: [] }));
  const shards = [{ id: 1, voters: [], slots: [] }, ...others];
  expect(replicaImbalance({ shards }, new Map([1, 2, 3].map((id) => [id, ""])))).toBe(expected);
  expect(
    replicaImbalance({ shards }, new Map([1, 2, 3].map((id) => [id, `zone${id}`]))),
  ).toBeNull();
});
