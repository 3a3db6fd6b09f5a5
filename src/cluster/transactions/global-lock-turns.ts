// Keeps scripts from locking the whole cluster all the time. Those of one coordinator take turns,
// and after each turn the slots stay free for as long as they were locked.
import { limits } from "../../base/limits/limits.ts";
import { type Clock, type Scheduler, sleep } from "../../platform/clock.ts";

export class GlobalLockTurns {
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  /** Resolves when the last turn and its pause have ended. */
  #last: Promise<unknown> = Promise.resolve();
  /** The length of the last turn that locked the slots. */
  #heldMs = 0;
  /** The end of the last turn that locked the slots for less than `txnAllLockedMsMax`. */
  #progressMs = -Infinity;

  constructor(clock: Clock, scheduler: Scheduler) {
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  /**
   * Waits for a turn. Returns null if the queue has stalled. Otherwise returns the function that
   * ends the turn, given the monotonic time since which the slots were locked, or `Infinity`.
   */
  async take(): Promise<((lockedSinceMs: number) => void) | null> {
    const [previous, sinceMs] = [this.#last, this.#clock.monotonicMs()];
    let pass: (pause?: Promise<void>) => void;
    this.#last = new Promise<void>((resolve) => {
      pass = resolve;
    });
    await previous;
    const end = (lockedSinceMs: number): void => {
      const heldMs = this.#clock.monotonicMs() - lockedSinceMs;
      if (heldMs > 0) this.#heldMs = heldMs;
      if (heldMs >= 0 && heldMs < limits.txnAllLockedMsMax)
        this.#progressMs = lockedSinceMs + heldMs;
      pass(heldMs > 0 ? sleep(this.#scheduler, heldMs) : undefined);
    };
    // A script can wait out one turn of any length, with its pause.
    const waitMsMax = 3 * Math.max(limits.txnAllLockedMsMax, this.#heldMs);
    if (this.#clock.monotonicMs() - Math.max(sinceMs, this.#progressMs) <= waitMsMax) return end;
    end(Infinity);
    return null;
  }
}
