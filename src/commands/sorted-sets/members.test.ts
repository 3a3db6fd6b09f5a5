// Tests the commands that add, remove, count and look up the members of a sorted set. The expected
// replies are those of Redis.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { caseRunner, SYNTAX, NOT_INTEGER, WRONG_TYPE } from "../testing/run-lines.ts";
import { NIL_ARRAY } from "../testing/reply-recorder.ts";

const NOT_A_FLOAT = "-ERR value is not a valid float";
const NOT_A_NUMBER = "-ERR resulting score is not a number (NaN)";
const BAD_SCORES = "-ERR min or max is not a float";
const BAD_MEMBERS = "-ERR min or max not valid string range item";
const XX_AND_NX = "-ERR XX and NX options at the same time are not compatible";
const GT_LT_NX = "-ERR GT, LT, and/or NX options at the same time are not compatible";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
});

const testCases = caseRunner(() => tester);

describe("ZADD", () => {
  testCases({
    "adds and updates members, and counts the new ones": [
      ["ZADD z 1 a 2 b", 2],
      ["ZADD z 3 a 4 c", 1],
      ["ZADD z 3 a", 0],
      ["ZADD z 5 d 6 d", 1],
      ["ZRANGE z 0 -1 WITHSCORES", ["b", "2", "a", "3", "c", "4", "d", "6"]],
      ["TYPE z", "+zset"],
    ],
    "CH also counts changed members": [
      ["ZADD z CH 1 a 2 b", 2],
      ["ZADD z ch 3 a 2 b 4 c", 2],
      ["ZADD z CH 7 a 8 a 8 a", 2],
    ],
    "NX only adds": [
      ["ZADD z NX 1 a", 1],
      ["ZADD z nx 2 a 3 b", 1],
      ["ZADD z NX CH 2 a", 0],
      ["ZSCORE z a", "1"],
    ],
    "XX only updates": [
      ["ZADD z XX 1 a", 0],
      ["EXISTS z", 0],
      ["ZADD z 1 a", 1],
      ["ZADD z XX 2 a 2 b", 0],
      ["ZADD z XX CH 3 a 3 b", 1],
      ["ZRANGE z 0 -1 WITHSCORES", ["a", "3"]],
    ],
    "GT and LT restrict updates, but not additions": [
      ["ZADD z GT 5 a", 1],
      ["ZADD z GT CH 4 a 5 a 6 a", 1],
      ["ZADD z LT CH 7 a 6 a 5 a 9 b", 2],
      ["ZADD z XX GT CH 1 c 8 a", 1],
      ["ZRANGE z 0 -1 WITHSCORES", ["a", "8", "b", "9"]],
    ],
    "INCR is ZINCRBY with conditions": [
      ["ZADD z INCR 2.5 a", "2.5"],
      ["ZADD z incr 2 a", "4.5"],
      ["ZADD z INCR NX 1 a", null],
      ["ZADD z INCR XX 1 b", null],
      ["ZADD z INCR GT -1 a", null],
      ["ZADD z INCR LT -1 a", "3.5"],
      ["ZADD z INCR GT 0 a", null],
      ["ZADD z INCR inf a", "inf"],
      ["ZADD z INCR -inf a", NOT_A_NUMBER],
      ["ZADD z INCR NX -inf a", null],
      ["ZADD z INCR -inf c", "-inf"],
      ["ZSCORE z a", "inf"],
    ],
    "rejects invalid arguments before any change": [
      ["ZADD z 1 a x b", NOT_A_FLOAT],
      ["ZADD z 1 a nan b", NOT_A_FLOAT],
      ["ZADD z 1 a 2", SYNTAX],
      ["ZADD z NX XX", SYNTAX],
      ["ZADD z FOO 1 a", SYNTAX],
      ["ZADD z FOO 1", NOT_A_FLOAT],
      ["ZADD z NX XX 1 a", XX_AND_NX],
      ["ZADD z NX GT 1 a", GT_LT_NX],
      ["ZADD z LT NX 1 a", GT_LT_NX],
      ["ZADD z GT LT 1 a", GT_LT_NX],
      ["ZADD z INCR 1 a 2 b", "-ERR INCR option supports a single increment-element pair"],
      ["ZADD z 1", "-ERR wrong number of arguments for 'zadd' command"],
      ["EXISTS z", 0],
      ["SET s v", "+OK"],
      ["ZADD s x a", NOT_A_FLOAT],
      ["ZADD s 1 a", WRONG_TYPE],
      ["ZINCRBY s 1 a", WRONG_TYPE],
    ],
    "-0 becomes 0": [
      ["ZADD z -0 a 0 b", 2],
      ["ZRANGE z 0 -1 WITHSCORES", ["a", "0", "b", "0"]],
      ["ZCOUNT z (-0 (0", 0],
      ["ZCOUNT z -0 0", 2],
      ["ZINCRBY z -0 c", "0"],
    ],
    "the key keeps its expiry": [
      ["ZADD z 1 a", 1],
      ["EXPIRE z 100", 1],
      ["ZADD z 2 a 3 b", 1],
      ["TTL z", 100],
      ["ZREM z a", 1],
      ["TTL z", 100],
    ],
  });

  test("accepts arbitrary bytes as members, and orders them like memcmp", () => {
    const members = ["", "\0", "\0\xff", "\r\n", "__proto__", "a", "a\0", "aa", "\x80", "\xff"];
    tester.run("zadd", "z", ...members.toReversed().flatMap((member) => [1, member]));
    expect(tester.run("zrange", "z", 0, -1)).toEqual(members);
    for (const member of members) expect(tester.run("zscore", "z", member)).toBe("1");
    members.forEach((member, rank) => expect(tester.run("zrank", "z", member)).toBe(rank));
  });

  test("replies with doubles in RESP3", () => {
    const written: string[] = [];
    tester.reply.double = function double(text) {
      written.push(text);
      this.nil();
    };
    tester.run("zadd", "z", "INCR", "1.5", "a");
    tester.run("zincrby", "z", "1", "a");
    tester.run("zscore", "z", "a");
    tester.run("zmscore", "z", "a", "b");
    tester.run("zrank", "z", "a", "WITHSCORE");
    expect(written).toEqual(["1.5", "2.5", "2.5", "2.5", "2.5"]);
  });
});

