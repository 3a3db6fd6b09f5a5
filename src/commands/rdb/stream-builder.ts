// Builds a stream in the keyspace from the contents of a DUMP payload, for RESTORE.
import { copyBytes } from "../../base/bytes.ts";
import { varintBytes, writeVarint } from "../../storage/collections/entry-cursor.ts";
import type { Args } from "../../resp/args.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { CommandContext } from "../command.ts";
import { entrySupports } from "../../base/features.ts";
import { OperationBuffer } from "../internal/operation.ts";
import { ConsumerGroup, RELEASED } from "../streams/consumer-group.ts";
import { DelayedEntries } from "../streams/delayed-entries.ts";
import type { Int64 } from "../streams/int64.ts";
import { PendingEntries } from "../streams/pending-entries.ts";
import { type ProducerMetadata, Producers, type IdempotentId } from "../streams/producers.ts";
import { estimateRead } from "../streams/reading-progress.ts";
import { type IdList, StreamId } from "../streams/stream-id.ts";
import { fieldValuesBytes, StreamCursor, writeFieldValues } from "../streams/stream-cursor.ts";
import type { RdbStreamMetadata, StreamVisitor } from "./stream-reader.ts";

/**
 * The consumer "", which owns the entries that XNACK released if `#keepsExtendedState` is false.
 * Redis's XPENDING shows them in the same way.
 */
const UNNAMED_CONSUMER = argsOf([""]);

/** Receives the contents of a validated stream payload, and writes them to the keyspace. */
export class StreamBuilder implements StreamVisitor {
  readonly #stream = new StreamCursor();
  readonly #delayed = new DelayedEntries(this.#stream);
  readonly #group = new ConsumerGroup(this.#stream);
  readonly #pending = new PendingEntries(this.#group);
  readonly #producers = new Producers(this.#stream);
  /**
   * False for Raft log entries from before `queuesAndLocks`. They drop the state of
   * idempotent producers, and give released entries to `UNNAMED_CONSUMER`.
   */
  #keepsExtendedState = true;
  /** The first entries, as a stream stores them, and the size up to which they are collected. */
  readonly #run = new OperationBuffer();
  #runBytesMax = 0;

  /** Starts a stream at the key in argument `index`, which must not exist. */
  begin(context: CommandContext, args: Args, index: number, runBytesMax: number): void {
    this.#keepsExtendedState = entrySupports(context.semantics, "queuesAndLocks");
    this.#stream.open(context, args, index, 0);
    this.#run.clear();
    this.#runBytesMax = runBytesMax;
  }

  entry(id: StreamId, fieldValues: Args): void {
    const [{ key }, run] = [this.#stream, this.#run];
    const size = fieldValuesBytes(fieldValues, 0);
    if (run.length + size > this.#runBytesMax) {
      this.#loadRun();
      return this.#stream.append(id, fieldValues, 0);
    }
    const { bytes, view, length } = key.entry(id);
    const start = run.reserve(1 + varintBytes(size) + length + size);
    const at = writeVarint(run.bytes, writeVarint(run.bytes, start, 2 * length), size);
    copyBytes(bytes, view, 0, run.bytes, run.view, at, length);
    run.length = writeFieldValues(run, at + length, fieldValues, 0);
    this.#stream.length++;
  }

  /** Creates the key with the entries that were collected, unless that has been done. */
  #loadRun(): void {
    const [{ value, length }, run] = [this.#stream, this.#run];
    if (!value.exists) value.load(run.bytes.subarray(0, run.length), length);
    run.recycle();
    this.#runBytesMax = -1;
  }

  delayed(id: StreamId, fieldValues: readonly Uint8Array[]): void {
    this.#delayed.add(id, argsOf(fieldValues), 0);
  }

  lastSequence(sequence: number): void {
    this.#delayed.lastSequence = sequence;
  }

  metadata({ entriesAdded, lastId, maxDeletedId }: RdbStreamMetadata): void {
    const stream = this.#stream;
    this.#loadRun();
    stream.lastId.copy(lastId);
    stream.maxDeletedId.copy(maxDeletedId);
    stream.entriesAdded.copy(entriesAdded);
    stream.value.touch();
    stream.storeMetadata();
  }

  group(name: Args, lastId: StreamId, entriesRead: Int64 | null): void {
    const group = this.#group;
    group.lastId.copy(lastId);
    if (entriesRead === null) estimateRead(group);
    else group.entriesRead.copy(entriesRead);
    group.create(name, 0);
  }

  pending(id: StreamId, timeMs: number, deliveries: Int64): void {
    const pending = this.#pending;
    pending.consumer = 0;
    pending.timeMs = timeMs;
    pending.deliveries.copy(deliveries);
    pending.putFields(id, 0);
  }

  consumer(name: Args, seenMs: number, activeMs: number): void {
    const group = this.#group;
    group.createConsumer(name, 0, seenMs);
    group.consumer.activeMs = activeMs;
    group.storeConsumer(name, 0, seenMs);
  }

  /** Uses two passes, so that each stays within one key range of the map. */
  owned(ids: IdList): void {
    const [pending, id, { number }] = [this.#pending, new StreamId(), this.#group.consumer];
    for (let at = 0; at < ids.count; at++) {
      ids.get(at, id);
      pending.find(id);
      pending.consumer = number;
      pending.putFields(id, 0);
    }
    for (let at = 0; at < ids.count; at++) {
      ids.get(at, id);
      pending.own(number, id);
    }
  }

  released(id: StreamId): void {
    const [group, isKept] = [this.#group, this.#keepsExtendedState];
    if (!isKept && !group.findConsumer(UNNAMED_CONSUMER, 0))
      group.createConsumer(UNNAMED_CONSUMER, 0, 0);
    // The time of a released entry is the end of its retry delay.
    this.#pending.find(id);
    this.#pending.assignTo(isKept ? RELEASED : group.consumer.number, id);
  }

  producerInfo({ duration, maxSize, added, duplicates }: ProducerMetadata): void {
    if (!this.#keepsExtendedState) return;
    const { metadata } = this.#producers;
    metadata.duration = duration;
    metadata.maxSize = maxSize;
    metadata.added.copy(added);
    metadata.duplicates.copy(duplicates);
    this.#producers.storeMetadata();
  }

  idempotentId(idempotentId: IdempotentId, id: StreamId): void {
    if (this.#keepsExtendedState) this.#producers.record(idempotentId, id, 0);
  }
}
