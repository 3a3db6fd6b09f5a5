// Reads and validates a stream in a DUMP payload. Entries, groups, pending entries and consumers
// must be in ascending order, as Redis writes them, which also rules out duplicates.
import { limits } from "../../base/limits/limits.ts";
import { compareBytes } from "../../base/bytes.ts";
import { Args } from "../../resp/args.ts";
import { LATEST_SEMANTICS } from "../../base/features.ts";
import { NEVER } from "../streams/consumer-group.ts";
import { Int64 } from "../streams/int64.ts";
import { DURATION, MAX_SIZE, ProducerMetadata, type IdempotentId } from "../streams/producers.ts";
import { IdList, StreamId } from "../streams/stream-id.ts";
import { ByteRange } from "./byte-range.ts";
import { type DelayedEntryVisitor, RDB_TYPE_DELAYING, readDelayed } from "./delayed-payload.ts";
import { COUNT_MAX, RdbStreamType } from "./rdb-format.ts";
import type { RdbReader } from "./rdb-reader.ts";
import { StreamNodeReader } from "./stream-node-reader.ts";

const ID_BYTES = 16;

/** The metadata of a stream, which follows its entries in the payload. */
export interface RdbStreamMetadata {
  readonly lastId: StreamId;
  readonly maxDeletedId: StreamId;
  readonly entriesAdded: Int64;
}

/** Receives the contents of a stream in payload order. Arguments are valid only during a call. */
export interface StreamVisitor extends DelayedEntryVisitor {
  /** @param fieldValues Alternating fields and values. */
  entry(id: StreamId, fieldValues: Args): void;
  metadata(metadata: RdbStreamMetadata): void;
  /**
   * @param name The name is in argument 0.
   * @param entriesRead -1 if it is unknown, or null if the payload has no such field.
   */
  group(name: Args, lastId: StreamId, entriesRead: Int64 | null): void;
  /** A pending entry of the current group. Its owner follows in `owned` or `released`. */
  pending(id: StreamId, timeMs: number, deliveries: Int64): void;
  /** @param name The name is in argument 0. Times are in Unix ms, or `NEVER`. */
  consumer(name: Args, seenMs: number, activeMs: number): void;
  /** Assigns pending entries to the current consumer. */
  owned(ids: IdList): void;
  /**
   * Called after the consumers, for a pending entry that XNACK released, so that it has no owner.
   */
  released(id: StreamId): void;
  /** Called before and after the idempotent IDs, which follow the groups from Redis 8.6 on. */
  producerInfo(metadata: ProducerMetadata): void;
  /** An idempotent ID that a producer sent, with the ID of the entry that it created. */
  idempotentId(idempotentId: IdempotentId, id: StreamId): void;
}

/** Reads one stream, and optionally passes its contents to a visitor. */
export class StreamReader implements RdbStreamMetadata {
  readonly lastId: StreamId = new StreamId();
  readonly maxDeletedId: StreamId = new StreamId();
  readonly entriesAdded: Int64 = new Int64();
  readonly #rdb: RdbReader;
  readonly #type: number;
  readonly #hasDelayed: boolean;
  readonly #visitor: StreamVisitor | null;
  readonly #node: StreamNodeReader;
  readonly #range = new ByteRange();
  readonly #id = new StreamId();
  readonly #number = new Int64();
  #isCorrupt = false;
  /** The total size of all fields and values read. Shared fields count once per entry. */
  entryBytes = 0;
  /** The total size of all idempotent IDs read, each including the name of its producer. */
  producerBytes = 0;

  /**
   * @param rdb Positioned after the type byte.
   * @param visitor The visitor, or null to only validate.
   */
  constructor(
    rdb: RdbReader,
    type: number,
    visitor: StreamVisitor | null,
    semantics: number = LATEST_SEMANTICS,
  ) {
    this.#rdb = rdb;
    this.#node = new StreamNodeReader(semantics, visitor !== null);
    this.#hasDelayed = type === RDB_TYPE_DELAYING;
    this.#type = this.#hasDelayed ? rdb.byte() : type;
    this.#visitor = visitor;
  }

