// Builds workloads from commands, and loads the keys that they use.
import { EtcdClient } from "../load/etcd-client.ts";
import { etcdPaths, getRequest, putRequest } from "../load/etcd-messages.ts";
import { keyOf, randomSource, valueOf } from "../load/keys.ts";
import { arrivals, closedLoop, openLoop } from "../load/loops.ts";
import { cycle, type Pipeline, PipelineConnection, pipelineOf } from "../load/pipelines.ts";
import type { Expectation } from "../load/reply-scanner.ts";
import { type Driver, warm, type Workload } from "../measure.ts";
import type { Run, Scenario, Server } from "../run.ts";
import { withEtcd } from "../servers/etcd.ts";
import { request } from "../servers/resp-control.ts";

export const KEYS = 100_000;
export const VALUE_BYTES = 100;
export const CLIENTS = 50;
export const DEPTH = 16;
const LOAD_BATCH = 100;
const LOAD_CONNECTIONS = 4;
/** Calls share a few HTTP/2 sessions, as they do in etcd's own clients. */
const ETCD_SESSIONS = 8;
/** After the timeout, the reply is 0, which counts as wrong. */
const WAIT = ["WAIT", "1", "5000"];

export interface CommandLoad extends Partial<Expectation> {
  readonly clients?: number;
  /** The number of operations in a pipeline. The default is 1. */
  readonly depth?: number;
  /** The number of keys to choose from. At least as many operations are encoded, and repeated. */
  readonly keys?: number;
  /** Returns the mapping from random numbers to keys. By default, all keys are equally likely. */
  readonly distribution?: (keys: number) => (random: number) => number;
  /** Sends this many requests per second, instead of waiting for replies. */
  readonly rate?: number;
  /** The number of further clients that write meanwhile. Their commands are not counted. */
  readonly writers?: number;
  readonly isForwarded?: boolean;
  /** A command to send before each turn. */
  readonly before?: readonly string[];
  /** Returns the commands of operation number `at`. */
  readonly operation: (key: number, at: number) => string[][];
}

export const GET: CommandLoad = {
  bulkBytes: VALUE_BYTES,
  operation: (key) => [["GET", keyOf(key)]],
};
export const SET: CommandLoad = {
  operation: (key, at) => [["SET", keyOf(key), valueOf(VALUE_BYTES, at)]],
};

/** Sends the commands for the numbers below `count`, which `commandsOf` receives in batches. */
export async function loadBatches(
  port: number,
  count: number,
  commandsOf: (numbers: number[]) => string[][],
): Promise<void> {
  let next = 0;
  const send = async (connection: PipelineConnection): Promise<void> => {
    while (next < count) {
      const numbers = Array.from(
        { length: Math.min(LOAD_BATCH, count - next) },
        (_, at) => next + at,
      );
      next += numbers.length;
      await connection.send(pipelineOf(commandsOf(numbers)));
    }
    connection.close();
  };
  await Promise.all((await PipelineConnection.open(port, LOAD_CONNECTIONS)).map(send));
}

/** Sets the keys numbered from 0. */
export function loadKeys(
  { product, port }: Server,
  run: Run,
  keys: number = KEYS,
  bytes: number = VALUE_BYTES,
): Promise<void> {
  if (product === "etcd")
    return withEtcd(port, (client) => client.preload(run.scaled(keys), bytes));
  return loadBatches(port, run.scaled(keys), (numbers) => [
    ["MSET", ...numbers.flatMap((key) => [keyOf(key), valueOf(bytes, key)])],
  ]);
}

/** Generates the commands of each pipeline. They are the same for every server. */
function* requestsOf(load: CommandLoad, run: Run): Generator<string[][]> {
  const { depth = 1, keys = KEYS, operation } = load;
  const random = randomSource(1);
  const choose = load.distribution?.(run.scaled(keys)) ?? ((n: number) => n % run.scaled(keys));
  for (let at = 0; at < run.scaled(Math.max(keys, KEYS));) {
    const pipeline: string[][] = [];
    for (const end = at + depth; at < end; at++) pipeline.push(...operation(choose(random()), at));
    yield pipeline;
  }
}

