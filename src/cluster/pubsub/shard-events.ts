// Numbers and buffers the keyspace events of one shard by their position in its Raft log. A node's
// clients therefore get each event once, whether it comes from the local replica or from the
// leader, even when that source changes.
import type { CommandContext, CommandObserver, DataCommand } from "../../commands/command.ts";
import type { EventStore, KeyEvent, KeyEvents } from "../../replica/notifications/key-events.ts";
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";

/** The limits for the recent events that are retained for nodes that may have missed them. */
const BUFFERED_MAX = 16_384;
const BUFFERED_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The higher limits for events that a subscribed node has yet to be sent. One large command may
 * cause this many.
 */
const WAITING_MAX = 1_048_576;
const WAITING_BYTES_MAX = 64 * 1024 * 1024;
/**
 * The most entries by which the local replica may lag behind the relayed events when it takes over.
 */
const LAG_MAX = 64;
/**
 * The assumed overhead of an event and of each field, in addition to the key and the field's name.
 */
const EVENT_BYTES = 64;

/**
 * A position after all events of the entries before `index`, and after `count` events of that
 * entry. An index of 0 means "from now on".
 */
export interface EventPosition {
  readonly index: number;
  readonly count: number;
}

interface BufferedEvent extends EventPosition {
  readonly event: KeyEvent;
}

export class ShardEvents implements CommandObserver, EventStore {
  /** The next observer in the chain, which sees the same commands. */
  other: CommandObserver | null = null;
  readonly #shard: number;
  readonly #eventSink: KeyEvents;
  /**
   * The position up to which local clients have received events, apart from those of the local
   * replica since it took over.
   */
  #position: EventPosition = { index: 0, count: 0 };
  /** Whether local clients get their events from the local replica instead of from the leader. */
  #isLocal = false;
  /**
   * The index of the first entry whose events the local replica has buffered, or 0 if there is no
   * local replica.
   */
  #firstIndex = 0;
  #buffered: BufferedEvent[] = [];
  #bufferedBytes = 0;
  /** The index of the last entry with operations. `#count` is the number of its events so far. */
  #index = 0;
  #count = 0;

  /** @param eventSink The sink for the keyspace notifications of this node's clients. */
  constructor(shard: number, eventSink: KeyEvents) {
    this.#shard = shard;
    this.#eventSink = eventSink;
  }

  /** Whether local clients depend on the events that the leader relays. */
  get needsRelay(): boolean {
    return !this.#isLocal;
  }

  /** The position up to which local clients have received events. */
  get position(): EventPosition {
    return this.#isLocal ? later(this.#position, this.#after) : this.#position;
  }

  get #after(): EventPosition {
    return { index: this.#index + 1, count: 0 };
  }

  /** Asks the leader for all events that it has buffered, instead of only for future ones. */
  relayFromStart(): void {
    this.#position = { index: 1, count: 0 };
  }

  // ---- The local replica

