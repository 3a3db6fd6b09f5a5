// The leader's shard clock, which determines when keys expire. It is never behind the applied
// entries, and reads never see a key expire beyond the upper bound that those have replicated.
import { strict } from "../base/invariant.ts";
import { failpoints } from "../base/failpoints.ts";
import { injectedBugs } from "../base/injected-bugs.ts";
import { type Clock, type ClockReading, readClock } from "../platform/clock.ts";
import type { EntryHeader } from "./apply/entry-header.ts";
import { limits } from "../base/limits/limits.ts";

/**
 * How far an entry's upper bound is ahead of the leader's local clock. After that time, reads need
 * a new entry to advance.
 */
export const HEADROOM_MS = 1_000;
/**
 * The minimum distance from an entry's time to its upper bound, if the shard clock is far ahead.
 */
export const HEADROOM_MS_MIN = 200;
/** A read requests a new upper bound when only this fraction of an entry's headroom is left. */
const HEADROOM_MARGIN = 0.4;
/** The fraction by which the shard clock runs slower while it is ahead of the local clock. */
const SLEW = 0.1;

/** The part of the state machine that the clock depends on. */
interface AppliedClockState {
  readonly appliedIndex: number;
  readonly timeMs: number;
  readonly upperBoundMs: number;
  /** Whether any key or element has a TTL. */
  readonly holdsExpiries: boolean;
  /** No key or element expires before this time. It can be far too low. */
  readonly earliestExpiryMs: number;
}

/**
 * The wall time at construction plus the monotonic time since, but never less than the time of an
 * applied entry.
 *
 * While entries are in flight, reads do not go beyond the time of the oldest one. They see the
 * state before that entry, and a key that expires later must still exist when the entry is applied.
 *
 * A key that a read has seen as expired stays expired after a failover. The leader reads at
 * min(clock, upper bound), and the next leader starts at the upper bound. Its shard clock then runs
 * 10% slower until its local clock has caught up. The further ahead it is, the less headroom its
 * entries get, because otherwise each change of leader would add a second.
 *
 * Reads may pass the upper bound until just before the earliest expiration, because they find the
 * same keys at all of these times. An idle shard therefore needs no entries.
 */
export class ShardClock {
  readonly #clock: Clock;
  readonly #state: () => AppliedClockState;
  readonly #offsetMs: number;
  #floorMs = 0;
  #upperBoundMs = 0;
  /**
   * The index of the last proposal, and the time of the first one since all entries were applied.
   */
  #lastIndex = 0;
  #inFlightMs = 0;
  /** An entry has been stamped but not proposed yet, and reads may run in between. */
  #isFrozen = false;
  /**
   * The lead of the shard clock over the local clock, and the local time, when leadership began.
   */
  #aheadMs = 0;
  #leaderSinceMs = 0;
  /** Reads are close to the upper bound, so an entry should be proposed to raise it. */
  needsClockEntry = false;
  /** On a standby, an expired key can reappear anyway, so reads may pass the upper bound. */
  isStandby: () => boolean = () => false;
  /** The last result of `peekMs` was close to the upper bound, and no entry is raising that. */
  #isNearBound = false;
  /** The latest time at which nothing is known to have expired, in the state at this index. */
  readonly #unexpired = { index: -1, ms: 0 };

  /** @param state Returns the applied state. It is a function because a snapshot can replace it. */
  constructor(
    clock: Clock,
    state: () => AppliedClockState,
    start: ClockReading = readClock(clock),
  ) {
    this.#clock = clock;
    this.#state = state;
    this.#offsetMs = start.wallMs - start.monotonicMs;
  }

  /**
   * Called when this node becomes leader. Continues from the latest time at which an earlier leader
   * may have served a read.
   */
  becomeLeader(): void {
    failpoints.reached?.("serve.clockSet");
    const applied = this.#state();
    const mayBeSeen = applied.holdsExpiries && !injectedBugs.clockUpperBoundIgnored;
    const upperBoundMs = mayBeSeen ? applied.upperBoundMs : 0;
    this.#floorMs = Math.max(applied.timeMs, upperBoundMs, this.#floorMs);
    this.#upperBoundMs = 0;
    this.#lastIndex = 0;
    this.#isNearBound = false;
    this.needsClockEntry = false;
    this.#isFrozen = false;
    this.#leaderSinceMs = this.#localMs();
    this.#aheadMs = this.#floorMs - this.#leaderSinceMs;
  }

