// Tests that the calls on one `db` do not harm each other: they keep their order on each key, a
// waiting call delays no other, and cancelling loses nothing.
import { setImmediate as tick } from "node:timers/promises";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { connect, type Database, open } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();
let url: string;
beforeAll(async () => {
  url = `kvorum://127.0.0.1:${(await KvorumServer.start(lab, { shards: 3 })).port}`;
});
afterAll(() => lab.close());

const kinds = {
  embedded: () => open(lab.freshDirectory("embedded")),
  remote: () => connect(url),
  retryWrites: () => connect(url, { retryWrites: true }),
};
const K = { keys: ["k"], args: [] };
const range = (length: number): number[] => Array.from({ length }, (_, at) => at);

describe.each(Object.entries(kinds))("%s", (_kind, make) => {
  let db: Database;
  beforeAll(async () => {
    db = await make();
  });
  beforeEach(() => db.batch([["FLUSHALL"], ["SCRIPT", "FLUSH"]]));
  afterAll(() => db.close());

  const untilBlocked = async (on: Database = db) => {
    await expect.poll(() => on.command("INFO", "clients")).toContain("blocked_clients:1");
  };

  test.each([
    ["a document with a TTL", () => db.json("k").set({}, { ttlMs: 60_000 })],
    ["a path with a number", () => [db.json("k").set({}), db.json("k").at(7).set(1)]],
    ["a script that is not cached", () => db.script("redis.call('SET', KEYS[1], 1)")(K)],
    ["an atomic batch", () => db.batch([["SET", "k", 1]], { atomic: true })],
    [
      "a batch with a slow command",
      () =>
        db.batch([
          ["KEYS", "*"],
          ["SET", "k", 1],
        ]),
    ],
    ["a synchronous transaction", () => db.transaction((tx) => tx.set("k", 1))],
    ["a transaction that awaits nothing", () => db.transaction(async (tx) => tx.set("k", 1))],
    ["a write with the key as bytes", () => [db.get("k"), db.set(Buffer.from("k"), 1)]],
  ])("later calls wait for %s", async (_name, write) => {
    const [, ...results] = await Promise.all([
      Promise.all([write()].flat()),
      db.exists("k"),
      db.del("k"),
      db.get("k"),
    ]);
    expect(results).toEqual([1, 1, null]);
  });

  test("a transaction keeps its place if the call before it ends during its start", async () => {
    for (const microtasks of range(20)) {
      // Both writes end in the same round, so one of the delays meets the end of the second.
      const [other, earlier] = [db.set("{k}other", 1), db.batch([["SET", "k", "a"]])];
      await other;
      for (let left = microtasks; left > 0; left--) await Promise.resolve();
      await Promise.all([
        earlier,
        db.transaction(async (tx) => tx.write("APPEND", "k", "b")),
        db.batch([["APPEND", "k", "c"]], { atomic: true }),
      ]);
      expect([microtasks, await db.get("k")]).toEqual([microtasks, "abc"]);
    }
  });

  test("a flush and a transaction's reads keep their place", async () => {
    const calls = [db.incr("n"), db.incr("n"), db.command("FLUSHALL"), db.incr("n"), db.incr("n")];
    const results = await Promise.all([...calls, db.transaction((tx) => tx.get("n"))]);
    expect(results).toEqual([1, 2, "OK", 1, 2, "2"]);
  });

  test("thousands of calls keep their order, and an error stays with its call", async () => {
    const calls = range(3_000).map((at) => {
      if (at === 500) return db.list("n").push(1);
      if (at === 2_500) return db.transaction((tx) => [tx.incr("n"), tx.list("n").push(1)]);
      if (at < 2_000) return db.incr("n");
      return db.batch([["INCR", "n"]], { atomic: true }).then(([sum]) => sum);
    });
    const results = (await Promise.allSettled(calls)).map((one) => one.value ?? one.reason.code);
    const sums = range(2_998).map((at) => at + 1);
    expect(results).toEqual(sums.toSpliced(500, 0, "WRONGTYPE").toSpliced(2_500, 0, "WRONGTYPE"));
  });

  test("a script that fails runs once, and does not affect the calls beside it", async () => {
    const source = "redis.call('INCR', KEYS[1]) return redis.error_reply('TRYAGAIN busy')";
    const [plain, atomic] = [db.script(source), db.script(`#!lua flags=atomic\n${source} .. 1`)];
    const calls = [db.set("k", 0), db.incr("k"), plain(K)];
    await Promise.allSettled(calls);
    const results = await Promise.allSettled([db.get("k"), db.incr("k"), atomic(K), db.get("k")]);
    expect(results.map(({ value }) => value)).toEqual(["2", 3, undefined, "3"]);
  });

  test("a pop through a numeric member precedes a later push", async () => {
    const items = db.json<Record<number, string[]>>("k").at(5);
    await db.json("k").set({ 5: ["a"] });
    expect(await Promise.all([items.pop(), items.push("b")])).toEqual(["a", 1]);
  });

  test("the jobs of a new queue keep their order", async () => {
    const queue = db.queue<number>("mail");
    const [, , , , , , jobs] = await Promise.all([
      queue.add(-1),
      queue.delete(),
      queue.add(0),
      Promise.all([queue.add(1), queue.addAll([{ data: 2 }])]),
      db.transaction((tx) => tx.queue("mail").add(3)),
      queue.add(4, { key: "four" }),
      queue.list("waiting"),
    ]);
    expect(jobs.map(({ data }) => data)).toEqual(range(5));
  });

  test("a wait starts after earlier calls, and delays no later one", async () => {
    const [list, stream] = [db.list("l"), db.stream("x")];
    const calls = [list.push("a"), list.take(), list.size(), list.take(), list.push("b")];
    expect(await Promise.all(calls)).toEqual([1, "a", 0, "b", 1]);
    const [entries] = await Promise.all([stream.after("$"), stream.append({ f: 1 })]);
    expect(entries).toHaveLength(1);
  });

  test("a cancelled take returns its element or leaves it in the list", async () => {
    const list = db.list("l");
    for (const round of range(20)) {
      const controller = new AbortController();
      const taking = list.take({ signal: controller.signal }).catch((reason) => reason);
      await untilBlocked();
      const pushing = list.push("job");
      await (round % 2 === 0 ? pushing : tick());
      controller.abort("cancelled");
      await pushing;
      const outcome = `${await taking} ${await list.shift()}`;
      expect(outcome).toMatch(/^(job null|cancelled job)$/);
    }
  });

  test("close() finishes the waiting calls, and cancels blocked ones", async () => {
    const own = await make();
    const taking = own.list("l").take();
    const rejection = taking.catch(({ code }) => code);
    await untilBlocked(own);
    const added = own.queue("new").add(1);
    const calls = [own.incr("n"), own.transaction((tx) => tx.incr("n")), own.incr("n")];
    await own.close();
    expect([await rejection, await Promise.all(calls)]).toEqual(["CLOSED", [1, undefined, 3]]);
    expect(await added).toMatch(/^\d+-0$/);
  });

  test("a search sees earlier writes, and runs on a connection of its own", async () => {
    await db.command("FT.CREATE", "docs", "PREFIX", 1, "doc:", "SCHEMA", "text", "TEXT");
    const writes = ["old", "older", "new"].map((text) => db.hash("doc:1").set({ text }));
    expect(await db.command("FT.SEARCH", "docs", "new", "NOCONTENT")).toEqual([1, "doc:1"]);
    await Promise.all(writes);
    // On the shared connection, this command would have replaced the search as the last one.
    expect(await db.command("CLIENT", "LIST")).toContain(" cmd=ft.search ");
    await db.command("FT.DROPINDEX", "docs");
  });

  test("a search cursor is read on the connection that has created it", async () => {
    await db.command("FT.CREATE", "rows", "PREFIX", 1, "row:", "SCHEMA", "n", "NUMERIC");
    await db.batch(range(3).map((n) => ["HSET", `row:${n}`, "n", n]));
    const [, cursor] = await db.command("FT.AGGREGATE", "rows", "*", "WITHCURSOR", "COUNT", 1);
    expect(await db.command("FT.CURSOR", "DEL", "rows", cursor)).toBe("OK");
    expect(await db.command("CLIENT", "LIST")).not.toContain(" cmd=ft.aggregate ");
    await db.command("FT.DROPINDEX", "rows");
  });

  test("rejects a command that would change how other calls read", async () => {
    const stale = db.command("KV.CONSISTENCY", "stale");
    await expect(stale).rejects.toMatchObject({ code: "BAD_COMMAND" });
  });
});

test('read: "quorum" applies to the connections', async () => {
  await using db = await connect(url, { read: "quorum" });
  expect(String(await db.command("KV.CONSISTENCY"))).toContain("quorum");
});
