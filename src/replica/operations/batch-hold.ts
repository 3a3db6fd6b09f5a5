// When a leader's next entry waits for those under way: an entry costs each node messages, a write
// and turns of its loop, however few operations it has.
import { hasOneVoter } from "../../raft/conf-change.ts";
import type { ConfState } from "../../raft/types.ts";
import type { Operations } from "./operations.ts";
import { limits } from "../../base/limits/limits.ts";

/** So long after the last entry the next one follows whatever it has: others may be far away. */
const HOLD_MS_MAX = 2;

/**
 * For how many milliseconds the open batch should wait; 0: it goes now. While it has fewer
 * operations than are under way, more clients will send the next ones when those are answered than
 * wait for these.
 */
export function holdMsOf({ open, proposed }: Operations, conf: ConfState, nowMs: number): number {
  const { last } = proposed;
  if (last === null || hasOneVoter(conf)) return 0;
  if (open.loggedCount === 0 || open.isLong || open.isJoint) return 0;
  const isOfSteps = open.steps + open.locks >= open.count;
  if (!isOfSteps && open.count >= proposed.operations) return 0;
  return Math.max(0, last.proposedMs + (isOfSteps ? limits.stepsHoldMsMax : HOLD_MS_MAX) - nowMs);
}
