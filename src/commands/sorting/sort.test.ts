// Tests SORT and SORT_RO. The expected replies come from redis-server.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester, type TestArgument } from "../testing/command-tester.ts";
import { fill, storedValueOf } from "../testing/fill.ts";
import {
  failure,
  type CommandCase,
  runLines,
  SYNTAX,
  NOT_INTEGER,
  WRONG_TYPE,
} from "../testing/run-lines.ts";

const NOT_NUMBERS = "-ERR One or more scores can't be converted into double";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  fill(tester, "l", { type: "list", elements: ["3", "10", "-1.5", "2", "3"] });
  fill(tester, "words", { type: "list", elements: ["b", "", "\0", "é", "B", "ab", "\r\n"] });
  fill(tester, "s", { type: "set", members: ["3", "1", "2"] });
  fill(tester, "names", { type: "set", members: ["x", "__proto__", "y"] });
  fill(tester, "z", {
    type: "zset",
    pairs: [
      ["30", 1],
      ["4", 2],
      ["5", 3],
    ],
  });
  fill(tester, "h", { type: "hash", pairs: [["f", "1"]] });
  for (const [key, weight] of [
    ["1", "30"],
    ["2", "20"],
    ["10", "x"],
    ["5", "-inf"],
  ] as const) {
    fill(tester, `w_${key}`, { type: "string", value: weight });
  }
  for (const key of ["1", "2", "3"]) {
    const pairs: [string, string][] = [
      ["f", String(10 - Number(key))],
      ["name", `n${key}`],
    ];
    fill(tester, `h_${key}_x`, { type: "hash", pairs });
  }
});

const cases: Record<string, CommandCase[]> = {
  "numbers, ties by bytes": [
    ["SORT l", ["-1.5", "2", "3", "3", "10"]],
    ["SORT_RO l DESC", ["10", "3", "3", "2", "-1.5"]],
    ["SORT l DESC ASC", ["-1.5", "2", "3", "3", "10"]],
    ["SORT s", ["1", "2", "3"]],
    ["SORT z", ["4", "5", "30"]],
    ["SORT nothing", []],
    ["SORT_RO nothing ALPHA", []],
  ],
  "bytes, without regard to a locale": [
    ["SORT l ALPHA", ["-1.5", "10", "2", "3", "3"]],
    ["SORT words ALPHA", ["", "\0", "\r\n", "B", "ab", "b", "é"]],
    ["SORT words alpha desc", ["é", "b", "ab", "B", "\r\n", "\0", ""]],
    ["SORT names ALPHA", ["__proto__", "x", "y"]],
  ],
  "rejects weights that are not numbers": [
    ["SORT words", NOT_NUMBERS],
    ["SORT words LIMIT 0 0", NOT_NUMBERS],
    ["SORT words LIMIT 0 0 ALPHA", []],
    ["SORT l BY w_*", NOT_NUMBERS],
    ["SORT words STORE l", NOT_NUMBERS],
    ["SORT words BY nosort LIMIT 0 1", ["b"]],
    ["SORT l BY w_* ALPHA", ["3", "-1.5", "3", "2", "10"]],
  ],
  LIMIT: [
    ["SORT l LIMIT 1 2", ["2", "3"]],
    ["SORT l LIMIT 0 -1", ["-1.5", "2", "3", "3", "10"]],
    ["SORT l LIMIT -5 2", ["-1.5", "2"]],
    ["SORT l LIMIT 4 10", ["10"]],
    ["SORT l LIMIT 5 10", []],
    ["SORT l LIMIT 1 0", []],
    ["SORT l LIMIT 2147483648 1", []],
    ["SORT l LIMIT 0 9223372036854775807", ["-1.5", "2", "3", "3", "10"]],
    ["SORT l LIMIT -9223372036854775808 9007199254740993", ["-1.5", "2", "3", "3", "10"]],
    ["SORT l LIMIT 3 -9223372036854775808", ["3", "10"]],
    ["SORT l LIMIT 9223372036854775807 9223372036854775807", []],
    ["SORT l LIMIT 9223372036854775808 1", NOT_INTEGER],
    ["SORT l LIMIT 0 x", NOT_INTEGER],
    ["SORT l LIMIT 01 1", NOT_INTEGER],
    [["SORT", "l", "LIMIT", " 1", "1"], NOT_INTEGER],
    ["SORT l LIMIT 1.5 1", NOT_INTEGER],
    ['SORT l LIMIT "" 1', NOT_INTEGER],
    ["SORT l LIMIT 0 1 LIMIT 0 2", ["-1.5", "2"]],
  ],
  BY: [
    ["SORT s BY h_*_x->f", ["3", "2", "1"]],
    ["SORT s BY h_*_x->f DESC", ["1", "2", "3"]],
    ["SORT s BY w_*", ["3", "2", "1"]],
    ["SORT s BY h_*_x", ["1", "2", "3"]],
    ["SORT s BY w_*->f", ["1", "2", "3"]],
    ["SORT s BY h_*_x->nothing", ["1", "2", "3"]],
    ["SORT s BY h_*_x->name ALPHA DESC", ["3", "2", "1"]],
    ["SORT z BY w_*", ["5", "30", "4"]],
    ["SORT s BY * GET #", ["1", "2", "3"]],
  ],
  "BY a name without a star keeps the value's own order": [
    ["SORT l BY nosort", ["3", "10", "-1.5", "2", "3"]],
    ["SORT l BY nosort DESC", ["3", "2", "-1.5", "10", "3"]],
    ["SORT l BY nosort DESC LIMIT 1 2", ["2", "-1.5"]],
    ["SORT z BY nosort", ["30", "4", "5"]],
    ["SORT z BY nosort DESC LIMIT 0 2", ["5", "4"]],
    ["SORT words BY nosort ALPHA LIMIT 0 2", ["b", ""]],
    ["SORT l BY nosort BY w_*", ["3", "10", "-1.5", "2", "3"]],
    [
      ["SORT", "l", "BY", "a\0*"],
      ["3", "10", "-1.5", "2", "3"],
    ],
  ],
  GET: [
    ["SORT s GET #", ["1", "2", "3"]],
    ["SORT s GET h_*_x->name", ["n1", "n2", "n3"]],
    ["SORT s GET # GET w_* GET h_*_x->f", ["1", "30", "9", "2", "20", "8", "3", null, "7"]],
    ["SORT s GET nothing", [null, null, null]],
    ["SORT s GET h_*_x", [null, null, null]],
    ["SORT s GET w_*->f", [null, null, null]],
    ["SORT s GET h_*_x-> GET ##", [null, null, null, null, null, null]],
    ["SORT s LIMIT 0 1 GET w_*", ["30"]],
    [["SORT", "s", "GET", "#\0x", "LIMIT", 0, 1], ["1"]],
    [["SORT", "s", "GET", "", "LIMIT", 0, 1], [null]],
    ["SORT nothing GET #", []],
  ],
  "STORE creates a list": [
    ["SET target 1 EX 100", "+OK"],
    ["SORT l STORE target", 5],
    ["TTL target", -1],
    ["SORT target BY nosort", ["-1.5", "2", "3", "3", "10"]],
    ["SORT s GET w_* STORE target", 3],
    ["SORT target BY nosort", ["30", "20", ""]],
    ["SORT l STORE l", 5],
    ["SORT l BY nosort", ["-1.5", "2", "3", "3", "10"]],
    ["SORT s DESC STORE s LIMIT 0 2", 2],
    ["TYPE s", "+list"],
    ["SORT s BY nosort", ["3", "2"]],
    ["SORT l STORE nothing STORE w_1", 5],
    ["EXISTS nothing", 0],
    ["TYPE w_1", "+list"],
  ],
  "STORE of a set does not depend on its order": [
    ["SORT names BY nosort STORE target", 3],
    ["SORT target BY nosort", ["__proto__", "x", "y"]],
    ["SORT names BY nosort DESC STORE target", 3],
    ["SORT target BY nosort", ["y", "x", "__proto__"]],
  ],
  "STORE deletes the key if the result is empty": [
    ["SORT l LIMIT 9 1 STORE w_1", 0],
    ["EXISTS w_1", 0],
    ["SORT nothing STORE l", 0],
    ["EXISTS l", 0],
  ],
  errors: [
    ["SORT h", WRONG_TYPE],
    ["SORT w_1", WRONG_TYPE],
    ["SORT_RO h ALPHA", WRONG_TYPE],
    ["SORT h FOO", SYNTAX],
    ["SORT h LIMIT x 1", NOT_INTEGER],
    ["SORT l LIMIT 1", SYNTAX],
    ["SORT l BY", SYNTAX],
    ["SORT l GET", SYNTAX],
    ["SORT l STORE", SYNTAX],
    ["SORT_RO l STORE x", SYNTAX],
    ['SORT l ""', SYNTAX],
    ["SORT l __proto__", SYNTAX],
    ["SORT l LIMIT 1 1 FOO", SYNTAX],
    ["SORT", "-ERR wrong number of arguments for 'sort' command"],
    ["SORT_RO", "-ERR wrong number of arguments for 'sort_ro' command"],
  ],
};

