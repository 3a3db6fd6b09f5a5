// Tests CL.THROTTLE with examples, and against a token bucket that is refilled every millisecond.
import { expect, test } from "vitest";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { ErrorText } from "../testing/reply-recorder.ts";
import { counts } from "../../../test/support/scale.ts";

const COMMANDS = counts.rateLimitModelCommands;

test("admits a burst, and then one request per interval", () => {
  const tester = new CommandTester();
  const take = (...rest: number[]): unknown => tester.run("cl.throttle", "k", 15, 30, 60, ...rest);
  expect(take()).toEqual([0, 16, 15, -1, 2]);
  expect(take(15)).toEqual([0, 16, 0, -1, 32]);
  expect(take()).toEqual([1, 16, 0, 2, 32]);
  tester.advance(1999);
  expect(take()).toEqual([1, 16, 0, 1, 31]);
  tester.advance(1);
  expect(take()).toEqual([0, 16, 0, -1, 32]);
  expect(tester.run("pttl", "k")).toBe(32_000);
  tester.advance(32_000);
  expect(tester.run("exists", "k")).toBe(0);
});

test("a quantity of 0 or above the limit creates no key", () => {
  const tester = new CommandTester();
  expect(tester.run("cl.throttle", "k", 4, 1, 1, 0)).toEqual([0, 5, 5, -1, 0]);
  expect(tester.run("cl.throttle", "k", 4, 1, 1, 6)).toEqual([1, 5, 5, -1, 0]);
  expect(tester.run("exists", "k")).toBe(0);
});

test("the state is a whole number, as redis-cell requires, and a full burst still fits", () => {
  const tester = new CommandTester();
  for (const left of [6, 5, 4, 3, 2, 1, 0]) {
    expect(tester.run("cl.throttle", "k", 6, 7, 3600)).toEqual([0, 7, left, -1, expect.anything()]);
    expect(tester.run("get", "k")).toMatch(/^\d+$/);
  }
  expect(tester.run("cl.throttle", "k", 6, 7, 3600)).toEqual([1, 7, 0, 515, 3600]);
});

test("a state with a fraction is read, and replaced by a whole number", () => {
  const tester = new CommandTester();
  tester.run("set", "k", "1700000000333333333+1/3");
  expect(tester.run("cl.throttle", "k", 2, 3, 1000, "MS")).toEqual([0, 3, 1, -1, 667]);
  expect(tester.run("get", "k")).toBe("1700000000666666666");
});

test("after a limit is raised, one request passes and the new rate applies", () => {
  const tester = new CommandTester();
  tester.run("cl.throttle", "k", 9, 10, 3600, 5);
  const take = (quantity: number): unknown =>
    tester.run("cl.throttle", "k", 99, 10_000, 3_600_000, quantity, "MS");
  expect(take(0)).toEqual([0, 100, 1, -1, 35_640]);
  expect(take(101)).toEqual([1, 100, 1, -1, 35_640]);
  expect(take(1)).toEqual([0, 100, 0, -1, 36_000]);
  expect(take(1)).toEqual([1, 100, 0, 360, 36_000]);
  expect(tester.run("pttl", "k")).toBe(36_000);
});

test("a clock that is slightly behind does not let another request pass", () => {
  const tester = new CommandTester();
  tester.run("cl.throttle", "k", 0, 1, 10);
  tester.advance(-900);
  expect(tester.run("cl.throttle", "k", 0, 1, 10)).toEqual([1, 1, 0, 11, 11]);
});

test("log entries of release 0.3.0 keep the debt of a lower limit", () => {
  const tester = new CommandTester();
  tester.context.semantics = SEMANTICS_OF.queuesAndLocks;
  tester.run("cl.throttle", "k", 9, 10, 3600, 5);
  expect(tester.run("cl.throttle", "k", 99, 10_000, 3600)).toEqual([1, 100, 0, 1765, 1800]);
});

test("log entries of release 0.3.0 store fractions, which another count rounds up", () => {
  const tester = new CommandTester();
  tester.context.semantics = SEMANTICS_OF.queuesAndLocks;
  expect(tester.run("cl.throttle", "k", 2, 3, 1000, "MS")).toEqual([0, 3, 2, -1, 334]);
  expect(tester.run("get", "k")).toBe("1700000000333333333+1/3");
  expect(tester.run("cl.throttle", "k", 2, 3, 1000, 2, "ms")).toEqual([0, 3, 0, -1, 1000]);
  expect(tester.run("get", "k")).toBe("1700000001000000000");
  tester.run("set", "k", "1700000000333333333+1/3");
  tester.run("cl.throttle", "k", 5, 1, 1);
  expect(tester.run("get", "k")).toBe("1700000001333333334");
});

