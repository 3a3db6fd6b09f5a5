// Tests who waits for the locks of a long cross-shard script, and when a script that has locked all
// shards is aborted.
import { afterEach, beforeAll, expect, test, vi } from "vitest";
import { changeLimits, limits } from "../../src/base/limits/limits.ts";
import { slotOfKey } from "../../src/base/slot.ts";
import { AllKeysReader, NEEDS_LOCKS } from "../../src/cluster/transactions/all-keys.ts";
import { loadScripts } from "../../src/lua/loaded-engine.ts";
import { TxnPacer } from "../../src/replica/cross-shard/txn-pacer.ts";
import { ALL_LOCKED_TOO_LONG, TxnScripts } from "../../src/replica/cross-shard/txn-scripts.ts";
import { PeerTransport } from "../../src/transport/peer-transport.ts";
import type { Machine } from "./machine.ts";
import { plain, type PlainValue } from "./testing/cluster-fixture.ts";
import { MonitoredFixture } from "./testing/monitored-fixture.ts";

const WRITE = "redis.call('INCR', KEYS[1]) return redis.call('SETNX', KEYS[2], 1) + 1";
const LOCK_ALL = "redis.call('DBSIZE') return 'done'";

let site: MonitoredFixture;
/** For each of the three shards, some keys in ascending order of slot. */
let keys: [string[], string[], string[]];

const slotOf = (key: string): number => slotOfKey(Buffer.from(key));

beforeAll(async () => {
  await loadScripts();
  site = await MonitoredFixture.of(3, { hasScriptThreads: true, onDisk: "none" });
  await site.reshard(3, 3);
  await site.advance(2_000);
  const { map } = site.leader.server!.cluster.node.router;
  const all = Array.from({ length: 60 }, (_, at) => `k${at}`);
  all.sort((left, right) => slotOf(left) - slotOf(right));
  const owners = map.owners.toSorted((left, right) => left - right);
  keys = owners.map((id) => all.filter((key) => map.ownerOf(slotOf(key)) === id)) as typeof keys;
  await site.command(`MSET ${all.map((key) => `${key} 1`).join(" ")}`);
});
afterEach(() => {
  changeLimits({});
  vi.restoreAllMocks();
});

async function send(words: readonly string[], machine: Machine = site.leader): Promise<PlainValue> {
  const client = site.clientAt(machine);
  const reply = plain(await client.call(...words));
  client.close();
  return reply;
}

/** Starts a script that keeps its locks until `finish`, because it gets no thread before that. */
async function startScript(
  source: string,
  scriptKeys: readonly string[],
): Promise<{ reply: Promise<PlainValue>; finish: () => Promise<PlainValue> }> {
  const take = vi.spyOn(TxnPacer.prototype, "tryTakeThread").mockReturnValue(false);
  const begin = vi.spyOn(TxnScripts.prototype, "beginRun");
  begin.mockImplementation(function (this: TxnScripts, run) {
    begin.mockRestore();
    this.usesThread = true;
    this.beginRun(run);
  });
  const reply = send(["EVAL", source, `${scriptKeys.length}`, ...scriptKeys]);
  await site.until(() => take.mock.calls.length > 0);
  const finish = (): Promise<PlainValue> => {
    take.mockRestore();
    return site.run(reply);
  };
  return { reply, finish };
}

/** Locks the sixth key of the second and the third shard. */
function lockTwoKeys(): ReturnType<typeof startScript> {
  return startScript(WRITE, [keys[1][5]!, keys[2][5]!]);
}

/** Sends commands on other keys of all shards for two seconds, and returns the longest wait. */
async function longestUnrelatedWaitMs(): Promise<number> {
  const others = keys.map((own) => own[0]!);
  const commands = [
    [["MSET", ...others.flatMap((key) => [key, "1"])], "OK"],
    [["EXISTS", ...others], "3"],
    [["EVAL", WRITE, "2", keys[1][1]!, keys[2][1]!], "1"],
  ] as const;
  let longestMs = 0;
  for (const endMs = site.world.nowMs + 2_000; site.world.nowMs < endMs; await site.advance(250)) {
    for (const [words, expected] of commands) {
      const startMs = site.world.nowMs;
      expect(await site.run(send(words))).toBe(expected);
      longestMs = Math.max(longestMs, site.world.nowMs - startMs);
    }
  }
  return longestMs;
}

test.each([
  { line: "DBSIZE", locksAll: false, expected: "60" },
  { line: "DBSIZE", locksAll: true, expected: "60" },
  { line: "KEYS k1", locksAll: false, expected: ["k1"] },
  { line: "RANDOMKEY", locksAll: false, expected: expect.stringMatching(/^k\d+$/u) },
])("$line does not spread a lock (it locks all slots: $locksAll)", async (row) => {
  const { finish } = await lockTwoKeys();
  if (row.locksAll) vi.spyOn(AllKeysReader.prototype, "read").mockResolvedValueOnce(NEEDS_LOCKS);
  const read = send(row.line.split(" "));
  expect(await longestUnrelatedWaitMs()).toBeLessThan(1.5 * limits.txnReservationMsMax);
  expect(await finish()).toBe("1");
  expect(await site.run(read)).toEqual(row.expected);
});

test("a read of a locked key does not delay the other cross-shard reads of its node", async () => {
  const { finish } = await lockTwoKeys();
  const read = send(["EXISTS", keys[0][5]!, keys[1][5]!]);
  expect(await longestUnrelatedWaitMs()).toBeLessThan(100);
  await finish();
  expect(await site.run(read)).toBe("2");
});

