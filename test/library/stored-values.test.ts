// Sends arbitrary JavaScript values through every call that stores one. Each must be read back
// equal, or be rejected with nothing written.
import { Store } from "express-session";
import * as fc from "fast-check";
import { promisify } from "node:util";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { sessionStore } from "../../src/adapters/express-session.ts";
import { KvorumStore } from "../../src/adapters/keyv.ts";
import { kvorumDriver } from "../../src/adapters/unstorage.ts";
import { connect, type Database, type EmbeddedDatabase, open } from "../../src/index.ts";
import { propertyRuns } from "../support/scale.ts";

const REJECTED = Symbol("rejected");
const BINARY = Buffer.from([0xff, 0, 0xc3]);
const TRAPS = [
  ...[undefined, null, NaN, -0, Infinity, -Infinity, 2 ** 60, 1e21, 2n ** 63n, true, "", "\ufeffa"],
  ...["\ud83d", `${"a".repeat(50)}\udc00`, "\ufffd", "__proto__", '"12345678901234567890', BINARY],
  ...[
    new Float32Array([0.5, 2]),
    new BigInt64Array([2n ** 62n]),
    new ArrayBuffer(2),
    new Date(NaN),
  ],
  ...[JSON.parse('{"__proto__":{"a":1}}'), Symbol("s"), () => 1, /a/, new Error("e"), [[]]],
];
const leaves = fc.oneof(
  fc.constantFrom(...TRAPS),
  fc.string({ unit: "binary" }),
  fc.double(),
  fc.integer(),
  fc.bigInt(),
  fc.uint8Array(),
);
const values = fc.oneof(
  leaves,
  fc.anything({
    key: fc.oneof(fc.string({ unit: "binary" }), fc.constantFrom("__proto__", "constructor")),
    values: [leaves],
    maxDepth: 2,
    maxKeys: 3,
    withBoxedValues: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withNullPrototype: true,
    withSparseArray: true,
    withTypedArray: true,
  }),
);

/** The bytes that must be stored for a key or value, in hexadecimal. */
function asWord(value): string | typeof REJECTED {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("hex");
  if (Number.isInteger(value)) return asWord(BigInt(value));
  const isNumber = typeof value === "bigint" || (typeof value === "number" && !Number.isNaN(value));
  if (!isNumber && (typeof value !== "string" || /\p{Surrogate}/u.test(value))) return REJECTED;
  return Buffer.from(String(value)).toString("hex");
}

/** What a read must return for a value that was stored as JSON. */
function asJson(value): unknown {
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? REJECTED : value.toISOString();
  if (Buffer.isBuffer(value)) return value.toJSON();
  if (typeof value === "bigint") return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (typeof value === "number") return Number.isFinite(value) ? value : REJECTED;
  if (value === null || typeof value === "string" || typeof value === "boolean") return value;
  if (Array.isArray(value) || ArrayBuffer.isView(value)) {
    const items = Array.from(value as unknown[], asJson);
    return items.includes(REJECTED) ? REJECTED : items;
  }
  if (!isPlain(value)) return REJECTED;
  const defined = Object.entries(value).filter(([, member]) => member !== undefined);
  const members = defined.map(([name, member]) => [name, asJson(member)]);
  return members.flat().includes(REJECTED) ? REJECTED : Object.fromEntries(members);
}

function isPlain(value): boolean {
  if (typeof value !== "object" || value === null) return false;
  return [null, Object.prototype].includes(Object.getPrototypeOf(value));
}

/** Compares with a member named `constructor` or `__proto__` as with any other. */
function entriesIn(value): unknown {
  if (Array.isArray(value)) return value.map(entriesIn);
  return isPlain(value) ? { members: entriesIn(Object.entries(value)) } : value;
}

const first = async (iterable: AsyncIterable<unknown>): Promise<unknown> => {
  for await (const item of iterable) return item;
  return undefined;
};

/** A write, and the read that returns its value. Those with `tx` also run in a transaction. */
type Case = [name: string, write: (db, value) => unknown, read: (db) => Promise<unknown>];

const get = (db) => db.get("k");
const onlyKey = (db) => first(db.scan());
const inHash = (db) => db.hash("k").get("f");
const inList = async (db) => (await db.list("k").range())[1];
const inStream = async (db) => (await db.stream("k").range())[0].fields.get("f");
const inSortedSet = async (db) => (await db.sortedSet("k").top(1))[0].item;
const SCRIPT = "redis.call('SET', KEYS[1], ARGV[1])";
let tokens = 0;

