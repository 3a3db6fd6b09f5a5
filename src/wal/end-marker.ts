// Records how far the write-ahead log (WAL) reaches, in the name of an empty file beside the
// segments. Without it, a WAL whose newest segment was deleted would look complete.
import type { Disk } from "../platform/disk.ts";
import { FileOperationQueue } from "./file-operation-queue.ts";
import { isNoSpace } from "./segment-pool.ts";

/** Returns the frame that a marker file names, or 0 for any other file. */
export function markedFrameOf(name: string): number {
  return Number(/^frame-(\d{1,15})\.reached$/.exec(name)?.[1] ?? 0);
}

/** Maintains the marker file. No write waits for it. */
export class EndMarker {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #onFailed: (what: string, path: string, error: unknown) => void;
  /** The pool's queue could delay the marker for as long as it takes to remove a large file. */
  readonly #queue = new FileOperationQueue();
  #marked: number;
  #wanted = 0;
  #isClosed = false;

  /** @param marked The frame that the directory already names, or 0. */
  constructor(
    disk: Disk,
    directory: string,
    marked: number,
    onFailed: (what: string, path: string, error: unknown) => void,
  ) {
    this.#disk = disk;
    this.#directory = directory;
    this.#marked = marked;
    this.#onFailed = onFailed;
  }

  /**
   * Records that the WAL never ends before a frame, which must be synced together with all earlier
   * ones. It never rejects. On a full disk, the earlier marker stays until {@link retry} succeeds.
   */
  advanceTo(sequence: number): Promise<void> {
    this.#wanted = Math.max(this.#wanted, sequence);
    if (this.#wanted <= this.#marked || this.#isClosed) return Promise.resolve();
    return this.#queue.run(() => this.#write(this.#wanted));
  }

  /** Writes the marker if a full disk has prevented that. */
  retry(): void {
    void this.advanceTo(this.#wanted);
  }

  /** Resolves when the directory is no longer being changed. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#queue.idle();
  }

  async #write(sequence: number): Promise<void> {
    if (sequence <= this.#marked) return;
    const path = `${this.#directory}/frame-${sequence}.reached`;
    try {
      const file = await this.#disk.open(path, { mode: "create" });
      await file.close();
      await this.#disk.syncDirectory(this.#directory);
      this.#marked = sequence;
      for (const name of await this.#disk.list(this.#directory)) {
        const frame = markedFrameOf(name);
        if (frame > 0 && frame < sequence) await this.#disk.remove(`${this.#directory}/${name}`);
      }
    } catch (error) {
      if (!isNoSpace(error)) this.#onFailed("make", path, error);
    }
  }
}
