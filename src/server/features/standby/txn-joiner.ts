// Joins the cross-shard transactions of a primary below feature level 16, whose change feed
// delivers them shard by shard. Later ones arrive whole, and pass through. See
// docs/internals/standby-replication.md. COMPAT(beside 0.6.0)
import { limits } from "../../../base/limits/limits.ts";
import type { FeedEvent } from "../../../cluster/changefeed/feed-types.ts";
import { type JoinState, type StandbyPosition, timeOf } from "./standby-state.ts";

/** The assumed memory of an event, in addition to its command. */
const EVENT_BYTES = 256;
/** In {@link JoinState.early}, stands for all changes of a part. */
const ALL = -1;
const NO_CHANGE = { event: "position", database: 0, key: null, command: null, version: "" };

/** The changes of a transaction in one shard. `id` is that of their marker. */
interface Part {
  readonly id: string;
  readonly changes: FeedEvent[];
}

/**
 * In its output, `more` stays set for as long as any transaction is open. Transactions can overlap
 * indefinitely, so at the end of each millisecond, the missing parts of the committed ones are
 * moved forward. Their slots are locked then, so they overtake no change of their keys.
 */
export class TxnJoiner {
  /** The events that wait for their turn. */
  #queue: { readonly event: FeedEvent; readonly part: Part | null }[] = [];
  #queueBytes = 0;
  /** Whether the queue has overflowed. Of the later events, only missing parts are kept. */
  #isTruncated = false;
  /** For each transaction, the parts that have not been passed on, in order. */
  readonly #parts = new Map<string, Part[]>();
  #arriving: Part | null = null;
  #receivedMs = 0;
  readonly #open: Map<string, number>;
  readonly #early: Map<string, number>;
  /** The ID of the last event that has had its turn. */
  #id: string;
  #isInSnapshot: boolean;
  /** The transactions that committed before `committedMs` have no part after `endMs`. */
  #deadline = { committedMs: 0, endMs: 0 };

