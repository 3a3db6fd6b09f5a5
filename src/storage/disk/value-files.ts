// The value log of one shard on disk: append-only files that are deleted once nothing in them is
// referenced. The files have no index, because records store the locations. A snapshot is durable
// only if the entries that it refers to are.
import { strict } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { Buffer } from "node:buffer";
import type { Compression } from "../../base/compression.ts";
import { DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Disk } from "../../platform/disk.ts";
import { makeDirectories, syncFile, writeAll } from "../../platform/disk-file.ts";
import {
  cannotCreateFile,
  checked,
  corruptEntryError,
  logFileOf,
  readEntry,
  readInto,
  settle,
  type ValueFile,
  writeEntryNow,
  valueFileNameOf,
  type ValueFileTable,
} from "./value-file.ts";
import { gatherEntries } from "./gather-entries.ts";
import type { ValueLogUsage } from "./value-log-usage.ts";
import { EntryGroup, type EntryLocation, type ValueLog } from "./value-log.ts";
import { ValueFileDeletion } from "./value-file-deletion.ts";
import { SPLIT_NUMBER_GAP, ValueFileSharing } from "./value-file-sharing.ts";

/** A new file is started when a current one exceeds 1/`FILES_WANTED` of the total size. */
const FILES_WANTED = 64;
/** Longer entries get their own buffer, and are not read by `readIfFast`. */
const SHORT_BYTES_MAX = 64 * 1024;
const NAME = /^(\d{10})\.values$/;

/** The services on which the value log files depend. */
export interface ValueFilesEnvironment {
  readonly disk: Disk;
  readonly clock: Clock;
  /** Called if the node cannot continue safely. */
  readonly onFatal: (error: Error) => void;
}

export class ValueFiles implements ValueLog {
  readonly directory: string;
  compression: Compression = "no";
  allowsPages: () => boolean = () => true;
  /** The total size of all files, including those that other shards have links to. */
  diskBytes = 0;
  /** The part of `diskBytes` that is in inherited files. */
  inheritedBytes = 0;
  /** Called with each change of the disk space used, which is negative when space is released. */
  onGrowth: (bytes: number) => void = () => {};
  readonly sharing: ValueFileSharing;
  readonly deletion: ValueFileDeletion;
  readonly #disk: Disk;
  readonly #onFatal: (error: Error) => void;
  /** The minimum size that a file reaches before the next one is started. */
  readonly #fileBytesMin: number;
  readonly #files = new Map<number, ValueFile>();
  /** The keyspaces that refer to entries: the shard's data, and any state that is being loaded. */
  readonly #users = new Set<ValueLogUsage>();
  /** The files that get new entries, by `EntryGroup`. The groups share one until it is full. */
  #current: readonly ValueFile[];
  /** The highest number of a file that has been current. */
  #lastNumber: number;
  /** The next file. It is created in advance, because `reserve` is synchronous. */
  #next: ValueFile | null = null;
  #opening: Promise<void> | null = null;
  /** The error of the last attempt to create a file, or null. */
  #failure: unknown = null;
  readonly #readBuffer = Buffer.allocUnsafeSlow(SHORT_BYTES_MAX);
  /** The file operations in flight. No file is closed before they have ended. */
  readonly #inFlight = new Set<Promise<unknown>>();
  #synced: Promise<void> = Promise.resolve();
  #isClosed = false;

  private constructor(
    disk: Disk,
    onFatal: (error: Error) => void,
    directory: string,
    fileBytesMin: number,
    files: readonly ValueFile[],
    current: ValueFile,
  ) {
    this.#disk = disk;
    this.#onFatal = onFatal;
    this.#fileBytesMin = fileBytesMin;
    this.directory = directory;
    for (const file of files) {
      this.#files.set(file.number, file);
      this.diskBytes += file.bytes;
    }
    this.#current = Object.values(EntryGroup).map(() => current);
    this.#lastNumber = current.number;
    const table: ValueFileTable = {
      disk,
      files: this.#files,
      users: this.#users,
      inFlight: this.#inFlight,
      isCurrent: (file) => this.#current.includes(file),
      lastNumber: () => this.#lastNumber,
      track: (begin) => this.#track(begin),
    };
    this.sharing = new ValueFileSharing(this, table);
    this.deletion = new ValueFileDeletion(this, table);
  }

