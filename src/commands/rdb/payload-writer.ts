// Writes a value in Redis's RDB format, with the footer of a DUMP payload.
import { limits } from "../../base/limits/limits.ts";
import { copyBytes } from "../../base/bytes.ts";
import type { EntryCursor } from "../../storage/collections/entry-cursor.ts";
import { OperationBuffer } from "../internal/operation.ts";
import type { Int64 } from "../streams/int64.ts";
import type { StreamId } from "../streams/stream-id.ts";
import { crc64 } from "./crc64.ts";
import {
  ENTRY_OVERHEAD_MAX,
  integerBytes,
  LISTPACK_COUNT_UNKNOWN,
  LISTPACK_END,
  LISTPACK_END_BYTES,
  LISTPACK_HEADER_BYTES,
  listpackEntryBytes,
  mayBeInteger,
  padBackLength,
  writeListpackEntry,
  writeListpackInteger,
} from "./listpack-writer.ts";
import { FOOTER_BYTES, LENGTH_14, LENGTH_32, LENGTH_64 } from "./rdb-format.ts";

/** A length that is filled in later always uses the 32-bit form: a tag and four bytes. */
const LATE_LENGTH_BYTES = 5;
const ID_BYTES = 16;
/** A writer with a sink flushes its buffer when it reaches this size. */
const FLUSH_BYTES = 1024 * 1024;
/** The size of the elements that one step of a serialization reads. */
const STEP_BYTES = 64 * 1024;

/** A serialization that yields between elements, where its caller may pause it. */
export type WriteSteps<Result = void> = Generator<void, Result>;

