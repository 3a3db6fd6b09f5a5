// Tests the parsers of definitions, queries and `FT.SEARCH`, also with random input.
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { propertyRuns } from "../../../test/support/scale.ts";
import { limits } from "../../base/limits/limits.ts";
import { SearchError } from "../documents.ts";
import type { QueryNode } from "../query.ts";
import { parseDefinition, withFields } from "./definition-syntax.ts";
import { parseQuery } from "./query-syntax.ts";
import { parseSearch } from "./search-syntax.ts";

const define = (text: string) => parseDefinition(text.split(" "));
const SCHEMA =
  "SCHEMA t TEXT u TEXT INDEXEMPTY g TAG INDEXMISSING n NUMERIC p GEO m.k TAG " +
  "v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2";
const index = define(SCHEMA);
const BLOB = Buffer.from(Float32Array.of(1, 2).buffer).toString("latin1");
const params = new Map(Object.entries({ blob: BLOB, two: "2", raw: String.raw`x\-|*`, odd: "x" }));
const parse = (text: string, dialect = 2) =>
  parseQuery(text, index, { dialect, params, isVerbatim: false });
const search = (text: string, options: string, definition = index) =>
  parseSearch([text, ...options.replace("BLOB", BLOB).split(" ")], definition);

const nameOf = (field: number) => index.fields[field]!.name;
const termOf = (term: { text: string; match: string }) =>
  term.match === "exact" ? term.text : `${term.match}<${term.text}>`;

function show(node: QueryNode): string {
  if ("children" in node) {
    const near = node.kind === "and" ? node.proximity : undefined;
    const slop = near ? `/${near.slop}${near.isOrdered ? ">" : ""}` : "";
    return `${node.kind}${slop}(${node.children.map(show).join(" ")})`;
  }
  if ("child" in node) return `${"weight" in node ? node.weight : node.kind}(${show(node.child)})`;
  if ("fields" in node) {
    const scope = node.fields === null ? "" : `${node.fields.map(nameOf).join(",")}:`;
    return scope + (node.kind === "word" ? termOf(node) : `${node.text}~${node.edits}`);
  }
  if (!("field" in node)) return node.kind === "keys" ? `keys(${node.keys.join(" ")})` : node.kind;
  const name = nameOf(node.field);
  if (node.kind === "tags") return `${name}{${node.tags.map(termOf).join(",")}}`;
  if (node.kind === "geo") return `${name}[${node.longitude} ${node.latitude} ${node.meters}]`;
  if (node.kind === "vectorRange") return `${name}[${node.radius} ${node.alias}]`;
  if (node.kind !== "range") return `missing(${name})`;
  const [open, close] = [node.excludesMin ? "(" : "[", node.excludesMax ? ")" : "]"];
  return `${name}${open}${node.min} ${node.max}${close}`;
}

