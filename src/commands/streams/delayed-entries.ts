// Delayed stream entries, which stay hidden until the time in their ID: assigning their IDs,
// storing them, and releasing them (making them visible). Their IDs are all greater than the
// stream's last ID. See docs/internals/stream-format.md.
import type { StreamValue } from "../../storage/values.ts";
import type { Args } from "../../resp/args.ts";
import { ELEMENT_BYTES } from "../work.ts";
import { StreamId } from "./stream-id.ts";
import { fieldValuesBytes, type StreamCursor, writeFieldValues } from "./stream-cursor.ts";

/**
 * The distance between the sequence numbers of consecutive delayed entries. The gap leaves IDs for
 * ordinary entries that are added while one delayed entry is visible and the next is not.
 */
export const SEQUENCE_STEP = 1_000_000;
const SEQUENCE_BYTES = 8;

// A scratch object, valid only within one call.
const other = new StreamId();

/** Whether an ID is valid for a delayed entry. */
export function isDelayedId({ ms, sequence }: StreamId): boolean {
  const isExact = Number.isSafeInteger(ms) && Number.isSafeInteger(sequence);
  return isExact && sequence > 0 && sequence % SEQUENCE_STEP === 0;
}

/** Returns the cost of releasing the current entry, as an equivalent number of copied bytes. */
export function releaseCostOf({ valueLength }: StreamValue): number {
  return ELEMENT_BYTES + valueLength;
}

/** The delayed entries of an open stream. Every call moves the stream's cursor. */
export class DelayedEntries {
  readonly #stream: StreamCursor;

  constructor(stream: StreamCursor) {
    this.#stream = stream;
  }

  get count(): number {
    const { key, value } = this.#stream;
    return value.hasDelayed ? key.delayedEnd().rank(value) - key.delayedStart().rank(value) : 0;
  }

  /** Counts the delayed entries in an inclusive ID range, and moves to the first of them. */
  countRange(start: StreamId, end: StreamId): number {
    const { key, value } = this.#stream;
    if (!value.hasDelayed) return 0;
    const until = (this.seek(end) ? 1 : 0) + value.index;
    return Math.max(0, until - key.delayed(start).rank(value));
  }

  /** Moves to the delayed entry with this ID. Returns false if it does not exist. */
  seek(id: StreamId): boolean {
    const { key, value } = this.#stream;
    return value.hasDelayed && key.delayed(id).seek(value);
  }

  /** The last assigned sequence number. It is stored so that a canceled ID is not reused. */
  get lastSequence(): number {
    const { key, value } = this.#stream;
    return key.delayedSequence().seek(value) ? value.view.getFloat64(value.valueOffset) : 0;
  }

  set lastSequence(sequence: number) {
    const { key, value } = this.#stream;
    key.delayedSequence();
    value.put(key.bytes, key.view, key.length, SEQUENCE_BYTES);
    value.view.setFloat64(value.valueOffset, sequence);
  }

  /** Sets `id` to an unused ID for an entry that is due at `atMs`. */
  nextId(atMs: number, id: StreamId): void {
    let sequence = this.lastSequence;
    do {
      sequence += SEQUENCE_STEP;
      if (sequence > Number.MAX_SAFE_INTEGER) sequence = SEQUENCE_STEP;
      id.setMs(atMs, sequence);
    } while (this.seek(id));
  }

  /** Adds a delayed entry with an unused ID. Its fields and values start at argument `from`. */
  add(id: StreamId, args: Args, from: number): void {
    const stream = this.#stream;
    const { key, value } = stream;
    const isFirst = !stream.firstDelayed(other) || id.compare(other) < 0;
    this.lastSequence = id.sequence;
    key.delayed(id);
    value.put(key.bytes, key.view, key.length, fieldValuesBytes(args, from));
    writeFieldValues(value, value.valueOffset, args, from);
    if (isFirst) value.updateDelayed(true);
  }

  /** Cancels a delayed entry. Returns false if it does not exist. */
  remove(id: StreamId): boolean {
    if (!this.seek(id)) return false;
    this.#stream.value.remove();
    this.#updateDelayedFlag();
    return true;
  }

  /** Whether the first delayed entry has this ID, and the fields and values from `from` on. */
  isFirst(id: StreamId, args: Args, from: number): boolean {
    const stream = this.#stream;
    return (
      stream.firstDelayed(other) && other.compare(id) === 0 && stream.hasFieldValues(args, from)
    );
  }

  /**
   * Releases the entries that are due at or before `untilMs`, and returns their count.
   *
   * @param bytesMax Stops after the entry with which the sum of {@link releaseCostOf} reaches this.
   */
  release(untilMs: number, bytesMax: number): number {
    const stream = this.#stream;
    const { key, value } = stream;
    const { length } = stream;
    let bytesLeft = bytesMax;
    while (bytesLeft > 0 && stream.firstDelayed(other) && other.ms <= untilMs) {
      const { valueOffset, valueLength } = value;
      bytesLeft -= releaseCostOf(value);
      // Copy the value, because any change may move the keyspace's memory.
      const copied = Buffer.from(value.bytes.subarray(valueOffset, valueOffset + valueLength));
      value.remove();
      key.entry(other);
      value.append(key.bytes, key.view, key.length, valueLength);
      value.bytes.set(copied, value.valueOffset);
      stream.countAppended(other);
    }
    if (stream.length > length) this.#updateDelayedFlag();
    return stream.length - length;
  }

  #updateDelayedFlag(): void {
    this.#stream.value.updateDelayed(this.#stream.firstDelayed(other));
  }
}
