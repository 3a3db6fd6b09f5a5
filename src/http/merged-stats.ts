// Merges the latencies and counts of several nodes. Percentiles are computed from the summed
// histograms, because an average of percentiles is not a percentile.
import * as z from "zod";
import { STAGES } from "../replica/operations/stage-histograms.ts";
import { bytesSchema, type JsonBytes } from "./json-values.ts";
import type { Bucket, CommandCounts, StageBuckets } from "../server/report/types.ts";

type HistogramBuckets = CommandCounts["histogram"];

/** Latencies in microseconds, or null if there are no samples. */
interface Percentiles {
  readonly p50: number | null;
  readonly p90: number | null;
  readonly p99: number | null;
  readonly p999: number | null;
}

const usec = z
  .number()
  .nullable()
  .describe("Latency in microseconds, or null if there are no samples");
/** The schema of the percentile fields in responses. */
export const percentilesShape: z.ZodRawShape = { p50: usec, p90: usec, p99: usec, p999: usec };

function sumBuckets(histogram: HistogramBuckets): HistogramBuckets {
  const sums = new Map<number, number>();
  for (const [bound, runs] of histogram) sums.set(bound, (sums.get(bound) ?? 0) + runs);
  return [...sums].toSorted(([left], [right]) => left - right);
}

function totalCountOf(histogram: HistogramBuckets): number {
  return histogram.reduce((sum, [, runs]) => sum + runs, 0);
}

/**
 * Computes percentiles from non-cumulative buckets in ascending order.
 * @param isCoarse Whether each bound is twice the previous one and no bucket is omitted. A
 *   percentile is then interpolated within its bucket, and otherwise it is the bucket's upper
 *   bound.
 */
function percentilesOf(histogram: HistogramBuckets, isCoarse: boolean): Percentiles {
  const total = totalCountOf(histogram);
  const at = (percent: number): number | null => {
    const wanted = (total * percent) / 100;
    let [lower, below] = [0, 0];
    for (const [bound, runs] of histogram) {
      if (runs > 0 && below + runs >= wanted) {
        if (bound === Infinity) return lower;
        return isCoarse ? lower + ((bound - lower) * (wanted - below)) / runs : bound;
      }
      [lower, below] = [bound, below + runs];
    }
    return null;
  };
  return { p50: at(50), p90: at(90), p99: at(99), p999: at(99.9) };
}

/** The count and latency percentiles of one stage of the write path. */
export interface StageLatency extends Percentiles {
  readonly stage: string;
  readonly count: number;
}

/** Sums the buckets of several nodes. In the result, each stage has unique, ascending bounds. */
export function mergedBuckets(all: readonly StageBuckets[]): StageBuckets {
  const stages = STAGES.map((stage) => {
    const buckets = all.flatMap((each) => each[stage] ?? []);
    const sums = sumBuckets(buckets.map(([seconds, count]) => [seconds ?? Infinity, count]));
    return [stage, sums.map(([bound, count]): Bucket => [bound < Infinity ? bound : null, count])];
  });
  return Object.fromEntries(stages) as StageBuckets;
}

/**
 * Computes the count and percentiles of each write stage from the result of {@link mergedBuckets}.
 */
export function stageLatencies(merged: StageBuckets): StageLatency[] {
  return Object.entries(merged).map(([stage, buckets]) => {
    const histogram: HistogramBuckets = buckets.map(([seconds, count], at) => [
      (seconds ?? Infinity) * 1e6,
      count - (buckets[at - 1]?.[1] ?? 0),
    ]);
    return Object.assign({ stage, count: totalCountOf(histogram) }, percentilesOf(histogram, true));
  });
}

/** The schema of one command's statistics. */
export const commandCountsSchema: z.ZodType<CommandCounts> = z.object({
  name: z.string(),
  calls: z.number(),
  failedCalls: z.number(),
  timedCalls: z.number(),
  usec: z.number().describe("Total duration of the timed calls, in microseconds"),
  histogram: z
    .array(z.tuple([z.number(), z.number()]))
    .describe(
      "Non-cumulative buckets: pairs of an upper bound in microseconds and a number of calls",
    ),
});

/** Merges command statistics into one row per command, sorted by descending call count. */
export function mergedCommands(all: readonly CommandCounts[]): (CommandCounts & Percentiles)[] {
  const rows = groupsOf(all, ({ name }) => name).map((group) => {
    const histogram = sumBuckets(group.flatMap((each) => each.histogram));
    const counts = {
      name: group[0]!.name,
      calls: sumOf(group, "calls"),
      failedCalls: sumOf(group, "failedCalls"),
      timedCalls: sumOf(group, "timedCalls"),
      usec: sumOf(group, "usec"),
      histogram,
    };
    return Object.assign(counts, percentilesOf(histogram, false));
  });
  return rows.toSorted((left, right) => right.calls - left.calls);
}

/** A frequently accessed key. */
export interface JsonHotKey {
  readonly database: number;
  readonly key: JsonBytes;
  readonly accesses: number;
  readonly perSecond: number;
}

export const hotKeySchema: z.ZodType<JsonHotKey> = z.object({
  database: z.int(),
  key: bytesSchema,
  accesses: z.int().describe("Lower bound for the number of commands on this key"),
  perSecond: z.number(),
});

/**
 * Merges hot keys into one row per key. The rows and their nodes are sorted by descending accesses.
 */
export function mergedHotKeys(
  all: readonly (JsonHotKey & { readonly node: number })[],
): (JsonHotKey & { readonly nodes: readonly number[] })[] {
  const groups = groupsOf(all.toSorted(byAccesses), ({ database, key }) =>
    JSON.stringify([database, key]),
  );
  const rows = groups.map((group) => ({
    database: group[0]!.database,
    key: group[0]!.key,
    accesses: sumOf(group, "accesses"),
    perSecond: sumOf(group, "perSecond"),
    nodes: group.map(({ node }) => node),
  }));
  return rows.toSorted(byAccesses);
}

function byAccesses(left: JsonHotKey, right: JsonHotKey): number {
  return right.accesses - left.accesses;
}

function groupsOf<T>(all: readonly T[], nameOf: (each: T) => string): T[][] {
  const groups = new Map<string, T[]>();
  for (const each of all) {
    const name = nameOf(each);
    groups.set(name, [...(groups.get(name) ?? []), each]);
  }
  return [...groups.values()];
}

function sumOf<Name extends string>(all: readonly Record<Name, number>[], name: Name): number {
  return all.reduce((sum, each) => sum + each[name], 0);
}
