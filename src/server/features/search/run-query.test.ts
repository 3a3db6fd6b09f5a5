// Tests the rounds of a query: what they hold in memory, and which instant their scores are from.
import { afterEach, expect, test } from "vitest";
import { changeLimits } from "../../../base/limits/limits.ts";
import type { Steps } from "../../../search/documents.ts";
import { SearchIndex } from "../../../search/index/search-index.ts";
import { documentOf, finish } from "../../../search/index/testing/test-index.ts";
import type { ShardHits } from "../../../search/query.ts";
import { QueryMemory } from "../../../search/query-memory.ts";
import { answerShardRequest } from "../../../search/shard-requests.ts";
import { parseDefinition } from "../../../search/syntax/definition-syntax.ts";
import { parseSearch } from "../../../search/syntax/search-syntax.ts";
import type { Session } from "../../core/session.ts";
import type { NamedIndex } from "./catalog.ts";
import { fetchHits } from "./run-query.ts";

const definition = parseDefinition(["SCHEMA", "t", "TEXT"]);
const DOCUMENTS = 3_000;

afterEach(() => changeLimits({}));

/** Stands in for the gateway. Its documents have only two scores for the word `x`. */
class Shards {
  memory = new QueryMemory();
  /** The memory that the query held at the start of each round, and the documents that it read. */
  readonly heldBytes: number[] = [];
  loads = 0;
  beforeRound = (): void => {};
  #indexes: SearchIndex[] = [];
  #next = 0;

  constructor(count: number) {
    this.divide(count);
  }

  get shardCount(): number {
    return this.#indexes.length;
  }

  divide(count: number): void {
    this.#indexes = Array.from({ length: count }, () => new SearchIndex(definition));
    for (this.#next = 0; this.#next < DOCUMENTS;) this.add(this.#next % 2 === 0 ? "x" : "x y");
  }

  add(t: string): void {
    const index = this.#indexes[this.#next % this.shardCount]!;
    finish(index.put(`k${this.#next++}`, 0, Infinity, documentOf(definition, { t })));
  }

  open(): object {
    const memory = (this.memory = new QueryMemory());
    return { memory, run: (steps: Steps<unknown>) => Promise.resolve(finish(steps)) };
  }

  queryShards(_: unknown, body: Uint8Array): Promise<Uint8Array[]> {
    this.heldBytes.push(this.memory.bytes);
    this.beforeRound();
    const source = { load: () => this.#load() };
    const answers = this.#indexes.map((index) =>
      finish(answerShardRequest(definition, body, index.snapshot(), source)),
    );
    for (const { length } of answers) this.memory.allocate(length);
    return Promise.resolve(answers);
  }

  page(offset: number): Promise<ShardHits> {
    const words = `x WITHSCORES LIMIT ${offset} 10`.split(" ");
    const server = { backend: { search: this }, level: { supports: () => true } };
    const session = { server, state: { readConsistency: {} } } as unknown as Session;
    const { shardQuery } = parseSearch(words, definition);
    return fetchHits(session, { definition } as NamedIndex, "search", words, shardQuery);
  }

  *#load(): Steps<ReturnType<typeof documentOf>> {
    yield;
    this.loads++;
    return documentOf(definition, { t: "x" });
  }
}

test.each([1, 3])("a round frees the memory of earlier rounds in %i shards", async (count) => {
  changeLimits({ searchRanksMax: 200 });
  const shards = new Shards(count);
  await shards.page(2_000);
  expect(shards.heldBytes.length).toBeGreaterThan(2);
  expect(Math.max(...shards.heldBytes)).toBe(0);
  expect(shards.memory.bytes).toBeLessThan(5_000 * count);
});

test("a deep page of one shard has the scores of its own instant", async () => {
  changeLimits({ searchRanksMax: 200 });
  const shards = new Shards(1);
  shards.beforeRound = () => shards.add("other");
  const { hits } = await shards.page(2_000);
  // All scores change in each round, which must not make the query lose its place among ties.
  expect(shards.loads).toBe(10);
  shards.beforeRound = () => {};
  changeLimits({});
  expect(hits).toEqual((await shards.page(2_000)).hits);
});

test.each([0, 2_000])("the page at %i is right if the only shard splits", async (offset) => {
  changeLimits({ searchRanksMax: 200 });
  const shards = new Shards(1);
  const expected = await shards.page(offset);
  shards.beforeRound = () => (shards.shardCount === 1 ? shards.divide(2) : undefined);
  expect((await shards.page(offset)).hits).toEqual(expected.hits);
});
