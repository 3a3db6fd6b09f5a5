// Tests the typed handles of transactions, score ranges and the TTL of JSON documents.
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { connect, type Database, hasErrorCode, open } from "../../src/index.ts";
import { ensureShards } from "../support/sharded-mode.ts";

describe.each([
  ["open", 1],
  ["connect", 1],
  ["open", 3],
  ["connect", 3],
])("%s with %d shards", (kind, shards) => {
  let node: Awaited<ReturnType<typeof open>>;
  let db: Database;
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

  test("eight buyers of five items leave five orders, each with its job", async () => {
    await db.hash("stock").set({ lamp: 5 });
    const buy = (id: number): Promise<number[]> =>
      db.transaction(async (tx) => {
        if ((await tx.hash("stock").get("lamp")) === "0") return [];
        tx.hash("stock").incr("lamp", -1);
        tx.json(`order:${id}`).set({ id });
        tx.queue("ship").add(id);
        return [id];
      });
    const sold = (await Promise.all([0, 1, 2, 3, 4, 5, 6, 7].map(buy))).flat();
    expect([sold.length, await db.prefix("order:").count()]).toEqual([5, 5]);
    const jobs = await db.queue("ship").list("waiting");
    expect(jobs.map(({ data }) => Number(data)).toSorted((a, b) => a - b)).toEqual(sold);
    expect(await db.members("kvorum:queues").has("ship")).toBe(true);
  });

  test("a failed write rolls back the order and its job", async () => {
    await db.set("text", "a");
    const failing = db.transaction(async (tx) => {
      tx.json("order").set({}, { ifAbsent: true, ttlMs: 60_000 });
      tx.queue("ship").addAll([{ data: 1 }, { data: 2, delayMs: 60_000 }]);
      tx.list("text").push("b");
    });
    await expect(failing).rejects.toMatchObject({ code: "WRONGTYPE" });
    expect(await db.exists("order")).toBe(0);
    expect(await db.queue("ship").stats()).toMatchObject({ waiting: 0, delayed: 0 });
  });

  test("the same calls have the same effect with and without a transaction", async () => {
    for (const write of WRITES) await write(db);
    const expected = await readAll(db);
    expect(expected[0]).toEqual({ cart: { 7: { n: 3 }, 8: 1 }, tags: ["z", "b"] });
    await db.command("FLUSHALL");
    await db.transaction(async (tx) => WRITES.forEach((write) => write(tx)));
    expect(await db.transaction(readAll)).toEqual(expected);
    await db.transaction(async (tx) => tx.json("j").at("cart").at(8).incr());
    expect(await db.json("j").at("cart").at(8).get()).toBe(2);
  });

  test("keys can be separate arguments or an array", async () => {
    await db.mset({ ab: 1, cd: 2, ef: 3 });
    const read = (on): Promise<unknown[]> =>
      Promise.all([on.mget("ab"), on.mget("ab", "cd"), on.exists(["ab", "x"]), on.exists([])]);
    expect(await read(db)).toEqual([["1"], ["1", "2"], 1, 0]);
    expect(await db.transaction(read)).toEqual([["1"], ["1", "2"], 1, 0]);
    expect([await db.del(["ab", Buffer.from("cd")]), await db.del([])]).toEqual([2, 0]);
    await db.transaction((tx) => [[], ["ef"]].forEach((keys) => tx.del(keys)));
    expect(await db.exists("ef")).toBe(0);
  });

  test("the seconds of a longer duration are not taken for the whole TTL", async () => {
    await db.set("a", 1);
    const hour = { hours: 1, seconds: 0 };
    for (const ttl of [hour, { ...hour, valueOf: () => 3_600_000 }, new Date(), null, "60"])
      await expect(db.expire("a", ttl as never)).rejects.toMatchObject({ code: "BAD_CALL" });
    expect(await db.ttl("a")).toBe(Infinity);
  });

  test("a TTL can name its unit", async () => {
    await db.mset({ a: 1, b: 1, c: 1 });
    await db.expire("a", { seconds: 3_600 });
    await db.expire("b", 7_200_000);
    await db.transaction((tx) => tx.expire("c", { ms: 10_800_000 }));
    const error = await db.expire("a", { minutes: 1 } as never).catch((each: unknown) => each);
    expect([hasErrorCode(error, "OOM", "BAD_CALL"), hasErrorCode(error, "OOM")]).toEqual([
      true,
      false,
    ]);
    const ttls = await Promise.all(["a", "b", "c"].map((key) => db.ttl(key)));
    expect(ttls.map((ms) => Math.round(ms! / 3_600_000))).toEqual([1, 2, 3]);
  });

  test("a hash skips undefined fields, and can be read as an object", async () => {
    const hash = db.hash<{ a?: number; b?: string }>("h");
    expect([await hash.set({ a: undefined }), await hash.toObject()]).toEqual([0, {}]);
    expect(await hash.set({ a: 1, b: undefined })).toBe(1);
    await db.transaction((tx) => tx.hash<{ a?: number }>("h").set({ a: undefined }));
    expect(await db.transaction((tx) => tx.hash("h").toObject())).toStrictEqual({ a: "1" });
  });

  test("a sorted set does not take one member's fields for two members", async () => {
    for (const member of [
      { item: 42, score: 10 },
      { score: 10, value: 42 },
    ])
      await expect(db.sortedSet("z").add(member)).rejects.toMatchObject({ code: "BAD_CALL" });
    expect(await db.sortedSet("z").add(new Map(Object.entries({ item: 42, score: 10 })))).toBe(2);
  });

  test("ranks count from either end", async () => {
    const set = db.sortedSet("z");
    await set.add({ a: 1, b: 2, c: 3 });
    expect([await set.rank("a"), await set.rankFromLowest("a")]).toEqual([2, 0]);
    expect(await db.transaction((tx) => tx.sortedSet("z").rankFromLowest("x"))).toBeNull();
  });

  test("score ranges", async () => {
    const set = db.sortedSet("z");
    await set.add({ a: -Infinity, b: 1, c: 2, d: 3 });
    const items = async (options): Promise<string> =>
      (await set.range(options)).map(({ item }) => item).join("");
    expect(await set.range({ below: 1 })).toEqual([{ item: "a", score: -Infinity }]);
    expect(await items({ above: 1, max: 3 })).toBe("cd");
    expect(await items({ min: 1, reverse: true, offset: 1, count: 5 })).toBe("cb");
    expect(await items({ count: 0 })).toBe("");
    for (const bad of [{ mxa: 1 }, { min: 1, above: 1 }])
      await expect(set.delRange(bad)).rejects.toMatchObject({ code: "BAD_CALL" });
    expect([await set.count({ min: 2 }), await set.delRange({ max: 2 })]).toEqual([2, 3]);
  });

  test("a JSON write sets the TTL only if it writes", async () => {
    const json = db.json("j");
    const hours = async (): Promise<number> => Math.round((await db.ttl("j"))! / 3_600_000);
    expect([await json.set({}, { ttlMs: 3_600_000 }), await hours()]).toEqual([true, 1]);
    expect([await json.set(1, { ttlMs: 1, ifAbsent: true }), await hours()]).toEqual([false, 1]);
    expect([await json.at("a").set(1, { ttlMs: 7_200_000 }), await hours()]).toEqual([true, 2]);
    await json.at("a").set(2, { ttlMs: Infinity });
    expect([await json.get(), await hours()]).toEqual([{ a: 2 }, Infinity]);
    await expect(json.set(1, { ttlMs: 0 })).rejects.toMatchObject({ code: "BAD_CALL" });
    await db.set("j", "text");
    await expect(json.set(1, { ttlMs: 1 })).rejects.toMatchObject({ code: "WRONGTYPE" });
    expect(await hours()).toBe(Infinity);
  });
});

