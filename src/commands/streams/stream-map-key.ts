// Builds and parses the keys of the ordered map that stores a stream, including its entries,
// groups, consumers, pending entries and idempotent IDs (IIDs). See
// docs/internals/stream-format.md.
import { copyBytes, viewOf } from "../../base/bytes.ts";
import type { StreamValue } from "../../storage/values.ts";
import { StreamId } from "./stream-id.ts";

/**
 * The first byte of a key, in map order: group names, the state of each group, pending entries by
 * consumer, and producer state. Stream entries come last.
 */
const NAMES = 0;
const GROUPS = 1;
const OWNED = 2;
const PRODUCERS = 3;
/** Delayed entries, which are not visible yet. */
const DELAYED = 4;
/** Claim queues, which list pending entries in the order in which they are claimed. */
const CLAIM_QUEUES = 5;
/** An ID starts with this plus the byte count of its milliseconds (0 to 8), so IDs sort last. */
const ID = 0x10;
const AFTER_IDS = 0x20;

/** The sections of a group's state, in map order. Its pending entries by ID follow them. */
export const GroupSection = {
  /** Marks the group's number as used. */
  number: 0,
  /** Consumers by name. */
  consumers: 1,
  /** Names of consumers by number. */
  consumerNames: 2,
  /** An upper bound for these sections. */
  end: 3,
} as const;

/** The sections of the producer state, in map order. Each IID is stored in three of them. */
export const ProducerSection = { metadata: 0, byName: 1, byProducer: 2, byAge: 3, end: 4 } as const;

/** A group's two claim queues. Each lists pending entries by time. */
export const ClaimQueue = { released: 0, delivered: 1 } as const;
export type ClaimQueue = (typeof ClaimQueue)[keyof typeof ClaimQueue];

/** Group and consumer numbers below this take one byte. */
const ONE_BYTE_END = 0xf0;
/** Stepping over this many map entries takes about as long as a search. */
const STEPS_MAX = 8;

/**
 * A reusable builder for map keys. The `...Start` and `...End` methods build the lower and upper
 * bound of a key range.
 */
export class StreamMapKey {
  bytes: Uint8Array = Buffer.allocUnsafe(64);
  view: DataView = viewOf(this.bytes);
  length = 0;

  /** The key of a stream entry. */
  entry(id: StreamId): this {
    this.length = 0;
    return this.#id(id);
  }

  /** The key of the sequence number that was last assigned to a delayed entry. */
  delayedSequence(): this {
    this.length = 0;
    return this.#byte(DELAYED);
  }

  delayed(id: StreamId): this {
    return this.delayedSequence().#id(id);
  }

  /** The range of all delayed entries. */
  delayedStart(): this {
    return this.delayedSequence().#byte(ID);
  }

  delayedEnd(): this {
    return this.delayedSequence().#byte(AFTER_IDS);
  }

  /** The key of a group's metadata. */
  groupName(bytes: Uint8Array, view: DataView, offset: number, length: number): this {
    this.length = 0;
    return this.#byte(NAMES).#name(bytes, view, offset, length);
  }

  /** The range of all group names. */
  groupsStart(): this {
    this.length = 0;
    return this.#byte(NAMES);
  }

  groupsEnd(): this {
    this.length = 0;
    return this.#byte(GROUPS);
  }

  /** The end of the state of all groups, excluding their pending entries by consumer. */
  groupSectionsEnd(): this {
    this.length = 0;
    return this.#byte(OWNED);
  }

  /** The range of one group's state. */
  groupStart(group: number): this {
    this.length = 0;
    return this.#byte(GROUPS).#varNumber(group);
  }

  groupEnd(group: number): this {
    return this.groupStart(group).#byte(AFTER_IDS);
  }

  /** The prefix of a section of a group. For `GroupSection.number`, it is the complete key. */
  section(group: number, section: number): this {
    return this.groupStart(group).#byte(section);
  }

  consumerByName(
    group: number,
    bytes: Uint8Array,
    view: DataView,
    offset: number,
    length: number,
  ): this {
    return this.section(group, GroupSection.consumers).#name(bytes, view, offset, length);
  }

