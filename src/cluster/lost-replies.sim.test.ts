// Tests that a forwarded write gets its reply promptly if the first reply is lost with a
// connection.
import { expect, test } from "vitest";
import { SimCluster } from "./testing/sim-cluster.ts";

const VOTERS = [1, 2, 3];
/** A node reconnects within this time after it has lost its connections. */
const SOON_MS = 500;

test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  "a reply that is lost with its connection is resent promptly, seed %i",
  async (seed) => {
    const cluster = new SimCluster(seed);
    await cluster.form(3, 3);
    // Nodes that have only just connected wait longer before they reconnect.
    await cluster.world.advance(2_000);
    const leader = cluster.leader();
    const asking = VOTERS.find((number) => number !== leader)!;
    const { keyspace } = cluster.machine(leader).node!.node.system.replica;
    const { fabric } = cluster.world;
    const before = keyspace.size(0);
    fabric.cutOneWay(`n${leader}`, `n${asking}`);
    const answer = cluster.client(asking).run("incr", "counter");
    await cluster.until("it has happened", () => keyspace.size(0) === before + 1);
    // The connection with the reply may be reset while the others stay open.
    for (let resets = 0; resets < 4; resets++) fabric.resetOne();
    fabric.heal(`n${leader}`, `n${asking}`);
    const sinceMs = cluster.world.nowMs;
    expect(await cluster.world.settle(answer)).toBe(":1\r\n");
    expect(cluster.world.nowMs - sinceMs).toBeLessThan(SOON_MS);
  },
);
