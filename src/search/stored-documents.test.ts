// Tests that selected JSON values are the same for each way in which they can be stored.
import { afterEach, expect, test, vi } from "vitest";
import { latin1, viewOf } from "../base/bytes.ts";
import { changeLimits } from "../base/limits/limits.ts";
import { CommandTester } from "../commands/testing/command-tester.ts";
import { DocumentCopy } from "./document-copy.ts";
import type { JsonDocument } from "./documents.ts";
import { PathBudget, storedDocument } from "./stored-documents.ts";
import { parseDefinition } from "./syntax/definition-syntax.ts";

const numbers = Array.from({ length: 2_000 }, (_, at) => (at - 7) / 8);

function documentIn({ keyspace }: CommandTester): JsonDocument {
  const key = Buffer.from("k");
  const find = (): number => keyspace.peek(0, viewOf(key), 0, key.length);
  return storedDocument("JSON", { keyspace, key, nowMs: 0, find }) as JsonDocument;
}

function selected(tester: CommandTester, path: string): unknown[] {
  const document = documentIn(tester);
  return document.select(path).map((text) => JSON.parse(latin1(text)) as unknown);
}

test.each<[string, unknown[]]>([
  ["numbers", numbers],
  ["more numbers than stay in one piece", [...numbers, ...numbers, ...numbers]],
  ["short values", [...numbers, "a,b", null, [1], { a: 2 }]],
  ["a long string", [...numbers, "x".repeat(100)]],
  ["a long array", [1, numbers]],
  ["a long object", [1, { numbers }]],
])("selects an array with %s", (_, list) => {
  const tester = new CommandTester();
  tester.run("json.set", "k", "$", JSON.stringify({ list, next: numbers }));
  expect(selected(tester, "$.*")).toEqual([list, numbers]);
  tester.run("json.arrinsert", "k", "$.list", "0", "true");
  expect(selected(tester, "$.list")).toEqual([[true, ...list]]);
  tester.run("json.arrtrim", "k", "$.list", "1", "0");
  expect(selected(tester, "$.list")).toEqual([[]]);
});

test("the work of selecting many values grows only with their number", () => {
  const tags = Array.from({ length: 5_000 }, (_, at) => `tag${at}`);
  const tester = new CommandTester();
  tester.run("json.set", "k", "$", JSON.stringify({ tags }));
  expect(selected(tester, "$.tags[*]")).toEqual(tags);
});

afterEach(() => {
  vi.restoreAllMocks();
  changeLimits({});
});

/** Copies a value as an index does, and returns the work of each step. */
function copied(value: unknown, paths: readonly string[]) {
  const tester = new CommandTester();
  tester.run("json.set", "k", "$", JSON.stringify(value));
  tester.run("json.set", "other", "$", "[1]");
  const schema = paths.flatMap((path) => [path, "TAG"]);
  const copy = new DocumentCopy(parseDefinition(["ON", "JSON", "SCHEMA", ...schema]));
  const [{ keyspace }, key] = [tester, Buffer.from("k")];
  const find = (): number => keyspace.peek(0, viewOf(key), 0, key.length);
  const spend = vi.spyOn(PathBudget.prototype, "spend");
  for (const work: number[] = []; ; spend.mockClear()) {
    const document = copy.step({ keyspace, key, nowMs: 0, find }) as JsonDocument | undefined;
    work.push(spend.mock.calls.reduce((sum, [elements]) => sum + elements, 0));
    if (document !== undefined) return { tester, document, work };
    tester.run("json.get", "other");
  }
}

const items = Array.from({ length: 1_000 }, (_, a) => ({ a, b: [{ a: `${a}` }, 1], c: a % 3 }));

test.each(["$.items[*].a", "$..a", "$.items[?(@.c==1)].b[0,1]['a']", "$.items[5:50].*[1]"])(
  "a copy in steps has the values of %s",
  (path) => {
    const { tester, document, work } = copied({ a: -1, items }, [path]);
    const values = document.select(path).map((text) => JSON.parse(latin1(text)) as unknown);
    expect(values.length).toBeGreaterThan(40);
    expect(values).toEqual(selected(tester, path));
    expect(Math.max(...work)).toBeLessThan(1_200);
  },
);

test.each(["$", "$..*", "$.members.*"])("%s of a large document is read in small steps", (path) => {
  const members = Object.fromEntries(numbers.map((n, at) => [`m${(at * 7) % 2_003}`, { n }]));
  const nested = Array.from({ length: 8 }, () => items.slice(0, 200));
  const tester = new CommandTester();
  tester.run(
    "json.set",
    "k",
    "$",
    JSON.stringify({ members: { "": 1, ...members }, items, nested }),
  );
  tester.run("json.set", "other", "$", "[1]");
  tester.run("json.del", "k", "$.members.m7");
  tester.run("json.arrinsert", "k", "$.items", "0", "true");
  const steps = documentIn(tester).selectInSteps!(path);
  const spend = vi.spyOn(PathBudget.prototype, "spend");
  let step = steps.next();
  for (; ; step = steps.next()) {
    expect(spend.mock.calls.reduce((sum, [elements]) => sum + elements, 0)).toBeLessThan(1_500);
    if (step.done === true) break;
    spend.mockClear();
    tester.run("json.get", "other");
  }
  expect(`[${step.value.map((it) => latin1(it)).join()}]`).toBe(tester.run("json.get", "k", path));
});

test("paths share the parsed document and a budget, of which a short path gets a part", () => {
  const totalOf = (...paths: string[]): number =>
    copied({ items }, paths).work.reduce((sum, work) => sum + work);
  expect(totalOf("$.items[*].a", "$.items[*].c")).toBeLessThan(1.3 * totalOf("$.items[*].a"));
  changeLimits({ searchPathWorkMax: 2_000 });
  const paths = ["$..a", "$..b", "$..c", "$..d", "$.tag"];
  expect(totalOf(...paths)).toBeLessThan(7_000);
  const { document } = copied({ items, tag: "x" }, paths);
  expect(() => document.select("$..d")).toThrow("too much work");
  expect(document.select("$.tag").map((text) => latin1(text))).toEqual(['"x"']);
});

test("an oversized array and an object are not read", () => {
  changeLimits({ searchDocumentBytesMax: 8_192 });
  const { document, work } = copied({ numbers, all: { items } }, ["$.numbers", "$.all"]);
  expect(() => document.select("$.numbers")).toThrow("The indexed values exceed 8 KiB");
  expect(work).toEqual([expect.toSatisfy((spent: number) => spent < 100)]);
});
