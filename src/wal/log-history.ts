// Reads old entries back from the write-ahead log (WAL) for lagging members, and controls how long
// freed segments are retained for them. Reads run one at a time and in chunks, so that they barely
// delay the WAL's own writes.
import { DbError } from "../base/errors.ts";
import { failpoints } from "../base/failpoints.ts";
import { invariant } from "../base/invariant.ts";
import type { Disk } from "../platform/disk.ts";
import type { FileOperationQueue } from "./file-operation-queue.ts";
import { PartialEntries } from "./partial-entries.ts";
import { END_UNKNOWN, type Segment, type SegmentList } from "./segments.ts";
import { type FramePosition, SegmentIndex, type ShardSegmentIndex } from "./segment-index.ts";
import { type FrameVisitor, SegmentReader } from "./segment-reader.ts";
import { RecordKind, RecordReader } from "./wal-format.ts";
import type { RetentionLimits, RetainedSegments } from "./retained-segments.ts";
import type { ShardTrack } from "./shard-track.ts";

/** An entry that was read from the WAL files. */
export interface WalEntry {
  readonly term: number;
  readonly index: number;
  readonly type: number;
  readonly data: Uint8Array;
}

/** The result of a read. The entries are consecutive, or empty if they are not on disk yet. */
export interface WalReadResult {
  /** The term of the entry before the first requested one. */
  readonly termBefore: number;
  readonly entries: readonly WalEntry[];
}

/** The valid entries of one shard in one segment. */
interface SegmentSpan {
  readonly segment: Segment;
  readonly contents: ShardSegmentIndex;
  /** The last valid index. Later segments replace the entries after it. */
  readonly last: number;
}

export class LogHistory {
  /** Called with the reason if entries cannot be read. */
  onUnreadable: (error: DbError) => void = () => {};
  readonly #disk: Disk;
  readonly #fileQueue: FileOperationQueue;
  readonly #segments: SegmentList;
  readonly #retained: RetainedSegments;
  readonly #tracks: ReadonlyMap<number, ShardTrack>;
  #tail: Promise<unknown> = Promise.resolve();
  /** The segment that is being read, or was read last. */
  #currentSegment: Segment | null = null;
  #closed = false;

  constructor(
    disk: Disk,
    fileQueue: FileOperationQueue,
    segments: SegmentList,
    retained: RetainedSegments,
    tracks: ReadonlyMap<number, ShardTrack>,
  ) {
    this.#disk = disk;
    this.#fileQueue = fileQueue;
    this.#segments = segments;
    this.#retained = retained;
    this.#tracks = tracks;
  }

  /** Records that no member needs entries of `shard` before `index`. */
  setNeeded(shard: number, index: number): void {
    const track = this.#tracks.get(shard);
    if (track !== undefined) track.neededFrom = index;
  }

  /** Sets the limits for retained segments and enforces them. Must be called periodically. */
  setRetention(limits: RetentionLimits): void {
    this.#retained.limits = limits;
    this.#retained.trim();
  }

  /** Releases a retained file because the disk is full. Returns false if there is none. */
  releaseOldest(): boolean {
    return this.#retained.releaseOldest();
  }

  get retainedBytes(): number {
    return this.#retained.bytes;
  }

  /**
   * Reads entries of a shard, including those covered by a snapshot if their files still exist.
   *
   * @param from The index of the first entry.
   * @param bytesMax The maximum total size of their data. The first entry may exceed it.
   * @returns Null if the entries have been deleted or are corrupt.
   */
  read(shard: number, from: number, bytesMax: number): Promise<WalReadResult | null> {
    const reading = this.#tail.then(() => this.#read(shard, from, bytesMax));
    this.#tail = reading;
    return reading;
  }

