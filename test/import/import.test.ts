// Tests `kvorum import` end to end, from a real redis-server and from a fake one that fails.
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { kvorumPath, KvorumServer } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";
import { isInstalled, RedisServer } from "../support/redis-server.ts";
import type { Argument, RespConnection } from "../support/resp-connection.ts";
import { type FakeOptions, FakeRedis } from "./fake-redis.ts";

const FUTURE_MS = 4_000_000_000_000;

const lab = new Lab();
let kvorum: KvorumServer;
let target: RespConnection;

beforeAll(async () => {
  kvorum = await KvorumServer.start(lab);
  target = await kvorum.connect();
});

afterAll(() => lab.close());

/** Starts an import into the Kvorum server that these tests share. */
function launch(url: string, ...flags: readonly string[]): Program {
  const args = [kvorumPath, "import", url, "-p", String(kvorum.port), ...flags];
  return lab.start(process.execPath, args);
}

/** Runs an import to completion, and returns its exit code and output. */
async function run(url: string, ...flags: readonly string[]): Promise<[number | null, string]> {
  const program = launch(url, ...flags);
  const { code } = await program.waitForExit(60_000);
  return [code, program.output];
}

describe.skipIf(!isInstalled("redis-server"))("importing from a real Redis", () => {
  let redis: RedisServer;
  let source: RespConnection;
  let url: string;

  const fill = async (...commands: readonly Argument[][]): Promise<void> => {
    for (const reply of await source.pipeline(commands)) expect(reply.kind).not.toBe("error");
  };

  beforeAll(async () => {
    redis = await RedisServer.start(lab);
    source = await redis.connect();
    url = `redis://127.0.0.1:${redis.port}`;
    await target.call("FLUSHALL");
  });

  test("copies all databases, types, TTLs, consumer groups and large values", async () => {
    const members = Array.from({ length: 1_000 }, (_, at) => `${at}`.padStart(10_000, "m"));
    await fill(
      ["SET", "string", "a\0\r\n"],
      ["SET", "timed", "x", "PXAT", FUTURE_MS],
      ["SET", "large string", Buffer.alloc(17_000_000, "large")],
      ["HSET", "hash", "a", 1, "b", 2],
      ["HSET", "large hash", ...members.flatMap((member, at) => [at, member])],
      ["RPUSH", "list", 3, 1, 2],
      ["RPUSH", "large list", ...members],
      ["SADD", "set", 3, 1, 2],
      ["ZADD", "zset", 0.1, "a", "inf", "b"],
      ["XADD", "stream", "5-1", "a", 1],
      ["XGROUP", "CREATE", "stream", "group", 0],
      ["XREADGROUP", "GROUP", "group", "ann", "STREAMS", "stream", ">"],
      ["PFADD", "counted", 1, 2, 3],
      ["SELECT", 3],
      ...members.slice(0, 500).map((member, at) => ["SET", `small:${at}`, member.length]),
      ["SELECT", 0],
    );
    const [code, output] = await run(url);
    expect(output).toContain("Redis and Kvorum have the same data.");
    expect(output).toMatch(/0 +11 +11 +0 +0\n +3 +500 +500 +0 +0\n/);
    expect(code).toBe(0);
    expect(await target.send("GET", "string")).toBe(await source.send("GET", "string"));
    expect(await target.send("PEXPIRETIME", "timed")).toContain(String(FUTURE_MS));
    expect(await target.send("XPENDING", "stream", "group")).toContain("ann");
    expect(await target.send("PFCOUNT", "counted")).toContain("3");
    expect(await target.send("LINDEX", "large list", 999)).toContain("m999");
  });

  test("requires an empty Kvorum, or a flag for handling existing keys", async () => {
    const [code, output] = await run(url);
    expect(code).toBe(1);
    expect(output).toMatch(/already has 511 keys: use --replace .* --keep /);
  });

  test("--compare lists the differences, and a second import fixes them", async () => {
    await fill(["HSET", "hash", "a", 2], ["DEL", "set"], ["SET", "new", 1], ["DEL", "zset"]);
    await fill(["PERSIST", "timed"], ["SADD", "zset", 1]);
    const [code, output] = await run(url, "--compare");
    expect(code).toBe(1);
    expect(output.match(/^differs: .*$/gm)?.toSorted()).toEqual([
      'differs: "hash": the hash value is different',
      'differs: "new": missing in Kvorum',
      'differs: "set": only in Kvorum',
      'differs: "timed": the expiration time is different',
      'differs: "zset": the type is different',
    ]);
    const [keptCode, kept] = await run(url, "--keep", "--db", "0");
    expect(kept).toContain("1 copied, 10 kept (already in Kvorum)");
    expect(keptCode).toBe(1);
    const [, repaired] = await run(url, "--replace", "--delete");
    expect(repaired).toContain("deleted 1 key that Redis does not have");
    expect(repaired).toContain("Redis and Kvorum have the same data.");
  });

  test("--compare finds the smallest difference in each type", async () => {
    const changes: Argument[][] = [
      ["APPEND", "s", "x"],
      ["LMOVE", "l", "l", "LEFT", "RIGHT"],
      ["SADD", "m", "c"],
      ["HSET", "h", "a", 2, "b", 1],
      ["HPEXPIREAT", "f", FUTURE_MS, "FIELDS", 1, "a"],
      ["ZINCRBY", "z", 1e-9, "b"],
      ["PEXPIREAT", "t", FUTURE_MS + 5_000],
    ];
    await fill(
      ["SELECT", 4],
      ["SET", "s", 1],
      ["RPUSH", "l", 1, 2],
      ["SADD", "m", "a", "b"],
      ["HSET", "h", "a", 1, "b", 2],
      ["HSET", "f", "a", 1],
      ["ZADD", "z", 0.1, "a", 0.2, "b"],
      ["SET", "t", 1, "PXAT", FUTURE_MS],
      ["PFADD", "counted there", 1, 2],
    );
    expect((await run(url, "--db", "4"))[0]).toBe(0);
    await fill(["PFCOUNT", "counted there"]);
    await target.pipeline([["SELECT", 4], ...changes]);
    const [, output] = await run(url, "--db", "4", "--compare");
    const named = [...output.matchAll(/^differs: database 4, "(.*)"/gm)].map(([, key]) => key!);
    expect(named.toSorted()).toEqual(["f", "h", "l", "m", "s", "t", "z"]);
    await fill(["FLUSHDB"], ["SELECT", 0]);
    await target.pipeline([["SELECT", 4], ["FLUSHDB"], ["SELECT", 0]]);
  });

  test("a large stream keeps pending entries that were trimmed", async () => {
    const jobs = Array.from({ length: 900 }, (_, at) => `${at}`.padEnd(12_000, "j"));
    await fill(
      ["SELECT", 5],
      ["XADD", "capped", "1-0", "job", "first"],
      ["XGROUP", "CREATE", "capped", "workers", 0],
      ["XREADGROUP", "GROUP", "workers", "gone", "STREAMS", "capped", ">"],
      ...jobs.map((job) => ["XADD", "capped", "MAXLEN", jobs.length, "*", "job", job]),
    );
    const [code, output] = await run(url, "--db", "5");
    expect(output).toContain("Only database 5 was compared.");
    expect(output).toContain("Redis and Kvorum have the same data in database 5.");
    expect(code).toBe(0);
    await target.call("SELECT", 5);
    expect(await target.send("XPENDING", "capped", "workers")).toMatch(/:1 "1-0".*"gone"/);
    await fill(["FLUSHDB"], ["SELECT", 0]);
    await target.pipeline([["FLUSHDB"], ["SELECT", 0]]);
  });

  test("reports a function library that only one side has", async () => {
    const code = "#!lua name=tools\nredis.register_function('one', function() return 1 end)";
    await fill(["FUNCTION", "LOAD", code]);
    const [, output] = await run(url, "--compare", "--db", "3");
    expect(output).toContain("left behind: function library tools: only Redis has it");
    expect(output).toContain("in database 3. Left behind, as listed above: 1 function library.");
    expect(output).not.toContain("the same data");
    await fill(["FUNCTION", "FLUSH"]);
  });

  test("reports wrong addresses and passwords", async () => {
    const own = `redis://127.0.0.1:${kvorum.port}`;
    expect((await run(own))[1]).toMatch(/same cluster.*\[REFUSED]/);
    expect((await run(url, "-p", String(redis.port)))[1]).toContain("is not a Kvorum server");
    expect((await run("redis://127.0.0.1:1"))[1]).toContain("Redis: cannot connect to 127.0.0.1:1");
    expect((await run(`${url}/9`))[1]).toContain("has no keys in database 9");
    await source.call("CONFIG", "SET", "requirepass", "secret");
    expect((await run(url))[1]).toContain("Redis: NOAUTH");
    expect((await run(url.replace("//", "//:wrong@")))[1]).toContain("Redis: WRONGPASS");
    expect((await run(url.replace("//", "//:secret@"), "--compare"))[0]).toBe(0);
  });
});

