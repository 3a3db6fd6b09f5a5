// What a server costs apart from its steady load: cold starts, restarts, memory and idle CPU time.
import { fill, preload } from "../load/fill.ts";
import { keyOf } from "../load/keys.ts";
import { infoSum, type Procedure, repeated, Round, type Sample } from "../measure.ts";
import { residentBytes, threadCpuSeconds } from "../proc.ts";
import { BYTES, SECONDS } from "../report/results.ts";
import type { Run, Scenario, Server } from "../run.ts";
import { pause } from "../servers/children.ts";
import { request } from "../servers/resp-control.ts";
import { type CommandLoad, loadBatches, openCommands, SET, VALUE_BYTES } from "./commands.ts";

export const MANY_KEYS = 1_000_000;
/** The last turn goes beyond the wanted number of writes, so the turns are short. */
const COLD_TURN_MS = { lone: 20, many: 100 };
/** The time that a server gets to finish its background work and to return freed memory. */
const SETTLE_MS = 4_000;
const IDLE_AFTER_MS = 12_000;
const IDLE_ROUND_MS = 2_000;
const EXPIRING_KEYS = 1_000;

async function loadMany({ port }: Server, run: Run): Promise<void> {
  await preload(port, run.scaled(MANY_KEYS), VALUE_BYTES);
  await pause(run.scaled(SETTLE_MS));
}

function firstWrites(load: CommandLoad, writes: number, turnMs: number): Procedure["sample"] {
  return async (server, run) => {
    const target = { pids: server.pids(), driver: await openCommands(load, server, run) };
    const round = new Round();
    while (round.operations < run.scaled(writes)) await round.takeTurn(target, turnMs);
    await target.driver.close();
    return round.sample;
  };
}

async function restart(server: Server, run: Run): Promise<Sample> {
  await server.kill(0);
  const startMs = performance.now();
  server.launch(0);
  const value = await request(await server.leaderPort(), "GET", keyOf(0));
  const seconds = (performance.now() - startMs) / 1000;
  if (value === null || (await request(server.port, "DBSIZE")) !== run.scaled(MANY_KEYS)) {
    throw new Error(`${server.name} lost keys in a restart`);
  }
  return { [SECONDS]: seconds };
}

/** Measures the growth of the resident set. `load` returns how many items remain, if not all. */
function memory(
  name: string,
  title: string,
  load: (port: number, count: number) => Promise<number | void>,
): Scenario {
  const sample = async (server: Server, run: Run): Promise<Sample> => {
    const [empty, count] = [residentBytes(server.pids()), run.scaled(MANY_KEYS)];
    const items = (await load(server.port, count)) ?? count;
    await pause(run.scaled(SETTLE_MS));
    return { [BYTES]: (residentBytes(server.pids()) - empty) / items };
  };
  const fixture = {
    fsync: "no",
    load: (_: Server, run: Run) => pause(run.scaled(SETTLE_MS)),
  } as const;
  return repeated({ name, title, fixture, peers: ["redis"], rounds: 1, isCold: true, sample });
}

async function churn(port: number, keys: number): Promise<number> {
  await preload(port, keys, VALUE_BYTES);
  const spec = { port, keys, valueBytes: [50, 200] } as const;
  for (const seed of [1, 2, 3]) await fill({ ...spec, command: "set", every: 1, seed });
  await fill({ ...spec, command: "del", every: 5, seed: 1 });
  return Number(await request(port, "DBSIZE"));
}

async function loadIdle({ port }: Server, run: Run): Promise<void> {
  for (let key = 0; key < run.scaled(EXPIRING_KEYS); key++)
    await request(port, "SET", keyOf(key), "x", "EX", "86400");
  await pause(run.scaled(IDLE_AFTER_MS));
}

async function idle(server: Server, run: Run): Promise<Sample> {
  const isKvorum = server.product === "kvorum";
  const writes = isKvorum ? await infoSum(server, "log_writes") : 0;
  const [cpu, seconds] = [threadCpuSeconds(server.pids()), run.scaled(IDLE_ROUND_MS) / 1000];
  await pause(seconds * 1000);
  return {
    "% of a core": (100 * (threadCpuSeconds(server.pids()) - cpu)) / seconds,
    ...(isKvorum && { "log writes/s": ((await infoSum(server, "log_writes")) - writes) / seconds }),
  };
}

const ADD_ELEMENT: Record<string, (key: number) => string[]> = {
  hash: (key) => ["HSET", "hash", keyOf(key), keyOf(key)],
  set: (key) => ["SADD", "set", keyOf(key)],
  zset: (key) => ["ZADD", "zset", `${(key * 7_919) % MANY_KEYS}`, keyOf(key)],
  list: (key) => ["RPUSH", "list", keyOf(key)],
};
const COLD = { fixture: { fsync: "always" }, peers: ["redis"], isCold: true } as const;

export const startScenarios: readonly Scenario[] = [
  repeated({
    ...COLD,
    name: "cold-set-1",
    title: "1 client, the first 2,000 `SET`s",
    rounds: 5,
    sample: firstWrites({ ...SET, clients: 1 }, 2_000, COLD_TURN_MS.lone),
  }),
  repeated({
    ...COLD,
    name: "cold-set",
    title: "50 clients, the first 100,000 `SET`s",
    rounds: 3,
    sample: firstWrites(SET, 100_000, COLD_TURN_MS.many),
  }),
  repeated({
    name: "restart",
    title: "Seconds to restart with a million keys",
    fixture: { fsync: "always", load: loadMany },
    peers: ["redis"],
    rounds: 3,
    sample: restart,
  }),
  memory("memory", "Bytes per key, a million keys", (port, keys) =>
    preload(port, keys, VALUE_BYTES),
  ),
];

export const resourceScenarios: readonly Scenario[] = [
  repeated({
    ...COLD,
    name: "startup",
    title: "CPU time until a server is ready",
    rounds: 11,
    sample: async (server) => ({ "CPU ms": threadCpuSeconds(server.pids()) * 1000 }),
  }),
  repeated({
    name: "disk-restart",
    title: "Seconds to restart the disk engine with a million keys",
    fixture: { fsync: "always", cacheMb: 32, load: loadMany },
    rounds: 3,
    sample: restart,
  }),
  memory("memory-churn", "Bytes per key after overwrites and deletions", churn),
  ...Object.entries(ADD_ELEMENT).map(([type, add]) =>
    memory(`memory-${type}`, `Bytes per element of a large ${type}`, (port, count) =>
      loadBatches(port, count, (keys) => keys.map(add)),
    ),
  ),
  repeated({
    name: "idle",
    title: "An idle node with TTLs",
    fixture: { fsync: "always", load: loadIdle },
    peers: ["redis"],
    rounds: 6,
    sample: idle,
  }),
  repeated({
    name: "idle-shards",
    title: "Three idle nodes with TTLs",
    fixture: {
      fsync: "always",
      nodes: 3,
      load: loadIdle,
      variants: { "1 shard": {}, "64 shards": { shards: 64 } },
    },
    rounds: 6,
    sample: idle,
  }),
];
