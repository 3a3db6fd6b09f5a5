// Estimates the system clocks of the peers from their heartbeats, which are delayed by an unknown
// time.
import type { Clock } from "../platform/clock.ts";
import { ADOPTED_OFFSET_MS_MIN, CLOCK_OFFSET_MS_MAX } from "../replica/cluster-clock.ts";
import { StallWatch } from "./stall-watch.ts";

/** A heartbeat that is older than this no longer counts for clocks, limits and statistics. */
export const FRESH_MS = 5_000;
/** A peer's clock counts as behind only if this many heartbeats in a row show it. */
const SAMPLES = 5;

/**
 * An origin is a system clock minus the local monotonic clock. Unlike an offset, it stays valid
 * when the local system clock steps.
 */
interface PeerClock {
  readonly atMs: number;
  /** The peer's host, or null if it shares the host and so the clock of this node. */
  readonly host: string | null;
  /** The best estimate of the peer's origin. */
  readonly originMs: number;
  /** The origins that its last few heartbeats showed, each capped at this node's origin. */
  readonly samples: readonly number[];
  /** The peer's time in its last heartbeat, minus the local system clock on arrival. */
  readonly apparentMs: number;
  /** Whether its last heartbeat agrees with the estimate, which can be from an earlier one. */
  readonly isCurrent: boolean;
}

/** All offsets are a peer's system clock minus that of this node. */
export class PeerClocks {
  readonly stalls: StallWatch = new StallWatch();
  readonly #system: Clock;
  readonly #peers = new Map<number, PeerClock>();

  constructor(system: Clock) {
    this.#system = system;
  }

  /**
   * Records the time in a heartbeat. Returns true if the clock was unknown or has jumped.
   *
   * @param correctionMs The offset of the time that this node uses.
   */
  record(id: number, host: string | null, wallMs: number, correctionMs: number): boolean {
    const [atMs, ownWallMs] = [this.#system.monotonicMs(), this.#system.wallMs()];
    const [ownMs, apparentMs] = [ownWallMs - atMs, wallMs - ownWallMs];
    const known = this.#peers.get(id);
    // A heartbeat that was queued while this node stalled makes the peer's clock appear to be
    // behind, by up to the length of the stall. Within that range, the last estimate is the best.
    const leastMs = wallMs - atMs;
    const mostMs = leastMs + this.stalls.waitedMsMax(atMs);
    const sampleMs = Math.min(Math.max(known?.originMs ?? ownMs, leastMs), mostMs);
    // On an overloaded machine, a heartbeat is also delayed in its sender and in queues. As in NTP,
    // the least delayed of the recent samples is the best.
    const samples = [...(known?.samples ?? []), Math.min(sampleMs, ownMs)].slice(-SAMPLES);
    const originMs = Math.max(sampleMs, Math.min(ownMs, Math.max(...samples)));
    const isCurrent = originMs - sampleMs <= CLOCK_OFFSET_MS_MAX;
    if (known !== undefined && originMs - known.originMs > ADOPTED_OFFSET_MS_MIN)
      this.forgetAheadOf(correctionMs);
    this.#peers.set(id, { atMs, host, originMs, samples, apparentMs, isCurrent });
    if (known === undefined || known.atMs === -Infinity) return true;
    return Math.abs(apparentMs - known.apparentMs) > CLOCK_OFFSET_MS_MAX;
  }

  /**
   * Expires the clocks that are far ahead of this offset. Call it when a clock jumps forward,
   * because a clock that has been corrected since its heartbeat must not form a majority with it.
   */
  forgetAheadOf(offsetMs: number): void {
    for (const [id, peer] of this.#peers) {
      const isAhead = this.offsetMsOf(id) - offsetMs > ADOPTED_OFFSET_MS_MIN;
      if (isAhead) this.#peers.set(id, { ...peer, atMs: -Infinity });
    }
  }

  /** Returns the offset of a peer that has sent a heartbeat. */
  offsetMsOf(id: number): number {
    return this.#peers.get(id)!.originMs - this.#system.wallMs() + this.#system.monotonicMs();
  }

  /** Whether a peer's last heartbeat is evidence for its offset, and is from another host. */
  hasShownOffset(id: number): boolean {
    const { host, isCurrent } = this.#peers.get(id)!;
    return host !== null && isCurrent;
  }

  /** Returns one offset for each other host that has sent a heartbeat recently. */
  offsetsMs(): number[] {
    if (this.#peers.size === 0) return [];
    const nowMs = this.#system.monotonicMs();
    const ownMs = this.#system.wallMs() - nowMs;
    const newest = new Map<string, PeerClock>();
    for (const peer of this.#peers.values()) {
      if (peer.host === null || nowMs - peer.atMs >= FRESH_MS) continue;
      if (peer.atMs >= (newest.get(peer.host)?.atMs ?? 0)) newest.set(peer.host, peer);
    }
    return Array.from(newest.values(), ({ originMs }) => originMs - ownMs);
  }

  /** Returns the median offset, including this node's, or null with fewer than three clocks. */
  medianMs(): number | null {
    const offsets = [0, ...this.offsetsMs()].sort((left, right) => left - right);
    // With only two clocks, it is impossible to determine which one is wrong.
    if (offsets.length < 3) return null;
    return (offsets[(offsets.length - 1) >> 1]! + offsets[offsets.length >> 1]!) / 2;
  }
}
