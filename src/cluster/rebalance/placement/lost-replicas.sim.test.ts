// Tests that the replicas of a node that stays down are re-created on other nodes automatically.
import { expect, test } from "vitest";
import { reshardedPlan } from "../shard-plan.ts";
import { SimCluster } from "../../testing/sim-cluster.ts";

const MACHINES = [1, 2, 3, 4, 5];
const KEYS = 20;

test("replaces the replicas of a lost node, and rebalances when it returns", async () => {
  const cluster = new SimCluster(31);
  await cluster.form(5, 5);
  const nodeOf = (machine: number) => cluster.machine(machine).node!.node;
  for (const machine of MACHINES) {
    const { policy } = nodeOf(machine);
    policy.mayMigrate = true;
  }
  const leader = cluster.leader();
  const { sharding, shardSet } = nodeOf(leader);
  const changed = sharding.change((plan) => ({ ...reshardedPlan(plan, 4, [1, 2, 3]), copies: 3 }));
  expect(await cluster.world.settle(changed)).toBeNull();
  const copies = (machines: readonly number[]): number =>
    machines.reduce((sum, machine) => sum + nodeOf(machine).shards.size - 1, 0);
  await cluster.until("three copies of each", () => copies(MACHINES) === 9);
  for (let key = 0; key < KEYS; key++) await cluster.run(1, "set", `key${key}`, "1");

  const lost = MACHINES.find((machine) => machine !== leader && nodeOf(machine).shards.size > 1)!;
  const others = MACHINES.filter((machine) => machine !== lost);
  cluster.kill(lost);
  await cluster.until("three copies without it", () => copies(others) === 9, 90_000);
  for (let key = 0; key < KEYS; key++) {
    expect(await cluster.run(others[key % 4]!, "incr", `key${key}`)).toBe(":2\r\n");
  }

  cluster.boot(lost);
  await cluster.until("it is back", () => cluster.machine(lost).node !== null);
  nodeOf(lost).policy.mayMigrate = true;
  await cluster.until(
    "it has its share again",
    () =>
      shardSet.plan.lost === undefined && copies(MACHINES) === 9 && nodeOf(lost).shards.size > 1,
    90_000,
  );
});

test("a node does not alternate between lost and back if down-after is short", async () => {
  const cluster = new SimCluster(32);
  await cluster.form(5, 5);
  for (const machine of MACHINES) {
    const { sharding, policy } = cluster.machine(machine).node!.node;
    policy.mayMigrate = true;
    sharding.downAfterMs = 2_000;
  }
  const leader = cluster.leader();
  const { sharding, shardSet } = cluster.machine(leader).node!.node;
  const changed = sharding.change((plan) => ({ ...reshardedPlan(plan, 2, [1, 2, 3]), copies: 3 }));
  expect(await cluster.world.settle(changed)).toBeNull();
  cluster.kill(MACHINES.find((machine) => machine !== leader)!);
  const seen: string[] = [];
  for (let ms = 0; ms < 8_000; ms += 10) {
    const lost = shardSet.plan.lost?.join() ?? "none";
    if (lost !== seen.at(-1)) seen.push(lost);
    await cluster.world.advance(10);
  }
  expect(seen).toHaveLength(2);
});

test("replaces a new shard if most of its planned nodes are lost", async () => {
  const cluster = new SimCluster(7);
  await cluster.form(5, 5);
  const allow = (machine: number): void => {
    const { sharding, policy } = cluster.machine(machine).node!.node;
    policy.mayMigrate = true;
    sharding.downAfterMs = 6_000;
  };
  for (const machine of MACHINES) allow(machine);
  const leader = cluster.leader();
  const { sharding, shardSet, shards, remoteShards } = cluster.machine(leader).node!.node;
  const lost = MACHINES.filter((machine) => machine !== leader).slice(0, 2);
  for (const machine of lost) cluster.kill(machine);
  const changed = sharding.change((plan) => ({ ...reshardedPlan(plan, 6, [1, 2, 3]), copies: 3 }));
  expect(await cluster.world.settle(changed)).toBeNull();
  const isLed = ({ id }: { readonly id: number }): boolean =>
    (remoteShards.byId.get(id)?.leader ?? shards.get(id)?.replica.leader ?? 0) !== 0;
  const areAllLed = (): boolean =>
    shardSet.plan.shards.length === 6 && shardSet.plan.shards.every(isLed);
  await cluster.until("all shards have leaders", areAllLed, 120_000);
});
