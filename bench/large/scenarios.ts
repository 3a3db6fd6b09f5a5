// The scenarios of `npm run large`, such as node loss, restarts and large replies. They run
// one after another on the same cluster, under continuous client load.
import { execFile } from "node:child_process";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import type { ProcessCluster } from "../../test/support/process-cluster.ts";
import { encode, RespConnection } from "../../test/support/resp-connection.ts";
import { residentBytes } from "../proc.ts";
import { infoFields } from "../servers/resp-control.ts";
import { verifySample } from "./fill.ts";
import { sentBytesTo, START_MS_MAX, untilInSync } from "./nodes.ts";
import type { LargeOptions } from "./options.ts";
import type { Probe } from "./probe.ts";

/** One result of a scenario. */
export interface ScenarioResult {
  readonly what: string;
  readonly value: number;
  readonly unit: string;
  /** The highest acceptable value, if there is a limit. */
  readonly must?: number;
}

/** The cluster and the tools that a scenario uses. */
export interface ScenarioContext {
  readonly cluster: ProcessCluster;
  readonly options: LargeOptions;
  readonly probe: Probe;
  readonly log: (line: string) => void;
}

/** A named sequence of events that returns its measurements. */
export interface LargeScenario {
  readonly name: string;
  readonly title: string;
  readonly run: (context: ScenarioContext) => Promise<ScenarioResult[]>;
}

const MB = 1e6;
const LONG_REPLY_BYTES = 500 * MB;
const LONG_VALUE_BYTES = MB;
const CHANNELS = 300_000;
const SUBSCRIBERS = 30;
const SHORT_WRITES = 1_000_000;
const SHORT_CONCURRENCY = 50;
const MEMORY_AFTER_MS = 5 * 60_000;

/** Returns a follower, so that stopping it tests data transfer and not an election. */
async function follower({ cluster }: ScenarioContext): Promise<{ index: number; port: number }> {
  for (const index of cluster.others()) {
    const { port } = cluster.nodes[index]!;
    if ((await cluster.field(index, "role")) === "follower") return { index, port };
  }
  throw new Error("no node follows");
}

async function nodeDowntime(context: ScenarioContext): Promise<ScenarioResult[]> {
  const { cluster, options, probe } = context;
  const { index, port } = await follower(context);
  const leader = await cluster.leader();
  probe.remove(port);
  await cluster.stop(index);
  const written = async (): Promise<number> =>
    Number(await cluster.field(leader, "log_written_bytes"));
  const before = await written();
  await pause(options.awaySeconds * 1000);
  await cluster.restart(index, START_MS_MAX);
  const missed = (await written()) - before;
  const ms = await untilInSync(cluster, index);
  const sent = await sentBytesTo(cluster, index);
  probe.add(port);
  return [
    { what: "written meanwhile", value: missed / MB, unit: "MB" },
    { what: "sent to the node", value: sent / MB, unit: "MB", must: (2 * missed) / MB + 20 },
    { what: "in step after its start", value: ms / 1000, unit: "s" },
  ];
}

async function nodeLoss(context: ScenarioContext): Promise<ScenarioResult[]> {
  const { cluster, probe, options } = context;
  const { index, port } = await follower(context);
  const id = await cluster.field(index, "node_id");
  probe.remove(port);
  await cluster.remove(index);
  const startedMs = performance.now();
  const fresh = await cluster.add();
  await untilInSync(cluster, fresh, false);
  const url = `${cluster.url(cluster.others()[0]!)}/v1/cluster/nodes/${id}`;
  const response = await fetch(url, { method: "DELETE" });
  if (!response.ok) throw new Error(`node ${id} stays a member: ${await response.text()}`);
  await untilInSync(cluster, fresh);
  const seconds = (performance.now() - startedMs) / 1000;
  probe.add(cluster.nodes[fresh]!.port);
  const must = 180 * Math.max(1, options.bytes / (5000 * MB));
  return [{ what: "a new node has all data", value: seconds, unit: "s", must }];
}

