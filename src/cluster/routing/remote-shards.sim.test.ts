// Tests nodes that lack replicas of some shards. Their clients can use all keys, even while
// replicas are created and deleted.
import { expect, test, vi } from "vitest";
import { injectBug } from "../../base/testing/inject-bug.ts";
import { encodePlan, PLAN_NAME, type ShardPlan, reshardedPlan } from "../rebalance/shard-plan.ts";
import { SimCluster } from "../testing/sim-cluster.ts";
import { shardStatusOf } from "./shard-status.ts";
import { slotOfKey } from "../rebalance/placement/testing/partially-replicated-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

const MACHINES = [1, 2, 3, 4];

/** Returns the plan with the given nodes for each listed shard. */
function placedAt(plan: ShardPlan, places: Readonly<Record<number, readonly number[]>>): ShardPlan {
  const shards = plan.shards.map((shard) =>
    places[shard.id] === undefined ? shard : { ...shard, nodes: places[shard.id]! },
  );
  return { ...plan, shards };
}

async function change(cluster: SimCluster, update: (plan: ShardPlan) => ShardPlan): Promise<void> {
  const { sharding } = cluster.machine(cluster.leader()).node!.node;
  expect(await cluster.world.settle(sharding.change(update))).toBeNull();
}

/**
 * Returns a machine's node ID, which can differ from its number because machines join in any order.
 */
function nodeOf(cluster: SimCluster, machine: number): number {
  return cluster.machine(machine).node!.node.identity.nodeId;
}

/** Returns the shards that have a replica on a machine. */
function replicasAt(cluster: SimCluster, machine: number): number[] {
  return [...cluster.machine(machine).node!.node.shards.keys()].toSorted((a, b) => a - b);
}

async function shardedCluster(seed: number): Promise<SimCluster> {
  const cluster = new SimCluster(seed);
  await cluster.form(4, 3);
  cluster.placeManually();
  for (const machine of MACHINES) cluster.machine(machine).node!.node.policy.mayMigrate = true;
  await change(cluster, (plan) => reshardedPlan(plan, 3, [1, 2, 3]));
  await cluster.until("slots are spread", () => {
    const { map } = cluster.machine(1).node!.node.router;
    return map.owners.length === 3 && map.table.filter((owner) => owner === 1).length === 5462;
  });
  return cluster;
}

async function place(
  cluster: SimCluster,
  places: Readonly<Record<number, readonly number[]>>,
): Promise<void> {
  await change(cluster, (plan) => placedAt(plan, places));
  await cluster.until("copies are where they shall be", () =>
    MACHINES.every((machine) => {
      const wanted = Object.keys(places).filter((id) =>
        places[Number(id)]!.includes(nodeOf(cluster, machine)),
      );
      return replicasAt(cluster, machine).join() === ["1", ...wanted].join();
    }),
  );
}

test.each([false, true])(
  "a node's next entry follows a remote write (replyWithoutHlc: %s)",
  async (isInjected) => {
    const cluster = await shardedCluster(21);
    await place(cluster, { 2: [1, 2, 3], 3: [2, 3, 4] });
    const nodes = MACHINES.map((machine) => cluster.machine(machine).node!.node);
    const leader = nodes.find(({ shards }) => shards.get(3)?.replica.serving === true)!;
    const at = nodes.findIndex(({ shards }) => !shards.has(3));
    const keys = Array.from({ length: 40 }, (_, number) => `key${number}`);
    const key = keys.find((name) => leader.router.map.ownerOf(slotOfKey(name)) === 3)!;
    const aheadMs = leader.replicas.hlc.next() + 60_000;
    leader.replicas.hlc.observe(aheadMs);
    if (isInjected) injectBug("replyWithoutHlc");
    expect(await cluster.run(MACHINES[at]!, "set", key, "1")).toBe("+OK\r\n");
    expect(nodes[at]!.replicas.hlc.next() >= aheadMs).toBe(!isInjected);
  },
);

test("every node serves every key, whichever replicas it has", async () => {
  const cluster = await shardedCluster(21);
  await place(cluster, { 2: [1, 2, 3], 3: [2, 3, 4] });
  for (let key = 0; key < 40; key++) {
    const [here, there] = [1 + (key % 4), 1 + ((key + 1) % 4)];
    expect(await cluster.run(here, "set", `key${key}`, `${key}`)).toBe("+OK\r\n");
    expect(await cluster.run(there, "incr", `key${key}`)).toBe(`:${key + 1}\r\n`);
  }
  for (const machine of MACHINES) {
    expect(await cluster.run(machine, "dbsize")).toBe(":40\r\n");
  }
  for (const machine of MACHINES) {
    expect(await cluster.run(machine, "mset", "a", "1", "b", "2", "c", "3")).toBe("+OK\r\n");
    expect(await cluster.run(machine, "mget", "a", "b", "c")).toBe(
      "*3\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n",
    );
    expect(await cluster.run(machine, "del", "a", "b", "c")).toBe(":3\r\n");
  }
});

