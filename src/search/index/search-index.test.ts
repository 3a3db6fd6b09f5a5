// Tests how documents are indexed and returned, and how an index changes and frees memory.
import { Buffer } from "node:buffer";
import { describe, expect, test } from "vitest";
import { limits } from "../../base/limits/limits.ts";
import { SearchError, type Steps } from "../documents.ts";
import type { ShardHits } from "../query.ts";
import { parseDefinition } from "../syntax/definition-syntax.ts";
import { parseSearch } from "../syntax/search-syntax.ts";
import { directoryOf } from "./occurrences.ts";
import { SearchIndex } from "./search-index.ts";
import { WORD } from "./segment.ts";
import { Meter } from "./stepwise.ts";
import { documentOf, finish, search, utf8, type Values } from "./testing/test-index.ts";

class Fixture {
  readonly index: SearchIndex;
  readonly documents = new Map<string, Values>();

  constructor(definition: string, documents: Record<string, Values> = {}) {
    this.index = new SearchIndex(parseDefinition(definition.split(" ")));
    for (const [key, values] of Object.entries(documents)) finish(this.put(key, values));
  }

  put(key: string, values: Values, slot = 0, deadlineMs = Infinity): Steps<void> {
    this.documents.set(key, values);
    return this.index.put(key, slot, deadlineMs, documentOf(this.index.definition, values));
  }

  search(query: string, options = "DIALECT 2", indexes = [this.index]): ShardHits {
    const { shardQuery } = parseSearch([utf8(query), ...options.split(" ")], this.index.definition);
    const snapshots = indexes.map((index) => index.snapshot());
    return search(snapshots, this.documents, shardQuery);
  }

  keys(query: string, options?: string): string {
    return this.search(query, options)
      .hits.map(({ key }) => key)
      .join(" ");
  }
}

const flagsOf = (slot: number): Uint8Array => new Uint8Array(16_384).fill(1, slot, slot + 1);
const distinctWords = (count: number): string =>
  Array.from({ length: count }, (_, at) => `w${at.toString(36)}`).join(" ");

describe("text", () => {
  const fixture = new Fixture("SCHEMA t TEXT INDEXEMPTY", {
    a: { t: "ÉCOLE ΟΔΟΣΤΡΩΜΑ 東京" },
    b: { t: "e\\-mail snake_case one\ntwo\\" },
    c: { t: "the e-mail of Running dogs" },
    d: { t: "" },
    e: { t: Buffer.from("AB\xff", "latin1") },
  });
  test.each([
    ["école", "a"],
    ["ΟΔΟΣ*", "a"],
    ["%ecole%", "a"],
    ["w'?cole'", "a"],
    ["w'?京'", "a"],
    ["e\\-mail", "b"],
    ["mail", "c"],
    ["snake", ""],
    ['"one two"', "b"],
    ["runs dog", "c"],
    ['"mail running"', "c"],
    ['"dogs dogs"', ""],
    ["th*", ""],
    ['@t:""', "d"],
    ["ab*", "e"],
  ])("%s finds [%s]", (query, keys) => expect(fixture.keys(query)).toBe(keys));
});

test("a word stays whole when reading it pauses", () => {
  for (let spaces = 4_088; spaces <= 4_097; spaces++) {
    const t = `${" ".repeat(spaces)}É\\-b ${"x".repeat(9_000)}y end`;
    const fixture = new Fixture("SCHEMA t TEXT", { a: { t } });
    expect(fixture.keys("é\\-b *xy end")).toBe("a");
    expect(fixture.index.snapshot().words).toBe(3);
  }
});

test("tags are divided, trimmed and folded as their field says", () => {
  const fixture = new Fixture("SCHEMA t TAG u TAG SEPARATOR ; CASESENSITIVE INDEXEMPTY", {
    a: { t: " New York ,É,", u: "A,b;" },
    b: { t: "york", u: "a" },
  });
  const queries = ["@t:{new york}", "@t:{é}", "@u:{a}", "@u:{A\\,b}", '@u:{""}'];
  expect(queries.map((query) => fixture.keys(query))).toEqual(["a", "a", "b", "a", "a"]);
});

