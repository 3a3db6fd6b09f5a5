// Tests where KV.PREVIEW and KV.EXPECT are rejected. test/library/transactions.test.ts tests their
// results.
import { expect, test } from "vitest";
import { UPGRADE_REQUIRED } from "../../../base/features.ts";
import { ServerTester } from "../../testing/server-tester.ts";
import { NEEDS_ATOMIC } from "./preview.ts";

const EXPECT = `KV.EXPECT ${"0".repeat(40)}`;

test.each([
  [[], "KV.PREVIEW", NEEDS_ATOMIC],
  [[], EXPECT, NEEDS_ATOMIC],
  [["MULTI", "SET a 1"], "KV.PREVIEW", NEEDS_ATOMIC],
  [["MULTI", "SET a 1"], EXPECT, NEEDS_ATOMIC],
  [["MULTI ATOMIC"], "KV.PREVIEW", NEEDS_ATOMIC],
  [["MULTI ATOMIC", "SET a 1"], "KV.EXPECT 12", "ERR invalid digest"],
  [["MULTI ATOMIC", "SET a 1", "PUBLISH c m"], "KV.PREVIEW", "ERR KV.PREVIEW does not support"],
  [["MULTI ATOMIC", "SET a 1", "SET"], "KV.PREVIEW", "EXECABORT"],
  [["MULTI ATOMIC", "SET a 1"], "KV.PREVIEW", UPGRADE_REQUIRED],
  [["MULTI ATOMIC", "SET a 1"], EXPECT, UPGRADE_REQUIRED],
])("after %j, %s fails and nothing can be committed", async (lines, last, error) => {
  const tester = await ServerTester.start();
  tester.server.level.supports = (name) => name !== "previews" || error !== UPGRADE_REQUIRED;
  const client = tester.connect();
  for (const line of lines) await tester.replyOf(client, line);
  expect(await tester.replyOf(client, last)).toContain(`-${error}`);
  expect(await tester.replyOf(client, "EXEC")).toMatch(/^-(EXECABORT|ERR EXEC without MULTI)/);
});