describe("ZINCRBY", () => {
  testCases({
    "adds to the score, from 0": [
      ["ZINCRBY z 1 a", "1"],
      ["ZINCRBY z 0.1 a", "1.1"],
      ["ZINCRBY z -2 a", "-0.8999999999999999"],
      ["ZINCRBY z 1e300 a", "1e+300"],
      ["ZINCRBY z inf b", "inf"],
      ["ZINCRBY z -inf b", NOT_A_NUMBER],
      ["ZINCRBY z x b", NOT_A_FLOAT],
      ["ZINCRBY z nan b", NOT_A_FLOAT],
      ["ZINCRBY z NX b", SYNTAX],
      ["ZINCRBY z 1 NX", "1"],
    ],
  });
});

describe("ZREM and ZREMRANGEBY*", () => {
  testCases({
    ZREM: [
      ["ZADD z 1 a 2 b 3 c", 3],
      ["ZREM z a x a b", 2],
      ["ZREM z c", 1],
      ["EXISTS z", 0],
      ["ZREM z c", 0],
      ["SET s v", "+OK"],
      ["ZREM s a", WRONG_TYPE],
    ],
    ZREMRANGEBYRANK: [
      ["ZADD z 1 a 2 b 3 c 4 d 5 e", 5],
      ["ZREMRANGEBYRANK z 1 2", 2],
      ["ZREMRANGEBYRANK z -1 -1", 1],
      ["ZREMRANGEBYRANK z 5 9", 0],
      ["ZREMRANGEBYRANK z 1 0", 0],
      ["ZREMRANGEBYRANK z x 0", NOT_INTEGER],
      ["ZREMRANGEBYRANK z 0 1e3", NOT_INTEGER],
      ["ZRANGE z 0 -1", ["a", "d"]],
      ["ZREMRANGEBYRANK z -9223372036854775808 9223372036854775807", 2],
      ["EXISTS z", 0],
      ["ZREMRANGEBYRANK z 0 -1", 0],
    ],
    ZREMRANGEBYSCORE: [
      ["ZADD z 1 a 2 b 3 c 4 d 5 e", 5],
      ["ZREMRANGEBYSCORE z (1 (3", 1],
      ["ZREMRANGEBYSCORE z 5 1", 0],
      ["ZREMRANGEBYSCORE z x 1", BAD_SCORES],
      ["ZREMRANGEBYSCORE z -inf 1", 1],
      ["ZREMRANGEBYSCORE z 4 +inf", 2],
      ["ZRANGE z 0 -1", ["c"]],
      ["ZREMRANGEBYSCORE none 1 2", 0],
    ],
    ZREMRANGEBYLEX: [
      ["ZADD z 0 a 0 b 0 c 0 d 0 e", 5],
      ["ZREMRANGEBYLEX z (a (c", 1],
      ["ZREMRANGEBYLEX z [d +", 2],
      ["ZREMRANGEBYLEX z a +", BAD_MEMBERS],
      ["ZREMRANGEBYLEX z - [a", 1],
      ["ZRANGE z 0 -1", ["c"]],
    ],
  });
});

