// Tests the features that only an embedded database has: synchronous reads, a virtual clock, a
// listening port and a data directory.
import { Redis } from "ioredis";
import fs, { readdirSync, statSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { runInNewContext } from "node:vm";
import { afterAll, expect, test, vi } from "vitest";
import { connect, open } from "../../src/index.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();

afterAll(() => lab.close());

test("reads synchronously", async () => {
  await using db = await open(":memory:");
  await db.set("text", "hello");
  await db.set("umlaut", "grüße".repeat(500));
  await db.list("list").push("a");
  expect([db.getSync("text"), db.getSync("missing")]).toEqual(["hello", null]);
  expect(db.getSync("umlaut")).toBe("grüße".repeat(500));
  expect(db.getBytesSync("text")).toEqual(Buffer.from("hello"));
  const wrongType = {
    code: "WRONGTYPE",
    message: expect.stringMatching(/^WRONGTYPE Operation against a key/),
  };
  expect(() => db.getSync("list")).toThrow(expect.objectContaining(wrongType));
});

test("a virtual clock moves only when it is advanced", async () => {
  await using db = await open(":memory:", { clock: "virtual" });
  await db.set("code", "1234", { ttlMs: 60_000 });
  await db.advance(59_999);
  expect(await db.get("code")).toBe("1234");
  await db.advance(1);
  expect(await db.get("code")).toBeNull();
  await db.set("code", "5678", { ttlMs: 86_400_000 });
  await db.advance(86_400_000);
  expect(db.getSync("code")).toBeNull();
});

test("a virtual clock processes pending calls before it advances", async () => {
  const db = await open(":memory:", { clock: "virtual" });
  const taken = db.list("jobs").take({ waitMs: 30_000 });
  const held = await db.lock("report", { ttlMs: 10_000 });
  const options = { ttlMs: 10_000, waitMs: 5_000 };
  const second = db.lock("report", options).catch((error: unknown) => error);
  await db.advance(5_000);
  expect(await second).toMatchObject({ code: "LOCKED" });
  await held.release();
  await db.advance(25_000);
  expect(await taken).toBeNull();
  await db.close();
});

test("a database with a virtual clock can be closed while a call is blocked", async () => {
  const db = await open(":memory:", { clock: "virtual" });
  const taken = db.list("jobs").take({ waitMs: 30_000 });
  const ended = taken.catch((error: unknown) => error);
  await db.advance(1);
  await db.close();
  expect(await ended).toMatchObject({ code: "CLOSED" });
});

test("serves the same data to network clients", async () => {
  await using db = await open(":memory:", { listen: { port: 0, password: "secret" } });
  const redis = new Redis({ port: db.port!, password: "secret" });
  await redis.set("a", "from outside");
  expect(await db.get("a")).toBe("from outside");
  redis.disconnect();
  await expect(connect(`kvorum://127.0.0.1:${db.port}`)).rejects.toMatchObject({ code: "NOAUTH" });
  for (const host of ["0.0.0.0", "127.example"]) {
    const listen = { port: 0, host };
    await expect(open(":memory:", { listen })).rejects.toMatchObject({ code: "UNSAFE_BIND" });
  }
});

test("acknowledged writes survive kill -9, and one process locks the directory", async () => {
  const data = lab.freshDirectory("killed");
  const writer = lab.start(process.execPath, [join(import.meta.dirname, "writer.ts"), data]);
  await writer.waitFor(/^acknowledged 320$/m);
  const refusal = {
    name: "DbError",
    code: "EBUSY",
    message: `${data} is in use by another process`,
  };
  await expect(open(data)).rejects.toMatchObject(refusal);
  await writer.kill();
  const last = [...writer.output.matchAll(/^acknowledged (\d+)$/gm)].at(-1)![1]!;
  await using db = await open(data);
  const keys = Array.from({ length: Number(last) }, (_, at) => `key:${at}`);
  expect(await db.mget(keys)).toEqual(keys.map((_, at) => `value ${at}`));
});

test("a process cannot open a directory again until it has closed it", async () => {
  const data = lab.freshDirectory("twice");
  const db = await open(data);
  const refusal = { name: "DbError", code: "EBUSY", message: expect.stringContaining("already") };
  await expect(open(data)).rejects.toMatchObject(refusal);
  await db.close();
  await (await open(data)).close();
});

test("a database can be closed and reopened after a disk failure", async () => {
  const data = lab.freshDirectory("failed");
  const db = await open(data);
  await db.set("kept", "acknowledged");
  const { fdatasync, write, writeSync } = fs;
  const failure = Object.assign(new Error("the disk is gone"), { code: "EIO" });
  const fail = (...args: unknown[]): void => (args.at(-1) as (error: Error) => void)(failure);
  const failNow = (): never => {
    throw failure;
  };
  try {
    Object.assign(fs, { fdatasync: fail, write: fail, writeSync: failNow });
    syncBuiltinESMExports();
    await expect(db.set("lost", 1)).rejects.toMatchObject({ code: "UNCERTAIN" });
    await expect(db.get("kept")).rejects.toMatchObject({ code: "NODE_FAILED" });
  } finally {
    Object.assign(fs, { fdatasync, write, writeSync });
    syncBuiltinESMExports();
  }
  await db.close();
  await using again = await open(data);
  expect(await again.get("kept")).toBe("acknowledged");
});

test.each([
  [{ fsync: "sometimes" }, 'fsync must be "always" or "everysec" or "no"'],
  [{ engine: "disc" }, 'engine must be "memory" or "disk"'],
  [{ engine: "disk" }, 'engine: "disk" needs a directory'],
  [{ maxMemory: "256 megs" }, 'maxMemory must be a number of bytes, or a string such as "256mb"'],
  [{ maxMemory: -1 }, "maxMemory must be a number of bytes"],
  [{ listen: { port: 70_000 } }, "listen: port must be an integer from 0 to 65535"],
  [{ listen: { host: "127.0.0.1" } }, "listen.port is required"],
  [{ listen: 6379 }, "listen must be an object"],
])("the options %j are rejected", async (options, text) => {
  const opening = open(":memory:", options as object);
  await expect(opening).rejects.toMatchObject({
    code: "BAD_OPTION",
    message: expect.stringContaining(text) as string,
  });
});

test("the disk engine stores more than maxMemory, and the directory records it", async () => {
  const data = lab.freshDirectory("on-disk");
  const value = (at: number): string => `${at}`.repeat(1000);
  const keys = Array.from({ length: 2000 }, (_, at) => `key:${at}`);
  {
    await using db = await open(data, { engine: "disk", maxMemory: "1mb" });
    await db.mset(Object.fromEntries(keys.map((key, at) => [key, value(at)])));
    expect(await db.mget(keys)).toEqual(keys.map((_, at) => value(at)));
    const [values] = readdirSync(join(data, "values", "shard-1"));
    await expect
      .poll(() => statSync(join(data, "values", "shard-1", values!)).size)
      .toBeGreaterThan(1024 ** 2);
  }
  await expect(open(data, { engine: "memory" })).rejects.toMatchObject({ code: "OTHER_ENGINE" });
  await using again = await open(data);
  expect(await again.mget(keys)).toEqual(keys.map((_, at) => value(at)));
});

test("works while the application uses fake timers", async () => {
  vi.useFakeTimers();
  try {
    const data = lab.freshDirectory("held");
    const db = await open(data);
    await db.set("a", 1, { ttlMs: 60_000 });
    vi.advanceTimersByTime(3_600_000);
    await db.set("b", 1, { ttlMs: 60_000 });
    expect(await db.get("a")).toBe("1");
    vi.useRealTimers();
    const dueMs = Number(await db.command("PEXPIRETIME", "b"));
    expect(Math.abs(dueMs - Date.now() - 60_000)).toBeLessThan(30_000);
    await db.close();
  } finally {
    vi.useRealTimers();
  }
});

test("accepts byte arrays from other VM contexts, as test runners create them", async () => {
  await using db = await open(":memory:", { listen: { port: 0 } });
  await using remote = await connect(`kvorum://127.0.0.1:${db.port}`);
  const bytes = runInNewContext("new Uint8Array([0, 255])") as Uint8Array;
  for (const each of [db, remote]) {
    await each.set("bytes", bytes);
    expect(await each.getBytes("bytes")).toEqual(Buffer.from([0, 255]));
  }
});
