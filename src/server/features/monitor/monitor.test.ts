// Tests which commands MONITOR shows, in what format, and to which clients.
import { expect, test } from "vitest";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester, type TestClient } from "../../testing/server-tester.ts";
import { Monitors } from "./monitors.ts";

async function start(): Promise<{ tester: ServerTester; monitor: TestClient; client: TestClient }> {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const [monitor, client] = [tester.connect(), tester.connect()];
  expect(monitor.ask("MONITOR")).toBe("+OK");
  return { tester, monitor, client };
}

/** Returns the commands shown since the last call, without times and addresses. */
function shown(monitor: TestClient): string[] {
  const lines = monitor.connection.takeOutput().toString("latin1").split("\r\n").slice(0, -1);
  for (const line of lines) expect(line).toMatch(/^\+\d+\.\d{6} \[\d+ \S+:\d+\] "/);
  return lines.map((line) => line.replace(/^\S+ \[(\d+) \S+\]/, "$1"));
}

test("commands are shown as they were sent, with their database", async () => {
  const { tester, monitor, client } = await start();
  client.ask("get a");
  client.ask("SELECT 3");
  await tester.replyOf(client, "SET b 1");
  client.call("ECHO", '\x00\n"\\\xff\t\x07 x');
  expect(shown(monitor)).toEqual([
    '0 "get" "a"',
    '3 "SELECT" "3"',
    '3 "SET" "b" "1"',
    '3 "ECHO" "\\x00\\n\\"\\\\\\xff\\t\\a x"',
  ]);
});

test("secrets, admin commands and rejected commands are not shown", async () => {
  const { tester, monitor, client } = await start();
  client.ask("AUTH secret");
  client.ask("HELLO 2 AUTH default secret");
  client.ask("CONFIG GET port");
  await tester.replyOf(client, "ACL SETUSER ann >secret");
  client.ask("KV.ONCE token AUTH secret");
  client.ask("NOSUCH");
  client.ask("GET");
  client.ask("PING");
  const hidden = ' "(redacted)"';
  expect(shown(monitor)).toEqual([
    `0 "AUTH"${hidden}`,
    `0 "HELLO"${hidden.repeat(4)}`,
    `0 "KV.ONCE" "token" "AUTH"${hidden}`,
    '0 "PING"',
  ]);
});

test("a transaction is shown when it runs", async () => {
  const { tester, monitor, client } = await start();
  for (const line of ["MULTI", "SET a 1", "DISCARD", "MULTI", "SET b 1"]) client.ask(line);
  expect(shown(monitor)).toEqual(['0 "MULTI"', '0 "DISCARD"', '0 "MULTI"']);
  client.ask("CLIENT GETNAME");
  await tester.replyOf(client, "EXEC");
  expect(shown(monitor)).toEqual(['0 "set" "b" "1"', '0 "client" "GETNAME"', '0 "EXEC"']);
});

test("a command that waits for earlier ones is shown once", async () => {
  const { tester, monitor, client } = await start();
  client.send("SET a 1\r\nPUBLISH c m\r\n");
  expect(shown(monitor)).toEqual(['0 "SET" "a" "1"']);
  tester.answer();
  expect(shown(monitor)).toEqual(['0 "PUBLISH" "c" "m"']);
});

test("monitoring ends on RESET, on disconnection and on loss of the permission", async () => {
  const { tester, monitor, client } = await start();
  expect(client.ask("CLIENT LIST")).toContain("flags=O");
  monitor.ask("RESET");
  client.ask("PING");
  expect(monitor.replies()).toBe("");
  monitor.ask("MONITOR");
  monitor.ask("QUIT");
  expect(tester.server.get(Monitors).sessions.size).toBe(0);
  await tester.replyOf(client, "ACL SETUSER ann on >p ~* +@all");
  const ann = tester.connect();
  ann.ask("AUTH ann p");
  expect(ann.ask("MONITOR")).toBe("+OK");
  await tester.replyOf(client, "ACL SETUSER ann -@dangerous");
  expect(ann.closed).toBe(true);
});

test("a monitor that does not read is closed, like a subscriber", async () => {
  const subscriberBuffer = { hardBytes: 3_000_000, softBytes: 0, softMs: 0 };
  const tester = await ServerTester.start({ subscriberBuffer });
  const [monitor, client] = [tester.connect(), tester.connect()];
  monitor.ask("MONITOR");
  monitor.connection.readsReplies = false;
  for (let count = 0; count < 100; count++) client.call("ECHO", "x".repeat(100_000));
  expect(monitor.closed).toBe(true);
});

test("long arguments and lines are truncated", async () => {
  const { monitor, client } = await start();
  client.call("ECHO", "x".repeat(100_000));
  expect(shown(monitor)[0]).toMatch(/^0 "ECHO" "x{65536}\.\.\. \(34464 more bytes\)"$/);
  client.call("EXISTS", ...Array.from({ length: 20 }, () => "y".repeat(60_000)));
  expect(shown(monitor)[0]).toMatch(/y" \.\.\. \(2 more arguments\)$/);
});
