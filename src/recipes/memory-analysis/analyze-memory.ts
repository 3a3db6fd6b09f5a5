// Finds the largest keys of a database, and its size by key prefix, type and expiry. It scans in
// small steps, which load no value from disk and do not count as accesses for eviction.
import { limits } from "../../base/limits/limits.ts";
import type { SendAll } from "../prefix-scan.ts";
import { measureAll, measureSample } from "./measure-keys.ts";
import type { MemoryAnalysis } from "./types.ts";
import { UsageTally } from "./usage-tally.ts";

/** Sampling takes a call for each slot, so scanning this many times as many keys is cheaper. */
const SAMPLE_COST = 20;

/** The connection on which an analysis runs. */
export interface AnalysisLink {
  readonly sendAll: SendAll;
  elapsedMs(): number;
  /** Receives the progress after each step, from 0 to 1. */
  onProgress?(done: number): void;
}

/** Which keys are measured, and how they are grouped. */
export interface AnalysisOptions {
  /** Only the keys with this prefix count. They are grouped by their next segment. */
  readonly prefix: string;
  readonly delimiter: string;
  /** Measures every key, however long that takes. */
  readonly full: boolean;
  /** The size of the sample. By default, only a very large database is sampled. */
  readonly samples?: number | undefined;
}

/** Analyzes the selected database. It rejects if any command fails. */
export async function analyzeMemory(
  link: AnalysisLink,
  { prefix, delimiter, full, samples }: AnalysisOptions,
): Promise<MemoryAnalysis> {
  const total = Number((await link.sendAll([["DBSIZE"]]))[0]);
  const sampledFrom =
    samples === undefined ? limits.analysisScanKeysMax + 1 : samples * SAMPLE_COST;
  // A sample of the database could lack all keys of a prefix.
  const scansAll = full || prefix !== "" || total < sampledFrom;
  const fraction = scansAll ? 1 : (samples ?? limits.analysisKeysMax) / total;
  const steps = scansAll ? measureAll(link.sendAll, prefix) : measureSample(link.sendAll, fraction);
  const tally = new UsageTally(prefix, delimiter);
  let done = 0;
  for await (const step of steps) {
    for (const key of step.keys) tally.add(key);
    ({ done } = step);
    link.onProgress?.(done);
    if (!full && link.elapsedMs() > limits.analysisMsMax) break;
  }
  const isSampled = fraction * done < 1;
  const keys = isSampled ? estimatedKeys(tally.count, fraction * done, total) : tally.count;
  return { isSampled, isTruncated: done < 1, ...tally.finish(keys) };
}

/**
 * The size of the database is the best estimate, unless a prefix or the user's permissions hide
 * keys. They do if the count is five standard errors below that of the covered fraction.
 */
function estimatedKeys(count: number, covered: number, total: number): number {
  if (count === 0) return 0;
  const hidesKeys = count + 5 * Math.sqrt(count) < covered * total;
  return hidesKeys ? count / covered : Math.max(count, total);
}
