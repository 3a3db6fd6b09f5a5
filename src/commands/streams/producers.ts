// Stores the idempotent IDs (IIDs) that producers have recently sent to a stream, so that a retried
// entry is added only once. An IID is live for a set duration from the time in its entry's ID, and
// is dropped later. See docs/internals/stream-format.md.
import { limits } from "../../base/limits/limits.ts";
import { entrySupports, FIRST_SEMANTICS, SEMANTICS_OF } from "../../base/features.ts";
import { Int64 } from "./int64.ts";
import {
  idAt,
  idEnd,
  StreamMapKey,
  ProducerSection,
  varNumberAt,
  varNumberBytes,
} from "./stream-map-key.ts";
import { StreamId } from "./stream-id.ts";
import type { StreamCursor } from "./stream-cursor.ts";

/** Redis's defaults and limits, which payloads must respect: seconds, and IIDs per producer. */
export const DURATION = { usual: 100, max: 86_400 } as const;
export const MAX_SIZE = { usual: 100, max: 10_000 } as const;

const MAX_SIZE_AT = 4;
const ADDED_AT = 8;
const DUPLICATES_AT = 16;
const METADATA_BYTES = 24;
const ID_BYTES = 16;
const PAUSE_BYTES = 16;
const PAUSE_LENGTH_AT = 8;

/** A period in which IIDs do not age: from a recovery point to its restore with moved expiries. */
export interface WindowPause {
  readonly startMs: number;
  readonly lengthMs: number;
}

/** The deduplication settings and counters of a stream. */
export class ProducerMetadata {
  /** The number of seconds for which an IID is live. */
  duration: number = DURATION.usual;
  /** The maximum number of IIDs per producer. */
  maxSize: number = MAX_SIZE.usual;
  /** The number of IIDs ever added, and the number of duplicates detected. */
  readonly added: Int64 = new Int64();
  readonly duplicates: Int64 = new Int64();
  /** Newest first. */
  readonly pauses: WindowPause[] = [];

  reset(): void {
    this.pauses.length = 0;
    this.duration = DURATION.usual;
    this.maxSize = MAX_SIZE.usual;
    this.added.setNumber(0);
    this.duplicates.setNumber(0);
  }

  /** Whether all fields have their defaults, as in a stream that never had a producer. */
  get isDefault(): boolean {
    const isUnused = this.added.isZero && this.duplicates.isZero && this.pauses.length === 0;
    return isUnused && this.duration === DURATION.usual && this.maxSize === MAX_SIZE.usual;
  }
}

/** An idempotent ID (`iid`) together with the producer that sent it. */
export interface IdempotentId {
  readonly producer: Uint8Array;
  readonly iid: Uint8Array;
}

/** The producer state of an open stream. Every call moves the stream's cursor. */
export class Producers {
  readonly metadata: ProducerMetadata = new ProducerMetadata();
  readonly #stream: StreamCursor;
  readonly #key = new StreamMapKey();
  readonly #id = new StreamId();
  readonly #since = new StreamId();
  /** An IID's position among those of its producer. Delays put entry IDs out of sending order. */
  readonly #ordinal = new StreamId();

  constructor(stream: StreamCursor) {
    this.#stream = stream;
  }

  /** Whether the stream has any producer state. */
  get exist(): boolean {
    const { value } = this.#stream;
    this.#key.producersStart().seek(value);
    return value.count > 0 && this.#key.isPrefixOfEntry(value);
  }

