// Tests that clients that time out and reconnect build no endless backlog of transactions.
import { expect, onTestFinished, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import { reshardedPlan } from "../../src/cluster/rebalance/shard-plan.ts";
import { ClusterFixture } from "./testing/cluster-fixture.ts";

test("a patient client is served soon after an overload of abandoned transactions", async () => {
  const site = await ClusterFixture.of(1);
  const machine = site.fleet.leader!;
  const { sharding, policy } = machine.server!.cluster.node;
  policy.mayMigrate = true;
  await site.run(sharding.change((plan) => reshardedPlan(plan, 2, [1])));
  await site.advance(10_000);
  changeLimits({ txnGroupOperationsMax: 1 });
  onTestFinished(() => changeLimits({}));
  machine.host.storage.faults = { slowChance: 1, slowMs: { min: 50, max: 50 } };
  for (let nth = 0; nth < 200; nth++) {
    const client = site.clientAt(machine);
    void Promise.allSettled([client.call("MSET", "a", "1", "b", "2")]);
    site.world.schedule(300, () => client.close());
    await site.world.advance(40);
  }
  const sinceMs = site.world.nowMs;
  expect(await site.sendTo(machine, "MSET", "a", "3", "b", "4")).toBe("OK");
  expect(site.world.nowMs - sinceMs).toBeLessThan(5_000);
});
