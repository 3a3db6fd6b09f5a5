// Shared memory for short byte strings that are kept for a long time and dropped oldest first, such
// as the entries of one Raft log. An allocation for each would take about a microsecond.
import { Buffer } from "node:buffer";
import { copyBytes } from "./bytes.ts";

/** The length of the longest string that a slab takes. */
export const SLAB_ITEM_BYTES_MAX = 4000;
const BLOCK_BYTES_MAX = 16 * 1024;
const NO_BYTES = Buffer.alloc(0);
const NO_VIEW = new DataView(NO_BYTES.buffer);

/**
 * Unlike with Node's pool of small buffers, a string keeps no unrelated, short-lived ones alive, so
 * the lengths of the kept strings show how much memory they use.
 */
export class Slab {
  #block: Buffer = NO_BYTES;
  #view: DataView = NO_VIEW;
  #usedBytes = 0;

  /** Returns a copy of the first `length` bytes. `view` must cover the same memory as `bytes`. */
  copy(bytes: Uint8Array, view: DataView, length: number): Buffer {
    if (this.#usedBytes + length > this.#block.length) {
      // Blocks start small, because the slab may be used only once.
      const size = Math.max(length, Math.min(2 * this.#block.length, BLOCK_BYTES_MAX));
      this.#block = Buffer.allocUnsafeSlow(size);
      this.#view = new DataView(this.#block.buffer);
      this.#usedBytes = 0;
    }
    const at = this.#usedBytes;
    copyBytes(bytes, view, 0, this.#block, this.#view, at, length);
    this.#usedBytes = at + length;
    return this.#block.subarray(at, at + length);
  }
}
