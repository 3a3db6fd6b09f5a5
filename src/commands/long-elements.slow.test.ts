// Tests that a stepwise read of one collection returns the value as of its start, although the
// value changes between the steps.
import { changeLimits, limits } from "../base/limits/limits.ts";
import { beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { RespWriter } from "../resp/writer.ts";
import { appliedCommands } from "./internal/applied-commands.ts";
import type { LongRead } from "./command.ts";
import { argsOf, CommandTester, type TestArgument } from "./testing/command-tester.ts";

const COUNT = 20_000;

/**
 * For each type, the command that adds one element, followed by commands that change the value near
 * an element.
 */
const VALUES: Readonly<Record<string, readonly ((at: number, round: number) => TestArgument[])[]>> =
  {
    hash: [
      (at) => ["hset", "hash", `f${at}`, `value ${at}`],
      (at, round) => ["hset", "hash", `f${at}`, "x".repeat(round * 9), `new${at}`, "y"],
      (at) => ["hdel", "hash", `f${at + 1}`, `f${at + 2}`],
    ],
    set: [
      (at) => ["sadd", "set", `m${at}`],
      (at) => ["sadd", "set", `new${at}`],
      (at) => ["srem", "set", `m${at}`],
    ],
    list: [
      (at) => ["rpush", "list", `e${at}`],
      (at, round) => ["lset", "list", at >>> 1, `changed${round}`],
      () => ["lpop", "list", 3],
      () => ["rpush", "list", "last"],
    ],
    zset: [
      (at) => ["zadd", "zset", at % 1000, `m${at}`],
      (at) => ["zadd", "zset", at / 2, `m${at}`, 3, `new${at}`],
      (at) => ["zrem", "zset", `m${at + 1}`],
    ],
    stream: [
      (at) => ["xadd", "stream", `${at + 1}-0`, "field", at],
      (at) => ["xdel", "stream", `${at + 1}-0`],
      (at) => ["xadd", "stream", "*", "later", at],
    ],
  };

function run(tester: CommandTester, words: readonly TestArgument[]): void {
  const [name, ...rest] = words;
  tester.run(String(name), ...rest);
}

function fill(tester: CommandTester, key: string): void {
  for (let at = 0; at < COUNT; at++) run(tester, VALUES[key]![0]!(at, 0));
}

/** Makes some fields expire immediately, and others while the hash is being read. */
function expireFields(tester: CommandTester): void {
  for (let at = 0; at < COUNT; at += 70) {
    tester.run("hpexpire", "hash", 5, "fields", 2, `f${at}`, `f${at + 1}`);
    tester.run("hpexpire", "hash", 15, "fields", 1, `f${at + 2}`);
  }
  tester.advance(10);
}

/** Changes a value in many places. In round 3, it renames the key and lets it expire instead. */
function change(tester: CommandTester, key: string, round: number): void {
  if (round === 3) {
    tester.run("rename", key, "other");
    tester.run("pexpire", "other", 5);
    tester.advance(10);
    tester.run("del", "other");
  }
  const end = round < 3 ? COUNT : 0;
  for (let at = round; at < end; at += 87) {
    for (const words of VALUES[key]!.slice(1)) run(tester, words(at, round));
  }
  tester.advance(10);
  while (tester.keyspace.cleanStep(1));
}

function replyOf(
  tester: CommandTester,
  name: string,
  words: readonly TestArgument[],
  protocol: number,
) {
  const writer = new RespWriter();
  writer.protocol = protocol;
  appliedCommands.byName(name)!.apply(tester.context, argsOf(words), writer);
  return writer.take().toString("latin1");
}

function isLong(tester: CommandTester, name: string, words: readonly TestArgument[]): boolean {
  const long = appliedCommands.byName(name)!.long!;
  return long.isValueLong!(argsOf(words), tester.keyspace, 0);
}

/** Lists all elements that existed, all that will be added, and some that never exist. */
const named = (prefix: string): TestArgument[] =>
  Array.from({ length: COUNT + 9 }, (_, at) => [`${prefix}${at}`, `new${at}`]).flat();

const READS: readonly (readonly [string, ...TestArgument[]])[] = [
  ["hgetall", "hash"],
  ["hkeys", "hash"],
  ["hvals", "hash"],
  ["smembers", "set"],
  ["lrange", "list", 0, -1],
  ["lrange", "list", 77, 15_000],
  ["zrange", "zset", 5, -5],
  ["zrange", "zset", 0, -1, "rev", "withscores"],
  ["zrevrange", "zset", 3, 19_000],
  ["zrangebyscore", "zset", "(7", "+inf", "withscores", "limit", 3, 12_000],
  ["xrange", "stream", "-", "+"],
  ["xrange", "stream", "300", "+", "count", 12_000],
  ["xrevrange", "stream", "19000", "-"],
  ["hmget", "hash", ...named("f")],
  ["smismember", "set", ...named("m")],
  ["zmscore", "zset", ...named("m")],
  ["geopos", "zset", ...named("m")],
  ["geohash", "zset", ...named("m")],
];

/** A running stepwise read, together with its expected reply. */
class RunningRead {
  readonly #read: LongRead;
  readonly #expected: string;
  readonly #head = new RespWriter();
  readonly #elements = new RespWriter();

  constructor(
    tester: CommandTester,
    name: string,
    words: readonly TestArgument[],
    protocol: number,
  ) {
    this.#head.protocol = this.#elements.protocol = protocol;
    this.#expected = replyOf(tester, name, words, protocol);
    this.#read = appliedCommands.byName(name)!.long!.begin(tester.context, argsOf(words));
  }

  step(): boolean {
    return this.#read.step(this.#elements);
  }

  /** Whether the reply is the expected one. */
  finish(): boolean {
    this.#read.head(this.#head);
    this.#read.release();
    const reply = Buffer.concat([this.#head.take(), this.#elements.take()]);
    return reply.toString("latin1") === this.#expected;
  }
}

describe("a stepwise read of one collection returns the value as of its start", () => {
  const rows = READS.map((words) => ({ words, title: words.slice(0, 9).join(" ") }));

  test.each(rows)("$title", ({ words: [name, ...words] }) => {
    const key = String(words[0]);
    const tester = new CommandTester();
    fill(tester, key);
    if (key === "hash") expireFields(tester);
    expect(isLong(tester, name, words)).toBe(true);
    const first = new RunningRead(tester, name, words, 2);
    first.step();
    change(tester, key, 1);
    const second = new RunningRead(tester, name, words, 3);
    let round = 2;
    for (; second.step(); round++) {
      first.step();
      change(tester, key, round);
    }
    expect(round).toBeGreaterThanOrEqual(4);
    const { nodes } = tester.keyspace.store;
    expect(nodes.heldBytes).toBeGreaterThan(0);
    expect([first.finish(), second.finish()]).toEqual([true, true]);
    expect([nodes.heldBytes, nodes.frozenGeneration]).toEqual([0, 0]);
  });
});

describe("detection of long reads", () => {
  const tester = new CommandTester();
  beforeAll(() => {
    for (const key of ["list", "zset", "stream"]) fill(tester, key);
  });

  test.each([
    { words: ["lrange", "list", 0, limits.longReadKeys], expected: true },
    { words: ["lrange", "list", 1, limits.longReadKeys], expected: false },
    { words: ["lrange", "list", "a", -1], expected: false },
    { words: ["lrange", "none", 0, -1], expected: false },
    { words: ["hgetall", "stream"], expected: false },
    { words: ["hmget", "stream", "f"], expected: false },
    { words: ["zmscore", "none", "m"], expected: false },
    { words: ["zrange", "zset", 0, 10], expected: false },
    { words: ["zrange", "zset", 0, -1, "what"], expected: false },
    { words: ["xrange", "stream", "-", "+", "count", 100], expected: false },
    { words: ["xrange", "stream", "x", "+"], expected: false },
  ])("$words: $expected", ({ words: [name, ...words], expected }) => {
    expect(isLong(tester, String(name), words)).toBe(expected);
  });

  test("does not treat a few large elements as a long read", () => {
    tester.run("hset", "big", "field", "x".repeat(100_000));
    expect(isLong(tester, "hgetall", ["big"])).toBe(false);
  });
});

test.each([
  ["", false],
  ["m", true],
])("a small set of members like '%s100' is read in steps: %s", (prefix, expected) => {
  changeLimits({ longReadKeys: 5 });
  onTestFinished(() => changeLimits({}));
  const tester = new CommandTester();
  tester.run("sadd", "set", ...Array.from({ length: 500 }, (_, at) => `${prefix}${1e15 + at}`));
  expect(isLong(tester, "smembers", ["set"])).toBe(expected);
});
