// Reads that could not run at once: under a lease when their turn comes, or else confirmed by a
// quorum before anybody sees their replies.
import { failpoints } from "../../base/failpoints.ts";
import type { Batch } from "../operations/batch.ts";
import type { Replica } from "../replica.ts";

interface WaitingReads {
  readonly batch: Batch;
  readonly replies: readonly Uint8Array[];
}

/** Batches of reads by the context they asked the core with. */
export class Reads {
  readonly #replica: Replica;
  readonly #waiting = new Map<number, WaitingReads>();
  #nextContext: number;

  /** @param firstContext Unlike the contexts of this node's earlier lives. */
  constructor(replica: Replica, firstContext: number) {
    this.#replica = replica;
    this.#nextContext = firstContext;
  }

  /**
   * Takes reads behind whose writes everything is applied.
   *
   * Without a lease they run now all the same, at their place among the writes of their sessions.
   * A quorum that follows this leader afterwards proves that the state they saw was the latest.
   */
  take(given: Batch): void {
    const replica = this.#replica;
    const batch = replica.slots.admitReads(given);
    if (batch === null) return;
    if (replica.readable()) {
      replica.applier.runLocal(batch, replica.clock.readMs());
      this.#answered(batch);
      return;
    }
    const context = this.#nextContext;
    if (!replica.serving || !replica.raft.readIndex(context)) {
      replica.retryReads([batch]);
      return;
    }
    this.#nextContext++;
    const replies = replica.applier.captureLocal(batch, replica.clock.readMs());
    this.#waiting.set(context, { batch, replies });
    failpoints.reached?.("reads.captured");
  }

  /** A quorum has confirmed the reads of this context. */
  onReadState(context: number): void {
    const waiting = this.#waiting.get(context);
    if (waiting === undefined) return;
    failpoints.reached?.("reads.confirmed");
    this.#waiting.delete(context);
    const { batch, replies } = waiting;
    let place = 0;
    batch.askers.forEach((_kind, target, sequence) => {
      target.rawReply(sequence, replies[place++]!, true);
    });
    this.#answered(batch);
  }

  #answered(batch: Batch): void {
    this.#replica.operations.recycle(batch);
    this.#replica.onAnswered();
  }

  /** Role or term has changed: earlier questions get no answer. */
  onRoleChanged(): void {
    if (this.#waiting.size === 0) return;
    const batches = [...this.#waiting.values()].map(({ batch }) => batch);
    this.#waiting.clear();
    this.#replica.retryReads(batches);
  }
}
