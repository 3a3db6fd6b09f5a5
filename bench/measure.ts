// Measures several servers side by side. The speed of a shared host changes within a second, so the
// servers take short turns, and only figures of the same round are divided by each other.
import { withConnection, withDeadline } from "../test/support/resp-connection.ts";
import { Histogram } from "./load/histogram.ts";
import { valueOf } from "./load/keys.ts";
import { cycle, PipelineConnection, pipelineOf } from "./load/pipelines.ts";
import { threadCpuSeconds } from "./proc.ts";
import { BUSIEST, CPU_TIME, P50, P99, type Samples, THROUGHPUT } from "./report/results.ts";
import { allFinished, type Fixture, type Run, type Scenario, type Server } from "./run.ts";
import { infoFields } from "./servers/resp-control.ts";
import type { Product } from "./servers/server.ts";
import { expectSlowSyncs, withoutSyncDelay } from "./servers/slow-sync.ts";

const ROUNDS = 9;
const TURNS_PER_ROUND = 2;
const TURN_MS = 100;
const TURN_TIMEOUT_MS = 60_000;
const CLOSE_TIMEOUT_MS = 5_000;
/**
 * V8 optimizes a function after thousands of calls, and most of a node's functions run once for
 * each batch from read to reply. A new node needs this many such rounds to reach its speed.
 */
const WARM_UP_ROUNDS = 50_000;
const WARM_UP_WRITES = Array.from({ length: 64 }, (_, at) =>
  pipelineOf([["SET", `warm-up:${at}`, valueOf(100, at)]]),
);
/** How long each server then runs the workload alone before the first measured turn. */
const WARM_UP_MS = { peer: 200, newPeer: 3_000, kvorum: 1_000, newKvorum: 2_000 };
const WARM_UP_TURN_MS = 500;

/** The figures of one round, by name. */
export type Sample = Record<string, number>;

/** The open connections of a workload to one server. */
export interface Driver {
  /** Brings the data into the state that a turn needs. This is not measured. */
  prepare?(): Promise<unknown>;
  /** Works for `ms`, or does one fixed batch. Returns the number of operations. */
  run(ms: number, latencies: Histogram): Promise<number>;
  close(): Promise<unknown> | void;
}

/** One side of a comparison. */
export interface Target {
  readonly name: string;
  readonly pids: readonly number[];
  readonly driver: Driver;
  readonly warmUpMs: number;
  /** Reads counters, whose growth over a whole round is reported per operation. */
  readonly count?: () => Promise<Sample>;
}

/** A load that runs on warm servers. */
export interface Workload {
  readonly name: string;
  readonly title: string;
  readonly fixture: Fixture;
  readonly peers?: readonly Product[];
  readonly turnMs?: number;
  /** The operations that warm Kvorum, for a workload that runs much code besides that of `SET`. */
  readonly warmUpOperations?: number;
  readonly count?: (server: Server) => Promise<Sample>;
  readonly open: (server: Server, run: Run) => Promise<Driver>;
}

/** The totals of the turns that make up one round on one server. */
export class Round {
  readonly #latencies = new Histogram();
  readonly #cpuSeconds: number[] = [];
  #ms = 0;
  operations = 0;