test("a status update from before a node was added does not disable its replica", async () => {
  const cluster = await shardedCluster(24);
  await place(cluster, { 2: [1, 2, 3], 3: [1, 2, 3] });
  const leading = (): number =>
    MACHINES.find((machine) => {
      return cluster.machine(machine).node!.node.shards.get(3)?.replica.serving === true;
    })!;
  const leader = leading();
  const news = shardStatusOf(cluster.machine(leader).node!.node.shards.get(3)!);
  await place(cluster, { 2: [1, 2, 3], 3: [1, 2, 3, 4] });
  const newcomer = MACHINES.find((machine) => nodeOf(cluster, machine) === 4)!;
  const { remoteShards, shards } = cluster.machine(newcomer).node!.node;
  await cluster.until("its copy follows", () => {
    const { isLeader, raft } = internalsOf(shards.get(3)!.replica);
    return !remoteShards.byId.has(3) && !isLeader && raft.leader !== 0;
  });
  remoteShards.onStatus(nodeOf(cluster, leader), news);
  await cluster.until("old news are given up", () => !remoteShards.byId.has(3), 10_000);
  expect(replicasAt(cluster, newcomer)).toContain(3);
});

/** Places shard 3 on all nodes except node 4, and resolves to the machine of that node. */
async function withOutsider(cluster: SimCluster): Promise<number> {
  await place(cluster, { 2: [1, 2, 3, 4], 3: [1, 2, 3] });
  await cluster.world.advance(10_000);
  return MACHINES.find((machine) => nodeOf(cluster, machine) === 4)!;
}

test("requests a lost status update, and does not refresh the old one meanwhile", async () => {
  const cluster = await shardedCluster(25);
  const outsider = await withOutsider(cluster);
  const { remoteShards, router } = cluster.machine(outsider).node!.node;
  const far = remoteShards.byId.get(3)!;
  const key = ["a", "b", "c", "d"].find((each) => router.map.ownerOf(slotOfKey(each)) === 3)!;
  const deaf = vi.spyOn(remoteShards, "onStatus").mockImplementation(() => {});
  await cluster.run(outsider, "set", key, "1");
  await cluster.until("the leader tells of the key", () => deaf.mock.calls.length > 0);
  const before = far.status;
  await cluster.world.advance(4_000);
  expect(far.status).toBe(before);
  deaf.mockRestore();
  await cluster.until("it knows of the key", () => far.status?.keys === 1, 2_500);
});

test("a status update is sent once, and stays fresh while its sender leads", async () => {
  const cluster = await shardedCluster(26);
  const { remoteShards, environment } = cluster.machine(await withOutsider(cluster)).node!.node;
  const far = remoteShards.byId.get(3)!;
  const leaderNow = (): number => far.leaderAt(environment.clock.monotonicMs());
  const told = vi.spyOn(remoteShards, "onStatus");
  await cluster.world.advance(10_000);
  expect(told).not.toHaveBeenCalled();
  const leader = leaderNow();
  expect(leader).not.toBe(0);
  // The leader stays up and keeps sending heartbeats, but loses its quorum.
  const others = MACHINES.filter((machine) => ![4, leader].includes(nodeOf(cluster, machine)));
  for (const machine of others) cluster.kill(machine);
  await cluster.until("nobody is known to lead", () => leaderNow() === 0, 8_000);
});

test("moves replicas away and back under load without losing writes", async () => {
  const cluster = await shardedCluster(22);
  const load = { ends: false };
  const work = async (id: number): Promise<number> => {
    const client = cluster.client(1 + (id % 4));
    let count = 0;
    while (!load.ends) expect(await client.run("incr", `count${id}`)).toBe(`:${++count}\r\n`);
    return count;
  };
  const clients = Array.from({ length: 12 }, (_, id) => work(id));
  await place(cluster, { 2: [1, 2, 3], 3: [2, 3, 4] });
  await place(cluster, { 2: [2, 3, 4], 3: [1, 2, 3] });
  await place(cluster, { 2: [1, 2, 4], 3: [1, 3, 4] });
  load.ends = true;
  const counts = await cluster.world.settle(Promise.all(clients));
  for (const [id, count] of counts.entries()) {
    expect(await cluster.run(1, "get", `count${id}`)).toContain(`\r\n${count}\r\n`);
  }
  await cluster.until("no copy is in doubt", () =>
    MACHINES.every((machine) =>
      [...cluster.machine(machine).node!.node.shards.values()].every(
        ({ replica }) => internalsOf(replica).raft.trusted,
      ),
    ),
  );
});

