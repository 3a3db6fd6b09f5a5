import { describe, expect, test } from "vitest";
import {
  checkSearchResults,
  type DocumentQuery,
  type DocumentRead,
  type DocumentWrite,
  type Version,
} from "./search-results.ts";

const ALL: DocumentQuery = { text: "all", matches: () => true, limit: 10 };
const EVEN: DocumentQuery = { ...ALL, matches: (_key, version) => version % 2 === 0 };
const COUNT: DocumentQuery = { ...ALL, limit: 0 };
const LOWEST: DocumentQuery = { ...ALL, limit: 1, rank: (version) => version };
const NEAREST: DocumentQuery = { ...LOWEST, countsRows: true };
const UNEXPLAINED = ["no state explains a result"];

type Versions = Record<string, Version>;

function write(invokedAt: number, returnedAt: number, changes: Versions): DocumentWrite {
  return { invokedAt, returnedAt, changes: new Map(Object.entries(changes)) };
}

function read(
  from: number,
  to: number,
  found: Versions,
  query = ALL,
  total?: number,
): DocumentRead {
  const rows = Object.entries(found).map(([key, version]) => ({ key, version }));
  return { invokedAt: from, returnedAt: to, query, rows, total: total ?? rows.length };
}

/** Returns the rules that are broken if each key may be in its own shard. */
function sharded(writes: DocumentWrite[], ...reads: DocumentRead[]): string[] {
  return checkSearchResults(writes, reads, (key) => key).findings.map(({ rule }) => rule);
}

function inOneShard(writes: DocumentWrite[], ...reads: DocumentRead[]): string[] {
  return checkSearchResults(writes, reads, () => "").findings.map(({ rule }) => rule);
}

