// Runs events one by one and lets all promise callbacks finish in between, as cheaply as it can be.
import { setImmediate } from "node:timers";
import { promiseHooks } from "node:v8";

/** Steps after which the real loop gets a turn, so that timeouts of tests are heard. */
const STEPS_PER_TURN = 2_048;

/** Counts over all calls: many short ones give the loop its turns, too. */
let leftInTurn = STEPS_PER_TURN;

/**
 * Calls `step` again and again; after each call that made a promise or settled one, all promise
 * callbacks run first, those that they bring about included. So an `await` takes no virtual time.
 *
 * @param step Runs one event; false when there is nothing more to do.
 * @returns Rejects with what `step` throws.
 */
export function pump(step: () => boolean): Promise<void> {
  const watch = watchPromises();
  return new Promise((resolve, reject) => {
    let seen = -1;
    const go = (): void => {
      try {
        while (watch.activity === seen) {
          if (--leftInTurn === 0) {
            leftInTurn = STEPS_PER_TURN;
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

/** How much promises have done so far in this process. */
interface PromiseWatch {
  /** Grows whenever a promise is made or settled: while it stands still, no callback is due. */
  readonly activity: number;
}

let watch: { activity: number } | null = null;

/** Begins to watch promises; makes them a little slower from then on. */
function watchPromises(): PromiseWatch {
  if (watch === null) {
    const made = { activity: 0 };
    watch = made;
    const count = (): void => {
      made.activity++;
    };
    promiseHooks.onInit(count);
    promiseHooks.onSettled(count);
  }
  return watch;
}
