// Compares the library's lists of blocking commands with the server's command table.
import { expect, test } from "vitest";
import { ServerTester } from "../server/testing/server-tester.ts";
import { mayBlock } from "./blocking-command.ts";

test("the library knows exactly the commands that can block", async () => {
  const { all } = (await ServerTester.start()).server.commands;
  const flagged = all.filter(
    ({ data, description }) => data?.waits !== undefined || description.flags.includes("blocking"),
  );
  const known = all.filter(({ name, description }) =>
    mayBlock([name, ...(description.syntax ?? "").split(/\W+/)]),
  );
  expect(new Set(known.map(({ name }) => name))).toEqual(
    new Set([...flagged.map(({ name }) => name), "wait", "waitaof"]),
  );
});

test("an option counts in any case and as bytes", () => {
  expect(mayBlock(["kv.changes", "FROM", "0"])).toBe(false);
  expect(mayBlock(["kv.changes", new TextEncoder().encode("block"), 0])).toBe(true);
});
