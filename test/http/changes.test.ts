// Tests the change feed as server-sent events, including the consumer's permissions and
// backpressure.
import { type IncomingMessage, request } from "node:http";
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect, type Database } from "../../src/index.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { defaultShards } from "../support/sharded-mode.ts";

const HTTP_PORT_DISTANCE = 2_000;
const POLL_OPTIONS = { timeout: 30_000, interval: 10 };

const tagOf = (key: unknown): number => Number(/\{(\d)\}/.exec(String(key))?.[1]);

const lab = new Lab();
let server: KvorumServer;
let db: Database;
let url = "";

beforeAll(async () => {
  server = await KvorumServer.start(lab, { fsync: "no", http: true });
  url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}`;
  db = await connect(`kvorum://127.0.0.1:${server.port}`);
});
afterAll(async () => {
  await db.close();
  await lab.close();
});

interface ServerSentEvent {
  readonly type: string;
  readonly id: string | undefined;
  readonly data: Readonly<Record<string, unknown>>;
}

/** A stream of server-sent events. The response is read only as far as events are requested. */
class EventStream {
  readonly #response: IncomingMessage;
  readonly #chunks: AsyncIterator<string>;
  #text = "";

  private constructor(answer: IncomingMessage) {
    this.#response = answer;
    this.#chunks = answer.setEncoding("utf8")[Symbol.asyncIterator]();
  }

  static async open(query: string, headers: Record<string, string> = {}): Promise<EventStream> {
    const answer = await new Promise<IncomingMessage>((resolve, reject) => {
      request(`${url}/v1/changes?${query}`, { headers }, resolve).on("error", reject).end();
    });
    const kind = `${answer.statusCode} ${answer.headers["content-type"]}`;
    if (kind !== "200 text/event-stream") throw new Error(`no stream, but ${kind}`);
    return new EventStream(answer);
  }

  /** Returns the next event, or null if the stream has ended. */
  async next(): Promise<ServerSentEvent | null> {
    while (!this.#text.includes("\n\n")) {
      const piece = await this.#chunks.next();
      if (piece.done === true) return null;
      this.#text += piece.value;
    }
    const text = this.#text.slice(0, this.#text.indexOf("\n\n"));
    this.#text = this.#text.slice(text.length + 2);
    const field = (name: string): string | undefined =>
      new RegExp(`^${name}: (.*)`, "m").exec(text)?.[1];
    return { type: field("event") ?? "message", id: field("id"), data: JSON.parse(field("data")!) };
  }

  /**
   * Reads `count` events, skipping position events. Returns the key of each, or else its event name
   * or error code.
   */
  async take(count: number): Promise<unknown[]> {
    const seen: unknown[] = [];
    while (seen.length < count) {
      const { type, data } = (await this.next())!;
      if (type !== "position") seen.push(data["key"] ?? data["event"] ?? data["code"]);
    }
    return seen;
  }

  [Symbol.dispose](): void {
    this.#response.destroy();
  }
}

async function failureOf(query: string, headers = {}): Promise<Record<string, string | number>> {
  const answer = await fetch(`${url}/v1/changes?${query}`, { headers });
  return (await answer.json()) as Record<string, string | number>;
}

async function readers(): Promise<number> {
  return String(await db.command("CLIENT", "LIST")).split("cmd=kv.changes").length - 1;
}

test("returns 409 until retention is enabled", async () => {
  expect(await failureOf("")).toMatchObject({ status: 409, code: "NOFEED" });
  await db.command("CONFIG", "SET", "changefeed-retention", "256mb");
  expect((await fetch(`${url}/v1/changes`, { method: "HEAD" })).status).toBe(200);
});

test("filters by binary prefix and database, and resumes from Last-Event-ID", async () => {
  using stream = await EventStream.open("prefix=a%FF&db=1");
  const begun = (await stream.next())!;
  expect(begun).toEqual({ type: "position", id: begun.data["id"], data: { id: begun.id } });
  for (const path of ["a%FF0", "a1?db=1", "a%FF1?db=1", "a%FF2?db=1"]) {
    await fetch(`${url}/v1/keys/${path}`, { method: "PUT", body: "x" });
  }
  const { id, type, data } = (await stream.next())!;
  const key = { base64: "Yf8x" };
  const version = expect.stringMatching(/^\d+\.\d+$/);
  const change = { id, event: "set", database: 1, key, command: ["SET", key, "x"], version };
  expect([type, data]).toEqual(["message", { ...change, more: false }]);
  const query = `prefix=a%FF&db=1&from=${begun.id}`;
  using again = await EventStream.open(query);
  expect(await again.take(1)).toEqual([key]);
  using later = await EventStream.open(query, { "last-event-id": id! });
  expect(await later.take(1)).toEqual([{ base64: "Yf8y" }]);
});

