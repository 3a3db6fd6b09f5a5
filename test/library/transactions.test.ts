// Tests that `db.transaction` is serializable whatever its callback does, and that its reads see
// its own writes.
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { RemoteConnection } from "../../src/client/remote-connection.ts";
import { connect, type Database, open, type Transaction } from "../../src/index.ts";
import { Expirer } from "../../src/replica/expiry/expirer.ts";
import { LocalClient } from "../../src/server/local-client.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const GET = "return redis.call('GET', ARGV[1])";
const lab = new Lab();
afterAll(() => lab.close());

const kinds = {
  embedded: () => open(":memory:"),
  "three shards": async () =>
    connect(`kvorum://127.0.0.1:${(await KvorumServer.start(lab, { shards: 3 })).port}`),
};

describe.each(Object.entries(kinds))("%s", (_kind, make) => {
  let db: Database;
  beforeAll(async () => {
    db = await make();
  });
  beforeEach(() => db.command("FLUSHALL"));
  afterAll(() => db.close());

  /** Reads two balances, which another call swaps in between during the first attempt. */
  const totalWith = (read: (tx: Transaction, key: string) => Promise<unknown>) => {
    let attempts = 0;
    return async (tx: Transaction): Promise<number> => {
      const a = Number(await read(tx, "a"));
      if (attempts++ === 0) await db.mset({ a: 0, b: 100 });
      return a + Number(await read(tx, "b"));
    };
  };

  test.each([
    ["get", (tx, key) => tx.get(key)],
    ["a command that names no keys to watch", (tx, key) => tx.read([], "GET", key)],
    ["a script with undeclared keys", (tx, key) => tx.read([], "EVAL_RO", GET, 0, key)],
  ])("delivers only a result or an error of one state, with %s", async (_name, read) => {
    await db.mset({ a: 100, b: 0 });
    expect(await db.transaction(totalWith(read))).toBe(100);
    await db.mset({ a: 100, b: 0 });
    const total = totalWith(read);
    const throwing = db.transaction(async (tx) => {
      tx.set("never", 1);
      throw new Error(`the total is ${await total(tx)}`);
    });
    await expect(throwing).rejects.toThrow("the total is 100");
    expect(await db.exists("never")).toBe(0);
  });

  test("validates a read of all keys", async () => {
    let attempts = 0;
    await db.transaction(async (tx) => {
      const { length } = (await tx.read([], "KEYS", "user:*")) as string[];
      if (attempts++ === 0) await db.set("user:1", "ann");
      tx.set("users", length);
    });
    expect(await db.get("users")).toBe("1");
  });

  test("a flush that is only previewed keeps the search indexes", async () => {
    await db.command("FT.CREATE", "docs", "SCHEMA", "text", "TEXT");
    const abandoned = db.transaction(async (tx) => {
      tx.write("FLUSHDB");
      throw new Error(`found ${await tx.get("a")}`);
    });
    await expect(abandoned).rejects.toThrow("found null");
    expect(await db.command("FT._LIST")).toEqual(["docs"]);
  });

  test("a move to another database commits only as it was previewed", async () => {
    await db.set("k", "moved");
    let attempts = 0;
    const seen = await db.transaction(async (tx) => {
      tx.write("MOVE", "k", 1);
      const value = await tx.get("k");
      if (attempts++ === 0) await db.command("COPY", "k", "k", "DB", 1);
      return value;
    });
    expect([seen, await db.get("k")]).toEqual(["moved", "moved"]);
  });

  test("two transfers from one account keep the total", async () => {
    await db.mset({ a: 100, b: 0, c: 0 });
    await db.transaction(async (tx) => {
      for (const to of ["b", "c"]) {
        tx.set("a", Number(await tx.get("a")) - 30);
        tx.set(to, Number(await tx.get(to)) + 30);
      }
      expect(await db.get("a")).toBe("100");
    });
    expect(await db.mget(["a", "b", "c"])).toEqual(["40", "30", "30"]);
  });

  test("reads see the earlier writes of every type, and no later ones", async () => {
    await db.set("old", 1);
    await db.members("source").add("x");
    const seen = await db.transaction(async (tx) => {
      tx.del("old");
      tx.set("bytes", Buffer.from([255]), { ttlMs: 60_000 });
      tx.incr("n", 2);
      tx.hash("h").set({ f: 1 });
      tx.list("l").push("a", "b");
      tx.list("l").shift();
      tx.members("source").add("y");
      tx.write("SUNIONSTORE", "s", "source");
      tx.sortedSet("z").add({ m: 1.5 });
      tx.json("j").set({ 7: [1] });
      tx.json("j").at(7).at(0).incr(2);
      tx.write("EVAL", "redis.call('SET', 'undeclared', 'u')", 0);
      const reads = [
        tx.mget(["old", "n", "undeclared"]),
        tx.getBytes("bytes"),
        tx.ttl("bytes").then((ms) => ms! > 50_000),
        tx.hash("h").toObject(),
        tx.list("l").range(),
        tx.members("s").size(),
        tx.sortedSet("z").score("m"),
        tx.json("j").at(7).get(),
      ];
      tx.incr("n");
      tx.json("j").at(7).push(4);
      return Promise.all(reads);
    });
    const bytes = Buffer.from([255]);
    expect(seen).toEqual([[null, "2", "u"], bytes, true, { f: "1" }, ["b"], 2, 1.5, [3]]);
    expect([await db.get("n"), await db.json("j").get()]).toEqual(["3", { 7: [3, 4] }]);
  });

  test("commits the stream IDs and the random choices that its reads have seen", async () => {
    await db.members("s").add(...Array.from({ length: 200 }, (_, at) => at));
    const [entries, members] = await db.transaction(
      async (tx) => {
        tx.stream("x").append({ f: 1 }, 100);
        tx.write("XADD", "x", "KEEPREF", "MAXLEN", "~", 100, "LIMIT", 10, "*", "f", 2);
        tx.write("SPOP", "s", 100);
        const reads = [await tx.stream("x").range(), await tx.members("s").all()];
        await new Promise((resolve) => setTimeout(resolve, 5));
        return reads;
      },
      { attempts: 1 },
    );
    expect([await db.stream("x").range(), await db.members("s").all()]).toEqual([entries, members]);
  });

  test("does not commit if a script would not repeat what a read has seen", async () => {
    const run = async (tx: Transaction) => {
      tx.write("EVAL", "redis.call('SET', KEYS[1], table.concat(redis.call('TIME')))", 1, "t");
      tx.set("copy", (await tx.get("t"))!);
      await new Promise((resolve) => setTimeout(resolve, 5));
    };
    await expect(db.transaction(run, { attempts: 2 })).rejects.toMatchObject({ code: "CONFLICT" });
    expect(await db.exists("t", "copy")).toBe(0);
  });

  test("a read reports the error of an earlier write, and nothing is committed", async () => {
    await db.set("text", "a");
    const failing = db.transaction(async (tx) => {
      tx.set("other", 1);
      tx.list("text").push(1);
      await expect(tx.get("text")).rejects.toMatchObject({ code: "WRONGTYPE" });
    });
    await expect(failing).rejects.toMatchObject({ code: "WRONGTYPE" });
    expect(await db.exists("other")).toBe(0);
  });

  test.each([
    ["incr of a missing member", (user) => user.at("none").incr()],
    ["incr of a string", (user) => user.at("name").incr()],
    ["push to a missing member", (user) => user.at("none").push(1)],
    ["push to a string", (user) => user.at("name").push(1)],
    ["set below a missing member", (user) => user.at("x").at("y").set(5)],
    ["set with a TTL", (user) => user.at("x").at("y").set(5, { ttlMs: 60_000 })],
    ["merge below a missing member", (user) => user.at("x").at("y").merge({ z: 1 })],
    ["incr beyond an array", (user) => user.at("scores").at(3).incr()],
  ])("rolls back after a JSON %s", async (_name, write) => {
    await db.json("user").set({ name: "Ann", scores: [1] });
    const failing = db.transaction((tx) => [tx.incr("n"), write(tx.json("user"))]);
    await expect(failing).rejects.toMatchObject({ code: "ERR" });
    expect(await db.exists("n")).toBe(0);
  });

  test("fails if the callback uses the result of a buffered write", async () => {
    await db.list("jobs").push("job");
    const sell = async (tx) => {
      if ((await tx.incr("stock", -5)) < 0) throw new Error("sold out");
    };
    const move = async (tx) => tx.list("done").push((await tx.list("jobs").pop()) ?? "none");
    for (const run of [sell, move])
      await expect(db.transaction(run)).rejects.toMatchObject({ code: "BAD_CALL" });
    expect([await db.exists("stock"), await db.list("jobs").size()]).toEqual([0, 1]);
    expect(await db.transaction(async (tx) => tx.incr("stock"))).toBeUndefined();
  });

  test("includes work that the callback has not awaited, and rejects later work", async () => {
    let leaked: Transaction;
    await db.transaction((tx) => {
      leaked = tx;
      for (const key of ["a", "b"]) void tx.get(key).then((old) => tx.set(key, `${old}!`));
    });
    expect(await db.mget(["a", "b"])).toEqual(["null!", "null!"]);
    expect(() => leaked.set("late", 1)).toThrow("the transaction has ended");
    await expect(leaked.get("a")).rejects.toThrow("the transaction has ended");
  });

  test.each([
    ["BAD_CALL", (tx) => tx.read(["n"], "INCR", "n")],
    ["BAD_CALL", (tx) => tx.read(["n"], "EVAL", "redis.call('INCR', 'n')", 0)],
    ["BAD_CALL", (tx) => tx.read(["n"], "FT.SEARCH", "index", "*")],
    ["BAD_CALL", (tx) => tx.read(["n"], "UNWATCH")],
    ["BAD_CALL", (tx) => tx.read(["n"], "RANDOMKEY")],
    ["BAD_COMMAND", (tx) => tx.write("DISCARD")],
    ["BAD_COMMAND", (tx) => tx.write("KV.ONCE", "token", "EXEC")],
    ["BAD_COMMAND", (tx) => tx.write("SELECT", 1)],
  ])("rejects a command that would escape the transaction (%#)", async (code, escape) => {
    const run = async (tx: Transaction) => {
      await escape(tx);
      tx.incr("n");
    };
    await expect(db.transaction(run)).rejects.toMatchObject({ code });
    expect(await db.exists("n")).toBe(0);
  });
});

