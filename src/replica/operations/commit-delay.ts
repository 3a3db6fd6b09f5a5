// The adaptive group commit delay for slow disks. Clients that wait for each reply otherwise form
// two groups that take turns, so that each write waits for two syncs. See decision 0062.
import { failpoints } from "../../base/failpoints.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Batch } from "./batch.ts";

/** With faster syncs, the event loop writes the WAL itself, and the clients form one group. */
const SYNC_MS_MIN = 1;
/** The weight of the latest batch in the moving averages. */
const LATEST_WEIGHT = 1 / 16;
/** Batches are delayed if one round of all clients would take less than this many syncs. */
const ROUND_SYNCS_MAX = 1.8;
/** A delay earns one credit if the clients return, and costs this many if they do not. */
const TIMEOUT_COST = 2;
const CREDITS_MAX = 16;
/** The number of batches without a delay after the credits have run out. */
const PAUSE_BATCHES = 256;

function averaged(average: number, latest: number): number {
  return average + (latest - average) * LATEST_WEIGHT;
}

/**
 * Measures how soon a leader's answered writes are followed by new ones. Measuring needs no delay,
 * so clients that send at their own pace do not pay for it.
 */
export class CommitDelay {
  readonly #clock: Clock;
  /** The moving averages for one batch. `#quorumMs` is the time from its sync to its commit. */
  #syncMs = 0;
  #quorumMs = 0;
  #returnMs = 0;
  #returnedWrites = 0;
  #concurrentWrites = 0;
  /** The writes that were last answered, and how many of them have no successor yet. */
  #answered = 0;
  #awaited = 0;
  #answeredMs = 0;
  #proposedMs = 0;
  /** Whether the next batch may be delayed. */
  isWorthwhile = false;
  #isDelaying = false;
  #credits = 0;
  #pausedBatches = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  onWrite(): void {
    if (this.#awaited > 0 && --this.#awaited === 0) this.#endSample(this.#clock.monotonicMs());
  }

  onProposed(nowMs: number): void {
    if (this.#isDelaying) this.#judge(nowMs < this.#deadlineMs());
    else if (this.#pausedBatches > 0) this.#pausedBatches--;
    this.#proposedMs = nowMs;
  }

  /** @param isShared Other shards use the WAL too, so a delayed batch could miss its turn. */
  onSynced(syncMs: number, isShared: boolean): void {
    // A stall of the disk or the process must not distort the average for long.
    const countedMs = Math.min(syncMs, 2 * Math.max(this.#syncMs, SYNC_MS_MIN));
    this.#syncMs = averaged(this.#syncMs, isShared ? 0 : countedMs);
  }

  /** @param otherWrites The number of writes that are still unanswered. */
  onAnswered({ loggedCount, durableMs, committedMs }: Batch, otherWrites: number): void {
    if (this.#awaited > 0) this.#endSample(committedMs);
    this.isWorthwhile = false;
    if (this.#syncMs < SYNC_MS_MIN) return;
    const quorumMs = durableMs === 0 ? 0 : committedMs - durableMs;
    this.#quorumMs = averaged(this.#quorumMs, Math.min(quorumMs, this.#syncMs));
    this.#concurrentWrites = averaged(this.#concurrentWrites, loggedCount + otherWrites);
    this.#answered = loggedCount;
    this.#awaited = loggedCount;
    this.#answeredMs = committedMs;
    if (this.#returnedWrites === 0 || this.#pausedBatches > 0) return;
    const allReturnMs = (this.#returnMs / this.#returnedWrites) * this.#concurrentWrites;
    const roundMs = this.#syncMs + this.#quorumMs + allReturnMs;
    this.isWorthwhile = roundMs < ROUND_SYNCS_MAX * this.#syncMs;
  }

  /** Returns how much longer the open batch should wait for the clients of earlier batches. */
  remainingMs(hasProposed: boolean, nowMs: number): number {
    if (!this.isWorthwhile || (!hasProposed && this.#awaited === 0)) return 0;
    const remainingMs = this.#deadlineMs() - nowMs;
    if (remainingMs <= 0) return 0;
    failpoints.reached?.("batch.awaitsClients");
    this.#isDelaying = true;
    return remainingMs;
  }

  /** Waiting for longer than a second sync would take cannot pay off. */
  #deadlineMs(): number {
    return this.#proposedMs + this.#syncMs + Math.min(this.#syncMs, limits.commitDelayMsMax);
  }

  #endSample(nowMs: number): void {
    const tookMs = nowMs - this.#answeredMs;
    this.#returnMs = averaged(this.#returnMs, Math.min(tookMs, 2 * this.#syncMs));
    this.#returnedWrites = averaged(this.#returnedWrites, this.#answered - this.#awaited);
    this.#awaited = 0;
  }

  /** The averages can mislead, for example if one client sends pipelines of varying length. */
  #judge(haveReturned: boolean): void {
    this.#isDelaying = false;
    this.#credits = Math.min(CREDITS_MAX, this.#credits + (haveReturned ? 1 : -TIMEOUT_COST));
    if (this.#credits >= -TIMEOUT_COST) return;
    this.#credits = 0;
    this.#pausedBatches = PAUSE_BATCHES;
    this.isWorthwhile = false;
  }
}
