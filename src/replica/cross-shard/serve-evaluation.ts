// A leader's side of a request to evaluate commands. It keeps no state, so duplicates and leader
// changes are harmless.
import { limits } from "../../base/limits/limits.ts";
import { SLOT_COUNT } from "../../base/slot.ts";
import { expectCommands, LongWorkNotice } from "../../commands/work.ts";
import type { Args } from "../../resp/args.ts";
import {
  type EvaluationRequest,
  packEvaluations,
  readEvaluationRequest,
  type RequestedCall,
} from "./evaluation-format.ts";
import {
  type EvaluatingReplica,
  type Evaluation,
  EvaluationStatus,
  Evaluator,
  holdsLock,
} from "./evaluator.ts";
import { cursorSlotOf, nextScan } from "./scan-ahead.ts";

/**
 * Returns the reply to `evaluateCommand`, or null if the replica does not have the lock.
 *
 * @param rejection The error with which this node rejects writes that need more memory, or null.
 */
export async function serveEvaluation(
  args: Args,
  currentReplica: () => EvaluatingReplica | null,
  rejection: string | null,
): Promise<Uint8Array | null> {
  const request = readEvaluationRequest(args);
  const { txn, lock } = request;
  for (let waits = 0; ; waits++) {
    const replica = currentReplica();
    if (replica === null || (lock !== null && !holdsLock(replica.state, txn, lock))) return null;
    replica.state.expectBytes(args.span);
    const evaluations = evaluateAll(replica, request, waits < limits.scriptDiskWaitsMax);
    if (Array.isArray(evaluations))
      return packEvaluations({ budgetBytes: replica.budgetBytes, rejection, evaluations });
    await evaluations;
  }
}

/** Returns the results, or the disk reads after which the request must run again. */
function evaluateAll(
  replica: EvaluatingReplica,
  { pinned, calls }: EvaluationRequest,
  yieldsForDisk: boolean,
): Evaluation[] | Promise<unknown> {
  const evaluations: Evaluation[] = [];
  let evaluator = Evaluator.on(replica, pinned);
  let [bytes, work] = [0, 0];
  expectCommands(evaluator.context, calls.length);
  const notice = new LongWorkNotice(() => replica.state.context.onLongWork?.());
  evaluator.onCommand = (elements) => notice.add(elements);
  evaluator.yieldsForDisk = yieldsForDisk;
  /** The indexes of the calls that have not been undone. */
  const kept: number[] = [];
  try {
    for (const [nth, call] of calls.entries()) {
      const undone: RequestedCall[] = [];
      while ((kept.at(-1) ?? -1) >= (call.undoesFrom ?? nth)) undone.push(calls[kept.pop()!]!);
      // The coordinator asks again for the remaining calls.
      if (undone.length > 0 && !evaluator.undo(undone)) break;
      kept.push(nth);
      if (call.aheadBits !== undefined) return [...evaluations, ...scanAhead(evaluator, call)];
      const evaluation = evaluator.run(call);
      if (evaluation.status === EvaluationStatus.cold) {
        const { arrivals } = evaluator;
        evaluator.close();
        evaluator = Evaluator.on(replica, pinned);
        for (const later of calls.slice(nth + 1)) evaluator.load(later);
        return Promise.all([...arrivals, ...evaluator.arrivals]);
      }
      // The failure of a repeated write counts for the next wanted command.
      if (evaluation.status !== EvaluationStatus.done) return [...evaluations, evaluation];
      if (!call.isWanted) continue;
      evaluations.push(evaluation);
      bytes += evaluation.reply.length;
      work += evaluation.work;
      if (bytes > limits.txnEvaluationBytesMax || work > pinned.workMax) break;
    }
    return evaluations;
  } finally {
    evaluator.close();
  }
}

/** Stops at the first slot of another shard, after which the script will have other cursors. */
function scanAhead(evaluator: Evaluator, call: RequestedCall): Evaluation[] {
  const pages: Evaluation[] = [];
  let operation: Uint8Array | null = call.operation;
  let endSlot = cursorSlotOf(operation);
  while (endSlot < SLOT_COUNT && evaluator.context.keyspace.ownership.has(endSlot)) endSlot++;
  for (let bytes = 0; operation !== null && pages.length < 2 ** call.aheadBits!;) {
    if (cursorSlotOf(operation) >= endSlot) break;
    const page = evaluator.run({ operation, seed: 0 });
    bytes += page.reply.length;
    if (page.status !== EvaluationStatus.done || bytes > limits.txnEvaluationBytesMax) break;
    pages.push(page);
    operation = nextScan(operation, page);
  }
  return pages;
}
