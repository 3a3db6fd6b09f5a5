// Drives the transaction of a group of requests through its attempts and its commit, and answers
// the requests. See docs/internals/cross-shard-transactions.md.
import { invariant, strict } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { commitPartsCommand, decisionArguments } from "../../commands/internal/txn-decision.ts";
import { type TxnHeader, TxnStatus } from "../../commands/internal/txn-format.ts";
import { unpackOutcomes } from "../../commands/internal/txn-records.ts";
import { GroupRun, type OperationResult } from "../../replica/cross-shard/group-run.ts";
import { countMissed } from "../../replica/cross-shard/missed-keys.ts";
import { RememberedReplies } from "../../replica/cross-shard/remembered-replies.ts";
import { TxnScripts } from "../../replica/cross-shard/txn-scripts.ts";
import { waitFailure } from "../../replica/outcome.ts";
import type { GlobalLockTurns } from "./global-lock-turns.ts";
import type { GroupMember } from "./group-member.ts";
import { bytesOf } from "./log-port.ts";
import {
  type LockMode,
  MUST_RUN_ALONE,
  TxnAttempt,
  type TxnPlan,
  type ValidRun,
} from "./txn-attempt.ts";
import { NO_SPACE, resultOfFailedCommit, type TxnCoordinator } from "./txn-coordinator.ts";
import { type TxnResult, UNCHANGED } from "./txn-finalizer.ts";
import type { TxnHost } from "./txn-host.ts";
import type { ShardFailure, TxnLocks } from "./txn-locks.ts";

/** After this many attempts, a transaction with undeclared keys locks all slots. */
const PARTIAL_ATTEMPTS_MAX = 3;
/** The stored reply that proves a commit to its coordinator. */
const RECEIPT = Buffer.from("+OK\r\n");

export class GroupTxn {
  readonly scripts: TxnScripts;
  /** "committing" means that no script runs any more. "abandoned" includes an unknown outcome. */
  state: "running" | "committing" | "committed" | "abandoned" = "running";
  /** Whether it has used undeclared slots, and could lock them without a conflict. */
  hasFreeUndeclaredSlots = false;
  readonly #host: TxnHost;
  readonly #coordinator: TxnCoordinator;
  readonly #plan: TxnPlan;
  /** The requests that have no answer yet. */
  #members: readonly GroupMember[];
  /** Resolves when the locks of the last attempt have been released. */
  released: Promise<unknown> = Promise.resolve();

