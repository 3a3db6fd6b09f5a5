// Checks that the library and the HTTP API accept both the standard names and the names of release
// 0.3.0.
import { afterAll, expect, test } from "vitest";
import { open, type QueueFigures, type QueueStats } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const HTTP_PORT_DISTANCE = 2_000;
const lab = new Lab();
afterAll(() => lab.close());

test("queue.stats() and queue.figures() return the same statistics", async () => {
  await using db = await open(":memory:");
  const queue = db.queue("mail");
  await queue.add("later", { delay: 3_600_000 });
  const stats: QueueStats = await queue.stats();
  const figures: QueueFigures = await queue.figures();
  expect(stats).toMatchObject({ delayed: 1, waiting: 0, isPaused: false });
  expect(figures).toEqual(stats);
});

test.each([
  ["maxMemory", "attempts", "maxBackoffMs", "delayMs"],
  ["memoryMax", "tries", "backoffMsMax", "delay"],
])("the options %s, %s, %s and %s apply", async (memory, attempts, backoff, delay) => {
  await using db = await open(":memory:", { [memory]: "64mb" });
  expect(await db.command("CONFIG", "GET", "maxmemory")).toEqual(["maxmemory", "67108864"]);
  expect(() => db.queue("mail", { [backoff]: 1 })).toThrow(`${backoff} must be`);
  const queue = db.queue("mail", { [attempts]: 2, backoffMs: 3_600_000 });
  await queue.addAll([{ data: 1 }, { data: 2, [delay]: 3_600_000 }]);
  await using _worker = queue.work((job) => job.fail("no", { [delay]: 0 }));
  await expect.poll(() => queue.list("failed")).toMatchObject([{ data: 1, tries: 2 }]);
  expect((await queue.stats()).delayed).toBe(1);
});

test.each(["changefeedRetention", "logKeep"])("the option %s enables the feed", async (name) => {
  await using db = await open(":memory:", { [name]: "64mb" });
  expect(await db.command("CONFIG", "GET", "log-keep")).toEqual(["log-keep", "64mb"]);
  await using changes = db.changes();
  await changes.ready;
  await db.set("greeting", "hello");
  expect((await changes.next()).value).toMatchObject({ event: "set", key: "greeting" });
  await expect(open(":memory:", { [name]: "long" })).rejects.toThrow(`${name} must be a size`);
});

test("open() rejects both retention options together, and suggests only the new one", async () => {
  const both = open(":memory:", { changefeedRetention: "64mb", logKeep: "1gb" });
  await expect(both).rejects.toMatchObject({ code: "BAD_OPTION" });
  const { message } = await open(":memory:", { retention: "64mb" } as object).catch((e) => e);
  expect(message).toContain("maxMemory, changefeedRetention, waitMs");
  expect(message).not.toContain("logKeep");
});

test("both routes set the replication factor, and OpenAPI deprecates the old one", async () => {
  const server = await KvorumServer.start(lab, { fsync: "no", http: true });
  const url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}`;
  const get = async (path: string): Promise<unknown> => (await fetch(url + path)).json();
  for (const [name, count] of [
    ["replication-factor", 5],
    ["copies", 3],
  ] as const) {
    const response = await fetch(`${url}/v1/cluster/${name}?count=${count}`, { method: "POST" });
    expect(await response.json()).toMatchObject({ done: true });
    await expect.poll(() => get("/v1/cluster/shards")).toMatchObject({ copies: count });
  }
  const { paths } = (await get("/openapi.json")) as { paths: Record<string, { post: object }> };
  expect(paths["/v1/cluster/copies"]!.post).toHaveProperty("deprecated", true);
  expect(paths["/v1/cluster/replication-factor"]!.post).not.toHaveProperty("deprecated");
});