test("a JSON tag is trimmed only if its field has a separator", () => {
  const fixture = new Fixture("ON JSON SCHEMA $.t AS t TAG $.t AS u TAG SEPARATOR ;", {
    a: { t: "ann" },
    b: { t: "ann " },
  });
  const queries = ["@t:{ann}", "@t:{ann\\ }", "@u:{ann} -@t:{ann}"];
  expect(queries.map((query) => fixture.keys(query))).toEqual(["a", "b", "b"]);
});

test("sorting ignores case only in sortable fields without UNF", () => {
  const fixture = new Fixture("SCHEMA t TEXT SORTABLE u TEXT SORTABLE UNF v TAG", {
    a: { t: "a", u: "a", v: "a" },
    b: { t: "B", u: "B", v: "B" },
    c: {},
  });
  const orders = ["t", "t DESC", "u", "v"].map((by) => fixture.keys("*", `SORTBY ${by}`));
  expect(orders).toEqual(["a b c", "b a c", "b a c", "b a c"]);
});

test("JSON values are returned as Redis returns them", () => {
  const fixture = new Fixture("ON JSON SCHEMA $.t AS t TAG", {
    a: { t: ['x"],y', null, true], s: "é\n", b: false },
  });
  const fields = (options: string): string[] =>
    fixture.search("@t:{true}", options).hits[0]!.fields.map(([name, bytes]) => {
      return `${name}=${Buffer.from(bytes).toString()}`;
    });
  expect(fields("RETURN 4 $.t[*] $.s $.b $.none")).toEqual(['$.t[*]=x"],y', "$.s=é\n", "$.b=0"]);
  expect(fields("RETURN 1 $.b DIALECT 3")).toEqual(["$.b=[false]"]);
  expect(fixture.keys('@t:{x\\"\\]\\,y}')).toBe("a");
});

describe("a failed document", () => {
  const schema = "SCHEMA $.t AS t TEXT $.n AS n NUMERIC $.g AS g GEO";
  test.each<[string, Values, string]>([
    ["HASH", { "$.n": "" }, "Invalid numeric value in field n"],
    ["HASH", { "$.n": "1x" }, "Invalid numeric value in field n"],
    ["HASH", { "$.g": "1" }, "Invalid geo value in field g"],
    ["HASH", { "$.g": "1,89" }, "Invalid geo value in field g"],
    ["HASH", { "$.t": "x".repeat(2 ** 20 + 1) }, "The indexed values exceed 1 MiB"],
    ["JSON", { n: "1" }, "Invalid numeric value in field n"],
    ["JSON", { n: [[1]] }, "Invalid numeric value in field n"],
    ["JSON", { t: { a: "b" } }, "Invalid text value in field t"],
  ])("matches nothing until it is replaced: %s %#", (on, values, reason) => {
    const fixture = new Fixture(`ON ${on} ${schema}`, { a: {} });
    finish(fixture.put("a", values));
    expect(fixture.index.snapshot()).toMatchObject({ documents: 0, lastFailure: { reason } });
    expect(fixture.keys("*")).toBe("");
    finish(fixture.put("a", {}));
    expect(fixture.index.snapshot()).toMatchObject({ documents: 1, lastFailure: null });
  });

  test("can be one that a JSONPath needs too much work for", () => {
    const { index } = new Fixture(`ON JSON ${schema}`);
    const select = (): never => {
      throw new SearchError("ERR too much work");
    };
    finish(index.put("a", 0, Infinity, { on: "JSON", select }));
    expect(index.snapshot().failures).toBe(1);
  });
});

