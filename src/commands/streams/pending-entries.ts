// The pending entries list (PEL) of a consumer group: entries that were delivered but not
// acknowledged. It is indexed by ID, by consumer, and by time in two claim queues. See
// docs/internals/stream-format.md.
import type { CommandContext } from "../command.ts";
import { entrySupports } from "../../base/features.ts";
import type { ConsumerGroup } from "./consumer-group.ts";
import { readMs, RELEASED, writeMs } from "./consumer-group.ts";
import { Int64 } from "./int64.ts";
import { idAt, ClaimQueue, varNumberBytes } from "./stream-map-key.ts";
import { type IdList, StreamId } from "./stream-id.ts";

/**
 * Offsets and sizes in a stored pending entry. Its layout is the consumer number, the time, the
 * delivery count and, if the entry is in a claim queue, its ordinal there.
 */
const TIME_AT = 4;
const DELIVERIES_AT = 12;
const PENDING_BYTES = 20;
const ORDINAL_BYTES = 8;
const ID_BYTES = 16;
const WORD = 0x1_0000_0000;
export const FIRST_ID: StreamId = new StreamId();

/**
 * An accessor for a group's pending entries, with the fields of the one that was loaded last. It
 * uses the cursor of the group's stream. The index by consumer has only IDs, so the fields must be
 * looked up in the index by ID.
 */
export class PendingEntries {
  readonly group: ConsumerGroup;
  /**
   * The number of the loaded entry's consumer, or `RELEASED` if XNACK released it. Callers set it
   * to 0 for an entry that is not in the index by consumer yet.
   */
  consumer = 0;
  /** The last delivery in Unix ms. For a released entry, the end of its retry delay, or 0. */
  timeMs = 0;
  readonly deliveries: Int64 = new Int64();
  /** A queue position: a time and an ordinal within that time, in the form of an ID. */
  readonly #position = new StreamId();

  constructor(group: ConsumerGroup) {
    this.group = group;
  }

  get count(): number {
    const { number, stream } = this.group;
    const end = stream.key.groupEnd(number).rank(stream.value);
    return end - stream.key.pendingStart(number).rank(stream.value);
  }

  /** Counts a consumer's pending entries, and moves to the first of them. */
  countOf(consumer: number): number {
    const { number, stream } = this.group;
    const end = stream.key.ownedEnd(number, consumer).rank(stream.value);
    return end - stream.key.ownedStart(number, consumer).rank(stream.value);
  }

  /** Loads the pending entry with this ID. Returns false if it does not exist. */
  find(id: StreamId): boolean {
    const { number, stream } = this.group;
    if (!stream.key.pending(number, id).seek(stream.value)) return false;
    this.read();
    return true;
  }

  /** Loads the pending entry at the cursor. */
  read(): void {
    const { view, valueOffset } = this.group.stream.value;
    this.consumer = view.getUint32(valueOffset);
    this.timeMs = readMs(view, valueOffset + TIME_AT);
    this.deliveries.read(view, valueOffset + DELIVERIES_AT);
  }

