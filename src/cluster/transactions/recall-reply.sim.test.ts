// Tests that a write runs once if its reply is lost and its keys are split across shards before it
// is resent.
import { expect, test } from "vitest";
import { failpoints } from "../../base/failpoints.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { reshardedPlan } from "../rebalance/shard-plan.ts";
import { SimCluster } from "../testing/sim-cluster.ts";

const VOTERS = [1, 2, 3];

test.each([1, 2, 3, 4, 5, 6, 7])(
  "a resent write gets the reply of its first attempt, seed %i",
  async (seed) => {
    const cluster = new SimCluster(seed);
    await cluster.form(3, 3);
    for (const number of VOTERS) cluster.machine(number).node!.node.policy.mayMigrate = true;
    const leader = cluster.leader();
    const asking = VOTERS.find((number) => number !== leader)!;
    const { node } = cluster.machine(leader).node!;
    const { fabric } = cluster.world;
    // The keys are in slots 15495 and 3300.
    await cluster.run(leader, "rpush", "a", "1", "2", "3");
    let recalled = 0;
    failpoints.reached = (name) => void (name === "sessionQueue.reply.found" && recalled++);
    fabric.cutOneWay(`n${leader}`, `n${asking}`);
    const moved = cluster.client(asking).run("lmove", "a", "b", "left", "left");
    await cluster.until("it has happened", () => node.system.replica.keyspace.size(0) === 2);
    const spread = node.sharding.change((plan) => reshardedPlan(plan, 2, VOTERS));
    expect(await cluster.world.settle(spread)).toBeNull();
    await cluster.until("both shards have slots", () =>
      [...node.shards.values()].every(
        ({ replica }) => replica.keyspace.ownership.count === SLOT_COUNT / 2,
      ),
    );
    fabric.resetConnections(`n${leader}`, `n${asking}`);
    fabric.heal(`n${leader}`, `n${asking}`);
    expect(await cluster.world.settle(moved)).toBe("$1\r\n1\r\n");
    failpoints.reached = null;
    expect(recalled).toBe(1);
    expect(await cluster.run(asking, "llen", "a")).toBe(":2\r\n");
    expect(await cluster.run(asking, "llen", "b")).toBe(":1\r\n");
  },
);
