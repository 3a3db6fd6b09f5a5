// Measures several servers side by side. The speed of a shared host changes within a second, so
// warm servers take turns in short slices. A round adds up several slices, to include periodic work
// such as garbage collection.
import { performance } from "node:perf_hooks";
import { Histogram } from "../load/histogram.ts";
import { threadCpuSeconds } from "../proc.ts";
import { type Children, pause } from "../servers/children.ts";
import { reshard } from "../servers/resp-control.ts";
import type { Contender, Deployment } from "./contender.ts";
import type { Driver, Workload } from "./workload.ts";

/** A server counts as warm after this many times the operations of its cold phase. */
const WARM_UP_FACTOR = 2;
const SLICES_PER_ROUND = 6;
/** How long a new server gets to finish its startup work before it counts as idle. */
const SETTLE_MS = 12_000;
const IDLE_ROUND_MS = 2_000;
const IDLE_SHARDS = 64;

export const THROUGHPUT = "operations/s";
export const CPU_TIME = "CPU µs/operation";

/** The figures of one round, by name. */
export type Sample = Readonly<Record<string, number>>;
/** The samples of each contender, in the order of the rounds. */
export type Samples = ReadonlyMap<string, readonly Sample[]>;

/** What every measurement needs. */
export interface Run {
  readonly children: Children;
  readonly contenders: readonly Contender[];
}

interface Target {
  readonly name: string;
  readonly deployment: Deployment;
  readonly driver: Driver;
}

/** Measures `rounds` times for each item. Each round starts with a different one. */
async function alternate<Item extends { readonly name: string }>(
  items: readonly Item[],
  rounds: number,
  measure: (item: Item) => Promise<Sample>,
): Promise<Samples> {
  const samples = new Map(items.map(({ name }) => [name, [] as Sample[]]));
  for (let round = 0; round < rounds; round++) {
    for (let step = 0; step < items.length; step++) {
      const item = items[(round + step) % items.length]!;
      samples.get(item.name)!.push(await measure(item));
    }
  }
  return samples;
}

async function openTarget(
  children: Children,
  contender: Contender,
  workload: Workload,
): Promise<Target> {
  const deployment = await contender.start(children, workload);
  return { name: contender.name, deployment, driver: await workload.open(deployment) };
}

async function closeTarget({ driver, deployment }: Target): Promise<void> {
  await driver.close();
  await deployment.kill();
}

/** The totals of the slices that make up one round on one server. */
class Round {
  readonly #latencies = new Histogram();
  #operations = 0;
  #ms = 0;
  #cpuSeconds = 0;

  async runSlice({ driver, deployment }: Target, { operations }: Workload): Promise<void> {
    await driver.prepare?.();
    this.#cpuSeconds -= threadCpuSeconds(deployment.pids);
    this.#ms -= performance.now();
    await driver.run(this.#latencies);
    this.#ms += performance.now();
    this.#cpuSeconds += threadCpuSeconds(deployment.pids);
    this.#operations += operations;
  }

  get sample(): Sample {
    return {
      [THROUGHPUT]: (this.#operations * 1000) / this.#ms,
      [CPU_TIME]: (this.#cpuSeconds * 1e6) / this.#operations,
      "p99 ms": this.#latencies.quantile(0.99) / 1000,
    };
  }
}

function contendersFor({ contenders }: Run, { nodes, excludes = [] }: Workload): Contender[] {
  return contenders.filter(({ name, nodesMax }) => nodes <= nodesMax && !excludes.includes(name));
}

/** Measures the first operations of a new server in each round. */
export function measureCold(run: Run, workload: Workload, rounds: number): Promise<Samples> {
  return alternate(contendersFor(run, workload), rounds, async (contender) => {
    const target = await openTarget(run.children, contender, workload);
    const round = new Round();
    for (let slice = 0; slice < workload.coldSlices; slice++)
      await round.runSlice(target, workload);
    await closeTarget(target);
    return round.sample;
  });
}

/** Runs one round on all servers, which take turns after each slice. */
async function interleave(
  targets: readonly Target[],
  workload: Workload,
  slices: number,
): Promise<Round[]> {
  const rounds = targets.map(() => new Round());
  for (let slice = 0; slice < slices; slice++) {
    for (let step = 0; step < targets.length; step++) {
      const at = (slice + step) % targets.length;
      await rounds[at]!.runSlice(targets[at]!, workload);
    }
  }
  return rounds;
}

/** Measures servers whose code V8 has already optimized. */
export async function measureWarm(run: Run, workload: Workload, rounds: number): Promise<Samples> {
  const targets: Target[] = [];
  for (const contender of contendersFor(run, workload)) {
    targets.push(await openTarget(run.children, contender, workload));
  }
  await interleave(targets, workload, WARM_UP_FACTOR * workload.coldSlices);
  const samples = new Map(targets.map(({ name }) => [name, [] as Sample[]]));
  for (let round = 0; round < rounds; round++) {
    const results = await interleave(targets, workload, SLICES_PER_ROUND);
    for (const [at, { name }] of targets.entries()) samples.get(name)!.push(results[at]!.sample);
  }
  for (const target of targets) await closeTarget(target);
  return samples;
}

/** Measures the CPU time that a new server has used when it is ready. */
export function measureStartup({ children, contenders }: Run, rounds: number): Promise<Samples> {
  return alternate(contenders, rounds, async (contender) => {
    const deployment = await contender.start(children, { fsync: "always", nodes: 1 });
    const result = { "CPU ms": threadCpuSeconds(deployment.pids) * 1000 };
    await deployment.kill();
    return result;
  });
}

/** Measures servers without clients. They all run at the same time. */
export async function measureIdle({ children, contenders }: Run, rounds: number): Promise<Samples> {
  const servers = new Map<string, Deployment>();
  for (const contender of contenders) {
    servers.set(contender.name, await contender.start(children, { fsync: "always", nodes: 1 }));
  }
  return sampleIdle(servers, rounds);
}

/** Measures clusters of three nodes without clients, with one shard and with many. */
export async function measureIdleShards(run: Run, rounds: number): Promise<Samples> {
  const clusters = new Map<string, Deployment>();
  for (const contender of run.contenders.filter(({ nodesMax }) => nodesMax >= 3)) {
    for (const shards of [1, IDLE_SHARDS]) {
      const cluster = await contender.start(run.children, { fsync: "always", nodes: 3 });
      clusters.set(`${contender.name}, ${shards}`, cluster);
      if (shards > 1) await reshard(cluster.leaderPort, shards);
    }
  }
  return sampleIdle(clusters, rounds);
}

async function sampleIdle(servers: Map<string, Deployment>, rounds: number): Promise<Samples> {
  await pause(SETTLE_MS);
  const series = [...servers].map(async ([name, deployment]) => {
    const samples: Sample[] = [];
    while (samples.length < rounds) {
      const before = threadCpuSeconds(deployment.pids);
      await pause(IDLE_ROUND_MS);
      const usedMs = (threadCpuSeconds(deployment.pids) - before) * 1000;
      samples.push({ "% of a core": (100 * usedMs) / IDLE_ROUND_MS });
    }
    await deployment.kill();
    return [name, samples] as const;
  });
  return new Map(await Promise.all(series));
}
