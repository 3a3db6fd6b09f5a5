// Tests the lock commands on one keyspace, with examples and against a model.
import { expect, test } from "vitest";
import { viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { slotOfKey } from "../../base/slot.ts";
import { SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import { same } from "../../storage/testing/same.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { SEMANTICS_OF } from "../../base/features.ts";
import { argsOf, CommandTester, blockingSpecOf } from "../testing/command-tester.ts";
import { ErrorText } from "../testing/reply-recorder.ts";
import { readFences, revokeFence } from "./fences.ts";
import { lockKindOf } from "./held-locks.ts";
import { lockCommands } from "./lock-commands.ts";
import { MARKS_MAX, marksOf } from "./lock-marks.ts";
import { counts } from "../../../test/support/scale.ts";

const COMMANDS = counts.lockModelCommands;

function errorOf(reply: unknown): string {
  return reply instanceof ErrorText ? reply.error : "no error";
}

function kindsOf({ keyspace }: CommandTester, ...keys: string[]): unknown[] {
  return keys.map((key) =>
    lockKindOf(keyspace, 0, keyspace.peekKey(0, viewOf(Buffer.from(key)), 0, key.length)),
  );
}

test("a lock has one owner until its lease ends, and that owner can acquire it again", () => {
  const tester = new CommandTester();
  const fence = tester.context.nowMs;
  expect(tester.run("kv.lock", "k", "ann", 100)).toBe(fence);
  expect(tester.run("get", "k")).toBe(`${fence} ann`);
  tester.advance(99);
  for (const other of ["an", "anne", "", "Ann"]) {
    expect(tester.run("kv.lock", "k", other, 100, "WAIT", 5)).toBe(null);
  }
  expect(tester.run("kv.lock", "k", "ann", 100)).toBe(fence);
  tester.advance(100);
  expect(tester.run("kv.renew", "k", "ann", 100)).toBe(0);
  expect(errorOf(tester.run("kv.fence", "k", fence))).toMatch(/^LOCK_LOST /);
  expect(tester.run("kv.lock", "k", "ann", 100)).toBe(fence + 199);
});

test("fencing tokens increase across a flush in one millisecond, and if time goes back", () => {
  const tester = new CommandTester();
  const first = tester.run("kv.lock", "k", "ann", 100) as number;
  tester.run("flushall");
  expect(tester.run("kv.lock", "k", "ben", 100)).toBe(first + 1);
  expect(tester.run("kv.unlock", "k", "ben")).toBe(1);
  expect(tester.run("dbsize")).toBe(0);
  tester.advance(-60_000);
  expect(tester.run("kv.lock", "k", "ann", 100)).toBe(first + 2);
});

test("a revoked lock is free, and only its own tokens exceed one that was far ahead", () => {
  const tester = new CommandTester();
  const { keyspace, nowMs } = tester.context;
  const ahead = nowMs + 1_000_000;
  tester.run("set", "{a}k", `${ahead} ann`, "PX", 100);
  revokeFence(keyspace, Buffer.from("{a}k"), ahead, nowMs);
  expect(errorOf(tester.run("kv.fence", "{a}k", ahead))).toMatch(/^LOCK_LOST /);
  expect(tester.run("kv.renew", "{a}k", "ann", 100)).toBe(0);
  expect(tester.run("kv.unlock", "{a}k", "ann")).toBe(0);
  expect(tester.run("kv.lock", "{a}k", "ben", 100)).toBe(ahead + 1);
  expect(tester.run("kv.lock", "{a}k", "cy", 100)).toBe(null);
  expect(tester.run("kv.lock", "{a}other", "ben", 100)).toBe(nowMs);
});

test("a string is a lock only from its acquisition or renewal until its release", () => {
  const tester = new CommandTester();
  const value = `${tester.run("kv.lock", "{a}lock", "ann", 100) as number} ann`;
  tester.run("set", "{a}copy", value, "PX", 100);
  expect(kindsOf(tester, "{a}lock", "{a}copy")).toEqual(["lock", null]);
  tester.run("kv.renew", "{a}copy", "ann", 100);
  tester.run("kv.unlock", "{a}lock", "ann");
  tester.run("set", "{a}lock", value, "PX", 100);
  expect(kindsOf(tester, "{a}lock", "{a}copy")).toEqual([null, "lock"]);
});

test("a mark lasts as long as the renewed lease", () => {
  const tester = new CommandTester();
  for (const key of ["{a}renewed", "{a}expired"]) tester.run("kv.lock", key, "ann", 100);
  tester.run("kv.renew", "{a}renewed", "ann", 200);
  tester.advance(199);
  tester.run("kv.lock", "{a}other", "ann", 100);
  expect(kindsOf(tester, "{a}renewed")).toEqual(["lock"]);
  expect(marksOf(tester.keyspace, Buffer.from("{a}expired"))).toEqual({ marked: [], unmarked: 0 });
});

test("only tokens of release 0.6.0, or of a slot with too many locks, need no mark", () => {
  const tester = new CommandTester();
  tester.context.semantics = SEMANTICS_OF.watchedExpiries;
  tester.run("kv.lock", "{a}old", "ann", 100);
  expect(kindsOf(tester, "{a}old")).toEqual(["unmarked"]);
  tester.context.semantics = SEMANTICS_OF.revokedLocks;
  const fences = Array.from({ length: MARKS_MAX + 1 }, (_, at) =>
    tester.run("kv.lock", `{a}${at}`, "ann", 100),
  );
  tester.run("set", "{a}text", `${fences[1] as number} ann`, "PX", 100);
  const kinds = kindsOf(tester, "{a}old", "{a}0", "{a}1", "{a}text");
  expect(kinds).toEqual(["unmarked", "unmarked", "lock", null]);
});

test("the record of a slot keeps its format", () => {
  const tester = new CommandTester();
  const { keyspace } = tester;
  tester.advance(2 ** 41 - tester.context.nowMs);
  tester.run("kv.lock", "k", "ann", 2 ** 41);
  const name = Buffer.from("fence:7629");
  const ref = keyspace.peek(SYSTEM_DATABASE, viewOf(name), 0, name.length);
  const at = keyspace.valueOffsetOf(ref);
  const record = Buffer.from(keyspace.bytesOf(ref).subarray(at, at + keyspace.valueLengthOf(ref)));
  const [zero, token, end] = ["0000000000000000", "0000000000008042", "0000000000009042"];
  expect(record.toString("hex")).toBe(`${token}${zero}${zero}${token}5d576208${end}`);
});

test("a string of another form counts as a lock with an unknown owner", () => {
  const tester = new CommandTester();
  for (const value of ["ann", " ann", "0 ann", "-5 ann", `${"1".repeat(17)} ann`]) {
    tester.run("set", "k", value);
    expect(tester.run("kv.lock", "k", "ann", 100)).toBe(null);
    expect(tester.run("kv.unlock", "k", "ann")).toBe(0);
  }
});

test("fencing tokens continue from a counter, which expires later", () => {
  const tester = new CommandTester();
  const ahead = tester.context.nowMs + 500;
  tester.run("set", "count", ahead);
  expect(tester.run("kv.lock", "k", "ann", 100, "COUNTER", "count")).toBe(ahead + 1);
  tester.advance(500 + limits.fenceCounterMs);
  expect(tester.run("get", "count")).toBe(`${ahead + 1}`);
  tester.advance(1);
  expect(tester.run("exists", "count")).toBe(0);
});

test.each([limits.fenceLeadMsMax, 86_400_000, 2 ** 51])(
  "a counter that is %i ms ahead raises the tokens of its own lock only",
  (aheadMs) => {
    const tester = new CommandTester();
    const { nowMs } = tester.context;
    tester.run("set", "ann:count", nowMs + aheadMs);
    const first = tester.run("kv.lock", "ann:{a}", "ann", 100, "COUNTER", "ann:count");
    expect(first).toBe(nowMs + aheadMs + 1);
    for (const step of [0, 1, 2]) {
      tester.run("flushall");
      expect(tester.run("kv.lock", "ben:{a}", "ben", 100)).toBe(nowMs + step);
      expect(tester.run("kv.lock", "ann:{a}", "ann", 100)).toBe(nowMs + aheadMs + 2 + step);
    }
  },
);

test("repeated small counters do not add up to a large step for other locks", () => {
  const tester = new CommandTester();
  const { nowMs } = tester.context;
  for (let step = 1; step <= 100; step++) {
    tester.run("set", "count", nowMs + step * 500);
    tester.run("kv.lock", `ann:{a}${step}`, "ann", 100, "COUNTER", "count");
  }
  expect(tester.run("kv.lock", "ben:{a}", "ben", 100)).toBe(nowMs + 502);
});

test("a slot stores a bounded number of locks that are ahead; the rest use their counters", () => {
  const tester = CommandTester.inMemory();
  const take = (name: number): unknown => {
    const fence = tester.run("kv.lock", `{a}${name}`, "ann", 100, "COUNTER", `{a}${name}:count`);
    tester.run("kv.unlock", `{a}${name}`, "ann");
    return fence;
  };
  for (let name = 0; name < 200; name++) {
    tester.run("set", `{a}${name}:count`, 2 ** 50);
    expect([take(name), take(name)]).toEqual([2 ** 50 + 1, 2 ** 50 + 2]);
  }
  const { ahead } = readFences(tester.context, slotOfKey(Buffer.from("a")));
  expect(ahead.length).toBeGreaterThan(10);
  expect(ahead.length).toBeLessThan(limits.fencesAheadBytesMax / 10);
  expect(tester.run("kv.lock", "{a}other", "ben", 100)).toBe(tester.context.nowMs);
});

test("a lock is no longer stored separately once the clock has passed its token", () => {
  const tester = new CommandTester();
  tester.run("set", "count", tester.context.nowMs + 5_000);
  tester.run("kv.lock", "{a}1", "ann", 100, "COUNTER", "count");
  tester.advance(6_000);
  tester.run("kv.lock", "{a}2", "ben", 100);
  const fences = readFences(tester.context, slotOfKey(Buffer.from("a")));
  expect(fences).toMatchObject({ last: tester.context.nowMs, ahead: [] });
});

test("in log entries of release 0.3.0, the highest counter raises its whole slot", () => {
  const tester = new CommandTester();
  tester.context.semantics = SEMANTICS_OF.queuesAndLocks;
  tester.run("set", "{a}count", 2 ** 52);
  tester.run("kv.lock", "{a}", "ann", 100, "COUNTER", "{a}count");
  tester.context.semantics = SEMANTICS_OF.redis8;
  for (const step of [2, 3]) {
    expect(tester.run("kv.lock", "{a}b", "ann", 1, "COUNTER", "{a}c")).toBe(2 ** 52 + step);
    tester.advance(1);
  }
});

test.each([
  ["kv.lock k ann 0", "lease"],
  ["kv.lock k ann x", "lease"],
  ["kv.renew k ann -1", "lease"],
  ["kv.lock k ann 5 WAIT -1", "WAIT must be"],
  ["kv.lock k ann 5 WAIT", "syntax"],
  ["kv.lock k ann 5 WAIT 1 WAIT 1", "syntax"],
  ["kv.lock k ann 5 COUNTER k", "COUNTER must be"],
  ["kv.lock k ann 5 COUNTER list", "COUNTER must be"],
  ["kv.lock k ann 5 COUNTER huge", "COUNTER must be"],
  ["kv.lock list ann 5", "WRONGTYPE"],
  ["kv.renew list ann 5", "WRONGTYPE"],
  ["kv.unlock list ann", "WRONGTYPE"],
  ["kv.fence list 5", "WRONGTYPE"],
  ["kv.fence k x", "not an integer"],
])("%s is rejected and changes nothing", (line, error) => {
  const tester = new CommandTester();
  tester.run("set", "huge", 2 ** 52 + 1);
  tester.run("rpush", "list", "a");
  const before = tester.keyspace.digest();
  const [name, ...words] = line.split(" ");
  expect(errorOf(tester.run(name!, ...words))).toContain(error);
  expect(tester.keyspace.digest()).toBe(before);
});

test("a blocked client becomes ready when the lease ends", () => {
  const tester = new CommandTester();
  const { context } = tester;
  const waits = blockingSpecOf(lockCommands, "kv.lock");
  const timeouts = [[], ["WAIT", 0], ["WAIT", 7], ["WAIT", "x"]].map((rest) =>
    waits.timeoutMs(argsOf(["k", "ben", 5, ...rest])),
  );
  expect(timeouts).toEqual([-1, Infinity, 7, -1]);
  tester.run("kv.lock", "k", "ann", 100);
  expect(waits.isReady(context, argsOf(["k", "ann", 5]))).toBe(true);
  expect(waits.isReady(context, argsOf(["k", "ben", 5]))).toBe(false);
  expect(waits.readyAt!(context, argsOf(["k", "ben", 5]))).toBe(context.nowMs + 100);
});

test("random commands match a model", () => {
  const random = new SimRandom(2);
  const tester = new CommandTester();
  const held = new Map<string, { owner: string; fence: number; endMs: number }>();
  const highest = new Map<string, number>();
  for (let step = 0; step < COMMANDS; step++) {
    if (random.chance(0.3)) tester.advance(random.between(1, 8));
    const { nowMs } = tester.context;
    const key = ["{s}a", "{s}b", "c"][random.between(0, 2)]!;
    const [owner, lease] = [`o${random.between(1, 3)}`, random.between(1, 40)];
    if ((held.get(key)?.endMs ?? 0) <= nowMs) held.delete(key);
    const hold = held.get(key);
    const isOwn = hold?.owner === owner;
    const act = random.between(0, 19);
    if (act < 9) {
      const fence = tester.run("kv.lock", key, owner, lease) as number;
      const isRight =
        hold === undefined
          ? fence > (highest.get(key) ?? 0) && fence >= nowMs
          : fence === (isOwn ? hold.fence : null);
      same(isRight, true, `step ${step}, which gave ${fence}`);
      if (hold !== undefined && !isOwn) continue;
      held.set(key, { owner, fence, endMs: nowMs + lease });
      highest.set(key, fence);
    } else if (act < 12) {
      same(tester.run("kv.renew", key, owner, lease), isOwn ? 1 : 0, `step ${step}`);
      if (isOwn) hold.endMs = nowMs + lease;
    } else if (act < 16) {
      same(tester.run("kv.unlock", key, owner), isOwn ? 1 : 0, `step ${step}`);
      if (isOwn) held.delete(key);
    } else if (act < 19) {
      const fence = (highest.get(key) ?? 0) - random.between(0, 1);
      const isLost = tester.run("kv.fence", key, fence) instanceof ErrorText;
      same(isLost, hold?.fence !== fence, `step ${step}`);
    } else {
      tester.run("flushall");
      held.clear();
    }
  }
  expect(highest.size).toBe(3);
});
