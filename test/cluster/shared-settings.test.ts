// Tests that users and shared settings reach all three nodes, wherever they are created, and
// survive restarts and snapshots.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { save } from "../support/save.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

describe("users and shared settings", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab();
    cluster = await ProcessCluster.start(lab);
  });

  afterAll(async () => {
    await lab.close();
  });

  /**
   * Authenticates at a node, then reads one key that the user may read and one that is forbidden.
   */
  async function tryUser(place: number): Promise<string[]> {
    const connection = await cluster.connect(place);
    try {
      const login = await connection.send("AUTH", "reader", "pw");
      const own = await connection.send("GET", "public");
      return [login, own, await connection.send("GET", "private")];
    } finally {
      connection.close();
    }
  }

  const LIMIT = '*["maxmemory" "2147483648" "maxmemory-policy" "allkeys-lfu"]';
  const EXPECTED_ACCESS = ["+OK", '"yes"', "-NOPERM No permissions to access a key"];

  test("take effect immediately on the follower that sets them, and soon everywhere", async () => {
    const leader = await cluster.leader();
    const follower = (leader + 1) % 3;
    await cluster.send(leader, "SET", "public", "yes");
    const rules = ["on", ">pw", "~pub*", "+@read"];
    expect(await cluster.send(follower, "ACL", "SETUSER", "reader", ...rules)).toBe("+OK");
    expect(await tryUser(follower)).toEqual(EXPECTED_ACCESS);
    const limit = ["maxmemory", "2gb", "maxmemory-policy", "allkeys-lfu"];
    expect(await cluster.send(follower, "CONFIG", "SET", ...limit)).toBe("+OK");
    for (const place of [0, 1, 2]) {
      await cluster.untilCaughtUp(place);
      expect(await tryUser(place)).toEqual(EXPECTED_ACCESS);
      expect(await cluster.send(place, "CONFIG", "GET", "maxmemory", "maxmemory-policy")).toBe(
        LIMIT,
      );
    }
  });

  test("survive a restart, from a snapshot and from the log", async () => {
    const place = ((await cluster.leader()) + 1) % 3;
    const connection = await cluster.connect(place);
    await save(connection);
    connection.close();
    await cluster.kill(place);
    await cluster.restart(place);
    await cluster.untilCaughtUp(place);
    expect(await tryUser(place)).toEqual(EXPECTED_ACCESS);
    expect(await cluster.send(place, "CONFIG", "GET", "maxmemory", "maxmemory-policy")).toBe(LIMIT);
  });

  test("deleting a user on one node closes its connections on all nodes", async () => {
    const connections = await Promise.all([0, 1, 2].map((place) => cluster.connect(place)));
    for (const connection of connections) await connection.send("AUTH", "reader", "pw");
    expect(await cluster.send(0, "ACL", "DELUSER", "reader")).toBe(":1");
    await Promise.all(connections.map((connection) => connection.closed()));
  });

  test("no client can create an administrator on a node that restarts alone", async () => {
    const boss = ["boss", "on", ">pw", "~*", "&*", "+@all"];
    expect(await cluster.send(0, "ACL", "SETUSER", ...boss)).toBe("+OK");
    expect(await cluster.send(0, "ACL", "SETUSER", "default", "off")).toBe("+OK");
    await Promise.all([0, 1, 2].map((place) => cluster.kill(place)));
    cluster.launch(0);
    const guest = ["guest", "on", ">g", "~*", "+@all"];
    expect(await firstReply("ACL", "SETUSER", ...guest)).toMatch(/^-(CLUSTERDOWN|LOADING)/);
    await Promise.all([1, 2].map((place) => cluster.restart(place)));
    await cluster.nodes[0]!.program.waitFor(/^kvorum\b.*\bready\b/m);
    const connection = await cluster.connect(0);
    expect(await connection.send("AUTH", "boss", "pw")).toBe("+OK");
    expect(await connection.send("ACL", "USERS")).toBe('*["boss" "default"]');
    connection.close();
  });

  /** Returns the reply of node 0 to a command, as soon as that node accepts connections. */
  async function firstReply(...words: string[]): Promise<string> {
    for (;;) {
      try {
        return await cluster.send(0, ...words);
      } catch {
        // The port is not open yet.
        await pause(5);
      }
    }
  }
});
