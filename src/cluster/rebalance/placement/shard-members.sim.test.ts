// Tests the voters of a shard after a move of its replicas is interrupted.
import { expect, test } from "vitest";
import { reshardedPlan } from "../shard-plan.ts";
import { SimCluster } from "../../testing/sim-cluster.ts";
import { internalsOf } from "../../../replica/testing/internals.ts";

test("demotes a fourth voter that an interrupted replica move left behind", async () => {
  const cluster = new SimCluster(33);
  await cluster.form(4, 3);
  const nodes = [1, 2, 3, 4].map((machine) => cluster.machine(machine).node!.node);
  for (const { policy } of nodes) policy.mayMigrate = true;
  const { sharding } = cluster.machine(cluster.leader()).node!.node;
  const changed = sharding.change((plan) => reshardedPlan(plan, 2, [1, 2, 3]));
  expect(await cluster.world.settle(changed)).toBeNull();
  const leading = () => nodes.find(({ shards }) => shards.get(2)?.replica.serving === true);
  const conf = () => leading()?.shards.get(2)!.replica.conf;
  await cluster.until("the fourth node learns", () => conf()?.learners.length === 1);

  const { replica } = leading()!.shards.get(2)!;
  const steps = [{ action: "addVoter", id: conf()!.learners[0]! }] as const;
  internalsOf(replica).raft.proposeConf({ steps, context: new Uint8Array(0) });
  leading()!.scheduleIteration(replica);
  await cluster.until("four vote", () => conf()?.voters.length === 4);
  await cluster.until("three vote", () => conf()?.voters.length === 3);
  expect(conf()?.learners).toHaveLength(1);
});
