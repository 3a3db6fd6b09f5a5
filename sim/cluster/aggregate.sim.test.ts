// Tests FT.AGGREGATE and its cursors on a simulated cluster with two nodes and three shards.
import { afterEach, beforeAll, expect, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import type { LocalClient } from "../../src/server/local-client.ts";
import { ChangeFeedFixture } from "./testing/change-feed-fixture.ts";

let site: ChangeFeedFixture;

async function send(line: string, client: LocalClient = site.client()): Promise<unknown> {
  return site.reply(client.send(line.split(" ").map((word) => Buffer.from(word))));
}

async function openCursor(options = "", client?: LocalClient): Promise<string> {
  const line = `FT.AGGREGATE idx * LOAD 1 n WITHCURSOR COUNT 2${options}`;
  const reply = await send(line, client);
  expect(reply).toEqual([["1", ["n", "1"], ["n", "2"]], expect.stringMatching(/^[1-9]/)]);
  return (reply as string[])[1]!;
}

beforeAll(async () => {
  site = await ChangeFeedFixture.withRetention(2, 3, "no");
  const vector = "v VECTOR FLAT 6 TYPE UINT8 DIM 1 DISTANCE_METRIC L2";
  await send(`FT.CREATE idx PREFIX 1 d: SCHEMA n NUMERIC t TAG ${vector}`);
  await send("FT.CREATE other PREFIX 1 d: SCHEMA n NUMERIC");
  for (let n = 6; n > 0; n--) await send(`HSET d:${n} n ${n} t ${n % 2 ? "é" : "x"} v ${n}`);
});

afterEach(() => changeLimits({}));

test("aggregates over all shards in the order of keys or distances", async () => {
  expect(await send("FT.AGGREGATE idx * GROUPBY 1 @t REDUCE TOLIST 1 n AS all")).toEqual([
    "2",
    ["t", "é", "all", ["1", "3", "5"]],
    ["t", "x", "all", ["2", "4", "6"]],
  ]);
  expect(await send("FT.AGGREGATE idx * SORTBY 2 @n DESC LIMIT 1 2")).toEqual([
    "6",
    ["n", "5"],
    ["n", "4"],
  ]);
  expect(await send("FT.AGGREGATE idx @t:{x} GROUPBY 0 REDUCE COUNT 0 AS c")).toEqual([
    "1",
    ["c", "3"],
  ]);
  const nearest = [
    "FT.AGGREGATE",
    "idx",
    "*=>[KNN 2 @v $q AS d]",
    ..."PARAMS 2 q 6 DIALECT 2".split(" "),
  ];
  expect(await site.send(...nearest, "LOAD", "1", "__key")).toEqual([
    "1",
    ["d", "0", "__key", "d:6"],
    ["d", "1", "__key", "d:5"],
  ]);
  expect(await site.send(...nearest, ..."GROUPBY 0 REDUCE COUNT 0 AS c".split(" "))).toEqual([
    "1",
    ["c", "2"],
  ]);
});

test("a cursor returns the rows of its query, whatever is written later", async () => {
  const id = await openCursor();
  await send("HSET d:3 n 30");
  expect(await send(`FT.CURSOR READ idx ${id} COUNT 3`)).toEqual([
    ["3", ["n", "3"], ["n", "4"], ["n", "5"]],
    id,
  ]);
  expect(await send(`FT.CURSOR READ idx ${id}`)).toEqual([["1", ["n", "6"]], "0"]);
  expect(await send(`FT.CURSOR READ idx ${id}`)).toMatch(/Cursor not found/);
  await send("HSET d:3 n 3");
});

test("a cursor belongs to its node, user and index, and needs their permissions", async () => {
  await send("ACL SETUSER ann on nopass ~d:* +@search");
  const id = await openCursor("", site.client("ann"));
  expect(await send(`FT.CURSOR READ idx ${id}`)).toMatch(/Cursor not found/);
  expect(await send(`FT.CURSOR DEL idx ${id}`)).toMatch(/Cursor does not exist/);
  expect(await send(`FT.CURSOR READ other ${id}`, site.client("ann"))).toMatch(/Cursor not found/);
  await send("ACL SETUSER ann resetkeys");
  expect(await send(`FT.CURSOR READ idx ${id}`, site.client("ann"))).toMatch(/NOPERM/);
  await send("ACL SETUSER ann ~d:*");
  expect(await send(`FT.CURSOR DEL idx ${id}`, site.client("ann"))).toBe("OK");
  const own = await openCursor();
  const elsewhere = await site.sendTo(site.fleet.serving[0]!, "FT.CURSOR", "READ", "idx", own);
  expect(elsewhere).toMatch(/Cursor not found.*one node/);
  expect(await send(`FT.CURSOR DEL idx ${own}`)).toBe("OK");
});

test("an idle cursor expires, and frees its place", async () => {
  changeLimits({ searchCursorsMax: 1 });
  const id = await openCursor(" MAXIDLE 1000");
  await site.advance(700);
  expect(await send(`FT.CURSOR READ idx ${id} COUNT 1`)).toEqual([["1", ["n", "3"]], id]);
  await site.advance(700);
  expect(await send("FT.AGGREGATE idx * WITHCURSOR COUNT 1")).toMatch(/already has 1 open/);
  await site.advance(700);
  expect(await send(`FT.CURSOR READ idx ${id}`)).toMatch(/Cursor not found/);
  expect(await send(`FT.CURSOR DEL idx ${await openCursor()}`)).toBe("OK");
});

test("limits fail the query", async () => {
  changeLimits({ searchMemoryBytesMax: 1000 });
  expect(await send("FT.AGGREGATE idx * LOAD *")).toMatch(/^ERR the query needs more than/);
  changeLimits({ searchMemoryBytesMax: 20_000 });
  const replies: unknown[] = [];
  while (typeof replies.at(-1) !== "string")
    replies.push(await send("FT.AGGREGATE idx * WITHCURSOR COUNT 1 MAXIDLE 5000"));
  expect(replies.length).toBeGreaterThan(2);
  expect(replies.at(-1)).toMatch(/^ERR the cursors .* of memory/);
  await site.advance(6000);
  expect(await send(`FT.CURSOR DEL idx ${await openCursor()}`)).toBe("OK");
  changeLimits({ searchRowsMax: 5 });
  expect(await send("FT.AGGREGATE idx *")).toMatch(/more than 5 rows/);
  changeLimits({ aggregateRowsMax: 5 });
  expect(await send("FT.AGGREGATE idx * GROUPBY 1 @n")).toMatch(/more than 5 documents/);
});

test("the groups of a tag are counted beyond the limit on documents", async () => {
  changeLimits({ aggregateRowsMax: 2 });
  expect(await send("FT.AGGREGATE idx * GROUPBY 1 @t REDUCE COUNT 0 AS c")).toEqual([
    "2",
    ["t", "é", "c", "3"],
    ["t", "x", "c", "3"],
  ]);
});

test("counts facets and lists tags over all shards", async () => {
  expect(await send("KV.FACETS idx * FIELDS 2 t n COUNT 2")).toEqual([
    "6",
    [
      ["x", "3", "é", "3"],
      ["1", "1", "2", "1"],
    ],
  ]);
  const below = "KV.FACETS idx @n<$n FIELDS 1 t PARAMS 2 n 4 DIALECT 2";
  expect(await send(below)).toEqual(["3", [["é", "2", "x", "1"]]]);
  expect(await send("KV.FACETS idx @t:{none} FIELDS 1 t")).toEqual(["0", [[]]]);
  expect(await send("FT.TAGVALS idx t")).toEqual(["x", "é"]);
  expect(await send("FT.TAGVALS idx n")).toBe("Not a tag field");
  expect(await send("FT.TAGVALS idx u")).toBe("No such field");
  expect(await send("KV.FACETS idx * FIELDS 1 v")).toMatch(/not an indexed TAG or NUMERIC/);
  expect(await send("KV.FACETS idx * FIELDS 2 t t")).toMatch(/each only once/);
  await send("ACL SETUSER bob on nopass ~d:1* +@search");
  for (const line of ["FT.TAGVALS idx t", "KV.FACETS idx * FIELDS 1 t"])
    expect(await send(line, site.client("bob"))).toMatch(/NOPERM/);
  changeLimits({ aggregateRowsMax: 5 });
  expect(await send("KV.FACETS idx * FIELDS 1 t COUNT 1")).toEqual(["6", [["x", "3"]]]);
  expect(await send("KV.FACETS idx * FIELDS 1 n")).toMatch(/more than 5 values/);
});

test("a cursor accepts any COUNT, and FT.INFO counts it", async () => {
  changeLimits({ searchRowsMax: 4 });
  const line = "FT.AGGREGATE idx * LOAD 1 n WITHCURSOR COUNT 5000000";
  const [page, id] = (await send(line)) as [unknown[], string];
  expect(page).toHaveLength(5);
  const info = (await send("FT.INFO idx")) as unknown[];
  expect(info[info.indexOf("cursor_stats") + 1]).toEqual(
    "global_idle 1 global_total 1 index_capacity 1024 index_total 1".split(" "),
  );
  const rest = [["2", ["n", "5"], ["n", "6"]], "0"];
  expect(await send(`FT.CURSOR READ idx ${id} COUNT 5000000`)).toEqual(rest);
});

test("replies with maps in RESP3", async () => {
  const client = site.client();
  await send("HELLO 3", client);
  const page = [
    ...["attributes", [], "format", "STRING"],
    ...["results", [["extra_attributes", ["n", "1"], "values", []]]],
    ...["total_results", "6", "warning", []],
  ];
  const line = "FT.AGGREGATE idx * LOAD 1 n LIMIT 0 1";
  expect(await send(line, client)).toEqual(page);
  expect(await send(`${line} WITHCURSOR`, client)).toEqual([page, "0"]);
});
