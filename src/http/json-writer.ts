// Writes command replies as JSON text. A command writes to it directly, so that its elements become
// neither RESP nor JavaScript values. Stored and forwarded replies are converted from RESP.
import { isUtf8 } from "node:buffer";
import { bufferPool } from "../base/buffer-pool.ts";
import { copyBytes, viewOf } from "../base/bytes.ts";
import { limits } from "../base/limits/limits.ts";
import { convertReplies, writeReply } from "../resp/replay-reply.ts";
import type { ReplyValue } from "../resp/reply-reader.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import { unmarkScriptError } from "../resp/script-error-mark.ts";
import { EncodedReply } from "../resp/shared-bulk.ts";
import { LONG_REPLY_BYTES, type RespWriter } from "../resp/writer.ts";
import { putBase64 } from "./base64.ts";
import { jsonBytes, jsonFits, jsonNumber, jsonPairs, tooLongForJson } from "./json-values.ts";
import { Problem } from "./problem.ts";

/**
 * `typed` is the format of the HTTP API, with the shapes of RESP3. Its variants `fields` and
 * `scores` write the inner arrays of a page of a hash or sorted set as objects. The others are
 * those of the Upstash protocol, which has the shapes of RESP2, and name the encoding of strings.
 */
export type JsonFormat = "typed" | "fields" | "scores" | "utf8" | "base64";

/** Up to this length, a loop is faster than calls into C++. */
const LOOP_BYTES_MAX = 256;
const [QUOTE, COMMA, COLON, BACKSLASH] = [0x22, 0x2c, 0x3a, 0x5c];
const SCORED = ['{"member":', ',"score":'];

interface OpenAggregate {
  readonly outer: OpenAggregate | null;
  readonly count: number;
  written: number;
  /** The offsets of the elements of a map, whose names are checked at its end. Null otherwise. */
  readonly starts: number[] | null;
  /** The text before each element, if the aggregate is an object with fixed names. */
  readonly labels: readonly string[] | null;
}

/** Builds one JSON text at a time. */
export class JsonWriter implements ReplyWriter {
  readonly protocol: number;
  readonly format: JsonFormat;
  readonly #kept: Buffer = Buffer.allocUnsafeSlow(64 * 1024);
  #bytes: Buffer = this.#kept;
  readonly #keptView: DataView = viewOf(this.#kept);
  #view: DataView = this.#keptView;
  #length = 0;
  #isTooLong = false;
  #open: OpenAggregate | null = null;
  /** Whether the current reply is a command's outcome, which is wrapped in an object. */
  #isOutcome = false;
  /** The session's writer, while a command writes its reply. */
  #session: RespWriter | null = null;
  #sessionStart = 0;
  /** Whether the next value is the reply of EXEC, whose elements are separate outcomes. */
  #isTransaction = false;

  constructor(format: JsonFormat) {
    this.format = format;
    this.protocol = format === "utf8" || format === "base64" ? 2 : 3;
  }

  get replyBytesMax(): number | undefined {
    return this.#session?.replyBytesMax;
  }

  onLongReply(): void {
    this.#session?.onLongReply();
  }

  /**
   * Starts the outcome of a command. An error, a status or an integer goes to `session` unchanged,
   * because the session and the endpoints examine these. So does a reply that is already RESP.
   */
  begin(session: RespWriter, isTransaction = false): ReplyWriter {
    this.#reset(session);
    this.#sessionStart = session.length;
    this.#isTransaction = isTransaction;
    return this;
  }

  end(isRead: boolean): void {
    if (this.#isTooLong) {
      const { code, message } = tooLongForJson(isRead);
      this.#session!.truncate(this.#sessionStart);
      this.#session!.error(`${code} ${message}`);
    }
    this.#reset(null);
  }

  discard(): void {
    this.#length = 0;
    this.#open = null;
  }

