// Counts the results of a test run and formats its closing summary.
import type { FileResult } from "./reporter.ts";

const FAILURE_LINES_MAX = 40;
const SLOWEST_FILES = 20;

/** The totals of a run. */
export interface Totals {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  /** Files that timed out and then passed when they ran alone. */
  readonly flaky: readonly string[];
}

/** Collects checks and test files as they finish. */
export class Tally {
  readonly files: FileResult[] = [];
  readonly #failures: string[] = [];
  readonly #flaky: string[] = [];
  #passed = 0;
  #skipped = 0;

  get totals(): Totals {
    const failed = this.#failures.length;
    return { passed: this.#passed, failed, skipped: this.#skipped, flaky: this.#flaky };
  }

  /** Counts a check that is not a vitest test. */
  pass(): void {
    this.#passed++;
  }

  /** Counts a failure, and keeps the start of its message for the summary. */
  fail(name: string, message: string = ""): void {
    const lines = [name, ...message.split("\n").slice(0, FAILURE_LINES_MAX)];
    this.#failures.push(lines.join("\n  ").trimEnd());
  }

  /** Counts the tests of a file that ran in the step `step`. */
  addFile(step: string, file: FileResult): void {
    this.files.push(file);
    this.#passed += file.passed.length;
    this.#skipped += file.skipped.length;
    for (const { test, message } of file.failures) {
      this.fail([step, file.path, test].filter(Boolean).join(": "), message);
    }
  }

  /** Records that a file passed only when it was rerun. `what` has its path and the cause. */
  addFlaky(what: string): void {
    this.#flaky.push(what);
  }

  /** The slowest files, the flaky files, the failures, and last "N passed, N failed". */
  summary(): string {
    const slowest = this.files.toSorted((a, b) => b.durationMs - a.durationMs);
    return [
      ...(slowest.length > SLOWEST_FILES ? slowestLines(slowest.slice(0, SLOWEST_FILES)) : []),
      ...this.#flaky.map((what) => `FLAKY  ${what}, and passed when it ran alone`),
      ...this.#failures.map((text) => `FAILED ${text}`),
      closingLine(this.totals),
    ].join("\n");
  }
}

/** The last line of every test command. */
export function closingLine({ passed, failed, skipped }: Omit<Totals, "flaky">): string {
  return `${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ""}`;
}

function slowestLines(files: readonly FileResult[]): string[] {
  const line = ({ durationMs, path }: FileResult): string =>
    `${(durationMs / 1000).toFixed(1).padStart(7)} s  ${path}`;
  return ["Slowest files:", ...files.map(line)];
}
