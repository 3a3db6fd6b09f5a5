// Lets asynchronous code wait for a condition that can change only when Raft log entries are
// applied. The condition is checked after entries are applied, so no polling is needed.
import type { Scheduler } from "../platform/clock.ts";

/** A handle for one pending wait. Calling `end` stops the wait early. */
export interface ApplyWait {
  /**
   * Resolves when the condition is true, the timeout expires, or `end` is called. Never rejects.
   */
  readonly done: Promise<void>;
  readonly end: () => void;
}

export class ApplyWaiters {
  readonly #scheduler: Scheduler;
  readonly #waits = new Map<() => void, () => boolean>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /**
   * Waits until `condition` returns true, for at most `timeoutMs`.
   *
   * @param condition Called after each batch of applied entries, but not when the wait starts.
   */
  wait(condition: () => boolean, timeoutMs: number): ApplyWait {
    const { promise: done, resolve } = Promise.withResolvers<void>();
    const end = (): void => {
      this.#waits.delete(end);
      timer.cancel();
      resolve();
    };
    const timer = this.#scheduler.after(timeoutMs, end);
    this.#waits.set(end, condition);
    return { done, end };
  }

  get isEmpty(): boolean {
    return this.#waits.size === 0;
  }

  onApplied(): void {
    if (this.#waits.size === 0) return;
    for (const [end, condition] of this.#waits) if (condition()) end();
  }
}
