// Manages the snapshot files of one shard: writes them in the background, finds and reads them at
// startup, and deletes old ones.
import { DbError } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { yieldToLoop, type Scheduler, sleep } from "../../platform/clock.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import { makeDirectories, syncFile, writeAll } from "../../platform/disk-file.ts";
import { readAhead } from "../../platform/read-ahead.ts";
import { DeltaEncoder } from "./delta-encoder.ts";
import {
  BASE_NAME,
  DeltaFile,
  deltaHead,
  emptyDelta,
  openBase,
  type SnapshotBytes,
} from "./delta-file.ts";
import { isDelta } from "./snapshot-file.ts";
import type { SnapshotPace } from "./snapshot-pace.ts";
import { newChunkBuffer, type ReplicaSnapshotStream } from "./snapshot-stream.ts";

const READ_BYTES = 1024 * 1024;
/** The start of a delta that includes the name of its base. */
const HEAD_BYTES = 128;
/** The interval at which a paused snapshot checks whether it may continue. */
const PAUSE_MS = 1;

const NAME = /^(\d{16})-(\d{16})\.snap$/;

/** A complete snapshot file. */
export interface SnapshotFile {
  readonly path: string;
  readonly index: number;
  readonly term: number;
  /** The full size, even of a delta, or 0 if the file was only found in the directory. */
  readonly bytes: number;
  /** Set if the file has just been saved as a delta. */
  readonly base?: SnapshotBase;
}

/** The file to which a delta refers. It is never replaced, unlike a snapshot file. */
export interface SnapshotBase {
  readonly name: string;
  /** The total size of the deltas that have been written for it. */
  readonly deltaBytes: number;
}

/** Writes a whole stream to a target, makes its values durable, and returns its size. */
type Drain = (target: Pick<SnapshotWriter, "write">) => Promise<number>;
type Written = Pick<SnapshotFile, "bytes" | "base">;

/** Consumes the bytes of a snapshot. */
export interface SnapshotTarget<T> {
  add(bytes: Uint8Array): void;
  /** Called between chunks. The next chunk is not added until the promise resolves. */
  betweenChunks?(): Promise<void>;
  /** Called after all bytes have been added. */
  finish(): T;
}

/** The snapshot files of one shard. */
export class SnapshotStore {
  readonly #disk: Disk;
  readonly #scheduler: Scheduler;
  readonly directory: string;
  /** How much the last call to `save` has written so far. */
  savedBytes = 0;
  #writers = 0;

  constructor(disk: Disk, scheduler: Scheduler, directory: string) {
    this.#disk = disk;
    this.#scheduler = scheduler;
    this.directory = directory;
  }

  /**
   * Creates the directory, and removes the temporary files that a crash has left. Returns the names
   * of the other files.
   */
  async open(): Promise<string[]> {
    await makeDirectories(this.#disk, this.directory);
    const kept: string[] = [];
    for (const name of await this.#disk.list(this.directory)) {
      if (!name.endsWith(".tmp")) {
        kept.push(name);
        continue;
      }
      await this.#disk.remove(`${this.directory}/${name}`);
      failpoints.reached?.("recovery.snapshot.unfinished");
    }
    return kept;
  }

  /** Returns the complete snapshots, newest first. */
  async list(): Promise<SnapshotFile[]> {
    return this.#filesOf(await this.#disk.list(this.directory));
  }

  #filesOf(names: readonly string[]): SnapshotFile[] {
    const files: SnapshotFile[] = [];
    for (const name of names) {
      const match = NAME.exec(name);
      if (match === null) continue;
      const path = `${this.directory}/${name}`;
      files.push({ path, index: Number(match[1]), term: Number(match[2]), bytes: 0 });
    }
    return files.sort((left, right) => right.index - left.index);
  }

  /**
   * Returns the complete snapshot with the given index.
   *
   * @throws DbError `SNAPSHOT_MISSING` if there is none. The WAL starts after that snapshot, so
   *   continuing would lose data.
   */
  async find(index: number): Promise<SnapshotFile> {
    const found = (await this.list()).find((file) => file.index === index);
    if (found !== undefined) return found;
    throw new DbError(
      "SNAPSHOT_MISSING",
      `the write-ahead log starts after snapshot ${index}, ` +
        `which is missing from ${this.directory}`,
      { index, directory: this.directory },
    );
  }

