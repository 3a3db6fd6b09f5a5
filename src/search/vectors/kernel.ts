// The inner loops of vector search. Vectors are copied through a fixed window, because growing a
// WebAssembly memory detaches its buffer, which slows down the whole process.
import { Buffer } from "node:buffer";
import { countBits } from "../index/row-sets.ts";
import { KERNEL_CODE } from "./generated/kernel-code.ts";

/** The parts of the global `WebAssembly` object that this file uses. */
declare const WebAssembly: {
  validate(code: Uint8Array): boolean;
  Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer };
  Module: new (code: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { exports: Simd };
};

/** The functions of kernel.as. */
interface Simd {
  multiply(query: number, codes: number, count: number, stride: number, out: number): void;
  mix(floats: number, signs: number, size: number): void;
  pack(floats: number, out: number): void;
  compare(query: number, at: number, count: number, bitsMax: number, out: number): number;
}

export const WINDOW_BYTES = 131_072;
export const WINDOW_VECTORS = 1_024;
export const SKETCH_BITS = 512;
export const SKETCH_WORDS: number = SKETCH_BITS / 32;
const DIMENSIONS_MAX = 8_192;
const ROUNDS = 3;
const RESULTS_AT = WINDOW_BYTES;
const SKETCH_AT = RESULTS_AT + 4 * WINDOW_VECTORS;
const QUERY_AT = SKETCH_AT + 4 * SKETCH_WORDS;
const SIGNS_AT = QUERY_AT + 2 * DIMENSIONS_MAX;
const PAGES = Math.ceil((SIGNS_AT + 4 * ROUNDS * DIMENSIONS_MAX) / 65_536);

/** All scans share the kernel, so its contents are lost when a scan pauses. */
export class Kernel {
  readonly window: Int8Array;
  /** The window, for sketches. */
  readonly words: Int32Array;
  readonly query: Int16Array;
  readonly sketch: Int32Array;
  readonly results: Int32Array;
  readonly #floats: Float32Array;
  readonly #signs: Float32Array;
  readonly #simd: Simd | null = null;

  /** @param allowsSimd Without SIMD, which some virtual processors lack, only the speed differs. */
  constructor(allowsSimd: boolean) {
    const memory = new WebAssembly.Memory({ initial: PAGES, maximum: PAGES });
    this.window = new Int8Array(memory.buffer, 0, WINDOW_BYTES);
    this.words = new Int32Array(memory.buffer, 0, WINDOW_BYTES / 4);
    this.query = new Int16Array(memory.buffer, QUERY_AT, DIMENSIONS_MAX);
    this.sketch = new Int32Array(memory.buffer, SKETCH_AT, SKETCH_WORDS);
    this.results = new Int32Array(memory.buffer, RESULTS_AT, WINDOW_VECTORS);
    this.#floats = new Float32Array(memory.buffer, 0, DIMENSIONS_MAX);
    this.#signs = new Float32Array(memory.buffer, SIGNS_AT, ROUNDS * DIMENSIONS_MAX);
    // These signs, from a xorshift generator, decide results, so they must never change.
    for (let at = 0, state = 1; at < this.#signs.length; at++) {
      state ^= state << 13;
      state ^= state >>> 17;
      state ^= state << 5;
      this.#signs[at] = state < 0 ? -1 : 1;
    }
    const code = Buffer.from(KERNEL_CODE, "base64");
    if (!allowsSimd || !WebAssembly.validate(code)) return;
    const instance = new WebAssembly.Instance(new WebAssembly.Module(code), { env: { memory } });
    this.#simd = instance.exports;
  }

  /** Fills `results` with the products of `query` and the first `count` vectors in the window. */
  multiply(count: number, stride: number): void {
    if (this.#simd !== null) return this.#simd.multiply(QUERY_AT, 0, count, stride, RESULTS_AT);
    const { window, query, results } = this;
    for (let vector = 0; vector < count; vector++) {
      let sum = 0;
      for (let at = 0; at < stride; at++) sum += window[vector * stride + at]! * query[at]!;
      results[vector] = sum;
    }
  }

  /** Rotates a vector, and returns `sketch` with the signs of the first 512 coordinates. */
  sketchOf(vector: ArrayLike<number>): Int32Array {
    const floats = this.#floats;
    const size = Math.max(SKETCH_BITS, 1 << (32 - Math.clz32(vector.length - 1)));
    floats.set(vector);
    floats.fill(0, vector.length, size);
    for (let round = 0; round < ROUNDS; round++) this.#mix(round * size, size);
    if (this.#simd !== null) this.#simd.pack(0, SKETCH_AT);
    else {
      this.sketch.fill(0);
      for (let at = 0; at < SKETCH_BITS; at++) this.sketch[at >> 5]! |= +(floats[at]! < 0) << at;
    }
    return this.sketch;
  }

  #mix(signsAt: number, size: number): void {
    if (this.#simd !== null) return this.#simd.mix(0, SIGNS_AT + 4 * signsAt, size);
    const floats = this.#floats;
    for (let at = 0; at < size; at++) floats[at]! *= this.#signs[signsAt + at]!;
    for (let half = 1; half < size; half *= 2) {
      for (let at = 0; at < size; at = (at + half + 1) & ~half) {
        const [a, b] = [floats[at]!, floats[at + half]!];
        floats[at] = a + b;
        floats[at + half] = a - b;
      }
    }
  }

  /**
   * Finds the sketches among the first `count` in the window that differ from `sketch` in at most
   * `bitsMax` bits. Fills `results` with `position << 16 | bits`, and returns their number.
   */
  compare(count: number, bitsMax: number): number {
    if (this.#simd !== null) return this.#simd.compare(SKETCH_AT, 0, count, bitsMax, RESULTS_AT);
    const { words, sketch, results } = this;
    let found = 0;
    for (let position = 0; position < count; position++) {
      let bits = 0;
      for (let at = 0; at < SKETCH_WORDS; at++)
        bits += countBits(words[position * SKETCH_WORDS + at]! ^ sketch[at]!);
      if (bits <= bitsMax) results[found++] = (position << 16) | bits;
    }
    return found;
  }
}

let shared: Kernel | undefined;

/** Returns the kernel of this thread, which is created on first use. */
export function sharedKernel(): Kernel {
  return (shared ??= new Kernel(true));
}
