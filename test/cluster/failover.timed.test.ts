// Tests failover with three real processes: clients keep working while the leader is killed,
// stopped and restarted.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { defaultShards } from "../support/sharded-mode.ts";
import { Lab } from "../support/lab.ts";
import { encode, RespConnection } from "../support/resp-connection.ts";
import { timeLimit } from "../support/time-limit.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

describe("three nodes", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab("disk");
    cluster = await ProcessCluster.start(lab);
  });

  afterAll(async () => {
    await lab.close();
  });

  test("any node serves any client", async () => {
    expect(await cluster.send(0, "SET", "a", "1")).toBe("+OK");
    expect(await cluster.send(1, "INCR", "a")).toBe(":2");
    expect(await cluster.send(2, "GET", "a")).toBe('"2"');
  });

  // With several shards, there is no single leader.
  test.skipIf(defaultShards > 1)(
    "ROLE and CLUSTER SHARDS identify the leader on every node",
    async () => {
      const leader = await cluster.leader();
      const { port, clusterPort } = cluster.nodes[leader]!;
      for (let place = 0; place < 3; place++) {
        const role = await cluster.send(place, "ROLE");
        const slave = `"slave" "127.0.0.1" :${port} "connected"`;
        expect(role).toContain(place === leader ? '"master" :' : slave);
        const shards = await cluster.send(place, "CLUSTER", "SHARDS");
        expect(shards.match(/"replica"/g)).toHaveLength(2);
        const host = '"ip" "127.0.0.1" "endpoint" "127.0.0.1"';
        const master = `"port" :${clusterPort} ${host} "role" "master"`;
        expect(shards).toContain(master);
      }
    },
  );

  test("no write is lost or applied twice when the leader is killed under load", async () => {
    const leader = await cluster.leader();
    const places = [0, 1, 2].filter((place) => place !== leader);
    const load = { running: true };
    const workers = places.map(async (place, number) => {
      const connection = await cluster.connect(place);
      const acknowledged = await count(connection, `counter:${number}`, load);
      connection.close();
      return acknowledged;
    });
    await pause(300);
    await cluster.kill(leader);
    const killedMs = performance.now();
    await cluster.leader(leader);
    const leaderlessMs = performance.now() - killedMs;
    for (const key of ["counter:0", "counter:1"]) {
      const counted = async (): Promise<number> =>
        Number(/^"(\d+)"$/.exec(await cluster.send(places[0]!, "GET", key))?.[1] ?? 0);
      await expect.poll(counted).toBeGreaterThan((await counted()) + 20);
    }
    load.running = false;
    const acknowledged = await Promise.all(workers);
    expect(leaderlessMs).toBeLessThan(timeLimit(5_000));
    for (const [number, numbers] of acknowledged.entries()) {
      expect(numbers.length).toBeGreaterThan(20);
      expect(numbers).toEqual(numbers.map((_, at) => at + 1));
      const last = await cluster.send(places[0]!, "GET", `counter:${number}`);
      expect(last).toBe(`"${numbers.length}"`);
    }
    await cluster.restart(leader);
    await cluster.untilCaughtUp(leader);
    expect(await cluster.send(leader, "GET", "counter:0")).toBe(`"${acknowledged[0]!.length}"`);
  });

  test("SIGTERM transfers leadership first, so writes continue without a pause", async () => {
    const leader = await cluster.leader();
    const other = (leader + 1) % 3;
    const connection = await cluster.connect(other);
    const load = { running: true };
    const longest = longestPause(connection, load);
    await pause(200);
    const ending = await cluster.nodes[leader]!.program.terminate();
    expect(ending).toEqual({ code: 0, signal: null });
    await pause(300);
    load.running = false;
    // An election would take at least the election timeout of 500 ms.
    expect(await longest).toBeLessThan(400);
    connection.close();
    await cluster.restart(leader);
    await cluster.untilCaughtUp(leader);
  });

  test("a node replies to commands in flight before it exits", async () => {
    const follower = ((await cluster.leader()) + 1) % 3;
    const connection = await cluster.connect(follower);
    const commands = Array.from({ length: 2_000 }, () => encode(["INCR", "drained"]));
    connection.write(Buffer.concat(commands));
    expect(await connection.read()).toBeDefined();
    cluster.nodes[follower]!.program.signal("SIGTERM");
    await connection.closed();
    const answered = 1 + connection.unread.length;
    await cluster.nodes[follower]!.program.waitForExit();
    // Every executed command got a reply, and every command with a reply was executed.
    const drained = await cluster.send(await cluster.leader(), "GET", "drained");
    expect(drained).toBe(`"${answered}"`);
    await cluster.restart(follower);
  });

  test("no data is lost when all nodes are killed at the same time", async () => {
    expect(await cluster.send(0, "SET", "kept", "1")).toBe("+OK");
    await Promise.all([0, 1, 2].map((place) => cluster.kill(place)));
    await Promise.all([0, 1, 2].map((place) => cluster.restart(place)));
    expect(await cluster.send(1, "GET", "kept")).toBe('"1"');
  });

  test("the cluster port replies MOVED on followers and serves on the leader", async () => {
    const leader = await cluster.leader();
    for (const [place, node] of cluster.nodes.entries()) {
      const connection = await RespConnection.open(node.clusterPort);
      const reply = await connection.send("SET", "foo", "1");
      connection.close();
      const moved = `-MOVED 12182 127.0.0.1:${cluster.nodes[leader]!.clusterPort}`;
      expect(reply).toBe(place === leader ? "+OK" : moved);
    }
  });
});

/**
 * Increments a key one command at a time, and returns the replies. An increment whose reply was
 * lost would show as a gap in the numbers.
 */
async function count(
  connection: RespConnection,
  key: string,
  load: { readonly running: boolean },
): Promise<number[]> {
  const numbers: number[] = [];
  while (load.running) {
    const reply = await connection.send("INCR", key);
    expect(reply).toMatch(/^:\d+$/);
    numbers.push(Number(reply.slice(1)));
  }
  return numbers;
}

/** Returns the longest time between two acknowledged writes, in milliseconds. */
async function longestPause(
  connection: RespConnection,
  load: { readonly running: boolean },
): Promise<number> {
  let longestMs = 0;
  while (load.running) {
    const startedMs = performance.now();
    expect(await connection.send("SET", "steady", "1")).toBe("+OK");
    longestMs = Math.max(longestMs, performance.now() - startedMs);
  }
  return longestMs;
}
