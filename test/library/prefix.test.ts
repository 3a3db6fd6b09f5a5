// Tests bulk operations on all keys with a prefix, through the library, HTTP and the CLI, on a
// server with three shards.
import { afterAll, beforeAll, beforeEach, expect, test } from "vitest";
import { connect, type Database, type PrefixProgress } from "../../src/index.ts";
import { ensureShards } from "../support/sharded-mode.ts";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const HTTP_PORT_DISTANCE = 2_000;
/** Enough keys to require several steps. */
const KEYS = 1_500;
/** If this prefix were treated as a glob pattern, it would also match other keys. */
const PREFIX = "a*[b]:";
const OTHERS = ["ab:1", "axb:1", "a*[b]"];

const lab = new Lab();
let server: KvorumServer;
let db: Database;

beforeAll(async () => {
  server = await KvorumServer.start(lab, { fsync: "no", http: true });
  await ensureShards(server.port, 3);
  db = await connect(`kvorum://127.0.0.1:${server.port}`);
});
beforeEach(async () => {
  await db.command("FLUSHALL");
  const keys = [...OTHERS, ...Array.from({ length: KEYS - 2 }, (_, at) => `${PREFIX}${at}`)];
  await db.mset(Object.fromEntries(keys.map((key) => [key, "x".repeat(100)])));
  await db.list(`${PREFIX}list`).push("one");
  await db.set(Buffer.from(`${PREFIX}\xff\x00`, "latin1"), "no text");
});
afterAll(async () => {
  await db.close();
  await lab.close();
});

async function remainingKeys(): Promise<string[]> {
  return ((await db.command("KEYS", "*")) as string[]).toSorted();
}

async function post(body: unknown): Promise<[number, PrefixProgress & { detail?: string }]> {
  const url = `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}/v1/prefix`;
  const answer = await fetch(url, { method: "POST", body: JSON.stringify(body) });
  return [answer.status, (await answer.json()) as PrefixProgress];
}

async function kvorum(...words: string[]): Promise<[number | null, string]> {
  const program = lab.start(kvorumPath, ["prefix", ...words, "-p", `${server.port}`]);
  return [(await program.waitForExit()).code, program.output.trim()];
}

test("an unknown option is rejected before any key is deleted", async () => {
  await expect(db.prefix(PREFIX).delete({ dryRun: true })).rejects.toMatchObject({
    code: "BAD_CALL",
  });
  expect(await db.prefix(PREFIX).count()).toBe(KEYS);
});

test("the library counts, measures, expires and deletes only the matching keys", async () => {
  const keys = db.prefix(PREFIX);
  const shares: number[] = [];
  expect(await keys.count({ onProgress: ({ done }) => shares.push(done) })).toBe(KEYS);
  expect(shares.length).toBeGreaterThan(2);
  expect([shares.toSorted((a, b) => a - b), shares.at(-1)]).toEqual([shares, 1]);
  const usage = await db.command("MEMORY", "USAGE", `${PREFIX}list`);
  expect(await db.prefix(`${PREFIX}l`).measure()).toEqual({ keys: 1, bytes: usage });
  expect(await db.prefix(Buffer.from(`${PREFIX}\xff`, "latin1")).count()).toBe(1);
  expect(await keys.expire(500_000)).toBe(KEYS);
  expect(await db.ttl(`${PREFIX}7`)).toBeLessThanOrEqual(500_000);
  expect(await db.ttl(OTHERS[0]!)).toBe(Infinity);
  expect(await keys.delete()).toBe(KEYS);
  expect(await remainingKeys()).toEqual(OTHERS.toSorted());
});

test("an aborted operation resumes from its cursor", async () => {
  const stop = new AbortController();
  let last: PrefixProgress | undefined;
  const onProgress = (progress: PrefixProgress): void => {
    last = progress;
    stop.abort(new Error("enough"));
  };
  const keys = db.prefix(PREFIX);
  await expect(keys.delete({ onProgress, signal: stop.signal })).rejects.toThrow("enough");
  expect(last!.keys).toBeLessThan(KEYS);
  expect(await keys.count()).toBe(KEYS - last!.keys);
  expect(await keys.delete({ cursor: last!.cursor! })).toBe(KEYS - last!.keys);
});

test("an empty prefix, an invalid TTL or a missing permission changes nothing", async () => {
  expect(() => db.prefix(undefined as unknown as string)).toThrow("a string or bytes");
  await expect(db.prefix("").delete()).rejects.toMatchObject({ code: "BAD_COMMAND" });
  await expect(db.prefix(PREFIX).expire(0)).rejects.toMatchObject({ code: "BAD_COMMAND" });
  expect((await post({ action: "delete", prefix: "" }))[0]).toBe(400);
  expect((await post({ action: "expire", prefix: PREFIX }))[0]).toBe(400);
  await db.command("ACL", "SETUSER", "ann", "on", ">secret", "+@all", "~ann:*");
  await using ann = await connect(`kvorum://ann:secret@127.0.0.1:${server.port}`);
  await expect(ann.prefix(PREFIX).count()).rejects.toMatchObject({ code: "NOPERM" });
  await expect(ann.prefix(PREFIX).delete()).rejects.toMatchObject({ code: "NOPERM" });
  expect(await db.prefix("").count()).toBe(KEYS + OTHERS.length);
});

test("each HTTP request processes a part and returns a cursor", async () => {
  let deleted = 0;
  for (let cursor: string | null = "0"; cursor !== null;) {
    const [status, progress] = await post({ action: "delete", prefix: PREFIX, cursor });
    expect(status).toBe(200);
    deleted += progress.keys;
    ({ cursor } = progress);
  }
  expect([deleted, await remainingKeys()]).toEqual([KEYS, OTHERS.toSorted()]);
});

test("the CLI requires confirmation before it changes keys", async () => {
  expect(await kvorum("delete", PREFIX)).toEqual([1, expect.stringContaining("Pass --yes")]);
  expect(await kvorum("count", PREFIX, "--db", "1")).toEqual([0, "0 keys"]);
  expect(await kvorum("count", "ab:*")).toEqual([0, expect.stringContaining("omit the *")]);
  expect(await kvorum("expire", PREFIX, "900", "--yes")).toEqual([0, "1,500 keys will expire"]);
  expect(await db.ttl(`${PREFIX}7`)).toBeGreaterThan(600_000);
  expect(await kvorum("delete", PREFIX, "--yes")).toEqual([0, "1,500 keys deleted"]);
  expect(await remainingKeys()).toEqual(OTHERS.toSorted());
});
