// Reports the result of the breadth benchmark: for the terminal, and for the benchmarks page.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { distributionOf } from "../report/chart.ts";
import { CPU_TIME, type Environment, type Samples } from "../report/results.ts";
import { median } from "../stats.ts";

export const BREADTH_RESULTS: string = join(import.meta.dirname, "results.json");

const NAMED_ROWS = 8;

export interface Breadth {
  readonly commit: string;
  readonly environment: Environment;
  /** The median CPU time of each server in microseconds. Redis is first, and this build last. */
  readonly rows: Record<string, readonly number[]>;
}

/** Returns the figures of one row. */
export function timesOf(samples: Samples): number[] {
  return Object.values(samples).map((figures) => Number(median(figures[CPU_TIME]!).toPrecision(3)));
}

/** Returns the ratio of a server to Redis for each row, with the worst row first. */
function ratiosByRow(rows: Breadth["rows"], server = -1): [name: string, ratio: number][] {
  return Object.entries(rows)
    .map(([name, times]): [string, number] => [name, times.at(server)! / times[0]!])
    .toSorted((left, right) => right[1] - left[1]);
}

/** Returns a sentence with the geometric mean and the share of slow rows. */
function summaryOf(rows: Breadth["rows"], server = -1, baseline = "Redis"): string {
  const ratios = ratiosByRow(rows, server).map(([, ratio]) => ratio);
  const mean = Math.exp(ratios.reduce((sum, ratio) => sum + Math.log(ratio), 0) / ratios.length);
  const share = (matches: (ratio: number) => boolean): string =>
    `${Math.round((100 * ratios.filter(matches).length) / ratios.length)}%`;
  return (
    `Over ${ratios.length} rows, the geometric mean is ${mean.toFixed(2)} times ${baseline}'s ` +
    `CPU time; ${share((ratio) => ratio < 1)} are below 1, and ` +
    `${share((ratio) => ratio > 2)} above 2.`
  );
}

/** Returns a table of all rows, and a summary for each build. */
export function formatBreadth(
  rows: Breadth["rows"],
  servers: readonly string[],
  baseline?: string,
): string {
  const line = (cells: readonly (string | number)[], name: string): string =>
    `${cells.map((cell) => `${cell}`.padStart(11)).join("")}  ${name}\n`;
  return [
    line(["ratio", ...servers.map((name) => `${name} µs`)], "operation"),
    ...ratiosByRow(rows).map(([name, ratio]) => line([ratio.toFixed(2), ...rows[name]!], name)),
    ...servers.slice(1).map((name, at) => `${name}: ${summaryOf(rows, at + 1, baseline)}\n`),
  ].join("");
}

export function readBreadth(): Breadth {
  return JSON.parse(readFileSync(BREADTH_RESULTS, "utf8")) as Breadth;
}

/** Returns the paragraph of the benchmarks page. */
export function breadthTextOf({ commit, environment, rows }: Breadth): string {
  const worst = ratiosByRow(rows)
    .slice(0, NAMED_ROWS)
    .map(([name, ratio]) => `\`${name}\` (${ratio.toFixed(1)})`);
  const facts = Object.entries(environment).map((pair) => pair.join(" "));
  return `${summaryOf(rows)}
The worst are ${worst.join(", ")}.
Measured at commit ${commit}, with ${facts.join("; ")}.`;
}

export function breadthChartOf({ rows }: Breadth): string {
  const ratios = ratiosByRow(rows).map(([, ratio]) => ratio);
  return distributionOf("Kvorum's CPU time relative to Redis, for each operation", ratios);
}
