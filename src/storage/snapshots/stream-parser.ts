// Feeds a stream that arrives in arbitrary pieces to a parser that asks for exact byte counts.
import { Buffer } from "node:buffer";

/** A parser that yields how many bytes it needs next. They are valid until it yields again. */
export type Parser<T> = Generator<number, T, Uint8Array>;

export class StreamParser {
  /** Whether the parser has returned. */
  isDone = false;
  readonly #parser: Parser<unknown>;
  #wantedBytes = 0;
  /** The start of the wanted bytes, if they span several calls of `add`. */
  #parts: Uint8Array[] = [];
  #partBytes = 0;

  constructor(parser: Parser<unknown>) {
    this.#parser = parser;
    this.#resume(new Uint8Array(0));
  }

  /** Parses the next bytes. Returns false if the parser has returned before their end. */
  add(bytes: Uint8Array): boolean {
    let at = 0;
    while (!this.isDone && this.#partBytes + bytes.length - at >= this.#wantedBytes) {
      const end = at + this.#wantedBytes - this.#partBytes;
      let wanted = bytes.subarray(at, end);
      if (this.#partBytes > 0) {
        wanted = Buffer.concat([...this.#parts, wanted]);
        [this.#parts, this.#partBytes] = [[], 0];
      }
      this.#resume(wanted);
      at = end;
    }
    if (at === bytes.length) return true;
    this.#parts.push(Buffer.from(bytes.subarray(at)));
    this.#partBytes += bytes.length - at;
    return !this.isDone;
  }

  #resume(bytes: Uint8Array): void {
    const result = this.#parser.next(bytes);
    if (result.done === true) this.isDone = true;
    else this.#wantedBytes = result.value;
  }
}
