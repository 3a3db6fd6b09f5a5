// Tests that atomic transactions are rejected while a member may not support them.
import { expect, test } from "vitest";
import { LEVEL_OF, UPGRADE_REQUIRED } from "../../../base/features.ts";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import { ServerTester } from "../../testing/server-tester.ts";

test("ATOMIC is rejected below its feature level, and opens no transaction", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  tester.node.levelNow = LEVEL_OF.atomicTxns - 1;
  const client = tester.connect();
  const { level } = tester.server;
  // The fake backend makes progress only while a client waits for a reply.
  for (let left = 100; left > 0 && level.current < LEVEL_OF.atomicTxns - 1; left--) {
    level.maybeRaise();
    await tester.replyOf(client, "SET other 1");
  }
  expect(level.current).toBe(LEVEL_OF.atomicTxns - 1);
  const script = String.raw`EVAL "#!lua flags=atomic\nreturn 1" 0`;
  // Other clients are disconnected after these errors.
  client.ask("CLIENT SETINFO LIB-NAME kvorum");
  for (const line of ["MULTI ATOMIC", "CLIENT ATOMIC ON", script]) {
    expect(await tester.replyOf(client, line)).toBe(`-${UPGRADE_REQUIRED}`);
  }
  expect(await tester.replyOf(client, "CLIENT INFO")).toContain(" flags=N ");
});
