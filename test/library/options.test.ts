// Tests how library calls treat options that they do not have, and the Redis spellings of `set`.
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { afterAll, expect, test } from "vitest";
import { sessionStore } from "../../src/adapters/express-session.ts";
import { KvorumStore } from "../../src/adapters/keyv.ts";
import { kvorumDriver } from "../../src/adapters/unstorage.ts";
import { connect, open } from "../../src/index.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();
const db = await open(lab.freshDirectory("options"), { listen: { port: 0 } });
const url = `kvorum://127.0.0.1:${db.port}`;
const queue = db.queue("mail");
afterAll(async () => {
  await db.close();
  await lab.close();
});

async function failJob(options): Promise<void> {
  await db.queue("failing").add(1);
  for await (const job of db.queue("failing").work()) return job.fail("no", options);
}

test.each<[string, string, string, (options: object) => unknown]>([
  ["set", "ttl", '"ttlMs"', (o) => db.set("k", "v", o)],
  ["tx.set", "expire", '"ttlMs"', (o) => db.transaction(async (tx) => tx.set("k", "v", o))],
  ["json.set", "ttl", '"ttlMs"', (o) => db.json("doc").set(1, o)],
  ["batch", "atomc", '"atomic"', (o) => db.batch([["PING"]], o)],
  ["queue", "tries", '"attempts"', (o) => db.queue("a", o)],
  ["transaction", "tries", '"attempts"', (o) => db.transaction(async () => {}, o)],
  ["script", "readonly", '"readOnly"', (o) => db.script("return 1", o)],
  ["scan", "pattern", '"match"', (o) => db.scan(o).next()],
  ["prefix.count", "dryRun", "cursor", (o) => db.prefix("k").count(o)],
  ["prefix.measure", "dryRun", "cursor", (o) => db.prefix("k").measure(o)],
  ["list.take", "timeout", '"waitMs"', (o) => db.list("l").take({ ...o, waitMs: 1 })],
  ["stream.after", "limit", '"count"', (o) => db.stream("s").after("0", { ...o, waitMs: 1 })],
  ["subscribe", "ongap", '"onGap"', (o) => db.subscribe("c", o).return()],
  ["watch", "maxAge", '"maxAgeMs"', (o) => db.watch("k", o).return()],
  ["changes", "form", '"from"', (o) => db.changes(o).return()],
  ["lock", "ttl", '"ttlMs"', async (o) => (await db.lock("a", o)).release()],
  ["limit", "duration", '"perMs"', (o) => db.limit("r", { ...o, count: 1, perMs: 1 })],
  ["queue", "retries", '"attempts"', (o) => db.queue("a", o)],
  ["add", "jobId", "option key", (o) => queue.add(1, o)],
  ["addAll", "priority", "BullMQ", (o) => queue.addAll([{ ...o, data: 1 }])],
  ["list", "limit", '"count"', (o) => queue.list("failed", o)],
  ["work", "limiter", "BullMQ", (o) => queue.work(() => {}, o)[Symbol.asyncDispose]()],
  ["job.fail", "retries", '"retry"', failJob],
  ["backup", "force", "force", (o) => db.backup(lab.freshDirectory("copy"), o)],
  ["open", "fsnyc", '"fsync"', async (o) => (await open(":memory:", o)).close()],
  ["connect", "timeout", '"connectTimeoutMs"', async (o) => (await connect(url, o)).close()],
  ["Keyv", "nameSpace", '"namespace"', (o) => new KvorumStore(db, o)],
  ["unstorage", "ttl", '"ttlMs"', (o) => kvorumDriver(db, o)],
  ["sessions", "ttl", '"ttlMs"', (o) => sessionStore({ Store: Object }, db, o)],
])("%s rejects the option %s, and suggests %s", async (_call, name, advice, run) => {
  await run({ [name]: undefined });
  await expect(async () => run({ [name]: 1 })).rejects.toMatchObject({
    code: "BAD_CALL",
    message: expect.stringContaining(advice),
  });
});

test.each([
  [[{ EX: 0 }]],
  [[{ ex: -5 }]],
  [[{ PX: -0.5 }]],
  [[{ PX: NaN }]],
  [[{ EX: "soon" }]],
  [[{ EXAT: -1 }]],
  [[{ PXAT: 0 }]],
  [[{ expiration: { type: "EX", value: 0 } }]],
  [["EX", 0]],
  [["PX"]],
  [[{ ttlMs: 0 }]],
  [[{ ttlMs: NaN }]],
  [[{ ttlMs: null }]],
  [[{ ttlMs: "60" }]],
  [[{ EX: null }]],
  [[{ PX: false }]],
  [[{ EX: 60, ttlMs: 9 }]],
  [[{ keepTtl: true, EX: 60 }]],
  [[{ ifAbsent: true, XX: true }]],
  [[{ ifAbsent: "yes" }]],
  [[{ ifEquals: null }]],
  [[{ expiration: { type: "EX", seconds: 5 } }]],
  [[{ condition: "IFEQ" }]],
  [["EX", 60, "GET"]],
  [[60]],
  [[undefined, { ttlMs: 5 }]],
])("set rejects the options %j", async (options) => {
  await expect(db.set("untimed", "v", ...options)).rejects.toMatchObject({ code: "BAD_CALL" });
  const inTransaction = db.transaction(async (tx) => tx.set("untimed", "v", ...options));
  await expect(inTransaction).rejects.toMatchObject({ code: "BAD_CALL" });
  expect(await db.exists("untimed")).toBe(0);
});

