// A pool of buffers for large commands, entries and frames. Reuse pays off because the first access
// to fresh memory costs tens of times as much as copying into it, and V8 runs a full garbage
// collection after about 10 MB of discarded buffers.
import { Buffer } from "node:buffer";
import { noteDropped } from "./dropped-memory.ts";
import { invariant } from "./invariant.ts";

/**
 * Smaller buffers are not worth pooling. Log entries of pipelined commands are larger than this, so
 * they are pooled.
 */
const BYTES_MIN = 4 * 1024;
/** The limits on the total size and number of idle buffers. A lookup scans all of them. */
const SPARE_BYTES_MAX = 64 * 1024 * 1024;
const SPARE_BUFFERS_MAX = 256;
/** A reused buffer may be at most this many times the requested size. */
const OVERSIZE_FACTOR_MAX = 2;
/** A buffer that stays unused for more than this many calls of `age` is dropped. */
const AGE_MAX = 3;
const STRICT_BYTES_MIN = 64;
const POISON = 0xdb;

/**
 * A buffer pool. Releasing a buffer is optional, because the garbage collector frees it otherwise.
 * A buffer may be released only when no code can still access it.
 *
 * @example
 * const buffer = bufferPool.acquire(bytes.length); // may be longer than requested
 * // ...
 * bufferPool.release(buffer);
 */
export class BufferPool {
  /** Buffers smaller than this are not pooled. */
  bytesMin: number = BYTES_MIN;
  /** The total size of the idle buffers. */
  spareBytes = 0;
  /** The idle buffers, in the order in which they were released. */
  readonly #spare: Buffer[] = [];
  readonly #releasedAt: number[] = [];
  /** The buffers that are in use. The set is weak, so unreleased buffers can be collected. */
  readonly #inUse = new WeakSet<ArrayBufferLike>();
  #now = 0;
  /** Whether released buffers are filled with `POISON` and checked for writes before reuse. */
  #poisons = false;

  /**
   * For tests and simulations: pools even small buffers and poisons them on release, to expose code
   * that uses a buffer after releasing it.
   */
  enableStrictMode(): void {
    this.bytesMin = STRICT_BYTES_MIN;
    this.#poisons = true;
  }

  /** Returns a buffer of at least `byteCount` bytes, with arbitrary contents. */
  acquire(byteCount: number): Buffer {
    if (byteCount < this.bytesMin) return Buffer.allocUnsafeSlow(byteCount);
    const index = this.#findBestFit(byteCount);
    const buffer = index < 0 ? Buffer.allocUnsafeSlow(roundUpSize(byteCount)) : this.#remove(index);
    this.#inUse.add(buffer.buffer);
    return buffer;
  }

  /** Releases `old` and returns another buffer that starts with its first `length` bytes. */
  reallocate(old: Uint8Array, length: number, byteCount: number): Buffer {
    const buffer = this.acquire(byteCount);
    buffer.set(old.subarray(0, length));
    this.release(old);
    return buffer;
  }

  /** Copies `bytes` into a buffer that can be released to the pool. */
  copyOf(bytes: Uint8Array): Uint8Array {
    if (bytes.length < this.bytesMin) return new Uint8Array(bytes);
    const copy = this.acquire(bytes.length).subarray(0, bytes.length);
    copy.set(bytes);
    return copy;
  }

  /**
   * Returns a buffer to the pool. Ignores buffers that are not from the pool or already released.
   *
   * @param bytes The buffer, or any view of it. It must not be read or written afterward.
   */
  release(bytes: Uint8Array): void {
    if (bytes.buffer.byteLength < this.bytesMin || !this.#inUse.delete(bytes.buffer)) return;
    const buffer = Buffer.from(bytes.buffer);
    if (this.#poisons) buffer.fill(POISON);
    this.spareBytes += buffer.length;
    this.#spare.push(buffer);
    this.#releasedAt.push(this.#now);
    while (this.spareBytes > SPARE_BYTES_MAX || this.#spare.length > SPARE_BUFFERS_MAX) {
      noteDropped(this.#remove(0).length);
    }
  }

  /** Drops the buffers that have been idle for too long. Call it periodically. */
  age(): void {
    this.#now++;
    while (this.#spare.length > 0 && this.#now - this.#releasedAt[0]! > AGE_MAX) {
      noteDropped(this.#remove(0).length);
    }
  }

  /** Returns the index of the smallest idle buffer that fits (the latest of equals), or -1. */
  #findBestFit(byteCount: number): number {
    let found = -1;
    let least = byteCount * OVERSIZE_FACTOR_MAX + 1;
    for (let index = this.#spare.length - 1; index >= 0; index--) {
      const { length } = this.#spare[index]!;
      if (length < byteCount || length >= least) continue;
      found = index;
      least = length;
    }
    return found;
  }

  #remove(index: number): Buffer {
    const buffer = this.#spare[index]!;
    this.#spare.splice(index, 1);
    this.#releasedAt.splice(index, 1);
    this.spareBytes -= buffer.length;
    if (this.#poisons) {
      // All bytes are equal if the buffer equals itself shifted by one.
      const isUntouched =
        buffer[0] === POISON &&
        buffer.compare(buffer, 1, buffer.length, 0, buffer.length - 1) === 0;
      invariant(isUntouched, "a released buffer is never written to");
    }
    return buffer;
  }
}

/** Rounds a size up by at most one eighth, so that requests of similar sizes can share buffers. */
function roundUpSize(byteCount: number): number {
  let grain = 64;
  while (byteCount > grain * 16) grain *= 2;
  return Math.ceil(byteCount / grain) * grain;
}

/** The pool that the whole process shares. */
export const bufferPool: BufferPool = new BufferPool();
