// Tests that the working memory of a shard's query is bounded.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { SearchIndex } from "../index/search-index.ts";
import { Meter } from "../index/stepwise.ts";
import { documentOf, finish } from "../index/testing/test-index.ts";
import { QueryMemory } from "../query-memory.ts";
import { parseDefinition } from "../syntax/definition-syntax.ts";
import { parseSearch } from "../syntax/search-syntax.ts";
import { runQuery } from "./run-query.ts";
import { SegmentTerms, type TermNode } from "./segment-terms.ts";

const DOCUMENTS = 500;
const definition = parseDefinition(["SCHEMA", "t", "TEXT"]);
const index = new SearchIndex(definition);
for (let id = 0; id < DOCUMENTS; id++)
  finish(index.put(`k${id}`, 0, Infinity, documentOf(definition, { t: `x y x w${id}` })));

const parse = (text: string, options = ""): ReturnType<typeof parseSearch>["shardQuery"] =>
  parseSearch([text, ...`NOCONTENT DIALECT 2 ${options}`.trim().split(" ")], definition).shardQuery;

function countMatches(text: string, options?: string): number {
  const memory = new QueryMemory({ usedBytes: 0, limitBytes: 200_000 });
  const source = { load: () => expect.unreachable() };
  return finish(runQuery(index.snapshot(), parse(text, options), null, source, undefined, memory))
    .total;
}

afterEach(() => changeLimits({}));

test("the positions of words count toward the budget while they are needed", () => {
  expect(() => countMatches("x ".repeat(50), "SLOP 100")).toThrow("needs more than");
  expect(() => countMatches(`y (${"x|".repeat(50)}x)`, "INORDER")).toThrow("needs more than");
  expect(countMatches(`"${"x ".repeat(50)}"`)).toBe(0);
  expect(countMatches("(x w*) ".repeat(2) + '"x y" '.repeat(50))).toBe(DOCUMENTS);
  expect(countMatches("x y w*", "SLOP 2")).toBe(DOCUMENTS);
});

test("the scores of nested alternatives count toward the budget while they are needed", () => {
  const nested = `${"x|(y (".repeat(50)}x${"))".repeat(50)}`;
  expect(() => countMatches(nested, "SCORER DISMAX")).toThrow("needs more than");
  expect(countMatches("(x|y) ".repeat(50), "SCORER DISMAX")).toBe(DOCUMENTS);
});

test("a query keeps only a bounded number of the terms that its patterns match", () => {
  changeLimits({ searchSegmentRowsMax: 200 });
  const terms = new SegmentTerms(index.snapshot().views[0]!, new Meter(), new QueryMemory());
  const isKept = (text: string): boolean => {
    const node = parse(text).query.filter as TermNode;
    return finish(terms.groupsOf(node)) === finish(terms.groupsOf(node));
  };
  expect(["w*", "w1*", "w2*", "x"].map(isKept)).toEqual([false, true, false, true]);
});
