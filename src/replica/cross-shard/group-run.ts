// Runs the operations of a group in order, as one run of a cross-shard transaction. If time or
// space runs out, or an operation is aborted, the remaining ones are left for another transaction.
import { limits } from "../../base/limits/limits.ts";
import { bytesText } from "../../base/sizes.ts";
import { RespWriter } from "../../resp/writer.ts";
import { CORRUPT_VALUE_ERROR } from "../../storage/disk/value-log.ts";
import { OverBudget } from "../write-memory/write-meter.ts";
import { OperationRun, type TxnOperation } from "./operation-run.ts";
import type { RunFailure, TxnRun } from "./txn-run.ts";
import type { Pausable, TxnScripts } from "./txn-scripts.ts";

/** No further operation starts after a run has taken this long. */
const RUN_MS_MAX = 50;
/** The initial size of the reply buffer of a run. */
const REPLY_BYTES = 64;

/** The result of one operation. */
export interface OperationResult {
  /** Null if the operation would have to gather values that are too large. */
  readonly reply: Uint8Array | null;
  /** Whether it was aborted, so that its reply is an error. */
  readonly isAborted: boolean;
  readonly hasEffects: boolean;
  readonly details: OperationRun;
  readonly usec: number;
}

export class GroupRun {
  readonly scripts: TxnScripts;
  /** The operations that the next run may start. */
  #operations: readonly TxnOperation[];
  #hasScanned = false;

  constructor(operations: readonly TxnOperation[], scripts: TxnScripts) {
    this.#operations = operations;
    this.scripts = scripts;
  }

  get operations(): readonly TxnOperation[] {
    return this.#operations;
  }

  /** Makes later runs shorter. A single operation then waits for replies instead of guessing. */
  onBudgetExhausted(): void {
    if (this.#operations.length > 1) this.#keep(1);
    else if (this.scripts.runner.threads !== null) {
      // In a thread, a scan waits for its pages anyway, and can still guess its other calls.
      this.scripts.awaitsReplies = this.scripts.usesThread || !this.#hasScanned;
      this.scripts.usesThread = true;
    }
  }

  /** Returns the results of the first operations: at least one, unless the run is incomplete. */
  *run(run: TxnRun): Pausable<OperationResult[]> {
    const { clock, threads } = this.scripts.runner;
    const results: OperationResult[] = [];
    const firstMs = clock.monotonicMs();
    const writer = RespWriter.for(run, REPLY_BYTES);
    let replyBytes = 0;
    this.scripts.beginRun(run);
    for (const operation of this.#operations) {
      const startMs = clock.monotonicMs();
      const isFull = run.writtenBytes + replyBytes > limits.scriptedEntryBytesMax;
      if (results.length > 0 && (isFull || startMs - firstMs > RUN_MS_MAX)) break;
      const [savepoint, { nextRank }] = [run.savepoint(), run];
      const details = new OperationRun(run, this.scripts, writer);
      const own = yield* details.run(operation);
      const { isAborted, hasEffects } = details;
      this.#hasScanned ||= run.scannedPages > 1;
      if (results.length === 0 && threads !== null && details.scripts.at(-1)?.isTimedOut === true) {
        this.#keep(1);
        this.scripts.usesThread = run.isIncomplete = true;
      }
      if (run.isIncomplete) return results;
      const isUnranked = (run.nextRank ?? 0) > limits.txnEventRanksMax;
      // The operation may succeed, with ordered events, if it is the first of its transaction.
      if ((isAborted || isUnranked) && results.length > 0) {
        run.rollBackTo(savepoint);
        run.nextRank = nextRank;
        break;
      }
      const reply = isAborted ? abortReplyOf(run.failure, details) : own;
      replyBytes += own.length;
      results.push({
        reply,
        isAborted,
        hasEffects,
        details,
        usec: (clock.monotonicMs() - startMs) * 1000,
      });
      // A later operation could write another value under a version that has been returned.
      if (isAborted || isUnranked || run.hasReservedVersion) break;
    }
    // A later run that got further would need more slots and replies.
    this.#keep(results.length);
    return results;
  }

  #keep(count: number): void {
    this.#operations = this.#operations.slice(0, count);
  }
}

const REPLIES_TOO_LONG =
  "ERR the replies from the shards are too long, and the command had no effect. Request less data";

function abortReplyOf(
  failure: RunFailure | null,
  { abortError, hasToken }: OperationRun,
): Uint8Array | null {
  if (failure?.kind === "tooLargeToGather") return null;
  return Buffer.from(`-${failure === null ? abortError! : errorOf(failure, hasToken)}\r\n`);
}

function errorOf(failure: RunFailure, hasToken: boolean): string {
  if (failure.kind === "overBudget" && failure.budgetBytes !== Infinity)
    return new OverBudget(failure.budgetBytes, hasToken).message;
  if (failure.kind === "overBudget" || failure.kind === "longReplies") return REPLIES_TOO_LONG;
  if (failure.kind === "corrupt") return CORRUPT_VALUE_ERROR;
  return (
    "ERR the transaction is too large, and had no effect: across shards, it may write " +
    `${bytesText(limits.operationBytesMax)} and process ${bytesText(limits.txnRememberedBytesMax)}`
  );
}
