// Timers of the Node event loop. None of them keeps the process alive: open sockets do that. Taken
// from their module: the global ones may be those of a browser, or stand still for a test.
import { clearTimeout, setImmediate, setTimeout } from "node:timers";
import { Fifo } from "../../base/fifo.ts";
import type { Scheduler, Timer } from "../clock.ts";

/** Longest delay Node takes; a longer one would fire at once. */
const DELAY_MS_MAX = 0x7fffffff;

class NodeTimer implements Timer {
  readonly #timeout: NodeJS.Timeout;

  constructor(delayMs: number, run: () => void) {
    this.#timeout = setTimeout(run, Math.min(delayMs, DELAY_MS_MAX));
    this.#timeout.unref();
  }

  cancel(): void {
    clearTimeout(this.#timeout);
  }
}

/** So long at most work waits while connections are accepted. */
const ACCEPTING_MS_MAX = 4;

/**
 * What runs soon, in its order. Node accepts one connection in each turn of its loop: where turns
 * take milliseconds, those that come would pile up in the system and be dropped there. So behind
 * each one the loop first takes empty turns, until no more are there.
 */
class SoonQueue {
  readonly #runs = new Fifo<() => void>();
  /** Connections that came in this turn or the last. */
  #accepted = 0;
  #heldSinceMs = 0;
  /** So many runs have waited long enough. */
  #overdue = 0;

  add(run: () => void): void {
    this.#runs.push(run);
    setImmediate(this.#next);
  }

  noteAccepted(): void {
    this.#accepted++;
    setImmediate(() => setImmediate(() => this.#accepted--));
  }

  readonly #next = (): void => {
    if (this.#overdue === 0 && this.#accepted > 0) {
      const nowMs = performance.now();
      this.#heldSinceMs ||= nowMs;
      if (nowMs - this.#heldSinceMs < ACCEPTING_MS_MAX) {
        setImmediate(this.#next);
        return;
      }
      this.#overdue = this.#runs.length;
    }
    if (this.#overdue > 0) this.#overdue--;
    this.#heldSinceMs = 0;
    this.#runs.shift()!();
  };
}

const soonQueue = new SoonQueue();

/** A port has accepted a connection: others that wait there come before what runs soon. */
export function noteAccepted(): void {
  soonQueue.noteAccepted();
}

/**
 * Timers of this process. Delays count whole milliseconds (rounded as `setTimeout` does) and are
 * cut at 24.8 days; `soon` runs in the check phase, after every socket that is readable now was
 * read.
 */
export const nodeScheduler: Scheduler = {
  after: (delayMs, run) => new NodeTimer(delayMs, run),
  soon: (run) => soonQueue.add(run),
};

/** Waits; the process stays alive meanwhile. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
  });
}
