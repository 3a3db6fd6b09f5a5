// Tests the parser, the plan and the pipeline of FT.AGGREGATE on given hits.
import * as fc from "fast-check";
import { afterEach, describe, expect, test } from "vitest";
import { changeLimits, limits } from "../../base/limits/limits.ts";
import { SearchError, type Steps } from "../documents.ts";
import { QueryMemory } from "../query-memory.ts";
import { parseDefinition } from "../syntax/definition-syntax.ts";
import { parseAggregate } from "./aggregate-syntax.ts";
import { runPipeline } from "./pipeline.ts";
import { formatTime, parseTime, utcTimeOf } from "./times.ts";
import { isList, numberText, type Scalar } from "./values.ts";

type Document = Record<string, string>;

const definition = parseDefinition("SCHEMA n NUMERIC m NUMERIC t TAG".split(" "));
const DOCUMENTS: Document[] = [
  { n: "10", t: "b", list: "x, y" },
  { n: "3", t: "a", list: "y" },
  { n: "8", t: "b", list: "y,z,y" },
  { t: "c", list: "" },
];

/** Divides at spaces, except between backticks. */
function wordsOf(line: string): string[] {
  return ["*", ...[...line.matchAll(/`([^`]*)`|\S+/g)].map((match) => match[1] ?? match[0])];
}

function stepsOf(words: string[], documents: Document[]): ReturnType<typeof runPipeline> {
  const request = parseAggregate(words, definition);
  const memory = new QueryMemory({ usedBytes: 0, limitBytes: limits.searchMemoryBytesMax });
  const { count, load, loadsAll } = request.shardQuery;
  const hits = documents.slice(0, count).map((document, at) => ({
    key: `k${at}`,
    score: at / 2,
    sortKey: null,
    distances: [],
    fields: [
      ...(loadsAll ? Object.entries(document) : []),
      ...load
        .filter(({ path }) => path in document)
        .map(({ name, path }) => [name, document[path]]),
    ].map(([name, value]) => [name!, Buffer.from(value!, "latin1")] as const),
  }));
  return runPipeline(request, { total: documents.length, hits }, memory);
}

function finish<Result>(steps: Steps<Result>): { result: Result; pauses: number } {
  for (let pauses = 0; ; pauses++) {
    const step = steps.next();
    if (step.done === true) return { result: step.value, pauses };
  }
}

function textOf(value: Scalar): string {
  return typeof value === "number" ? numberText(value) : String(value);
}

function run(line: string, documents = DOCUMENTS): string[] {
  return finish(stepsOf(wordsOf(line), documents)).result.rows.map((row) =>
    [...row]
      .map(([name, value]) => `${name}=${isList(value) ? `[${value.join("|")}]` : textOf(value)}`)
      .join(" "),
  );
}

afterEach(() => changeLimits({}));

describe("expressions", () => {
  test.each([
    ["1 + 2 * 3 - 4 / 8", "6.5"],
    ["10 - 3 - 2", "5"],
    ["2 ^ 3 ^ 2", "512"],
    ["7 % 4 * -(2)", "-6"],
    ["2 / 3", "0.666666666667"],
    ["1 / 0", "nan"],
    ["1 ^ inf", "1"],
    ["2 ^ 62", "4611686018427387904"],
    ["2 ^ 70", "1.18059162072e+21"],
    ["0.00001234", "1.234e-05"],
    ["1 || 0 && 0", "1"],
    ["0 && 'x' + 1", "0"],
    ["!'' + !NULL + !5", "2"],
    ["'10' > 9", "1"],
    ["'10' > '9'", "0"],
    ["sqrt(-1) == sqrt(-1)", "0"],
    ["case(exists(@m), @m, 'none')", "none"],
    ["floor(log2(9)) + ceil(abs(-0.5)) + log(exp(2))", "6"],
    ["$p * 2", "42"],
    ["upper('a\\'z\xe9')", "A'Z\xe9"],
    ['lower("@AZ[")', "@az["],
    ["substr('abcdef', 1, -2)", "bcd"],
    ["substr('abcdef', -2, 9)", "ef"],
    ["contains('aabaabaa', 'aabaa') + startswith('abc', 'ab') + strlen('abcd')", "7"],
    ["format('%s%% of %s', 2.5, NULL)", "2.5% of (null)"],
    ["split(' a, b ,,c')", "[a|b|c]"],
    ["split('-a-;b', ';', '-')", "[a|b]"],
    ["timefmt(1709210096)", "2024-02-29T12:34:56Z"],
    [
      "timefmt(1609459200, '%a %e %B %G-%V %U %W %j %r')",
      "Fri  1 January 2020-53 00 00 001 12:00:00 AM",
    ],
    ["parsetime('29 feb 2024 1:34 pm +01:00', '%d %b %Y %I:%M %p %z')", "1709210040"],
    ["parsetime('2024-13-01', '%F')", "null"],
    ["timefmt(month(1709210096)) == '2024-02-01T00:00:00Z'", "1"],
    ["format('%s %s %s', day(90061), hour(90061), minute(90061))", "86400 90000 90060"],
    ["format('%s %s %s', year(0), dayofweek(0), dayofmonth(0))", "1970 4 1"],
    ["format('%s %s %s', dayofyear(1709210096), monthofyear(0), year(-1))", "59 0 (null)"],
    ["geodistance('0,0', 0, 1)", "111226.3"],
    ["geodistance('0,0', 'nowhere')", "nan"],
  ])("%s is %s", (expression, value) => {
    expect(run(`APPLY \`${expression}\` AS x PARAMS 2 p 21`, [{}])).toEqual([`x=${value}`]);
  });
});

