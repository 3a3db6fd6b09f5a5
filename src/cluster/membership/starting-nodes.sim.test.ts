// Tests that a node keeps its vote while it slowly loads its data, and loses it if its startup
// hangs.
import { expect, test } from "vitest";
import { SimCluster } from "../testing/sim-cluster.ts";

/** Forms three voters and a learner, and restarts one voter with slow WAL reads. */
async function startSlowly(
  seed: number,
  readMs: number,
): Promise<{ cluster: SimCluster; machine: number; id: number; leader: number }> {
  const cluster = new SimCluster(seed);
  await cluster.form(4, 3);
  const leader = cluster.leader();
  const value = "x".repeat(10_000);
  for (let at = 0; at < 400; at++) await cluster.run(leader, "SET", `key:${at}`, value);
  await cluster.untilConverged();
  const idOf = (number: number): number => cluster.machine(number).node!.node.identity.nodeId;
  const others = [1, 2, 3, 4].filter((number) => number !== leader);
  const machine = others.find((number) => cluster.voters(leader).includes(idOf(number)))!;
  const id = idOf(machine);
  cluster.kill(machine);
  cluster.world.host(`n${machine}`).storage.faults = {
    slowChance: 1,
    slowMs: { min: readMs, max: readMs },
    paths: (path: string) => path.includes("/log/"),
  };
  cluster.boot(machine, { join: [leader] });
  return { cluster, machine, id, leader };
}

test("a node that loads its data for longer than downAfterMs keeps its vote", async () => {
  const { cluster, machine, id, leader } = await startSlowly(1, 500);
  const startedMs = cluster.world.clock.monotonicMs();
  await cluster.until("it is up", () => cluster.machine(machine).node !== null, 100_000);
  // An unresponsive node would count as down after 10 seconds.
  expect(cluster.world.clock.monotonicMs() - startedMs).toBeGreaterThan(20_000);
  expect(cluster.voters(leader)).toContain(id);
  const warnings = cluster.machine(leader).lines.filter(({ level }) => level === "warn");
  expect(warnings).toEqual([]);
});

test("a node whose startup makes no progress loses its vote", async () => {
  const { cluster, id, leader } = await startSlowly(2, 600_000);
  await cluster.world.advance(30_000);
  expect(cluster.voters(leader)).toContain(id);
  await cluster.world.advance(60_000);
  expect(cluster.voters(leader)).toHaveLength(3);
  expect(cluster.voters(leader)).not.toContain(id);
});

test("a node that has joined lists all members when it is ready", async () => {
  const cluster = new SimCluster(3);
  await cluster.form(1, 1);
  cluster.boot(2, { join: [1] });
  const joined = () => cluster.machine(2).node;
  await cluster.until("it has caught up", () => (joined()?.node.router.systemIndex ?? -1) >= 0);
  const { membership } = joined()!;
  const list = await cluster.world.settle(membership.whenReady().then(() => membership.memberList));
  expect(list.members.map(({ id }) => id)).toEqual([1, 2]);
});
