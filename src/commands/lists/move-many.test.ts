// Tests LMOVEM with examples from the Redis documentation, and against arrays as a model.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { runLines, SYNTAX } from "../testing/run-lines.ts";
import { propertyRuns } from "../../../test/support/scale.ts";

test("moves up to COUNT elements, and either EXACTLY that many or none", () => {
  const lines = runLines(new CommandTester(), [
    ["LMOVEM a b LEFT LEFT", null],
    ["RPUSH a 1 2 3 4 5", 5],
    ["LMOVEM a b LEFT LEFT COUNT 2 OBO", ["2", "1"]],
    ["LMOVEM a b LEFT LEFT EXACTLY 4 BULK", null],
    ["BLMOVEM a b RIGHT RIGHT 0", ["5"]],
    ["PEXPIRE a 5000", 1],
    ["LMOVEM a a LEFT LEFT EXACTLY 2 OBO", ["4", "3"]],
    ["PTTL a", 5000],
    ["SET s x", "+OK"],
    ["LMOVEM a s LEFT LEFT", "-WRONGTYPE Operation against a key holding the wrong kind of value"],
    ["LMOVEM a b LEFT LEFT COUNT 2", SYNTAX],
    ["LMOVEM a b LEFT UP", SYNTAX],
    ["LMOVEM a b LEFT LEFT COUNT 0 OBO", "-ERR count should be greater than 0"],
    ["BLMOVEM a b LEFT LEFT -1 COUNT 1 OBO", "-ERR timeout is negative"],
    ["LMOVEM a b LEFT RIGHT COUNT 9 BULK", ["4", "3"]],
    ["EXISTS a", 0],
    ["LRANGE b 0 -1", ["2", "1", "5", "4", "3"]],
  ]);
  expect(lines).toEqual([]);
});

test("matches an array model for 10,000 random moves", async () => {
  const tester = new CommandTester();
  const lists = { a: Array.from({ length: 300 }, (_, at) => `element-${at}`), b: [] as string[] };
  expect(runLines(tester, [[`RPUSH a ${lists.a.join(" ")}`, 300]])).toEqual([]);
  const [key, end] = [fc.constantFrom("a", "b"), fc.constantFrom("LEFT", "RIGHT")];
  const howMany = [fc.constantFrom("COUNT", "EXACTLY"), fc.integer({ min: 1, max: 40 })] as const;
  const moves = fc.tuple(key, key, end, end, ...howMany, fc.constantFrom("OBO", "BULK"));
  for (const words of await fc.sample(moves, propertyRuns(10_000, 1))) {
    const [source, target, from, to, selector, count, ordering] = words;
    let moved: string[] | null = null;
    if (lists[source].length >= (selector === "COUNT" ? 1 : count)) {
      moved = lists[source].splice(from === "LEFT" ? 0 : -count, count);
      if (ordering === "OBO" && from === to) moved.reverse();
      lists[target].splice(to === "LEFT" ? 0 : Infinity, 0, ...moved);
    }
    expect(runLines(tester, [[`LMOVEM ${words.join(" ")}`, moved]])).toEqual([]);
  }
  const ranges = Object.entries(lists).map(([name, all]) => [`LRANGE ${name} 0 -1`, all] as const);
  expect(runLines(tester, ranges)).toEqual([]);
});
