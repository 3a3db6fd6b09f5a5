// Holds back the requests of a gateway while many of its earlier ones run for clients that have
// left. Otherwise, clients that time out and reconnect would lengthen the lock queues without end.
import { limits } from "../../base/limits/limits.ts";
import type { Clock } from "../../platform/clock.ts";
import { type Outcome, waitFailure } from "../../replica/outcome.ts";

type IsAbandoned = () => boolean;

/** The requests that use one set of shards, with the oldest first. */
interface Queue {
  readonly running: Set<IsAbandoned>;
  readonly waiting: Map<IsAbandoned, (isAdmitted: boolean) => void>;
}

export class RequestAdmission {
  readonly #clock: Clock;
  readonly #queues = new Map<string, Queue>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Sends a request now or later. It is discarded if its client leaves while it is held back.
   *
   * @param shards Names the shards of the request, so that an unavailable one delays no others.
   */
  async run(
    shards: string,
    hasClientLeft: ((waitedMs: number) => boolean) | undefined,
    send: () => Promise<Outcome>,
  ): Promise<Outcome> {
    const queue: Queue = this.#queues.get(shards) ?? { running: new Set(), waiting: new Map() };
    this.#queues.set(shards, queue);
    const sinceMs = this.#clock.monotonicMs();
    const isAbandoned = (): boolean => {
      const waitedMs = this.#clock.monotonicMs() - sinceMs;
      return waitedMs > limits.halfClosedWaitMsMax && hasClientLeft?.(waitedMs) === true;
    };
    if (isCongested(queue)) {
      const isAdmitted = await new Promise<boolean>((resolve) => {
        queue.waiting.set(isAbandoned, resolve);
      });
      if (!isAdmitted) return waitFailure("client", false);
    } else queue.running.add(isAbandoned);
    try {
      return await send();
    } finally {
      queue.running.delete(isAbandoned);
      if (queue.waiting.size > 0) release(queue);
      if (queue.running.size === 0) this.#queues.delete(shards);
    }
  }
}

/** The oldest requests are abandoned first, so only a few of them need a check. */
function isCongested({ running }: Queue): boolean {
  const max = limits.txnAbandonedRequestsMax;
  if (running.size < max) return false;
  let [abandoned, wanted] = [0, 0];
  for (const isAbandoned of running) {
    if ((isAbandoned() ? ++abandoned : ++wanted) === max) break;
  }
  return abandoned === max;
}

function release(queue: Queue): void {
  const mustWait = isCongested(queue);
  for (const [isAbandoned, resolve] of queue.waiting) {
    const isWanted = !isAbandoned();
    if (isWanted && mustWait) continue;
    queue.waiting.delete(isAbandoned);
    if (isWanted) queue.running.add(isAbandoned);
    resolve(isWanted);
  }
}
