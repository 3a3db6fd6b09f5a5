// Tests current Redis Cluster clients against three nodes with three shards and default ports.
// Each node must appear as one master, totals over all masters must be correct, and clients must be
// able to start while a shard is unavailable.
import { spawnSync } from "node:child_process";
import { setTimeout as pause } from "node:timers/promises";
import { ClusterScanCursor, GlideClusterClient } from "@valkey/valkey-glide";
import { Cluster, Redis } from "ioredis";
import { createCluster } from "redis";
import { afterAll, beforeAll, expect, test } from "vitest";
import { shardsIn } from "../support/sharded-mode.ts";
import { GLIDE_TIMEOUTS } from "../support/glide.ts";
import { Lab } from "../support/lab.ts";
import { pythonWithRedis } from "../support/redis-server.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

const NODES = 3;
const KEYS = 90;
const hasRedisPy = spawnSync(pythonWithRedis, ["-c", "import redis.cluster"]).status === 0;
const isRequired = process.env["REQUIRE_PEERS"] === "1";

const lab = new Lab();
const names = Array.from({ length: KEYS }, (_, at) => `key${at}`).toSorted();
let cluster: ProcessCluster;
let nodes: readonly { readonly host: string; readonly port: number }[];

async function reshard(...flags: string[]): Promise<void> {
  const { port } = cluster.nodes[0]!;
  const args = ["shard", "reshard", `${NODES}`, "--yes", "-p", `${port}`, ...flags];
  const { code } = await lab
    .start(process.execPath, [cluster.command, ...args])
    .waitForExit(60_000);
  expect(code).toBe(0);
}

async function shards(): Promise<ReturnType<typeof shardsIn>> {
  const connection = await cluster.connect(0);
  const list = await connection.call("KV.SHARD", "LIST");
  connection.close();
  return shardsIn(list);
}

async function eachNodeLeads(): Promise<boolean> {
  return new Set((await shards()).map(({ leader }) => leader).filter(Boolean)).size === NODES;
}

/** The total number of MOVED replies that the nodes have sent. */
async function movedCount(): Promise<number> {
  const texts = cluster.nodes.map((_, place) => cluster.send(place, "INFO", "errorstats"));
  const counts = (await Promise.all(texts)).map((text) => /errorstat_MOVED:count=(\d+)/.exec(text));
  return counts.reduce((sum, count) => sum + Number(count?.[1] ?? 0), 0);
}

async function python(program: string): Promise<string> {
  const started = lab.start(pythonWithRedis, ["-c", program]);
  await started.waitForExit(60_000);
  return started.output;
}

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab, { nodes: NODES, hasClusterPort: false });
  nodes = cluster.nodes.map(({ clusterPort }) => ({ host: "127.0.0.1", port: clusterPort }));
  await reshard();
  while (!(await eachNodeLeads())) await pause(50);
  const connection = await cluster.connect(0);
  await connection.pipeline(names.map((name) => ["SET", name, "1"]));
  connection.close();
});

afterAll(async () => {
  await lab.close();
});

test("ioredis: key counts and socket.io-style subscriber counts add up over masters", async () => {
  const [client, listener] = [new Cluster([cluster.ports[0]!]), new Cluster([...nodes])];
  try {
    await client.get("key0");
    const masters = client.nodes("master");
    expect(masters).toHaveLength(NODES);
    const sizes = await Promise.all(masters.map((node) => node.dbsize()));
    expect(sizes.reduce((sum, size) => sum + size)).toBe(KEYS);
    const lists = await Promise.all(masters.map((node) => node.keys("*")));
    expect(lists.flat().toSorted()).toEqual(names);
    const walks = await Promise.all(
      masters.map(async (node) => {
        const found: string[] = [];
        for await (const keys of node.scanStream({ count: 7 })) found.push(...(keys as string[]));
        return found;
      }),
    );
    expect(walks.flat().toSorted()).toEqual(names);
    await listener.subscribe("news");
    const counts = await Promise.all(client.nodes().map((node) => node.pubsub("NUMSUB", "news")));
    expect(counts.reduce((sum, [, count]) => sum + Number(count), 0)).toBe(1);
  } finally {
    client.disconnect();
    listener.disconnect();
  }
});

test.each([
  ["expire", (name: string) => ["PEXPIRE", name, "3600000"]],
  ["keymiss", (name: string) => ["GET", `${name}:missing`]],
])("each %s event arrives once from all masters, and on a main port", async (event, commandOf) => {
  const ports = [cluster.ports[0]!, ...nodes.map(({ port }) => port)];
  const subscribers = ports.map((port) => new Redis(port));
  const connection = await cluster.connect(0);
  try {
    await connection.call("CONFIG", "SET", "notify-keyspace-events", "Egm");
    const received = subscribers.map((subscriber) => {
      const keys: string[] = [];
      subscriber.on("message", (_channel, key) => keys.push(key));
      return keys;
    });
    await Promise.all(subscribers.map((each) => each.subscribe(`__keyevent@0__:${event}`)));
    await connection.pipeline(names.map(commandOf));
    const expected = names.map((name) => commandOf(name)[1]!).toSorted();
    await expect.poll(() => received.flat().length).toBeGreaterThanOrEqual(2 * KEYS);
    await Promise.all(subscribers.map((each) => each.ping()));
    expect(received[0]!.toSorted()).toEqual(expected);
    expect(received.slice(1).flat().toSorted()).toEqual(expected);
  } finally {
    await connection.call("CONFIG", "SET", "notify-keyspace-events", "");
    connection.close();
    for (const subscriber of subscribers) subscriber.disconnect();
  }
});