describe("definitions", () => {
  test("have defaults", () => {
    expect(index).toMatchObject({ on: "HASH", prefixes: [""], stopWords: null, score: 1 });
    expect(index.fields[0]).toMatchObject({ name: "t", weight: 1, isStemmed: true });
    expect(index.fields[2]).toMatchObject({ separator: ",", indexesMissing: true });
  });

  test("take options in any case", () => {
    const definition = define(
      "on json prefix 2 a: b: score 0.5 nohl language English stopwords 0 schema " +
        "$.a as a text sortable unf nostem weight 2 $.b[*] as b tag casesensitive noindex " +
        "$.c vector hnsw 8 dim 3 m 4 type int8 distance_metric ip",
    );
    expect(definition).toMatchObject({ on: "JSON", prefixes: ["a:", "b:"], stopWords: [] });
    expect(definition.fields).toMatchObject([
      { path: "$.a", name: "a", isSortable: true, isUnnormalized: true, weight: 2 },
      { separator: "", isCaseSensitive: true, isIndexed: false },
      { name: "$.c", vectorType: "INT8", dimensions: 3, metric: "IP", tuning: { M: 4 } },
    ]);
  });

  test("take an option of another type for the next field", () => {
    expect(define("SCHEMA a TAG weight NUMERIC").fields[1]!.name).toBe("weight");
  });

  test("can be extended", () => {
    expect(withFields(index, ["z", "GEO"]).fields).toHaveLength(index.fields.length + 1);
    expect(() => withFields(index, ["t", "TAG"])).toThrow("Duplicate field in schema - t");
  });

  test.each([
    ["ON HASH", "No schema found"],
    ["SCHEMA", "Fields arguments are missing"],
    ["SCHEMA a", "Field `a` does not have a type"],
    ["SCHEMA a BLOB", "Invalid field type for field `a`"],
    ["PREFIX 9 a SCHEMA a TAG", "Bad arguments for PREFIX"],
    ["FILTER x SCHEMA a TAG", "FILTER is not supported"],
    ["LANGUAGE klingon SCHEMA a TEXT", "LANGUAGE klingon is not supported"],
    ["SCHEMA a TEXT PHONETIC dm:en", "PHONETIC is not supported"],
    ["SCHEMA a GEOSHAPE", "GEOSHAPE is not supported"],
    ["SCHEMA a VECTOR SVS-VAMANA 0", "SVS-VAMANA is not supported"],
    ["SCHEMA a VECTOR FLAT 2 TYPE FLOAT32", "without specifying DIM"],
    ["SCHEMA a VECTOR FLAT 6 TYPE INT8 DIM 9000 DISTANCE_METRIC L2", "at most 8192 dimensions"],
    ["SCHEMA a TAG SEPARATOR ab", "single character"],
    ["ON JSON SCHEMA $.[ TAG", "Invalid JSONPath"],
  ])("reject %s", (text, message) => {
    expect(() => define(text)).toThrow(message);
  });
});

