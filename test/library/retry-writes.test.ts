// Tests `retryWrites` and connection events, through a proxy that loses chosen requests or replies,
// and on a cluster whose leaders are killed.
import { once } from "node:events";
import { type AddressInfo, createConnection, createServer } from "node:net";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { connect, type ConnectionEvent, type Database } from "../../src/index.ts";
import { nodeClock } from "../../src/platform/system/node-clock.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { counts, repeats } from "../support/scale.ts";
import { timeLimit } from "../support/time-limit.ts";

const lab = new Lab();
afterAll(() => lab.close());

/** The next request with `text` breaks its connection, before or after the server has run it. */
let fault: { text: string; loses: string; onLoss?: () => unknown } | null = null;

async function startProxy(port: number): Promise<string> {
  const proxy = createServer({ noDelay: true }, (client) => {
    const server = createConnection({ port, host: "127.0.0.1", noDelay: true });
    let own: typeof fault = null;
    const end = (): void => [client, server].forEach((socket) => socket.destroy());
    client.on("data", (bytes) => {
      if (fault !== null && bytes.includes(fault.text)) [own, fault] = [fault, null];
      if (own?.loses === "request") end();
      else server.write(bytes);
    });
    server.on("data", (bytes) => {
      if (own === null) client.write(bytes);
      else if (!String(bytes).endsWith("+QUEUED\r\n"))
        void Promise.resolve(own.onLoss?.()).then(end);
    });
    for (const socket of [client, server]) socket.on("error", end).on("close", end);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  lab.onClose(() => proxy.close());
  return `kvorum://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

describe.each([3, ...repeats(1)])("with %d shards", (shards) => {
  let db: Database;
  let admin: Database;
  let url: string;

  describe("through a proxy", () => {
    beforeAll(async () => {
      const server = await KvorumServer.start(lab, { shards });
      url = await startProxy(server.port);
      admin = await connect(`kvorum://127.0.0.1:${server.port}`);
      // Without the topology, the client cannot route around the proxy.
      await admin.command("ACL", "SETUSER", "default", "-cluster");
      db = await connect(url, { retryWrites: true });
    });
    afterEach(async () => {
      vi.restoreAllMocks();
      fault = null;
      await admin.command("FLUSHALL");
    });
    afterAll(() => Promise.all([db.close(), admin.close()]));

    test("without the option, a lost reply is UNCERTAIN", async () => {
      await using plain = await connect(url);
      fault = { text: "INCR", loses: "reply" };
      await expect(plain.incr("n")).rejects.toMatchObject({ code: "UNCERTAIN" });
    });

    test.each(["request", "reply"])(
      "each kind of call runs once after a lost %s",
      async (loses) => {
        const losing = async <T>(text: string, call: () => Promise<T>): Promise<T> => {
          fault = { text, loses };
          const result = await call();
          expect(fault).toBeNull();
          return result;
        };
        const script = db.script("return redis.call('INCR', KEYS[1])");
        expect(await losing("INCR", () => db.incr("n"))).toBe(1);
        expect(await losing("INCR", () => script({ keys: "n", args: [] }))).toBe(2);
        await losing("INCR", () => db.transaction(async (tx) => tx.incr("n")));
        expect(await losing("GET", () => db.command("GET", "n"))).toBe("3");
        const batch = [
          ["GET", "n"],
          ["INCR", "n"],
          ["INCR", "a"],
        ];
        expect(await losing("INCR", () => db.batch(batch))).toEqual(["3", 4, 1]);
        expect(await losing("INCR", () => db.batch(batch, { atomic: true }))).toEqual(["4", 5, 2]);
        const keyless = ["EVAL", "return redis.call('INCR', 'a')", 0];
        expect(await losing("INCR", () => db.command(...keyless))).toBe(3);
        await db.json("doc").set({ n: 0 });
        await losing("INCR", () => db.transaction((tx) => tx.json("doc").at("n").incr()));
        expect(await db.json("doc").get()).toEqual({ n: 1 });

        const queue = db.queue("mail");
        const id = await queue.add(0);
        await losing("XADD", () => queue.add(1));
        expect(
          (await losing("XADD", () => queue.add(2, { key: "k", detailed: true }))).isAdded,
        ).toBe(true);
        await losing("XADD", () => db.transaction(async (tx) => tx.queue("mail").add(3)));
        expect(await losing("KV.ONCE", () => queue.remove(id))).toBe(1);
        expect((await queue.list("waiting")).map(({ data }) => data)).toEqual([1, 2, 3]);

        const taking = losing("BLMOVE", () => db.list("l").take());
        await expect.poll(() => fault).toBeNull();
        await admin.list("l").push("a", "b", "c");
        expect([await taking, await losing("LPOP", () => db.list("l").take())]).toEqual(["a", "b"]);
        expect(await db.list("l").range()).toEqual(["c"]);
        expect(await db.list("empty").take({ waitMs: 50 })).toBeNull();

        const reading = losing("XREAD", () => db.stream("s").after("$"));
        await expect.poll(() => fault).toBeNull();
        const entry = await admin.stream("s").append({ a: 1 });
        expect(await reading).toMatchObject([{ id: entry }]);
        expect(await losing("FLUSHDB", () => db.command("FLUSHDB"))).toBe("OK");
      },
    );

    test("an invalid command does not stop a batch, and close waits for the batch", async () => {
      const other = await connect(url, { retryWrites: true });
      const replies = other.batch([["INCR", "n"], ["GET"], ["PUBLISH", "c", "m"], ["INCR", "n"]]);
      await other.close();
      expect(await replies).toMatchObject([1, { code: "ERR" }, 0, 2]);
    });

    test("a write whose reply is too long to store is not repeated", async () => {
      await db.list("l").push("x".repeat(1_100_000), "next");
      fault = { text: "LPOP", loses: "reply" };
      await expect(db.list("l").shift()).rejects.toThrow("it has run");
      expect(await db.list("l").range()).toEqual(["next"]);
    });

    test("a client that was suspended does not trust a token that may have expired", async () => {
      const onLoss = (): unknown => vi.spyOn(nodeClock, "wallMs").mockReturnValue(Date.now() + 1e6);
      fault = { text: "INCR", loses: "reply", onLoss };
      await expect(db.incr("n")).rejects.toMatchObject({ code: "UNCERTAIN" });
    });

    test("NOSCRIPT does not hide an attempt that has run", async () => {
      const sha = (await db.command(
        "SCRIPT",
        "LOAD",
        "return redis.call('INCR', KEYS[1])",
      )) as string;
      fault = { text: "EVALSHA", loses: "reply", onLoss: () => admin.command("SCRIPT", "FLUSH") };
      await expect(db.command("EVALSHA", sha, 1, "n")).rejects.toMatchObject({ code: "UNCERTAIN" });
    });

    test("a script that returns OOM after a write is not repeated", async () => {
      const source = "redis.call('INCR', KEYS[1]) return redis.error_reply('OOM own')";
      await expect(db.command("EVAL", source, 1, "n")).rejects.toThrow("own");
      expect(await db.get("n")).toBe("1");
    });

    test("a script's BUSY survives a lost reply", async () => {
      const source = "redis.call('INCR', KEYS[1]) return redis.error_reply('BUSY own')";
      fault = { text: "INCR", loses: "reply" };
      await expect(db.command("EVAL", source, 1, "n")).rejects.toMatchObject({ code: "BUSY" });
      expect(await db.get("n")).toBe("1");
    });

    test("connect requires the permission for tokens, and no other", async () => {
      const asAnn = (): Promise<Database> =>
        connect(url.replace("//", "//ann:pw@"), { retryWrites: true });
      await admin.command("ACL", "SETUSER", "ann", "on", ">pw", "~n", "+incr");
      await expect(asAnn()).rejects.toThrow("+kv.once");
      await admin.command("ACL", "SETUSER", "ann", "+kv.once");
      await using ann = await asAnn();
      expect(
        await ann.batch([
          ["INCR", "n"],
          ["INCR", "n"],
        ]),
      ).toEqual([1, 2]);
    });

    test("automatic tokens leave room for explicit ones", async () => {
      await admin.command("CONFIG", "SET", "maxmemory", "64mb");
      await admin.set("large", "x".repeat(1_000_000));
      await using single = await connect(url, { retryWrites: true });
      await using multi = await connect(url, { retryWrites: true });
      for (let at = 0; at < 14; at++) {
        await single.command("GETEX", "large");
        await multi.transaction(async (tx) => tx.write("GETEX", "large"));
      }
      expect(await admin.once("payment", "INCR", "n")).toBe(1);
      await multi.transaction(async (tx) => tx.incr("n"), { once: true });
      expect(await admin.once("payment", "INCR", "n")).toBe(1);
      expect(await admin.get("n")).toBe("2");
    });

    test("writes continue when the memory for tokens is full", async () => {
      await admin.command("CONFIG", "SET", "maxmemory", "64mb");
      await admin.set("large", "x".repeat(1_000_000));
      const fill = async (): Promise<void> => {
        for (let at = 0; at < 100; at++) await admin.once(`${at}`, "GETEX", "large");
      };
      await expect(fill()).rejects.toMatchObject({ code: "OOM" });
      for (const write of [
        (on: Database) => on.incr("n"),
        (on: Database) => on.command("EVAL", "return redis.call('INCR', KEYS[1])", 1, "n"),
        (on: Database) => on.transaction(async (tx) => tx.incr("n")),
      ]) {
        await using other = await connect(url, { retryWrites: true });
        await write(other);
        await write(other);
      }
      expect(await db.get("n")).toBe("6");
    });
  });
});

