// Tests when slot migration becomes possible: immediately in a new cluster, and after a delay in a
// cluster that was already in use.
import { beforeEach, expect, test, vi } from "vitest";
import { LEVEL_OF } from "../../base/features.ts";
import { ShardKeyspace } from "../../storage/shard-keyspace.ts";
import { FakeSharding } from "../testing/fake-sharding.ts";
import { ServerTester } from "../testing/server-tester.ts";

const MINUTE_MS = 60_000;

let tester: ServerTester;
let sharding: FakeSharding;

beforeEach(async () => {
  tester = await ServerTester.start();
  sharding = new FakeSharding();
  tester.node.sharding = sharding;
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
});

async function raiseTo(level: number): Promise<void> {
  tester.node.levelNow = level;
  tester.advance(MINUTE_MS);
  const raised = tester.server.level.whenRaised();
  await tester.replyOf(tester.connect(), "SET other 1");
  await raised;
  expect(tester.server.level.current).toBe(level);
}

test("a new cluster can migrate slots immediately", async () => {
  await raiseTo(LEVEL_OF.slotMigration);
  expect(sharding.movesFromMs).toBe(0);
});

test("an idle cluster rises to the level that its members support", async () => {
  await raiseTo(LEVEL_OF.slotMigration);
  tester.server.cron.start(tester.server);
  const change = vi.spyOn(tester.server.systemData, "update");
  tester.node.levelNow = LEVEL_OF.slotMigration + 1;
  tester.advance(1_000);
  expect(change).toHaveBeenCalledWith("level", expect.any(Function));
});

test("slot migration waits until earlier idempotency tokens have expired", async () => {
  await raiseTo(LEVEL_OF.slotMigration - 1);
  expect(sharding.movesFromMs).toBe(Infinity);
  await tester.replyOf(tester.connect(), "KV.ONCE one INCR paid");
  tester.node.levelNow = LEVEL_OF.slotMigration;
  tester.advance(MINUTE_MS);
  const raised = tester.server.level.whenRaised();
  // Between the steps of raising the level, the start time is still undecided.
  await tester.replyOf(tester.connect(), "SET other 1");
  expect(sharding.movesFromMs).toBe(Infinity);
  while (sharding.movesFromMs === Infinity) {
    await tester.replyOf(tester.connect(), "SET other 1");
  }
  await raised;
  expect(sharding.movesFromMs).toBe(tester.server.nowMs() + 15 * MINUTE_MS);
});