  /**
   * Opens the existing files, and starts a new one because the last may end in a partial entry.
   *
   * @param sourceDirectory For the empty target of a split, the directory of the source's value
   *   log. The target's existing files are then deleted.
   */
  static async open(
    { disk, clock, onFatal }: ValueFilesEnvironment,
    directory: string,
    fileBytesMin: number,
    sourceDirectory: string | null = null,
  ): Promise<ValueFiles> {
    await makeDirectories(disk, directory);
    if (sourceDirectory !== null) await removeValueFiles(disk, directory);
    const files: ValueFile[] = [];
    for (const name of await disk.list(directory)) {
      const number = Number(NAME.exec(name)?.[1] ?? 0);
      if (number === 0) continue;
      const file = await disk.open(`${directory}/${name}`, { mode: "write" });
      files.push(await logFileOf(number, file, await file.size()));
    }
    let number = numberAfter(files.at(-1)?.number ?? 0, clock);
    if (sourceDirectory !== null) {
      const last = (await disk.list(sourceDirectory)).findLast((name) => NAME.test(name));
      number = numberAfter(Number.parseInt(last ?? "0", 10), clock) + SPLIT_NUMBER_GAP;
    }
    const first = await create(disk, directory, number);
    const all = [...files, first];
    return new ValueFiles(disk, onFatal, directory, fileBytesMin, all, first);
  }