describe("importing with failures", () => {
  const start = async (options: FakeOptions): Promise<string> => {
    await target.call("FLUSHALL");
    const fake = await FakeRedis.start(options);
    onTestFinished(() => fake.close());
    return `redis://127.0.0.1:${fake.port}`;
  };
  const names = Array.from({ length: 300 }, (_, at) => `key ${at}`);

  test("reconnects after a lost connection without missing keys", async () => {
    const url = await start({ keys: new Map([[0, names]]), dropsAt: new Set([20, 500, 2_000]) });
    const [code, output] = await run(url);
    expect(output).toContain("waiting: the connection to Redis was lost");
    expect(output).not.toContain("Warning");
    expect(output).toMatch(/0 +300 +300 +0 +0\n/);
    expect(code).toBe(0);
  });

  test("reports the keys that cannot be imported, and imports the rest", async () => {
    const keys = new Map([
      [0, names],
      [20, ["far"]],
    ]);
    const url = await start({ keys, types: { "key 7": "TSDB-TYPE" } });
    const [code, output] = await run(url);
    expect(output).toContain(
      "not copied: 1 key of database 20: Kvorum supports only databases 0 to 15",
    );
    expect(output).toContain('not copied: "key 7": type TSDB-TYPE, which Kvorum does not support');
    expect(output).toContain("299 copied, 1 not copied");
    expect(code).toBe(1);
    expect(await target.send("DBSIZE")).toContain("299");
  });

  test("reports streams whose producers are left behind", async () => {
    const url = await start({
      keys: new Map([[0, ["orders", "unused", "older"]]]),
      types: { orders: "stream", unused: "stream", older: "stream" },
      producers: { orders: 2, unused: 0 },
    });
    const [code, output] = await run(url);
    expect(output.match(/left behind: .*/g)).toEqual([
      'left behind: "orders": its XADD IDMP producers (2): ' +
        "an entry that they send again is added twice",
    ]);
    expect(output).toContain(
      "Redis and Kvorum have the same keys, values and expiration times. " +
        "Left behind, as listed above: stream state of 1 key.",
    );
    expect(output).not.toContain("the same data");
    expect(code).toBe(2);
    expect((await run(url, "--compare", "--accept-omissions"))[0]).toBe(0);
  });

  test("waits while Kvorum is out of memory", async () => {
    const url = await start({ keys: new Map([[0, names]]) });
    await target.call("SET", "filling", Buffer.alloc(3_000_000));
    await target.call("CONFIG", "SET", "maxmemory", 1);
    const program = launch(url, "--keep");
    await program.waitFor(/waiting: Kvorum replied: OOM/);
    await target.call("CONFIG", "SET", "maxmemory", 0);
    expect((await program.waitForExit()).code).toBe(0);
  });

  test.skipIf(!isInstalled("redis-server"))(
    "fails if a restart empties Redis during the import",
    async () => {
      const redis = await RedisServer.start(lab);
      await (await redis.connect()).call("SET", "lost", 1);
      await target.pipeline([["FLUSHALL"], ["SET", "filling", Buffer.alloc(3_000_000)]]);
      await target.call("CONFIG", "SET", "maxmemory", 1);
      const program = launch(`redis://127.0.0.1:${redis.port}`, "--keep");
      await program.waitFor(/waiting: Kvorum replied: OOM/);
      await redis.stop();
      await RedisServer.start(lab, ["--port", String(redis.port)]);
      await target.call("CONFIG", "SET", "maxmemory", 0);
      expect((await program.waitForExit()).code).toBe(1);
      expect(program.output).toContain("Redis restarted during this run");
    },
  );

  test("stops on Ctrl-C and explains how to resume", async () => {
    const url = await start({ keys: new Map([[0, names]]) });
    await target.call("SET", "filling", Buffer.alloc(3_000_000));
    await target.call("CONFIG", "SET", "maxmemory", 1);
    const program = launch(url, "--keep");
    await program.waitFor(/waiting: Kvorum replied: OOM/);
    program.signal("SIGINT");
    expect((await program.waitForExit()).code).toBe(130);
    expect(program.output).toContain("stopped. Run the command again with --keep");
    await target.call("CONFIG", "SET", "maxmemory", 0);
    expect((await run(url, "--keep"))[0]).toBe(0);
  });
});
