// Serializes a stream for DUMP: its entries, its metadata, its consumer groups with their pending
// entries, and its idempotent producers.
import { equalBytes, viewOf } from "../../base/bytes.ts";
import type { Ref } from "../../storage/keyspace.ts";
import { Args } from "../../resp/args.ts";
import type { CommandContext } from "../command.ts";
import { ConsumerGroup, NEVER, RELEASED } from "../streams/consumer-group.ts";
import { Int64 } from "../streams/int64.ts";
import { NameIterator } from "../streams/name-iterator.ts";
import { FIRST_ID, PendingEntries } from "../streams/pending-entries.ts";
import { Producers } from "../streams/producers.ts";
import { IdList, StreamId } from "../streams/stream-id.ts";
import { StreamCursor } from "../streams/stream-cursor.ts";
import { isAmbiguousString } from "./listpack-writer.ts";
import type { PayloadWriter, WriteSteps } from "./payload-writer.ts";
import {
  type DumpTarget,
  ENTRY_SHARES_FIELDS,
  RDB_VERSION_MAX,
  RDB_VERSION_OF_STREAMS,
  RDB_VERSION_WRITTEN,
  RdbStreamType,
} from "./rdb-format.ts";

const UNNAMED_CONSUMER = { number: 0, seenMs: 0, activeMs: NEVER };

/** Creating a writer takes longer than writing a small stream. */
const writers = new WeakMap<PayloadWriter, StreamWriter>();

/** Writes the stream of the key in argument 1, and returns the RDB version that it requires. */
export function writeStream(
  context: CommandContext,
  args: Args,
  ref: Ref,
  out: PayloadWriter,
  target: DumpTarget,
): WriteSteps<number> {
  const writer = writers.getOrInsertComputed(out, () => new StreamWriter(out));
  writer.open(context, args, ref);
  return writer.write(target);
}

class StreamWriter {
  /** The cursor for pending entries. Two more cursors iterate over groups and their consumers. */
  readonly #stream = new StreamCursor();
  readonly #group = new ConsumerGroup(this.#stream);
  readonly #pending = new PendingEntries(this.#group);
  readonly #producers = new Producers(this.#stream);
  readonly #groups = new NameIterator(new StreamCursor(1));
  readonly #walkedGroup = new ConsumerGroup(this.#groups.stream);
  readonly #consumers = new NameIterator(new StreamCursor(2));
  readonly #walkedConsumer = new ConsumerGroup(this.#consumers.stream);
  readonly #out: PayloadWriter;
  readonly #nodes: StreamNodeWriter;
  readonly #id = new StreamId();
  readonly #ids = new IdList();
  readonly #number = new Int64();

  constructor(out: PayloadWriter) {
    this.#out = out;
    this.#nodes = new StreamNodeWriter(out);
  }

