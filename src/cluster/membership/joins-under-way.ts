// Refusals between nodes that belong to every join: one has heard before the other that both are
// members now. They are no news for an operator.
import type { Clock } from "../../platform/clock.ts";
import type { TransportEvent } from "../../transport/event-reporter.ts";

/** A node that joins learns within this time that it is a member. */
const JOIN_MS_MAX = 10_000;

/** Tells refusals that pass from those that stay. */
export class JoinsUnderWay {
  readonly #clock: Clock;
  /** When each address first said that it belongs to another cluster, which may be none yet. */
  readonly #refusedMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A member has come up: at its next start it will have no cluster for a moment again. */
  onPeerUp(): void {
    this.#refusedMs.clear();
  }

  /** Whether a join may be all there is to an event. */
  explains({ kind, refusal, remote }: TransportEvent, isMember: boolean): boolean {
    if (refusal !== "cluster") return false;
    if (!isMember) return true;
    if (kind !== "refusedByPeer") return false;
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = this.#refusedMs.get(remote) ?? nowMs;
    this.#refusedMs.set(remote, sinceMs);
    return nowMs - sinceMs < JOIN_MS_MAX;
  }
}