test("times agree with the calendar of JavaScript", () => {
  for (let seconds = 0; seconds < 15e9; seconds += 12_345_678) {
    const text = new Date(1000 * seconds).toISOString().slice(0, 19);
    expect([formatTime(utcTimeOf(seconds), "%FT%T"), parseTime(text, "%FT%T")]).toEqual([
      text,
      seconds,
    ]);
  }
});

describe("pipelines", () => {
  test.each([
    ["LOAD 6 @__key AS id t AS u LIMIT 1 1", ["id=k1 u=a"]],
    ["LOAD * FILTER `@list == 'y'`", ["n=3 t=a list=y"]],
    ["ADDSCORES FILTER `@__score > 1`", ["__score=1.5"]],
    ["FILTER `exists(@n) && @n < 9`", ["n=3", "n=8"]],
    ["SORTBY 4 @t DESC @n ASC", ["t=c", "t=b n=8", "t=b n=10", "t=a n=3"]],
    ["SORTBY 3 @n DESC @t", ["n=10 t=b", "n=8 t=b", "n=3 t=a", "t=c"]],
    ["SORTBY 1 @t MAX 1", ["t=a"]],
    ["LIMIT 0 1 SORTBY 1 @t", ["t=a"]],
    ["SORTBY 1 @t MAX 1 LIMIT 2 5", ["t=b", "t=c"]],
    ["GROUPBY 0 REDUCE COUNT 0", ["__generated_aliascount=4"]],
    ["GROUPBY 1 @m REDUCE sum 1 @n", ["m=null __generated_aliassumn=21"]],
    ["GROUPBY 1 @t REDUCE AVG 1 n AS x", ["t=b x=9", "t=a x=3", "t=c x=nan"]],
    [
      "GROUPBY 1 @t REDUCE COUNT 0 AS c GROUPBY 1 @c REDUCE TOLIST 1 t AS x",
      ["c=2 x=[b]", "c=1 x=[a|c]"],
    ],
    [
      "LOAD 1 list APPLY split(@list) AS p GROUPBY 1 @p REDUCE MAX 1 n AS x",
      ["p=x x=10", "p=y x=10", "p=z x=8", "p=null x=-inf"],
    ],
  ])("%s", (line, rows) => {
    expect(run(line)).toEqual(rows);
  });

  test.each([
    ["MIN 1 @n", "3"],
    ["STDDEV 1 @n", "3.60555127546"],
    ["QUANTILE 2 @n 0.5", "8"],
    ["QUANTILE 2 @n 0", "3"],
    ["COUNT_DISTINCT 1 @t", "3"],
    ["COUNT_DISTINCTISH 1 @n", "3"],
    ["FIRST_VALUE 1 @t", "b"],
    ["FIRST_VALUE 3 @t BY @n", "a"],
    ["FIRST_VALUE 4 @n BY @t DESC", "null"],
    ["RANDOM_SAMPLE 2 @n 5", "[10|3|8]"],
  ])("REDUCE %s", (reducer, value) => {
    expect(run(`GROUPBY 0 REDUCE ${reducer} AS x`)).toEqual([`x=${value}`]);
  });

  test("groups long values by their whole text", () => {
    const documents = ["a", "b", "a"].map((end) => ({ t: "x".repeat(40_000) + end }));
    expect(run("GROUPBY 0 REDUCE COUNT_DISTINCT 1 t AS x", documents)).toEqual(["x=2"]);
  });

  test("keeps the order of many groups", () => {
    const documents = Array.from({ length: 10_000 }, (_, at) => ({ t: `v${at % 5_000}` }));
    const groups = run("GROUPBY 1 @t REDUCE COUNT 0 AS c LIMIT 0 10000", documents);
    expect(groups).toEqual(documents.slice(0, 5_000).map(({ t }) => `t=${t} c=2`));
  });

  test("sorts stably, keeps ten rows by default, and pauses", () => {
    const documents = Array.from({ length: 5000 }, (_, at) => ({ t: `${(at * 7) % 13}` }));
    const expected = documents
      .map(({ t }, at) => ({ t, key: `k${at}` }))
      .toSorted((a, b) => a.t.localeCompare(b.t))
      .map(({ key }) => key);
    const line = "LOAD 1 __key SORTBY 1 @t";
    const { result, pauses } = finish(stepsOf(wordsOf(`${line} LIMIT 0 5000`), documents));
    expect(result.rows.map((row) => row.get("__key"))).toEqual(expected);
    expect(pauses).toBeGreaterThan(50);
    expect(run(line, documents)).toHaveLength(10);
  });
});

