// Restarts a node with many keys while real clients reconnect eagerly. Each must keep its database
// number and its subscription, and no part of a pipelined transaction may run by itself.
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { newerPeer } from "../support/redis-server.ts";
import { counts, repeats } from "../support/scale.ts";

const BATCH = 5_000;
const RETRY_MS = 10;
const SINGLE_NODE = { fsync: "no", engine: "memory", nodes: 1 } as const;
const PATIENCE = { timeout: 120_000 };

/** Each client increments two counters in a transaction, and answers messages with a third key. */
const PYTHON = `
import os, threading, time, redis
r = redis.Redis(port=int(os.environ["PORT"]), db=3, protocol=2)
def forever(step):
    while True:
        try: step()
        except redis.RedisError: pass
        time.sleep(0.01)
news = r.pubsub(ignore_subscribe_messages=True)
news.subscribe("news")
def listen():
    message = news.get_message(timeout=1)
    if message: r.set("{c}redis-py:heard", message["data"])
threading.Thread(target=forever, args=[listen], daemon=True).start()
forever(lambda: r.pipeline().incr("{c}redis-py:a").incr("{c}redis-py:b").execute())`;

const hasIoThreads = process.platform === "linux";
const python = newerPeer("python");
const lab = new Lab();
afterAll(() => lab.close());

/** Errors are expected during a restart. The test checks what has been stored. */
function ignore(): void {}

/** Repeats a step until the test ends. */
function repeat(step: () => Promise<unknown>): void {
  const ended = new AbortController();
  onTestFinished(() => ended.abort());
  void (async () => {
    while (!ended.signal.aborted)
      await step()
        .then(ignore, ignore)
        .then(() => sleep(RETRY_MS));
  })();
}

async function startIoredis(name: string, port: number, enableReadyCheck: boolean): Promise<void> {
  const retries = { maxRetriesPerRequest: null, retryStrategy: () => RETRY_MS };
  const options = { port, db: 3, protocol: 2, enableReadyCheck, ...retries } as const;
  const [client, news] = [new Redis(options), new Redis(options)];
  for (const each of [client, news]) {
    each.on("error", ignore);
    onTestFinished(() => each.disconnect());
  }
  news.on("message", (_channel, text) => void client.set(`{c}${name}:heard`, text).catch(ignore));
  await news.subscribe("news");
  repeat(() => client.multi().incr(`{c}${name}:a`).incr(`{c}${name}:b`).exec());
}

async function startNodeRedis(name: string, port: number): Promise<void> {
  const socket = { port, reconnectStrategy: RETRY_MS };
  const client = createClient({ socket, database: 3, RESP: 2 });
  const news = client.duplicate();
  for (const each of [client, news]) {
    await each.on("error", ignore).connect();
    onTestFinished(() => each.destroy());
  }
  await news.subscribe("news", (text) => void client.set(`{c}${name}:heard`, text).catch(ignore));
  repeat(() => client.multi().incr(`{c}${name}:a`).incr(`{c}${name}:b`).exec());
}

async function fill(server: KvorumServer, from: number, to: number): Promise<void> {
  await server.with(async (connection) => {
    for (let first = from; first < to; first += BATCH) {
      const pairs = Array.from({ length: BATCH }, (_, at) => [`{${first}}${at}`, "v"]).flat();
      expect(await connection.send("MSET", ...pairs)).toBe("+OK");
    }
  });
}

test.for([
  { layout: "one process", options: {} },
  ...repeats({ layout: "workers", options: { workers: 2 } }),
  ...(hasIoThreads
    ? repeats({ layout: "threads", options: { flags: ["--io-threads", "2"] } })
    : []),
])("clients keep their state in a restart with $layout", { timeout: 600_000 }, async (row) => {
  const server = await KvorumServer.start(lab, { ...SINGLE_NODE, ...row.options });
  const { port } = server;
  const keys = counts.restartKeys;
  // The node loads half of the keys from a snapshot, and replays the others from its log.
  await fill(server, 0, keys / 2);
  expect(await server.with((connection) => connection.send("SAVE"))).toBe("+OK");
  await fill(server, keys / 2, keys);
  const names = ["ioredis", "eager ioredis", "node-redis"];
  await startIoredis(names[0]!, port, true);
  await startIoredis(names[1]!, port, false);
  await startNodeRedis(names[2]!, port);
  if (python !== null) {
    const program = lab.start(python, ["-c", PYTHON], { PORT: String(port) });
    onTestFinished(() => program.signal("SIGKILL"));
    names.push("redis-py");
  }
  const read = (suffix: string): Promise<string[]> =>
    server.with(async (connection) => {
      const gets = names.map((name) => ["GET", `{c}${name}:${suffix}`]);
      const replies = await connection.pipeline([
        ["SELECT", 3],
        ["PUBLISH", "news", word],
        ...gets,
      ]);
      return replies.slice(2).map(({ text }) => text);
    });
  const untilAllWork = async (): Promise<void> => {
    const heard = names.map(() => word);
    await expect.poll(() => read("heard"), PATIENCE).toEqual(heard);
    const before = await read("a");
    const hasGrown = async () => (await read("a")).every((count, at) => count !== before[at]);
    await expect.poll(hasGrown, PATIENCE).toBe(true);
  };
  let word = "before";
  await untilAllWork();

  await server.kill();
  await server.restart();
  word = "after";
  await untilAllWork();
  await server.with(async (connection) => {
    expect(await connection.send("DBSIZE")).toBe(`:${keys}`);
    await connection.send("SELECT", 3);
    for (const name of names) {
      const { items } = await connection.call("MGET", `{c}${name}:a`, `{c}${name}:b`);
      expect(items[0]!.text).toBe(items[1]!.text);
    }
  });
});