async function restarts({ cluster, probe }: ScenarioContext): Promise<ScenarioResult[]> {
  const [results, before]: [ScenarioResult[], number[]] = [[], []];
  for (const index of cluster.others()) {
    const { port, program } = cluster.nodes[index]!;
    before.push(residentBytes([program.pid]));
    probe.remove(port);
    const startedMs = performance.now();
    await cluster.stop(index);
    await cluster.restart(index, START_MS_MAX);
    await untilInSync(cluster, index);
    const sent = await sentBytesTo(cluster, index);
    probe.add(port);
    const seconds = (performance.now() - startedMs) / 1000;
    results.push({ what: `restart of ${port}`, value: seconds, unit: "s" });
    results.push({ what: "sent to it", value: sent / MB, unit: "MB" });
  }
  await pause(MEMORY_AFTER_MS);
  const value = Math.max(...cluster.pids.map((pid, at) => residentBytes([pid]) / before[at]!));
  return [...results, { what: "memory later, of before", value, unit: "", must: 1.1 }];
}

/**
 * Returns the number of keys that a full SCAN finds. Retries after errors, such as a leader change.
 */
async function countByScan(connection: RespConnection): Promise<number> {
  let [cursor, seen] = ["0", 0];
  do {
    const { kind, items } = await connection.call("SCAN", cursor, "COUNT", 8192);
    if (kind === "error") await pause(100);
    else {
      cursor = items[0]!.text;
      seen += items[1]!.items.length;
    }
  } while (cursor !== "0" || seen === 0);
  return seen;
}

/** Counts the keys with redis-cli, which reads large replies quickly. */
async function countKeys(port: number): Promise<number> {
  const command = `redis-cli -p ${port} KEYS '*' | wc -l`;
  const { stdout } = await promisify(execFile)("sh", ["-c", command]);
  return Number(stdout);
}

async function longReads(context: ScenarioContext): Promise<ScenarioResult[]> {
  const { cluster, options, log } = context;
  const results: ScenarioResult[] = [];
  const keys = Array.from({ length: LONG_REPLY_BYTES / LONG_VALUE_BYTES }, (_, at) => `long:${at}`);
  const writer = await RespConnection.open(cluster.ports[0]!);
  for (const key of keys) await writer.call("SET", key, Buffer.alloc(LONG_VALUE_BYTES, key));
  for (const port of cluster.ports) {
    const connection = await RespConnection.open(port);
    const timed = async (what: string, run: () => Promise<string | number>): Promise<void> => {
      const startedMs = performance.now();
      const outcome = await run();
      const ms = performance.now() - startedMs;
      log(`${what} at ${port}: ${outcome}`);
      results.push({ what: `${what} at ${port}`, value: ms / 1000, unit: "s" });
    };
    await timed("MGET of 500 MB", async () => {
      connection.write(encode(["MGET", ...keys]));
      const { kind, text, items } = await connection.read(10 * 60_000);
      return kind === "error" ? text : items.length;
    });
    await timed("KEYS *", () => countKeys(port));
    const seen = await countByScan(connection);
    const missing = Math.max(0, options.keys - seen);
    results.push({ what: `SCAN at ${port} lacks`, value: missing, unit: "keys", must: 0 });
    connection.close();
  }
  await writer.call("DEL", ...keys);
  writer.close();
  return results;
}

async function flushes({ cluster }: ScenarioContext): Promise<ScenarioResult[]> {
  const connection = await RespConnection.open(cluster.ports[1]!);
  await connection.call("SELECT", 1);
  const commands = Array.from({ length: 1000 }, (_, at) => [
    "SET",
    `other:${at}`,
    "x".repeat(1000),
  ]);
  for (let round = 0; round < 300; round++) {
    await connection.pipeline(
      commands.map(([name, key, value]) => [name!, `${key}:${round}`, value!]),
    );
  }
  const startedMs = performance.now();
  await connection.call("FLUSHDB");
  const ms = performance.now() - startedMs;
  const { text } = await connection.call("DBSIZE");
  connection.close();
  return [
    { what: "FLUSHDB of 300,000 keys", value: ms, unit: "ms" },
    { what: "keys behind it", value: Number(text), unit: "keys", must: 0 },
  ];
}

