// Implements `Disk` on Node's file system API. Files and directories are created readable only by
// their owner.
import { performance } from "node:perf_hooks";
import * as fs from "node:fs";
import * as path from "node:path";
import { codeOf, DbError } from "../../base/errors.ts";
import type { LogMessage } from "../../base/log-messages.ts";
import type { Disk, DiskDone, DiskFile, DiskLock, OpenOptions, ThreadPool } from "../disk.ts";
import { DiskPace, READ_LIMITS } from "../disk-pace.ts";
import { markBlockingCall } from "./blocking-calls.ts";
import { lacksDescriptors, withDescriptor } from "./descriptors.ts";
import { freeBytesOf } from "./file-systems.ts";
import { lockDirectory } from "./node-lock.ts";
import { hasWeakSync, isNodeJs, rejectOlderRuntime } from "./runtime.ts";
import { SharedPool } from "./shared-pool.ts";
import { syncWindowsDirectory, whenUnused } from "./windows-files.ts";

const isWindows = process.platform === "win32";
const DIRECTORY_MODE = 0o700;
const FILE_MODE = 0o600;
/**
 * 0 where `O_DSYNC` is unusable. On macOS, it does not flush the drive (`fdatasync` does, as
 * F_FULLFSYNC, except under Bun). Windows lacks it, and other runtimes may not pass it on.
 */
const DSYNC_FLAG =
  isWindows || process.platform === "darwin" || !isNodeJs ? 0 : (fs.constants.O_DSYNC ?? 0);
const retried: <T>(call: () => Promise<T>) => Promise<T> = isWindows
  ? whenUnused
  : (call) => call();

let readBytes = 0;
const readPace = new DiskPace(READ_LIMITS);

/** Returns the number of bytes that this process has read through `NodeDisk` files. */
export function bytesRead(): number {
  return readBytes;
}

/** The node that keeps its data on a disk. */
interface DiskOwner {
  /** Whether the node runs in the process of an application. */
  readonly isEmbedded: boolean;
  report(level: "warn", message: LogMessage, fields: Readonly<Record<string, string>>): void;
}

/** The host's file system. Asynchronous calls run in libuv's thread pool. */
export class NodeDisk implements Disk {
  readonly sharedPool: ThreadPool | undefined;
  readonly #onWait: () => void;

  /** @param onWait Called when a call has to wait for a free file descriptor. */
  constructor(onWait: () => void = () => {}, owner?: DiskOwner) {
    rejectOlderRuntime();
    const onFailed = (error: unknown): void =>
      owner?.report("warn", "disk probe failed", { error: String(error) });
    this.sharedPool = owner?.isEmbedded === true ? new SharedPool(onFailed) : undefined;
    this.#onWait = onWait;
  }

  get lacksDescriptors(): boolean {
    return lacksDescriptors();
  }

