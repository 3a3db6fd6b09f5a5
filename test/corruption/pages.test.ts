// Sends commands that need corrupt data, or too much memory, to a single node with the disk engine
// and two shards. They must fail with a precise error in every wrapper, and the node must go on.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { show } from "../support/reply.ts";
import { shardsIn } from "../support/sharded-mode.ts";

const MARK = "to-be-corrupted";
/** These hash tags are in different shards. */
const TAGS = ["{a}", "{b}"];
const PATIENCE = { timeout: 60_000 };

let lab: Lab;
let server: KvorumServer;

/** Sends commands that are separated by semicolons, and returns the last reply. */
async function run(lines: string): Promise<string> {
  const commands = lines.split("; ").map((line) => line.split(" "));
  return server.with(async (client) => show((await client.pipeline(commands)).at(-1)!));
}

function pairs(count: number, valueOf: (at: number) => string): string {
  return Array.from({ length: count }, (_, at) => `${at} ${valueOf(at).padEnd(4_000, "x")}`).join(
    " ",
  );
}

function corruptMarks(): void {
  for (const name of readdirSync(server.data, { recursive: true, encoding: "utf8" })) {
    if (!name.endsWith(".values")) continue;
    const bytes = readFileSync(join(server.data, name));
    for (let at = bytes.indexOf(MARK); at !== -1; at = bytes.indexOf(MARK, at)) bytes[at]! ^= 1;
    writeFileSync(join(server.data, name), bytes);
  }
}

beforeAll(async () => {
  lab = new Lab();
  server = await KvorumServer.start(lab, { nodes: 1, shards: 2, engine: "disk" });
  for (const tag of TAGS) {
    await run(`HSET ${tag}hash ${pairs(300, (at) => (at === 7 ? MARK : ""))}`);
    await run(`SET ${tag}string ${MARK.padEnd(300, "x")}; RPUSH ${tag}names string`);
  }
  await run(`SET leaf ${MARK}`);
  const usedBytes = async (): Promise<number> => {
    const { text } = await server.with((client) => client.call("INFO", "memory"));
    return Number(/used_memory_dataset:(\d+)/.exec(text)![1]);
  };
  await vi.waitUntil(async () => (await usedBytes()) < 1_000_000, PATIENCE);
  await run(`ZADD {a}large ${pairs(7_000, String)}`);
  await vi.waitUntil(async () => (await run("SAVE")) === "+OK", PATIENCE);
  // These are replayed after their data has become corrupt.
  await run("MULTI; STRLEN {a}string; SET {b}replayed 1; EXEC");
  await run("MULTI; STRLEN {b}string; SET {a}replayed 1; EXEC");
  await run("SETNX {a}string other");
  await server.kill();
  corruptMarks();
  await server.restart();
}, 120_000);

afterAll(() => lab.close());

test.each([
  "KV.ONCE token ZUNIONSTORE {a}made 1 {a}large",
  "KV.ONCE token ZUNIONSTORE {b}made 1 {a}large",
  "KV.ONCE token EVAL redis.call('ZUNIONSTORE',KEYS[1],1,KEYS[2]) 2 {a}made {a}large",
  "KV.ONCE token EVAL redis.call('ZUNIONSTORE',KEYS[1],1,KEYS[2]) 2 {b}made {a}large",
  "MULTI; SET {a}made 1; ZUNIONSTORE {a}large 1 {a}large; EXEC",
  "MULTI; SET {a}made 1; ZUNION 1 {a}large; EXEC",
  "EVAL redis.call('SET','{a}made',1);redis.pcall('ZRANGESTORE',KEYS[1],KEYS[1],0,-1) 1 {a}large",
  "ZUNIONSTORE {b}made 1 {a}large",
  "EVAL redis.call('ZUNIONSTORE',KEYS[1],1,KEYS[2]) 2 {b}made {a}large",
])("%s needs too much memory, and has no effect", async (lines) => {
  const code = lines.startsWith("KV.ONCE") ? "OOM" : "TOO_LARGE";
  expect(await run(lines)).toContain(`${code} the write was not executed`);
  expect(await run("EXISTS {a}made {b}made")).toBe(":0");
});

test.each([
  "MULTI; HSET {a}hash 7 new; INCR {b}count; EXEC",
  "MULTI; HSET {b}hash 7 new; INCR {a}count; EXEC",
  "MULTI; HGET {a}hash 7; HLEN {b}hash; EXEC",
  "EVAL redis.call('INCR',KEYS[1]);redis.pcall('HGET',KEYS[2],7) 2 {a}count {b}hash",
  "EVAL redis.call('INCR',KEYS[1]);redis.pcall('HGET',KEYS[2],7) 2 {b}count {a}hash",
  "MULTI; HGETALL {a}hash; EXEC",
  "MULTI; SORT_RO {a}names BY nosort GET {a}*; EXEC",
  "SORT {a}names BY nosort GET {a}* STORE {a}count",
  "DUMP {a}hash",
  "KEYS *",
])("%s reports the corruption", async (lines) => {
  expect(await run(lines)).toMatch(/^-(ERR|EXECABORT|UNCERTAIN) /);
  expect(await run(lines)).toMatch(/corrupt|previous errors/);
  expect(await run("DEL {a}count {b}count")).toBe(":0");
});

test("a cross-shard transaction needs only the pages that it uses", async () => {
  await run("MULTI; HSET {a}hash 1 new; HLEN {b}hash; INCR {b}count; EXEC");
  expect(await run("HSTRLEN {a}hash 1")).toBe(":3");
  expect(await run("DEL {b}count")).toBe(":1");
});

test("listing the keys of a corrupt leaf fails", async () => {
  const slot = (await run("CLUSTER KEYSLOT leaf")).slice(1);
  expect(await run(`CLUSTER GETKEYSINSLOT ${slot} 10`)).toMatch(/corrupt/);
});

test("a merge waits until the corrupt keys are deleted", async () => {
  await run("DEL {a}large");
  expect(await run("KV.SHARD SPREAD 1")).not.toMatch(/^-/);
  const shards = async () =>
    shardsIn(await server.with((client) => client.call("KV.SHARD", "LIST")));
  await expect.poll(async () => (await shards())[1]!.slotCount, PATIENCE).toBeLessThan(3);
  expect(await run("DEL leaf; DEL {a}hash {a}string; DEL {b}hash {b}string")).toBe(":2");
  await expect.poll(shards, PATIENCE).toHaveLength(1);
});
