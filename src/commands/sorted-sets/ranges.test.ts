// Tests ZRANGE, its variants and ZRANGESTORE. The expected replies are those of Redis.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { runLines, caseRunner, SYNTAX, NOT_INTEGER, WRONG_TYPE } from "../testing/run-lines.ts";

const BAD_SCORES = "-ERR min or max is not a float";
const BAD_MEMBERS = "-ERR min or max not valid string range item";
const LIMIT_OF_RANKS =
  "-ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
const SCORES_OF_MEMBERS = "-ERR syntax error, WITHSCORES not supported in combination with BYLEX";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
  tester.run("zadd", "z", 1, "a", 2, "b", 3, "c", 4, "d");
  tester.run("zadd", "lex", 0, "a", 0, "b", 0, "c", 0, "d");
  tester.run("set", "s", "v");
});

const testCases = caseRunner(() => tester);

describe("lexicographic ranges over unequal scores, as in Redis's small sets", () => {
  beforeEach(() => {
    tester.context.workMax = 1_000_000;
    tester.run("zadd", "m", 1, "c", 2, "a", 3, "d", 4, "b", 5, "e");
  });
  testCases({
    "a to b": [["zrangebylex m [a [b", []]],
    "b to d": [["zrangebylex m [b [d", ["c", "a", "d", "b"]]],
    "d to b": [["zrevrangebylex m [d [b", ["b", "d"]]],
    "with an offset": [["zrangebylex m [b [d LIMIT 2 5", ["d", "b"]]],
    "a count": [["zlexcount m [b (e", 4]],
    "with BYLEX": [["zrange m - [d BYLEX", ["c", "a", "d", "b"]]],
    "in ZRANGESTORE": [
      ["zrangestore to m [b [d BYLEX LIMIT 1 2", 2],
      ["zrange to 0 -1", ["a", "d"]],
    ],
    "in ZREMRANGEBYLEX": [
      ["zremrangebylex m [b (e", 4],
      ["zrange m 0 -1", ["e"]],
    ],
  });
});

test("log entries of feature level 1 do not emulate Redis's listpack scan", () => {
  expect(tester.run("zremrangebylex", "z", "[b", "[d")).toBe(0);
});

describe("rank ranges", () => {
  test.each<[string, string, string[]]>([
    ["0", "-1", ["a", "b", "c", "d"]],
    ["1", "2", ["b", "c"]],
    ["-2", "-1", ["c", "d"]],
    ["-100", "100", ["a", "b", "c", "d"]],
    ["2", "1", []],
    ["4", "9", []],
    ["0", "-5", []],
    ["3", "3", ["d"]],
    ["2147483648", "9007199254740993", []],
    ["-2147483649", "-9007199254740993", []],
    ["-9223372036854775808", "9223372036854775807", ["a", "b", "c", "d"]],
    ["9223372036854775807", "-9223372036854775808", []],
  ])("select ranks %s to %s", (start, stop, members) => {
    expect(tester.run("zrange", "z", start, stop)).toEqual(members);
    const scores = new Map([
      ["a", "1"],
      ["b", "2"],
      ["c", "3"],
      ["d", "4"],
    ]);
    const flat = members.flatMap((member) => [member, scores.get(member)!]);
    expect(tester.run("zrange", "z", start, stop, "withscores")).toEqual(flat);
    const mirrored = new Map([
      ["a", "d"],
      ["b", "c"],
      ["c", "b"],
      ["d", "a"],
    ]);
    const reversed = members.map((member) => mirrored.get(member)!);
    expect(tester.run("zrange", "z", start, stop, "REV")).toEqual(reversed);
    expect(tester.run("zrevrange", "z", start, stop)).toEqual(reversed);
  });

  test.each(["x", "", " 1", "1 ", "+1", "01", "1.0", "9223372036854775808", "inf"])(
    "reject %j as a rank",
    (rank) => {
      for (const words of [
        [rank, "1"],
        ["1", rank],
      ]) {
        expect(runLines(tester, [[["ZRANGE", "z", ...words], NOT_INTEGER]])).toEqual([]);
        expect(runLines(tester, [[["ZREVRANGE", "s", ...words], NOT_INTEGER]])).toEqual([]);
      }
    },
  );
});

describe("score ranges", () => {
  testCases({
    forward: [
      ["ZRANGE z 2 3 BYSCORE", ["b", "c"]],
      ["ZRANGE z (2 +inf byscore", ["c", "d"]],
      ["ZRANGEBYSCORE z -inf (3", ["a", "b"]],
      ["ZRANGEBYSCORE z 3 2", []],
      ["ZRANGEBYSCORE z 1 4 WITHSCORES LIMIT 1 2", ["b", "2", "c", "3"]],
      ["ZRANGEBYSCORE z 1 4 LIMIT 1 -1", ["b", "c", "d"]],
      ["ZRANGEBYSCORE z 1 4 LIMIT 0 0", []],
      ["ZRANGEBYSCORE z 1 4 LIMIT -1 5", []],
      ["ZRANGEBYSCORE z 1 4 LIMIT 9 1", []],
      ["ZRANGEBYSCORE z 1 4 LIMIT 9223372036854775807 9223372036854775807", []],
      ["ZRANGEBYSCORE z 1 4 LIMIT 3 9223372036854775807", ["d"]],
      ["ZRANGEBYSCORE none 1 4", []],
    ],
    backward: [
      ["ZRANGE z 3 2 BYSCORE REV", ["c", "b"]],
      ["ZRANGE z 2 3 BYSCORE REV", []],
      ["ZREVRANGEBYSCORE z +inf (1", ["d", "c", "b"]],
      ["ZREVRANGEBYSCORE z 4 1 LIMIT 1 2", ["c", "b"]],
      ["ZREVRANGEBYSCORE z 4 1 LIMIT 3 -5 WITHSCORES", ["a", "1"]],
    ],
    "rejects invalid arguments": [
      ["ZRANGEBYSCORE z x 1", BAD_SCORES],
      ["ZRANGE z 1 [2 BYSCORE", BAD_SCORES],
      ["ZRANGEBYSCORE z 1 2 LIMIT 0", SYNTAX],
      ["ZRANGEBYSCORE z 1 2 LIMIT x 1", NOT_INTEGER],
      ["ZRANGEBYSCORE z 1 2 LIMIT 0 9223372036854775808", NOT_INTEGER],
      ["ZRANGEBYSCORE z 1 2 BYSCORE", SYNTAX],
      ["ZRANGEBYSCORE z 1 2 REV", SYNTAX],
      ["ZRANGEBYSCORE s x 2", BAD_SCORES],
      ["ZRANGEBYSCORE s 1 2", WRONG_TYPE],
    ],
  });
});

