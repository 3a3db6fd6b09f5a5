// Encodes the commands of a connection, and writes them to the socket together, because a write
// costs more than all other work for a small command.
import type { ClientSocket } from "../platform/system/client-socket.ts";
import { writeNow } from "../platform/system/library-socket.ts";
import type { Word } from "../resp/values.ts";
import { encodeWord, sealed } from "./input/words.ts";

const BLOCK_BYTES = 32 * 1024;
/** A longer argument is passed to the socket by itself. */
const COPIED_BYTES_MAX = BLOCK_BYTES / 4;
/** Up to this length, a loop is faster than a call into C++. */
const SHORT_TEXT = 32;

export class CommandBuffer {
  readonly #socket: ClientSocket;
  /** The socket may still hold the bytes before `#start`, so they are never overwritten. */
  #block = Buffer.alloc(0);
  #start = 0;
  #end = 0;

  constructor(socket: ClientSocket) {
    this.#socket = socket;
  }

  /** Adds a valid command, which is written in a microtask. The caller may reuse its bytes. */
  add(args: readonly Word[]): void {
    if (this.#start === this.#end) void Promise.resolve().then(this.flush);
    this.#addLength(0x2a, args.length, 0);
    for (const word of args) {
      const arg = typeof word === "string" ? word : encodeWord(word);
      const isText = typeof arg === "string";
      if (!isText || arg.length > SHORT_TEXT || !this.#addAscii(arg)) {
        const length = isText ? Buffer.byteLength(arg) : arg.length;
        this.#addLength(0x24, length, length > COPIED_BYTES_MAX ? 0 : length);
        if (length > COPIED_BYTES_MAX) {
          this.#write(true);
          this.#socket.write(isText ? arg : (sealed([arg])[0] as Uint8Array));
        } else if (isText) this.#end += this.#block.write(arg, this.#end);
        else this.#block.set(arg, (this.#end += length) - length);
      }
      this.#block[this.#end++] = 0x0d;
      this.#block[this.#end++] = 0x0a;
    }
  }

  /** Writes the commands that have been added. */
  readonly flush = (): void => {
    const from = this.#start;
    if (from < this.#end) this.#start += writeNow(this.#socket, this.#block, from, this.#end);
    if (this.#start === this.#end) this.#start = this.#end = from;
    this.#write(false);
    this.#socket.uncork();
  };

  /** Adds a line with a type and a length, with room for `bytes` and a line ending after it. */
  #addLength(type: number, length: number, bytes: number): void {
    if (this.#end + bytes + 16 > this.#block.length) {
      this.#write(true);
      [this.#block, this.#start, this.#end] = [Buffer.allocUnsafeSlow(BLOCK_BYTES), 0, 0];
    }
    let end = this.#end + 2;
    for (let limit = 10; length >= limit; limit *= 10) end++;
    this.#block[this.#end] = type;
    for (let at = end - 1, left = length; at > this.#end; at--, left = (left / 10) >>> 0)
      this.#block[at] = 0x30 + (left % 10);
    this.#block[end] = 0x0d;
    this.#block[end + 1] = 0x0a;
    this.#end = end + 2;
  }

  /** Adds a short text with its length. Returns false, and adds nothing, if it is not ASCII. */
  #addAscii(text: string): boolean {
    this.#addLength(0x24, text.length, text.length);
    const [block, from] = [this.#block, this.#end];
    let codes = 0;
    for (let at = 0; at < text.length; at++) codes |= block[from + at] = text.charCodeAt(at);
    this.#end += codes < 0x80 ? text.length : -`$${text.length}\r\n`.length;
    return codes < 0x80;
  }

  #write(hasMore: boolean): void {
    if (this.#start === this.#end) return;
    if (hasMore && this.#socket.writableCorked === 0) this.#socket.cork();
    this.#socket.write(this.#block.subarray(this.#start, this.#end));
    this.#start = this.#end;
  }
}
