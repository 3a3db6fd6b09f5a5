// Passes short byte strings between layers without allocating. A new `Uint8Array` and its
// `DataView` cost several times as much as a copy of 100 bytes.
import { copyBytes, viewOf } from "./bytes.ts";

/** The length of the longest string that {@link ScratchBytes} takes. */
export const SCRATCH_BYTES_MAX = 256;

/** Memory for one string at a time, with a reusable array and view for each length. */
export class ScratchBytes {
  readonly #bytes = new Uint8Array(SCRATCH_BYTES_MAX);
  readonly #view = viewOf(this.#bytes);
  readonly #arrays = new Array<Uint8Array | undefined>(SCRATCH_BYTES_MAX + 1);
  readonly #views = new Array<DataView | undefined>(SCRATCH_BYTES_MAX + 1);

  /** Returns a copy of a range, which is valid until the next call. */
  copy(bytes: Uint8Array, view: DataView, at: number, length: number): Uint8Array {
    copyBytes(bytes, view, at, this.#bytes, this.#view, 0, length);
    return (this.#arrays[length] ??= this.#bytes.subarray(0, length));
  }

  /** Like `viewOf`, but allocates nothing for a result of {@link copy}. */
  viewOf(bytes: Uint8Array): DataView {
    const { length } = bytes;
    if (length > SCRATCH_BYTES_MAX || this.#arrays[length] !== bytes) return viewOf(bytes);
    return (this.#views[length] ??= viewOf(bytes));
  }
}

/** Holds the forwarded operation or reply that is being received, if it is short. */
export const receivedBytes: ScratchBytes = new ScratchBytes();
