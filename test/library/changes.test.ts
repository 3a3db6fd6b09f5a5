// Tests the library's change feed: embedded and over a socket, with named consumers, and while a
// node is killed.
import { getEventListeners } from "node:events";
import { createServer } from "node:net";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { changeLimits } from "../../src/base/limits/limits.ts";
import {
  type Change,
  type Changes,
  connect,
  type Database,
  type EmbeddedDatabase,
  open,
} from "../../src/index.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();
const POLL_OPTIONS = { timeout: 30_000, interval: 10 };
const changefeedRetention = "64mb";

afterAll(() => lab.close());
afterEach(() => changeLimits({}));

function urlOf(...ports: readonly number[]): string {
  return `kvorum://${ports.map((port) => `127.0.0.1:${port}`).join(",")}`;
}

async function next(changes: Changes): Promise<Change> {
  return (await changes.next()).value!;
}

/** Reads `count` changes. Returns the key of each, or its event name if it has no key. */
async function take(changes: Changes, count: number): Promise<string[]> {
  const seen: string[] = [];
  while (seen.length < count) {
    const { key, event } = await next(changes);
    seen.push(key ?? event);
  }
  return seen;
}

/** Iterates over the feed in the background and collects all changes. */
function collect(changes: Changes): { readonly seen: Change[]; readonly ended: Promise<void> } {
  const seen: Change[] = [];
  const run = async (): Promise<void> => {
    for await (const change of changes) seen.push(change);
  };
  return { seen, ended: run() };
}

async function setAll(db: Database, ...keys: readonly string[]): Promise<void> {
  for (const key of keys) await db.set(key, "x");
}

