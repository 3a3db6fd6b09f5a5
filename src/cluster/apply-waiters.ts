// Lets code wait until something is true that only applied entries change.
import type { Scheduler } from "../platform/clock.ts";

/** One wait. */
export interface Waiting {
  /** Resolves when it is true, the time is over, or it was ended. */
  readonly done: Promise<void>;
  readonly end: () => void;
}

export class ApplyWaiters {
  readonly #scheduler: Scheduler;
  readonly #waits = new Map<() => void, () => boolean>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** @param isTrue Asked behind each batch of entries. */
  wait(isTrue: () => boolean, limitMs: number): Waiting {
    let end = (): void => {};
    const done = new Promise<void>((resolve) => {
      const timer = this.#scheduler.after(limitMs, () => end());
      end = () => {
        this.#waits.delete(end);
        timer.cancel();
        resolve();
      };
    });
    this.#waits.set(end, isTrue);
    return { done, end };
  }

  onApplied(): void {
    if (this.#waits.size === 0) return;
    for (const [end, isTrue] of this.#waits) if (isTrue()) end();
  }
}
