// Estimates the size of a database by key prefix, type and expiry, from a sample. It sends ordinary
// commands in small steps, and none of them counts as an access for eviction.
import { limits } from "../../base/limits/limits.ts";
import type { SendAll } from "../prefix-scan.ts";
import { sampleKeys } from "./sample-keys.ts";
import type { KeyUsage, MemoryAnalysis, UsageGroup } from "./types.ts";

const HOUR_MS = 3_600_000;
/** The expiry groups, each with the TTL that its keys stay below. PTTL is -1 without an expiry. */
const EXPIRIES = [
  ["never", 0],
  ["hour", HOUR_MS],
  ["day", 24 * HOUR_MS],
  ["week", 7 * 24 * HOUR_MS],
  ["later", Infinity],
] as const;

/** A prime above any sample size, so that its multiples visit the sample in a scattered order. */
const KEY_STRIDE = 2_654_435_761;

/** The connection on which an analysis runs. */
export interface AnalysisLink {
  readonly sendAll: SendAll;
  /** Whether measuring a value may read it from disk. */
  readonly isOnDisk: boolean;
  /** SCAN returns keys regardless of the user's key permissions. */
  mayAccess(key: Buffer): boolean;
  elapsedMs(): number;
}

/** The size of the sample, and how its keys are grouped. */
export interface AnalysisOptions {
  readonly samples: number;
  /** Only the sampled keys with this prefix count. They are grouped by their next segment. */
  readonly prefix: string;
  readonly delimiter: string;
}

interface MeasuredKey {
  /** In Latin-1, which preserves any bytes. */
  readonly prefix: string | null;
  readonly type: string;
  readonly expiry: string;
  readonly bytes: number;
}

/** Analyzes the selected database. It rejects if any command fails. */
export async function analyzeMemory(
  link: AnalysisLink,
  options: AnalysisOptions,
): Promise<MemoryAnalysis<Buffer>> {
  const total = Number((await link.sendAll([["DBSIZE"]]))[0]);
  const { keys, isComplete } = await drawSample(link, options.samples, total);
  const prefix = Buffer.from(options.prefix);
  const matching = keys.filter((key) => prefix.equals(key.subarray(0, prefix.length)));
  const { measured, visited } = await measure(link, matching, options);
  const isTruncated = !isComplete || visited < matching.length;
  const isSampled = isTruncated || total > options.samples;
  const weight = isSampled && visited > 0 ? (total / keys.length) * (matching.length / visited) : 1;
  const expiries = groupBy(measured, weight, (key) => key.expiry);
  return {
    ...usageOf(measured, weight),
    isSampled,
    isTruncated,
    prefixes: largestPrefixes(measured, weight),
    types: groupBy(measured, weight, (key) => key.type),
    expiries: EXPIRIES.flatMap(([expiry]) => expiries.filter(({ name }) => name === expiry)),
  };
}

/** Uses at most half of the time, so that the rest is left for measuring. */
async function drawSample(
  link: AnalysisLink,
  samples: number,
  total: number,
): Promise<{ keys: Buffer[]; isComplete: boolean }> {
  const keys: Buffer[] = [];
  let bytes = 0;
  for await (const step of sampleKeys(link.sendAll, Math.min(1, samples / total))) {
    // The database may have grown since its keys were counted.
    const isFull = keys.length > 2 * samples || bytes > limits.analysisBytesMax;
    for (const key of step) {
      // A copy does not keep the rest of its reply in memory.
      keys.push(Buffer.from(key));
      bytes += key.length;
    }
    if (isFull || link.elapsedMs() > limits.analysisMsMax / 2) return { keys, isComplete: false };
  }
  return { keys, isComplete: true };
}

/** Measures in a scattered order, so that the keys are still a fair sample if a limit ends it. */
async function measure(
  link: AnalysisLink,
  keys: readonly Buffer[],
  options: AnalysisOptions,
): Promise<{ measured: MeasuredKey[]; visited: number }> {
  const scattered = keys.map((_, at) => keys[(at * KEY_STRIDE) % keys.length]!);
  const measured: MeasuredKey[] = [];
  let [visited, readBytes] = [0, 0];
  while (visited < keys.length) {
    // The first steps are small, in case the values are large.
    const step = scattered.slice(visited, visited + Math.min(visited + 1, limits.analysisStepKeys));
    visited += step.length;
    const allowed = step.filter((key) => link.mayAccess(key));
    const replies = await link.sendAll(allowed.flatMap(measuringCommands));
    for (const [at, key] of allowed.entries()) {
      const type = String(replies[3 * at]);
      const [ttlMs, bytes] = [Number(replies[3 * at + 1]), Number(replies[3 * at + 2])];
      const isDeleted = type === "none" || ttlMs === -2 || bytes === 0;
      if (isDeleted) continue;
      const [expiry] = EXPIRIES.find(([, belowMs]) => ttlMs < belowMs)!;
      measured.push({ prefix: prefixOf(key, options), type, expiry, bytes });
      // The pages of a large collection stay on disk.
      if (link.isOnDisk)
        readBytes += type === "string" ? bytes : Math.min(bytes, limits.pagedValueBytesMin);
    }
    if (readBytes > limits.analysisBytesMax || link.elapsedMs() > limits.analysisMsMax) break;
  }
  return { measured, visited };
}

function measuringCommands(key: Buffer): (string | Buffer)[][] {
  return [
    ["TYPE", key],
    ["PTTL", key],
    ["MEMORY", "USAGE", key],
  ];
}

function prefixOf(key: Buffer, { prefix, delimiter }: AnalysisOptions): string | null {
  const at = key
    .subarray(0, limits.analysisPrefixBytesMax)
    .indexOf(delimiter, Buffer.byteLength(prefix));
  return at < 0 ? null : key.toString("latin1", 0, at + Buffer.byteLength(delimiter));
}

function largestPrefixes(
  keys: readonly MeasuredKey[],
  weight: number,
): UsageGroup<Buffer | null>[] {
  const largest = groupBy(keys, weight, (key) => key.prefix).slice(0, limits.analysisPrefixesMax);
  const names = new Map(
    largest.map(({ name }) => [name, name === null ? null : Buffer.from(name, "latin1")]),
  );
  return groupBy(keys, weight, (key) => names.get(key.prefix) ?? null);
}

function groupBy<Name>(
  keys: readonly MeasuredKey[],
  weight: number,
  nameOf: (key: MeasuredKey) => Name,
): UsageGroup<Name>[] {
  const groups = Map.groupBy(keys, nameOf);
  const usages = Array.from(groups, ([name, members]) => ({ name, ...usageOf(members, weight) }));
  return usages.toSorted((left, right) => right.bytes - left.bytes);
}

function usageOf(keys: readonly MeasuredKey[], weight: number): KeyUsage {
  const bytes = Math.round(weight * keys.reduce((sum, key) => sum + key.bytes, 0));
  return { keys: Math.round(weight * keys.length), bytes, sampledKeys: keys.length };
}
