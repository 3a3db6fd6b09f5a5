// Tests that real servers can load the RDB files of `kvorum export`. REDIS8_SERVER and
// VALKEY9_SERVER give the paths of Redis 8 and Valkey 9. If they are not set, the RDB versions that
// need those servers are read only by `kvorum import`.
import { execFile } from "node:child_process";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ensureShards } from "../support/sharded-mode.ts";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { inheritedEnv } from "../support/program.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { save } from "../support/save.ts";
import { allTypes, backUp, contentsOf, launch, run, runCommands, runOk } from "./helpers.ts";
import { repeats } from "../support/scale.ts";

const LIBRARY = "#!lua name=greetings\nredis.register_function('hello', function() return 7 end)";
const DATABASES = [0, 15];
const ENGINES = [...repeats("memory"), "disk"] as const;

const lab = new Lab();
afterAll(() => lab.close());

const freshFile = (): string => join(lab.freshDirectory("export"), "dump.rdb");
const headOf = (file: string): string => readFileSync(file).toString("latin1", 0, 9);

/** Starts a Redis-compatible server that loads the file with full payload validation. */
async function load(file: string, command = "redis-server"): Promise<RespConnection> {
  const place = ["--dir", dirname(file), "--dbfilename", basename(file)];
  const redis = await RedisServer.start(lab, [...place, "--sanitize-dump-payload", "yes"], command);
  return redis.connect();
}

/** Adds a value of each type that is large enough to be exported in several chunks. */
async function addLarge(client: RespConnection): Promise<void> {
  const words = Array.from({ length: 2500 }, (_, at) => `${at}`.padEnd(1000, "x"));
  await client.call("SET", "large:string", words.join(""));
  await client.call("RPUSH", "large:list", ...words, "y".repeat(2 ** 21), "last");
  await client.call("SADD", "large:set", ...words);
  await client.call("ZADD", "large:zset", ...words.flatMap((word, at) => [at, word]));
  await client.call("HSET", "large:hash", ...words.flatMap((word, at) => [at, word]));
  await client.pipeline(words.map((word) => ["XADD", "large:stream", "*", "word", word]));
}

