// The throughput and latency of the memory engine, on one node and on three.
import { createHash } from "node:crypto";
import { keyOf, zipf } from "../load/keys.ts";
import { warm } from "../measure.ts";
import type { Scenario } from "../run.ts";
import { commands, type Context, DEPTH, GET, KEYS, loadKeys, SET } from "./commands.ts";
import { openBullMq, openConsumers, openQueue } from "./queues.ts";

const ELEMENT = "x".repeat(16);
const SCRIPT = "return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]))";
const SCRIPT_SHA = createHash("sha1").update(SCRIPT).digest("hex");
const ALL_PEERS = ["redis", "valkey", "kvrocks"] as const;
const FIXED_RATE = { rate: 2_000, turnMs: 250, peers: ["redis"] } as const;
const PIPELINED_SET = { ...SET, depth: DEPTH };
const SMALL_SCRIPT = {
  peers: ["redis"],
  before: ["SCRIPT", "LOAD", SCRIPT],
  operation: (key: number) => [["EVALSHA", SCRIPT_SHA, "1", keyOf(key)]],
} as const;
const JOBS = { peers: ["redis"], warmUpOperations: 10_000 } as const;
/** A turn must span many syncs, because all clients start it together. */
const SLOW_TURN_MS = 200;

const relaxed: Context = { fixture: { fsync: "no", load: loadKeys }, peers: ALL_PEERS };
const durable: Context = { fixture: { fsync: "always", load: loadKeys }, peers: ALL_PEERS };
const three: Context = { fixture: { ...durable.fixture, nodes: 3 }, peers: ["redis"], turnMs: 150 };

function slowed({ fixture }: Context): Context {
  return { fixture: { ...fixture, hasSlowSyncs: true }, peers: ["redis"], turnMs: SLOW_TURN_MS };
}
const slow = slowed(durable);

export const slowScenarios: readonly Scenario[] = [
  ...commands(slow, [
    ["slow-set", "`SET`, 50 clients", { ...SET, peers: ["redis", "kvrocks"] }],
    ["slow-set-8", "`SET`, 8 clients", { ...SET, clients: 8, peers: ["redis", "kvrocks"] }],
    ["slow-set-1", "`SET`, 1 client", { ...SET, clients: 1, turnMs: 100 }],
    ["slow-set-p16", "`SET`, pipelined", PIPELINED_SET],
    ["slow-get", "`GET`, 20 clients beside 5 writers", { ...GET, clients: 20, writers: 5 }],
    ["slow-set-rate", "`SET`, 2 ms syncs", { ...SET, ...FIXED_RATE }],
    ["slow-get-rate", "`GET` beside 5 writers, 2 ms syncs", { ...GET, ...FIXED_RATE, writers: 5 }],
  ]),
  warm({ ...slow, ...JOBS, name: "slow-bullmq", title: "BullMQ jobs", open: openBullMq }),
  ...commands(slowed(three), [
    ["slow-three-set", "Three nodes, `SET`, 64 clients", { ...SET, clients: 64 }],
    ["slow-three-set-p16", "Three nodes, `SET`, pipelined", PIPELINED_SET],
    ["slow-three-set-rate", "Three nodes, `SET`, 2 ms syncs", { ...SET, ...FIXED_RATE }],
  ]),
];

export const durableScenarios: readonly Scenario[] = [
  ...commands(durable, [
    ["durable-set", "`SET`, 50 clients", SET],
    ["durable-set-8", "`SET`, 8 clients", { ...SET, clients: 8 }],
    ["durable-set-1", "`SET`, 1 client", { ...SET, clients: 1 }],
    ["durable-set-p16", "`SET`, pipelined", PIPELINED_SET],
    ["durable-set-rate", "`SET`, local disk", { ...SET, ...FIXED_RATE }],
    ["script", "Small Lua script, 50 clients", { ...SMALL_SCRIPT, warmUpOperations: 50_000 }],
    [
      "script-1",
      "Small Lua script, 1 client",
      { ...SMALL_SCRIPT, clients: 1, warmUpOperations: 10_000 },
    ],
  ]),
  warm({ ...durable, ...JOBS, name: "bullmq", title: "BullMQ jobs", open: openBullMq }),
  warm({
    ...durable,
    ...JOBS,
    name: "queue",
    title: "`db.queue` against BullMQ",
    open: openQueue,
  }),
  ...commands(three, [
    [
      "three-set",
      "Three nodes, `SET`, 64 clients",
      { ...SET, clients: 64, peers: ["redis", "etcd"] },
    ],
    ["three-set-1", "Three nodes, `SET`, 1 client", { ...SET, clients: 1 }],
    ["three-set-p16", "Three nodes, `SET`, pipelined", PIPELINED_SET],
    ["three-get", "Three nodes, linearizable `GET`", { ...GET, peers: ["etcd"] }],
    ["three-set-rate", "Three nodes, `SET`, local disk", { ...SET, ...FIXED_RATE }],
  ]),
];

export const relaxedScenarios: readonly Scenario[] = [
  ...commands(relaxed, [
    ["get", "`GET`, 50 clients", GET],
    ["get-p16", "`GET`, pipelined", { ...GET, depth: DEPTH }],
    ["set-p16", "`SET`, pipelined", PIPELINED_SET],
    ["zipf-set-p16", "`SET`, Zipf keys, pipelined", { ...PIPELINED_SET, distribution: zipf }],
    ["incr", "`INCR`, pipelined", { depth: DEPTH, operation: (key) => [["INCR", `count:${key}`]] }],
    [
      "lpush",
      "`LPUSH`, pipelined",
      { depth: DEPTH, before: ["DEL", "list"], operation: () => [["LPUSH", "list", ELEMENT]] },
    ],
    [
      "hset",
      "`HSET`, pipelined",
      { depth: DEPTH, operation: (key) => [["HSET", "hash", keyOf(key), ELEMENT]] },
    ],
    [
      "zadd",
      "`ZADD`, pipelined",
      {
        depth: DEPTH,
        operation: (key, at) => [["ZADD", "zset", `${(key * 31 + at) % KEYS}`, keyOf(key)]],
      },
    ],
    [
      "xadd",
      "`XADD`, pipelined",
      {
        depth: DEPTH,
        before: ["DEL", "stream"],
        operation: () => [["XADD", "stream", "*", "field", ELEMENT]],
      },
    ],
  ]),
  warm({
    ...relaxed,
    peers: ["redis"],
    name: "consume",
    title: "`XREADGROUP` and `XACK`, pipelined",
    open: openConsumers,
  }),
];

export const forwardingScenarios: readonly Scenario[] = commands({ ...three, peers: [] }, [
  ["forwarded-get", "`GET` at a follower", { ...GET, isForwarded: true }],
  ["forwarded-set", "`SET` at a follower, 64 clients", { ...SET, clients: 64, isForwarded: true }],
]);
