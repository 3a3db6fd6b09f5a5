// The files in which a node retains the changes of one shard. They are written asynchronously, read
// one block at a time, and deleted oldest first. This class does not interpret the contents of
// blocks.
import { codeOf } from "../../base/errors.ts";
import { failpoints } from "../../base/failpoints.ts";
import { invariant } from "../../base/invariant.ts";
import { limits } from "../../base/limits/limits.ts";
import { makeDirectories, syncFile, writeAll } from "../../platform/disk-file.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import {
  type ChangeBlock,
  BlockFlag,
  corruptFileError,
  type ChangeFile,
  changeFilePath,
  listBlocks,
  readFileInfo,
  readBlock,
  writeBlockHeader,
} from "./change-file.ts";
import { compareInShard, END_POSITION, type ShardPosition } from "./position.ts";

/** A range of positions for which all changes are available, without a gap. */
export interface Stretch {
  readonly after: ShardPosition;
  readonly until: ShardPosition;
}

/**
 * The size of the blocks that are waiting to be written. All shards of a node share one counter.
 */
export interface UnwrittenBytes {
  bytes: number;
}

/** The number of newest blocks that stay in memory, for readers that have almost caught up. */
const RECENT_BLOCKS = 2;

export class ChangeFiles {
  /** Oldest first. */
  readonly files: ChangeFile[] = [];
  readonly unwritten: UnwrittenBytes;
  /** Called with the buffer of a block that is no longer used, so that it can be reused. */
  onBufferFree: (bytes: Buffer) => void = () => {};
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #onFailed: (error: unknown) => void;
  #lastNumber = 0;
  /** The file to which the next block is appended, or null if that block starts a new file. */
  #last: ChangeFile | null = null;
  #handle: DiskFile | null = null;
  #hasNewNames = false;
  #recent: ChangeBlock[] = [];
  /** The promise chain that serializes all disk operations except reads. */
  #work: Promise<void> = Promise.resolve();
  #reads: Promise<unknown> = Promise.resolve();

  /** @param onFailed Called when a disk operation fails, after which the files may have gaps. */
  constructor(
    disk: Disk,
    directory: string,
    unwritten: UnwrittenBytes,
    onFailed: (error: unknown) => void,
  ) {
    this.#disk = disk;
    this.unwritten = unwritten;
    this.#directory = directory;
    this.#onFailed = onFailed;
  }

  get bytes(): number {
    return this.files.reduce((sum, { length }) => sum + length, 0);
  }

  /** The file that is still growing, or null if there is none. */
  get last(): ChangeFile | null {
    return this.#last;
  }