  /** The session's writer, if the next value is a whole reply. */
  get #direct(): RespWriter | null {
    return this.#open === null ? this.#session : null;
  }

  /** Returns what `write` writes, or null if it is too long. Release it to the buffer pool. */
  render(write: (json: JsonWriter) => void): Buffer | null {
    this.#reset(null);
    write(this);
    const bytes = this.#isTooLong ? null : this.#bytes.subarray(0, this.#length);
    const isKept = this.#bytes === this.#kept;
    this.#bytes = this.#kept;
    this.#view = this.#keptView;
    if (bytes === null || !isKept) return bytes;
    if (bytes.length < bufferPool.bytesMin) return Buffer.from(bytes);
    const copy = bufferPool.acquire(bytes.length);
    return copy.subarray(0, bytes.copy(copy));
  }

  #reset(session: RespWriter | null): void {
    if (this.#bytes !== this.#kept) bufferPool.release(this.#bytes);
    this.#bytes = this.#kept;
    this.#view = this.#keptView;
    this.#length = 0;
    this.#isTooLong = false;
    this.#open = null;
    this.#session = session;
    this.#isOutcome = session !== null;
    this.#isTransaction = false;
  }

  /** Writes a command's outcome, such as `{"type":"null","value":null}` or `{"result":null}`. */
  outcome(reply: ReplyValue): void {
    if (reply instanceof EncodedReply) return this.copy(reply);
    this.#isOutcome = true;
    this.value(reply);
    this.#isOutcome = false;
  }

  /** Appends encoded JSON, without the given numbers of bytes at its start and end. */
  copy({ input, view, start, length }: EncodedReply, head = 0, tail = 0): void {
    const size = length - head - tail;
    const at = this.#reserve(size);
    if (this.#isTooLong) return;
    copyBytes(input, view, start + head, this.#bytes, this.#view, at, size);
    this.#length = at + size;
  }

  /** Writes a parsed reply, or an element of one. */
  value(reply: ReplyValue): void {
    writeReply(reply, this);
  }

  /** Appends JSON text between two values. */
  text(json: string): void {
    const { length } = json;
    const at = this.#reserve(length > LOOP_BYTES_MAX ? Buffer.byteLength(json) : 3 * length);
    if (this.#isTooLong) return;
    const bytes = this.#bytes;
    let done = 0;
    if (length <= LOOP_BYTES_MAX)
      while (done < length && json.charCodeAt(done) < 0x80)
        bytes[at + done] = json.charCodeAt(done++);
    this.#length = at + (done === length ? length : bytes.write(json, at));
  }

  ok(): void {
    this.simple("OK");
  }

  simple(text: string): void {
    if (this.#direct !== null) return this.#direct.simple(text);
    // Upstash's clients expect the status OK without encoding, but only as the whole result.
    if (this.format !== "base64" || (text === "OK" && this.#open === null))
      this.#scalar("status", text);
    else this.bulkText(text);
  }

  error(text: string): void {
    if (this.#direct !== null) this.#direct.error(text);
    else if (this.protocol === 3) this.#scalar("error", Problem.ofReply(text));
    else if (this.#open !== null) this.bulkText(text);
    else this.text(JSON.stringify({ error: unmarkScriptError(text) ?? text }));
  }

  integer(value: number): void {
    if (this.#direct !== null) this.#direct.integer(value);
    else this.#scalar("integer", value);
  }

  integerText(digits: string): void {
    const number = jsonNumber(digits);
    if (typeof number === "string" && this.protocol === 2) this.bulkText(number);
    else this.#scalar("integer", number);
  }

  bigNumber(digits: string): void {
    this.integerText(digits);
  }

  bulk(bytes: Uint8Array, view: DataView, offset: number, length: number): void {
    this.#beginValue("string");
    if (length > LOOP_BYTES_MAX || !this.#shortString(bytes, view, offset, offset + length)) {
      const whole = Buffer.from(bytes.buffer, bytes.byteOffset + offset, length);
      this.#isTooLong ||= !jsonFits(whole, limits.httpJsonBytesMax - this.#length);
      if (this.#isTooLong) this.#length = 0;
      else if (this.format !== "base64") this.text(JSON.stringify(jsonBytes(whole)));
      else for (const part of ['"', whole.toString("base64"), '"']) this.text(part);
    }
    this.#endValue();
  }

  bulkText(text: string): void {
    if (this.format === "base64" || text.length > LOOP_BYTES_MAX) {
      const bytes = Buffer.from(text);
      this.bulk(bytes, viewOf(bytes), 0, bytes.length);
    } else this.#scalar("string", text.toWellFormed());
  }

  nil(): void {
    this.#scalar("null", null);
  }

  nilArray(): void {
    if (this.#isTransaction) this.#session!.nilArray();
    else this.nil();
  }

  array(count: number): void {
    const shape = this.#open?.outer === null ? this.format : null;
    if (this.#isTransaction) this.#session!.array(count);
    else if (shape === "fields") this.map(count / 2);
    else this.#aggregate("array", count, null, shape === "scores" ? SCORED : null);
    this.#isTransaction = false;
  }

  map(count: number): void {
    if (this.protocol === 2) this.array(2 * count);
    else this.#aggregate("map", 2 * count, [], null);
  }

  set(count: number): void {
    this.#aggregate("set", count, null, null);
  }

  push(count: number): void {
    this.array(count);
  }

  double(text: string): void {
    if (this.protocol === 2) this.bulkText(text);
    else this.#scalar("double", jsonNumber(text));
  }

  wholeDouble(value: number): void {
    if (this.protocol === 2) this.bulkText(String(value));
    else this.#scalar("double", value);
  }

  boolean(value: boolean): void {
    this.#scalar("boolean", this.protocol === 2 ? Number(value) : value);
  }

  verbatim(_format: string, text: string): void {
    this.bulkText(text);
  }

  raw(bytes: Uint8Array): void {
    if (this.#direct !== null) this.#direct.raw(bytes);
    else convertReplies(bytes, this);
  }

  #scalar(type: string, value: unknown): void {
    this.#beginValue(type);
    this.text(typeof value === "number" ? String(value) : JSON.stringify(value));
    this.#endValue();
  }

  /** Returns false, and writes nothing, if the bytes have control characters or are not UTF-8. */
  #shortString(source: Uint8Array, view: DataView, from: number, end: number): boolean {
    let at = this.#reserve(2 * (end - from) + 4);
    const target = this.#view;
    target.setUint8(at++, QUOTE);
    if (this.format === "base64") at = putBase64(view, from, end, target, at);
    else {
      let [next, bits] = [from, 0];
      for (
        let word;
        next + 4 <= end && isPlain((word = view.getInt32(next, true)));
        next += 4, at += 4
      )
        target.setInt32(at, word, true);
      for (; next < end; next++) {
        const byte = view.getUint8(next);
        if (byte < 0x20) return false;
        if (byte === QUOTE || byte === BACKSLASH) target.setUint8(at++, BACKSLASH);
        target.setUint8(at++, byte);
        bits |= byte;
      }
      if (bits >= 0x80 && !isUtf8(source.subarray(from, end))) return false;
    }
    target.setUint8(at, QUOTE);
    this.#length = at + 1;
    return true;
  }

  #aggregate(type: string, count: number, starts: number[] | null, labels: string[] | null): void {
    this.#beginValue(type);
    if (labels === null) this.text(starts === null ? "[" : "{");
    this.#open = { outer: this.#open, count, written: -1, starts, labels };
    this.#endValue();
  }

  /** Writes what precedes a value. */
  #beginValue(type: string): void {
    const open = this.#open;
    if (open === null) {
      if (this.#isOutcome)
        this.text(this.protocol === 2 ? '{"result":' : `{"type":"${type}","value":`);
      return;
    }
    if (open.labels !== null) this.text(open.labels[open.written]!);
    else if (open.written > 0) {
      const at = this.#reserve(1);
      this.#bytes[at] = open.starts !== null && open.written % 2 === 1 ? COLON : COMMA;
      this.#length = at + 1;
    }
    open.starts?.push(this.#length);
  }

  /** Counts a value, and closes the aggregates that it completes. */
  #endValue(): void {
    for (let open = this.#open; open !== null; open = this.#open = open.outer) {
      if (++open.written < open.count) return;
      this.text((open.starts ?? open.labels) === null ? "]" : "}");
      if (open.starts !== null && open.count > 0 && !this.#isTooLong) this.#checkMap(open);
    }
    if (this.#isOutcome) this.text("}");
    if (this.#session === null || this.#isTooLong) return;
    // The order and the limits of the session apply to the outcome.
    this.#session.encoded(this.#bytes, this.#length);
    this.#length = 0;
    // The rest of a transaction would be encoded only to be discarded.
    this.#isTooLong = this.#session.size - this.#sessionStart > limits.httpJsonBytesMax;
  }

  /** Rewrites a map with {@link jsonPairs}, unless its names are certainly distinct strings. */
  #checkMap({ starts, count, outer }: OpenAggregate): void {
    const [bytes, offsets] = [this.#bytes, starts!];
    // Without its type, an object with only this name could not be told from bytes.
    const lacksType = outer !== null && this.format !== "fields";
    const name = count === 2 && lacksType && bytes.toString("latin1", offsets[0], offsets[1]);
    const isAmbiguous = name === '"base64":';
    if (!isAmbiguous && hasDistinctNames(bytes, offsets)) return;
    for (let at = 1; at < count; at += 2) bytes[offsets[at]! - 1] = COMMA;
    const values = JSON.parse(`[${bytes.toString("utf8", offsets[0], this.#length - 1)}]`) as [];
    this.#length = offsets[0]! - 1;
    this.text(JSON.stringify(isAmbiguous ? [values] : jsonPairs(values)));
  }

  /** Returns the offset of space for `size` bytes. Past the limit, the output is overwritten. */
  #reserve(size: number): number {
    const needed = this.#length + size;
    if (needed <= this.#bytes.length && needed <= limits.httpJsonBytesMax) return this.#length;
    this.#isTooLong ||= needed > limits.httpJsonBytesMax;
    if (this.#isTooLong) return (this.#length = 0);
    if (needed > LONG_REPLY_BYTES) this.onLongReply();
    this.#bytes = bufferPool.reallocate(this.#bytes, this.#length, needed + this.#length + 64);
    this.#view = viewOf(this.#bytes);
    return this.#length;
  }
}

/** Whether every other element is a string, and no two of these have the same hash. */
function hasDistinctNames(bytes: Buffer, starts: readonly number[]): boolean {
  const hashes = new Set<number>();
  for (let index = 0; index < starts.length; index += 2) {
    if (bytes[starts[index]!] !== QUOTE) return false;
    let hash = 0;
    for (let at = starts[index]!; at < starts[index + 1]!; at++)
      hash = Math.imul(hash ^ bytes[at]!, 0x01000193);
    hashes.add(hash >> 2);
  }
  return 2 * hashes.size === starts.length;
}

/** Whether four bytes are ASCII and need no escape. Subtracting 1 sets the top bit of a zero. */
function isPlain(word: number): boolean {
  const special = ((word ^ 0x22222222) - 0x01010101) | ((word ^ 0x5c5c5c5c) - 0x01010101);
  return ((word | (word - 0x20202020) | special) & 0x80808080) === 0;
}
