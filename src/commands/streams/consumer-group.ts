// Reads and writes a consumer group of an open stream: its metadata, its consumers and its read
// position. Its pending entries are in pending-entries.ts. See docs/internals/stream-format.md.
import type { Args } from "../../resp/args.ts";
import type { ReplyWriter } from "../../resp/reply-writer.ts";
import type { Ref } from "../../storage/keyspace.ts";
import type { CommandContext } from "../command.ts";
import { noGroup } from "./stream-errors.ts";
import { Int64 } from "./int64.ts";
import { GroupSection, ClaimQueue, StreamMapKey, varNumberAt } from "./stream-map-key.ts";
import { StreamId } from "./stream-id.ts";
import { openStream, type StreamCursor } from "./stream-cursor.ts";

/**
 * The stored group: number, last ID, entries read, and an extra byte if `hasDeliveredQueue` is set.
 */
const GROUP_LAST_ID_AT = 4;
const GROUP_READ_AT = 20;
const GROUP_BYTES = 28;
/** The stored consumer: number, seen time and active time. */
const CONSUMER_SEEN_AT = 4;
const CONSUMER_ACTIVE_AT = 12;
const CONSUMER_BYTES = 20;
const WORD = 0x1_0000_0000;
/** The active time of a consumer that has never received entries. */
export const NEVER = -1;
/**
 * The consumer number of a pending entry that XNACK released to its group, so that it has no owner.
 */
export const RELEASED = 0x7fff_ffff;

/** A reusable accessor for one consumer group. Its methods move the cursor of its stream. */
export class ConsumerGroup {
  readonly stream: StreamCursor;
  /** The number that identifies the group in map keys. Numbers start at 1. */
  number = 0;
  /** The ID of the last delivered entry. */
  readonly lastId: StreamId = new StreamId();
  /** The number of entries read up to `lastId`, or -1 if it is unknown. */
  readonly entriesRead: Int64 = new Int64();
  /**
   * Whether delivered entries are also indexed by time, as they are from the first XREADGROUP
   * CLAIM.
   */
  hasDeliveredQueue = false;
  /** The consumer that was loaded last. Times are in Unix ms, or `NEVER`. */
  readonly consumer: { number: number; seenMs: number; activeMs: number } = {
    number: 0,
    seenMs: 0,
    activeMs: NEVER,
  };
  readonly #prefix = new StreamMapKey();

  constructor(stream: StreamCursor) {
    this.stream = stream;
  }

  /** Loads the group whose name is in argument `index`. Returns false if it does not exist. */
  find(args: Args, index: number): boolean {
    const { key, value } = this.stream;
    key.groupName(args.bytes, args.view, args.offset(index), args.length(index));
    if (!key.seek(value)) return false;
    this.readMetadata();
    return true;
  }

  /** Opens the stream in argument 1 and finds the group in argument 2, or replies with an error. */
  open(context: CommandContext, args: Args, ref: Ref, reply: ReplyWriter): boolean {
    if (!openStream(this.stream, context, args, 1, ref, reply)) return false;
    if (this.find(args, 2)) return true;
    reply.error(noGroup(args, 1, 2));
    return false;
  }

  /** Loads the group at the stream's cursor. */
  readMetadata(): void {
    const { view, valueOffset, valueLength } = this.stream.value;
    this.hasDeliveredQueue = valueLength > GROUP_BYTES;
    this.number = view.getUint32(valueOffset);
    this.lastId.read(view, valueOffset + GROUP_LAST_ID_AT);
    this.entriesRead.read(view, valueOffset + GROUP_READ_AT);
  }

  /** Copies the state of an accessor that uses another cursor on the same stream. */
  copy(other: ConsumerGroup): void {
    this.number = other.number;
    this.hasDeliveredQueue = other.hasDeliveredQueue;
    this.lastId.copy(other.lastId);
    this.entriesRead.copy(other.entriesRead);
  }

  /** Creates a group with the current `lastId` and `entriesRead`. The name must be unused. */
  create(args: Args, index: number): void {
    const { key, value } = this.stream;
    this.hasDeliveredQueue = false;
    key.groupSectionsEnd().seek(value);
    this.number = this.#numberBefore(this.#prefix.groupsEnd()) + 1;
    key.section(this.number, GroupSection.number);
    value.put(key.bytes, key.view, key.length, 0);
    this.store(args, index);
  }

  /** Writes the metadata of the group, whose name is in argument `index`. */
  store(args: Args, index: number): void {
    const { key, value } = this.stream;
    key.groupName(args.bytes, args.view, args.offset(index), args.length(index));
    value.put(key.bytes, key.view, key.length, GROUP_BYTES + (this.hasDeliveredQueue ? 1 : 0));
    const { view, valueOffset } = value;
    if (this.hasDeliveredQueue) view.setUint8(valueOffset + GROUP_BYTES, 1);
    view.setUint32(valueOffset, this.number);
    this.lastId.write(view, valueOffset + GROUP_LAST_ID_AT);
    this.entriesRead.write(view, valueOffset + GROUP_READ_AT);
  }

