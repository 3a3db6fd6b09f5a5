// The wall clock of a node. It is the system clock, unless the peers' clocks show that one to be
// wrong. It also detects suspends of the host. See docs/internals/clocks.md.
import { injectedBugs } from "../base/injected-bugs.ts";
import { limits } from "../base/limits/limits.ts";
import type { Clock } from "../platform/clock.ts";

/** Two clocks agree if they differ by at most this much. */
export const CLOCK_OFFSET_MS_MAX = 1_000;
/** The smallest step of the system clock that is detected. Leases allow for smaller ones. */
const STEP_MS_MIN = 20;
/** The peers' time replaces a time that is further from it than this. */
export const ADOPTED_OFFSET_MS_MIN: number = 2 * CLOCK_OFFSET_MS_MAX;
/** How long a confirmed time is kept against the peers, whose heartbeats may only be delayed. */
const DOUBT_MS = 5_000;
/** Heartbeats can be delayed by this much for longer, so they never set a confirmed time back. */
const DELAY_MS_MAX = 10_000;
/** This long after a step, a heartbeat ends the wait, because those from before it have expired. */
const SETTLING_MS_MAX = DOUBT_MS + 500;

/** The evidence by which a {@link ClusterClock} judges the system clock. */
export interface ClockWitnesses {
  /** Returns the system clock of each other responsive host, minus that of this node. */
  offsetsMs(): readonly number[];
  /** Ignores the clocks that are far ahead of this offset until they are reported again. */
  forgetAheadOf(offsetMs: number): void;
  /** Whether all voters are on this host, which must then do without other clocks. */
  isAlone(): boolean;
  /** Returns the latest time of an applied entry. */
  loggedMs(): number;
  /** Called after a large step of the system clock. */
  onStep(stepMs: number): void;
}

/** Whether two clocks with this offset agree. */
function agrees(offsetMs: number): boolean {
  return Math.abs(offsetMs) <= CLOCK_OFFSET_MS_MAX;
}

/** Whether at least two clocks are near the median. */
function hasSupport(medianMs: number, offsets: readonly number[]): boolean {
  return offsets.filter((each) => Math.abs(each - medianMs) <= ADOPTED_OFFSET_MS_MIN).length > 1;
}

const NO_WITNESSES: ClockWitnesses = {
  offsetsMs: () => [],
  forgetAheadOf: () => {},
  isAlone: () => false,
  loggedMs: () => 0,
  onStep: () => {},
};

/**
 * After a step of the system clock that no majority of the clocks has made, the time continues by
 * the monotonic clock. One wrong clock therefore cannot expire keys.
 */
export class ClusterClock implements Clock {
  readonly system: Clock;
  readonly monotonicMs: () => number;
  witnesses: ClockWitnesses = NO_WITNESSES;
  /** What this clock adds to the system clock. It is 0 unless that clock is wrong. */
  correctionMs = 0;
  /** The time may be about to jump, because no peer has reported since the start or a step. */
  isSettling = true;
  /** The time is that of a majority of the known clocks. */
  isAgreed = false;
  /** The number of large steps. Peers echo it to show that a heartbeat is from after them. */
  stepCount = 0;
  #wasAgreed = false;
  /** It was agreed with another host, and not only because this one was alone. */
  #wasWitnessed = false;
  #doubtedSinceMs = Infinity;
  /** The monotonic time since which no other clock has been near the median. */
  #loneSinceMs = Infinity;
  /** The monotonic time of a large step that no peer has shown to be wrong yet. */
  #steppedAtMs = -Infinity;
  /** The system clock at the last check for a step, and its distance from the monotonic clock. */
  #checkedMs: number;
  #originMs: number;
  /** The monotonic time of the last possible suspend, and the sum of the recent ones. */
  #resumedAtMs = -Infinity;
  #suspendedMs = 0;

  constructor(system: Clock) {
    this.system = system;
    this.monotonicMs = system.monotonicMs.bind(system);
    this.#checkedMs = system.wallMs();
    this.#originMs = this.#checkedMs - system.monotonicMs();
  }

