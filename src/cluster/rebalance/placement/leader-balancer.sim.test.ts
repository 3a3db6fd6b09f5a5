// Tests that leaders are balanced across nodes, stay there, and avoid nodes that are shutting down.
import { expect, onTestFinished, test, vi } from "vitest";
import { changeLimits } from "../../../base/limits/limits.ts";
import { slotOfKey } from "../../../base/slot.ts";
import {
  encodePlan,
  PLAN_NAME,
  SINGLE_SHARD_PLAN,
  withNewShards,
  withSlotsAt,
} from "../shard-plan.ts";
import { SimCluster } from "../../testing/sim-cluster.ts";
import { chooseIndirectTransfer, chooseLeaderTransfer } from "./leader-balancer.ts";
import { moreSeeds } from "../../../../test/support/scale.ts";
import { internalsOf } from "../../../replica/testing/internals.ts";

const MACHINES = [1, 2, 3];
const SHARDS = 6;

/** Returns the machine that serves as the leader of each shard, or 0 if none or several do. */
function leadersOf(cluster: SimCluster): number[] {
  return cluster.machine(1).node!.node.shardSet.plan.shards.map((_, at) => {
    const leaders = MACHINES.filter((number) => {
      return cluster.machine(number).node?.node.shards.get(at + 1)?.replica.serving === true;
    });
    return leaders.length === 1 ? leaders[0]! : 0;
  });
}

function countsOf(cluster: SimCluster): number[] {
  const leaders = leadersOf(cluster);
  return MACHINES.map((number) => leaders.filter((leader) => leader === number).length);
}

async function shardedCluster(seed: number, shards = SHARDS): Promise<SimCluster> {
  const cluster = new SimCluster(seed);
  await cluster.form(3, 3);
  const text = encodePlan(withNewShards(SINGLE_SHARD_PLAN, shards - 1, MACHINES));
  await cluster.run(cluster.leader(), "kvorum.system-set", PLAN_NAME, text);
  await cluster.until(
    "a leader of each shard",
    () => leadersOf(cluster).filter((leader) => leader !== 0).length === shards,
  );
  return cluster;
}

/** Transfers the leadership of all shards to one machine. */
async function gatherLeaders(cluster: SimCluster, at: number): Promise<void> {
  const transferTarget = cluster.machine(at).node!.node.identity.nodeId;
  await cluster.until(`machine ${at} leads all`, () => {
    for (const number of MACHINES) {
      for (const { replica } of cluster.machine(number).node!.node.shards.values()) {
        if (number === at || !replica.serving || internalsOf(replica).raft.transferee !== 0)
          continue;
        internalsOf(replica).raft.transferLeadership(transferTarget);
        cluster.machine(number).node!.node.scheduleIteration(replica);
      }
    }
    return leadersOf(cluster).every((leader) => leader === at);
  });
}

test.each([1, ...moreSeeds(2, 3)])(
  "a node that leads all shards transfers until the counts are equal, seed %i",
  async (seed) => {
    const cluster = await shardedCluster(seed);
    await gatherLeaders(cluster, seed);
    await cluster.until("two each", () => countsOf(cluster).every((count) => count === 2));
    const leaders = leadersOf(cluster);
    const changed = await cluster.world.runUntil(
      () => leadersOf(cluster).join(" ") !== leaders.join(" "),
      120_000,
    );
    expect(changed).toBe(false);
  },
);

test("leaders are balanced although a slot is too large to migrate", async () => {
  const cluster = await shardedCluster(7, 3);
  for (const number of MACHINES) cluster.machine(number).node!.node.policy.mayMigrate = true;
  const slot = slotOfKey(Buffer.from("large"));
  const planSlotAt = async (shard: number): Promise<void> => {
    const plan = withSlotsAt(cluster.machine(1).node!.node.shardSet.plan, shard, [[slot, slot]])!;
    const text = encodePlan({ ...plan, version: (plan.version ?? 0) + 1 });
    await cluster.run(cluster.leader(), "kvorum.system-set", PLAN_NAME, text);
    await cluster.world.advance(5_000);
  };
  await cluster.run(cluster.leader(), "SET", "large", "x".repeat(10_000));
  await planSlotAt(2);
  changeLimits({ slotBytesMax: 5_000 });
  onTestFinished(() => changeLimits({}));
  await planSlotAt(3);
  await gatherLeaders(cluster, 1);
  await cluster.until("one each", () => countsOf(cluster).every((count) => count === 1));
  const { keyspace } = cluster.machine(1).node!.node.shards.get(2)!.replica;
  expect([...keyspace.ownership.slots]).toEqual([slot]);
});

