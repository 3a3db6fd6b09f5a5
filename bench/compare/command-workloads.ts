// The workloads that send plain commands from 50 connections.
import { SLOT_COUNT, slotOfKey } from "../../src/base/slot.ts";
import { keyOf, randomSource, respCommand } from "../load/keys.ts";
import { preload } from "../load/fill.ts";
import { KEYS, VALUE_BYTES } from "../row.ts";
import { request } from "../servers/resp-control.ts";
import type { Setup } from "./contender.ts";
import { PipelineConnection } from "./pipelines.ts";
import type { Workload } from "./workload.ts";

const CLIENTS = 50;
const DEPTH = 16;
const VALUE = "x".repeat(VALUE_BYTES);
/** The cold phase of a workload lasts for this many operations. */
const COLD_OPERATIONS = 100_000;
const STREAM_ENTRIES = 80;

/** What a command depends on: its connection, its position there, and a random key number. */
interface Draw {
  readonly client: number;
  readonly position: number;
  readonly key: number;
}

interface CommandSpec extends Partial<Setup> {
  readonly name: string;
  readonly title: string;
  readonly depth: number;
  /** The number of commands in a slice. By default, it depends on `depth`. */
  readonly commands?: number;
  readonly commandsPerOperation?: number;
  readonly isForwarded?: boolean;
  readonly needsKeys?: boolean;
  readonly integerMin?: number;
  command(draw: Draw): string[];
  prepare?(port: number, connections: readonly PipelineConnection[]): Promise<void>;
}

/** Returns the pipelines of each connection for one slice. */
function encodeSlice(
  spec: Pick<CommandSpec, "depth" | "command">,
  count: number,
  seed: number,
): Buffer[][] {
  const { depth } = spec;
  const random = randomSource(seed);
  return Array.from({ length: CLIENTS }, (_, client) =>
    Array.from({ length: count / CLIENTS / depth }, (_pipeline, index) => {
      let text = "";
      for (let position = index * depth; position < (index + 1) * depth; position++) {
        text += respCommand(...spec.command({ client, position, key: random() % KEYS }));
      }
      return Buffer.from(text, "latin1");
    }),
  );
}

function workloadOf(spec: CommandSpec): Workload {
  const { name, title, depth, fsync = "no", nodes = 1, shards = 1 } = spec;
  const { commands = depth === 1 ? 1_000 : 4_000, commandsPerOperation = 1 } = spec;
  const operations = commands / commandsPerOperation;
  const coldSlices = Math.ceil(COLD_OPERATIONS / operations);
  // All servers get the same slices. There are enough different ones to use most keys.
  const slices: Buffer[][][] = [];
  const sliceAt = (index: number): Buffer[][] =>
    (slices[index % coldSlices] ??= encodeSlice(spec, commands, 1 + index));
  return {
    name,
    title,
    fsync,
    nodes,
    shards,
    operations,
    coldSlices,
    async open({ leaderPort, followerPorts }) {
      if (spec.needsKeys === true) await preload(leaderPort, KEYS, VALUE_BYTES);
      const port = spec.isForwarded === true ? followerPorts[0]! : leaderPort;
      const connections = await Promise.all(
        Array.from({ length: CLIENTS }, () => PipelineConnection.open(port, spec.integerMin ?? 0)),
      );
      let slice: Buffer[][] = [];
      let count = 0;
      return {
        async prepare() {
          slice = sliceAt(count++);
          await spec.prepare?.(port, connections);
        },
        async run(latencies) {
          await Promise.all(connections.map((each, at) => each.run(slice[at]!, depth, latencies)));
        },
        close() {
          for (const connection of connections) connection.close();
        },
      };
    },
  };
}

function streamEntry({ client, position }: Draw): string[] {
  return ["XADD", `stream:${client}`, `1800000000000-${position}`, "field", "x".repeat(16)];
}

async function createStreams(port: number): Promise<void> {
  await request(port, "FLUSHALL");
  for (let client = 0; client < CLIENTS; client++) {
    await request(port, "XGROUP", "CREATE", `stream:${client}`, "g", "0", "MKSTREAM");
  }
}