  constructor(host: TxnHost, coordinator: TxnCoordinator, members: readonly GroupMember[]) {
    const seed = host.scripts.random.uint32();
    this.scripts = new TxnScripts(host.scripts, host.scheduler, host.pacer, seed);
    this.#host = host;
    this.#coordinator = coordinator;
    this.#members = members;
    this.#plan = {
      group: new GroupRun(
        members.flatMap(({ operations }) => operations),
        this.scripts,
      ),
      replies: new RememberedReplies(),
      seed,
      isShared: members.length > 1 || members[0]!.isBatch,
      slots: new Set(members.flatMap(({ slots }) => [...slots])),
    };
  }

  /** Returns the requests that have not run, and need another transaction. */
  async run(turns: GlobalLockTurns, firstMode: LockMode): Promise<readonly GroupMember[]> {
    let status = await this.#attemptOnSlots(firstMode);
    if (status === TxnStatus.needsAllSlots) status = await this.#attemptOnAll(turns);
    if (this.state !== "committed") this.state = "abandoned";
    if (status === MUST_RUN_ALONE) {
      const first = this.#members[0]!;
      first.runsAlone = true;
      if (first.isBatch) {
        first.answer(this.#coordinator.rejectAsTooLarge(first.request));
        return this.#members.slice(1);
      }
    }
    if (status === TxnStatus.done || status === MUST_RUN_ALONE) return this.#members;
    for (const { request, answer } of this.#members) answer(this.#coordinator.reject(request));
    return [];
  }

  async #attemptOnAll(turns: GlobalLockTurns): Promise<number> {
    const hasScripts = this.#members.some(({ request }) => request.isScript);
    const endTurn = hasScripts ? await turns.take() : undefined;
    if (endTurn === null) {
      for (const { answer } of this.#members) answer(waitFailure("lock", false));
      this.#members = [];
      return TxnStatus.done;
    }
    this.#host.counts.globalLocks++;
    this.scripts.delaysOthers = () => turns.delaysOthers();
    const status = await this.#attempt("all");
    endTurn?.(this.scripts.allLockedSinceMs);
    return status;
  }

  async #attemptOnSlots(firstMode: LockMode): Promise<number> {
    const { slots } = this.#plan;
    const declared = slots.size;
    const needsAll = this.#members.some(({ request }) => request.flags.allSlots);
    if (needsAll || declared > limits.txnLockedSlotsMax) return TxnStatus.needsAllSlots;
    for (let attempt = 1; attempt <= PARTIAL_ATTEMPTS_MAX; attempt++) {
      const status = await this.#attempt(attempt === 1 ? firstMode : "ordered");
      this.hasFreeUndeclaredSlots =
        attempt === 1 && status === TxnStatus.done && slots.size > declared;
      if (status !== TxnStatus.locked && status !== TxnStatus.wrongShard) return status;
      this.#host.counts.conflicts++;
    }
    return slots.size > declared ? TxnStatus.needsAllSlots : TxnStatus.finished;
  }

  /** Returns `TxnStatus.done` if no further attempt is needed. */
  async #attempt(mode: LockMode): Promise<number> {
    invariant(this.state === "running", "no attempt follows a proposed commit");
    const attempt = new TxnAttempt(this.#host, this.#coordinator, this.#plan);
    const areBatches = this.#members.every(({ isBatch }) => isBatch);
    attempt.locks.avoidsLongLocks =
      areBatches || this.#members.every(({ readsAllKeys }) => readsAllKeys);
    const end = await attempt.run(mode);
    if (typeof end !== "number" && "run" in end) return this.#commit(attempt.locks, end);
    this.#end(attempt.locks, UNCHANGED);
    // Most operations of a batch do not need the slots of the long lock, and must not wait for it.
    if (areBatches && attempt.locks.hasMetLongLock) return MUST_RUN_ALONE;
    if (typeof end === "number") return end;
    this.#fail(attempt.locks, end);
    return TxnStatus.done;
  }

  #end({ txn, participants }: TxnLocks, result: TxnResult | null): void {
    this.released = this.#coordinator.end(txn, [...participants], result);
  }

  /** Fails the requests that certainly need an unavailable shard. The others get another chance. */
  #fail(locks: TxnLocks, { shard, failure }: ShardFailure): void {
    const isAlone = this.#members.length === 1;
    this.#members = this.#members.filter((member) => {
      const usesShard =
        member.request.flags.allSlots ||
        [...member.slots].some((slot) => locks.shardOf(slot) === shard);
      member.runsAlone = !isAlone && !usesShard;
      if (!member.runsAlone) member.answer(failure);
      return member.runsAlone;
    });
  }

  #commit(locks: TxnLocks, valid: ValidRun): Promise<number> {
    const hasMessages = valid.results.some(({ details }) => details.messages.length > 0);
    return hasMessages ? this.#decideWithReceipt(locks, valid) : this.#decide(locks, valid, null);
  }

  /**
   * A resent commit step is rejected whether its earlier copy or another leader has committed
   * the requests. Only the first case may publish, so a commit with messages also stores a receipt.
   */
  async #decideWithReceipt(locks: TxnLocks, valid: ValidRun): Promise<number> {
    const requestId = this.#host.requestIds.open();
    const status = await this.#decide(locks, valid, requestId);
    if (status === TxnStatus.finished) {
      const stored = await this.#coordinator.reject({ requestId, protocol: 2 });
      if (stored.outcome === "done" && RECEIPT.equals(stored.reply))
        this.#onCommitted(valid.results);
    }
    this.#host.requestIds.close(requestId);
    return status;
  }

  async #decide(
    locks: TxnLocks,
    { run, results }: ValidRun,
    receiptId: TxnHeader | null,
  ): Promise<number> {
    const unassigned = [...results];
    const decided = this.#members.flatMap((member) => {
      const own = unassigned.splice(0, member.operations.length);
      return own.length === 0 ? [] : [{ member, own, reply: member.replyOf(own) }];
    });
    strict.invariant?.(unassigned.length === 0, "every result belongs to a request");
    const requests = decided.map(({ member, own, reply }) => ({
      requestId: member.request.requestId,
      reply: member.storedReplyOf(reply, own),
    }));
    if (receiptId !== null) requests.push({ requestId: receiptId, reply: RECEIPT });
    const [{ timeMs }, outcomes] = [run.pinned, run.parts()];
    this.state = "committing";
    const args = decisionArguments(locks.txn, timeMs, outcomes, requests);
    const outcome = await this.#coordinator.decide(locks.txn, commitPartsCommand, args);
    if (outcome === NO_SPACE && decided.length > 1) {
      this.#end(locks, UNCHANGED);
      for (const { member } of decided) member.runsAlone = true;
      return TxnStatus.done;
    }
    const reply = bytesOf(outcome);
    if (reply !== null && reply[0] !== TxnStatus.done) {
      this.#end(locks, { timeMs, outcomes: unpackOutcomes(reply.subarray(1)) });
      return TxnStatus.finished;
    }
    this.#members = this.#members.slice(decided.length);
    if (outcome.outcome !== "done") {
      this.#end(locks, resultOfFailedCommit(outcome));
      for (const { member } of decided) member.answer(outcome);
      return TxnStatus.done;
    }
    this.#end(locks, { timeMs, outcomes });
    this.#onCommitted(results);
    const answer = (): void => {
      for (const { member, own, reply: bytes } of decided) {
        const times = own.map(({ usec }) => usec);
        const usec = Math.max(...times);
        const timed = member.originalOf(times.indexOf(usec));
        member.answer({ outcome: "done", reply: bytes, usec, timed });
      }
    };
    if (outcomes.length === 0 || this.#host.notifications?.hasEvents !== true) answer();
    else this.#untilFinalized().then(answer).catch(this.#host.onFatal);
    return TxnStatus.done;
  }

  /** The parts emit the notifications, which the client's next command must not overtake. */
  #untilFinalized(): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const timer = this.#host.scheduler.after(limits.txnReplyDelayMsMax, () => resolve(null));
      this.released.finally(() => timer.cancel()).then(resolve, reject);
    });
  }

  #onCommitted(results: readonly OperationResult[]): void {
    invariant(this.state === "committing", "a commit is reported once, after it was proposed");
    this.state = "committed";
    this.#host.counts.commits++;
    for (const result of results) this.#report(result);
  }

  /** Makes the effects outside of the data visible. Only the committed run has them. */
  #report({ details }: OperationResult): void {
    const { reading } = this.#coordinator.replica.state;
    for (const script of details.scripts) script.onCommitted();
    for (const message of details.messages) this.#host.scripts.services.publish(message);
    for (const { result } of details.reads) {
      reading.hits += result!.hits;
      // A logged miss counts when its part runs.
      if (this.#host.notifications?.hasMissEvents !== true)
        reading.misses += countMissed(result!.missed);
    }
  }
}