test("a node that leads far more shards than others transfers several at once", async () => {
  const cluster = await shardedCluster(6, 30);
  await gatherLeaders(cluster, 1);
  // Transferring them one at a time would take more than a minute.
  await cluster.world.advance(25_000);
  expect(countsOf(cluster)).toEqual([10, 10, 10]);
});

test("a node that is shutting down receives no leadership", async () => {
  const cluster = await shardedCluster(4);
  await gatherLeaders(cluster, 1);
  cluster.machine(3).node!.node.isEnding = true;
  await cluster.until("the others share", () => countsOf(cluster).join(" ") === "3 3 0");
  await cluster.world.runUntil(() => leadersOf(cluster).includes(3), 60_000);
  expect(countsOf(cluster)).toEqual([3, 3, 0]);
});

test("does not transfer a shard while its leader is sending a snapshot", async () => {
  const cluster = await shardedCluster(5);
  await gatherLeaders(cluster, 1);
  const others = [...cluster.machine(1).node!.node.shards.values()].filter(({ id }) => id !== 4);
  const sending = others.map(({ transfers }) =>
    vi.spyOn(transfers, "isSending", "get").mockReturnValue(true),
  );
  await cluster.world.advance(20_000);
  expect(leadersOf(cluster).map((leader) => leader === 1)).toEqual(
    [1, 2, 3, 4, 5, 6].map((id) => id !== 4),
  );
  for (const each of sending) each.mockRestore();
  await cluster.until("two each", () => countsOf(cluster).every((count) => count === 2));
});

test("chooses a transfer only if it improves the balance", () => {
  const offers = [
    { shard: "a", transferTargets: [2] },
    { shard: "b", transferTargets: [2, 3] },
  ];
  const choose = (...counts: number[]): unknown =>
    chooseLeaderTransfer(1, new Map(counts.map((count, at) => [at + 1, count])), offers);
  expect(choose(3, 1, 0)).toEqual({ shard: "b", transferTarget: 3 });
  expect(choose(3, 1, 1)).toEqual({ shard: "a", transferTarget: 2 });
  expect(choose(2, 1, 1)).toBeNull();
  expect(choose(1, 2, 3)).toBeNull();
});

test("a drained node leads nothing and keeps only the system shard", async () => {
  const cluster = await shardedCluster(4);
  for (const number of MACHINES) {
    const { policy } = cluster.machine(number).node!.node;
    policy.mayMigrate = true;
  }
  const leader = cluster.leader();
  const { node } = cluster.machine(leader).node!;
  const { nodeId } = node.identity;
  const changed = node.sharding.change((plan) => ({ ...plan, drained: [nodeId] }));
  expect(await cluster.world.settle(changed)).toBeNull();
  await cluster.until(
    "it has the first shard alone, and others lead",
    () => node.shards.size === 1 && !node.system.replica.isLeader,
    60_000,
  );
  expect(await cluster.run(leader, "mset", "a", "1", "b", "2", "c", "3")).toBe("+OK\r\n");
});

test("a drained node gives up a shard whose slots wait for a full target", async () => {
  const cluster = await shardedCluster(4);
  for (const number of MACHINES) {
    const { policy, guard } = cluster.machine(number).node!.node;
    policy.mayMigrate = true;
    vi.spyOn(guard, "mayImport").mockReturnValue(false);
  }
  const { node } = cluster.machine(cluster.leader()).node!;
  const { leader } = node.system.replica;
  const changed = node.sharding.change((plan) => withSlotsAt(plan, 3, [[0, 99]]));
  expect(await cluster.world.settle(changed)).toBeNull();
  await cluster.world.advance(1_000);
  const drained = node.sharding.change((plan) => ({ ...plan, drained: [leader] }));
  expect(await cluster.world.settle(drained)).toBeNull();
  await cluster.world.advance(30_000);
  expect(node.system.replica.keyspace.ownership.has(0)).toBe(true);
  expect([0, leader]).not.toContain(node.system.replica.leader);
});

test("leadership is passed along toward a node that shares no shard with the busiest one", () => {
  const groups = [
    { leader: 1, voters: [1, 2] },
    { leader: 1, voters: [1, 3] },
    { leader: 2, voters: [1, 2] },
    { leader: 3, voters: [3, 4] },
    { leader: 4, voters: [4, 5] },
  ];
  const candidates = [2, 3].map((id) => ({ shard: `with ${id}`, transferTargets: [id] }));
  const counts = new Map([2, 1, 1, 1, 0].map((count, at) => [at + 1, count]));
  expect(chooseLeaderTransfer(1, counts, candidates)).toBeNull();
  expect(chooseIndirectTransfer(1, counts, candidates, groups)).toEqual({
    shard: "with 3",
    transferTarget: 3,
  });
  expect(chooseIndirectTransfer(1, counts, candidates, groups.slice(0, -1))).toBeNull();
});