  /** Inserts or updates the pending entry `id` from the fields, and updates its queue position. */
  put(id: StreamId): void {
    const { number, stream, hasDeliveredQueue } = this.group;
    const { key, value } = stream;
    if (key.pending(number, id).seek(value) && this.#buildQueueKey()) this.#removeQueueKey();
    this.putFields(id, hasDeliveredQueue || this.consumer === RELEASED ? this.#enqueue(id) : 0);
  }

  /** Increments the loaded entry's delivery count. The caller must then call `put`. */
  countDelivery({ semantics }: CommandContext): void {
    // XNACK FATAL sets the maximum count, so it must not wrap around. Raft log entries with older
    // semantics must still wrap when they are replayed.
    if (!this.deliveries.isMax || !entrySupports(semantics, "queuesAndLocks"))
      this.deliveries.add(1);
  }

  /** The time since the loaded entry was delivered, as Redis computes it. */
  idleMs(nowMs: number): number {
    return this.consumer === RELEASED ? nowMs : Math.max(0, nowMs - this.timeMs);
  }

  /** Records the first delivery of an entry to a consumer. The caller must then call `own`. */
  deliver(consumer: number, nowMs: number, id: StreamId): void {
    const exists = this.find(id);
    if (exists && this.consumer !== consumer) this.disown(this.consumer, id);
    this.consumer = consumer;
    this.timeMs = nowMs;
    this.deliveries.setNumber(1);
    if (exists || this.group.hasDeliveredQueue) {
      this.put(id);
      return;
    }
    this.group.stream.value.insert(PENDING_BYTES);
    this.#write();
  }

  /**
   * Assigns the loaded entry to `consumer` and stores it. For an entry that is not pending yet, set
   * `this.consumer` to 0 first.
   */
  assignTo(consumer: number, id: StreamId): void {
    if (this.consumer !== consumer) {
      if (this.consumer !== 0) this.disown(this.consumer, id);
      this.own(consumer, id);
      this.consumer = consumer;
    }
    this.put(id);
  }

  /** Removes a pending entry from all indexes. Returns false if it does not exist. */
  remove(id: StreamId): boolean {
    const consumer = this.removeById(id);
    if (consumer !== 0) this.disown(consumer, id);
    return consumer !== 0;
  }

  /**
   * Removes an entry from the index by ID and from its queue. Returns its consumer, which the
   * caller must pass to `disown`, or 0 if the entry does not exist.
   */
  removeById(id: StreamId): number {
    if (!this.find(id)) return 0;
    const isQueued = this.#buildQueueKey();
    this.group.stream.value.remove();
    if (isQueued) this.#removeQueueKey();
    return this.consumer;
  }

  /** Adds an entry to the index by consumer. */
  own(consumer: number, id: StreamId): void {
    const { number, stream } = this.group;
    const { key } = stream;
    key.owned(number, consumer, id);
    stream.value.put(key.bytes, key.view, key.length, 0);
  }

  /** Removes an entry from the index by consumer. */
  disown(consumer: number, id: StreamId): void {
    const { number, stream } = this.group;
    stream.key.owned(number, consumer, id).seek(stream.value);
    stream.value.remove();
  }

  /**
   * Finds the first entry of a claim queue at or after a position. Returns false if there is none.
   *
   * @param position A time and an ordinal. It and `id` are set to those of the entry found.
   */
  seekInQueue(queue: ClaimQueue, position: StreamId, id: StreamId): boolean {
    const { number, stream } = this.group;
    stream.key.inQueue(number, queue, position).seek(stream.value);
    if (!this.#readPosition(queue, position)) return false;
    id.read(stream.value.view, stream.value.valueOffset);
    return true;
  }

  /** Removes an entry from its claim queue. It stays pending. */
  dequeue(id: StreamId): void {
    this.find(id);
    if (this.#buildQueueKey()) this.#removeQueueKey();
    this.putFields(id, 0);
  }

  /** Sets `ids` to the released entries, in the order in which they are claimed. */
  listReleased(ids: IdList): void {
    const all: { id: StreamId; position: StreamId }[] = [];
    this.list(ids, RELEASED, Infinity);
    for (let at = 0; at < ids.count; at++) {
      const [id, position] = [new StreamId(), new StreamId()];
      ids.get(at, id);
      this.find(id);
      if (this.#buildQueueKey()) position.copy(this.#position);
      all.push({ id, position });
    }
    ids.clear();
    for (const { id } of all.sort((left, right) => left.position.compare(right.position)))
      ids.push(id);
  }

  /** If the pending entry at the cursor is queued, builds its queue key and returns true. */
  #buildQueueKey(): boolean {
    const { number, stream } = this.group;
    const { view, valueOffset, valueLength } = stream.value;
    if (valueLength === PENDING_BYTES) return false;
    this.#setPosition(
      readMs(view, valueOffset + TIME_AT),
      readMs(view, valueOffset + PENDING_BYTES),
    );
    stream.key.inQueue(number, queueOf(view.getUint32(valueOffset)), this.#position);
    return true;
  }

  /** Removes the queue key that `#buildQueueKey` has built. */
  #removeQueueKey(): void {
    const { key, value } = this.group.stream;
    key.seek(value);
    value.remove();
  }

  /** Queues an entry after all others with the same time, and returns its ordinal. */
  #enqueue(id: StreamId): number {
    const { number, stream } = this.group;
    const { key, value } = stream;
    const [queue, position] = [queueOf(this.consumer), this.#position];
    this.#setPosition(this.timeMs, Number.MAX_SAFE_INTEGER);
    const { ms } = position;
    key.inQueue(number, queue, position).seek(value);
    const hasPredecessor =
      value.previous() && this.#readPosition(queue, position) && position.ms === ms;
    const ordinal = hasPredecessor ? position.seqHigh * WORD + position.seqLow + 1 : 1;
    this.#setPosition(ms, ordinal);
    key.inQueue(number, queue, position);
    value.put(key.bytes, key.view, key.length, ID_BYTES);
    id.write(value.view, value.valueOffset);
    return ordinal;
  }

  #setPosition(timeMs: number, ordinal: number): void {
    // A restored payload can contain any time.
    this.#position.setMs(timeMs > 0 && timeMs <= Number.MAX_SAFE_INTEGER ? timeMs : 0);
    this.#position.seqHigh = Math.floor(ordinal / WORD);
    this.#position.seqLow = ordinal >>> 0;
  }

  /** Reads the queue position at the cursor. Returns false if the cursor is outside the queue. */
  #readPosition(queue: ClaimQueue, position: StreamId): boolean {
    const { number, stream } = this.group;
    const { key, value } = stream;
    if (!key.queueStart(number, queue).isPrefixOfEntry(value)) return false;
    idAt(value.bytes, value.entryKeyOffset + key.length, position);
    return true;
  }

  /** Stores only the fields. `ordinal` is that in the entry's claim queue, or 0 if it has none. */
  putFields(id: StreamId, ordinal: number): void {
    const { number, stream } = this.group;
    const { key, value } = stream;
    key.pending(number, id);
    value.put(key.bytes, key.view, key.length, PENDING_BYTES + (ordinal === 0 ? 0 : ORDINAL_BYTES));
    this.#write();
    if (ordinal !== 0) writeMs(value.view, value.valueOffset + PENDING_BYTES, ordinal);
  }

  #write(): void {
    const { view, valueOffset } = this.group.stream.value;
    view.setUint32(valueOffset, this.consumer);
    writeMs(view, valueOffset + TIME_AT, this.timeMs);
    this.deliveries.write(view, valueOffset + DELIVERIES_AT);
  }

