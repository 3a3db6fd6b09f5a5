// The checkpoint saver and the store of @langchain/langgraph-checkpoint-redis.
import { expect } from "vitest";
import { DIMENSIONS, embeddings, load, type Scenario } from "./scenario.ts";

/** One second, in the minutes that the library expects. It rounds down. */
const BRIEF_MINUTES = 1.5 / 60;

const thread = (id: string) => ({ configurable: { thread_id: id } });

async function stepsOf(tuples: AsyncIterable<{ metadata: { step: number } }>): Promise<number[]> {
  const steps = [];
  for await (const { metadata } of tuples) steps.push(metadata.step);
  return steps;
}

export async function langGraphSaver(url: string): Promise<Scenario> {
  const { RedisSaver } = load("@langchain/langgraph-checkpoint-redis");
  const { Annotation, START, StateGraph } = load("@langchain/langgraph");
  const saver = await RedisSaver.fromUrl(url);
  const sum = Annotation({ reducer: (a: number, b: number) => a + b, default: () => 0 });
  const graphWith = (checkpointer: unknown) =>
    new StateGraph(Annotation.Root({ sum }))
      .addNode("add", () => ({ sum: 1 }))
      .addEdge(START, "add")
      .compile({ checkpointer });
  const graph = graphWith(saver);
  const steps = (id: string, options?: object) => stepsOf(saver.list(thread(id), options));
  await graph.invoke({ sum: 10 }, thread("first-thread"));
  await graph.invoke({ sum: 100 }, thread("first-thread"));
  return {
    async read() {
      expect((await graph.getState(thread("first-thread"))).values).toEqual({ sum: 112 });
      expect(await steps("first-thread")).toEqual([4, 3, 2, 1, 0, -1]);
      expect(await steps("first-thread", { limit: 2 })).toEqual([4, 3]);
      expect(await steps("first-thread", { filter: { source: "input" } })).toEqual([2, -1]);
      expect(await steps("first-thread", { filter: { step: -1 } })).toEqual([-1]);
    },
    async write(round) {
      expect(await graph.invoke({ sum: 0 }, thread("later"))).toEqual({ sum: round + 1 });
      expect(await steps("later", { limit: 1 })).toEqual([3 * round + 1]);
    },
    async finish(rounds) {
      expect(await steps("later", { limit: 10_000 })).toHaveLength(3 * rounds);
      await saver.deleteThread("later");
      expect(await steps("later")).toEqual([]);
      const brief = await RedisSaver.fromUrl(url, { defaultTTL: BRIEF_MINUTES });
      const checkpoint = { ...(await saver.get(thread("first-thread"))) };
      await brief.put(thread("brief"), checkpoint, { source: "update", step: 0 }, {});
      await brief.end();
      await expect.poll(() => steps("brief")).toEqual([]);
    },
    close: () => saver.end(),
  };
}

export async function langGraphStore(url: string): Promise<Scenario> {
  const { RedisStore } = load("@langchain/langgraph-checkpoint-redis/store");
  const index = { dims: DIMENSIONS, embed: embeddings };
  const store = await RedisStore.fromConnString(url, { index });
  const ann = ["users", "ann-lee"];
  await store.put(ann, "pet:1", { text: "bird", stars: 0 });
  await store.put(ann, "pet:1", { text: "cat", stars: 1 });
  await store.put(ann, "pet 2", { text: "cat dog", stars: 2 });
  await store.put(["users", "bob"], "pet-3", { text: "dog", stars: 3 });
  const keys = async (namespace: string[], options?: object): Promise<string[]> =>
    (await store.search(namespace, options)).map(({ key }: { key: string }) => key);
  return {
    async read() {
      expect((await store.get(ann, "pet:1")).value).toEqual({ text: "cat", stars: 1 });
      expect(await store.get(ann, "pet-3")).toBeNull();
      expect(await keys(ann)).toEqual(["pet 2", "pet:1"]);
      expect(await keys(["users"], { offset: 1, limit: 1 })).toEqual(["pet 2"]);
      expect(await keys(["users"], { filter: { stars: { $gt: 1 } } })).toEqual(["pet-3", "pet 2"]);
      expect(await keys(["users"], { query: "dog" })).toEqual(["pet-3", "pet 2", "pet:1"]);
      const [{ score }] = await store.search(["users"], { query: "cat", limit: 1 });
      expect(score).toBeCloseTo(1, 5);
      expect(await store.listNamespaces({ prefix: ["users"] })).toEqual([ann, ["users", "bob"]]);
    },
    async write(round) {
      await store.put(["later"], `key-${round}`, { text: "fish", round });
      expect((await store.get(["later"], `key-${round}`)).value.round).toBe(round);
    },
    async finish(rounds) {
      const totals = { totalDocuments: rounds + 3, vectorDocuments: rounds + 3 };
      expect(await store.getStatistics()).toMatchObject(totals);
      await store.delete(ann, "pet 2");
      expect(await keys(["users"], { query: "dog" })).toEqual(["pet-3", "pet:1"]);
      await store.put(ann, "pet:1", { text: "cat" }, { ttl: BRIEF_MINUTES });
      await expect.poll(() => keys(["users"])).toEqual(["pet-3"]);
    },
    close: () => store.close(),
  };
}
