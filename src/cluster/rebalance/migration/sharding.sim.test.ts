// Tests sharding and merging a cluster while clients use it: every command works on every node, and
// no data is lost.
import { expect, test } from "vitest";
import { SLOT_COUNT } from "../../../base/slot.ts";
import { loadShards } from "../../data-dir/shard-list.ts";
import { SimCluster } from "../../testing/sim-cluster.ts";
import { reshardedPlan } from "../shard-plan.ts";

const VOTERS = [1, 2, 3];

async function reshard(
  cluster: SimCluster,
  count: number,
  voters: readonly number[],
): Promise<void> {
  const { sharding } = cluster.machine(cluster.leader()).node!.node;
  const changed = sharding.change((plan) => reshardedPlan(plan, count, voters));
  expect(await cluster.world.settle(changed)).toBeNull();
}

/** Returns the number of slots that each shard owns, according to the replicas on one node. */
function slotsAt(cluster: SimCluster, number: number): number[] {
  const { shards } = cluster.machine(number).node!.node;
  return [...shards.values()].map(({ replica }) => replica.keyspace.ownership.count);
}

async function untilResharded(
  cluster: SimCluster,
  machines: readonly number[],
  shares: number[],
): Promise<void> {
  await cluster.until(`${shares.length} shards with their slots`, () =>
    machines.every((number) => {
      const slots = slotsAt(cluster, number);
      return slots.length === shares.length && slots.every((count, at) => count === shares[at]);
    }),
  );
}

function allowMigrations(cluster: SimCluster, machines: readonly number[]): void {
  for (const number of machines) cluster.machine(number).node!.node.policy.mayMigrate = true;
}

test("shards three nodes, serves commands, and merges the shards again", async () => {
  const cluster = new SimCluster(11);
  await cluster.form(3, 3);
  allowMigrations(cluster, VOTERS);
  for (let key = 0; key < 50; key++) await cluster.run(1 + (key % 3), "set", `key${key}`, `${key}`);
  await reshard(cluster, 4, VOTERS);
  const share = SLOT_COUNT / 4;
  await untilResharded(cluster, VOTERS, [share, share, share, share]);
  for (let key = 0; key < 50; key++) {
    expect(await cluster.run(1 + (key % 3), "get", `key${key}`)).toBe(
      `$${`${key}`.length}\r\n${key}\r\n`,
    );
    expect(await cluster.run(1 + ((key + 1) % 3), "incr", `key${key}`)).toBe(`:${key + 1}\r\n`);
  }
  expect(await cluster.run(2, "mset", "a", "1", "b", "2", "c", "3", "d", "4")).toBe("+OK\r\n");
  expect(await cluster.run(3, "mget", "a", "b", "c", "d")).toBe(
    "*4\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$1\r\n4\r\n",
  );
  expect(await cluster.run(1, "rename", "a", "b")).toBe("+OK\r\n");
  expect(await cluster.run(2, "exists", "a", "b")).toBe(":1\r\n");
  await reshard(cluster, 1, VOTERS);
  await untilResharded(cluster, VOTERS, [SLOT_COUNT]);
  expect(await cluster.run(3, "get", "b")).toBe("$1\r\n1\r\n");
  expect(await cluster.run(3, "dbsize")).toBe(":53\r\n");
  // Only records of the deleted replicas remain, and each node can restart.
  for (const machine of VOTERS) {
    const { environment, options } = cluster.machine(machine).node!.node;
    const { disk } = environment;
    const noted = await cluster.world.settle(loadShards(disk, options.directory));
    expect(noted.map(({ wasDropped }) => wasDropped)).toEqual([true, true, true]);
    const directories = disk.list(`${options.directory}/snapshots`);
    expect(await cluster.world.settle(directories)).toEqual(["shard-1"]);
    cluster.kill(machine);
    cluster.boot(machine);
    await cluster.until("it is back", () => cluster.machine(machine).node !== null);
    expect(cluster.machine(machine).failure).toBeNull();
  }
  expect(await cluster.run(2, "get", "b")).toBe("$1\r\n1\r\n");
});

test("transactions with a common key succeed while slots migrate", async () => {
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  allowMigrations(cluster, VOTERS);
  const load = { ends: false };
  const refused: string[] = [];
  const work = async (id: number): Promise<void> => {
    const client = cluster.client(1 + (id % 3));
    for (let round = 0; !load.ends; round++) {
      const reply = await client.run("mset", `a${id}`, "1", `b${round % 7}`, "2", "shared", "3");
      if (reply !== "+OK\r\n") refused.push(reply);
    }
  };
  const clients = Array.from({ length: 9 }, (_, id) => work(id));
  await reshard(cluster, 3, VOTERS);
  await untilResharded(cluster, VOTERS, [5462, 5461, 5461]);
  load.ends = true;
  await cluster.world.settle(Promise.all(clients));
  expect(refused).toEqual([]);
});