  /** Makes further reads return null, and resolves when the current read has ended. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#tail;
  }

  async #read(shard: number, from: number, bytesMax: number): Promise<WalReadResult | null> {
    if (this.#closed) return null;
    const segments = this.#segments.readable;
    try {
      const found = await this.#spansFrom(segments, shard, from);
      if (found === null) return null;
      const { spans, snapshotTerm } = found;
      if (spans.at(-1)!.last < from) return { termBefore: 0, entries: [] };
      const termBefore = snapshotTerm ?? termAt(spans, from - 1);
      if (termBefore === -1) return null;
      const collector = new EntryCollector(shard, from, bytesMax, spans);
      for (const segment of segments.slice(segments.indexOf(spans[0]!.segment))) {
        if (!collector.isEnough) await this.#collect(collector, segment);
      }
      failpoints.reached?.("wal.entries.read");
      return { termBefore, entries: collector.entries };
    } catch (error) {
      this.#reportUnreadable(error);
      return null;
    }
  }

  #reportUnreadable(error: unknown): void {
    // It is not corruption if the segment was released during the read.
    const segment = this.#currentSegment;
    if (segment === null || this.#closed || !this.#segments.readable.includes(segment)) return;
    const file = segment.path;
    const message = `write-ahead log failure: cannot read ${file}`;
    const failed = new DbError("WAL_FAILED", message, { what: "read", file }, error);
    this.#retained.dropUpTo(segment);
    this.onUnreadable(error instanceof DbError ? error : failed);
  }

  /**
   * Returns the shard's entries in each segment, oldest first. The list starts with the segment
   * that has the entry before `from`, or with the one that has `from` if snapshot metadata provides
   * the previous term. Returns null if neither exists, or if there is a gap in the entries.
   */
  async #spansFrom(
    segments: readonly Segment[],
    shard: number,
    from: number,
  ): Promise<{ readonly spans: SegmentSpan[]; readonly snapshotTerm?: number } | null> {
    const spans: SegmentSpan[] = [];
    let snapshotTerm: number | undefined;
    let last = Number.POSITIVE_INFINITY;
    for (let at = segments.length - 1; at >= 0; at--) {
      const segment = segments[at]!;
      const { shards, snapshotRecords } = await this.#indexOf(segment, segments[at + 1]);
      snapshotTerm ??= snapshotRecords.find(
        (metadata) => metadata.shard === shard && metadata.index === from - 1,
      )?.term;
      const contents = shards.get(shard);
      if (contents === undefined) continue;
      if (spans.length > 0 && contents.last < last) return null;
      spans.unshift({ segment, contents, last: Math.min(last, contents.last) });
      const { first, base } = contents;
      if (first < from || first === 1) return { spans };
      if (base !== null) return first === from ? { spans } : null;
      last = first - 1;
    }
    return last === from - 1 && snapshotTerm !== undefined ? { spans, snapshotTerm } : null;
  }

  /** Returns the index of a segment, after reading the frames that it does not cover yet. */
  async #indexOf(segment: Segment, next: Segment | undefined): Promise<SegmentIndex> {
    const { header, position } = segment;
    segment.entryIndex ??= new SegmentIndex(header.firstSequence);
    const { entryIndex } = segment;
    if (entryIndex.end.offset === position) return entryIndex;
    const record = new RecordReader();
    const onFrame: FrameVisitor = (frame, bytes, view, payloadAt, offset) => {
      entryIndex.beginFrame(offset, frame.sequence);
      record.start(bytes, view, payloadAt, frame.payloadBytes);
      while (record.next()) entryIndex.add(record);
    };
    entryIndex.end = await this.#visit(segment, onFrame, entryIndex.end, position, true);
    const { offset, sequence } = entryIndex.end;
    const isWhole =
      position === END_UNKNOWN ? sequence === next?.header.firstSequence : offset === position;
    if (!isWhole) throw corrupt(segment, entryIndex.end);
    if (position === END_UNKNOWN) segment.moveTo(offset);
    return entryIndex;
  }

  /** Reads a segment from the seek point of the next wanted entry, until enough are collected. */
  async #collect(collector: EntryCollector, segment: Segment): Promise<void> {
    const { seekPoints, end } = segment.entryIndex!;
    const span = collector.spanIn(segment);
    // The pieces of a long entry continue at the start of the next segment.
    let seekIndex: number | undefined = collector.hasPartialEntry
      ? 0
      : span?.contents.runOf(collector.next)?.seekPoint;
    if (seekIndex === undefined) return;
    while (seekIndex < seekPoints.length && !collector.isEnough) {
      // Read all wanted bytes in one `#visit`, because each call takes several event loop
      // iterations.
      const from = seekPoints[seekIndex++]!;
      const wantedUntil = from.offset + collector.missingBytes;
      while (seekIndex < seekPoints.length && seekPoints[seekIndex]!.offset < wantedUntil)
        seekIndex++;
      const until = seekPoints[seekIndex] ?? end;
      const read = await this.#visit(segment, collector.onFrame, from, until.offset);
      if (read.offset !== until.offset) throw corrupt(segment, read);
    }
    const isWhole =
      collector.isEnough || collector.hasPartialEntry || collector.next > (span?.last ?? 0);
    invariant(isWhole, "a segment contains the entries that its index lists");
  }

  async #visit(
    segment: Segment,
    onFrame: FrameVisitor,
    from: FramePosition,
    end: number,
    reuse = false,
  ): Promise<FramePosition> {
    this.#currentSegment = segment;
    const file = await this.#fileQueue.run(() => this.#disk.open(segment.path, { mode: "read" }));
    try {
      const bytes = await this.#fileQueue.run(() => file.size());
      const reader = new SegmentReader(this.#fileQueue.wrapReads(file), bytes);
      const reached = await reader.visit(segment.header, onFrame, end, from, reuse);
      return { offset: reached.offset, sequence: reached.nextSequence };
    } finally {
      await file.close();
    }
  }
}

