// Joins the parts of cross-shard transactions, which their shards record at different times, for
// one reader. The order depends only on the recorded changes, so a position is all that a reader
// needs to resume. See docs/internals/change-feed.md.
import { injectedBugs } from "../../base/injected-bugs.ts";
import { limits } from "../../base/limits/limits.ts";
import { SYSTEM_SHARD } from "../../storage/ownership.ts";
import { joinedMarkerAt, nextChangeAt } from "../../replica/changefeed/change-format.ts";
import type { ChangeFilter } from "./feed-types.ts";
import { MergedChanges, type MergedChangesDeps } from "./merged-changes.ts";
import { AFTER_SHARDS, comparePositions, type FeedPosition, startOf } from "./position.ts";
import type { SelectedChange } from "./selected-changes.ts";

/** The counts that each moved part takes. A change has the same ID with every filter. */
const COUNTS_PER_PART = 2 ** 26;
/** The assumed memory of a waiting change, in addition to its bytes. */
const CHANGE_BYTES = 128;
/** After this time, the reader checks whether a missing part will ever arrive. */
const OVERDUE_MS = 1_000;

/** Receives a change, or null for a step that only tells whether a transaction continues. */
type Visitor = (change: SelectedChange | null, more: boolean) => boolean;

class Txn {
  /** The commit marker, once it has been read. */
  commit: SelectedChange | null = null;
  /** The numbers of its markers that are yet to be read and to be passed. Valid with `commit`. */
  unread = 0;
  unpassed = 0;
  /** The parts after the commit's millisecond. Each starts with its marker. */
  readonly lateParts: SelectedChange[][] = [];
  readonly id: string;

  constructor(id: string) {
    this.id = id;
  }
}

/**
 * A transaction belongs to the millisecond of its commit. Its parts of that millisecond stay in
 * place, and the later ones move to the millisecond's end. Their slots are locked then, so they
 * overtake no change of their keys.
 */
export class JoinedChanges {
  /** All changes up to this position have been delivered. */
  position: FeedPosition;
  /** Whether the position is inside a transaction. */
  isInTransaction = false;
  readonly #deps: MergedChangesDeps;
  readonly #filter: ChangeFilter;
  #merged: MergedChanges;

  /** The changes that have been read and stay in place. `#queue[#head]` is the next one. */
  #queue: SelectedChange[] = [];
  #head = 0;
  #waitingBytes = 0;
  /** If the queue has overflowed, the millisecond from which the changes must be read again. */
  #rereadMs: number | null = null;
  /** The transactions with unread markers, and the transaction of each marker in the queue. */
  readonly #txns = new Map<string, Txn>();
  readonly #markers = new Map<SelectedChange, Txn>();
  /** The late part that is being read. */
  #part: SelectedChange[] | null = null;

  /** The incomplete transactions whose commit has been passed. All are of one millisecond. */
  readonly #committed = new Set<Txn>();
  /** The incomplete transactions of which a change has been passed. */
  readonly #begun = new Set<Txn>();
  /** The steps at the end of that millisecond, last first. */
  #tail: { at: FeedPosition; change: SelectedChange | null; more: boolean }[] = [];
  /** Whether the changes at the head of the queue are of a transaction before the start. */
  #skips = false;
  /** The millisecond that cannot be delivered until more has been read, and since when. */
  #blocked: { readonly timeMs: number; readonly sinceMs: number; deadlineMs: number } | null = null;

  constructor(deps: MergedChangesDeps, filter: ChangeFilter, position: FeedPosition) {
    this.#deps = deps;
    this.#filter = filter;
    this.position = position;
    // The commits earlier in the same millisecond may have parts after the position.
    const { timeMs, shard } = position;
    const isAlone = shard === SYSTEM_SHARD && deps.changeFeed.hasOneShardFrom(timeMs);
    this.#merged = new MergedChanges(deps, filter, isAlone ? position : startOf(timeMs));
  }

  /** See {@link MergedChanges.isTooOld}. */
  get isTooOld(): boolean {
    return this.#merged.isTooOld;
  }

