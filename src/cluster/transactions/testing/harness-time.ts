// The clock and the timers of `GroupHarness`, which decides when time passes and timers fire.
import type { Clock, Scheduler, Timer } from "../../../platform/clock.ts";

const START_MS = 1_700_000_000_000;

export class HarnessTime implements Clock, Scheduler {
  /** The time that the harness has added. */
  skippedMs = 0;
  readonly #real: Clock | undefined;
  readonly #timers = new Set<{ readonly atMs: number; readonly run: () => void }>();

  /** @param real If it is given, its time passes too, as scripts in threads require. */
  constructor(real?: Clock) {
    this.#real = real;
  }

  monotonicMs(): number {
    return this.skippedMs + (this.#real?.monotonicMs() ?? 0);
  }

  wallMs(): number {
    return START_MS + Math.floor(this.monotonicMs());
  }

  after(delayMs: number, run: () => void): Timer {
    const timer = { atMs: this.monotonicMs() + delayMs, run };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }

  soon(run: () => void): void {
    this.after(0, run);
  }

  /** The time until the next timer is due, or `Infinity`. */
  get idleMs(): number {
    return Math.max(0, Math.min(...[...this.#timers].map(({ atMs }) => atMs)) - this.monotonicMs());
  }

  fireDue(): void {
    const nowMs = this.monotonicMs();
    for (const timer of [...this.#timers].filter(({ atMs }) => atMs <= nowMs))
      if (this.#timers.delete(timer)) timer.run();
  }
}
