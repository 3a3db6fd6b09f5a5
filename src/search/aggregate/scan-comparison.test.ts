// Compares aggregations and facets with a scan of the documents, in every dialect. The scan uses
// JavaScript's values, so it shows any dependence on the form in which a value is returned.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import type { IndexDefinition } from "../definition.ts";
import { type IndexSnapshot, SearchIndex } from "../index/search-index.ts";
import { ScanModel } from "../index/testing/scan-model.ts";
import { documentOf, finish, search, type Values } from "../index/testing/test-index.ts";
import { parseDefinition } from "../syntax/definition-syntax.ts";
import { parseFacets } from "../syntax/facet-syntax.ts";
import { parseAggregate, TYPED } from "./aggregate-syntax.ts";
import { runPipeline } from "./pipeline.ts";

type Plain = Record<string, unknown>;

/** Two shards, with dead rows in several segments. */
class Site {
  readonly definition: IndexDefinition;
  readonly documents = new Map<string, Values>();
  readonly #shards: IndexSnapshot[];

  constructor(schema: string, writes: readonly (readonly [number, Values])[]) {
    this.definition = parseDefinition(schema.split(/\s+/));
    const shards = [new SearchIndex(this.definition), new SearchIndex(this.definition)];
    for (const [n, values] of writes) {
      this.documents.set(`k${n}`, values);
      finish(shards[n % 2]!.put(`k${n}`, 0, Infinity, documentOf(this.definition, values)));
    }
    this.#shards = shards.map((shard) => shard.snapshot());
  }

