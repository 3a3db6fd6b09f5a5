// Tests the library's common API on each kind of database: in memory, in a directory, and over a
// socket.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { connect, type Database, DbError, open } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const EVERY_BYTE = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
const lab = new Lab();

afterAll(() => lab.close());

const kinds: Readonly<Record<string, () => Promise<Database>>> = {
  "open(:memory:)": () => open(":memory:"),
  "open(directory)": () => open(lab.freshDirectory("embedded")),
  "connect()": async () => {
    const server = await KvorumServer.start(lab);
    return connect(`kvorum://127.0.0.1:1,127.0.0.1:${server.port}`);
  },
};

describe.each(Object.entries(kinds))("%s", (_kind, make) => {
  let db: Database;

  beforeAll(async () => {
    db = await make();
  });

  beforeEach(async () => {
    await db.command("FLUSHALL");
  });

  afterAll(async () => {
    await db.close();
  });

  test("a closed database rejects calls with CLOSED", async () => {
    const other = await make();
    await other.close();
    await expect(other.get("a")).rejects.toMatchObject({ code: "CLOSED" });
  });

  test("the message of an error reply begins with its code", async () => {
    await db.list("list").push("a");
    const wrongType = {
      code: "WRONGTYPE",
      message: "WRONGTYPE Operation against a key holding the wrong kind of value",
    };
    await expect(db.get("list")).rejects.toMatchObject(wrongType);
    await expect(db.incr("list")).rejects.toMatchObject(wrongType);
    await expect(db.transaction((tx) => tx.get("list"))).rejects.toMatchObject(wrongType);
    for (const atomic of [false, true]) {
      expect((await db.batch([["INCR", "list"]], { atomic }))[0]).toMatchObject(wrongType);
    }
    await expect(db.command("GET")).rejects.toThrow(/^ERR wrong number of arguments/);
  });

  test("a number selects an array element or an object member in a JSON document", async () => {
    type Cart = Record<number, { pieces: number; notes: string[] }>;
    const carts = db.json<Cart[]>("carts");
    await carts.set([{ 7: { pieces: 1, notes: ["a"] } }]);
    const cart = carts.at(0);
    const item = cart.at(7);
    expect(await item.get()).toEqual({ pieces: 1, notes: ["a"] });
    expect(await item.select(".notes[*]")).toEqual(["a"]);
    expect(await item.at("pieces").incr()).toBe(2);
    expect([await item.at("notes").push("b"), await item.at("notes").pop(0)]).toEqual([2, "a"]);
    expect(await item.at("notes").at(-1).set("c")).toBe(true);
    expect(await item.merge({ pieces: 5 })).toBe(true);
    expect(await cart.at(-1.5).set({ pieces: 3, notes: [] }, "ifAbsent")).toBe(true);
    expect(await carts.get()).toEqual([
      { 7: { pieces: 5, notes: ["c"] }, "-1.5": { pieces: 3, notes: [] } },
    ]);
    expect([await item.del(), await item.del(), await item.get()]).toEqual([
      true,
      false,
      undefined,
    ]);
    expect(await item.set({ pieces: 9, notes: [] })).toBe(true);
    expect([await item.at("pieces").get(), await carts.at(1).get()]).toEqual([9, undefined]);
  });

  test("strings: text, bytes, conditions, counters", async () => {
    expect(await db.get("a")).toBeNull();
    expect(await db.set("a", "grüße 🙂")).toBe(true);
    expect(await db.get("a")).toBe("grüße 🙂");
    expect(await db.set(EVERY_BYTE, EVERY_BYTE)).toBe(true);
    expect(await db.getBytes(EVERY_BYTE)).toEqual(EVERY_BYTE);
    expect(await db.set("a", "b", { ifAbsent: true })).toBe(false);
    expect(await db.set("a", "b", { ifEquals: "grüße 🙂" })).toBe(true);
    expect(await db.set("c", "b", { ifPresent: true })).toBe(false);
    expect([await db.incr("n"), await db.incr("n", 41)]).toEqual([1, 42]);
    expect(await db.exists("a", "n", "c")).toBe(2);
    expect(await db.del("a", "c")).toBe(1);
    await db.mset({ x: 1, y: "zwei" });
    expect(await db.mget(["x", "a", "y"])).toEqual(["1", null, "zwei"]);
    const long = "ü".repeat(100_000);
    await db.set("long", long);
    expect(await db.get("long")).toBe(long);
  });

  test("sets, keeps and removes TTLs", async () => {
    await db.set("a", "b", { ttlMs: 50_000 });
    expect(await db.ttl("a")).toBeGreaterThan(49_000);
    await db.set("a", "c", { keepTtl: true });
    expect(await db.ttl("a")).toBeLessThanOrEqual(50_000);
    await db.set("a", "b");
    expect([await db.ttl("a"), await db.ttl("missing")]).toEqual([Infinity, null]);
    expect([await db.expire("a", 0), await db.expire("missing", 1)]).toEqual([true, false]);
    expect(await db.get("a")).toBeNull();
  });

  test("collections", async () => {
    const [hash, list, set] = [db.hash("h"), db.list("l"), db.members("s")];
    expect(await hash.set({ a: 1, b: "zwei" })).toBe(2);
    expect([await hash.get("b"), await hash.get("c")]).toEqual(["zwei", null]);
    expect(await hash.incr("a", 2)).toBe(3);
    expect(await hash.all()).toEqual(
      new Map([
        ["a", "3"],
        ["b", "zwei"],
      ]),
    );
    expect([await hash.has("a"), await hash.del("a"), await hash.size()]).toEqual([true, 1, 1]);
    expect([await list.push("b", "c"), await list.unshift("a")]).toEqual([2, 3]);
    expect(await list.range()).toEqual(["a", "b", "c"]);
    expect([await list.pop(), await list.shift(), await list.size()]).toEqual(["c", "a", 1]);
    expect([await set.add("x", "y", "x"), await set.has("x"), await set.del("x")]).toEqual([
      2,
      true,
      1,
    ]);
    expect([await set.all(), await set.size()]).toEqual([new Set(["y"]), 1]);
  });

  test("sorted sets and streams", async () => {
    const board = db.sortedSet("board");
    expect(await board.add({ ann: 10, bob: 20.5, eve: -Infinity })).toBe(3);
    expect([await board.incr("ann", 20), await board.rank("ann")]).toEqual([30, 0]);
    expect(await board.top(2)).toEqual([
      { item: "ann", score: 30 },
      { item: "bob", score: 20.5 },
    ]);
    expect([await board.score("eve"), await board.score("no")]).toEqual([-Infinity, null]);
    expect([await board.del("eve"), await board.size()]).toEqual([1, 2]);
    const user = db.json<{ name?: string; visits: number; tags: string[] }>("document");
    expect([await user.get(), await user.set({ name: "Änn", visits: 1, tags: [] })]).toEqual([
      undefined,
      true,
    ]);
    expect([await user.at("visits").incr(0.5), await user.at("tags").push("a", "b")]).toEqual([
      1.5, 2,
    ]);
    expect([await user.at("tags").pop(), await user.select("..name")]).toEqual(["b", ["Änn"]]);
    await user.merge({ name: null });
    expect([await user.get(), await user.del()]).toEqual([{ visits: 1.5, tags: ["a"] }, true]);
    const stream = db.stream("events");
    const id = await stream.append({ kind: "login", user: "ann" });
    const entry = {
      id,
      fields: new Map([
        ["kind", "login"],
        ["user", "ann"],
      ]),
    };
    expect(await stream.range()).toEqual([entry]);
    expect(await stream.after("0")).toEqual([entry]);
    expect([await stream.after(id, { waitMs: 10 }), await stream.size()]).toEqual([[], 1]);
  });

  test("blocks for list elements until a timeout or an abort", async () => {
    const jobs = db.list("jobs");
    const taken = jobs.take();
    await jobs.push("first");
    expect(await taken).toBe("first");
    expect(await jobs.take({ waitMs: 10 })).toBeNull();
    const stop = new AbortController();
    const waiting = jobs.take({ signal: stop.signal });
    stop.abort(new Error("enough"));
    await expect(waiting).rejects.toThrow("enough");
  });

  test("runs arbitrary commands, and reports errors with codes", async () => {
    expect(await db.command("geoadd", "places", 13.4, 52.5, "berlin")).toBe(1);
    expect(await db.commandBytes("LRANGE", "none", 0, -1)).toEqual([]);
    expect(await db.command("INCRBY", "big", "9223372036854775807")).toBe(2n ** 63n - 1n);
    await db.list("l").push("a");
    await expect(db.get("l")).rejects.toMatchObject({ code: "WRONGTYPE" });
    await expect(db.command("GET")).rejects.toThrow("wrong number of arguments");
    await expect(db.command("NOSUCH")).rejects.toThrow("unknown command");
    await expect(db.command("multi")).rejects.toMatchObject({ code: "BAD_COMMAND" });
    const replies = await db.batch([
      ["SET", "a", 1],
      ["GET", "l"],
      ["INCR", "a"],
    ]);
    expect(replies).toEqual(["OK", expect.any(DbError), 2]);
    expect(replies[1]).toMatchObject({ code: "WRONGTYPE" });
    expect(
      await db.batch(
        [
          ["INCR", "a"],
          ["GET", "a"],
        ],
        { atomic: true },
      ),
    ).toEqual([3, "3"]);
  });

  test("retries a transaction if a key that it read has changed", async () => {
    await db.set("stock", 100);
    const buy = (): Promise<number> =>
      db.transaction(async (tx) => {
        const stock = Number(await tx.get("stock"));
        tx.set("stock", stock - 1);
        return stock;
      });
    const seen = await Promise.all(Array.from({ length: 10 }, buy));
    expect(new Set(seen).size).toBe(10);
    expect(await db.get("stock")).toBe("90");
    const failing = db.transaction(async (tx) => {
      tx.set("stock", 0);
      throw new Error("changed my mind");
    });
    await expect(failing).rejects.toThrow("changed my mind");
    expect(await db.get("stock")).toBe("90");
    const hopeless = db.transaction(
      async (tx) => {
        await tx.get("stock");
        await db.incr("stock");
        tx.set("stock", 0);
      },
      { attempts: 3 },
    );
    await expect(hopeless).rejects.toMatchObject({ code: "CONFLICT" });
    expect(await db.get("stock")).toBe("93");
  });

  test("scans keys", async () => {
    const names = Array.from({ length: 1500 }, (_, at) => `user:[${at}]`);
    await db.mset(Object.fromEntries([...names, "other"].map((name) => [name, 1])));
    await db.hash("user:[h]").set({ a: 1 });
    const found: string[] = [];
    for await (const key of db.scan({ prefix: "user:[", type: "string" })) found.push(key);
    expect(found.toSorted()).toEqual(names.toSorted());
    const walk = db.scan({ signal: AbortSignal.abort(new Error("enough")) });
    await expect(walk.next()).rejects.toThrow("enough");
  });

  test("a blocked or failed call does not delay other calls", async () => {
    await db.set("text", "no list");
    await expect(db.list("text").take()).rejects.toMatchObject({ code: "WRONGTYPE" });
    const waiting = db.command("BLPOP", "jobs", 5);
    const others = [db.get("text"), db.transaction(async (tx) => tx.get("text"))];
    expect(await Promise.all(others)).toEqual(["no list", "no list"]);
    expect(await db.batch([["INCR", "n"]])).toEqual([1]);
    await db.list("jobs").push("first");
    expect(await waiting).toEqual(["jobs", "first"]);
  });

  test("accepts edge-case arguments, and rejects invalid ones", async () => {
    expect([await db.del(), await db.exists()]).toEqual([0, 0]);
    await db.set("kept", 1, { ttlMs: 50_000 });
    expect(await db.expire("kept", Infinity)).toBe(true);
    expect(await db.ttl("kept")).toBe(Infinity);
    await db.set("kept", 2, { ttlMs: Infinity });
    expect(await db.ttl("kept")).toBe(Infinity);
    for (const value of [undefined, null, { a: 1 }]) {
      const set = async (): Promise<unknown> => db.set("kept", value as unknown as string);
      await expect(set()).rejects.toMatchObject({ code: "BAD_CALL" });
    }
    for (const words of [
      ["REPLY", "OFF"],
      ["atomic", "on"],
    ]) {
      await expect(db.command("CLIENT", ...words)).rejects.toMatchObject({ code: "BAD_COMMAND" });
    }
    expect(await db.get("kept")).toBe("2");
  });

  test("closing waits for calls in flight", async () => {
    const other = await make();
    await other.del("a", "b");
    const running = other.batch(
      [
        ["INCR", "a"],
        ["INCR", "b"],
      ],
      { atomic: true },
    );
    await other.close();
    expect(await running).toEqual([1, 1]);
  });

  test("a write with an idempotency token is applied once", async () => {
    const send = (): Promise<unknown> => db.once("order:7", "INCRBY", "sold", 3);
    expect(await Promise.all([send(), send(), send()])).toEqual([3, 3, 3]);
    expect(await db.get("sold")).toBe("3");
  });

  test("locks are exclusive, renew, and have increasing fencing tokens", async () => {
    const first = await db.lock("report", { ttlMs: 1500 });
    await expect(db.lock("report")).rejects.toMatchObject({ code: "LOCKED" });
    const second = db.lock("report", { waitMs: 10_000 });
    // Wait longer than the TTL, so that the lock survives only if it is renewed.
    await pause(2000);
    expect(first.isHeld).toBe(true);
    await first.release();
    const next = await second;
    expect(next.fence).toBeGreaterThan(first.fence);
    await next[Symbol.asyncDispose]();
    const lost = await db.lock("report", { ttlMs: 300 });
    await db.del("lock:{report}");
    await new Promise((resolve) => {
      lost.lost.addEventListener("abort", resolve);
    });
    expect(lost.isHeld).toBe(false);
  });
});
