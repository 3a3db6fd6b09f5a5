// Tests completion and the `help` command of the REPL.
import { expect, test } from "vitest";
import { complete, help } from "./completion.ts";

test.each([
  ["kv.lock", "Kvorum 0.3.0"],
  ["get", "Redis 1.0.0"],
])("help %s shows that the command was introduced in %s", (name, since) => {
  expect(help([name])).toContain(`since: ${since};`);
});

test("completes and explains the search commands", () => {
  expect(complete("ft.se")[0]).toEqual(["ft.search "]);
  expect(complete("FT.CURSOR R")[0]).toEqual(["READ "]);
  expect(complete("FT.SEARCH books * SO")[0]).toEqual(["SORTBY "]);
  expect(complete("FT.AGGREGATE books * GR")[0]).toEqual(["GROUPBY "]);
  expect(help(["ft.create"])).toContain("SCHEMA field type");
  expect(help(["@search"])).toContain("FT.AGGREGATE");
});
