// A shard's leader as the coordinator of cross-shard transactions, for one term. A transaction
// commits only in the term in which it started, so the leader can track in memory which ones can
// still commit. See docs/internals/cross-shard-transactions.md.
import { failpoints } from "../../base/failpoints.ts";
import { invariant, strict } from "../../base/invariant.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import {
  commitArguments,
  commitTxnCommand,
  readCommitReply,
} from "../../commands/internal/txn-commit.ts";
import type { ShardNames, TxnRequest } from "../../commands/internal/leader-requests.ts";
import { storedOutcomes } from "../../commands/internal/txn-records.ts";
import {
  coordinatorOf,
  coordinatorTxnId,
  type TxnHeader,
  type TxnId,
  type TxnPart,
  TxnStatus,
  NO_FLAGS,
  recordBytesMax,
  termOf,
  type PreparedKeys,
  JOINED_TXN_BASE,
  type TxnFlags,
  splitNames,
  type NamesToPrepare,
} from "../../commands/internal/txn-format.ts";
import {
  packStatusReply,
  prepareArguments,
  prepareTxnCommand,
  readPrepareReply,
} from "../../commands/internal/txn-steps.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { Args } from "../../resp/args.ts";
import type { ShardState } from "../../replica/apply/applier.ts";
import { type Outcome, type Failure, waitFailure, notExecuted } from "../../replica/outcome.ts";
import { operationBytes } from "../../commands/internal/operation.ts";
import {
  commitsNoData,
  NO_SPACE_ERROR,
  UNCHECKED_ENTRY_BYTES,
} from "../../replica/operations/entry-space.ts";
import { bytesOf, type LogPort, SHARD_REMOVED } from "./log-port.ts";
import { type TxnResult, type TxnFinalizer, UNCHANGED } from "./txn-finalizer.ts";
import { limits } from "../../base/limits/limits.ts";
import { bytesText } from "../../base/sizes.ts";

const NOTHING = new Uint8Array(0);
/**
 * With more participant keys than this, a prepare that does not wait would probably conflict with
 * the locks of other running transactions.
 */
const NO_WAIT_KEYS_MAX = 64;
const NO_NAMES = { keys: [], system: [] };

/** The outcome of a commit that does not fit on the disks together with its parts. */
export const NO_SPACE: Failure = notExecuted(NO_SPACE_ERROR);

/** See `LogSpace.reserveParts`. */
type ReserveParts = (bytes: number) => (() => void) | null;

/** The local replica of the coordinator shard. */
export interface CoordinatorReplica {
  readonly state: ShardState;
  readonly clock: {
    /** The latest time that this shard currently accepts from another shard's clock. */
    readonly acceptedMsMax: number;
  };
}

export class TxnCoordinator {
  readonly shard: number;
  readonly term: number;
  readonly replica: CoordinatorReplica;
  readonly #port: LogPort;
  readonly #finalizer: TxnFinalizer;
  readonly #reserveParts: ReserveParts;
  /** The functions that release the reserved space, by the number of the transaction. */
  readonly #releases = new Map<number, () => void>();
  readonly #isJoined: () => boolean;
  #lastNumber = 0;
  /** The numbers of the transactions that may still commit. */
  readonly #running = new Set<number>();

  /**
   * The leader must have applied an entry of `term`, so that it has the records of all earlier
   * terms.
   */
  constructor(
    shard: number,
    term: number,
    replica: CoordinatorReplica,
    port: LogPort,
    finalizer: TxnFinalizer,
    reserveParts: ReserveParts = () => () => {},
    isJoined: () => boolean = () => false,
  ) {
    this.#isJoined = isJoined;
    this.#reserveParts = reserveParts;
    this.shard = shard;
    this.term = term;
    this.replica = replica;
    this.#port = port;
    this.#finalizer = finalizer;
  }

  /** Starts a transaction and returns its ID. The caller must call {@link end} for it. */
  begin(): TxnId {
    const number = ++this.#lastNumber + (this.#isJoined() ? JOINED_TXN_BASE : 0);
    this.#running.add(number);
    return coordinatorTxnId(this.shard, this.term, number);
  }

  /**
   * Finalizes the participants. The client does not have to wait for the returned promise.
   *
   * @param end Null if the commit was proposed and its outcome is unknown. The transaction then
   *   counts as running for the rest of this term, and only a later leader can report its outcome.
   */
  end(id: TxnId, participants: readonly number[], end: TxnResult | null): Promise<unknown> {
    const release = this.#releases.get(id.number);
    const ended = this.#finalize(id, participants, end);
    return this.#releases.delete(id.number) ? ended.finally(release) : ended;
  }

