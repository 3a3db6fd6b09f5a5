// Keeps scripts from locking the whole cluster all the time. Those of one coordinator take turns,
// and after each turn the slots stay free for as long as they were locked.
import { limits } from "../../base/limits/limits.ts";
import { type Clock, type Scheduler, sleep } from "../../platform/clock.ts";

/** The interval at which the leaders are asked whether clients are waiting. */
const POLL_MS = 200;

export class GlobalLockTurns {
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #askLeaders: () => Promise<boolean>;
  /** Resolves when the last turn and its pause have ended. */
  #last: Promise<unknown> = Promise.resolve();
  /** The length of the last turn that locked the slots. */
  #heldMs = 0;
  /** The end of the last turn that locked the slots for less than `txnAllLockedMsMax`. */
  #progressMs = -Infinity;
  /** The number of scripts that are waiting for a turn. */
  #waiting = 0;
  /** What the leaders have reported in this turn, and when to ask them again. */
  #poll = { hasWaiters: false, dueMs: 0 };

  /** @param askLeaders See `TxnHost.mayHaveWaiters`. */
  constructor(clock: Clock, scheduler: Scheduler, askLeaders: () => Promise<boolean>) {
    this.#askLeaders = askLeaders;
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  /**
   * Waits for a turn. Returns null if the queue has stalled. Otherwise returns the function that
   * ends the turn, given the monotonic time since which the slots were locked, or `Infinity`.
   */
  async take(): Promise<((lockedSinceMs: number) => void) | null> {
    const [previous, sinceMs] = [this.#last, this.#clock.monotonicMs()];
    const { promise, resolve: pass } = Promise.withResolvers<void>();
    this.#last = promise;
    this.#waiting++;
    await previous;
    this.#waiting--;
    this.#poll = { hasWaiters: false, dueMs: 0 };
    const end = (lockedSinceMs: number): void => {
      const heldMs = this.#clock.monotonicMs() - lockedSinceMs;
      if (heldMs > 0) this.#heldMs = heldMs;
      if (heldMs >= 0 && heldMs < limits.txnAllLockedMsMax)
        this.#progressMs = lockedSinceMs + heldMs;
      // A turn that delays nobody can have any length.
      const pauseMs = Math.min(heldMs, limits.txnAllLockedTotalMsMax);
      pass(heldMs > 0 ? sleep(this.#scheduler, pauseMs) : undefined);
    };
    // A script can wait out one turn of any length, with its pause.
    const waitMsMax = 3 * Math.max(limits.txnAllLockedMsMax, this.#heldMs);
    if (this.#clock.monotonicMs() - Math.max(sinceMs, this.#progressMs) <= waitMsMax) return end;
    end(Infinity);
    return null;
  }

  /**
   * Whether others are known to wait for the current turn. Otherwise it asks the leaders, so that a
   * later call has their answer.
   */
  delaysOthers(): boolean {
    const poll = this.#poll;
    if (this.#waiting > 0 || poll.hasWaiters) return true;
    if (this.#clock.monotonicMs() >= poll.dueMs) void this.#ask();
    return false;
  }

  async #ask(): Promise<void> {
    // The answer must not count for a later turn.
    const poll = this.#poll;
    poll.dueMs = Infinity;
    poll.hasWaiters = await this.#askLeaders();
    poll.dueMs = this.#clock.monotonicMs() + POLL_MS;
  }
}
