// Tests that `kvorum import` recreates search indexes, with another Kvorum as the source.
import { afterAll, expect, test } from "vitest";
import { definitionWords } from "../../src/import/index-definition.ts";
import type { ReplyValue } from "../../src/resp/reply-reader.ts";
import { parseDefinition } from "../../src/search/syntax/definition-syntax.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { Importer } from "./importer.ts";

const lab = new Lab();
afterAll(() => lab.close());

const BOOKS =
  "FT.CREATE books LANGUAGE german PLAINTEXT SKIPINVALID " +
  "PREFIX 2 b: c: SCORE 0.5 STOPWORDS 1 of SCHEMA title AS SORTABLE TEXT " +
  "WEIGHT 2 NOSTEM tags TAG SEPARATOR ; CASESENSITIVE INDEXMISSING year NUMERIC SORTABLE " +
  "v VECTOR HNSW 10 TYPE FLOAT32 DIM 2 DISTANCE_METRIC IP M 8 EF_RUNTIME 1000";

test.each([[[]], [["--finish"]]])(
  "creates missing indexes, and keeps others: %j",
  async (flags) => {
    const [from, to] = await Promise.all([KvorumServer.start(lab), KvorumServer.start(lab)]);
    const [source, target] = [await from.connect(), await to.connect()];
    await source.request("CONFIG", "SET", "changefeed-retention", "1mb 1h");
    await source.request(...BOOKS.split(" "));
    await source.request(..."FT.CREATE json ON JSON SCHEMA $.t[*] AS t TAG".split(" "));
    await source.request("HSET", "b:1", "title", "Dune", "year", 1965);
    await target.request(..."FT.CREATE json SCHEMA other TEXT".split(" "));
    const url = `redis://127.0.0.1:${from.port}`;
    const importer = new Importer(lab, to.port);
    const [, before] = await importer.run(url, "--compare");
    expect(before).toMatch(/left behind: search index "books": only \w+ has it/);

    const [code, output] = await importer.run(url, ...flags);
    expect(output).toContain('created search index "books"');
    expect(code).toBe(2);
    const found = await target.request("FT.SEARCH", "books", "@year:[1965 1965]", "NOCONTENT");
    expect(found).toEqual([1, "b:1"]);
    const definitions = [source, target].map(async (each) =>
      ((await each.request("FT.INFO", "books")) as unknown[]).slice(0, 8),
    );
    expect(await definitions[1]).toEqual(await definitions[0]);
    expect(String(await definitions[1])).toMatch(/PLAINTEXT,SKIPINVALID.*german.*ef_runtime,1000/);
    expect(output).toContain('left behind: search index "json": Kvorum has a different one');
    expect((await importer.run(url, "--compare"))[1]).not.toContain('"books"');
  },
);

type Nested = string | readonly Nested[];

function replyOf(value: Nested): ReplyValue {
  return typeof value === "string"
    ? { kind: "simple", text: value }
    : { kind: "array", items: value.map(replyOf) };
}

function wordsOf(options: string, attribute: string): string[] {
  const definition = ["key_type", "HASH", "prefixes", [""], ...options.split(" ")];
  const attributes = [`identifier a attribute b type ${attribute}`.split(" ")];
  return definitionWords(replyOf(["index_definition", definition, "attributes", attributes]));
}

test("ignores the defaults that Redis lists", () => {
  const words = wordsOf("default_language english score_field __score", "TEXT WEIGHT 1 SORTABLE");
  expect(parseDefinition(words).fields).toMatchObject([{ path: "a", name: "b", isSortable: true }]);
});

test("keeps an EF_RUNTIME other than the default", () => {
  const vector = "VECTOR algorithm HNSW data_type FLOAT32 dim 2 distance_metric L2 ef_runtime";
  const tuningOf = (effort: number) =>
    parseDefinition(wordsOf("default_score 1", `${vector} ${effort}`)).fields[0]!["tuning"];
  expect([10, 200].map(tuningOf)).toEqual([{}, { EF_RUNTIME: 200 }]);
});

test.each([
  ["filter @a>1", "NUMERIC", "FILTER"],
  ["default_language tagalog", "TEXT", "LANGUAGE tagalog"],
  ["default_score 1", "GEOSHAPE coord_system FLAT", "GEOSHAPE"],
])("keeps what Kvorum must reject: %s, %s", (options, attribute, rejected) => {
  expect(() => parseDefinition(wordsOf(options, attribute))).toThrow(
    `${rejected} is not supported`,
  );
});
