// Reads many value log entries at once, without involving a keyspace or its cache. Several
// asynchronous reads are in flight, but a scattered entry is read directly while the disk is fast.
import type { Buffer } from "node:buffer";
import { bufferPool } from "../../base/buffer-pool.ts";
import { crc32 } from "../../base/checksum.ts";
import {
  byLocation,
  corruptValue,
  type EntryLocation,
  isEntryValid,
  isValueCorruption,
  type ValueLog,
  wordAt,
} from "./value-log.ts";

/** Fewer than the four threads of Node.js's pool, so that one is left for the write-ahead log. */
const READS_MAX = 3;
/** Reading a gap of this size costs about as much as another read through the thread pool. */
const GAP_BYTES_MAX = 64 * 1024;
const SPAN_BYTES_MAX = 1024 * 1024;
/**
 * After this many blocking reads, which take less than a millisecond together, one read goes
 * through the thread pool, so that other work runs. That costs ten times as much CPU time.
 */
const BLOCKING_READS_MAX = 128;
/** A blocking read from the page cache costs about as much as reading this many more bytes. */
const BLOCKING_READ_BYTES = 8 * 1024;
const CHECKSUM_BYTES = 4;

/** An entry to read, and the offset in the target to which it is copied. */
export interface WantedEntry extends EntryLocation {
  readonly at: number;
}

/** Copies entries into `target`. Resolves to those that are corrupt or cannot be read. */
export async function gatherEntries<T extends WantedEntry>(
  log: ValueLog,
  wanted: readonly T[],
  target: Buffer,
): Promise<T[]> {
  const spans = spansOf(wanted.toSorted(byLocation));
  const failed: T[] = [];
  const readSpans = async (): Promise<void> => {
    let blockingReads = 0;
    for (let span = spans.pop(); span !== undefined; span = spans.pop()) {
      const [first, last] = [span[0]!, span.at(-1)!];
      const length = last.offset + last.length - first.offset;
      const isSparse = span.length * BLOCKING_READ_BYTES < length + GAP_BYTES_MAX;
      const mayBlock = isSparse && blockingReads < BLOCKING_READS_MAX;
      if (mayBlock && span.every((each) => copyIfFast(log, each, target))) {
        blockingReads += span.length;
        continue;
      }
      blockingReads = 0;
      const buffer = bufferPool.acquire(length);
      const read = await readUnlessCorrupt(log, { ...first, length }, buffer);
      // One bad sector fails the whole span. Separate reads then identify the entry.
      if (read === 0 && span.length > 1) for (const each of span) spans.push([each]);
      else failed.push(...copyValid(span, buffer.subarray(0, read), target));
      bufferPool.release(buffer);
    }
  };
  spans.reverse();
  await Promise.all(Array.from({ length: READS_MAX }, readSpans));
  return failed;
}

/**
 * Copies an entry with a blocking read. Returns false if the disk is slow or the entry is corrupt.
 */
function copyIfFast(log: ValueLog, entry: WantedEntry, target: Buffer): boolean {
  try {
    return log.readIfFast(entry)?.copy(target, entry.at) === entry.length;
  } catch (error) {
    if (isValueCorruption(error)) return false;
    throw error;
  }
}

/** Groups sorted entries that are close enough for one read. */
function spansOf<T extends WantedEntry>(sorted: readonly T[]): T[][] {
  const spans: T[][] = [];
  let span: T[] = [];
  let end = 0;
  for (const each of sorted) {
    const first = span[0];
    const isNear =
      first?.file === each.file &&
      each.offset - end <= GAP_BYTES_MAX &&
      each.offset + each.length - first.offset <= SPAN_BYTES_MAX;
    if (!isNear) spans.push((span = []));
    span.push(each);
    end = each.offset + each.length;
  }
  return spans;
}

/** Copies the valid entries of a span, and returns the others. */
function copyValid<T extends WantedEntry>(span: readonly T[], bytes: Buffer, target: Buffer): T[] {
  const start = span[0]!.offset;
  return span.filter(({ offset, length, at }) => {
    const from = offset - start;
    if (!isEntryValid(bytes, from, length)) return true;
    bytes.copy(target, at, from, from + length);
    return false;
  });
}

/** Resolves to the number of bytes read, which is 0 if the disk reports an error. */
async function readUnlessCorrupt(
  log: ValueLog,
  range: EntryLocation,
  target: Uint8Array,
): Promise<number> {
  try {
    return await log.readRange(range, target);
  } catch (error) {
    if (isValueCorruption(error)) return 0;
    throw error;
  }
}

/**
 * Reads a large entry in pieces. A piece is valid until the next one is requested.
 *
 * @throws DbError `VALUE_CORRUPT`, at the latest in place of the last piece.
 */
export async function* readInPieces(log: ValueLog, entry: EntryLocation): AsyncGenerator<Buffer> {
  const reads: Promise<Buffer>[] = [];
  const readFrom = async (from: number): Promise<Buffer> => {
    const length = Math.min(SPAN_BYTES_MAX, entry.length - from);
    const piece = bufferPool.acquire(length).subarray(0, length);
    const read = await log.readRange({ ...entry, offset: entry.offset + from, length }, piece);
    if (read < length) throw corruptValue(entry);
    return piece;
  };
  let [requested, checksum, expected] = [0, entry.length, 0];
  for (let at = 0; at < entry.length; at += SPAN_BYTES_MAX) {
    for (; reads.length < READS_MAX && requested < entry.length; requested += SPAN_BYTES_MAX) {
      reads.push(readFrom(requested));
      // Avoid an unhandled rejection if the read fails before it is awaited.
      void Promise.allSettled(reads.slice(-1));
    }
    const piece = await reads.shift()!;
    if (at === 0) expected = wordAt(piece, 0);
    const from = at === 0 ? CHECKSUM_BYTES : 0;
    checksum = crc32(piece, from, piece.length - from, checksum);
    if (at + piece.length === entry.length && checksum !== expected) throw corruptValue(entry);
    yield piece;
    bufferPool.release(piece);
  }
}
