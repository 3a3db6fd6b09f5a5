// Builds a stream in the keyspace from the contents of a DUMP payload, for RESTORE.
import type { Args } from "../../resp/args.ts";
import { argsOf } from "../../resp/args-builder.ts";
import type { CommandContext } from "../command.ts";
import { entrySupports } from "../../base/features.ts";
import { ConsumerGroup, RELEASED } from "../streams/consumer-group.ts";
import { DelayedEntries } from "../streams/delayed-entries.ts";
import type { Int64 } from "../streams/int64.ts";
import { PendingEntries } from "../streams/pending-entries.ts";
import { type ProducerMetadata, Producers, type IdempotentId } from "../streams/producers.ts";
import { estimateRead } from "../streams/reading-progress.ts";
import type { StreamId } from "../streams/stream-id.ts";
import { StreamCursor } from "../streams/stream-cursor.ts";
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
  readonly #keepsExtendedState: boolean;

  /** Creates an empty stream at the key in argument `index`, which must not exist. */
  constructor(context: CommandContext, args: Args, index: number) {
    this.#keepsExtendedState = entrySupports(context.semantics, "queuesAndLocks");
    this.#stream.open(context, args, index, 0);
    this.#stream.value.createEmpty();
  }

  entry(id: StreamId, fieldValues: Args): void {
    this.#stream.append(id, fieldValues, 0);
  }

  delayed(id: StreamId, fieldValues: readonly Uint8Array[]): void {
    this.#delayed.add(id, argsOf(fieldValues), 0);
  }

  lastSequence(sequence: number): void {
    this.#delayed.lastSequence = sequence;
  }

  metadata({ entriesAdded, lastId, maxDeletedId }: RdbStreamMetadata): void {
    const stream = this.#stream;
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
    pending.put(id);
  }

  consumer(name: Args, seenMs: number, activeMs: number): void {
    const group = this.#group;
    group.createConsumer(name, 0, seenMs);
    group.consumer.activeMs = activeMs;
    group.storeConsumer(name, 0, seenMs);
  }

  owned(id: StreamId): void {
    this.#pending.find(id);
    this.#pending.assignTo(this.#group.consumer.number, id);
  }

  released(id: StreamId): void {
    if (this.#keepsExtendedState) {
      // The entry's time is the end of its retry delay.
      this.#pending.find(id);
      this.#pending.assignTo(RELEASED, id);
      return;
    }
    const group = this.#group;
    if (!group.findConsumer(UNNAMED_CONSUMER, 0)) group.createConsumer(UNNAMED_CONSUMER, 0, 0);
    this.owned(id);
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