  open(context: CommandContext, args: Args, ref: Ref): void {
    for (const stream of [this.#stream, this.#groups.stream, this.#consumers.stream]) {
      stream.open(context, args, 1, ref);
    }
  }

  *write(target: DumpTarget): WriteSteps<number> {
    const out = this.#out;
    const type = this.#typeFor(target);
    out.byte(type);
    const nodes = this.#nodes;
    yield* nodes.write(this.#stream, target === "redis7");
    this.#writeMetadata();
    out.count(this.#stream.groupCount);
    for (let more = this.#groups.groups(); more && !out.isFull; more = this.#groups.next()) {
      yield* this.#writeGroup(type);
    }
    if (type === RdbStreamType.redis88) this.#writeProducers();
    // Redis before 8.8 would load a listpack entry with an ambiguous back length and then misread
    // it. The newest version makes those releases reject the payload instead.
    const needsNewest = type === RdbStreamType.redis88 || (target === "any" && nodes.isAmbiguous);
    if (needsNewest) return RDB_VERSION_MAX;
    return type === RdbStreamType.redis7 ? RDB_VERSION_WRITTEN : RDB_VERSION_OF_STREAMS;
  }

  /** Returns the oldest RDB type that represents all of the state that the target supports. */
  #typeFor(target: DumpTarget): number {
    if (target === "any" && (this.#producers.exist || this.#hasReleased()))
      return RdbStreamType.redis88;
    // The Redis 7.0 type has no active time for consumers, and RESTORE uses the seen time instead.
    // That type is therefore lossless if both times are equal for all consumers.
    const hasActiveTimes = target !== "redis7" && this.#hasIdleConsumer();
    return hasActiveTimes ? RdbStreamType.redis72 : RdbStreamType.redis7;
  }

  #writeProducers(): void {
    const out = this.#out;
    const producers = this.#producers;
    const string = (bytes: Uint8Array): void => out.string(bytes, viewOf(bytes), 0, bytes.length);
    producers.readMetadata();
    const { duration, maxSize, added, duplicates } = producers.metadata;
    const all = [...producers.all(0)];
    for (const count of [duration, maxSize, all.length]) out.count(count);
    for (const producer of all) {
      string(producer);
      let left = producers.countOf(producer);
      for (out.count(left); left > 0 && !out.isFull; left--) {
        string(producers.readIid(this.#id));
        this.#writeId(this.#id);
        this.#stream.value.next();
      }
    }
    out.integer(added);
    out.integer(duplicates);
  }

  #hasReleased(): boolean {
    for (let more = this.#groups.groups(); more; more = this.#groups.next()) {
      this.#walkedGroup.readMetadata();
      this.#group.copy(this.#walkedGroup);
      if (this.#pending.seekOwned(RELEASED, FIRST_ID)) return true;
    }
    return false;
  }

  /** Whether any consumer's active time differs from its seen time. */
  #hasIdleConsumer(): boolean {
    for (let more = this.#groups.groups(); more; more = this.#groups.next()) {
      this.#walkedGroup.readMetadata();
      let exists = this.#consumers.consumers(this.#walkedGroup.number);
      for (; exists; exists = this.#consumers.next()) {
        this.#walkedConsumer.readConsumer();
        const { activeMs, seenMs } = this.#walkedConsumer.consumer;
        if (activeMs !== seenMs) return true;
      }
    }
    return false;
  }

  #writeMetadata(): void {
    const stream = this.#stream;
    this.#out.count(stream.length);
    this.#writeId(stream.lastId);
    stream.readFirstId(this.#id);
    this.#writeId(this.#id);
    this.#writeId(stream.maxDeletedId);
    this.#out.integer(stream.entriesAdded);
  }

  /** Writes the group at the position of `#groups`. */
  *#writeGroup(type: number): WriteSteps {
    const hasActiveTimes = type >= RdbStreamType.redis72;
    const out = this.#out;
    const group = this.#group;
    const id = this.#id;
    const { value } = this.#stream;
    this.#walkedGroup.readMetadata();
    group.copy(this.#walkedGroup);
    this.#writeName(this.#groups);
    this.#writeId(group.lastId);
    out.integer(group.entriesRead);
    const pending = this.#pending;
    out.count(pending.count);
    // Counting has moved the cursor to the first entry.
    while (pending.isOnPending && !out.isFull) {
      pending.read();
      pending.readId(id);
      out.id(id);
      out.milliseconds(pending.timeMs);
      out.integer(pending.deliveries);
      if (out.endsStep(ID_BYTES)) yield;
      value.next();
    }
    const count = group.consumerCount;
    const needsUnnamed = type !== RdbStreamType.redis88 && pending.seekOwned(RELEASED, FIRST_ID);
    let more = this.#consumers.consumers(group.number);
    const hasUnnamed = more && this.#consumers.nameLength === 0;
    out.count(needsUnnamed && !hasUnnamed ? count + 1 : count);
    if (needsUnnamed) this.#writeUnnamedConsumer(hasUnnamed, hasActiveTimes);
    if (needsUnnamed && hasUnnamed) more = this.#consumers.next();
    for (; more && !out.isFull; more = this.#consumers.next())
      yield* this.#writeConsumer(hasActiveTimes);
    if (type !== RdbStreamType.redis88) return;
    const ids = this.#ids;
    pending.listReleased(ids);
    out.count(ids.count);
    for (let index = 0; index < ids.count; index++) {
      ids.get(index, id);
      out.id(id);
    }
  }

  /**
   * Writes the consumer "", which sorts first. It receives the entries that XNACK released, because
   * the chosen RDB type cannot represent entries without an owner.
   *
   * @param exists Whether the group has a consumer of that name, with `#consumers` on it.
   */
  #writeUnnamedConsumer(exists: boolean, hasActiveTimes: boolean): void {
    const [out, pending, id] = [this.#out, this.#pending, this.#id];
    if (exists) this.#walkedConsumer.readConsumer();
    const { number, seenMs, activeMs } = exists ? this.#walkedConsumer.consumer : UNNAMED_CONSUMER;
    out.count(0);
    out.milliseconds(seenMs);
    if (hasActiveTimes) out.milliseconds(activeMs);
    out.count(pending.countOf(RELEASED) + pending.countOf(number));
    for (let more = pending.seek(FIRST_ID); more && !out.isFull; more = pending.isOnPending) {
      pending.read();
      pending.readId(id);
      if (pending.consumer === RELEASED || pending.consumer === number) out.id(id);
      this.#stream.value.next();
    }
  }

  /** Writes the consumer at the position of `#consumers`, with the IDs of its pending entries. */
  *#writeConsumer(hasActiveTimes: boolean): WriteSteps {
    const out = this.#out;
    const id = this.#id;
    const pending = this.#pending;
    this.#walkedConsumer.readConsumer();
    const { activeMs, number, seenMs } = this.#walkedConsumer.consumer;
    this.#writeName(this.#consumers);
    out.milliseconds(seenMs);
    if (hasActiveTimes) out.milliseconds(activeMs);
    out.count(pending.countOf(number));
    while (pending.isOnOwned(number) && !out.isFull) {
      pending.readOwnedId(id);
      out.id(id);
      if (out.endsStep(ID_BYTES)) yield;
      this.#stream.value.next();
    }
  }

  #writeName(walk: NameIterator): void {
    const { bytes, view } = walk.stream.value;
    this.#out.string(bytes, view, walk.nameOffset, walk.nameLength);
  }

  #writeId(id: StreamId): void {
    this.#number.set(id.msHigh, id.msLow);
    this.#out.integer(this.#number);
    this.#number.set(id.seqHigh, id.seqLow);
    this.#out.integer(this.#number);
  }
}

/** The limits of a node, as in Redis. With these limits, the entry count fits in one byte. */
const ENTRIES_MAX = 100;
const BYTES_MAX = 4096;
const ID_BYTES = 16;

/** Writes the entries of a stream as a sequence of listpack nodes. */
class StreamNodeWriter {
  /**
   * Whether a string was written whose back length (the size after a listpack entry) Redis encodes
   * differently before and from 8.8.
   */
  isAmbiguous = false;
  #pads = false;
  readonly #out: PayloadWriter;
  readonly #id = new StreamId();
  readonly #fieldValues = new Args(16);
  /** The ID, fields and values of the open node's first entry, and the node's entry count. */
  readonly #firstId = new StreamId();
  readonly #firstFieldValues = new Args(16);
  #count = 0;
  readonly #delta = new Int64();
  readonly #end = new Int64();

  constructor(out: PayloadWriter) {
    this.#out = out;
  }

  /** @param pads Whether ambiguous back lengths are written in the form of Redis before 8.8. */
  *write(stream: StreamCursor, pads: boolean): WriteSteps {
    this.#pads = pads;
    this.isAmbiguous = false;
    this.#count = 0;
    const out = this.#out;
    const { value } = stream;
    const nodesAt = out.lateCount();
    let nodes = 0;
    for (let more = stream.first(); more && !out.isFull; more = value.next()) {
      const isFull = this.#count === ENTRIES_MAX || out.packBytes + value.valueLength >= BYTES_MAX;
      if (this.#count === 0 || isFull) {
        this.#endNode();
        this.#beginNode(stream);
        nodes++;
      }
      this.#writeEntry(stream);
      if (out.endsStep(value.valueLength)) yield;
    }
    this.#endNode();
    out.setLateCount(nodesAt, nodes);
  }

  #beginNode(stream: StreamCursor): void {
    const out = this.#out;
    const fieldValues = this.#firstFieldValues;
    stream.readId(this.#firstId);
    stream.readFieldValues(fieldValues);
    out.count(ID_BYTES);
    out.id(this.#firstId);
    out.beginPack();
    // The count of live entries, which `#endNode` fills in, and the count of deleted ones.
    out.packedInteger(0);
    out.packedInteger(0);
    out.packedInteger(fieldValues.count / 2);
    for (let index = 0; index < fieldValues.count; index += 2)
      this.#writeString(fieldValues, index);
    out.packedInteger(0);
  }

  #endNode(): void {
    if (this.#count === 0) return;
    this.#out.setFirstPacked(this.#count);
    this.#out.endPack();
    this.#count = 0;
  }

  #writeEntry(stream: StreamCursor): void {
    const out = this.#out;
    const id = this.#id;
    const first = this.#firstId;
    const fieldValues = this.#fieldValues;
    stream.readId(id);
    stream.readFieldValues(fieldValues);
    const shares = this.#sharesFields();
    out.packedInteger(shares ? ENTRY_SHARES_FIELDS : 0);
    this.#writeDelta(first.msHigh, first.msLow, id.msHigh, id.msLow);
    this.#writeDelta(first.seqHigh, first.seqLow, id.seqHigh, id.seqLow);
    if (!shares) out.packedInteger(fieldValues.count / 2);
    for (let index = shares ? 1 : 0; index < fieldValues.count; index += shares ? 2 : 1) {
      this.#writeString(fieldValues, index);
    }
    // The number of elements in the entry, which Redis uses to iterate backward.
    out.packedInteger(shares ? fieldValues.count / 2 + 3 : fieldValues.count + 4);
    this.#count++;
  }

  #writeString({ bytes, lengths, offsets, view }: Args, index: number): void {
    const length = lengths[index]!;
    this.#out.packed(bytes, view, offsets[index]!, length);
    if (!isAmbiguousString(length)) return;
    this.isAmbiguous = true;
    if (this.#pads) this.#out.padPacked(length);
  }

  #writeDelta(fromHigh: number, fromLow: number, toHigh: number, toLow: number): void {
    if (fromHigh === toHigh) return this.#out.packedInteger(toLow - fromLow);
    this.#end.set(toHigh, toLow);
    this.#delta.set(fromHigh, fromLow);
    this.#delta.subtractFrom(this.#end);
    this.#out.packedInteger(this.#delta.signed);
  }

  /** Whether the entry has the same fields as the node's first entry, in the same order. */
  #sharesFields(): boolean {
    const first = this.#firstFieldValues;
    const fieldValues = this.#fieldValues;
    if (fieldValues.count !== first.count) return false;
    for (let index = 0; index < fieldValues.count; index += 2) {
      const length = fieldValues.length(index);
      if (length !== first.length(index)) return false;
      const [at, firstAt] = [fieldValues.offset(index), first.offset(index)];
      if (!equalBytes(fieldValues.bytes, at, first.bytes, firstAt, length)) return false;
    }
    return true;
  }
}
