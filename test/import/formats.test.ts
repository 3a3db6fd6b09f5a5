// Tests imports of formats for which the tests have no server: RDB version 15 and the RedisJSON
// encodings. The files are handwritten and have no checksums.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { lengthBytes } from "../../src/import/files/rdb-input.ts";
import { joined, listpackOf, stringOf } from "../../src/commands/testing/payloads.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";
import { type Argument, encode, type RespConnection } from "../support/resp-connection.ts";
import { Importer } from "./importer.ts";

const ALL = "All data was imported.";
const JSON_TYPE = "8145e25238df912c";

const lab = new Lab();
let target: RespConnection;
let importer: Importer;

beforeAll(async () => {
  const kvorum = await KvorumServer.start(lab, { fsync: "no" });
  target = await kvorum.connect();
  importer = new Importer(lab, kvorum.port);
});
beforeEach(() => target.pipeline([["FLUSHALL"], ["FUNCTION", "FLUSH"]]));
afterAll(() => lab.close());

function fileOf(bytes: Uint8Array): string {
  const path = join(lab.freshDirectory("file"), "file");
  writeFileSync(path, bytes);
  return path;
}

function rdbFile(...records: (string | Uint8Array)[]): string {
  return fileOf(joined("'REDIS0015'", ...records, "ff 0000000000000000"));
}

function commandsFile(...commands: readonly Argument[][]): string {
  return fileOf(Buffer.concat(commands.map(encode)));
}

const packed = (...entries: string[]): Uint8Array => stringOf(listpackOf(...entries));
const text = (value: string): Uint8Array => joined(lengthBytes(value.length), Buffer.from(value));
const ended = (code: number, words: string): unknown => [code, expect.stringContaining(words)];

async function hashOf(key: string): Promise<string[]> {
  return (await target.call("HGETALL", key)).items.map((item) => item.text);
}

describe("hash templates", () => {
  const TEMPLATES = "f2 07 02 03'age' 04'name'  f2 00 01 c005";

  test("all four types become plain hashes and keep their TTLs", async () => {
    const path = rdbFile(
      `${TEMPLATES} fe00`,
      joined("1e 01'a'", packed("07", "2a", "83'ann'")),
      "fc 00d8c32cbb030000  20 01'b' 07 c001 03'bob'",
      joined("1d 01'c' 00", packed("81'x'"), packed("09", "81'y'")),
      "1f 01'd' 01 01 01'x' 01'z'",
      "fe01 20 01'e' 00 01'v'",
    );
    expect(await importer.run(path, "--db", "0")).toEqual(ended(0, ALL));
    expect(await Promise.all(["a", "b", "c", "d"].map(hashOf))).toEqual([
      ["age", "42", "name", "ann"],
      ["age", "1", "name", "bob"],
      ["x", "y"],
      ["x", "z"],
    ]);
    expect((await target.call("PEXPIRETIME", "b")).text).toBe("4102444800000");
  });

  test("a large hash is imported in parts", async () => {
    const values = ["a", "b"].map((letter) => letter.repeat(1_500_000));
    const path = rdbFile(TEMPLATES, "20 01'k' 07", ...values.map(text), "00 01's' 01'v'");
    expect(await importer.run(path)).toEqual(ended(0, "2 keys copied"));
    const replies = await target.call("HMGET", "k", "age", "name");
    expect(replies.items.map((item) => item.text)).toEqual(values);
  });

  test.each([
    ["template 3 is not defined", joined("20 01'k' 03 01'v'")],
    ["template 7 is defined twice", joined("f2 07 01 01'f'")],
    ["has no field names", joined("f2 01 00")],
    ["do not match its template", joined("1e 01'k'", packed("07", "01"))],
    ["do not match its template", joined("1e 01'k'", packed("00", "01", "02"))],
    ["is corrupt", joined("f2 01 81ffffffffffffffff 01'f'")],
  ])("a corrupt file is rejected: %s", async (words, record) => {
    expect(await importer.run(rdbFile(TEMPLATES, record))).toEqual(ended(1, words));
  });

  test("HIMPORT SET arrives as a RESTORE without a checksum", async () => {
    const payload = joined("1f 01 01 01'f' 01'v' 0f00 0000000000000000");
    const path = commandsFile(["RESTORE", "k", 0, payload, "REPLACE"]);
    expect([await importer.run(path), await hashOf("k")]).toEqual([ended(0, ALL), ["f", "v"]]);
  });
});

