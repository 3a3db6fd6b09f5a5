// The entry point of `npm run sim:hundred`. Measures how fast a large simulated cluster rebalances
// after each change, and the traffic and memory of an idle node.
import { performance } from "node:perf_hooks";
import { parseArgs } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { encodePlan, SHARDS_MAX } from "../../src/cluster/rebalance/shard-plan.ts";
import { limits } from "../../src/base/limits/limits.ts";
import { LargeCluster, ZONES } from "./large-cluster.ts";
import { measureTraffic } from "./traffic.ts";

const HELP = `Usage: npm run sim:hundred -- [OPTIONS]

Simulates a large cluster in three zones, with a replication factor of 3, and measures how long it
takes to rebalance after nodes join, are drained and fail.

  --nodes N   initial number of nodes (default: 100)
  --shards N  number of shards (default: 1000)
  --seed N    seed that determines the whole run (default: 1)
  --rest      stop after measuring the idle cluster
  --trace     print what is not yet balanced, once per simulated second`;

/** Three nodes per zone suffice for all replicas after a drain, a failure and a zone outage. */
const NODES_MIN = 3 * ZONES;
/** The time for a change's last status updates to spread, and the length of the measurement. */
const IDLE_SECONDS = 5;

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

function numberOf(name: string, text: string, min: number, max: number): number {
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  process.stderr.write(`--${name} must be an integer from ${min} to ${max}, not "${text}"\n`);
  return process.exit(2);
}

function row(name: string, ...cells: readonly (string | number)[]): void {
  const texts = cells.map((cell) => (typeof cell === "string" ? cell : cell.toFixed(0)));
  print(name.padEnd(24) + texts.map((text) => text.padStart(13)).join(""));
}

function usedBytes(): number {
  setFlagsFromString("--expose_gc");
  const collect = runInNewContext("gc") as () => void;
  // The second collection ensures that the buffers which the first one found dead are freed.
  collect();
  collect();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

async function timed(
  cluster: LargeCluster,
  name: string,
  change: () => Promise<void>,
): Promise<void> {
  const [simulatedMs, wallMs, seconds] = [cluster.world.nowMs, performance.now(), cpuSeconds()];
  await change();
  await cluster.untilBalanced();
  const wall = (performance.now() - wallMs) / 1000;
  row(name, (cluster.world.nowMs - simulatedMs) / 1000, wall, cpuSeconds() - seconds);
}

async function printIdleCosts(cluster: LargeCluster, bytesBefore: number): Promise<void> {
  await cluster.world.advance(IDLE_SECONDS * 1000);
  const seconds = cpuSeconds();
  const rates = await measureTraffic(cluster, IDLE_SECONDS);
  const { nodes } = cluster;
  const cpuMs = ((cpuSeconds() - seconds) * 1000) / IDLE_SECONDS / nodes.length;
  row("\nsent per idle second ", "messages", "at most", "bytes", "at most");
  for (const [kind, all] of [...rates].toSorted(([left], [right]) => left.localeCompare(right))) {
    const columns = [all.map(({ messages }) => messages), all.map(({ bytes }) => bytes)];
    const meanOf = (values: number[]): number =>
      values.reduce((sum, value) => sum + value) / values.length;
    row(kind, ...columns.flatMap((values) => [meanOf(values), Math.max(...values)]));
  }
  const mebibytes = (usedBytes() - bytesBefore) / nodes.length / 1024 ** 2;
  const cost = `${mebibytes.toFixed(1)} MiB, ${cpuMs.toFixed(1)} ms of CPU time per second`;
  print(`a node, with its simulated disk and network: ${cost}`);
  print(`the plan: ${encodePlan(nodes[0]!.shardSet.plan).length} bytes\n`);
}

const { values } = parseArgs({
  options: {
    nodes: { type: "string", default: "100" },
    shards: { type: "string", default: "1000" },
    seed: { type: "string", default: "1" },
    rest: { type: "boolean", default: false },
    trace: { type: "boolean", default: false },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (values.help) print(HELP);
else {
  const nodes = numberOf("nodes", values.nodes, NODES_MIN, limits.membersMax - 1);
  const shards = numberOf("shards", values.shards, 2, SHARDS_MAX);
  const bytesBefore = usedBytes();
  const cluster = new LargeCluster(numberOf("seed", values.seed, 0, 2 ** 32 - 1));
  if (values.trace) cluster.onPoll = (left) => print(`${cluster.world.stamp} ${left}`);
  print(`${nodes} nodes, ${shards} shards`);
  const heading = (): void => row("seconds until balanced", "simulated", "wall", "CPU");
  heading();
  await timed(cluster, "nodes join", () => cluster.growTo(nodes));
  await cluster.writeKeys();
  await timed(cluster, "the cluster is sharded", () => cluster.reshard(shards));
  await printIdleCosts(cluster, bytesBefore);
  if (!values.rest) {
    heading();
    for (const { name, apply } of cluster.changes()) {
      await timed(cluster, name, apply);
      await cluster.readKeys();
    }
  }
  print(`total ${(performance.now() / 1000).toFixed(0)} s`);
}
