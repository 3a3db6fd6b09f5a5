// Tests the limits on the queued commands and the watched keys of a transaction.
import { afterEach, expect, test } from "vitest";
import { DbError } from "../../../base/errors.ts";
import { changeLimits, limits } from "../../../base/limits/limits.ts";
import { joined, payloadOf } from "../../../commands/testing/payloads.ts";
import { CORRUPT_VALUE_ERROR } from "../../../storage/disk/value-log.ts";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester } from "../../testing/server-tester.ts";

const MIB = 1024 * 1024;

afterEach(() => changeLimits({}));

test("rejects a command that would make a transaction too large", async () => {
  changeLimits({ transactionBytesMax: 1000 });
  const client = (await ServerTester.start()).connect();
  client.ask("MULTI");
  expect(client.ask(`PUT ${"a".repeat(400)}`)).toBe("+QUEUED");
  expect(client.ask(`PUT ${"b".repeat(600)}`)).toMatch(
    new RegExp(`^-ERR .* 1000 bytes and ${MIB} commands$`),
  );
  expect(client.ask("EXEC")).toMatch(/^-EXECABORT/);
});

test("a single command is never too large for a transaction", async () => {
  changeLimits({ transactionBytesMax: 1000 });
  const client = (await ServerTester.start()).connect();
  client.ask("MULTI");
  expect(client.ask(`PUT ${"a".repeat(2000)}`)).toBe("+QUEUED");
  expect(client.ask("PUT b")).toMatch(/^-ERR the transaction is too large/);
});

test("rejects a command beyond the maximum number", async () => {
  changeLimits({ transactionCommandsMax: 2 });
  const client = (await ServerTester.start()).connect();
  client.send("MULTI\r\nPUT a\r\nPUT b\r\nPUT c\r\n");
  expect(client.replies()).toMatch(/^\+OK \+QUEUED \+QUEUED -ERR the transaction is too large/);
});

test("the largest value allowed by default fits in a transaction", () => {
  expect(limits.transactionBytesMax).toBeGreaterThan(64 * MIB + 1024);
});

/**
 * Starts a server with a keyspace. Returns a function that sends lines one by one and joins the
 * replies.
 */
async function withData(): Promise<(...lines: readonly string[]) => Promise<string>> {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const client = tester.connect();
  return async (...lines) => {
    const replies: string[] = [];
    for (const line of lines) replies.push(await tester.replyOf(client, line));
    return replies.join(" ");
  };
}

test.each([1, 1000])(
  "a key of %i bytes counts once, however often it is watched",
  async (bytes) => {
    changeLimits({ watchedBytesMax: 3 * (14 + bytes) });
    const ask = await withData();
    const [a, b] = ["a", "b"].map((end) => end.padStart(bytes, "k"));
    expect(await ask(`WATCH ${a} ${a} ${b}`, `WATCH ${b} ${a}`)).toBe("+OK +OK");
    expect(await ask("CLIENT INFO")).toContain(" watch=2 ");
    expect(await ask("SELECT 1", `WATCH ${a}`)).toBe("+OK +OK");
    expect(await ask("CLIENT INFO")).toContain(" watch=3 ");
    expect(await ask("MULTI", "INCR x", "EXEC")).toBe("+OK +QUEUED *1 :1");
  },
);

test("detects a change between two WATCH commands for the same key", async () => {
  const ask = await withData();
  await ask("SET a 1", "WATCH a", "SET a 2", "WATCH a");
  expect(await ask("MULTI", "INCR x", "EXEC")).toBe("+OK +QUEUED *-1");
});

test("a client that kills itself in a transaction gets the reply first", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const client = tester.connect();
  client.send("MULTI\r\nCLIENT KILL TYPE normal SKIPME no\r\n");
  client.ask("INCR n");
  expect(await tester.replyOf(client, "EXEC")).toBe("*2 :1 :1");
  expect(client.closed).toBe(true);
});

test("EXEC checks the memory that its RESTORE commands need together", async () => {
  const tester = await ServerTester.start();
  tester.backend.writeRejection = (_grows, needed?: () => number) =>
    (needed?.() ?? 0) > 5 ? "OOM full" : null;
  const client = tester.connect();
  const payload = Buffer.from(payloadOf(joined("01 01 04 61626364"))).toString("latin1");
  client.ask("MULTI");
  for (const key of ["a", "b"]) expect(client.call("RESTORE", key, "0", payload)).toBe("+QUEUED");
  expect(client.ask("EXEC")).toMatch(/^-EXECABORT .*OOM full/);
});

test("rejects WATCH beyond the limit, and aborts the following transaction", async () => {
  changeLimits({ watchedBytesMax: 30 });
  const ask = await withData();
  const refusal = /^-ERR a connection can watch at most 30 bytes of keys/;
  expect(await ask("WATCH a b c")).toMatch(refusal);
  expect(await ask("MULTI", "SET c 1", "EXEC", "EXISTS c")).toMatch(/ -EXECABORT .* :0$/);
  expect(await ask("WATCH a b")).toBe("+OK");
  expect(await ask("WATCH c")).toMatch(refusal);
  expect(await ask("UNWATCH", "WATCH c", "MULTI", "SET c 1", "EXEC")).toMatch(/ \*1 \+OK$/);
});

test("the largest transaction with the most watched keys fits in one operation", () => {
  const { transactionBytesMax, watchedBytesMax, operationBytesMax } = limits;
  expect(transactionBytesMax + watchedBytesMax).toBeLessThan(operationBytesMax);
});

test("a corrupt value fails a local transaction that contains SELECT", async () => {
  const tester = await ServerTester.start();
  const keyspace = (tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 }));
  keyspace.peek = () => {
    throw new DbError("VALUE_CORRUPT", "checksum mismatch");
  };
  const client = tester.connect();
  for (const line of ["MULTI", "SELECT 1", "GET k"]) client.ask(line);
  expect(client.ask("EXEC")).toBe(`-${CORRUPT_VALUE_ERROR}`);
  expect(client.closed).toBe(true);
});