test.each<[string, () => Promise<unknown>]>([
  ["Keyv", () => new KvorumStore(db).set("timeless", "v", NaN)],
  ["an item of unstorage", () => kvorumDriver(db).setItem("timeless", "v", { ttl: NaN })],
  [
    "the driver of unstorage",
    async () => kvorumDriver(db, { ttlMs: NaN }).setItem("timeless", "v"),
  ],
  ["json.set", () => db.json("timeless").set(1, { ttlMs: NaN })],
])("%s rejects a TTL of NaN", async (_name, write) => {
  await expect(write()).rejects.toMatchObject({ code: "BAD_CALL" });
  expect(await db.command("KEYS", "*timeless*")).toEqual([]);
});

test.each([
  [[{ EX: 60 }], 60_000],
  [[{ ex: 0.5 }], 500],
  [[{ PX: 700 }], 700],
  [["EX", 60], 60_000],
  [["px", "700", "XX"], 700],
  [[{ condition: "XX", expiration: { type: "EX", value: 2 } }], 2_000],
  [[{ KEEPTTL: true }], 5],
  [[{ EX: undefined, NX: false }], Infinity],
])("set with %j leaves a TTL of %d ms", async (options, ttlMs) => {
  await using timed = await open(":memory:", { clock: "virtual" });
  await timed.set("k", "old", { ttlMs: 5 });
  await timed.set("k", "new", ...options);
  expect([await timed.get("k"), await timed.ttl("k")]).toEqual(["new", ttlMs]);
});

test.each([
  [{ NX: true }, [true, false]],
  ["NX", [true, false]],
  ["nx", [true, false]],
  [{ nx: true }, [true, false]],
  [{ xx: true }, [false, false]],
  [{ ifAbsent: true }, [true, false]],
  [{ XX: true }, [false, false]],
  ["XX", [false, false]],
])("two writes of a new key with %j return %j", async (option, results) => {
  await db.del("text", "json");
  expect([await db.set("text", 1, option), await db.set("text", 2, option)]).toEqual(results);
  const json = db.json("json");
  expect([await json.set(1, option), await json.set(2, option)]).toEqual(results);
});

const index = db.index("i", { on: "json", prefix: "p:", fields: { n: "number" } });

test.each<[string, () => unknown]>([
  ['Did you mean "password"?', () => open(":memory:", { listen: { port: 0, requirepass: "x" } })],
  ["not a URL", () => open(url)],
  ['Did you mean "servername"?', () => connect(url, { tls: { serverName: "x" } })],
  ["ca must be PEM", () => connect(url, { tls: { ca: "" } })],
  ["tls must be an object", () => connect(url, { tls: true })],
  ['Did you mean "tls"?', () => connect(url, { ssl: {} })],
  ['Pass the option "tls"', () => connect(`${url}?ssl=true`)],
  ['parameter "password". Use the form', () => connect(`${url}/0?password=secret`)],
  ['Did you mean "maxAgeMs"?', () => connect(url, { cache: { bytes: 1, maxAge: 1 } })],
  ['requires read: "near"', () => connect(url, { maxAgeMs: 5 })],
  ["retryWrites must be true or false", () => connect(url, { retryWrites: "true" })],
  ['Did you mean "match"?', () => db.scan({ MATCH: "tmp:*" }).next()],
  ["must be an object, not this string", () => db.scan("tmp:*").next()],
  ["must be an object, not a Promise", () => db.scan(Promise.resolve({ match: "a" })).next()],
  ["atomic must be true or false", () => db.batch([["PING"]], { atomic: 1 })],
  ['no option "keyFile"', () => db.backup(lab.freshDirectory("plain"), { keyFile: "key" })],
  ["takes an object or a Map", () => db.mset(["k", "v"])],
  ["hash.set takes at most one argument", () => db.hash("h").set("name", "Ann")],
  ["list.pop takes no arguments", () => db.list("l").pop(5)],
  ["waitMs must be a number of 0 or more", () => db.list("l").take({ waitMs: -1 })],
  ["min must be a number", () => db.sortedSet("z").delRange({ min: null })],
  ["the name of a lock", () => db.lock(undefined)],
  ["the argument of at", () => db.json("doc").at(undefined)],
  ['no option "ifabsent"', () => db.json("doc").set(1, "ifabsent")],
  ["cannot be combined", () => db.json("doc").set(1, { ifAbsent: true, XX: true })],
  ["cannot be combined", () => failJob({ retry: false, delayMs: 5 })],
  ["at must be a Date or a number", () => queue.add(1, { at: null })],
  ["channels must be an array", () => db.subscribe({ channels: "news" })],
  ["descending needs sortBy", () => index.search({ descending: true })],
  ['no option "gte"', () => index.search({ where: { n: { gte: 1 } } })],
  ["the database of KvorumStore", () => new KvorumStore(url)],
])("a call is rejected with: %s", async (text, run) => {
  await expect(async () => run()).rejects.toMatchObject({
    code: "BAD_CALL",
    message: expect.stringContaining(text),
  });
});

test("the option tls never sends anything in clear text", async () => {
  let received = "";
  const server = createServer((socket) => {
    socket.once("data", (data) => {
      received += data.toString("latin1");
      socket.destroy();
    });
  });
  lab.onClose(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const connecting = connect(`kvorum://ann:secret@127.0.0.1:${port}`, { tls: {}, retryMs: 0 });
  await expect(connecting).rejects.toMatchObject({ code: "UNREACHABLE" });
  // A TLS handshake record starts with this byte.
  expect([received[0], received.includes("secret")]).toEqual(["\x16", false]);
});
