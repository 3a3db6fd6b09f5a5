// Tests long-running reads in a session: they run alone and in order, are answered in pieces, and
// can end early. The fake command `muse` is a long read, `see` a read and `put` a write.
import { expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { ServerTester, type TestClient } from "../testing/server-tester.ts";

const MIB = 1024 * 1024;

async function start(): Promise<{
  tester: ServerTester;
  client: TestClient;
  open: () => string[];
}> {
  const tester = await ServerTester.start();
  const open = (): string[] => tester.backend.open.map(({ name, words }) => `${name} ${words[1]}`);
  return { tester, client: tester.connect(), open };
}

const THRICE = (text: string): string => `*3 ${`$${text.length} ${text} `.repeat(3)}`.trimEnd();

test("later commands wait, including those that do not use the backend", async () => {
  const { tester, client, open } = await start();
  client.send("see a\r\nmuse b\r\nPING\r\nput c\r\nsee d\r\n");
  expect(client.replies()).toBe("$1 a");
  expect(open()).toEqual(["long muse b"]);
  expect(tester.connect().ask("PING")).toBe("+PONG");
  tester.answer();
  expect(client.replies()).toBe(`${THRICE("b")} +PONG`);
  expect(open()).toEqual(["put c", "see d"]);
});

test("a long read waits for earlier commands", async () => {
  const { tester, client, open } = await start();
  client.send("put a\r\nmuse b\r\nmuse c\r\nPING\r\n");
  expect(open()).toEqual(["put a"]);
  tester.answer();
  expect(open()).toEqual(["long muse b"]);
  tester.answer();
  expect(open()).toEqual(["long muse c"]);
  tester.answer();
  expect(client.replies()).toBe(`$1 a ${THRICE("b")} ${THRICE("c")} +PONG`);
  expect(tester.server.commandsProcessed()).toBe(4);
});

test("a read that turns out to be short runs immediately", async () => {
  const { client, open } = await start();
  expect(client.ask("muse short")).toBe("$5 short");
  expect(open()).toEqual([]);
});

test("a large reply is sent completely and in order", async () => {
  const { tester, client } = await start();
  const value = "x".repeat(MIB);
  client.send("PING\r\n");
  client.command("muse", value);
  client.send("PING\r\n");
  tester.answer();
  const element = `$${MIB}\r\n${value}\r\n`;
  const expected = `+PONG\r\n*3\r\n${element.repeat(3)}+PONG\r\n`;
  expect(client.connection.takeOutput().toString() === expected).toBe(true);
});

test("pauses a client that does not read, and rejects an oversized reply", async () => {
  const { tester, client } = await start();
  client.connection.readsReplies = false;
  client.command("muse", "x".repeat(MIB));
  client.send("PING\r\n");
  tester.answer();
  expect(client.connection.takeOutput().toString()).not.toContain("+PONG");
  client.connection.readAll();
  tester.settle();
  expect(client.connection.takeOutput().toString().endsWith("+PONG\r\n")).toBe(true);

  tester.options.outputBufferBytesMax = 2 * MIB;
  client.command("muse", "x".repeat(MIB));
  tester.answer();
  expect(client.replies()).toMatch(/^-ERR .* \d+ bytes.* client-output/);
  expect(client.ask("PING")).toBe("+PONG");
});

test.each([
  ["CLIENT REPLY SKIP\r\nmuse a\r\nPING\r\n", "+PONG"],
  ["CLIENT REPLY OFF\r\nmuse a\r\nCLIENT REPLY ON\r\n", "+OK"],
  ["HELLO 3\r\nmuse a\r\n", THRICE("a")],
  ["muse a\r\nQUIT\r\n", `${THRICE("a")} +OK`],
])("%j", async (input, replies) => {
  const { tester, client } = await start();
  client.send(input);
  tester.answer();
  const all = client.replies();
  expect(all.endsWith(replies)).toBe(true);
  expect(all.includes(THRICE("a"))).toBe(replies.includes(THRICE("a")));
});

test("an error instead of the reply is sent in order", async () => {
  const { tester, client } = await start();
  client.send("muse a\r\nPING\r\n");
  tester.backend.open.shift()!.fail("CLUSTERDOWN no leader");
  tester.settle();
  expect(client.replies()).toBe("-CLUSTERDOWN no leader +PONG");
});

test("killing the client discards the reply without affecting other clients", async () => {
  const { tester, client } = await start();
  const other = tester.connect();
  client.send("CLIENT ID\r\nmuse a\r\nPING\r\n");
  const id = client.replies().slice(1);
  const { target } = tester.backend.open[0]!;
  expect(target.isGone?.(1)).toBe(false);
  expect(other.ask(`CLIENT KILL ID ${id}`)).toBe(":1");
  expect(target.isGone?.(1)).toBe(true);
  tester.answer();
  expect(other.ask("PING")).toBe("+PONG");
  expect(tester.server.sessions.size).toBe(1);
});

test("only a half-closed client counts as gone after a timeout", async () => {
  const { tester, client } = await start();
  client.send("muse a\r\n");
  tester.connect().send("muse b\r\n");
  const gone = (): unknown[] => tester.backend.open.map(({ target }) => target.isGone?.(1));
  tester.advance(limits.halfClosedReadMsMax);
  client.finish();
  tester.advance(limits.halfClosedReadMsMax - 1);
  expect(gone()).toEqual([false, false]);
  tester.advance(2);
  expect(gone()).toEqual([true, false]);
});

test("during CLIENT PAUSE, the reply is sent but later commands wait", async () => {
  const { tester, client } = await start();
  client.send("muse a\r\nsee b\r\n");
  expect(tester.connect().ask("CLIENT PAUSE 100")).toBe("+OK");
  tester.answer();
  expect(client.replies()).toBe(THRICE("a"));
  tester.advance(101);
  expect(client.replies()).toBe("$1 b");
});

test("in a transaction, a long read is queued like any other command", async () => {
  const { tester, client, open } = await start();
  client.send("MULTI\r\nmuse a\r\nput b\r\nEXEC\r\n");
  expect(client.replies()).toBe("+OK +QUEUED +QUEUED");
  expect(tester.backend.open.map(({ name }) => name)).toEqual(["exec"]);
  expect(open()).toHaveLength(1);
});

test("the idle timeout does not close a client that waits for a long read", async () => {
  const { tester, client } = await start();
  tester.options.idleMsMax = 500;
  client.send("muse a\r\n");
  tester.advance(5_000);
  tester.answer();
  expect(client.replies()).toBe(THRICE("a"));
});

test("rejects the reads behind a write once their replies exceed the output limit", async () => {
  const { tester, client } = await start();
  tester.options.outputBufferBytesMax = 20 * MIB;
  client.send("put a\r\n");
  for (let read = 0; read < 4; read++) client.command("see", "x".repeat(8 * MIB));
  client.send("see b\r\n");
  while (tester.backend.open.length > 0) tester.backend.answer(0);
  tester.settle();
  const replies = client.connection.takeOutput().toString().split("\r\n");
  const [large, rejected] = [["$8388608", "x".repeat(16)], "-ERR the replies"];
  expect(replies.map((line) => line.slice(0, 16))).toEqual(
    ["$1", "a", large, large, rejected, rejected, "$1", "b", ""].flat(),
  );
});
