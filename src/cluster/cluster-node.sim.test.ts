// Tests how simulated nodes form a cluster: as a single node, by joining, and by bootstrapping.
import { describe, expect, test } from "vitest";
import { bulk } from "../resp/testing/encoding.ts";
import { SimCluster } from "./testing/sim-cluster.ts";
import { seedsFrom } from "../../test/support/scale.ts";

const OK = "+OK\r\n";

describe("forming a cluster", () => {
  test("a node without --join creates a single-node cluster and serves clients", async () => {
    const cluster = new SimCluster(1);
    cluster.boot(1);
    await cluster.untilLeader();
    expect(await cluster.run(1, "SET", "a", "1")).toBe(OK);
    expect(await cluster.run(1, "GET", "a")).toBe(bulk("1"));
  });

  test("two nodes both vote, and a write needs both", async () => {
    const cluster = new SimCluster(2);
    await cluster.form(2, 2);
    expect(await cluster.run(2, "SET", "a", "1")).toBe(OK);
    expect(await cluster.run(2, "GET", "a")).toBe(bulk("1"));
    cluster.kill(2);
    expect(await cluster.run(1, "SET", "a", "2")).toMatch(/^-(UNCERTAIN|CLUSTERDOWN)/);
    cluster.boot(2);
    cluster.boot(3, { join: [1] });
    await cluster.untilVoters(3);
  });

  test("a second node that restarts as a read replica gives up its vote", async () => {
    const cluster = new SimCluster(2);
    await cluster.form(2, 2);
    await cluster.untilConverged();
    cluster.kill(2);
    cluster.boot(2, { isReplica: true });
    await cluster.untilVoters(1);
    await cluster.world.advance(2_000);
    cluster.kill(2);
    expect(await cluster.run(1, "SET", "a", "1")).toBe(OK);
  });

  test("three nodes become three voters, and all of them serve clients", async () => {
    const cluster = new SimCluster(3);
    await cluster.form(3, 3);
    expect(await cluster.run(1, "SET", "a", "1")).toBe(OK);
    expect(await cluster.run(2, "INCR", "a")).toBe(":2\r\n");
    expect(await cluster.run(3, "INCR", "a")).toBe(":3\r\n");
    expect(await cluster.run(2, "GET", "a")).toBe(bulk("3"));
    await cluster.untilConverged();
    expect(new Set(cluster.digests()).size).toBe(1);
    // A node can learn that it has joined later than its peers do. That is normal and is not
    // logged.
    for (const number of [1, 2, 3]) {
      const messages = cluster.machine(number).lines.map(({ message }) => message);
      expect(messages.filter((message) => message.startsWith("peers: refused"))).toEqual([]);
    }
  });

  test("six nodes become five voters and one learner", async () => {
    const cluster = new SimCluster(4);
    await cluster.form(6, 5);
    await cluster.world.advance(2_000);
    expect(cluster.voters(1).length).toBe(5);
    expect(cluster.machine(1).node!.node.system.replica.conf.learners.length).toBe(1);
  });

  test("a node with --join waits for a cluster and never creates one", async () => {
    const cluster = new SimCluster(5);
    cluster.boot(2, { join: [1, 2] });
    await cluster.world.advance(20_000);
    expect(cluster.machine(2).node).toBeNull();
    expect(cluster.machine(2).hasLogged("waiting to become a member")).toBe(true);
    cluster.boot(1);
    await cluster.until("it joined", () => cluster.machine(2).node !== null);
  });
});

describe("bootstrapping with three nodes", () => {
  test.each(seedsFrom(11, 5))("creates one cluster with three voters, seed %i", async (seed) => {
    const cluster = new SimCluster(seed);
    for (const number of [1, 2, 3]) {
      cluster.boot(number, { join: [1, 2, 3], bootstrapExpect: 3 });
      await cluster.world.advance(cluster.world.random.uint32() % 2_000);
    }
    await cluster.untilVoters(3);
    const ids = [1, 2, 3].map((number) => cluster.machine(number).node?.node.identity.clusterId);
    expect(new Set(ids).size).toBe(1);
  });

  // In one of these cases, the read replica creates the cluster and is its only voter at first.
  test.each([1, 2, 3])("the others survive the loss of read replica %i", async (replica) => {
    const cluster = new SimCluster(17);
    const options = { join: [1, 2, 3], bootstrapExpect: 3 };
    for (const number of [1, 2, 3]) {
      cluster.boot(number, { ...options, isReplica: number === replica });
    }
    await cluster.until("all are members", () =>
      [1, 2, 3].every((number) => cluster.machine(number).node !== null),
    );
    await cluster.world.advance(3_000);
    cluster.kill(replica);
    const other = 1 + (replica % 3);
    expect(await cluster.run(other, "SET", "a", "1")).toBe(OK);
  });

  test("two nodes wait for the third", async () => {
    const cluster = new SimCluster(16);
    for (const number of [1, 2]) cluster.boot(number, { join: [1, 2, 3], bootstrapExpect: 3 });
    await cluster.world.advance(20_000);
    expect(cluster.machine(1).node).toBeNull();
    expect(cluster.machine(2).node).toBeNull();
  });

  test.each(seedsFrom(21, 4))(
    "crashes during the bootstrap never create a second cluster, seed %i",
    async (seed) => {
      const cluster = new SimCluster(seed);
      const options = { join: [1, 2, 3], bootstrapExpect: 3 };
      for (const number of [1, 2, 3]) cluster.boot(number, options);
      for (let round = 0; round < 10; round++) {
        await cluster.world.advance(cluster.world.random.uint32() % 400);
        const victim = 1 + (cluster.world.random.uint32() % 3);
        cluster.powerCut(victim);
        await cluster.world.advance(cluster.world.random.uint32() % 200);
        cluster.boot(victim, options);
      }
      await cluster.untilVoters(3);
      await cluster.until("all are members", () =>
        [1, 2, 3].every((number) => cluster.machine(number).node !== null),
      );
      const ids = [1, 2, 3].map((number) => cluster.machine(number).node?.node.identity.clusterId);
      expect(new Set(ids).size).toBe(1);
    },
  );
});