describe("SORT", () => {
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );

  test("returns a set in its internal order with BY nosort", () => {
    const members = Array.from({ length: 300 }, (_, at) => `m${at}`);
    fill(tester, "big", { type: "set", members });
    const own = storedValueOf(tester, "big");
    expect(tester.run("sort", "big", "BY", "nosort")).toEqual(own?.type === "set" && own.members);
  });

  test("stores a large list over itself, and looks up long key names", () => {
    const elements = Array.from({ length: 5000 }, (_, at) => String((at * 7919) % 5000));
    fill(tester, "big", { type: "list", elements });
    fill(tester, `w${"_".repeat(400)}17`, { type: "string", value: "-1" });
    const sorted = elements.toSorted((left, right) => Number(left) - Number(right));
    expect(tester.run("sort", "big", "STORE", "big")).toBe(5000);
    expect(storedValueOf(tester, "big")).toEqual({ type: "list", elements: sorted });
    const by: TestArgument[] = ["big", "BY", `w${"_".repeat(400)}*`, "LIMIT", 0, 1];
    expect(tester.run("sort", ...by)).toEqual(["17"]);
  });

  test("rejects a result over the size limit without changing the destination", () => {
    fill(tester, "w_3", { type: "string", value: "x".repeat(60 * 1024 * 1024) });
    const error = failure("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    const gets = Array.from({ length: 9 }, () => ["GET", "w_*"]).flat();
    expect(tester.run("sort", "l", ...gets, "STORE", "s")).toEqual(error);
    expect(tester.run("type", "s")).toMatchObject({ simple: "set" });
  });

  test("counts a hit or miss for each key that it reads", () => {
    const { context } = tester;
    tester.run("sort", "s", "BY", "w_*", "GET", "h_*_x->f", "GET", "#", "GET", "x");
    expect([context.hits, context.misses]).toEqual([6, 1]);
  });
});
