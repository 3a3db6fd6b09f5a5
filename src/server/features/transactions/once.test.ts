// Tests that writes with idempotency tokens are rejected if their replies cannot be stored, and
// that tokens record their slot.
import { expect, test } from "vitest";
import { slotOfKey } from "../../../base/slot.ts";
import { exportTokens } from "../../../commands/internal/slot-tokens.ts";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester } from "../../testing/server-tester.ts";

const KEY = Buffer.from("paid");
const SLOT = slotOfKey(KEY);

test("tokens are found by their slot", async () => {
  const tester = await ServerTester.start();
  const keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  tester.backend.keyspace = keyspace;
  const client = tester.connect();
  expect(await tester.replyOf(client, "KV.ONCE one INCR paid")).toBe(":1");
  await tester.replyOf(client, "MULTI");
  await tester.replyOf(client, "PING");
  await tester.replyOf(client, "MSET paid 7 other 8");
  expect(await tester.replyOf(client, "KV.ONCE two EXEC")).toContain("OK");
  const tokens = Buffer.from(exportTokens(keyspace, [SLOT])).toString("latin1");
  expect(tokens.split("}once:")).toHaveLength(3);
});

test("tokens are rejected if there is no memory for their replies", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const client = tester.connect();
  tester.node.tokenError = "OOM no room for replies";
  expect(await tester.replyOf(client, "KV.ONCE one INCR paid")).toBe("-OOM no room for replies");
  await tester.replyOf(client, "MULTI");
  await tester.replyOf(client, "INCR paid");
  expect(await tester.replyOf(client, "KV.ONCE two EXEC")).toContain("OOM no room for replies");
  expect(await tester.replyOf(client, "INCR paid")).toBe(":1");
});
