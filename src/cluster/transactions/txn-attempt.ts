// One attempt of a cross-shard transaction, from its first locks to a run that may commit. It
// repeats the run until that has used only locked slots and real replies.
import { failpoints } from "../../base/failpoints.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import type { PinnedValues } from "../../commands/command.ts";
import { evaluateCommand } from "../../commands/internal/leader-requests.ts";
import { TxnStatus } from "../../commands/internal/txn-format.ts";
import { expectCommands } from "../../commands/work.ts";
import { sleep, yieldToLoop } from "../../platform/clock.ts";
import {
  evaluateArguments,
  type EvaluationReply,
  type RequestedCall,
  readEvaluations,
} from "../../replica/cross-shard/evaluation-format.ts";
import type { ShardCall } from "../../replica/cross-shard/call-graph.ts";
import type { GroupRun, OperationResult } from "../../replica/cross-shard/group-run.ts";
import type { RememberedReplies } from "../../replica/cross-shard/remembered-replies.ts";
import type { ShardRun } from "../../replica/cross-shard/shard-run.ts";
import { TxnRun } from "../../replica/cross-shard/txn-run.ts";
import { WorkBudget, type WorkMeter, workMeters } from "../../replica/cross-shard/work-budget.ts";
import { bytesOf } from "./log-port.ts";
import type { TxnCoordinator } from "./txn-coordinator.ts";
import type { TxnHost } from "./txn-host.ts";
import { type Obstacle, obstacleOf, TxnLocks } from "./txn-locks.ts";

/** The most by which the time is pinned ahead of the locks. */
const LEAD_MS_MAX = 100;
/** After this many runs without any lock have guessed wrong, the declared slots are locked. */
const WRONG_PROBES_MAX = 4;

/** A waiting script copies the values of a call that follows a longer chain of writes. */
const DEPTH_MAX = 16;

/** Ends an attempt whose first request has a long script or needs a long lock. */
export const MUST_RUN_ALONE = -1;

/**
 * Whether the first locks of an attempt fail at a conflict, wait, or cover all slots. "probed" is
 * like "noWait", but a probe without locks first adds the undeclared slots.
 */
export type LockMode = "noWait" | "probed" | "ordered" | "all";

/** What the attempts of a transaction share. */
export interface TxnPlan {
  readonly group: GroupRun;
  readonly replies: RememberedReplies;
  readonly seed: number;
  /** Whether the transaction may serve several connections. */
  readonly isShared: boolean;
  /** The declared slots, and those that runs have found. */
  readonly slots: Set<number>;
}

/** A run that may commit. */
export interface ValidRun {
  readonly run: TxnRun;
  readonly results: readonly OperationResult[];
}

export class TxnAttempt {
  readonly locks: TxnLocks;
  readonly #host: TxnHost;
  readonly #coordinator: TxnCoordinator;
  readonly #plan: TxnPlan;
  readonly #meter: WorkMeter | null;
  #pinned: PinnedValues;
  #extensions = 0;
  /** How far the time was last pinned ahead of the locks. */
  #leadMs = 0;
  /** The work since the time was last pinned. */
  #budget: WorkBudget;
  /** The monotonic time at which the clocks reach the pinned time. */
  #reachedAtMs = 0;
  /** False once a guess from complete copies has been wrong. */
  #trustsCopies = true;
  #obstacle: Obstacle | null = null;

  /** Begins a transaction, which the caller must end. */
  constructor(host: TxnHost, coordinator: TxnCoordinator, plan: TxnPlan) {
    const { workMax, semantics } = host.settings;
    this.locks = new TxnLocks(coordinator.begin(), host);
    this.#host = host;
    this.#coordinator = coordinator;
    this.#plan = plan;
    this.#meter = workMeters.open?.(plan.group.operations) ?? null;
    this.#budget = new WorkBudget(host.counts, this.#meter);
    this.#pinned = { timeMs: 0, workMax, semantics };
  }

