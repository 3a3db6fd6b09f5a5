// Tests cross-shard scripts that run in real threads.
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { scriptThreads } from "../../bootstrap/script-threads.ts";
import { loadScripts } from "../../lua/loaded-engine.ts";
import { nodeClock } from "../../platform/system/node-clock.ts";
import { nodeScheduler } from "../../platform/system/node-scheduler.ts";
import type { TxnScripts } from "../../replica/cross-shard/txn-scripts.ts";
import { ALL_LOCKED_TOO_LONG } from "../../replica/cross-shard/txn-scripts.ts";
import { ValueCopies } from "../../replica/cross-shard/value-copies.ts";
import { noServices } from "../../replica/scripts/script-services.ts";
import { GroupHarness } from "./testing/group-harness.ts";
import { script } from "./testing/group-mix.ts";

const KEYS = ["far", "own"];
const WRITE = "redis.call('incr', 'far') redis.call('incr', 'own')";
/** Loops while `isHeld` is true. On the reference shard, it ends immediately. */
const LOOP = "while redis.acl_check_cmd('get', 'gate') == false do end";
/** Only a test that skips time may reach this limit, however slowly a thread starts. */
const LIMITS = { txnAllLockedMsMax: 600_000 };

let harness: GroupHarness;
let isHeld = false;
let polls = 0;

beforeAll(async () => {
  changeLimits(LIMITS);
  await loadScripts();
  harness = new GroupHarness(1, {
    clock: nodeClock,
    scheduler: nodeScheduler,
    threads: scriptThreads!,
  });
  harness.migrate("far", 1);
  harness.migrate("own", 3);
  Object.defineProperty(harness.scripts, "services", {
    value: {
      ...noServices,
      mayRun() {
        polls++;
        return isHeld ? "denied" : "allowed";
      },
    },
  });
});
beforeEach(() => {
  isHeld = true;
  harness.expectsAborts = false;
  harness.evaluations = 0;
});
afterAll(() => {
  harness.scripts.spare.stopIfIdle(Infinity);
  changeLimits({});
});

async function stepUntil(isReached: () => boolean): Promise<void> {
  // A request that was just delivered has not sent its first step yet.
  await new Promise(setImmediate);
  while (!isReached()) expect(await harness.step()).toBe(true);
}

async function untilInThread(): Promise<TxnScripts> {
  const find = (): TxnScripts | undefined =>
    [...harness.groups.values()]
      .flatMap(({ running }) => Array.from(running))
      .find(({ scripts }) => scripts.usesThread)?.scripts;
  await stepUntil(() => find() !== undefined);
  return find()!;
}

async function untilLoopingInThread(): Promise<TxnScripts> {
  const scripts = await untilInThread();
  polls = 0;
  await stepUntil(() => polls > 0);
  return scripts;
}

test("a long script keeps its writes while other slots change", async () => {
  const reply = harness.send(
    script(`${WRITE} ${LOOP} ${WRITE} return redis.call('incr', 'own')`, KEYS),
  );
  await untilLoopingInThread();
  harness.migrate("other", 3);
  expect(harness.runLocally(["incr", "other"])).toBe(":1\r\n");
  isHeld = false;
  await harness.settle();
  expect(await reply).toBe(":3\r\n");
  harness.check();
});

test("a long script leaves its group, and all requests run once", async () => {
  const count = "return redis.call('incr', '{far}count')";
  const replies = harness.sendTogether([script(`${LOOP} ${count}`, KEYS), script(count, KEYS)]);
  await untilLoopingInThread();
  isHeld = false;
  await harness.settle();
  expect((await replies).toSorted()).toEqual([":1\r\n", ":2\r\n"]);
  expect(harness.committed.at(-1)).toHaveLength(1);
  harness.check();
});

test("a chain of 200 remote reads waits for each reply instead of running again", async () => {
  for (let link = 0; link < 200; link++) harness.runLocally(["set", `{far}${link}`, link + 1]);
  const chain = `local at = 0
    for i = 1, 200 do at = redis.call('get', '{far}' .. at) redis.call('rpush', '{own}path', at) end
    return at`;
  const reply = harness.send(script(chain, KEYS));
  const scripts = await untilInThread();
  await harness.settle();
  expect(await reply).toBe("$3\r\n200\r\n");
  expect(scripts.awaitsReplies).toBe(true);
  // Each read needs one evaluation. Every slice of the thread repeats the local writes, which can
  // exhaust the work budget. The script then runs once more, on copies, and repeats one evaluation.
  expect(harness.evaluations).toBeLessThanOrEqual(200 + 1);
  harness.check();
});

