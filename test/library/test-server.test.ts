// Tests `kvorum/testing` with a Redis client.
import { once } from "node:events";
import { createServer } from "node:net";
import { Redis } from "ioredis";
import { expect, onTestFinished, test, vi } from "vitest";
import { open } from "../../src/embedded/open.ts";
import {
  startTestServer,
  type TestServer,
  type TestServerOptions,
} from "../../src/embedded/test-server/start.ts";
import { TestNode } from "../../src/embedded/test-server/test-node.ts";
import { NodeNetwork } from "../../src/platform/system/node-network.ts";

const HOUR_MS = 3_600_000;
const LIBRARY = "#!lua name=library\nredis.register_function('one', function() return 1 end)";

async function clientOf({ url }: TestServer): Promise<Redis> {
  const redis = new Redis(url).on("error", () => {});
  onTestFinished(() => redis.disconnect());
  await redis.ping();
  return redis;
}

async function start(options?: TestServerOptions): Promise<[TestServer, Redis]> {
  const server = await startTestServer(options);
  onTestFinished(() => server.close());
  return [server, await clientOf(server)];
}

async function timeOf(redis: Redis): Promise<number> {
  const [seconds, usec] = await redis.time();
  return Number(seconds) * 1000 + Math.floor(Number(usec) / 1000);
}

test("a reset removes all state, and keeps the connections", async () => {
  const [server, redis] = await start({ password: "p@ss word" });
  const [id, settings] = [await redis.client("ID"), await redis.config("GET", "*")];
  const users = await redis.acl("LIST");
  for (let round = 0; round < 2; round++) {
    await redis.select(5);
    expect(await redis.call("KV.ONCE", "token", "INCRBY", "counter", round + 1)).toBe(round + 1);
    const sha = (await redis.script("LOAD", "return 1")) as string;
    await redis.function("LOAD", LIBRARY);
    await redis.config("SET", "notify-keyspace-events", "KEA", "maxmemory", "1gb", "timeout", "99");
    await redis.config("SET", "changefeed-retention", "1gb", "requirepass", "other");
    await redis.acl("SETUSER", "ann", "on");
    await redis.acl("SETUSER", "default", ">third", "-get");
    await redis.client("PAUSE", HOUR_MS);
    await server.reset();
    expect(await redis.get("counter")).toBeNull();
    expect(await redis.script("EXISTS", sha)).toEqual([0]);
    expect(await redis.function("LIST")).toEqual([]);
    expect(await redis.acl("LIST")).toEqual(users);
    expect(await redis.config("GET", "*")).toEqual(settings);
    expect(await redis.client("ID")).toBe(id);
  }
  expect(await (await clientOf(server)).ping()).toBe("PONG");
});

test("advance expires keys, ends blocked commands, and moves TIME and stream IDs", async () => {
  const [server, redis] = await start();
  const [blocked, subscriber] = [await clientOf(server), await clientOf(server)];
  await redis.config("SET", "notify-keyspace-events", "Ex");
  await subscriber.subscribe("__keyevent@0__:expired");
  const expired = once(subscriber, "message");
  const startMs = await timeOf(redis);
  await redis.set("lock", "ann", "PX", 2 * HOUR_MS, "NX");
  const popped = vi.fn<(reply: unknown) => void>();
  const popping = blocked.blpop("list", 7_200).then(popped);
  await server.advance(HOUR_MS);
  expect(await redis.set("lock", "bob", "NX")).toBeNull();
  expect(popped).not.toHaveBeenCalled();
  await server.advance(HOUR_MS);
  await popping;
  expect(popped).toHaveBeenCalledWith(null);
  expect(await expired).toContain("lock");
  expect(await redis.set("lock", "bob", "NX")).toBe("OK");
  expect(await timeOf(redis)).toBeGreaterThanOrEqual(startMs + 2 * HOUR_MS);
  const entry = await redis.xadd("stream", "*", "a", "1");
  expect(Number.parseInt(entry!)).toBeGreaterThanOrEqual(startMs + 2 * HOUR_MS);
});

test("the node takes an advance neither for a clock step nor for a suspend", async () => {
  const opened = vi.spyOn(TestNode, "open");
  onTestFinished(() => opened.mockRestore());
  const [server] = await start();
  const { node } = (await (opened.mock.results[0]!.value as Promise<TestNode>)).cluster;
  const onStep = vi.spyOn(node.environment.clock.witnesses, "onStep");
  await server.advance(HOUR_MS);
  await server.reset();
  expect(onStep).not.toHaveBeenCalled();
  expect(node.environment.clock.suspendedMsSince(0)).toBeLessThan(HOUR_MS);
});

