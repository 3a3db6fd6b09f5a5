// The change feed readers that have caught up with a shard and are waiting for more. Their key
// prefixes are stored in a trie, so each change is looked up once, regardless of the number of
// readers.
import {
  nextChangeAt,
  changeDatabase,
  changeKeyAt,
} from "../../replica/changefeed/change-format.ts";
import type { ChangeFilter } from "./feed-types.ts";
import { compareInShard, type ShardPosition } from "./position.ts";

/** Only this many bytes of a prefix are compared. A reader that is woken needlessly waits again. */
const DEPTH_MAX = 64;

/** A waiting reader. */
export interface ChangeWaiter {
  readonly filter: ChangeFilter;
  /** The wait also ends when the shard reaches this position. If null, only a change ends it. */
  readonly until: ShardPosition | null;
  /** @param quietUntil The position up to which there were no matching changes. */
  readonly wake: (quietUntil: ShardPosition) => void;
}

class PrefixNode {
  readonly waiters = new Set<ChangeWaiter>();
  readonly next = new Map<number, PrefixNode>();
}

export class ChangeWaiters {
  readonly #all = new Set<ChangeWaiter>();
  readonly #root = new PrefixNode();
  /** The waiters that have an `until`. */
  readonly #bounded = new Set<ChangeWaiter>();

  get isEmpty(): boolean {
    return this.#all.size === 0;
  }

  add(waiter: ChangeWaiter): void {
    let node = this.#root;
    for (const byte of waiter.filter.prefix.subarray(0, DEPTH_MAX)) {
      node = node.next.getOrInsertComputed(byte, () => new PrefixNode());
    }
    node.waiters.add(waiter);
    this.#all.add(waiter);
    if (waiter.until !== null) this.#bounded.add(waiter);
  }

  /** Wakes and removes a waiter. Does nothing if it has already been woken. */
  wake(waiter: ChangeWaiter, quietUntil: ShardPosition): void {
    if (!this.#all.delete(waiter)) return;
    this.#bounded.delete(waiter);
    remove(this.#root, waiter, 0);
    waiter.wake(quietUntil);
  }

  wakeAll(quietUntil: ShardPosition): void {
    for (const waiter of this.#all) this.wake(waiter, quietUntil);
  }

  /** Wakes the waiters that match the changes of one entry, which follow the position `before`. */
  onChanges(view: DataView, from: number, end: number, before: ShardPosition): void {
    for (let at = from; at < end && this.#all.size > 0; at = nextChangeAt(view, at)) {
      const keyAt = changeKeyAt(view, at);
      if (keyAt === 0) return this.wakeAll(before);
      const keyEnd = keyAt + view.getUint32(keyAt - 4, true);
      let node: PrefixNode | undefined = this.#root;
      for (let byteAt = keyAt; node !== undefined; byteAt++) {
        if (node.waiters.size > 0) this.#wakeAt(node, changeDatabase(view, at), before);
        node = byteAt < keyEnd ? node.next.get(view.getUint8(byteAt)) : undefined;
      }
    }
  }

  #wakeAt({ waiters }: PrefixNode, database: number, before: ShardPosition): void {
    for (const waiter of waiters) {
      if ((waiter.filter.database ?? database) === database) this.wake(waiter, before);
    }
  }

  /** Wakes the waiters whose `until` the shard has reached. */
  onReached(position: ShardPosition): void {
    for (const waiter of this.#bounded) {
      if (compareInShard(waiter.until!, position) <= 0) this.wake(waiter, position);
    }
  }
}

function remove(node: PrefixNode, waiter: ChangeWaiter, depth: number): void {
  const byte = depth < DEPTH_MAX ? waiter.filter.prefix[depth] : undefined;
  if (byte === undefined) {
    node.waiters.delete(waiter);
    return;
  }
  const next = node.next.get(byte)!;
  remove(next, waiter, depth + 1);
  if (next.waiters.size + next.next.size === 0) node.next.delete(byte);
}