test("410 reports the oldest position, and copy=yes sends a snapshot instead", async () => {
  await db.set("b:1", "x");
  using stream = await EventStream.open("prefix=b:");
  const from = (await stream.next())!.id!.replace(/^\d+/, "1000");
  const failure = await failureOf("prefix=b:", { "last-event-id": from });
  expect(failure).toMatchObject({ status: 410, code: "TOOOLD" });
  using kept = await EventStream.open(`prefix=b:&from=${failure["oldest"]}`);
  expect(await kept.take(1)).toEqual(["b:1"]);
  using copy = await EventStream.open(`prefix=b:&copy=yes&from=${from}`);
  expect(await copy.take(3)).toEqual(["reset", "b:1", "copied"]);
  for (const query of ["from=yesterday", "from=", "copy=perhaps", "db=16", "prefix=%F"]) {
    expect([query, (await failureOf(query))["status"]]).toEqual([query, 400]);
  }
});

test("applies the consumer's current permissions, and ends on logout", async () => {
  const change = (...rules: string[]): Promise<unknown> =>
    db.command("ACL", "SETUSER", "ann", ...rules);
  const write = async (): Promise<void> => {
    for (const key of ["c:1", "c:2", "c:3"]) await db.set(key, "x");
  };
  await change("on", ">pw", "~c:2", "+@read");
  const body = JSON.stringify({ user: "ann", password: "pw" });
  const login = await fetch(`${url}/v1/login`, { method: "POST", body });
  const headers = { authorization: `Bearer ${((await login.json()) as { token: string }).token}` };
  using stream = await EventStream.open("prefix=c:", headers);
  await write();
  expect(await stream.take(1)).toEqual(["c:2"]);
  await change("resetkeys", "~c:1");
  await write();
  expect(await stream.take(1)).toEqual(["c:1"]);
  await change("-kv.changes");
  await write();
  expect([await stream.take(1), await stream.next()]).toEqual([["NOPERM"], null]);
  expect(await failureOf("", headers)).toMatchObject({ status: 403, right: "kv.changes" });
  await change("+kv.changes");
  using second = await EventStream.open("prefix=c:", headers);
  await fetch(`${url}/v1/login`, { method: "DELETE", headers });
  await write();
  expect([await second.take(1), await second.next()]).toEqual([["NOAUTH"], null]);
});

test("pauses for a consumer that does not read, without losing changes", async () => {
  const asked = async (): Promise<number> =>
    Number(/kv.changes:calls=(\d+)/.exec(String(await db.command("INFO", "commandstats")))![1]);
  await expect.poll(readers, POLL_OPTIONS).toBe(0);
  {
    using stream = await EventStream.open("prefix=d:");
    const keys = Array.from({ length: 160 }, (_, at) => `d:{${at % 10}}${at}`);
    const value = "x".repeat(128 * 1024);
    for (const key of keys.slice(0, -10)) await db.set(key, value);
    const before = await asked();
    for (const key of keys.slice(-10)) await db.set(key, value);
    expect(await asked()).toBe(before);
    // With shards, only the keys that have the same hash tag are sure to keep their order.
    const comparable = (all: unknown[]) =>
      defaultShards > 1 ? all.toSorted((left, right) => tagOf(left) - tagOf(right)) : all;
    expect(comparable(await stream.take(keys.length))).toEqual(comparable(keys));
  }
  await expect.poll(readers, POLL_OPTIONS).toBe(0);
});

test("a stopping node ends its streams with TRYAGAIN", async () => {
  using stream = await EventStream.open("prefix=e:");
  const stopped = server.program.terminate();
  expect([await stream.take(1), await stream.next()]).toEqual([["TRYAGAIN"], null]);
  expect(await stopped).toMatchObject({ code: 0 });
});
