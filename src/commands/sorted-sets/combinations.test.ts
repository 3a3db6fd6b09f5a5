// Tests ZUNION, ZINTER, ZDIFF, their STORE variants and ZINTERCARD. The expected replies are those
// of Redis.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { runLines, caseRunner, SYNTAX, NOT_INTEGER, WRONG_TYPE } from "../testing/run-lines.ts";

const BAD_WEIGHT = "-ERR weight value is not a float";
const BAD_LIMIT = "-ERR LIMIT can't be negative";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
  tester.run("zadd", "x", 1, "a", 2, "b", 3, "c");
  tester.run("zadd", "y", 10, "b", 20, "c", 30, "d");
  tester.run("sadd", "set", "a", "c", "e");
  tester.run("zadd", "ends", "-inf", "low", "inf", "high", 0, "zero");
  tester.run("set", "s", "v");
});

const testCases = caseRunner(() => tester);

testCases({
  ZUNION: [
    ["ZUNION 2 x y", ["a", "b", "c", "d"]],
    ["ZUNION 2 x y WITHSCORES", ["a", "1", "b", "12", "c", "23", "d", "30"]],
    ["ZUNION 3 x set none WITHSCORES", ["e", "1", "a", "2", "b", "2", "c", "4"]],
    ["ZUNION 2 x x WITHSCORES", ["a", "2", "b", "4", "c", "6"]],
    ["ZUNION 1 none", []],
    ["ZUNION 2 x y AGGREGATE MIN WITHSCORES", ["a", "1", "b", "2", "c", "3", "d", "30"]],
    ["ZUNION 2 x y WITHSCORES AGGREGATE max", ["a", "1", "b", "10", "c", "20", "d", "30"]],
    ["ZUNION 2 x y WEIGHTS 2 0.5 WITHSCORES", ["a", "2", "b", "9", "d", "15", "c", "16"]],
    ["ZUNION 2 x y WEIGHTS -1 0 WITHSCORES", ["c", "-3", "b", "-2", "a", "-1", "d", "0"]],
  ],
  "infinities stay numbers": [
    ["ZUNION 1 ends WEIGHTS 0 WITHSCORES", ["high", "0", "low", "0", "zero", "0"]],
    ["ZUNION 2 ends ends WEIGHTS 1 -1 WITHSCORES", ["high", "0", "low", "0", "zero", "0"]],
    ["ZINTER 2 ends ends WEIGHTS inf -1 WITHSCORES", ["high", "0", "low", "0", "zero", "0"]],
    [
      "ZINTER 2 ends ends WEIGHTS 1 0 AGGREGATE MAX WITHSCORES",
      ["low", "-inf", "zero", "0", "high", "inf"],
    ],
    ["ZADD one 5 high", 1],
    ["ZINTER 2 one ends WEIGHTS 1 0 WITHSCORES", ["high", "0"]],
    ["ZUNION 2 one ends WEIGHTS 1 0 WITHSCORES", ["low", "0", "zero", "0", "high", "5"]],
  ],
  ZINTER: [
    ["ZINTER 2 x y WITHSCORES", ["b", "12", "c", "23"]],
    ["ZINTER 3 x y set WITHSCORES", ["c", "24"]],
    ["ZINTER 2 x none", []],
    ["ZINTER 2 x x WITHSCORES", ["a", "2", "b", "4", "c", "6"]],
    ["ZINTER 1 set WITHSCORES", ["a", "1", "c", "1", "e", "1"]],
    ["ZINTER 2 x y WEIGHTS 1 2 AGGREGATE MAX WITHSCORES", ["b", "20", "c", "40"]],
    ["ZINTER 2 x y WEIGHTS 1 2 WEIGHTS 3 4 WITHSCORES", ["b", "46", "c", "89"]],
  ],
  ZDIFF: [
    ["ZDIFF 2 x y WITHSCORES", ["a", "1"]],
    ["ZDIFF 2 x set", ["b"]],
    ["ZDIFF 2 set x WITHSCORES", ["e", "1"]],
    ["ZDIFF 2 x x", []],
    ["ZDIFF 2 x none", ["a", "b", "c"]],
    ["ZDIFF 2 none x", []],
  ],
  ZINTERCARD: [
    ["ZINTERCARD 2 x y", 2],
    ["ZINTERCARD 2 x y LIMIT 1", 1],
    ["ZINTERCARD 2 x y LIMIT 0", 2],
    ["ZINTERCARD 2 x y LIMIT 9223372036854775807", 2],
    ["ZINTERCARD 2 x none", 0],
    ["ZINTERCARD 2 x y LIMIT -1", BAD_LIMIT],
    ["ZINTERCARD 2 x y LIMIT x", BAD_LIMIT],
    ["ZINTERCARD 2 x y LIMIT", SYNTAX],
    ["ZINTERCARD 2 x y WITHSCORES", SYNTAX],
  ],
  "a destination may be a source": [
    ["ZUNIONSTORE x 2 x y", 4],
    ["ZRANGE x 0 -1 WITHSCORES", ["a", "1", "b", "12", "c", "23", "d", "30"]],
    ["ZINTERSTORE x 2 x set WEIGHTS 1 100", 2],
    ["ZRANGE x 0 -1 WITHSCORES", ["a", "101", "c", "123"]],
    ["ZDIFFSTORE set 2 set x", 1],
    ["TYPE set", "+zset"],
    ["ZRANGE set 0 -1 WITHSCORES", ["e", "1"]],
  ],
  "the destination's value and TTL are replaced": [
    ["EXPIRE s 100", 1],
    ["ZUNIONSTORE s 1 x", 3],
    ["TTL s", -1],
    ["ZINTERSTORE s 2 x none", 0],
    ["EXISTS s", 0],
    ["ZDIFFSTORE s 1 none", 0],
  ],
  "invalid arguments are rejected before any change": [
    ["ZUNION 0 x", "-ERR at least 1 input key is needed for 'zunion' command"],
    ["ZINTER -1 x", "-ERR at least 1 input key is needed for 'zinter' command"],
    ["ZDIFFSTORE y 0 x", "-ERR at least 1 input key is needed for 'zdiffstore' command"],
    ["ZINTERCARD 0 x", "-ERR at least 1 input key is needed for 'zintercard' command"],
    ["ZUNION a x", NOT_INTEGER],
    ["ZUNION 9223372036854775808 x", NOT_INTEGER],
    ["ZUNION 2 x", SYNTAX],
    ["ZUNION 9223372036854775807 x", SYNTAX],
    ["ZUNION 2 x s", WRONG_TYPE],
    ["ZUNION 1 s FOO", WRONG_TYPE],
    ["ZUNION 1 x FOO", SYNTAX],
    ["ZUNION 2 x y WEIGHTS 1", SYNTAX],
    ["ZUNION 1 x WEIGHTS a", BAD_WEIGHT],
    ["ZUNION 1 x WEIGHTS nan", BAD_WEIGHT],
    ["ZUNION 1 x AGGREGATE", SYNTAX],
    ["ZUNION 1 x AGGREGATE FOO", SYNTAX],
    ["ZUNIONSTORE y 1 x WITHSCORES", SYNTAX],
    ["ZDIFF 1 x WEIGHTS 1", SYNTAX],
    ["ZDIFF 1 x AGGREGATE SUM", SYNTAX],
    ["ZUNIONSTORE y 1 s", WRONG_TYPE],
    ["ZCARD y", 3],
  ],
});

