// Runs typical application code with current client libraries against each deployment: a single
// node, I/O threads, worker processes, and three nodes with three shards.
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { GlideClient, GlideClientConfiguration } from "@valkey/valkey-glide";
import { RedisStore } from "connect-redis";
import type { SessionData } from "express-session";
import { Redis } from "ioredis";
import { Keyv as Keyv6 } from "keyv";
import { Keyv as Keyv5 } from "keyv-5";
import { createClient } from "redis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KvorumStore } from "../../src/adapters/keyv.ts";
import { connect } from "../../src/index.ts";
import { GLIDE_TIMEOUTS } from "../support/glide.ts";
import { type KvorumOptions, KvorumServer } from "../support/kvorum-server.ts";
import { Lab, repository } from "../support/lab.ts";
import { outputOf } from "../support/output-of.ts";
import { pythonWithRedis } from "../support/redis-server.ts";
import { repeats } from "../support/scale.ts";

const DEPLOYMENTS: readonly (readonly [string, KvorumOptions])[] = [
  ...repeats(["one node", {}], ["two workers", { workers: 2, nodes: 1 }]),
  ["I/O threads", { flags: ["--io-threads", "2"] }],
  ["three nodes, three shards", { nodes: 3, shards: 3 }],
];
const hasRedisPy = spawnSync(pythonWithRedis, ["-c", "import redis"]).status === 0;
/** Client-side caching requires redis-py 5.1 or later. */
const hasClientCache = spawnSync(pythonWithRedis, ["-c", "import redis.cache"]).status === 0;
const isRequired = process.env["REQUIRE_PEERS"] === "1";
const PYTHON_PROGRAM = `
import redis, sys
client = redis.Redis(port=int(sys.argv[1]), decode_responses=True)
client.set("py:name", "ann", ex=60)
with client.pipeline() as pipe:
    print(pipe.get("py:name").incr("py:visits").hset("py:user", mapping={"a": 1, "b": 2}).execute())
listener = client.pubsub()
listener.subscribe("py:news")
listener.get_message(timeout=10)
client.publish("py:news", "hello")
print(listener.get_message(timeout=10)["data"])
with client.lock("py:lock", timeout=10):
    print(client.exists("py:lock"))`;
/**
 * Prints the size of the client-side cache after a read, and exits once it has seen another
 * client's write.
 */
const PYTHON_CACHING = `
import redis, redis.cache, sys, time
port = int(sys.argv[1])
writer = redis.Redis(port=port)
reader = redis.Redis(port=port, protocol=3, cache_config=redis.cache.CacheConfig())
writer.set("py:price", 1)
print(int(reader.get("py:price")), reader.get_cache().size)
writer.set("py:price", 2)
end = time.monotonic() + 120
while reader.get("py:price") == b"1" and time.monotonic() < end:
    time.sleep(0.01)
print(int(reader.get("py:price")))`;

describe.each(DEPLOYMENTS)("%s", (_, options) => {
  let lab: Lab;
  let port: number;
  let url: string;

  beforeAll(async () => {
    lab = new Lab();
    ({ port } = await KvorumServer.start(lab, options));
    url = `redis://127.0.0.1:${port}`;
  });
  afterAll(async () => {
    await lab.close();
  });

  test("ioredis: values, a transaction and Pub/Sub", async () => {
    const [client, listener] = [new Redis(url), new Redis(url)];
    await client.set("io:name", "ann", "EX", 60);
    const replies = await client.multi().get("io:name").incr("io:visits").exec();
    expect(replies).toEqual([
      [null, "ann"],
      [null, 1],
    ]);
    await listener.subscribe("io:news");
    const heard = once(listener, "message");
    await client.publish("io:news", "hello");
    expect(await heard).toEqual(["io:news", "hello"]);
    client.disconnect();
    listener.disconnect();
  });

  test("node-redis: values, Pub/Sub and connect-redis sessions", async () => {
    const client = createClient({ url });
    const listener = client.duplicate();
    await Promise.all([client.connect(), listener.connect()]);
    expect(await client.multi().set("node:name", "ann").get("node:name").exec()).toEqual([
      "OK",
      "ann",
    ]);
    const heard = new Promise((resolve) => void listener.subscribe("node:news", resolve));
    await expect.poll(() => client.publish("node:news", "hello")).toBe(1);
    expect(await heard).toBe("hello");
    const store = new RedisStore({ client });
    const session = { cookie: { originalMaxAge: 60_000 }, user: "ann" } as SessionData;
    await store.set("id", session);
    expect(await store.get("id")).toEqual(session);
    await store.destroy("id");
    expect(await store.get("id")).toBeNull();
    client.destroy();
    listener.destroy();
  });

  test("Valkey GLIDE: values and Pub/Sub", async () => {
    // GLIDE requires the master's address, and on a busy host the leader may have changed since
    // startup.
    const asking = new Redis(url);
    const [role, , masterPort] = (await asking.call("ROLE")) as [string, string, number];
    asking.disconnect();
    const addresses = [{ host: "127.0.0.1", port: role === "master" ? port : masterPort }];
    const settings = { addresses, ...GLIDE_TIMEOUTS };
    const client = await GlideClient.createClient(settings);
    const mode = GlideClientConfiguration.PubSubChannelModes.Exact;
    const channelsAndPatterns = { [mode]: new Set(["glide:news"]) };
    const pubsubSubscriptions = { channelsAndPatterns };
    const listener = await GlideClient.createClient({ ...settings, pubsubSubscriptions });
    await client.set("glide:name", "ann");
    expect([await client.get("glide:name"), await client.incr("glide:visits")]).toEqual(["ann", 1]);
    await expect.poll(() => client.publish("hello", "glide:news")).toBe(1);
    expect((await listener.getPubSubMessage()).message).toBe("hello");
    client.close();
    listener.close();
  });

  test.skipIf(!hasRedisPy && !isRequired)("redis-py: values, Pub/Sub and a lock", async () => {
    const stdout = await outputOf(pythonWithRedis, ["-c", PYTHON_PROGRAM, `${port}`]);
    expect(stdout).toBe("['ann', 1, 2]\nhello\n1\n");
  });

  test.skipIf(!hasClientCache)("redis-py: a write invalidates a cached value", async () => {
    const stdout = await outputOf(pythonWithRedis, ["-c", PYTHON_CACHING, `${port}`]);
    expect(stdout).toBe("1 1\n2\n");
  });

  test.each([
    ["5", Keyv5],
    ["6", Keyv6],
  ])("Keyv %s: clearing a cache leaves other keys intact", async (version, Keyv) => {
    await using db = await connect(`kvorum://127.0.0.1:${port}`);
    const cache = new Keyv({ store: new KvorumStore(db), namespace: `pages${version}` });
    await db.set("foreign", "x");
    await cache.set("/", { title: "Home" }, 60_000);
    expect(await cache.get("/")).toEqual({ title: "Home" });
    await cache.clear();
    expect([await cache.get("/"), await db.get("foreign")]).toEqual([undefined, "x"]);
  });

  test("BullMQ: jobs with delays, priorities and retries", async () => {
    const stdout = await outputOf(process.execPath, [join(repository, "examples/queue.mjs"), url]);
    expect(stdout).toBe("to ann, at attempt 1\nto ben, at attempt 1\nto eve, at attempt 2\n");
  });

  test("socket.io: a chat across two servers", async () => {
    const stdout = await outputOf(process.execPath, [join(repository, "examples/chat.mjs"), url]);
    expect(stdout).toBe("ann: hello from the other server\n");
  });
});