  /** Finds the files that were written before the node started. */
  load(): Promise<void> {
    return this.#enqueue(async () => {
      const { files } = this;
      for (const name of await this.#disk.list(this.#directory)) {
        if (!/^\d+\.kept$/.test(name)) continue;
        this.#lastNumber = Number.parseInt(name);
        const path = `${this.#directory}/${name}`;
        const file = await readFileInfo(this.#disk, path, this.#lastNumber);
        if (file === null) await this.#disk.remove(path);
        else files.push(file);
      }
      for (const [fileIndex, file] of files.entries()) {
        const next = files[fileIndex + 1];
        if (next !== undefined && isContinuedBy(file, next)) file.until = next.after;
        else setBlocks(file, await listBlocks(this.#disk, file));
      }
    });
  }

  /**
   * Truncates the files to the snapshot at `index`, because the replica records the later changes
   * again when it replays its Raft log. Files up to a block with `BlockFlag.closes` are left
   * unchanged.
   *
   * @returns The position of that snapshot, or null if the files do not end exactly there.
   */
  async truncateTo(index: number): Promise<ShardPosition | null> {
    let reached: ShardPosition | null = null;
    await this.#enqueue(async () => {
      const { files } = this;
      const isOpen = (): boolean =>
        files.length > 0 && (files.at(-1)!.flags & BlockFlag.closes) === 0;
      if (!isOpen()) return;
      while (isOpen() && files.at(-1)!.firstIndex > index) {
        await this.#disk.remove(files.pop()!.path);
      }
      await this.#disk.syncDirectory(this.#directory);
      if (!isOpen()) return;
      const file = files.at(-1)!;
      const blocks = (await listBlocks(this.#disk, file)).filter((each) => each.index <= index);
      setBlocks(file, blocks);
      const handle = await this.#disk.open(file.path, { mode: "write" });
      try {
        await handle.truncate(file.length);
        await syncFile(handle);
      } finally {
        await handle.close();
      }
      this.#lastNumber = file.number;
      if (blocks.at(-1)?.index === index) reached = file.until;
    });
    return reached;
  }

  /** Creates the directory durably. Its existence makes the node record changes after a restart. */
  makeDirectory(): void {
    void this.#enqueue(() => makeDirectories(this.#disk, this.#directory));
  }

  /**
   * @param bytes The block, with space for its header. It must not be modified until
   * `onBufferFree`.
   */
  append(bytes: Buffer, metadata: Pick<ChangeBlock, "after" | "until" | "index" | "flags">): void {
    const file = this.#last ?? this.#beginFile(metadata);
    invariant(
      compareInShard(file.until, metadata.after) === 0,
      "the blocks of a file have no gaps",
    );
    const block = { ...metadata, offset: file.length, length: bytes.length, bytes };
    writeBlockHeader(bytes, block);
    file.blocks!.push(block);
    file.length += bytes.length;
    file.until = block.until;
    file.flags |= block.flags;
    this.unwritten.bytes += bytes.length;
    void this.#enqueue(async () => {
      try {
        if (this.files.includes(file)) await this.#write(file, block, bytes);
      } finally {
        this.unwritten.bytes -= bytes.length;
      }
    });
  }

  #beginFile({ after, index }: Pick<ChangeBlock, "after" | "index">): ChangeFile {
    const number = ++this.#lastNumber;
    const path = changeFilePath(this.#directory, number);
    const empty = { until: after, flags: 0, length: 0, blocks: [] };
    this.#last = { number, path, after, firstIndex: index, ...empty };
    this.files.push(this.#last);
    return this.#last;
  }

  async #write({ path }: ChangeFile, block: ChangeBlock, bytes: Buffer): Promise<void> {
    if (this.#handle?.path !== path) {
      await this.#closeHandle();
      this.#handle = await this.#disk.open(path, { mode: "exclusive" });
      this.#hasNewNames = true;
    }
    await writeAll(this.#handle, bytes, block.offset);
    failpoints.reached?.("feed.block.written");
    this.#recent.push(block);
    this.#keepRecent(block.length > 2 * limits.feedBlockBytes ? 0 : RECENT_BLOCKS);
  }

  #keepRecent(count: number): void {
    for (const old of this.#recent.splice(0, this.#recent.length - count)) {
      this.onBufferFree(old.bytes!);
      old.bytes = null;
    }
  }

  /**
   * Closes the current file and frees the cached blocks when recording stops. Resolves like
   * {@link sync}.
   */
  suspend(): Promise<void> {
    this.endFile();
    void this.#enqueue(async () => this.#keepRecent(0));
    return this.sync();
  }

  /** Closes the current file, so that the next block starts a new one. */
  endFile(): void {
    this.#last = null;
    void this.#enqueue(() => this.#closeHandle());
  }

  async #closeHandle(): Promise<void> {
    const handle = this.#handle;
    this.#handle = null;
    try {
      // Sync before the next file is written, because `load` assumes that a continued file is
      // complete.
      if (handle !== null) await syncFile(handle);
    } finally {
      await handle?.close();
    }
  }

  /**
   * Resolves when all appended blocks are durable, or a failure has been reported to `onFailed`.
   */
  sync(): Promise<void> {
    return this.#enqueue(async () => {
      if (this.#handle !== null) await syncFile(this.#handle);
      if (this.#hasNewNames) await this.#disk.syncDirectory(this.#directory);
      this.#hasNewNames = false;
      failpoints.reached?.("feed.synced");
    });
  }

  /** Deletes the oldest `count` files. */
  drop(count: number): void {
    const dropped = this.files.splice(0, count);
    if (this.files.length === 0) {
      this.endFile();
      this.#recent = [];
    }
    for (const { path } of dropped)
      void this.#enqueue(() => ignoreMissing(this.#disk.remove(path)));
  }

  /** Deletes all files and their directory. */
  remove(): Promise<void> {
    this.drop(this.files.length);
    return this.#enqueue(async () => {
      for (const name of await this.#disk.list(this.#directory)) {
        await this.#disk.remove(`${this.#directory}/${name}`);
      }
      await ignoreMissing(this.#disk.removeDirectory(this.#directory));
    });
  }

  /** Returns the stretches that the files contain, oldest first. */
  stretches(): Stretch[] {
    const all: Stretch[] = [];
    for (const [fileIndex, file] of this.files.entries()) {
      const isLonger = fileIndex > 0 && isContinuedBy(this.files[fileIndex - 1]!, file);
      all.push({ after: isLonger ? all.pop()!.after : file.after, until: endOf(file) });
    }
    return all;
  }

  /** Returns a file that has the changes immediately after a position. */
  fileAfter(after: ShardPosition): ChangeFile | undefined {
    return this.files.findLast(
      (file) => compareInShard(file.after, after) <= 0 && compareInShard(after, endOf(file)) < 0,
    );
  }

  /**
   * Calls `visitor` with the block that has the changes immediately after a position. The bytes are
   * valid only during that call.
   *
   * @throws DbError `KEPT_CORRUPT`, and the disk's errors.
   */
  async visit<T>(
    file: ChangeFile,
    after: ShardPosition,
    visitor: (bytes: Buffer, until: ShardPosition) => T,
  ): Promise<T> {
    if (file.blocks === null) {
      await this.#read(async () => (file.blocks ??= await listBlocks(this.#disk, file)));
    }
    const block = file.blocks!.find((each) => compareInShard(after, endOf(each)) < 0);
    if (block === undefined) throw corruptFileError(file.path, file.blocks!.at(-1)?.offset ?? 0);
    const bytes = block.bytes ?? (await this.#read(() => readBlock(this.#disk, file, block)));
    return visitor(bytes, endOf(block));
  }

  /**
   * Serializes reads, so that readers do not use up the file descriptors and threads that the WAL
   * needs.
   */
  #read<T>(read: () => Promise<T>): Promise<T> {
    const reading = this.#reads.then(read, read);
    this.#reads = reading;
    return reading;
  }

  #enqueue(step: () => Promise<void>): Promise<void> {
    this.#work = this.#work.then(step).catch(this.#onFailed);
    return this.#work;
  }
}

function isContinuedBy(file: ChangeFile, next: ChangeFile): boolean {
  return next.number === file.number + 1 && (next.flags & BlockFlag.begins) === 0;
}

/**
 * Returns the position up to which a block or file has all changes. For the last block of a removed
 * shard, that is `END_POSITION`.
 */
function endOf({ until, flags }: ChangeBlock | ChangeFile): ShardPosition {
  return (flags & BlockFlag.ends) === 0 ? until : END_POSITION;
}

function setBlocks(file: ChangeFile, blocks: ChangeBlock[]): void {
  const last = blocks.at(-1);
  file.blocks = blocks;
  file.until = last?.until ?? file.after;
  file.length = last === undefined ? 0 : last.offset + last.length;
  file.flags = (file.flags & BlockFlag.begins) | (last?.flags ?? 0);
}

async function ignoreMissing(removal: Promise<void>): Promise<void> {
  try {
    await removal;
  } catch (error) {
    if (codeOf(error) !== "ENOENT") throw error;
  }
}
