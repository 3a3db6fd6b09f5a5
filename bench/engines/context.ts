// Helpers for the benchmarks of bench/engines.ts: they start a node with a given storage engine,
// and run competing measurements in alternating rounds.
import type { LoadResult } from "../load/result.ts";
import { cpuSeconds } from "../proc.ts";
import { type Children, pause, until } from "../servers/children.ts";
import { type KvorumProcess, startKvorumNode } from "../servers/kvorum.ts";
import { respondsToPing } from "../servers/resp-control.ts";
import { median } from "../stats.ts";
import type { EnginesSizes } from "./options.ts";
import type { ResultLine } from "./table.ts";

/** The process manager and the sizes that every benchmark receives. */
export interface EnginesContext {
  readonly children: Children;
  readonly sizes: EnginesSizes;
}

/** Runs one benchmark and returns its lines of the result table. */
export type EnginesRow = (setting: EnginesContext) => Promise<ResultLine[]>;

/** Starts a node with the given engine and memory limit, and waits until it serves requests. */
export async function startEngine(
  { children }: EnginesContext,
  engine: "disk" | "memory",
  fsync: "no" | "always",
  megabytes: number,
): Promise<KvorumProcess> {
  const options = ["--engine", engine, "--maxmemory", `${megabytes}mb`];
  const node = await startKvorumNode({ children, standIn: null }, fsync, options);
  await until(`the ${engine} engine starts`, [node.child], () => respondsToPing(node.port));
  return node;
}

/** A server counts as idle if it uses less than this fraction of a core. */
const IDLE_CORE_FRACTION = 0.1;
const IDLE_POLL_MS = 1_000;

/** Runs `work`, and returns the CPU time in µs that a server uses until it is idle again. */
export async function cpuUsFor(
  { roots }: { readonly roots: readonly number[] },
  work: () => Promise<void>,
): Promise<number> {
  const before = cpuSeconds(roots);
  await work();
  for (let last = before; ; await pause(IDLE_POLL_MS)) {
    const now = cpuSeconds(roots);
    if (now - last < (IDLE_CORE_FRACTION * IDLE_POLL_MS) / 1000) return (now - before) * 1e6;
    last = now;
  }
}

/** Runs one round for one of the competitors. */
export type RoundRunner = (round: number) => Promise<LoadResult>;

/**
 * Runs all measurements in each round, rotating which runs first. Returns the results per
 * measurement.
 *
 * @throws Error if a reply was wrong.
 */
export async function runInterleaved(
  rounds: number,
  sides: readonly RoundRunner[],
): Promise<readonly (readonly LoadResult[])[]> {
  const results: LoadResult[][] = sides.map(() => []);
  for (let round = 0; round < rounds; round++) {
    for (let turn = 0; turn < sides.length; turn++) {
      const side = (round + turn) % sides.length;
      const result = await sides[side]!(round);
      if (result.errors > 0) throw new Error(`${result.errors} errors: ${result.firstError}`);
      results[side]!.push(result);
    }
  }
  return results;
}

/** Returns operations per second. */
export function rateOf({ ops, seconds }: LoadResult): number {
  return ops / seconds;
}

/** Returns the server's CPU microseconds per operation. */
export function cpuUsOf({ ops, serverCpuSeconds }: LoadResult): number {
  return (serverCpuSeconds * 1e6) / ops;
}

/** Returns the median of one metric over the rounds. */
export function medianOf(
  results: readonly LoadResult[],
  metric: (result: LoadResult) => number,
): number {
  return median(results.map(metric));
}
