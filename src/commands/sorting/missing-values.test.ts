// Tests SORT with patterns that match no key, for more elements than a `RangeList` initially holds.
import { expect, test } from "vitest";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester } from "../testing/command-tester.ts";

const ELEMENTS = Array.from({ length: 100 }, (_, at) => `${100 + at}`);

function testerAt(semantics: number): CommandTester {
  const tester = new CommandTester();
  tester.context.semantics = semantics;
  tester.run("rpush", "list", ...ELEMENTS);
  return tester;
}

test("GET returns null for every missing key", () => {
  const tester = testerAt(SEMANTICS_OF.redis8);
  expect(tester.run("sort", "list", "GET", "missing_*")).toEqual(ELEMENTS.map(() => null));
});

test.each([SEMANTICS_OF.queuesAndLocks, SEMANTICS_OF.redis8])(
  "missing weights count as 0 with semantics %i",
  (semantics) => {
    expect(testerAt(semantics).run("sort", "list", "BY", "missing_*")).toEqual(ELEMENTS);
  },
);

test.each([
  [SEMANTICS_OF.queuesAndLocks, [...ELEMENTS.toSpliced(64, 1), "164"]],
  [SEMANTICS_OF.redis8, ELEMENTS],
])("STORE orders missing text weights by the rule of semantics %i", (semantics, expected) => {
  const tester = testerAt(semantics);
  tester.run("sort", "list", "BY", "missing_*", "ALPHA", "STORE", "sorted");
  expect(tester.run("lrange", "sorted", 0, -1)).toEqual(expected);
});