test.each([500, 1000 * HOUR_MS])("a reset takes back an advance of %i ms", async (ms) => {
  const [server, redis] = await start();
  await redis.set("old", "1", "PX", 2 * ms);
  await server.advance(ms);
  await server.reset();
  await redis.set("new", "1", "PX", HOUR_MS);
  expect((await redis.pexpiretime("new")) - HOUR_MS).toBeLessThanOrEqual(Date.now());
  await server.restart();
  expect(await redis.get("new")).toBe("1");
  await server.advance(HOUR_MS);
  expect(await redis.get("new")).toBeNull();
});

test("a stream reader continues after a reset, and new IDs follow the clock", async () => {
  const [server, redis] = await start();
  const reader = await clientOf(server);
  let position = "0-0";
  for (const ms of [HOUR_MS, 0, 2 * HOUR_MS, 500, 0]) {
    const reading = reader.xread("BLOCK", 0, "STREAMS", "events", position);
    await server.advance(ms);
    const id = (await redis.xadd("events", "*", "ms", ms))!;
    expect(Number.parseInt(id)).toBeLessThanOrEqual(Date.now() + ms);
    expect(await reading).toEqual([["events", [[id, ["ms", `${ms}`]]]]]);
    expect(await reader.xread("STREAMS", "events", id)).toBeNull();
    expect(await reader.xrange("events", `(${position}`, "+")).toEqual([[id, ["ms", `${ms}`]]]);
    position = id;
    await server.reset();
    if (ms === 500) await server.restart();
  }
});

test("fencing tokens keep increasing after a reset", async () => {
  const [server, redis] = await start();
  await server.advance(HOUR_MS);
  const before = (await redis.call("KV.LOCK", "lock", "ann", 1000)) as number;
  await server.reset();
  expect(await redis.call("KV.LOCK", "lock", "bob", 1000)).toBeGreaterThan(before);
});

test("clients reconnect after dropped connections and a restart, and find their data", async () => {
  const [server, redis] = await start();
  await server.advance(HOUR_MS);
  await redis.set("name", "ann");
  for (const method of ["dropConnections", "restart"] as const) {
    const beforeMs = await timeOf(redis);
    const closed = new Promise((resolve) => {
      redis.once("close", resolve);
    });
    await server[method]();
    await closed;
    expect(await redis.get("name")).toBe("ann");
    expect(await timeOf(redis)).toBeGreaterThanOrEqual(beforeMs);
  }
});

test("a free port is bound once, and a test server opens no other", async () => {
  const listen = vi.spyOn(NodeNetwork.prototype, "listen");
  onTestFinished(() => listen.mockRestore());
  const [server] = await start();
  await server.restart();
  expect(listen).toHaveBeenCalledTimes(1);
  const db = await open(":memory:", { listen: { port: 0 } });
  await db.close();
  expect(listen.mock.calls.map(([, port]) => port)).toEqual([0, 0, 0]);
});

test("methods work without their object, as in afterEach(server.reset)", async () => {
  await using server = await startTestServer();
  const { advance, reset, dropConnections, restart, close } = server;
  await Promise.all([advance(1), reset(), dropConnections(), restart(), close()]);
  await expect(reset()).rejects.toMatchObject({ code: "CLOSED" });
});

test("an invalid option is named as the caller wrote it", async () => {
  await expect(startTestServer({ port: -1 })).rejects.toThrow(
    /^startTestServer: port must be an integer/,
  );
  await expect(startTestServer({ password: 1 as never })).rejects.toThrow(/: password must be/);
});

test("disposal frees the port, and bad calls are rejected", async () => {
  await expect(startTestServer({ port: -1 })).rejects.toMatchObject({ code: "BAD_OPTION" });
  const server = await startTestServer();
  await expect(startTestServer({ port: server.port })).rejects.toThrow("EADDRINUSE");
  for (const ms of [-1, Number.NaN, Infinity])
    await expect(server.advance(ms)).rejects.toMatchObject({ code: "BAD_CALL" });
  await server[Symbol.asyncDispose]();
  await server.close();
  await expect(server.reset()).rejects.toMatchObject({ code: "CLOSED" });
  const other = createServer().listen(server.port, server.host);
  await once(other, "listening");
  other.close();
});