  /** See {@link MergedChanges.isConfirmed}. */
  get isConfirmed(): boolean {
    return this.#merged.isConfirmed;
  }

  /** The approximate size of the changes that were fetched but not delivered yet. */
  get bytes(): number {
    return this.#merged.bytes + this.#waitingBytes;
  }

  /**
   * Passes the deliverable changes to `visit` in order, until it returns false or `end` is reached.
   */
  deliver(end: FeedPosition | null, visit: Visitor): void {
    if (!this.#drain(end, visit)) return;
    this.#read();
    this.#drain(end, visit);
  }

  /** Requests more changes, like {@link MergedChanges.fill}. */
  async fill(end: FeedPosition | null, waitMs: number): Promise<void> {
    const { environment, changeFeed } = this.#deps;
    const [merged, blocked] = [this.#merged, this.#blocked];
    if (blocked === null) return merged.fill(end, waitMs);
    if (merged.position.timeMs <= blocked.timeMs)
      return merged.fill(startOf(blocked.timeMs + 1), waitMs);
    if (blocked.deadlineMs < Infinity) return merged.fill(startOf(blocked.deadlineMs), waitMs);
    const leftMs = Math.ceil(blocked.sinceMs + OVERDUE_MS - environment.clock.monotonicMs());
    if (leftMs > 0) return merged.fill(null, Math.min(waitMs, leftMs));
    // This position follows the parts of all earlier commits, unless a shard has lost them.
    blocked.deadlineMs = (await changeFeed.currentPosition()).timeMs + 1;
  }

  /** Makes a pending `fill` return. */
  wake(): void {
    this.#merged.wake();
  }

  /** See {@link MergedChanges.advanceIdleShards}. */
  advanceIdleShards(): void {
    this.#merged.advanceIdleShards();
  }

  // ---- Reading

  #read(): void {
    const queue = (this.#queue = this.#queue.slice(this.#head));
    this.#head = 0;
    const isFull = queue.length > 0 && this.#waitingBytes > limits.feedWaitingBytesMax;
    this.#merged.deliver(null, (change) => {
      if (isFull && change.timeMs > queue.at(-1)!.timeMs) this.#rereadMs ??= change.timeMs;
      this.#readMarker(change);
      const list = this.#part ?? (this.#rereadMs === null ? queue : null);
      list?.push(change);
      if (list !== null) this.#waitingBytes += bytesOf(change);
      if (!change.more) this.#part = null;
      return true;
    });
  }

