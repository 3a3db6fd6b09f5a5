// Keeps expected handshake rejections out of the server log. During a join or a restart, a node
// briefly has no cluster ID, so it rejects connections from members as if they belonged to another
// cluster.
import type { Clock } from "../../platform/clock.ts";
import type { TransportEvent } from "../../transport/event-reporter.ts";

/** A joining node receives its identity within this time. Later rejections are logged. */
const JOIN_MS_MAX = 10_000;

/** Distinguishes temporary "wrong cluster" rejections from persistent ones. */
export class JoinRejectionFilter {
  readonly #clock: Clock;
  /** The time of the first "wrong cluster" rejection from each address. */
  readonly #firstRejectedMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Resets the grace periods when a peer connects, because its next restart causes the same
   * rejections again.
   */
  onPeerUp(): void {
    this.#firstRejectedMs.clear();
  }

  /** Whether a join or restart in progress can explain the event, so that it need not be logged. */
  isExpected({ kind, refusal, remote }: TransportEvent, isMember: boolean): boolean {
    if (refusal !== "cluster") return false;
    if (!isMember) return true;
    if (kind !== "refusedByPeer") return false;
    const nowMs = this.#clock.monotonicMs();
    return nowMs - this.#firstRejectedMs.getOrInsert(remote, nowMs) < JOIN_MS_MAX;
  }
}