  wallMs(): number {
    const systemMs = this.system.wallMs();
    const passedMs = systemMs - this.#checkedMs;
    if (passedMs >= 0 && passedMs < STEP_MS_MIN) return systemMs + this.correctionMs;
    this.#checkForStep(systemMs);
    return this.#checkedMs + this.correctionMs;
  }

  /**
   * A forward step counts as a suspend, because the two cannot be told apart. So does a large step
   * back, because the clock may have been set while the host was suspended.
   */
  suspendedMsSince(monotonicMs: number): number {
    this.wallMs();
    return monotonicMs > this.#resumedAtMs || injectedBugs.suspendIgnored ? 0 : this.#suspendedMs;
  }

  /** Follows a deliberate change of the system clock, which is neither a fault nor a suspend. */
  acceptSystemTime(): void {
    this.#checkedMs = this.system.wallMs();
    this.#originMs = this.#checkedMs - this.system.monotonicMs();
  }

  #checkForStep(systemMs: number): void {
    this.#checkedMs = systemMs;
    let nowMs = this.system.monotonicMs();
    // The process may have been descheduled between the two readings.
    if (Math.abs(systemMs - nowMs - this.#originMs) >= STEP_MS_MIN) {
      this.#checkedMs = this.system.wallMs();
      nowMs = this.system.monotonicMs();
    }
    const stepMs = Math.round(this.#checkedMs - nowMs - this.#originMs);
    this.#originMs = this.#checkedMs - nowMs;
    if (Math.abs(stepMs) >= STEP_MS_MIN) this.#onStep(stepMs, nowMs);
  }

  #onStep(stepMs: number, nowMs: number): void {
    if (stepMs > 0 || !agrees(stepMs)) {
      const isRecent = nowMs - this.#resumedAtMs <= limits.resendMsMax;
      this.#suspendedMs = Math.abs(stepMs) + (isRecent ? this.#suspendedMs : 0);
      this.#resumedAtMs = nowMs;
    }
    const wasNear = agrees(this.correctionMs);
    this.correctionMs -= stepMs;
    // Several small steps can add up to a large one.
    const isLarge = !agrees(stepMs) || (wasNear && !agrees(this.correctionMs));
    // A clock that keeps jumping must not keep the node waiting.
    if (isLarge && !this.isSettling) this.#steppedAtMs = nowMs;
    if (isLarge) this.stepCount++;
    if (stepMs > ADOPTED_OFFSET_MS_MIN) this.witnesses.forgetAheadOf(this.correctionMs);
    this.review();
    if (isLarge) this.witnesses.onStep(stepMs);
  }

  /**
   * Called after a heartbeat.
   *
   * @param offsetMs The sender's system clock minus that of this node.
   * @param hasChanged The offset is new or very different.
   * @param heardStepCount The last {@link stepCount} that the sender has received, or -1 if the
   *   sender shares this system clock or the offset is from an earlier heartbeat.
   */
  onHeartbeat(offsetMs: number, hasChanged: boolean, heardStepCount: number): void {
    if (this.isAgreed && this.correctionMs === 0 && !hasChanged) return;
    // Heartbeats from before a step always support the correction, so only a later one counts.
    const confirms = !agrees(offsetMs) && this.#isNear(offsetMs);
    const isLater = heardStepCount === this.stepCount;
    const isOverdue = this.monotonicMs() - this.#steppedAtMs >= SETTLING_MS_MAX;
    if (isLater && (confirms || isOverdue)) this.#steppedAtMs = -Infinity;
    this.review(heardStepCount !== -1);
  }

