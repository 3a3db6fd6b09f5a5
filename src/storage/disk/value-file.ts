// One file of a value log: its state, and the verified reading of its entries.
import type { Buffer } from "node:buffer";
import { DbError } from "../../base/errors.ts";
import { InvariantError } from "../../base/invariant.ts";
import type { DiskFile, Disk } from "../../platform/disk.ts";
import { isEntryValid } from "./value-log.ts";
import type { ValueLogUsage } from "./value-log-usage.ts";

/** The state of one value log file. */
export interface ValueFile {
  readonly number: number;
  readonly file: DiskFile;
  /** The size of the file including reservations, which is the offset of the next entry. */
  bytes: number;
  /** Whether the file has writes that are not synced. */
  isDirty: boolean;
  /** The number of writes in flight. No record refers to their entries yet. */
  writing: number;
  /** The bytes that are reserved but not written yet. */
  unwrittenBytes: number;
  /** The length of the prefix of the file that will never change again. */
  settledBytes: number;
  /** The number of readers of the whole file, such as backups, that prevent its deletion. */
  holders: number;
  /** Equal for the links that several shards have to one file. */
  readonly identity: string;
  /** Whether the file may predate a split, so that other shards may have or have had data in it. */
  isInherited: boolean;
  /** False if the file is known to contain only images of leaves. */
  mayHaveValues: boolean;
}

/** The totals of a value log, which change when a file is linked or deleted. */
export interface ValueLogTotals {
  readonly directory: string;
  diskBytes: number;
  inheritedBytes: number;
  onGrowth(bytes: number): void;
  usedBytesOf(number: number): number;
}

/** The open files of a value log, which `ValueFiles` shows only to its own parts. */
export interface ValueFileTable {
  readonly disk: Disk;
  readonly files: Map<number, ValueFile>;
  readonly users: ReadonlySet<ValueLogUsage>;
  readonly inFlight: ReadonlySet<Promise<unknown>>;
  isCurrent(file: ValueFile): boolean;
  lastNumber(): number;
  track<T>(begin: () => Promise<T>): Promise<T>;
}

/** Records that `length` reserved bytes of a file have been written or canceled. */
export function settle(file: ValueFile, length: number): void {
  file.unwrittenBytes -= length;
  if (file.unwrittenBytes === 0) file.settledBytes = file.bytes;
}

/** Synchronously writes an entry to its reserved space, and returns whether that succeeded. */
export function writeEntryNow(target: ValueFile, entry: Uint8Array, offset: number): boolean {
  target.isDirty = true;
  try {
    if (target.file.writeNow?.(entry, 0, entry.length, offset) !== entry.length) return false;
  } catch (error) {
    if (error instanceof InvariantError) throw error;
    // The data stays in memory. The cache tries to offload it next, and reports the disk's error.
    return false;
  }
  settle(target, entry.length);
  return true;
}

/** Synchronously fills `entry` from a file, and verifies it. */
export function readEntry(file: DiskFile, entry: Buffer, offset: number): Buffer {
  return checked(entry, readInto(file, entry, offset), file, offset);
}

/** Synchronously reads into `entry`, and returns the number of bytes read. */
export function readInto(file: DiskFile, entry: Buffer, offset: number): number {
  try {
    return file.readNow(entry, 0, entry.length, offset);
  } catch (error) {
    throw corruptEntryError(file, offset, entry.length, error);
  }
}

/** Returns an entry of which `read` bytes were read, or throws if it is corrupt. */
export function checked(entry: Buffer, read: number, file: DiskFile, offset: number): Buffer {
  if (read === entry.length && isEntryValid(entry, 0, entry.length)) return entry;
  throw corruptEntryError(file, offset, entry.length, undefined);
}

/** Returns the error for an entry that is corrupt or, if there is a `cause`, unreadable. */
export function corruptEntryError(
  { path }: DiskFile,
  offset: number,
  length: number,
  cause: unknown,
): DbError {
  const text = cause === undefined ? "is corrupt" : "cannot be read";
  const details = { file: path, offset, length };
  return new DbError(
    "VALUE_CORRUPT",
    `a value in ${path} ${text} at offset ${offset}`,
    details,
    cause,
  );
}

/** Returns the error for a log that needs a new file and has none. */
export function cannotCreateFile(cause: unknown): Error {
  return new Error(`cannot create a new value log file: ${String(cause)}`, { cause });
}

/** Returns the state of a file that has just been opened. */
export async function logFileOf(number: number, file: DiskFile, bytes: number): Promise<ValueFile> {
  const idle = { isDirty: false, writing: 0, unwrittenBytes: 0, holders: 0, isInherited: false };
  const identity = `${number}:${(await file.identity()) ?? file.path}`;
  return { number, file, identity, bytes, settledBytes: bytes, mayHaveValues: bytes > 0, ...idle };
}

/** Returns the name of a value log file within its directory. */
export function valueFileNameOf(number: number): string {
  return `${String(number).padStart(10, "0")}.values`;
}
