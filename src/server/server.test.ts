// Tests the feature list: the additions of each feature are placed correctly, every feature is
// optional, and the hooks of inactive features are not called.
import { readdirSync } from "node:fs";
import { expect, test } from "vitest";
import { ShardKeyspace } from "../storage/shard-keyspace.ts";
import type { Feature } from "./core/feature.ts";
import { LocalClient, OWNER } from "./local-client.ts";
import { serverMetrics } from "./metrics/metrics.ts";
import { features, serverCommands, parameters } from "./server.ts";
import { ServerTester } from "./testing/server-tester.ts";

/** Returns the feature list without the feature in the given directory. */
async function without(directory: string): Promise<Feature[]> {
  const exported = Object.values((await import(`./features/${directory}/feature.ts`)) as object);
  return features.filter((feature) => !exported.includes(feature));
}

test.each(readdirSync(new URL("features", import.meta.url)))(
  "a server without the %s feature serves commands",
  async (directory) => {
    const listed = await without(directory);
    expect(listed).toHaveLength(features.length - 1);
    const tester = await ServerTester.start({}, listed);
    tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
    const client = tester.connect();
    expect(await tester.replyOf(client, "SET greeting hello")).toBe("+OK");
    tester.advance(1000);
    expect(await tester.replyOf(client, "GET greeting")).toBe("$5 hello");
    expect(client.ask("INFO everything")).toContain("connected_clients:1");
  },
);

test("without the ACL feature, every client is the default user", async () => {
  const tester = await ServerTester.start({}, await without("acl"));
  const client = tester.connect();
  expect(client.ask("RESET")).toBe("+RESET");
  expect(client.ask("CLIENT INFO")).toContain(" user=default ");
  expect(client.ask("HELLO 3 AUTH ada secret")).toBe(
    "-ERR this server does not support authentication",
  );
  expect(new LocalClient(tester.server, { remote: "", user: OWNER }).open).toBe(true);
  expect(() => new LocalClient(tester.server, { remote: "", user: "ada" })).toThrow(
    "does not exist",
  );
});

test("without the ACL feature, a password is rejected instead of ignored", async () => {
  const started = ServerTester.start({ password: "secret" }, await without("acl"));
  await expect(started).rejects.toMatchObject({ code: "BAD_CONFIG" });
});

test("every command, metric and INFO field that a feature inserts after exists", async () => {
  const info = (await ServerTester.start()).connect().ask("INFO everything");
  const names = new Set([...serverCommands, ...serverMetrics].map(({ name }) => name));
  const missing = features.flatMap(({ commandsAfter, metricsAfter, infoAfter = {} }) => [
    ...Object.keys({ ...commandsAfter, ...metricsAfter }).filter((name) => !names.has(name)),
    ...Object.keys(infoAfter).filter((name) => !info.includes(` ${name}:`)),
  ]);
  expect(missing).toEqual([]);
});

test("parameter names and task kinds are unique across features", () => {
  const kinds = features.flatMap(({ tasks = [] }) => tasks).map(({ kind }) => `task ${kind}`);
  const names = [...parameters.map(({ name }) => name), ...kinds];
  expect(names).toEqual([...new Set(names)]);
});

test.each([
  { on: "MONITOR", off: "RESET" },
  { on: "CLIENT TRACKING ON", off: "CLIENT TRACKING OFF" },
  { on: "CLIENT PAUSE 60000 WRITE", off: "CLIENT UNPAUSE" },
  { on: "CONFIG SET maxmemory-clients 1mb", off: "CONFIG SET maxmemory-clients 0" },
  { on: "CONFIG SET notify-keyspace-events KA", off: 'CONFIG SET notify-keyspace-events ""' },
])("$on activates a feature, which can be deactivated again", async ({ on, off }) => {
  const tester = await ServerTester.start();
  const { server, backend } = tester;
  backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const client = tester.connect();
  expect(server.parts.active).toHaveLength(0);
  expect(await tester.replyOf(client, on)).toBe("+OK");
  expect(server.parts.active).toHaveLength(1);
  await tester.replyOf(client, off);
  server.onApplied();
  expect(server.parts.active).toHaveLength(0);
  expect(server.parts.hasCommandHooks).toBe(false);
});

test("the blocking feature is active only while a client is blocked", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  tester.connect().command("BLPOP", "list", "1");
  expect(tester.server.parts.active).toHaveLength(1);
  tester.advance(1000);
  expect(tester.server.parts.active).toHaveLength(0);
});
