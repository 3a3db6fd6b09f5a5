// Measures the overhead of sharding, by comparing a manually sharded node with a single-shard node
// in alternating rounds. Needs redis-benchmark. Run `npm run build && npx tsx bench/shards.ts
// [pipelines idle transactions forwarding move]`.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { performance } from "node:perf_hooks";
import { setTimeout as pause } from "node:timers/promises";
import { SLOT_COUNT, slotOfKey } from "../src/base/slot.ts";
import { RespClient } from "./load/resp-client.ts";
import { cpuSeconds } from "./proc.ts";
import { Children, until } from "./servers/children.ts";
import { type KvorumProcess, startKvorumFailover, startKvorumNode } from "./servers/kvorum.ts";
import { respondsToPing, request, reshard, untilResharded } from "./servers/resp-control.ts";
import { median, quantile } from "./stats.ts";

const ROUNDS = 3;
const CLIENTS = 50;
const CALLS = 20_000;
/** Half of these keys, 1 GB, migrate to the second shard. */
const MIGRATION_KEYS = 2_000_000;
const MIGRATION_VALUE = "x".repeat(1000);
const PAGE_BYTES = 4096;
const IDLE_SHARDS = 255;
const KEYS = 30_000;

/** The results of one round: operations per second, and CPU microseconds per operation. */
interface ShardRound {
  readonly perSecond: number;
  readonly cpuUs: number;
}

type ShardMeasurement = (node: KvorumProcess) => Promise<ShardRound>;

/** Returns a measurement that runs one redis-benchmark test. */
function pipelined(test: "get" | "set", pipeline: number): ShardMeasurement {
  return async ({ port, roots }) => {
    const count = pipeline === 1 ? 60_000 : 400_000;
    const args = ["-p", port, "-t", test, "-P", pipeline, "-n", count, "-r", 100_000, "--csv"];
    const before = cpuSeconds(roots);
    const out = execFileSync("redis-benchmark", [...args, "-c", CLIENTS, "-d", 64].map(String));
    const perSecond = Number(/^"[^"]*","([\d.]+)"/m.exec(out.toString().split("\n")[1]!)![1]);
    return { perSecond, cpuUs: ((cpuSeconds(roots) - before) * 1e6) / count };
  };
}

/**
 * Returns a measurement in which each client waits for its replies before it sends the next
 * commands. Latencies are appended to `waits`.
 */
function closedLoop(
  words: (key: number) => readonly (readonly string[])[],
  waits?: number[],
): ShardMeasurement {
  return async ({ port, roots }) => {
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => RespClient.open(port)));
    let left = CALLS;
    const before = cpuSeconds(roots);
    const startMs = performance.now();
    const work = async (client: RespClient): Promise<void> => {
      while (left-- > 0) {
        const sentMs = performance.now();
        await Promise.all(words(left).map((each) => client.request(...each)));
        waits?.push(performance.now() - sentMs);
      }
    };
    await Promise.all(clients.map(work));
    const seconds = (performance.now() - startMs) / 1000;
    for (const client of clients) client.close();
    return { perSecond: CALLS / seconds, cpuUs: ((cpuSeconds(roots) - before) * 1e6) / CALLS };
  };
}

async function compare(
  name: string,
  [subject, measured]: readonly [KvorumProcess, ShardMeasurement],
  [peer, compared]: readonly [KvorumProcess, ShardMeasurement],
): Promise<void> {
  const rounds: [ShardRound, ShardRound][] = [];
  for (let round = 0; round <= ROUNDS; round++) {
    const pair: [ShardRound, ShardRound] = [await measured(subject), await compared(peer)];
    // Round 0 is a warm-up.
    if (round > 0) rounds.push(pair);
  }
  const ratio = median(rounds.map(([one, other]) => one.perSecond / other.perSecond));
  const cpu = median(rounds.map(([one, other]) => one.cpuUs / other.cpuUs));
  const perSecond = median(rounds.map(([one]) => one.perSecond));
  const text = `${ratio.toFixed(2)} of the throughput, ${cpu.toFixed(2)} of the processor time`;
  print(`${name}: ${text}; ${Math.round(perSecond).toLocaleString("en")} a second`);
}

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

function residentBytes({ roots }: KvorumProcess): number {
  const [pid] = roots;
  return Number(readFileSync(`/proc/${pid}/statm`, "utf8").split(" ")[1]) * PAGE_BYTES;
}

/** Key names, grouped by the third of the hash slot range that they belong to. */
const thirds: readonly (readonly string[])[] = (() => {
  const names: string[][] = [[], [], []];
  for (let number = 0; number < 3 * KEYS; number++) {
    const name = Buffer.from(`k${number}`);
    const slot = slotOfKey(name);
    names[Math.floor((slot * 3) / SLOT_COUNT)]!.push(`k${number}`);
  }
  return names;
})();

/** Returns a pseudorandom key from the given third of the hash slots. */
function keyOf(third: number, number: number): string {
  const names = thirds[third]!;
  return names[(number * 7919) % names.length]!;
}

const children = new Children();
const context = { children, standIn: null };
async function start(fsync: "no" | "always"): Promise<KvorumProcess> {
  const node = await startKvorumNode(context, fsync);
  await until("kvorum starts", [node.child], () => respondsToPing(node.port));
  return node;
}