describe("JSON documents", () => {
  test("encodings 0, 2, 3 and 4 are imported, and others are reported", async () => {
    const path = rdbFile(
      `07 01'0' ${JSON_TYPE}00 024040 0201 0208 0200 00`,
      `07 01'2' ${JSON_TYPE}02 05 03'[2]' 0200 00`,
      `07 01'5' ${JSON_TYPE}05 05 02 00f6 00`,
      `07 01'3' ${JSON_TYPE}03 05 03'[3]' 00`,
      `07 01'4' ${JSON_TYPE}04 05 04 d8484104 00`,
    );
    const [code, output] = await importer.run(path);
    expect([code, output.match(/^not copied.*/gm)]).toEqual([
      1,
      [expect.stringMatching(/"5": .*encoding 5 .* kvorum import redis:\/\/HOST/)],
    ]);
    for (const key of "0234") expect((await target.call("JSON.GET", key)).text).toBe(`[${key}]`);
  });

  test("a corrupt document is detected before anything is changed", async () => {
    const path = rdbFile("00 01's' 01'v'", `07 01'k' ${JSON_TYPE}04 05 02 8201 00`);
    expect(await importer.run(path)).toEqual(ended(1, '"k" cannot be read. Nothing was changed'));
  });

  test("a JSON.SET that has no effect in Kvorum is reported", async () => {
    const path = commandsFile(["JSON.SET", "k", "$", "{}"], ["JSON.SET", "k", "$.a", "1", "XX"]);
    expect(await importer.run(path)).toEqual(ended(1, 'not copied: JSON.SET "k": its path'));
  });
});

test("expiry options after the fields or members of a command are also held", async () => {
  const path = commandsFile(
    ["HSETEX", "h", "FIELDS", 2, "PX", "EX", "FIELDS", "2", "PXAT", 1],
    ["HPERSIST", "h", "FIELDS", 2, "PX", "FIELDS"],
    ["SADDEX", "s", "MEMBERS", 1, "PX", "PXAT", 1],
    ["SPERSIST", "s", "MEMBERS", 1, "PX"],
  );
  expect(await importer.run(path)).toEqual(ended(0, ALL));
  expect(await hashOf("h")).toEqual(["PX", "EX", "FIELDS", "2"]);
  expect((await target.call("SCARD", "s")).text).toBe("1");
});

describe("the final summary covers more than the keys", () => {
  const library = (result: number): string =>
    `#!lua name=shop\nredis.register_function("f", function() return ${result} end)`;

  test("a library that differs", async () => {
    const path = rdbFile("f5", text(library(1)), "00 01'k' 01'v'");
    await target.call("FUNCTION", "LOAD", library(2));
    expect(await importer.run(path)).toEqual(ended(1, "not copied: library shop"));
    expect(await importer.run(path, "--compare")).toEqual(
      ended(1, "its code is different in Kvorum"),
    );
    expect(await importer.run(path, "--keep")).toEqual(ended(2, "except what is listed above"));
    expect(await importer.run(path, "--replace")).toEqual(ended(0, ALL));
  });

  test("module data", async () => {
    const path = rdbFile(`f7 81bde72da2bb1eb401 0202 00`, "00 01'k' 01'v'");
    expect(await importer.run(path)).toEqual(ended(2, "except what is listed above"));
  });

  test("keys that Kvorum evicts during the import", async () => {
    // At its memory limit, the disk engine offloads values instead of evicting keys.
    const cache = await KvorumServer.start(lab, { fsync: "no", engine: "memory" });
    await cache.with((client) =>
      client.call("CONFIG", "SET", "maxmemory", "16mb", "maxmemory-policy", "allkeys-lru"),
    );
    const value = text("v".repeat(100_000));
    const keys = Array.from({ length: 300 }, (_, at) => joined("00", text(`${at}`), value));
    const outcome = await new Importer(lab, cache.port).run(rdbFile(...keys));
    await cache.kill();
    expect(outcome).toEqual([
      1,
      expect.stringMatching(/Kvorum evicted [^]*Some data was not imported/),
    ]);
  });
});

test.skipIf(!isInstalled("redis-server"))(
  "strings of 16,378 bytes in lists and streams round-trip between Redis 7.0 and Kvorum",
  async () => {
    const redis = await RedisServer.start(lab);
    const source = await redis.connect();
    const value = "x".repeat(16_378);
    await source.pipeline([
      ["RPUSH", "list", "a", value, "b"],
      ["XADD", "stream", "1-1", "f", value, "g", "h"],
      ["SAVE"],
    ]);
    const reads = [
      ["LRANGE", "list", 0, -1],
      ["XRANGE", "stream", "-", "+"],
      ["XREVRANGE", "stream", "+", "-"],
    ];
    const expected = await source.pipeline(reads);
    expect(await importer.run(join(redis.directory, "dump.rdb"))).toEqual(ended(0, ALL));
    expect(await target.pipeline(reads)).toEqual(expected);
    for (const key of ["list", "stream"]) {
      const { text: payload } = await target.call("DUMP", key, "FOR", "REDIS7");
      const bytes = Buffer.from(payload, "latin1");
      expect((await source.call("RESTORE", key, 0, bytes, "REPLACE")).text).toBe("OK");
    }
    expect(await source.pipeline(reads)).toEqual(expected);
  },
);
