// Tests the cross-shard transactions that log commands: their results under faults, and their cost.
import { beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { NO_FLAGS } from "../../commands/internal/txn-format.ts";
import { lockArguments, lockTxnCommand } from "../../commands/internal/txn-lock.ts";
import { committedTxns } from "../../commands/internal/txn-records.ts";
import { encodeStep } from "../../commands/testing/command-tester.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { slot } from "../../replica/testing/migration-scenario.ts";
import { GroupHarness, type Words } from "./testing/group-harness.ts";
import { GroupMix, script, watch, withToken } from "./testing/group-mix.ts";

/** Returns a harness in which the tag `far` is in a remote shard, and `own` in the coordinator. */
function newHarness(): GroupHarness {
  const harness = new GroupHarness(1);
  harness.migrate("far", 1);
  harness.migrate("own", 3);
  return harness;
}

function exec(watched: Uint8Array | "", ...lines: string[]): Words {
  return ["exec", watched, ...lines.map((line) => encodeStep(line.split(" ")))];
}

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at + 1);

beforeAll(loadScripts);

test.each([
  [1, {}],
  [2, { txnWorkFactorMax: 2, txnExtensionsMax: 2, txnEvaluationBytesMax: 16 }],
])("random operations and faults match a single shard, seed %i", async (seed, changes) => {
  changeLimits(changes);
  onTestFinished(() => changeLimits({}));
  const harness = new GroupHarness(seed);
  const mix = new GroupMix(harness);
  for (let round = 0; round < 2; round++) await mix.run(1_000);
  const { committed, evaluations, counts } = harness;
  const reached = {
    evaluations,
    extensions: counts.extensions,
    conflicts: counts.conflicts,
    groups: committed.filter(({ length }) => length > 1).length,
    watchedChanges: committed.flat().filter((reply) => reply === "*-1\r\n").length,
    rollbacks: committed.flat().filter((reply) => reply.includes("nothing was done")).length,
    repeatedTokens: mix.repeatedTokens,
    reads: mix.reads,
  };
  expect(Object.entries(reached).filter(([, count]) => count === 0)).toEqual([]);
});

test("recovery releases a late lock in a coordinator that still has the record", async () => {
  const harness = newHarness();
  void harness.send(exec("", "incr far", "incr own"));
  await harness.drain();
  const coordinator = harness.shards[2]!;
  const [txn] = committedTxns(coordinator.leader.keyspace);
  coordinator.apply(lockTxnCommand, lockArguments(txn!, [slot("own")], NO_FLAGS));
  harness.crashAll();
  await harness.settle();
  expect(harness.runLocally(["incr", "own"])).toBe(":2\r\n");
});

describe.each(["leader", "follower", "absent"] as const)(
  "in a group (replica: %s)",
  (placement) => {
    let harness: GroupHarness;
    beforeAll(() => {
      harness = newHarness();
      harness.placements.fill(placement);
    });

    /** Runs operations as one group, in order, and returns their replies. */
    async function together(...operations: Words[]): Promise<string[]> {
      const replies = harness.sendTogether(operations);
      await harness.settle();
      expect(harness.committed.at(-1)).toEqual(await replies);
      harness.check();
      return replies;
    }

    test.each([
      ["a write", ["incr far"], "*-1"],
      ["a key that was created and removed", ["incr {far}new", "del {far}new"], "*-1"],
      ["no read", ["get far"], "*1"],
      ["no write that was rolled back", ["incr far", "lpop far"], "*1"],
    ])("WATCH sees %s", async (_, lines, expected) => {
      harness.runLocally(["set", "far", 1]);
      const [, ...steps] = exec("", "incr own", ...lines);
      const watching = exec(watch(harness, ["far", "{far}new"]), "incr own");
      const replies = await together(["kvorum.atomic-exec", ...steps], watching);
      expect(replies[1]!.split("\r\n")[0]).toBe(expected);
    });

    test("a repeated idempotency token gets the first reply", async () => {
      const once = withToken("twice", exec("", "incr {far}n", "incr {own}n"));
      expect(await together(once, once)).toEqual(Array(2).fill("*2\r\n:1\r\n:1\r\n"));
    });

    test("a watched change does not use up an idempotency token", async () => {
      const lines = ["incr {far}m", "incr {own}m"];
      const watching = withToken("kept", exec(watch(harness, ["{far}m"]), ...lines));
      const replies = await together(
        exec("", ...lines),
        watching,
        withToken("kept", exec("", ...lines)),
      );
      expect(replies.slice(1)).toEqual(["*-1\r\n", "*2\r\n:2\r\n:2\r\n"]);
    });
  },
);

