// Queues the outgoing snapshot transfers of a node, because running them one at a time is faster
// for all receivers. Another transfer starts only if all running ones are slow, which means that
// their receivers or links are the bottleneck.
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";

/**
 * Lower ranks start first. A voter makes a shard safer than a learner does, and a client, such as a
 * Redis replica, adds no safety.
 */
const RANKS = { voter: 0, learner: 1, client: 2 } as const;

/** A transfer that can be queued. */
export interface QueuedTransfer {
  readonly kind: keyof typeof RANKS;
  /** The receiving node. Absent if the receiver is a client. */
  readonly to?: number;
  /** The shard that is sent. Absent if the transfer may pin any shard. */
  readonly shard?: number;
  /** Whether the transfer is so short that it does not wait for those of other shards. */
  readonly isSmall?: boolean;
  /** Whether the transfer is running and not paced, but uses little of this node's capacity. */
  readonly isSlow: boolean;
  begin(): void;
}

/** The transfer queue that all shards of a node share. */
export class TransferQueue {
  /** In order of arrival. */
  readonly #waiting = new Set<QueuedTransfer>();
  readonly #running = new Set<QueuedTransfer>();

  /** Queues a transfer. Its `begin` is called during this call or in a later tick. */
  enqueue(transfer: QueuedTransfer): void {
    invariant(!this.#running.has(transfer), "a running transfer is not queued again");
    this.#waiting.add(transfer);
    this.tick();
  }

  /** Removes a transfer, whether it is waiting or running. */
  remove(transfer: QueuedTransfer): void {
    this.#waiting.delete(transfer);
    this.#running.delete(transfer);
  }

  /** Starts the next transfer if that is allowed. Called on every tick of the node. */
  tick(): void {
    if (this.#waiting.size === 0) return;
    for (const transfer of this.#waiting) {
      if (transfer.isSmall === true && this.#mayPin(transfer)) this.#start(transfer);
    }
    if (!this.#mayStartNext) return;
    // A receiver that is slow, or that paces its transfers, would not take two any faster.
    const receivers = new Set([...this.#running].map(({ to }) => to));
    const [next] = [...this.#waiting]
      .filter(({ to }) => to === undefined || !receivers.has(to))
      .toSorted((one, other) => RANKS[one.kind] - RANKS[other.kind]);
    if (next !== undefined) this.#start(next);
  }

  #start(transfer: QueuedTransfer): void {
    this.#waiting.delete(transfer);
    invariant(!this.#running.has(transfer), "a transfer starts only once");
    this.#running.add(transfer);
    transfer.begin();
  }

  /** Returns whether the transfer's shard can have one more pinned snapshot. */
  #mayPin({ shard }: QueuedTransfer): boolean {
    const others = [...this.#running].filter((other) => (other.shard ?? shard) === shard);
    return others.length < limits.snapshotsMax;
  }

  /**
   * Snapshots that this node saves to its own disk do not count, because they can follow each other
   * without a break and would starve the transfers.
   */
  get #mayStartNext(): boolean {
    const running = [...this.#running];
    return (
      running.length < limits.snapshotsMax &&
      running.every(({ isSlow, isSmall }) => isSlow || isSmall === true)
    );
  }
}
