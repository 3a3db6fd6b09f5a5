// Tests the intersection, union and difference of sets against JavaScript implementations.
import { beforeEach, describe, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { type CommandCase, runLines, SYNTAX, WRONG_TYPE } from "../testing/run-lines.ts";
import { RecordedSet } from "../testing/reply-recorder.ts";

const BAD_KEY_COUNT = "-ERR numkeys should be greater than 0";
const TOO_MANY_KEYS = "-ERR Number of keys can't be greater than number of args";
const NEGATIVE_LIMIT = "-ERR LIMIT can't be negative";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

type Sets = readonly (readonly string[])[];

const COMBINATIONS: [name: string, combine: (sets: Sets) => string[]][] = [
  [
    "sinter",
    ([first = [], ...others]) =>
      first.filter((member) => others.every((other) => other.includes(member))),
  ],
  ["sunion", (sets) => [...new Set(sets.flat())]],
  [
    "sdiff",
    ([first = [], ...others]) =>
      first.filter((member) => !others.some((other) => other.includes(member))),
  ],
];

/** Returns a member for each multiple of `step` below `end`. */
function multiples(step: number, end: number): string[] {
  return Array.from({ length: Math.ceil(end / step) }, (_, place) => `n${place * step}`);
}

const SHAPES: Record<string, Sets> = {
  "one set": [multiples(1, 30)],
  "one that is missing": [[]],
  "two of similar size": [multiples(2, 600), multiples(3, 900)],
  "a large and a small one": [multiples(1, 3000), ["n5", "n7", "x"]],
  "a small and a large one": [["n5", "n7", "x"], multiples(1, 3000)],
  "nothing in common": [multiples(1, 50), ["x", "y"]],
  "a missing one in between": [multiples(1, 50), [], multiples(2, 50)],
  "more sets than stay open": Array.from({ length: 25 }, (_, place) => multiples(1, 40 + place)),
  "many small ones": [
    multiples(1, 1500),
    ...Array.from({ length: 300 }, (_, place) => [`n${place % 7}`, `n${place}`, `x${place}`]),
  ],
  "long members": [
    ["a".repeat(70_000), "b".repeat(300), "", "\0"],
    ["b".repeat(300), "\0", "c".repeat(70_000)],
  ],
};

describe.each(COMBINATIONS)("%s", (name, combine) => {
  test.each(Object.entries(SHAPES))("matches the model for %s", (_shape, sets) => {
    const keys = sets.map((_, place) => `k${place}`);
    sets.forEach((members, place) => {
      if (members.length > 0) tester.run("sadd", keys[place]!, ...members);
    });
    const wanted = combine(sets).toSorted();
    const { members } = tester.run(name, ...keys) as RecordedSet;
    expect((members as string[]).toSorted()).toEqual(wanted);
    // Store into a new key, over a key of another type, and over the last and the first source.
    tester.run("set", "string", "x");
    for (const target of ["new", "string", keys.at(-1)!, keys[0]!]) {
      expect(tester.run(`${name}store`, target, ...keys)).toBe(wanted.length);
      const stored = tester.run("smembers", target) as RecordedSet;
      expect((stored.members as string[]).toSorted()).toEqual(wanted);
      sets.forEach((all, place) => {
        tester.run("del", keys[place]!);
        if (all.length > 0) tester.run("sadd", keys[place]!, ...all);
      });
    }
  });

  const lines: CommandCase[] = [
    ["SET x 1 EX 10", "+OK"],
    ["SADD s a", 1],
    [`${name} s x`, WRONG_TYPE],
    [`${name} x s`, WRONG_TYPE],
    [`${name} none x`, WRONG_TYPE],
    [`${name}store t none x`, WRONG_TYPE],
    [`${name}store x none`, 0],
    ["EXISTS x", 0],
    ["SET x 1 EX 10", "+OK"],
    [`${name}store x s`, 1],
    ["TTL x", -1],
    [`${name}store s none`, 0],
    ["EXISTS s", 0],
  ];
  test("checks all types first, and STORE deletes the key if empty or clears its TTL", () => {
    expect(runLines(tester, lines)).toEqual([]);
  });

  test("accepts the same set more than once", () => {
    tester.run("sadd", "s", "a", "b");
    const wanted = combine([
      ["a", "b"],
      ["a", "b"],
    ]);
    const { members } = tester.run(name, "s", "s") as RecordedSet;
    expect((members as string[]).toSorted()).toEqual(wanted);
  });
});

describe("SINTERCARD", () => {
  const cases: Record<string, CommandCase[]> = {
    counts: [
      ["SADD s a b c d", 4],
      ["SADD t b c d e", 4],
      ["SINTERCARD 1 s", 4],
      ["SINTERCARD 2 s t", 3],
      ["SINTERCARD 3 s t none", 0],
      ["SINTERCARD 2 s t LIMIT 0", 3],
      ["SINTERCARD 2 s t LIMIT 2", 2],
      ["SINTERCARD 2 s t limit 9223372036854775807", 3],
      ["SINTERCARD 2 s t LIMIT 1 LIMIT 2", 2],
    ],
    "rejects invalid arguments": [
      ["SADD s a", 1],
      ["SET x 1", "+OK"],
      ["SINTERCARD 0 s", BAD_KEY_COUNT],
      ["SINTERCARD -1 s", BAD_KEY_COUNT],
      ["SINTERCARD x s", BAD_KEY_COUNT],
      ["SINTERCARD 01 s", BAD_KEY_COUNT],
      ["SINTERCARD 9223372036854775808 s", BAD_KEY_COUNT],
      ["SINTERCARD 9223372036854775807 s", TOO_MANY_KEYS],
      ["SINTERCARD 2 s", TOO_MANY_KEYS],
      ["SINTERCARD 1 s LIMIT", SYNTAX],
      ["SINTERCARD 1 s FOO 1", SYNTAX],
      ["SINTERCARD 1 s t", SYNTAX],
      ["SINTERCARD 1 x LIMIT -1", NEGATIVE_LIMIT],
      ["SINTERCARD 1 s LIMIT x", NEGATIVE_LIMIT],
      ["SINTERCARD 1 s LIMIT 9223372036854775808", NEGATIVE_LIMIT],
      ["SINTERCARD 2 none x", WRONG_TYPE],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

test("reads count a hit or miss for each key, but the STORE variants count none", () => {
  tester.run("sadd", "s", "a");
  tester.run("sinter", "s", "none", "s");
  tester.run("sunion", "s", "none");
  tester.run("sdiff", "none", "s");
  tester.run("sintercard", "2", "s", "none");
  tester.run("sinterstore", "t", "s", "none");
  expect([tester.context.hits, tester.context.misses]).toEqual([5, 4]);
});
