// Tests that a node applies a large backlog of entries in batches, so that timers and sockets are
// served in between.
import { expect, test } from "vitest";
import { SimCluster } from "../testing/sim-cluster.ts";
import { internalsOf } from "../../replica/testing/internals.ts";

const VALUES = 24;
const VALUE_BYTES = 500_000;
/** The bytes of entries that are applied in one batch. A batch may exceed this by an entry. */
const PART_BYTES = 2 * 1024 * 1024;
const NODE = { segmentBytes: 64 * 1024 * 1024 } as const;

test("applies the Raft log in batches at startup", async () => {
  const cluster = new SimCluster(1);
  cluster.boot(1, { node: NODE });
  await cluster.untilLeader();
  const value = "x".repeat(VALUE_BYTES);
  for (let at = 0; at < VALUES; at++) await cluster.run(1, "set", `key:${at}`, value);
  cluster.kill(1);
  // The host is so slow that one clock reading exceeds the time budget of an iteration.
  cluster.boot(1, { node: NODE, clockStepMs: 25 });
  await cluster.until("the node", () => cluster.machine(1).node !== null);
  const { applier } = internalsOf(cluster.machine(1).node!.node.system.replica);
  const parts: number[] = [];
  let bytes = 0;
  await cluster.until("all is applied", () => {
    const { liveBytes, keys } = applier.keyspace.stats();
    if (liveBytes > bytes) parts.push(liveBytes - bytes);
    bytes = liveBytes;
    return keys === VALUES;
  });
  expect(Math.max(...parts)).toBeLessThan(PART_BYTES + 2 * VALUE_BYTES);
  expect(parts.length).toBeGreaterThanOrEqual((VALUES * VALUE_BYTES) / PART_BYTES);
});
