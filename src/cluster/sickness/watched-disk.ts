// Wraps the disk of a node, so that every read, write and sync is measured, and so that other
// files cannot take the space that the write-ahead log (WAL) needs.
import { KIB } from "../../base/limits/limit.ts";
import { limits } from "../../base/limits/limits.ts";
import type { Clock, Scheduler } from "../../platform/clock.ts";
import type {
  Disk,
  DiskDone,
  DiskFile,
  DiskLock,
  OpenOptions,
  ThreadPool,
} from "../../platform/disk.ts";
import { DiskMeter } from "./disk-meter.ts";

/** The distance between two probing reads, so that they usually miss the page cache. */
const PROBE_STRIDE_BYTES = 1_000_003;
/** A file may always grow to this size, so that the node can store its metadata. */
const METADATA_BYTES = 4096;
/** While the thread pool is busy, WAL writes up to this size block instead of waiting for it. */
const BYPASS_BYTES_MAX = 1024 * KIB;

/** Deletions are not measured, because their size is unknown. */
export class WatchedDisk implements Disk {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly wal: DiskMeter;
  readonly reads: DiskMeter;
  /** The writes to snapshots, the value log and all other files. */
  readonly files: DiskMeter;
  /** The total time for which blocking calls have held up the event loop. */
  blockedMs = 0;
  /** Whether an application occupies the thread pool, while the disk responds. */
  isPoolBusy = false;
  /** How long the WAL has been waiting for that pool, or 0. */
  walQueuedMs = 0;
  /** The open file that was read last. */
  lastRead: { probe(): Promise<unknown> } | null = null;
  /** Decides whether a file outside of the WAL may grow. If not, the write fails with `ENOSPC`. */
  mayGrow: (bytes: number) => boolean = () => true;
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #walPrefix: string;
  #waitsForPool = false;

  constructor(disk: Disk, clock: Clock, scheduler: Scheduler, directory: string) {
    this.scheduler = scheduler;
    this.#disk = disk;
    this.clock = clock;
    this.#directory = directory;
    this.#walPrefix = `${directory}/log/`;
    this.wal = new DiskMeter(clock);
    this.reads = new DiskMeter(clock);
    this.files = new DiskMeter(clock);
  }

  /** How long a call has not returned, or 0 if that is too short to be a stall. */
  get stalledMs(): number {
    const { wal, reads, files } = this;
    const urgentMs = Math.max(wal.overdueMs, Math.min(reads.overdueMs, reads.silentMs));
    const longestMs = Math.max(wal.overdueMs, reads.overdueMs, files.overdueMs);
    return urgentMs >= limits.diskStallMs || longestMs >= limits.backgroundStallMs ? longestMs : 0;
  }

