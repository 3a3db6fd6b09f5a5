// Tests ZRANDMEMBER and ZSCAN, and compares large sorted sets with a model after random commands.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { caseRunner, SYNTAX, NOT_INTEGER, WRONG_TYPE } from "../testing/run-lines.ts";

const OUT_OF_RANGE = "-ERR value is out of range";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
  tester.run("zadd", "z", 1, "a", 2, "b", 3, "c");
  tester.run("set", "s", "v");
});

const testCases = caseRunner(() => tester);

describe("ZRANDMEMBER", () => {
  testCases({
    "returns all members if the count is large enough": [
      ["ZRANDMEMBER z 3", ["a", "b", "c"]],
      ["ZRANDMEMBER z 9223372036854775807", ["a", "b", "c"]],
      ["ZRANDMEMBER z 5 withscores", ["a", "1", "b", "2", "c", "3"]],
      ["ZRANDMEMBER z 0", []],
    ],
    "returns nothing for a missing key": [
      ["ZRANDMEMBER none", null],
      ["ZRANDMEMBER none 3", []],
      ["ZRANDMEMBER none -3 WITHSCORES", []],
    ],
    "rejects invalid arguments": [
      ["ZRANDMEMBER z x", NOT_INTEGER],
      ["ZRANDMEMBER z 1 FOO", SYNTAX],
      ["ZRANDMEMBER z 1 WITHSCORES FOO", SYNTAX],
      [
        "ZRANDMEMBER z -9223372036854775808",
        "-ERR value is out of range, value must between -9223372036854775807 and " +
          "9223372036854775807",
      ],
      ["ZRANDMEMBER z 4611686018427387904 WITHSCORES", OUT_OF_RANGE],
      ["ZRANDMEMBER z -4611686018427387904 WITHSCORES", OUT_OF_RANGE],
      ["ZRANDMEMBER s", WRONG_TYPE],
      ["ZRANDMEMBER s 1", WRONG_TYPE],
    ],
  });

  test("can return every member, and repeats members only with a negative count", () => {
    const seen = new Set<string>();
    for (let draw = 0; draw < 100; draw++) {
      seen.add(tester.run("zrandmember", "z") as string);
      const two = tester.run("zrandmember", "z", 2) as string[];
      expect(new Set(two).size).toBe(2);
    }
    expect([...seen].sort()).toEqual(["a", "b", "c"]);
    const repeated = tester.run("zrandmember", "z", -50) as string[];
    expect([repeated.length, new Set(repeated).size]).toEqual([50, 3]);
  });

  test("returns pairs in RESP3", () => {
    tester.reply.protocol = 3;
    expect(tester.run("zrandmember", "z", 2, "WITHSCORES")).toHaveLength(2);
    const pairs = tester.run("zrandmember", "z", 3, "WITHSCORES");
    expect(pairs).toEqual([
      ["a", "1"],
      ["b", "2"],
      ["c", "3"],
    ]);
  });
});

describe("ZSCAN", () => {
  testCases({
    "returns a small set in one call": [
      ["ZSCAN z 0", ["0", ["a", "1", "b", "2", "c", "3"]]],
      ["ZSCAN z 0 MATCH [ab] COUNT 1", ["0", ["a", "1", "b", "2"]]],
      ["ZSCAN z 0 match x*", ["0", []]],
      ["ZSCAN none 0", ["0", []]],
      ["ZSCAN none 0 COUNT 0", ["0", []]],
      ["ZSCAN z 4294967296", ["0", ["a", "1", "b", "2", "c", "3"]]],
    ],
    "rejects invalid arguments": [
      ["ZSCAN z x", "-ERR invalid cursor"],
      ["ZSCAN s x", "-ERR invalid cursor"],
      ["ZSCAN z 18446744073709551616", "-ERR invalid cursor"],
      ["ZSCAN s 0", WRONG_TYPE],
      ["ZSCAN z 0 COUNT 0", SYNTAX],
      ["ZSCAN z 0 COUNT x", NOT_INTEGER],
      ["ZSCAN z 0 COUNT", SYNTAX],
      ["ZSCAN z 0 TYPE zset", SYNTAX],
    ],
  });

  test("returns each member of a large set once, despite changes during the scan", () => {
    const numbers = Array.from({ length: 1000 }, (_, at) => at);
    tester.run("zadd", "big", ...numbers.flatMap((at) => [at, `member:${at}`]));
    const seen: string[] = [];
    let cursor = "0";
    let calls = 0;
    do {
      const [next, found] = tester.run("zscan", "big", cursor, "COUNT", 50) as [string, string[]];
      for (let at = 0; at < found.length; at += 2) {
        seen.push(found[at]!);
      }
      tester.run("zadd", "big", -calls, `member:${calls}`);
      tester.run("zadd", "big", 1, `other:${calls++}`);
      cursor = next;
    } while (cursor !== "0");
    const members = seen.filter((member) => member.startsWith("member:"));
    expect([members.length, new Set(members).size]).toEqual([1000, 1000]);
  });
});

describe("a large sorted set", () => {
  /** Returns the model's members in sorted set order. */
  function inOrder(model: ReadonlyMap<string, number>): [string, number][] {
    return [...model].sort((left, right) => left[1] - right[1] || (left[0] < right[0] ? -1 : 1));
  }

  test.each([1, 2, 3])("matches a model after random commands (seed %d)", (seed) => {
    let state = seed;
    const below = (bound: number): number => {
      state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
      return Math.floor((state / 2 ** 32) * bound);
    };
    const model = new Map<string, number>();
    for (let step = 0; step < 1500; step++) {
      const member = `member:${below(500)}`;
      const kind = below(40);
      const order = kind < 30 ? [] : inOrder(model);
      let removed: [string, number][] = [];
      if (kind < 30) {
        const score = below(20);
        tester.run("zadd", "big", score, member);
        model.set(member, score);
      } else if (kind < 34) {
        tester.run("zrem", "big", member);
        model.delete(member);
      } else if (kind < 37) {
        const from = below(model.size + 1);
        const count = 1 + below(4);
        tester.run("zremrangebyrank", "big", from, from + count - 1);
        removed = order.slice(from, from + count);
      } else if (kind === 37) {
        tester.run("zremrangebyscore", "big", 19, 20);
        removed = order.filter(([, score]) => score >= 19);
      } else {
        tester.run(kind === 38 ? "zpopmin" : "zpopmax", "big", 2);
        removed = kind === 38 ? order.slice(0, 2) : order.slice(-2);
      }
      for (const [name] of removed) model.delete(name);
    }
    const order = inOrder(model);
    expect(order.length).toBeGreaterThan(150);
    const flat = order.flatMap(([member, score]) => [member, String(score)]);
    expect(tester.run("zrange", "big", 0, -1, "WITHSCORES")).toEqual(flat);
    order.forEach(([member, score], rank) => {
      expect(tester.run("zrank", "big", member, "WITHSCORE")).toEqual([rank, String(score)]);
    });
    const threes = order.filter(([, score]) => score === 3).length;
    expect(tester.run("zcount", "big", 3, 3)).toBe(threes);
  });
});
