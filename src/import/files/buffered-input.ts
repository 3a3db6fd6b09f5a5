// A buffered reader for a file, pipe or socket. Parsers read synchronously from its sliding window,
// in steps that are retried when more bytes have arrived.
import { viewOf } from "../../base/bytes.ts";
import { DbError } from "../../base/errors.ts";
import { type Crc64, crc64 } from "../../commands/rdb/crc64.ts";

/** Returns the next chunk of bytes, or null at the end. */
export type Chunks = () => Promise<Buffer | null>;

const WINDOW_BYTES = 4 * 1024 * 1024;
/**
 * Thrown to abort a step that needs more bytes. One instance suffices, because it is caught in this
 * file and needs no stack trace.
 */
const NEEDS_MORE = new Error("more bytes are needed");

/**
 * Runs synchronous parsing steps. A step that runs out of bytes is restarted from its beginning.
 *
 * @example
 * const length = await input.take(() => input.view.getUint32(input.pass(4)));
 */
export class BufferedInput {
  /** The name in messages, such as the path of the file. */
  readonly name: string;
  bytes: Buffer = Buffer.allocUnsafeSlow(WINDOW_BYTES);
  view: DataView = viewOf(this.bytes);
  /** `bytes[at, end)` are buffered and not yet read. */
  at = 0;
  end = 0;
  readonly #chunks: Chunks;
  /** The number of bytes that have left the window. */
  #windowOffset = 0;
  #captureAt: number | null = null;
  #neededEnd = 0;
  #sum: Crc64 | null = null;
  #summedAt = 0;

  constructor(name: string, chunks: Chunks) {
    this.name = name;
    this.#chunks = chunks;
  }

  /** The total number of bytes read. */
  get offset(): number {
    return this.#windowOffset + this.at;
  }

  /** Runs a step, at once if it can. @throws DbError `BAD_FILE` if the input ends within it. */
  parse<T>(step: () => T): T | Promise<T> {
    const from = this.at;
    try {
      return step();
    } catch (error) {
      return this.#refill(error, from).then(() => this.parse(step));
    }
  }

  /** Runs a step repeatedly, while `shouldContinue` returns true. */
  async repeat(shouldContinue: () => boolean, step: () => void): Promise<void> {
    let from = this.at;
    for (;;) {
      try {
        for (from = this.at; shouldContinue(); from = this.at) step();
        return;
      } catch (error) {
        await this.#refill(error, from);
      }
    }
  }

  /** Consumes `length` bytes. Only for use in a step. @returns Their offset in the window. */
  consume(length: number): number {
    const { at } = this;
    if (length > this.end - at) {
      this.#neededEnd = at + length;
      throw NEEDS_MORE;
    }
    this.at += length;
    return at;
  }

  /** Reads one byte. Only for use in a step. */
  byte(): number {
    return this.bytes[this.consume(1)]!;
  }

  /** Reads a Latin-1 string. Only for use in a step. */
  text(length: number): string {
    const at = this.consume(length);
    return this.bytes.toString("latin1", at, at + length);
  }

  /** Waits until `length` unread bytes are buffered. Returns false if the input ends first. */
  async ensure(length: number): Promise<boolean> {
    while (this.end - this.at < length) {
      const chunk = await this.#chunks();
      if (chunk === null) return false;
      if (chunk.length > this.bytes.length - this.end) this.#makeSpace(chunk.length);
      this.end += chunk.copy(this.bytes, this.end);
    }
    return true;
  }

  /**
   * Retains the bytes that are read from here on in the window, until {@link endCapture} is called.
   */
  startCapture(): void {
    this.#captureAt = this.at;
  }

  /** Returns the bytes read since {@link startCapture}. They are valid until the next read. */
  endCapture(): Buffer {
    const from = this.#captureAt ?? this.at;
    this.#captureAt = null;
    return this.bytes.subarray(from, this.at);
  }

  /** Starts a checksum of the bytes that are read from here on. */
  startChecksum(): void {
    this.#sum = { high: 0, low: 0 };
    this.#summedAt = this.at;
  }

  endChecksum(): Crc64 {
    this.#updateChecksum();
    const sum = this.#sum!;
    this.#sum = null;
    return sum;
  }

  /** @param what The problem, such as `unknown length encoding`. */
  corruptError(what: string): DbError {
    return this.badFileError(`is corrupt at byte ${this.offset}: ${what}`);
  }

  /** @param advice What the user can do, starting with a semicolon. */
  truncatedError(advice = ""): DbError {
    return this.badFileError(
      `is truncated: it ends unexpectedly after ${this.#windowOffset + this.end} bytes${advice}`,
    );
  }

  /** @param clause The text after the name, such as `is empty`. */
  badFileError(clause: string): DbError {
    return new DbError("BAD_FILE", `${this.name} ${clause}`);
  }

  async #refill(error: unknown, from: number): Promise<void> {
    if (error !== NEEDS_MORE) throw error;
    this.at = from;
    if (!(await this.ensure(this.#neededEnd - from))) throw this.truncatedError();
  }

  #updateChecksum(): void {
    if (this.#sum === null) return;
    this.#sum = crc64(this.bytes, this.#summedAt, this.at - this.#summedAt, this.#sum);
    this.#summedAt = this.at;
  }

  /**
   * The window grows with the bytes received, never by a length field, which may be corrupt. It
   * shrinks again after a large step.
   */
  #makeSpace(length: number): void {
    this.#updateChecksum();
    const old = this.bytes;
    const from = this.#captureAt ?? this.at;
    const needed = this.end - from + length;
    if (needed > old.length || (old.length > WINDOW_BYTES && 2 * needed <= WINDOW_BYTES)) {
      this.bytes = Buffer.allocUnsafeSlow(Math.max(WINDOW_BYTES, Math.ceil(1.5 * needed)));
      this.view = viewOf(this.bytes);
    }
    old.copy(this.bytes, 0, from, this.end);
    this.#windowOffset += from;
    this.at -= from;
    this.end -= from;
    this.#summedAt = this.at;
    if (this.#captureAt !== null) this.#captureAt = 0;
  }
}