describe("queries", () => {
  test.each([
    ["@t:x y", "and(t:x t:y)", "and(t:x y)"],
    ["@t:x | y", "or(t:x t:y)", "or(t:x y)"],
    ["-x y", "not(and(x y))", "and(not(x) y)"],
    ["-x -y", "and(not(x) not(y))", "and(not(x) not(y))"],
    ["~x -y", "optional(and(x not(y)))", "and(optional(x) not(y))"],
    ['x y | "z" q', "and(or(and(x y) z) q)", "or(and(x y) and(z q))"],
    ["@g:{x} @g:{y} | @n:[1 2]", "and(g{x} or(g{y} n[1 2]))", "or(and(g{x} g{y}) n[1 2])"],
    ["@t:'x y'", "and(t:x t:y)", "t-phrase"],
    ['@t:"x y the"', "t-phrase", "t-phrase"],
  ])("%s depends on the dialect", (text, ...expected) => {
    const shown = [1, 2].map((dialect) => show(parse(text, dialect).filter));
    expect(shown).toEqual(expected.map((each) => each.replace("t-phrase", "and/0>(t:x t:y)")));
  });

  test.each([
    ["*", "all"],
    ["", "none"],
    ["the", "none"],
    ["x (an | y) -the", "and(x y)"],
    ["x.y,z\\-q", "and(x y z-q)"],
    ["ab* *cd *ef*", "and(prefix<ab> suffix<cd> infix<ef>)"],
    ["%x% %%%y%%%", "and(x~1 y~3)"],
    ["@t|u:(x|y)", "or(t,u:x t,u:y)"],
    ["(*) (@g:{x})", "and(all g{x})"],
    ["@g:({x}|{y|z}) @g:({x})", "and(or(g{x} g{y,z}) g{x})"],
    [String.raw`@g:{ x\ y | to  be | z\}* | -1.5 }`, "g{x y,to be,prefix<z}>,-1.5}"],
    [String.raw`@m.k:{x} @m\.k:{y}`, "and(m.k{x} m.k{y})"],
    ["@n:[(1.5 +inf] @n:[-inf (1e3]", "and(n(1.5 Infinity] n[-Infinity 1000))"],
    ["@p:[-1.5 2 3 KM]", "p[-1.5 2 3000]"],
    ["(x y)=>{$slop: 2; $inorder: true; $weight: 0.5;}", "0.5(and/2>(x y))"],
    ['"x y"=>{$slop: 2}', "and/0>(x y)"],
    ["-info", "not(info)"],
  ])("%s is the same in all dialects", (text, expected) => {
    for (const dialect of [1, 2, 3, 4]) expect(show(parse(text, dialect).filter)).toBe(expected);
  });

  test.each([
    ["$raw @g:{$raw} $odd*", String.raw`and(x\-|* g{x\-|*} prefix<x>)`],
    [String.raw`w'x?\*' @g:{w'$odd'}`, String.raw`and(wildcard<x?\*> g{wildcard<x>})`],
    [String.raw`@g:{"x@y.z \"q"}`, 'g{x@y.z "q}'],
    ["@n>=1 @n < $two @n!=-$two", "and(n[1 Infinity] n[-Infinity 2) not(n[-2 -2]))"],
    ["ismissing(@g)", "missing(g)"],
    ['@u:""', "u:"],
    ["@v:[VECTOR_RANGE $two $blob]=>{$YIELD_DISTANCE_AS: d; $epsilon: 0.1} x", "and(v[2 d] x)"],
  ])("%s needs dialect 2", (text, expected) => {
    expect(show(parse(text).filter)).toBe(expected);
  });

  test.each([
    ["*=>[KNN 2 @v $blob]", "all", "__v_score"],
    ["(*)=>[knn $two @v $blob EF_RUNTIME 9 AS d]", "all", "d"],
    ["@g:{x} y =>[KNN 2 @v $blob]=>{$yield_distance_as: d; $ef_runtime: 9}", "and(g{x} y)", "d"],
  ])("%s finds neighbors", (text, filter, alias) => {
    const query = parse(text);
    expect(show(query.filter)).toBe(filter);
    const [vector, effort] = [Float64Array.of(1, 2), /ef_runtime/i.test(text) ? 9 : undefined];
    expect(query.nearest).toEqual({ k: 2, field: 6, vector, alias, effort });
    expect(() => parse(text, 1)).toThrow("Syntax error");
  });

  test("an unknown field matches nothing in dialect 1", () => {
    expect(show(parse("@z:x @z:{x} @z:[1 2] @t:{x}", 1).filter)).toBe("and(none none none none)");
  });

  test("a phrase cannot start with a stop word in dialect 1", () => {
    expect(() => parse('(@t:"the x")', 1)).toThrow("Syntax error at offset 5 near the");
  });

  test("explains common mistakes", () => {
    expect(() => parse("*=>[KNN 1 @v $blob]", 1)).toThrow("near [. KNN needs DIALECT 2");
    expect(() => parse("@g:{t-shirt}")).toThrow("near -. In a tag, put a backslash");
    expect(() => parse("@p:[35 139 1 km]")).toThrow("The longitude comes first");
    expect(() => parse("*=>[KNN 1 @v $odd]")).toThrow("bytes of 2 FLOAT32 numbers");
    expect(() => define("PREFIX book: SCHEMA t TEXT")).toThrow("number of arguments comes first");
    expect(() => define(SCHEMA.replace("FLAT 6", "FLAT 4"))).toThrow("both names and values");
  });

  test.each([
    ["x (y", "Syntax error at offset 3 near y"],
    ['x "y', "Syntax error"],
    ["x'y z'q", "Syntax error"],
    ["@g:{x-y}", "Syntax error"],
    ["@g:({x}|y)", "Syntax error"],
    ["@t:(@u:x)", "Syntax error"],
    ["x @z:y", "Unknown field at offset 2 near z"],
    ["@t:{x}", "Expected a TAG field"],
    ["$z", "No such parameter `z`"],
    ["@n:[$odd 1]", "Invalid numeric value (x) for parameter `odd`"],
    ['@g:{""}', "INDEXEMPTY"],
    ["ismissing(@n)", "INDEXMISSING"],
    ["@p:[0 90 1 m]", "Invalid GeoFilter lat/lon"],
    ["x=>{$size: 1}", "Invalid attribute size"],
    ["*=>[KNN 1 @v $odd]", "blob size (1) does not match index's expected size (8)"],
    ["*=>[KNN 1000001 @v $blob]", "at most 1000000"],
    ["*=>[KNN 1 @v $blob EF_RUNTIME many]", "Invalid value (many) for `EF_RUNTIME`"],
    ["*=>[KNN 1 @v $blob AS n]", "Property `n` already exists in schema"],
  ])("%s is rejected", (text, message) => {
    expect(() => parse(text)).toThrow(message);
  });

  test.each([1, 2])("limits hold in dialect %i", (dialect) => {
    const nested = (depth: number) => `${"(x ".repeat(depth)}y${")".repeat(depth)}`;
    expect(parse(nested(limits.searchDepthMax), dialect).filter.kind).toBe("and");
    expect(() => parse(nested(limits.searchDepthMax + 1), dialect)).toThrow("nested");
    expect(() => parse("-".repeat(10_000), dialect)).toThrow("nested");
    const terms = "x ".repeat(limits.searchTermsMax);
    expect(parse(terms, dialect).filter.kind).toBe("and");
    for (const text of [`${terms}x`, `"${terms}x"`, `@g:{${terms.replaceAll(" ", "|")}x}`]) {
      expect(() => parse(text, dialect)).toThrow("terms");
    }
    const word = "x".repeat(limits.searchQueryBytesMax);
    expect(parse(word, dialect).filter.kind).toBe("word");
    expect(() => parse(`${word}x`, dialect)).toThrow("larger");
  });

  test("each use of a parameter counts toward the size", () => {
    const large = `DIALECT 2 PARAMS 2 x ${"y".repeat(limits.searchQueryBytesMax / 2)}`;
    expect(search("$x", large).shardQuery.count).toBe(10);
    expect(() => search("$x $x", large)).toThrow("larger");
  });
});