test("does not re-create a shard that returns to all its initial voters", async () => {
  const cluster = await shardedCluster(25);
  const first = cluster.machine(1).node!.node.shards.planned.get(2)!.voters;
  const far = MACHINES.find((machine) => !first.includes(nodeOf(cluster, machine)))!;
  const others = MACHINES.filter((machine) => machine !== far);
  for (let key = 0; key < 20; key++) await cluster.run(1, "set", `key${key}`, "1");
  await place(cluster, { 2: [nodeOf(cluster, far)], 3: [1, 2, 3] });
  cluster.kill(far);
  await change(cluster, (plan) => placedAt(plan, { 2: first }));
  await cluster.world.advance(5_000);
  for (const machine of others) {
    expect(cluster.machine(machine).node!.node.shards.get(2)!.replica.term).toBe(0);
  }
  cluster.boot(far, { join: [1] });
  await cluster.until("it is back", () => cluster.machine(far).node !== null);
  await cluster.until("the copies are back", () => !replicasAt(cluster, far).includes(2));
  for (let key = 0; key < 20; key++) {
    expect(await cluster.run(1, "get", `key${key}`)).toBe("$1\r\n1\r\n");
  }
});

test("a node without a replica learns of a leader change", async () => {
  const cluster = await shardedCluster(23);
  await place(cluster, { 2: [1, 2, 3], 3: [1, 2, 3] });
  const far = MACHINES.find((machine) => nodeOf(cluster, machine) === 4)!;
  const { remoteShards } = cluster.machine(far).node!.node;
  const { leader } = remoteShards.byId.get(3)!;
  cluster.powerCut(MACHINES.find((machine) => nodeOf(cluster, machine) === leader)!);
  for (let key = 0; key < 20; key++) {
    expect(await cluster.run(far, "set", `key${key}`, "1")).toBe("+OK\r\n");
  }
});

test("places replicas automatically, and again when the replication factor changes", async () => {
  const cluster = new SimCluster(24);
  const machines = [...MACHINES, 5];
  await cluster.form(5, 5);
  for (const machine of machines) {
    const { policy } = cluster.machine(machine).node!.node;
    policy.mayMigrate = true;
  }
  const spread = async (copies: number): Promise<void> => {
    await change(cluster, (plan) => ({ ...reshardedPlan(plan, 3, [1, 2, 3, 4, 5]), copies }));
    await cluster.until(`${copies} copies of each`, () =>
      [2, 3].every(
        (id) => machines.filter((each) => replicasAt(cluster, each).includes(id)).length === copies,
      ),
    );
  };
  await cluster.run(1, "set", "a", "1");
  for (const copies of [5, 3, 1, 3, 5]) await spread(copies);
  expect(await cluster.run(2, "get", "a")).toBe("$1\r\n1\r\n");
});

test("the encoded plan preserves the nodes of each shard", () => {
  const plan = placedAt({ lastId: 2, shards: [{ id: 2, voters: [1], slots: [] }] }, { 2: [1, 4] });
  expect(JSON.parse(encodePlan(plan))).toEqual(plan);
  expect(PLAN_NAME).toBe("shards");
});

test("a removed voter keeps its replica until the others have learned of the change", async () => {
  const cluster = await shardedCluster(9);
  await place(cluster, { 2: [1, 2, 3], 3: [1, 2, 3] });
  const copyAt = (machine: number) => cluster.machine(machine).node?.node.shards.get(2)?.replica;
  const leader = MACHINES.find((machine) => copyAt(machine)?.serving === true)!;
  const { raft } = internalsOf(copyAt(leader)!);
  const leaving = raft.conf.voters.find((id) => id !== raft.id)!;
  const nodes = [1, 2, 3, 4].filter((id) => id !== leaving);
  await change(cluster, (plan) => placedAt(plan, { 2: nodes }));
  await cluster.until("the joint change", () => raft.conf.votersOutgoing.length > 0);
  const jointIndex = raft.appliedIndex;
  await cluster.until("its end is committed", () => raft.commitIndex > jointIndex);
  // Only the leader has seen the commit. It must not notify the removed voter before it crashes.
  cluster.messageFaults.rates = { drop: 1 };
  await cluster.world.advance(400);
  expect(raft.conf).toMatchObject({ voters: nodes, votersOutgoing: [] });
  cluster.kill(leader);
  cluster.messageFaults.rates = null;
  const others = MACHINES.filter((machine) => machine !== leader);
  await cluster.until("another leader", () => others.some((at) => copyAt(at)?.serving === true));
  const left = others.find((machine) => nodeOf(cluster, machine) === leaving)!;
  await cluster.until("the copy goes", () => copyAt(left) === undefined);
});