const WORDS_ALSO_IN_TX: Case[] = [
  ["set", (db, v) => db.set("k", v), get],
  ["a key of set", (db, v) => db.set(v, "v"), onlyKey],
  ["mset", (db, v) => db.mset({ other: 1, k: v }), get],
  ["a key of mset", (db, v) => db.mset(new Map([[v, 1]])), onlyKey],
  ["a key of a handle", (db, v) => db.list(v).push(1), onlyKey],
  ["hash.set", (db, v) => db.hash("k").set({ f: v === undefined ? null : v }), inHash],
  [
    "a field of hash.set",
    (db, v) => db.hash("k").set(new Map([[v, 1]])),
    async (db) => [...(await db.hash("k").all()).keys()][0],
  ],
  ["list.push", (db, v) => db.list("k").push("a", v), inList],
  ["list.unshift", (db, v) => db.list("k").unshift(v, "a"), inList],
  [
    "members.add",
    (db, v) => db.members("k").add(v),
    async (db) => [...(await db.members("k").all())][0],
  ],
  ["sortedSet.add", (db, v) => db.sortedSet("k").add(new Map([[v, 1]])), inSortedSet],
  ["sortedSet.incr", (db, v) => db.sortedSet("k").incr(v), inSortedSet],
  ["stream.append", (db, v) => db.stream("k").append({ f: v }), inStream],
];
const WORDS: Case[] = [
  ["command", (db, v) => db.command("set", "k", v), (db) => db.command("GET", "k")],
  ["commandBytes", (db, v) => db.commandBytes("SET", "k", v), (db) => db.getBytes("k")],
  [
    "once",
    (db, v) => db.once(`t${tokens++}`, "SET", "k", v),
    async (db) => (await db.mget(["k"]))[0],
  ],
  [
    "batch",
    (db, v) =>
      db.batch([
        ["SET", "a", 1],
        ["CLUSTER", "SLOTS"],
        ["SET", "k", v],
      ]),
    get,
  ],
  [
    "an atomic batch",
    (db, v) =>
      db.batch(
        [
          ["SET", "a", 1],
          ["SET", "k", v],
        ],
        { atomic: true },
      ),
    get,
  ],
  ["tx.write", (db, v) => db.transaction((tx) => tx.write("SET", "k", v)), get],
  ["script", (db, v) => db.script(SCRIPT)({ keys: "k", args: [v] }), (db) => first(db.watch("k"))],
  ["script.once", (db, v) => db.script(SCRIPT).once(`t${tokens++}`, { keys: "k", args: [v] }), get],
  [
    "Keyv",
    (db, v) => new KvorumStore(db).set("keyv:k", v),
    (db) => new KvorumStore(db).get("keyv:k"),
  ],
  ["unstorage", (db, v) => kvorumDriver(db).setItem("k", v), (db) => kvorumDriver(db).getItem("k")],
  [
    "unstorage, raw",
    (db, v) => kvorumDriver(db).setItemRaw("k", v),
    (db) => kvorumDriver(db).getItemRaw("k"),
  ],
];

const inQueue = async (db) => (await db.queue("q").list("waiting")).at(-1).data;
const sessions = (db, method) => promisify(sessionStore({ Store }, db)[method]);
const JSON_ALSO_IN_TX: Case[] = [
  ["json.set", (db, v) => db.json("k").set(v), (db) => db.json("k").get()],
  [
    "json.set at a path",
    (db, v) => db.json("d").at("a").set(v, { ttlMs: 60_000 }),
    (db) => db.json("d").at("a").get(),
  ],
  [
    "json.merge",
    (db, v) => db.json("d").merge({ a: [v] }),
    async (db) => (await db.json("d").select(".a[0]"))[0],
  ],
  ["json.push", (db, v) => db.json("d").at("a").push(1, v), (db) => db.json("d").at("a").pop()],
  ["queue.add", (db, v) => db.queue("q").add(v), inQueue],
  ["queue.addAll", (db, v) => db.queue("q").addAll([{ data: 1 }, { data: v }]), inQueue],
];
const JSON_VALUES: Case[] = [
  [
    "a session",
    (db, v) => sessions(db, "set")("id", { cookie: {}, list: [v] }),
    async (db) => (await sessions(db, "get")("id")).list[0],
  ],
];

const SCORE: Case = [
  "a score",
  (db, v) => db.sortedSet("k").add({ m: v }),
  (db) => db.sortedSet("k").score("m"),
];

const FIELDS: Case = [
  "a collection of fields",
  (db, v) => db.hash("k").set(v),
  (db) => db.hash("k").all(),
];

