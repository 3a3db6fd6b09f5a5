// Smoke tests of a single server: a Redis client, HTTP, and a restart after `kill -9`.
import { Redis } from "ioredis";
import { afterAll, expect, test } from "vitest";
import { WritingClient } from "../durability/writing-client.ts";
import { checkHistory } from "../support/history.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const HTTP_PORT_DISTANCE = 2_000;
const WRITES_BEFORE_KILL = 500;

const lab = new Lab();
afterAll(() => lab.close());

test("a server serves the same data to ioredis and over HTTP", async () => {
  const server = await KvorumServer.start(lab, { http: true });
  const client = new Redis(server.port, "127.0.0.1");
  const url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}`;
  try {
    expect(await client.set("greeting", "hello")).toBe("OK");
    const replies = await client.multi().incr("visits").hset("user", "name", "ann").exec();
    expect(replies).toEqual([
      [null, 1],
      [null, 1],
    ]);
    expect(await client.eval("return redis.call('HGET', KEYS[1], 'name')", 1, "user")).toBe("ann");

    expect(await (await fetch(`${url}/v1/keys/greeting`)).text()).toBe("hello");
    const put = await fetch(`${url}/v1/keys/reply`, { method: "PUT", body: "world" });
    expect(put.status).toBe(201);
    expect(await client.get("reply")).toBe("world");
    expect((await fetch(url)).headers.get("content-type")).toContain("text/html");
  } finally {
    client.disconnect();
  }
  // On Windows, one process can only kill another.
  const isKilled = process.platform === "win32";
  const expected = isKilled ? { code: null, signal: "SIGTERM" } : { code: 0, signal: null };
  expect(await server.stop()).toEqual(expected);
});

test.each(["memory", "disk"] as const)(
  "the %s engine keeps every acknowledged write after kill -9 under load",
  async (engine) => {
    const server = await KvorumServer.start(lab, { engine });
    const info = await server.with((connection) => connection.call("INFO", "kvorum"));
    expect(info.text.includes("value_log_bytes:")).toBe(engine === "disk");
    const writer = await WritingClient.open("writer", server.port);
    const writing = writer.run();
    await expect.poll(() => writer.history.acknowledgedCount).toBeGreaterThan(WRITES_BEFORE_KILL);
    await server.kill();
    await writing;

    await server.restart();
    const report = await server.with((connection) => checkHistory(writer.history, connection));
    expect(report.acknowledged).toBeGreaterThan(WRITES_BEFORE_KILL);
    await server.stop();
  },
);