describe("FT.SEARCH", () => {
  test("returns ten whole documents by score", () => {
    expect(parseSearch(["x"], index)).toMatchObject({
      shardQuery: { order: { by: "score" }, count: 10, scorer: "BM25STD", loadsAll: true },
      hasContent: true,
      returned: null,
    });
  });

  test("adds its options to the query", () => {
    const options = "INFIELDS 1 u SLOP 1 INORDER FILTER n (1 +inf GEOFILTER p 1 2 3 m INKEYS 1 k";
    expect(show(search("x the", `${options} NOSTOPWORDS`).shardQuery.query.filter)).toBe(
      "and(and/1>(u:x u:the) n(1 Infinity] p[1 2 3] keys(k))",
    );
    expect(search("x", "VERBATIM").shardQuery.query.filter).toMatchObject({ isStemmed: false });
  });

  test("sorts and pages without scores", () => {
    expect(search("*", "SORTBY n desc WITHCOUNT LIMIT 5 2 TIMEOUT 1 RETURN 0")).toMatchObject({
      shardQuery: { order: { field: 3, isDescending: true }, count: 7, scorer: null, load: [] },
      hasContent: false,
    });
    expect(search("x", "LIMIT 0 0").shardQuery).toMatchObject({ count: 0, scorer: null });
  });

  test("returns neighbors by distance", () => {
    const request = search("*=>[KNN 3 @v $b AS d]", "PARAMS 2 b BLOB RETURN 4 d t AS x DIALECT 2");
    expect(request.returned).toEqual(["d", "x"]);
    expect(request.shardQuery).toMatchObject({
      order: { by: "distance", alias: "d", isDescending: false },
      load: [{ path: "t", name: "x" }],
    });
  });

  test("resolves the attributes of JSON documents", () => {
    const json = define("ON JSON SCHEMA $.a.b AS b NUMERIC");
    const b = { path: "$.a.b", name: "b" };
    expect(search("*", "RETURN 3 b $.c z DIALECT 3", json).shardQuery).toMatchObject({
      load: [b, { path: "$.c", name: "$.c" }],
      loadsArrays: true,
    });
    expect(search("*", "SORTBY b", json).shardQuery).toMatchObject({ loadsAll: true, load: [b] });
  });

  test.each([
    ["EXPLAINSCORE", "EXPLAINSCORE is not supported"],
    ["SCORER HAMMING", "SCORER HAMMING is not supported"],
    ["NOCONTENT what", "Unknown argument `what` at position 2"],
    ["SORTBY z", "Property `z` not loaded nor in schema"],
    ["LIMIT 1 1000000", "LIMIT exceeds maximum of 1000000"],
    ["LIMIT -1 1", "Bad arguments for LIMIT"],
    ["DIALECT 5", "DIALECT requires"],
    ["PARAMS 1 x", "pairs"],
    ["FILTER t 1 2", "not a NUMERIC field"],
  ])("rejects %s", (options, message) => {
    expect(() => search("*", options)).toThrow(message);
  });
});

