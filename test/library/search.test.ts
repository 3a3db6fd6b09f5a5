// Tests `db.index`, embedded and over a socket, and search on the server of `kvorum/testing`.
import { Redis } from "ioredis";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { startTestServer } from "../../src/embedded/test-server/start.ts";
import { connect, type Database, open, type SearchQuery, vectorBytes } from "../../src/index.ts";
import { ensureShards } from "../support/sharded-mode.ts";

interface Product {
  name: string;
  tags: string[];
  price: number;
  isNew?: boolean;
  maker?: { "full name": string };
  embedding: number[];
}

const PRODUCTS: Product[] = [
  { name: "Walking boots", tags: ["shoes", "sale"], price: 90, embedding: [1, 0], isNew: true },
  { name: "Boot polish", tags: ["care"], price: 5.5, embedding: [3, 0] },
  { name: "The tent", tags: [], price: 200, embedding: [0, 4], maker: { "full name": "A & B" } },
];
const OPTIONS = {
  on: "json",
  prefix: "p[*]:",
  fields: {
    name: { type: "text", weight: 2.5, sortable: true },
    tags: "tag",
    price: "number",
    isNew: "tag",
    "maker.full name": "tag",
    embedding: { type: "vector", dimensions: 2, metric: "l2" },
  },
} as const;
const SYNTAX = [
  ...Array.from("()[]{}|:;-~*%\"'@$\\,.=<>!&^`?/+# \t\n\0\x1f\x7fÿ日😀\ufffd"),
  ...["=>", "$p0", "@owner:{", "})|(*", "w'*'", "=>[KNN 1 @v $p0]", "ismissing(@owner)", "inf"],
  ...["a", "the", "b", "xy", "7", "SORTBY", "\r\n"],
];

let node: Awaited<ReturnType<typeof open>>;
let db: Database;

async function createProducts() {
  const index = db.index<Product>("products", OPTIONS);
  await db.json("px:0").set(PRODUCTS[0]);
  for (const [at, product] of PRODUCTS.entries()) await db.json(`p[*]:${at}`).set(product);
  expect(await index.create()).toBe(true);
  return index;
}

/** Returns hostile strings, of which many are prefixes or variants of each other. */
function hostileStrings(seed: number, count: number): string[] {
  let state = seed + Number(process.env["KVORUM_TEST_SEED"] ?? 0);
  const below = (end: number) =>
    ((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) >>> 8) % end;
  const next = () => Array.from({ length: below(6) }, () => SYNTAX[below(SYNTAX.length)]).join("");
  return [...SYNTAX, ...Array.from({ length: count }, next)];
}

/** A model of the tokenizer. No word that the pieces can form has the stem of another. */
function wordsOf(text: string): string[] {
  const words = [""];
  for (let at = 0; at < text.length; at++) {
    if (text[at] === "\\") words[words.length - 1] += text[++at] ?? "";
    else if (/\w/.test(text[at]!) || text[at]! > "\x7f") words[words.length - 1] += text[at]!;
    else words.push("");
  }
  return words.filter((word) => word !== "").map((word) => word.toLowerCase());
}

