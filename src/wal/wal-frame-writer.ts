// The write loop of the write-ahead log (WAL). One frame (checksummed write) is in flight at a
// time. The next is issued when it is durable, or only written with relaxed syncing. The hot path
// uses no promises and allocates nothing.
import { Buffer } from "node:buffer";
import { DbError } from "../base/errors.ts";
import { failpoints } from "../base/failpoints.ts";
import { invariant, strict } from "../base/invariant.ts";
import type { Random } from "../platform/random.ts";
import type { Scheduler, Timer } from "../platform/clock.ts";
import type { DiskFile } from "../platform/disk.ts";
import { type FileSyncer, syncerFor } from "./file-syncer.ts";
import { FRAME_AT, type FrameBuffer, type FrameQueue } from "./frame-queue.ts";
import type { Segment, SegmentList } from "./segments.ts";
import { isNoSpace, type SegmentPool } from "./segment-pool.ts";
import {
  emptyFrameHeader,
  frameDiskBytes,
  FrameFlag,
  writeFrame,
  writeSegmentHeader,
} from "./wal-format.ts";
import { frameBytesMax, SECTOR_BYTES, type WalOptions, type WalProgress } from "./wal-types.ts";

const RETRY_MS = 1_000;
/**
 * With no spare file and a full disk, the WAL is full once the active segment can take fewer bytes
 * than this.
 */
const WRITABLE_BYTES_MIN = 1024 * 1024;
/** The part of that space that large entries must leave for small ones, such as a `FLUSHALL`. */
const RESERVE_FRACTION = 3 / 4;
/**
 * Open and close frames, the first and last that a process writes, do not trigger `onWritten`. A
 * seal does, because an append may have queued behind it and be waiting for the disk.
 */
const OPEN_OR_CLOSE = FrameFlag.open | FrameFlag.close;

/** The callbacks from the write loop to the WAL. */
export interface WalFrameWriterEvents {
  /**
   * Called when a frame is written, and synced if the sync mode or the frame requires it. No write
   * is in flight during the call.
   */
  onWritten(sequence: number): void;
  /** Called when the WAL has switched to another segment. */
  onRotated(): void;
  onFull(isFull: boolean): void;
  onFailed(error: DbError): void;
}

/** Writes the frames of a {@link FrameQueue} to the active segment, and rotates full segments. */
export class WalFrameWriter {
  /** The sequence number up to which all frames are durable. */
  durableSequence: number;
  readonly #options: WalOptions;
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  readonly #queue: FrameQueue;
  readonly #progress: WalProgress;
  readonly #pool: SegmentPool;
  readonly #segments: SegmentList;
  readonly #events: WalFrameWriterEvents;
  readonly #syncer: FileSyncer | null;
  readonly #header = emptyFrameHeader();
  #inflight: FrameBuffer | null = null;
  #flags = 0;
  /**
   * This field and the next three describe the part of the in-flight frame that is being written.
   */
  #bytes: Buffer = Buffer.alloc(0);
  #from = 0;
  #left = 0;
  #at = 0;
  #waitsForSegment = false;
  #sealed = true;
  #sealTimer: Timer | null = null;
  #sequenceAtSealTimer = 0;
  #noSpace = false;
  /** An entry was rejected for lack of space, and no preallocated spare has been ready since. */
  #hasRejected = false;
  /** True while the frame that is being issued should be written with a blocking call. */
  #isBlockingWrite = false;
  #full = false;
  #stopped = false;
  #whenWritten: (() => void) | null = null;
  /** The syncs that start after the frame with a sequence number is written, in order. */
  readonly #pendingSyncs: { readonly after: number; readonly start: () => void }[] = [];
  #whenDrained: (() => void) | null = null;
  readonly #onWrite = (error: Error | null, bytes: number): void => this.#onWriteDone(error, bytes);
  readonly #onSynced = (): void => this.#finish();
  readonly #onSealTimer = (): void => this.#maybeSeal();
  readonly #retry = (): void => {
    if (!this.#stopped) this.#issue();
  };