/** Each loop needs a remote reply for its next call, and writes to one slot again and again. */
const CHAINS = {
  "a local list": "redis.call('rpush', '{own}path' .. n, at)",
  "a remote list": "redis.call('rpush', '{far}path' .. n, at)",
  "new remote keys": "redis.call('set', '{far}seen' .. n .. ':' .. i, at)",
  "both shards": "redis.call('lpush', '{own}a' .. n, redis.call('incr', '{far}b' .. n))",
};

test.each(Object.entries(CHAINS))(
  "a chain of reads that writes to %s is linear",
  async (_, write) => {
    for (let link = 0; link < 1_000; link++) harness.runLocally(["set", `{far}${link}`, link + 1]);
    const perLink = [];
    for (const links of [250, 1_000]) {
      const chain = `local at, n = 0, ${links}
      for i = 1, n do at = redis.call('get', '{far}' .. at) ${write} end
      return at`;
      harness.counts.work = 0;
      expect(await harness.complete(script(chain, KEYS))).toContain(`\r\n${links}\r\n`);
      perLink.push(harness.counts.work / links);
      harness.check();
    }
    expect(perLink[1]).toBeLessThan(1.5 * perLink[0]!);
  },
  120_000,
);

/** Commands whose replies or effects depend on earlier writes. `x` and `y` are drawn keys. */
const CHAINED_CALLS = [
  "'rpush', x .. 'list', at",
  "'rpoplpush', x .. 'list', y .. 'list'",
  "'lpop', x .. 'list'",
  "'sadd', x .. 'set', at % 7",
  "'smove', x .. 'set', y .. 'set', i % 7",
  "'incrby', x .. 'n' .. at % 40, #replies % 5",
  "'append', x .. 'n' .. i % 40, '0'",
  "'del', x .. 'n' .. at % 40, y .. 'n' .. i % 40",
  "'rename', x .. 'n' .. at % 40, y .. 'n' .. i % 40",
  "'mget', x .. 'n' .. at % 40, y .. 'n' .. i % 40",
];

test("a waiting script gets the replies of one shard from copies", async () => {
  for (let link = 0; link < 150; link++) harness.runLocally(["set", `{far}${link}`, link + 1]);
  for (let round = 0; round < 6; round++) {
    const tagOf = (): string => `'{${KEYS[harness.below(2)]!}}'`;
    const calls = Array.from({ length: 5 }, () => {
      const call = CHAINED_CALLS[harness.below(CHAINED_CALLS.length)]!;
      return `x, y = ${tagOf()}, ${tagOf()} replies[#replies + 1] = redis.pcall(${call})`;
    });
    const chain = `local at, replies, x, y = 0, {}
      for i = 1, 150 do at = redis.call('get', '{far}' .. at) ${calls.join(" ")} end
      return replies`;
    expect(await harness.complete(script(chain, KEYS))).toMatch(/^\*750\r\n/u);
    harness.check();
  }
}, 120_000);

/** Lowers limits until the test ends, and removes its spies then. */
function lowerLimits(lowered: Parameters<typeof changeLimits>[0]): void {
  changeLimits({ ...LIMITS, ...lowered });
  onTestFinished(() => {
    changeLimits(LIMITS);
    vi.restoreAllMocks();
  });
}

/** Runs a chain of remote reads, with more calls before it, after each read, and after it. */
function completeChain(links: number, before: string, each: string, after = ""): Promise<string> {
  for (let link = 0; link < links; link++) harness.runLocally(["set", `{far}${link}`, link + 1]);
  const chain = `local at = 0 ${before}
    for i = 1, ${links} do at = redis.call('get', '{far}' .. at) ${each} end
    ${after} return at`;
  harness.counts.work = 0;
  return harness.complete(script(chain, KEYS));
}

test("a value that is too large to copy does not reload the others for each new key", async () => {
  lowerLimits({ txnPrepareBytesMax: 32_768, txnCopiedBytesMax: 32_768 });
  harness.runLocally(["set", "{far}large", "x".repeat(50_000)]);
  const open = vi.spyOn(ValueCopies.prototype, "open");
  const before = "redis.call('append', '{far}large', 'x')";
  expect(await completeChain(150, before, "redis.call('set', '{far}new' .. i, at)")).toMatch(
    /150/u,
  );
  expect(open.mock.calls.length).toBeLessThan(40);
  harness.check();
}, 60_000);

test("copies stay in use if their verification needs several replies", async () => {
  lowerLimits({ txnEvaluationBytesMax: 1_024 });
  expect(await completeChain(600, "", "redis.call('rpush', '{far}cut', at)")).toMatch(/600/u);
  expect(harness.counts.work / 600).toBeLessThan(200);
  harness.check();
}, 60_000);

