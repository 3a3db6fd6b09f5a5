// One shard in one run of a cross-shard transaction. If the local replica has the locked state, it
// evaluates the calls. Otherwise their results are remembered, or guessed and verified afterward.
import { invariant, strict } from "../../base/invariant.ts";
import { crc32 } from "../../base/checksum.ts";
import { limits } from "../../base/limits/limits.ts";
import type { PinnedValues } from "../../commands/command.ts";
import type { TxnId } from "../../commands/internal/txn-format.ts";
import type { HeldLock } from "../../commands/internal/txn-lock.ts";
import { packPart } from "../../commands/internal/txn-part.ts";
import { reservedVersionText } from "../../storage/reserved-versions.ts";
import { CallGraph, type ShardCall, withDependencies } from "./call-graph.ts";
import type { EvaluationRequest, RequestedCall } from "./evaluation-format.ts";
import {
  type EvaluatingReplica,
  type Evaluation,
  EvaluationStatus,
  Evaluator,
  holdsLock,
  TENTATIVE_VERSION,
} from "./evaluator.ts";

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

  /** Evaluates a call on the local replica. Returns null if that has become impossible. */
  evaluate(call: ShardCall): Evaluation | null {
    const evaluator = (this.#evaluator ??= this.#open());
    if (evaluator === null) return null;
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
    const replica = this.#hasFailed ? null : this.terms.localReplica();
    if (replica === null || (this.isLocal && !this.#isCurrent(replica))) return null;
    return Evaluator.on(replica, this.terms.pinned);
  }

  /** Rolls back the tentative writes. Later calls repeat those on which they depend. */
  close(): void {
    this.#evaluator?.close();
    this.#evaluator = null;
    this.#covered.clear();
    this.#coveredUpTo = -1;
  }

  /** Returns the request that evaluates the guessed calls, or the first ones if they are large. */
  request(): EvaluationRequest {
    const branches = new Map<number, ShardCall[]>();
    let bytes = 0;
    for (const call of this.guessed) {
      if (!branches.has(call.branch)) branches.set(call.branch, []);
      branches.get(call.branch)!.push(call);
    }
    const wanted = new Set(this.guessed);
    const calls: RequestedCall[] = [];
    for (const [branch, guessed] of branches) {
      if (bytes > limits.txnEvaluationBytesMax) return { ...this.terms, calls };
      for (const [nth, call] of withDependencies(guessed, new Set()).entries()) {
        const { operation, seed } = call;
        const isWanted = call.branch === branch && wanted.has(call);
        calls.push({ operation, seed, isWanted, startsOver: nth === 0 && bytes > 0 });
        bytes += operation.length;
      }
    }
    if (this.scanAhead !== null) calls.push(this.scanAhead);
    return { ...this.terms, calls };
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
