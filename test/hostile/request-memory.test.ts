// Sends each kind of request that can produce much more than it receives to nodes with
// `maxmemory 256mb`, most of it in use. No request may take a node above 1 GiB of resident memory.
// Two further layouts have far more data than their cache, and no memory limit.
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
  [
    "channel names",
    one("SUBSCRIBE", ...times(1_900, (at) => `${at}`.padStart(32_000))),
    /too long/,
  ],
];

const QUEUED_READS = (): Command[] => [WRITE, ...times(200, () => ["GET", "{s}8"])];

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
    TOO_LARGE,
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

/** Together, these strings are larger than the bound on the resident memory. */
const COLD = times(2_400, (at) => `cold:${at}`);
const UNCACHED = /^ERR the request needs more than .* of uncached data/;
/** A read that runs in steps succeeds if enough is offloaded between them. */
const UNCACHED_OR_NONE = new RegExp(`${UNCACHED.source}|^$`);

const COLD_READS: readonly Row[] = [
  ["MGET", one("MGET", ...COLD), LONG],
  ["EXISTS", one("EXISTS", ...COLD), UNCACHED_OR_NONE],
  ["PFCOUNT", one("PFCOUNT", ...COLD), UNCACHED],
  ["reads in MULTI", () => multi(...COLD.slice(0, 450).map((key) => ["STRLEN", key])), UNCACHED],
  [
    "reads between writes",
    () => [WRITE, ...COLD.map((key) => ["GETRANGE", key, 0, 0]), WRITE],
    null,
  ],
  ["HGETALL", one("HGETALL", "hash"), LONG],
  ["LRANGE", one("LRANGE", "list", 0, -1), LONG],
  ["SORT", one("SORT_RO", "list", "ALPHA", "LIMIT", 0, 1), UNCACHED],
  ["SORT BY", one("SORT_RO", "names", "BY", "*", "ALPHA", "LIMIT", 0, 1), UNCACHED],
  ["SUNION", one("SUNION", "set", "missing"), UNCACHED],
  ["SINTER with a small set", one("SINTER", "set", "few"), null],
  ["EXISTS in a script", script("redis.call('EXISTS', unpack(KEYS))", ...COLD), UNCACHED],
  ["SORT in a script", script("redis.call('SORT_RO', KEYS[1], 'ALPHA')", "list"), UNCACHED],
];

function* coldData(): Generator<Command> {
  for (const key of COLD) yield ["SETRANGE", key, 500_000, "x"];
  yield ["RPUSH", "names", ...COLD];
  yield ["SADD", "few", "a", "b"];
  for (let from = 0; from < 25_600; from += 128) {
    const items = times(128, (at) => `${from + at}`.padEnd(8_192));
    yield ["RPUSH", "list", ...items];
    yield ["SADD", "set", ...items];
    yield ["HSET", "hash", ...items.flatMap((item, at) => [from + at, item])];
  }
}

const LOST = /TOO_LARGE the write was not executed, because its reply/;

const HAS_RUN = /^UNCERTAIN the command has run, but its reply is longer than 128 MiB/;

/** If one of these took effect, its key would be missing afterward. */
const REMOVALS: readonly Row[] = [
  ["LPOP", one("LPOP", "list", 1e6), LOST],
  ["LPOP with a token", one("KV.ONCE", "t1", "LPOP", "list", 1e6), /^OOM .* its reply/],
  ["LPOP of a few large elements", one("LPOP", "list", 128), LOST],
  ["LMPOP", one("LMPOP", 1, "list", "LEFT", "COUNT", 1e6), LOST],
  ["BLMPOP", one("BLMPOP", 0, 1, "list", "LEFT", "COUNT", 1e6), LOST],
  ["GETDEL", one("GETDEL", "string"), LOST],
  [
    "a renamed list in MULTI",
    () => multi(["RENAME", "list", "taken"], ["LRANGE", "taken", 0, -1], ["DEL", "taken"]),
    LOST,
  ],
  ["LPOP in a script", script("redis.pcall('LPOP', KEYS[1], 1e6)", "list"), /had no effect/],
  ["GETEX", one("GETEX", "string", "PERSIST"), HAS_RUN],
  ["a short reply", one("RPOP", "list", 1_000), null],
];

