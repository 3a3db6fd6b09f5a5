// Tests ioredis and node-redis cluster clients on the cluster port. They must find the leader, and
// find its successor after it is killed.
import { setTimeout as pause } from "node:timers/promises";
import { Cluster } from "ioredis";
import { createCluster } from "redis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

/** After the leader is killed, clients must route to the new leader within this time. */
const SETTLE_MS = 5_000;
const WRITES = 500;

describe("clients on --cluster-port", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab();
    cluster = await ProcessCluster.start(lab);
  });

  afterAll(async () => {
    await lab.close();
  });

  /** The total number of MOVED replies that the nodes have sent since they started. */
  async function misrouted(): Promise<number> {
    const counts = cluster.nodes.map(async (_, place) => {
      const text = await cluster.send(place, "INFO", "errorstats").catch(() => "");
      return Number(/errorstat_MOVED:count=(\d+)/.exec(text)?.[1] ?? 0);
    });
    const found = await Promise.all(counts);
    return found.reduce((sum, count) => sum + count, 0);
  }

  test("ioredis: writes go to the leader, and under 1% are misrouted after failover", async () => {
    const nodes = cluster.nodes.map(({ clusterPort }) => ({
      host: "127.0.0.1",
      port: clusterPort,
    }));
    const client = new Cluster(nodes, {
      clusterRetryStrategy: () => 100,
      retryDelayOnFailover: 50,
    });
    client.on("error", () => {
      // The client emits an error for each node that is down. Only command results matter here.
    });
    try {
      await client.set("foo", "1");
      expect(await client.get("foo")).toBe("1");
      const leader = await cluster.leader();
      await cluster.kill(leader);
      const killedMs = performance.now();
      while (performance.now() - killedMs < SETTLE_MS) {
        await client.incr("counter").catch(() => null);
        await pause(5);
      }
      const before = await misrouted();
      for (let sent = 0; sent < WRITES; sent++) await client.set(`key:${sent}`, "x");
      const wrong = (await misrouted()) - before;
      expect(wrong).toBeLessThan(WRITES / 100);
      await cluster.restart(leader);
      await cluster.untilCaughtUp(leader);
    } finally {
      client.disconnect();
    }
  });

  test("ioredis: reads that are sent to replicas see preceding writes", async () => {
    const nodes = cluster.nodes.map(({ clusterPort }) => ({
      host: "127.0.0.1",
      port: clusterPort,
    }));
    const client = new Cluster(nodes, { scaleReads: "slave" });
    try {
      for (let i = 0; i < 200; i++) {
        await client.set(`read:${i}`, String(i));
        expect(await client.get(`read:${i}`)).toBe(String(i));
      }
    } finally {
      client.disconnect();
    }
  });

  test("node-redis: writes go to the leader", async () => {
    const rootNodes = cluster.nodes.map(({ clusterPort }) => ({
      url: `redis://127.0.0.1:${clusterPort}`,
    }));
    const client = createCluster({ rootNodes });
    client.on("error", () => {
      // Only command results matter here, so connection errors are ignored.
    });
    await client.connect();
    try {
      await client.set("bar", "2");
      expect(await client.get("bar")).toBe("2");
      const replies = await client.multi().set("{bar}1", "a").get("{bar}1").exec();
      expect(replies).toEqual(["OK", "a"]);
      const before = await misrouted();
      for (let i = 0; i < 200; i++) await client.set(`bar:${i}`, "x");
      expect((await misrouted()) - before).toBeLessThanOrEqual(1);
    } finally {
      client.destroy();
    }
  });
});
