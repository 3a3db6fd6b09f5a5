// Tests that cross-shard operations behave as they would on a single shard.
import { describe, expect, test } from "vitest";
import { appliedCommands } from "../../commands/internal/applied-commands.ts";
import { OWNER_BYTES, STAMP_BYTES, STAMP_SLOT_BYTES } from "../../commands/internal/once.ts";
import { argsOf, encodeStep, type TestArgument } from "../../commands/testing/command-tester.ts";
import { migrateSlots, slot } from "../../replica/testing/migration-scenario.ts";
import type { CrossShardOutcome } from "./txn-gateway.ts";
import { OperationMix } from "./testing/operation-mix.ts";
import { TxnHarness } from "./testing/txn-harness.ts";
import { moreSeeds } from "../../../test/support/scale.ts";

function textOf(outcome: CrossShardOutcome): string {
  return "reply" in outcome ? Buffer.from(outcome.reply).toString("latin1") : outcome.outcome;
}

describe("cross-shard operations", () => {
  test("behave as on a single shard", async () => {
    const harness = new TxnHarness(1);
    const gateway = harness.gateway(7);
    const run = async (name: string, ...words: TestArgument[]): Promise<string> => {
      const outcome = harness.client(gateway, name, words);
      await harness.drain();
      return textOf(await outcome);
    };
    expect(await run("mset", "a", 1, "b", 2, "c", 3, "d", 4)).toBe("+OK\r\n");
    expect(await run("rename", "a", "b")).toBe("+OK\r\n");
    expect(await run("msetnx", "a", 1, "c", 2)).toBe(":0\r\n");
    expect(await run("exec", "", encodeStep(["incr", "b"]), encodeStep(["get", "c"]))).toBe(
      "*2\r\n:2\r\n$1\r\n3\r\n",
    );
    const steps = [["dbsize"], ["keys", "*"], ["mget", "b", "c"]].map((words) => encodeStep(words));
    expect(await run("exec", "", ...steps)).toBe(
      "*3\r\n:3\r\n*3\r\n$1\r\nb\r\n$1\r\nc\r\n$1\r\nd\r\n*2\r\n$1\r\n2\r\n$1\r\n3\r\n",
    );
    await run("rpush", "list", "1", "2", "3");
    // A commit that finds undeclared keys has no effect.
    expect(await run("sort", "list", "by", "w*", "store", "sorted")).toBe("again");
    expect(await run("del", "list", "sorted")).toBe(":1\r\n");
    expect(await run("exists", "a", "b", "c")).toBe(":2\r\n");
    await harness.settle();
    harness.check();
  });

  test("apply earlier writes and deletions correctly when they swap databases", async () => {
    const harness = new TxnHarness(1);
    const gateway = harness.gateway(7);
    for (const [first, second] of [
      [0, 15],
      [15, 0],
    ] as const) {
      const steps = [
        ["mset", "a", 1, "b", 2, "c", 3],
        ["del", "a", "b", "c"],
        ["swapdb", first, second],
        ["set", "a", 5],
      ];
      for (const place of [0, 1, 2]) {
        const [before, behind] = [steps.slice(0, place), steps.slice(place)];
        for (const [name, ...words] of before) {
          void harness.client(gateway, String(name), words);
          await harness.drain();
        }
        void harness.client(gateway, "exec", ["", ...behind.map((step) => encodeStep(step))]);
        await harness.settle();
        expect(() => harness.check()).not.toThrow();
      }
    }
  });

  test("with an idempotency token run once, even if their keys migrate", async () => {
    const harness = new TxnHarness(2);
    const gateway = harness.gateway(7);
    const once = async (...words: string[]): Promise<string> => {
      const stamp = Buffer.alloc(STAMP_BYTES + STAMP_SLOT_BYTES, words.join(" "));
      stamp.fill("ann", 0, OWNER_BYTES);
      stamp[STAMP_BYTES - 1] = 2;
      stamp.writeUInt16LE(slot(words[1]!), STAMP_BYTES);
      const given = ["once:1", stamp, encodeStep(words)];
      const outcome = harness.client(gateway, "kvorum.stamped-once", given);
      await harness.drain();
      return textOf(await outcome);
    };
    const push = appliedCommands.byName("rpush")!;
    void harness.run(harness.map.shardOf(slot("l0")), push, argsOf(["l0", 1, 2]));
    await harness.drain();
    // The first key migrates through all shards, and its idempotency token with it.
    const homes = new Set<number>();
    for (let move = 0; move < 3; move++) {
      const from = harness.map.shardOf(slot("l0"));
      homes.add(Math.max(from, harness.map.shardOf(slot("l1"))));
      expect(await once("lmove", "l0", "l1", "left", "left")).toBe("$1\r\n1\r\n");
      await harness.settle();
      migrateSlots(harness.shards[from - 1]!, harness.shards[from % 3]!, [slot("l0")]);
    }
    expect(homes.size).toBe(2);
    expect(await once("lmove", "l0", "l3", "left", "left")).toMatch(/^-TOKENUSED/u);
    for (const shard of harness.shards) shard.check();
  });

  test.each([1, ...moreSeeds(2, 3, 4, 5), 7])(
    "match a single shard under random operations and faults, seed %i",
    async (seed) => {
      // The last two seeds use the legacy protocol.
      const harness = new TxnHarness(seed, seed > 4);
      harness.duplicatePercent = 15;
      const mix = new OperationMix(harness);
      for (let round = 0; round < 6; round++) {
        await mix.run(150);
        await harness.settle();
        harness.check();
        await checkReads(harness);
      }
      const happened = [...harness.committed.values()].reduce((sum, count) => sum + count, 0);
      expect(happened).toBeGreaterThan(100);
      expect(mix.retryCount).toBeLessThan(happened);
    },
  );
});