describe("lexicographic ranges", () => {
  testCases({
    "both ways": [
      ["ZRANGE lex [b (d BYLEX", ["b", "c"]],
      ["ZRANGE lex (d [b BYLEX REV", ["c", "b"]],
      ["ZRANGEBYLEX lex - +", ["a", "b", "c", "d"]],
      ["ZRANGEBYLEX lex + -", []],
      ["ZRANGEBYLEX lex - + LIMIT 1 2", ["b", "c"]],
      ["ZREVRANGEBYLEX lex + - LIMIT 1 2", ["c", "b"]],
      ["ZREVRANGEBYLEX lex [c -", ["c", "b", "a"]],
      ["ZRANGEBYLEX lex (a (a", []],
      ["ZRANGEBYLEX lex [a [a", ["a"]],
      ["ZRANGEBYLEX lex ( (b", ["a"]],
    ],
    "rejects invalid arguments": [
      ["ZRANGEBYLEX lex a b", BAD_MEMBERS],
      ["ZRANGE lex - ++ BYLEX", BAD_MEMBERS],
      ["ZRANGE lex - + BYLEX WITHSCORES", SCORES_OF_MEMBERS],
      ["ZRANGEBYLEX lex - + WITHSCORES", SCORES_OF_MEMBERS],
      ["ZRANGE lex - + BYLEX BYSCORE", SYNTAX],
    ],
  });
});

describe("ZRANGE options", () => {
  testCases({
    "LIMIT requires BYSCORE or BYLEX": [
      ["ZRANGE z 0 1 LIMIT 0 1", LIMIT_OF_RANKS],
      ["ZRANGE z 0 1 LIMIT 1 -1", ["a", "b"]],
      ["ZREVRANGE z 0 1 LIMIT 0 1", LIMIT_OF_RANKS],
      ["ZRANGE z x 1 LIMIT 0 1", LIMIT_OF_RANKS],
    ],
    "unknown options are rejected": [
      ["ZRANGE z 0 1 FOO", SYNTAX],
      ["ZRANGE z 0 1 REV FOO", SYNTAX],
      ["ZREVRANGE z 0 1 REV", SYNTAX],
      ["ZREVRANGE z 0 1 BYSCORE", SYNTAX],
      ["ZRANGE s 0 x", NOT_INTEGER],
      ["ZRANGE s 0 1", WRONG_TYPE],
      ["ZRANGE none 0 1", []],
    ],
  });

  test("WITHSCORES returns pairs in RESP3", () => {
    tester.reply.protocol = 3;
    expect(tester.run("zrange", "z", 0, 1, "WITHSCORES")).toEqual([
      ["a", "1"],
      ["b", "2"],
    ]);
    expect(tester.run("zrange", "z", 0, 1)).toEqual(["a", "b"]);
    expect(tester.run("zrevrangebyscore", "z", 2, 2, "WITHSCORES")).toEqual([["b", "2"]]);
  });
});

describe("ZRANGESTORE", () => {
  testCases({
    "stores what ZRANGE finds": [
      ["ZRANGESTORE d z 1 2", 2],
      ["ZRANGE d 0 -1 WITHSCORES", ["b", "2", "c", "3"]],
      ["ZRANGESTORE d z +inf 2 BYSCORE REV LIMIT 0 2", 2],
      ["ZRANGE d 0 -1 WITHSCORES", ["c", "3", "d", "4"]],
      ["ZRANGESTORE d lex [b + BYLEX LIMIT 1 1", 1],
      ["ZRANGE d 0 -1 WITHSCORES", ["c", "0"]],
    ],
    "overwrites a destination of any type": [
      ["EXPIRE s 100", 1],
      ["ZRANGESTORE s z 0 0", 1],
      ["ZRANGE s 0 -1", ["a"]],
      ["TTL s", -1],
      ["ZRANGESTORE z z 2 3", 2],
      ["ZRANGE z 0 -1", ["c", "d"]],
    ],
    "deletes the destination if the range is empty": [
      ["ZRANGESTORE s z 5 6", 0],
      ["EXISTS s", 0],
      ["ZRANGESTORE z none 0 1", 0],
      ["EXISTS z", 0],
      ["ZRANGESTORE d none 0 1", 0],
    ],
    "rejects invalid arguments before any change": [
      ["ZRANGESTORE d z 0 1 WITHSCORES", SYNTAX],
      ["ZRANGESTORE d z 0 x", NOT_INTEGER],
      ["ZRANGESTORE d z 0 1 LIMIT 0 1", LIMIT_OF_RANKS],
      ["ZRANGESTORE d s 0 1", WRONG_TYPE],
      ["ZRANGESTORE z s 0 1", WRONG_TYPE],
      ["ZCARD z", 4],
      ["EXISTS d", 0],
    ],
  });
});