const WRITES = [
  (on) => on.json("j").set({ cart: { 7: { n: 1 } }, tags: ["a"] }),
  (on) => on.json("j").at("cart").at(7).at("n").incr(2),
  (on) => on.json("j").at("cart").at(8).set(1),
  (on) => on.json("j").at("tags").push("b", "c"),
  (on) => on.json("j").at("tags").at(0).set("z"),
  (on) => on.json("j").at("tags").pop(),
  (on) => on.json("j").merge({ old: 1 }),
  (on) => on.json("j").at("old").del(),
  (on) => on.hash("h").set({ a: 1, b: 2 }),
  (on) => on.hash("h").del("b"),
  (on) => on.list("l").push(1, 2, 3),
  (on) => on.list("l").unshift(4, 5),
  (on) => on.list("l").pop(),
  (on) => on.list("l").shift(),
  (on) => on.members("m").add(1, 2),
  (on) => on.members("m").del(1),
  (on) => on.sortedSet("z").add({ a: 1, b: 2, c: 3 }),
  (on) => on.sortedSet("z").incr("a", 5),
  (on) => on.sortedSet("z").del("c"),
  (on) => on.sortedSet("z").delRange({ max: 2 }),
  (on) => on.stream("s").append({ a: 1 }, 10),
  (on) => on.mset({ a: 1, b: 2 }),
  (on) => on.incr("a", 2),
  (on) => on.expire("b", 0),
];

function readAll(on): Promise<unknown[]> {
  return Promise.all([
    on.json("j").get(),
    on.hash("h").all(),
    on.list("l").range(),
    on.members("m").all(),
    on.sortedSet("z").range(),
    on.stream("s").size(),
    on.mget(["a", "b"]),
    on.exists("a", "b"),
    on.getBytes("a"),
    on.ttl("a"),
  ]);
}
