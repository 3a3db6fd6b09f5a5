// The simulator's run loop. It runs events one at a time and drains all promise callbacks between
// them, with as little overhead as possible.
import { setImmediate } from "node:timers";
import { promiseHooks } from "node:v8";

/**
 * The number of steps after which the pump yields to the real event loop, so that test timeouts can
 * fire.
 */
const STEPS_PER_YIELD = 2_048;

/** Shared by all calls, so that many short runs also yield. */
let stepsUntilYield = STEPS_PER_YIELD;

/**
 * Calls `step` repeatedly. After a call that created or settled a promise, all promise callbacks
 * run before the next call, including those that they trigger. An `await` therefore takes no
 * virtual time.
 *
 * @param step Runs one event. Returns false if there is nothing left to do.
 * @returns A promise that rejects if `step` throws.
 */
export function pump(step: () => boolean): Promise<void> {
  const watch = watchPromises();
  return new Promise((resolve, reject) => {
    let seen = -1;
    const go = (): void => {
      try {
        while (watch.activity === seen) {
          if (--stepsUntilYield === 0) {
            stepsUntilYield = STEPS_PER_YIELD;
            seen = -1;
            setImmediate(go);
            return;
          }
          if (!step()) {
            resolve();
            return;
          }
        }
        seen = watch.activity;
        queueMicrotask(go);
      } catch (error) {
        reject(error);
      }
    };
    go();
  });
}

/** Tracks the promise activity of this process. */
interface PromiseWatch {
  /**
   * Increases whenever a promise is created or settled, or one of its callbacks runs. While it
   * stays the same, no callback is pending.
   */
  readonly activity: number;
}

let watch: { activity: number } | null = null;

/** Installs the promise hooks on first use. They make all promises slightly slower from then on. */
function watchPromises(): PromiseWatch {
  if (watch === null) {
    const made = { activity: 0 };
    watch = made;
    const count = (): void => {
      made.activity++;
    };
    promiseHooks.onInit(count);
    promiseHooks.onSettled(count);
    // A callback that returns an existing promise neither creates nor settles one, but queues work.
    promiseHooks.onBefore(count);
  }
  return watch;
}