  /**
   * Writes a stream to a temporary file, syncs it and renames it. It yields between chunks.
   *
   * @param makeDurable Makes the data that the stream refers to durable. It runs before the rename,
   *   because the file may replace one that is in use, and must not lack its values after a power
   *   failure.
   * @param pace If null, the file is written as fast as the disk and other work allow.
   * @param base The base for a delta, or null for a self-contained file.
   * @returns The file. Rejects with the disk's error. The stream is released in either case.
   */
  async save(
    stream: ReplicaSnapshotStream,
    makeDurable: () => Promise<void> = async () => {},
    pace: SnapshotPace | null = null,
    base: SnapshotBase | "new" | null = null,
  ): Promise<SnapshotFile> {
    const { index, term } = stream.meta;
    const drain: Drain = async (target) => {
      // All chunks share this buffer, because each is written before the next is produced.
      const buffer = newChunkBuffer();
      let bytes = 0;
      for (;;) {
        await this.yieldToLoop();
        while (pace?.isAhead(bytes) === true) await this.#pause();
        await stream.prepare();
        const chunk = stream.next(buffer);
        if (chunk === null) break;
        await target.write(chunk);
        bytes += chunk.length;
        this.savedBytes = bytes;
        failpoints.reached?.("snapshot.chunk.written");
      }
      await makeDurable();
      return bytes;
    };
    let writer: SnapshotWriter | null = null;
    try {
      writer = await this.createWriter(index, term);
      failpoints.reached?.("snapshot.save.started");
      let written: Written;
      if (base === null) written = { bytes: await drain(writer) };
      else if (base === "new") written = await this.#writeBase(writer, drain, index, term);
      else written = await this.#writeDelta(writer, drain, base);
      return { ...(await writer.finish()), ...written };
    } catch (error) {
      await writer?.discard();
      throw error;
    } finally {
      stream.release();
    }
  }