  /**
   * Starts buffering for a local replica that has applied the log up to `appliedIndex`, unless it
   * has already.
   */
  begin(appliedIndex: number): void {
    if (this.#firstIndex !== 0) return;
    this.#firstIndex = appliedIndex + 1;
    this.#index = appliedIndex;
    this.takeOver(false);
  }

  /**
   * Switches local clients to the local replica's events, if these continue the relayed ones
   * without a gap.
   */
  takeOver(isLeader: boolean): void {
    if (this.#isLocal || this.#firstIndex === 0) return;
    const { index } = this.#position;
    // A replica that is far behind will install a snapshot, which skips entries. A leader takes
    // over regardless, because it has no other source: the events that its snapshot skipped are
    // lost.
    const joins = index >= this.#firstIndex && index <= this.#index + LAG_MAX;
    if (index !== 0 && !joins && !isLeader) return;
    this.#isLocal = true;
    if (index === 0) return;
    for (const { event } of this.#buffered.slice(this.#find(this.#position)))
      this.#eventSink.add(event, this.#shard);
  }

  run(command: DataCommand, context: CommandContext, args: Args, reply: ReplyWriter): void {
    const eventSink = this.#eventSink;
    const { store } = eventSink;
    eventSink.store = this;
    if (context.index > this.#index) {
      this.#index = context.index;
      this.#count = 0;
    }
    // Some commands throw if they need keys from another shard, so restore the sink's store in any
    // case.
    try {
      if (this.other === null) command.apply(context, args, reply);
      else this.other.run(command, context, args, reply);
    } finally {
      eventSink.store = store;
    }
  }

  onMiss(context: CommandContext, view: DataView, offset: number, length: number): void {
    this.other?.onMiss(context, view, offset, length);
  }

  keep(event: KeyEvent): boolean {
    const kept = { index: this.#index, count: this.#count++, event };
    this.#buffered.push(kept);
    this.#bufferedBytes += bytesOf(event);
    return this.#isLocal && !isBefore(kept, this.#position);
  }

  onReplaced(index: number): void {
    this.#position = this.position;
    this.#isLocal = false;
    this.#firstIndex = index === 0 ? 0 : index + 1;
    this.#index = index;
    this.#buffered = [];
    this.#bufferedBytes = 0;
    this.other?.onReplaced(index);
  }

  // ---- Nodes without a replica

  /**
   * Returns the buffered events after a position.
   *
   * @param bytesMax The size limit, which only a single event may exceed.
   * @returns The events in order, and the position after them.
   */
  eventsAfter(
    position: EventPosition,
    bytesMax: number,
  ): { events: readonly KeyEvent[]; position: EventPosition } {
    if (position.index === 0) return { events: [], position: this.#after };
    const events: KeyEvent[] = [];
    let bytes = 0;
    for (let at = this.#find(position); at < this.#buffered.length; at++) {
      const { event, index, count } = this.#buffered[at]!;
      bytes += bytesOf(event);
      if (bytes > bytesMax && events.length > 0) return { events, position: { index, count } };
      events.push(event);
    }
    return { events, position: later(position, this.#after) };
  }

  /** Returns the array index of the first buffered event at or after a position. */
  #find(position: EventPosition): number {
    let [low, high] = [0, this.#buffered.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (isBefore(this.#buffered[middle]!, position)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /**
   * Discards old events if the buffer is well above its limits.
   *
   * @param sentUntil The position before which all subscribed nodes have been sent the events, if
   * any.
   */
  trim(sentUntil: EventPosition | null): void {
    if (this.#fillRatio < 1.25) return;
    const sentCount = sentUntil === null ? this.#buffered.length : this.#find(sentUntil);
    let [count, bytes] = [0, this.#bufferedBytes];
    while (count < this.#buffered.length) {
      const left = this.#buffered.length - count;
      const isMuch = left > BUFFERED_MAX || bytes > BUFFERED_BYTES_MAX;
      const isTooMuch = left > WAITING_MAX || bytes > WAITING_BYTES_MAX;
      if (!isTooMuch && !(isMuch && count < sentCount)) break;
      bytes -= bytesOf(this.#buffered[count]!.event);
      count++;
    }
    this.#buffered.splice(0, count);
    this.#bufferedBytes = bytes;
  }

  /** The size of the buffer relative to its limits. `trim` acts from 1.25 on. */
  get #fillRatio(): number {
    return Math.max(this.#buffered.length / BUFFERED_MAX, this.#bufferedBytes / BUFFERED_BYTES_MAX);
  }

  /** Delivers events that the leader has relayed, unless the local replica has taken over. */
  onRelayed(events: readonly KeyEvent[], position: EventPosition): void {
    if (this.#isLocal) return;
    for (const event of events) this.#eventSink.add(event, this.#shard);
    this.#position = position;
  }
}

function isBefore(one: EventPosition, other: EventPosition): boolean {
  return one.index < other.index || (one.index === other.index && one.count < other.count);
}

function later(one: EventPosition, other: EventPosition): EventPosition {
  return isBefore(one, other) ? other : one;
}

function bytesOf({ key, fields }: KeyEvent): number {
  return fields.reduce((sum, { length }) => sum + length + EVENT_BYTES, key.length + EVENT_BYTES);
}
