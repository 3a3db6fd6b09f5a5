// Tests the commands that push, pop and move list elements. The expected replies come from
// redis-server.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { type CommandCase, runLines, SYNTAX, WRONG_TYPE } from "../testing/run-lines.ts";
import { NIL_ARRAY } from "../testing/reply-recorder.ts";

const NOT_POSITIVE = "-ERR value is out of range, must be positive";
const BAD_KEY_COUNT = "-ERR numkeys should be greater than 0";
const BAD_COUNT = "-ERR count should be greater than 0";
const NO_TIMEOUT = "-ERR timeout is not a float or out of range";
const INT64_MAX = "9223372036854775807";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

describe("LPUSH, RPUSH, LPUSHX, RPUSHX", () => {
  const cases: Record<string, CommandCase[]> = {
    "count the elements": [
      ["LPUSH l a", 1],
      ["RPUSH l b c", 3],
      ["LPUSH l x y", 5],
      ["LRANGE l 0 -1", ["y", "x", "a", "b", "c"]],
      ["LPUSHX l z", 6],
      ["RPUSHX l 1 2", 8],
      ["LRANGE l 0 -1", ["z", "y", "x", "a", "b", "c", "1", "2"]],
    ],
    "the X variants do not create a list": [
      ["LPUSHX l a", 0],
      ["RPUSHX l a b", 0],
      ["EXISTS l", 0],
    ],
    "accept arbitrary bytes": [
      [["RPUSH", "__proto__", "", "__proto__", "a\0b", "\r\n", "\xff"], 5],
      ["LRANGE __proto__ 0 -1", ["", "__proto__", "a\0b", "\r\n", "\xff"]],
      [["RPUSH", "", "x"], 1],
      [["LRANGE", "", 0, -1], ["x"]],
    ],
    "preserve the TTL": [
      ["RPUSH l a", 1],
      ["EXPIRE l 10", 1],
      ["RPUSH l b", 2],
      ["TTL l", 10],
    ],
    "reject a string key": [
      ["SET s v", "+OK"],
      ["LPUSH s a", WRONG_TYPE],
      ["RPUSHX s a", WRONG_TYPE],
      ["GET s", "v"],
    ],
    arity: [
      ["LPUSH l", "-ERR wrong number of arguments for 'lpush' command"],
      ["RPUSHX l", "-ERR wrong number of arguments for 'rpushx' command"],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("LPOP and RPOP", () => {
  const cases: Record<string, CommandCase[]> = {
    "pop one element": [
      ["RPUSH l a b c", 3],
      ["LPOP l", "a"],
      ["RPOP l", "c"],
      ["LPOP l", "b"],
      ["EXISTS l", 0],
      ["LPOP l", null],
      ["RPOP l", null],
    ],
    "pop several elements": [
      ["RPUSH l a b c d e f", 6],
      ["LPOP l 2", ["a", "b"]],
      ["RPOP l 2", ["f", "e"]],
      ["LPOP l 0", []],
      [`RPOP l ${INT64_MAX}`, ["d", "c"]],
      ["EXISTS l", 0],
      ["LPOP l 1", NIL_ARRAY],
      ["RPOP l 0", NIL_ARRAY],
    ],
    "reject invalid counts": [
      ...["-1", "x", '""', "01", "1.0", "+1", "9223372036854775808", "-9223372036854775808"].map(
        (count): CommandCase => [`LPOP none ${count}`, NOT_POSITIVE],
      ),
      [["RPOP", "none", " 1"], NOT_POSITIVE],
      ["LPOP l 1 2", "-ERR wrong number of arguments for 'lpop' command"],
      ["RPOP l x 2", "-ERR wrong number of arguments for 'rpop' command"],
    ],
    "reject a string key": [
      ["SET s v", "+OK"],
      ["LPOP s", WRONG_TYPE],
      ["RPOP s 0", WRONG_TYPE],
      ["RPOP s -1", NOT_POSITIVE],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("LMPOP", () => {
  const cases: Record<string, CommandCase[]> = {
    "pops from the first non-empty list": [
      ["RPUSH b 1 2 3 4 5", 5],
      ["RPUSH c 6", 1],
      ["LMPOP 3 a b c LEFT", ["b", ["1"]]],
      ["LMPOP 2 c b right", ["c", ["6"]]],
      ["LMPOP 2 c b RIGHT COUNT 2", ["b", ["5", "4"]]],
      [`LMPOP 1 b Left count ${INT64_MAX}`, ["b", ["2", "3"]]],
      ["EXISTS b c", 0],
      ["LMPOP 2 b c LEFT", NIL_ARRAY],
    ],
    "stops at another type": [
      ["SET s v", "+OK"],
      ["RPUSH l a", 1],
      ["LMPOP 2 s l LEFT", WRONG_TYPE],
      ["LMPOP 2 l s LEFT", ["l", ["a"]]],
      ["LMPOP 2 l s LEFT", WRONG_TYPE],
    ],
    "validates the arguments before the keys": [
      ["SET s v", "+OK"],
      ...["0", "-1", "x", "01", "1.5", "9223372036854775808", `-${INT64_MAX}`].map(
        (count): CommandCase => [`LMPOP ${count} s LEFT`, BAD_KEY_COUNT],
      ),
      ["LMPOP 2 s LEFT", SYNTAX],
      [`LMPOP ${INT64_MAX} s LEFT`, SYNTAX],
      ["LMPOP 1 s UP", SYNTAX],
      ["LMPOP 1 LEFT s", SYNTAX],
      ["LMPOP 1 s LEFT COUNT", SYNTAX],
      ["LMPOP 1 s LEFT FOO 1", SYNTAX],
      ["LMPOP 1 s LEFT COUNT 1 COUNT 1", SYNTAX],
      ["LMPOP 1 s LEFT COUNT 1 x", SYNTAX],
      ["LMPOP 1 s LEFT COUNT 0 x", BAD_COUNT],
      ["LMPOP 1 s LEFT COUNT -1", BAD_COUNT],
      ["LMPOP 1 s LEFT COUNT x", BAD_COUNT],
      ["LMPOP 1 s LEFT COUNT 9223372036854775808", BAD_COUNT],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

describe("LMOVE and RPOPLPUSH", () => {
  const cases: Record<string, CommandCase[]> = {
    "between two lists": [
      ["RPUSH a 1 2 3 4 5", 5],
      ["LMOVE a b LEFT RIGHT", "1"],
      ["LMOVE a b left left", "2"],
      ["LMOVE a b RIGHT LEFT", "5"],
      ["LMOVE a b RIGHT RIGHT", "4"],
      ["RPOPLPUSH a b", "3"],
      ["EXISTS a", 0],
      ["LRANGE b 0 -1", ["3", "5", "2", "1", "4"]],
      ["LMOVE a b LEFT LEFT", null],
      ["RPOPLPUSH a b", null],
    ],
    "within one list": [
      ["RPUSH a 1 2 3", 3],
      ["LMOVE a a LEFT RIGHT", "1"],
      ["LRANGE a 0 -1", ["2", "3", "1"]],
      ["RPOPLPUSH a a", "1"],
      ["LRANGE a 0 -1", ["1", "2", "3"]],
      ["LMOVE a a LEFT LEFT", "1"],
      ["LMOVE a a RIGHT RIGHT", "3"],
      ["LRANGE a 0 -1", ["1", "2", "3"]],
    ],
    "a single element keeps its key and expiry": [
      ["RPUSH a 1", 1],
      ["EXPIRE a 10", 1],
      ["LMOVE a a LEFT RIGHT", "1"],
      ["RPOPLPUSH a a", "1"],
      ["LMOVE a a RIGHT RIGHT", "1"],
      ["TTL a", 10],
      ["LRANGE a 0 -1", ["1"]],
    ],
    "other types": [
      ["SET s v", "+OK"],
      ["LMOVE none s LEFT LEFT", null],
      ["LMOVE s l LEFT LEFT", WRONG_TYPE],
      ["RPUSH l 1", 1],
      ["LMOVE l s LEFT LEFT", WRONG_TYPE],
      ["RPOPLPUSH l s", WRONG_TYPE],
      ["RPOPLPUSH s s", WRONG_TYPE],
      ["LRANGE l 0 -1", ["1"]],
    ],
    "reject invalid directions": [
      ["LMOVE none b UP LEFT", SYNTAX],
      ["LMOVE none b LEFT LEFTX", SYNTAX],
      [["LMOVE", "none", "b", "LEFT", ""], SYNTAX],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );

  test.each([0, 1, 127, 128, 1024, 4095, 4096, 4097, 100_000])(
    "move an element of %d bytes between packed lists and between trees",
    (length) => {
      const element = "e".repeat(length);
      for (const others of [[], ["o"], Array.from({ length: 900 }, (_, at) => String(at))]) {
        tester = new CommandTester();
        const lines: CommandCase[] = [
          [["RPUSH", "a", ...others, element], others.length + 1],
          [["RPUSH", "b", ...others, "last"], others.length + 1],
          ["LMOVE a b RIGHT LEFT", element],
          ["LMOVE b b LEFT RIGHT", element],
          ["LINDEX b -1", element],
          ["LLEN a", others.length],
          ["LRANGE b 0 -1", [...others, "last", element]],
        ];
        expect(runLines(tester, lines)).toEqual([]);
      }
    },
  );
});

describe("blocking commands when they cannot block, as in MULTI", () => {
  const cases: Record<string, CommandCase[]> = {
    "BLPOP and BRPOP": [
      ["RPUSH b 1 2 3", 3],
      ["BLPOP a b c 0", ["b", "1"]],
      ["BRPOP a b c 0.5", ["b", "3"]],
      ["BLPOP b b 1e3", ["b", "2"]],
      ["BLPOP b 0", NIL_ARRAY],
      ["BRPOP a b 0.01", NIL_ARRAY],
      ["BLPOP 0", "-ERR wrong number of arguments for 'blpop' command"],
    ],
    BLMPOP: [
      ["RPUSH b 1 2 3", 3],
      ["BLMPOP 0 2 a b LEFT", ["b", ["1"]]],
      ["BLMPOP 0.5 2 a b RIGHT COUNT 5", ["b", ["3", "2"]]],
      ["BLMPOP 1 2 a b LEFT", NIL_ARRAY],
    ],
    "BLMOVE and BRPOPLPUSH": [
      ["RPUSH a 1 2", 2],
      ["BLMOVE a b LEFT RIGHT 0", "1"],
      ["BRPOPLPUSH a b 0", "2"],
      ["LRANGE b 0 -1", ["2", "1"]],
      ["BLMOVE a b LEFT RIGHT 0", null],
      ["BRPOPLPUSH a b 1.5", null],
    ],
    "other types": [
      ["SET s v", "+OK"],
      ["RPUSH l 1", 1],
      ["BLPOP none s l 0", WRONG_TYPE],
      ["BLMPOP 0 2 s l LEFT", WRONG_TYPE],
      ["BLMOVE s l LEFT LEFT 0", WRONG_TYPE],
      ["BLMOVE l s LEFT LEFT 0", WRONG_TYPE],
      ["BLMOVE none s LEFT LEFT 0", null],
      ["BRPOPLPUSH l s 0", WRONG_TYPE],
      ["LLEN l", 1],
    ],
    "validate the timeout after the other arguments and before the keys": [
      ["SET s v", "+OK"],
      ["BLPOP s x", NO_TIMEOUT],
      ["BRPOP s -1", "-ERR timeout is negative"],
      ["BLPOP s 1e300", "-ERR timeout is out of range"],
      ["BLMOVE s b LEFT UP x", SYNTAX],
      ["BLMOVE s b LEFT LEFT x", NO_TIMEOUT],
      ["BRPOPLPUSH s b x", NO_TIMEOUT],
      ["BLMPOP x 0 s LEFT", BAD_KEY_COUNT],
      ["BLMPOP x 1 s UP", SYNTAX],
      ["BLMPOP x 1 s LEFT COUNT 0", BAD_COUNT],
      ["BLMPOP x 1 s LEFT", NO_TIMEOUT],
      [`BLMPOP 0 ${INT64_MAX} s LEFT`, SYNTAX],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});