test("needs few round trips", async () => {
  const server = await KvorumServer.start(lab);
  await using db = await connect(`kvorum://127.0.0.1:${server.port}`);
  using send = vi.spyOn(RemoteConnection.prototype, "send");
  const roundTripsOf = async (run: (tx: Transaction) => unknown): Promise<number> => {
    send.mockClear();
    await db.transaction(run);
    return send.mock.calls.length;
  };
  expect({
    writes: await roundTripsOf((tx) => tx.mset({ a: 1, b: 2 })),
    readThenWrite: await roundTripsOf(async (tx) => tx.set("a", `${await tx.get("a")}`)),
    readOfOtherKey: await roundTripsOf(async (tx) => [tx.set("a", 1), await tx.get("b")]),
    twoReads: await roundTripsOf(async (tx) => [await tx.get("a"), await tx.get("b")]),
    reread: await roundTripsOf(async (tx) => [tx.set("a", 1), await tx.get("a")]),
  }).toEqual({ writes: 2, readThenWrite: 3, readOfOtherKey: 3, twoReads: 3, reread: 5 });
});

test("notices a field that expires between two reads, before it is removed", async () => {
  await using db = await open(":memory:");
  await db.hash("h").set({ f: 1, g: 2 });
  using _noRemoval = vi.spyOn(Expirer.prototype, "run").mockReturnValue();
  await db.command("HPEXPIRE", "h", 300, "FIELDS", 1, "f");
  const seen = await db.transaction(async (tx) => {
    const first = await tx.hash("h").get("f");
    await expect.poll(() => db.hash("h").get("f"), { timeout: 5_000 }).toBeNull();
    return [first, await tx.hash("h").get("f")];
  });
  expect(seen).toEqual([null, null]);
});

test("a transaction that is cancelled during an outage is not committed later", async () => {
  await using db = await open(":memory:");
  const controller = new AbortController();
  using _failing = vi.spyOn(LocalClient.prototype, "callAll").mockImplementationOnce(async () => {
    controller.abort(new Error("enough"));
    return [{ kind: "error", text: "CLUSTERDOWN no leader" }];
  });
  const cancelled = db.transaction((tx) => tx.set("k", 1), { signal: controller.signal });
  await expect(cancelled).rejects.toThrow("enough");
  expect(await db.exists("k")).toBe(0);
});