/** These replies exceed the output buffer, but not the size up to which a reply is built. */
const SPREAD_REMOVALS: readonly Row[] = [
  ["LPOP", "list", 120],
  ["GETDEL", "string"],
].map((removal) => [
  `${removal[0]} across shards`,
  () => multi(removal, ...times(8, (at) => ["SET", `new:${at}`, 1])),
  /had no effect/,
]);

/** These exceed the output buffer in a shard with little data. 135 repeats can still be built. */
const REPEATS: readonly Row[] = [
  ...repeatsOf(135),
  ...repeatsOf(500),
  [
    "a string 135 times from a script",
    script("redis.call('DEL', KEYS[1]) return {unpack(t, 1, 135)}", "{s}victim"),
    /had no effect/,
  ],
];

function repeatsOf(count: number): Row[] {
  const large = Buffer.alloc(MIB);
  const fields = times(count, () => "f");
  const repeated = (...command: Command): Command[] => times(count, () => command);
  const rows: [string, Command[]][] = [
    ["GET", repeated("GET", "{s}string")],
    ["GETEX", repeated("GETEX", "{s}string", "PERSIST")],
    ["HGET", repeated("HGET", "{s}skewed", "f")],
    ["HMGET", [["HMGET", "{s}skewed", ...fields]]],
    ["SRANDMEMBER", [["SRANDMEMBER", "{s}set", -count]]],
    ["a new value", [["SET", "new:{s}", large], ...repeated("GET", "new:{s}")]],
    ["a padded value", [["SETRANGE", "new:{s}", MIB, "x"], ...repeated("GET", "new:{s}")]],
  ];
  const hgetex = ["HGETEX", "{s}skewed", "PX", 1, "FIELDS", count, ...fields];
  const spread = times(8, (at) => ["SET", `new:${at}`, 1]);
  return [
    ...rows.map(([name, commands]): Row => [
      `${name} ${count} times in MULTI`,
      () => multi(["DEL", "{s}victim"], ...commands),
      LOST,
    ]),
    [`HGETEX ${count} times`, one(...hgetex), LOST],
    [`HGETEX ${count} times with a token`, one("KV.ONCE", "t1", ...hgetex), /^OOM .* its reply/],
    [
      `GET ${count} times across shards`,
      () => multi(["DEL", "{s}victim"], ...spread, ...repeated("GET", "{s}string")),
      /had no effect|not executed/,
    ],
  ];
}

/** The leader checks the commands of a pipeline separately, and it does not check `GETEX`. */
const LONG_PIPELINE: Row = [
  "a pipeline of GETEX",
  () => times(300, () => ["GETEX", "{s}string", "PERSIST"]),
  HAS_RUN,
];

function repeatedData(): Command[] {
  const large = Buffer.alloc(MIB);
  return [
    ["SET", "{s}victim", 1],
    ["SET", "{s}string", large],
    ["HSET", "{s}skewed", "f", large, ...times(40_000, (at) => at)],
    ["SADD", "{s}set", large],
  ];
}

function* removableData(): Generator<Command> {
  for (let at = 0; at < 128; at++) yield ["RPUSH", "list", Buffer.alloc(1.125 * MIB)];
  yield ["RPUSH", "list", ...times(10_000, () => "x")];
  yield ["SETRANGE", "string", 130 * MIB, "x"];
}

/** Returns a layout for the whole sweep. */
function swept(name: string, nodes: number, shards: number, engine: string) {
  const rows: readonly Row[] = [
    ...READS,
    // A follower requests no more replies than it can pass on, so it may not have to reject any.
    ["reads behind a write", QUEUED_READS, nodes > 1 ? /^ERR .*replies|^$/ : /^ERR .*replies/],
    ...WRITES,
    ...(engine === "disk" ? [] : PIPELINES),
    ...SCRIPTS.map(([row, ...rest]): Row => [`${row} in a script`, rest[0], rest[1]]),
  ];
  const flags = ["--maxmemory", "256mb", "--engine", engine];
  return { name, nodes, shards, flags, data: sweptData, rows, httpRows: HTTP_ROWS };
}

const HTTP_ROWS = [
  ["a rejected read", ["MGET", ...many("{s}8")], 400],
  ["a read of escaped bytes", ["MGET", ...times(15, () => "ballast:0")], 413],
] as const;