  constructor({ id, copiedKeys, join }: StandbyPosition) {
    this.#id = id ?? "0";
    this.#isInSnapshot = copiedKeys !== null;
    this.#open = new Map(join?.open);
    this.#early = new Map(join?.early);
    for (const txn of this.#open.keys()) this.#parts.set(txn, []);
  }

  /**
   * What a new reader needs to continue. While {@link take} is suspended at a change that it has
   * moved forward, this does not include that change yet.
   */
  get state(): JoinState | undefined {
    const timeMs = timeOf(this.#id);
    for (const id of this.#early.keys()) if (timeOf(id) < timeMs) this.#early.delete(id);
    if (this.#open.size + this.#early.size === 0) return undefined;
    return { open: [...this.#open], early: [...this.#early] };
  }

  get isTruncated(): boolean {
    return this.#isTruncated;
  }

  /** Whether events were dropped, so that the feed must be read again from the stored position. */
  get isExhausted(): boolean {
    return this.#isTruncated && this.#queue.length === 0;
  }

  /** Whether a part is so late that the primary may have lost it. */
  get needsDeadline(): boolean {
    const timeMs = timeOf(this.#id);
    const isLate = this.#receivedMs - timeMs > limits.standbyHeartbeatMs;
    return this.#queue.length > 0 && isLate && this.#deadline.committedMs <= timeMs;
  }

  /** @param endMs A time by which all transactions that have arrived so far had ended. */
  setDeadline(endMs: number): void {
    this.#deadline = { committedMs: this.#receivedMs, endMs };
  }

  add(events: readonly FeedEvent[]): void {
    this.#isTruncated ||= this.#queueBytes > limits.standbyWaitingBytesMax;
    for (const event of events) {
      if (event.event === "reset") this.#reset();
      if (isMarker(event)) this.#addMarker(event);
      else this.#arriving?.changes.push(event);
      if (!this.#isTruncated) {
        this.#queue.push({ event, part: this.#arriving });
        this.#queueBytes += bytesOf(event);
      }
      if (!event.more) this.#arriving = null;
    }
    if (events.length > 0) this.#receivedMs = timeOf(events.at(-1)!.id);
  }

  #reset(): void {
    [this.#queue, this.#queueBytes, this.#arriving] = [[], 0, null];
    [this.#isTruncated, this.#isInSnapshot] = [false, true];
    for (const map of [this.#parts, this.#open, this.#early]) map.clear();
  }

  #addMarker(marker: FeedEvent): void {
    const txn = argumentOf(marker, 0);
    this.#arriving = marker.event === "part" ? { id: marker.id, changes: [] } : null;
    if (this.#early.get(marker.id) === ALL) return;
    if (!this.#isTruncated && !this.#parts.has(txn)) this.#parts.set(txn, []);
    if (this.#arriving !== null) this.#parts.get(txn)?.push(this.#arriving);
  }

  /**
   * Yields the events in the order in which they are applied, until a part is missing.
   *
   * @param isCaughtUp Whether the primary has no more changes, so that a missing part is lost.
   */
  *take(isCaughtUp: boolean): Generator<FeedEvent, void> {
    let count = 0;
    for (const { event, part } of this.#queue) {
      const endsMs = this.#open.size > 0 && timeOf(event.id) > timeOf(this.#id);
      if (endsMs && !(yield* this.#complete(isCaughtUp))) break;
      count++;
      this.#queueBytes -= bytesOf(event);
      const isEarly = part !== null && this.#early.get(part.id) === ALL;
      // A reader that resumed inside such a part would not see its marker.
      if (isEarly && event.more) continue;
      this.#id = event.id;
      if (event.event === "copied") this.#isInSnapshot = false;
      if (!isEarly && isMarker(event)) this.#passMarker(event);
      const more = event.more || this.#open.size > 0;
      if (isEarly || isMarker(event)) yield { ...NO_CHANGE, id: event.id, more };
      else yield more === event.more ? event : { ...event, more };
    }
    this.#queue.splice(0, count);
    if (isCaughtUp && !this.#isTruncated && this.#open.size > 0) yield* this.#complete(true);
  }

  #passMarker(marker: FeedEvent): void {
    const txn = argumentOf(marker, 0);
    if (marker.event === "part") this.#parts.get(txn)?.shift();
    this.#count(txn, marker.event === "part" ? -1 : Number(argumentOf(marker, 1)));
  }

  #count(txn: string, change: number): void {
    const missing = (this.#open.get(txn) ?? 0) + change;
    if (missing === 0) this.#close(txn);
    else this.#open.set(txn, missing);
  }

  #close(txn: string): void {
    this.#open.delete(txn);
    this.#parts.delete(txn);
  }

  /** Yields the missing parts at the end of a millisecond. Returns false if it must wait. */
  *#complete(isCaughtUp: boolean): Generator<FeedEvent, boolean> {
    // These transactions committed before the feed was read with markers.
    for (const [txn, missing] of this.#open) if (missing < 0) this.#close(txn);
    // A snapshot may deliver a key between the commit and its part, which must then follow the key.
    if (this.#isInSnapshot) return true;
    const { committedMs, endMs } = this.#deadline;
    const isOver = isCaughtUp || (timeOf(this.#id) < committedMs && this.#receivedMs > endMs);
    for (const txn of this.#open.keys()) {
      const parts = this.#parts.get(txn) ?? [];
      while (parts.length > 0 && parts[0] !== this.#arriving) {
        yield* this.#moveForward(parts.shift()!);
        this.#count(txn, -1);
      }
      if (isOver) this.#close(txn);
      else if (this.#open.has(txn)) return false;
    }
    yield { ...NO_CHANGE, id: this.#id, more: false };
    return true;
  }

  *#moveForward({ id, changes }: Part): Generator<FeedEvent, void> {
    for (let at = this.#early.get(id) ?? 0; at < changes.length; at++) {
      this.#early.set(id, at);
      yield { ...changes[at]!, id: this.#id, more: true };
    }
    this.#early.set(id, ALL);
  }
}

function isMarker({ event }: FeedEvent): boolean {
  return event === "commit" || event === "part";
}

function argumentOf({ command }: FeedEvent, index: number): string {
  return Buffer.from(command?.[index] ?? []).toString();
}

function bytesOf({ command }: FeedEvent): number {
  return (command ?? []).reduce((sum, { length }) => sum + length, EVENT_BYTES);
}