  #finalize(id: TxnId, participants: readonly number[], end: TxnResult | null): Promise<unknown> {
    invariant(this.#running.has(id.number), "a transaction ends only once");
    strict.invariant?.(
      termOf(id) === this.term,
      "only the leader that began a transaction ends it",
    );
    if (end === null) {
      failpoints.reached?.("txn.undecided");
      return Promise.all(
        participants.map((participant) =>
          this.#finalizer.resolveParticipant(id, this.shard, participant),
        ),
      );
    }
    invariant(
      end.outcomes.every(({ shard }) => participants.includes(shard)),
      "a transaction has changes only for its participants",
    );
    this.#running.delete(id.number);
    return this.#finalizer.finalize(txnHeaderOf(id, 0), this.shard, participants, end);
  }

  /**
   * Answers a participant's status query with its changes, or with none if the transaction was
   * aborted. Returns null if the participant must wait. This needs no lease, because a transaction
   * that has finished for one leader has finished for all later ones. Call it only while this
   * leader serves.
   *
   * @param isLatest True if this leader has committed an entry since the query arrived, which
   *   proves that there was no later leader. A transaction of a later term then comes from a
   *   participant that was restored from a newer backup than this shard.
   */
  answerStatusQuery(txn: TxnId, participant: number, isLatest = false): Uint8Array | null {
    invariant(
      coordinatorOf(txn) === this.shard,
      "a status query is sent to the transaction's coordinator",
    );
    const term = termOf(txn);
    const isRunning = term === this.term && this.#running.has(txn.number);
    if (isRunning && !injectedBugs.runningTxnReportedEnded) return null;
    if (term > this.term && !isLatest && !injectedBugs.deposedLeaderReportsStatus) return null;
    failpoints.reached?.("txn.status.queried");
    const { keyspace, timeMs } = this.replica.state;
    const due = storedOutcomes(keyspace, txn).find(({ shard }) => shard === participant);
    return packStatusReply(timeMs, due?.changes ?? NOTHING);
  }

  /**
   * Runs a gateway's request at most once. The outcome has the client's reply or a `TxnStatus`.
   */
  runRequest(transaction: TxnRequest): Promise<Outcome> {
    const { requestId, shards, flags } = transaction;
    invariant(
      shards.at(-1)?.shard === this.shard,
      "a request is sent to the highest-numbered shard among its keys",
    );
    const isDuplicate = !this.replica.state.sessions.isNew(requestId.owner, requestId.number);
    if (isDuplicate) return this.reject(transaction);
    const participantKeys = shards
      .slice(0, -1)
      .reduce((sum, { names }) => sum + names.keys.length, 0);
    const expectsConflict = participantKeys > NO_WAIT_KEYS_MAX && this.#running.size > 0;
    return this.#attempt(transaction, !flags.allSlots && shards.length > 2 && !expectsConflict);
  }

  async #attempt(transaction: TxnRequest, noWait: boolean): Promise<Outcome> {
    const id = this.begin();
    const toPrepare: readonly ShardNames[] = transaction.shards.slice(0, -1);
    const txn = txnHeaderOf(id, this.replica.clock.acceptedMsMax);
    const flags = noWait ? { ...transaction.flags, noWait } : transaction.flags;
    const { parts, participants } = await prepareAll(this.#port, txn, this.shard, toPrepare, flags);
    if (Array.isArray(parts)) return this.#commit(transaction, id, parts);
    void this.end(id, participants, UNCHANGED);
    if (typeof parts !== "number") return parts;
    if (parts === TxnStatus.tooLarge) return this.rejectAsTooLarge(transaction);
    const hasConflict = noWait && parts === TxnStatus.locked;
    return hasConflict ? this.#attempt(transaction, false) : this.reject(transaction);
  }

  /**
   * Rejects a request by logging an empty commit. The gateway may start over only if no duplicate
   * of the request can commit later. The entry guarantees that, or returns the stored reply if a
   * duplicate has already committed.
   */
  reject({ requestId, protocol }: Pick<TxnRequest, "requestId" | "protocol">): Promise<Outcome> {
    const shards = [{ shard: this.shard, names: NO_NAMES }];
    const flags = { ...NO_FLAGS, isRejected: true };
    const empty = { requestId, protocol, flags, isScript: false, shards, operation: NOTHING };
    return this.#commit(empty, this.begin(), []);
  }

  /**
   * Rejects with a status, which reaches the gateway intact. A forwarded failure keeps only its
   * text.
   */
  async rejectAsTooLarge(transaction: TxnRequest): Promise<Outcome> {
    const outcome = await this.reject(transaction);
    if (outcome.outcome !== "done" || outcome.reply[0] !== TxnStatus.finished) return outcome;
    return { ...outcome, reply: Uint8Array.of(TxnStatus.tooLarge) };
  }

  /** Logs the commit step of a transaction, or the rejection of a request. */
  async decide(id: TxnId, command: DataCommand, args: Args, isRejection = false): Promise<Outcome> {
    const bytes = operationBytes(args);
    if (bytes > UNCHECKED_ENTRY_BYTES && !(command === commitTxnCommand && commitsNoData(args))) {
      const release = this.#reserveParts(bytes);
      if (release === null) return NO_SPACE;
      this.#releases.set(id.number, release);
    }
    if (!isRejection) failpoints.reached?.("txn.prepared");
    const outcome = await this.#port.run(this.shard, command, args);
    if (outcome.outcome === "done") failpoints.reached?.("txn.committed");
    return outcome;
  }

