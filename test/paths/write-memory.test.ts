// With the disk engine and a 32 MB cache, writes whose results fit into the node's memory succeed.
import { afterAll, beforeAll, expect, test } from "vitest";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { RespConnection } from "../support/resp-connection.ts";

const COUNT = 12_000;
const STEP = 500;

const lab = new Lab();
let connection: RespConnection;

beforeAll(async () => {
  const flags = ["--engine", "disk", "--maxmemory", "32mb"];
  connection = await (await KvorumServer.start(lab, { flags })).connect();
  for (let from = 0; from < COUNT; from += STEP) {
    const members = Array.from({ length: STEP }, (_, at) => `${from + at}`.padEnd(1_000, "x"));
    await connection.pipeline([
      ["SADD", "{a}set", ...members],
      ["RPUSH", "{a}list", ...members],
      ["ZADD", "{a}zset", ...members.flatMap((member) => [1, member])],
    ]);
  }
});
afterAll(() => lab.close());

test.each([
  "SUNIONSTORE {a}made {a}set",
  "SINTERSTORE {a}made {a}set {a}set",
  "SDIFFSTORE {a}made {a}set",
  "ZUNIONSTORE {a}made 3 {a}zset {a}set {a}zset",
  "ZINTERSTORE {a}made 2 {a}zset {a}set",
  "ZDIFFSTORE {a}made 1 {a}zset",
  "ZRANGESTORE {a}made {a}zset 0 -1",
  "SORT {a}list ALPHA STORE {a}made",
  "EVAL return(redis.call('SUNIONSTORE',KEYS[1],KEYS[2])) 2 {a}made {a}set",
])("%s stores 12 MB", async (line) => {
  expect(await connection.send(...line.split(" "))).toBe(`:${COUNT}`);
  expect(await connection.send("DEL", "{a}made")).toBe(":1");
});

test("LMOVEM moves and returns 12 MB", async () => {
  const words = `LMOVEM {a}list {a}made LEFT RIGHT COUNT ${COUNT} BULK`.split(" ");
  expect((await connection.call(...words)).items).toHaveLength(COUNT);
});
