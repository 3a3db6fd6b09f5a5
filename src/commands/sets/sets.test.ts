// Tests the basic set commands. The expected replies come from redis-server.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import {
  type CommandCase,
  runLines,
  SYNTAX,
  NOT_INTEGER,
  WRONG_TYPE,
} from "../testing/run-lines.ts";
import { RecordedSet } from "../testing/reply-recorder.ts";

const NOT_POSITIVE = "-ERR value is out of range, must be positive";
const BOUNDS =
  "-ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";
const ODD_NAMES = ["", "__proto__", "\0", "\r\n", "constructor", "\xff\xfe", "x".repeat(5000)];

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

function membersOf(key: string): string[] {
  return ((tester.run("smembers", key) as RecordedSet).members as string[]).toSorted();
}

describe("SADD, SREM, SISMEMBER, SMISMEMBER, SCARD, SMEMBERS", () => {
  const cases: Record<string, CommandCase[]> = {
    "count added and removed members": [
      ["SADD s a b a c", 3],
      ["SADD s a d", 1],
      ["SCARD s", 4],
      ["TYPE s", "+set"],
      ["SISMEMBER s a", 1],
      ["SISMEMBER s x", 0],
      ["SMISMEMBER s a x d a", [1, 0, 1, 1]],
      ["SREM s a a x", 1],
      ["SREM s b c d b", 3],
      ["EXISTS s", 0],
    ],
    "a missing key is an empty set": [
      ["SREM none a", 0],
      ["SCARD none", 0],
      ["SISMEMBER none a", 0],
      ["SMISMEMBER none a b", [0, 0]],
      ["SMEMBERS none", new RecordedSet([])],
      ["SPOP none", null],
      ["SPOP none 3", new RecordedSet([])],
      ["SRANDMEMBER none", null],
      ["SRANDMEMBER none 3", []],
      ["SRANDMEMBER none -3", []],
      ["SSCAN none 0 COUNT 0", ["0", []]],
      ["EXISTS none", 0],
    ],
    arity: [
      ["SADD s", "-ERR wrong number of arguments for 'sadd' command"],
      ["SMEMBERS s t", "-ERR wrong number of arguments for 'smembers' command"],
      ["SMOVE s t", "-ERR wrong number of arguments for 'smove' command"],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );

  test("accept arbitrary bytes as members", () => {
    expect(tester.run("sadd", "s", ...ODD_NAMES)).toBe(ODD_NAMES.length);
    expect(tester.run("smismember", "s", ...ODD_NAMES)).toEqual(ODD_NAMES.map(() => 1));
    expect(membersOf("s")).toEqual(ODD_NAMES.toSorted());
    for (const name of ODD_NAMES) expect(tester.run("smove", "s", name, name)).toBe(1);
    for (const name of ODD_NAMES) expect(membersOf(name)).toEqual([name]);
    expect(tester.run("exists", "s")).toBe(0);
  });
});

describe("SMOVE", () => {
  const cases: Record<string, CommandCase[]> = {
    "moves a member to an existing or a new set": [
      ["SADD s a b", 2],
      ["SMOVE s t a", 1],
      ["SMOVE s t a", 0],
      ["SMOVE s t b", 1],
      ["EXISTS s", 0],
      ["SCARD t", 2],
    ],
    "accepts a member that the destination contains": [
      ["SADD s a", 1],
      ["SADD t a", 1],
      ["SMOVE s t a", 1],
      ["EXISTS s", 0],
      ["SCARD t", 1],
    ],
    "to the same set": [
      ["SADD s a", 1],
      ["SMOVE s s a", 1],
      ["SMOVE s s x", 0],
      ["SCARD s", 1],
    ],
    "checks the types when there is a source": [
      ["SET x 1", "+OK"],
      ["SADD s a", 1],
      ["SMOVE none x a", 0],
      ["SMOVE x none a", WRONG_TYPE],
      ["SMOVE s x nope", WRONG_TYPE],
      ["SISMEMBER s a", 1],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("SPOP and SRANDMEMBER", () => {
  const names = Array.from({ length: 500 }, (_, place) => `n${place}`);

  test("SPOP removes exactly the members that it returns", () => {
    tester.run("sadd", "s", ...names);
    const left = new Set(names);
    for (const count of [1, 0, 3, 100, 350]) {
      const { members } = tester.run("spop", "s", count) as RecordedSet;
      expect(members).toHaveLength(count);
      for (const member of members) expect(left.delete(member as string)).toBe(true);
      expect(membersOf("s")).toEqual([...left].toSorted());
    }
    const one = tester.run("spop", "s") as string;
    expect(left.delete(one)).toBe(true);
    const { members } = tester.run("spop", "s", "9223372036854775807") as RecordedSet;
    expect((members as string[]).toSorted()).toEqual([...left].toSorted());
    expect(tester.run("exists", "s")).toBe(0);
  });

  test("SPOP deletes the key with the last member", () => {
    tester.run("sadd", "s", "a");
    expect(
      runLines(tester, [
        ["SPOP s", "a"],
        ["EXISTS s", 0],
      ]),
    ).toEqual([]);
  });

  test("SRANDMEMBER removes nothing, and repeats members only with a negative count", () => {
    tester.run("sadd", "s", ...names);
    for (const count of [1, 10, 400, 600]) {
      const some = tester.run("srandmember", "s", count) as string[];
      expect(new Set(some).size).toBe(Math.min(count, names.length));
    }
    const many = tester.run("srandmember", "s", "-1000") as string[];
    expect(many).toHaveLength(1000);
    for (const name of many) expect(names).toContain(name);
    expect(names).toContain(tester.run("srandmember", "s"));
    expect(tester.run("scard", "s")).toBe(names.length);
  });

  const cases: Record<string, CommandCase[]> = {
    "extreme counts": [
      ["SADD s a", 1],
      ["SPOP s 0", new RecordedSet([])],
      ["SPOP s -1", NOT_POSITIVE],
      ["SPOP s x", NOT_POSITIVE],
      ["SPOP s 01", NOT_POSITIVE],
      ["SPOP s 9223372036854775808", NOT_POSITIVE],
      ["SPOP s 1 2", SYNTAX],
      ["SRANDMEMBER s 0", []],
      ["SRANDMEMBER s 9223372036854775807", ["a"]],
      ["SRANDMEMBER s -3", ["a", "a", "a"]],
      ["SRANDMEMBER s x", NOT_INTEGER],
      ["SRANDMEMBER s 9223372036854775808", NOT_INTEGER],
      ["SRANDMEMBER s -9223372036854775807", "-ERR value is out of range"],
      ["SRANDMEMBER s -9223372036854775808", BOUNDS],
      ["SRANDMEMBER s 1 2", SYNTAX],
    ],
    "precedence of errors": [
      ["SET x 1", "+OK"],
      ["SPOP x -1", NOT_POSITIVE],
      ["SPOP x 1 2", SYNTAX],
      ["SRANDMEMBER x y", NOT_INTEGER],
      ["SRANDMEMBER x 1 2", SYNTAX],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

test("SSCAN returns all members", () => {
  const names = Array.from({ length: 1000 }, (_, place) => `n${place}`);
  tester.run("sadd", "s", ...names);
  const seen: string[] = [];
  let cursor = "0";
  do {
    const [next, some] = tester.run("sscan", "s", cursor, "COUNT", "50") as [string, string[]];
    seen.push(...some);
    cursor = next;
  } while (cursor !== "0");
  expect(seen.toSorted()).toEqual(names.toSorted());
  tester.run("sadd", "t", "a", "b");
  expect(
    runLines(tester, [
      ["SSCAN t 0 MATCH b", ["0", ["b"]]],
      ["SSCAN t 0 NOVALUES", SYNTAX],
      ["SSCAN t x", "-ERR invalid cursor"],
    ]),
  ).toEqual([]);
});

test.each([
  "SADD s a",
  "SREM s a",
  "SISMEMBER s a",
  "SMISMEMBER s a",
  "SCARD s",
  "SMEMBERS s",
  "SPOP s",
  "SPOP s 0",
  "SRANDMEMBER s",
  "SRANDMEMBER s 0",
  "SSCAN s 0 COUNT 0",
])("%s rejects a string key", (line) => {
  expect(
    runLines(tester, [
      ["SET s 1", "+OK"],
      [line, WRONG_TYPE],
      ["GET s", "1"],
    ]),
  ).toEqual([]);
});
