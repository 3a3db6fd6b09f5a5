// How a cluster follows another one, in words: for `status` and `cluster follow`.
import type { FollowingReport } from "../../server/report/types.ts";
import { durationText } from "./transfer-words.ts";

/** `follows 10.0.0.1: 0.4 s behind`. */
export function followingWords(report: FollowingReport): string {
  const { source, state, behindMs, copiedKeys, problem } = report;
  if (state === "stopped") {
    const choice = "kvorum cluster follow tries again, kvorum cluster promote --force ends it";
    return `has stopped following ${source}: ${problem}; ${choice}`;
  }
  const heldUp = problem === null ? "" : `, and held up: ${problem}`;
  if (state === "following" && behindMs !== null) {
    return `follows ${source}: ${ageText(behindMs)} behind${heldUp}`;
  }
  const keys = copiedKeys === null ? "" : `: ${copiedKeys.toLocaleString("en-US")} keys so far`;
  return `copies ${source}, and refuses reads until that is done${keys}${heldUp}`;
}

/** `0.4 s`, `12 min`. */
export function ageText(ms: number): string {
  return ms < 10_000 ? `${(ms / 1000).toFixed(1)} s` : durationText(ms);
}
