// The `collections` benchmark: one collection that is much larger than the cache, compared with a
// tenth of its size and with Kvrocks. Each type gets fresh servers.
import { randomBytes, randomInt } from "node:crypto";
import { runRedisBenchmark } from "../load/redis-benchmark.ts";
import type { LoadResult } from "../load/result.ts";
import { readIfExists, runningPids, statusBytes } from "../proc.ts";
import { pingDuring } from "../run/stall.ts";
import { pause } from "../servers/children.ts";
import { startKvorumCluster } from "../servers/kvorum.ts";
import { startKvrocks } from "../servers/kvrocks.ts";
import { infoFields, request, withClient } from "../servers/resp-control.ts";
import { pairedRatio } from "../stats.ts";
import {
  cpuUsFor,
  cpuUsOf,
  type EnginesContext,
  type EnginesRow,
  medianOf,
  rateOf,
  runInterleaved,
  startEngine,
} from "./context.ts";
import { formatNumber, type ResultLine } from "./table.ts";

const MB = 2 ** 20;
const CLIENTS = 50;
const SMALL_FRACTION = 0.1;
const IDLE_PROBE_MS = 500;
/** The number of elements that are sent together while a collection is filled. */
const BATCH = 200;
/** redis-benchmark replaces this with a random number of 12 digits. */
const RANDOM = "__rand_int__";

interface Server {
  readonly port: number;
  readonly roots: readonly number[];
  kill(): Promise<void>;
}

interface CollectionType {
  /** Whether the collection grows only at its end, so that its write amplification is measured. */
  readonly isAppended: boolean;
  /** Returns the commands that add the elements with these numbers. */
  fill(numbers: readonly string[], text: () => string): string[][];
  /** The measured commands. */
  tests(text: string): string[][];
}

const TYPES: Readonly<Record<string, CollectionType>> = {
  list: {
    isAppended: true,
    fill: (numbers, text) => [["RPUSH", "k", ...numbers.map((number) => number + text())]],
    tests: (text) => [
      ["RPUSH", "k", RANDOM + text],
      ["LPOP", "k"],
    ],
  },
  stream: {
    isAppended: true,
    fill: (numbers, text) =>
      numbers.map((number) => ["XADD", "k", `${number}-1`, "f", number + text()]),
    tests: (text) => [
      ["XRANGE", "k", RANDOM, "+", "COUNT", "100"],
      ["XADD", "k", "*", "f", RANDOM + text],
    ],
  },
  hash: {
    isAppended: false,
    fill: (numbers, text) => [["HSET", "k", ...numbers.flatMap((number) => [number, text()])]],
    tests: (text) => [
      ["HGET", "k", RANDOM],
      ["HSET", "k", RANDOM, text],
    ],
  },
  set: {
    isAppended: false,
    fill: (numbers, text) => [["SADD", "k", ...numbers.map((number) => number + text())]],
    tests: (text) => [
      ["SISMEMBER", "k", RANDOM + text],
      ["SADD", "k", RANDOM + text],
    ],
  },
  zset: {
    isAppended: false,
    fill: (numbers, text) => [
      ["ZADD", "k", ...numbers.flatMap((number) => [number, number + text()])],
    ],
    tests: (text) => [
      ["ZRANGE", "k", RANDOM, "+inf", "BYSCORE", "LIMIT", "0", "100"],
      ["ZADD", "k", RANDOM, RANDOM + text],
    ],
  },
};

/** Returns the benchmark of one type: `list`, `stream`, `hash`, `set` or `zset`. */
export function collectionRow(name: string): EnginesRow {
  return async (setting) => {
    const {
      "collection-mb": megabytes,
      "collection-cache-mb": cacheMb,
      "element-bytes": bytes,
    } = setting.sizes;
    const type = TYPES[name]!;
    const text = randomTexts(bytes);
    const count = Math.round((megabytes * MB) / bytes);
    const counts = [count, Math.round(count * SMALL_FRACTION), count];
    const servers: Server[] = [
      await startEngine(setting, "disk", "no", cacheMb),
      await startEngine(setting, "disk", "no", cacheMb),
      await startKvrocks(setting.children, cacheMb),
    ];
    const [large] = servers as [Server];
    for (const [side, server] of servers.entries()) {
      const cpuUs = await cpuUsFor(server, () => fill(server, type, counts[side]!, text));
      const each = formatNumber(cpuUs / counts[side]!);
      process.stderr.write(`${name}: loaded ${counts[side]} elements, ${each} µs of CPU each\n`);
    }
    const lines = type.isAppended ? [amplificationLine(name, large, count * bytes)] : [];
    for (const test of type.tests(text()))
      lines.push(...(await measure(setting, servers, counts, test)));
    return [...lines, memoryLine(name, large, cacheMb)];
  };
}

