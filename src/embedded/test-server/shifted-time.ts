// The clock and the timers of a test server: real time plus an offset. The monotonic clock has no
// offset, because the node would take a jump of it for a stall.
import type { Clock, Scheduler, Timer } from "../../platform/clock.ts";
import { embeddedClock } from "../../platform/system/node-clock.ts";
import { nodeScheduler } from "../../platform/system/node-scheduler.ts";

interface ShiftedTimer {
  /** The monotonic time at which the timer is due. */
  dueMs: number;
  real: Timer;
  readonly fire: () => void;
}

export class ShiftedTime {
  readonly clock: Clock = {
    monotonicMs: () => embeddedClock.monotonicMs(),
    wallMs: () => embeddedClock.wallMs() + this.#offsetMs,
  };
  readonly scheduler: Scheduler = {
    after: (delayMs, run) => this.#after(delayMs, run),
    soon: (run) => nodeScheduler.soon(run),
  };
  readonly #timers = new Set<ShiftedTimer>();
  #offsetMs = 0;

  /**
   * Divides `ms` into steps that end when the present timers are due. Periodic timers therefore
   * fire a few times in a long advance, and not once for each period.
   */
  stepsOf(ms: number): number[] {
    const nowMs = this.clock.monotonicMs();
    const waits = [...this.#timers].map(({ dueMs }) => Math.max(0, Math.ceil(dueMs - nowMs)));
    const ends = [...new Set(waits.filter((waitMs) => waitMs < ms)), ms];
    ends.sort((left, right) => left - right);
    return ends.map((endMs, at) => endMs - (ends[at - 1] ?? 0));
  }

  /** Moves the wall clock forward, and the timers closer by as much. */
  skip(ms: number): void {
    this.#offsetMs += ms;
    for (const timer of this.#timers) timer.dueMs -= ms;
  }

  /** Fires the timers that `skip` has made due, in order, and reschedules the others. */
  fireDue(): void {
    const nowMs = this.clock.monotonicMs();
    for (const timer of [...this.#timers].sort((left, right) => left.dueMs - right.dueMs)) {
      // An earlier timer may have canceled this one.
      if (!this.#timers.has(timer)) continue;
      timer.real.cancel();
      if (timer.dueMs <= nowMs) timer.fire();
      else timer.real = nodeScheduler.after(timer.dueMs - nowMs, timer.fire);
    }
  }

  /** Returns the wall clock to the real time. Timers keep their remaining time. */
  rewind(): void {
    this.#offsetMs = 0;
  }

  /** Cancels the timers that a closed node has left, which would keep it in memory. */
  cancelAll(): void {
    for (const { real } of this.#timers) real.cancel();
    this.#timers.clear();
  }

  #after(delayMs: number, run: () => void): Timer {
    const fire = (): void => {
      this.#timers.delete(timer);
      run();
    };
    const dueMs = this.clock.monotonicMs() + delayMs;
    const timer: ShiftedTimer = { dueMs, real: nodeScheduler.after(delayMs, fire), fire };
    this.#timers.add(timer);
    return {
      cancel: () => {
        this.#timers.delete(timer);
        timer.real.cancel();
      },
    };
  }
}