  #readMarker(change: SelectedChange): void {
    const marker = joinedMarkerAt(change.bytes, change.view, change.at);
    if (marker === null) return;
    const txn = this.#txns.get(marker.txn) ?? new Txn(marker.txn);
    const isLate = change.timeMs > (txn.commit?.timeMs ?? Infinity);
    if (this.#rereadMs !== null && !isLate) return;
    this.#txns.set(txn.id, txn);
    if (isLate) txn.lateParts.push((this.#part = []));
    else this.#markers.set(change, txn);
    if (marker.partCount !== null) {
      txn.commit = change;
      txn.unread += marker.partCount + 1;
      txn.unpassed += marker.partCount + 1;
    }
    if (--txn.unread === 0) this.#txns.delete(txn.id);
  }

  // ---- Delivering

  /** Returns true if it has stopped because more changes must be read. */
  #drain(end: FeedPosition | null, visit: Visitor): boolean {
    for (;;) {
      const [moved, change] = [this.#tail.at(-1), this.#queue[this.#head]];
      const unread = this.#rereadMs === null ? this.#merged.position : startOf(this.#rereadMs);
      const next = moved?.at ?? change ?? unread;
      if (moved === undefined && this.#committed.size > 0) {
        const { timeMs } = this.#committed.values().next().value!.commit!;
        if (next.timeMs > timeMs) {
          if (!this.#moveLateParts(timeMs)) return this.#block(timeMs);
          continue;
        }
      }
      this.#blocked = null;
      if (end !== null && comparePositions(next, end) > 0) {
        this.#moveTo(end);
        return false;
      }
      if (moved !== undefined) {
        this.#tail.pop();
        if (moved.change !== null) this.#waitingBytes -= bytesOf(moved.change);
        if (!this.#pass(next, moved.change, moved.more, visit)) return false;
      } else if (change === undefined) {
        this.#moveTo(next);
        if (this.#rereadMs !== null) this.#reread(next);
        return true;
      } else {
        const txn = this.#markers.size === 0 ? undefined : this.#markers.get(change);
        // A part can precede its commit within a millisecond.
        if (txn?.commit === null && unread.timeMs <= change.timeMs)
          return this.#block(change.timeMs);
        if (!this.#passInPlace(change, txn, visit)) return false;
      }
    }
  }

  #block(timeMs: number): true {
    const sinceMs = this.#deps.environment.clock.monotonicMs();
    if (this.#blocked?.timeMs !== timeMs) this.#blocked = { timeMs, sinceMs, deadlineMs: Infinity };
    return true;
  }

  #reread(position: FeedPosition): void {
    this.#merged = new MergedChanges(this.#deps, this.#filter, position);
    this.#rereadMs = this.#part = null;
    this.#txns.clear();
  }

  /** @param txn The transaction of the change, if it is a marker. */
  #passInPlace(change: SelectedChange, txn: Txn | undefined, visit: Visitor): boolean {
    this.#head++;
    this.#waitingBytes -= bytesOf(change);
    if (txn !== undefined) this.#passMarker(change, txn);
    if (this.#skips) {
      this.#skips = change.more;
      return true;
    }
    const more = change.more || this.#begun.size > 0;
    return this.#pass(change, txn === undefined ? change : null, more, visit);
  }

  #passMarker(marker: SelectedChange, txn: Txn): void {
    this.#markers.delete(marker);
    if (txn.commit === null) {
      this.#skips = true;
      this.#txns.delete(txn.id);
    } else if (--txn.unpassed === 0) {
      this.#committed.delete(txn);
      this.#begun.delete(txn);
    } else {
      if (marker === txn.commit) this.#committed.add(txn);
      if (marker.more) this.#begun.add(txn);
    }
  }

  /** Moves the late parts to the end of their commits' millisecond. False if one is missing. */
  #moveLateParts(timeMs: number): boolean {
    const isMissing = ({ unread, lateParts }: Txn): boolean =>
      unread > 0 || lateParts.at(-1) === this.#part;
    const deadlineMs = this.#blocked?.timeMs === timeMs ? this.#blocked.deadlineMs : Infinity;
    const txns = [...this.#committed];
    if (this.#merged.position.timeMs < deadlineMs && txns.some(isMissing)) return false;
    let base = 0;
    const add = (offset: number, change: SelectedChange | null, more: boolean): void => {
      const at = { timeMs, shard: AFTER_SHARDS, count: base + offset };
      this.#tail.push({ at, change, more });
    };
    for (const txn of txns) {
      for (const [marker, ...changes] of txn.lateParts) {
        this.#waitingBytes -= bytesOf(marker!);
        for (const change of changes)
          add(change.count - marker!.count, change, !injectedBugs.feedDividesTxns);
        base += COUNTS_PER_PART;
      }
      this.#begun.delete(txn);
      this.#txns.delete(txn.id);
      add(1, null, this.#begun.size > 0);
      base += COUNTS_PER_PART;
    }
    this.#committed.clear();
    this.#tail.reverse();
    return true;
  }

  #pass(at: FeedPosition, change: SelectedChange | null, more: boolean, visit: Visitor): boolean {
    this.isInTransaction = more;
    return !this.#moveTo(at) || visit(change, more);
  }

  /** Returns false for a position that the reader had already reached. */
  #moveTo(to: FeedPosition): boolean {
    if (comparePositions(to, this.position) <= 0) return false;
    this.position = { timeMs: to.timeMs, shard: to.shard, count: to.count };
    return true;
  }
}

function bytesOf({ view, at }: SelectedChange): number {
  return nextChangeAt(view, at) - at + CHANGE_BYTES;
}
