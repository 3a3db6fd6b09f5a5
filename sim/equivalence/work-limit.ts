// The most counted work that one attempt of a cross-shard request may cost. The numbers repeat
// those of the product on purpose, so that a change there cannot raise the limit unnoticed.
import { limits } from "../../src/base/limits/limits.ts";
import type { LargeRequest } from "./large-requests.ts";

/** The budget is granted once for guessing, and once for waiting for replies. */
const BUDGETS = 2;
/** Whatever the budget, one run can exceed each grant, and two can precede the first copies. */
const UNBUDGETED_RUNS = BUDGETS + 2;
/** The budget counts each run as this many calls. */
const RUN_CALLS = 64;
/**
 * A budget is checked between runs. In one run, a call is made, evaluated, repeated after a
 * rollback, repeated after a pause, and sent to a leader.
 */
const RUN_WORK_PER_CALL = 5;
/** A script stops after 64 blind guesses, plus 7 for each call before the first. */
const [GUESSES_MAX, GUESSES_PER_CALL] = [64, 7];
/** The most calls in one iteration of a drawn loop that ends on a reply. */
const LOOP_CALLS_MAX = 3;
/** More than the average reply to a call of a drawn request. */
const REPLY_BYTES_MAX = 16;

/** @param commands The number of commands that the reference has run for the request. */
export function workLimitOf(request: LargeRequest, commands: number): number {
  const calls = commands * request.callsPerCommand;
  const guessedCalls = LOOP_CALLS_MAX * (GUESSES_MAX + GUESSES_PER_CALL * calls);
  const longestRun = calls + (request.isScript ? guessedCalls : 0) + RUN_CALLS;
  // Replies that do not fit into one message take further runs, whatever the budget.
  const furtherRuns = Math.floor((calls * REPLY_BYTES_MAX) / limits.txnEvaluationBytesMax);
  const factor =
    BUDGETS * limits.txnWorkFactorMax + (UNBUDGETED_RUNS + furtherRuns) * RUN_WORK_PER_CALL;
  // Each extension of the locks starts a new budget.
  return (request.hasUndeclaredKey ? 1 + limits.txnExtensionsMax : 1) * factor * longestRun;
}
