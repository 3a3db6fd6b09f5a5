// Measures several servers side by side. The speed of a shared host changes within a second, so the
// servers take short turns, and only figures of the same round are divided by each other.
import { withDeadline } from "../test/support/resp-connection.ts";
import { Histogram } from "./load/histogram.ts";
import { threadCpuSeconds } from "./proc.ts";
import { BUSIEST, CPU_TIME, P50, P99, type Samples, THROUGHPUT } from "./report/results.ts";
import type { Fixture, Run, Scenario, Server } from "./run.ts";
import { infoFields } from "./servers/resp-control.ts";
import type { Product } from "./servers/server.ts";

const ROUNDS = 9;
const TURNS_PER_ROUND = 2;
const TURN_MS = 100;
const TURN_TIMEOUT_MS = 60_000;
const CLOSE_TIMEOUT_MS = 5_000;
/** V8 needs time to compile each workload's code, and much more for a server's first workload. */
const WARM_UP_MS = { peer: 200, newPeer: 3_000, kvorum: 1_000, newNode: 4_000, newCluster: 8_000 };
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
  usedServers.add(server);
  // Kvrocks has a cache to fill, and etcd's client has much code to compile.
  if (isNew && ["kvrocks", "etcd"].includes(server.product)) return WARM_UP_MS.newPeer;
  if (server.product !== "kvorum") return WARM_UP_MS.peer;
  if (!isNew) return WARM_UP_MS.kvorum;
  return server.ports.length > 1 ? WARM_UP_MS.newCluster : WARM_UP_MS.newNode;
}

/** Returns the scenario that measures a workload on the servers of its fixture. */
export function warm({ name, title, fixture, peers, turnMs, count, open }: Workload): Scenario {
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
