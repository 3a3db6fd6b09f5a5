// Tells all nodes why a shard has a new leader. A leader announces why it gave up its leadership,
// and a node that was elected without a transfer announces that. No decision depends on this.
import type { Clock } from "../platform/clock.ts";
import type { ElectionNote } from "../raft/types.ts";
import type { Replica } from "../replica/replica.ts";
import type { ElectionReport } from "../transport/generated/messages.ts";

/** A leader change whose cause is not reported within this time has the cause `unknown`. */
export const ELECTION_CAUSE_MS = 15_000;
/** Several heartbeats repeat a cause, because one may be lost. */
const ANNOUNCE_MS = 4_000;

/** The cause of an election, and the node that reported it. */
export interface ReportedCause {
  readonly cause: string;
  readonly from: number;
}

export class ElectionCauses {
  readonly #clock: Clock;
  readonly #nodeId: number;
  readonly #collected = new WeakSet<ElectionNote>();
  readonly #known = new Map<string, ElectionReport & ReportedCause & { readonly atMs: number }>();

  constructor(clock: Clock, nodeId: number) {
    this.#clock = clock;
    this.#nodeId = nodeId;
  }

  /** Returns why the election for a term was held, if a node has reported that recently. */
  find(shard: number, term: number): ReportedCause | undefined {
    return this.#known.get(`${shard} ${term}`);
  }

  /** Records the last election that a local replica caused. */
  collect({ elections: { lastElection }, options: { shard } }: Replica): void {
    if (lastElection === null || this.#collected.has(lastElection)) return;
    this.#collected.add(lastElection);
    this.record(this.#nodeId, [{ shard, ...lastElection }]);
  }

  record(from: number, reports: readonly ElectionReport[]): void {
    for (const { shard, term, cause } of reports) {
      // The winner's report of a timeout shows that an attempted transfer had no effect.
      if (this.find(shard, term)?.cause === "timeout") continue;
      const atMs = this.#clock.monotonicMs();
      this.#known.set(`${shard} ${term}`, { shard, term, cause, from, atMs });
    }
  }

  /** Returns the reports for this node's next heartbeat, and drops those that have expired. */
  announce(shards: Iterable<{ readonly replica: Replica }>): ElectionReport[] {
    for (const { replica } of shards) this.collect(replica);
    const reports: ElectionReport[] = [];
    for (const [key, { shard, term, cause, from, atMs }] of this.#known) {
      const ageMs = this.#clock.monotonicMs() - atMs;
      if (ageMs > ELECTION_CAUSE_MS) this.#known.delete(key);
      else if (from === this.#nodeId && ageMs < ANNOUNCE_MS) reports.push({ shard, term, cause });
    }
    return reports;
  }
}
