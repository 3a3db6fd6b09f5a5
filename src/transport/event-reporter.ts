// Reports problems with peer connections, with a rate limit so that they cannot flood the log.
import type { LinkKind, RejectionReason } from "./handshake-format.ts";
import type { NodeId } from "./peer-message.ts";

/**
 * The kinds of events. They appear in the server log, so their names are fixed.
 *
 * - `refused`: a handshake failed on this side.
 * - `isRejectedByPeer`: the other side rejected the handshake and sent a reason.
 * - `badFrame`: an authenticated peer sent an invalid frame and was disconnected.
 * - `silent`: a connection made no progress in either direction for too long.
 * - `unreachable`: a connection attempt failed. It is reported once per outage.
 * - `replaced`: a node reconnected while its previous connection was still open.
 */
export type TransportEventKind =
  | "refused"
  | "refusedByPeer"
  | "badFrame"
  | "silent"
  | "unreachable"
  | "replaced";

/** An event for the server log. It contains no secrets and no arbitrary bytes from the peer. */
export interface TransportEvent {
  readonly kind: TransportEventKind;
  /** "in" if this node accepted the connection, "out" if this node opened it. */
  readonly direction: "in" | "out";
  readonly remote: string;
  /** 0 if unknown. Before authentication, it is the expected ID or the ID that the peer claims. */
  readonly nodeId: NodeId;
  /** Null if the kind of connection is not known yet. */
  readonly link: LinkKind | null;
  /** A description for the operator. */
  readonly reason: string;
  /** The reason code of a failed handshake. It appears in the server log, so its name is fixed. */
  readonly refusal?: RejectionReason;
  /** The number of events of this kind that were suppressed since the previous report. */
  readonly suppressed: number;
}

interface ReportBudget {
  remaining: number;
  suppressed: number;
}

/** A token bucket for each kind of event: it allows a burst, and then one event per tick. */
export class EventReporter {
  readonly #report: (event: TransportEvent) => void;
  readonly #burst: number;
  readonly #budgets = new Map<TransportEventKind, ReportBudget>();

  constructor(report: (event: TransportEvent) => void, burst: number) {
    this.#report = report;
    this.#burst = burst;
  }

  report(event: Omit<TransportEvent, "suppressed">): void {
    const budget = this.#budgets.getOrInsert(event.kind, { remaining: this.#burst, suppressed: 0 });
    if (budget.remaining === 0) {
      budget.suppressed++;
      return;
    }
    budget.remaining--;
    const suppressed = budget.suppressed;
    budget.suppressed = 0;
    this.#report({ ...event, suppressed });
  }

  /** Allows one more event of each kind, up to the burst size. */
  tick(): void {
    for (const budget of this.#budgets.values()) {
      if (budget.remaining < this.#burst) budget.remaining++;
    }
  }
}