/** The benchmarks, by their names on the command line. */
const rows: Readonly<Record<string, () => Promise<void>>> = {
  pipelines: async () => {
    const [singleShard, sharded] = [await start("no"), await start("no")];
    await reshard(sharded.port, 16);
    for (const test of ["get", "set"] as const) {
      const measure = pipelined(test, 16);
      const name = `${test}, pipeline 16, 16 shards to one`;
      await compare(name, [sharded, measure], [singleShard, measure]);
    }
  },
  idle: async () => {
    const [singleShard, withIdleShards] = [await start("no"), await start("no")];
    const bytesBefore = residentBytes(withIdleShards);
    await request(withIdleShards.port, "KV.SHARD", "ADD", String(IDLE_SHARDS));
    await pause(5_000);
    const idleKib = (residentBytes(withIdleShards) - bytesBefore) / IDLE_SHARDS / 1024;
    const cpuBefore = [withIdleShards, singleShard].map(({ roots }) => cpuSeconds(roots));
    await pause(5_000);
    const [busy, baseline] = [withIdleShards, singleShard].map(
      ({ roots }, at) => ((cpuSeconds(roots) - cpuBefore[at]!) / 5) * 100,
    );
    const share = `${busy!.toFixed(1)} % busy, without them ${baseline!.toFixed(1)}`;
    print(`an idle shard: ${idleKib.toFixed(0)} KiB; a node with ${IDLE_SHARDS} of them: ${share}`);
    const single = pipelined("set", 1);
    const name = `set beside ${IDLE_SHARDS} idle shards to none`;
    await compare(name, [withIdleShards, single], [singleShard, single]);
  },
  transactions: async () => {
    const durable = await start("always");
    await reshard(durable.port, 3);
    const pair = closedLoop((key) => [["MSET", keyOf(0, key), "v", keyOf(1, key), "v"]]);
    const two = closedLoop((key) => [0, 1].map((third) => ["SET", keyOf(third, key), "v"]));
    await compare("mset of 2 keys in 2 shards to two sets", [durable, pair], [durable, two]);
    const transaction = (places: readonly number[], waits: number[]): ShardMeasurement =>
      closedLoop((key) => {
        const sets = places.map((third, at) => ["SET", keyOf(third, key + at), "v"]);
        return [["MULTI"], ...sets, ["EXEC"]];
      }, waits);
    const [apart, together]: [number[], number[]] = [[], []];
    const shared = transaction([0, 1, 2, 0], apart);
    const local = closedLoop((key) => {
      const sets = [0, 1, 2, 3].map((at) => ["SET", `{${keyOf(0, key)}}${at}`, "v"]);
      return [["MULTI"], ...sets, ["EXEC"]];
    }, together);
    await compare("multi of 4 writes in 3 shards to one", [durable, shared], [durable, local]);
    const longer = quantile(apart, 0.5) / quantile(together, 0.5);
    print(`its median time: ${longer.toFixed(1)} of that in one shard`);
  },
  forwarding: async () => {
    const cluster = await startKvorumFailover(context);
    const leader = await cluster.leader();
    const roots = cluster.nodes.flatMap((node) => node.roots);
    const at = (place: number): KvorumProcess =>
      ({ port: cluster.nodes[place % 3]!.port, roots }) as unknown as KvorumProcess;
    for (const test of ["get", "set"] as const) {
      const measure = pipelined(test, 1);
      const name = `${test} by way of a node that does not lead to one at the leader`;
      await compare(name, [at(leader + 1), measure], [at(leader), measure]);
    }
    await cluster.stop();
  },
  move: measureMigration,
};

const chosen = process.argv.slice(2);
try {
  for (const name of chosen.length > 0 ? chosen : Object.keys(rows)) {
    const row = rows[name];
    if (row === undefined) throw new Error(`no row ${name}: ${Object.keys(rows).join(", ")}`);
    await row();
  }
} finally {
  await children.close();
}

/** Measures a slot migration of half of the data while clients write. */
async function measureMigration(): Promise<void> {
  const node = await start("always");
  const client = await RespClient.open(node.port);
  for (let key = 0; key < MIGRATION_KEYS; key += 1000) {
    const sets = Array.from({ length: 1000 }, (_, at) =>
      client.request("SET", `m${key + at}`, MIGRATION_VALUE),
    );
    await Promise.all(sets);
  }
  const [baseline, busy]: [number[], number[]] = [[], []];
  const load = (waits: number[]): ShardMeasurement =>
    closedLoop((key) => [["SET", `m${key % MIGRATION_KEYS}`, MIGRATION_VALUE]], waits);
  await load([])(node);
  await load(baseline)(node);
  const startMs = performance.now();
  await request(node.port, "KV.SHARD", "SPREAD", "2");
  const moved = untilResharded(node.port).then(() => performance.now() - startMs);
  const state = { isMoving: true };
  const over = (): void => {
    state.isMoving = false;
  };
  moved.then(over, over);
  while (state.isMoving) await load(busy)(node);
  const megabytes = (MIGRATION_KEYS * MIGRATION_VALUE.length) / 2 / 1e6;
  const slower = quantile(busy, 0.99) / quantile(baseline, 0.99);
  const rate = (megabytes * 1000) / (await moved);
  print(
    `moved under load: ${rate.toFixed(0)} MB/s; p99 of writes ${slower.toFixed(1)} times as long`,
  );
  client.close();
}
