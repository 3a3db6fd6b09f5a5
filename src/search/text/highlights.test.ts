// Tests `HIGHLIGHT` and `SUMMARIZE` on the fields that a search returns.
import { Buffer } from "node:buffer";
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { SearchIndex } from "../index/search-index.ts";
import { documentOf, finish, search, utf8, type Values } from "../index/testing/test-index.ts";
import { QueryMemory } from "../query-memory.ts";
import { parseDefinition } from "../syntax/definition-syntax.ts";
import { parseSearch } from "../syntax/search-syntax.ts";
import { Highlighter } from "./highlights.ts";

const HASH = "PLAINTEXT SCHEMA t TEXT u AS other TEXT NOSTEM g TAG";
const JSON_INDEX = "ON JSON SCHEMA $.t AS t TEXT";

/** Marks a document, whether or not the query finds it. */
function run(
  schema: string,
  values: Values,
  query: string,
  options: string,
  memory = new QueryMemory(),
) {
  const definition = parseDefinition(schema.split(" "));
  const index = new SearchIndex(definition);
  finish(index.put("a", 0, Infinity, documentOf(definition, values)));
  const rest = `DIALECT 2 ${options}`.split(" ");
  const { shardQuery, markup } = parseSearch([utf8(query), ...rest], definition);
  const [documents, shards] = [new Map([["a", values]]), [index.snapshot()]];
  const [hit] = search(shards, documents, parseSearch(["*", ...rest], definition).shardQuery).hits;
  const steps = new Highlighter(definition, shardQuery, markup!, memory).apply(hit!.fields);
  let [step, pauses] = [steps.next(), 0];
  for (; step.done !== true; step = steps.next()) pauses++;
  const texts = step.value.map(([name, value]) => [name, Buffer.from(value).toString()] as const);
  const isFound = search(shards, documents, shardQuery).total > 0;
  return { fields: Object.fromEntries(texts), pauses, isFound };
}

const marked = (t: string, query: string, options = "HIGHLIGHT TAGS [ ]"): string =>
  run(HASH, { t }, query, options).fields["t"]!;

afterEach(() => changeLimits({}));

test.each([
  ["run", "The [Runs], [running]\n\tand runner’s [run]"],
  ["cafe", "“[Café]” [CAFE\u0301]…"],
  ["dat* *ing *ppl* %color% w'b?t'", "[database] [sing] [apple] [colour] [bat] boat"],
  ['"red wine"', "red, [red] [wine]; wine red. [Red] of the [wine]"],
  ['"go go on2"', "go [go] [go] [on2] go on2"],
  ["文件 夹", "打开[文件夹]，文书和条件。[文件]"],
  ["one -two ~three", "[one] two [three]"],
  ["(red (win*|x))=>{$slop:0;$inorder:true}", "[red] [wine] red"],
  ["(red wine)=>{$slop:2}", "[wine] so [red]"],
  ["@other:red", "red"],
  ["*", "…"],
  ["red", ""],
])("%s marks %j", (query, expected) => {
  expect(marked(expected.replaceAll(/[[\]]/g, ""), query)).toBe(expected);
});

test("FIELDS chooses among the returned text fields", () => {
  const fields = (options: string) =>
    run(HASH, { t: "runs", u: "run runs", g: "run" }, "run", options).fields;
  const [t, u] = ["<b>runs</b>", "<b>run</b> runs"];
  expect(fields("HIGHLIGHT")).toEqual({ t, u, g: "run" });
  expect(fields("HIGHLIGHT FIELDS 1 other")).toEqual({ t: "runs", u, g: "run" });
  expect(fields("RETURN 4 t t AS m HIGHLIGHT FIELDS 1 m")).toEqual({ t: "runs", m: t });
  expect(fields("RETURN 3 t AS m HIGHLIGHT FIELDS 1 t")).toEqual({ m: t });
  expect(() => fields("HIGHLIGHT FIELDS 1 x")).toThrow("`x` is not in schema");
  expect(() => fields("HIGHLIGHT TAGS x")).toThrow("Bad arguments for TAGS");
  expect(() => fields("SUMMARIZE LEN 0")).toThrow("Bad arguments for LEN");
});

test("JSON stays valid, and a phrase does not span its strings", () => {
  const fields = (t: unknown, options: string) =>
    run(JSON_INDEX, { t }, '"new york"', `${options} HIGHLIGHT TAGS " "`).fields;
  const [t, expected] = [
    ["é\nnew york", null, "new", "york"],
    ['é\n"new" "york"', null, "new", "york"],
  ];
  expect(fields(t, "RETURN 2 $ t")).toEqual({
    $: JSON.stringify({ t }),
    t: JSON.stringify(expected),
  });
  expect(fields(t, "RETURN 1 t DIALECT 3")).toEqual({ t: JSON.stringify([expected]) });
  expect(fields('["\nnew york', "RETURN 1 t")).toEqual({ t: '["\n"new" "york"' });
  expect(() => fields(t, "VERBATIM")).toThrow("need RETURN");
});

test.each([
  ["w9", "LEN 3", "w8 [w9] w10... "],
  ["w0 w99", "LEN 3 SEPARATOR |", "([w0] w1 w2|w97 w98 [w99])|"],
  ["w5 w50 w52", "FRAGS 1 LEN 3", "[w50] w51 [w52]... "],
  ["w5 w8", "LEN 3", "w4 [w5] w6... w7 [w8] w9... "],
  ["none", "FRAGS 2 LEN 2", "(w0 w1 w2 w3"],
])("summarizes for %s with %s", (query, options, expected) => {
  const t = `(${Array.from({ length: 100 }, (_, at) => `w${at}`).join(" ")})`;
  expect(marked(t, query, `SUMMARIZE ${options} HIGHLIGHT TAGS [ ]`)).toBe(expected);
});

test("marks exactly the documents that match, and changes nothing else", () => {
  const random = new SimRandom(1);
  const pick = (items: readonly string[]): string => items[random.uint32() % items.length]!;
  const pieces = [...Array.from("文件 ’ \\\n😀\u0301\u00ad"), "run", "Runs", "é", "the"];
  const queries = ["run", "ru*", "文件", '"run 文"', "%rune%", "e", "*un*", "w'r?n'", "件"];
  let found = 0;
  for (let done = 0; done < 120; done++) {
    const t = Array.from({ length: 12 }, () => pick(pieces)).join("");
    const [schema, query] = [pick([HASH, "SCHEMA t TEXT"]), pick(queries)];
    const { fields, isFound } = run(schema, { t }, query, "HIGHLIGHT TAGS # #");
    expect([fields["t"]!.replaceAll("#", ""), fields["t"] !== t]).toEqual([t, isFound]);
    const summary = run(schema, { t }, query, "SUMMARIZE LEN 2 SEPARATOR #").fields["t"]!;
    expect(summary.split("#").filter((fragment) => !t.includes(fragment))).toEqual([]);
    found += Number(isFound);
  }
  expect(found).toBeGreaterThan(15);
});

test("a long text is marked in steps, and its memory and tags are limited", () => {
  const t = "go ".repeat(20_000);
  expect(run(HASH, { t }, "go", "HIGHLIGHT").pauses).toBeGreaterThan(30);
  const memory = new QueryMemory({ usedBytes: 0, limitBytes: 100_000 });
  expect(() => run(HASH, { t }, "go", "HIGHLIGHT", memory)).toThrow("the query needs more than");
  changeLimits({ searchMarkupBytesMax: 1_000 });
  expect(() => marked(t.slice(0, 3_000), "go")).toThrow("can add at most");
});