  tick(elapsedMs: number): void {
    if (this.#disk.sharedPool !== undefined) this.#watchPool(this.#disk.sharedPool, elapsedMs);
    this.wal.tick(elapsedMs);
    this.reads.tick(elapsedMs);
    this.files.tick(this.#disk.lacksDescriptors === true ? 0 : elapsedMs);
  }

  /** The time for which a call waits for a thread says nothing about the disk. */
  #watchPool(pool: ThreadPool, elapsedMs: number): void {
    const meters = [this.wal, this.reads, this.files];
    this.isPoolBusy = pool.isBusy;
    const [isWalQueued] = this.isPoolBusy ? meters.map((meter) => meter.excuseQueued()) : [];
    this.walQueuedMs = isWalQueued === true ? this.walQueuedMs + elapsedMs : 0;
    if (this.#waitsForPool || (!this.isPoolBusy && meters.every(({ isIdle }) => isIdle))) return;
    const markers = meters.map((meter) => meter.startMarker());
    this.#waitsForPool = true;
    pool.whenStarted(this.#directory, () => {
      this.#waitsForPool = false;
      for (const mark of markers) mark();
    });
  }

  async open(path: string, options: OpenOptions): Promise<DiskFile> {
    const file = await this.files.track(this.#disk.open(path, options));
    return new WatchedFile(file, this, this.#writesOf(path), options.dsync === true);
  }

  #writesOf(path: string): DiskMeter {
    return path.startsWith(this.#walPrefix) ? this.wal : this.files;
  }

  makeDirectory(path: string): Promise<void> {
    return this.files.track(this.#disk.makeDirectory(path));
  }

  list(path: string): Promise<string[]> {
    return this.files.track(this.#disk.list(path));
  }

  rename(from: string, to: string): Promise<void> {
    return this.#writesOf(to).track(this.#disk.rename(from, to));
  }

  link(existing: string, path: string): Promise<void> {
    return this.files.track(this.#disk.link(existing, path));
  }

  remove(path: string): Promise<void> {
    return this.#disk.remove(path);
  }

  removeDirectory(path: string): Promise<void> {
    return this.#disk.removeDirectory(path);
  }

  syncDirectory(path: string): Promise<void> {
    return this.files.track(this.#disk.syncDirectory(path));
  }

  freeBytes(path: string): Promise<number> {
    return this.#disk.freeBytes(path);
  }

  lock(directory: string): Promise<DiskLock> {
    return this.#disk.lock(directory);
  }
}

class WatchedFile implements DiskFile {
  readonly writeNow?: NonNullable<DiskFile["writeNow"]>;
  readonly #file: DiskFile;
  readonly #disk: WatchedDisk;
  readonly #writes: DiskMeter;
  readonly #isDurable: boolean;
  #unsyncedBytes = 0;
  #writeEnd = 0;
  #readEnd = 1;
  #probedAt = 0;
  #probe: Promise<unknown> | null = null;

  constructor(file: DiskFile, disk: WatchedDisk, writes: DiskMeter, isDurable: boolean) {
    this.#file = file;
    this.#disk = disk;
    this.#writes = writes;
    this.#isDurable = isDurable;
    if (file.writeNow === undefined) return;
    this.writeNow = (source, offset, length, position) => {
      const startMs = disk.clock.monotonicMs();
      const written = file.writeNow!(source, offset, length, position);
      if (!isDurable) this.#unsyncedBytes += length;
      this.#recordBlocking(writes, startMs, length);
      return written;
    };
  }

  get path(): string {
    return this.#file.path;
  }

  size(): Promise<number> {
    return this.#file.size();
  }

  identity(): Promise<string | null> {
    return this.#file.identity();
  }

  read(target: Uint8Array, offset: number, length: number, position: number): Promise<number> {
    this.#noteRead(position + length);
    return this.#disk.reads.track(this.#file.read(target, offset, length, position), length);
  }

  readNow(target: Uint8Array, offset: number, length: number, position: number): number {
    this.#noteRead(position + length);
    const startMs = this.#disk.clock.monotonicMs();
    const bytes = this.#file.readNow(target, offset, length, position);
    this.#recordBlocking(this.#disk.reads, startMs, length);
    return bytes;
  }

  readsSoon(): boolean {
    return this.#file.readsSoon();
  }

  /** Reads one byte, only to measure the disk. */
  probe(): Promise<unknown> {
    this.#probedAt = (this.#probedAt + PROBE_STRIDE_BYTES) % this.#readEnd;
    this.#probe ??= this.read(new Uint8Array(1), 0, 1, this.#probedAt).finally(() => {
      this.#probe = null;
    });
    return this.#probe;
  }

  write(
    source: Uint8Array,
    offset: number,
    length: number,
    position: number,
    done: DiskDone,
  ): void {
    const growthBytes = Math.min(length, position + length - this.#writeEnd);
    if (
      this.#writes === this.#disk.files &&
      growthBytes > 0 &&
      position + length > METADATA_BYTES
    ) {
      if (!this.#disk.mayGrow(growthBytes)) {
        const error = new Error("ENOSPC: the write-ahead log needs the remaining disk space");
        this.#disk.scheduler.soon(() => done(Object.assign(error, { code: "ENOSPC" }), 0));
        return;
      }
      this.#writeEnd = position + length;
    }
    if (this.#disk.isPoolBusy && this.#mayBypassPool(length)) {
      let [failure, written]: Parameters<DiskDone> = [null, 0];
      try {
        written = this.writeNow!(source, offset, length, position);
      } catch (error) {
        failure = error as Error;
      }
      this.#disk.scheduler.soon(() => done(failure, written));
      return;
    }
    if (!this.#isDurable) this.#unsyncedBytes += length;
    this.#file.write(source, offset, length, position, this.#measured(length, done));
  }

  #mayBypassPool(length: number): boolean {
    const isWal = this.#writes === this.#disk.wal;
    return isWal && length <= BYPASS_BYTES_MAX && this.writeNow !== undefined;
  }

  sync(done: DiskDone): void {
    const bytes = this.#unsyncedBytes;
    this.#unsyncedBytes = 0;
    this.#file.sync(this.#measured(bytes, done));
  }

  truncate(lengthBytes: number): Promise<void> {
    this.#writeEnd = Math.min(this.#writeEnd, lengthBytes);
    return this.#file.truncate(lengthBytes);
  }

  close(): Promise<void> {
    if (this.#disk.lastRead === this) this.#disk.lastRead = null;
    const close = (): Promise<void> => this.#file.close();
    return this.#probe === null ? close() : this.#probe.then(close, close);
  }

  #noteRead(end: number): void {
    this.#disk.lastRead = this;
    if (end > this.#readEnd) this.#readEnd = end;
  }

  #recordBlocking(meter: DiskMeter, startMs: number, bytes: number): void {
    const ms = this.#disk.clock.monotonicMs() - startMs;
    this.#disk.blockedMs += ms;
    meter.record(ms, bytes);
  }

  #measured(bytes: number, done: DiskDone): DiskDone {
    const call = this.#writes.begin(bytes);
    return (error, written) => {
      this.#writes.end(call);
      done(error, written);
    };
  }
}
