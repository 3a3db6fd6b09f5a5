// One shard in one run of a cross-shard transaction. If the local replica has the locked state, it
// evaluates the calls. Otherwise their results are remembered, or guessed and verified afterward.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { invariant, strict } from "../../base/invariant.ts";
import { crc32 } from "../../base/checksum.ts";
import { limits } from "../../base/limits/limits.ts";
import type { PinnedValues } from "../../commands/command.ts";
import type { TxnId } from "../../commands/internal/txn-format.ts";
import type { HeldLock } from "../../commands/internal/txn-lock.ts";
import { packPart } from "../../commands/internal/txn-part.ts";
import { reservedVersionText } from "../../storage/reserved-versions.ts";
import { CallGraph, type ShardCall, withDependencies } from "./call-graph.ts";
import type { RequestedCall } from "./evaluation-format.ts";
import {
  type EvaluatingReplica,
  type Evaluation,
  EvaluationStatus,
  Evaluator,
  holdsLock,
  TENTATIVE_VERSION,
} from "./evaluator.ts";
import type { ValueCopies } from "./value-copies.ts";

/** Calls repeat only the writes that they need, until those outnumber the calls by this many. */
const EXCESS_REPEATS_MAX = 1024;
/** Matches a reply of `KV.RECORD` for a key that the transaction has written, up to its value. */
const TENTATIVE_RECORD = new RegExp(
  String.raw`^((?:.+\r\n){4})\$\d+\r\n${TENTATIVE_VERSION}\.0\r\n`,
  "u",
);
const RECORD_HEAD_BYTES_MAX = 128;

/** What stays the same for a shard during a run. */
export interface ShardTerms {
  readonly shard: number;
  readonly txn: TxnId;
  /** Null if the shard is only probed. */
  readonly lock: HeldLock | null;
  readonly pinned: PinnedValues;
  readonly localReplica: () => EvaluatingReplica | null;
  /** What the node has instead of a current replica. */
  readonly copies: () => ValueCopies | undefined;
  readonly onEvaluated: (elements: number) => void;
}

export class ShardRun {
  readonly terms: ShardTerms;
  readonly graph: CallGraph = new CallGraph();
  /** Whether the results of the local replica are authoritative, and not only guesses. */
  readonly isLocal: boolean;
  /** The calls whose results were guessed, in order. */
  guessed: ShardCall[] = [];
  /** The first guessed `SCAN` after which the leader reads ahead, or null. */
  scanAhead: RequestedCall | null = null;
  /** The memory that the writes need. */
  costBytes = 0;
  /** The version index that a reply has promised for the writes, or 0. */
  reservedVersion = 0;
  #evaluator: Evaluator | null = null;
  /** The copies on which the evaluator is open, if it is not on a replica. */
  #copies: ValueCopies | undefined;
  /** The calls whose writes the evaluator has, besides all those up to a position. */
  readonly #covered = new Set<ShardCall>();
  #coveredUpTo = -1;
  /** The number of writes that calls have repeated, minus the number of calls. */
  #excessRepeats = 0;
  #hasFailed = false;

  constructor(terms: ShardTerms, isDistrusted: boolean) {
    const replica = terms.localReplica();
    this.terms = terms;
    this.isLocal = !isDistrusted && replica !== null && this.#isCurrent(replica);
  }

