// Encodes RESP2 and RESP3 replies into one growable buffer.
import { limitText } from "../base/limits/limit.ts";
import { limits } from "../base/limits/limits.ts";
import { copyBytes } from "../base/bytes.ts";
import { bufferPool } from "../base/buffer-pool.ts";
import type { ReplyWriter } from "./reply-writer.ts";
import { errorCodeOf } from "./error-replies.ts";

const CR = 0x0d;
const LF = 0x0a;
const PLUS = 0x2b;
const MINUS = 0x2d;
const COLON = 0x3a;
const DOLLAR = 0x24;
const STAR = 0x2a;
const HASH = 0x23;
const COMMA = 0x2c;
const OK = Buffer.from("+OK\r\n");
const NIL = Buffer.from("$-1\r\n");
const NIL_ARRAY = Buffer.from("*-1\r\n");
const NULL = Buffer.from("_\r\n");
/** A buffer that has grown beyond this size is replaced by a small one when it is emptied. */
const REUSED_BYTES_MAX = 4 * 1024 * 1024;
const LOOP_BYTES_MAX = 96;

/** The size of a type byte, the digits of a number below 2^31, and CRLF. */
const HEADER_BYTES_MAX = 13;
/** The size of such a header plus the CRLF after a bulk string. */
const BULK_FRAME_BYTES_MAX = HEADER_BYTES_MAX + 2;

/** The number of error codes that are counted separately. Further codes are counted as `OTHER`. */
const ERROR_CODES_MAX = 128;
/** Matches characters that end a line or do not fit into one byte. */
const UNFIT_FOR_LINE = /[\r\n\u0100-\uffff]/g;

/**
 * Encodes replies as RESP. The clients of a node share one instance, so remove one client's output,
 * for example with `take`, before writing for the next.
 */
export class RespWriter implements ReplyWriter {
  protocol = 2;
  bytes: Buffer;
  view: DataView;
  length = 0;
  /** The total number of errors written. `errorsByCode` counts them by their first word. */
  errors = 0;
  readonly errorsByCode: Map<string, number> = new Map();
  /** The code of the last error. */
  errorCode = "";
  /** True if a reply has exceeded the size limit. All output is discarded until the next `take`. */
  overflowed = false;
  /** Called when `overflowed` becomes true. */
  onOverflow: () => void = () => {};
  readonly #initialBytes: number;
  readonly #limitBytes: number;

  /** @param limitBytes The size above which the output is discarded. See `overflowed`. */
  constructor(initialBytes: number = 1024 * 1024, limitBytes: number = limits.replyBytesMax) {
    this.#initialBytes = initialBytes;
    this.#limitBytes = limitBytes;
    this.bytes = Buffer.allocUnsafeSlow(initialBytes);
    this.view = new DataView(this.bytes.buffer);
  }

  /** Starts a reply in an empty buffer. It discards any output of an interrupted command. */
  reset(protocol: number): void {
    this.protocol = protocol;
    this.overflowed = false;
    this.length = 0;
  }

  /** Removes the output from offset `start` on, and returns a copy of it. Earlier output stays. */
  take(start = 0): Buffer {
    if (this.overflowed) return this.#takeError();
    const size = this.length - start;
    const copy = Buffer.allocUnsafe(size);
    // Most replies are so short that a loop is faster than a call into C++.
    if (size > LOOP_BYTES_MAX) this.bytes.copy(copy, 0, start, this.length);
    else for (let at = 0; at < size; at++) copy[at] = this.bytes[start + at]!;
    this.length = start;
    if (start === 0) this.#shrink();
    return copy;
  }

  /** Copies all output to `target` at offset `at`, and empties the buffer. */
  moveTo(target: Uint8Array, view: DataView, at: number): void {
    copyBytes(this.bytes, this.view, 0, target, view, at, this.length);
    this.length = 0;
    this.#shrink();
  }