  async open(file: string, options: OpenOptions): Promise<DiskFile> {
    const dsync = options.dsync === true;
    const flags = flagsOf(options.mode) | (dsync ? DSYNC_FLAG : 0);
    const fd = await withDescriptor(() => retried(() => openFd(file, flags)), this.#onWait);
    return dsync && DSYNC_FLAG === 0 ? new SyncingFile(file, fd) : new NodeFile(file, fd);
  }

  async makeDirectory(directory: string): Promise<void> {
    try {
      // Callers find the parents of a path only at forward slashes.
      await fs.promises.mkdir(directory, { recursive: isWindows, mode: DIRECTORY_MODE });
    } catch (error) {
      const exists =
        codeOf(error) === "EEXIST" && (await fs.promises.stat(directory)).isDirectory();
      if (!exists) throw error;
    }
  }

  async list(directory: string): Promise<string[]> {
    try {
      const names = await withDescriptor(() => fs.promises.readdir(directory), this.#onWait);
      return names.sort();
    } catch (error) {
      if (codeOf(error) === "ENOENT") return [];
      throw error;
    }
  }

  rename(from: string, to: string): Promise<void> {
    return retried(() => fs.promises.rename(from, to));
  }

  link(existing: string, file: string): Promise<void> {
    return fs.promises.link(existing, file);
  }

  remove(file: string): Promise<void> {
    return retried(() => fs.promises.unlink(file));
  }

  removeDirectory(directory: string): Promise<void> {
    return retried(() => fs.promises.rmdir(directory));
  }

  async syncDirectory(directory: string): Promise<void> {
    if (isWindows) return retried(() => syncWindowsDirectory(directory));
    const open = (): Promise<fs.promises.FileHandle> =>
      fs.promises.open(directory, fs.constants.O_RDONLY);
    const handle = await withDescriptor(open, this.#onWait);
    try {
      await handle.sync();
    } finally {
      await handle.close();
    }
  }

  freeBytes(directory: string): Promise<number> {
    return freeBytesOf(directory);
  }

  /** @throws DbError `BAD_CONFIG` if synced writes may not survive a power failure. */
  requireFullSync(): void {
    if (!hasWeakSync()) return;
    throw new DbError(
      "BAD_CONFIG",
      "Bun on macOS does not flush the drive, so a power failure could lose acknowledged writes. " +
        'Use Node.js, or accept that with --fsync everysec or the option fsync: "everysec"',
    );
  }

  lock(directory: string): Promise<DiskLock> {
    return withDescriptor(() => lockDirectory(path.resolve(directory)), this.#onWait);
  }
}

/** An open file. Completed writes are durable only if it was opened with `O_DSYNC`. */
class NodeFile implements DiskFile {
  readonly path: string;
  protected readonly fd: number;

  constructor(file: string, fd: number) {
    this.path = file;
    this.fd = fd;
  }

  size(): Promise<number> {
    return new Promise((resolve, reject) => {
      fs.fstat(this.fd, (error, stat) => (error === null ? resolve(stat.size) : reject(error)));
    });
  }

  identity(): Promise<string | null> {
    return new Promise((resolve, reject) => {
      fs.fstat(this.fd, { bigint: true }, (error, stat) => {
        if (error !== null) reject(error);
        else resolve(stat.ino === 0n ? null : `${stat.dev}:${stat.ino}`);
      });
    });
  }

  async read(
    target: Uint8Array,
    offset: number,
    length: number,
    position: number,
  ): Promise<number> {
    let done = 0;
    while (done < length) {
      const bytes = await this.#readOnce(target, offset + done, length - done, position + done);
      if (bytes === 0) break;
      done += bytes;
    }
    readBytes += done;
    return done;
  }

  readNow(target: Uint8Array, offset: number, length: number, position: number): number {
    const startMs = performance.now();
    let done = 0;
    markBlockingCall();
    try {
      while (done < length) {
        const bytes = fs.readSync(this.fd, target, offset + done, length - done, position + done);
        if (bytes === 0) break;
        done += bytes;
      }
    } finally {
      markBlockingCall();
    }
    readBytes += done;
    readPace.record(performance.now() - startMs);
    return done;
  }

  readsSoon(): boolean {
    return readPace.shouldBlock();
  }

  write(
    source: Uint8Array,
    offset: number,
    length: number,
    position: number,
    done: DiskDone,
  ): void {
    fs.write(this.fd, source, offset, length, position, done);
  }

  writeNow(source: Uint8Array, offset: number, length: number, position: number): number {
    markBlockingCall();
    try {
      return fs.writeSync(this.fd, source, offset, length, position);
    } finally {
      markBlockingCall();
    }
  }

  sync(done: DiskDone): void {
    fs.fdatasync(this.fd, (error) => done(error, 0));
  }

  truncate(lengthBytes: number): Promise<void> {
    return new Promise((resolve, reject) => {
      fs.ftruncate(this.fd, lengthBytes, (error) => (error === null ? resolve() : reject(error)));
    });
  }

  close(): Promise<void> {
    return new Promise((resolve, reject) => {
      fs.close(this.fd, (error) => (error ? reject(error) : resolve()));
    });
  }

  #readOnce(target: Uint8Array, offset: number, length: number, position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      fs.read(this.fd, target, offset, length, position, (error, bytes) =>
        error === null ? resolve(bytes) : reject(error),
      );
    });
  }
}

/** Emulates `O_DSYNC` with a sync after each write, on systems that lack it. */
class SyncingFile extends NodeFile {
  override write(
    source: Uint8Array,
    offset: number,
    length: number,
    position: number,
    done: DiskDone,
  ): void {
    super.write(source, offset, length, position, (error, bytes) => {
      if (error !== null) done(error, bytes);
      else this.sync((failure) => done(failure, bytes));
    });
  }

  override writeNow(source: Uint8Array, offset: number, length: number, position: number): number {
    const bytes = super.writeNow(source, offset, length, position);
    markBlockingCall();
    try {
      fs.fdatasyncSync(this.fd);
    } finally {
      markBlockingCall();
    }
    return bytes;
  }
}

function flagsOf(mode: OpenOptions["mode"]): number {
  const { O_RDONLY, O_RDWR, O_CREAT, O_EXCL } = fs.constants;
  switch (mode) {
    case "read":
      return O_RDONLY;
    case "write":
      return O_RDWR;
    case "create":
      return O_RDWR | O_CREAT;
    case "exclusive":
      return O_RDWR | O_CREAT | O_EXCL;
  }
}

function openFd(file: string, flags: number): Promise<number> {
  return new Promise((resolve, reject) => {
    fs.open(file, flags, FILE_MODE, (error, fd) => (error === null ? resolve(fd) : reject(error)));
  });
}