const ONE_NODE = { nodes: 1, shards: 1, httpRows: [] };
const UNLIMITED = {
  ...ONE_NODE,
  flags: ["--engine", "memory"],
  data: removableData,
  rows: REMOVALS,
};
const LAYOUTS = [
  swept("the disk engine", 1, 1, "disk"),
  swept("four shards", 1, 4, "memory"),
  {
    ...ONE_NODE,
    name: "a small cache",
    flags: ["--maxmemory", "16mb", "--engine", "disk", "--compression", "lz4"],
    data: coldData,
    rows: COLD_READS,
    httpRows: [
      ["SUNION", ["SUNION", "set", "missing"], 400],
      ["HGETALL", ["HGETALL", "hash"], 400],
    ],
  },
  { ...UNLIMITED, name: "no memory limit" },
  { ...UNLIMITED, name: "shards without a memory limit", shards: 4, rows: SPREAD_REMOVALS },
  { ...UNLIMITED, name: "little data", data: repeatedData, rows: [...REPEATS, LONG_PIPELINE] },
  ...repeats(
    { ...UNLIMITED, name: "a follower without a memory limit", nodes: 3 },
    swept("one shard", 1, 1, "memory"),
    swept("a follower", 3, 1, "memory"),
    swept("a sharded cluster", 3, 4, "memory"),
  ),
];

function peakMibOf(pid: number): number {
  return Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "latin1"))![1]) / 1024;
}

function sweptData(): Command[] {
  const large = "x".repeat(MIB);
  return [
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
}

describe.skipIf(process.platform !== "linux").each(LAYOUTS)(
  "$name",
  ({ nodes, shards, flags, data, rows, httpRows }) => {
    const lab = new Lab();
    let cluster: ProcessCluster;
    let admin: RespConnection;
    let keyCount = "";

    beforeAll(async () => {
      const options = { nodes, shards, flags, formation: "join", fsync: "no", http: true } as const;
      // As in `bin/kvorum`, the allocator returns freed memory at once.
      const wrapper = (): string[] => ["env", "MALLOC_MMAP_THRESHOLD_=65536"];
      cluster = await ProcessCluster.start(lab, { ...options, wrapper });
      admin = await RespConnection.open(cluster.ports.at(-1)!);
      for (const command of data()) await admin.request(...command);
      keyCount = await admin.send("DBSIZE");
    }, 300_000);
    afterAll(async () => {
      admin.close();
      await lab.close();
    });

    async function untilWritable(port: number): Promise<void> {
      const connection = await RespConnection.open(port);
      const isWritable = async (): Promise<boolean> =>
        !(await connection.send("SET", "new:probe", "1", "XX")).startsWith("-");
      await cluster.until("writes are accepted", isWritable).finally(() => connection.close());
    }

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
      // The nodes learn from heartbeats that the others have free memory again.
      for (const port of added.length > 1 ? cluster.ports : []) await untilWritable(port);
      expect(peakMib).toBeLessThan(PEAK_MIB_MAX);
      return [...new Set(errors)];
    }

    test.each(rows)("%s", { timeout: 2 * REPLY_MS_MAX }, async (_name, pipeline, error) => {
      const connection = await RespConnection.open(cluster.ports.at(-1)!);
      const commands = pipeline();
      const errors = await errorsOf(async () => {
        connection.write(Buffer.concat(commands.map(encode)));
        const replies = await connection.readMany(commands.length, REPLY_MS_MAX);
        const all = replies.flatMap((reply) => reply.items.concat(reply));
        return all.filter(({ kind }) => kind === "error").map(({ text }) => text);
      }).finally(() => connection.close());
      expect(errors.length > 0 ? errors : [""]).toContainEqual(
        expect.stringMatching(error ?? /^$/),
      );
    });

    test.each([...httpRows])(
      "%s over HTTP",
      { timeout: REPLY_MS_MAX },
      async (_name, command, status) => {
        const results = await errorsOf(async () => {
          const response = await fetch(
            `http://127.0.0.1:${cluster.nodes.at(-1)!.httpPort}/v1/command`,
            {
              method: "POST",
              headers: { "content-type": "application/json" },
              body: JSON.stringify({ command }),
            },
          );
          await response.body?.cancel();
          return [String(response.status)];
        });
        expect(results).toEqual([String(status)]);
      },
    );
  },
);
