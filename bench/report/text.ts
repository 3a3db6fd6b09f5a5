// Formats figures and ratios, and the report of a scenario for the terminal.
import { median, medianInterval } from "../stats.ts";
import { ratiosOf, type Samples } from "./results.ts";

/** Formats the median of the rounds. Like the next two functions, it gives "" if there are none. */
export function formatFigure(values: readonly number[] = []): string {
  return values.length === 0
    ? ""
    : median(values).toLocaleString("en", { maximumSignificantDigits: 3 });
}

export function formatRatio(ratios: readonly number[]): string {
  return ratios.length === 0 ? "" : median(ratios).toFixed(2);
}

/** Formats the median ratio with its confidence interval. */
export function formatInterval(ratios: readonly number[]): string {
  if (ratios.length < 2) return formatRatio(ratios);
  const bounds = medianInterval(ratios).map((bound) => bound.toFixed(2));
  return `${formatRatio(ratios)} (${bounds.join("–")})`;
}

/** Returns the medians of each contender, and then the ratios of the last one to the others. */
export function formatSamples(samples: Samples): string {
  const names = Object.keys(samples);
  const last = names.at(-1)!;
  const figures = Object.keys(samples[last]!);
  const rows = [["", ...figures]];
  for (const name of names)
    rows.push([name, ...figures.map((each) => formatFigure(samples[name]![each]))]);
  for (const name of names.slice(0, -1)) {
    rows.push([
      `  of ${name}`,
      ...figures.map((each) => formatInterval(ratiosOf(samples, each, name, last))),
    ]);
  }
  const padded = (cell: string, at: number): string =>
    cell.padEnd(Math.max(...rows.map((cells) => cells[at]!.length)));
  return rows.map((cells) => `  ${cells.map(padded).join("   ").trimEnd()}`).join("\n");
}
