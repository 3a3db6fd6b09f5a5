// The injectable file system interface. Calls on hot paths take callbacks, and the others return
// promises.

/**
 * Called when a write or sync has completed. `error` is null on success. `bytes` is the number of
 * bytes written, or 0 for a sync.
 */
export type DiskDone = (error: Error | null, bytes: number) => void;

/** The options of {@link Disk.open}. */
export interface OpenOptions {
  /**
   * - `read`: opens an existing file read-only.
   * - `write`: opens an existing file for reading and writing.
   * - `create`: like `write`, but creates the file if it is missing.
   * - `exclusive`: creates the file, and fails if it exists.
   */
  readonly mode: "read" | "write" | "create" | "exclusive";
  /** If true, a write completes only after its data is durable (`O_DSYNC`). */
  readonly dsync?: boolean;
}

/** An open file. Positions and lengths are in bytes. */
export interface DiskFile {
  readonly path: string;
  size(): Promise<number>;
  /**
   * Returns a text that all hard links to this file share, and that no other file has while this
   * one exists. Null if the file system cannot tell.
   */
  identity(): Promise<string | null>;
  /**
   * Reads into `target[offset, offset + length)`. Resolves to the number of bytes read, which is
   * less than `length` only at the end of the file.
   */
  read(target: Uint8Array, offset: number, length: number, position: number): Promise<number>;
  /** The blocking form of `read`, for a caller that cannot continue without the data. */
  readNow(target: Uint8Array, offset: number, length: number, position: number): number;
  /** Whether `readNow` is likely to be fast, based on recent reads. Call this once per read. */
  readsSoon(): boolean;
  /**
   * Writes `source[offset, offset + length)`, which must not change until `done` is called. `done`
   * may report a short write.
   */
  write(source: Uint8Array, offset: number, length: number, position: number, done: DiskDone): void;
  /**
   * The blocking form of `write`, for a caller that has no other work to do. Returns the number of
   * bytes written, which may be less than `length`, or throws the system's error. Absent if the
   * implementation has no blocking writes.
   */
  writeNow?(source: Uint8Array, offset: number, length: number, position: number): number;
  /** Makes all completed writes durable (`fdatasync`). */
  sync(done: DiskDone): void;
  truncate(lengthBytes: number): Promise<void>;
  close(): Promise<void>;
}

/**
 * An exclusive lock on a directory. It is released when the process exits, even if the process is
 * killed.
 */
export interface DiskLock {
  release(): Promise<void>;
}

/** The threads that run a disk's asynchronous calls, and also the tasks of an application. */
export interface ThreadPool {
  /** Whether tasks wait for a thread, although the disk is known to respond. */
  readonly isBusy: boolean;
  /**
   * Calls `done` once all earlier calls have got a thread. This updates `isBusy`, for which the
   * disk of `directory` is tested. Only one such wait may be in progress.
   */
  whenStarted(directory: string, done: () => void): void;
}

/**
 * A file system. Errors carry the system's `code`, such as `ENOENT`, `ENOSPC` or `EIO`. Running out
 * of file descriptors is not an error: calls wait until one is free.
 */
export interface Disk {
  /** Whether a call has recently had to wait for a file descriptor. */
  readonly lacksDescriptors?: boolean;
  /** Present if the calls share their threads with an application. */
  readonly sharedPool?: ThreadPool | undefined;
  open(path: string, options: OpenOptions): Promise<DiskFile>;
  /**
   * Creates one directory that only its owner can read, unless it already exists. The directory is
   * durable only after its parent is synced. See `makeDirectories`.
   */
  makeDirectory(path: string): Promise<void>;
  /**
   * Returns the names in a directory, sorted by code unit, or an empty list if it does not exist.
   */
  list(path: string): Promise<string[]>;
  rename(from: string, to: string): Promise<void>;
  /**
   * Gives a file a second name (a hard link), which is durable once its directory is synced. Fails
   * if that name exists, or if the file system cannot link the file.
   */
  link(existing: string, path: string): Promise<void>;
  remove(path: string): Promise<void>;
  /** Removes a directory. Fails with `ENOTEMPTY` if it is not empty. */
  removeDirectory(path: string): Promise<void>;
  /** Makes the creation, renaming and removal of a directory's entries durable. */
  syncDirectory(path: string): Promise<void>;
  /** Returns the free space of the file system that contains `path`. */
  freeBytes(path: string): Promise<number>;
  /** Locks a directory for this process. Rejects with the code `EBUSY` if it is already locked. */
  lock(directory: string): Promise<DiskLock>;
}
