// Holds the keyspace events of a cross-shard transaction until all its parts have arrived, and
// delivers them together by rank. See docs/internals/cross-shard-transactions.md.
import { latin1, viewOf } from "../../base/bytes.ts";
import { limits } from "../../base/limits/limits.ts";
import { slotOfKey } from "../../base/slot.ts";
import type { TxnId } from "../../commands/internal/txn-format.ts";
import type { Scheduler, Timer } from "../../platform/clock.ts";
import type { KeyEvent } from "./key-events.ts";
import { waitingBytesOf } from "./migration-order.ts";

/**
 * The name of a marker, which is relayed like an event. Its key has the transaction (two f64), its
 * number of parts (u32), and the rank of the following events (u32).
 */
const MARKER = "txn-rank";
const PARTS_AT = 16;
const RANK_AT = 20;
/** The rank in the last marker of a part. */
export const PART_END = 0xffff_ffff;

/** Returns the marker that precedes the events of a rank. */
export function rankMarker({ owner, number }: TxnId, partCount: number, rank: number): KeyEvent {
  const key = Buffer.alloc(RANK_AT + 4);
  key.writeDoubleLE(number, key.writeDoubleLE(owner));
  key.writeUInt32LE(partCount, PARTS_AT);
  key.writeUInt32LE(rank, RANK_AT);
  return { name: MARKER, database: 0, key, fields: [], isLocal: false };
}

/** The held events of a transaction, or one other event. */
class Batch {
  txn: { readonly id: string; readonly timer: Timer } | null = null;
  readonly events: { event: KeyEvent; shard: number; slot: number; rank: number }[] = [];
  readonly laterReads: KeyEvent[] = [];
  bytes = 0;
  missingParts = 0;
  /** The number of batches for which it waits, and those that wait for it. */
  awaited = 0;
  readonly followers: Batch[] = [];

  get isReady(): boolean {
    return this.missingParts <= 0 && this.awaited === 0;
  }

  follow(earlier: Batch | undefined): void {
    if (earlier === undefined || earlier === this) return;
    earlier.followers.push(this);
    this.awaited++;
  }
}

/**
 * A transaction follows the earlier events of its slots. Any other event also follows those of its
 * shard. Both agree with the order of the commits, so there are no cycles, even if two shards run
 * the parts of two transactions in opposite orders.
 */
export class TxnOrder {
  /**
   * Without subscribers, the events of transactions are dropped. Otherwise, a later subscriber
   * would get those that a restart has replayed in only some shards.
   */
  hasSubscribers: () => boolean = () => true;
  readonly #scheduler: Scheduler;
  readonly #deliver: (event: KeyEvent) => void;
  readonly #held = new Set<Batch>();
  #bytes = 0;
  readonly #txns = new Map<string, Batch>();
  /** The part that is arriving from each shard. */
  readonly #openParts = new Map<number, { readonly batch: Batch; readonly rank: number }>();
  readonly #lastOfSlot = new Map<number, Batch>();
  /** The last held single event of each shard, and the transactions since. */
  readonly #lastOfShard = new Map<number, Set<Batch>>();

  constructor(scheduler: Scheduler, deliver: (event: KeyEvent) => void) {
    this.#scheduler = scheduler;
    this.#deliver = deliver;
  }

  /** Takes the next event or marker of a shard. */
  add(event: KeyEvent, shard: number): void {
    if (event.name === MARKER) this.#onMarker(event, shard);
    else if (this.#held.size === 0) this.#deliver(event);
    else this.#onEvent(event, shard);
    if (this.#bytes > limits.txnEventsBytesMax) this.releaseAll();
  }

  /** Takes the event of a read, which is in no shard's log, and so follows only its slot. */
  addLocal(event: KeyEvent): void {
    const earlier = this.#held.size === 0 ? undefined : this.#lastOfSlot.get(slotOfKey(event.key));
    if (earlier === undefined) return this.#deliver(event);
    earlier.laterReads.push(event);
    this.#hold(earlier, event);
    if (this.#bytes > limits.txnEventsBytesMax) this.releaseAll();
  }

  /** Stops waiting for any part. */
  releaseAll(): void {
    for (const batch of this.#txns.values()) {
      batch.missingParts = 0;
      if (batch.isReady) this.#release(batch);
    }
    // Only a skipped marker or a reordered migration can leave a cycle.
    for (const batch of this.#held) this.#release(batch);
  }

  #onMarker(marker: KeyEvent, shard: number): void {
    const id = latin1(marker.key.subarray(0, PARTS_AT));
    const batch = this.#txns.get(id) ?? this.#begin(id, marker);
    const rank = viewOf(marker.key).getUint32(RANK_AT, true);
    if (rank !== PART_END) {
      this.#openParts.set(shard, { batch, rank });
      return;
    }
    this.#openParts.delete(shard);
    batch.missingParts--;
    if (batch.isReady) this.#release(batch);
  }

  #begin(id: string, marker: KeyEvent): Batch {
    const batch = new Batch();
    const after = (run: () => void): void => {
      batch.txn = { id, timer: this.#scheduler.after(limits.txnEventsWaitMsMax, run) };
    };
    after(() => {
      batch.missingParts = 0;
      if (batch.isReady) this.#release(batch);
      else after(() => this.releaseAll());
    });
    batch.missingParts = viewOf(marker.key).getUint32(PARTS_AT, true);
    this.#txns.set(id, batch);
    this.#hold(batch, marker);
    return batch;
  }

  #onEvent(event: KeyEvent, shard: number): void {
    const { batch, rank } = this.#openParts.get(shard) ?? { batch: new Batch(), rank: 0 };
    const [slot, last] = [slotOfKey(event.key), this.#lastOfShard.get(shard) ?? new Set<Batch>()];
    if (batch.txn === null) {
      for (const earlier of last) batch.follow(earlier);
      last.clear();
    } else if (!this.hasSubscribers()) return;
    batch.follow(this.#lastOfSlot.get(slot));
    if (batch.txn === null && batch.isReady) return this.#deliver(event);
    batch.events.push({ event, shard, slot, rank });
    this.#lastOfSlot.set(slot, batch);
    this.#lastOfShard.set(shard, last.add(batch));
    this.#hold(batch, event);
  }

  #hold(batch: Batch, event: KeyEvent): void {
    const bytes = waitingBytesOf(event);
    this.#held.add(batch);
    batch.bytes += bytes;
    this.#bytes += bytes;
  }

  /** Single events go first, so that no transaction separates those of one command. */
  #release(first: Batch): void {
    const txns = [first];
    for (const txn of txns) {
      const next = [txn];
      for (let batch = next.pop(); batch !== undefined; batch = next.pop()) {
        if (!this.#held.delete(batch)) continue;
        this.#deliverBatch(batch);
        for (const follower of batch.followers) {
          follower.awaited--;
          if (follower.isReady) (follower.txn === null ? next : txns).push(follower);
        }
      }
    }
  }

  #deliverBatch(batch: Batch): void {
    this.#bytes -= batch.bytes;
    batch.events.sort((left, right) => left.rank - right.rank);
    for (const { event, shard, slot } of batch.events) {
      if (this.#lastOfSlot.get(slot) === batch) this.#lastOfSlot.delete(slot);
      this.#lastOfShard.get(shard)!.delete(batch);
      this.#deliver(event);
    }
    for (const event of batch.laterReads) this.#deliver(event);
    if (batch.txn === null) return;
    batch.txn.timer.cancel();
    this.#txns.delete(batch.txn.id);
    for (const [shard, part] of this.#openParts)
      if (part.batch === batch) this.#openParts.delete(shard);
  }
}
