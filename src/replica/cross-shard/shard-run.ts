// One shard in one run of a cross-shard transaction. If the local replica has the locked state, it
// evaluates the calls. Otherwise their results are remembered, or guessed and verified afterward.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { invariant, strict } from "../../base/invariant.ts";
import { crc32 } from "../../base/checksum.ts";
import { limits } from "../../base/limits/limits.ts";
import type { PinnedValues } from "../../commands/command.ts";
import type { TxnId } from "../../commands/internal/txn-format.ts";
import type { HeldLock } from "../../commands/internal/txn-lock.ts";
import { packPart, type SeededOperation } from "../../commands/internal/txn-part.ts";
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
  readonly copies: () => ValueCopies | undefined;
  readonly budgetBytes: () => number;
  readonly onEvaluated: (elements: number) => void;
  readonly onLongWork: () => void;
}

export class ShardRun {
  readonly terms: ShardTerms;
  readonly graph: CallGraph = new CallGraph();
  /** Whether the results of the local replica are authoritative, and not only guesses. */
  readonly isLocal: boolean;
  /** The calls whose results were guessed, in order. */
  guessed: ShardCall[] = [];
  /** The calls whose guesses came from complete copies, and are verified later. */
  readonly deferred: ShardCall[] = [];
  /** The first guessed `SCAN` after which the leader reads ahead, or null. */
  scanAhead: RequestedCall | null = null;
  /** The memory that the writes need. */
  costBytes = 0;
  /** The version index that a reply has promised for the writes, or 0. */
  reservedVersion = 0;
  #evaluator: Evaluator | null = null;
  /**
   * How many copies the evaluator has, and the first write that has run without its values. It is
   * null if the evaluator is not open on copies.
   */
  #loaded: { stores: number; uncovered: ShardCall | undefined } | null = null;
  /** The writes whose keys were to be copied. */
  readonly #copiedWrites = new Set<ShardCall>();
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
    const copies = this.#copies;
    if (copies?.covers(call) === false) return null;
    const evaluator = copies ? this.#openOnCopies(copies) : (this.#evaluator ??= this.#open());
    if (evaluator === null) return null;
    const calls = withDependencies([call], this.#covered, this.#coveredUpTo);
    if (copies && calls.length > 1)
      this.#loaded!.uncovered ??= calls.find((needed) => !copies.covers(needed));
    if (this.#excessRepeats <= EXCESS_REPEATS_MAX) this.#excessRepeats += calls.length - 2;
    let result: Evaluation | null = null;
    for (const needed of calls) {
      result = evaluator.run(needed);
      if (result.status === EvaluationStatus.done) continue;
      this.#hasFailed = true;
      this.#discard();
      return null;
    }
    return result;
  }

  /** Returns null unless the copies have all values that the call depends on. */
  evaluateOnCopies(call: ShardCall): Evaluation | null {
    const copies = this.#copies;
    if (copies === null || !copies.covers(call) || this.#openOnCopies(copies) === null) return null;
    const result = this.hasCompleteCopies ? this.evaluate(call) : null;
    return this.hasCompleteCopies ? result : null;
  }

  get hasCurrentReplica(): boolean {
    const replica = this.terms.localReplica();
    return replica !== null && this.#isCurrent(replica);
  }

  /** Evaluates reads on the current replica without the run's writes, until one fails. */
  readLocked(reads: readonly SeededOperation[]): Evaluation[] {
    this.close();
    const evaluator = Evaluator.on(this.terms.localReplica()!, this.terms.pinned);
    evaluator.onCommand = this.terms.onEvaluated;
    const results: Evaluation[] = [];
    for (const read of reads) {
      const result = evaluator.run(read);
      if (result.status !== EvaluationStatus.done) break;
      results.push(result);
    }
    evaluator.close();
    return results;
  }

  /** Whether the last guess came from copies of all values that the writes before it have used. */
  get hasCompleteCopies(): boolean {
    return this.#loaded !== null && this.#loaded.uncovered === undefined;
  }

  /** Whether pauses have made the local replica repeat many writes. */
  get hasRepeatedMuch(): boolean {
    return this.#excessRepeats > EXCESS_REPEATS_MAX;
  }

  /** Returns some calls, and the writes before them whose keys have not been requested yet. */
  callsToCopy(calls: readonly ShardCall[]): readonly ShardCall[] {
    return withDependencies(calls, this.#copiedWrites);
  }

  get #copies(): ValueCopies | null {
    const copies = this.isLocal ? undefined : this.terms.copies();
    return copies !== undefined && copies.keyCount > 0 ? copies : null;
  }

  #openOnCopies(copies: ValueCopies): Evaluator | null {
    if (this.#hasFailed) return null;
    const [{ stores }, uncovered] = [copies, this.#loaded?.uncovered];
    // Writes that have run without their values must run again once those have arrived.
    if (this.#loaded === null || (uncovered !== undefined && copies.covers(uncovered))) {
      this.#discard();
      this.#evaluator = copies.open(this.terms.pinned, this.terms.budgetBytes());
      this.#evaluator.context.onLongWork = this.terms.onLongWork;
      this.#evaluator.onCommand = this.terms.onEvaluated;
      this.#loaded = { stores: 0, uncovered: undefined };
    }
    const added = stores.slice(this.#loaded.stores);
    const bytes = added.reduce((sum, { operation }) => sum + operation.length, 0);
    if (bytes >= limits.longWorkBytes) this.terms.onLongWork();
    this.#hasFailed = !this.#evaluator!.repeat(added);
    this.#loaded.stores = stores.length;
    return this.#hasFailed ? null : this.#evaluator;
  }

  /** Undoes writes that have been removed from the graph. */
  undo(writes: readonly ShardCall[]): void {
    if (injectedBugs.rollbackRepeatsWrites || this.#evaluator?.undo(writes) === false)
      this.#discard();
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
    if (!this.hasRepeatedMuch || this.#evaluator !== null || this.#copies !== null) return;
    this.#evaluator = this.#open();
    if (this.#evaluator?.repeat(this.graph.writes) === true)
      this.#coveredUpTo = this.graph.writes.at(-1)?.position ?? -1;
    else this.close();
  }

  #open(): Evaluator | null {
    if (this.#hasFailed) return null;
    const { pinned, localReplica, onEvaluated } = this.terms;
    const replica = localReplica();
    if (this.isLocal && (replica === null || !this.#isCurrent(replica))) return null;
    const evaluator = replica && Evaluator.on(replica, pinned);
    if (evaluator !== null) evaluator.onCommand = onEvaluated;
    return evaluator;
  }

  /** Rolls back the writes on the local replica. Later calls repeat those on which they depend. */
  close(): void {
    if (this.#loaded === null) this.#discard();
  }

  #discard(): void {
    if (this.#loaded === null) this.#evaluator?.close();
    this.#evaluator = this.#loaded = null;
    this.#covered.clear();
    this.#coveredUpTo = -1;
  }

  /** Returns the commands that evaluate the guessed calls, or the first ones if they are large. */
  requestedCalls(): RequestedCall[] {
    const wanted = new Set(this.guessed);
    const calls: RequestedCall[] = [];
    /** The writes that the leader has at this point, with their indexes in `calls`. */
    const writes: { readonly call: ShardCall; readonly index: number }[] = [];
    // A request that is cut short costs another run, which sends all earlier writes again.
    const bytesMax = limits.operationBytesMax / 2;
    let bytes = 0;
    for (const call of withDependencies(this.guessed, new Set())) {
      let undoesFrom: number | undefined;
      while ((writes.at(-1)?.call.undoneAt ?? Infinity) <= call.position)
        undoesFrom = writes.pop()!.index;
      const isTooLarge = bytes + call.operation.length > limits.operationBytesMax;
      if (isTooLarge && calls.some(({ isWanted }) => isWanted)) return calls;
      if (undoesFrom !== undefined && bytes > bytesMax) return calls;
      if (call.isWrite) writes.push({ call, index: calls.length });
      const { operation, seed } = call;
      calls.push({ operation, seed, isWanted: wanted.has(call), undoesFrom });
      bytes += operation.length;
    }
    if (this.scanAhead !== null) calls.push(this.scanAhead);
    return calls;
  }

  /** Encodes the writes as the shard's part. */
  part(rankedParts: number): Uint8Array {
    const { lock, pinned } = this.terms;
    invariant(lock !== null, "only a locked shard has a part");
    strict.invariant?.(pinned.timeMs >= lock.timeMs, "a part's time is not before its lock");
    const isOpenOnReplica = this.#evaluator !== null && this.#loaded === null;
    strict.invariant?.(!isOpenOnReplica, "evaluated writes end before the commit");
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
