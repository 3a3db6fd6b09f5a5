// The findings, counts and timeline of one nemesis run.
import { nowMs } from "./clients.ts";

/** The number of failures that are printed. The timeline has all of them. */
const FAILURES_SHOWN = 30;
const DIFFERENCES_SHOWN = 5;

export function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

export class Report {
  /** The events of the run, with timestamps from the same clock as the client histories. */
  readonly timeline: string[] = [];
  /** The findings and the undecided checks. */
  readonly failures: string[] = [];
  readonly #counts = new Map<string, number>();
  readonly #startMs = nowMs();

  /** Appends to the timeline. */
  log(text: string): void {
    this.timeline.push(`${nowMs().toFixed(0)} ${text}`);
  }

  /** Appends to the timeline, and prints to the terminal. */
  announce(text: string): void {
    this.log(text);
    print(`${((nowMs() - this.#startMs) / 1000).toFixed(0).padStart(5)} s  ${text}`);
  }

  count(name: string, amount = 1): void {
    this.#counts.set(name, (this.#counts.get(name) ?? 0) + amount);
  }

  /** Records a violation of a guarantee. */
  finding(text: string): void {
    this.#fail(`FOUND: ${text}`);
  }

  /** Records a check or a step that reached no conclusion. It fails the run too. */
  undecided(text: string): void {
    this.#fail(`UNDECIDED: ${text}`);
  }

  /** Records one finding if there are any differences. */
  compare(what: string, differences: readonly string[]): void {
    if (differences.length === 0) return this.announce(`${what}: correct`);
    const examples = differences.slice(0, DIFFERENCES_SHOWN).join("; ");
    this.finding(`${what}: ${differences.length} keys differ: ${examples}`);
  }

  /** Runs a step, and returns whether it completed. An exception is recorded as a finding. */
  async attempt(step: () => unknown): Promise<boolean> {
    try {
      await step();
      return true;
    } catch (error) {
      this.finding(error instanceof Error ? (error.stack ?? error.message) : String(error));
      return false;
    }
  }

  summary(): string {
    const counts = [...this.#counts].toSorted(([left], [right]) => left.localeCompare(right));
    const lines = counts.map(([name, count]) => `  ${name.padEnd(48)} ${count}`);
    return [...lines, `${this.failures.length} failures`].join("\n");
  }

  #fail(text: string): void {
    if (this.failures.push(text) > FAILURES_SHOWN) this.log(text);
    else this.announce(text);
  }
}