  /** Loads the settings and counters. Call this before the methods that depend on them. */
  readMetadata(semantics: number = this.#stream.semantics): void {
    const { metadata } = this;
    const { value } = this.#stream;
    if (!this.#key.producerSection(ProducerSection.metadata).seek(value)) return metadata.reset();
    const { view, valueOffset } = value;
    metadata.duration = view.getUint32(valueOffset);
    metadata.maxSize = view.getUint32(valueOffset + MAX_SIZE_AT);
    metadata.added.read(view, valueOffset + ADDED_AT);
    metadata.duplicates.read(view, valueOffset + DUPLICATES_AT);
    metadata.pauses.length = 0;
    // A read outside the Raft log has the first version, which is older than producers.
    if (semantics !== FIRST_SEMANTICS && !entrySupports(semantics, "producerPauses")) return;
    for (let at = METADATA_BYTES; at < value.valueLength; at += PAUSE_BYTES) {
      const startMs = view.getFloat64(valueOffset + at);
      metadata.pauses.push({
        startMs,
        lengthMs: view.getFloat64(valueOffset + at + PAUSE_LENGTH_AT),
      });
    }
  }

  storeMetadata(): void {
    const { metadata } = this;
    const { value } = this.#stream;
    const key = this.#key.producerSection(ProducerSection.metadata);
    if (metadata.isDefault) {
      if (key.seek(value)) value.remove();
      return;
    }
    this.#put(key, METADATA_BYTES + metadata.pauses.length * PAUSE_BYTES);
    const { view, valueOffset } = value;
    view.setUint32(valueOffset, metadata.duration);
    view.setUint32(valueOffset + MAX_SIZE_AT, metadata.maxSize);
    metadata.added.write(view, valueOffset + ADDED_AT);
    metadata.duplicates.write(view, valueOffset + DUPLICATES_AT);
    for (const [index, { startMs, lengthMs }] of metadata.pauses.entries()) {
      const at = valueOffset + METADATA_BYTES + index * PAUSE_BYTES;
      view.setFloat64(at, startMs);
      view.setFloat64(at + PAUSE_LENGTH_AT, lengthMs);
    }
  }

  /** Records a pause if any IID is live at its start, and drops those before the window. */
  pauseWindow(pause: WindowPause): void {
    if (!this.exist) return;
    this.readMetadata(SEMANTICS_OF.producerPauses);
    if (this.iidCount(pause.startMs) === 0) return;
    const { pauses } = this.metadata;
    const sinceMs = this.#firstLiveId(pause.startMs).ms;
    pauses.splice(0, pauses.length, pause, ...pauses.filter(({ startMs }) => startMs >= sinceMs));
    this.storeMetadata();
  }

  /** Whether the IID of the entry `id` is still live at `nowMs`. */
  isLive(id: StreamId, nowMs: number): boolean {
    return id.compare(this.#firstLiveId(nowMs)) >= 0;
  }

  /** Sets `id` to the entry with this IID, whether live or not. Returns false if it is unknown. */
  find({ producer, iid }: IdempotentId, id: StreamId): boolean {
    const { value } = this.#stream;
    if (!this.#key.iid(producer, iid).seek(value)) return false;
    id.read(value.view, value.valueOffset);
    return true;
  }

  /** Records an IID. At the per-producer or total limit, the oldest IIDs are dropped first. */
  record(idempotentId: IdempotentId, id: StreamId, nowMs: number): void {
    const { value } = this.#stream;
    const { producer, iid } = idempotentId;
    this.#remove(idempotentId);
    if (this.countOf(producer) >= this.metadata.maxSize) {
      this.#remove({ producer, iid: Buffer.from(this.readIid(this.#id)) });
    }
    this.#dropOldest(nowMs);
    const ordinal = this.#nextOrdinal(producer);
    this.#put(this.#key.iid(producer, iid), 2 * ID_BYTES);
    id.write(value.view, value.valueOffset);
    ordinal.write(value.view, value.valueOffset + ID_BYTES);
    this.#put(this.#key.iidByProducer(producer, ordinal, iid), ID_BYTES);
    id.write(value.view, value.valueOffset);
    this.#put(this.#key.iidByAge(id, producer, iid), 0);
  }

  /** Like `record`, and also increments the counter of added IIDs. */
  add(idempotentId: IdempotentId, id: StreamId, nowMs: number): void {
    this.record(idempotentId, id, nowMs);
    this.metadata.added.add(1);
    this.storeMetadata();
  }

  /** Drops the IIDs of the entry `id`, and returns their count. */
  forget(id: StreamId): number {
    const { value } = this.#stream;
    for (let count = 0; ; count++) {
      if (value.count === 0) return count;
      this.#key.iidsByAgeStart(id).seek(value);
      if (!this.#key.isPrefixOfEntry(value)) return count;
      this.#removeByAge();
    }
  }

  /** Drops all IIDs. */
  clear(): void {
    const { value } = this.#stream;
    const end = this.#key.producerSection(ProducerSection.end).rank(value);
    const from = this.#key.producerSection(ProducerSection.byName).rank(value);
    for (let left = end - from; left > 0; left--) value.remove();
  }

  /** Counts the IIDs that are live at `nowMs`, or all if it is 0. Moves to the oldest of them. */
  iidCount(nowMs: number): number {
    const { value } = this.#stream;
    const end = this.#key.producerSection(ProducerSection.end).rank(value);
    return end - this.#key.iidsByAgeStart(this.#firstLiveId(nowMs)).rank(value);
  }

  /** Yields the producers behind `after` with an IID that is live at `nowMs`, or any if it is 0. */
  *all(nowMs: number, after: Uint8Array | null = null): Generator<Uint8Array, void> {
    const { value } = this.#stream;
    const part = new StreamMapKey().producerSection(ProducerSection.byProducer);
    (after === null ? part : this.#key.producerIidsEnd(after)).seek(value);
    while (value.count > 0 && part.isPrefixOfEntry(value)) {
      const producer = Buffer.from(this.#producerAt(value.entryKeyOffset + part.length));
      if (nowMs === 0 || this.#hasLiveIid(producer, nowMs)) yield producer;
      this.#key.producerIidsEnd(producer).seek(value);
    }
  }

  /** Counts a producer's IIDs, whether live or not, and moves to the oldest of them. */
  countOf(producer: Uint8Array): number {
    const { value } = this.#stream;
    const end = this.#key.producerIidsEnd(producer).rank(value);
    return end - this.#key.producerIidsStart(producer).rank(value);
  }

  /**
   * Reads the cursor's entry in the index by producer. Sets `id`, and returns a view of the IID.
   */
  readIid(id: StreamId): Uint8Array {
    const { bytes, view, valueOffset, entryKeyOffset, entryKeyLength } = this.#stream.value;
    id.read(view, valueOffset);
    const ordinalAt = producerEnd(bytes, entryKeyOffset + 2);
    return bytes.subarray(idEnd(bytes, ordinalAt), entryKeyOffset + entryKeyLength);
  }

  #hasLiveIid(producer: Uint8Array, nowMs: number): boolean {
    const { value } = this.#stream;
    const count = this.countOf(producer);
    this.#key.producerIidsEnd(producer).seek(value);
    for (let left = count; left > 0; left--) {
      value.previous();
      this.#id.read(value.view, value.valueOffset);
      if (this.isLive(this.#id, nowMs)) return true;
    }
    return false;
  }

  #nextOrdinal(producer: Uint8Array): StreamId {
    const { value } = this.#stream;
    const ordinal = this.#ordinal;
    ordinal.setMin();
    if (this.countOf(producer) === 0) return ordinal;
    this.#key.producerIidsEnd(producer).seek(value);
    value.previous();
    idAt(value.bytes, producerEnd(value.bytes, value.entryKeyOffset + 2), ordinal);
    ordinal.increment();
    return ordinal;
  }

  /** Frees capacity for one IID, and drops a limited number of expired ones. */
  #dropOldest(nowMs: number): void {
    const { value } = this.#stream;
    const id = this.#id;
    for (let dropped = 0; dropped < limits.idempotentIdsRemovedMax; dropped++) {
      const count = this.iidCount(0);
      if (count === 0) return;
      idAt(value.bytes, value.entryKeyOffset + 2, id);
      if (count < limits.idempotentIdsMax && this.isLive(id, nowMs)) return;
      this.#removeByAge();
    }
  }

  /** Removes the IID at the cursor, which must be in the index by age. */
  #removeByAge(): void {
    const { bytes, entryKeyOffset, entryKeyLength } = this.#stream.value;
    const at = idEnd(bytes, entryKeyOffset + 2);
    const iid = bytes.subarray(producerEnd(bytes, at), entryKeyOffset + entryKeyLength);
    this.#remove({ producer: Buffer.from(this.#producerAt(at)), iid: Buffer.from(iid) });
  }

  /** Removes an IID from all three indexes, if it exists. */
  #remove(idempotentId: IdempotentId): void {
    const { value } = this.#stream;
    const { producer, iid } = idempotentId;
    const [id, ordinal] = [this.#id, this.#ordinal];
    if (!this.find(idempotentId, id)) return;
    ordinal.read(value.view, value.valueOffset + ID_BYTES);
    value.remove();
    if (this.#key.iidByProducer(producer, ordinal, iid).seek(value)) value.remove();
    if (this.#key.iidByAge(id, producer, iid).seek(value)) value.remove();
  }

  #put(key: StreamMapKey, valueLength: number): void {
    this.#stream.value.put(key.bytes, key.view, key.length, valueLength);
  }

  #producerAt(at: number): Uint8Array {
    const { bytes } = this.#stream.value;
    return bytes.subarray(at + varNumberBytes(bytes, at), producerEnd(bytes, at));
  }

  #firstLiveId(nowMs: number): StreamId {
    let sinceMs = nowMs - this.metadata.duration * 1000 + 1;
    for (const { startMs, lengthMs } of this.metadata.pauses) {
      if (sinceMs <= startMs + lengthMs) sinceMs -= lengthMs;
    }
    this.#since.setMs(Math.max(0, sinceMs));
    return this.#since;
  }
}

/** Returns the offset after the length-prefixed producer name at offset `at` of a key. */
function producerEnd(bytes: Uint8Array, at: number): number {
  return at + varNumberBytes(bytes, at) + varNumberAt(bytes, at);
}
