// Tests that commands on all keys are answered while many groups of slots migrate, and that the
// migration still finishes.
import { afterEach, expect, test, vi } from "vitest";
import { failpoints } from "../../base/failpoints.ts";
import { changeLimits } from "../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { exportArguments, exportSlotsCommand } from "../../commands/internal/leader-requests.ts";
import { coordinatorTxnId } from "../../commands/internal/txn-format.ts";
import { reshardedPlan } from "../rebalance/shard-plan.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

const MACHINES = [1, 2, 3];
const KEYS = 200;
/**
 * In simulated time, this covers another client's pause, the migration time after it, and the
 * command's own pause.
 */
const ANSWER_MS_MAX = 1_500;

afterEach(() => {
  failpoints.reached = null;
  changeLimits({});
});

async function reshard(cluster: SimCluster, count: number): Promise<() => boolean> {
  const { sharding } = cluster.machine(cluster.leader()).node!.node;
  await cluster.world.settle(sharding.change((plan) => reshardedPlan(plan, count, MACHINES)));
  const { shards } = cluster.machine(1).node!.node;
  const slots = (): number[] =>
    [...shards.values()].map(({ replica }) => replica.keyspace.ownership.count);
  return () => slots().filter((each) => each === SLOT_COUNT / count).length === count;
}

/** Returns a cluster with two shards, each of which has started to migrate slots to a new shard. */
async function migratingCluster(): Promise<{ cluster: SimCluster; isEven: () => boolean }> {
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  for (const number of MACHINES) cluster.machine(number).node!.node.policy.mayMigrate = true;
  await cluster.run(1, "mset", ...Array.from({ length: KEYS }, (_, at) => [`k${at}`, "1"]).flat());
  await cluster.until("two shards", await reshard(cluster, 2));
  // Make the migration as slow as if the slots contained much data.
  cluster.iterationMs = 5;
  changeLimits({ slotGroupSlotsMax: 64 });
  const isEven = await reshard(cluster, 4);
  const { map } = cluster.machine(2).node!.node.router;
  await cluster.until("the first groups have moved", () => map.owners.length === 4);
  return { cluster, isEven };
}

test("commands on all keys do not wait for the whole migration", async () => {
  const { cluster, isEven } = await migratingCluster();
  const { map } = cluster.machine(2).node!.node.router;
  const questions = [
    ["dbsize", `^:${KEYS}\r\n`],
    ["keys *", `^\\*${KEYS}\r\n`],
    ["randomkey", "^\\$\\d\r\nk"],
    ["scan 0", "^\\*2\r\n"],
    ["swapdb 1 2", "^\\+OK"],
    ["flushdb", "^\\+OK"],
  ] as const;
  for (const [command, reply] of questions) {
    const { version } = map;
    await cluster.until("slots move", () => map.version > version + 4);
    const sinceMs = cluster.world.nowMs;
    expect(await cluster.run(2, ...command.split(" "))).toMatch(new RegExp(reply));
    expect(cluster.world.nowMs - sinceMs).toBeLessThan(ANSWER_MS_MAX);
    expect(isEven()).toBe(false);
  }
});

test("the migration finishes although clients on all nodes run DBSIZE continuously", async () => {
  const { cluster, isEven } = await migratingCluster();
  const replies = new Set<string>();
  let longestMs = 0;
  const count = async (number: number): Promise<void> => {
    const client = cluster.client(number);
    while (!isEven()) {
      const sinceMs = cluster.world.nowMs;
      replies.add(await client.run("dbsize"));
      longestMs = Math.max(longestMs, cluster.world.nowMs - sinceMs);
    }
  };
  await cluster.world.settle(Promise.all(MACHINES.map(count)), 60_000);
  expect([...replies]).toEqual([`:${KEYS}\r\n`]);
  expect(longestMs).toBeLessThan(ANSWER_MS_MAX);
});

test("pipelines of writes are rarely split up during a migration", async () => {
  const { cluster, isEven } = await migratingCluster();
  let apart = 0;
  failpoints.reached = (name) => void (apart += Number(name === "sessionQueue.pipeline.split"));
  const client = cluster.client(2);
  let rounds = 0;
  for (; !isEven(); rounds++) {
    const sent = Array.from({ length: 50 }, (_, at) => client.run("incr", `k${at}`));
    const replies = await cluster.world.settle(Promise.all(sent));
    expect(new Set(replies)).toEqual(new Set([`:${rounds + 2}\r\n`]));
  }
  expect(rounds).toBeGreaterThan(5);
  expect(apart).toBeLessThan(rounds / 10);
});

test("a pause request does not wait behind requests for slots", async () => {
  const { cluster } = await migratingCluster();
  for (const number of MACHINES) {
    const { migrationSources, shards } = cluster.machine(number).node!.node;
    for (const { replica } of shards.values())
      vi.spyOn(migrationSources.of(replica), "exportSlots").mockReturnValue(new Promise(() => {}));
  }
  const args = exportArguments({ txn: coordinatorTxnId(0, 1, 0), version: 0, slots: [] });
  let isAnswered = false;
  const { logs } = cluster.machine(2).node!.node.transactions;
  void logs.run(1, exportSlotsCommand, args).then(() => (isAnswered = true));
  await cluster.world.advance(100);
  expect(isAnswered).toBe(true);
});
