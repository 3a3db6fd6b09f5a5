// Runs the loops of kernel.as. Values are copied into its memory one block at a time. All commands
// share that memory, so its contents are valid only within one command.
import { Buffer } from "node:buffer";
import { LOOP_BYTES_MAX, viewOf } from "../base/bytes.ts";
import { KERNEL_CODE } from "./generated/kernel-code.ts";

/** The parts of the global `WebAssembly` object that this file uses. */
declare const WebAssembly: {
  Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer };
  Module: new (code: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { exports: Loops };
};

/** The size of a block, which is small enough to stay in the CPU's fastest caches. */
export const BLOCK_BYTES = 16_384;
/** The blocks: the result so far, the next source, and the bits that several sources have. */
export const RESULT_AT = 0;
export const SOURCE_AT: number = RESULT_AT + BLOCK_BYTES;
export const REPEATED_AT: number = SOURCE_AT + BLOCK_BYTES;
/** The 64 bytes of XXH3's sums, which are followed by its secret. CRC-64 uses the first sum. */
export const SUMS_AT: number = REPEATED_AT + BLOCK_BYTES;

/** The loops that combine another block into the result. */
export type BitwiseLoop =
  | "and"
  | "or"
  | "xor"
  | "xorOnce"
  | "invert"
  | "keepSourceOnly"
  | "dropSource"
  | "dropRepeated";

interface Loops extends Record<
  BitwiseLoop | "mergeRegisters" | "countRegisters" | "crc",
  (size: number) => void
> {
  countBits(size: number): number;
  mergeRuns(size: number): 0 | 1;
  accumulate(from: number, stripes: number, secretFrom: number): void;
  scramble(): void;
  mix(at: number, secretAt: number): bigint;
}

class Kernel {
  readonly #memory = new WebAssembly.Memory({ initial: 2, maximum: 2 });
  readonly bytes: Uint8Array = new Uint8Array(this.#memory.buffer);
  readonly view: DataView = viewOf(this.bytes);
  readonly loops: Loops = new WebAssembly.Instance(
    new WebAssembly.Module(Buffer.from(KERNEL_CODE, "base64")),
    { env: { memory: this.#memory } },
  ).exports;

  /** Copies `size` bytes from offset `at` of a view to offset `to` of the memory. */
  load(to: number, view: DataView, at: number, size: number): void {
    if (size > LOOP_BYTES_MAX) {
      return this.bytes.set(new Uint8Array(view.buffer, view.byteOffset + at, size), to);
    }
    let done = 0;
    for (; done + 4 <= size; done += 4)
      this.view.setInt32(to + done, view.getInt32(at + done, true), true);
    for (; done < size; done++) this.bytes[to + done] = view.getUint8(at + done);
  }
}

let shared: Kernel | undefined;

/** Returns the kernel of this thread, which is created on first use. */
export function kernel(): Kernel {
  return (shared ??= new Kernel());
}
