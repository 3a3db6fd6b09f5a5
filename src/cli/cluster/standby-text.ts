// Formats the state of a standby cluster for `kvorum status` and `kvorum cluster`.
import type { StandbyReport } from "../../server/report/types.ts";
import { durationText } from "../../base/durations.ts";

/** Returns a predicate such as `is a standby of 10.0.0.1: 0.4 s behind`. */
export function standbyText(report: StandbyReport): string {
  const { source, state, behindMs, copiedKeys, problem } = report;
  if (state === "stopped") {
    const choice =
      "Run kvorum cluster follow to retry, or kvorum cluster promote --force to end replication";
    return `has stopped replicating from ${source}: ${problem}. ${choice}`;
  }
  const stall = problem === null ? "" : `; replication is stalled: ${problem}`;
  const keys = copiedKeys === null ? "" : `: ${copiedKeys.toLocaleString("en-US")} keys so far`;
  if (state === "following" && behindMs !== null) {
    const resync = copiedKeys === null ? "" : `; a full resync is in progress${keys}`;
    return `is a standby of ${source}: ${ageText(behindMs)} behind${resync}${stall}`;
  }
  return `is copying the data of ${source} and rejects reads until it finishes${keys}${stall}`;
}

/** Formats an age, such as `0.4 s` or `12 min`. */
export function ageText(ms: number): string {
  return ms < 10_000 ? `${(ms / 1000).toFixed(1)} s` : durationText(ms);
}
