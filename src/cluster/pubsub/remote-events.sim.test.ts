// Tests that the clients of each node receive every keyspace event once, regardless of which
// replicas the node has, and while replicas move and leaders change.
import { expect, test } from "vitest";
import { parseClasses } from "../../replica/notifications/event-classes.ts";
import type { Raft } from "../../raft/raft-core.ts";
import { KeyEvents } from "../../replica/notifications/key-events.ts";
import { reshardedPlan } from "../rebalance/shard-plan.ts";
import { SimCluster } from "../testing/sim-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

const MACHINES = [1, 2, 3, 4];
/** The node that loses power. */
const FAILING_NODE = 4;

/**
 * Collects the events for a node's clients. The returned function lists their keys, each with its
 * fields.
 */
function listen(cluster: SimCluster, machine: number): () => string[] {
  const { router, environment } = cluster.machine(machine).node!.node;
  const events = new KeyEvents(environment.scheduler, () => {});
  events.classes = parseClasses("KEAS")!;
  router.observe(events, null, events);
  return () => events.take().map(({ key, fields }) => Buffer.concat([key, ...fields]).toString());
}

/** Whether a shard has `copies` voters, and no membership change in progress. */
function isSettled({ conf }: Raft, copies: number): boolean {
  return conf.voters.length === copies && conf.votersOutgoing.length === 0;
}

async function spread(cluster: SimCluster, copies: number): Promise<void> {
  const { sharding } = cluster.machine(cluster.leader()).node!.node;
  const changed = sharding.change((plan) => ({ ...reshardedPlan(plan, 3, [1, 2, 3]), copies }));
  expect(await cluster.world.settle(changed)).toBeNull();
  await cluster.until(`${copies} copies of each`, () =>
    [2, 3].every((id) => {
      const nodes = MACHINES.map((machine) => cluster.machine(machine).node!.node);
      const all = nodes.flatMap(({ shards }) => shards.get(id) ?? []);
      return (
        all.length === copies &&
        all.every(({ replica }) => isSettled(internalsOf(replica).raft, copies))
      );
    }),
  );
}

/**
 * Writes new keys on all nodes but one. The returned function stops the writes and lists the keys.
 */
function startWorkload(cluster: SimCluster): () => Promise<string[]> {
  const state = { ends: false };
  const written: string[] = [];
  const work = async (machine: number): Promise<void> => {
    const client = cluster.client(machine);
    for (let count = 0; !state.ends; count++) {
      const key = `${machine}:${count}`;
      // The second key is usually in another shard.
      const keys = count % 5 === 0 ? [key, `${key}:b`] : [key];
      const words = keys.flatMap((each) => [each, "1"]);
      expect(await client.run("mset", ...words)).toBe("+OK\r\n");
      written.push(...keys);
      if (count % 5 !== 1) continue;
      expect(await client.run("hset", `h${key}`, "-f", "1", "-g", "1")).toBe(":2\r\n");
      written.push(`h${key}-f-g`);
    }
  };
  const clients = MACHINES.filter((machine) => machine !== FAILING_NODE).map(work);
  return async () => {
    state.ends = true;
    await cluster.world.settle(Promise.all(clients));
    return written.toSorted();
  };
}

test("every node gets each event once while replicas move and a node fails", async () => {
  const cluster = new SimCluster(41);
  await cluster.form(4, 3);
  for (const machine of MACHINES) {
    const { policy } = cluster.machine(machine).node!.node;
    policy.mayMigrate = true;
  }
  await spread(cluster, 2);
  const heard = MACHINES.map((machine) => listen(cluster, machine));
  await cluster.world.runUntil(() => false, 500);
  const end = startWorkload(cluster);
  for (const copies of [1, 3]) await spread(cluster, copies);
  cluster.powerCut(FAILING_NODE);
  await cluster.world.runUntil(() => false, 3_000);
  const written = await end();
  await cluster.world.runUntil(() => false, 2_000);
  for (const keys of heard.slice(0, -1)) expect(keys().toSorted()).toEqual(written);
});