test("writes on copies stop near the memory budget of their shard", async () => {
  lowerLimits({ txnPrepareBytesMax: 32_768 });
  [harness.budgetBytes, harness.expectsAborts, polls] = [1_000_000, true, 0];
  onTestFinished(() => void (harness.budgetBytes = Infinity));
  const grow = `if at == '150' then for i = 1, 100 do
    redis.call('setrange', '{far}grown' .. i, 500000, 'x') redis.acl_check_cmd('get', 'gate')
  end end`;
  const reply = await completeChain(150, "", "redis.call('incr', '{far}steps')", grow);
  expect(reply).toMatch(/^-TOO_LARGE/u);
  expect(polls).toBeLessThan(25);
  harness.check();
}, 60_000);

test("copies take at most half of the memory of a transaction", async () => {
  lowerLimits({ txnRememberedBytesMax: 1_000_000 });
  for (let nth = 1; nth <= 300; nth++)
    harness.runLocally(["set", `{far}value${nth}`, "x".repeat(10_000)]);
  const open = vi.spyOn(ValueCopies.prototype, "open");
  const each = "redis.call('incr', '{far}reads') redis.call('strlen', '{far}value' .. i)";
  expect(await completeChain(300, "", each)).toMatch(/300/u);
  const { stores } = open.mock.contexts.at(-1) as ValueCopies;
  const bytes = stores.reduce((sum, { operation }) => sum + operation.length, 0);
  expect(bytes).toBeLessThan(550_000);
  harness.check();
}, 60_000);

test("a waiting script asks no leader for the new keys of a local replica", async () => {
  for (let link = 0; link < 300; link++) harness.runLocally(["set", `{far}${link}`, link + 1]);
  const chain = `local at = 0
    for i = 1, 300 do
      at = redis.call('get', '{far}' .. at)
      for n = 1, 3 do redis.call('set', '{own}' .. at .. ':' .. n, n) end
    end
    return at`;
  expect(await harness.complete(script(chain, KEYS))).toBe("$3\r\n300\r\n");
  expect(harness.evaluations).toBeLessThan(330);
  harness.check();
}, 120_000);

test("a killed script has no effect", async () => {
  harness.expectsAborts = true;
  const reply = harness.send(script(`${WRITE} ${LOOP}`, KEYS));
  const scripts = await untilLoopingInThread();
  expect(scripts.kill(true)).toMatch(/^BUSY/u);
  expect(scripts.kill(false)).toBeNull();
  await harness.settle();
  expect(await reply).toMatch(/^-ERR.*killed/u);
  harness.check();
});

test("a script that locks all slots for too long is aborted, and the next one waits", async () => {
  harness.expectsAborts = true;
  const reply = harness.send(script(`redis.call('dbsize') ${WRITE} ${LOOP}`, KEYS));
  const { allLockedSinceMs } = await untilLoopingInThread();
  const { time, counts } = harness;
  expect(harness.isLocked("other")).toBe(true);
  await stepUntil(() => {
    time.skippedMs += limits.txnAllLockedMsMax / 20;
    return harness.unansweredCount === 0;
  });
  expect(time.monotonicMs() - allLockedSinceMs).toBeLessThan(2 * limits.txnAllLockedMsMax);
  expect(await reply).toContain(ALL_LOCKED_TOO_LONG);

  harness.expectsAborts = false;
  const next = harness.send(script("return #redis.call('keys', 'none')", KEYS));
  const { globalLocks } = counts;
  await stepUntil(() => {
    time.skippedMs += limits.txnAllLockedMsMax / 50;
    return counts.globalLocks > globalLocks;
  });
  expect(time.monotonicMs() - allLockedSinceMs).toBeGreaterThan(2 * limits.txnAllLockedMsMax);
  expect(harness.isLocked("other")).toBe(false);
  await harness.settle();
  expect(await next).toBe(":0\r\n");
  harness.check();
});

test.each([
  ["completes although round trips take long", "at == '40'", /^\$2\r\n40/u],
  ["ends if its round trips never do", "false", /^-ERR.*locked all shards for longer/u],
])("a script that locks all slots %s", async (_, condition, expected) => {
  for (let link = 0; link < 200; link++) harness.runLocally(["set", `{far}${link}`, link + 1]);
  harness.expectsAborts = condition === "false";
  harness.stepMsMin = limits.txnAllLockedMsMax / 8;
  const chain = `redis.call('dbsize') local at = 0
    repeat at = redis.call('get', '{far}' .. at) or 0 until ${condition}
    return at`;
  const reply = harness.send(script(chain, KEYS));
  await stepUntil(() => harness.unansweredCount === 0);
  expect(await reply).toMatch(expected);
  // This skips the pause after the script's turn.
  harness.time.skippedMs += 2 * limits.txnAllLockedTotalMsMax;
  harness.stepMsMin = 0;
  await harness.settle();
  harness.check();
});
