// Tests EVALSHA of scripts that are large enough for their source to be shared instead of copied,
// on each path that a call can take to the leader.
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { show } from "../support/reply.ts";
import { RespConnection } from "../support/resp-connection.ts";
import { repeats } from "../support/scale.ts";

const PADDING = `\n--${"x".repeat(5_000)}`;
const lab = new Lab();
afterAll(() => lab.close());

describe.each([
  ...repeats({ name: "one node", nodes: 1, shards: 1 }),
  { name: "three nodes", nodes: 3, shards: 1 },
  { name: "three shards", nodes: 1, shards: 3 },
])("$name", ({ nodes, shards }) => {
  const connections: RespConnection[] = [];

  async function load(source: string): Promise<string> {
    const sha = (await connections[0]!.call("SCRIPT", "LOAD", source + PADDING)).text;
    for (const each of connections) {
      await expect.poll(() => each.send("SCRIPT", "EXISTS", sha)).toBe("*[:1]");
    }
    return sha;
  }

  beforeAll(async () => {
    const server = await KvorumServer.start(lab, { nodes, shards, fsync: "no" });
    const members = await server.with((connection) => connection.call("CLUSTER", "NODES"));
    for (const [, port] of members.text.matchAll(/^\S+ \S*:(\d+)@/gm)) {
      connections.push(await RespConnection.open(Number(port)));
    }
  });

  afterAll(() => {
    for (const connection of connections) connection.close();
  });

  test("pipelined calls keep their own script and arguments of any size", async () => {
    const shas = [
      await load("return 'a' .. redis.call('SET', KEYS[1], ARGV[1]).ok .. #ARGV[1]"),
      await load("return 'b' .. redis.call('GET', KEYS[1]):sub(1, 1) .. #ARGV[1]"),
    ];
    expect(connections).toHaveLength(nodes);
    const sizes = [1, 100, 16_300, 16_384, 70_000, 2];
    const calls = sizes.flatMap((size, at) =>
      shas.map((sha) => ["EVALSHA", sha, 1, `key:${at}`, `${at}`.repeat(size)]),
    );
    for (const connection of connections) {
      const replies = (await connection.pipeline(calls)).map(({ text }) => text);
      expect(replies).toEqual(sizes.flatMap((size, at) => [`aOK${size}`, `b${at}${size}`]));
    }
  });

  test("works in a transaction, with undeclared keys, and as a read-only call", async () => {
    const sha = await load("return redis.call('INCR', ARGV[1])");
    for (const [at, connection] of connections.entries()) {
      const call = ["EVALSHA", sha, 0, `counter:${at}`];
      const replies = await connection.pipeline([call, ["MULTI"], call, call, ["EXEC"], call]);
      expect(replies.map(show).join(" ")).toBe(":1 +OK +QUEUED +QUEUED *[:2 :3] :4");
      expect(await connection.send("EVALSHA_RO", ...call.slice(1))).toContain("read-only scripts");
    }
  });

  test("a long script keeps its source when it moves to a thread", async () => {
    const short = await load("return redis.call('INCR', KEYS[1])");
    const long = await load("for i = 1, 2e7 do end return redis.call('INCRBY', KEYS[1], 10)");
    for (const [at, connection] of connections.entries()) {
      const calls = [short, long, short].map((sha) => ["EVALSHA", sha, 1, `long:${at}`]);
      expect((await connection.pipeline(calls)).map(show)).toEqual([":1", ":11", ":12"]);
    }
  });
});
