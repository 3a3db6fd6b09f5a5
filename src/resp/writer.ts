// Encodes RESP2 and RESP3 replies into one growable buffer.
import { limitText } from "../base/limits/limit.ts";
import { limits } from "../base/limits/limits.ts";
import { copyBytes } from "../base/bytes.ts";
import { bufferPool } from "../base/buffer-pool.ts";
import type { ReplyRecipient, ReplyWriter } from "./reply-writer.ts";
import { errorCodeOf } from "./error-replies.ts";

const LF = 0x0a;
const CRLF = 0x0d0a;
const PLUS = 0x2b;
const MINUS = 0x2d;
const COLON = 0x3a;
const DOLLAR = 0x24;
const STAR = 0x2a;
const HASH = 0x23;
const COMMA = 0x2c;
/** The first four bytes of `+OK` and CRLF. */
const OK_HEAD = 0x2b4f4b0d;
const NIL = Buffer.from("$-1\r\n");
const NIL_ARRAY = Buffer.from("*-1\r\n");
const NULL = Buffer.from("_\r\n");
/** A buffer that has grown beyond this size is replaced by a small one when it is emptied. */
const REUSED_BYTES_MAX = 4 * 1024 * 1024;
const LOOP_BYTES_MAX = 96;
/** Up to this length, a loop encodes a text faster than a call into C++. */
const LOOP_TEXT_MAX = 32;

/** The size of a type byte, the digits of a number below 2^31, and CRLF. */
const HEADER_BYTES_MAX = 13;
/** The size of such a header plus the CRLF after a bulk string. */
const BULK_FRAME_BYTES_MAX = HEADER_BYTES_MAX + 2;

/** The end of the buffer is reserved for the short writes that follow an overflow. */
const SPARE_BYTES = 2 * BULK_FRAME_BYTES_MAX;
/** The space for the last elements of a reply that has reached its limit. */
const TAIL_BYTES = 4096;

/**
 * Replies are built up to this much beyond the output buffer limit, which leaves space for the
 * earlier replies of a pipeline.
 */
export const REPLY_MARGIN_BYTES: number = 16 * 1024 * 1024;
/** The recipient is notified before a buffer of this size is filled. */
export const LONG_REPLY_BYTES: number = 16 * 1024 * 1024;

/** The number of error codes that are counted separately. Further codes are counted as `OTHER`. */
const ERROR_CODES_MAX = 128;
/** Matches characters that end a line or do not fit into one byte. */
const UNFIT_FOR_LINE = /[\r\n\u0100-\uffff]/g;