test("node-redis: DBSIZE and SCAN add up over all masters", async () => {
  const client = createCluster({ rootNodes: nodes.map((socket) => ({ socket })) });
  await client.connect();
  try {
    expect(client.masters).toHaveLength(NODES);
    const masters = await Promise.all(client.masters.map((node) => client.nodeClient(node)));
    const sizes = await Promise.all(masters.map((node) => node.dbSize()));
    expect(sizes.reduce((sum, size) => sum + size)).toBe(KEYS);
    const found: string[] = [];
    for (const node of masters) for await (const keys of node.scanIterator()) found.push(...keys);
    expect(found.toSorted()).toEqual(names);
  } finally {
    client.destroy();
  }
});

test("Valkey GLIDE: DBSIZE and SCAN cover all keys, and reads get no MOVED", async () => {
  const client = await GlideClusterClient.createClient({
    addresses: [...nodes],
    ...GLIDE_TIMEOUTS,
  });
  try {
    const before = await movedCount();
    for (const name of names) expect(await client.get(name)).toBe("1");
    expect((await movedCount()) - before).toBe(0);
    expect(await client.dbsize()).toBe(KEYS);
    const found: unknown[] = [];
    for (let cursor = new ClusterScanCursor(); !cursor.isFinished();) {
      const [next, keys] = await client.scan(cursor);
      found.push(...keys);
      cursor = next;
    }
    expect(new Set(found)).toEqual(new Set(names));
  } finally {
    client.close();
  }
});

test.skipIf(!hasRedisPy && !isRequired)(
  "redis-py: DBSIZE, KEYS and SCAN add up over all masters",
  async () => {
    const program = `
from redis.cluster import RedisCluster
client = RedisCluster(host="127.0.0.1", port=${nodes[0]!.port})
masters = client.get_primaries()
size = client.dbsize(target_nodes=masters)
keys = client.keys("*", target_nodes=masters)
print(len(masters), size, len(keys), len(list(client.scan_iter(count=7))))`;
    expect(await python(program)).toContain(`${NODES} ${KEYS} ${KEYS} ${KEYS}`);
  },
);

/** The index of a node that has the only replica of a shard, or -1 if there is none yet. */
async function soleReplicaIndex(): Promise<number> {
  const client = new Redis(nodes[0]!.port);
  const ranges = await client.cluster("SLOTS");
  client.disconnect();
  const alone = ranges.find(([, , ...copies]) => copies.length === 1)?.[2]?.[1];
  return nodes.findIndex(({ port }) => port === alone);
}

/** Returns a test key whose shard is led by a node other than the given one. */
async function keyLedElsewhere(place: number): Promise<string> {
  const client = new Redis(nodes[place]!.port);
  const replies = await Promise.allSettled(names.map((name) => client.get(name)));
  client.disconnect();
  return names[replies.findIndex(({ status }) => status === "rejected")]!;
}

test("new clients start while one shard is unavailable, and use the other shards", async () => {
  await reshard("--replication-factor", "1");
  // Replicas are removed one at a time. A shard that still has two would lose its quorum with
  // either node.
  const copies = async (): Promise<number[]> => (await shards()).map(({ voters }) => voters.length);
  await expect.poll(copies, { timeout: 60_000 }).toEqual([NODES, 1, 1]);
  await expect.poll(soleReplicaIndex, { timeout: 60_000 }).toBeGreaterThanOrEqual(0);
  const gone = await soleReplicaIndex();
  const stays = (gone + 1) % NODES;
  const key = await keyLedElsewhere(gone);
  await cluster.kill(gone);
  await expect.poll(() => cluster.send(stays, "SET", key, "2"), { timeout: 30_000 }).toBe("+OK");
  const here = nodes.filter((_, place) => place !== gone);

  const io = new Cluster([...here]);
  expect(await io.set(key, "3")).toBe("OK");
  io.disconnect();

  const node = createCluster({ rootNodes: here.map((socket) => ({ socket })) });
  node.on("error", () => undefined);
  await node.connect();
  expect(await node.get(key)).toBe("3");
  node.destroy();

  if (!hasRedisPy) return;
  const program = `
from redis.cluster import RedisCluster
print(RedisCluster(host="127.0.0.1", port=${here[0]!.port}).get("${key}"))`;
  expect(await python(program)).toContain("b'3'");
});