  /** Returns the time of the shard clock, in whole Unix ms. */
  nowMs(): number {
    const localMs = this.#localMs();
    const slewMs = Math.ceil((localMs - this.#leaderSinceMs) * SLEW);
    return Math.max(localMs, localMs + this.#aheadMs - slewMs, this.#floorMs, this.#state().timeMs);
  }

  /**
   * Returns the shard clock without the jumps to the upper bound that new leaders make, which add
   * up. Use it for events that must not happen early, such as the release of delayed entries. A
   * greater lead is taken to mean that the local clock is behind.
   */
  passedMs(): number {
    return Math.max(this.#localMs(), this.nowMs() - limits.otherShardAheadMsMax);
  }

  /** The latest time that is accepted from other shards, so that one wrong clock cannot spread. */
  get acceptedMsMax(): number {
    return this.#localMs() + limits.otherShardAheadMsMax;
  }

  #localMs(): number {
    return Math.floor(this.#clock.monotonicMs() + this.#offsetMs);
  }

  /** Returns `timeMs`, or an earlier time if a key of the applied state may expire by then. */
  #beforeExpiry(timeMs: number): number {
    const applied = this.#state();
    const known = this.#unexpired;
    if (known.index !== applied.appliedIndex) known.ms = 0;
    known.index = applied.appliedIndex;
    if (known.ms < timeMs) known.ms = Math.max(known.ms, applied.earliestExpiryMs - 1);
    return Math.min(timeMs, known.ms);
  }

  /** Whether a key may expire within `ms`. The default is the time allowed for a clock entry. */
  isExpiryNear(ms: number = HEADROOM_MS * HEADROOM_MARGIN): boolean {
    const untilMs = this.nowMs() + ms;
    return this.#beforeExpiry(untilMs) < untilMs;
  }

  /** Whether reads would miss an expiration without the requested entry. */
  get isEntryUrgent(): boolean {
    return this.isExpiryNear() && !this.isStandby();
  }

  /** Whether reads would soon lag behind the shard clock. If so, it requests an entry. */
  lags(): boolean {
    const { holdsExpiries, upperBoundMs, timeMs } = this.#state();
    const lags =
      holdsExpiries && this.nowMs() > Math.max(upperBoundMs, timeMs) && this.isExpiryNear();
    if (lags) this.needsClockEntry = true;
    return lags;
  }

  /** Returns the time at which a read on the leader runs, and requests an entry if one is due. */
  readMs(): number {
    const timeMs = this.peekMs();
    this.onRead();
    return timeMs;
  }

  /** Like {@link readMs}, but requests no entry. Call `onRead` if a read uses the result. */
  peekMs(): number {
    const applied = this.#state();
    this.#isNearBound = false;
    if (!applied.holdsExpiries) return this.nowMs();
    const isIdle = this.#lastIndex <= applied.appliedIndex && !this.#isFrozen;
    const nowMs = isIdle ? this.nowMs() : Math.max(this.#inFlightMs, applied.timeMs);
    const upperBoundMs = Math.max(applied.upperBoundMs, applied.timeMs);
    // No entry has more headroom than this, so most reads avoid a second call to the clock.
    if (nowMs <= upperBoundMs - HEADROOM_MS * HEADROOM_MARGIN) return nowMs;
    const isNear = nowMs > upperBoundMs - this.#headroomMs(nowMs) * HEADROOM_MARGIN;
    this.#isNearBound = isNear && this.#upperBoundMs <= applied.upperBoundMs;
    if (nowMs <= upperBoundMs || this.isStandby()) return nowMs;
    return Math.max(upperBoundMs, this.#beforeExpiry(nowMs));
  }

  /**
   * Requests an entry if the last `peekMs` was close to the upper bound, so that the next leader
   * reports no longer TTLs. Returns whether it did.
   */
  onRead(): boolean {
    if (this.#isNearBound) this.needsClockEntry = true;
    return this.#isNearBound;
  }

  /**
   * Returns the time for stale reads on any replica. They find the keys that existed at the last
   * applied entry, but TTLs keep counting down after its upper bound has passed.
   */
  staleMs(): number {
    const { holdsExpiries, timeMs, upperBoundMs } = this.#state();
    if (!holdsExpiries) return timeMs;
    const nowMs = this.nowMs();
    return nowMs <= upperBoundMs ? timeMs : Math.max(timeMs, this.#beforeExpiry(nowMs));
  }

  /**
   * Sets the time and the upper bound of a new entry. Call `proposed` once it is in the Raft log.
   */
  stamp(header: EntryHeader): void {
    const nowMs = this.nowMs();
    if (this.#lastIndex <= this.#state().appliedIndex) this.#inFlightMs = nowMs;
    strict.invariant?.(nowMs >= this.#floorMs, "the time of entries never decreases");
    this.#floorMs = nowMs;
    header.timeMs = nowMs;
    header.upperBoundMs = nowMs + this.#headroomMs(nowMs);
    this.#upperBoundMs = header.upperBoundMs;
    this.#isNearBound = false;
    this.needsClockEntry = false;
  }

  /**
   * Keeps reads at the time of the last stamped entry, which takes long to build, until `proposed`
   * or `unfreeze` is called. No other entry may be in flight.
   */
  freeze(): void {
    strict.invariant?.(
      this.#lastIndex <= this.#state().appliedIndex,
      "no entry is in flight when the clock freezes",
    );
    this.#isFrozen = true;
  }

  unfreeze(): void {
    this.#isFrozen = false;
  }

  /** Reports that the last stamped entry will not be proposed, and so raises no upper bound. */
  discardStamp(): void {
    this.#isFrozen = false;
    this.#upperBoundMs = 0;
  }

  /** Reports that the last stamped entry has been proposed at `index`. */
  proposed(index: number): void {
    this.#isFrozen = false;
    this.#lastIndex = index;
  }

  /** Returns the distance from a new entry's time to its upper bound. */
  #headroomMs(nowMs: number): number {
    const aheadMs = nowMs - this.#localMs();
    return Math.max(HEADROOM_MS - aheadMs, HEADROOM_MS_MIN);
  }
}
