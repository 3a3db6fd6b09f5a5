// Tests that the lock of an unfinished import also holds for HTTP and for the library.
import { afterAll, expect, test } from "vitest";
import { connect, type Database, open } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const HTTP_PORT_DISTANCE = 2_000;

const lab = new Lab();
afterAll(() => lab.close());

const WRITES: readonly ((db: Database) => Promise<unknown>)[] = [
  (db) => db.set("key", "2"),
  (db) => db.incr("key"),
  (db) => db.del("key"),
  (db) => db.expire("key", 1),
  (db) => db.mset({ key: "2", other: "2" }),
  (db) => db.once("token", "SET", "key", "2"),
  (db) => db.command("FLUSHALL"),
  (db) => db.command("EVAL", "return redis.call('SET', 'key', 2)", 0),
  (db) => db.batch([["SET", "key", "2"]]).then(([reply]) => Promise.reject(reply as Error)),
  (db) => db.transaction(async (tx) => tx.set("key", `${await tx.get("key")}2`)),
  (db) => db.list("list").take({ waitMs: 60_000 }),
  (db) => db.prefix("k").delete(),
  (db) => db.queue("mail").add({}),
  (db) => db.lock("report"),
  (db) => db.limit("key", { count: 1, perMs: 1_000 }),
];

test.each(["embedded", "remote"])("the %s library obeys the lock", async (kind) => {
  await using embedded = await open(":memory:", { listen: { port: 0 } });
  await using remote = await connect(`kvorum://127.0.0.1:${embedded.port}`);
  const db = kind === "embedded" ? embedded : remote;
  await db.set("key", "1");

  await remote.command("KV.IMPORT", "LOCK", "ALL");
  await expect(embedded.get("key")).rejects.toMatchObject({ code: "LOADING" });
  expect(() => embedded.getSync("key")).toThrow(/^LOADING an import/);

  await remote.command("KV.IMPORT", "LOCK", "ALL", "READABLE");
  await expect(db.command("KV.IMPORT", "WRITE")).rejects.toThrow(/connection/);
  for (const write of WRITES) await expect(write(db)).rejects.toMatchObject({ code: "READONLY" });
  expect([await db.get("key"), await db.command("DBSIZE")]).toEqual(["1", 1]);
  expect(embedded.getSync("key")).toBe("1");

  await remote.command("KV.IMPORT", "UNLOCK", "ALL");
  expect(await db.incr("key")).toBe(2);
});

test("HTTP requests obey the lock", async () => {
  const server = await KvorumServer.start(lab, { fsync: "no", http: true });
  const importer = await server.connect();
  const send = async (method: string, path: string, body?: unknown): Promise<string> => {
    const url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}${path}`;
    const response = await fetch(url, { method, body: JSON.stringify(body) });
    return `${response.status} ${await response.text()}`;
  };
  const set = ["SET", "key", "2"];
  await importer.call("SET", "key", 1);

  await importer.call("KV.IMPORT", "LOCK", "ALL");
  for (const path of ["/v1/keys/key", "/v1/keys"])
    expect(await send("GET", path)).toMatch(/^503 .*LOADING/);

  await importer.call("KV.IMPORT", "LOCK", "ALL", "READABLE");
  expect(await send("POST", "/v1/command", { command: ["KV.IMPORT", "WRITE"] })).toMatch(/^400 /);
  for (const [method, path, body] of [
    ["PUT", "/v1/keys/key", 2],
    ["PUT", "/v1/keys/key?db=3", 2],
    ["PATCH", "/v1/keys/key", { increment: 1 }],
    ["DELETE", "/v1/keys/key"],
    ["POST", "/v1/prefix", { action: "delete", prefix: "k" }],
    ["POST", "/v1/command", { command: set }],
    ["POST", "/v1/transaction", { commands: [set] }],
    ["PATCH", "/v1/queues/mail", { isPaused: true }],
  ] as const)
    expect(await send(method, path, body), `${method} ${path}`).toMatch(/^503 .*READONLY/);
  expect(await send("POST", "/v1/batch", { commands: [set] })).toContain("READONLY");
  expect(await send("GET", "/v1/keys/key")).toBe("200 1");

  await importer.call("KV.IMPORT", "UNLOCK", "ALL");
  expect(await send("PUT", "/v1/keys/key", 2)).toBe("204 ");
  await server.stop();
});