/** Checks that, without concurrent writes, reads return the same as on the reference shard. */
async function checkReads(harness: TxnHarness): Promise<void> {
  const gateway = harness.gateway(9);
  harness.stepMsMax = 1;
  const run = async (name: string, ...words: TestArgument[]): Promise<string> => {
    const outcome = harness.client(gateway, name, words);
    await harness.drain();
    return textOf(await outcome);
  };
  const reads: [string, ...TestArgument[]][] = [
    ["mget", "s1", "s2", "s3", "none"],
    ["exists", "l1", "l2", "t1", "z1", "s1"],
    ["sinter", "t1", "t2"],
    ["zunion", 2, "z1", "z2", "withscores"],
    ["lcs", "s1", "s2"],
    ["exec", "", encodeStep(["get", "s1"]), encodeStep(["lrange", "l1", 0, -1])],
    ["dbsize"],
  ];
  for (const [name, ...words] of reads) {
    expect(await run(name, ...words)).toBe(harness.reference.run(0, name, ...words));
  }
  const keysOf = (reply: string): string[] =>
    reply.split("\r\n").filter((line) => /^\w/u.test(line));
  const all = keysOf(harness.reference.run(0, "keys", "*")).toSorted();
  expect(keysOf(await run("keys", "*")).toSorted()).toEqual(all);
  const found: string[] = [];
  let cursor = "0";
  do {
    const [next, ...keys] = keysOf(await run("scan", cursor, "count", 3));
    cursor = next!;
    found.push(...keys);
  } while (cursor !== "0");
  expect(found.toSorted()).toEqual(all);
  const [random] = keysOf(await run("randomkey"));
  expect(random === undefined ? all.length === 0 : all.includes(random)).toBe(true);
  harness.stepMsMax = 50;
}

test("SCAN skips many empty slot ranges in one call", async () => {
  const harness = new TxnHarness(6);
  const gateway = harness.gateway(7);
  const scan = async (cursor: string): Promise<string> => {
    const outcome = harness.client(gateway, "scan", [cursor, "count", 1]);
    await harness.drain();
    return /\$\d+\r\n(\d+)/.exec(textOf(await outcome))![1]!;
  };
  let calls = 1;
  for (let cursor = await scan("0"); cursor !== "0"; cursor = await scan(cursor)) calls++;
  // The slots are distributed in 256 ranges.
  expect(calls).toBeLessThan(10);
});

test("reads see either all of a write or none of it", async () => {
  const harness = new TxnHarness(5);
  const gateway = harness.gateway(7);
  const keys = ["s0", "s1", "s2", "s3"];
  const reads: Promise<CrossShardOutcome>[] = [];
  for (let value = 0; value < 40; value++) {
    const pairs = keys.flatMap((key) => [key, value]);
    void harness.client(gateway, "mset", pairs);
    for (let count = 0; count < 3; count++) {
      reads.push(harness.client(gateway, "mget", keys));
      for (let step = 0; step < 5; step++) await harness.step();
    }
  }
  await harness.drain();
  const seen = (await Promise.all(reads)).map((outcome) => {
    return new Set(textOf(outcome).match(/(?<=\n)(\d+|\$-1)(?=\r)/gu));
  });
  expect(seen.filter(({ size }) => size !== 1)).toEqual([]);
});
