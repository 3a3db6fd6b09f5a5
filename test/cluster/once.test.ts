// Tests KV.ONCE on three nodes: a write that is retried with the same idempotency token, on any
// node, is applied once.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

describe("KV.ONCE", () => {
  let lab: Lab;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    lab = new Lab();
    cluster = await ProcessCluster.start(lab);
  });

  afterAll(async () => {
    await lab.close();
  });

  test("applies a transaction once when it is sent to all three nodes", async () => {
    const send = async (place: number): Promise<string> => {
      const connection = await cluster.connect(place);
      try {
        await connection.send("MULTI");
        await connection.send("INCR", "paid");
        await connection.send("SET", "last", "17");
        return await connection.send("KV.ONCE", "payment 17", "EXEC");
      } finally {
        connection.close();
      }
    };
    const replies = [await send(0), await send(1), await send(2)];
    expect(new Set(replies).size).toBe(1);
    expect(await cluster.send(0, "MGET", "paid", "last")).toBe('*["1" "17"]');
  });

  test("rejects a different write with a used token, and does not execute it", async () => {
    expect(await cluster.send(0, "KV.ONCE", "to a", "INCRBY", "{acct}a", "100")).toBe(":100");
    const other = await cluster.send(1, "KV.ONCE", "to a", "INCRBY", "{acct}b", "250");
    expect(other).toContain("TOKENUSED");
    expect(await cluster.send(2, "EXISTS", "{acct}b")).toBe(":0");
  });

  test("an empty transaction queries the outcome of a token", async () => {
    const ask = async (token: string): Promise<string> => {
      const connection = await cluster.connect(2);
      await connection.send("MULTI");
      const reply = await connection.send("KV.ONCE", token, "EXEC");
      connection.close();
      return reply;
    };
    const connection = await cluster.connect(1);
    const send = async (token: string): Promise<string> => {
      await connection.pipeline([["MULTI"], ["INCR", "asked for"]]);
      return connection.send("KV.ONCE", token, "EXEC");
    };
    expect([await send("asked 1"), await ask("asked 1")]).toEqual(["*[:1]", "*[:1]"]);
    // A write that was not applied before the query can never be applied afterward.
    expect([await ask("asked 2"), await send("asked 2")]).toEqual(["*[]", "*[]"]);
    expect(await connection.send("GETDEL", "asked for")).toBe('"1"');
    connection.close();
  });

  test("encodes a stored null reply in the protocol version of the retrying client", async () => {
    const connection = await cluster.connect(1);
    const send = async (): Promise<string> =>
      (await connection.call("KV.ONCE", "nothing there", "GETDEL", "missing")).text;
    expect([await send(), await send()]).toEqual(["$", "$"]);
    await connection.call("HELLO", "3");
    expect([await send(), await send()]).toEqual(["_", "_"]);
    connection.close();
  });

  test("returns a reply that is too long to store only the first time", async () => {
    await cluster.send(0, "SET", "long", "x".repeat(600_000));
    const send = async (): Promise<string> => {
      const connection = await cluster.connect(1);
      for (const words of [["MULTI"], ["GET", "long"], ["GET", "long"], ["DEL", "nothing"]]) {
        await connection.send(...words);
      }
      const reply = await connection.send("KV.ONCE", "long reply", "EXEC");
      connection.close();
      return reply;
    };
    expect((await send()).length).toBeGreaterThan(1_200_000);
    expect(await send()).toContain("too long to be kept");
    await cluster.send(0, "DEL", "long");
  });

  test("applies an INCR once across three nodes and a leader failover", async () => {
    const send = (place: number): Promise<string> =>
      cluster.send(place, "KV.ONCE", "order 17", "INCR", "orders");
    expect([await send(0), await send(1), await send(2)]).toEqual([":1", ":1", ":1"]);
    const leader = await cluster.leader();
    await cluster.kill(leader);
    const left = (leader + 1) % 3;
    await cluster.leader();
    expect(await send(left)).toBe(":1");
    expect(await cluster.send(left, "GET", "orders")).toBe('"1"');
    expect(await cluster.send(left, "DBSIZE")).toBe(":4");
  });

  test.each([
    [["GET", "a"], "ERR KV.ONCE supports only a command that writes data"],
    [["MULTI"], "ERR KV.ONCE supports only a command that writes data"],
    [["KV.ONCE", "t", "INCR", "a"], "ERR KV.ONCE supports only a command that writes data"],
    [["INCR"], "ERR wrong number of arguments for 'incr' command"],
    [["NOSUCH"], "ERR unknown command 'NOSUCH'"],
  ])("rejects %j", async (command, error) => {
    const place = await cluster.leader();
    expect(await cluster.send(place, "KV.ONCE", "token", ...command)).toContain(error);
  });
});

test("querying a token works in a sharded cluster, for a transaction in any shard", async () => {
  const lab = new Lab();
  try {
    const server = await KvorumServer.start(lab, { shards: 3 });
    await server.with(async (connection) => {
      const exec = async (token: string, ...commands: string[][]): Promise<string> => {
        await connection.pipeline([["MULTI"], ...commands]);
        return connection.send("KV.ONCE", token, "EXEC");
      };
      for (const key of ["a", "b", "c", "d", "e", "f"]) {
        expect(await exec(`done ${key}`, ["INCR", key])).toBe("*[:1]");
        expect(await exec(`done ${key}`)).toBe("*[:1]");
        expect(await exec(`late ${key}`)).toBe("*[]");
        expect(await exec(`late ${key}`, ["INCR", key])).toBe("*[]");
        expect(await connection.send("GET", key)).toBe('"1"');
      }
    });
  } finally {
    await lab.close();
  }
});
