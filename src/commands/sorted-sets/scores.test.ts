// Tests the parsing of scores and range bounds, and the formatting of scores.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { argsOf } from "../testing/command-tester.ts";
import { formatScore, scoreArgument, scoreBoundArgument } from "./scores.ts";

describe("scoreArgument", () => {
  test.each<[string, number]>([
    ["0", 0],
    ["-0", 0],
    ["1", 1],
    ["-1", -1],
    ["+5", 5],
    ["007", 7],
    ["1.5", 1.5],
    ["5.", 5],
    [".5", 0.5],
    ["-.5e-3", -0.0005],
    ["1e3", 1000],
    ["1.E+3", 1000],
    ["0e5", 0],
    ["0.0e-999", 0],
    ["9007199254740993", 9007199254740992],
    ["9223372036854775808", 2 ** 63],
    ["1.7976931348623157e308", Number.MAX_VALUE],
    ["5e-324", Number.MIN_VALUE],
    ["3e-324", Number.MIN_VALUE],
    ["inf", Infinity],
    ["+INF", Infinity],
    ["-Infinity", -Infinity],
    ["0x1p3", 8],
    ["-0XfF", -255],
    ["0x.8", 0.5],
    ["0x0p5", 0],
    ["0x1.00000000000008p0", 1],
    ["0x1.000000000000080000001p0", 1 + 2 ** -52],
    ["0x1p-1074", Number.MIN_VALUE],
  ])("parses %j as %d", (text, score) => {
    expect(scoreArgument(argsOf([text]), 1)).toBe(score);
  });

  test.each([
    "",
    " 1",
    "1 ",
    "\t1",
    "1\0",
    "1\x002",
    "nan",
    "-nan",
    "nan(1)",
    "infi",
    "abc",
    "1a",
    "1e",
    "1e+",
    "e5",
    ".",
    "+",
    "-",
    "--1",
    "0x",
    "0x1p",
    "1_000",
    "1,5",
    "1e400",
    "-1e400",
    "1e-400",
    "0x1p2000",
    "0x1p-1200",
    "__proto__",
  ])("rejects %j", (text) => {
    expect(scoreArgument(argsOf([text]), 1)).toBeNaN();
  });
});

describe("scoreBoundArgument", () => {
  test.each<[string, number, boolean]>([
    ["1", 1, false],
    ["(1", 1, true],
    ["", 0, false],
    ["(", 0, true],
    ["( 2", 2, true],
    [" 2", 2, false],
    ["-0", 0, false],
    ["(-0", 0, true],
    ["-inf", -Infinity, false],
    ["(+inf", Infinity, true],
    ["1e999", Infinity, false],
    ["1e-999", 0, false],
    ["5\0abc", 5, false],
    ["\0", 0, false],
    ["0x10", 16, false],
  ])("parses %j as %d (exclusive: %j)", (text, score, isExclusive) => {
    expect(scoreBoundArgument(argsOf([text]), 1)).toEqual({ score, isExclusive });
  });

  test.each(["x", "((1", "[1", "1 ", "nan", "(nan", " ", "1e", "0x", "--1"])(
    "rejects %j",
    (text) => {
      expect(scoreBoundArgument(argsOf([text]), 1)).toBeUndefined();
    },
  );
});

describe("formatScore", () => {
  // The formats of Redis 7.2: that of fpconv, except that integers up to 2^62 are written in full.
  test.each<[number, string]>([
    [0, "0"],
    [1, "1"],
    [-1, "-1"],
    [1.5, "1.5"],
    [-0.1, "-0.1"],
    [0.1 + 0.2, "0.30000000000000004"],
    [1e15, "1000000000000000"],
    [1e17, "100000000000000000"],
    [-(2 ** 62), "-4611686018427387904"],
    [2 ** 63, "9223372036854776000"],
    [2 ** 70, "1180591620717411300000"],
    [1e20, "1e+20"],
    [1e-5, "0.00001"],
    [1e-6, "0.000001"],
    [1e-7, "1e-7"],
    [1.5e-7, "1.5e-7"],
    [123.456789, "123.456789"],
    [1234.5678901, "1234.5678901"],
    [12345.6789012, "1.23456789012e+4"],
    [123.4567890123, "123.4567890123"],
    [1234567.123456789, "1.234567123456789e+6"],
    [1.25e100, "1.25e+100"],
    [Number.MAX_VALUE, "1.7976931348623157e+308"],
    [Number.MIN_VALUE, "5e-324"],
    [Infinity, "inf"],
    [-Infinity, "-inf"],
  ])("formats %d as %s", (score, text) => {
    expect(formatScore(score)).toBe(text);
  });

  test("round-trips every finite double", async () => {
    await fc.assert(
      fc.property(fc.double({ noNaN: true, noDefaultInfinity: true }), (score) => {
        expect(scoreArgument(argsOf([formatScore(score)]), 1)).toBe(score + 0);
      }),
    );
  });
});
