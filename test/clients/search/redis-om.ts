// Redis OM for Node.js, with entities in hashes or in JSON documents.
import { expect } from "vitest";
import { connectClient, load, type Scenario } from "./scenario.ts";

const FIELDS = {
  name: { type: "string" },
  code: { type: "string", caseSensitive: true },
  about: { type: "text", sortable: true },
  price: { type: "number", sortable: true },
  isOpen: { type: "boolean" },
  since: { type: "date", sortable: true },
  place: { type: "point" },
  tags: { type: "string[]" },
};
const SHOPS = [
  ["a-1", "The quick brown fox", 10, true, 2001, 13.4, 52.5, ["red", "dark blue"]],
  ["b 2", "Lazy dogs are running", 20.5, false, 2002, 13.1, 52.4, ["red"]],
  ["c@3", "Brown bread and quick soup", 30, true, 2003, 2.35, 48.85, ["green", "dark blue"]],
  ["d.4", "Zebras only", -4, false, 2004, -74, 40.7, ["white"]],
] as const;
const [A, B, C, D] = SHOPS.map(([name]) => name);

const newYear = (year: number): Date => new Date(Date.UTC(year, 0));
const namesOf = (shops: { name: string }[]): string[] => shops.map(({ name }) => name);

async function createShops(client: unknown, dataStructure: "HASH" | "JSON") {
  const { Repository, Schema } = load("redis-om");
  const isJson = dataStructure === "JSON";
  const nested = { sizes: { type: "number[]" }, city: { type: "string", path: "$.address.city" } };
  const fields = isJson ? { ...FIELDS, ...nested } : FIELDS;
  const shops = new Repository(
    new Schema(`Shop${dataStructure}`, fields, { dataStructure }),
    client,
  );
  await shops.dropIndex();
  await shops.createIndex();
  await shops.createIndex();
  for (const [name, about, price, isOpen, year, longitude, latitude, tags] of SHOPS) {
    const more = isJson ? { sizes: [year, price], address: { city: `City ${year}` } } : {};
    const shop = { name, code: `X${year}`, about, price, isOpen, since: newYear(year), tags };
    await shops.save(name, { ...shop, place: { longitude, latitude }, ...more });
  }
  return shops;
}

export async function redisOm(url: string, dataStructure: "HASH" | "JSON"): Promise<Scenario> {
  const { Circle } = load("redis-om");
  const client = await connectClient(url);
  const shops = await createShops(client, dataStructure);
  const isJson = dataStructure === "JSON";
  const first = () => shops.search().where("price").lt(100);
  const and = (field: string) => first().and(field);
  const later = () => shops.search().where("price").gte(100);
  const finds = async (search: ReturnType<typeof first>, ...names: unknown[]): Promise<void> => {
    const found = namesOf(await search.return.all()).toSorted();
    expect([search.query, ...found]).toEqual([search.query, ...names]);
  };
  const nearBerlin = () => new Circle().origin(13.4, 52.5).radius(50).kilometers;
  return {
    async read() {
      await Promise.all([
        ...[A, B, C, D].map((name) => finds(and("name").eq(name), name)),
        finds(and("name").not.eq(A), B, C, D),
        finds(and("code").eq("X2001"), A),
        finds(and("code").eq("x2001")),
        finds(and("price").between(10, 20.5).or("name").eq(D), A, B, D),
        finds(and("price").gt(10).and("isOpen").true(), C),
        finds(and("isOpen").false(), B, D),
        finds(and("since").after(newYear(2002)), C, D),
        finds(and("about").match("brown quick"), A, C),
        finds(and("about").matchExact("quick brown"), A),
        finds(and("about").match("run"), B),
        finds(and("about").match("zeb*"), D),
        finds(and("about").match("breed", { fuzzyMatching: true }), C),
        finds(and("tags").contain("dark blue"), A, C),
        finds(and("tags").containOneOf("green", "white"), C, D),
        finds(and("place").inRadius(nearBerlin), A, B),
        finds(and("place").not.inRadius(nearBerlin), C, D),
        ...(isJson ? [finds(and("sizes").eq(2003), C)] : []),
        ...(isJson ? [finds(and("city").eq("City 2002"), B)] : []),
      ]);
      expect(namesOf(await first().sortDesc("price").return.page(1, 2))).toEqual([B, A]);
      expect(await first().sortAsc("about").return.allIds({ pageSize: 3 })).toEqual([C, B, A, D]);
      expect(await first().return.count()).toBe(4);
      await expect(and("about").matchExact("the quick").return.all()).rejects.toThrow("stop word");
      expect(await first().return.max("since")).toMatchObject({
        since: newYear(2004),
        place: { longitude: -74, latitude: 40.7 },
        tags: ["white"],
        price: -4,
      });
    },
    async write(round) {
      await shops.save(`new${round}`, { name: `new${round}`, price: 100 + round });
      expect(await later().return.maxId("price")).toBe(`new${round}`);
    },
    async finish(rounds) {
      expect(await later().return.count()).toBe(rounds);
      await shops.save({ ...(await shops.fetch(A)), tags: ["white"] });
      await finds(and("tags").contain("white"), A, D);
      await shops.remove(A, B);
      await finds(first(), C, D);
      await shops.expire(C, 1);
      await expect.poll(() => first().return.allIds()).toEqual([D]);
      await shops.dropIndex();
      await expect(first().return.count()).rejects.toThrow(/no such index/i);
    },
    close: () => client.quit(),
  };
}
