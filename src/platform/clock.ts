// The injectable interfaces for clocks and timers. Code that runs in the simulator must have no
// other source of time.

/**
 * A monotonic clock and a wall clock. Production uses the system clocks, while tests and the
 * simulator use virtual ones.
 */
export interface Clock {
  /** Fractional milliseconds since an arbitrary origin. The value never decreases. */
  monotonicMs(): number;
  /**
   * Milliseconds since the Unix epoch. The value may jump, so do not use it to measure durations.
   */
  wallMs(): number;
  /**
   * Returns how long the host may have been suspended since a monotonic time. The monotonic clock
   * does not count that time. Only a clock that detects suspends has this method.
   */
  suspendedMsSince?(monotonicMs: number): number;
}

/** Returns the time since a monotonic time, including any suspends that the clock has detected. */
export function ageMs(clock: Clock, sinceMs: number): number {
  return clock.monotonicMs() - sinceMs + (clock.suspendedMsSince?.(sinceMs) ?? 0);
}

/** A handle to a scheduled callback. */
export interface Timer {
  /** Cancels the timer. Does nothing if it has already fired. */
  cancel(): void;
}

/** Schedules callbacks on the node's event loop. */
export interface Scheduler {
  /**
   * Calls `run` once after `delayMs` (0 or more) of monotonic time. The timer does not keep the
   * process alive.
   */
  after(delayMs: number, run: () => void): Timer;
  /** Calls `run` in this event loop iteration, after all input that is ready has been delivered. */
  soon(run: () => void): void;
}

/** Resolves after `delayMs` of monotonic time. */
export function sleep(scheduler: Scheduler, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    scheduler.after(delayMs, resolve);
  });
}

/** Yields to the event loop, so that pending input and other callbacks are processed. */
export function yieldToLoop(scheduler: Scheduler): Promise<void> {
  return new Promise((resolve) => {
    scheduler.soon(resolve);
  });
}

/** The wall time and the monotonic time at one moment. */
export interface ClockReading {
  readonly wallMs: number;
  readonly monotonicMs: number;
}

/** Reads both times of a clock. */
export function readClock(clock: Clock): ClockReading {
  return { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() };
}