  /** Removes the group, whose name is in argument `index`, and all its state. */
  remove(args: Args, index: number): void {
    const { key, value } = this.stream;
    key.groupName(args.bytes, args.view, args.offset(index), args.length(index)).seek(value);
    value.remove();
    const end = key.groupEnd(this.number).rank(value);
    this.#removeUntil(end, key.groupStart(this.number).rank(value));
    const ownedEnd = key.allOwnedEnd(this.number).rank(value);
    this.#removeUntil(ownedEnd, key.allOwnedStart(this.number).rank(value));
    const queuesEnd = key.queuesEnd(this.number).rank(value);
    this.#removeUntil(queuesEnd, key.queueStart(this.number, ClaimQueue.released).rank(value));
  }

  /** Removes the map entries with ranks in `[start, end)`. The cursor must be at `start`. */
  #removeUntil(end: number, start: number): void {
    const { value } = this.stream;
    for (let left = end - start; left > 0 && !value.isAtEnd; left--) value.remove();
  }

  get consumerCount(): number {
    const { number, stream } = this;
    return stream.key.section(number, GroupSection.consumers).countPrefixed(stream.value);
  }

  /** Loads the named consumer into `consumer`. Returns false if it does not exist. */
  findConsumer(args: Args, index: number): boolean {
    const { key, value } = this.stream;
    this.#consumerKey(args, index);
    if (!key.seek(value)) return false;
    this.readConsumer();
    return true;
  }

  /** Loads the consumer at the stream's cursor into `consumer`. */
  readConsumer(): void {
    const { view, valueOffset } = this.stream.value;
    this.consumer.number = view.getUint32(valueOffset);
    this.consumer.seenMs = readMs(view, valueOffset + CONSUMER_SEEN_AT);
    this.consumer.activeMs = readMs(view, valueOffset + CONSUMER_ACTIVE_AT);
  }

  /** Creates a consumer. The name must be unused. */
  createConsumer(args: Args, index: number, nowMs: number): void {
    const { consumer, number } = this;
    const { key, value } = this.stream;
    key.section(number, GroupSection.end).seek(value);
    const names = this.#prefix.section(number, GroupSection.consumerNames);
    consumer.number = this.#numberBefore(names) + 1;
    consumer.activeMs = NEVER;
    this.storeConsumer(args, index, nowMs);
    const length = args.length(index);
    key.consumerName(number, consumer.number);
    value.put(key.bytes, key.view, key.length, length);
    value.bytes.set(args.bytesAt(index), value.valueOffset);
  }

  /** Loads or creates a consumer, and updates its times. Returns true if it was created. */
  touchConsumer(args: Args, index: number, nowMs: number, isActive: boolean): boolean {
    const isNew = !this.findConsumer(args, index);
    if (isNew) this.createConsumer(args, index, nowMs);
    if (isActive) this.consumer.activeMs = nowMs;
    this.storeConsumer(args, index, nowMs);
    return isNew;
  }

  /** Writes the consumer whose name is in argument `index`, with `nowMs` as its seen time. */
  storeConsumer(args: Args, index: number, nowMs: number): void {
    const { key, value } = this.stream;
    this.#consumerKey(args, index);
    value.put(key.bytes, key.view, key.length, CONSUMER_BYTES);
    const { view, valueOffset } = value;
    view.setUint32(valueOffset, this.consumer.number);
    writeMs(view, valueOffset + CONSUMER_SEEN_AT, nowMs);
    writeMs(view, valueOffset + CONSUMER_ACTIVE_AT, this.consumer.activeMs);
  }

  /** Removes the loaded consumer. Its pending entries must have been removed already. */
  removeConsumer(args: Args, index: number): void {
    const { key, value } = this.stream;
    this.#consumerKey(args, index);
    key.seek(value);
    value.remove();
    key.consumerName(this.number, this.consumer.number).seek(value);
    value.remove();
  }

  /** Replies with the name of the consumer that has this number. Moves the stream's cursor. */
  replyConsumerName(consumer: number, reply: ReplyWriter): void {
    const { key, value } = this.stream;
    if (consumer === RELEASED) {
      reply.bulkText("");
      return;
    }
    key.consumerName(this.number, consumer).seek(value);
    reply.bulk(value.bytes, value.view, value.valueOffset, value.valueLength);
  }

  #consumerKey(args: Args, index: number): void {
    const { bytes, view } = args;
    const [offset, length] = [args.offset(index), args.length(index)];
    this.stream.key.consumerByName(this.number, bytes, view, offset, length);
  }

  /** Returns the number after `prefix` in the key before the cursor, or 0 if the prefix differs. */
  #numberBefore(prefix: StreamMapKey): number {
    const { value } = this.stream;
    if (!value.previous() || !prefix.isPrefixOfEntry(value)) return 0;
    return varNumberAt(value.bytes, value.entryKeyOffset + prefix.length);
  }
}

/** Reads an 8-byte big-endian time: Unix ms, or `NEVER`. */
export function readMs(view: DataView, at: number): number {
  const high = view.getUint32(at);
  return high > 0x7fff_ffff ? NEVER : high * WORD + view.getUint32(at + 4);
}

/** Writes an 8-byte big-endian time: Unix ms, or `NEVER`. */
export function writeMs(view: DataView, at: number, ms: number): void {
  view.setUint32(at, Math.floor(ms / WORD) >>> 0);
  view.setUint32(at + 4, ms >>> 0);
}