describe.each(["open()", "connect()"])("%s", (kind) => {
  let owner: EmbeddedDatabase;
  let db: Database;
  const readers = async (): Promise<string[]> =>
    [...String(await owner.command("CLIENT", "LIST")).matchAll(/^id=(\d+).*=kv\.changes/gm)].map(
      ([, id]) => id!,
    );

  beforeAll(async () => {
    owner = await open(":memory:", { listen: { port: 0 }, changefeedRetention });
    db = kind === "open()" ? owner : await connect(urlOf(owner.port!));
  });

  afterAll(async () => {
    await db.close();
    await owner.close();
  });

  test("delivers writes made after `ready`, as text and as bytes", async () => {
    await db.set("a:before", "x");
    await using changes = db.changes({ prefix: "a:" });
    await changes.ready;
    const [key, value] = [Buffer.from("a:\xff", "latin1"), Buffer.from([0, 0xfe])];
    await db.set("other", "x");
    await db.set("a:1", "grüße");
    await db.set(key, value);
    expect(await next(changes)).toEqual({
      id: expect.stringMatching(/^\d+-\d+@/),
      event: "set",
      database: 0,
      key: "a:1",
      keyBytes: Buffer.from("a:1"),
      command: ["SET", "a:1", "grüße"],
      commandBytes: ["SET", "a:1", "grüße"].map((word) => Buffer.from(word)),
      version: ((await db.command("KV.RECORD", "a:1")) as string[])[2],
      more: false,
    });
    const { keyBytes, commandBytes } = await next(changes);
    expect([keyBytes, commandBytes]).toEqual([key, [Buffer.from("SET"), key, value]]);
    await db.del(key);
    expect(await db.command(...commandBytes!)).toBe("OK");
    expect(await db.batch([commandBytes!, ["STRLEN", key]])).toEqual(["OK", 2]);
  });

  test("resumes after an ID, including one from `onPosition`", async () => {
    const positions: string[] = [];
    await using first = db.changes({ prefix: "b:", onPosition: (id) => positions.push(id) });
    await first.ready;
    await setAll(db, "b:1", "b:2", "b:3");
    const { id } = await next(first);
    await using second = db.changes({ prefix: "b:", from: id });
    expect(await take(second, 2)).toEqual(["b:2", "b:3"]);
    await using third = db.changes({ prefix: "b:", from: positions[0] });
    expect(await take(third, 3)).toEqual(["b:1", "b:2", "b:3"]);
  });

  test("`copy` sends a snapshot first, and avoids the TOO_OLD error", async () => {
    await db.set("c:1", "x");
    await using copying = db.changes({ prefix: "c:", copy: true });
    expect(await take(copying, 3)).toEqual(["reset", "c:1", "copied"]);
    await db.set("c:2", "x");
    const from = (await next(copying)).id.replace(/^\d+/, "1000");
    const late = db.changes({ prefix: "c:", from });
    const error = (await late.next().catch((thrown: unknown) => thrown)) as { facts: object };
    expect(error).toMatchObject({ code: "TOO_OLD" });
    await expect(late.ready).rejects.toBe(error);
    const { oldest } = error.facts as { oldest: string };
    expect(oldest).toMatch(/^\d+-\d+@\w+$/);
    await using kept = db.changes({ prefix: "c:", from: oldest });
    expect(await take(kept, 2)).toEqual(["c:1", "c:2"]);
    await using anew = db.changes({ prefix: "c:1", from, copy: true });
    expect(await take(anew, 3)).toEqual(["reset", "c:1", "copied"]);
  });

  test("loses nothing on reconnect, and disconnects when aborted", async () => {
    await expect.poll(readers, POLL_OPTIONS).toEqual([]);
    const stop = new AbortController();
    const changes = db.changes({ prefix: "d:", signal: stop.signal });
    await changes.ready;
    const { seen, ended } = collect(changes);
    const keys = ["d:1", "d:2", "d:3"];
    for (const key of keys) {
      await expect.poll(readers, POLL_OPTIONS).toHaveLength(1);
      await owner.command("CLIENT", "KILL", "ID", (await readers())[0]!);
      await owner.set(key, "x");
      await expect.poll(() => seen.at(-1)?.key, POLL_OPTIONS).toBe(key);
    }
    stop.abort(new Error("enough"));
    await expect(ended).rejects.toThrow("enough");
    expect(seen.map(({ key }) => key)).toEqual(keys);
    expect(getEventListeners(stop.signal, "abort")).toEqual([]);
    await expect.poll(readers, POLL_OPTIONS).toEqual([]);
  });

  test("a consumer resumes after the last change that it finished handling", async () => {
    const options = { prefix: "e:", consumer: "e" };
    await using unread = db.changes(options);
    await unread.ready;
    await unread.return();
    await setAll(db, "e:1", "e:2", "e:3", "e:4");
    for await (const { key } of db.changes(options)) if (key === "e:2") break;
    const stop = new AbortController();
    const seen: Change[] = [];
    const run = async (): Promise<void> => {
      for await (const change of db.changes({ ...options, signal: stop.signal })) {
        if (change.key === "e:3") stop.abort(new Error("enough"));
        expect(await db.exists("lock:{kvorum:consumer:e}")).toBe(1);
        seen.push(change);
      }
    };
    await expect(run()).rejects.toThrow("enough");
    expect(seen.map(({ key }) => key)).toEqual(["e:2", "e:3"]);
    expect(await db.get("kvorum:consumer:e")).toBe(seen[1]!.id);
    expect(await db.exists("lock:{kvorum:consumer:e}")).toBe(0);
  });

  test("a partly handled transaction is redelivered to the consumer", async () => {
    const options = { prefix: "f:", consumer: "f" };
    await using first = db.changes(options);
    await first.ready;
    await db.transaction(async (tx) => ["f:1", "f:2"].forEach((key) => tx.set(key, "x")));
    expect([(await next(first)).more, (await next(first)).more]).toEqual([true, false]);
    await first.return();
    await using second = db.changes(options);
    expect(await take(second, 2)).toEqual(["f:1", "f:2"]);
  });

  test("one consumer per name reads, and stores no position without its lock", async () => {
    const options = { prefix: "g:", consumer: "g" };
    await using first = db.changes(options);
    await first.ready;
    const begun = await db.get("kvorum:consumer:g");
    await setAll(db, "g:1", "g:2", "g:3");
    await using second = db.changes(options);
    expect(await take(first, 1)).toEqual(["g:1"]);
    const waited = db.list("nothing").take({ waitMs: 50 });
    expect(await Promise.race([second.ready, waited])).toBeNull();
    // Simulate the first consumer stalling until its lock expires.
    await db.del("lock:{kvorum:consumer:g}");
    await second.ready;
    await first.next();
    await first.return();
    expect(await db.get("kvorum:consumer:g")).toBe(begun);
    expect(await db.exists("lock:{kvorum:consumer:g}")).toBe(1);
    expect(await take(second, 3)).toEqual(["g:1", "g:2", "g:3"]);
  });

  test("rejects invalid options", async () => {
    for (const options of [{ from: "" }, { from: 7 }, { consumer: "" }, { prefix: null }]) {
      expect(() => db.changes(options as object)).toThrow(
        /^db.changes: (from|consumer|prefix) must be /,
      );
    }
    await expect(db.changes({ from: "yesterday" }).next()).rejects.toMatchObject({ code: "ERR" });
  });
});

