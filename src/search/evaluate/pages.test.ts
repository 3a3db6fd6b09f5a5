// Tests that pages are right and load few documents, also if writes move them between rounds.
import { deepStrictEqual } from "node:assert";
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../base/limits/limits.ts";
import type { DocumentSource } from "../documents.ts";
import { SearchIndex } from "../index/search-index.ts";
import { documentOf, finish, type Values } from "../index/testing/test-index.ts";
import type { HitWindow, ShardHits } from "../query.ts";
import { decodeHits } from "../shard-answers.ts";
import { answerShardRequest, encodeShardRequest } from "../shard-requests.ts";
import { parseDefinition } from "../syntax/definition-syntax.ts";
import { parseSearch } from "../syntax/search-syntax.ts";
import { mergeHits } from "./merge-hits.ts";
import { fetchPage } from "./pages.ts";

const definition = parseDefinition(
  "SCHEMA n NUMERIC v VECTOR FLAT 6 TYPE UINT8 DIM 2 DISTANCE_METRIC L2".split(" "),
);
const NEAR = "PARAMS 2 q AA DIALECT 2";

afterEach(() => changeLimits({}));

class Shards {
  loads = 0;
  rounds = 0;
  ranksMax = 0;
  readonly #indexes: SearchIndex[];
  readonly #documents = new Map<string, Values>();
  readonly #source: DocumentSource = { load: (key) => this.#load(key) };

  constructor(shards: number, documents: number) {
    this.#indexes = Array.from({ length: shards }, () => new SearchIndex(definition));
    for (let id = 0; id < documents; id++) {
      const v = String.fromCharCode(id % 100, id % 7);
      this.put(id, id % 10 === 0 ? { v } : { v, n: id % 10 === 1 ? "inf" : `${id >> 2}` });
    }
  }

  put(id: number, values: Values | null): void {
    const index = this.#indexes[(id % 7) % this.#indexes.length]!;
    if (values === null) return index.remove(`k${id}`);
    this.#documents.set(`k${id}`, values);
    finish(index.put(`k${id}`, 0, Infinity, documentOf(definition, values)));
  }

  ask(words: string[], window?: HitWindow): ShardHits {
    const { shardQuery } = parseSearch(words, definition);
    const body = encodeShardRequest({
      kind: "hits",
      command: "search",
      words,
      counts: null,
      window,
    });
    const all = this.#indexes.map((index) => {
      const answer = finish(answerShardRequest(definition, body, index.snapshot(), this.#source));
      return finish(decodeHits(answer));
    });
    return finish(mergeHits({ ...shardQuery, count: window?.count ?? shardQuery.count }, all));
  }

  /** Checks a page against the state of its last round, and returns the hits that were loaded. */
  async check(query: string, options: string, write = (): void => {}): Promise<number> {
    const words = [query, ...options.split(" ")];
    const { shardQuery } = parseSearch(words, definition);
    this.rounds = this.loads = 0;
    const page = await fetchPage(shardQuery, (window) => {
      this.ranksMax = Math.max(this.ranksMax, window?.count ?? 0);
      if (this.rounds++ > 0) write();
      return Promise.resolve(this.ask(words, window));
    });
    const { loads } = this;
    const { total, hits } = this.ask(words);
    deepStrictEqual([page.total, page.hits], [total, hits.slice(shardQuery.offset)]);
    return loads;
  }

  *#load(key: string): ReturnType<DocumentSource["load"]> {
    yield;
    const document = documentOf(definition, this.#documents.get(key)!);
    if (document.on !== "HASH") return document;
    return { ...document, entries: () => (this.loads++, document.entries()) };
  }
}

test.each([0, 10, 11, 250, 330, 375, 395, 400, 5_000])("the page at %i", async (offset) => {
  const shards = new Shards(3, 400);
  for (const order of ["SORTBY n", "SORTBY n DESC", "WITHSCORES"]) {
    const loads = await shards.check("*", `${order} LIMIT ${offset} 10`);
    expect(loads).toBeLessThanOrEqual(offset === 10 ? 60 : 30);
    expect(shards.rounds).toBe(offset <= 10 ? 1 : 2);
  }
  for (const order of ["SORTBY n", "WITHSCORES"]) {
    const options = `${order} LIMIT ${offset} 10 ${NEAR}`;
    expect(await shards.check("*=>[KNN 380 @v $q]", options)).toBeLessThanOrEqual(10);
  }
});

test.each([1, 3])("a sample locates a deep page in %i shards", async (count) => {
  changeLimits({ searchRanksMax: 200 });
  const shards = new Shards(count, 1_500);
  for (const offset of [201, 1_100, 1_495, 999_990]) {
    expect(await shards.check("*", `SORTBY n LIMIT ${offset} 10`)).toBeLessThanOrEqual(10 * count);
    expect(shards.rounds).toBe(3);
    expect(shards.ranksMax).toBeLessThan(0.75 * Math.max(1_100, offset));
  }
});

test.each(["*", "*=>[KNN 500 @v $q]"])("a page of %s follows constant writes", async (query) => {
  const shards = new Shards(3, 400);
  const options = `SORTBY n LIMIT 200 10 ${NEAR}`;
  let id = 400;
  for (const change of [
    () => shards.put(id++, { n: "0", v: "AA" }),
    () => shards.put(--id, null),
  ]) {
    await shards.check(query, options, () => Array.from({ length: 15 }, change));
    expect(shards.rounds).toBeGreaterThan(2);
  }
});

test.each(["*", "*=>[KNN 1000000 @v $q]"])("one shard loads only the page of %s", (query) => {
  const shards = new Shards(1, 400);
  const words = [query, ...`SORTBY n DESC LIMIT 300 10 ${NEAR}`.split(" ")];
  const page = shards.ask(words, { count: 310, skip: 300 }).hits;
  expect(shards.loads).toBe(10);
  expect(page).toEqual(shards.ask(words).hits.slice(300));
});