test("replaces a shard whose initial voters left before it had a leader", async () => {
  const cluster = new SimCluster(12);
  await cluster.form(3, 3);
  allowMigrations(cluster, VOTERS);
  await cluster.run(1, "set", "key", "1");
  await reshard(cluster, 2, [8, 9]);
  await cluster.world.runUntil(() => false, 5_000);
  // No slots migrate to a shard without a leader.
  expect(slotsAt(cluster, 1)).toEqual([SLOT_COUNT, 0]);
  await cluster.until(
    "another one has its slots",
    () => slotsAt(cluster, 1).join() === `${SLOT_COUNT / 2},${SLOT_COUNT / 2}`,
    60_000,
  );
  expect([...cluster.machine(1).node!.node.shards.keys()]).toEqual([1, 3]);
  expect(await cluster.run(2, "get", "key")).toBe("$1\r\n1\r\n");
});

test("a node with the only replica of a shard must be drained before its removal", async () => {
  const cluster = new SimCluster(13);
  await cluster.form(4, 3);
  const nodeOf = (machine: number) => cluster.machine(machine).node!.node;
  for (const machine of [1, 2, 3, 4]) {
    const { policy } = nodeOf(machine);
    policy.mayMigrate = true;
  }
  const leader = cluster.leader();
  const { node, membership } = cluster.machine(leader).node!;
  const divided = node.sharding.change((plan) => ({
    ...reshardedPlan(plan, 4, VOTERS),
    copies: 1,
  }));
  expect(await cluster.world.settle(divided)).toBeNull();
  const copies = (): number[] => [1, 2, 3, 4].map((machine) => nodeOf(machine).shards.size - 1);
  await cluster.until("one copy of each", () => copies().reduce((sum, count) => sum + count) === 3);
  for (let key = 0; key < 20; key++) await cluster.run(1, "set", `key${key}`, "1");

  const going = [1, 2, 3, 4].find((machine) => machine !== leader && copies()[machine - 1]! > 0)!;
  const { nodeId } = nodeOf(going).identity;
  expect(membership.remove(nodeId)).toContain(`kvorum node drain ${nodeId}`);
  const drained = node.sharding.change((plan) => ({ ...plan, drained: [nodeId] }));
  expect(await cluster.world.settle(drained)).toBeNull();
  await cluster.until("it may go", () => membership.remove(nodeId) === null, 60_000);
  await cluster.until("it is gone", () => node.members().length === 3);
  const isTold = (): boolean => cluster.machine(going).node!.membership.removal.message !== null;
  await cluster.until("it knows", isTold, 20_000);
  cluster.kill(going);
  for (let key = 0; key < 20; key++) {
    expect(await cluster.run(leader, "get", `key${key}`)).toBe("$1\r\n1\r\n");
  }
});

test("a node that restarts from only a snapshot routes migrated slots correctly", async () => {
  const cluster = new SimCluster(17);
  await cluster.form(3, 3);
  allowMigrations(cluster, VOTERS);
  await reshard(cluster, 4, VOTERS);
  const share = SLOT_COUNT / 4;
  await untilResharded(cluster, VOTERS, [share, share, share, share]);
  const follower = VOTERS.find((number) => number !== cluster.leader())!;
  await cluster.untilConverged();
  await cluster.world.settle(cluster.machine(follower).node!.node.saveSnapshot());
  cluster.kill(follower);
  cluster.boot(follower);
  await cluster.until("it is back", () => cluster.machine(follower).node !== null);
  for (let key = 0; key < 20; key++) {
    expect(await cluster.run(follower, "get", `key${key}`)).toBe("$-1\r\n");
  }
});

test("does not remove a node whose vote a shard needs while another voter is down", async () => {
  const cluster = new SimCluster(14);
  await cluster.form(5, 5);
  const machines = [1, 2, 3, 4, 5];
  const nodeOf = (machine: number) => cluster.machine(machine).node!.node;
  for (const machine of machines) {
    const { policy } = nodeOf(machine);
    policy.mayMigrate = true;
  }
  const leader = cluster.leader();
  const ids = machines.map((machine) => nodeOf(machine).identity.nodeId);
  const divided = nodeOf(leader).sharding.change((plan) => ({
    ...reshardedPlan(plan, 2, ids),
    copies: 3,
  }));
  await cluster.world.settle(divided);
  const votersAt = (machine: number): readonly number[] =>
    nodeOf(machine).shards.get(2)?.replica.conf.voters ?? [];
  const holders = (): number[] => machines.filter((machine) => votersAt(machine).length === 3);
  await cluster.until("three copies", () => holders().length === 3, 120_000);
  await cluster.world.advance(3_000);
  const [dead, healthy] = holders().filter((machine) => machine !== leader) as [number, number];
  const [deadId, healthyId] = [dead, healthy].map((machine) => ids[machine - 1]!);
  cluster.kill(dead);
  await cluster.world.advance(5_000);
  const said = cluster.machine(leader).node!.membership.remove(healthyId!);
  expect(said).toMatch(
    new RegExp(
      `^shard 2 .* node ${healthyId} .* node ${deadId} .* kvorum node drain ${healthyId}$`,
    ),
  );
});