describe.skipIf(!isInstalled("redis-server")).each(ENGINES)("%s", (engine) => {
  const work = lab.freshDirectory("work");
  let server: KvorumServer;
  let client: RespConnection;
  let contents: Record<string, string>;
  const exporting = (file: string, ...flags: string[]): Promise<string> =>
    runOk(lab, "export", file, "-p", server.port, "--work", work, ...flags);

  beforeAll(async () => {
    server = await KvorumServer.start(lab, { fsync: "no", shards: 3, engine });
    client = await server.connect();
    await runCommands(client, ...allTypes(""), "SELECT 15", ...allTypes("far:"), "SELECT 0");
    await runCommands(client, ...Array.from({ length: 600 }, (_, at) => `SET {slot}${at} ${at}`));
    await client.call("SET", "", "");
    await client.call("FUNCTION", "LOAD", LIBRARY);
    await addLarge(client);
    await save(client);
    contents = await contentsOf(client, DATABASES);
  });
  afterAll(() => server.stop());

  it("exports all types, sizes, databases and functions of all shards for Redis 7.0", async () => {
    const file = freshFile();
    writeFileSync(file, "an earlier one");
    expect(await exporting(file)).toMatch(
      /: 621 keys, .*\nRDB version 10: for Redis 7\.0 or later/,
    );
    const redis = await load(file);
    expect(await contentsOf(redis, DATABASES)).toEqual(contents);
    expect((await redis.call("FCALL", "hello", 0)).text).toBe("7");
    expect(statSync(file).mode & 0o777).toBe(0o600);
    expect([...readdirSync(work), ...readdirSync(dirname(file))]).toEqual(["dump.rdb"]);
    expect(await runOk(lab, "status", "-p", server.port)).toContain("no backup yet");
  });

  it("uses a later RDB version only if the data requires it", async () => {
    await runCommands(client, "XREADGROUP GROUP readers ann STREAMS stream >");
    await pause(5);
    await runCommands(client, "XREADGROUP GROUP readers ann STREAMS stream >");
    const [of72, of74, ofValkey, of70] = [freshFile(), freshFile(), freshFile(), freshFile()];
    await exporting(of72);
    await runCommands(client, "HPEXPIREAT hash 4000000000000 FIELDS 1 age");
    await exporting(of74);
    expect(headOf(of74)).toBe("REDIS0012");
    await exporting(ofValkey, "--for", "valkey9");
    expect(await exporting(of70, "--for", "redis7")).toContain(
      "field expiration times in 1 hash are omitted",
    );
    expect([of72, ofValkey, of70].map(headOf)).toEqual(["REDIS0011", "VALKEY080", "REDIS0010"]);
    const other = await KvorumServer.start(lab, { fsync: "no" });
    const { REDIS8_SERVER: redis8, VALKEY9_SERVER: valkey9 } = process.env;
    for (const [file, command] of [
      [of70, "redis-server"],
      [of72, valkey9],
      [of74, redis8],
      [ofValkey, valkey9],
    ] as const) {
      if (command === undefined) await runOk(lab, "import", file, "-p", other.port, "--replace");
      const reader = await (command === undefined ? other.connect() : load(file, command));
      expect(await contentsOf(reader, DATABASES)).toEqual(contents);
      expect((await reader.call("XPENDING", "stream", "readers")).items[0]!.text).toBe("2");
      if (file === of70 || file === of72) continue;
      const { items } = await reader.call("HPEXPIRETIME", "hash", "FIELDS", 2, "age", "name");
      expect(items.map(({ text }) => text)).toEqual(["4000000000000", "-1"]);
    }
  });

  it("exports a past recovery point of an encrypted backup to a pipe", async () => {
    const [directory, key] = [lab.freshDirectory("backup"), join(lab.freshDirectory("key"), "key")];
    await runOk(lab, "backup", "--new-key", key);
    await backUp(lab, server, directory, "--key-file", key);
    await runCommands(client, "SET short 1 PX 2000");
    const timeMs = Date.now() + 1;
    await pause(2000);
    await runCommands(client, "SET string later");
    await backUp(lab, server, directory, "--key-file", key);
    const from = ["--from", directory, "--key-file", key, "--at", `${timeMs}`, "--for", "redis7"];
    const { stdout, stderr } = await promisify(execFile)(
      process.execPath,
      [kvorumPath, "export", "-", ...from],
      { env: inheritedEnv, encoding: "buffer", maxBuffer: 2 ** 27 },
    );
    expect(stderr.toString()).toContain("1 key expired since");
    const file = freshFile();
    writeFileSync(file, stdout);
    expect(await contentsOf(await load(file), DATABASES)).toEqual(contents);
  });

  it("leaves an existing file unchanged if the export is interrupted or rejected", async () => {
    const file = freshFile();
    writeFileSync(file, "an earlier one");
    const program = launch(lab, "export", file, "-p", server.port, "--work", work);
    while (readdirSync(work).length === 0) await pause(2);
    program.signal("SIGTERM");
    expect((await program.waitForExit()).code).toBe(143);
    await runCommands(client, "ACL SETUSER reader on >secret +@read ~*");
    const login = ["-p", server.port, "--work", work, "--user", "reader", "-a", "secret"];
    expect((await run(lab, "export", file, ...login)).output).toContain("kv.backup");
    expect((await run(lab, "export", dirname(file), ...login)).output).toContain(
      "not a regular file",
    );
    expect((await run(lab, "export", join(server.data, "dump.rdb"), ...login)).output).toContain(
      "is the data directory of a node",
    );
    expect((await run(lab, "export", join(server.data, "monday.rdb"), ...login)).output).toContain(
      "kv.backup",
    );
    expect((await run(lab, "export", file, ...login, "--at", "1m ago")).output).toContain("--from");
    expect([...readdirSync(work), ...readdirSync(dirname(file))]).toEqual(["dump.rdb"]);
    expect(readFileSync(file, "utf8")).toBe("an earlier one");
  });
});

