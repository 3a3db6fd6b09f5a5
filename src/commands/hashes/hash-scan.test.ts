// Tests HRANDFIELD and HSCAN.
import { beforeEach, describe, expect, test } from "vitest";
import { SEMANTICS_OF } from "../../base/features.ts";
import { CommandTester } from "../testing/command-tester.ts";
import { type CommandCase, runLines, SYNTAX, NOT_INTEGER } from "../testing/run-lines.ts";
import type { Recorded } from "../testing/reply-recorder.ts";

const OUT_OF_RANGE = "-ERR value is out of range";
const BOUNDS =
  "-ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
});

function fill(count: number): Map<string, string> {
  const fields = new Map<string, string>();
  for (let place = 0; place < count; place++) fields.set(`n${place}`, `v${place}`);
  tester.run("hset", "h", ...[...fields].flat());
  return fields;
}

describe("HRANDFIELD", () => {
  test.each(
    [1, 7, 150, 2000].flatMap((size) => [1, 3, 100, 1999].map((count) => [size, count] as const)),
  )("returns distinct fields from a hash of %d fields with count %d", (size, count) => {
    const fields = fill(size);
    const some = tester.run("hrandfield", "h", count) as string[];
    expect(some).toHaveLength(Math.min(size, count));
    expect(new Set(some).size).toBe(some.length);
    for (const name of some) expect(fields.has(name)).toBe(true);
    const pairs = tester.run("hrandfield", "h", count, "WITHVALUES") as [string, string][];
    expect(pairs).toHaveLength(Math.min(size, count));
    for (const [name, value] of pairs) expect(value).toBe(fields.get(name));
  });

  test.each([1, 7, 2000])(
    "repeats fields of a hash of %d fields if the count is negative",
    (size) => {
      const fields = fill(size);
      const some = tester.run("hrandfield", "h", "-500") as string[];
      expect(some).toHaveLength(500);
      for (const name of some) expect(fields.has(name)).toBe(true);
      expect(new Set(some).size).toBeGreaterThan(Math.min(size, 100) - 1);
    },
  );

  test("returns pairs as a flat array in RESP2", () => {
    fill(1);
    tester.reply.protocol = 2;
    expect(tester.run("hrandfield", "h", "1", "withvalues")).toEqual(["n0", "v0"]);
    expect(tester.run("hrandfield", "h", "-2", "WITHVALUES")).toEqual(["n0", "v0", "n0", "v0"]);
  });

  const cases: Record<string, CommandCase[]> = {
    "returns nothing for a missing key": [
      ["HRANDFIELD none", null],
      ["HRANDFIELD none 5", []],
      ["HRANDFIELD none -5", []],
      ["HRANDFIELD none -9223372036854775807", []],
      ["HRANDFIELD none 5 WITHVALUES", []],
    ],
    "extreme counts": [
      ["HSET h a 1", 1],
      ["HRANDFIELD h", "a"],
      ["HRANDFIELD h 0", []],
      ["HRANDFIELD h 9223372036854775807", ["a"]],
      ["HRANDFIELD h 9223372036854775808", NOT_INTEGER],
      ["HRANDFIELD h -9223372036854775808", BOUNDS],
      ["HRANDFIELD h -9223372036854775809", NOT_INTEGER],
      ["HRANDFIELD h -9223372036854775807", OUT_OF_RANGE],
      ["HRANDFIELD h -1048577", OUT_OF_RANGE],
      ["HRANDFIELD h 4611686018427387903 WITHVALUES", [["a", "1"]]],
      ["HRANDFIELD h 4611686018427387904 WITHVALUES", OUT_OF_RANGE],
      ["HRANDFIELD h -4611686018427387904 WITHVALUES", OUT_OF_RANGE],
      ["HRANDFIELD h x", NOT_INTEGER],
      ["HRANDFIELD h 01", NOT_INTEGER],
      [["HRANDFIELD", "h", ""], NOT_INTEGER],
    ],
    "precedence of errors": [
      ["SET s 1", "+OK"],
      ["HRANDFIELD s x foo", NOT_INTEGER],
      ["HRANDFIELD s 1 foo", SYNTAX],
      ["HRANDFIELD s 1 WITHVALUES foo", SYNTAX],
      ["HRANDFIELD s WITHVALUES", NOT_INTEGER],
      ["HRANDFIELD s 4611686018427387904 WITHVALUES", OUT_OF_RANGE],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );

  test("rejects a negative count whose reply would use too much memory", () => {
    tester.run("hset", "h", "a", "v".repeat(1024 * 1024));
    expect(runLines(tester, [["HRANDFIELD h -600 WITHVALUES", OUT_OF_RANGE]])).toEqual([]);
    expect(tester.run("hrandfield", "h", "-600")).toHaveLength(600);
  });
});

/** Scans the hash `h` to the end. Returns the field names and the number of calls. */
function scanAll(...options: string[]): { names: string[]; calls: number } {
  const names: string[] = [];
  let cursor = "0";
  let calls = 0;
  do {
    const [next, items] = tester.run("hscan", "h", cursor, ...options) as [string, Recorded[]];
    for (let at = 0; at < items.length; at += 2) names.push(items[at] as string);
    cursor = next;
    calls++;
  } while (cursor !== "0");
  return { names, calls };
}

describe("HSCAN", () => {
  test.each([
    [100, [], 1],
    [128, ["COUNT", "1"], 1],
    [512, [], 1],
    [513, [], 52],
    [1000, ["COUNT", "100"], 10],
    [1000, ["COUNT", "9223372036854775807"], 1],
    [9000, ["COUNT", "9223372036854775807"], 2],
  ])("scans %d fields with %j in %d calls", (size, options, wanted) => {
    const fields = fill(size);
    const { names, calls } = scanAll(...options);
    expect(calls).toBe(wanted);
    expect(names.toSorted()).toEqual([...fields.keys()].toSorted());
  });

  test("returns only matching fields, with or without values", () => {
    fill(1000);
    expect(scanAll("MATCH", "n99?").names.toSorted()).toEqual(
      Array.from({ length: 10 }, (_, digit) => `n99${digit}`),
    );
    tester.run("hset", "g", "a", "1", "b", "2");
    expect(tester.run("hscan", "g", "0", "MATCH", "b")).toEqual(["0", ["b", "2"]]);
    expect(tester.run("hscan", "g", "0", "NOVALUES", "MATCH", "b")).toEqual(["0", ["b"]]);
    expect(tester.run("hscan", "g", "0", "match", "*", "novalues")).toMatchObject([
      "0",
      { length: 2 },
    ]);
  });

  test("returns every field that exists throughout the scan, despite other changes", () => {
    fill(1000);
    const seen = new Set<string>();
    let cursor = "0";
    let step = 0;
    do {
      const [next, items] = tester.run("hscan", "h", cursor) as [string, string[]];
      for (let at = 0; at < items.length; at += 2) seen.add(items[at]!);
      tester.run("hdel", "h", `n${500 + step}`);
      tester.run("hset", "h", `new${step}`, "1", `newer${step}`, "2");
      cursor = next;
      step++;
    } while (cursor !== "0");
    for (let place = 0; place < 500; place++) expect(seen.has(`n${place}`)).toBe(true);
  });

  const cases: Record<string, CommandCase[]> = {
    cursors: [
      ["HSET h a 1", 1],
      ["HSCAN h 4294967296", ["0", ["a", "1"]]],
      ["HSCAN h 18446744073709551615", ["0", ["a", "1"]]],
      ["HSCAN h 18446744073709551616", "-ERR invalid cursor"],
      ["HSCAN h -1", ["0", ["a", "1"]]],
      ["HSET four d 1 c 2 b 3 a 4", 4],
      ["HSCAN four 007", ["0", ["d", "1", "c", "2", "b", "3", "a", "4"]]],
      ["HSCAN none -1", ["0", []]],
      ["HSCAN h -", "-ERR invalid cursor"],
      ["HSCAN h x", "-ERR invalid cursor"],
      ["HSCAN none x", "-ERR invalid cursor"],
      ["HSCAN h 0x1", "-ERR invalid cursor"],
    ],
    options: [
      ["HSET h a 1", 1],
      ["HSCAN h 0 COUNT 0", SYNTAX],
      ["HSCAN h 0 COUNT -1", SYNTAX],
      ["HSCAN h 0 COUNT x", NOT_INTEGER],
      ["HSCAN h 0 COUNT 9223372036854775808", NOT_INTEGER],
      ["HSCAN h 0 COUNT", SYNTAX],
      ["HSCAN h 0 MATCH", SYNTAX],
      ["HSCAN h 0 TYPE hash", SYNTAX],
      ["HSCAN h 0 COUNT 1 COUNT 2 MATCH x MATCH a", ["0", ["a", "1"]]],
    ],
    "does not validate the options if the key is missing": [
      ["HSCAN none 0", ["0", []]],
      ["HSCAN none 0 COUNT 0", ["0", []]],
    ],
  };
  test.each(Object.entries(cases))("%s", (_name, lines) =>
    expect(runLines(tester, lines)).toEqual([]),
  );
});

test("HSCAN in a log entry of an earlier release does not ignore an invalid cursor", () => {
  fill(1);
  expect(tester.run("hscan", "h", "-1")).toEqual(["0", ["n0", "v0"]]);
  tester.context.semantics = SEMANTICS_OF.ignoredCursors - 1;
  expect(tester.run("hscan", "h", "-1")).toEqual(["0", []]);
});