  #isCurrent({ state, isLeader }: EvaluatingReplica): boolean {
    const { txn, lock } = this.terms;
    if (lock === null) return true;
    // The leader chooses the keys to evict, so it must see the reads.
    return (isLeader || state.keyspace.access === null) && holdsLock(state, txn, lock);
  }

  /** Evaluates a call on local data. Returns null if that is impossible. */
  evaluate(call: ShardCall): Evaluation | null {
    const evaluator = (this.#evaluator ??= this.#open());
    if (evaluator === null || this.#copies?.covers(call) === false) return null;
    const calls = withDependencies([call], this.#covered, this.#coveredUpTo);
    if (this.#excessRepeats <= EXCESS_REPEATS_MAX) this.#excessRepeats += calls.length - 2;
    let result: Evaluation | null = null;
    for (const needed of calls) {
      result = evaluator.run(needed);
      if (result.status === EvaluationStatus.done) continue;
      this.#hasFailed = true;
      this.close();
      return null;
    }
    return result;
  }

  /** Undoes writes that have been removed from the graph. */
  undo(writes: readonly ShardCall[]): void {
    if (injectedBugs.rollbackRepeatsWrites || this.#evaluator?.undo(writes) === false) this.close();
  }

  /** Returns a reply of `KV.RECORD` with the version that the key will have after the commit. */
  withFinalVersion(reply: Uint8Array): Uint8Array {
    const head = Buffer.from(reply.subarray(0, RECORD_HEAD_BYTES_MAX)).toString("latin1");
    const [found, { lock }] = [TENTATIVE_RECORD.exec(head), this.terms];
    if (found === null || lock === null) return reply;
    this.reservedVersion = lock.version;
    const version = reservedVersionText(lock.version);
    const patched = Buffer.from(`${found[1]!}$${version.length}\r\n${version}\r\n`);
    return Buffer.concat([patched, reply.subarray(found[0].length)]);
  }

  /** Repeats all writes on the local replica, if calls have needed many of them before. */
  reopen(): void {
    if (this.#excessRepeats <= EXCESS_REPEATS_MAX || this.#evaluator !== null) return;
    this.#evaluator = this.#open();
    if (this.#evaluator?.repeat(this.graph.writes) === true)
      this.#coveredUpTo = this.graph.writes.at(-1)?.position ?? -1;
    else this.close();
  }

  #open(): Evaluator | null {
    if (this.#hasFailed) return null;
    const { pinned, localReplica, copies, onEvaluated } = this.terms;
    const replica = localReplica();
    if (this.isLocal && (replica === null || !this.#isCurrent(replica))) return null;
    this.#copies = this.isLocal || copies()?.isEmpty === true ? undefined : copies();
    const evaluator = this.#copies
      ? new Evaluator(this.#copies.keyspace, pinned, Infinity)
      : replica && Evaluator.on(replica, pinned);
    if (evaluator !== null) evaluator.onCommand = onEvaluated;
    return evaluator;
  }

  /** Rolls back the tentative writes. Later calls repeat those on which they depend. */
  close(): void {
    this.#evaluator?.close();
    this.#evaluator = null;
    this.#covered.clear();
    this.#coveredUpTo = -1;
  }

  /**
   * Returns the commands that evaluate the guessed calls, or the first ones if they are large.
   *
   * @param canUndo Whether the leader can undo a part of the writes.
   */
  requestedCalls(canUndo: boolean): RequestedCall[] {
    const wanted = new Set(this.guessed);
    const calls: RequestedCall[] = [];
    /** The writes that the leader has at this point, with their indexes in `calls`. */
    const writes: { readonly call: ShardCall; readonly index: number }[] = [];
    // A request that is cut short costs another run, which sends all earlier writes again.
    const bytesMax = canUndo ? limits.operationBytesMax / 2 : limits.txnEvaluationBytesMax;
    let bytes = 0;
    let undoesFrom: number | undefined;
    const add = (call: ShardCall, isWanted: boolean): void => {
      if (call.isWrite) writes.push({ call, index: calls.length });
      calls.push({ operation: call.operation, seed: call.seed, isWanted, undoesFrom });
      bytes += call.operation.length;
      undoesFrom = undefined;
    };
    for (const call of withDependencies(this.guessed, new Set())) {
      while ((writes.at(-1)?.call.undoneAt ?? Infinity) <= call.position)
        undoesFrom = writes.pop()!.index;
      const isTooLarge = bytes + call.operation.length > limits.operationBytesMax;
      if (isTooLarge && calls.some(({ isWanted }) => isWanted)) return calls;
      if (undoesFrom !== undefined && bytes > bytesMax) return calls;
      // COMPAT(beside 0.5.0)
      if (undoesFrom !== undefined && !canUndo) {
        undoesFrom = 0;
        for (const write of writes.splice(0)) add(write.call, false);
      }
      add(call, wanted.has(call));
    }
    if (this.scanAhead !== null) calls.push(this.scanAhead);
    return calls;
  }

  /** Encodes the writes as the shard's part. */
  part(rankedParts: number): Uint8Array {
    const { lock, pinned } = this.terms;
    invariant(lock !== null, "only a locked shard has a part");
    strict.invariant?.(pinned.timeMs >= lock.timeMs, "a part's time is not before its lock");
    strict.invariant?.(this.#evaluator === null, "evaluated writes end before the commit");
    const { writes } = this.graph;
    const checksum = writes.reduce(
      (sum, { result }) => crc32(result!.reply, 0, result!.reply.length, sum),
      0,
    );
    return packPart(
      {
        ...pinned,
        lockNumber: lock.lockNumber,
        lockIndex: lock.index,
        checksum,
        reservedVersion: this.reservedVersion,
      },
      writes,
      rankedParts,
    );
  }
}
