// Tests the library's client-side cache. Cached reads must not contact the server, and must be
// invalidated when the key changes.
import { createServer, connect as dial, type Socket } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type CachingDatabase, connect, type EmbeddedDatabase, open } from "../../src/index.ts";
import { timeLimit } from "../support/time-limit.ts";

let owner: EmbeddedDatabase;
let db: CachingDatabase;
const url = (port: number): string => `kvorum://127.0.0.1:${port}`;

beforeAll(async () => {
  owner = await open(":memory:", { listen: { port: 0 } });
  db = await connect(url(owner.port!), { cache: { bytes: 1_000_000 } });
});
afterAll(async () => {
  await db.close();
  await owner.close();
});

/** Returns the number of GETs that the server has received since the previous call. */
async function serverReads(): Promise<number> {
  const info = String(await owner.command("INFO", "commandstats"));
  await owner.command("CONFIG", "RESETSTAT");
  return Number(/cmdstat_get:calls=(\d+)/.exec(info)?.[1] ?? 0);
}

test("reads a key from the server once, until it is written", async () => {
  await owner.set("a", "1");
  await serverReads();
  const reads = Array.from({ length: 50 }, () => db.cached.get("a"));
  expect(new Set(await Promise.all(reads))).toEqual(new Set(["1"]));
  expect(await db.cached.getBytes(Buffer.from("a"))).toEqual(Buffer.from("1"));
  expect(await serverReads()).toBe(1);
  await owner.set("a", "2");
  await expect.poll(() => db.cached.get("a")).toBe("2");
  await owner.del("a");
  await expect.poll(() => db.cached.get("a")).toBeNull();
  await serverReads();
  expect(await db.cached.get("a")).toBeNull();
  expect(await serverReads()).toBe(0);
});

test("a client sees its own writes immediately, through any API", async () => {
  for (let round = 0; round < 20; round++) {
    await db.set("own", round);
    expect(await db.cached.get("own")).toBe(String(round));
    await db.transaction(async (tx) => {
      tx.set("own", `t${round}`);
    });
    expect(await db.cached.get("own")).toBe(`t${round}`);
    await db.batch([["APPEND", Buffer.from("own"), "!"]]);
    expect(await db.cached.get("own")).toBe(`t${round}!`);
    await db.command("FLUSHALL");
    expect(await db.cached.get("own")).toBeNull();
  }
});

test("modifying a returned buffer does not change the cached value", async () => {
  await db.set("bytes", "abc");
  (await db.cached.getBytes("bytes"))!.fill(0);
  expect(await db.cached.get("bytes")).toBe("abc");
});

test("does not cache keys that are not valid text or are very long", async () => {
  for (const key of [Buffer.from([0xff]), Buffer.from([0xfe]), "\ufffd", "x".repeat(2000)]) {
    await owner.set(key, "1");
    expect(await db.cached.get(key)).toBe("1");
    await owner.set(key, "2");
    expect(await db.cached.get(key)).toBe("2");
    await owner.del(key);
  }
  await expect(db.cached.get("\ud800")).rejects.toMatchObject({ code: "BAD_CALL" });
});

test("evicts cached values by size and by age", async () => {
  const small = await connect(url(owner.port!), {
    cache: { bytes: 10_000, maxAgeMs: timeLimit(500) },
  });
  for (let at = 0; at < 20; at++) await owner.set(`big:${at}`, "x".repeat(1000));
  for (let at = 0; at < 20; at++) await small.cached.get(`big:${at}`);
  await serverReads();
  for (let at = 19; at >= 0; at--) await small.cached.get(`big:${at}`);
  expect(await serverReads()).toBeGreaterThan(10);
  await small.cached.get("big:0");
  expect(await serverReads()).toBe(0);
  await new Promise((resolve) => setTimeout(resolve, timeLimit(500) + 50));
  await small.cached.get("big:0");
  expect(await serverReads()).toBe(1);
  await small.close();
});

test("a lost connection clears the cache, and reads continue", async () => {
  const sockets = new Set<Socket>();
  const proxy = createServer((near) => {
    const far = dial(owner.port!, "127.0.0.1");
    for (const socket of [near, far]) sockets.add(socket.on("error", () => {}));
    near.pipe(far).on("close", () => near.destroy());
    far.pipe(near).on("close", () => far.destroy());
  });
  await new Promise<void>((resolve) => void proxy.listen(0, "127.0.0.1", resolve));
  const { port } = proxy.address() as { port: number };
  const far = await connect(url(port), { cache: { bytes: 10_000, maxAgeMs: 3_600_000 } });
  await owner.set("lost", "1");
  expect(await far.cached.get("lost")).toBe("1");
  for (const socket of sockets) socket.destroy();
  await owner.set("lost", "2");
  await expect.poll(() => far.cached.get("lost")).toBe("2");
  // Caching and invalidation both work again.
  await expect.poll(async () => [await far.cached.get("lost"), await serverReads()][1]).toBe(0);
  await owner.set("lost", "3");
  await expect.poll(() => far.cached.get("lost")).toBe("3");
  await far.close();
  proxy.close();
});

test("rejects a user without tracking permission, and a cache size of 0", async () => {
  await owner.command("ACL", "SETUSER", "ann", "on", ">p", "~*", "+@all", "-client|tracking");
  const cache = { bytes: 1000 };
  await expect(connect(`kvorum://ann:p@127.0.0.1:${owner.port}`, { cache })).rejects.toThrow(
    "NOPERM User ann has no permissions to run the 'client|tracking' command",
  );
  await expect(connect(url(owner.port!), { cache: { bytes: 0 } })).rejects.toThrow(
    "cache: bytes must be a number greater than 0, not 0",
  );
});
