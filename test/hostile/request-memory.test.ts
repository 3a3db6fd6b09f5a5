// Sends each kind of request that can produce much more than it receives to nodes with
// `maxmemory 256mb`, most of it in use. No request may take a node above 1 GiB of resident memory.
import { readFileSync, writeFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import { type Argument, encode, RespConnection } from "../support/resp-connection.ts";
import { repeats } from "../support/scale.ts";
import { MIB } from "./attack-harness.ts";

const PEAK_MIB_MAX = 1024;
/** A node that grows beyond this is killed, to protect the host. */
const KILL_MIB = 2048;
const REPLY_MS_MAX = 60_000;

type Command = readonly Argument[];
/** A name, a pipeline, and the error that one of its replies must contain. Null if none may. */
type Row = readonly [name: string, pipeline: () => readonly Command[], error: RegExp | null];

const times = <Item>(count: number, item: (at: number) => Item): Item[] =>
  Array.from({ length: count }, (_, at) => item(at));
const many = (...words: Argument[]): Argument[] => times(2_000, () => words).flat();
const one =
  (...words: Argument[]) =>
  (): Command[] => [words];
const each = (count: number, command: (key: string) => Command): Command[] =>
  times(count, (at) => command(`new:{s}${at}`));
const multi = (...commands: Command[]): Command[] => [["MULTI"], ...commands, ["EXEC"]];
const WRITE: Command = ["SET", "new:{s}", "1"];
const script = (body: string, ...keys: string[]) =>
  one(
    "EVAL",
    `local s, t = ('x'):rep(1e6), {} for i = 1, 4e3 do t[i] = s end ${body}`,
    keys.length,
    ...keys,
  );
const loop = (call: string) => script(`for i = 1, 2e3 do redis.call(${call}) end`, "{s}8");

const LONG = /^ERR the repl(y is|ies from)/;
const TOO_LARGE = /^TOO_LARGE /;
const REFUSED = /TOO_LARGE |OOM |ERR the replies from/;
const NO_MEMORY = /not enough memory/;
/** Keys in different shards. */
const SPREAD = times(8, (at) => `spread:${at}`);

const READS: readonly Row[] = [
  ["MGET", one("MGET", ...many("{s}8")), LONG],
  ["MGET of all shards", one("MGET", ...many(...SPREAD)), LONG],
  ["HMGET", one("HMGET", "{s}hash", ...many("f")), LONG],
  ["JSON.MGET", one("JSON.MGET", ...many("{s}json"), "$"), /^ERR .*(work|JSON)/],
  [
    "JSON.GET",
    one("JSON.GET", "{s}json", ...times(2_000, (at) => `$[0:${at + 1}]`)),
    /^ERR .*(work|JSON)/,
  ],
  ["SORT GET", one("SORT_RO", "{s}eights", "LIMIT", 0, 60, "GET", "{s}*"), LONG],
  ["SORT BY", one("SORT_RO", "{s}eights", "BY", "{s}*", "LIMIT", 0, 1), /converted into double/],
  ["SORT BY ALPHA", one("SORT_RO", "{s}eights", "BY", "{s}*", "ALPHA"), null],
  ["SRANDMEMBER", one("SRANDMEMBER", "{s}set", -500), LONG],
  ["HRANDFIELD", one("HRANDFIELD", "{s}hash", -500, "WITHVALUES"), LONG],
  ["ZRANDMEMBER", one("ZRANDMEMBER", "{s}zset", -500), LONG],
  ["XREAD", one("XREAD", "STREAMS", ...many("{s}stream"), ...many(0)), LONG],
  ["reads in MULTI", () => multi(...times(2_000, () => ["GET", "{s}8"])), LONG],
  [
    "reads of all shards in MULTI",
    () => multi(...many(...SPREAD).map((key) => ["GET", key])),
    LONG,
  ],
  [
    "reads beside SELECT in MULTI",
    () => multi(["SELECT", 0], ["HMGET", "{s}hash", ...many("f")]),
    LONG,
  ],
  [
    "ECHO and COMMAND in MULTI",
    () => multi(["ECHO", Buffer.alloc(64 * MIB)], ...times(1_000, () => ["COMMAND"])),
    /not executed/,
  ],
  ["reads behind a write", () => [WRITE, ...times(200, () => ["GET", "{s}8"])], /^ERR .*replies/],
  [
    "channel names",
    one("SUBSCRIBE", ...times(1_900, (at) => `${at}`.padStart(32_000))),
    /too long/,
  ],
];

const WRITES: readonly Row[] = [
  ["reads beside a write", () => multi(WRITE, ...times(2_000, () => ["GET", "{s}8"])), REFUSED],
  ["HGETEX", one("HGETEX", "{s}hash", "FIELDS", 2_000, ...many("f")), TOO_LARGE],
  [
    "HGETEX with a token",
    one("KV.ONCE", "t1", "HGETEX", "{s}hash", "FIELDS", 2_000, ...many("f")),
    /^OOM the write/,
  ],
  // The size of this hash does not show that one of its fields is large.
  [
    "HGETEX of a rare field",
    one("HGETEX", "{s}skewed", "FIELDS", 500, ...many("f").slice(-500)),
    /^UNCERTAIN the command has run/,
  ],
  ["SETRANGE", one("SETRANGE", "new:{s}", 511 * MIB, "x"), TOO_LARGE],
  ["SETBIT", one("SETBIT", "new:{s}", 2 ** 32 - 1, 1), TOO_LARGE],
  ["BITFIELD", one("BITFIELD", "new:{s}", "SET", "u8", 2 ** 32 - 8, 1), TOO_LARGE],
  [
    "SETRANGE in MULTI",
    () => multi(...each(100, (key) => ["SETRANGE", key, 50 * MIB, "x"])),
    REFUSED,
  ],
  ["COPY in MULTI", () => multi(...each(2_000, (key) => ["COPY", "{s}8", key])), REFUSED],
  [
    "COPY to all shards in MULTI",
    () => multi(...times(2_000, (at) => ["COPY", "{s}8", `new:${at}`])),
    REFUSED,
  ],
  ["BITOP in MULTI", () => multi(...each(2_000, (key) => ["BITOP", "NOT", key, "{s}8"])), REFUSED],
  [
    "SUNIONSTORE in MULTI",
    () => multi(...each(2_000, (key) => ["SUNIONSTORE", key, "{s}set"])),
    REFUSED,
  ],
  [
    "ZRANGESTORE in MULTI",
    () => multi(...each(2_000, (key) => ["ZRANGESTORE", key, "{s}zset", 0, -1])),
    REFUSED,
  ],
  [
    "SORT STORE",
    one("SORT", "{s}set", "ALPHA", ...times(500, () => ["GET", "#"]).flat(), "STORE", "new:{s}"),
    TOO_LARGE,
  ],
  [
    "SORT GET STORE",
    one("SORT", "{s}eights", "LIMIT", 0, 60, "GET", "{s}*", "STORE", "new:{s}"),
    REFUSED,
  ],
];

/** The disk engine accepts these, because it moves their results out of memory. */
const PIPELINES: readonly Row[] = [
  ["a pipeline of COPY", () => each(500, (key) => ["COPY", "{s}8", key]), /^OOM /],
  ["a pipeline of SETRANGE", () => each(100, (key) => ["SETRANGE", key, 200 * MIB, "x"]), /^OOM /],
  [
    "a pipeline of JSON.SET",
    () => [
      ...each(100, (key) => ["JSON.SET", key, "$", JSON.stringify(times(1_000, () => 0))]),
      ...each(100, (key) => ["JSON.SET", key, "$[*]", `"${"x".repeat(30_000)}"`]),
    ],
    /^OOM /,
  ],
];

const SCRIPTS: readonly Row[] = [
  [
    "arguments",
    script("return redis.call('EXISTS', unpack(t))"),
    /arguments of the command exceed/,
  ],
  ["a reply", script("return t"), /^ERR the script.*(reply exceeds|exceed 64)/],
  [
    "the reply of a call",
    script("for i = 1, 4e3 do t[i] = KEYS[1] end redis.call('MGET', unpack(t))", "{s}8"),
    /reply exceeds/,
  ],
  [
    "kept replies",
    script("for i = 1, 4e3 do t[i] = i .. redis.call('GET', KEYS[1]) end", "{s}8"),
    NO_MEMORY,
  ],
  ["cjson.encode", script("return #cjson.encode(t)"), NO_MEMORY],
  ["cmsgpack.pack", script("return #cmsgpack.pack(t)"), NO_MEMORY],
  ["struct.pack", script("return #struct.pack(('s'):rep(4e3), unpack(t))"), NO_MEMORY],
  ["table.concat", script("return #table.concat(t)"), NO_MEMORY],
  ["string.gsub", script("return #s:gsub('x', s)"), NO_MEMORY],
  ["string.format", script("return #('%s'):rep(4e3):format(unpack(t))"), NO_MEMORY],
  ["redis.log", script("for i = 1, 20 do redis.log(redis.LOG_DEBUG, unpack(t)) end"), null],
  ["SET", loop("'SET', 'new:{s}' .. i, s:rep(30)"), /had no effect/],
  ["COPY", loop("'COPY', KEYS[1], 'new:{s}' .. i"), TOO_LARGE],
  ["SETRANGE", loop("'SETRANGE', 'new:{s}' .. i, 5e7, 'x'"), TOO_LARGE],
];

const LAYOUTS = [
  { name: "the disk engine", nodes: 1, shards: 1, engine: "disk" },
  { name: "four shards", nodes: 1, shards: 4, engine: "memory" },
  ...repeats(
    { name: "one shard", nodes: 1, shards: 1, engine: "memory" },
    { name: "a follower", nodes: 3, shards: 1, engine: "memory" },
    { name: "a sharded cluster", nodes: 3, shards: 4, engine: "memory" },
  ),
];

function peakMibOf(pid: number): number {
  return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "latin1"))![1]) / 1024;
}

