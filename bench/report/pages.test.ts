// Tests that the documentation shows the result file. `npm run bench -- --page` regenerates it.
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { select } from "../scenarios/all.ts";
import { generatedFiles } from "./pages.ts";
import { PUBLISHED_RESULTS, readResults } from "./results.ts";

const results = readResults(PUBLISHED_RESULTS);

test("every published scenario has results", () => {
  const names = select([]).map(({ name }) => name);
  expect(names.filter((name) => !(name in results.scenarios))).toEqual([]);
});

test.each([...generatedFiles(results)])("%s is current", (path, text) => {
  expect(readFileSync(path, "utf8")).toBe(text);
});

test("the README's performance table has no empty cells", () => {
  const readme = readFileSync(new URL("../../README.md", import.meta.url), "utf8");
  const table = /^\| Workload \|.*?\n\n/ms.exec(readme)![0];
  expect(table).not.toMatch(/\| +\|/);
});