  async takeTurn({ driver, pids }: Pick<Target, "driver" | "pids">, ms: number): Promise<void> {
    await withDeadline(Promise.resolve(driver.prepare?.()), TURN_TIMEOUT_MS, "no answer");
    const before = pids.map((pid) => threadCpuSeconds([pid]));
    const startMs = performance.now();
    this.operations += await withDeadline(
      driver.run(ms, this.#latencies),
      TURN_TIMEOUT_MS,
      "no answer",
    );
    this.#ms += performance.now() - startMs;
    for (const [at, pid] of pids.entries()) {
      this.#cpuSeconds[at] = (this.#cpuSeconds[at] ?? 0) + threadCpuSeconds([pid]) - before[at]!;
    }
  }

  get sample(): Sample {
    const costs = this.#cpuSeconds.map((seconds) => (seconds * 1e6) / this.operations);
    const msAt = (q: number): number => this.#latencies.quantile(q) / 1000;
    return {
      [THROUGHPUT]: (this.operations * 1000) / this.#ms,
      [CPU_TIME]: costs.reduce((sum, cost) => sum + cost, 0),
      ...(costs.length > 1 && { [BUSIEST]: Math.max(...costs) }),
      ...(this.#latencies.count > 0 && { [P50]: msAt(0.5), [P99]: msAt(0.99) }),
    };
  }
}

function record(samples: Samples, name: string, sample: Sample): void {
  for (const [figure, value] of Object.entries(sample)) {
    if (!Number.isFinite(value)) throw new RangeError(`${figure} of ${name} is ${value}`);
    ((samples[name] ??= {})[figure] ??= []).push(Number(value.toPrecision(4)));
  }
}

function rotated<Item>(items: readonly Item[], steps: number): Item[] {
  return items.map((_, at) => items[(at + steps) % items.length]!);
}

/** Measures each item once per round. Each round starts with a different one. */
export async function alternate<Item extends { readonly name: string }>(
  items: readonly Item[],
  rounds: number,
  measure: (item: Item, round: number) => Promise<Sample>,
): Promise<Samples> {
  const samples: Samples = {};
  for (let round = 0; round < rounds; round++) {
    for (const item of rotated(items, round))
      record(samples, item.name, await measure(item, round));
  }
  return samples;
}

/** Warms the targets up, measures them in turns, and closes their drivers. */
export async function interleave(
  run: Run,
  targets: readonly Target[],
  turnMs: number = TURN_MS,
): Promise<Samples> {
  const samples: Samples = {};
  const count = (): Promise<Sample[]> =>
    Promise.all(targets.map(async (each) => each.count?.() ?? {}));
  try {
    for (const target of targets) {
      const ms = run.scaled(target.warmUpMs);
      for (const endMs = performance.now() + ms; performance.now() < endMs;) {
        await new Round().takeTurn(target, Math.min(ms, WARM_UP_TURN_MS));
      }
    }
    for (let round = 0; round < run.rounds(ROUNDS); round++) {
      const sides = targets.map((target) => ({ target, totals: new Round() }));
      const before = await count();
      for (let turn = 0; turn < TURNS_PER_ROUND; turn++) {
        for (const { target, totals } of rotated(sides, round * TURNS_PER_ROUND + turn)) {
          await totals.takeTurn(target, run.scaled(turnMs));
        }
      }
      const after = await count();
      for (const [at, { target, totals }] of sides.entries()) {
        const { sample, operations } = totals;
        for (const [figure, value] of Object.entries(after[at]!)) {
          sample[figure] = (value - before[at]![figure]!) / operations;
        }
        record(samples, target.name, sample);
      }
    }
    return samples;
  } finally {
    await withDeadline(
      Promise.all(targets.map(async ({ driver }) => driver.close())),
      CLOSE_TIMEOUT_MS,
      "no answer",
    );
  }
}

const usedServers = new WeakSet<Server>();

function warmUpMsOf(server: Server): number {
  const isNew = !usedServers.has(server);
  if (server.product === "kvorum") return isNew ? WARM_UP_MS.newKvorum : WARM_UP_MS.kvorum;
  // Kvrocks has a cache to fill, and etcd's client has much code to compile.
  const isSlow = isNew && ["kvrocks", "etcd"].includes(server.product);
  return isSlow ? WARM_UP_MS.newPeer : WARM_UP_MS.peer;
}

/** Sends writes one at a time, so that each takes a round of its own. */
export async function writeAlone({ port }: Server, rounds: number): Promise<void> {
  const next = cycle(WARM_UP_WRITES);
  const [connection] = await PipelineConnection.open(port, 1);
  for (let round = 0; round < rounds; round++)
    await withDeadline(connection!.send(next()), TURN_TIMEOUT_MS, "no answer");
  connection!.close();
}

/** Gives V8 the calls that it needs to optimize a Kvorum server, however long they take. */
async function optimize(
  run: Run,
  workload: Workload,
  server: Server,
  target: Target,
): Promise<void> {
  if (server.product !== "kvorum") return;
  const { fixture, warmUpOperations = 0 } = workload;
  if (!usedServers.has(server))
    await writeAlone(server, run.scaled(fixture.warmUpRounds ?? WARM_UP_ROUNDS));
  const totals = new Round();
  while (totals.operations < run.scaled(warmUpOperations))
    await totals.takeTurn(target, run.scaled(WARM_UP_TURN_MS));
}

/** Returns the scenario that measures a workload on the servers of its fixture. */
export function warm(workload: Workload): Scenario {
  const { name, title, fixture, peers, turnMs, count, open } = workload;
  return {
    name,
    title,
    async measure(run) {
      const servers = await run.servers(fixture, peers);
      const targets: Target[] = [];
      for (const server of servers) {
        targets.push({
          name: server.name,
          pids: server.pids(),
          driver: await open(server, run),
          warmUpMs: warmUpMsOf(server),
          ...(count && { count: () => count(server) }),
        });
      }
      // With the delay, the rounds would take minutes.
      await withoutSyncDelay(run.children, () =>
        allFinished(servers.map((server, at) => optimize(run, workload, server, targets[at]!))),
      );
      for (const server of servers) {
        usedServers.add(server);
        if (fixture.hasSlowSyncs !== true) continue;
        await withConnection(server.port, (client) =>
          expectSlowSyncs(server.name, () => client.request("INCR", "syncs")),
        );
      }
      const samples = await interleave(run, targets, turnMs);
      for (const server of servers) {
        if ((await server.leaderPort()) !== server.port)
          throw new Error(`${server.name} changed its leader`);
      }
      return samples;
    },
  };
}

/** A measurement that is made once per server and round. */
export interface Procedure extends Pick<Workload, "name" | "title" | "fixture" | "peers"> {
  readonly rounds: number;
  /** Whether each round starts a new server, which then runs alone. */
  readonly isCold?: boolean;
  readonly sample: (server: Server, run: Run, round: number) => Promise<Sample>;
}

/** Returns the scenario that repeats a procedure in alternating rounds. */
export function repeated({
  name,
  title,
  fixture,
  peers,
  rounds,
  isCold = false,
  sample,
}: Procedure): Scenario {
  return {
    name,
    title,
    async measure(run) {
      if (!isCold) {
        const servers = await run.servers(fixture, peers);
        return alternate(servers, run.rounds(rounds), (server, round) =>
          sample(server, run, round),
        );
      }
      return alternate(run.contenders(peers), run.rounds(rounds), async (contender, round) => {
        await run.stopAll();
        return sample(await run.start(contender, fixture), run, round);
      });
    },
  };
}

/** Returns the sum of some fields of Kvorum's `INFO` over all nodes. */
export async function infoSum({ ports }: Server, ...fields: string[]): Promise<number> {
  const infos = await Promise.all(ports.map((port) => infoFields(port, "all")));
  const values = infos.flatMap((info) => fields.map((field) => Number(info.get(field))));
  return values.reduce((sum, value) => sum + value, 0);
}