it("exports each key once during slot migration, from a cluster with a password", async () => {
  const server = await KvorumServer.start(lab, { fsync: "no", shards: 1 });
  const client = await server.connect();
  await runCommands(client, ...Array.from({ length: 3000 }, (_, at) => `SET key:${at} ${at}`));
  const fromMs = Date.now();
  await ensureShards(server.port, 3);
  const spanMs = Date.now() - fromMs;
  await runCommands(client, "ACL SETUSER default resetpass >secret");
  const directory = lab.freshDirectory("backup");
  const lastMs = await backUp(lab, server, directory, "-a", "secret");
  for (const at of [fromMs + Math.round(0.6 * spanMs), lastMs]) {
    const told = await runOk(lab, "export", freshFile(), "--from", directory, "--at", at, "--json");
    expect(JSON.parse(told)).toMatchObject({ keys: 3000, timeMs: at });
  }
});

const REPORT_ENGINES = ["memory", ...repeats("disk")] as const;

it.each(REPORT_ENGINES)("reports what it omits or changes: %s", async (engine) => {
  const server = await KvorumServer.start(lab, { fsync: "no", engine });
  const client = await server.connect();
  const exporting = (...flags: string[]): Promise<string> =>
    runOk(lab, "export", freshFile(), "-p", server.port, ...flags);
  await runCommands(
    client,
    "XADD jobs 1-1 n 1",
    "XADD jobs 2-1 n 2",
    "XADD jobs IDMP shop order-1 * n 3",
    "XADD jobs DELAY 3600000 * n 4",
    "XGROUP CREATE jobs g 0",
    "XGROUP CREATECONSUMER jobs g idle",
    "XREADGROUP GROUP g w STREAMS jobs >",
    "XNACK jobs g FAIL IDS 1 1-1",
    "XNACK jobs g FAIL IDS 1 2-1 DELAY 3600000",
    "SET rate 1798513667447714285+5/7",
    "SET held 1 PXAT 51800000000000",
    'JSON.SET plain $ {"text":"\\"[[1e400","n":18446744073709551615}',
    "JSON.SET long $ [18446744073709551616]",
    `JSON.SET deep $ ${"[".repeat(128)}${"]".repeat(128)}`,
    `JSON.SET shallow $ ${"[".repeat(127)}${"]".repeat(127)}`,
  );
  await save(client);
  const current = await exporting("--accept-omissions");
  expect(current).toContain("version 14: for Redis 8.8 or later, only with the JSON module");
  for (const line of [
    /delayed stream entries \(1\).*\n {2}in "jobs"\n/,
    /retry delays of pending entries \(1\).*\n {2}in "jobs"\n/,
    /JSON documents \(4\) require the JSON module/,
    /nested 128 levels deep.*\n {2}in "deep"\n/,
    /integer that exceeds 64 bits.*\n {2}in "long"\n/,
    /redis-cell.*\n {2}in "rate"\n/,
    /unfinished import.*\n {2}in "held"\n/,
    /never exported: ACL users/,
  ]) {
    expect(current).toMatch(line);
  }
  expect(current).not.toMatch(/IDMP|XNACK|range of a double/);

  await runCommands(client, "SADDEX online PX 3600000 MEMBERS 1 ann", "JSON.SET huge $ [1e400]");
  await runCommands(client, "ZADDEX ranks PX 3600000 MEMBERS 1 17 ann", "HSET user name ann");
  await runCommands(client, "HPEXPIRE user 3600000 FIELDS 1 name");
  const older = await exporting("--for", "redis7", "--accept-omissions");
  for (const line of [
    /version 10: for kvorum import only\n/,
    /entries released with XNACK \(2\)/,
    /producers \(IDMP\) of 1 stream/,
    /last delivery to 1 consumer /,
    /field expiration times in 1 hash are omitted.*\n {2}in "user"\n/,
    /member expiration times in 2 sets are omitted/,
    /range of a double.*\n {2}in "huge"\n/,
  ]) {
    expect(older).toMatch(line);
  }
  await server.stop();
});
