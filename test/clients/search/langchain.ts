// The two vector stores of @langchain/redis.
import { expect } from "vitest";
import { connectClient, embeddings, load, type Scenario } from "./scenario.ts";

const DOCUMENTS = [
  {
    pageContent: "cat",
    metadata: { kinds: ["pet", "very small one"], age: 1, place: "13.4,52.5" },
  },
  { pageContent: "cat cat dog", metadata: { kinds: ["pet"], age: 5, place: "2.35,48.85" } },
  { pageContent: "cat dog dog", metadata: { kinds: ["wild"], age: 9, place: "13.1,52.4" } },
];
const [CAT, MOSTLY_CAT, MOSTLY_DOG] = DOCUMENTS.map(({ pageContent }) => pageContent);

const textsOf = (found: { pageContent: string }[]): string[] => found.map((d) => d.pageContent);

/** This store names new keys after `num_docs`, so a count that is too low overwrites documents. */
export async function langChain(url: string): Promise<Scenario> {
  const { RedisVectorStore } = load("@langchain/redis");
  const redisClient = await connectClient(url);
  const customSchema = { kinds: { type: "TAG" }, age: { type: "NUMERIC", SORTABLE: true } };
  const options = { redisClient, indexName: "chain", customSchema };
  const store = await RedisVectorStore.fromDocuments(DOCUMENTS, embeddings, options);
  // This version of node-redis reads the properties by position.
  const info = await redisClient.ft.info("chain");
  const figures = [info.numDocs, info.hashIndexingFailures, info.indexing, info.percentIndexed];
  expect(figures.map(Number)).toEqual([DOCUMENTS.length, 0, 0, 1]);
  const texts = async (query: string, k: number, filter?: string[]): Promise<string[]> =>
    textsOf(await store.similaritySearch(query, k, filter));
  const withMetadata = async (filter: object): Promise<string[]> => {
    const vector = await embeddings.embedQuery("cat");
    const found = await store.similaritySearchVectorWithScoreAndMetadata(vector, 3, filter);
    return textsOf(found.map(([document]: unknown[]) => document));
  };
  return {
    async read() {
      expect(await texts("cat", 3)).toEqual([CAT, MOSTLY_CAT, MOSTLY_DOG]);
      const [[nearest, distance]] = await store.similaritySearchWithScore("dog", 1);
      expect(nearest).toMatchObject(DOCUMENTS[2]!);
      expect(distance).toBeCloseTo(1 - 2.01 / Math.sqrt(1.01 * 5.01), 5);
      // The library escapes the quotes in its metadata, so they become part of the adjacent words.
      expect(await texts("dog", 3, ["small"])).toEqual([CAT]);
      expect(await withMetadata({ kinds: "pet", age: { min: 2 } })).toEqual([MOSTLY_CAT]);
      expect(await withMetadata({ kinds: ["very small one", "wild"] })).toEqual([CAT, MOSTLY_DOG]);
    },
    async write(round) {
      await store.addDocuments([{ pageContent: `fish ${round}`, metadata: {} }]);
      expect(await texts("fish", round + 1)).toContain(`fish ${round}`);
    },
    async finish(rounds) {
      expect(new Set(await texts("fish", rounds + 10)).size).toBe(rounds + DOCUMENTS.length);
      const brief = new RedisVectorStore(embeddings, { ...options, ttl: 1 });
      await brief.addDocuments([{ pageContent: "bird", metadata: {} }]);
      await expect.poll(() => texts("bird", 1)).not.toEqual(["bird"]);
      await store.delete({ ids: ["0"] });
      expect(await texts("cat", 2)).toEqual([MOSTLY_CAT, MOSTLY_DOG]);
      await store.delete({ deleteAll: true });
      expect(await store.checkIndexExists()).toBe(false);
      expect(await redisClient.keys("doc:chain:*")).toEqual([]);
    },
    close: () => redisClient.quit(),
  };
}

export async function fluentLangChain(url: string): Promise<Scenario> {
  const { FluentRedisVectorStore, Geo, Num, Tag, Text } = load("@langchain/redis");
  const redisClient = await connectClient(url);
  const types = { kinds: "tag", age: "numeric", place: "geo" };
  const customSchema = Object.entries(types).map(([name, type]) => ({ name, type }));
  const options = { redisClient, indexName: "fluent", customSchema };
  const store = await FluentRedisVectorStore.fromDocuments(DOCUMENTS, embeddings, options);
  const texts = async (filter: unknown, k = 3): Promise<string[]> =>
    textsOf(await store.similaritySearch("cat", k, filter));
  return {
    async read() {
      expect(await texts(Tag("kinds").eq(["very small one", "wild"]))).toEqual([CAT, MOSTLY_DOG]);
      expect(await texts(Tag("kinds").ne("pet").and(Num("age").lt(100)))).toEqual([MOSTLY_DOG]);
      expect(await texts(Num("age").eq(1).or(Num("age").between(4, 5)))).toEqual([CAT, MOSTLY_CAT]);
      expect(await texts(Geo("place").within(13.4, 52.5, 50, "km"))).toEqual([CAT, MOSTLY_DOG]);
      expect(await texts(Text("content").eq("dog dog"))).toEqual([MOSTLY_DOG]);
      expect(await texts(Text("content").wildcard("do*"))).toEqual([MOSTLY_CAT, MOSTLY_DOG]);
      expect(await texts(Text("content").fuzzy("dig"))).toEqual([MOSTLY_CAT, MOSTLY_DOG]);
    },
    async write(round) {
      const metadata = { kinds: ["new"], age: 100 + round, place: "0,0" };
      await store.addDocuments([{ pageContent: `salmon ${round}`, metadata }]);
      expect(await texts(Num("age").gte(100 + round))).toEqual([`salmon ${round}`]);
    },
    async finish(rounds) {
      expect(await texts(Tag("kinds").eq("new"), rounds + 1)).toHaveLength(rounds);
      await store.delete({ deleteAll: true });
      expect(await redisClient.keys("doc:fluent:*")).toEqual([]);
    },
    close: () => redisClient.quit(),
  };
}