let streamEntries: Buffer[][] | undefined;

async function fillStreams(
  port: number,
  connections: readonly PipelineConnection[],
): Promise<void> {
  await createStreams(port);
  const spec = { depth: DEPTH, command: streamEntry };
  const entries = (streamEntries ??= encodeSlice(spec, CLIENTS * STREAM_ENTRIES, 1));
  await Promise.all(connections.map((each, at) => each.run(entries[at]!, DEPTH, null)));
}

function consume({ client, position }: Draw): string[] {
  const key = `stream:${client}`;
  if (position % 2 === 1) return ["XACK", key, "g", `1800000000000-${position >> 1}`];
  return ["XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", key, ">"];
}

/** Returns a key in the given third of the slots, which is one shard of three. */
function keyInThird(key: number, third: number): string {
  for (let suffix = 0; ; suffix++) {
    const name = `${keyOf(key)}:${suffix}`;
    if (Math.floor((slotOfKey(Buffer.from(name)) * 3) / SLOT_COUNT) === third) return name;
  }
}

const get = { needsKeys: true, command: ({ key }: Draw): string[] => ["GET", keyOf(key)] };
const set = { command: ({ key }: Draw): string[] => ["SET", keyOf(key), VALUE] };

const SPECS: readonly CommandSpec[] = [
  { ...set, name: "durable-set", title: "SET, fsync always", depth: 1, fsync: "always" },
  {
    ...set,
    name: "durable-set-16",
    title: "SET, fsync always, pipeline 16",
    depth: DEPTH,
    fsync: "always",
  },
  { ...get, name: "single-get", title: "GET", depth: 1 },
  { ...set, name: "set", title: "SET, pipeline 16", depth: DEPTH },
  { ...get, name: "get", title: "GET, pipeline 16", depth: DEPTH },
  {
    name: "incr",
    title: "INCR, pipeline 16",
    depth: DEPTH,
    command: ({ key }) => ["INCR", keyOf(key)],
  },
  {
    name: "lpush",
    title: "LPUSH, pipeline 16",
    depth: DEPTH,
    command: () => ["LPUSH", "list", "x".repeat(16)],
  },
  {
    name: "hset",
    title: "HSET on 100,000 fields, pipeline 16",
    depth: DEPTH,
    command: ({ key }) => ["HSET", "hash", keyOf(key), "x".repeat(16)],
  },
  {
    name: "zadd",
    title: "ZADD on 100,000 members, pipeline 16",
    depth: DEPTH,
    command: ({ key, position }) => ["ZADD", "zset", `${(key * 31 + position) % KEYS}`, keyOf(key)],
  },
  {
    name: "xadd",
    title: "XADD, pipeline 16",
    depth: DEPTH,
    command: streamEntry,
    prepare: createStreams,
  },
  {
    name: "consume",
    title: "XREADGROUP of one entry and its XACK, pipeline 16",
    depth: DEPTH,
    commands: 2 * CLIENTS * STREAM_ENTRIES,
    commandsPerOperation: 2,
    integerMin: 1,
    command: consume,
    prepare: fillStreams,
  },
  { ...set, name: "sharded-set", title: "SET on three shards", depth: 1, shards: 3 },
  { ...get, name: "sharded-get", title: "GET on three shards", depth: 1, shards: 3 },
  {
    name: "cross-shard-mset",
    title: "MSET of two keys in different shards",
    depth: 1,
    shards: 3,
    command: ({ key }) => ["MSET", keyInThird(key, 0), VALUE, keyInThird(key, 2), VALUE],
  },
  {
    ...set,
    name: "leader-set",
    title: "SET at the leader of three nodes",
    depth: 1,
    fsync: "always",
    nodes: 3,
  },
  { ...get, name: "leader-get", title: "GET at the leader of three nodes", depth: 1, nodes: 3 },
  {
    ...get,
    name: "forwarded-get",
    title: "GET at a follower of three nodes",
    depth: 1,
    nodes: 3,
    isForwarded: true,
  },
];

export const commandWorkloads: readonly Workload[] = SPECS.map(workloadOf);