  /** Whether the files are closed, so that nothing can be read. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The total size of the referenced entries. */
  get usedBytes(): number {
    let bytes = 0;
    for (const user of this.#users) bytes += user.bytes;
    return bytes;
  }

  /**
   * The size of the largest file, disregarding one that a single huge value has made much larger.
   */
  get fileBytes(): number {
    let bytes = 0;
    for (const file of this.#files.values()) bytes = Math.max(bytes, file.bytes);
    return Math.max(this.#fileBytesMin, Math.min(bytes, this.diskBytes / 8));
  }

  #grow(file: ValueFile, bytes: number): void {
    file.bytes += bytes;
    this.diskBytes += bytes;
    if (file.isInherited) this.inheritedBytes += bytes;
    this.onGrowth(bytes);
  }

  /**
   * Registers a keyspace, whose referenced entries are retained until {@link removeUser} is called.
   */
  addUser(user: ValueLogUsage): void {
    this.#users.add(user);
  }

  removeUser(user: ValueLogUsage): void {
    this.#users.delete(user);
  }

  readNow({ file: number, offset, length }: EntryLocation, isTransient = false): Buffer {
    const { file } = this.#fileOf(number);
    const reusesBuffer = isTransient && length <= this.#readBuffer.length;
    const entry = reusesBuffer
      ? this.#readBuffer.subarray(0, length)
      : Buffer.allocUnsafeSlow(length);
    return readEntry(file, entry, offset);
  }

  /**
   * Synchronously reads the bytes at a location without verifying them.
   *
   * @throws Like {@link readNow}, if they cannot be read.
   */
  bytesAt({ file: number, offset, length }: EntryLocation): Buffer {
    const { file } = this.#fileOf(number);
    const bytes = Buffer.alloc(length);
    return bytes.subarray(0, readInto(file, bytes, offset));
  }

  readIfFast({ file: number, offset, length }: EntryLocation): Buffer | null {
    const { file } = this.#fileOf(number);
    if (length > this.#readBuffer.length || !file.readsSoon()) return null;
    return readEntry(file, this.#readBuffer.subarray(0, length), offset);
  }

  async read(location: EntryLocation): Promise<Buffer> {
    const { file } = this.#fileOf(location.file);
    const entry = Buffer.allocUnsafeSlow(location.length);
    return checked(entry, await this.readRange(location, entry), file, location.offset);
  }

  async readRange(
    { file: number, offset, length }: EntryLocation,
    to: Uint8Array,
  ): Promise<number> {
    const { file } = this.#fileOf(number);
    return this.#track(() =>
      file.read(to, 0, length, offset).catch((error: unknown) => {
        throw corruptEntryError(file, offset, length, error);
      }),
    );
  }

  async readMany(locations: readonly EntryLocation[]): Promise<(Buffer | null)[]> {
    let bytes = 0;
    const wanted = locations.map(({ file, offset, length }) => {
      return { file, offset, length, at: (bytes += length) - length };
    });
    const target = Buffer.allocUnsafeSlow(bytes);
    const failed = new Set(await gatherEntries(this, wanted, target));
    return wanted.map((each) =>
      failed.has(each) ? null : target.subarray(each.at, each.at + each.length),
    );
  }

  async append(entries: Uint8Array, group?: EntryGroup): Promise<EntryLocation> {
    const location = this.reserve(entries.length, group);
    try {
      await this.write(entries, location);
    } catch (error) {
      this.cancelReservation(location);
      throw error;
    }
    return location;
  }

  appendNow(entry: Uint8Array): EntryLocation | null {
    const { bytes } = this.#current[EntryGroup.values]!;
    if (this.#isClosed || bytes + entry.length >= 2 ** 32) return null;
    const location = this.reserve(entry.length);
    if (writeEntryNow(this.#fileOf(location.file), entry, location.offset)) return location;
    this.cancelReservation(location);
    return null;
  }

  cancelReservation({ file, offset, length }: EntryLocation, isReferenced = false): void {
    const target = this.#files.get(file);
    if (target === undefined) return;
    // Shorten the file if possible, because each retry on a full disk would otherwise leave a gap.
    // The next entry overwrites any part that was written.
    if (!isReferenced && this.#current.includes(target) && target.bytes === offset + length)
      this.#grow(target, -length);
    settle(target, length);
  }

  async write(entries: Uint8Array, { file, offset }: EntryLocation): Promise<void> {
    const target = this.#fileOf(file);
    strict.invariant?.(offset >= target.settledBytes, "the settled part of a file never changes");
    target.writing++;
    try {
      await this.#track(() => writeAll(target.file, entries, offset));
    } finally {
      target.writing--;
      // Set this only now, because a sync that ran during the write need not have covered it.
      target.isDirty = true;
    }
    settle(target, entries.length);
    failpoints.reached?.("values.written");
  }

  reserve(length: number, group: EntryGroup = EntryGroup.values): EntryLocation {
    let target = this.#current[group]!;
    // If the next file is not ready yet, the current one keeps growing.
    if (this.#next !== null && target.bytes >= this.#wantedBytesOf(target)) {
      target = this.#next;
      this.#switchTo(target, (file, each) => each === group || this.#wantedBytesOf(file) === 0);
    }
    // This limit is reached only if no new file can be created.
    if (target.bytes + length >= 2 ** 32) throw cannotCreateFile(this.#failure);
    const location = { file: target.number, offset: target.bytes, length };
    target.unwrittenBytes += length;
    target.mayHaveValues ||= group === EntryGroup.values;
    this.#grow(target, length);
    const wantsNext = this.#next === null && target.bytes * 2 >= this.#wantedBytesOf(target);
    if (wantsNext && !this.#isClosed) this.#opening ??= this.#openNext();
    return location;
  }

  /** Returns the size at which a current file is succeeded by a new one. */
  #wantedBytesOf({ isInherited, holders }: ValueFile): number {
    // New data stays out of inherited files, except while targets borrow each new file too.
    if (isInherited && holders === 0) return 0;
    const bytes = Math.max(this.#fileBytesMin, this.diskBytes / FILES_WANTED);
    return Math.min(bytes, limits.valueFileBytesMax);
  }

  #switchTo(next: ValueFile, isReplaced: (file: ValueFile, group: number) => boolean): void {
    this.#files.set(next.number, next);
    this.#current = this.#current.map((file, group) => (isReplaced(file, group) ? next : file));
    this.#lastNumber = next.number;
    this.#next = null;
  }

  /** Switches from the current files in `numbers` to a new one. Rejects with the disk's error. */
  async rotateAwayFrom(numbers: ReadonlySet<number>): Promise<void> {
    const isReplaced = ({ number }: ValueFile): boolean => numbers.has(number);
    if (!this.#current.some(isReplaced) || this.#isClosed) return;
    // The other group may take the next file first.
    while (this.#next === null) {
      const last = this.#lastNumber;
      await (this.#opening ??= this.#openNext());
      if (!this.#current.some(isReplaced) || this.#isClosed) return;
      if (this.#next === null && this.#lastNumber === last) throw cannotCreateFile(this.#failure);
    }
    this.#switchTo(this.#next, isReplaced);
  }

  async #openNext(): Promise<void> {
    try {
      this.#next = await create(this.#disk, this.directory, this.#lastNumber + 1);
      this.#failure = null;
    } catch (error) {
      this.#failure = error;
    }
    this.#opening = null;
  }

  #fileOf(number: number): ValueFile {
    const found = this.#files.get(number) ?? this.sharing.borrowed.get(number);
    if (found !== undefined) return found;
    const name = `${this.directory}/${valueFileNameOf(number)}`;
    throw new DbError("VALUE_CORRUPT", `the value log file ${name} is missing`, { file: name });
  }

  /** Runs a file operation, and keeps the files open until it has ended. */
  async #track<T>(begin: () => Promise<T>): Promise<T> {
    if (this.#isClosed) throw new DbError("CLOSED", "this node has shut down");
    const work = begin();
    this.#inFlight.add(work);
    try {
      return await work;
    } finally {
      this.#inFlight.delete(work);
    }
  }

  /**
   * Makes all entries written so far durable.
   *
   * @throws The disk's error, after calling `onFatal`. The operating system may have dropped the
   *   dirty pages, and a second sync would not reveal that. The Raft log still has all changes
   *   since the last snapshot.
   */
  sync(): Promise<void> {
    // Syncs run one at a time, because a file counts as clean once its sync has started.
    return (this.#synced = this.#synced.then(() => this.#sync()));
  }

  async #sync(): Promise<void> {
    try {
      for (const each of [...this.#files.values()]) {
        // A file may have been deleted and closed while an earlier one was being synced.
        if (!each.isDirty || this.#files.get(each.number) !== each) continue;
        each.isDirty = false;
        await this.#track(() => syncFile(each.file));
      }
      failpoints.reached?.("values.synced");
      await this.#track(() => this.#disk.syncDirectory(this.directory));
    } catch (error) {
      const { directory } = this;
      const text = `cannot sync the value log in ${directory}`;
      if (!this.#isClosed) this.#onFatal(new DbError("VALUES_FAILED", text, { directory }, error));
      throw error;
    }
  }

  /** Returns the referenced bytes of a file. */
  usedBytesOf(number: number): number {
    let bytes = 0;
    for (const user of this.#users) bytes += user.bytesIn(number);
    return bytes;
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#opening;
    await this.sharing.returnBorrowed();
    const files = [...this.#files.values(), ...(this.#next === null ? [] : [this.#next])];
    await Promise.all(files.map(({ file }) => file.close()));
  }

  /** Closes and deletes all files, even if they are referenced. */
  async clear(): Promise<void> {
    await this.close();
    await removeValueFiles(this.#disk, this.directory);
  }
}

/** Durably deletes the value log files in a directory, which need not exist. */
export async function removeValueFiles(disk: Disk, directory: string): Promise<void> {
  const names = (await disk.list(directory)).filter((name) => NAME.test(name));
  for (const name of names) await disk.remove(`${directory}/${name}`);
  if (names.length > 0) await disk.syncDirectory(directory);
}

/**
 * Returns a file number based on the time. If it were just the next number and the newest files
 * were lost, new files would reuse their names, and records would point at unrelated data.
 */
function numberAfter(last: number, clock: Clock): number {
  return Math.max(last + 1, Math.floor(clock.wallMs() / 1000));
}

async function create(disk: Disk, directory: string, number: number): Promise<ValueFile> {
  const file = await disk.open(`${directory}/${valueFileNameOf(number)}`, { mode: "create" });
  await file.truncate(0);
  return logFileOf(number, file, 0);
}
