// Appends the entries of an incoming transfer to the value log. It assigns each location at once,
// and later writes adjacent entries together.
import { Buffer } from "node:buffer";
import { bufferPool } from "../../base/buffer-pool.ts";
import type { ValueLogUsage } from "./value-log-usage.ts";
import type { EntryLocation, ValueLog } from "./value-log.ts";

const BUFFER_BYTES_MIN = 512 * 1024;

/** Reserved space that has not been written yet. */
interface Run {
  readonly file: number;
  offset: number;
  length: number;
}

export class EntryAppender {
  readonly #log: ValueLog;
  readonly #usage: ValueLogUsage;
  /** The files that count as referenced, because no leaf may refer to their entries yet. */
  readonly #held = new Set<number>();
  /** The buffered bytes belong to these runs, in order. */
  readonly #runs: Run[] = [];
  #buffer: Buffer = Buffer.alloc(0);
  #bufferedBytes = 0;
  /** The part of the last reservation whose bytes have not been added. */
  #rest: Run = { file: 0, offset: 0, length: 0 };

  constructor(log: ValueLog, usage: ValueLogUsage) {
    this.#log = log;
    this.#usage = usage;
  }

  /** Reserves the location of an entry, whose bytes must be passed to {@link add} next. */
  reserve(length: number): EntryLocation {
    const location = this.#log.reserve(length);
    const { file, offset } = location;
    if (file !== this.#rest.file && !this.#held.has(file)) {
      this.#held.add(file);
      this.#usage.change(file, 1);
    }
    this.#rest = { file, offset, length };
    return location;
  }

  /** Copies the next bytes of the reserved entry. */
  add(bytes: Uint8Array): void {
    const { length } = bytes;
    const [rest, last] = [this.#rest, this.#runs.at(-1)];
    if (last?.file === rest.file && last.offset + last.length === rest.offset)
      last.length += length;
    else this.#runs.push({ file: rest.file, offset: rest.offset, length });
    rest.offset += length;
    rest.length -= length;
    const end = this.#bufferedBytes + length;
    if (end > this.#buffer.length) {
      const size = Math.max(BUFFER_BYTES_MIN, 2 * end);
      this.#buffer = bufferPool.reallocate(this.#buffer, this.#bufferedBytes, size);
    }
    this.#buffer.set(bytes, this.#bufferedBytes);
    this.#bufferedBytes = end;
  }

  /** Writes the added bytes. Nothing may be added meanwhile. Rejects with the disk's error. */
  async flush(): Promise<void> {
    for (let at = 0; this.#runs.length > 0;) {
      const run = this.#runs[0]!;
      await this.#log.write(this.#buffer.subarray(at, at + run.length), run);
      at += run.length;
      this.#runs.shift();
    }
    this.#bufferedBytes = 0;
  }

  /** Cancels what has not been written, and lets go of the files. No write may be in flight. */
  release(): void {
    for (const run of [...this.#runs.splice(0), this.#rest].toReversed()) {
      if (run.length > 0) this.#log.cancelReservation(run);
    }
    this.#rest = { file: 0, offset: 0, length: 0 };
    for (const file of this.#held) this.#usage.change(file, -1);
    this.#held.clear();
    bufferPool.release(this.#buffer);
    this.#buffer = Buffer.alloc(0);
  }
}