test("WITHSCORES returns pairs in RESP3", () => {
  tester.reply.protocol = 3;
  expect(tester.run("zinter", 2, "x", "y", "WITHSCORES")).toEqual([
    ["b", "12"],
    ["c", "23"],
  ]);
  expect(tester.run("zdiff", 2, "x", "y")).toEqual(["a"]);
});

describe("sets with thousands of members", () => {
  const count = 3000;
  beforeEach(() => {
    const numbers = Array.from({ length: count }, (_, at) => at);
    const even = numbers.filter((at) => at % 2 === 0);
    const third = numbers.filter((at) => at % 3 === 0);
    tester.run("zadd", "big", ...numbers.flatMap((at) => [at, `member:${at}`]));
    tester.run("zadd", "even", ...even.flatMap((at) => [1, `member:${at}`]));
    tester.run("sadd", "third", ...third.map((at) => `member:${at}`));
  });

  test("are combined without losing members", () => {
    expect(
      runLines(tester, [
        ["ZUNIONSTORE all 3 even big third", count],
        ["ZSCORE all member:6", "8"],
        ["ZINTERSTORE some 3 big even third WEIGHTS 0 1 1", count / 6],
        ["ZCOUNT some 2 2", count / 6],
        ["ZINTERCARD 3 big even third LIMIT 100", 100],
        ["ZINTERCARD 2 big even", count / 2],
        ["ZDIFFSTORE rest 3 big even third", count / 3],
        ["ZRANGE rest 0 2", ["member:1", "member:5", "member:7"]],
        ["ZRANGESTORE big big 10 -11", count - 20],
        ["ZRANGE big 0 0", ["member:10"]],
      ]),
    ).toEqual([]);
  });
});