  constructor(
    environment: { scheduler: Scheduler; random: Random },
    options: WalOptions,
    parts: { queue: FrameQueue; pool: SegmentPool; segments: SegmentList; progress: WalProgress },
    lastSequence: number,
    events: WalFrameWriterEvents,
  ) {
    this.#options = options;
    this.#scheduler = environment.scheduler;
    this.#random = environment.random;
    this.#queue = parts.queue;
    this.#progress = parts.progress;
    this.#pool = parts.pool;
    this.#segments = parts.segments;
    this.#events = events;
    this.durableSequence = lastSequence;
    const onFailed = (path: string, error: Error): void => this.#fail("sync", path, error);
    this.#syncer = syncerFor(options.sync, environment.scheduler, lastSequence, onFailed);
  }

  /**
   * The space that is left before a full WAL rejects even `FLUSHALL` and `FLUSHDB`, which need
   * 64 KiB, or a quarter of a small segment. From then on, it is negative.
   */
  get reserveLeftBytes(): number {
    if (this.#noSpace && this.#inflight !== null) return -Infinity;
    const { capacityBytes } = this.#segments.active.header;
    // The free space may be enough for a short segment.
    const totalBytes = this.capacityWith(this.#pool.freeBytes, 0) + this.reserveBytes;
    const bytes = Math.max(this.#writableBytes(0), totalBytes) - this.#progress.pendingBytes;
    return bytes - Math.min(capacityBytes / 4, WRITABLE_BYTES_MIN / 16);
  }

  /** The number of bytes that the active segment can still accept, given the free disk space. */
  #writableBytes(keptBytes: number): number {
    const { remainingBytes, unallocatedBytes } = this.#segments.active;
    const freeBytes = Math.max(0, this.#pool.freeBytes - keptBytes);
    return remainingBytes - Math.max(0, unallocatedBytes - freeBytes);
  }

  /** See `Wal.capacityWith`. Retained segments count, because they are released if necessary. */
  capacityWith(freeBytes: number, retainedBytes: number): number {
    const { segmentBytes } = this.#options;
    const { remainingBytes, unallocatedBytes } = this.#segments.active;
    const ownBytes = remainingBytes - unallocatedBytes + freeBytes;
    const bytes = ownBytes + this.#pool.spareBytes + retainedBytes;
    // A frame does not span segments, so the end of each segment can stay unused.
    const frameBytes = frameBytesMax(segmentBytes);
    const usableBytes = Math.floor((bytes - frameBytes) * (1 - frameBytes / segmentBytes));
    return Math.max(usableBytes, Math.min(remainingBytes, ownBytes)) - this.reserveBytes;
  }

  get reserveBytes(): number {
    return Math.min(this.#options.segmentBytes / 2, WRITABLE_BYTES_MIN) * RESERVE_FRACTION;
  }

  onEntryRejected(): void {
    this.#hasRejected = this.#pool.readyCount === 0;
    this.#checkFull();
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /**
   * Issues the next frame, unless one is in flight.
   *
   * @param now Uses a blocking write if the disk supports it. `onWritten` then runs in this call.
   */
  flush(now = false): void {
    if (this.#inflight !== null || this.#stopped) return;
    const frame = this.#queue.dequeue();
    if (frame === null) return;
    this.#isBlockingWrite = now;
    this.#start(frame, 0);
    this.#isBlockingWrite = false;
  }

  /** Writes and syncs an empty frame with `flags`. No frame may be in flight or queued. */
  writeControl(flags: number): Promise<void> {
    invariant(
      this.#inflight === null && this.#queue.empty,
      "a control frame is written only when no other frame is pending",
    );
    return new Promise((resolve) => {
      this.#whenWritten = resolve;
      this.#start(this.#queue.dequeueOpen(), flags);
    });
  }

  /** Resolves when no frame is in flight or queued, or the writer is stopped or out of space. */
  drain(): Promise<void> {
    this.flush();
    if (this.#inflight === null || this.#stopped || this.isBlocked) return Promise.resolve();
    return new Promise((resolve) => {
      this.#whenDrained = resolve;
    });
  }

  /**
   * Ensures that a frame is written soon. If nothing is appended, it is a seal: an empty frame that
   * proves to recovery that the previous frame was acknowledged, and records freed segments.
   */
  requestSeal(): void {
    this.#sealed = false;
    if (this.#inflight === null) this.#armSeal();
  }

  /** Handles a change in the available spare files, and resumes a write that waited for one. */
  onSpareChanged(): void {
    const { isDiskFull, readyCount } = this.#pool;
    const isIdle = this.#inflight === null;
    if (this.#pool.isNextPreallocated) this.#hasRejected = false;
    if ((!isDiskFull && readyCount > 0) || (isIdle && this.#hasPreallocatedSpace))
      this.#noSpace = false;
    if (this.#waitsForSegment && readyCount > 0 && !this.#stopped) {
      this.#waitsForSegment = false;
      this.#issue();
    }
    this.#checkFull();
  }

  /** Resolves when everything written is synced, which is immediately in the `always` mode. */
  sync(): Promise<void> {
    const syncer = this.#syncer;
    if (syncer === null || this.#stopped) return Promise.resolve();
    return new Promise((resolve) => syncer.sync(resolve));
  }

  /** Like {@link sync}, but includes the frames that are queued or in flight. */
  syncQueued(): Promise<void> {
    return new Promise((resolve) => {
      const { sequence, payloadBytes } = this.#queue.open;
      const start = (): void => resolve(this.sync());
      if (this.#stopped) return;
      if (this.#inflight === null && this.#queue.empty) start();
      else this.#pendingSyncs.push({ after: payloadBytes > 0 ? sequence : sequence - 1, start });
    });
  }

  /** Stops issuing frames. */
  stop(): void {
    this.#stopped = true;
    this.#sealTimer?.cancel();
    this.#sealTimer = null;
    this.#syncer?.stop();
  }

  /** Stops permanently and reports `error`. */
  fail(error: DbError): void {
    if (this.#stopped) return;
    this.stop();
    this.#events.onFailed(error);
    this.#resolveWaiters();
  }

  get isBlocked(): boolean {
    return this.#noSpace || (this.#waitsForSegment && this.#pool.isDiskFull);
  }

  /** Resolves the promises of `writeControl` and `drain`. */
  #resolveWaiters(): void {
    const written = this.#whenWritten;
    const drained = this.#whenDrained;
    this.#whenWritten = null;
    this.#whenDrained = null;
    written?.();
    drained?.();
  }

  #start(frame: FrameBuffer, flags: number): void {
    this.#inflight = frame;
    this.#progress.writing = true;
    this.#flags = flags | (this.#syncer === null ? 0 : FrameFlag.relaxed);
    this.#sealed = flags !== 0;
    this.#issue();
  }

  /** Assigns the in-flight frame to a segment, completes its header and starts the write. */
  #issue(): void {
    const frame = this.#inflight!;
    const diskBytes = frameDiskBytes(frame.payloadBytes);
    let segment = this.#segments.active;
    if (diskBytes > segment.remainingBytes) {
      const next = this.#rotate(frame.sequence);
      if (next === null) return;
      segment = next;
      invariant(diskBytes <= segment.remainingBytes, "any frame fits into an empty segment");
    }
    const isFirst = segment.position === SECTOR_BYTES;
    if (isFirst) writeSegmentHeader(frame.bytes, frame.view, segment.header);
    const header = this.#header;
    header.salt = segment.header.salt;
    header.flags = this.#flags;
    header.sequence = frame.sequence;
    header.durableSequence = this.#syncer === null ? frame.sequence - 1 : this.durableSequence;
    header.oldestSegment = this.#segments.oldestNumberAt(frame.sequence);
    header.segment = segment.number;
    header.payloadBytes = frame.payloadBytes;
    header.recordCount = frame.recordCount;
    writeFrame(frame.bytes, frame.view, FRAME_AT, header, diskBytes);
    failpoints.reached?.("wal.frame.issued");
    frame.assignTo(segment);
    this.#bytes = frame.bytes;
    this.#from = isFirst ? 0 : FRAME_AT;
    this.#left = isFirst ? FRAME_AT + diskBytes : diskBytes;
    this.#at = isFirst ? 0 : segment.position;
    this.#write(segment.file!);
  }

  #write(file: DiskFile): void {
    failpoints.reached?.("wal.write.before");
    if (!this.#isBlockingWrite || file.writeNow === undefined) {
      file.write(this.#bytes, this.#from, this.#left, this.#at, this.#onWrite);
      return;
    }
    this.#isBlockingWrite = false;
    let written = 0;
    let failure: Error | null = null;
    try {
      written = file.writeNow(this.#bytes, this.#from, this.#left, this.#at);
    } catch (error) {
      failure = error instanceof Error ? error : new Error(String(error));
    }
    this.#onWriteDone(failure, written);
  }

  /**
   * Starts the next segment. Returns null if no spare file is ready. Writing resumes when one is.
   */
  #rotate(firstSequence: number): Segment | null {
    const spare = this.#pool.takeSpare();
    if (spare === null) {
      this.#waitsForSegment = true;
      this.#pool.requestSpare(SECTOR_BYTES + frameDiskBytes(this.#progress.pendingBytes));
      this.#checkFull();
      return null;
    }
    const old = this.#segments.active;
    const next = this.#segments.begin(
      spare,
      this.#options.segmentBytes,
      this.#random.uint32(),
      firstSequence,
      this.#syncer === null ? firstSequence - 1 : this.durableSequence,
    );
    this.#retire(old);
    this.#events.onRotated();
    return next;
  }

  /** Closes the file of a full segment once it is synced. */
  #retire(segment: Segment): void {
    const { file } = segment;
    if (file === null) return;
    segment.file = null;
    const close = (): void => {
      file.close().catch((error: unknown) => this.#fail("close", segment.path, error));
    };
    if (this.#syncer === null) close();
    else this.#syncer.sync(close);
  }

  #onWriteDone(error: Error | null, bytes: number): void {
    if (this.#stopped) return;
    failpoints.reached?.("wal.write.after");
    const segment = this.#segments.active;
    if (error !== null) {
      if (isNoSpace(error)) this.#onNoSpace();
      else this.#fail("write", segment.path, error);
      return;
    }
    if (bytes < this.#left) {
      if (bytes === 0) this.#fail("write", segment.path, new Error("no bytes were written"));
      else this.#writeRest(segment, bytes);
      return;
    }
    const { unallocatedBytes } = segment;
    segment.moveTo(this.#at + this.#left);
    this.#pool.writtenBytes += this.#left;
    if (unallocatedBytes > 0) this.#pool.onAllocated(unallocatedBytes - segment.unallocatedBytes);
    if (this.#noSpace && this.#hasPreallocatedSpace) this.#noSpace = false;
    const syncer = this.#syncer;
    if (syncer === null) {
      this.#finish();
      return;
    }
    syncer.recordWrite(segment, segment.file!, this.#inflight!.sequence);
    const mustSync = this.#inflight!.mustSync || (this.#flags & OPEN_OR_CLOSE) !== 0;
    if (mustSync) syncer.sync(this.#onSynced);
    else this.#finish();
  }

  /** Continues after a short write. The frame counts only when all of it is written. */
  #writeRest(segment: Segment, written: number): void {
    failpoints.reached?.("wal.write.short");
    this.#from += written;
    this.#left -= written;
    this.#at += written;
    segment.file!.write(this.#bytes, this.#from, this.#left, this.#at, this.#onWrite);
  }

  #finish(): void {
    const frame = this.#inflight;
    if (this.#stopped || frame === null) return;
    const { sequence } = frame;
    this.durableSequence = this.#syncer === null ? sequence : this.#syncer.syncedSequence;
    this.#inflight = null;
    this.#progress.writing = false;
    this.#queue.release(frame);
    while (this.#pendingSyncs.length > 0 && this.#pendingSyncs[0]!.after <= sequence)
      this.#pendingSyncs.shift()!.start();
    if (this.#segments.freed.length > 0) this.#releaseFreed();
    if ((this.#flags & OPEN_OR_CLOSE) === 0) this.#events.onWritten(sequence);
    const hasQueued = this.#progress.pendingBytes > 0;
    strict.invariant?.(
      this.#inflight !== null || hasQueued !== this.#queue.empty,
      "the pending bytes are those of the frames that are queued or in flight",
    );
    // No frame may follow the close frame.
    if (hasQueued && (this.#flags & FrameFlag.close) === 0) this.flush();
    if (this.#inflight === null) {
      if (this.#sealTimer === null) this.#armSeal();
      if (this.#whenWritten !== null || this.#whenDrained !== null) this.#resolveWaiters();
    }
    if (this.#pool.isDiskFull || this.#full || this.#noSpace) this.#checkFull();
  }

  #releaseFreed(): void {
    this.#segments.releaseFreed(this.durableSequence);
    if (this.#segments.freed.length === 0 || this.#syncer === null || this.#syncer.syncing) return;
    this.#syncer.sync(() => {
      this.durableSequence = Math.max(this.durableSequence, this.#syncer!.syncedSequence);
      this.#segments.releaseFreed(this.durableSequence);
    });
  }

  /** Handles a full disk. The frame is written to a spare file instead, or retried later. */
  #onNoSpace(): void {
    failpoints.reached?.("wal.write.noSpace");
    this.#noSpace = true;
    this.#pool.freeBytes = 0;
    const isFresh = this.#segments.active.position === SECTOR_BYTES;
    const next =
      isFresh || this.#pool.readyCount === 0 ? null : this.#rotate(this.#inflight!.sequence);
    this.#pool.replenish();
    if (next === null) {
      this.#checkFull();
      this.#scheduler.after(RETRY_MS, this.#retry);
    } else this.#issue();
  }

  /** True if the next writes go to preallocated space. */
  get #hasPreallocatedSpace(): boolean {
    return this.#segments.active.unallocatedBytes === 0 || this.#pool.isNextPreallocated;
  }

  /**
   * Reports when the WAL becomes full or stops being full. It is full if no spare file is ready,
   * none can be created, and the active segment is more than half used or can take less than
   * `WRITABLE_BYTES_MIN`. The rest is for hard states, snapshot metadata and entries that
   * compaction rewrites. It is also full from a write that failed for lack of space until
   * preallocated space is available. After a rejected entry, the minimum is higher, because large
   * writes alone would never reach it.
   */
  #checkFull(): void {
    const { active } = this.#segments;
    const isLast = this.#pool.readyCount === 0;
    const halfBytes = active.header.capacityBytes / 2;
    const leastBytes = Math.min(halfBytes, WRITABLE_BYTES_MIN * (this.#hasRejected ? 4 : 1));
    const isDiskShort = this.#writableBytes(this.#pool.keptBytes) < leastBytes;
    const short = isLast && (active.remainingBytes < halfBytes || isDiskShort);
    const full = this.#noSpace || (this.#pool.isDiskFull && short);
    if (full === this.#full || this.#stopped) return;
    this.#full = full;
    if (full && this.isBlocked) this.#whenDrained?.();
    this.#events.onFull(full);
  }

  #armSeal(): void {
    if (this.#sealed || this.#sealTimer !== null || this.#stopped) return;
    this.#sequenceAtSealTimer = this.#queue.open.sequence;
    this.#sealTimer = this.#scheduler.after(this.#options.sealIdleMs, this.#onSealTimer);
  }

  #maybeSeal(): void {
    this.#sealTimer = null;
    if (this.#inflight !== null || this.#sealed || this.#stopped) return;
    failpoints.reached?.("wal.seal.due");
    const idle = this.#queue.empty && this.#queue.open.sequence === this.#sequenceAtSealTimer;
    if (idle) this.#start(this.#queue.dequeueOpen(), FrameFlag.seal);
    else this.#armSeal();
  }

  #fail(what: string, path: string, cause: unknown): void {
    const message = `write-ahead log failure: cannot ${what} ${path}`;
    this.fail(new DbError("WAL_FAILED", message, { what, file: path }, cause));
  }
}
