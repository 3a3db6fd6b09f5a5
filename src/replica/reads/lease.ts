// Leader leases, measured with the monotonic clock. While its lease is valid, a leader serves
// linearizable reads without contacting other nodes, and voters do not vote for another candidate.
import { limits } from "../../base/limits/limits.ts";
import { failpoints } from "../../base/failpoints.ts";
import { injectedBugs } from "../../base/injected-bugs.ts";
import type { Clock } from "../../platform/clock.ts";
import { type Message, MessageType, VOTE_BY_TRANSFER } from "../../raft/types.ts";

/** The number of heartbeat rounds whose send time is kept. Older ones cannot extend a lease. */
const ROUNDS_KEPT = 256;

/**
 * The lease of one leader in one term.
 *
 * The lease runs from when a heartbeat round was sent, not from when it was acknowledged. A quorum
 * received the round after that instant, and none of those voters votes for another candidate
 * within the election timeout.
 */
export class LeaderLease {
  readonly #durationMs: number;
  readonly #clock: Pick<Clock, "suspendedMsSince">;
  readonly #sentAtMs = new Float64Array(ROUNDS_KEPT);
  readonly #roundOf = new Float64Array(ROUNDS_KEPT).fill(-1);
  #untilMs = Number.NEGATIVE_INFINITY;
  /** When the round that gave the lease was sent. */
  #fromMs = 0;
  #forbidden = false;
  /** The newest round that was sent, until a quorum acknowledges it. Otherwise 0. */
  awaitedRound = 0;

  /**
   * @param electionTimeoutMs The minimum time after which a voter may vote for another candidate.
   */
  constructor(electionTimeoutMs: number, clock: Pick<Clock, "suspendedMsSince"> = {}) {
    this.#clock = clock;
    this.#durationMs = (electionTimeoutMs * limits.leasePercent) / 100;
  }

  /** The monotonic time at which the lease expires. A suspend of the host uses up the lease. */
  get untilMs(): number {
    return this.#untilMs - (this.#clock.suspendedMsSince?.(this.#fromMs) ?? 0);
  }

  /**
   * Clears the lease when the term, role or leader changes. A new round must be acknowledged to
   * renew it.
   */
  reset(): void {
    this.#roundOf.fill(-1);
    this.#untilMs = Number.NEGATIVE_INFINITY;
    this.#forbidden = false;
  }

  /**
   * Disables the lease for the rest of the term. After TimeoutNow, another node may lead at any
   * time.
   */
  forbid(): void {
    if (injectedBugs.leaseKeptAfterTransfer) return;
    if (!this.#forbidden) failpoints.reached?.("lease.forbidden");
    this.#forbidden = true;
    this.#untilMs = Number.NEGATIVE_INFINITY;
  }

  /** Records the time just before a round is first sent. */
  sent(round: number, nowMs: number): void {
    const index = round % ROUNDS_KEPT;
    if (this.#roundOf[index] === round) return;
    this.#roundOf[index] = this.awaitedRound = round;
    this.#sentAtMs[index] = nowMs;
  }

  /** Extends the lease, because a quorum has acknowledged this round or a later one. */
  acknowledged(round: number): void {
    if (round >= this.awaitedRound) this.awaitedRound = 0;
    const index = round % ROUNDS_KEPT;
    if (this.#forbidden || this.#roundOf[index] !== round) return;
    const sentMs = this.#sentAtMs[index]!;
    const fromMs = injectedBugs.leaseFromLatestHeartbeat ? Math.max(...this.#sentAtMs) : sentMs;
    const untilMs = fromMs + this.#durationMs;
    if (untilMs <= this.#untilMs) return;
    this.#untilMs = untilMs;
    this.#fromMs = fromMs;
    failpoints.reached?.("lease.renewed");
  }

  /** Returns the time since the lease expired: 0 if it is valid, `Infinity` if there is none. */
  expiredForMs(nowMs: number): number {
    return Math.max(0, nowMs - this.untilMs);
  }

  isValid(nowMs: number): boolean {
    return nowMs < this.untilMs;
  }
}

/** The voter's side of leases. It refuses to vote while a leader's lease may still be valid. */
export class LeaseGuard {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  #leaderContactMs: number;

  /**
   * @param timeoutMs The minimum election timeout.
   * @param restarted The voter may have acknowledged a lease before it restarted, so it waits for
   *   one timeout before it votes.
   * @param startMs The monotonic time at which that wait begins.
   */
  constructor(
    clock: Clock,
    timeoutMs: number,
    restarted: boolean,
    startMs: number = clock.monotonicMs(),
  ) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    const waits = restarted && !injectedBugs.voteInsideLease;
    this.#leaderContactMs = waits ? startMs : Number.NEGATIVE_INFINITY;
  }

  /** The time since the last message from a leader. */
  get silentMs(): number {
    return this.#clock.monotonicMs() - this.#leaderContactMs;
  }

  /**
   * Whether to ignore a vote request because a lease that this voter acknowledged may still be
   * valid. A leadership transfer is exempt, because the old leader has given up its lease.
   */
  rejects({ type, context }: Message): boolean {
    const isVote = type === MessageType.vote || type === MessageType.preVote;
    if (!isVote || context === VOTE_BY_TRANSFER) return false;
    const isEarly = this.#clock.monotonicMs() - this.#leaderContactMs < this.#timeoutMs;
    if (isEarly) failpoints.reached?.("lease.vote.rejected");
    return isEarly;
  }

  /**
   * Called after the Raft core has processed a message. Records contact with the current leader.
   */
  onMessage({ type, term }: Message, ownTerm: number): void {
    const isFromLeader = type === MessageType.append || type === MessageType.heartbeat;
    if (isFromLeader && term === ownTerm) this.onLeaderContact(this.#clock.monotonicMs());
  }

  /** Records that this voter is about to acknowledge a round of the current leader. */
  onLeaderContact(nowMs: number): void {
    this.#leaderContactMs = nowMs;
  }
}