  async #commit(transaction: TxnRequest, id: TxnId, parts: TxnPart[]): Promise<Outcome> {
    const { requestId, flags, protocol, shards, operation } = transaction;
    invariant(
      parts.length === shards.length - 1,
      "all participants are prepared before the commit",
    );
    const commit = { requestId, txnId: id, flags, protocol, own: shards.at(-1)!.names, parts };
    const outcome = await this.decide(
      id,
      commitTxnCommand,
      commitArguments(commit, operation),
      flags.isRejected,
    );
    const participants = parts.map(({ shard }) => shard);
    if (outcome.outcome !== "done") {
      void this.end(id, participants, resultOfFailedCommit(outcome));
      return outcome;
    }
    const bytes = bytesOf(outcome);
    invariant(bytes !== null, "a commit step that has run replies with a bulk string");
    const result = readCommitReply(bytes);
    void this.end(id, participants, result);
    return { outcome: "done", reply: result.reply, usec: outcome.usec };
  }
}

/** Returns how a transaction ends if its commit has failed. See {@link TxnCoordinator.end}. */
export function resultOfFailedCommit({ outcome }: Failure): TxnResult | null {
  return outcome === "notDone" || injectedBugs.abortOnUnknownCommit ? UNCHANGED : null;
}

function txnHeaderOf({ owner, number }: TxnId, below: number): TxnHeader {
  return { owner, number, below };
}

/** The result of the prepare phase. */
export interface PrepareResult {
  /**
   * The keys of all participants, in ascending order of shard. If the phase failed, this is a
   * `TxnStatus` or the failure to report to the client.
   */
  readonly parts: TxnPart[] | number | Failure;
  /**
   * The participants that may hold locks and must be finalized: all that were sent a prepare and
   * did not explicitly reject it.
   */
  readonly participants: readonly number[];
}

/**
 * Returns the failure for an operation whose keys contain more than `txnPrepareBytesMax`, the size
 * limit of a cross-shard transaction.
 */
export function txnTooLarge(): Failure {
  const error =
    "ERR the keys of this command span multiple shards and contain more than " +
    `${bytesText(limits.txnPrepareBytesMax)}. Use a hash tag to keep them in one shard`;
  return { ...notExecuted(error), isTooLarge: true };
}

/**
 * Prepares the participants. With `noWait`, they are prepared concurrently and reject instead of
 * waiting for a lock. Otherwise they are prepared in ascending order, which prevents deadlocks.
 */
export async function prepareAll(
  port: LogPort,
  txn: TxnHeader,
  coordinatorShard: number,
  toPrepare: readonly ShardNames[],
  flags: TxnFlags,
): Promise<PrepareResult> {
  invariant(
    toPrepare.every(({ shard }, at) => shard < (toPrepare[at + 1]?.shard ?? coordinatorShard)),
    "a waiting transaction holds locks only in shards with lower numbers",
  );
  const parts: TxnPart[] = [];
  const participants: number[] = [];
  let failure: number | Failure | null = null;
  let bytes = 0;
  const prepare = async ({ shard, names }: ShardNames): Promise<void> => {
    const outcome = await port.run(
      shard,
      prepareTxnCommand,
      prepareArguments(txn, coordinatorShard, names, flags),
    );
    const reply =
      outcome === SHARD_REMOVED ? Uint8Array.of(TxnStatus.wrongShard) : bytesOf(outcome);
    const prepared = reply === null ? null : readPrepareReply(reply);
    if (typeof prepared === "number") {
      failure ??= prepared;
      return;
    }
    participants.push(shard);
    // Even if the outcome of this prepare is unknown, the operation itself has not run.
    if (prepared === null)
      failure = outcome.outcome === "notDone" ? outcome : waitFailure("shard", false);
    else {
      parts.push(
        flags.hasAllKeys ? withNames(shard, names, prepared) : { shard, names, ...prepared },
      );
      bytes += parts.at(-1)!.content.length;
      if (bytes > recordBytesMax(flags.budgetCode)) failure ??= TxnStatus.tooLarge;
    }
  };
  if (flags.noWait) await Promise.all(toPrepare.map(prepare));
  else {
    for (const participant of toPrepare) {
      await prepare(participant);
      if (failure !== null) break;
    }
  }
  return { parts: failure ?? parts.sort((left, right) => left.shard - right.shard), participants };
}

/** Decodes the reply of a participant that has sent all its keys, preceded by their names. */
function withNames(shard: number, { system }: NamesToPrepare, prepared: PreparedKeys): TxnPart {
  const { keys, content } = splitNames(prepared.content);
  return { ...prepared, shard, names: { keys, system }, content };
}
