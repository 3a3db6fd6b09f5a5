// Multiplies a rounded query with rounded vectors. The vectors are copied through a fixed window,
// because growing a WebAssembly memory detaches its buffer, which slows down the whole process.
import { Buffer } from "node:buffer";
import { KERNEL_CODE } from "./generated/kernel-code.ts";

/** The parts of the global `WebAssembly` object that this file uses. */
declare const WebAssembly: {
  validate(code: Uint8Array): boolean;
  Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer };
  Module: new (code: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { exports: { multiply: Multiply } };
};

type Multiply = (query: number, codes: number, count: number, stride: number, out: number) => void;

export const WINDOW_BYTES = 131_072;
export const WINDOW_VECTORS = 1_024;
const PAGE_BYTES = 65_536;
const PRODUCTS_AT = WINDOW_BYTES;
const QUERY_AT = PRODUCTS_AT + 4 * WINDOW_VECTORS;
/** This leaves room for a query of 30,720 dimensions. */
const PAGES = 3;

/** All scans share the kernel, so its contents are lost when a scan pauses. */
export class Kernel {
  readonly window: Int8Array;
  readonly query: Int16Array;
  readonly products: Int32Array;
  readonly #multiply: Multiply | null = null;

  /** @param allowsSimd Without SIMD, which some virtual processors lack, only the speed differs. */
  constructor(allowsSimd: boolean) {
    const memory = new WebAssembly.Memory({ initial: PAGES, maximum: PAGES });
    this.window = new Int8Array(memory.buffer, 0, WINDOW_BYTES);
    this.products = new Int32Array(memory.buffer, PRODUCTS_AT, WINDOW_VECTORS);
    this.query = new Int16Array(memory.buffer, QUERY_AT, (PAGES * PAGE_BYTES - QUERY_AT) / 2);
    const code = Buffer.from(KERNEL_CODE, "base64");
    if (!allowsSimd || !WebAssembly.validate(code)) return;
    const instance = new WebAssembly.Instance(new WebAssembly.Module(code), { env: { memory } });
    this.#multiply = instance.exports.multiply;
  }

  /** Fills `products` for the first `count` vectors in the window. */
  multiply(count: number, stride: number): void {
    if (this.#multiply !== null) return this.#multiply(QUERY_AT, 0, count, stride, PRODUCTS_AT);
    const { window, query, products } = this;
    for (let vector = 0; vector < count; vector++) {
      let sum = 0;
      for (let at = 0; at < stride; at++) sum += window[vector * stride + at]! * query[at]!;
      products[vector] = sum;
    }
  }
}

let shared: Kernel | undefined;

/** Returns the kernel of this thread, which is created on first use. */
export function sharedKernel(): Kernel {
  return (shared ??= new Kernel(true));
}
