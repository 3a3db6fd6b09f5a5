// Tests `kvorum import` of files: those of all releases, large values, flags, and invalid files.
import { createHash, randomBytes } from "node:crypto";
import {
  appendFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { runOk } from "../backup/helpers.ts";
import { KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";
import { type Argument, encode, type RespConnection } from "../support/resp-connection.ts";
import { FUTURE_MS } from "./all-types.ts";
import { contentsOf } from "./contents.ts";
import { releases, unpack } from "./fixtures/releases.ts";
import { Importer, laggingProxy, replyDroppingProxy } from "./importer.ts";
import { repeats } from "../support/scale.ts";

const lab = new Lab();
let kvorum: KvorumServer;
let target: RespConnection;
let importer: Importer;

beforeAll(async () => {
  kvorum = await KvorumServer.start(lab, { fsync: "no" });
  target = await kvorum.connect();
  importer = new Importer(lab, kvorum.port);
});

const empty = (): Promise<unknown> => target.pipeline([["FLUSHALL"], ["FUNCTION", "FLUSH"]]);
beforeEach(empty);
afterAll(() => lab.close());

function expectedIn(directory: string): Record<string, string> {
  return JSON.parse(readFileSync(join(directory, "contents.json"), "utf8")) as Record<
    string,
    string
  >;
}

function appendOnlyIn(directory: string): string {
  return join(
    directory,
    existsSync(join(directory, "appendonlydir")) ? "appendonlydir" : "appendonly.aof",
  );
}

function fileOf(bytes: Uint8Array): string {
  const path = join(lab.freshDirectory("file"), "file");
  writeFileSync(path, bytes);
  return path;
}

function commandsFile(...commands: readonly Argument[][]): string {
  return fileOf(Buffer.concat(commands.map(encode)));
}

/** The oldest release with each layout of append-only files, and the newest releases. */
const AOF_SAMPLES = new Set(["redis-6.0.16", "redis-7.0.15", "redis-8.8.0", "valkey-9.1.0"]);

test.each(releases)("imports all types from the files of %s", async (release) => {
  const directory = unpack(lab, release);
  const [mixed, commands] = [join(directory, "mixed"), join(directory, "commands")];
  const foreign = {
    "redis-8.0.2": [/"vectors": type vectorset/],
    "redis-8.6.2": [/"vectors": type vectorset/],
    "redis-8.8.0": [/"array": (type array|Kvorum does not support this command)/],
  }[release];
  const logs = [mixed, commands].map((from) => [from, appendOnlyIn(from)] as const);
  const paths = [
    [mixed, join(mixed, "dump.rdb")],
    ...(AOF_SAMPLES.has(release) ? logs : repeats(...logs)),
  ] as const;
  for (const [from, path] of paths) {
    await empty();
    const [code, output] = await importer.run(path);
    expect(await contentsOf(target), `${path}\n${output}`).toEqual(expectedIn(from));
    // Redis can rewrite arrays as commands, but not vector sets, so the command-only files have no
    // vector sets.
    const isWhole = foreign === undefined || (from === commands && release !== "redis-8.8.0");
    expect(code).toBe(isWhole ? 0 : 1);
    for (const pattern of isWhole ? [/All data was imported/] : foreign)
      expect(output).toMatch(pattern);
  }
});

test.each([
  ["after keys", "\xfe\x00\x00\x01n\x015", "8"],
  ["without keys", "", "3"],
])("replays EVALSHA of the scripts that RDB data has %s", async (_, keys, sum) => {
  await target.call("SCRIPT", "FLUSH");
  const scripts = [1, 2].map((step) => `return redis.call('INCRBY', KEYS[1], ${step})`);
  const fields = scripts.map((code) => `\xfa\x03lua${String.fromCharCode(code.length)}${code}`);
  const rdb = `REDIS0008\xfa\x0caof-preamble\x011${keys}${fields.join("")}\xff${"\0".repeat(8)}`;
  const calls = scripts.map((code) =>
    encode(["EVALSHA", createHash("sha1").update(code).digest("hex"), 1, "n"]),
  );
  const file = fileOf(Buffer.concat([Buffer.from(rdb, "latin1"), ...calls]));
  expect(await importer.run(file)).toEqual([0, expect.stringContaining("All data was imported")]);
  expect((await target.call("GET", "n")).text).toBe(sum);
});

test("--replace reports and skips a lock that would replace a newer one", async () => {
  const lock = async (owner: string): Promise<string> =>
    (await target.call("KV.LOCK", "report", owner, 600_000)).text;
  await lock("ann");
  await target.call("SET", "plain", "old");
  const file = join(lab.freshDirectory("export"), "dump.rdb");
  await runOk(lab, "export", file, "-p", kvorum.port);
  expect((await importer.run(file, "--replace"))[0]).toBe(0);
  await target.pipeline([
    ["KV.UNLOCK", "report", "ann"],
    ["SET", "plain", "new"],
  ]);
  const current = await lock("bob");
  expect(await importer.run(file, "--replace")).toEqual([
    1,
    expect.stringContaining('"report": Kvorum holds this lock with a greater fencing token'),
  ]);
  expect(await target.send("KV.FENCE", "report", current)).toBe("+OK");
  expect((await target.call("GET", "plain")).text).toBe("old");
});

describe("flags", () => {
  let directory: string;
  let expected: Record<string, string>;
  const kinds = ["dump.rdb", "appendonlydir"];

  beforeAll(() => {
    directory = join(unpack(lab, "redis-7.4.7"), "mixed");
    expected = expectedIn(directory);
  });

  test.each(kinds)("%s: --keep, --replace, --delete and --compare", async (name) => {
    const path = join(directory, name);
    await target.pipeline([
      ["SET", "list:moved", "mine"],
      ["SET", "plain", "mine"],
      ["SET", "own", 1],
    ]);
    const own = await contentsOf(target);
    expect((await importer.run(path))[1]).toMatch(/already has 3 keys: use --replace .* --keep /);
    expect((await importer.run(path, "--keep"))[0]).toBe(0);
    expect(await contentsOf(target)).toEqual({ ...expected, ...own });
    expect((await importer.run(path, "--replace"))[0]).toBe(0);
    expect(await contentsOf(target)).toEqual({ ...own, ...expected });
    const [code, output] = await importer.run(path, "--compare");
    expect([code, output.match(/^differs: .*/gm)]).toEqual([1, ['differs: "own": only in Kvorum']]);
    expect((await importer.run(path, "--replace", "--delete"))[0]).toBe(0);
    expect(await contentsOf(target)).toEqual(expected);
  });

  test.each(kinds)("%s: --db includes keys that were moved to that database", async (name) => {
    expect((await importer.run(join(directory, name), "--db", "3"))[0]).toBe(0);
    const keys = Object.keys(await contentsOf(target)).toSorted();
    expect(keys).toEqual(["3 hash:copied", "3 int64", "3 other", "library first"]);
  });

  test("stdin accepts RDB and AOF, and the end marker of redis-cli --rdb", async () => {
    const marked = Buffer.concat([
      readFileSync(join(directory, "dump.rdb")),
      Buffer.alloc(40, "a1"),
    ]);
    expect((await importer.pipe(fileOf(marked)))[0]).toBe(0);
    expect(await contentsOf(target)).toEqual(expected);
    await empty();
    const old = join(unpack(lab, "redis-6.2.6"), "mixed");
    expect((await importer.pipe(appendOnlyIn(old)))[0]).toBe(0);
    expect(await contentsOf(target)).toEqual(expectedIn(old));
  });
});

describe("rejected input changes nothing", () => {
  let directory: string;
  let dump: Buffer;

  beforeAll(() => {
    directory = join(unpack(lab, "redis-7.4.7"), "mixed");
    dump = readFileSync(join(directory, "dump.rdb"));
  });

  const refusalOf = async (path: string): Promise<string> => {
    const [code, output] = await importer.run(path);
    expect([code, await contentsOf(target)]).toEqual([1, {}]);
    return output;
  };

  test.each<[string, () => Uint8Array, RegExp]>([
    [
      "truncated",
      () => dump.subarray(0, -20),
      /file is truncated: .* Nothing was changed \[BAD_FILE\]/,
    ],
    [
      "corrupt",
      () => Buffer.from(dump).fill("D", dump.indexOf("database"), dump.indexOf("atabase")),
      /checksum does not match/,
    ],
    ["followed by extra data", () => Buffer.concat([dump, dump]), /unexpected data after the end/],
    [
      "from a newer Redis",
      () => Buffer.from(dump).fill("16", 7, 9),
      /newer release \(RDB version 16/,
    ],
    ["from a newer Valkey", () => Buffer.from(dump).fill("VALKEY081", 0, 9), /RDB version 81/],
    ["gzipped", () => gzipSync(dump), /gunzip -c FILE \| kvorum import -/],
    ["in an unknown format", () => Buffer.from("name,value\n"), /is neither an RDB file nor/],
    ["empty", () => Buffer.alloc(0), /has no keys/],
  ])("a file that is %s", async (_, bytes, pattern) => {
    expect(await refusalOf(fileOf(bytes()))).toMatch(pattern);
  });

  test("an incomplete append-only directory", async () => {
    const path = join(directory, "appendonlydir");
    const increment = join(
      path,
      readdirSync(path).find((name) => name.includes("incr"))!,
    );
    expect(await refusalOf(directory)).toMatch(/has no append-only file manifest: .*appendonlydir/);
    appendFileSync(increment, encode(["MULTI"]));
    expect(await refusalOf(path)).toMatch(/incr.aof is truncated: .* redis-check-aof --fix/);
    rmSync(increment);
    expect(await refusalOf(path)).toMatch(/incr.aof .*manifest.*\[BAD_FILE]/);
    expect(await refusalOf(join(directory, "none"))).toMatch(/file .*none does not exist/);
  });

  test("except on stdin, where the import reports what it has copied", async () => {
    const [code, output] = await importer.pipe(fileOf(dump.subarray(0, -20)));
    const count = Number(/is truncated: .* during the import \((\d+) keys copied/.exec(output)![1]);
    const keys = Object.keys(await contentsOf(target)).filter((key) => !key.startsWith("library"));
    expect([code, keys.length]).toEqual([1, count]);
  });
});

test("does not silently overwrite keys that INFO does not report yet", async () => {
  await target.call("SET", "a", "mine");
  const file = commandsFile(["SET", "a", "theirs"]);
  const outcome = await importer.run(file, "-p", await laggingProxy(kvorum.port));
  expect(outcome).toEqual([1, expect.stringContaining("already has 1 key")]);
  expect(await target.send("GET", "a")).toBe('"mine"');
});

test("reports the commands that cannot run, and runs the others", async () => {
  const path = commandsFile(
    ["INCR", "a"],
    ["TS.ADD", "first", "*", 1],
    ["TS.ADD", "second", "*", 1],
    ["LPUSH", "a", "secret"],
    ["GETSET", "a"],
    ["SELECT", 20],
    ["SET", "far", 1],
    ["SELECT", 0],
    ["INCR", "a"],
  );
  const [code, output] = await importer.run(path);
  expect(output.match(/^not copied: .*/gm)).toEqual([
    expect.stringMatching(/TS.ADD "first": Kvorum does not support this command; all other uses/),
    expect.stringMatching(/keys of database 20/),
    expect.stringMatching(/LPUSH "a": Kvorum replied: WRONGTYPE/),
    expect.stringMatching(/GETSET "a": Kvorum replied: ERR wrong number/),
  ]);
  expect([code, await contentsOf(target)]).toEqual([1, { "0 a": 'string -1 "2"' }]);
});

test("does not count a command whose reply was lost as done", async () => {
  const proxy = await replyDroppingProxy(kvorum.port, "LPUSH");
  const path = commandsFile(["INCR", "a"], ["LPUSH", "a", 1]);
  const outcome = await importer.run(path, "-p", String(proxy.port));
  expect(outcome).toEqual([1, expect.stringMatching(/not checked: .* --compare/)]);
});

test("SORT sees the weights as of its position in the file, across shards", async () => {
  const names = Array.from({ length: 12 }, (_, at) => `${at}`);
  const path = commandsFile(
    ["RPUSH", "{l}", ...names],
    ...names.map((name, at) => ["SET", `weight:${name}`, -at]),
    ["SORT", "{l}", "BY", "weight:*", "STORE", "{l}sorted"],
    ...names.map((name, at) => ["SET", `weight:${name}`, at]),
  );
  const divided = await KvorumServer.start(lab, { fsync: "no", shards: 3 });
  expect((await new Importer(lab, divided.port).run(path))[0]).toBe(0);
  const { items } = await divided.with((each) => each.call("LRANGE", "{l}sorted", 0, -1));
  expect(items.map(({ text }) => text)).toEqual(names.toReversed());
  await divided.kill();
});

test("imports a SET that exceeds the argument size limit", async () => {
  const path = commandsFile(
    ["SET", "long", Buffer.alloc(65 << 20, "ab"), "PXAT", FUTURE_MS],
    ["APPEND", "long", "c"],
  );
  expect((await importer.run(path))[0]).toBe(0);
  const replies = await target.pipeline([
    ["STRLEN", "long"],
    ["GETRANGE", "long", -3, -1],
    ["PEXPIRETIME", "long"],
  ]);
  expect(replies.map(({ text }) => text)).toEqual([`${(65 << 20) + 1}`, "abc", `${FUTURE_MS}`]);
});

test("waits while Kvorum is out of memory", async () => {
  const directory = join(unpack(lab, "redis-7.4.7"), "mixed");
  await target.pipeline([
    ["SET", "filling", Buffer.alloc(3_000_000)],
    ["CONFIG", "SET", "maxmemory", 1],
  ]);
  const program = importer.launch(join(directory, "dump.rdb"), "--keep");
  await program.waitFor(/waiting: Kvorum replied: OOM/);
  await target.pipeline([
    ["DEL", "filling"],
    ["CONFIG", "SET", "maxmemory", 0],
  ]);
  expect((await program.waitForExit()).code).toBe(0);
  expect(await contentsOf(target)).toEqual(expectedIn(directory));
});

test.skipIf(!isInstalled("redis-server"))(
  "imports large values from the installed Redis into a sharded cluster despite lost replies",
  async () => {
    const redis = await RedisServer.start(lab);
    const source = await redis.connect();
    const words = Array.from({ length: 12_000 }, (_, at) => `${at}`.padStart(200, "m"));
    await source.pipeline([
      ["SET", "random", randomBytes(17 << 20), "PXAT", FUTURE_MS],
      ["SET", "compressed", Buffer.alloc(17 << 20, randomBytes(5_000))],
      ["RPUSH", "list", ...words],
      ["SADD", "set", ...words],
      ["ZADD", "zset", "-inf", "least", ...words.flatMap((word, at) => [at / 7, word])],
      ["HSET", "hash", ...words.flatMap((word, at) => [at, word])],
      ...words.map((word, at) => ["XADD", "stream", `${at + 1}-1`, "word", word]),
      ["XGROUP", "CREATE", "stream", "group", 0],
      ["XREADGROUP", "GROUP", "group", "ann", "COUNT", 5, "STREAMS", "stream", ">"],
      // The deleted entry 2-1 stays pending.
      ["XDEL", "stream", "2-1", "12000-1"],
      ["PEXPIREAT", "stream", FUTURE_MS],
      ["MSET", ...words.slice(0, 30).flatMap((word) => [word, 1])],
      ["SAVE"],
    ]);
    const divided = await KvorumServer.start(lab, { fsync: "no", shards: 3 });
    const proxy = await replyDroppingProxy(divided.port);
    const [code, output] = await new Importer(lab, proxy.port).run(
      join(redis.directory, "dump.rdb"),
    );
    expect(output).toContain("37 keys copied");
    expect([code, await divided.with(contentsOf)]).toEqual([0, await contentsOf(source)]);
    expect(proxy.losses()).toBeGreaterThan(3);
  },
);
