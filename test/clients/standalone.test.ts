// Tests `cluster-enabled no` with several workers and shards, against Redis 8.8 and Valkey.
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { connect } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { newerPeer, RedisServer } from "../support/redis-server.ts";
import { withConnection } from "../support/resp-connection.ts";
import { reshard, runCli } from "../support/shards.ts";

const redisPath = newerPeer("redis-server");
const valkeyPath = newerPeer("valkey-server");
const lab = new Lab();
let server: KvorumServer;

beforeAll(async () => {
  const flags = ["--cluster-enabled", "no"];
  server = await KvorumServer.start(lab, { nodes: 1, shards: 1, workers: 2, flags });
  await reshard(server.port, 3);
});
afterAll(() => lab.close());

/** Sends commands on one connection, and returns each with its reply. */
function transcript(port: number, lines: readonly string[]): Promise<string[]> {
  return withConnection(port, async (connection) => {
    const replies: string[] = [];
    for (const line of lines) replies.push(`${line}: ${await connection.send(...line.split(" "))}`);
    return replies;
  });
}

test.skipIf(redisPath === null)("cluster commands fail as in Redis 8.8", async () => {
  const redis = await RedisServer.start(lab, [], redisPath!);
  const subcommands = `INFO,SLOTS,SHARDS,NODES,MYID,MYSHARDID,LINKS,HELP,KEYSLOT a,KEYSLOT,nope,\
COUNTKEYSINSLOT 1,GETKEYSINSLOT 1 1,REPLICAS a,FAILOVER,FORGET 2,RESET,SLOT-STATS SLOTSRANGE 1 2`;
  const lines = [
    ...subcommands.split(",").map((words) => `CLUSTER ${words}`),
    ...["CLUSTER", "READONLY", "READWRITE", "ASKING", "INFO cluster"],
    ...["MULTI", "CLUSTER SLOTS", "READONLY", "EXEC"],
    ...["MULTI", "CLUSTER INFO", "SET a 1", "ASKING", "DEL a b", "EXEC"],
    "EVAL return(redis.pcall('cluster','keyslot','a')) 0",
  ];
  expect(await transcript(server.port, lines)).toEqual(await transcript(redis.port, lines));
});

test.skipIf(valkeyPath === null)("CLIENT CAPA works as in Valkey", async () => {
  const valkey = await RedisServer.start(lab, [], valkeyPath!);
  const kill = "CLIENT KILL CAPA r SKIPME no";
  const lines = ["CLIENT CAPA", "CLIENT CAPA other", kill, "CLIENT CAPA a Redirect", "RESET", kill];
  expect(await transcript(server.port, lines)).toEqual(await transcript(valkey.port, lines));
});

test("a client that has probed for a cluster still sees all keys", async () => {
  const keys = Array.from({ length: 100 }, (_, at) => `key${at}`);
  await withConnection(server.port, async (connection) => {
    await connection.send("SELECT", 1);
    await connection.send("CLUSTER", "SLOTS");
    for (const key of keys) expect(await connection.send("SET", key, 1)).toBe("+OK");
    const found = new Set<string>();
    let cursor = "0";
    do {
      const [next, page] = (await connection.request("SCAN", cursor)) as [string, string[]];
      for (const key of page) found.add(key);
      cursor = next;
    } while (cursor !== "0");
    expect(found).toEqual(new Set(keys));
    expect(await connection.request("DBSIZE")).toBe(keys.length);
  });
});

test("the CLI and the library still see all nodes", async () => {
  const status = JSON.parse(await runCli(server.port, "status --json")) as { nodes: unknown[] };
  expect(status.nodes).toHaveLength(2);
  const db = await connect(`redis://127.0.0.1:${server.port}`);
  onTestFinished(() => db.close());
  expect(await db.command("CLUSTER", "INFO")).toContain("cluster_known_nodes:2");
});
