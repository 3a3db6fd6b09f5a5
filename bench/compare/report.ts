// Formats the results of `npm run bench:compare`.
import { median, medianInterval, pairedRatios } from "../stats.ts";
import type { Samples } from "./measure.ts";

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