  /**
   * Decides again which time is right. Call it when the witnesses may have changed.
   *
   * @param hasHeard Whether another host has just reported its clock.
   */
  review(hasHeard = false): void {
    const offsets = [0, ...this.witnesses.offsetsMs()].sort((left, right) => left - right);
    const isUnwitnessed = offsets.length === 1 && !this.witnesses.isAlone();
    const [low, high] = [offsets[(offsets.length - 1) >> 1]!, offsets[offsets.length >> 1]!];
    const isTie = high - low > CLOCK_OFFSET_MS_MAX;
    const medianMs = isTie ? this.#breakTie(low, high) : (low + high) / 2;
    // A wrong clock is the median while an old heartbeat shows a clock that was even more wrong.
    const isLone = !isTie && offsets.length > 1 && !hasSupport(medianMs, offsets);
    this.#loneSinceMs = isLone ? Math.min(this.#loneSinceMs, this.monotonicMs()) : Infinity;
    const isUnclear =
      isUnwitnessed || (isLone && this.monotonicMs() - this.#loneSinceMs < DOUBT_MS);
    const isKept = this.#wasAgreed && (isUnclear || injectedBugs.clockStepIgnored);
    if (isKept) this.#doubtedSinceMs = Infinity;
    else this.#follow(medianMs, hasHeard || offsets.length === 1);
    this.isAgreed = this.#isNear(medianMs) && !isTie && !isUnwitnessed;
    this.#wasAgreed ||= this.isAgreed;
    this.#wasWitnessed ||= this.isAgreed && offsets.length > 1;
    if (this.correctionMs === 0) this.#steppedAtMs = -Infinity;
    // Without a peer, nothing shows whether the step was a suspend, so the wait starts again.
    const isWaiting = this.#steppedAtMs !== -Infinity;
    if (isWaiting && isUnwitnessed) this.#steppedAtMs = this.monotonicMs();
    this.isSettling = this.#wasAgreed ? isWaiting : isUnwitnessed;
  }

  /** Whether a system clock with this offset is near the corrected time. */
  #isNear(offsetMs: number): boolean {
    const behindMs = offsetMs - this.correctionMs;
    // A corrected time is behind if a suspend has coincided with a wrong step.
    const behindMsMax = this.correctionMs === 0 ? ADOPTED_OFFSET_MS_MIN : CLOCK_OFFSET_MS_MAX;
    return behindMs <= behindMsMax && -behindMs <= ADOPTED_OFFSET_MS_MIN;
  }

  /** @param mayEndDoubt False if the median rests only on heartbeats that were already doubted. */
  #follow(medianMs: number, mayEndDoubt: boolean): void {
    const behindMs = medianMs - this.correctionMs;
    const aheadMsMax = this.#wasAgreed ? DELAY_MS_MAX : ADOPTED_OFFSET_MS_MIN;
    const targetMs = agrees(medianMs) ? 0 : Math.round(medianMs);
    // Delayed heartbeats can appear to confirm a system clock that is known to be behind.
    const isConfirmed = this.#wasWitnessed && this.#steppedAtMs === -Infinity;
    const isDoubted = isConfirmed && -behindMs > ADOPTED_OFFSET_MS_MIN;
    if (targetMs === 0 && !isDoubted) this.correctionMs = 0;
    // No delay makes the peers appear to be ahead.
    else if (behindMs > 0 && !this.#isNear(medianMs)) this.correctionMs = targetMs;
    else if (targetMs === 0 || -behindMs > aheadMsMax) {
      const nowMs = this.monotonicMs();
      this.#doubtedSinceMs = Math.min(this.#doubtedSinceMs, nowMs);
      const hasEnded = mayEndDoubt && nowMs - this.#doubtedSinceMs >= DOUBT_MS;
      if (this.#wasWitnessed && !hasEnded) return;
      this.correctionMs = targetMs;
    }
    this.#doubtedSinceMs = Infinity;
  }

  /**
   * Chooses between two clocks that disagree. Without a confirmed time, the earlier one is safer
   * because it deletes no existing key, unless the log shows that it is behind.
   */
  #breakTie(low: number, high: number): number {
    if (this.#wasAgreed) return this.correctionMs <= (low + high) / 2 ? low : high;
    if (this.witnesses.isAlone()) return Math.abs(low) <= Math.abs(high) ? low : high;
    const earliestMs = this.witnesses.loggedMs() - limits.otherShardAheadMsMax;
    const leastMs = earliestMs - this.system.wallMs();
    return low < leastMs && high >= leastMs ? high : low;
  }
}