  consumerName(group: number, consumer: number): this {
    return this.section(group, GroupSection.consumerNames).#varNumber(consumer);
  }

  /** The range of a group's pending entries by consumer. */
  allOwnedStart(group: number): this {
    this.length = 0;
    return this.#byte(OWNED).#varNumber(group);
  }

  allOwnedEnd(group: number): this {
    return this.allOwnedStart(group).#byte(0xff);
  }

  /** The range of one consumer's pending entries. */
  ownedStart(group: number, consumer: number): this {
    return this.allOwnedStart(group).#varNumber(consumer);
  }

  ownedEnd(group: number, consumer: number): this {
    return this.ownedStart(group, consumer).#byte(AFTER_IDS);
  }

  owned(group: number, consumer: number, id: StreamId): this {
    return this.ownedStart(group, consumer).#id(id);
  }

  /** The start of a group's pending entries by ID, which end at `groupEnd`. */
  pendingStart(group: number): this {
    return this.section(group, ID);
  }

  pending(group: number, id: StreamId): this {
    return this.groupStart(group).#id(id);
  }

  /** The start of the producer state. */
  producersStart(): this {
    this.length = 0;
    return this.#byte(PRODUCERS);
  }

  /** The prefix of a producer section. For `ProducerSection.metadata`, it is the complete key. */
  producerSection(section: number): this {
    return this.producersStart().#byte(section);
  }

  /** The key that maps a producer's IID to the ID of its entry. */
  iid(producer: Uint8Array, name: Uint8Array): this {
    return this.producerSection(ProducerSection.byName).#producer(producer).#raw(name);
  }

  /** The range of one producer's IIDs, in the order in which it sent them. */
  producerIidsStart(producer: Uint8Array): this {
    return this.producerSection(ProducerSection.byProducer).#producer(producer);
  }

  producerIidsEnd(producer: Uint8Array): this {
    return this.producerIidsStart(producer).#byte(AFTER_IDS);
  }

  iidByProducer(producer: Uint8Array, ordinal: StreamId, name: Uint8Array): this {
    return this.producerIidsStart(producer).#id(ordinal).#raw(name);
  }

  /** The position of an entry ID in the index of all IIDs by age. */
  iidsByAgeStart(id: StreamId): this {
    return this.producerSection(ProducerSection.byAge).#id(id);
  }

  iidByAge(id: StreamId, producer: Uint8Array, name: Uint8Array): this {
    return this.iidsByAgeStart(id).#producer(producer).#raw(name);
  }

  /** The start of one claim queue of a group. `queuesEnd` is the end of both. */
  queueStart(group: number, queue: number): this {
    this.length = 0;
    return this.#byte(CLAIM_QUEUES).#varNumber(group).#byte(queue);
  }

  queuesEnd(group: number): this {
    return this.queueStart(group, AFTER_IDS);
  }

  /** @param position A time and an ordinal within that time, in the form of an ID. */
  inQueue(group: number, queue: ClaimQueue, position: StreamId): this {
    return this.queueStart(group, queue).#id(position);
  }

  /** Whether this key is a prefix of the key at the map's cursor. */
  isPrefixOfEntry(value: StreamValue): boolean {
    if (value.isAtEnd || value.entryKeyLength < this.length) return false;
    const { bytes, length } = this;
    const own = value.bytes;
    const offset = value.entryKeyOffset;
    for (let at = 0; at < length; at++) if (own[offset + at] !== bytes[at]) return false;
    return true;
  }

  /** Moves to the first map entry at or after this key. Returns true for an exact match. */
  seek(value: StreamValue): boolean {
    return value.seekKey(this.bytes, this.view, this.length);
  }

  /** Like `seek`, but returns the number of map entries before this key. */
  rank(value: StreamValue): number {
    if (value.count === 0) return 0;
    this.seek(value);
    return value.index;
  }

  /** Counts the map entries that start with this key, which it changes. Moves the cursor. */
  countPrefixed(value: StreamValue): number {
    let count = 0;
    for (this.seek(value); this.isPrefixOfEntry(value); value.next()) {
      if (++count < STEPS_MAX) continue;
      const start = value.index - count + 1;
      this.bytes[this.length - 1]!++;
      return this.rank(value) - start;
    }
    return count;
  }

