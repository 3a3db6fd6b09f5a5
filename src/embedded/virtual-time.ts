// A virtual clock for embedded databases, which advances only when a test advances it.
import { type Clock, yieldToLoop, type Scheduler, type Timer } from "../platform/clock.ts";
import { pause } from "../platform/system/node-scheduler.ts";
import { setImmediate } from "../platform/system/real-timers.ts";

/**
 * The most clock steps in one advance. A long advance therefore takes large steps, and timers fire
 * late, as after a system suspend.
 */
const STEPS_MAX = 500;
/**
 * The number of consecutive idle event loop iterations after which all work is assumed to be done.
 */
const IDLE_ITERATIONS = 3;
/** Work that is still pending after this many iterations may be waiting for the clock itself. */
const ITERATIONS_MAX = 5_000;

/** Waits, without advancing any clock, until pending work has progressed as far as it can. */
export async function settle(scheduler: Scheduler, isQuiet: () => boolean): Promise<void> {
  let idleIterations = 0;
  for (let done = 0; done < ITERATIONS_MAX && idleIterations < IDLE_ITERATIONS; done++) {
    await yieldToLoop(scheduler);
    idleIterations = isQuiet() ? idleIterations + 1 : 0;
  }
}

interface VirtualTimer extends Timer {
  readonly atMs: number;
  readonly run: () => void;
}

/** A virtual clock and scheduler for a node. `soon` still uses the real event loop. */
export class VirtualTime {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly #timers = new Set<VirtualTimer>();
  #nowMs = 0;

  /** @param startMs The initial Unix time. */
  constructor(startMs: number) {
    this.clock = { monotonicMs: () => this.#nowMs, wallMs: () => startMs + this.#nowMs };
    this.scheduler = {
      after: (delayMs, run) => this.#after(delayMs, run),
      soon: (run) => void setImmediate(run),
    };
  }

  /** Advances the clock, and runs the timers that become due in order. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    const stepMs = ms / STEPS_MAX;
    while (this.#nowMs < endMs) {
      const nextMs = Math.min(...[...this.#timers].map(({ atMs }) => atMs));
      this.#nowMs = Math.min(endMs, Math.max(nextMs, this.#nowMs + stepMs));
      const due = [...this.#timers].filter(({ atMs }) => atMs <= this.#nowMs);
      for (const timer of due.toSorted((left, right) => left.atMs - right.atMs)) {
        if (this.#timers.delete(timer)) timer.run();
      }
      await yieldToLoop(this.scheduler);
    }
  }

  /** Keeps advancing the clock until `ended` settles. */
  async advanceUntil(ended: Promise<void>): Promise<void> {
    const yes = (): boolean => true;
    const isOver = ended.then(yes, yes);
    const isNotYet = (): Promise<boolean> => pause(1).then(() => false);
    while (!(await Promise.race([isOver, isNotYet()]))) await this.advance(1);
    return ended;
  }

  #after(delayMs: number, run: () => void): Timer {
    const timer: VirtualTimer = {
      atMs: this.#nowMs + Math.max(0, delayMs),
      run,
      cancel: () => void this.#timers.delete(timer),
    };
    this.#timers.add(timer);
    return timer;
  }
}
