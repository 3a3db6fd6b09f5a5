// Holds the work for a lone command to a budget. Nothing here asserts on time. The file is in the
// timed tier because it runs alone there, and a node that waits for a core batches its messages.
import { existsSync } from "node:fs";
import { afterAll, afterEach, beforeEach, describe, expect, test } from "vitest";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";
import type { RespConnection } from "../support/resp-connection.ts";
import { callsOf, type Counts, listCalls, measureWork, METER_OPTIONS, type Work } from "./meter.ts";

const COLUMNS = [
  "calls",
  "functions",
  "bytes",
  "reads",
  "writes",
  "iterations",
  "messages",
] as const;

/**
 * The work for one operation, in the order of the columns. Lower a budget after each gain. The
 * bytes are those of unoptimized code, which allocates several times as much as a warm node.
 */
const BUDGETS = {
  GET: [98, 95, 1_900, 1, 1, 1, 0],
  SET: [380, 329, 10_500, 1, 2, 1, 0],
  HSET: [440, 369, 10_500, 1, 2, 1, 0],
  EVALSHA: [870, 567, 17_500, 1, 2, 1, 0],
  "MGET across shards": [1_440, 431, 57_500, 1, 1, 3, 0],
  "MSET across shards": [5_560, 886, 176_000, 1, 4, 4, 0],
  "SET, leader": [640, 424, 18_500, 3.1, 4.1, 2.3, 2],
  "SET, follower": [268, 229, 9_300, 1.1, 2.1, 1.2, 1],
};
type Row = keyof typeof BUDGETS;

/**
 * How far a count may exceed its budget. It may be twice as far below. On one node, only timers and
 * the version of Node.js add noise. On three, messages also arrive together or apart by chance.
 */
function toleranceOf(row: Row, column: keyof Counts, budget: number): number {
  const isAlone = !row.includes(",");
  return {
    calls: 10 + budget * (isAlone ? 0.01 : 0.08),
    functions: 5 + budget * (isAlone ? 0.005 : 0.05),
    bytes: 600 + budget * (isAlone ? 0.12 : 0.35),
    reads: isAlone ? 0.4 : 0.8,
    writes: isAlone ? 0.4 : 0.5,
    iterations: isAlone ? 0.4 : 1,
    messages: 0,
  }[column];
}

/** Once per second, the balancer examines all slots, which costs as much as 100 commands. */
const NO_BALANCER = ["--balance", "off"];
const VALUE = "v".repeat(100);
const SCRIPT = "return redis.call('SET', KEYS[1], redis.call('GET', KEYS[1]))";
/**
 * A node samples nearly all of its first commands for hot keys, and fewer the more it gets within a
 * minute. After this many, it samples about 3%.
 */
const READS_BEFORE = 40_000;
const PIPELINE = Array.from({ length: 1_000 }, () => ["GET", "key"]);

let lab: Lab;
const table: Record<string, Record<string, number>> = {};

/** Starts a cluster with one key. Returns its nodes with the leader first, and a client of that. */
async function start(
  nodes: number,
  shards = 1,
): Promise<[ProcessCluster["nodes"], RespConnection]> {
  const cluster = await ProcessCluster.start(lab, {
    nodes,
    shards,
    nodeOptions: METER_OPTIONS,
    // The default number of threads depends on the machine.
    flags: ["--io-threads", "0", "--engine", "memory", ...(shards > 1 ? NO_BALANCER : [])],
  });
  const leader = await cluster.leader();
  const client = await cluster.connect(leader);
  lab.onClose(() => client.close());
  await client.request("SET", "key", VALUE);
  for (let sent = 0; sent < READS_BEFORE; sent += PIPELINE.length) await client.pipeline(PIPELINE);
  return [[leader, ...cluster.others(leader)].map((index) => cluster.nodes[index]!), client];
}

function sender(client: RespConnection, reply: unknown, ...words: string[]): () => Promise<void> {
  return async () => expect(await client.request(...words)).toBe(reply);
}

function rounded(count: number): number {
  return Number(count.toFixed(count < 100 ? 2 : 0));
}

/** Adds a row to the printed table, and describes each count that is outside its budget. */
function faultsOf(row: Row, work: Work): string[] {
  const counts = COLUMNS.map((column) => [column, rounded(work.counts[column])] as const);
  table[row] = { ...Object.fromEntries(counts), "with Node.js": rounded(callsOf(work.functions)) };
  const faults = counts.flatMap(([column, count], at) => {
    const budget = BUDGETS[row][at]!;
    const tolerance = toleranceOf(row, column, budget);
    if (count <= budget + tolerance && count >= budget - 2 * tolerance) return [];
    const advice = count > budget ? "over the budget of" : "so lower the budget of";
    return [`${row}: ${count} ${column}, ${advice} ${budget}`];
  });
  if (faults.length > 0 || process.env["KVORUM_TEST_CALLS"] === "1")
    console.log(`The calls of ${row}:\n${listCalls(work)}`);
  return faults;
}

// Only Linux has the counters of system calls.
describe.skipIf(!existsSync("/proc/self/io"))("the work for a lone command", () => {
  beforeEach(() => void (lab = new Lab()));
  afterEach(() => lab.close());
  afterAll(() => console.table(table));

  test("GET", async () => {
    const [nodes, client] = await start(1);
    const [work] = await measureWork(nodes, sender(client, VALUE, "GET", "key"));
    expect(faultsOf("GET", work!)).toEqual([]);
  });

  test("SET", async () => {
    const [nodes, client] = await start(1);
    const [work] = await measureWork(nodes, sender(client, "OK", "SET", "key", VALUE));
    expect(faultsOf("SET", work!)).toEqual([]);
  });

  test("HSET", async () => {
    const [nodes, client] = await start(1);
    await client.request("HSET", "hash", "field", VALUE);
    const [work] = await measureWork(nodes, sender(client, 0, "HSET", "hash", "field", VALUE));
    expect(faultsOf("HSET", work!)).toEqual([]);
  });

  test("EVALSHA", async () => {
    const [nodes, client] = await start(1);
    const { text: sha } = await client.call("SCRIPT", "LOAD", SCRIPT);
    const [work] = await measureWork(nodes, sender(client, "OK", "EVALSHA", sha, "1", "key"));
    expect(faultsOf("EVALSHA", work!)).toEqual([]);
  });

  test("MGET and MSET across three shards", async () => {
    const [nodes, client] = await start(1, 3);
    const keys = ["{a}key", "{b}key", "{c}key"];
    const write = sender(client, "OK", "MSET", ...keys.flatMap((key) => [key, VALUE]));
    const [written] = await measureWork(nodes, write, 40);
    const [read] = await measureWork(nodes, async () =>
      expect(await client.request("MGET", ...keys)).toEqual([VALUE, VALUE, VALUE]),
    );
    const faults = [
      faultsOf("MSET across shards", written!),
      faultsOf("MGET across shards", read!),
    ];
    expect(faults.flat()).toEqual([]);
  });

  test("SET on three nodes", async () => {
    const [nodes, client] = await start(3);
    const [leader, ...followers] = await measureWork(
      nodes,
      sender(client, "OK", "SET", "key", VALUE),
    );
    // A follower that falls behind handles several entries at once, so take the one that did not.
    const [follower] = followers.toSorted((a, b) => b.counts.calls - a.counts.calls);
    const faults = [faultsOf("SET, leader", leader!), faultsOf("SET, follower", follower!)];
    expect(faults.flat()).toEqual([]);
  });
});
