// Tests the Keyv store adapter with Keyv 5 and Keyv 6.
import { Keyv as Keyv6 } from "keyv";
import { Keyv as Keyv5 } from "keyv-5";
import { describe, expect, test } from "vitest";
import { KvorumStore } from "../../src/adapters/keyv.ts";
import { type Database, open } from "../../src/index.ts";

async function keysOf(db: Database): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of db.scan()) keys.push(key);
  return keys.toSorted();
}

describe.each([
  ["5", Keyv5],
  ["6", Keyv6],
])("Keyv %s", (version, Keyv) => {
  test("stores values, and clears only its own namespace", async () => {
    await using db = await open(":memory:");
    const pages = new Keyv({ store: new KvorumStore(db), namespace: "pages" });
    const other = new Keyv({ store: new KvorumStore(db), namespace: "other" });
    await pages.set("/", { title: "Home" }, 60_000);
    await other.set("/", 1);
    expect(await db.ttl("pages:/")).toBeGreaterThan(50_000);
    expect(await pages.get("/")).toEqual({ title: "Home" });
    expect(await pages.get("/none")).toBeUndefined();
    expect([await pages.has("/"), await pages.delete("/none")]).toEqual([true, false]);
    await pages.clear();
    expect([await pages.get("/"), await other.get("/")]).toEqual([undefined, 1]);
  });

  test.each(["a", undefined])("a store of the namespace %s rejects another", async (namespace) => {
    await using db = await open(":memory:");
    const store = new KvorumStore(db);
    const create = (name) => new Keyv({ store, ...(name && { namespace: name }) });
    const [first, second] = [create(namespace), create(namespace)];
    expect(() => create("b")).toThrow("separate KvorumStore objects");
    await first.set("k", 1);
    expect([await second.get("k"), await keysOf(db)]).toEqual([1, [`${namespace ?? "keyv"}:k`]]);
  });

  test("without a namespace, does not clear the application's keys", async () => {
    await using db = await open(":memory:");
    for (let at = 0; at < 5; at++) await db.set(`app:${at}`, "important");
    const cache = new Keyv({ store: new KvorumStore(db) });
    await cache.set("x", 1);
    expect(await db.exists("keyv:x")).toBe(1);
    await cache.clear();
    expect(await keysOf(db)).toEqual(["app:0", "app:1", "app:2", "app:3", "app:4"]);
  });

  test("multi-key operations return a result for each key", async () => {
    await using db = await open(":memory:");
    const cache = new Keyv({ store: new KvorumStore(db) });
    const entries = [
      { key: "a", value: 1 },
      { key: "b", value: 2, ttl: 60_000 },
    ];
    expect(await cache.setMany(entries)).toEqual([true, true]);
    expect(await cache.getMany(["a", "none", "b"])).toEqual([1, undefined, 2]);
    expect([await db.ttl("keyv:a"), (await db.ttl("keyv:b"))! > 50_000]).toEqual([Infinity, true]);
    expect(await cache.hasMany(["a", "none"])).toEqual([true, false]);
    const deleted = await cache.deleteMany(["a", "none"]);
    expect(deleted).toEqual(version === "5" ? true : [true, false]);
    const found: unknown[] = [];
    for await (const entry of cache.iterator!(undefined)) found.push(entry);
    expect(found).toEqual([["b", 2]]);
  });

  test("without key prefixes, iterates over and clears only its own keys", async () => {
    await using db = await open(":memory:");
    // Keyv 5 has this option too, so pass it to both.
    const plain = { useKeyPrefix: false };
    const pages = new Keyv({ store: new KvorumStore(db, plain), namespace: "pages", ...plain });
    const other = new Keyv({ store: new KvorumStore(db, plain), ...plain });
    await db.set("foreign", "x");
    const writes = Array.from({ length: 1500 }, (_, at) =>
      pages.set(`/${at}`, at, at % 2 ? 60_000 : undefined),
    );
    await Promise.all(writes);
    await other.set("b", 1);
    await pages.set("gone", 1);
    expect([await pages.delete("gone"), await pages.delete("gone")]).toEqual([true, false]);
    expect(JSON.parse((await db.get("/7"))!)).toMatchObject({ value: 7 });
    const found = new Map<string, number>();
    for await (const [key, value] of pages.iterator!(undefined)) found.set(key, value as number);
    expect([found.size, found.get("/7")]).toEqual([1500, 7]);
    // The application reuses the deleted key, so clear() must keep it.
    await db.set("gone", "x");
    await pages.clear();
    expect(await keysOf(db)).toEqual(["b", "foreign", "gone", "kvorum:keyv:keyv"]);
  });

  test("the index of unprefixed keys expires with the keys", async () => {
    await using db = await open(":memory:");
    const plain = { useKeyPrefix: false };
    const cache = new Keyv({ store: new KvorumStore(db, plain), ...plain });
    await cache.set("short", 1, 30.5);
    await expect.poll(() => db.exists("short", "kvorum:keyv:keyv")).toBe(0);
  });

  test("clears the whole database only with ownsDatabase", async () => {
    await using db = await open(":memory:");
    await db.set("foreign", "x");
    const cache = new Keyv({ store: new KvorumStore(db), namespace: "" });
    const errors: unknown[] = [];
    cache.on("error", (error: unknown) => errors.push(error));
    await cache.set("a", 1);
    await cache.clear();
    expect(errors).toEqual([expect.objectContaining({ code: "BAD_CALL" })]);
    expect(await keysOf(db)).toEqual(["a", "foreign"]);
    const owner = new Keyv({ store: new KvorumStore(db, { ownsDatabase: true }), namespace: "" });
    await owner.clear();
    expect(await keysOf(db)).toEqual([]);
  });

  test("reports an error once", async () => {
    await using db = await open(":memory:");
    const cache = new Keyv({ store: new KvorumStore(db) });
    const errors: unknown[] = [];
    cache.on("error", (error: unknown) => errors.push(error));
    await db.list("keyv:list").push("a");
    const wrongType = expect.objectContaining({ code: "WRONGTYPE" }) as unknown;
    expect(await cache.get("list")).toBeUndefined();
    expect(errors).toEqual([wrongType]);
    await db.close();
    expect(await cache.set("a", 1)).toBe(false);
    expect(errors).toEqual([wrongType, expect.objectContaining({ code: "CLOSED" })]);
  });
});

test("Keyv 6 reads data from Keyv 5, and the store accepts its own namespace", async () => {
  await using db = await open(":memory:");
  const value = { title: "Home", picture: Buffer.from([0, 255]) };
  for (const options of [{}, { namespace: "pages" }]) {
    await new Keyv5({ store: new KvorumStore(db), ...options }).set("/", value);
    expect(await new Keyv6({ store: new KvorumStore(db), ...options }).get("/")).toEqual(value);
    expect(await new Keyv6({ store: new KvorumStore(db, options) }).get("/")).toEqual(value);
  }
});