  async run(mode: LockMode): Promise<ValidRun | Obstacle> {
    const { locks } = this;
    const { group, slots } = this.#plan;
    const { scripts, scheduler } = this.#host;
    if (mode === "all") this.#obstacle = await locks.acquireAll();
    // Before a probe, the local followers apply the parts of the previous transaction.
    else if (mode === "probed") await yieldToLoop(scheduler);
    else this.#obstacle = await locks.acquire(slots, mode === "ordered");
    group.scripts.allLockedSinceMs = mode === "all" ? scripts.clock.monotonicMs() : Infinity;
    if (this.#obstacle === null && mode !== "probed") failpoints.reached?.("txn.locked");
    this.#pin();
    for (let wrongProbes = 0; this.#mayContinue();) {
      if (this.#budget.isExhausted) {
        group.onBudgetExhausted();
        this.#budget.renew();
      }
      if (group.scripts.usesThread && this.#plan.isShared) return MUST_RUN_ALONE;
      const { killed } = group.scripts;
      const run = new TxnRun(this.#host, locks, this.#plan, this.#pinned, this.#budget);
      run.defersGuesses = group.scripts.awaitsReplies && this.#trustsCopies;
      const results = await this.#drive(run);
      run.endDeferrals();
      if (run.guessedShards.length > 0 && !(await this.#verify(run))) {
        // Without locks, other clients can change the data so that the guesses are never right.
        if (locks.participants.size === 0 && ++wrongProbes === WRONG_PROBES_MAX)
          await this.#extend(new Set(slots));
        continue;
      }
      if (run.needsAll) return TxnStatus.needsAllSlots;
      for (const slot of slots) if (!locks.has(slot)) run.unlocked.add(slot);
      if (run.unlocked.size > 0) await this.#extend(run.unlocked);
      else if (run.isIncomplete) await yieldToLoop(scheduler);
      const isProbe = run.unlocked.size > 0 && !injectedBugs.probeCommitted;
      if (isProbe || run.isIncomplete || !this.#mayContinue()) continue;
      const aheadMs = this.#reachedAtMs - scripts.clock.monotonicMs();
      if (aheadMs > 0) await sleep(scheduler, aheadMs);
      // The script may have been killed after this run had ended.
      if (group.scripts.killed === killed) return { run, results };
    }
    return this.#obstacle!;
  }

  /** Prevents elections while a run with many calls is repeated, sent or verified. */
  #expectWork({ callCount }: TxnRun): void {
    expectCommands(this.#coordinator.replica.state.context, callCount);
  }

  #mayContinue(): boolean {
    if (!this.#host.isLeading()) this.#obstacle ??= TxnStatus.finished;
    return this.#obstacle === null;
  }

  /** Runs the operations. No tentative write stays open while they pause. */
  async #drive(run: TxnRun): Promise<OperationResult[]> {
    const { pacer, scripts } = this.#host;
    const steps = this.#plan.group.run(run);
    for (let areRight = true; ;) {
      while (pacer.pause !== null) await pacer.pause;
      const startMs = scripts.clock.monotonicMs();
      this.#expectWork(run);
      let step;
      try {
        step = steps.next(areRight);
        if (injectedBugs.evaluationOpenAcrossAwait) await yieldToLoop(this.#host.scheduler);
      } finally {
        run.close();
      }
      pacer.onRan(scripts.clock.monotonicMs() - startMs);
      if (step.done === true) return step.value;
      if (step.value !== "verify") await step.value;
      else areRight = (await this.#continueOnCopies(run)) || (await this.#verify(run));
      run.isIncomplete ||= !this.#mayContinue();
    }
  }

  /**
   * Copies the values of a waiting script's call if it depends on many writes, which a replica
   * would repeat for each reply. Returns whether the script can repeat its call without a
   * verification.
   */
  async #continueOnCopies(run: TxnRun): Promise<boolean> {
    if (!run.defersGuesses) return false;
    // A local replica repeats writes too. The next run copies its values.
    for (const { isLocal, hasRepeatedMuch, terms } of this.#budget.isExhausted ? run.shards : []) {
      if (!isLocal || !hasRepeatedMuch) continue;
      this.#plan.replies.distrusted.add(terms.shard);
      run.isIncomplete = true;
    }
    const shards = run.guessedShards;
    if (shards.some(({ guessed }) => guessed[0]!.position < run.undoneFrom)) return false;
    const deep = shards.filter(({ guessed }) => guessed.some(({ depth }) => depth > DEPTH_MAX));
    const bytes = Math.min(
      this.#budget.copiedBytesMax,
      this.#plan.replies.roomForCopies / deep.length,
    );
    const copied = await Promise.all(
      deep.map((shard) => this.#copy(run, shard, shard.guessed, bytes)),
    );
    if (!copied.includes(true)) return false;
    run.dropUndoneGuesses();
    return true;
  }

  /** Has the leaders evaluate the guessed calls. Returns whether all guesses were right. */
  async #verify(run: TxnRun): Promise<boolean> {
    if (!this.#mayContinue()) return false;
    this.#expectWork(run);
    const guesses = run.guessedShards.map((shard) => ({ shard, calls: [...shard.guessed] }));
    const hasDeferred = run.defersGuesses && guesses.some(({ shard }) => shard.hasCompleteCopies);
    const replies = await Promise.all(
      guesses.map(({ shard }) => this.#evaluate(shard, shard.requestedCalls())),
    );
    failpoints.reached?.("txn.evaluated");
    this.#expectWork(run);
    if (!this.#mayContinue()) return false;
    const areRight = run.verify(replies.flat());
    if (run.hasGuessedWrong && hasDeferred) this.#trustsCopies = false;
    if (!areRight && this.#budget.wantsCopies) {
      const bytes = Math.min(
        this.#budget.beginCopy(),
        this.#plan.replies.roomForCopies / guesses.length,
      );
      const copied = guesses.map(({ shard, calls }) => this.#copy(run, shard, calls, bytes));
      if ((await Promise.all(copied)).includes(true)) this.#budget.onCopied();
    }
    return areRight && this.#mayContinue();
  }

  /** Sends calls to a shard's leader. Returns no reply if the attempt has met an obstacle. */
  async #evaluate(
    { terms }: ShardRun,
    calls: readonly RequestedCall[],
  ): Promise<EvaluationReply[]> {
    this.#budget.spend(calls.length);
    const args = evaluateArguments({ ...terms, calls });
    const outcome = await this.#host.port.run(terms.shard, evaluateCommand, args);
    const bytes = bytesOf(outcome);
    if (bytes === null) this.#obstacle ??= obstacleOf(terms.shard, outcome);
    return bytes === null ? [] : [readEvaluations(bytes)];
  }

  /**
   * Copies the values that guessed calls have used after a write. A leader keeps no state, so it
   * would have to repeat all those writes for each further reply. Returns whether it has copied
   * any.
   */
  async #copy(run: TxnRun, shard: ShardRun, guessed: ShardCall[], bytes: number): Promise<boolean> {
    const dependent = guessed.filter(({ after }) => after.length > 0);
    if (dependent.length === 0) return false;
    const [copies, exports] = run.exportsFor(shard, dependent, bytes);
    const [reply] = exports.length === 0 ? [] : await this.#evaluate(shard, exports);
    if (reply === undefined) return false;
    const copiedBytes = reply.evaluations.reduce((sum, one) => sum + one.reply.length, 0);
    this.#coordinator.replica.state.expectBytes(copiedBytes);
    return copies.load(exports, reply.evaluations);
  }

  async #extend(found: ReadonlySet<number>): Promise<void> {
    const { slots } = this.#plan;
    for (const slot of found) slots.add(slot);
    const isExtension = this.locks.participants.size > 0;
    if (isExtension) this.#extensions++;
    if (this.#extensions > limits.txnExtensionsMax || slots.size > limits.txnLockedSlotsMax)
      this.#obstacle ??= TxnStatus.needsAllSlots;
    if (!this.#mayContinue()) return;
    if (isExtension) this.#host.counts.extensions++;
    this.#obstacle = await this.locks.acquire(found, false);
    failpoints.reached?.("txn.extended");
    this.#pin();
  }

  /**
   * Pins a time that is not before any lock. A key that is named after the time changes with it, so
   * from the second extension on, the time is pinned far enough ahead to outlast the next one.
   */
  #pin(): void {
    const { replies, group } = this.#plan;
    const lockTimes = [...this.locks.byShard.values()].map(({ timeMs }) => timeMs);
    if (lockTimes.length === 0) lockTimes.push(this.#coordinator.replica.state.timeMs);
    const neededMs = Math.min(
      injectedBugs.txnTimeBeforeLock ? Math.min(...lockTimes) : Math.max(...lockTimes),
      this.#coordinator.replica.clock.acceptedMsMax,
    );
    replies.invalidate();
    group.scripts.awaitsReplies = false;
    this.#budget = new WorkBudget(this.#host.counts, this.#meter);
    if (this.#pinned.timeMs >= neededMs) return;
    // A lead that was too short must grow, even if it has missed by very little.
    const wantedMs = 4 * this.#leadMs + 2 * (neededMs - this.#pinned.timeMs);
    const leadMs = (this.#leadMs = this.#extensions < 2 ? 0 : Math.min(wantedMs, LEAD_MS_MAX));
    this.#pinned = { ...this.#pinned, timeMs: neededMs + leadMs };
    this.#reachedAtMs = this.#host.scripts.clock.monotonicMs() + leadMs;
  }
}
