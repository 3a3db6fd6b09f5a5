// What the audit log holds: acts, and nothing that only looks, which tools do every second.
import { expect, test } from "vitest";
import { ServerTester } from "../testing/server-tester.ts";

test("looking is no act", async () => {
  const { server } = await ServerTester.start();
  const acts = [...server.commands.all].filter(({ isAct }) => isAct).map(({ name }) => name);
  expect(acts).toEqual(expect.arrayContaining(["hotkeys|reset", "client|kill", "shutdown"]));
  expect(acts.filter((name) => /\|(get|list|info|len|help|count)$/.test(name))).toEqual([]);
});
