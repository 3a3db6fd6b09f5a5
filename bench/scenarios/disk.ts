// The disk engine with more data than its cache holds: YCSB, hot keys and large collections.
import { KEY_BYTES, keyOf, valueOf, zipf } from "../load/keys.ts";
import { infoSum, type Sample } from "../measure.ts";
import { threadCpuSeconds } from "../proc.ts";
import { CPU_TIME, DISK_READS } from "../report/results.ts";
import type { Fixture, Scenario, Server } from "../run.ts";
import { request, save } from "../servers/resp-control.ts";
import {
  type CommandLoad,
  commands,
  type Context,
  DEPTH,
  GET,
  loadBatches,
  loadKeys,
  SET,
  VALUE_BYTES,
} from "./commands.ts";

const CACHE_MB = 32;
const RECORD_BYTES = 1_000;
/** The data is eight times the size of the cache. */
const RECORDS = Math.ceil((8 * CACHE_MB * 2 ** 20) / (KEY_BYTES + RECORD_BYTES));
const HOT = { keys: 16_000, depth: DEPTH };
const HOT_AND_COLD_KEYS = 400_000;

/** Both products go on working after their turn, so their CPU time counts over the whole round. */
async function count(server: Server): Promise<Sample> {
  const cpuTime = { [CPU_TIME]: threadCpuSeconds(server.pids()) * 1e6 };
  if (server.product !== "kvorum") return cpuTime;
  const reads = await infoSum(server, "value_reads_ahead", "value_reads_blocking");
  return { ...cpuTime, [DISK_READS]: reads };
}

function onDisk(fixture: Fixture): Context {
  return {
    fixture: { cacheMb: CACHE_MB, ...fixture },
    peers: ["kvrocks"],
    turnMs: 200,
    warmUpOperations: 50_000,
    count,
  };
}

function records(fsync: Fixture["fsync"]): Context {
  return onDisk({ fsync, load: (server, run) => loadKeys(server, run, RECORDS, RECORD_BYTES) });
}

/** One in `period` operations replaces a record, and the others read one. */
function ycsb(period: number): CommandLoad {
  return {
    keys: RECORDS,
    distribution: zipf,
    bulkBytes: RECORD_BYTES,
    operation: (key, at) => [
      at % period === 0 ? ["SET", keyOf(key), valueOf(RECORD_BYTES, at)] : ["GET", keyOf(key)],
    ],
  };
}

/** Loading is faster with a large cache, so the cache shrinks only afterward. */
const hotKeys: Fixture = {
  fsync: "no",
  cacheMb: 256,
  async load(server, run) {
    await loadKeys(server, run, HOT_AND_COLD_KEYS);
    await save(server.port);
    await request(server.port, "CONFIG", "SET", "maxmemory", "8mb");
  },
};

export const diskScenarios: readonly Scenario[] = [
  ...commands(records("no"), [
    ["ycsb-a", "YCSB A, without syncing", ycsb(2)],
    ["ycsb-b", "YCSB B, without syncing", ycsb(20)],
  ]),
  ...commands(records("always"), [
    ["durable-ycsb-a", "YCSB A, durable", ycsb(2)],
    ["durable-ycsb-b", "YCSB B, durable", ycsb(20)],
  ]),
  ...commands({ fixture: hotKeys, count }, [
    ["hot-get", "`GET` of hot keys, pipelined", { ...GET, ...HOT }],
    ["hot-set", "`SET` of hot keys, pipelined", { ...SET, ...HOT }],
  ]),
];

const elementOf = (key: number): string => keyOf(key) + valueOf(RECORD_BYTES, key);
const COLLECTION_WRITES: Record<string, (key: number, at: number) => string[]> = {
  list: (key) => ["RPUSH", "list", elementOf(key)],
  stream: (key) => ["XADD", "stream", "*", "field", elementOf(key)],
  hash: (key, at) => ["HSET", "hash", keyOf(key), valueOf(RECORD_BYTES, at)],
  zset: (key, at) => ["ZADD", "zset", `${at}`, elementOf(key)],
};

/** Hashes of about 5 KB, which are read and written as a whole. They fill the cache four times. */
const HASHES = 24_000;
const FIELDS = Array.from({ length: 50 }, (_, at) => `field:${at}`);
const fieldOf = (at: number): string => FIELDS[at % FIELDS.length]!;
const loadHashes: Fixture["load"] = ({ port }, run) =>
  loadBatches(port, run.scaled(HASHES), (keys) =>
    keys.map((key) => [
      "HSET",
      keyOf(key),
      ...FIELDS.flatMap((field, at) => [field, valueOf(VALUE_BYTES, key + at)]),
    ]),
  );
const HGET: CommandLoad = {
  keys: HASHES,
  bulkBytes: VALUE_BYTES,
  operation: (key, at) => [["HGET", keyOf(key), fieldOf(at)]],
};
const HSET: CommandLoad = {
  keys: HASHES,
  operation: (key, at) => [["HSET", keyOf(key), fieldOf(at), valueOf(VALUE_BYTES, at)]],
};

export const uncachedScenarios: readonly Scenario[] = [
  ...commands(records("no"), [
    ["uncached-get", "`GET`, uniform keys", { ...GET, keys: RECORDS, bulkBytes: RECORD_BYTES }],
    ["uncached-set", "`SET`, uniform keys", { keys: RECORDS, operation: ycsb(1).operation }],
  ]),
  ...commands(onDisk({ fsync: "no", load: loadHashes }), [
    ["uncached-hget", "`HGET` in hashes of 5 KB", HGET],
    ["uncached-hset", "`HSET` in hashes of 5 KB", HSET],
  ]),
  ...Object.entries(COLLECTION_WRITES).flatMap(([type, write]) => {
    const load: Fixture["load"] = ({ port }, run) =>
      loadBatches(port, run.scaled(RECORDS), (keys) => keys.map((key) => write(key, key)));
    return commands(onDisk({ fsync: "no", load }), [
      [
        `uncached-${type}`,
        `Writes to a ${type} of 8 times the cache`,
        { keys: RECORDS, operation: (key, at) => [write(key, at)] },
      ],
    ]);
  }),
];
