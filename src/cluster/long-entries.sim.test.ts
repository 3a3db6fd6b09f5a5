// Tests that writing a large entry to the WAL, such as one with a large slot, counts as
// long-running work, just like applying it.
import { expect, test, vi } from "vitest";
import { limits } from "../base/limits/limits.ts";
import { internalsOf } from "../replica/testing/internals.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

test("each node announces long-running work before it persists a large entry", async () => {
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  const announcedBefore: boolean[] = [];
  for (const number of [1, 2, 3]) {
    const { heartbeats, system } = cluster.machine(number).node!.node;
    const { persister } = internalsOf(system.replica);
    const announce = vi.spyOn(heartbeats, "announceLongWork");
    const persist = persister.persist.bind(persister);
    vi.spyOn(persister, "persist").mockImplementation((log, ready, clock) => {
      if (ready.entries.some(({ data }) => data.length >= limits.longWorkBytes)) {
        announcedBefore.push(announce.mock.calls.length > 0);
      }
      persist(log, ready, clock);
    });
  }
  await cluster.run(cluster.leader(), "set", "key", "x".repeat(limits.longWorkBytes));
  await cluster.untilConverged();
  expect(announcedBefore).toEqual([true, true, true]);
});