describe("the query for the shards", () => {
  test.each([
    ["LOAD 1 t APPLY 1 AS x LIMIT 5 10", { count: 15, load: [{ name: "t" }], scorer: null }],
    ["LOAD * LIMIT 0 0", { count: 0 }],
    ["LOAD * GROUPBY 0 REDUCE COUNT 0", { count: 0, loadsAll: false }],
    ["LOAD 2 n m GROUPBY 1 @t", { load: [{ name: "t" }] }],
    ["SORTBY 2 @n DESC MAX 3", { count: 3, order: { by: "field", field: 0, isDescending: true } }],
    ["FILTER @n LIMIT 0 1", { count: limits.aggregateRowsMax, order: { by: "key" } }],
  ])("%s", (line, expected) => {
    expect(parseAggregate(wordsOf(line), definition).shardQuery).toMatchObject(expected);
  });
});

describe("errors", () => {
  test.each([
    ["WITHSCHEMA", "'WITHSCHEMA' of FT.AGGREGATE is not supported"],
    ["GROUPBY 0 REDUCE HLL 0", "the reducer HLL is not supported"],
    ["APPLY matched_terms() AS x", "matched_terms is not supported"],
    ["APPLY timefmt(0,'%Q') AS x", "%Q is not supported"],
    ["GROUPBY 0 REDUCE FIRST_VALUE 2 @n @t", "Bad arguments for FIRST_VALUE"],
    ["GROUPBY 1 @t SORTBY 1 @n", "`n` not loaded nor in pipeline"],
    ["GROUPBY 1 @t LOAD 1 n", "LOAD cannot follow GROUPBY"],
    ["SORTBY 1 @t SORTBY 1 @n", "Multiple SORTBY"],
    ["FILTER @list", "`list` not loaded nor in schema"],
    ["FILTER @n>1", "no value for 'n'"],
    ["FILTER @t+1", "could not convert"],
    ["FILTER `1 + * 2`", "Syntax error at offset 4"],
    ["FILTER strlen()", "wrong number of arguments"],
    [`FILTER ${"(".repeat(5000)}`, "nested more than"],
    [`FILTER ${"1+".repeat(10_000)}1`, "are limited to"],
    [`APPLY 'x' AS x ${"APPLY format('%s%s',@x,@x) AS x ".repeat(40)}`, "longer than 128 KiB"],
  ])("case %#", (line, message) => {
    expect(() => run(line)).toThrow(message);
  });

  test("a limit fails the query, unless the pipeline does not need the rows", () => {
    changeLimits({ aggregateRowsMax: 3 });
    expect(() => run("GROUPBY 1 @t")).toThrow("more than 3 documents");
    expect(() => run("LIMIT 3 1")).toThrow("more than 3 documents");
    expect(run("LIMIT 1 2")).toHaveLength(2);
    expect(run("GROUPBY 0 REDUCE COUNT 0 AS x")).toEqual(["x=4"]);
    expect(() => run("APPLY split('a,b,c,d') AS x GROUPBY 1 @x", [{}])).toThrow("3 groups");
    changeLimits({ searchMemoryBytesMax: 1000 });
    expect(() => run("LOAD *", [{ t: "x".repeat(1000) }])).toThrow("of memory");
  });

  test("random input gives a result or a one-line SearchError", async () => {
    const pick = (text: string): fc.Arbitrary<string> => fc.constantFrom(...text.split(" "));
    const noise = fc.string({ unit: fc.nat(255).map((code) => String.fromCharCode(code)) });
    const names = pick(
      "abs substr format split timefmt parsetime month geodistance contains case exists to_str",
    );
    const { expression } = fc.letrec<{ expression: string }>((tie) => ({
      expression: fc.oneof(
        { maxDepth: 3 },
        pick("@n @t @x @__key 0 -1 1e308 .5 inf NULL '' '%s' '%F%z%' '1,2' $p"),
        fc
          .tuple(tie("expression"), pick("+ / % ^ < == && || !"), tie("expression"))
          .map((all) => all.join("")),
        fc
          .tuple(names, fc.array(tie("expression"), { maxLength: 3 }))
          .map(([name, args]) => `${name}(${args.join()})`),
      ),
    }));
    const word = fc.oneof(noise, pick("LOAD * AS BY REDUCE MAX WITHCURSOR COUNT @n 0 1 2 -1 1e99"));
    const reducer = pick("SUM STDDEV TOLIST FIRST_VALUE QUANTILE constructor");
    const clause = fc.oneof(
      { weight: 6, arbitrary: expression.map((text) => ["APPLY", text, "AS", "x"]) },
      fc.oneof(expression, noise).map((text) => ["FILTER", text]),
      reducer.map((kind) => ["GROUPBY", "1", "@x", "REDUCE", kind, "1", "@x", "AS", "n"]),
      pick("@n @t @x").map((name) => ["SORTBY", "2", name, "DESC"]),
      fc.array(word, { maxLength: 4 }),
    );
    let results = 0;
    const check = (clauses: string[][]): void => {
      try {
        finish(
          stepsOf(["*", "APPLY", "split(@t)", "AS", "x", ...clauses.flat()], DOCUMENTS.slice(0, 3)),
        );
        results++;
      } catch (error) {
        if (!(error instanceof SearchError) || /[\r\n]/.test(error.message)) throw error;
      }
    };
    await fc.assert(fc.property(fc.array(clause, { minLength: 1, maxLength: 3 }), check), {
      seed: 1,
      numRuns: 3000,
    });
    expect(results).toBeGreaterThan(200);
  });
});
