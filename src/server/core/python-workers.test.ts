// Tests which clients and requests get the errors of an outage as LOADING.
import { expect, test } from "vitest";
import { preciseError } from "../../resp/error-replies.ts";
import { ServerTester } from "../testing/server-tester.ts";

const DOWN = "CLUSTERDOWN no leader";

async function start() {
  const tester = await ServerTester.start();
  const client = tester.connect();
  const failAll = (error: string): string => {
    for (const operation of tester.backend.open.splice(0)) operation.fail(error);
    tester.settle();
    return client.replies();
  };
  return { tester, client, failAll };
}

test.each([
  ["CLIENT SETNAME unknown", `LOADING ${DOWN}`],
  ["CLIENT SETINFO LIB-NAME redis-py", `LOADING ${DOWN}`],
  ["CLIENT SETINFO LIB-NAME ioredis", DOWN],
  ["CLIENT SETINFO LIB-NAME kvorum", DOWN],
  ["CLUSTER SLOTS", DOWN],
])("after %s, a single write fails with %s", async (setup, error) => {
  const { tester, client, failAll } = await start();
  client.ask(setup);
  client.ask("put a");
  expect(failAll(DOWN)).toBe(`-${error}`);
  expect(preciseError(error)).toBe(DOWN);
  expect([...tester.server.writer.errorsByCode.keys()]).toEqual(["CLUSTERDOWN"]);
});

test("the rest of a pipeline does not run after redis-py has got LOADING", async () => {
  const { tester, client, failAll } = await start();
  client.ask("CLIENT SETINFO LIB-NAME redis-py");
  client.ask("put a");
  expect(failAll(DOWN)).toBe(`-LOADING ${DOWN}`);
  expect(client.closed).toBe(true);
  expect(tester.backend.open).toEqual([]);
});

test("a write that may have run keeps its error", async () => {
  const { client, failAll } = await start();
  client.ask("put a");
  expect(failAll("UNCERTAIN no reply")).toBe("-UNCERTAIN no reply");
});

test("a transaction counts as a single write", async () => {
  const { client, failAll } = await start();
  client.ask("MULTI\r\nput a\r\nput b\r\nEXEC");
  expect(failAll(DOWN)).toBe(`-LOADING ${DOWN}`);
});

test.each([
  ["at once", ["put a\r\nput b"]],
  ["in parts", [`put ${"a".repeat(7_000)}`, "put b"]],
])("a pipeline that arrives %s keeps its errors, so that it is not resent", async (_, parts) => {
  const { tester, client, failAll } = await start();
  client.ask(parts[0]!);
  tester.answer();
  client.replies();
  if (parts.length > 1) client.ask(parts[1]!);
  expect(failAll(DOWN)).toBe(`-${DOWN}`);
});

test("a large command keeps its error, because it may be the end of a pipeline", async () => {
  const { tester, client, failAll } = await start();
  client.ask("put a");
  tester.answer();
  client.ask(`put ${"b".repeat(7_000)}`);
  expect(failAll(DOWN)).toBe(`-${DOWN}`);
});

test("a command keeps its error if the rest of its pipeline may be unread", async () => {
  const { tester, client, failAll } = await start();
  tester.backend.openMax = 1;
  client.ask("put a");
  client.ask(`put ${"b".repeat(7_000)}`);
  expect(failAll(DOWN)).toBe(`-${DOWN}`);
});

test("the end of a pipeline keeps its error if the node has delayed reading it", async () => {
  const { tester, client, failAll } = await start();
  tester.backend.openMax = 1;
  client.ask(`put ${"a".repeat(7_000)}`);
  client.ask("put b");
  tester.advance(3_000);
  tester.backend.openMax = 16;
  tester.answer();
  client.replies();
  expect(failAll(DOWN)).toBe(`-${DOWN}`);
  tester.advance(3_000);
  client.ask("put c");
  expect(failAll(DOWN)).toBe(`-LOADING ${DOWN}`);
});
