// A node can serve one shard while it is still replaying the log of another.
import { expect, onTestFinished, test, vi } from "vitest";
import { Replica } from "../../src/replica/replica.ts";
import { ClusterFixture } from "./testing/cluster-fixture.ts";

test("a shard that replays its log for a long time answers with LOADING", async () => {
  const site = await ClusterFixture.of(1, { onDisk: "all" });
  const machine = site.fleet.machines[0]!;
  await site.sendTo(machine, "KV.SHARD", "SPREAD", "2");
  await site.advance(10_000);
  // The key `a` is in the second shard, and `b` in the first.
  for (const key of ["a", "b"]) expect(await site.sendTo(machine, "SET", key, "1")).toBe("OK");
  machine.kill();
  // Backpressure of the value cache suspends the replay.
  const original = Reflect.get(Replica.prototype, "setBackpressure");
  const spy = vi.spyOn(Replica.prototype, "setBackpressure");
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: Replica, isOn) {
    original.call(this, isOn || this.options.shard !== 1);
  });
  machine.start();
  await site.until(() => machine.server?.resp.systemData.isLoaded === true);
  expect(await site.sendTo(machine, "GET", "b")).toBe("1");
  expect(await site.sendTo(machine, "GET", "a")).toMatch(/^LOADING /);
  expect(await site.sendTo(machine, "SET", "a", "2")).toMatch(/^LOADING /);
  spy.mockRestore();
  for (const { replica } of machine.server!.cluster.node.shards.values())
    replica.setBackpressure(false);
  expect(await site.sendTo(machine, "GET", "a")).toBe("1");
});