  aggregate(query: string, line: string, documents = this.documents): Plain[] {
    const request = parseAggregate([query, TYPED, ...line.trim().split(/ +/)], this.definition);
    const hits = search(this.#shards, documents, request.shardQuery);
    return finish(runPipeline(request, hits)).rows.map((row) => Object.fromEntries(row));
  }

  facet(query: string, field: string): unknown[] {
    const { shardQuery } = parseFacets([query, "FIELDS", "1", field], this.definition);
    const [list] = search(this.#shards, new Map(), shardQuery).facets!;
    return list!.map(({ value, count }) => [value, count]);
  }
}

function drawSite(random: SimRandom, schema: string, draw: () => Values): Site {
  changeLimits({ searchSegmentRowsMax: 16 });
  const some = (): Values =>
    Object.fromEntries(Object.entries(draw()).filter(() => random.chance(0.85)));
  return new Site(
    schema,
    Array.from({ length: 120 }, () => [random.between(1, 60), some()]),
  );
}

afterEach(() => changeLimits({}));

const TAGS = ["red", "Red", "green", "blue"];
const DIALECTS = [1, 2, 3, 4];
const KINDS = ["HASH", "JSON"];

test.each(KINDS)("steps compute with the values of %s documents", (on) => {
  const random = new SimRandom(1);
  const [path, stored] = on === "JSON" ? ["$.", (n: number) => n] : ["", String];
  const schema = `ON ${on} STOPWORDS 0 SCHEMA ${path}cents AS price NUMERIC ${path}t AS color TAG`;
  const site = drawSite(random, schema, () => ({
    cents: stored(random.pick([-3, 0.5, 9, 10, 100])),
    price: "9 EUR",
    t: random.pick(TAGS),
    color: "none",
  }));
  const named = [...site.documents].map(([key, { cents, t }]): [string, Values] => [
    key,
    { ...(cents !== undefined && { price: Number(cents) }), ...(t !== undefined && { color: t }) },
  ]);
  const [model, values] = [new ScanModel(site.definition, new Map(named)), new Map(named)];
  const inputs = [
    ["", "price"],
    ["LOAD *", "price"],
    ["LOAD * LOAD 3 @price AS color", "color"],
    ...(on === "JSON" ? [["LOAD 3 $.cents AS p", "p"]] : []),
  ];
  for (const dialect of DIALECTS) {
    for (const query of ["*", "@color:{red}", "-@price:[10 +inf]"]) {
      const { shardQuery } = parseAggregate([query], site.definition);
      const priceOf = (key: string): number => values.get(key)!["price"] as number;
      const keys = model.search(shardQuery).flatMap(({ key }) => (priceOf(key) < 1e3 ? [key] : []));
      expect(keys.length).toBeGreaterThan(5);
      for (const [load, name] of inputs) {
        const run = (steps: string): Plain[] =>
          site.aggregate(query, `${load} LOAD 1 __key ${steps} DIALECT ${dialect}`);
        const keysOf = (steps: string): unknown[] => run(steps).map((row) => row["__key"]);
        const has = `FILTER exists(@${name})`;
        expect(keysOf(`${has} FILTER @${name}>9`)).toEqual(keys.filter((key) => priceOf(key) > 9));
        expect(keysOf(`${has} SORTBY 1 @${name} MAX 99`)).toEqual(
          keys.toSorted((left, right) => priceOf(left) - priceOf(right)),
        );
        const prices = keys.map(priceOf);
        const doubled = run(`${has} APPLY @${name}*2 AS ${name}`).map((row) => row[name!]);
        expect(doubled).toEqual(prices.map((price) => 2 * price));
        expect(run(`GROUPBY 0 REDUCE SUM 1 @${name} AS a REDUCE MAX 1 @${name} AS b`)).toEqual([
          { a: prices.reduce((sum, price) => sum + price), b: Math.max(...prices) },
        ]);
      }
    }
  }
});

test("each facet has the count of a scan", () => {
  const random = new SimRandom(2);
  const schema = "ON JSON STOPWORDS 0 SCHEMA $.t AS t TAG $.n[*] AS n NUMERIC";
  const some = (items: readonly unknown[]): unknown[] =>
    Array.from({ length: random.between(0, 4) }, () => random.pick(items));
  const site = drawSite(random, schema, () => ({ t: some(TAGS), n: some([-1.5, 0, 9, 10]) }));
  const model = new ScanModel(site.definition, site.documents);
  for (const query of ["*", "@t:{red}", "-@n:[9 9]"]) {
    for (const [at, field] of ["t", "n"].entries()) {
      const expected = model.facet(parseAggregate([query], site.definition).shardQuery, at);
      expect(expected.length).toBeGreaterThan(2);
      expect(site.facet(query, field)).toEqual(expected);
    }
  }
});

const TEXTS = [
  ...TAGS,
  "",
  " red",
  "red,blue",
  "red,red",
  'a"b',
  "é",
  "1",
  "true",
  "x".repeat(300),
];
const OTHERS = [true, 1, null, [], ["red"], ["red", "blue"], [null, "red"], { a: [1] }];

test.each([
  "SCHEMA t TAG",
  "SCHEMA t TAG SORTABLE",
  "SCHEMA t TAG CASESENSITIVE INDEXEMPTY SORTABLE UNF",
  "ON JSON SCHEMA $.t AS t TAG",
  "ON JSON SKIPINVALID SCHEMA $.t AS t TAG SEPARATOR , CASESENSITIVE",
  "ON JSON SKIPINVALID SCHEMA $.t[*] AS t TAG INDEXEMPTY",
])("the index counts the same groups as the documents: %s", (schema) => {
  const random = new SimRandom(3);
  const values = schema.includes("JSON") ? [...TEXTS, ...OTHERS] : TEXTS;
  const site = drawSite(random, schema, () => ({ t: random.pick(values) }));
  for (const dialect of DIALECTS) {
    for (const query of ["*", "-@t:{green}"]) {
      for (const [load, name] of [
        ["", "t"],
        ["LOAD *", "t"],
        ["LOAD 3 @t AS u", "u"],
      ]) {
        const group = `GROUPBY 1 @${name} REDUCE COUNT 0 AS n DIALECT ${dialect}`;
        const expected = site.aggregate(query, `${load} FILTER 1 ${group}`);
        expect(expected.length).toBeGreaterThan(5);
        expect(site.aggregate(query, `${load} ${group}`)).toEqual(expected);
      }
    }
  }
});

test("only the documents with a spelling that the index does not keep are read", () => {
  const writes = Array.from({ length: 4_100 }, (_, n) => [2 * n, { t: `T${n}` }] as const);
  const site = new Site("SCHEMA t TAG", [...writes, [9_000, { t: "T0" }]]);
  const last = new Map(writes.slice(4_096).map(([n, values]) => [`k${n}`, values]));
  const groups = site.aggregate("*", "GROUPBY 1 @t REDUCE COUNT 0 AS n", last);
  expect([groups.length, groups[0]]).toEqual([4_100, { t: "T0", n: 2 }]);
});

test("objects in a tag field are grouped by their own text", () => {
  const copies = [1, 2].map((n) => [n, { t: {} }] as const);
  // The copy from which a document is indexed has no members of objects.
  const site = new Site("ON JSON SKIPINVALID SCHEMA $.t AS t TAG", copies);
  const stored = new Map([1, 2].map((n) => [`k${n}`, { t: { n } }]));
  expect(site.aggregate("*", "GROUPBY 1 @t", stored)).toEqual([{ t: '{"n":1}' }, { t: '{"n":2}' }]);
});

test("@__key is the key, even if a tag field has that name", () => {
  const site = new Site("SCHEMA __key TAG", [[1, { __key: "a" }]]);
  expect(site.aggregate("*", "GROUPBY 1 @__key")).toEqual([{ __key: "k1" }]);
});

test("a row is replaced if only the form of its tag changes", () => {
  const text = "word ".repeat(100);
  const writes = ["a", ["a"]].map((t) => [1, { t, text }] as const);
  const site = new Site("ON JSON SCHEMA $.t AS t TAG $.text AS text TEXT", writes);
  expect(site.aggregate("*", "GROUPBY 1 @t")).toEqual([{ t: '["a"]' }]);
});

test("a sortable hash field is in lower case, unless it has UNF or is loaded", () => {
  const writes = ["Sony", "sony", "SONY"].map((t, n) => [n, { t }] as const);
  const site = new Site(
    "SCHEMA t TAG SORTABLE t AS u TAG SORTABLE UNF t AS v TEXT SORTABLE",
    writes,
  );
  expect(site.aggregate("*", "GROUPBY 1 @t REDUCE COUNT 0 AS n")).toEqual([{ t: "sony", n: 3 }]);
  const lines = ["GROUPBY 1 @v", "GROUPBY 1 @u", "LOAD 1 @t GROUPBY 1 @t"];
  expect(lines.map((line) => site.aggregate("*", line).length)).toEqual([1, 3, 3]);
});

test("a reply shows JSON values in the form of its dialect", () => {
  const document = { n: [2, 3], t: ["a", "b"], on: false, x: 0.123_456_789_012_345 };
  const site = new Site("ON JSON SCHEMA $.n AS n NUMERIC $.t[*] AS t TAG", [[1, document]]);
  const steps = "LOAD 6 $.on AS on $.x AS x FILTER !@on&&@x APPLY format('%s%s',@t,@n+1) AS y";
  const x = String(document.x);
  expect(site.aggregate("*", steps)).toEqual([{ on: 0, x, t: "a", n: "[2,3]", y: "a3" }]);
  expect(site.aggregate("*", `${steps} DIALECT 3`)).toEqual([
    { on: "[false]", x: `[${x}]`, t: '["a","b"]', n: "[[2,3]]", y: "a3" },
  ]);
  expect(site.aggregate("*", "GROUPBY 2 @t @n DIALECT 3")).toEqual([{ t: '["a"]', n: "[2]" }]);
});