describe("embedded", () => {
  test("explains how to enable the feed, and a directory keeps the setting", async () => {
    const directory = lab.freshDirectory("data");
    {
      await using db = await open(directory, { fsync: "no" });
      const message = expect.stringContaining("changefeedRetention");
      await expect(db.changes().next()).rejects.toMatchObject({ code: "NO_FEED", message });
    }
    const bad = {
      code: "BAD_OPTION",
      message: expect.stringContaining("changefeedRetention must be"),
    };
    await expect(open(directory, { changefeedRetention: "long" })).rejects.toMatchObject(bad);
    {
      await using db = await open(directory, { fsync: "no", changefeedRetention });
      const changes = db.changes({ consumer: "all" });
      await changes.ready;
      await setAll(db, "1", "2");
      expect(await take(changes, 2)).toEqual(["1", "2"]);
    }
    await using db = await open(directory, { fsync: "no" });
    const { seen, ended } = collect(db.changes({ consumer: "all" }));
    await expect.poll(() => seen.map(({ key }) => key), POLL_OPTIONS).toEqual(["2"]);
    await db.close();
    await ended;
    await expect(db.changes().next()).rejects.toMatchObject({ code: "CLOSED" });
  });

  test("consumers without a prefix go idle, but keep their positions fresh", async () => {
    await using db = await open(":memory:", { clock: "virtual", changefeedRetention });
    await using writes = db.changes({ prefix: "kvorum:consumer:one" });
    const feeds = ["one", "two"].map((consumer) => db.changes({ consumer }));
    await Promise.all([writes, ...feeds].map(({ ready }) => ready));
    const [stored, ...loops] = [writes, ...feeds].map(collect);
    await db.set("code", "1234", { ttlMs: 2_000 });
    for (let second = 0; second < 30; second++) await db.advance(1_000);
    for (const { seen } of loops) {
      expect(seen.map(({ event }) => event)).toEqual(["set", "expired"]);
    }
    expect(stored!.seen.length).toBeGreaterThanOrEqual(5);
    expect(stored!.seen.length).toBeLessThanOrEqual(10);
  });

  test("a consumer stores its position periodically and after its last change", async () => {
    changeLimits({ consumerCheckpointMs: 200 });
    await using db = await open(":memory:", { clock: "virtual", changefeedRetention });
    await using changes = db.changes({ prefix: "n", consumer: "n" });
    await changes.ready;
    await using writes = db.changes({ prefix: "kvorum:consumer:n" });
    await writes.ready;
    const [{ seen }, stored] = [collect(changes), collect(writes)];
    const positions: unknown[] = [];
    for (let round = 0; round < 50; round++) {
      await db.incr("n");
      await db.advance(20);
      positions.push(await db.get("kvorum:consumer:n"));
    }
    await db.advance(200);
    const ids = seen.map(({ id }) => id);
    expect(ids).toHaveLength(50);
    // After a crash, at most 200 ms of changes would be redelivered.
    const repeats = positions.map((position, round) => round - ids.indexOf(position as string));
    expect(Math.min(...repeats)).toBeGreaterThanOrEqual(0);
    expect(Math.max(...repeats)).toBeLessThanOrEqual(10);
    expect(stored.seen.length).toBeLessThanOrEqual(7);
    expect(await db.get("kvorum:consumer:n")).toBe(ids.at(-1));
  });

  test("a consumer survives a flush that deletes its position and lock", async () => {
    await using db = await open(":memory:", { changefeedRetention });
    const changes = db.changes({ consumer: "all" });
    await changes.ready;
    await db.set("1", "x");
    await db.command("FLUSHALL");
    await db.set("2", "x");
    const { seen } = collect(changes);
    await expect.poll(() => db.exists("kvorum:consumer:all"), POLL_OPTIONS).toBe(1);
    await db.set("3", "x");
    const seenNames = (): string[] => seen.map(({ key, event }) => key ?? event);
    await expect.poll(seenNames, POLL_OPTIONS).toEqual(["1", "flushall", "2", "3"]);
  });

  test.each(["reads the flush", "stops", "is busy"])(
    "a consumer stores its position again after a flush if it %s",
    async (action) => {
      await using db = await open(":memory:", { changefeedRetention, clock: "virtual" });
      await using changes = db.changes({ consumer: "all" });
      await changes.ready;
      const position = await db.get("kvorum:consumer:all");
      await db.command("FLUSHALL");
      if (action === "reads the flush") await take(changes, 1);
      else if (action === "stops") await changes.return();
      else await db.advance(5_000);
      await expect.poll(() => db.get("kvorum:consumer:all")).toBe(position);
    },
  );

  test("a restarted consumer finds a flushed position, but not a deleted one", async () => {
    await using db = await open(":memory:", { changefeedRetention });
    const start = async (): Promise<Changes> => {
      const changes = db.changes({ consumer: "all" });
      await changes.ready;
      return changes;
    };
    await db.set("0", "x");
    await (await start()).return();
    await db.set("1", "x");
    await db.command("FLUSHALL");
    await db.set("2", "x");
    const second = await start();
    await setAll(db, "3", "4", "5");
    expect(await take(second, 3)).toEqual(["1", "flushall", "2"]);
    await second.return();
    await db.del("kvorum:consumer:all");
    await using third = await start();
    await db.set("6", "x");
    expect(await take(third, 1)).toEqual(["6"]);
  });
});