function withTransactions(cases: Case[]): Case[] {
  const inTransaction = ([name, write, read]: Case): Case => [
    `${name} in a transaction`,
    (db, value) => db.transaction((tx) => void write(tx, value)),
    read,
  ];
  return [...cases, ...cases.map(inTransaction)];
}

describe.each(["open", "connect", "connect with retryWrites and a cache"])("%s", (kind) => {
  let node: EmbeddedDatabase;
  let db: Database;
  beforeAll(async () => {
    node = await open(":memory:", { listen: { port: 0 } });
    const options = kind === "connect" ? {} : { retryWrites: true, cache: { bytes: 100_000 } };
    db = kind === "open" ? node : await connect(`kvorum://127.0.0.1:${node.port}`, options);
  });
  beforeEach(async () => void (await db.command("FLUSHALL")));
  afterAll(async () => {
    await db.close();
    await node.close();
  });

  /** @param check Gets a value, and a function that writes it and resolves with any error code. */
  async function forAll(write: Case[1], check: (value, attempt) => Promise<void>): Promise<void> {
    const property = fc.property(values, async (value) => {
      await db.del((await db.commandBytes("KEYS", "*")) as Buffer[]);
      const attempt = async () => {
        // A call in flight shows that a rejection leaves the shared connection alone.
        const other = db.exists("none");
        const outcome = await Promise.allSettled([(async () => write(db, value))()]);
        expect(await other).toBe(0);
        return outcome[0].status === "fulfilled" ? null : (outcome[0].reason.code ?? outcome[0]);
      };
      await check(value, attempt);
    });
    const examples = TRAPS.map((trap): [unknown] => [trap]);
    await fc.assert(property, { ...propertyRuns(TRAPS.length + 40), examples });
  }

  test.each([...withTransactions(WORDS_ALSO_IN_TX), ...WORDS])("%s", (_name, write, read) =>
    forAll(write, async (value, attempt) => {
      const expected = asWord(value);
      expect(await attempt()).toBe(expected === REJECTED ? "BAD_CALL" : null);
      const isEmpty = (await db.command("DBSIZE")) === 0;
      expect(isEmpty ? REJECTED : asWord(await read(db))).toBe(expected);
      expect(isEmpty).toBe(expected === REJECTED);
    }),
  );

  test.each([...withTransactions(JSON_ALSO_IN_TX), ...JSON_VALUES])("%s", (name, write, read) =>
    forAll(write, async (value, attempt) => {
      await db.json("d").set({ a: [] });
      const expected = asJson(value);
      const text = JSON.stringify(expected, (_, part) => (typeof part === "bigint" ? 0 : part));
      // The server rejects an unpaired surrogate in a document.
      const isRefused = name.startsWith("json") && /\\ud[89a-f]/.test(text ?? "");
      const code = await attempt();
      expect(code).toBe(expected === REJECTED ? "BAD_CALL" : isRefused ? "ERR" : null);
      const stored =
        code === null ? await read(db) : [await db.command("DBSIZE"), await db.json("d").get()];
      expect(entriesIn(stored)).toEqual(entriesIn(code === null ? expected : [1, { a: [] }]));
    }),
  );

  test.each(withTransactions([SCORE]))("%s", (_name, write, read) =>
    forAll(write, async (value, attempt) => {
      const isScore = typeof value === "number" && !Number.isNaN(value);
      expect(await attempt()).toBe(isScore ? null : "BAD_CALL");
      expect(await read(db)).toBe(isScore ? value + 0 : null);
    }),
  );

  test.each(withTransactions([FIELDS]))("%s", (_name, write, read) =>
    forAll(write, async (value, attempt) => {
      const given =
        value instanceof Map ? [...value] : isPlain(value) ? Object.entries(value) : null;
      const encode = (fields) => fields.map((field) => field.map(asWord));
      const words = given && encode(given.filter(([, each]) => each !== undefined));
      const isValid = words !== null && !words.flat().includes(REJECTED);
      expect(await attempt()).toBe(isValid ? null : "BAD_CALL");
      expect(new Map(encode([...(await read(db))]))).toEqual(new Map(isValid ? words : []));
    }),
  );

  test("a published message, and the data and progress that a worker sees", async () => {
    await using messages = db.subscribe("c");
    await messages.ready;
    await forAll(
      (_db, value) => db.publish("c", value),
      async (value, attempt) => {
        const expected = asWord(value);
        expect(await attempt()).toBe(expected === REJECTED ? "BAD_CALL" : null);
        if (expected === REJECTED) await db.publish("c", "instead");
        const { text } = (await messages.next()).value!;
        expect(asWord(text)).toBe(expected === REJECTED ? asWord("instead") : expected);
      },
    );
    const queue = db.queue("q");
    await queue.add({ id: 2n ** 64n });
    for await (const job of queue.work()) {
      expect(job.data).toEqual({ id: 2n ** 64n });
      await forAll(
        (_db, value) => job.progress(value),
        async (value, attempt) => {
          const expected = asJson(value);
          expect(await attempt()).toBe(expected === REJECTED ? "BAD_CALL" : null);
          const stored = entriesIn(await queue.progress(job.id));
          expect(stored).toEqual(expected === REJECTED ? undefined : entriesIn(expected));
        },
      );
      break;
    }
  });

  test("what a read returns can be written back unchanged", async () => {
    await db.command("HSET", "hash", "__proto__", "a", "bytes", BINARY);
    await db.command("ZADD", "zset", "inf", "a", "-inf", BINARY, 0.1, "__proto__");
    await db.command("XADD", "stream", "*", BINARY, BINARY, "__proto__", 1);
    const text =
      '{"id":1234567890123456789,"__proto__":{"n":[-9007199254740993,"1234567890123456789"]}}';
    await db.command("JSON.SET", "json", "$", text);
    await db.hash("hash2").set(await db.hash("hash").all());
    await db.hash("hash3").set(await db.hash("hash").toObject());
    await db.sortedSet("zset2").add(await db.sortedSet("zset").range());
    await db.stream("stream2").append((await db.stream("stream").range())[0]!.fields);
    await db.json("json2").set(await db.json("json").get());
    const hash = [Buffer.from("__proto__"), Buffer.from("a"), Buffer.from("bytes"), BINARY];
    expect(await db.commandBytes("HGETALL", "hash2")).toEqual(hash);
    expect(await db.commandBytes("HGETALL", "hash3")).toEqual(hash);
    expect(await db.command("ZRANGE", "zset2", 0, -1, "WITHSCORES")).toEqual([
      BINARY,
      "-inf",
      "__proto__",
      "0.1",
      "a",
      "inf",
    ]);
    expect(await db.command("XRANGE", "stream2", "-", "+")).toEqual([
      [expect.any(String), [BINARY, BINARY, "__proto__", "1"]],
    ]);
    expect(await db.command("JSON.GET", "json2")).toBe(text);
    expect(await db.json("json").at("id").incr(2n)).toBe(1234567890123456791n);
    expect(await db.incr("count", await db.incr("count", 2n ** 60n + 1n))).toBe(2n ** 61n + 2n);
  });

  test("a buffer that is reused after the call does not change what is stored", async () => {
    const buffer = Buffer.from("1");
    const writes = [db.set("a", buffer), db.batch([["SET", "b", buffer]], { atomic: true })];
    buffer.write("2");
    await db.transaction((tx) => {
      tx.set("c", buffer);
      buffer.write("3");
    });
    await Promise.all(writes);
    expect(await db.mget(["a", "b", "c"])).toEqual(["1", "1", "2"]);
  });

  test("JSON rejects a cycle and hidden data, and names the place", async () => {
    const cycle: unknown[] = [];
    cycle.push({ next: cycle });
    await expect(db.json("k").set(cycle)).rejects.toThrow('a circular reference at $[0]["next"]');
    class Hidden {
      get amount() {
        return 5;
      }
    }
    await expect(db.json("k").set([new Hidden()])).rejects.toThrow("without public fields at $[0]");
  });

  test("an index outside a JSON array selects no element", async () => {
    const list = db.json<number[]>("k");
    await list.set([1, 2, 3, 4]);
    expect([await list.at(-5).get(), await list.at(-5).del()]).toEqual([undefined, false]);
    await expect(list.at(-5).set(0)).rejects.toMatchObject({ code: "ERR" });
    expect([await list.pop(4), await list.pop(-5)]).toEqual([undefined, undefined]);
    await db.transaction((tx) => tx.json("k").pop(9));
    await list.at(-4).set(0);
    expect([await list.at(-2).get(), await list.pop(1), await list.get()]).toEqual([
      3,
      2,
      [0, 3, 4],
    ]);
  });

  test("stream.range returns the whole stream", async () => {
    await db.batch(Array.from({ length: 1_001 }, () => ["XADD", "k", "*", "f", 1]));
    expect(await db.stream("k").range()).toHaveLength(1_001);
  });
});
