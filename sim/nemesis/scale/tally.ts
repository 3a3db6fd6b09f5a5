// The counts and findings of one run of `npm run nemesis:scale`.

const FINDINGS_SHOWN = 30;
const DIFFERENCES_SHOWN = 5;

export class Tally {
  /** Wrong data, or a process that failed. */
  violations = 0;
  /** Steps that did not finish. A slow machine can cause this, so it is not a loss of data. */
  unfinished = 0;
  readonly #counts = new Map<string, number>();
  readonly #startMs = performance.now();

  print(line: string): void {
    process.stdout.write(`${((performance.now() - this.#startMs) / 1000).toFixed(0)} s: ${line}\n`);
  }

  count(name: string, amount = 1): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + amount);
  }

  /** Counts the retry of a request, and prints the first error with each code. */
  countRetry(error: string | undefined): void {
    const name = `retries after ${error?.split(" ")[0] ?? "a lost connection"}`;
    if (error !== undefined && !this.#counts.has(name)) this.print(`retrying after ${error}`);
    this.count(name);
  }

  reportViolation(text: string): void {
    if (this.violations++ < FINDINGS_SHOWN) this.print(`VIOLATION: ${text}`);
  }

  /** Reports one violation if there are any differences. */
  reportDifferences(what: string, differences: readonly string[]): void {
    if (differences.length === 0) return this.print(`${what}: correct`);
    const examples = differences.slice(0, DIFFERENCES_SHOWN).join("; ");
    this.reportViolation(`${what}: ${differences.length} keys differ: ${examples}`);
  }

  /** Runs a step. An exception counts as an unfinished step, and does not stop the other steps. */
  async attempt(what: string, step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      this.unfinished++;
      this.print(`UNFINISHED: ${what}: ${String(error)}`);
    }
  }

  summary(): string {
    const counts = [...this.#counts].toSorted(([left], [right]) => left.localeCompare(right));
    const lines = counts.map(([name, count]) => `  ${name.padEnd(40)} ${count}\n`);
    return `${lines.join("")}${this.violations} violations, ${this.unfinished} unfinished steps\n`;
  }
}