test.each([1, ...repeats(3)])(
  "no increment fails or repeats when leaders of %d shards die",
  async (shards) => {
    const kills = counts.retriedWriteKills;
    const cluster = await ProcessCluster.start(lab, { shards, hasClusterPort: false });
    const addresses = cluster.ports.map((port) => `127.0.0.1:${port}`);
    const events: ConnectionEvent[] = [];
    const results: number[] = [];
    const counterLeader = async (): Promise<number | null> => {
      await using any = await connect(`kvorum://${addresses[0]}`);
      const slot = Number(await any.command("CLUSTER", "KEYSLOT", "n"));
      const ranges = (await any.command("CLUSTER", "SLOTS")) as [
        number,
        number,
        [string, number],
      ][];
      const port = ranges.find(([first, last]) => first <= slot && slot <= last)?.[2]?.[1];
      return port === undefined ? null : cluster.nodes.findIndex((it) => it.clusterPort === port);
    };
    const retrying = { retryWrites: true, retryMs: timeLimit(10_000) };
    await using lasting = await connect(`kvorum://${addresses.join(",")}`, retrying);
    for (let round = 0; round < kills; round++) {
      const leader = await cluster.until("the counter has a leader", counterLeader);
      const address = addresses[leader]!;
      // This client starts at the leader, so that each kill breaks its connection.
      await using db = await connect(
        `kvorum://${[...new Set([address, ...addresses])].join(",")}`,
        {
          ...retrying,
          onConnection: (event) => void events.push(event),
        },
      );
      const increment = async (writer: number): Promise<unknown> =>
        writer === 0
          ? (
              await db.batch([
                ["INCR", "n"],
                ["GET", "a"],
              ])
            )[0]
          : (writer % 2 === 0 ? lasting : db).incr("n");
      const write = async (_: unknown, writer: number): Promise<void> => {
        for (let count = 0; count < 50; count++) {
          if (results.push(Number(await increment(writer))) % 1_000 === 510)
            await cluster.kill(leader);
        }
      };
      await Promise.all(Array.from({ length: 20 }, write));
      expect(await db.get("n")).toBe(`${(round + 1) * 1_000}`);
      const own = events
        .splice(0)
        .filter((event) => event.address === address && event.type !== "failed");
      expect(own.map(({ type }) => type)).toEqual(["connected", "disconnected"]);
      await cluster.restart(leader);
      await cluster.untilCaughtUp(leader);
    }
    expect(results.toSorted((a, b) => a - b)).toEqual(results.map((_, at) => at + 1));
    await cluster.killAll();

    const options = { retryMs: 100, onConnection: (event) => void events.push(event) };
    await expect(connect(`kvorum://${addresses[0]}`, options)).rejects.toThrow("no node");
    expect(events).toEqual([{ type: "failed", address: addresses[0], reason: "ECONNREFUSED" }]);
  },
);