  /** Saves the snapshot as a new base file, and writes a delta without changes. */
  async #writeBase(
    delta: SnapshotWriter,
    drain: Drain,
    index: number,
    term: number,
  ): Promise<Written> {
    const names = await this.#disk.list(this.directory);
    await this.#removeOrphanedBases(names);
    const nameOf = (number: number): string => `${pad(index)}-${pad(term)}.${number}.base`;
    let number = 1;
    while (names.includes(nameOf(number))) number++;
    const name = nameOf(number);
    const writer = await this.#createWriter(name, index, term);
    try {
      const bytes = await drain(writer);
      // This write comes first, so that a full disk leaves no base file behind.
      await delta.write(emptyDelta(name, bytes));
      await writer.finish();
      failpoints.reached?.("snapshot.base.saved");
      return { bytes, base: { name, deltaBytes: 0 } };
    } catch (error) {
      await writer.discard();
      throw error;
    }
  }

  /** A failed save can leave a base without its delta, and the next one may need the space. */
  async #removeOrphanedBases(names: readonly string[]): Promise<void> {
    const bases = names.filter((name) => BASE_NAME.test(name));
    if (bases.length === 0) return;
    const files = this.#filesOf(names);
    const heads = await Promise.allSettled(files.map(({ path }) => this.#headOf(path)));
    // An unreadable snapshot may need any base, and must not prevent the save that replaces it.
    const orphans = bases.filter((name) =>
      heads.every((head) => head.status === "fulfilled" && !head.value.includes(deltaHead(name))),
    );
    // A replaced delta must not return after a power failure.
    if (orphans.length > 0) await this.#disk.syncDirectory(this.directory);
    for (const name of orphans) await this.#disk.remove(`${this.directory}/${name}`);
  }

  async #headOf(path: string): Promise<Buffer> {
    const file = await this.#disk.open(path, { mode: "read" });
    try {
      const head = Buffer.alloc(HEAD_BYTES);
      return head.subarray(0, await file.read(head, 0, HEAD_BYTES, 0));
    } finally {
      await file.close();
    }
  }

  async #writeDelta(
    writer: SnapshotWriter,
    drain: Drain,
    { name, deltaBytes }: SnapshotBase,
  ): Promise<Written> {
    const file = await openBase(this.#disk, this.directory, name);
    try {
      await writer.write(deltaHead(name));
      const encoder = new DeltaEncoder(file, (bytes) => writer.write(bytes));
      const bytes = await drain(encoder);
      await encoder.finish();
      failpoints.reached?.("snapshot.delta.written");
      return { bytes, base: { name, deltaBytes: deltaBytes + writer.bytesWritten } };
    } finally {
      await file.close();
    }
  }

  /** Starts a snapshot file whose contents the caller writes. */
  createWriter(index: number, term: number): Promise<SnapshotWriter> {
    return this.#createWriter(`${pad(index)}-${pad(term)}.snap`, index, term);
  }

  async #createWriter(name: string, index: number, term: number): Promise<SnapshotWriter> {
    // The name is unique, because a node can save a snapshot while it receives one with the same
    // index.
    const path = `${this.directory}/${name}.${++this.#writers}.tmp`;
    const file = await this.#disk.open(path, { mode: "create" });
    await file.truncate(0);
    return new SnapshotWriter(this.#disk, this.directory, name, file, { index, term });
  }

  /**
   * Passes all bytes of a snapshot to `target` in order, and yields between chunks. For a delta,
   * these are the bytes of the full snapshot.
   *
   * @returns The result of `target.finish`.
   * @throws DbError from the target, with the file's path added.
   */
  async read<T>(snapshot: SnapshotFile, target: SnapshotTarget<T>): Promise<T> {
    let file: SnapshotBytes = await this.#disk.open(snapshot.path, { mode: "read" });
    try {
      if (!(await feedUnlessDelta(file, target))) {
        file = await DeltaFile.open(this.#disk, file);
        await feedUnlessDelta(file, target);
      }
      return target.finish();
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      const details = { ...error.facts, file: snapshot.path };
      throw new DbError(error.code, `${error.message} (${file.path})`, details, error.cause);
    } finally {
      await file.close();
    }
  }

  /** Removes all snapshots. */
  async clear(): Promise<void> {
    await this.#remove(Infinity, () => false);
  }

  /** Removes the directory and all snapshots, when the shard's replica is deleted. */
  async remove(): Promise<void> {
    await this.clear();
    try {
      await this.#disk.removeDirectory(this.directory);
    } catch (error) {
      // A snapshot transfer has left a temporary file. The shard's next replica here removes it.
      if ((error as { code?: string }).code !== "ENOTEMPTY") throw error;
    }
  }

  /** Removes snapshots older than the one at `index`, and the base files that are not needed. */
  async prune(index: number, needsBase: (name: string) => boolean): Promise<void> {
    await this.#remove(index, needsBase);
    failpoints.reached?.("snapshot.old.pruned");
  }

  async #remove(index: number, needsBase: (name: string) => boolean): Promise<void> {
    const names = await this.#disk.list(this.directory);
    const older = this.#filesOf(names).filter((file) => file.index < index);
    const bases = names.filter((name) => BASE_NAME.test(name) && !needsBase(name));
    const paths = [
      ...older.map(({ path }) => path),
      ...bases.map((name) => `${this.directory}/${name}`),
    ];
    for (const path of paths) {
      await this.#disk.remove(path);
      failpoints.reached?.("snapshot.old.removed");
    }
    if (paths.length > 0) await this.#disk.syncDirectory(this.directory);
  }

  #pause(): Promise<void> {
    return sleep(this.#scheduler, PAUSE_MS);
  }

  /** Yields to the event loop. */
  yieldToLoop(): Promise<void> {
    return yieldToLoop(this.#scheduler);
  }
}

/**
 * Writes a temporary snapshot file, which gets its final name only when it is complete and durable.
 */
export class SnapshotWriter {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #name: string;
  readonly #file: DiskFile;
  readonly #metadata: { readonly index: number; readonly term: number };
  #position = 0;
  #closed = false;
  /**
   * A sync that runs concurrently with later writes. It must be awaited, because a later sync would
   * not report its error again.
   */
  #syncing: Promise<void> = Promise.resolve();
  #syncingFrom = 0;

  constructor(
    disk: Disk,
    directory: string,
    name: string,
    file: DiskFile,
    metadata: { readonly index: number; readonly term: number },
  ) {
    this.#disk = disk;
    this.#directory = directory;
    this.#name = name;
    this.#file = file;
    this.#metadata = metadata;
  }

  get bytesWritten(): number {
    return this.#position;
  }

  /** Appends bytes, which must not change until the promise is settled. */
  async write(bytes: Uint8Array): Promise<void> {
    invariant(!this.#closed, "a closed snapshot file is not written to");
    await writeAll(this.#file, bytes, this.#position);
    this.#position += bytes.length;
    if (this.#position - this.#syncingFrom < limits.snapshotUnsyncedBytesMax / 2) return;
    await this.#syncing;
    this.#syncingFrom = this.#position;
    this.#syncing = syncFile(this.#file);
    // Avoid an unhandled rejection if the sync fails before it is awaited.
    void Promise.allSettled([this.#syncing]);
  }

  async finish(): Promise<SnapshotFile> {
    failpoints.reached?.("snapshot.file.complete");
    await this.#syncing;
    await syncFile(this.#file);
    failpoints.reached?.("snapshot.file.synced");
    this.#closed = true;
    await this.#file.close();
    const path = `${this.#directory}/${this.#name}`;
    await this.#disk.rename(this.#file.path, path);
    failpoints.reached?.("snapshot.file.renamed");
    await this.#disk.syncDirectory(this.#directory);
    failpoints.reached?.("snapshot.directory.synced");
    const { index, term } = this.#metadata;
    return { path, index, term, bytes: this.#position };
  }

  /** Closes and deletes the temporary file. */
  async discard(): Promise<void> {
    if (this.#closed) return;
    failpoints.reached?.("snapshot.file.abandoned");
    this.#closed = true;
    await Promise.allSettled([this.#syncing]);
    await this.#file.close();
    await this.#disk.remove(this.#file.path);
  }
}

/** Passes a file's bytes to a target. Returns false and passes nothing if they are a delta. */
async function feedUnlessDelta<T>(
  file: SnapshotBytes,
  target: SnapshotTarget<T>,
): Promise<boolean> {
  let isFirst = true;
  for await (const chunk of readAhead(file, 0, await file.size(), READ_BYTES, true)) {
    if (isFirst && isDelta(chunk)) return false;
    isFirst = false;
    target.add(chunk);
    await target.betweenChunks?.();
  }
  return true;
}

function pad(value: number): string {
  return String(value).padStart(16, "0");
}
