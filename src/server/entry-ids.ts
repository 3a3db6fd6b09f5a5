// Numbers of the entries of SLOWLOG and ACL LOG. Tools remember the highest that they have seen, so
// with `--workers` a later entry needs a higher one, whichever worker makes it.
import type { RespServer } from "./resp-server.ts";

/** The number of a new entry, behind so many others of its log. */
export type EntryIds = (count: number) => number;

/**
 * A server alone counts. Workers go by the clock that they share, which costs no message and
 * outlives a restart: Unix microseconds, of which each has every so many-th.
 */
export function entryIds(server: RespServer): EntryIds {
  let last = 0;
  return (count) => {
    const { clock, microseconds, options } = server;
    const { first, step } = options.clientIds;
    if (step === 1) return count;
    const usec = microseconds.at(clock.wallMs(), clock.monotonicMs());
    last = Math.max(last + step, usec - (usec % step) + first);
    return last;
  };
}
