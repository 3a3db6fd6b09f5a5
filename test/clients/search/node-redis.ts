// The search commands of the current node-redis, which parses RESP2 and RESP3 separately.
import { createClient } from "redis";
import { expect } from "vitest";
import { DIMENSIONS, embed, type Scenario } from "./scenario.ts";

const VECTOR = { ALGORITHM: "HNSW", TYPE: "FLOAT32", DISTANCE_METRIC: "L2" } as const;
const SCHEMA = {
  "$.text": { type: "TEXT", AS: "text" },
  "$.tags[*]": { type: "TAG", AS: "tags" },
  "$.age": { type: "NUMERIC", AS: "age", SORTABLE: true },
  "$.place": { type: "GEO", AS: "place" },
  "$.vector": { type: "VECTOR", AS: "vector", DIM: DIMENSIONS, ...VECTOR },
} as const;
const PETS = [
  { text: "a sleeping cat", tags: ["calm", "soft"], age: 3, place: "13.4,52.5" },
  { text: "a cat chases a dog", tags: ["loud"], age: 1, place: "2.35,48.85" },
  { text: "a dog sleeps", tags: ["calm"], age: 2, place: "13.1,52.4" },
];

export async function nodeRedis(url: string, RESP: 2 | 3): Promise<Scenario> {
  const client = await createClient({ url, RESP }).connect();
  const { ft, json } = client;
  const index = `pets${RESP}`;
  const key = (id: number): string => `${index}:${id}`;
  await ft.create(index, SCHEMA, { ON: "JSON", PREFIX: `${index}:` });
  for (const [id, pet] of PETS.entries()) {
    await json.set(key(id), "$", { ...pet, vector: embed(pet.text) });
  }
  const ids = async (query: string, options: object = { SORTBY: "age" }): Promise<number[]> =>
    (await ft.search(index, query, options)).documents.map(({ id }) => Number(id.split(":")[1]));
  const PARAMS = { dog: Buffer.from(Float32Array.from(embed("dog")).buffer) };
  return {
    async read() {
      expect(await ft.search(index, "@tags:{soft}")).toMatchObject({
        total: 1,
        documents: [{ id: key(0), value: PETS[0] }],
      });
      expect(await ids("sleep")).toEqual([2, 0]);
      expect(await ids("@place:[13.4 52.5 50 km] -@tags:{soft}")).toEqual([2]);
      const page = { SORTBY: { BY: "age", DIRECTION: "DESC" }, LIMIT: { from: 1, size: 2 } };
      expect(await ids("cat|dog", page)).toEqual([2, 1]);
      expect(await ft.searchNoContent(index, "chases")).toMatchObject({ documents: [key(1)] });
      const options = { PARAMS, SORTBY: "distance", RETURN: ["distance", "age"] };
      const knn = await ft.search(index, "*=>[KNN 2 @vector $dog AS distance]", options);
      expect(knn.documents.map(({ value }) => value)).toEqual([
        { distance: "0", age: "2" },
        { distance: "1", age: "1" },
      ]);
      expect(await ids("@vector:[VECTOR_RANGE 1.5 $dog]", { PARAMS, SORTBY: "age" })).toEqual([
        1, 2,
      ]);
      const REDUCE = { type: "SUM", property: "@age", AS: "years" } as const;
      const sum = await ft.aggregate(index, "@tags:{calm}", {
        STEPS: [{ type: "GROUPBY", REDUCE }],
      });
      expect(sum.results).toMatchObject([{ years: "5" }]);
    },
    async write(round) {
      await json.set(key(100 + round), "$", { text: "fish", age: 100 + round });
      expect(await ids(`@age:[${100 + round} +inf]`)).toEqual([100 + round]);
    },
    async finish(rounds) {
      const info = await ft.info(index);
      expect([info.index_name, info.num_docs]).toEqual([index, rounds + PETS.length]);
      expect(info.attributes).toHaveLength(Object.keys(SCHEMA).length);
      expect([...(await ft._list())]).toContain(index);
      await ft.alter(index, { "$.color": { type: "TAG", AS: "color" } });
      await json.set(key(1), "$.color", "black");
      await ft.aliasAdd(`${index}-alias`, index);
      expect((await ft.search(`${index}-alias`, "@color:{black}")).total).toBe(1);
      const start = await ft.aggregateWithCursor(index, "cat|dog", { LOAD: "@age", COUNT: 2 });
      const rest = await ft.cursorRead(index, start.cursor);
      expect([start.results.length, rest.results.length]).toEqual([2, 1]);
      await client.del(key(0));
      await client.pExpire(key(1), 50);
      await expect.poll(() => ids("cat|dog")).toEqual([2]);
      await ft.dropIndex(index, { DD: true });
      expect(await client.keys(`${index}:*`)).toEqual([]);
    },
    close: () => client.close(),
  };
}
