// Tests the verdict on the output of Redis's suite, without running the suite.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { excusedNames, parseExcuses, verdictOf } from "./verdict.mjs";

const DEFAULT_MODE = { isSharded: false, isOnDisk: false };
const SHARDED = { isSharded: true, isOnDisk: false };
const ON_DISK = { isSharded: false, isOnDisk: true };
const DONE = "[1/1 done]: unit/x (1 seconds)";

const ok = (name: string): string => `[ok]: ${name} (3 ms)`;
const err = (name: string, text = "wrong"): string => `[err]: ${name} in tests/unit/x.tcl\n${text}`;

function judge(lines: readonly string[], list = "", mode = DEFAULT_MODE) {
  const excuses = parseExcuses(`unit/x\n${list}`).get("unit/x")!;
  return verdictOf(["[ready]: 1", ...lines, ""].join("\n"), excuses, mode);
}

test("accepts failures and skipped tests that are listed by name", () => {
  const list = "differs: why\n  b\nskipped: why\n  c";
  expect(judge([ok("a"), ok("b"), err("b"), "[skip]: c", DONE], list)).toEqual({
    passed: 2,
    differing: 1,
    skipped: 1,
    problems: [],
  });
});

test("does not excuse an unknown command", () => {
  expect(judge([err("a", "ERR unknown command 'hset'"), DONE]).problems).toEqual([
    "FAILED a in tests/unit/x.tcl\nERR unknown command 'hset'",
  ]);
});

test("does not treat a star as a wildcard", () => {
  expect(judge([err("ab"), DONE], "differs: why\n  a*").problems).toEqual([
    "FAILED ab in tests/unit/x.tcl\nwrong",
    "UNNEEDED EXCUSE: the unit runs no such test: a*",
  ]);
});

test("reports the excuses of tests that pass or do not exist", () => {
  expect(judge([ok("a"), DONE], "differs: why\n  a\nskipped: why\n  b").problems).toEqual([
    "UNNEEDED EXCUSE: the test passed: a",
    "UNNEEDED EXCUSE: the unit runs no such test: b",
  ]);
});

test("reports a unit that ran no test", () => {
  expect(judge(["[ignore]: Tag: slow denied", DONE]).problems).toEqual([
    "EMPTY: the unit ran no test",
  ]);
});

test("reports a unit that ended early, but not the tests that it did not reach", () => {
  expect(judge([ok("a")], "differs: why\n  b").problems).toEqual([
    "INCOMPLETE: the unit did not run all its tests",
  ]);
});

test.each(["err", "exception", "TIMEOUT"])(
  "cannot excuse the status %s outside a test",
  (status) => {
    expect(judge([ok("a"), `[${status}]: b`, DONE], "differs: why\n  b").problems).toEqual([
      "FAILED b",
      "INCOMPLETE: the unit did not run all its tests",
    ]);
  },
);

test.each([
  ["differs with shards", SHARDED, ON_DISK],
  ["differs on disk", ON_DISK, SHARDED],
])("applies and requires %j only in that mode", (kind, own, other) => {
  const list = `${kind}: why\n  a`;
  expect(judge([err("a"), DONE], list, own).problems).toEqual([]);
  expect(judge([ok("a"), DONE], list, own).problems).toEqual([
    "UNNEEDED EXCUSE: the test passed: a",
  ]);
  for (const mode of [DEFAULT_MODE, other]) {
    expect(judge([ok("a"), DONE], list, mode).problems).toEqual([]);
    expect(judge([err("a"), DONE], list, mode).problems).toEqual([
      "FAILED a in tests/unit/x.tcl\nwrong",
    ]);
  }
});

test("skips a test only in the modes of its excuse", () => {
  const excuses = parseExcuses("unit/x\nskipped: why\n  a\nskipped on disk: why\n  b").get(
    "unit/x",
  )!;
  expect(excusedNames(excuses, "skipped", SHARDED)).toEqual(["a"]);
  expect(excusedNames(excuses, "skipped", ON_DISK)).toEqual(["a", "b"]);
});

test.each(["later: scripts\n  a", "  a", "differs:\n  a"])("rejects the list %j", (list) => {
  expect(() => parseExcuses(`unit/x\n${list}`)).toThrow("expected a unit, a reason");
});

test("expected-failures.txt lists no test twice for one mode", () => {
  const text = readFileSync(new URL("expected-failures.txt", import.meta.url), "utf8");
  const entries = [...parseExcuses(text)].flatMap(([unit, excuses]) =>
    excuses.map(({ scope, name }) => `${unit}, ${scope}: ${name}`),
  );
  expect(entries).not.toEqual([]);
  expect(entries.filter((entry, at) => entries.indexOf(entry) !== at)).toEqual([]);
});