test("a transaction that waits for a long lock frees its other keys in a busy shard", async () => {
  const { finish } = await lockTwoKeys();
  const other = keys[1][6]!;
  const waiting = send(["EVAL", WRITE, "3", keys[1][5]!, other, keys[2][6]!]);
  const state = { isDone: false };
  const busy = (async () => {
    while (!state.isDone) await send(["EVAL", WRITE, "2", keys[1][1]!, keys[2][1]!]);
  })();
  // Its group first waits for the slots that the script has declared.
  await site.advance(1.6 * limits.txnGroupWaitMsMax);
  const startMs = site.world.nowMs;
  expect(await site.run(send(["EXISTS", other]))).toBe("1");
  expect(site.world.nowMs - startMs).toBeLessThan(1.5 * limits.txnReservationMsMax);
  state.isDone = true;
  await finish();
  await site.run(Promise.all([waiting, busy]));
});

test("a page of SCAN ends before a locked slot, and only the next page waits", async () => {
  const locked = keys[1][5]!;
  const { finish } = await lockTwoKeys();
  const scan = async (cursor: number): Promise<[string, string[]]> =>
    (await send(["SCAN", `${cursor}`, "COUNT", "1000"])) as [string, string[]];
  const [cursor, page] = await site.run(scan(slotOf(keys[1][4]!) * 2 ** 32));
  expect([Number(cursor), page]).toEqual([slotOf(locked) * 2 ** 32, [keys[1][4]]]);
  let next: string[] | null = null;
  void scan(Number(cursor)).then(([, found]) => (next = found));
  expect(await longestUnrelatedWaitMs()).toBeLessThan(100);
  expect((await site.run(scan(slotOf(keys[1][6]!) * 2 ** 32)))[1][0]).toBe(keys[1][6]);
  expect(next).toBeNull();
  await finish();
  await site.until(() => next !== null);
  expect(next![0]).toBe(locked);
});

test("no read of all keys starves while short transactions overlap", async () => {
  const state = { isDone: false };
  const writers = keys[0].slice(0, 6).map(async (key, at) => {
    const words = ["MSET", key, "1", keys[1][at]!, "1", keys[2][at]!, "1"];
    while (!state.isDone) expect(await send(words, site.fleet.machines[at % 3])).toBe("OK");
  });
  await site.advance(20);
  expect(await site.run(send(["DBSIZE"]))).toBe("60");
  expect(await site.run(send(["KEYS", "*"]))).toHaveLength(60);
  expect(await site.run(send(["RANDOMKEY"]))).toMatch(/^k\d+$/u);
  const found: string[] = [];
  let cursor = "0";
  do {
    const page = (await site.run(send(["SCAN", cursor, "COUNT", "1000"]))) as [string, string[]];
    cursor = page[0];
    found.push(...page[1]);
  } while (cursor !== "0");
  expect(found.toSorted()).toEqual(keys.flat().toSorted());
  state.isDone = true;
  await site.run(Promise.all(writers));
});

test("DBSIZE does not starve if slow links make every lock long", async () => {
  const { fabric } = site.world;
  const { delayMs } = fabric;
  fabric.delayMs = { min: 80, max: 100 };
  const endMs = site.world.nowMs + 30_000;
  const state = { isDone: false };
  const writers: Promise<void>[] = [];
  async function write(at: number): Promise<void> {
    const words = ["MSET", ...keys.flatMap((own) => [own[at]!, "1"])];
    while (!state.isDone && site.world.nowMs < endMs)
      expect(await send(words, site.fleet.machines[at % 3])).toBe("OK");
  }
  for (let at = 0; at < 12; at++) {
    writers.push(write(at));
    await site.advance(130);
  }
  expect(await site.run(send(["DBSIZE"]))).toBe("60");
  expect(site.world.nowMs).toBeLessThan(endMs);
  state.isDone = true;
  await site.run(Promise.all(writers));
  fabric.delayMs = delayMs;
});

/** Starts a script that locks all shards, and waits until it has exceeded its time limits. */
async function overdueScript(): ReturnType<typeof startScript> {
  changeLimits({ txnAllLockedTotalMsMax: 100 });
  const script = await startScript(LOCK_ALL, []);
  await site.advance(6_000);
  return script;
}

test("a script that has locked all shards completes if only expiration is waiting", async () => {
  await site.command("SET brief 1 PX 1000");
  const { finish } = await overdueScript();
  expect(await finish()).toBe("done");
});

test.each([0, 1, 2])("it is aborted once a client waits for shard %i", async (at) => {
  const leaders = site.shardingReport.shards.map(({ leaderId }) => leaderId);
  expect(new Set(leaders).size).toBe(3);
  const { reply } = await overdueScript();
  const startMs = site.world.nowMs;
  expect(await site.run(send(["EXISTS", keys[at]![0]!]))).toBe("1");
  expect(site.world.nowMs - startMs).toBeGreaterThan(1);
  expect(site.world.nowMs - startMs).toBeLessThan(500);
  expect(await site.run(reply)).toBe(ALL_LOCKED_TOO_LONG);
});

test("it is aborted if another script waits for its turn to lock all shards", async () => {
  const { reply } = await overdueScript();
  const next = send(["EVAL", LOCK_ALL, "0"]);
  expect(await site.run(Promise.all([reply, next]))).toEqual([ALL_LOCKED_TOO_LONG, "done"]);
});

test("it is aborted if a leader is too old to tell whether clients are waiting", async () => {
  const original = Reflect.get(PeerTransport.prototype, "send");
  vi.spyOn(PeerTransport.prototype, "send").mockImplementation(function (
    this: PeerTransport,
    to,
    message,
  ) {
    const isReply = message.kind === "leaderQueryReply";
    return original.call(this, to, isReply ? { ...message, hasNoWaiters: false } : message);
  });
  const { reply } = await overdueScript();
  expect(await site.run(reply)).toBe(ALL_LOCKED_TOO_LONG);
});