  /** Reads the whole stream. Returns false if it is invalid. */
  read(): boolean {
    const count = this.#readEntries();
    this.#readMetadata(count);
    const names = new AscendingNames();
    for (let left = this.#rdb.count(); left > 0 && this.#isValid; left--) this.#readGroup(names);
    if (this.#type >= RdbStreamType.redis86) this.#readProducers();
    if (this.#hasDelayed && this.#isValid) this.#readDelayed();
    return this.#isValid && this.#rdb.remaining === 0;
  }

  #readDelayed(): void {
    const bytes = readDelayed(this.#rdb, this.lastId, this.#visitor);
    if (bytes === -1) this.#isCorrupt = true;
    else this.entryBytes += bytes;
  }

  get #isValid(): boolean {
    return !this.#isCorrupt && !this.#rdb.isCorrupt;
  }

  get #isFrom7(): boolean {
    return this.#type !== RdbStreamType.redis5;
  }

  /** Reads the entries and returns their count. Sets `lastId` to the ID of the last one. */
  #readEntries(): number {
    const node = this.#node;
    const range = this.#range;
    let count = 0;
    for (let left = this.#rdb.count(); left > 0 && this.#isValid; left--) {
      if (!this.#rdb.string(range) || range.length !== ID_BYTES) this.#isCorrupt = true;
      else this.#id.read(range.view, range.offset);
      if (!this.#isValid || !this.#rdb.string(range)) break;
      node.open(range, this.#id);
      while (this.#isValid && node.next()) {
        // Shared fields can expand a small payload, so the total has the size limit of a string.
        this.entryBytes += node.fieldValueBytes;
        count++;
        const isTooMuch = this.entryBytes > limits.stringBytesMax || count > COUNT_MAX;
        if (isTooMuch || node.id.compare(this.lastId) <= 0) this.#isCorrupt = true;
        else this.#visitor?.entry(node.id, node.fieldValues);
        this.lastId.copy(node.id);
      }
      this.#isCorrupt ||= node.isCorrupt;
    }
    return count;
  }

  #readMetadata(count: number): void {
    const id = this.#id;
    const length = this.#number;
    this.#rdb.integer(length);
    if (length.high !== 0 || length.low !== count) this.#isCorrupt = true;
    this.entriesAdded.copy(length);
    this.#readId(id);
    if (id.compare(this.lastId) < 0) this.#isCorrupt = true;
    this.lastId.copy(id);
    if (this.#isFrom7) {
      // Skip the ID of the first entry, which follows from the entries.
      this.#readId(id);
      this.#readId(this.maxDeletedId);
      this.#rdb.integer(this.entriesAdded);
    }
    if (this.#isValid) this.#visitor?.metadata(this);
  }

  #readGroup(names: AscendingNames): void {
    const rdb = this.#rdb;
    const id = this.#id;
    const isNamed = names.read(rdb);
    this.#readId(id);
    if (this.#isFrom7) rdb.integer(this.#number);
    if (!isNamed) this.#isCorrupt = true;
    if (!this.#isValid) return;
    this.#visitor?.group(names.name, id, this.#isFrom7 ? this.#number : null);
    const pending = new PendingIds();
    for (let left = rdb.count(); left > 0 && this.#isValid; left--) {
      this.#readRawId(id);
      const timeMs = this.#readMs();
      rdb.integer(this.#number);
      if (!pending.add(id) || timeMs === NEVER) this.#isCorrupt = true;
      if (this.#isValid) this.#visitor?.pending(id, timeMs, this.#number);
    }
    const consumers = new AscendingNames();
    for (let left = rdb.count(); left > 0 && this.#isValid; left--) {
      this.#readConsumer(consumers, pending);
    }
    if (this.#type >= RdbStreamType.redis88) this.#readReleased(pending);
    if (!pending.areOwned) this.#isCorrupt = true;
  }

  #readReleased(pending: PendingIds): void {
    const id = this.#id;
    for (let left = this.#rdb.count(); left > 0 && this.#isValid; left--) {
      this.#readRawId(id);
      if (!this.#isValid || !pending.own(id)) this.#isCorrupt = true;
      else this.#visitor?.released(id);
    }
  }

  #readProducers(): void {
    const rdb = this.#rdb;
    const producerMetadata = new ProducerMetadata();
    producerMetadata.duration = this.#readSetting(DURATION);
    producerMetadata.maxSize = this.#readSetting(MAX_SIZE);
    if (this.#isValid) this.#visitor?.producerInfo(producerMetadata);
    for (let producers = rdb.count(); producers > 0 && this.#isValid; producers--) {
      const producer = Buffer.from(this.#readBytes());
      for (let sent = rdb.count(); sent > 0 && this.#isValid; sent--) {
        const iid = this.#readBytes();
        this.#readId(this.#id);
        // The payload has a producer's name once, but Kvorum stores it with each ID.
        this.producerBytes += producer.length + iid.length;
        if (this.producerBytes > limits.stringBytesMax) this.#isCorrupt = true;
        if (this.#isValid) this.#visitor?.idempotentId({ producer, iid }, this.#id);
      }
    }
    rdb.integer(producerMetadata.added);
    rdb.integer(producerMetadata.duplicates);
    if (this.#isValid) this.#visitor?.producerInfo(producerMetadata);
  }

  /**
   * Reads a deduplication setting. 0 means the default, and larger values are clamped instead of
   * rejected, because earlier releases ignored these settings and their import writes zeros.
   * COMPAT(data 0.2.0)
   */
  #readSetting({ usual, max }: { usual: number; max: number }): number {
    return Math.min(this.#rdb.number() || usual, max);
  }

  /** The result is valid until the next string is read. */
  #readBytes(): Uint8Array {
    const range = this.#range;
    if (!this.#rdb.string(range)) return new Uint8Array(0);
    return range.bytes.subarray(range.offset, range.offset + range.length);
  }

  #readConsumer(names: AscendingNames, pending: PendingIds): void {
    const rdb = this.#rdb;
    const id = this.#id;
    const isNamed = names.read(rdb);
    const seenMs = this.#readMs();
    const activeMs = this.#type >= RdbStreamType.redis72 ? this.#readMs() : seenMs;
    if (!isNamed || seenMs === NEVER) this.#isCorrupt = true;
    if (!this.#isValid) return;
    this.#visitor?.consumer(names.name, seenMs, activeMs);
    const ids = new IdList();
    for (let left = rdb.count(); left > 0 && this.#isValid; left--) {
      this.#readRawId(id);
      if (!this.#isValid || !pending.own(id)) this.#isCorrupt = true;
      else if (this.#visitor !== null) ids.push(id);
    }
    this.#visitor?.owned(ids);
  }

  /** Reads an ID that is stored as two length-encoded integers. */
  #readId(id: StreamId): void {
    const number = this.#number;
    this.#rdb.integer(number);
    const { high, low } = number;
    this.#rdb.integer(number);
    id.set(high, low, number.high, number.low);
  }

  /** Reads an ID that is stored as 16 bytes. */
  #readRawId(id: StreamId): void {
    if (this.#rdb.raw(ID_BYTES, this.#range)) id.read(this.#range.view, this.#range.offset);
  }

  /** Reads Unix ms, or `NEVER`. */
  #readMs(): number {
    const ms = this.#rdb.milliseconds();
    if (ms < NEVER || !Number.isSafeInteger(ms)) this.#isCorrupt = true;
    return ms;
  }
}

/** Reads names that must be in strictly ascending byte order. */
class AscendingNames {
  /** The current name, as argument 0. */
  readonly name: Args = new Args(1);
  #range = new ByteRange();
  #previous = new ByteRange();

  /** Reads the next name. Returns false unless it is greater than the previous one. */
  read(rdb: RdbReader): boolean {
    const { name } = this;
    const before = this.#range;
    const range = this.#previous;
    this.#range = range;
    this.#previous = before;
    if (!rdb.string(range)) return false;
    const isFirst = name.count === 0;
    name.count = 1;
    name.setMemory(range.bytes, range.view);
    name.offsets[0] = range.offset;
    name.lengths[0] = range.length;
    const { bytes, length, offset } = before;
    return (
      isFirst || compareBytes(range.bytes, range.offset, range.length, bytes, offset, length) > 0
    );
  }
}

/** The ascending pending IDs of a group. Each takes 16 bytes, as in the payload. */
class PendingIds {
  readonly #ids = new IdList();
  readonly #at = new StreamId();
  #isOwned: Uint8Array | null = null;
  #ownedCount = 0;

  /** Adds an ID. Returns false unless it is greater than the previous one. */
  add(id: StreamId): boolean {
    const ids = this.#ids;
    if (ids.count > 0) {
      ids.get(ids.count - 1, this.#at);
      if (this.#at.compare(id) >= 0) return false;
    }
    ids.push(id);
    return true;
  }

  /** Marks an entry as owned. Returns false if it is not pending or already has an owner. */
  own(id: StreamId): boolean {
    const ids = this.#ids;
    this.#isOwned ??= new Uint8Array(ids.count);
    let from = 0;
    // The first probe succeeds if the entries come in order.
    for (let to = ids.count, probe = Math.min(this.#ownedCount, to - 1); from < to;) {
      ids.get(probe, this.#at);
      const order = this.#at.compare(id);
      if (order === 0) return this.#isOwned[probe]!++ === 0 && ++this.#ownedCount > 0;
      if (order < 0) from = probe + 1;
      else to = probe;
      probe = (from + to) >>> 1;
    }
    return false;
  }

  /** Whether every entry has an owner or has been released. */
  get areOwned(): boolean {
    return this.#ownedCount === this.#ids.count;
  }
}
