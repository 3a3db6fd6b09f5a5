// Builds command replies directly as JavaScript values, without encoding them as RESP.
import { errorFrom, integerFrom, type ReplyOrError, textOrBytes } from "../resp/values.ts";
import { ReplyReader } from "../resp/reply-reader.ts";
import type { ReplyWriter } from "../resp/reply-writer.ts";
import { longReplyErrorOf } from "../resp/writer.ts";
import { limits } from "../base/limits/limits.ts";

interface PartialArray {
  readonly items: ReplyOrError[];
  left: number;
}

/** Like `textOrBytes` for a range, for which it creates no view if the text is valid. */
export function textIn(bytes: Uint8Array, from: number, to: number): string {
  const text = Buffer.prototype.toString.call(bytes, undefined, from, to) as string;
  return text.includes("\ufffd") ? textOrBytes(Buffer.from(bytes.subarray(from, to))) : text;
}

/** Collects one reply at a time, which {@link take} then returns. */
export class ValueReply implements ReplyWriter {
  /** Values have the RESP2 shapes, the same as those that network clients receive. */
  readonly protocol = 2;
  /** If true, strings are returned as buffers. */
  asBytes = false;
  #value: ReplyOrError = null;
  readonly #partialArrays: PartialArray[] = [];

  /** The size of the reply's strings. Those beyond the limit are only counted. */
  #bytes = 0;

  /** Returns the last completed reply and clears it. */
  take(isRead = true): ReplyOrError {
    const value = this.#value;
    const isTooLong = this.#bytes > limits.replyBytesMax;
    this.#value = null;
    this.#bytes = 0;
    return isTooLong ? errorFrom(longReplyErrorOf(limits.replyBytesMax, isRead)) : value;
  }

  /** Discards a partly written reply. */
  drop(): void {
    this.#value = null;
    this.#bytes = 0;
    this.#partialArrays.length = 0;
  }

  ok(): void {
    this.bulkText("OK");
  }

  simple(text: string): void {
    this.bulkText(text);
  }

  error(text: string): void {
    this.#put(errorFrom(text));
  }

  integer(value: number): void {
    this.#put(value);
  }

  integerText(digits: string): void {
    this.#put(integerFrom(digits));
  }

  bulk(bytes: Uint8Array, _view: DataView, offset: number, length: number): void {
    if ((this.#bytes += length) > limits.replyBytesMax) return this.#put(null);
    const end = offset + length;
    this.#put(this.asBytes ? Buffer.from(bytes.subarray(offset, end)) : textIn(bytes, offset, end));
  }

  bulkText(text: string): void {
    if ((this.#bytes += text.length) > limits.replyBytesMax) return this.#put(null);
    this.#put(this.asBytes ? Buffer.from(text) : text);
  }

  nil(): void {
    this.#put(null);
  }

  nilArray(): void {
    this.#put(null);
  }

  array(count: number): void {
    if (count === 0) this.#put([]);
    else this.#partialArrays.push({ items: [], left: count });
  }

  map(count: number): void {
    this.array(count * 2);
  }

  set(count: number): void {
    this.array(count);
  }

  wholeDouble(value: number): void {
    this.double(String(value));
  }

  double(text: string): void {
    this.bulkText(text);
  }

  boolean(value: boolean): void {
    this.#put(value ? 1 : 0);
  }

  verbatim(_format: string, text: string): void {
    this.bulkText(text);
  }

  push(count: number): void {
    this.array(count);
  }

  /** Decodes RESP bytes, which are a reply from another node or a stored earlier reply. */
  raw(bytes: Uint8Array): void {
    const reader = new ReplyReader();
    reader.push(Buffer.from(bytes));
    for (let value; (value = reader.nextValue(this.asBytes)) !== undefined;) this.#put(value);
  }

  #put(value: ReplyOrError): void {
    let part = value;
    for (;;) {
      const open = this.#partialArrays.at(-1);
      if (open === undefined) {
        this.#value = part;
        return;
      }
      open.items.push(part);
      if (--open.left > 0) return;
      this.#partialArrays.pop();
      part = open.items;
    }
  }
}