describe("with SKIPINVALID", () => {
  const schema =
    "ON JSON SKIPINVALID SCHEMA $.body AS body TEXT INDEXMISSING $.t AS t TAG INDEXMISSING " +
    "$.n AS n NUMERIC INDEXMISSING $.g AS g GEO INDEXMISSING " +
    "$.v AS v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 INDEXMISSING";
  const valid = { body: "word", t: "tag", n: 1, g: "1,2", v: [1, 2] };

  test.each<[Values, string]>([
    [{ n: "1" }, "Invalid numeric value in field n"],
    [{ t: 5 }, "Invalid tag value in field t"],
    [{ g: "1,89" }, "Invalid geo value in field g"],
    [{ v: [] }, "Invalid vector in field v"],
    [{ body: "x".repeat(2 ** 20) }, "The indexed values exceed 1 MiB with field body"],
    [{ body: "x".repeat(2 ** 20 - 4) }, "The indexed values exceed 1 MiB with field body"],
  ])("only the invalid field is missing: %#", (values, reason) => {
    const fixture = new Fixture(schema, { a: { ...valid, ...values } });
    const missing = Object.keys(valid).filter((name) => fixture.keys(`ismissing(@${name})`));
    expect(missing).toEqual(Object.keys(values));
    expect(fixture.keys("@t:{tag} | word")).toBe("a");
    const totals = { documents: 1, failures: 1, lastFailure: { reason } };
    expect(fixture.index.splitOff(flagsOf(0)).snapshot()).toMatchObject(totals);
    expect(fixture.index.snapshot()).toMatchObject({ documents: 0, failures: 0 });
  });

  test("the valid elements of an array are found, but not those nested in it", () => {
    const fixture = new Fixture(schema, { a: { t: [5, ["a", "b", "]"], { c: 1, d: [] }, "e"] } });
    expect(["a", "b", "d", "e"].filter((tag) => fixture.keys(`@t:{${tag}}`))).toEqual(["e"]);
  });
});

test("a large document is indexed in steps, and appears at their end", () => {
  const fixture = new Fixture("SCHEMA t TEXT", { a: { t: "old" } });
  const steps = fixture.put("a", { t: distinctWords(40_000) });
  let count = 0;
  for (; steps.next().done !== true; count++) {
    expect([fixture.keys("old"), fixture.keys("w0")]).toEqual(["a", ""]);
  }
  expect(count).toBeGreaterThan(50);
  expect([fixture.keys("old"), fixture.keys('"wuu0 wuu1"')]).toEqual(["", "a"]);
});

test("a row stays if its values and its deadline are unchanged, unless it is compacted", () => {
  const t = distinctWords(100);
  const fixture = new Fixture("SKIPINVALID SCHEMA t TEXT u TEXT n NUMERIC", { a: { t, n: "1" } });
  const { index } = fixture;
  const appends = (values: Values, deadlineMs = Infinity): boolean => {
    const [before] = index.snapshot().views;
    finish(fixture.put("a", values, 0, deadlineMs));
    return index.snapshot().views[0] !== before;
  };
  expect(appends({ t, n: "1", other: "x" })).toBe(false);
  const changes = [{ t, n: "2" }, { t }, { t, n: "x" }, { u: t }, { u: t, t: "" }, { t: `${t}x` }];
  for (const values of changes) expect([appends(values), appends(values)]).toEqual([true, false]);
  expect([appends({ t }, 5), appends({ t }, 6), appends({ t }, 6)]).toEqual([true, true, false]);
  finish(fixture.put("b", { t }));
  for (let at = 0; !index.needsCompaction; at++) appends({ t }, at);
  expect(index.keysToCompact(1)).toEqual(["b"]);
  finish(fixture.put("b", { t }));
  expect(index.keysToCompact(9)).toEqual(["a"]);
});