describe("over sockets", () => {
  test("a consumer needs the documented permissions, and fails without them", async () => {
    await using owner = await open(":memory:", { listen: { port: 0 }, changefeedRetention });
    const keys = ["%R~user:*", "~kvorum:consumer:*", "~lock:{kvorum:consumer:*"];
    const rights = ["+@read", "+@write", "+@transaction", "+time"];
    await owner.command("ACL", "SETUSER", "ann", "on", ">pw", ...keys, ...rights);
    await using db = await connect(`kvorum://ann:pw@127.0.0.1:${owner.port}`);
    const changes = db.changes({ consumer: "ann" });
    await changes.ready;
    await setAll(owner, "secret", "user:1");
    expect(await take(changes, 1)).toEqual(["user:1"]);
    await owner.command("ACL", "SETUSER", "ann", "-kv.changes");
    await expect(changes.next()).rejects.toMatchObject({ code: "NOPERM" });
    expect(await owner.exists("lock:{kvorum:consumer:ann}")).toBe(0);
  });

  test("fails over from a leaderless node, and throws if all nodes are down", async () => {
    const stuck = createServer((socket) => {
      socket.on("error", () => null);
      socket.on("data", (bytes) => {
        socket.write(bytes.includes("KV.CHANGES") ? "-TRYAGAIN no leader\r\n" : "+OK\r\n");
      });
    });
    onTestFinished(() => void stuck.close());
    await new Promise<void>((resolve) => void stuck.listen(0, "127.0.0.1", resolve));
    const { port } = stuck.address() as { port: number };
    await using owner = await open(":memory:", { listen: { port: 0 }, changefeedRetention });
    await using db = await connect(urlOf(port, owner.port!), { retryMs: 100 });
    const changes = db.changes();
    await changes.ready;
    await owner.set("1", "x");
    expect(await take(changes, 1)).toEqual(["1"]);
    stuck.close();
    await owner.close();
    await expect(changes.next()).rejects.toMatchObject({ code: "UNREACHABLE" });
  });

  test("fails over from a silent node, and loses no change on an idle feed", async () => {
    changeLimits({ feedUnresponsiveMsMax: 30 });
    await using owner = await open(":memory:", { listen: { port: 0 }, changefeedRetention });
    await using first = owner.changes();
    await first.ready;
    await owner.set("1", "x");
    const from = (await next(first)).id;
    const asked: string[] = [];
    const mute = createServer((socket) => {
      socket.on("error", () => null);
      socket.on("data", (bytes) => {
        if (bytes.includes("BLOCK")) asked.push(String(bytes));
        socket.write(bytes.includes("KV.CHANGES") ? "*0\r\n" : "+OK\r\n");
      });
    });
    onTestFinished(() => void mute.close());
    await new Promise<void>((resolve) => void mute.listen(0, "127.0.0.1", resolve));
    const { port } = mute.address() as { port: number };
    await using db = await connect(urlOf(port, owner.port!));
    await using changes = db.changes({ prefix: "n", from });
    const { seen } = collect(changes);
    const keys = ["n1", "n2", "n3"];
    for (const key of keys) {
      // Wait until the client has cycled through all addresses.
      const before = asked.length;
      await expect.poll(() => asked.length, POLL_OPTIONS).toBeGreaterThan(before);
      await owner.set(key, "x");
    }
    await expect.poll(() => seen.map(({ key }) => key), POLL_OPTIONS).toEqual(keys);
    expect(asked[0]).toContain("BLOCK\r\n$2\r\n30\r\n");
  });

  test("delivers each change once and in order when the leader is killed", async () => {
    const cluster = await ProcessCluster.start(lab, {
      flags: ["--changefeed-retention", changefeedRetention],
    });
    const leader = await cluster.leader();
    const ports = [0, 1, 2].map((at) => cluster.nodes[(leader + at) % 3]!.port);
    await using db = await connect(urlOf(...ports));
    const feeds = [db.changes({ prefix: "n" }), db.changes({ prefix: "n", consumer: "n" })];
    await Promise.all(feeds.map(({ ready }) => ready));
    const loops = feeds.map(collect);
    const values = Array.from({ length: 200 }, (_, at) => `${at}`);
    let killed: Promise<unknown> | null = null;
    for (const value of values) {
      if (value === "100") killed = cluster.kill(leader);
      await db.once(value, "SET", "n", value);
    }
    await killed;
    const [plain, named] = loops.map(({ seen }) => seen);
    await expect.poll(() => plain!.map(({ command }) => command![2]), POLL_OPTIONS).toEqual(values);
    // On a slow host, the consumer's lock may expire during the failover. The last second of
    // changes is then redelivered.
    const idsOf = (seen: readonly Change[]): string[] => [...new Set(seen.map(({ id }) => id))];
    await expect.poll(() => idsOf(named!), POLL_OPTIONS).toEqual(idsOf(plain!));
    await expect.poll(() => db.get("kvorum:consumer:n"), POLL_OPTIONS).toBe(plain!.at(-1)!.id);
  });
});
