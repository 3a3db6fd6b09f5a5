// Tests which clients a node on a non-loopback address serves.
import { expect, test } from "vitest";
import { restartWithUsers } from "../../testing/restart-with-users.ts";
import type { ServerTester } from "../../testing/server-tester.ts";

async function start(isUnprotected: boolean): Promise<ServerTester> {
  const { tester, replayLog } = await restartWithUsers([], "", "");
  replayLog();
  tester.node.identity = { ...tester.node.identity, loopbackOnly: false, isUnprotected };
  return tester;
}

test("other hosts are refused until the node has a password", async () => {
  const tester = await start(false);
  const refused = tester.connect("10.0.0.2");
  expect(refused.replies()).toMatch(/^-DENIED .*--protected-mode no/);
  expect(refused.closed).toBe(true);
  for (const host of ["::1", "::ffff:127.0.0.1"]) {
    expect(tester.connect(host).ask("PING")).toBe("+PONG");
  }
  expect(tester.connect().ask("CONFIG SET requirepass a")).toBe("+OK");
  expect(tester.connect("10.0.0.2").ask("AUTH a")).toBe("+OK");
});

test("protected-mode no serves other hosts, and lets them do without a password", async () => {
  const tester = await start(true);
  const client = tester.connect("10.0.0.2");
  expect(client.ask('CONFIG SET requirepass ""')).toBe("+OK");
  expect(await tester.replyOf(client, "ACL SETUSER default -flushall")).toBe("+OK");
});
