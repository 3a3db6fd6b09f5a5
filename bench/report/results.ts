// The result file, which has every round of every scenario, from one machine and Node.js version.
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pairedRatios } from "../stats.ts";

/** The committed file, from which the documentation is generated. */
export const PUBLISHED_RESULTS: string = join(import.meta.dirname, "..", "results.json");

/** The name of the build in this repository. */
export const CURRENT = "Kvorum";
/** The variant with which the scenarios of `--workers` compare. */
export const ONE_PROCESS = "one process";

export const THROUGHPUT = "operations/s";
export const CPU_TIME = "CPU µs/operation";
export const BUSIEST = "busiest node µs";
export const P50 = "p50 ms";
export const P99 = "p99 ms";
export const DISK_READS = "disk reads/operation";
export const SECONDS = "seconds";
export const BYTES = "bytes";

/** The value of each round, by contender and then by figure. */
export type Samples = Record<string, Record<string, number[]>>;

/** The machine, and the versions of Node.js and of the other products. */
export type Environment = Readonly<Record<string, string>>;

/** When a scenario was measured, and on which commit and kernel. */
export type Origin = Record<"date" | "commit" | "linux", string>;

export interface Results {
  readonly environment: Environment;
  readonly scenarios: Record<string, Origin & { samples: Samples }>;
}

export function readResults(path: string): Results {
  return JSON.parse(readFileSync(path, "utf8")) as Results;
}

/** Returns the results to which a run adds. @throws RangeError if their environment differs. */
export function resumeResults(path: string | null, environment: Environment): Results {
  if (path === null || !existsSync(path)) return { environment, scenarios: {} };
  const saved = readResults(path);
  for (const [name, value] of Object.entries(environment)) {
    const earlier = saved.environment[name] ?? value;
    if (earlier === value) continue;
    throw new RangeError(
      `${path} was measured with ${name} ${earlier}, but this run has ${value}. ` +
        "Use --no-save or --results FILE, or delete the file to replace all results.",
    );
  }
  return { ...saved, environment: { ...saved.environment, ...environment } };
}

/** Replaces the file atomically. Each series takes one line. */
export function writeResults(path: string, results: Results): void {
  const text = JSON.stringify(results, null, 2).replaceAll(/\[\n[^\]]*\]/g, (series) =>
    series.replaceAll(/\s/g, ""),
  );
  writeFileSync(`${path}.new`, `${text}\n`);
  renameSync(`${path}.new`, path);
}

/** Returns a figure of `subject` divided by that of `other`, for the rounds that have a ratio. */
export function ratiosOf(
  samples: Samples,
  figure: string,
  other: string,
  subject: string = CURRENT,
): number[] {
  const ratios = pairedRatios(samples[subject]?.[figure] ?? [], samples[other]?.[figure] ?? []);
  return ratios.filter(Number.isFinite);
}
