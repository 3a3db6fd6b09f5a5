// Measures how throughput scales with more nodes, and what sharding costs clients that are not
// cluster-aware ("plain" clients). Each benchmark alternates between two loads and reports every
// node's CPU time per operation. All nodes share this host, so throughput is not meaningful: the
// capacity of a real cluster follows from its busiest node.
// Run `npm run build && npx tsx bench/growth.ts [ROW...] [--rounds N] [--round-ms MS]
// [--warm-ms MS]`.
import { parseArgs } from "node:util";
import { Lab } from "../test/support/lab.ts";
import { LoadedCluster } from "./growth/loaded-cluster.ts";
import { compareCores } from "./growth/cores.ts";
import { measureFirstSeconds } from "./growth/first-seconds.ts";
import { measureNearCapacity } from "./growth/near-capacity.ts";
import { costOf, type Load } from "./growth/load.ts";
import { diskDirectory } from "./servers/children.ts";
import { median, pairedRatios } from "./stats.ts";

const CLIENTS_PER_LEADER = 60;
const PLAIN_CLIENTS_PER_NODE = 16;
const PIPELINE = 16;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "5" },
    "round-ms": { type: "string", default: "1000" },
    "warm-ms": { type: "string", default: "3000" },
  },
});
const rounds = countOf("rounds");
const roundMs = countOf("round-ms");
const warmMs = countOf("warm-ms");

function countOf(name: keyof typeof values): number {
  const count = Number(values[name]);
  if (!Number.isInteger(count) || count < 1) throw new Error(`--${name} takes a number from 1 on`);
  return count;
}

/** Reduces the CPU microseconds of all nodes to one number. */
type CostAggregate = (byNode: readonly number[]) => number;
const busiest: CostAggregate = (byNode) => Math.max(...byNode);
const allNodes: CostAggregate = (byNode) => byNode.reduce((sum, usec) => sum + usec, 0);

/** Prints the ratio of the costs of the loads `over` and `under`, and the CPU time of each node. */
async function compare(
  name: string,
  aggregate: CostAggregate,
  over: Load,
  under: Load,
): Promise<void> {
  const sides = [over, under].map((load) => ({ load, costs: new Array<number[]>() }));
  for (const { load } of sides)
    await costOf(load, { ms: warmMs * Math.max(1, load.meters.length / 3) });
  for (let round = 0; round < rounds; round++) {
    for (const { load, costs } of sides) costs.push(await costOf(load, { ms: roundMs }));
  }
  const [above, below] = sides.map(({ costs }) => costs.map(aggregate));
  const ratios = pairedRatios(above!, below!);
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
  const [first, second] = sides.map(({ load, costs }) =>
    load.meters.map((_, node) => median(costs.map((cost) => cost[node]!)).toFixed(1)).join(" "),
  );
  process.stdout.write(`${name}: ${median(ratios).toFixed(2)} (${range})\n`);
  process.stdout.write(`    us of each node: ${first} | ${second}\n`);
}

const lab = new Lab("disk", diskDirectory());
const started = new Map<string, LoadedCluster>();

/** Returns a three-node cluster. It is started once and shared by several rows. */
async function threeNodes(kind: "whole" | "divided"): Promise<LoadedCluster> {
  const cluster = started.get(kind) ?? (await LoadedCluster.start(lab, 3, kind === "divided"));
  started.set(kind, cluster);
  return cluster;
}

async function growTo(count: number): Promise<void> {
  const [small, large] = [await threeNodes("divided"), await LoadedCluster.start(lab, count, true)];
  const few = await small.clusterAwareLoad("set", CLIENTS_PER_LEADER);
  const many = await large.clusterAwareLoad("set", CLIENTS_PER_LEADER);
  const name = `${count} nodes (${many.groups.length} lead), 3 copies: writes, of 3 nodes`;
  await compare(name, busiest, few, many);
  await large.stop();
}

async function print(lines: Promise<readonly string[]>): Promise<void> {
  process.stdout.write(`${(await lines).join("\n")}\n`);
}

/** The benchmarks, by their names on the command line. */
const rows: Readonly<Record<string, () => Promise<void>>> = {
  three: async () => {
    const [sharded, singleShard] = [await threeNodes("divided"), await threeNodes("whole")];
    for (const mix of ["set", "get"] as const) {
      const three = await sharded.clusterAwareLoad(mix, CLIENTS_PER_LEADER);
      const one = await singleShard.clusterAwareLoad(mix, CLIENTS_PER_LEADER);
      await compare(`${mix}, cluster clients: busiest of 3 leaders, of one`, busiest, three, one);
    }
  },
  pipelines: async () => {
    const clusters = [await threeNodes("divided"), await threeNodes("whole")];
    for (const mix of ["get", "set"] as const) {
      const [three, one] = clusters.map((cluster) =>
        cluster.plainLoad(mix, cluster.ports, PLAIN_CLIENTS_PER_NODE, PIPELINE),
      );
      const name = `${mix}, plain clients, pipeline ${PIPELINE}: 3 shards, of one`;
      await compare(name, allNodes, three!, one!);
    }
  },
  forwarding: async () => {
    const singleShard = await threeNodes("whole");
    const leader = (await singleShard.leaders())[0]!.port;
    const follower = singleShard.ports.find((port) => port !== leader)!;
    for (const mix of ["get", "set"] as const) {
      const [forwarded, direct] = [follower, leader].map((port) =>
        singleShard.plainLoad(mix, [port], CLIENTS_PER_LEADER, 1),
      );
      await compare(`${mix}: forwarded, of direct`, allNodes, forwarded!, direct!);
    }
  },
  six: () => growTo(6),
  nine: () => growTo(9),
  cores: () => print(compareCores(lab, { rounds, roundMs, warmMs })),
  first: () => print(measureFirstSeconds(lab, rounds)),
  filling: () => print(measureNearCapacity(lab)),
};

try {
  const chosen = positionals.length > 0 ? positionals : Object.keys(rows);
  const unknown = chosen.find((name) => !Object.hasOwn(rows, name));
  if (unknown !== undefined) throw new Error(`no row ${unknown}: ${Object.keys(rows).join(", ")}`);
  for (const name of chosen) await rows[name]!();
} finally {
  await lab.close();
}