/** The latest result of {@link encode}, which the servers of a scenario share. */
let encoded: { load: CommandLoad; waits: boolean; pipelines: Pipeline[] } | undefined;

function encode(load: CommandLoad, run: Run, waits: boolean): Pipeline[] {
  if (encoded?.load !== load || encoded.waits !== waits) {
    const pipelines = Array.from(requestsOf(load, run), (each) =>
      pipelineOf(waits ? [...each, WAIT] : each),
    );
    encoded = { load, waits, pipelines };
  }
  return encoded.pipelines;
}

/** Translates `GET` to a linearizable range request, and `SET` to a put. */
async function openEtcd(load: CommandLoad, { port }: Server, run: Run): Promise<Driver> {
  const requests = Array.from(requestsOf(load, run), ([words]) => {
    const [, key, value] = words!;
    if (value === undefined) return { path: etcdPaths.range, bytes: getRequest(key!) };
    return { path: etcdPaths.put, bytes: putRequest(key!, value) };
  });
  const next = cycle(requests);
  const sessions = await Promise.all(
    Array.from({ length: ETCD_SESSIONS }, () => EtcdClient.open(port)),
  );
  const calls = Array.from({ length: load.clients ?? CLIENTS }, (_, at) => async () => {
    const { path, bytes } = next();
    const reply = await sessions[at % ETCD_SESSIONS]!.call(path, bytes);
    if (reply.length < (load.bulkBytes ?? 0)) throw new Error("etcd returned no value");
  });
  return {
    run: (ms, latencies) => closedLoop(calls, ms, latencies),
    close: () => sessions.forEach((session) => session.close()),
  };
}

/** Connects the clients of a load. Redis with replicas gets `WAIT 1` after each pipeline. */
export async function openCommands(load: CommandLoad, server: Server, run: Run): Promise<Driver> {
  if (server.product === "etcd") return openEtcd(load, server, run);
  const { clients = CLIENTS, depth = 1, writers = 0, isForwarded = false, rate, before } = load;
  const port = isForwarded ? server.ports.find((each) => each !== server.port)! : server.port;
  const waits = server.product !== "kvorum" && server.ports.length > 1;
  const next = cycle(encode(load, run, waits));
  const expected = waits ? { ...load, integerMin: 1 } : load;
  const connections = await PipelineConnection.open(port, clients + writers, expected);
  const calls = connections.slice(writers).map((each) => () => each.send(next()));
  const writes = connections.slice(0, writers).map((each, at) => {
    const write = pipelineOf([["SET", `writer:${at}`, valueOf(VALUE_BYTES, at)]]);
    return () => each.send(write);
  });
  const random = randomSource(0);
  return {
    ...(before && { prepare: () => request(port, ...before) }),
    async run(ms, latencies) {
      const measured =
        rate === undefined
          ? closedLoop(calls, ms, latencies)
          : openLoop(calls, arrivals(rate, ms, random), latencies);
      const [pipelines] = await Promise.all([measured, closedLoop(writes, ms)]);
      return pipelines * depth;
    },
    close: () => connections.forEach((each) => each.close()),
  };
}

/** What the scenarios on one fixture have in common. */
export type Context = Omit<Workload, "name" | "title" | "open">;
type Row = readonly [name: string, title: string, load: CommandLoad & Partial<Context>];

/** Returns a scenario for each row. A row can override parts of the context. */
export function commands(context: Context, rows: readonly Row[]): Scenario[] {
  return rows.map(([name, title, load]) =>
    warm({
      ...context,
      ...load,
      name,
      title,
      open: (server, run) => openCommands(load, server, run),
    }),
  );
}