/** Inserts, replaces and removes parts of valid inputs, which reaches deeper than random text. */
function mutations(samples: readonly string[][]): fc.Arbitrary<string[]> {
  const part = fc.oneof(
    fc.constantFrom(...samples.flat()),
    fc.constantFrom("\\", "'", '"', "\r\n", "-1", "1e999", "", "__proto__", "\xff"),
    fc.string({ maxLength: 4 }),
  );
  const edit = fc.tuple(fc.nat(), fc.nat(2), fc.array(part, { maxLength: 2 }));
  return fc
    .tuple(fc.constantFrom(...samples), fc.array(edit, { maxLength: 3 }))
    .map(([sample, edits]) => {
      const parts = sample.slice();
      for (const [at, count, added] of edits) parts.splice(at % sample.length, count, ...added);
      return parts;
    });
}

describe("random input causes only errors that can be sent as replies", () => {
  const queries = [
    '-@t|u:(x* | %y%) ~"x y z" => { $weight: 2; $slop: 1 } @g:{x\\ y | *z}',
    "@n:[(1 $two] | @p:[1 2 3 km] @n>=2 ismissing(@g) w'x?' '' $raw",
    "(@v:[VECTOR_RANGE 1 $blob]=>{$yield_distance_as: e})=>[KNN 2 @v $blob EF_RUNTIME 1 AS d]",
  ].map((text) => Array.from(text.match(/[@$]?\w+|=>|./g)!));
  const definitions = [SCHEMA, "ON JSON PREFIX 1 a STOPWORDS 1 b SCHEMA $.a[*] AS a TEXT WEIGHT 2"];
  const searches = [
    "x RETURN 3 t AS y SORTBY n DESC LIMIT 0 5 FILTER n 1 2 GEOFILTER p 1 2 3 m INKEYS 1 k",
    "$x PARAMS 2 x y DIALECT 2 INFIELDS 1 t SLOP 1 SCORER BM25 LANGUAGE english WITHSCORES",
  ];
  const split = (texts: string[]) => texts.map((text) => text.split(" "));

  test.each<[string, string[][], (parts: string[]) => unknown]>([
    ["definitions", split(definitions), parseDefinition],
    ["dialect 1", queries, (parts) => parse(parts.join(""), 1)],
    ["dialect 2", queries, (parts) => parse(parts.join(""), 2)],
    ["FT.SEARCH", split(searches), (parts) => parseSearch(parts, index)],
  ])("%s", async (_name, samples, run) => {
    let parsed = 0;
    const property = fc.property(mutations(samples), (parts) => {
      try {
        run(parts);
        parsed++;
      } catch (error) {
        if (!(error instanceof SearchError) || /[\r\n]/.test(error.message)) throw error;
      }
    });
    await fc.assert(property, propertyRuns(2_000));
    expect(parsed).toBeGreaterThan(100);
  });
});
