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
import type { SnapshotPace } from "./snapshot-pace.ts";
import { newChunkBuffer, type ReplicaSnapshotStream } from "./snapshot-stream.ts";

const READ_BYTES = 1024 * 1024;
/** The interval at which a paused snapshot checks whether it may continue. */
const PAUSE_MS = 1;

const NAME = /^(\d{16})-(\d{16})\.snap$/;

/** A complete snapshot file. */
export interface SnapshotFile {
  readonly path: string;
  readonly index: number;
  readonly term: number;
  /** The size as written, or 0 if the file was found by listing the directory. */
  readonly bytes: number;
}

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
    const files: SnapshotFile[] = [];
    for (const name of await this.#disk.list(this.directory)) {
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
   * @returns The file. Rejects with the disk's error. The stream is released in either case.
   */
  async save(
    stream: ReplicaSnapshotStream,
    makeDurable: () => Promise<void> = async () => {},
    pace: SnapshotPace | null = null,
  ): Promise<SnapshotFile> {
    let writer: SnapshotWriter | null = null;
    // All chunks share this buffer, because each is written before the next is produced.
    const buffer = newChunkBuffer();
    try {
      writer = await this.createWriter(stream.meta.index, stream.meta.term);
      failpoints.reached?.("snapshot.save.started");
      for (;;) {
        await this.yieldToLoop();
        while (pace?.isAhead(writer.bytesWritten) === true) await this.#pause();
        await stream.prepare();
        const chunk = stream.next(buffer);
        if (chunk === null) break;
        await writer.write(chunk);
        failpoints.reached?.("snapshot.chunk.written");
      }
      await makeDurable();
      return await writer.finish();
    } catch (error) {
      await writer?.discard();
      throw error;
    } finally {
      stream.release();
    }
  }

  /** Starts a snapshot file whose contents the caller writes. */
  async createWriter(index: number, term: number): Promise<SnapshotWriter> {
    const name = `${pad(index)}-${pad(term)}.snap`;
    // The name is unique, because a node can save a snapshot while it receives one with the same
    // index.
    const path = `${this.directory}/${name}.${++this.#writers}.tmp`;
    const file = await this.#disk.open(path, { mode: "create" });
    await file.truncate(0);
    return new SnapshotWriter(this.#disk, this.directory, name, file, { index, term });
  }

  /**
   * Passes all bytes of a snapshot to `target` in order, and yields between chunks.
   *
   * @returns The result of `target.finish`.
   * @throws DbError from the target, with the file's path added.
   */
  async read<T>(snapshot: SnapshotFile, target: SnapshotTarget<T>): Promise<T> {
    const file = await this.#disk.open(snapshot.path, { mode: "read" });
    try {
      const chunks = readAhead(file, 0, await file.size(), READ_BYTES, true);
      for await (const chunk of chunks) {
        target.add(chunk);
        await target.betweenChunks?.();
      }
      return target.finish();
    } catch (error) {
      if (!(error instanceof DbError)) throw error;
      const details = { ...error.facts, file: snapshot.path };
      throw new DbError(error.code, `${error.message} (${snapshot.path})`, details, error.cause);
    } finally {
      await file.close();
    }
  }

  /** Removes all snapshots. */
  async clear(): Promise<void> {
    await this.#remove(await this.list());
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

  /** Removes snapshots older than the one at `index`. */
  async prune(index: number): Promise<void> {
    const older = (await this.list()).filter((file) => file.index < index);
    await this.#remove(older);
    failpoints.reached?.("snapshot.old.pruned");
  }

  async #remove(files: readonly SnapshotFile[]): Promise<void> {
    for (const file of files) {
      await this.#disk.remove(file.path);
      failpoints.reached?.("snapshot.old.removed");
    }
    if (files.length > 0) await this.#disk.syncDirectory(this.directory);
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

function pad(value: number): string {
  return String(value).padStart(16, "0");
}