/** Loads and uses a list and a hash on three nodes, and counts the elections during that time. */
export const countElections: EnginesRow = async ({ children, sizes }) => {
  const { "collection-cache-mb": cacheMb, "element-bytes": bytes, seconds } = sizes;
  const flags = ["--engine", "disk", "--maxmemory", `${cacheMb}mb`];
  const cluster = await startKvorumCluster(children, { flags });
  await cluster.untilHealthy();
  const port = cluster.ports[await cluster.leader()]!;
  const termOf = async (): Promise<number> =>
    Number((await infoFields(port, "kvorum")).get("term"));
  const firstTerm = await termOf();
  const [count, text] = [Math.round((sizes["elections-mb"] * MB) / bytes), randomTexts(bytes)];
  for (const type of [TYPES["list"]!, TYPES["hash"]!]) {
    await request(port, "DEL", "k");
    await fill({ port }, type, count, text);
    for (const test of type.tests(text())) {
      const load = { test, clients: CLIENTS, pipeline: 1, range: count, valueBytes: 1 };
      await runRedisBenchmark({ ...load, port, roots: [], seconds, warmSeconds: seconds / 3 });
    }
  }
  return [absoluteLine("elections on three nodes", (await termOf()) - firstTerm, 0, "")];
};

/** Returns a source of elements. Random text keeps Kvrocks from compressing them to nothing. */
function randomTexts(bytes: number): () => string {
  const pool = randomBytes(MB).toString("base64");
  return () => {
    const from = randomInt(pool.length - bytes);
    return pool.slice(from, from + bytes - RANDOM.length);
  };
}

async function fill(
  { port }: Pick<Server, "port">,
  type: CollectionType,
  count: number,
  text: () => string,
): Promise<void> {
  await withClient(port, async (client) => {
    let sent: Promise<unknown> = Promise.resolve();
    for (let from = 0; from < count; from += BATCH) {
      const numbers = Array.from({ length: Math.min(BATCH, count - from) }, (_, at) =>
        `${from + at}`.padStart(RANDOM.length, "0"),
      );
      const commands = type.fill(numbers, text);
      const previous = sent;
      sent = Promise.all(commands.map((command) => client.request(...command)));
      await previous;
    }
    await sent;
  });
}

async function measure(
  { children, sizes }: EnginesContext,
  servers: readonly Server[],
  counts: readonly number[],
  test: readonly string[],
): Promise<ResultLine[]> {
  const { rounds, seconds } = sizes;
  let pingMs = 0;
  const sides = servers.map((server, side) => async (): Promise<LoadResult> => {
    const { port, roots } = server;
    const load = { test, clients: CLIENTS, pipeline: 1, range: counts[side]!, valueBytes: 1 };
    let result: LoadResult | undefined;
    // Every side is pinged, so that all of them share the cores with the same processes.
    const { maxMs } = await pingDuring(children, server, async () => {
      result = await runRedisBenchmark({ ...load, port, roots, seconds, warmSeconds: seconds / 3 });
    });
    // Garbage collection or compaction must not continue during the next side's turn.
    await cpuUsFor(server, () => pause(IDLE_PROBE_MS));
    if (side === 0) pingMs = Math.max(pingMs, maxMs);
    return result!;
  });
  const results = await runInterleaved(rounds, sides);
  const [large, small, peer] = results.map((each) => each.map(rateOf));
  const [own, tenth, kvrocks] = results.map(
    (each) =>
      `${formatNumber(medianOf(each, rateOf))}/s, ${formatNumber(medianOf(each, cpuUsOf))} µs`,
  );
  const [name, unit] = [test[0]!, " times"];
  return [
    {
      what: `${name}: operations a second`,
      peer: "Kvrocks",
      bar: { must: 0.5, aim: 1 },
      better: "higher",
      unit,
      figure: pairedRatio(large!, peer!),
      details: `${own} to ${kvrocks}`,
    },
    {
      what: `${name}: time per operation`,
      peer: "a tenth of the size",
      bar: { must: 1.5, aim: 1 },
      better: "lower",
      unit,
      figure: pairedRatio(small!, large!),
      details: `${own} to ${tenth}`,
    },
    absoluteLine(`${name}: longest PING`, pingMs, 50, " ms"),
  ];
}

function amplificationLine(name: string, server: Server, appendedBytes: number): ResultLine {
  const written = sumOfProcFile(server, "io", (text) => Number(/wchar: (\d+)/.exec(text)?.[1]));
  return absoluteLine(`${name}: bytes written per byte appended`, written / appendedBytes, 6, "");
}

/** The bound is that of docs/operations/sizing.md. */
function memoryLine(name: string, server: Server, cacheMb: number): ResultLine {
  const peak = sumOfProcFile(server, "status", (text) => statusBytes(text, "VmHWM"));
  return absoluteLine(`${name}: peak process memory`, peak / MB, 2 * cacheMb + 256, " MB");
}

function sumOfProcFile({ roots }: Server, file: string, read: (text: string) => number): number {
  return runningPids(roots).reduce(
    (sum, pid) => sum + read(readIfExists(`/proc/${pid}/${file}`) ?? ""),
    0,
  );
}

function absoluteLine(what: string, figure: number, must: number, unit: string): ResultLine {
  return { what, peer: "", bar: { must, aim: must }, better: "lower", unit, figure, details: "" };
}