async function fill(connection: RespConnection): Promise<void> {
  const large = "x".repeat(MIB);
  const commands: Command[] = [
    ...times(20, (at) => ["SETRANGE", `ballast:${at}`, 8 * MIB, "x"]),
    ...SPREAD.map((key) => ["SET", key, large]),
    ["SET", "{s}8", "x".repeat(8 * MIB)],
    ["RPUSH", "{s}eights", ...times(20_000, () => 8)],
    ["HSET", "{s}hash", "f", large],
    ["HSET", "{s}skewed", "f", large, ...times(40_000, (at) => at)],
    ["SADD", "{s}set", large],
    ["ZADD", "{s}zset", 1, large],
    ["XADD", "{s}stream", "*", "f", large],
    ["JSON.SET", "{s}json", "$", `["${large}"]`],
  ];
  for (const command of commands) await connection.request(...command);
}

describe.skipIf(process.platform !== "linux").each(LAYOUTS)(
  "$name",
  ({ nodes, shards, engine }) => {
    const lab = new Lab();
    let cluster: ProcessCluster;
    let admin: RespConnection;
    let keyCount = "";

    beforeAll(async () => {
      const flags = ["--maxmemory", "256mb", "--engine", engine];
      const options = { nodes, shards, flags, formation: "join", fsync: "no", http: true } as const;
      // As in `bin/kvorum`, the allocator returns freed memory at once.
      const wrapper = (): string[] => ["env", "MALLOC_MMAP_THRESHOLD_=65536"];
      cluster = await ProcessCluster.start(lab, { ...options, wrapper });
      admin = await RespConnection.open(cluster.ports.at(-1)!);
      await fill(admin);
      keyCount = await admin.send("DBSIZE");
    }, 120_000);
    afterAll(async () => {
      admin.close();
      await lab.close();
    });

    /** Runs a request, checks the memory and that no key was lost, and returns the errors. */
    async function errorsOf(request: () => Promise<string[]>): Promise<string[]> {
      const pids = cluster.nodes.map(({ program }) => program.pid);
      for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, "5");
      const guard = setInterval(() => {
        const large = pids.filter((pid) => peakMibOf(pid) > KILL_MIB);
        for (const pid of large) process.kill(pid, "SIGKILL");
        if (large.length > 0) clearInterval(guard);
      }, 20);
      const errors = await request().finally(() => clearInterval(guard));
      const peakMib = Math.round(Math.max(...pids.map(peakMibOf)));
      const name = expect.getState().currentTestName;
      if (process.env["KVORUM_TEST_PEAKS"] === "1") console.log(`${peakMib} MiB: ${name}`);
      const added = (await admin.request("KEYS", "new:*")) as string[];
      for (const key of added) await admin.request("DEL", key);
      expect(await admin.send("DBSIZE")).toBe(keyCount);
      expect(peakMib).toBeLessThan(PEAK_MIB_MAX);
      return [...new Set(errors)];
    }

    const rows = [
      ...READS,
      ...WRITES,
      ...(engine === "disk" ? [] : PIPELINES),
      ...SCRIPTS.map(([name, ...rest]): Row => [`${name} in a script`, rest[0], rest[1]]),
    ];
    test.each(rows)("%s", { timeout: 2 * REPLY_MS_MAX }, async (_name, pipeline, error) => {
      const connection = await RespConnection.open(cluster.ports.at(-1)!);
      const commands = pipeline();
      const errors = await errorsOf(async () => {
        connection.write(Buffer.concat(commands.map(encode)));
        const replies = await connection.readMany(commands.length, REPLY_MS_MAX);
        const all = replies.flatMap((reply) => reply.items.concat(reply));
        return all.filter(({ kind }) => kind === "error").map(({ text }) => text);
      }).finally(() => connection.close());
      const wanted = expect.arrayContaining([expect.stringMatching(error ?? "")]) as unknown;
      expect(errors).toEqual(error === null ? [] : wanted);
    });

    test.each([
      ["a rejected read", "/v1/command", { command: ["MGET", ...many("{s}8")] }, 400],
      [
        "a read of escaped bytes",
        "/v1/command",
        { command: ["MGET", ...times(15, () => "ballast:0")] },
        413,
      ],
    ])("%s over HTTP", { timeout: REPLY_MS_MAX }, async (_name, path, body, status) => {
      const results = await errorsOf(async () => {
        const response = await fetch(`http://127.0.0.1:${cluster.nodes.at(-1)!.httpPort}${path}`, {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify(body),
        });
        await response.body?.cancel();
        return [String(response.status)];
      });
      expect(results).toEqual([String(status)]);
    });
  },
);
