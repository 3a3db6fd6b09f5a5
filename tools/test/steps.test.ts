// The rules by which the test runner reruns a file and reports the release tier.
import { expect, test } from "vitest";
import { countsOf, seedOffsetOf } from "../../test/support/scale.ts";
import { releaseTable } from "./release-table.ts";
import { testsWithServers } from "./server-tests.ts";
import { mayRerun, Steps } from "./steps.ts";
import { Tally } from "./tally.ts";

test.each([
  { project: "process", timeouts: [true, true], expected: true },
  { project: "timed", timeouts: [true], expected: true },
  { project: "process", timeouts: [true, false], expected: false },
  { project: "process", timeouts: [], expected: false },
  { project: "slow", timeouts: [true], expected: false },
  { project: "slow", timeouts: [], isUnfinished: true, expected: true },
  { project: "slow", timeouts: [false], isUnfinished: true, expected: false },
])("a $project file with timeouts $timeouts is rerun: $expected", (row) => {
  const failures = row.timeouts.map((isTimeout) => ({ test: "t", message: "", isTimeout }));
  const file = {
    path: "p",
    project: row.project,
    durationMs: 1,
    passed: [],
    skipped: [],
    failures,
    isUnfinished: row.isUnfinished ?? false,
  };
  expect(mayRerun(file)).toBe(row.expected);
});

test("the release table counts only results of the current commit as passed", () => {
  const passed = {
    passed: 2,
    failed: 0,
    skipped: 0,
    flaky: [],
    commit: "new",
    seed: 7,
    seconds: 90,
  };
  const results = new Map([
    ["a", passed],
    ["b", { ...passed, commit: "old" }],
    ["c", { ...passed, failed: 1, flaky: ["x"] }],
    ["d", { ...passed, passed: 0, skipped: 1 }],
    ["e", null],
  ]);
  expect(releaseTable(results, "new").split("\n").slice(2)).toEqual([
    "| a    | passed   | 2      | 0      | 0       | 0     | 1.5     | 7    | new    |",
    "| b    | outdated | 2      | 0      | 0       | 0     | 1.5     | 7    | old    |",
    "| c    | FAILED   | 2      | 1      | 0       | 1     | 1.5     | 7    | new    |",
    "| d    | skipped  | 0      | 0      | 1       | 0     | 1.5     | 7    | new    |",
    "| e    | not run  |        |        |         |       |         |      |        |",
  ]);
});

test("a variant runs only the tests that it affects", () => {
  const files = testsWithServers(["lua/"]);
  expect(files).toContain("test/lua/atomic.test.ts");
  expect(files).not.toContain("test/lua/redis-comparison.test.ts");
  expect(() => testsWithServers(["lua/renamed"])).toThrow("no test in test/lua/renamed");
});

test("a step after the end of a nightly run neither runs nor counts", async () => {
  const tally = new Tally();
  await new Steps(tally, {}, 0).with({}).check("late", [process.execPath, "--version"]);
  expect(tally.totals).toMatchObject({ passed: 0, failed: 0 });
});

test("one setting scales all counts, and single counts can be overridden", () => {
  const seeds = (scale: string) => countsOf({ KVORUM_TEST_SCALE: scale }).simulatorSeeds;
  expect(["quick", "full", "release", "nightly"].map(seeds)).toEqual([1, 5, 20, 40]);
  const counts = countsOf({ KVORUM_TEST_SCALE: "quick", KVORUM_TEST_COUNTS: "serverKills=7" });
  expect(counts).toMatchObject({ serverKills: 7, simulatedPowerCuts: 100 });
});

test("bad settings are rejected with the valid values", () => {
  expect(() => countsOf({ KVORUM_TEST_SCALE: "big" })).toThrow("quick, full, release");
  expect(() => countsOf({ KVORUM_TEST_COUNTS: "kills=7" })).toThrow("serverKills");
  expect(() => countsOf({ KVORUM_TEST_COUNTS: "serverKills=x" })).toThrow("NAME=NUMBER");
  expect(() => seedOffsetOf({ KVORUM_TEST_SEED: "-1" })).toThrow("must be a number");
});
