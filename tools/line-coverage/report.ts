// Formats coverage as a table of directories, and as a list of the code that has not run.
import type { Lines, SourceCoverage } from "./source-coverage.ts";

/** The directories that decide consistency, which random runs must cover well. */
const CORE = ["raft", "replica", "cluster/routing", "cluster/transactions", "server/core"];
/** Files with such names hold code that runs only with the nodes or data of earlier releases. */
const LEGACY_FILE = /\/legacy-[^/]*$/;
const NAME_WIDTH = 30;

/** Source files by their path in src/. */
export type Sources = ReadonlyMap<string, SourceCoverage>;

type FileLines = readonly [path: string, lines: Lines];

function formatRow(name: string, cells: readonly (number | string)[]): string {
  return name.padEnd(NAME_WIDTH) + cells.map((cell) => `${cell}`.padStart(12)).join("");
}

function directoryRow(directory: string, files: readonly FileLines[]): string {
  const inside = files.filter(([path]) => directory === "" || path.startsWith(`${directory}/`));
  const sum = (kind: keyof Lines): number =>
    inside.reduce((count, [, lines]) => count + lines[kind].length, 0);
  const reached = sum("complete") + sum("partial");
  const total = reached + sum("unreached");
  // Rounding down never shows a target as met when it is not.
  const percent = (count: number): string =>
    total === 0 ? "-" : `${(Math.floor((count * 1000) / total) / 10).toFixed(1)}%`;
  const cells = [total, total - reached, percent(reached), percent(sum("complete"))];
  return formatRow(directory === "" ? "all" : directory, cells);
}

/** Returns the table. A row includes its subdirectories, which have rows down to two levels. */
export function formatTable(sources: Sources): string {
  const files = [...sources].map(([path, source]): FileLines => [path, source.lines()]);
  const directories = files.flatMap(([path]) => {
    const parts = path.split("/").slice(0, -1);
    return parts.slice(0, 2).map((_, depth) => parts.slice(0, depth + 1).join("/"));
  });
  const current = files.filter(([path]) => !LEGACY_FILE.test(path));
  const columns = ["lines", "unreached", "reached", "completely"];
  return [
    formatRow("src/", columns),
    ...[...[...new Set(directories)].toSorted(), ""].map((name) => directoryRow(name, files)),
    "",
    formatRow("without legacy-* files", columns),
    ...CORE.map((name) => directoryRow(name, current)),
  ].join("\n");
}

/** Formats ascending numbers as in "3 7-9". */
function formatRanges(numbers: readonly number[]): string {
  const parts = numbers.map((number, at) => {
    if (numbers[at - 1] !== number - 1) return ` ${number}`;
    return numbers[at + 1] === number + 1 ? "" : `-${number}`;
  });
  return parts.join("").trim();
}

/** Lists the lines and functions that have not run, for each file that has any. */
export function formatUnreached(sources: Sources): string {
  const sections = [...sources].map(([path, source]) => {
    const { complete, partial, unreached } = source.lines();
    const total = complete.length + partial.length + unreached.length;
    if (complete.length === total) return "";
    const details = [
      ["unreached", formatRanges(unreached)],
      ["partly reached", formatRanges(partial)],
      ["never called", source.uncalledFunctions().join(", ")],
    ].map(([label, text]) => (text === "" ? "" : `  ${label}: ${text}\n`));
    return `src/${path}: ${unreached.length} of ${total} lines unreached\n${details.join("")}`;
  });
  return sections.join("");
}
