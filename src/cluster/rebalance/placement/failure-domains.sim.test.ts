// Tests that nodes with zone and host labels never put a shard's quorum in one failure domain.
import { expect, test } from "vitest";
import { reshardedPlan } from "../shard-plan.ts";
import { SimCluster } from "../../testing/sim-cluster.ts";

test("three zones of two nodes survive the failure of a whole zone", async () => {
  const cluster = new SimCluster(47);
  const zoneOf = (machine: number): string => `zone-${Math.ceil(machine / 2)}`;
  cluster.boot(1, { zone: zoneOf(1) });
  await cluster.untilLeader();
  for (const machine of [2, 3, 4, 5, 6]) {
    cluster.boot(machine, { join: [1], zone: zoneOf(machine) });
    await cluster.until(`${machine} is there`, () => cluster.machine(machine).node !== null);
  }
  const nodeOf = (machine: number) => cluster.machine(machine).node!.node;
  const zonesOf = (ids: readonly number[]): string[] => [...new Set(ids.map(zoneOf))].toSorted();
  const machines = [1, 2, 3, 4, 5, 6];
  for (const machine of machines) {
    const { policy } = nodeOf(machine);
    policy.mayMigrate = true;
  }
  await cluster.until("five voters, at most two in a zone", () => {
    const voters = cluster.voters(1);
    return (
      voters.length === 5 &&
      zonesOf(voters).every((zone) => voters.filter((id) => zoneOf(id) === zone).length <= 2)
    );
  });
  const { sharding } = nodeOf(cluster.leader());
  const plan = sharding.change((present) => ({ ...reshardedPlan(present, 4, [1, 3]), copies: 3 }));
  expect(await cluster.world.settle(plan)).toBeNull();
  await cluster.until("four shards with a copy in each zone", () =>
    [2, 3, 4].every((shard) => {
      const holders = machines.filter((machine) => nodeOf(machine).shards.has(shard));
      return holders.length === 3 && zonesOf(holders).length === 3;
    }),
  );
  for (let key = 0; key < 20; key++) await cluster.run(1, "set", `key${key}`, "1");
  cluster.kill(5);
  cluster.kill(6);
  for (let key = 0; key < 20; key++) {
    expect(await cluster.run(1 + (key % 4), "incr", `key${key}`)).toBe(":2\r\n");
  }
});

test("a node in a new zone replaces a voter", async () => {
  const cluster = new SimCluster(48);
  cluster.boot(1, { zone: "a" });
  await cluster.untilLeader();
  for (const machine of [2, 3]) cluster.boot(machine, { join: [1], zone: "a" });
  await cluster.untilVoters(3);
  cluster.boot(4, { join: [1], zone: "b" });
  await cluster.until("it votes", () => cluster.voters(1).includes(4));
  await cluster.untilVoters(3);
  expect(cluster.voters(1)).toContain(4);
});

test("nodes on one host have one vote and one replica, and replace each other", async () => {
  const cluster = new SimCluster(49);
  const hostOf = (machine: number): string => `host-${Math.ceil(machine / 2)}`;
  cluster.boot(1, { hostLabel: hostOf(1) });
  await cluster.untilLeader();
  const machines = [1, 2, 3, 4, 5, 6];
  for (const machine of machines.slice(1)) {
    cluster.boot(machine, { join: [1], hostLabel: hostOf(machine) });
    await cluster.until(`${machine} is there`, () => cluster.machine(machine).node !== null);
  }
  await cluster.untilVoters(3);
  expect(new Set(cluster.voters(1).map(hostOf)).size).toBe(3);
  const nodeOf = (machine: number) => cluster.machine(machine).node!.node;
  for (const machine of machines) {
    const { policy } = nodeOf(machine);
    policy.mayMigrate = true;
  }
  const { sharding } = nodeOf(cluster.leader());
  expect(
    await cluster.world.settle(sharding.change((plan) => reshardedPlan(plan, 6, [1]))),
  ).toBeNull();
  const holdersOf = (shard: number): number[] =>
    machines.filter((machine) => cluster.machine(machine).node?.node.shards.has(shard));
  const isOnAllHosts = (shard: number): boolean =>
    holdersOf(shard).length === 3 && new Set(holdersOf(shard).map(hostOf)).size === 3;
  await cluster.until("a copy on each host", () => [2, 3, 4, 5, 6].every(isOnAllHosts));
  await cluster.until("all are known to follow, also where they have no copy", () =>
    machines.every((machine) => {
      const { heartbeats, identity } = nodeOf(machine);
      const known = heartbeats.lagsFrom(identity.nodeId).map(({ nodeId }) => nodeId);
      return known.length === 0 || known.length >= machines.length - 1;
    }),
  );
  const lost = machines.find((machine) => machine !== cluster.leader() && machine % 2 === 0)!;
  const shards = [2, 3, 4, 5, 6].filter((shard) => holdersOf(shard).includes(lost));
  expect(shards.length).toBeGreaterThan(0);
  cluster.kill(lost);
  await cluster.until("its neighbour has them", () => shards.every(isOnAllHosts), 90_000);
});
