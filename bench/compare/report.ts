// Formats the results of `npm run bench:compare`.
import { median, medianInterval, pairedRatios } from "../stats.ts";
import { CPU_TIME, type Sample, type Samples, THROUGHPUT } from "./measure.ts";

function formatFigure(value: number): string {
  return value.toLocaleString("en", { maximumSignificantDigits: 3 });
}

function formatRatios(ratios: readonly number[]): string {
  const [low, high] = medianInterval(ratios);
  return `${median(ratios).toFixed(2)} (${low.toFixed(2)} to ${high.toFixed(2)})`;
}

/**
 * Returns a line with the medians of each contender, followed by a line with its ratios to each
 * earlier contender. A ratio is the median over the rounds, with its 95% confidence interval.
 */
export function formatSamples(title: string, samples: Samples): string {
  const all = [...samples];
  const figures = Object.keys(all[0]![1][0]!);
  const valuesOf = (at: number, figure: string): number[] => all[at]![1].map((one) => one[figure]!);
  const rows = [["", ...figures]];
  for (const [at, [name]] of all.entries()) {
    rows.push([name, ...figures.map((figure) => formatFigure(median(valuesOf(at, figure))))]);
    for (let other = 0; other < at; other++) {
      const ratios = figures.map((each) => pairedRatios(valuesOf(at, each), valuesOf(other, each)));
      rows.push([`  of ${all[other]![0]}`, ...ratios.map(formatRatios)]);
    }
  }
  const lines = rows.map((cells) =>
    cells
      .map((cell) => cell.padEnd(22))
      .join("")
      .trimEnd(),
  );
  return `${title}\n${lines.join("\n")}\n\n`;
}

/** Returns a contender's ratios of a figure to those of the first contender, round by round. */
export function ratiosToFirst(samples: Samples, name: string, figure: string): number[] {
  const [first] = samples.values();
  const valuesOf = (series: readonly Sample[]): number[] => series.map((one) => one[figure]!);
  return pairedRatios(valuesOf(samples.get(name)!), valuesOf(first!));
}

/** Returns the names of all contenders that have results, in their order. */
export function contendersOf(results: ReadonlyMap<string, Samples>): string[] {
  const longestFirst = [...results.values()].sort((left, right) => right.size - left.size);
  return [...new Set(longestFirst.flatMap((samples) => Array.from(samples.keys())))];
}

/**
 * Returns a table with the throughput of the first contender, and the ratios of the others to it:
 * throughput, and then CPU time per operation.
 */
export function markdownOf(results: ReadonlyMap<string, Samples>): string {
  const [first, ...others] = contendersOf(results);
  const head = ["Workload", first!, ...others];
  const rows = [head, head.map(() => "---")];
  for (const [title, samples] of results) {
    const series = samples.get(first!);
    if (series === undefined) continue;
    const ratio = (name: string, figure: string): string =>
      median(ratiosToFirst(samples, name, figure)).toFixed(2);
    const cellOf = (name: string): string =>
      samples.has(name) ? `${ratio(name, THROUGHPUT)} (${ratio(name, CPU_TIME)})` : "";
    const rate = formatFigure(median(series.map((one) => one[THROUGHPUT]!)));
    rows.push([title, `${rate}/s`, ...others.map(cellOf)]);
  }
  return rows.map((cells) => `| ${cells.join(" | ")} |\n`).join("");
}
