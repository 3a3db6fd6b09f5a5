// The costs of sharding: the same operations on three nodes with one shard and with three.
import { keyOf, randomSource, SCATTER_PRIME, valueOf } from "../load/keys.ts";
import { infoSum, warm } from "../measure.ts";
import type { Run, Scenario, Server } from "../run.ts";
import { request, save } from "../servers/resp-control.ts";
import {
  type CommandLoad,
  commands,
  type Context,
  DEPTH,
  GET,
  KEYS,
  loadBatches,
  loadKeys,
  SET,
  VALUE_BYTES,
} from "./commands.ts";
import { openBullMq } from "./queues.ts";

const ELEMENTS = 1_000_000;
const PUSH_SCRIPT = "return redis.call('LPUSH', '{b}list', redis.call('INCR', KEYS[1]))";
const SCAN_SCRIPT = "return redis.call('SCAN', 0, 'COUNT', 10)";

// The hash tags {a}, {b} and {c} are in different shards.
async function loadCollections(server: Server, run: Run): Promise<void> {
  await loadKeys(server, run);
  for (const key of ["{a}stream", "{b}stream"])
    await request(server.port, "XGROUP", "CREATE", key, "g", "0", "MKSTREAM");
  await loadBatches(server.port, run.scaled(ELEMENTS), (numbers) => [
    ["RPUSH", "{b}list", ...numbers.map(keyOf)],
    ["SADD", "{b}set", ...numbers.map(keyOf)],
    ...numbers.map((number) => ["XADD", "{b}stream", "*", "f", keyOf(number)]),
  ]);
  await Promise.all(server.ports.map(save));
}

const context: Context = {
  fixture: {
    fsync: "always",
    nodes: 3,
    load: loadCollections,
    variants: { "1 shard": {}, "3 shards": { shards: 3 } },
  },
  count: async (server) => ({
    "log bytes/replica": (await infoSum(server, "log_written_bytes")) / server.ports.length,
  }),
};

/** One client sends these commands, with a new element in place of each `#`. */
function alone(...lines: string[]): CommandLoad {
  return {
    clients: 1,
    integerMin: 1,
    operation: (_key, at) => lines.map((line) => line.replaceAll("#", keyOf(at)).split(" ")),
  };
}

export const shardingScenarios: readonly Scenario[] = [
  ...commands(context, [
    ["sharded-set", "`SET` without cluster mode", SET],
    ["sharded-get", "`GET` without cluster mode", GET],
    ["cross-shard-mset", "`MSET` of two keys", alone("MSET {a}key # {b}key #")],
    [
      "cross-shard-multi",
      "`MULTI`",
      alone("MULTI", "SADD {a}names #", "LPUSH {b}list job", "EXEC"),
    ],
    ["cross-shard-brpop", "`BRPOP`", alone("BRPOP {a}none {c}none {b}list 1")],
    ["cross-shard-lmove", "`LMOVE`", alone("LMOVE {b}list {a}list LEFT LEFT")],
    ["cross-shard-smove", "`SMOVE`", alone("SMOVE {b}set {a}set #")],
    [
      "cross-shard-xreadgroup",
      "`XREADGROUP`",
      alone("XREADGROUP GROUP g c COUNT 1 STREAMS {b}stream {a}stream > >"),
    ],
    [
      "cross-shard-script",
      "A script with an undeclared key",
      { clients: 1, operation: () => [["EVAL", PUSH_SCRIPT, "1", "{a}id"]] },
    ],
    [
      "cross-shard-scan",
      "`SCAN` in a script",
      { clients: 1, operation: () => [["EVAL", SCAN_SCRIPT, "0"]] },
    ],
  ]),
  warm({ ...context, name: "cross-shard-bullmq", title: "BullMQ jobs", open: openBullMq }),
];

const HOT_KEYS = 200;
const CONNECTIONS = 16;
const TWO_KEYS_SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('STRLEN', KEYS[2])";

/** Returns the commands of one operation, whose keys come from `key`. */
type Commands = (key: () => string, value: string) => string[][];

const ten = <Item>(make: () => Item): Item[] => Array.from({ length: 10 }, make);
const multi = (first: string, second: string, value: string): string[][] => [
  ["MULTI"],
  ["SET", first, value],
  ["STRLEN", second],
  ["EXEC"],
];

const PIPELINED: readonly (readonly [name: string, title: string, Commands])[] = [
  ["get", "`GET`", (key) => [["GET", key()]]],
  ["set", "`SET`", (key, value) => [["SET", key(), value]]],
  [
    "slot-multi",
    "`MULTI` in one slot",
    (key, value) => [key()].flatMap((tag) => multi(`{${tag}}a`, tag, value)),
  ],
  ["mget", "`MGET` of ten keys", (key) => [["MGET", ...ten(key)]]],
  ["mset", "`MSET` of ten keys", (key, value) => [["MSET", ...ten(() => [key(), value]).flat()]]],
  ["multi", "`MULTI` with two keys", (key, value) => multi(key(), key(), value)],
  [
    "script",
    "A script with two keys",
    (key, value) => [["EVAL", TWO_KEYS_SCRIPT, "2", key(), key(), value]],
  ],
];

/** Ordinary clients send pipelines to one node, which is a follower if there is one shard. */
export const pipelinedScenarios: readonly Scenario[] = commands(
  {
    fixture: { ...context.fixture, fsync: "no", load: loadKeys, warmUpRounds: 3_000 },
    turnMs: 200,
    warmUpOperations: 200_000,
  },
  [HOT_KEYS, KEYS].flatMap((keys) =>
    PIPELINED.map(([name, title, commandsOf]) => {
      const operation: CommandLoad["operation"] = (_key, at) => {
        const random = randomSource(Math.imul(at + 1, SCATTER_PRIME));
        return commandsOf(() => keyOf(random() % keys), valueOf(VALUE_BYTES, at));
      };
      return [
        `sharded-${name}-${keys}`,
        `${title}, ${keys.toLocaleString("en")} keys`,
        { clients: CONNECTIONS, depth: DEPTH, isForwarded: true, operation },
      ] as const;
    }),
  ),
);