test("counts requests at a rate above one per nanosecond", () => {
  const tester = new CommandTester();
  const take = (): unknown => tester.run("cl.throttle", "k", 0, 10 ** 15, 1);
  expect([take(), take()]).toEqual([
    [0, 1, 0, -1, 1],
    [1, 1, 0, 1, 1],
  ]);
});

test.each([
  ["k -1 1 1", "must be above 0"],
  ["k 1 0 1", "must be above 0"],
  ["k 1 1 0", "must be above 0"],
  ["k 1 1 1 -1", "must be above 0"],
  ["k 1 1 1.5", "not an integer"],
  ["k 1 1 MS", "not an integer"],
  ["k 1 1 1 1 1", "syntax error"],
  ["k 999999999 1 999999999", "years"],
  ["text 1 1 1", "not the state of a rate limit"],
  ["far 1 1 1", "not the state of a rate limit"],
  ["list 1 1 1", "WRONGTYPE"],
])("%s is rejected and changes nothing", (line, error) => {
  const tester = new CommandTester();
  tester.run("mset", "text", "1+1/0", "far", "9".repeat(22));
  tester.run("rpush", "list", "a");
  const before = tester.keyspace.digest();
  const reply = tester.run("cl.throttle", ...line.split(" "));
  expect(reply).toBeInstanceOf(ErrorText);
  expect((reply as ErrorText).error).toContain(error);
  expect(tester.keyspace.digest()).toBe(before);
});

test("extreme arguments give an exact reply, or an error that changes nothing", () => {
  const tester = new CommandTester();
  const ends = [1, 2 ** 31, Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER];
  const choices = [[0, ...ends], ends, ends, [0, ...ends]];
  const lines = choices.reduce<number[][]>(
    (begun, numbers) => begun.flatMap((line) => numbers.map((number) => [...line, number])),
    [[]],
  );
  // Each request sees the state that the previous one left, possibly with a different count.
  for (const words of lines.flatMap((line) => [line, [...line, "MS"]])) {
    const before = tester.run("get", "k");
    const reply = tester.run("cl.throttle", "k", ...words);
    const numbers = reply instanceof ErrorText ? [] : (reply as number[]);
    const [isRefused, limit, left] = numbers;
    const isRight =
      reply instanceof ErrorText
        ? /years|out of range/.test(reply.error) && tester.run("get", "k") === before
        : numbers.every(Number.isSafeInteger) && left! <= limit!;
    expect({ words, reply, isRight }).toMatchObject({ isRight: true });
    if (isRefused === 1) tester.run("del", "k");
  }
});

test("random requests match a token bucket", () => {
  const random = new SimRandom(1);
  const tester = new CommandTester();
  for (let round = 0; round < COMMANDS / 50; round++) {
    const [limit, count, period] = [8, 13, 90].map((most) => random.between(1, most)) as [
      number,
      number,
      number,
    ];
    // A token consists of `period` parts, and `count` parts are added each millisecond.
    const full = limit * period;
    let parts = full;
    const msUntil = (wanted: number): number => Math.ceil((wanted - parts) / count);
    for (let step = 0; step < 50; step++) {
      const ms = random.chance(0.5) ? 0 : random.between(1, Math.ceil((2 * period) / count));
      tester.advance(ms);
      parts = Math.min(full, parts + ms * count);
      const quantity = random.chance(0.7) ? 1 : random.between(0, limit + 1);
      const passes = quantity * period <= parts;
      if (passes) parts -= quantity * period;
      const retry = passes || quantity > limit ? -1 : msUntil(quantity * period);
      const expected = [passes ? 0 : 1, limit, Math.floor(parts / period), retry, msUntil(full)];
      const words = [`k${round}`, limit - 1, count, period, quantity, "MS"];
      expect(tester.run("cl.throttle", ...words)).toEqual(expected);
      expect(tester.run("pttl", `k${round}`)).toBe(parts === full ? -2 : msUntil(full));
    }
  }
});
