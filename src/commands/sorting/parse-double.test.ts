// Tests that doubles are parsed as by `strtod` in glibc.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parseDouble, parseShortDecimal } from "./parse-double.ts";
import { propertyRuns } from "../../../test/support/scale.ts";

function parse(text: string, checksRange: boolean): number {
  const bytes = Buffer.from(`9${text}9`, "latin1");
  return parseDouble(bytes, 1, bytes.length - 2, checksRange);
}

test.each<[string, number, number?]>([
  ["", 0],
  ["0", 0],
  ["-0", -0],
  ["12", 12],
  ["-9223372036854775808", -(2 ** 63)],
  ["99999999999999999999", 1e20],
  ["007", 7],
  ["+7", 7],
  [" \t\n\v\f\r4", 4],
  ["1.", 1],
  [".5", 0.5],
  ["1e3", 1000],
  ["1E+3", 1000],
  ["inf", Infinity],
  ["-INFINITY", -Infinity],
  ["+Inf", Infinity],
  ["0x10", 16],
  ["-0X1.8p1", -3],
  ["0x.8", 0.5],
  ["0x1p-2", 0.25],
  ["0x0p99999999999", 0],
  ["5\0zz", 5],
  ["\x005", 0],
  ["0e999", 0],
  ["1.7976931348623157e308", Number.MAX_VALUE],
  ["1e309", NaN, Infinity],
  ["-1e309", NaN, -Infinity],
  ["1e-310", NaN, 1e-310],
  ["1e-400", NaN, 0],
  ["0x1p1024", NaN, Infinity],
  ["0x1p99999999", NaN, Infinity],
  ["-0x1p-99999999", NaN, -0],
  ["0x1p1023", 2 ** 1023],
  ["0x1p-1022", 2 ** -1022],
  ["nan", NaN],
  ["-NaN", NaN],
  ["1 ", NaN],
  [" ", NaN],
  [".", NaN],
  ["e5", NaN],
  ["1e", NaN],
  ["0x", NaN],
  ["0xg", NaN],
  ["0b1", NaN],
  ["infinit", NaN],
  ["--1", NaN],
  ["1,5", NaN],
  ["__proto__", NaN],
  ["1".repeat(5119), NaN, Infinity],
  ["0".repeat(5119), 0],
  ["0".repeat(5120), NaN],
])("parses %j as %d", (text, checked, unchecked = checked) => {
  expect(parse(text, true)).toBe(checked);
  expect(parse(text, false)).toBe(unchecked);
});

test("the fast path for short decimals gives the same result as Number", async () => {
  const digits = fc.stringMatching(/^[0-9]{0,9}$/);
  await fc.assert(
    fc.property(fc.constantFrom("", "-"), digits, digits, (sign, whole, fraction) => {
      const text = `${sign}${whole}.${fraction}`;
      const bytes = Buffer.from(text);
      const isShort = text.length > sign.length + 1 && whole.length + fraction.length <= 15;
      expect(parseShortDecimal(bytes, 0, bytes.length)).toBe(isShort ? Number(text) : NaN);
    }),
    propertyRuns(2_000),
  );
});

test.each([
  ["7368000000004095", 7_368_000_000_004_095],
  ["-9007199254740991", -Number.MAX_SAFE_INTEGER],
  ["9007199254740992", NaN],
  ["9007199254740993", NaN],
  ["9999999999999999", NaN],
])("the fast path takes only safe integers of 16 digits: %s", (text, value) => {
  expect(parseShortDecimal(Buffer.from(text), 0, text.length)).toBe(value);
});
