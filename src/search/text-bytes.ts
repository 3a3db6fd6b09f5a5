// Converts and copies short texts without the allocations and native calls of `Buffer`.
import { bufferOf, latin1, viewOf } from "../base/bytes.ts";

/** Up to this length, a loop copies faster than a native call. */
const LOOP_BYTES_MAX = 64;
/** V8 keeps the result of a concatenation in one piece up to this length. */
const CONCATENATED_BYTES_MAX = 12;

/** The bytes of the latest text, which has a character for each byte. Other bytes may follow. */
export class TextBytes {
  readonly #short = new Uint8Array(new ArrayBuffer(256));
  readonly #shortView = viewOf(this.#short);
  bytes: Uint8Array = this.#short;
  view: DataView = this.#shortView;

  set(text: string): this {
    const isShort = text.length <= this.#short.length;
    this.bytes = writeText(text, isShort ? this.#short : new Uint8Array(text.length));
    this.view = isShort ? this.#shortView : viewOf(this.bytes);
    return this;
  }
}

/** Writes a byte for each character to the start of `target`, and returns that. */
export function writeText(text: string, target: Uint8Array): Uint8Array {
  if (text.length > LOOP_BYTES_MAX) bufferOf(target).write(text, "latin1");
  else for (let at = 0; at < text.length; at++) target[at] = text.charCodeAt(at);
  return target;
}

/** Returns a range as text, with a character for each byte. */
export function textOfRange(bytes: Uint8Array, start: number, end: number): string {
  if (end - start > CONCATENATED_BYTES_MAX) return latin1(bytes.subarray(start, end));
  let text = "";
  for (let at = start; at < end; at++) text += String.fromCharCode(bytes[at]!);
  return text;
}

export function copyRange(
  source: Uint8Array,
  from: number,
  target: Uint8Array,
  to: number,
  length: number,
): void {
  if (length > LOOP_BYTES_MAX)
    target.set(new Uint8Array(source.buffer, source.byteOffset + from, length), to);
  else for (let at = 0; at < length; at++) target[to + at] = source[from + at]!;
}