  /** Moves to the first pending entry at or after `id`. Returns false if there is none. */
  seek(id: StreamId): boolean {
    const { number, stream } = this.group;
    stream.key.pending(number, id).seek(stream.value);
    return this.isOnPending;
  }

  /**
   * Sets `ids` to the first pending entries from `start` to `end` that `accepts`, which gets the ID
   * at the cursor. A `consumer` other than 0 selects its entries in the index by consumer.
   */
  list(
    ids: IdList,
    consumer: number,
    countMax: number,
    start: StreamId = FIRST_ID,
    end?: StreamId,
    accepts?: (id: StreamId) => boolean,
  ): void {
    const id = this.#position;
    let more = consumer === 0 ? this.seek(start) : this.seekOwned(consumer, start);
    for (ids.clear(); more && ids.count < countMax;) {
      if (consumer === 0) this.readId(id);
      else this.readOwnedId(id);
      if (end !== undefined && id.compare(end) > 0) return;
      if (accepts?.(id) !== false) ids.push(id);
      this.group.stream.value.next();
      more = consumer === 0 ? this.isOnPending : this.isOnOwned(consumer);
    }
  }

  /** Whether the cursor is still in the index by ID. It must not be before that index. */
  get isOnPending(): boolean {
    const { number, stream } = this.group;
    return stream.key.groupStart(number).isPrefixOfEntry(stream.value);
  }

  /** Reads the ID at the cursor, which must be in the index by ID. */
  readId(id: StreamId): void {
    const { bytes, entryKeyOffset } = this.group.stream.value;
    idAt(bytes, entryKeyOffset + 1 + varNumberBytes(bytes, entryKeyOffset + 1), id);
  }

  /** Moves to a consumer's first pending entry at or after `id`. Returns false if there is none. */
  seekOwned(consumer: number, id: StreamId): boolean {
    const { number, stream } = this.group;
    stream.key.owned(number, consumer, id).seek(stream.value);
    return this.isOnOwned(consumer);
  }

  /** Whether the cursor is on one of this consumer's entries in the index by consumer. */
  isOnOwned(consumer: number): boolean {
    const { number, stream } = this.group;
    return stream.key.ownedStart(number, consumer).isPrefixOfEntry(stream.value);
  }

  /** Reads the ID at the cursor, which must be in the index by consumer. */
  readOwnedId(id: StreamId): void {
    const { bytes, entryKeyOffset } = this.group.stream.value;
    const consumerAt = entryKeyOffset + 1 + varNumberBytes(bytes, entryKeyOffset + 1);
    idAt(bytes, consumerAt + varNumberBytes(bytes, consumerAt), id);
  }
}

function queueOf(consumer: number): ClaimQueue {
  return consumer === RELEASED ? ClaimQueue.released : ClaimQueue.delivered;
}