  #byte(byte: number): this {
    this.#reserve(1);
    this.bytes[this.length++] = byte;
    return this;
  }

  #id(id: StreamId): this {
    const { length } = this;
    this.#number(id.msHigh, id.msLow).#number(id.seqHigh, id.seqLow);
    this.bytes[length]! += ID;
    return this;
  }

  /** Appends a number below 2^32 in an order-preserving encoding, with one byte if it is small. */
  #varNumber(number: number): this {
    if (number < ONE_BYTE_END) return this.#byte(number);
    const { length } = this;
    this.#number(0, number);
    this.bytes[length]! += ONE_BYTE_END;
    return this;
  }

  /** Appends a 64-bit number as a byte count and big-endian bytes, which preserves its order. */
  #number(high: number, low: number): this {
    this.#reserve(9);
    const { bytes } = this;
    const highCount = 4 - (Math.clz32(high) >>> 3);
    const lowCount = high === 0 ? 4 - (Math.clz32(low) >>> 3) : 4;
    let at = this.length;
    bytes[at++] = highCount + lowCount;
    for (let left = highCount - 1; left >= 0; left--) bytes[at++] = high >>> (left * 8);
    for (let left = lowCount - 1; left >= 0; left--) bytes[at++] = low >>> (left * 8);
    this.length = at;
    return this;
  }

  #name(bytes: Uint8Array, view: DataView, offset: number, length: number): this {
    this.#reserve(length);
    copyBytes(bytes, view, offset, this.bytes, this.view, this.length, length);
    this.length += length;
    return this;
  }

  #producer(producer: Uint8Array): this {
    return this.#varNumber(producer.length).#raw(producer);
  }

  #raw(bytes: Uint8Array): this {
    this.#reserve(bytes.length);
    this.bytes.set(bytes, this.length);
    this.length += bytes.length;
    return this;
  }

  #reserve(more: number): void {
    if (this.length + more <= this.bytes.length) return;
    const bytes = new Uint8Array((this.length + more) * 2);
    bytes.set(this.bytes.subarray(0, this.length));
    this.bytes = bytes;
    this.view = viewOf(bytes);
  }
}

/** Returns the encoded size of the group or consumer number at offset `at` of a key. */
export function varNumberBytes(bytes: Uint8Array, at: number): number {
  return 1 + Math.max(0, bytes[at]! - ONE_BYTE_END);
}

/** Decodes the group or consumer number at offset `at` of a key. */
export function varNumberAt(bytes: Uint8Array, at: number): number {
  const first = bytes[at]!;
  return first < ONE_BYTE_END ? first : wordAt(bytes, at + 1, at + 1 + first - ONE_BYTE_END);
}

/** Whether the key at offset `at` belongs to a delayed entry or their last sequence number. */
export function isDelayedAt(bytes: Uint8Array, at: number): boolean {
  return bytes[at] === DELAYED;
}

/** Decodes the ID at offset `at` of a key into `id`. */
export function idAt(bytes: Uint8Array, at: number, id: StreamId): void {
  const msCount = bytes[at]! - ID;
  const msEnd = at + 1 + msCount;
  const seqCount = bytes[msEnd]!;
  const seqEnd = msEnd + 1 + seqCount;
  id.set(
    wordAt(bytes, at + 1, msEnd - 4),
    wordAt(bytes, Math.max(at + 1, msEnd - 4), msEnd),
    wordAt(bytes, msEnd + 1, seqEnd - 4),
    wordAt(bytes, Math.max(msEnd + 1, seqEnd - 4), seqEnd),
  );
}

/** Returns the offset after the ID that starts at offset `at` of a key. */
export function idEnd(bytes: Uint8Array, at: number): number {
  const msEnd = at + 1 + bytes[at]! - ID;
  return msEnd + 1 + bytes[msEnd]!;
}

function wordAt(bytes: Uint8Array, from: number, to: number): number {
  let word = 0;
  for (let at = from; at < to; at++) word = (word << 8) | bytes[at]!;
  return word >>> 0;
}
