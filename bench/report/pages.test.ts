// Tests that the documentation shows the result file. `npm run bench -- --page` regenerates it.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { select } from "../scenarios/all.ts";
import { generatedFiles } from "./pages.ts";
import { PUBLISHED_RESULTS, readResults } from "./results.ts";

const results = readResults(PUBLISHED_RESULTS);

/** The scenarios that were added after the last run. Remove each one when it has results. */
const UNMEASURED = select(["durable-set-8", "script-1", "three-set-1", "cold-set-1", "workers"]);

test("every published scenario has results", () => {
  const names = select([])
    .filter((each) => !UNMEASURED.includes(each))
    .map(({ name }) => name);
  expect(names.filter((name) => !(name in results.scenarios))).toEqual([]);
});

test.each([...generatedFiles(results)])("%s is current", (path, text) => {
  expect(readFileSync(path, "utf8")).toBe(text);
});