describe("a search", () => {
  const writes = [write(0, 1, { a: 1, b: 2 }), write(10, 20, { a: 4 }), write(30, 31, { b: null })];

  test("sees acknowledged writes, and no future ones", () => {
    expect(sharded(writes, read(2, 3, { a: 1, b: 2 }), read(32, 33, { a: 4 }))).toEqual([]);
    expect(sharded(writes, read(2, 3, { a: 1 }))).toEqual(UNEXPLAINED);
    expect(sharded(writes, read(21, 22, { a: 1, b: 2 }))).toEqual(UNEXPLAINED);
    expect(sharded(writes, read(2, 3, { a: 4, b: 2 }))).toEqual(UNEXPLAINED);
    expect(sharded(writes, read(32, 33, { a: 4, b: 2 }))).toEqual(UNEXPLAINED);
  });

  test("may see a concurrent write, which later searches then see too", () => {
    const [old, fresh] = [
      { a: 1, b: 2 },
      { a: 4, b: 2 },
    ];
    expect(sharded(writes, read(11, 12, old), read(13, 14, fresh))).toEqual([]);
    expect(sharded(writes, read(11, 13, fresh), read(12, 14, old))).toEqual([]);
    expect(sharded(writes, read(11, 12, fresh), read(13, 14, old))).toEqual(UNEXPLAINED);
  });

  test("may see a write with an unknown outcome at any later time, or never", () => {
    const unknown = [write(0, Infinity, { a: 1 })];
    expect(sharded(unknown, read(5, 6, {}), read(7, 8, { a: 1 }))).toEqual([]);
    expect(sharded(unknown, read(5, 6, { a: 1 }), read(7, 8, {}))).toEqual(UNEXPLAINED);
  });

  test("returns exactly the matches, with the fields that matched", () => {
    expect(sharded(writes, read(11, 12, { b: 2 }, EVEN))).toEqual([]);
    expect(sharded(writes, read(21, 22, { b: 2 }, EVEN))).toEqual(UNEXPLAINED);
    expect(sharded(writes, read(11, 12, { a: 1, b: 2 }, EVEN))).toEqual(UNEXPLAINED);
    expect(sharded(writes, read(11, 12, { a: null, b: null }, EVEN))).toEqual([]);
    expect(sharded(writes, read(2, 3, { a: null, b: null }, EVEN))).toEqual(UNEXPLAINED);
  });

  test("returns no key twice, and none that was never written", () => {
    const once = read(32, 33, { a: 4 });
    const twice = { ...once, total: 2, rows: [...once.rows, ...once.rows] };
    expect(sharded(writes, twice)).toEqual(["a key appears twice"]);
    expect(sharded(writes, read(32, 33, { a: 4, c: 1 }))).toEqual(["a key was never written"]);
  });

  test("counts all matches", () => {
    const verdicts = (at: number): number[] =>
      [0, 1, 2, 3].map((total) => sharded(writes, read(at, at, {}, COUNT, total)).length);
    expect(verdicts(2)).toEqual([1, 1, 0, 1]);
    expect(verdicts(30.5)).toEqual([1, 0, 0, 1]);
    expect(sharded(writes, read(2, 3, { a: 1, b: 2 }, ALL, 3))).toEqual([
      "the total and the rows disagree",
    ]);
    expect(sharded(writes, read(2, 3, { a: 1 }, LOWEST, 3))).toEqual(["the total is wrong"]);
  });

  test("with a limit returns the first rows, in order", () => {
    expect(sharded(writes, read(2, 3, { a: 1 }, LOWEST, 2))).toEqual([]);
    expect(sharded(writes, read(2, 3, { b: 2 }, LOWEST, 2))).toEqual(UNEXPLAINED);
    expect(sharded(writes, read(21, 22, { b: 2 }, NEAREST))).toEqual([]);
    expect(sharded(writes, read(21, 22, { a: 4 }, NEAREST))).toEqual(UNEXPLAINED);
    expect(sharded(writes, read(21, 22, {}, NEAREST))).toEqual(UNEXPLAINED);
    expect(sharded(writes, read(21, 22, { a: 4, b: 2 }, { ...LOWEST, limit: 2 }))).toEqual([
      "the rows are out of order",
    ]);
  });

  test("breaks ties by key", () => {
    const equal = [write(0, 1, { a: 1, b: 1 })];
    expect(sharded(equal, read(2, 3, { a: 1 }, NEAREST))).toEqual([]);
    expect(sharded(equal, read(2, 3, { b: 1 }, NEAREST))).toEqual(UNEXPLAINED);
  });
});

test.each([sharded, inOneShard])("a search sees all or none of a rename: %o", (check) => {
  const writes = [write(0, 1, { a: 1 }), write(2, 9, { a: null, b: 1 })];
  const torn = [read(3, 4, { a: 1, b: 1 }), read(3, 4, {}), read(3, 4, {}, COUNT, 2)];
  expect(torn.map((each) => check(writes, each).length)).toEqual([1, 1, 1]);
  expect(check(writes, read(3, 4, { a: 1 }), read(5, 6, { b: 1 }))).toEqual([]);
});

describe("only within a shard, a search", () => {
  test("sees no later write without an earlier one", () => {
    const writes = [write(1, 2, { a: 1 }), write(3, 4, { b: 2 })];
    expect(sharded(writes, read(0, 5, { b: 2 }))).toEqual([]);
    expect(inOneShard(writes, read(0, 5, { b: 2 }))).toEqual(UNEXPLAINED);
    expect(inOneShard(writes, read(0, 5, { a: 1 }))).toEqual([]);
  });

  test("agrees with a concurrent search on the order of writes", () => {
    const writes = [write(0, 9, { a: 1 }), write(0, 9, { b: 2 })];
    const reads = [read(1, 3, { a: 1 }), read(2, 4, { b: 2 })];
    expect(sharded(writes, ...reads)).toEqual([]);
    expect(inOneShard(writes, ...reads)).toEqual(["two results have no order"]);
    expect(inOneShard(writes, reads[0]!, read(2, 4, { b: 2 }, EVEN))).toEqual([]);
  });
});
