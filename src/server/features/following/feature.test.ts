// KV.FOLLOW where no real cluster is needed; the rest is in test/following/.
import { expect, test } from "vitest";
import { MemoryKeyspace } from "../../../keyspace/memory/memory-keyspace.ts";
import { textOf } from "../../../resp/reply-reader.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { LocalClient } from "../../local-client.ts";
import { ServerTester } from "../../testing/server-tester.ts";
import { SourceLink } from "./source.ts";

test("a cluster with members of an earlier release follows none", async () => {
  const tester = await ServerTester.start();
  const client = new LocalClient(tester.server, { remote: "127.0.0.1:1", user: null });
  const reply = client.call("KV.FOLLOW", "START", "127.0.0.1:6379");
  await expect.poll(() => (tester.settle(), client.isIdle)).toBe(true);
  expect(textOf(await reply)).toContain("finish the upgrade first");
});

test("a user reads all keys only by the selector that gives him the feed", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new MemoryKeyspace({ seed0: 1, seed1: 2 });
  const [admin, client] = [tester.connect(), tester.connect()];
  const change = (rules: string) => tester.replyOf(admin, `ACL SETUSER u ${rules}`);
  const rules = "+@read +multi +exec +select";
  expect(await change(`on >pw %R~user:* ${rules} "(%R~* +@read -kv.changes)"`)).toBe("+OK");
  client.ask("AUTH u pw");
  expect(client.ask("KV.FOLLOW SOURCE")).toContain("read all keys");
  await change("%R~*");
  expect(client.ask("KV.FOLLOW SOURCE")).not.toContain("read all keys");
  await change("resetkeys %R~user:*");
  await change("%R~*");
  expect(client.ask("KV.FOLLOW SOURCE")).toContain("read all keys");
});

/** What is told of two nodes that answer everything with an error. */
function problemOf(text: string, first: number): Promise<unknown> {
  const connect = async () => ({
    send: async () => ({ kind: "error", text }),
    close() {},
  });
  const server = { environment: { connect }, node: { identity: { clusterId: "own" } } };
  const hosts = ["a", "b"].map((host) => ({ host, port: 6379 }));
  const source = { hosts, user: "u", password: "sesame", tls: null };
  const opened = SourceLink.open(server as unknown as RespServer, source, null, first);
  return opened.catch(({ message }: Error) => message);
}

test("an error that repeats the password is not passed on with it", async () => {
  const echo = "ERR unknown command 'AUTH', with args beginning with: 'u' 'sesame'";
  expect(await problemOf(echo, 0)).toBe("a: ERR unknown command; b: ERR unknown command");
});

test("a source that refuses is one problem, whichever node is asked first", async () => {
  expect(await problemOf("WRONGPASS", 1)).toBe(await problemOf("WRONGPASS", 0));
});