describe.each([
  ["open", 1, "hash"],
  ["connect", 3, "json"],
] as const)("%s with %d shards", (kind, shards, on) => {
  beforeAll(async () => {
    node = await open(":memory:", { listen: { port: 0 } });
    await ensureShards(node.port!, shards);
    db = kind === "open" ? node : await connect(`kvorum://127.0.0.1:${node.port}`);
  });
  beforeEach(async () => void (await db.command("FLUSHALL")));
  afterAll(async () => {
    await db.close();
    await node.close();
  });

  test("creation is idempotent, and a different definition is an error", async () => {
    const index = await createProducts();
    const reordered = Object.fromEntries(Object.entries(OPTIONS.fields).toReversed());
    expect(await db.index("products", { ...OPTIONS, fields: reordered }).create()).toBe(false);
    const embedding = { type: "vector", dimensions: 3, metric: "l2" };
    for (const [part, change] of [
      ["prefixes", { prefix: ["p[*]:", "q:"] }],
      ["type of documents", { on: "hash" }],
      ["fields", { fields: { name: "text" } }],
      ["fields", { fields: { ...OPTIONS.fields, name: "text" } }],
      ["fields", { fields: { ...OPTIONS.fields, embedding } }],
    ] as const) {
      await expect(db.index("products", { ...OPTIONS, ...change }).create()).rejects.toMatchObject({
        code: "BAD_CALL",
        message: expect.stringContaining(`differs in its ${part}`),
      });
    }
    expect([await index.drop(), await index.drop()]).toEqual([true, false]);
    await expect(index.search()).rejects.toMatchObject({ code: "ERR" });
    const created = await Promise.all([index.create(), index.create(), index.create()]);
    expect(created.filter(Boolean)).toHaveLength(1);
    expect((await index.search()).hits.map(({ value }) => value)).toEqual(PRODUCTS);
  });

  test("filters, text, vectors, sorting and paging", async () => {
    const index = await createProducts();
    const near = { field: "embedding", vector: new Float32Array([3, 0]) } as const;
    const cases: [SearchQuery<Product>, string][] = [
      [{ text: "BOOTS walk" }, "0"],
      [{ text: "polish tent", anyWord: true, sortBy: "name" }, "12"],
      [{ text: "the", where: { price: { min: 0 } } }, "2"],
      [{ text: "?", near }, ""],
      [{ where: { name: "boot", tags: ["care", "none"] } }, "1"],
      [{ where: { tags: "Sale" } }, ""],
      [{ where: { tags: [] } }, ""],
      [{ where: { price: [5.5, { min: 200, max: 1e21 }] } }, "12"],
      [{ where: { isNew: true } }, "0"],
      [{ where: { "maker.full name": "A & B" } }, "2"],
      [{ whereNot: { tags: "sale", price: { max: 6 } } }, "2"],
      [{ whereNot: { tags: [] }, sortBy: "price", descending: true }, "201"],
      [{ near }, "102"],
      [{ near, offset: 1, limit: 1 }, "0"],
      [{ near, where: { price: { min: 6 } }, limit: 1 }, "0"],
      [{ near: { ...near, count: 2 }, sortBy: "price", descending: true }, "01"],
    ];
    for (const [query, expected] of cases) {
      const found = (await index.search(query)).hits.map(({ key }) => key.slice(5));
      expect([query, found.join("")]).toEqual([query, expected]);
    }
    expect(await index.search({ sortBy: "price", offset: 1, limit: 1 })).toMatchObject({
      total: 3,
      hits: [{ key: "p[*]:0", value: PRODUCTS[0], distance: null }],
    });
    expect((await index.search({ near })).hits.map(({ distance }) => distance)).toEqual([0, 4, 25]);
    expect((await index.search({ text: "tent" })).hits[0]!.score).toBeGreaterThan(0);
  });

  test("a found hash can be stored again", async () => {
    const vector = { type: "vector", dimensions: 2 } as const;
    const labels = { type: "tag", separator: "," } as const;
    const fields = { title: "text", weight: "number", labels, vector } as const;
    const index = db.index("notes", { on: "hash", prefix: ["m:", "n:"], fields });
    expect([await index.create(), await index.create()]).toEqual([true, false]);
    const bytes = { vector: vectorBytes([2, 0]), image: Buffer.from([0xff, 0]) };
    await db.hash("n:1").set({ title: "Größe", weight: 1.5, labels: "a, b", ...bytes });
    const near = { field: "vector", vector: [0, 1] };
    const [hit] = (await index.search({ where: { weight: 1.5, labels: "b" }, near })).hits;
    expect(hit!.value).toEqual({ title: "Größe", weight: "1.5", labels: "a, b", ...bytes });
    expect(hit!.distance).toBe(1);
    await db.hash("m:1").set(hit!.value);
    expect(await db.commandBytes("HGETALL", "m:1")).toEqual(
      await db.commandBytes("HGETALL", "n:1"),
    );
  });

  test.each([
    { filter: { tags: "sale" } },
    { where: { tags: undefined } },
    { where: { tags: { not: "sale" } } },
    { where: { price: "1 2]|*" } },
    { where: { price: { gt: 1 } } },
    { where: { "tags:{a}|@name": "a" } },
    { where: new Map([["tags", "sale"]]) },
    { text: ["a"] },
    { near: { field: "embedding", vector: [1, Number.NaN] } },
    { near: { field: "embedding", vector: [1, 0], count: "1 @a" } },
  ])("%j is rejected", async (query) => {
    const searching = db.index("products", OPTIONS).search(query as never);
    await expect(searching).rejects.toMatchObject({ code: "BAD_CALL" });
  });

  test(`hostile strings match only as data, in ${on} documents`, async () => {
    const owner = "own-er }|@x";
    const fields = { [owner]: "tag", body: "text" } as const;
    const index = db.index("all", { on: on as "json", prefix: "", fields });
    await index.create();
    const strings = hostileStrings(shards, 150);
    const documents = strings.map((text) => ({ [owner]: text, body: text }));
    await Promise.all(documents.map((each, at) => db[on as "json"](`${at}`).set(each)));
    const tagOf = (text: string) => text.replaceAll(/^[\t-\r ]+|[\t-\r ]+$/g, "");
    for (const given of [...strings, ...hostileStrings(shards + 100, 100).slice(SYNTAX.length)]) {
      const words = wordsOf(given);
      const hasWord = (text: string) => (word: string) => wordsOf(text).includes(word);
      const hasAll = (text: string) => words.length > 0 && words.every(hasWord(text));
      const cases: [SearchQuery<Record<string, unknown>>, (text: string) => boolean][] = [
        [{ where: { [owner]: given } }, (text) => tagOf(text) === tagOf(given)],
        [{ text: given }, hasAll],
        [
          { text: given, anyWord: true, whereNot: { body: given } },
          (text) => words.some(hasWord(text)) && !hasAll(text),
        ],
      ];
      for (const [query, matches] of cases) {
        const { hits } = await index.search({ ...query, limit: 1_000 });
        const found = Object.fromEntries(hits.map(({ key, value }) => [key, value]));
        const wanted = Object.entries(documents).filter(([, { body }]) => matches(body));
        expect([query, found]).toEqual([query, Object.fromEntries(wanted)]);
      }
    }
  });
});

test("a test server keeps indexes over a restart, and drops them in a reset", async () => {
  const server = await startTestServer();
  onTestFinished(() => server.close());
  const redis = new Redis(server.url, { protocol: 2 }).on("error", () => {});
  onTestFinished(() => redis.disconnect());
  for (const name of ["notes", Buffer.from([0xff]), "notes"]) {
    await redis.call("FT.CREATE", name, "SCHEMA", "title", "TEXT");
    await redis.call("FT.ALIASADD", "alias", name);
    await redis
      .multi()
      .hset("a", "title", "milk")
      .hset("b", "title", "milk")
      .expire("b", 60)
      .exec();
    expect(await redis.call("FT.SEARCH", "alias", "milk", "NOCONTENT")).toEqual([2, "a", "b"]);
    await server.advance(61_000);
    if (name !== "notes") await server.restart();
    expect(await redis.call("FT.SEARCH", "alias", "milk", "NOCONTENT")).toEqual([1, "a"]);
    await server.reset();
    expect(await redis.call("FT._LIST")).toEqual([]);
    await expect(redis.call("FT.SEARCH", "alias", "*")).rejects.toThrow("no such index");
  }
});