  #takeError(): Buffer {
    this.overflowed = false;
    this.length = 0;
    this.#shrink();
    const most = limitText(limits.replyBytesMax);
    return Buffer.from(`-ERR the reply was longer than ${most}; the command has run\r\n`);
  }

  /** Removes the first `count` bytes, after they were sent directly from the buffer. */
  drop(count: number): void {
    if (count < this.length) this.bytes.copyWithin(0, count, this.length);
    this.length -= count;
    if (this.length === 0) this.#shrink();
  }

  ok(): void {
    this.#constant(OK);
  }

  simple(text: string): void {
    this.#line(PLUS, text);
  }

  error(text: string): void {
    this.#countError(text);
    this.#line(MINUS, withoutLineEnd(text).replace(UNFIT_FOR_LINE, " "));
  }

  integer(value: number): void {
    if (value >= 0 && value <= 0x7fffffff) {
      this.#header(COLON, value);
      return;
    }
    this.#line(COLON, String(value));
  }

  integerText(digits: string): void {
    this.#line(COLON, digits);
  }

  bulk(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    if (this.overflowed) return;
    let at = this.#reserve(length + BULK_FRAME_BYTES_MAX);
    const target = this.bytes;
    target[at++] = DOLLAR;
    at = this.#digits(at, length);
    target[at] = CR;
    target[at + 1] = LF;
    at += 2;
    copyBytes(bytes, view, offset, target, this.view, at, length);
    at += length;
    target[at] = CR;
    target[at + 1] = LF;
    this.length = at + 2;
  }

  bulkText(text: string): void {
    this.#text(DOLLAR, "", text);
  }

  nil(): void {
    this.#constant(this.protocol === 3 ? NULL : NIL);
  }

  nilArray(): void {
    this.#constant(this.protocol === 3 ? NULL : NIL_ARRAY);
  }

  array(count: number): void {
    this.#header(STAR, count);
  }

  map(count: number): void {
    if (this.protocol === 3) this.#header(0x25, count);
    else this.#header(STAR, count * 2);
  }

  set(count: number): void {
    this.#header(this.protocol === 3 ? 0x7e : STAR, count);
  }

  double(text: string): void {
    if (this.protocol === 3) this.#line(COMMA, text);
    else this.bulkText(text);
  }

  wholeDouble(value: number): void {
    if (this.protocol === 3) {
      this.#header(COMMA, value);
      return;
    }
    const at = this.#reserve(BULK_FRAME_BYTES_MAX);
    const bytes = this.bytes;
    const from = at + 4; // Skip `$N` and CRLF. N has one digit, as it is at most 9.
    const end = this.#digits(from, value);
    bytes[at] = DOLLAR;
    bytes[at + 1] = 48 + end - from;
    bytes[at + 2] = bytes[end] = CR;
    bytes[at + 3] = bytes[end + 1] = LF;
    this.length = end + 2;
  }

  boolean(value: boolean): void {
    if (this.protocol === 3) this.#line(HASH, value ? "t" : "f");
    else this.integer(value ? 1 : 0);
  }

  verbatim(format: string, text: string): void {
    if (this.protocol === 3) this.#text(0x3d, format + ":", text);
    else this.bulkText(text);
  }

  push(count: number): void {
    this.#header(this.protocol === 3 ? 0x3e : STAR, count);
  }

  /** Appends bytes that are already encoded as RESP. */
  raw(bytes: Uint8Array): void {
    const at = this.#reserve(bytes.length);
    this.bytes.set(bytes, at);
    this.length = at + bytes.length;
  }

  /** Writes a type byte, a non-negative integer below 2^31, and CRLF. */
  #header(type: number, value: number): void {
    let at = this.#reserve(HEADER_BYTES_MAX);
    const bytes = this.bytes;
    bytes[at] = type;
    at = this.#digits(at + 1, value);
    bytes[at] = CR;
    bytes[at + 1] = LF;
    this.length = at + 2;
  }

  /** Writes a non-negative integer below 2^31, and returns the offset after it. */
  #digits(from: number, value: number): number {
    const { bytes } = this;
    let at = from;
    if (value >= 1000) {
      const high = (value / 1000) | 0;
      at = this.#digits(at, high);
      return putThreeDigits(bytes, at, value - high * 1000);
    }
    if (value >= 100) return putThreeDigits(bytes, at, value);
    if (value >= 10) bytes[at++] = 48 + ((value / 10) | 0);
    bytes[at] = 48 + (value % 10);
    return at + 1;
  }

  #countError(text: string): void {
    this.errors++;
    let code = errorCodeOf(text);
    this.errorCode = code;
    const counts = this.errorsByCode;
    if (counts.size >= ERROR_CODES_MAX && !counts.has(code)) code = "OTHER";
    counts.set(code, (counts.get(code) ?? 0) + 1);
  }

  /** Writes a line as latin1, so that bytes from a client's request are echoed unchanged. */
  #line(type: number, text: string): void {
    const at = this.#reserve(text.length + 3);
    this.bytes[at] = type;
    const end = at + 1 + this.bytes.write(text, at + 1, "latin1");
    this.bytes[end] = CR;
    this.bytes[end + 1] = LF;
    this.length = end + 2;
  }

  #text(type: number, prefix: string, text: string): void {
    const size = prefix.length + Buffer.byteLength(text);
    this.#header(type, size);
    const at = this.#reserve(size + 2);
    this.bytes.write(prefix + text, at);
    this.bytes[at + size] = CR;
    this.bytes[at + size + 1] = LF;
    this.length = at + size + 2;
  }

  /** Writes a short, pre-encoded reply. */
  #constant(reply: Uint8Array): void {
    const { length } = reply;
    const at = this.#reserve(length);
    const { bytes } = this;
    for (let place = 0; place < length; place++) bytes[at + place] = reply[place]!;
    this.length = at + length;
  }

  /** Ensures space for `size` more bytes, and returns the offset at which they start. */
  #reserve(size: number): number {
    if (this.length + size > this.bytes.length) this.#grow(size);
    return this.length;
  }

  #grow(size: number): void {
    if (this.length + size > this.#limitBytes) {
      // All further output is discarded, so keep overwriting the start of the buffer.
      this.length = 0;
      if (!this.overflowed) {
        this.overflowed = true;
        this.onOverflow();
      }
      if (size <= this.bytes.length) return;
    }
    this.#replace(Math.max(this.length + size, this.bytes.length * 2));
  }

  #shrink(): void {
    if (this.bytes.length > REUSED_BYTES_MAX) this.#replace(this.#initialBytes);
  }

  /** Switches to a buffer of `size` bytes, and copies the output into it. */
  #replace(size: number): void {
    this.bytes = bufferPool.reallocate(this.bytes, this.length, size);
    this.view = new DataView(this.bytes.buffer);
  }
}

/** Writes a number below 1000 as three digits, and returns the offset after them. */
function putThreeDigits(bytes: Uint8Array, at: number, value: number): number {
  bytes[at] = 48 + ((value / 100) | 0);
  bytes[at + 1] = 48 + (((value / 10) | 0) % 10);
  bytes[at + 2] = 48 + (value % 10);
  return at + 3;
}

/** Removes trailing CR and LF characters, as Redis does for error messages. */
function withoutLineEnd(text: string): string {
  let end = text.length;
  while (end > 0 && (text[end - 1] === "\n" || text[end - 1] === "\r")) end--;
  return text.slice(0, end);
}