/** Returns the error that replaces a reply of more than `bytesMax` bytes. */
export function longReplyErrorOf(bytesMax: number, isRead: boolean): string {
  const size = `longer than ${limitText(bytesMax)}`;
  const raise = bytesMax < limits.replyBytesMax ? ", or raise client-output-buffer-limit" : "";
  return isRead
    ? `ERR the reply is ${size}. Read the data in smaller parts${raise}`
    : `UNCERTAIN the command has run, but its reply is ${size}. Request less data${raise}`;
}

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
  /**
   * True if the output has outgrown {@link replyBytesMax}. Further output is only counted, until
   * the reply is removed. While the buffer is less than half full, it accepts a value of any size.
   */
  overflowed = false;
  /** If the recipient accepts longer replies than this writer's own limit, its limit applies. */
  recipient: ReplyRecipient | null = null;
  readonly #initialBytes: number;
  readonly #limitBytes: number;
  /** A write that would end beyond this offset must call `#grow`. */
  #end: number;
  /** Whether the buffer has grown beyond `REUSED_BYTES_MAX`. */
  #isLarge = false;
  /** After an overflow: the length of the intact output, and the bytes that were discarded. */
  #intactBytes = 0;
  #omittedBytes = 0;

  /** @param limitBytes The size above which the output is discarded. See `overflowed`. */
  constructor(initialBytes: number = 1024 * 1024, limitBytes: number = limits.replyBytesMax) {
    this.#initialBytes = Math.max(initialBytes, SPARE_BYTES);
    this.#limitBytes = limitBytes;
    this.bytes = Buffer.allocUnsafeSlow(this.#initialBytes);
    this.view = new DataView(this.bytes.buffer);
    this.#end = this.#initialBytes - SPARE_BYTES;
  }

  /** Returns a writer whose limit is that of a recipient, but at least the default one. */
  static for(recipient: ReplyRecipient, initialBytes?: number): RespWriter {
    const writer = new RespWriter(initialBytes, limits.defaultReplyBytesMax);
    writer.recipient = recipient;
    return writer;
  }

  get replyBytesMax(): number {
    const wanted = this.recipient && (this.recipient.replyBytesMax ?? limits.replyBytesMax);
    return Math.max(this.#limitBytes, wanted ?? 0);
  }

  onLongReply(): void {
    this.recipient?.onLongReply?.();
  }

  /** The size of the output, including what was discarded. */
  get size(): number {
    return this.overflowed ? this.length + this.#omittedBytes : this.length;
  }

  /** Starts a reply in an empty buffer. It discards any output of an interrupted command. */
  reset(protocol: number): void {
    this.protocol = protocol;
    if (this.overflowed) this.truncate(0);
    this.length = 0;
  }

  /** Discards the output from offset `length` on, which ends an overflow that began there. */
  truncate(length: number): void {
    this.length = length;
    if (!this.overflowed || length > this.#intactBytes) return;
    this.overflowed = false;
    this.#end = this.bytes.length - SPARE_BYTES;
    if (length === 0 && this.#isLarge) this.#replace(this.#initialBytes);
  }

  /** Replaces the reply that starts at offset `from` with an error, after it has overflowed. */
  rejectOverflow(from: number, isRead: boolean): void {
    this.truncate(from);
    this.error(longReplyErrorOf(this.replyBytesMax, isRead));
  }

  /**
   * Passes on the overflow of a write's reply that was captured for `outer`, and empties the
   * buffer. Returns the reply that replicas store for a retry, or null if it is only too long to be
   * stored. That depends on the size alone, so the replicas may have different limits.
   */
  passOverflowTo(outer: ReplyWriter): Buffer | null {
    const { size } = this;
    if (outer instanceof RespWriter) {
      outer.#overflow();
      outer.#omittedBytes += size;
    } else outer.error(longReplyErrorOf(this.replyBytesMax, false));
    const error = this.take();
    return size > limits.replyBytesMax ? error : null;
  }

  /** Removes the output from offset `start` on, and returns it. Earlier output stays. */
  take(start = 0): Buffer {
    if (this.overflowed) return this.#takeError();
    const size = this.length - start;
    if (size > REUSED_BYTES_MAX && start === 0) return this.#takeBuffer();
    const copy = Buffer.allocUnsafe(size);
    // Most replies are so short that a loop is faster than a call into C++.
    if (size > LOOP_BYTES_MAX) this.bytes.copy(copy, 0, start, this.length);
    else for (let at = 0; at < size; at++) copy[at] = this.bytes[start + at]!;
    this.length = start;
    if (start === 0 && this.#isLarge) this.#replace(this.#initialBytes);
    return copy;
  }

  /** A large buffer is not reused, so its contents need no copy. */
  #takeBuffer(): Buffer {
    const taken = this.bytes.subarray(0, this.length);
    this.length = 0;
    this.#use(Buffer.allocUnsafeSlow(this.#initialBytes));
    return taken;
  }

  /** Copies all output to `target` at offset `at`, and empties the buffer. */
  moveTo(target: Uint8Array, view: DataView, at: number): void {
    copyBytes(this.bytes, this.view, 0, target, view, at, this.length);
    this.length = 0;
    if (this.#isLarge) this.#replace(this.#initialBytes);
  }

  #takeError(): Buffer {
    this.truncate(0);
    const most = limitText(limits.replyBytesMax);
    return Buffer.from(`-ERR the reply was longer than ${most}; the command has run\r\n`);
  }

  /** Removes the first `count` bytes after they were used in place, or all after an overflow. */
  drop(count: number): void {
    if (this.overflowed) return this.truncate(0);
    if (count < this.length) this.bytes.copyWithin(0, count, this.length);
    this.length -= count;
    if (this.length === 0 && this.#isLarge) this.#replace(this.#initialBytes);
  }

  ok(): void {
    const at = this.#reserve(5);
    this.view.setUint32(at, OK_HEAD);
    this.bytes[at + 4] = LF;
    this.length = at + 5;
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
    let at = this.#reserve(length + BULK_FRAME_BYTES_MAX);
    if (this.overflowed) {
      this.#header(DOLLAR, length);
      return this.#omit(length + 2);
    }
    at = this.#putHeader(at, DOLLAR, length);
    copyBytes(bytes, view, offset, this.bytes, this.view, at, length);
    this.view.setUint16(at + length, CRLF);
    this.length = at + length + 2;
  }

  bulkText(text: string): void {
    this.#text(DOLLAR, text);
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
    const from = at + 4; // Skip `$N` and CRLF. N has one digit, as it is at most 9.
    const end = putDigits(this.view, from, value | 0);
    this.#putHeader(at, DOLLAR, end - from);
    this.#endLine(end);
  }

  boolean(value: boolean): void {
    if (this.protocol === 3) this.#line(HASH, value ? "t" : "f");
    else this.integer(value ? 1 : 0);
  }

  verbatim(format: string, text: string): void {
    if (this.protocol === 3) this.#text(0x3d, `${format}:${text}`);
    else this.bulkText(text);
  }

  push(count: number): void {
    this.#header(this.protocol === 3 ? 0x3e : STAR, count);
  }

  /** Appends bytes that are already encoded as RESP. */
  raw(bytes: Uint8Array): void {
    const at = this.#reserve(bytes.length);
    if (this.overflowed) return this.#omit(bytes.length);
    this.bytes.set(bytes, at);
    this.length = at + bytes.length;
  }

  /**
   * Writes a whole reply that an in-process client has encoded itself. It is framed like a bulk
   * string, but its type byte is `@`, which no command or script can produce.
   */
  encoded(bytes: Buffer, length: number): void {
    this.#header(0x40, length);
    const at = this.#reserve(length + 2);
    if (this.overflowed) return this.#omit(length + 2);
    this.#endLine(at + bytes.copy(this.bytes, at, 0, length));
  }

  /** Writes a type byte, a non-negative integer below 2^31, and CRLF. */
  #header(type: number, value: number): void {
    this.length = this.#putHeader(this.#reserve(HEADER_BYTES_MAX), type, value);
  }

  /** Writes a header into reserved space, and returns the offset after it. */
  #putHeader(at: number, type: number, value: number): number {
    const { view } = this;
    if (value < 10) {
      view.setInt32(at, (type << 24) | ((48 + value) << 16) | CRLF);
      return at + 4;
    }
    view.setUint8(at, type);
    const end = putDigits(view, at + 1, value | 0);
    view.setUint16(end, CRLF);
    return end + 2;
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
    if (this.overflowed) return this.#omit(text.length + 3);
    this.bytes[at] = type;
    this.#putLatin1(at + 1, text);
  }

  #text(type: number, text: string): void {
    if (text.length <= LOOP_TEXT_MAX && this.#putIfAscii(type, text)) return;
    const size = Buffer.byteLength(text);
    this.#header(type, size);
    const at = this.#reserve(size + 2);
    if (this.overflowed) return this.#omit(size + 2);
    if (size === text.length) this.#putLatin1(at, text);
    else this.#endLine(at + this.bytes.write(text, at));
  }

  /** Writes a short text in one pass. If it is not ASCII, the length stays unchanged. */
  #putIfAscii(type: number, text: string): boolean {
    const { length } = text;
    const at = this.#putHeader(this.#reserve(length + BULK_FRAME_BYTES_MAX), type, length);
    if (this.overflowed) return false;
    const { bytes } = this;
    let bits = 0;
    for (let place = 0; place < length; place++) bits |= bytes[at + place] = text.charCodeAt(place);
    if (bits < 0x80) this.#endLine(at + length);
    return bits < 0x80;
  }

  /** Writes one byte for each character, and CRLF, into reserved space. */
  #putLatin1(at: number, text: string): void {
    const { bytes } = this;
    const { length } = text;
    if (length > LOOP_TEXT_MAX) bytes.write(text, at, "latin1");
    else for (let place = 0; place < length; place++) bytes[at + place] = text.charCodeAt(place);
    this.#endLine(at + length);
  }

  #endLine(at: number): void {
    this.view.setUint16(at, CRLF);
    this.length = at + 2;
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
    if (this.length + size > this.#end) this.#grow(size);
    return this.length;
  }

  #grow(size: number): void {
    const [needed, bytesMax] = [this.length + size, this.replyBytesMax];
    if (this.overflowed || (needed > bytesMax && this.length > bytesMax / 2)) {
      this.#overflow();
      return;
    }
    // Near the limit, go to it in one step. The part that stays unwritten takes no physical memory.
    const doubled = Math.max(needed + SPARE_BYTES, this.bytes.length * 2);
    if (doubled >= LONG_REPLY_BYTES) this.onLongReply();
    this.#replace(doubled * 2 > bytesMax ? Math.max(needed, bytesMax) + TAIL_BYTES : doubled);
  }

  /** Counts the last short write, and lets the next one overwrite it. */
  #overflow(): void {
    if (!this.overflowed) {
      this.overflowed = true;
      this.#intactBytes = this.length;
      this.#omittedBytes = 0;
      this.#end = -1;
    }
    // The additional byte tells later replies from the one that has overflowed.
    this.#omittedBytes += this.length - (this.#intactBytes + 1);
    this.length = this.#intactBytes + 1;
  }

  #omit(size: number): void {
    this.#omittedBytes += size;
  }

  /** Switches to a buffer of `size` bytes, and copies the output into it. */
  #replace(size: number): void {
    this.#use(bufferPool.reallocate(this.bytes, this.length, size));
  }

  #use(bytes: Buffer): void {
    this.bytes = bytes;
    this.view = new DataView(bytes.buffer);
    this.#end = bytes.length - SPARE_BYTES;
    this.#isLarge = bytes.length > REUSED_BYTES_MAX;
  }
}

/** Writes a non-negative 32-bit integer, and returns the offset after it. */
function putDigits(view: DataView, from: number, value: number): number {
  let end = from + 1;
  for (let rest = value; rest >= 10; rest = (rest / 10) | 0) end++;
  for (let at = end, rest = value; at > from; rest = (rest / 10) | 0)
    view.setUint8(--at, 48 + (rest % 10));
  return end;
}

/** Removes trailing CR and LF characters, as Redis does for error messages. */
function withoutLineEnd(text: string): string {
  let end = text.length;
  while (end > 0 && (text[end - 1] === "\n" || text[end - 1] === "\r")) end--;
  return text.slice(0, end);
}
