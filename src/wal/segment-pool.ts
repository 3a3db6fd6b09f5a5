// Prepares spare files for the write-ahead log (WAL) in the background, so that a segment rotation
// does not wait. A spare is either created and preallocated with zeros, or recycled from a freed
// segment.
import { Buffer } from "node:buffer";
import { codeOf } from "../base/errors.ts";
import { failpoints } from "../base/failpoints.ts";
import type { Clock, Scheduler, Timer } from "../platform/clock.ts";
import type { Disk, DiskFile } from "../platform/disk.ts";
import { syncFile, writeAll } from "../platform/disk-file.ts";
import { FileOperationQueue } from "./file-operation-queue.ts";
import { SECTOR_BYTES } from "./wal-types.ts";

/** The number of spares kept ready: the next segment, and one for hard states on a full disk. */
const SPARE_FILES = 2;
/**
 * The number of used files kept for recycling, which is what a busy WAL fills between two
 * snapshots. A file that is created instead has to be written twice, first with zeros.
 */
const RECYCLED_FILES_MAX = 5;
/**
 * The number of renames and removals that enter the file queue at once. A snapshot can cause
 * hundreds. The rest enter one at a time, so that a spare for a waiting write can pass them.
 */
const CLEANUP_BURST_MAX = 16;
/** The size of one write of zeros. It is small because the WAL's writes queue behind it. */
const PREALLOCATE_CHUNK_BYTES = 256 * 1024;
/**
 * Zeros delay the WAL's writes, so they need only be written this many times as fast as the WAL.
 * The first segment is an eighth of the next one, so a spare is still ready in time.
 */
const PREALLOCATE_LEAD = 16;
/** The longest pause between two writes of zeros, as a multiple of the time that one took. */
const PREALLOCATE_PAUSES_MAX = 16;
/** The bytes zeroed in a recycled file: the segment header and the start of the first frame. */
const ERASED_BYTES = 2 * SECTOR_BYTES;
const RETRY_MS = 1_000;
const NAME_PREFIX = "wal-";
/** The prefix of files that are no longer part of the WAL, but are retained for lagging members. */
const RETAINED_PREFIX = "old-";
const NAME_SUFFIX = ".log";
const NAME_DIGITS = 8;

/** An open file that is ready to become a segment. */
export interface SpareFile {
  readonly path: string;
  readonly file: DiskFile;
  /** The length of the file. Writes below it need no more disk space. */
  readonly filledBytes: number;
}

/** The callbacks from the pool to the WAL. */
export interface SegmentPoolEvents {
  /**
   * Called when a spare has become ready, or when none could be created because the disk is full.
   */
  onSpareChanged(): void;
  /**
   * Called when the disk has no space for another file. Returns true if the WAL has released a
   * retained file, which the pool can then recycle.
   */
  onDiskFull(): boolean;
  /** Called when a file operation fails for a reason other than a full disk. */
  onPoolFailed(what: string, path: string, error: unknown): void;
}

/** Returns whether `name` is that of a segment or spare file. */
export function isSegmentName(name: string): boolean {
  return /^wal-\d{8,}\.log$/.test(name);
}

/** Returns whether `name` is that of a segment retained for lagging members. */
export function isRetainedName(name: string): boolean {
  return /^old-\d{8,}\.log$/.test(name);
}

/** Returns the path that a segment file has while it is retained. */
export function retainedPath(path: string): string {
  return path.replace(/wal-(\d+\.log)$/, `${RETAINED_PREFIX}$1`);
}

function idOf(name: string): number {
  return Number(name.slice(NAME_PREFIX.length, -NAME_SUFFIX.length));
}

/**
 * Creates spare files, preallocates them in small steps, recycles used ones and removes the excess.
 */
export class SegmentPool {
  /** True if the last attempt to create a file failed because the disk is full. */
  isDiskFull = false;
  /**
   * The free disk space at the last check, minus what the WAL has used since. It is infinite before
   * the first check, and 0 after a write has failed for lack of space.
   */
  freeBytes: number = Number.POSITIVE_INFINITY;
  /** The free space that spares must leave for snapshots, unless writes are waiting. */
  keptBytes = 0;
  /** The bytes that the WAL has written to its segments. */
  writtenBytes = 0;
  readonly fileQueue: FileOperationQueue = new FileOperationQueue();
  readonly #disk: Disk;
  readonly #scheduler: Scheduler;
  readonly #clock: Clock;
  readonly #directory: string;
  readonly #segmentBytes: number;
  readonly #dsync: boolean;
  readonly #events: SegmentPoolEvents;
  readonly #ready: SpareFile[] = [];
  /** The paths of used files that wait to be recycled. */
  readonly #returned: string[] = [];
  readonly #zeros: Buffer;
  readonly #cleanupQueue = new FileOperationQueue();
  /** The unfinished renames and removals that were started at once, and those that were not. */
  #burstCleanups = 0;
  #queuedCleanups = 0;
  #nextId = 1;
  /** The bytes that are waiting for a spare, or 0. */
  #wantedBytes = 0;
  /** The length of the file that is being prepared. */
  #preparedBytes = 0;
  #preparing: Promise<void> | null = null;
  #closed = false;
  #retry: Timer | null = null;
  #wake: (() => void) | null = null;

