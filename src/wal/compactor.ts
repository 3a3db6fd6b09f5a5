// Keeps the write-ahead log (WAL) short. If the oldest segment has few live (still needed) records,
// they are copied to the end of the WAL so that it can be freed. A shard with too many live entries
// in it must save a snapshot instead. See docs/internals/wal-format.md.
import { DbError } from "../base/errors.ts";
import { failpoints } from "../base/failpoints.ts";
import type { Disk } from "../platform/disk.ts";
import type { EntryRange, Segment, SegmentList } from "./segments.ts";
import type { FileOperationQueue } from "./file-operation-queue.ts";
import { type FrameVisitor, SegmentReader } from "./segment-reader.ts";
import type { ShardTrack } from "./shard-track.ts";
import { RecordKind, RecordReader } from "./wal-format.ts";
import { copyBytesMax, type WalOptions } from "./wal-types.ts";
import { invariant } from "../base/invariant.ts";

/** The operations of the WAL that the compactor uses. */
export interface CompactorHost {
  readonly tracks: ReadonlyMap<number, ShardTrack>;
  /** Appends a copy of a live entry to the WAL. */
  copyEntry(track: ShardTrack, record: RecordReader): void;
  /**
   * Appends the shard's current hard state again. `copySnapshotMetadata` does so for its snapshot
   * metadata.
   */
  copyHardState(track: ShardTrack): void;
  copySnapshotMetadata(track: ShardTrack): void;
  /**
   * Called when all copies are appended. They must be flushed, so that the segment can be freed.
   */
  onCopied(): void;
  onSnapshotWanted(shard: number): void;
  onFailed(error: DbError): void;
}

/** Copies the live records out of the oldest segment in the background, one segment at a time. */
export class Compactor {
  readonly #disk: Disk;
  readonly #fileQueue: FileOperationQueue;
  readonly #options: WalOptions;
  readonly #segments: SegmentList;
  readonly #host: CompactorHost;
  #running: Promise<void> | null = null;
  #closed = false;
  /** The last segment whose live records were copied. It is freed once the copies are written. */
  #copied: Segment | null = null;

  constructor(
    disk: Disk,
    fileQueue: FileOperationQueue,
    options: WalOptions,
    segments: SegmentList,
    host: CompactorHost,
  ) {
    this.#disk = disk;
    this.#fileQueue = fileQueue;
    this.#options = options;
    this.#segments = segments;
    this.#host = host;
  }

  /** Starts a compaction if one is due. Called when the segments or a snapshot index change. */
  maybeCompact(): void {
    if (this.#running !== null || this.#closed) return;
    if (this.#segments.all.length <= this.#options.segmentsKept) return;
    const { oldest } = this.#segments;
    if (oldest === this.#copied || this.#requestSnapshots(oldest)) return;
    invariant(oldest !== this.#segments.active, "the active segment is never compacted");
    failpoints.reached?.("wal.copy.started");
    this.#running = this.#copy(oldest);
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.#running;
  }

  /**
   * Requests snapshots of shards with too much live data to copy. Returns true if there are any.
   */
  #requestSnapshots(segment: Segment): boolean {
    const bytesMax = copyBytesMax(this.#options.segmentBytes);
    const liveSizes: { shard: number; bytes: number }[] = [];
    let total = 0;
    for (const [shard, range] of segment.ranges) {
      const bytes = this.#liveBytes(shard, range);
      total += bytes;
      liveSizes.push({ shard, bytes });
    }
    liveSizes.sort((left, right) => right.bytes - left.bytes);
    let any = false;
    for (const { shard, bytes } of liveSizes) {
      if (bytes <= bytesMax && total <= this.#options.segmentBytes / 4) break;
      total -= bytes;
      any = true;
      this.#requestSnapshot(shard);
    }
    return any;
  }

  /** Requests a snapshot of `shard`, at most once for each active segment. */
  #requestSnapshot(shard: number): void {
    const track = this.#host.tracks.get(shard);
    const active = this.#segments.active.number;
    if (track === undefined || track.snapshotRequestedAt === active) return;
    failpoints.reached?.("wal.snapshot.requested");
    track.snapshotRequestedAt = active;
    this.#host.onSnapshotWanted(shard);
  }

  /**
   * Estimates the size of a shard's live entries in a segment. Returns infinity if one of them is
   * split across frames, because such an entry is never copied.
   */
  #liveBytes(shard: number, range: EntryRange): number {
    const track = this.#host.tracks.get(shard);
    if (track?.needs(range.first, range.last) !== true) return 0;
    if (range.longIndexes.some((index) => track.needs(index, index)))
      return Number.POSITIVE_INFINITY;
    const first = Math.max(range.first, track.floor + 1);
    return (range.bytes * (range.last - first + 1)) / (range.last - range.first + 1);
  }

  #needs(shard: number, first: number, last: number): boolean {
    return this.#host.tracks.get(shard)?.needs(first, last) === true;
  }

  async #copy(segment: Segment): Promise<void> {
    try {
      await this.#fileQueue.idle();
      const ranges = [...segment.ranges];
      // Check the ranges, not the sizes, because entries without data (no-ops) must be copied too.
      if (ranges.some(([shard, { first, last }]) => this.#needs(shard, first, last))) {
        await this.#copyEntries(segment);
      }
      if (this.#closed) return;
      failpoints.reached?.("wal.copy.entries");
      for (const track of this.#host.tracks.values()) {
        if (track.hardStateSegment === segment) this.#host.copyHardState(track);
        if (track.snapshotSegment === segment) this.#host.copySnapshotMetadata(track);
      }
      segment.ranges.clear();
      this.#copied = segment;
      this.#host.onCopied();
    } catch (error) {
      if (!this.#closed) this.#host.onFailed(asFailure(error, segment.path));
    } finally {
      this.#running = null;
    }
  }

  async #copyEntries(segment: Segment): Promise<void> {
    const file = await this.#fileQueue.run(() => this.#disk.open(segment.path, { mode: "read" }));
    try {
      const bytes = await this.#fileQueue.run(() => file.size());
      const reader = new SegmentReader(this.#fileQueue.wrapReads(file), bytes);
      const record = new RecordReader();
      const onFrame: FrameVisitor = (frame, memory, view, payloadAt) => {
        record.start(memory, view, payloadAt, frame.payloadBytes);
        while (record.next()) this.#copyRecord(segment, record);
      };
      const end = await reader.visit(segment.header, onFrame, segment.position);
      if (!this.#closed && end.offset !== segment.position) {
        const details = { file: segment.path, offset: end.offset, sequence: end.nextSequence };
        throw new DbError("WAL_CORRUPT", "the write-ahead log is corrupt: invalid frame", details);
      }
    } finally {
      await file.close();
    }
  }

  #copyRecord(segment: Segment, record: RecordReader): void {
    if (record.kind !== RecordKind.entry && record.kind !== RecordKind.copy) return;
    const range = segment.ranges.get(record.shard);
    const track = this.#host.tracks.get(record.shard);
    if (range === undefined || track === undefined || this.#closed) return;
    const { index } = record;
    if (index < range.first || index > range.last || !track.needs(index, index)) return;
    // Skip an entry that was replaced within this segment. Its term differs from the current one.
    const term = track.termAt(index);
    if (term === -1 || term === record.term) this.#host.copyEntry(track, record);
  }
}

function asFailure(error: unknown, file: string): DbError {
  if (error instanceof DbError) return error;
  return new DbError(
    "WAL_FAILED",
    `write-ahead log failure: cannot read ${file}`,
    { what: "read", file },
    error,
  );
}
