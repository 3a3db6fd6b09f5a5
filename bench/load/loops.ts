// The two ways to apply load: as fast as the replies arrive, or on a schedule that ignores them.
import { setImmediate as nextIteration } from "node:timers/promises";
import type { Histogram } from "./histogram.ts";

/** Timers are too coarse and spinning would take a core, so the thread sleeps in such steps. */
const SLEEP_MS_MAX = 0.1;
const neverNotified = new Int32Array(new SharedArrayBuffer(4));

/** Sends one client's next request, and resolves with its reply. */
export type Call = () => Promise<unknown>;

/** Lets each client make one call after another for `ms`. Returns the number of calls. */
export async function closedLoop(
  clients: readonly Call[],
  ms: number,
  latencies?: Histogram,
): Promise<number> {
  const endMs = performance.now() + ms;
  let calls = 0;
  const loop = async (call: Call): Promise<void> => {
    let nowMs = performance.now();
    do {
      const sentMs = nowMs;
      await call();
      nowMs = performance.now();
      latencies?.record((nowMs - sentMs) * 1000);
      calls++;
    } while (nowMs < endMs);
  };
  await Promise.all(clients.map(loop));
  return calls;
}

/** Returns the times of independent (Poisson) arrivals from 0 to `ms`. */
export function arrivals(perSecond: number, ms: number, random: () => number): number[] {
  const times: number[] = [];
  for (let at = 0; at < ms; at -= (Math.log(1 - random() / 2 ** 32) * 1000) / perSecond)
    times.push(at);
  return times;
}

/**
 * Makes a call at each time of the schedule, even if earlier calls are unanswered. Latency counts
 * from the scheduled time, so a stall of either side affects every call that was due during it.
 */
export async function openLoop(
  clients: readonly Call[],
  schedule: readonly number[],
  latencies: Histogram,
): Promise<number> {
  const startMs = performance.now();
  const calls: Promise<unknown>[] = [];
  const errors: unknown[] = [];
  for (const [at, offsetMs] of schedule.entries()) {
    const dueMs = startMs + offsetMs;
    while (performance.now() < dueMs) {
      Atomics.wait(neverNotified, 0, 0, Math.min(SLEEP_MS_MAX, dueMs - performance.now()));
      await nextIteration();
    }
    const record = (): void => latencies.record((performance.now() - dueMs) * 1000);
    calls.push(
      clients[at % clients.length]!().then(record, (error: unknown) => errors.push(error)),
    );
  }
  await Promise.all(calls);
  if (errors.length > 0) throw errors[0];
  return calls.length;
}