/** Runs a serialization without pausing. */
export function runAllSteps<Result>(steps: WriteSteps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Receives the bytes of a value while it is written, so that the value can have any size. */
export interface PayloadSink {
  /** @param bytes Valid only during the call. */
  write(bytes: Uint8Array): void;
  /**
   * A value has at most one count that is filled in later, and its bytes may have been flushed by
   * then. The writer emits this field in its place, and updates the field once it has the real
   * count. A second pass over the same value therefore emits the correct count.
   */
  lateCount: number;
}

/**
 * A growable buffer for RDB data. Without a sink, it drops writes beyond its size limit and sets
 * `isFull`.
 */
export class PayloadWriter {
  readonly #out = new OperationBuffer();
  #sink: PayloadSink | null = null;
  /** Whether part of the value has been flushed to the sink. */
  hasFlushed = false;
  #isPacking = false;
  isFull = false;
  #bytesMax = limits.stringBytesMax;
  /** The start offset of the open listpack, and its element count. */
  #packAt = 0;
  #packCount = 0;
  #stepBytes = 0;
  /** The buffer can be filled up to this length without growing, a flush or exceeding the limit. */
  #freeEnd = 0;

  get bytes(): Uint8Array {
    return this.#out.bytes;
  }

  get view(): DataView {
    return this.#out.view;
  }

  get byteCount(): number {
    return this.#out.length;
  }

  /**
   * Clears the buffer and starts a value for a sink. The final bytes of the value are not flushed,
   * so the caller must read them from `bytes`.
   */
  begin(sink: PayloadSink): void {
    this.#out.clear();
    this.#sink = sink;
    this.#freeEnd = 0;
    this.hasFlushed = false;
  }

  /** The number of bytes that may still be written, excluding the footer. */
  get spaceLeft(): number {
    return this.#sink === null ? this.#bytesMax - FOOTER_BYTES - this.#out.length : Infinity;
  }

  /** Clears the buffer, frees it if it is large, and sets the size limit of the next payload. */
  clear(bytesMax: number): void {
    this.#out.recycle();
    this.#bytesMax = bytesMax;
    this.#freeEnd = 0;
    this.isFull = false;
  }

  /** Counts an element that was read, and returns whether the serialization should yield. */
  endsStep(elementBytes: number): boolean {
    this.#stepBytes += LATE_LENGTH_BYTES + elementBytes;
    if (this.#stepBytes < STEP_BYTES) return false;
    this.#stepBytes = 0;
    return true;
  }

  byte(value: number): void {
    if (!this.#hasSpace(1)) return;
    const at = this.#append(1);
    this.#out.bytes[at] = value;
  }

  count(value: number): void {
    if (this.#hasSpace(LATE_LENGTH_BYTES)) this.#putLength(value);
  }

  string(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    if (!this.#hasSpace(LATE_LENGTH_BYTES + length)) return;
    const out = this.#out;
    this.#putLength(length);
    copyBytes(bytes, view, offset, out.bytes, out.view, out.length, length);
    out.length += length;
  }

  /** Appends bytes that are already RDB-encoded. */
  raw(bytes: Uint8Array): void {
    if (!this.#hasSpace(bytes.length)) return;
    const at = this.#append(bytes.length);
    this.#out.bytes.set(bytes, at);
  }

  double(value: number): void {
    if (!this.#hasSpace(8)) return;
    const at = this.#append(8);
    this.#out.view.setFloat64(at, value, true);
  }

  /** Appends an integer of up to 64 bits in the RDB length encoding. */
  integer(value: Int64): void {
    if (value.high === 0) this.count(value.low);
    else if (this.#hasSpace(1 + 8)) {
      const at = this.#append(1 + 8);
      this.#out.bytes[at] = LENGTH_64;
      value.write(this.#out.view, at + 1);
    }
  }

  /** Appends a time in eight bytes: Unix ms, or -1 for never. */
  milliseconds(value: number): void {
    if (!this.#hasSpace(8)) return;
    const at = this.#append(8);
    this.#out.view.setUint32(at, value, true);
    this.#out.view.setInt32(at + 4, Math.floor(value / 2 ** 32), true);
  }

  /** Appends a stream ID as 16 bytes, without a length prefix. */
  id(value: StreamId): void {
    if (!this.#hasSpace(ID_BYTES)) return;
    const at = this.#append(ID_BYTES);
    value.write(this.#out.view, at);
  }

  /** Reserves space for a count, and returns its offset for {@link setLateCount}. */
  lateCount(): number {
    const at = this.#append(LATE_LENGTH_BYTES);
    this.#putLongLength(at, this.#sink?.lateCount ?? 0);
    return at;
  }

  setLateCount(at: number, value: number): void {
    if (this.hasFlushed) this.#sink!.lateCount = value;
    else this.#putLongLength(at, value);
  }

  /** Starts a string that contains a listpack. */
  beginPack(): void {
    this.#flush();
    this.#append(LATE_LENGTH_BYTES);
    this.#isPacking = true;
    this.#packAt = this.#out.length;
    this.#packCount = 0;
    this.#out.skip(LISTPACK_HEADER_BYTES);
  }

  /** The total size of the elements in the open listpack. */
  get packBytes(): number {
    return this.#out.length - this.#packAt - LISTPACK_HEADER_BYTES;
  }

  /** Adds an element to the open listpack. */
  packed(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    const isRoomy = this.#isFree(LISTPACK_END_BYTES + ENTRY_OVERHEAD_MAX + length);
    if (!isRoomy && !this.#hasSpace(LISTPACK_END_BYTES + listpackEntryBytes(bytes, offset, length)))
      return;
    writeListpackEntry(this.#out, bytes, view, offset, length);
    this.#packCount++;
  }

  /**
   * Adds the list elements that follow a cursor in its run, while they are short strings and the
   * listpack stays within a size. Moves the cursor to the last one, and returns the bytes added.
   */
  packShortStrings(entries: EntryCursor, packBytesMax: number): number {
    const [{ bytes, to }, out] = [entries, this.#out];
    const [target, start] = [out.bytes, out.length];
    const packEnd = this.#packAt + LISTPACK_HEADER_BYTES + packBytesMax;
    const endMax = Math.min(packEnd, this.#freeEnd - LISTPACK_END_BYTES);
    let [last, end, count] = [entries.at, start, 0];
    for (let at = entries.next; at < to; count++) {
      const length = bytes[at]!;
      if (length >= 0x40 || end + length + 2 > endMax || mayBeInteger(bytes, at + 1, length)) break;
      last = at++;
      target[end++] = 0x80 | length;
      for (const next = at + length; at < next;) target[end++] = bytes[at++]!;
      target[end++] = length + 1;
    }
    entries.read(last);
    this.#packCount += count;
    out.length = end;
    return end - start;
  }

  /** Converts the last packed string's back length to the form that Redis before 8.8 expects. */
  padPacked(length: number): void {
    if (this.#hasSpace(LISTPACK_END_BYTES + 1)) padBackLength(this.#out, length);
  }

  /** Adds an integer to the open listpack. */
  packedInteger(value: number | bigint): void {
    if (!this.#hasSpace(LISTPACK_END_BYTES + integerBytes(Number(value)) + 1)) return;
    writeListpackInteger(this.#out, value);
    this.#packCount++;
  }

  /** Overwrites the open listpack's first element. Both values must be integers from 0 to 127. */
  setFirstPacked(value: number): void {
    this.#out.bytes[this.#packAt + LISTPACK_HEADER_BYTES] = value;
  }

  endPack(): void {
    const out = this.#out;
    const packAt = this.#packAt;
    const at = this.#append(LISTPACK_END_BYTES);
    out.bytes[at] = LISTPACK_END;
    this.#isPacking = false;
    this.#putLongLength(packAt - LATE_LENGTH_BYTES, out.length - packAt);
    out.view.setUint32(packAt, out.length - packAt, true);
    out.view.setUint16(packAt + 4, Math.min(this.#packCount, LISTPACK_COUNT_UNKNOWN), true);
  }

  /** Appends the footer: the RDB version and a checksum. */
  end(version: number): void {
    const out = this.#out;
    const at = this.#append(FOOTER_BYTES);
    out.view.setUint16(at, version, true);
    const { high, low } = crc64(out.bytes, 0, at + 2);
    out.view.setInt32(at + 2, low, true);
    out.view.setInt32(at + 6, high, true);
  }

  /** Appends bytes for the caller to fill, and returns their offset. It may reallocate `#out`. */
  #append(byteCount: number): number {
    this.#out.skip(byteCount);
    return this.#out.length - byteCount;
  }

  /** An open listpack is not flushed, because its length is filled in at its end. */
  #flush(): void {
    const out = this.#out;
    if (this.#sink === null || this.#isPacking || out.length < FLUSH_BYTES) return;
    this.#sink.write(out.bytes.subarray(0, out.length));
    this.hasFlushed = true;
    out.clear();
  }

  #isFree(byteCount: number): boolean {
    return this.#out.length + byteCount <= this.#freeEnd;
  }

  #hasSpace(byteCount: number): boolean {
    return this.#isFree(byteCount) || this.#makeSpace(byteCount);
  }

  #makeSpace(byteCount: number): boolean {
    const out = this.#out;
    this.#flush();
    this.#freeEnd = 0;
    this.isFull ||= byteCount > this.spaceLeft;
    if (this.isFull) return false;
    out.reserve(byteCount);
    this.#freeEnd = Math.min(
      out.bytes.length,
      this.#sink === null ? this.#bytesMax - FOOTER_BYTES : FLUSH_BYTES,
    );
    return true;
  }

  #putLongLength(at: number, value: number): void {
    this.#out.bytes[at] = LENGTH_32;
    this.#out.view.setUint32(at + 1, value);
  }

  #putLength(value: number): void {
    const out = this.#out;
    const at = out.length;
    let size = 1;
    if (value < 1 << 6) out.bytes[at] = value;
    else if (value < 1 << 14) {
      out.view.setUint16(at, (LENGTH_14 << 8) | value);
      size = 2;
    } else {
      this.#putLongLength(at, value);
      size = LATE_LENGTH_BYTES;
    }
    out.length = at + size;
  }
}