  constructor(
    environment: { disk: Disk; scheduler: Scheduler; clock: Clock },
    directory: string,
    settings: { segmentBytes: number; dsync: boolean },
    events: SegmentPoolEvents,
  ) {
    this.#disk = environment.disk;
    this.#scheduler = environment.scheduler;
    this.#clock = environment.clock;
    this.#directory = directory;
    this.#segmentBytes = settings.segmentBytes;
    this.#dsync = settings.dsync;
    this.#events = events;
    this.#zeros = Buffer.alloc(Math.min(PREALLOCATE_CHUNK_BYTES, settings.segmentBytes));
  }

  get readyCount(): number {
    return this.#ready.length;
  }

  /** True if the next spare is fully preallocated. */
  get isNextPreallocated(): boolean {
    return this.#ready[0]?.filledBytes === this.#segmentBytes;
  }

  /** The size of the files that are spares or will become spares. */
  get spareBytes(): number {
    let bytes = this.#returned.length * this.#segmentBytes;
    for (const { filledBytes } of this.#ready) bytes += filledBytes;
    return this.#preparing === null ? bytes : bytes + this.#preparedBytes;
  }

  /** Records that a file of the WAL has grown. */
  onAllocated(bytes: number): void {
    this.freeBytes = Math.max(0, this.freeBytes - bytes);
  }

  /** Records an existing file name, so that later files get higher numbers. */
  registerName(name: string): void {
    this.#nextId = Math.max(this.#nextId, idOf(name) + 1);
  }

  /** Removes and returns the next spare. If it returns null, call {@link requestSpare}. */
  takeSpare(): SpareFile | null {
    const spare = this.#ready.shift() ?? null;
    if (spare !== null) this.replenish();
    return spare;
  }

  /**
   * Requests a spare as soon as possible, even if not fully preallocated. See `onSpareChanged`.
   *
   * @param bytes The size of the waiting writes, which is all that the disk must have space for.
   */
  requestSpare(bytes: number): void {
    this.#wantedBytes = Math.min(bytes, this.#segmentBytes);
    this.#retry?.cancel();
    this.#retry = null;
    this.#wake?.();
    this.replenish();
  }

  /** Starts preparing spares in the background, until there are enough. */
  replenish(): void {
    if (this.#preparing !== null || this.#closed) return;
    if (this.#returned.length > 0) this.#preparing = this.#reuseOne();
    else if (this.#retry === null && this.#ready.length < SPARE_FILES)
      this.#preparing = this.#createOne();
  }

  /** Creates a file immediately, at startup, when there is no segment to write to. */
  async createFirst(filledBytes: number): Promise<SpareFile> {
    const path = this.#newPath();
    const file = await this.#disk.open(path, { mode: "exclusive", dsync: this.#dsync });
    failpoints.reached?.("pool.first.created");
    await this.#disk.syncDirectory(this.#directory);
    for (let at = 0; at < filledBytes; at += this.#zeros.length) {
      await this.#writeZeros(file, at, Math.min(this.#zeros.length, filledBytes - at));
    }
    if (!this.#dsync) await syncFile(file);
    failpoints.reached?.("pool.first.filled");
    return { path, file, filledBytes };
  }

  /** Accepts a file that is no longer needed, and recycles or removes it. */
  async recycle(path: string): Promise<void> {
    if (this.#closed) return;
    const isKept = this.#ready.length + this.#returned.length < RECYCLED_FILES_MAX;
    if (isKept) this.#returned.push(path);
    // On a full disk, the pool stops until the file that was released for it has arrived here.
    this.replenish();
    if (!isKept) await this.#cleanUp(() => this.#remove(path));
  }

  /** Queues an operation on a used file. If it fails, the WAL stops. */
  run(what: string, path: string, work: () => Promise<void>): void {
    this.#cleanUp(() => this.fileQueue.run(work)).catch((error: unknown) => {
      if (!this.#closed) this.#events.onPoolFailed(what, path, error);
    });
  }

  /** Resolves when the operations that were passed to {@link run} so far have ended. */
  idle(): Promise<void> {
    return (this.#queuedCleanups > 0 ? this.#cleanupQueue : this.fileQueue).idle();
  }

  #cleanUp(work: () => Promise<void>): Promise<void> {
    if (this.#queuedCleanups === 0 && this.#burstCleanups < CLEANUP_BURST_MAX) {
      this.#burstCleanups++;
      return work().finally(() => this.#burstCleanups--);
    }
    this.#queuedCleanups++;
    return this.#cleanupQueue.run(work).finally(() => this.#queuedCleanups--);
  }

  /** Stops preparing files, and closes the spares. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#retry?.cancel();
    this.#wake?.();
    await this.#preparing;
    if (this.#queuedCleanups > 0) await this.#cleanupQueue.idle();
    await this.fileQueue.idle();
    for (const spare of this.#ready.splice(0)) await spare.file.close();
  }

  #newPath(): string {
    const id = String(this.#nextId++).padStart(NAME_DIGITS, "0");
    return `${this.#directory}/${NAME_PREFIX}${id}${NAME_SUFFIX}`;
  }

  #addReady(spare: SpareFile): void {
    failpoints.reached?.("pool.file.ready");
    this.#ready.push(spare);
    this.#wantedBytes = 0;
    if (this.#ready.length >= SPARE_FILES) this.isDiskFull = false;
    this.#events.onSpareChanged();
  }

  async #createOne(): Promise<void> {
    this.#preparedBytes = 0;
    const path = this.#newPath();
    let file: DiskFile | null = null;
    try {
      // Checking first is cheaper than repeatedly filling up the rest of the disk.
      const isShort = (await this.#checkFreeSpace()) < this.#segmentBytes + this.keptBytes;
      if (isShort && this.#events.onDiskFull()) {
        this.#preparing = null;
        return;
      }
      if (isShort && (this.#wantedBytes === 0 || this.#wantedBytes > this.freeBytes)) {
        this.#markDiskFull();
        return;
      }
      file = await this.fileQueue.run(() =>
        this.#disk.open(path, { mode: "exclusive", dsync: this.#dsync }),
      );
      failpoints.reached?.("pool.file.created");
      await this.fileQueue.run(() => this.#disk.syncDirectory(this.#directory));
      failpoints.reached?.("pool.directory.synced");
      const filledBytes = await this.#preallocate(file, 0, isShort ? this.#wantedBytes : 0);
      this.#preparing = null;
      this.isDiskFull = isShort;
      if (this.#closed) await file.close();
      else this.#addReady({ path, file, filledBytes });
    } catch (error) {
      await this.#discardFailed(path, file, error);
      return;
    }
    this.replenish();
  }

  /**
   * Turns a used file into a spare, and preallocates the part that was never written. Its header is
   * zeroed, so that recovery cannot mistake the file for the end of a WAL whose newest segment was
   * lost.
   */
  async #reuseOne(): Promise<void> {
    let path = this.#returned.shift()!;
    this.#preparedBytes = this.#segmentBytes;
    let file: DiskFile | null = null;
    try {
      const opened = await this.fileQueue.run(() =>
        this.#disk.open(path, { mode: "write", dsync: this.#dsync }),
      );
      file = opened;
      failpoints.reached?.("pool.file.reopened");
      const bytes = await this.fileQueue.run(() => opened.size());
      if (!this.#isWorthKeeping(bytes, await this.#checkFreeSpace())) {
        await opened.close();
        await this.#remove(path);
        this.#preparing = null;
      } else {
        await this.fileQueue.run(() => this.#writeZeros(opened, 0, Math.min(bytes, ERASED_BYTES)));
        failpoints.reached?.("pool.file.erased");
        path = await this.#restoreSegmentName(path);
        const filledBytes = await this.#preallocate(opened, bytes);
        this.#preparing = null;
        if (this.#closed) await opened.close();
        else this.#addReady({ path, file: opened, filledBytes });
      }
    } catch (error) {
      await this.#discardFailed(path, file, error);
      return;
    }
    this.replenish();
  }

  /** Renames a retained file to a segment name, and returns its path. */
  async #restoreSegmentName(path: string): Promise<string> {
    if (!path.includes(`/${RETAINED_PREFIX}`)) return path;
    const named = this.#newPath();
    await this.fileQueue.run(() => this.#disk.rename(path, named));
    await this.fileQueue.run(() => this.#disk.syncDirectory(this.#directory));
    return named;
  }

  /** If the space is short, this waits for as many of the queued removals as it needs. */
  async #checkFreeSpace(): Promise<number> {
    for (;;) {
      const mayGrow = this.#queuedCleanups > 0 && !this.#closed;
      const bytes = await this.fileQueue.run(() => this.#disk.freeBytes(this.#directory));
      if (mayGrow && bytes < this.#segmentBytes + this.keptBytes) continue;
      this.freeBytes = bytes;
      return bytes;
    }
  }

  /**
   * Returns whether to recycle a used file. It is removed if it is too large or disk space is
   * short.
   */
  #isWorthKeeping(bytes: number, freeBytes: number): boolean {
    const missingBytes = this.#segmentBytes - bytes;
    const isForLater = this.#ready.length >= SPARE_FILES;
    const neededBytes = isForLater ? RECYCLED_FILES_MAX * this.#segmentBytes : missingBytes;
    const keptBytes = this.#ready.length > 0 ? this.keptBytes : 0;
    return missingBytes >= 0 && freeBytes >= neededBytes + keptBytes;
  }

  async #remove(path: string): Promise<void> {
    try {
      await this.fileQueue.run(() => this.#disk.remove(path));
      failpoints.reached?.("pool.file.removed");
      await this.fileQueue.run(() => this.#disk.syncDirectory(this.#directory));
    } catch (error) {
      if (!this.#closed) this.#events.onPoolFailed("remove", path, error);
    }
  }

  /**
   * Writes zeros until the file has its full size, or `bytesMin` if it is needed urgently. Returns
   * its length.
   */
  async #preallocate(file: DiskFile, from: number, bytesMin = 0): Promise<number> {
    let at = from;
    while (!this.#closed) {
      const end = this.#wantedBytes > 0 && this.#ready.length === 0 ? bytesMin : this.#segmentBytes;
      if (at >= end) break;
      const length = Math.min(this.#zeros.length, end - at);
      const begin = at;
      const beganMs = this.#clock.monotonicMs();
      const { writtenBytes } = this;
      await this.fileQueue.run(() => this.#writeZeros(file, begin, length));
      at += length;
      this.#preparedBytes = at;
      this.onAllocated(length);
      failpoints.reached?.("pool.zeros.written");
      // Pause as long as the write took, to leave half of the disk time to other writes.
      const tookMs = this.#clock.monotonicMs() - beganMs;
      await this.#pause(tookMs);
      if (at >= end) continue;
      for (let pauses = 1; pauses < PREALLOCATE_PAUSES_MAX; pauses++) {
        const walBytes = this.writtenBytes - writtenBytes;
        if (walBytes === 0 || walBytes * PREALLOCATE_LEAD >= length) break;
        await this.#pause(tookMs);
      }
    }
    if (!this.#dsync) await this.fileQueue.run(() => syncFile(file));
    return at;
  }

  #pause(ms: number): Promise<void> {
    if (this.#wantedBytes > 0 || this.#closed) return Promise.resolve();
    return new Promise((resolve) => {
      this.#wake = resolve;
      this.#scheduler.after(ms, resolve);
    });
  }

  #writeZeros(file: DiskFile, from: number, length: number): Promise<void> {
    return writeAll(file, this.#zeros.subarray(0, length), from);
  }

  async #discardFailed(path: string, file: DiskFile | null, error: unknown): Promise<void> {
    try {
      await file?.close();
      if (file !== null) await this.fileQueue.run(() => this.#disk.remove(path));
    } catch (failure) {
      this.#preparing = null;
      this.#events.onPoolFailed("remove", path, failure);
      return;
    }
    if (isNoSpace(error)) {
      this.#markDiskFull();
      return;
    }
    this.#preparing = null;
    if (!this.#closed) this.#events.onPoolFailed("make", path, error);
  }

  /** Records that the disk is full, and schedules a retry. */
  #markDiskFull(): void {
    this.#preparing = null;
    if (this.#closed) return;
    failpoints.reached?.("pool.starved");
    this.isDiskFull = true;
    this.#retry = this.#scheduler.after(RETRY_MS, () => {
      this.#retry = null;
      this.replenish();
    });
    this.#events.onSpareChanged();
  }
}

/** Returns whether `error` means that the disk or a quota is full. */
export function isNoSpace(error: unknown): boolean {
  const code = codeOf(error);
  return code === "ENOSPC" || code === "EDQUOT";
}