async function channels(context: ScenarioContext): Promise<ScenarioResult[]> {
  const { cluster, probe } = context;
  const [leader, publisherNode] = [await cluster.leader(), await follower(context)];
  const subscribers: RespConnection[] = [];
  for (let at = 0; at < SUBSCRIBERS; at++) {
    const connection = await cluster.connect(leader);
    const each = CHANNELS / SUBSCRIBERS;
    const names = Array.from({ length: each }, (_, name) => `channel of a gateway:${at}:${name}`);
    for (let from = 0; from < each; from += 1000) {
      const part = names.slice(from, from + 1000);
      const words = ["SUBSCRIBE", ...part];
      connection.write(encode(words));
      await connection.readMany(part.length);
    }
    subscribers.push(connection);
  }
  probe.remove(publisherNode.port);
  await cluster.stop(publisherNode.index);
  await cluster.restart(publisherNode.index, START_MS_MAX);
  probe.add(publisherNode.port);
  await untilInSync(cluster, publisherNode.index);
  const publisher = await RespConnection.open(publisherNode.port);
  let received = 0;
  const startedMs = performance.now();
  for (const [at, subscriber] of subscribers.entries()) {
    const { text } = await publisher.call("PUBLISH", `channel of a gateway:${at}:${at}`, "hello");
    if (text === "1" && (await subscriber.read()).items.at(-1)?.text === "hello") received++;
  }
  const ms = performance.now() - startedMs;
  for (const connection of [publisher, ...subscribers]) connection.close();
  return [
    { what: "messages that did not arrive", value: SUBSCRIBERS - received, unit: "", must: 0 },
    { what: "30 messages", value: ms, unit: "ms" },
  ];
}

async function shortConnections(context: ScenarioContext): Promise<ScenarioResult[]> {
  const { cluster } = context;
  const { index, port } = await follower(context);
  let left = SHORT_WRITES;
  const work = async (): Promise<void> => {
    while (left > 0) {
      left -= 100;
      const connection = await RespConnection.open(port);
      await connection.pipeline(
        Array.from({ length: 100 }, (_, at) => ["GETSET", `short:${at}`, at]),
      );
      connection.close();
    }
  };
  await Promise.all(Array.from({ length: SHORT_CONCURRENCY }, work));
  const bytes = Number(await cluster.field(index, "retried_write_bytes"));
  return [{ what: "table of remembered replies", value: bytes / 2 ** 20, unit: "MiB", must: 16 }];
}

async function snapshots({ cluster, options }: ScenarioContext): Promise<ScenarioResult[]> {
  const startedMs = performance.now();
  for (let round = 0; round < 3; round++) {
    await Promise.all(
      cluster.ports.map(async (port) => {
        const connection = await RespConnection.open(port);
        await connection.call("BGSAVE");
        while ((await infoFields(port, "persistence")).get("rdb_bgsave_in_progress") === "1") {
          await pause(100);
        }
        connection.close();
      }),
    );
  }
  const wrong = await Promise.all(cluster.ports.map((port) => verifySample(port, options, 500)));
  return [
    { what: "nine snapshots", value: (performance.now() - startedMs) / 1000, unit: "s" },
    { what: "values that differ", value: wrong.flat().length, unit: "", must: 0 },
  ];
}

/** All scenarios, in the order in which they run. */
export const SCENARIOS: readonly LargeScenario[] = [
  { name: "away", title: "a node is away for a minute", run: nodeDowntime },
  { name: "lost", title: "a node is lost and replaced", run: nodeLoss },
  { name: "snapshots", title: "snapshots everywhere, one after the other", run: snapshots },
  { name: "reads", title: "long replies at every node", run: longReads },
  { name: "flush", title: "a database is emptied", run: flushes },
  { name: "channels", title: "300,000 channels, and a node restarts", run: channels },
  { name: "short", title: "a million writes by short connections", run: shortConnections },
  { name: "restarts", title: "all nodes restart, one by one", run: restarts },
];
