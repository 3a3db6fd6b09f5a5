// Tests that instrumented code gives the same results, and reports the blocks that have run.
import { runInNewContext } from "node:vm";
import { expect, test } from "vitest";
import { FLAGS, instrument } from "./instrument.mjs";

const CODE = `
class Counter {
  count = () => 1;
  unused() {}
}
function describe(number) {
  if (number < 0) return "negative";
  else if (number === 0) return "zero";
  switch (number) {
    case 1:
    case 2:
      return new Counter().count() > 0 ? "few" : "none";
    default:
      for (const digit of [number]) number = digit || "never";
  }
  return "many";
}
describe(INPUT);`;

test.each([
  [0, "zero", ["count =", "unused", "negative", "switch", "few", "none", "digit", "never", "many"]],
  [2, "few", ["unused", "negative", "zero", "none", "digit", "never", "many"]],
  [3, "many", ["count =", "unused", "negative", "zero", "few", "none", "never"]],
])("the input %i leaves out exactly the code that does not run", (input, result, unreached) => {
  const { code, ranges } = instrument("sample.js", CODE);
  const flags = new Uint8Array(ranges.length);
  expect(runInNewContext(code, { INPUT: input, [FLAGS]: flags })).toBe(result);
  expect(code.split("\n")).toHaveLength(CODE.split("\n").length);
  const hasRun = (word: string): boolean => {
    const offset = CODE.indexOf(word);
    const around = [...ranges.keys()].filter(
      (at) => ranges[at][0] <= offset && offset < ranges[at][1],
    );
    return around.every((at) => flags[at] === 1);
  };
  const words = [
    "count =",
    "unused",
    "negative",
    "zero",
    "switch",
    "few",
    "none",
    "digit",
    "never",
    "many",
  ];
  expect(words.filter((word) => !hasRun(word))).toEqual(unreached);
});