test("an unfinished put yields to a removal, a split and another put", () => {
  const fixture = new Fixture("SCHEMA t TEXT", { a: { t: "old" } });
  const begin = (key: string): Steps<void> => {
    const steps = fixture.put(key, { t: distinctWords(5_000) });
    for (let done = 0; done < 3; done++) expect(steps.next().done).toBe(false);
    return steps;
  };
  const split = begin("a");
  const target = fixture.index.splitOff(flagsOf(0));
  finish(split);
  const removed = begin("b");
  fixture.index.remove("b");
  finish(removed);
  begin("c");
  finish(fixture.put("d", { t: "w0" }));
  expect([fixture.keys("*"), fixture.keys("w0"), fixture.keys("w1")]).toEqual(["d", "d", ""]);
  expect(fixture.search("old", "NOCONTENT", [target]).total).toBe(1);
  target.remove("a");
  expect(target.bytes).toBe(0);
});

test("compaction bounds the memory of updates, and a split does not change it", () => {
  const fixture = new Fixture("SCHEMA t TEXT");
  const { index } = fixture;
  const put = (key: string, t: string): void => finish(fixture.put(key, { t }, Number(key) % 2));
  expect(index.bytes).toBe(0);
  put("0", "small");
  expect(index.bytes).toBeLessThan(2_000);
  for (let at = 0; at < 5_000; at++) {
    put(String(at % 20), `word${at}`);
    for (const key of index.keysToCompact(5)) put(key, fixture.documents.get(key)!.t as string);
    expect(index.bytes).toBeLessThan(50_000);
  }
  const { bytes, liveBytes } = index;
  const target = index.splitOff(flagsOf(1));
  expect(Math.abs(index.bytes + target.bytes - bytes)).toBeLessThanOrEqual(1);
  expect(Math.abs(index.liveBytes + target.liveBytes - liveBytes)).toBeLessThanOrEqual(1);
});

test("due keys are found across blocks, and are not reported after their removal", () => {
  const fixture = new Fixture("SCHEMA t TEXT");
  for (let at = 0; at < 1_000; at++) finish(fixture.put(String(at), {}, 0, 1_000 + (at % 300)));
  expect(fixture.index.dueKeys(999, 9)).toEqual([]);
  expect(fixture.index.dueKeys(1_000, 2)).toEqual(["0", "300"]);
  fixture.index.remove("300");
  expect(fixture.index.dueKeys(1_000, 9)).toEqual(["0", "600", "900"]);
});

test("a pattern matches any number of words, and does not favor rare ones", () => {
  const fixture = new Fixture("SCHEMA t TEXT u TEXT", {
    a: { t: "wide open" },
    b: { t: "wide shut" },
    c: { t: "wyvern egg" },
  });
  finish(fixture.put("d", { u: distinctWords(12_000) }, 1));
  const whole = fixture.search("@t:w*");
  expect(whole.hits.map(({ key }) => key)).toEqual(["a", "b", "c"]);
  expect(new Set(whole.hits.map(({ score }) => score)).size).toBe(1);
  expect(fixture.search("w*").total).toBe(4);
  const shards = [fixture.index, fixture.index.splitOff(flagsOf(1))];
  expect(fixture.search("@t:w*", "DIALECT 2", shards)).toEqual(whole);
});