describe("the cost of a transaction", () => {
  test("the sum of 100 computed keys takes one extension", async () => {
    const harness = newHarness();
    for (const number of numbers(100)) harness.runLocally(["set", `k${number}`, number]);
    const sum = "local n = 0 for i = 1, 100 do n = n + redis.call('get', 'k' .. i) end return n";
    expect(await harness.complete(script(sum, ["own"]))).toBe(":5050\r\n");
    expect(harness.counts).toMatchObject({ extensions: 1, conflicts: 0, globalLocks: 0 });
  });

  test("popping a remote list takes a logarithmic number of round trips", async () => {
    const harness = newHarness();
    harness.runLocally(["rpush", "far", ...numbers(2_000)]);
    const pop = "local n = 0 while redis.call('lpop', KEYS[1]) do n = n + 1 end return n";
    expect(await harness.complete(script(pop, ["far", "own"]))).toBe(":2000\r\n");
    expect(harness.evaluations).toBeLessThanOrEqual(Math.log2(2_000));
    harness.check();
  });

  test("a loop that scans and deletes remote keys takes few round trips", async () => {
    const harness = newHarness();
    harness.runLocally(["mset", ...numbers(3_000).flatMap((number) => [`{far}${number}`, 1])]);
    const source = `local cursor, n = '0', 0
      repeat
        local page = redis.call('scan', cursor, 'match', '*7')
        for _, key in ipairs(page[2]) do n = n + redis.call('del', key) end
        cursor = page[1]
      until cursor == '0'
      return n`;
    expect(await harness.complete(script(source, ["own"]))).toBe(":300\r\n");
    expect(harness.evaluations).toBeLessThan(30);
    harness.check();
  });

  test("a key that is named after TIME is found without locking all slots", async () => {
    const harness = newHarness();
    harness.stepMsMin = 2;
    const source = `local time = redis.call('time')
      return redis.call('incr', time[1] .. ':' .. math.floor(time[2] / 1000))`;
    for (let run = 0; run < 20; run++)
      expect(await harness.complete(script(source, ["own"]))).toBe(":1\r\n");
    expect(harness.counts.extensions).toBeGreaterThan(20);
    expect(harness.counts.globalLocks).toBe(0);
    harness.check();
  });

  test("SORT needs little memory for each key of a pattern", async () => {
    const harness = newHarness();
    const ids = numbers(5_000);
    harness.runLocally(["rpush", "own", ...ids]);
    harness.runLocally(["mset", ...ids.flatMap((id) => [`{far}${id}`, -id])]);
    changeLimits({ txnRememberedBytesMax: 200 * ids.length });
    onTestFinished(() => changeLimits({}));
    const reply = await harness.complete(["sort", "own", "by", "{far}*", "get", "{far}*"]);
    expect(reply.split("\r\n", 3)).toEqual(["*5000", "$5", "-5000"]);
  });

  test("a scan sees the script's writes ahead of its cursor", async () => {
    const harness = newHarness();
    for (const id of numbers(200)) harness.runLocally(["set", `k${id}`, id]);
    const source = `local cursor, seen = '0', {}
      repeat
        local page = redis.call('scan', cursor)
        cursor = page[1]
        for _, key in ipairs(page[2]) do seen[#seen + 1] = key redis.call('del', key) end
        redis.call('del', 'k' .. #seen)
        redis.call('set', 'new' .. #seen, 1)
      until cursor == '0'
      return seen`;
    expect(await harness.complete(script(source, ["own"]))).toContain("new");
    harness.check();
  });

  test("the logged bytes do not depend on the size of the values", async () => {
    const harness = newHarness();
    const operations: Words[] = [
      exec("", "lpush far 1", "lpop own"),
      ["lmove", "far", "own", "left", "left"],
      ["lmpop", 2, "far", "own", "left"],
      ["smove", "{far}set", "{own}set", 1],
      script("return redis.call('lset', KEYS[1], 0, redis.call('lpop', 'far'))", ["own"]),
    ];
    const bytesAt = async (size: number): Promise<number[]> => {
      for (const key of ["far", "own"]) {
        harness.runLocally(["del", key, `{${key}}set`]);
        harness.runLocally(["rpush", key, ...numbers(size)]);
        harness.runLocally(["sadd", `{${key}}set`, ...numbers(size)]);
      }
      const sizes: number[] = [];
      for (const words of operations) {
        harness.loggedBytes = 0;
        const reply = harness.send(words);
        await harness.drain();
        // The stored reply can contain a length.
        sizes.push(harness.loggedBytes - (await reply).length);
      }
      return sizes;
    };
    const small = await bytesAt(10);
    expect(await bytesAt(10_000)).toEqual(small);
    expect(Math.min(...small)).toBeGreaterThan(0);
    expect(Math.max(...small)).toBeLessThan(2_500);
  });
});
