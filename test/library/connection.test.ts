// Tests how `connect` logs in, encodes arguments and reads unusual replies.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { afterAll, expect, test, vi } from "vitest";
import { connect, open } from "../../src/index.ts";

const server = await open(":memory:", { listen: { port: 0 } });
const address = `127.0.0.1:${server.port}`;

afterAll(() => server.close());

test("large integers are sent with all of their digits", async () => {
  await using db = await connect(`kvorum://${address}`);
  await db.mset({ a: 1e21, b: 2 ** 63, c: 1.5 });
  const expected = ["1000000000000000000000", "9223372036854775808", "1.5"];
  expect(await db.mget(["a", "b", "c"])).toEqual(expected);
});

test("a script can return a status or an error of several megabytes", async () => {
  await using db = await connect(`kvorum://${address}`);
  expect(await db.command("EVAL", "return {ok = string.rep('x', 3e6)}", 0)).toHaveLength(3e6);
  const failing = db.command("EVAL", "return {err = 'LONG ' .. string.rep('x', 3e6)}", 0);
  await expect(failing).rejects.toMatchObject({ code: "LONG" });
  expect(await db.command("PING")).toBe("PONG");
});

test("concurrent calls share a write, and close() does not lose them", async () => {
  const db = await connect(`kvorum://${address}`);
  await db.get("first");
  const keys = Array.from({ length: 64 }, (_, at) => `shared:${at}`);
  const [sent, { writeSync }] = [[] as string[], fs];
  using write = vi.spyOn(fs, "writeSync").mockImplementation((file, bytes, at, length) => {
    const text = String((bytes as never as Buffer).subarray(at!, at! + Number(length)));
    if (text.includes("INCRBY")) sent.push(text);
    return writeSync(file, bytes, at, length);
  });
  syncBuiltinESMExports();
  const calls = keys.map((key) => db.incr(key));
  await db.close();
  write.mockRestore();
  syncBuiltinESMExports();
  expect(sent).toHaveLength(1);
  expect(await Promise.all(calls)).toEqual(keys.map(() => 1));
  expect(await server.exists(keys)).toBe(64);
});

test("values that exceed the socket's buffers arrive whole and in order", async () => {
  await using db = await connect(`kvorum://${address}`);
  const values = Array.from({ length: 2000 }, (_, at) => String(at).padEnd(8000, "x"));
  const writes: Promise<unknown>[] = [];
  for (const [at, value] of values.entries()) {
    writes.push(db.set(`large:${at}`, value));
    // This ends the microtask that writes, but does not let the server read.
    await Promise.resolve();
  }
  await Promise.all(writes);
  expect(await db.mget(values.map((_, at) => `large:${at}`))).toEqual(values);
});

test("atomic batches that start together share a transaction, but not an error", async () => {
  await using db = await connect(`kvorum://${address}`);
  // The client learns the topology in the background of its first calls.
  await db.set("text", "a");
  await db.get("text");
  const execs = async (): Promise<number> =>
    Number(/cmdstat_exec:calls=(\d+)/.exec(String(await db.command("INFO", "all")))?.[1] ?? 0);
  const incr = (key: string): Promise<unknown> => db.batch([["INCR", key]], { atomic: true });
  const before = await execs();
  expect(await Promise.all(["x", "y", "z"].map(incr))).toEqual([[1], [1], [1]]);
  expect(await execs()).toBe(before + 1);
  const failure = expect.objectContaining({ code: "ERR" }) as unknown;
  expect(await Promise.all(["x", "text", "z"].map(incr))).toEqual([[2], [failure], [2]]);
});

test("a password that the server does not need causes only a warning", async () => {
  using write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  await using db = await connect(`kvorum://:secret@${address}`);
  expect(await db.command("PING")).toBe("PONG");
  expect(write).toHaveBeenCalledWith(expect.stringContaining("does not require a password"));
});

test("a database that the server refuses makes connect fail", async () => {
  await expect(connect(`kvorum://${address}/99`)).rejects.toThrow("DB index is out of range");
});
