// Tests a follower behind a low-bandwidth link. Its send queue fills up, and the entries must still
// be sent only once.
import { afterEach, expect, test } from "vitest";
import { KIB } from "../base/limits/limit.ts";
import { changeLimits } from "../base/limits/limits.ts";
import { internalsOf } from "../replica/testing/internals.ts";
import { SimCluster } from "./testing/sim-cluster.ts";

const VALUES = 200;
const VALUE_BYTES = 10 * KIB;
const BYTES_PER_MS = 100;

afterEach(() => changeLimits({}));

test("a follower catches up efficiently while its send queue is full", async () => {
  changeLimits({ controlQueueBytesMax: 64 * KIB });
  const cluster = new SimCluster(1);
  await cluster.form(3, 3);
  await cluster.untilConverged();
  const leader = cluster.leader();
  const follower = leader === 3 ? 2 : 3;
  cluster.world.fabric.link(`n${leader}`, `n${follower}`).faults = { bytesPerMs: BYTES_PER_MS };
  const value = "x".repeat(VALUE_BYTES);
  const begunMs = cluster.world.nowMs;
  for (let at = 0; at < VALUES; at++) await cluster.run(leader, "set", `key:${at}`, value);
  await cluster.until("the follower has all", () => {
    const { applier } = internalsOf(cluster.machine(follower).node!.node.system.replica);
    return applier.keyspace.stats().keys === VALUES;
  });
  const neededMs = (VALUES * VALUE_BYTES) / BYTES_PER_MS;
  expect((cluster.world.nowMs - begunMs) / neededMs).toBeLessThan(1.5);
});
