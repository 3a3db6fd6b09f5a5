// Tests ZPOPMIN, ZPOPMAX, ZMPOP and their blocking variants, including the timeout, keys and
// readiness that the blocking ones report to the server.
import { beforeEach, describe, expect, test } from "vitest";
import { argsOf, CommandTester, blockingSpecOf } from "../testing/command-tester.ts";
import { caseRunner, SYNTAX, WRONG_TYPE } from "../testing/run-lines.ts";
import { ErrorText, NIL_ARRAY } from "../testing/reply-recorder.ts";
import { sortedSetCommands } from "./sorted-set-commands.ts";

const NOT_POSITIVE = "-ERR value is out of range, must be positive";
const BAD_KEY_COUNT = "-ERR numkeys should be greater than 0";
const BAD_COUNT = "-ERR count should be greater than 0";
const NOT_A_TIMEOUT = "-ERR timeout is not a float or out of range";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
  tester.run("zadd", "z", 1, "a", 2, "b", 3, "c");
  tester.run("set", "s", "v");
});

const testCases = caseRunner(() => tester);

describe("ZPOPMIN and ZPOPMAX", () => {
  testCases({
    "pop one or several members": [
      ["ZPOPMIN z", ["a", "1"]],
      ["ZPOPMAX z 1", ["c", "3"]],
      ["ZPOPMAX z 0", []],
      ["ZPOPMIN z 9223372036854775807", ["b", "2"]],
      ["EXISTS z", 0],
      ["ZPOPMIN z", []],
      ["ZPOPMIN z 2", []],
    ],
    "in order of scores, then members": [
      ["ZADD t 1 b 1 a 2 d 2 c", 4],
      ["ZPOPMAX t 3", ["d", "2", "c", "2", "b", "1"]],
    ],
    "rejects invalid arguments": [
      ["ZPOPMIN z -1", NOT_POSITIVE],
      ["ZPOPMIN z x", NOT_POSITIVE],
      ["ZPOPMIN z 9223372036854775808", NOT_POSITIVE],
      ["ZPOPMIN z 1 2", SYNTAX],
      ["ZPOPMAX s x", NOT_POSITIVE],
      ["ZPOPMAX s", WRONG_TYPE],
      ["ZPOPMAX s 0", WRONG_TYPE],
    ],
  });

  test("return pairs in RESP3 if a count is given", () => {
    tester.reply.protocol = 3;
    expect(tester.run("zpopmin", "z")).toEqual(["a", "1"]);
    expect(tester.run("zpopmin", "z", 1)).toEqual([["b", "2"]]);
    expect(tester.run("zpopmin", "none")).toEqual([]);
  });
});

describe("ZMPOP and BZMPOP", () => {
  testCases({
    "pop from the first existing key": [
      ["ZMPOP 2 none z MIN", ["z", [["a", "1"]]]],
      [
        "ZMPOP 2 z s max count 9",
        [
          "z",
          [
            ["c", "3"],
            ["b", "2"],
          ],
        ],
      ],
      ["ZMPOP 2 none z MIN", NIL_ARRAY],
      ["ZMPOP 2 none s MIN", WRONG_TYPE],
    ],
    "reply immediately if they cannot block": [
      [
        "BZMPOP 0 2 none z MAX COUNT 2",
        [
          "z",
          [
            ["c", "3"],
            ["b", "2"],
          ],
        ],
      ],
      ["BZMPOP 0.5 1 none MAX", NIL_ARRAY],
      ["BZMPOP 0.5 2 none s MAX", WRONG_TYPE],
      ["BZPOPMIN none z 0", ["z", "a", "1"]],
      ["BZPOPMAX none z 0", NIL_ARRAY],
      ["BZPOPMAX none s z 0", WRONG_TYPE],
    ],
    "rejects invalid arguments": [
      ["ZMPOP 0 z MIN", BAD_KEY_COUNT],
      ["ZMPOP x z MIN", BAD_KEY_COUNT],
      ["ZMPOP -1 z MIN", BAD_KEY_COUNT],
      ["ZMPOP 9223372036854775807 z MIN", SYNTAX],
      ["ZMPOP 2 z MIN", SYNTAX],
      ["ZMPOP 1 z FOO", SYNTAX],
      ["ZMPOP 1 z MIN FOO 1", SYNTAX],
      ["ZMPOP 1 z MIN COUNT", SYNTAX],
      ["ZMPOP 1 z MIN COUNT 0", BAD_COUNT],
      ["ZMPOP 1 z MIN COUNT x", BAD_COUNT],
      ["ZMPOP 1 z MIN COUNT 1 COUNT 1", SYNTAX],
      ["BZMPOP x 0 z MIN", BAD_KEY_COUNT],
      ["BZMPOP x 1 z MIN", NOT_A_TIMEOUT],
      ["BZMPOP -1 1 z MIN", "-ERR timeout is negative"],
      ["BZPOPMIN z x", NOT_A_TIMEOUT],
      ["BZPOPMIN z -1", "-ERR timeout is negative"],
      ["ZCARD z", 3],
    ],
  });
});

describe("blocking commands", () => {
  test("are exactly the commands with the blocking flag", () => {
    for (const { flags, waits, name } of sortedSetCommands) {
      expect([name, waits !== undefined]).toEqual([name, flags.includes("blocking")]);
    }
  });

  test.each<[line: string, timeoutMs: number, first: number, last: number, isReady: boolean]>([
    ["bzpopmin none 0", Infinity, 1, 1, false],
    ["bzpopmin none none2 1.5", 1500, 1, 2, false],
    ["bzpopmax none z 1", 1000, 1, 2, true],
    ["bzpopmax none s z 1", 1000, 1, 3, true],
    ["bzmpop 3 1 none MIN", 3000, 3, 3, false],
    ["bzmpop 3 2 none none2 MAX COUNT 5", 3000, 3, 4, false],
    ["bzmpop 0 2 none z MAX", Infinity, 3, 4, true],
    ["bzmpop 0 2 none s MAX", Infinity, 3, 4, true],
  ])("%s", (line, timeoutMs, first, last, isReady) => {
    const [name = "", ...words] = line.split(" ");
    const waits = blockingSpecOf(sortedSetCommands, name);
    const args = argsOf(words);
    expect(waits.timeoutMs(args)).toBe(timeoutMs);
    expect(waits.keys(args)).toEqual({ first, last });
    expect(waits.isReady(tester.context, args)).toBe(isReady);
    expect(tester.run(name, ...words) !== NIL_ARRAY).toBe(isReady);
    waits.replyEmpty(tester.reply);
    expect(tester.reply.take()).toBe(NIL_ARRAY);
  });

  test.each(["bzpopmin none x", "bzpopmax none -1", "bzmpop x 1 none MIN", "bzmpop 0 0 none MIN"])(
    "%s fails without blocking",
    (line) => {
      const [name = "", ...words] = line.split(" ");
      const args = argsOf(words);
      expect(blockingSpecOf(sortedSetCommands, name).timeoutMs(args)).toBe(-1);
      expect(blockingSpecOf(sortedSetCommands, name).isReady(tester.context, args)).toBe(true);
      expect(tester.run(name, ...words)).toBeInstanceOf(ErrorText);
    },
  );
});
