// Tests the commands that read, search and edit the contents of a list. The expected replies come
// from redis-server.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester, type TestArgument } from "../testing/command-tester.ts";
import {
  type CommandCase,
  runLines,
  SYNTAX,
  NOT_INTEGER,
  WRONG_TYPE,
} from "../testing/run-lines.ts";
import { NIL_ARRAY } from "../testing/reply-recorder.ts";

const BAD_INDEX = "-ERR index out of range";

const INVALID_INTEGERS: readonly TestArgument[] = [
  ...["", " 1", "1 ", "x", "01", "-0", "+1", "1.0", "1e3", "1\0"],
  ...["9223372036854775808", "-9223372036854775809", "9".repeat(100)],
];
/** Positive and negative indexes that are out of range for any list. */
const HUGE_INDEXES = ["2147483648", "9007199254740993", "9223372036854775807"];
const HUGE_NEGATIVE_INDEXES = ["-2147483649", "-9007199254740993", "-9223372036854775808"];

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.run("rpush", "l", "a", "b", "c", "b", "d");
  tester.run("set", "s", "v");
});

describe("LLEN", () => {
  const cases: Record<string, CommandCase[]> = {
    "returns the length, or 0 for a missing key": [
      ["LLEN l", 5],
      ["LLEN none", 0],
      ["LLEN s", WRONG_TYPE],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("LINDEX and LSET", () => {
  const cases: Record<string, CommandCase[]> = {
    "from both ends": [
      ["LINDEX l 0", "a"],
      ["LINDEX l 4", "d"],
      ["LINDEX l -1", "d"],
      ["LINDEX l -5", "a"],
      ["LSET l 0 A", "+OK"],
      ["LSET l -1 D", "+OK"],
      [["LSET", "l", -3, ""], "+OK"],
      ["LRANGE l 0 -1", ["A", "b", "", "b", "D"]],
    ],
    "beyond the ends": ["5", "-6", ...HUGE_INDEXES, ...HUGE_NEGATIVE_INDEXES].flatMap(
      (index): CommandCase[] => [
        [`LINDEX l ${index}`, null],
        [`LSET l ${index} x`, BAD_INDEX],
      ],
    ),
    "no integer": INVALID_INTEGERS.flatMap((index): CommandCase[] => [
      [["LINDEX", "l", index], NOT_INTEGER],
      [["LSET", "l", index, "x"], NOT_INTEGER],
    ]),
    "check the key before the index": [
      ["LINDEX none x", null],
      ["LSET none x v", "-ERR no such key"],
      ["LINDEX s x", WRONG_TYPE],
      ["LSET s x v", WRONG_TYPE],
    ],
    "preserve the TTL": [
      ["EXPIRE l 10", 1],
      ["LSET l 0 x", "+OK"],
      ["TTL l", 10],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("LRANGE", () => {
  const whole = ["a", "b", "c", "b", "d"];
  const cases: Record<string, CommandCase[]> = {
    "between two indexes": [
      ["LRANGE l 0 -1", whole],
      ["LRANGE l 1 3", ["b", "c", "b"]],
      ["LRANGE l -2 -1", ["b", "d"]],
      ["LRANGE l 2 2", ["c"]],
      ["LRANGE l 3 1", []],
      ["LRANGE l 5 9", []],
      ["LRANGE l -9 -6", []],
      ["LRANGE none 0 -1", []],
    ],
    "beyond the ends": HUGE_NEGATIVE_INDEXES.flatMap((first): CommandCase[] =>
      HUGE_INDEXES.flatMap((last): CommandCase[] => [
        [`LRANGE l ${first} ${last}`, whole],
        [`LRANGE l ${last} ${first}`, []],
        [`LRANGE l ${first} ${first}`, []],
        [`LRANGE l ${last} ${last}`, []],
      ]),
    ),
    "checks indexes first": INVALID_INTEGERS.flatMap((index): CommandCase[] => [
      [["LRANGE", "none", index, 0], NOT_INTEGER],
      [["LRANGE", "s", 0, index], NOT_INTEGER],
    ]),
    "another type": [["LRANGE s 0 -1", WRONG_TYPE]],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("LPOS", () => {
  const cases: Record<string, CommandCase[]> = {
    "one match": [
      ["LPOS l b", 1],
      ["LPOS l x", null],
      ["LPOS none b", null],
      [["LPOS", "l", ""], null],
    ],
    RANK: [
      ["LPOS l b RANK 2", 3],
      ["LPOS l b rank 3", null],
      ["LPOS l b RANK -1", 3],
      ["LPOS l b RANK -2", 1],
      ["LPOS l b RANK 9223372036854775807", null],
      ["LPOS l b RANK -9223372036854775807", null],
    ],
    COUNT: [
      ["LPOS l b COUNT 0", [1, 3]],
      ["LPOS l b COUNT 1", [1]],
      ["LPOS l b COUNT 9223372036854775807", [1, 3]],
      ["LPOS l b RANK -1 COUNT 0", [3, 1]],
      ["LPOS l b RANK 2 COUNT 5", [3]],
      ["LPOS l x COUNT 1", []],
      ["LPOS none b COUNT 1", []],
    ],
    MAXLEN: [
      ["LPOS l b MAXLEN 1", null],
      ["LPOS l b MAXLEN 2", 1],
      ["LPOS l b MAXLEN 0", 1],
      ["LPOS l b COUNT 0 MAXLEN 3", [1]],
      ["LPOS l b COUNT 0 MAXLEN 3 RANK -1", [3]],
      ["LPOS l d MAXLEN 1 RANK -1", 4],
      ["LPOS l b COUNT 0 MAXLEN 9223372036854775807", [1, 3]],
    ],
    "the last option wins": [["LPOS l b COUNT 1 COUNT 0 RANK 9 RANK 1", [1, 3]]],
    "validates the options before the key": [
      ["LPOS s b FOO 1", SYNTAX],
      ["LPOS s b RANK", SYNTAX],
      ["LPOS s b RANK 1 COUNT", SYNTAX],
      ...INVALID_INTEGERS.flatMap((value): CommandCase[] => [
        [["LPOS", "s", "b", "RANK", value], NOT_INTEGER],
        [["LPOS", "s", "b", "COUNT", value], "-ERR COUNT can't be negative"],
        [["LPOS", "s", "b", "MAXLEN", value], "-ERR MAXLEN can't be negative"],
      ]),
      ["LPOS s b COUNT -1", "-ERR COUNT can't be negative"],
      ["LPOS s b MAXLEN -9223372036854775808", "-ERR MAXLEN can't be negative"],
      [
        "LPOS s b RANK 0",
        "-ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or " +
          "use negative to start from the end of the list",
      ],
      [
        "LPOS s b RANK -9223372036854775808",
        "-ERR value is out of range, value must between -9223372036854775807 and " +
          "9223372036854775807",
      ],
      ["LPOS s b COUNT 1", WRONG_TYPE],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("LINSERT", () => {
  const cases: Record<string, CommandCase[]> = {
    "inserts next to the first match": [
      ["LINSERT l BEFORE b x", 6],
      ["LINSERT l after b y", 7],
      ["LINSERT l BEFORE a first", 8],
      ["LINSERT l AFTER d last", 9],
      ["LRANGE l 0 -1", ["first", "a", "x", "b", "y", "c", "b", "d", "last"]],
    ],
    "without a pivot, without a key": [
      ["LINSERT l BEFORE x y", -1],
      ["LINSERT none BEFORE x y", 0],
      ["EXISTS none", 0],
      ["LLEN l", 5],
    ],
    "rejects invalid arguments": [
      ["LINSERT none MIDDLE a b", SYNTAX],
      [["LINSERT", "s", "", "a", "b"], SYNTAX],
      ["LINSERT s BEFORE a b", WRONG_TYPE],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("LREM", () => {
  const cases: Record<string, CommandCase[]> = {
    "removes all, the first or the last matches": [
      ["RPUSH l b", 6],
      ["LREM l 1 b", 1],
      ["LRANGE l 0 -1", ["a", "c", "b", "d", "b"]],
      ["LREM l -1 b", 1],
      ["LRANGE l 0 -1", ["a", "c", "b", "d"]],
      ["LREM l 0 b", 1],
      ["LREM l 0 b", 0],
      ["LRANGE l 0 -1", ["a", "c", "d"]],
    ],
    "deletes the key with its last element": [
      ["RPUSH k x x x", 3],
      ["LREM k 0 x", 3],
      ["EXISTS k", 0],
      ["RPUSH k x x x", 3],
      ["LREM k -9 x", 3],
      ["EXISTS k", 0],
    ],
    "extreme counts": [...HUGE_INDEXES, ...HUGE_NEGATIVE_INDEXES].flatMap(
      (count): CommandCase[] => [
        ["RPUSH k x y x", 3],
        [`LREM k ${count} x`, 2],
        ["LPOP k 9", ["y"]],
      ],
    ),
    "checks the count before the key": [
      ...INVALID_INTEGERS.map((count): CommandCase => [["LREM", "s", count, "x"], NOT_INTEGER]),
      ["LREM s 0 x", WRONG_TYPE],
      ["LREM none 0 x", 0],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("LTRIM", () => {
  const cases: Record<string, CommandCase[]> = {
    "keeps what is between two indexes": [
      ["LTRIM l 0 -1", "+OK"],
      ["LLEN l", 5],
      ["LTRIM l 1 -2", "+OK"],
      ["LRANGE l 0 -1", ["b", "c", "b"]],
      ["LTRIM l -2 99", "+OK"],
      ["LRANGE l 0 -1", ["c", "b"]],
      ["LTRIM l 0 0", "+OK"],
      ["LRANGE l 0 -1", ["c"]],
      ["LTRIM none 0 -1", "+OK"],
    ],
    "deletes the key if nothing remains": ["1 0", "5 9", "-9 -6"].flatMap(
      (range): CommandCase[] => [
        ["RPUSH k a b c d e", 5],
        [`LTRIM k ${range}`, "+OK"],
        ["EXISTS k", 0],
      ],
    ),
    "beyond the ends": HUGE_NEGATIVE_INDEXES.flatMap((first): CommandCase[] =>
      HUGE_INDEXES.flatMap((last): CommandCase[] => [
        [`LTRIM l ${first} ${last}`, "+OK"],
        ["LLEN l", 5],
        ["RPUSH k a", 1],
        [`LTRIM k ${last} ${first}`, "+OK"],
        ["EXISTS k", 0],
      ]),
    ),
    "checks indexes first": [
      ...INVALID_INTEGERS.flatMap((index): CommandCase[] => [
        [["LTRIM", "none", index, 0], NOT_INTEGER],
        [["LTRIM", "s", 0, index], NOT_INTEGER],
      ]),
      ["LTRIM s 0 -1", WRONG_TYPE],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("WATCH", () => {
  test.each<[line: string, isChange: boolean]>([
    ["lset l 0 a", true],
    ["ltrim l 0 -1", true],
    ["lmove l l LEFT LEFT", true],
    ["lrem l 1 a", true],
    ["lpop l 2", true],
    ["linsert l BEFORE a x", true],
    ["lrem l 0 x", false],
    ["linsert l BEFORE x y", false],
    ["lpop l 0", false],
    ["lset l 9 a", false],
    ["lpushx none a", false],
    ["lrange l 0 -1", false],
  ])("%s counts as a change: %s", (line, isChange) => {
    tester.run("expire", "l", 10);
    const watched = tester.watch("l", "none");
    const [name = "", ...words] = line.split(" ");
    tester.run(name, ...words);
    expect(tester.exec(watched, ["ttl", "l"])).toEqual(isChange ? NIL_ARRAY : [10]);
    expect(tester.run("ttl", "l")).toBe(10);
  });
});
