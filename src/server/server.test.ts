// The list of features: what each adds finds its place, and those that are off are not entered.
import { expect, test } from "vitest";
import { MemoryKeyspace } from "../keyspace/memory/memory-keyspace.ts";
import { serverMetrics } from "./metrics/metrics.ts";
import { features, ownCommands, parameters } from "./server.ts";
import { ServerTester } from "./testing/server-tester.ts";

test("each row that a feature adds others behind is there", async () => {
  const info = (await ServerTester.start()).connect().ask("INFO everything");
  const names = new Set([...ownCommands, ...serverMetrics].map(({ name }) => name));
  const missing = features.flatMap(({ commandsAfter, metricsAfter, infoAfter = {} }) => [
    ...Object.keys({ ...commandsAfter, ...metricsAfter }).filter((name) => !names.has(name)),
    ...Object.keys(infoAfter).filter((name) => !info.includes(` ${name}:`)),
  ]);
  expect(missing).toEqual([]);
});

test("no two features have a parameter or a task of one name", () => {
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
])("a part is switched on by $on, and off again", async ({ on, off }) => {
  const tester = await ServerTester.start();
  const { server, backend } = tester;
  backend.keyspace = new MemoryKeyspace({ seed0: 1, seed1: 2 });
  const client = tester.connect();
  expect(server.activeParts).toHaveLength(0);
  expect(await tester.replyOf(client, on)).toBe("+OK");
  expect(server.activeParts).toHaveLength(1);
  await tester.replyOf(client, off);
  server.onApplied();
  expect(server.activeParts).toHaveLength(0);
  expect(server.watchesCommands).toBe(false);
});

test("waiting is switched on while a client waits", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new MemoryKeyspace({ seed0: 1, seed1: 2 });
  tester.connect().command("BLPOP", "list", "1");
  expect(tester.server.activeParts).toHaveLength(1);
  tester.advance(1000);
  expect(tester.server.activeParts).toHaveLength(0);
});
