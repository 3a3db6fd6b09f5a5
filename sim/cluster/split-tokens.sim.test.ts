// Tests that idempotency tokens outlive a shard split, and that the test detects their loss.
import { expect, test } from "vitest";
import { SLOT_COUNT } from "../../src/base/slot.ts";
import { injectBug } from "../../src/base/testing/inject-bug.ts";
import { withSplit } from "../../src/cluster/rebalance/shard-plan.ts";
import { ClusterFixture, type PlainValue } from "./testing/cluster-fixture.ts";

/** Sends a write with an idempotency token before and after a split. Returns the second reply. */
async function retryAfterSplit(): Promise<PlainValue> {
  const site = await ClusterFixture.of(1);
  const machine = site.fleet.machines[0]!;
  const { node } = machine.server!.cluster;
  node.policy.mayMigrate = true;
  expect(await site.sendTo(machine, "KV.ONCE", "token", "INCR", "n")).toBe("1");
  await site.run(node.sharding.change((plan) => withSplit(plan, 1, [[[0, SLOT_COUNT - 1]]])));
  await site.until(() => node.shards.get(2)?.replica.serving === true);
  return site.sendTo(machine, "KV.ONCE", "token", "INCR", "n");
}

test("an idempotency token applies a write once across a split", async () => {
  expect(await retryAfterSplit()).toBe("1");
});

test("splitOmitsTokens: a write with a token is applied again after a split", async () => {
  injectBug("splitOmitsTokens");
  expect(await retryAfterSplit()).toBe("2");
});