describe("ZCARD, ZSCORE, ZMSCORE, ZRANK, ZREVRANK", () => {
  testCases({
    "existing and missing members": [
      ["ZADD z 1 a 2 b 2 c", 3],
      ["ZCARD z", 3],
      ["ZSCORE z b", "2"],
      ["ZSCORE z x", null],
      ["ZMSCORE z a x c", ["1", null, "2"]],
      ["ZRANK z c", 2],
      ["ZREVRANK z c", 0],
      ["ZREVRANK z a", 2],
      ["ZRANK z x", null],
      ["ZRANK z b WITHSCORE", [1, "2"]],
      ["ZREVRANK z b withscore", [1, "2"]],
      ["ZRANK z x WITHSCORE", NIL_ARRAY],
    ],
    "a missing key": [
      ["ZCARD z", 0],
      ["ZSCORE z b", null],
      ["ZMSCORE z a b", [null, null]],
      ["ZRANK z c", null],
      ["ZREVRANK z c WITHSCORE", NIL_ARRAY],
    ],
    "a key of another type": [
      ["SET s v", "+OK"],
      ["ZCARD s", WRONG_TYPE],
      ["ZSCORE s b", WRONG_TYPE],
      ["ZMSCORE s a b", WRONG_TYPE],
      ["ZRANK s c", WRONG_TYPE],
    ],
    "invalid arguments": [
      ["ZRANK z a b", SYNTAX],
      ["ZRANK z a WITHSCORES", SYNTAX],
      ["ZRANK z a b c", "-ERR wrong number of arguments for 'zrank' command"],
      ["ZREVRANK z a b c", "-ERR wrong number of arguments for 'zrevrank' command"],
    ],
  });
});

describe("ZCOUNT and ZLEXCOUNT", () => {
  testCases({
    ZCOUNT: [
      ["ZADD z -inf low 1 a 2 b 3 c inf high", 5],
      ["ZCOUNT z -inf +inf", 5],
      ["ZCOUNT z (-inf (+inf", 3],
      ["ZCOUNT z 1 2", 2],
      ["ZCOUNT z (1 2", 1],
      ["ZCOUNT z (1 (2", 0],
      ["ZCOUNT z 2 1", 0],
      ["ZCOUNT z 1.5 1e999", 3],
      ["ZCOUNT z x 1", BAD_SCORES],
      ["ZCOUNT z 1 [2", BAD_SCORES],
      ["ZCOUNT none 1 2", 0],
    ],
    ZLEXCOUNT: [
      ["ZADD z 0 a 0 aa 0 b 0 c", 4],
      ["ZLEXCOUNT z - +", 4],
      ["ZLEXCOUNT z + -", 0],
      ["ZLEXCOUNT z - -", 0],
      ["ZLEXCOUNT z + +", 0],
      ["ZLEXCOUNT z [a (b", 2],
      ["ZLEXCOUNT z (a [b", 2],
      ["ZLEXCOUNT z (a (aa", 0],
      ["ZLEXCOUNT z [ (a", 0],
      ["ZLEXCOUNT z [bb +", 1],
      ["ZLEXCOUNT z a b", BAD_MEMBERS],
      ["ZLEXCOUNT z -x +", BAD_MEMBERS],
      ['ZLEXCOUNT z "" +', BAD_MEMBERS],
      [["ZLEXCOUNT", "z", "-\0x", "+\0"], 4],
      ["ZLEXCOUNT none - +", 0],
    ],
  });
});