/** Collects consecutive entries of one shard from the frames that are read. */
class EntryCollector {
  readonly entries: WalEntry[] = [];
  /** The index of the next entry to collect. */
  next: number;
  isEnough = false;
  readonly #shard: number;
  readonly #bytesMax: number;
  readonly #spans: readonly SegmentSpan[];
  readonly #partials = new PartialEntries(true);
  readonly #record = new RecordReader();
  #bytes = 0;
  /** True if some, but not all, pieces of the next entry have been read. */
  hasPartialEntry = false;

  constructor(shard: number, from: number, bytesMax: number, spans: readonly SegmentSpan[]) {
    this.#shard = shard;
    this.next = from;
    this.#bytesMax = bytesMax;
    this.#spans = spans;
  }

  /** The number of data bytes that remain to be collected. */
  get missingBytes(): number {
    return this.#bytesMax - this.#bytes;
  }

  spanIn(segment: Segment): SegmentSpan | undefined {
    return this.#spans.find((span) => span.segment === segment);
  }

  readonly onFrame: FrameVisitor = (frame, bytes, view, payloadAt) => {
    const record = this.#record;
    record.start(bytes, view, payloadAt, frame.payloadBytes);
    while (!this.isEnough && record.next()) {
      if (record.shard !== this.#shard || record.index !== this.next) continue;
      // Index and term identify an entry, no matter how often it was written or replaced.
      if (record.term !== termAt(this.#spans, this.next)) continue;
      if (record.kind === RecordKind.entry) this.#add(record, record.data);
      else if (record.kind === RecordKind.piece) this.#addPiece(record);
    }
  };

  #addPiece(record: RecordReader): void {
    // The remaining pieces can span many files, so do not read them for an entry that will not fit.
    this.isEnough = this.entries.length > 0 && record.totalBytes > this.missingBytes;
    if (this.isEnough) return;
    const whole = this.#partials.complete(record);
    this.hasPartialEntry = whole === null;
    if (whole !== null) this.#add(record, whole);
  }

  #add({ term, index, type }: RecordReader, data: Uint8Array): void {
    this.#bytes += data.length;
    this.isEnough = this.#bytes >= this.#bytesMax;
    if (this.#bytes > this.#bytesMax && this.entries.length > 0) return;
    this.entries.push({ term, index, type, data });
    this.next++;
  }
}

/** Returns the term of an entry in the newest segment that has it, or -1 if none does. */
function termAt(spans: readonly SegmentSpan[], index: number): number {
  if (index === 0) return 0;
  const span = spans.findLast(({ contents, last }) => contents.first <= index && index <= last);
  if (span !== undefined) return span.contents.runOf(index)?.term ?? -1;
  const root = spans[0]?.contents.base ?? null;
  return root !== null && root.index === index ? root.term : -1;
}

function corrupt({ path: file }: Segment, { offset, sequence }: FramePosition): DbError {
  const place = `${file}, offset ${offset}, frame ${sequence}`;
  const message = `the write-ahead log is corrupt: invalid frame (${place})`;
  return new DbError("WAL_CORRUPT", message, { file, offset, sequence });
}