describe("a large segment", () => {
  const fixture = new Fixture("SCHEMA t TEXT n NUMERIC");
  const ids = Array.from({ length: 2_500 }, (_, id) => id);
  const textOf = (id: number): string => `cats cats ${id % 500 === 0 ? "owl" : "dog"}`;
  for (const id of ids) finish(fixture.put(`${id}`, { t: textOf(id), n: `${id}` }));
  finish(fixture.put("long", { t: `${"cats ".repeat(60_000)}owl`, n: "-inf" }));

  test("finds the same scores in any order of words, and after a removal", () => {
    const { total, hits } = fixture.search("cats owl");
    expect([total, fixture.search('"cats owl"').total]).toEqual([6, 6]);
    // The union decodes all occurrences of `cats`, and the intersection skips most.
    const scores = new Map(fixture.search("cats|owl").hits.map(({ key, score }) => [key, score]));
    for (const { key, score } of hits) expect(score).toBe(scores.get(key));
    expect(fixture.search("(cats owl)|(cats dog)").total).toBe(2_501);
    const before = fixture.search("c* owl").hits;
    finish(fixture.put("new", { t: "cow" }));
    expect(fixture.search("c* owl").hits).not.toEqual(before);
    fixture.index.remove("new");
    expect(fixture.search("c* owl").hits).toEqual(before);
  });

  test.each([
    ["255 256", 2],
    ["(255 (512", 256],
    ["2499 +inf", 1],
    ["-inf 0", 2],
    ["(-inf (0", 0],
  ])("finds the range [%s] across blocks", (range, total) => {
    expect(fixture.search(`@n:[${range}]`).total).toBe(total);
  });
});

test("the deepest queries fit on the stack", () => {
  const fixture = new Fixture("SCHEMA t TEXT g TAG", { a: { t: "x y", g: "a" }, b: { g: "b" } });
  const depth = limits.searchDepthMax - 1;
  expect(fixture.keys(`${"(".repeat(depth)}@g:{a}${" | @g:{c})".repeat(depth)}`)).toBe("a");
  expect(fixture.keys(`${"-".repeat(depth)}x`)).toBe("b");
  const query = `${"(z|x ".repeat(depth)}y${")=>{$weight:1}".repeat(depth)}`;
  expect(fixture.keys(query, "DIALECT 2 SORTBY g")).toBe("a");
  expect(fixture.keys(`${"(x ".repeat(depth)}y${")=>{$weight:1}".repeat(depth)}`)).toBe("a");
});

test("each scorer follows its formula", () => {
  const fixture = new Fixture("SCORE 0.5 SCHEMA t TEXT WEIGHT 2", {
    a: { t: "cat cat dog" },
    b: { t: "dog" },
    c: { t: "fox fox" },
  });
  const expected = {
    BM25STD: 0.5 * ((Math.log(8 / 3) * 8.8) / 5.65 + (Math.log(1.6) * 4.4) / 3.65),
    BM25: 0.5 * ((2 * 4) / 5.8 + 2 / 3.8),
    TFIDF: 0.5 * ((2 * 4) / 2 + 2 / 2),
    "TFIDF.DOCNORM": 0.5 * ((2 * 4) / 3 + 2 / 3),
    DISMAX: 4,
    DOCSCORE: 0.5,
  };
  for (const [scorer, score] of Object.entries(expected)) {
    const { hits } = fixture.search("cat|dog", `WITHSCORES SCORER ${scorer}`);
    expect(hits[0]!.score).toBeCloseTo(score, 12);
  }
});

test("the memory of an index includes the directories of its frequent terms", () => {
  const words = distinctWords(100);
  const fixture = new Fixture("SCHEMA t TEXT");
  for (let at = 0; at < 2_048; at++) finish(fixture.put(`k${at}`, { t: words }));
  const { segment } = fixture.index.snapshot().views[0]!;
  const parts = words.split(" ").flatMap((word): unknown[] => {
    const term = segment.terms.find(WORD, Buffer.from(word), word.length);
    return Object.values(finish(directoryOf(segment, term, new Meter())));
  });
  const arrays = parts.filter((part) => ArrayBuffer.isView(part));
  const directoryBytes = arrays.reduce((sum, { byteLength }) => sum + byteLength, 0);
  // A row has ten numbers, and their list has at most 50% of spare room.
  const otherBytesMax = segment.terms.bytes + segment.keys.bytes + 2_048 * 80 * 1.5;
  const otherBytes = fixture.index.bytes - directoryBytes;
  expect(otherBytes).toBeGreaterThanOrEqual(segment.terms.bytes + segment.keys.bytes + 2_048 * 80);
  expect(otherBytes).toBeLessThan(otherBytesMax);
});
