// The Redis vector store of mem0, which drops and recreates its index at every start.
import { expect } from "vitest";
import { DIMENSIONS, embed, load, type Scenario } from "./scenario.ts";

const ANN = { user_id: "ann@example.com" };

const idsOf = (memories: { id: string }[]): string[] => memories.map(({ id }) => id);

export async function mem0(redisUrl: string): Promise<Scenario> {
  const { VectorStoreFactory } = load("mem0ai/oss");
  const start = async () => {
    const config = { redisUrl, collectionName: "memories", embeddingModelDims: DIMENSIONS };
    const started = VectorStoreFactory.create("redis", config);
    await started.initialize();
    return started;
  };
  let store = await start();
  const insert = (id: string, data: string, second: number, owner: object): Promise<void> => {
    const payload = { data, hash: id, createdAt: new Date(second * 1000).toISOString(), ...owner };
    return store.insert([embed(data)], [id], [payload]);
  };
  await insert("m-1", "has a cat", 3, { ...ANN, agent_id: "vet", mood: "glad" });
  await insert("m-2", "has a cat and a dog", 1, ANN);
  await insert("m-3", "has a dog", 2, { user_id: "bob" });
  const nearest = async (text: string, k: number, filters?: object): Promise<string[]> =>
    idsOf(await store.search(embed(text), k, filters));
  const read = async (): Promise<void> => {
    expect(await nearest("dog", 2)).toEqual(["m-3", "m-2"]);
    expect(await nearest("dog", 5, ANN)).toEqual(["m-2", "m-1"]);
    const [best] = await store.search(embed("cat"), 1, ANN);
    expect(best.payload).toMatchObject({ data: "has a cat", mood: "glad", ...ANN });
    expect(best.score).toBeCloseTo(1, 5);
    expect(idsOf((await store.list({ ...ANN, agent_id: "vet" }))[0])).toEqual(["m-1"]);
    const [page, total] = await store.list(ANN, 1);
    expect([idsOf(page), total]).toEqual([["m-2"], 2]);
  };
  return {
    read,
    async write(round) {
      await insert(`new-${round}`, "has a fish", round, { user_id: "eve", run_id: `run-${round}` });
      expect(await nearest("fish", 5, { run_id: `run-${round}` })).toEqual([`new-${round}`]);
    },
    async finish(rounds) {
      await store.close();
      store = await start();
      expect((await store.list())[1]).toBe(rounds + 3);
      await read();
      await store.update("m-1", embed("dog"), { data: "has a dog now", ...ANN });
      expect(await nearest("dog", 5, ANN)).toEqual(["m-1", "m-2"]);
      await store.delete("m-1");
      expect(await nearest("dog", 5, ANN)).toEqual(["m-2"]);
    },
    close: () => store.close(),
  };
}
