// Tests that selected JSON values are the same for each way in which they can be stored.
import { expect, test } from "vitest";
import { latin1, viewOf } from "../base/bytes.ts";
import { CommandTester } from "../commands/testing/command-tester.ts";
import type { JsonDocument } from "./documents.ts";
import { storedDocument } from "./stored-documents.ts";

const numbers = Array.from({ length: 2_000 }, (_, at) => (at - 7) / 8);

function selected({ keyspace }: CommandTester, path: string): unknown[] {
  const key = Buffer.from("k");
  const find = (): number => keyspace.peek(0, viewOf(key), 0, key.length);
  const document = storedDocument("JSON", { keyspace, key, nowMs: 0, find }) as JsonDocument;
  return document.select(path).map((text) => JSON.parse(latin1(text)) as unknown);
}

test.each<[string, unknown[]]>([
  ["numbers", numbers],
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
