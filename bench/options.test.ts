// Tests the command line of `npm run bench`, and the selection of scenarios.
import { expect, test } from "vitest";
import { RELEASE_TABLE } from "../test/support/releases.ts";
import { readOptions } from "./options.ts";
import { PUBLISHED_RESULTS } from "./report/results.ts";
import { GROUPS, select } from "./scenarios/all.ts";

test("only a real run saves to the published file", () => {
  const all = [[], ["--no-save"], ["--smoke"], ["--smoke", "--results", PUBLISHED_RESULTS]];
  expect(all.map((args) => readOptions(args).results)).toEqual([
    PUBLISHED_RESULTS,
    null,
    null,
    null,
  ]);
});

test("published results compare with the latest release, unless others are named", () => {
  const all = [[], ["--no-save"], ["--releases="], ["--no-save", "--releases", "0.4.0,0.5.0"]];
  expect(all.map((args) => readOptions(args).releases)).toEqual([
    [RELEASE_TABLE.at(-1)!.version],
    [],
    [],
    ["0.4.0", "0.5.0"],
  ]);
});

test("selects each scenario once, in the order of the list", () => {
  const { names } = readOptions(["scaling,get", "six-nodes"]);
  expect(select(names).map(({ name }) => name)).toEqual(["get", "six-nodes", "nine-nodes"]);
});

test("scenarios and groups have different names", () => {
  const groups = Object.keys(GROUPS);
  const names = [...groups, ...select(groups).map(({ name }) => name)];
  expect(names).toEqual([...new Set(names)]);
});

test.each([
  { args: ["--rounds", "0"], says: "--rounds: 0" },
  { args: ["--rounds", "1.5"], says: "--rounds: 1.5" },
  { args: ["--rounds", "soon"], says: "--rounds: soon" },
  { args: ["--peers", "mysql"], says: "--peers: mysql" },
  { args: ["--releases", "0.0.9"], says: "--releases: 0.0.9" },
  { args: ["--build", "old"], says: "--build: old" },
  { args: ["--colour", "red"], says: "--colour" },
  { args: ["sett"], says: "sett" },
])("rejects $args", ({ args, says }) => {
  expect(() => select(readOptions(args).names)).toThrow(says);
});
