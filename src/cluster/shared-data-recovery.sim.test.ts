// Tests that after all nodes crash, the first one to restart has its users without a leader, unless
// the uncommitted tail of its log changes them.
import { expect, test } from "vitest";
import { SimCluster } from "./testing/sim-cluster.ts";

test.each([
  { name: "an ordinary key", last: ["SET", "a", "1"], isKnown: true },
  { name: "a user", last: ["KVORUM.SYSTEM-SET", "user:ann", "[]"], isKnown: false },
])(
  "needs a leader only if the log tail changes shared data: last write to $name",
  async ({ last, isKnown }) => {
    const cluster = new SimCluster(71);
    await cluster.form(3, 3);
    await cluster.run(1, "KVORUM.SYSTEM-SET", "user:bob", "[]");
    await cluster.run(cluster.leader(), "SET", "a", "0");
    await cluster.run(cluster.leader(), ...last);
    const leader = cluster.leader();
    for (const number of [1, 2, 3]) cluster.powerCut(number);
    cluster.boot(leader);
    await cluster.until("it is back", () => cluster.machine(leader).node !== null);
    await cluster.world.advance(5_000);
    const { system, router } = cluster.machine(leader).node!.node;
    const { replica } = system;
    expect(replica.leader).toBe(0);
    expect(replica.appliedIndex).toBeLessThan(replica.lastIndex);
    expect(router.systemIndex >= 0).toBe(isKnown);
    for (const number of [1, 2, 3]) if (number !== leader) cluster.boot(number);
    await cluster.until("it knows its users", () => router.systemIndex >= 0);
  },
);
