// A zero-copy reference to a string that was read from a DUMP payload or found by SORT. It points
// either into the source buffer or at the digits of a formatted integer.
import { viewOf } from "../../base/bytes.ts";
import { INTEGER_TEXT_BYTES_MAX, writeAscii, writeInteger } from "../integers.ts";

export const NO_BYTES: Uint8Array = new Uint8Array(0);
export const NO_VIEW: DataView = viewOf(NO_BYTES);

/** A mutable range of bytes. One object is reused for successive strings. */
export class ByteRange {
  bytes: Uint8Array = NO_BYTES;
  view: DataView = NO_VIEW;
  offset = 0;
  length = 0;
  /** Allocated at first use, because that takes longer than reading a small payload. */
  #digits: Uint8Array = NO_BYTES;
  #digitsView: DataView = NO_VIEW;

  set(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    this.bytes = bytes;
    this.view = view;
    this.offset = offset;
    this.length = length;
  }

  /** Points the range at the decimal digits of an integer. */
  setInteger(value: number | bigint): void {
    if (this.#digits === NO_BYTES) {
      this.#digits = Buffer.allocUnsafe(INTEGER_TEXT_BYTES_MAX);
      this.#digitsView = viewOf(this.#digits);
    }
    const digits = this.#digits;
    const length =
      typeof value === "bigint"
        ? writeAscii(digits, value.toString())
        : writeInteger(digits, value);
    this.set(digits, this.#digitsView, 0, length);
  }
}
